//! `cosync succeed` and `cosync follow`: one device takes over a space, and the others confirm that.

use std::time::Duration;

use cs_proto::api::{Follow, Problem, ProblemCode, Succeed, Successor, SuccessorMember, SuccessorState};
use cs_proto::build;

use crate::client::Client;
use crate::commands::args;
use crate::text::words::{count, now_ms, safe, short, when};
use crate::text::{input, live};

/// How long `follow` waits for the statements of the successor.
const WAIT: Duration = Duration::from_secs(20);

/// Runs `cosync succeed`.
pub(crate) async fn succeed(client: &Client, asked: args::Succeed) -> Result<(), Problem> {
    let query = build!(Succeed { space: asked.space.space, without: asked.without });
    let done = take_over(client, query, None, asked.yes).await?;
    let text: String = next_steps(&done).iter().map(|line| format!("{}\n", safe(line))).collect();
    client.out.own("successor", serde_json::json!(done), &text)
}

/// Shuts out the device that created a space, for `revoke`. Returns the lines of the answer.
pub(crate) async fn revoke_root(
    client: &Client,
    space: &str,
    (node, name): (&str, &str),
    yes: bool,
) -> Result<Vec<String>, Problem> {
    let why = format!("{name} created `{space}`, or has taken it over, so no device can revoke it.");
    let query = build!(Succeed { space: Some(space.to_owned()), without: vec![node.to_owned()] });
    Ok(next_steps(&take_over(client, query, Some(why), yes).await?))
}

/// Explains a succession, asks, and makes it.
async fn take_over(
    client: &Client,
    query: Succeed,
    why: Option<String>,
    yes: bool,
) -> Result<Successor, Problem> {
    let call = async |query: Succeed| client.query(query).await.map(|successor| *successor);
    if !yes {
        let plan = call(query.clone()).await?;
        let mut lines = Vec::from_iter(why);
        lines.push(format!(
            "This device can take over `{}`, with new keys. Files, history and settings stay, and nothing is sent again.",
            plan.space
        ));
        lines.extend(changes(&plan));
        if has_others(&plan) {
            lines.push(
                "Each other device and keeper then stops until you run `cosync follow` there.".to_owned(),
            );
        }
        let shown: String = lines.iter().map(|line| format!("{}\n", safe(line))).collect();
        let hint = "With `--yes`, this device takes over without a question.";
        match input::confirm(&format!("{shown}Take over?")) {
            Some(true) => {}
            Some(false) => return Err(Problem::new(ProblemCode::Usage, "Nothing was changed.", hint)),
            None => {
                let what =
                    format!("{} Nothing was changed, since there is no terminal to ask in.", lines.join(" "));
                return Err(Problem::new(ProblemCode::Usage, what, hint));
            }
        }
    }
    call(build!(Succeed { confirmed: true, ..query })).await
}

/// Returns what has happened, and what the user must do now.
fn next_steps(done: &Successor) -> Vec<String> {
    let mut lines = vec![format!("This device has taken over `{}`, with new keys.", done.space)];
    if !done.loses.is_empty() {
        lines.push(format!("These keep what they have, and get no more changes: {}.", listed(&done.loses)));
    }
    if has_others(done) {
        let others = done.stays.iter().chain(&done.gains).filter(|it| !it.is_recovery_key);
        lines.push(format!("Run this soon on each of these: {}.", listed(&Vec::from_iter(others.cloned()))));
        lines.push(format!("  cosync follow {}", done.code));
        lines.push("A device that this one has not reached yet still syncs with the former root.".to_owned());
    }
    let older = Vec::from_iter(done.stays.iter().filter(|it| it.is_older).cloned());
    if !older.is_empty() {
        lines.push(format!(
            "These run an older cosync, so upgrade them first: {}. A device may instead run `cosync leave`, and \
             join with a new invitation.",
            listed(&older)
        ));
    }
    if done.stays.iter().chain(&done.gains).any(|it| it.is_keeper) {
        let old = match done.loses.iter().any(|it| it.is_recovery_key) {
            true => "The old recovery key no longer opens the space.",
            false => "Older recovery keys do not know of this.",
        };
        lines.push(format!("{old} Make a new one now: `cosync device recovery-key`."));
    }
    lines
}

/// Runs `cosync follow`.
pub(crate) async fn follow(client: &Client, asked: args::Follow) -> Result<(), Problem> {
    let query = build!(Follow { space: asked.space.space.clone(), decline: asked.decline });
    let code = match asked.code.clone() {
        Some(code) => code,
        None => {
            let all = client.query(query.clone()).await?.successors;
            match choose(&all, &asked)? {
                Some(code) => code,
                None => return print(client, &all),
            }
        }
    };
    let plain = |code: &str| code.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    client.query(build!(Follow { code: Some(code.clone()), ..query.clone() })).await?;
    let followed = live::wait(WAIT, async || {
        let mut all = client.query(query.clone()).await?.successors;
        all.retain(|it| plain(&it.code) == plain(&code));
        let waits = all.iter().any(|it| it.state == SuccessorState::Accepted);
        Ok((all, waits.then_some(())))
    });
    let all = live::patiently(client.out, "waiting for a device that follows it already", followed).await?;
    print(client, &all)
}

/// Returns the code of the successor that the user decides about. `None` if there is only a list to
/// print.
fn choose(all: &[Successor], asked: &args::Follow) -> Result<Option<String>, Problem> {
    let open: Vec<&Successor> = all.iter().filter(|it| it.state == SuccessorState::Open).collect();
    let is_decided = asked.yes || asked.decline;
    match open[..] {
        [only] if is_decided => Ok(Some(only.code.clone())),
        [only] => {
            let question =
                format!("{}Did you do that yourself, and does that device show this code?", asking(only));
            Ok((input::confirm(&question) == Some(true)).then(|| only.code.clone()))
        }
        _ if !is_decided => Ok(None),
        [] => Err(Problem::new(
            ProblemCode::NotFound,
            "No device asks to take over a space here.",
            "The device that took over must run, and reach this one. Then try again.",
        )),
        _ => Err(Problem::new(
            ProblemCode::Usage,
            "Several devices ask to take over. One of them may be a thief.",
            "`cosync follow` lists them. Name the right one by its code.",
        )),
    }
}

fn print(client: &Client, all: &[Successor]) -> Result<(), Problem> {
    let text = |it: &Successor| {
        let (space, by, code) = (safe(&it.space), safe(&named(&it.by)), &it.code);
        match it.state {
            SuccessorState::Followed => format!("`{space}` continues under {by}, with the code {code}.\n"),
            SuccessorState::Accepted => {
                format!("`{space}` continues under {by} as soon as a device that follows it connects.\n")
            }
            SuccessorState::Declined => format!(
                "You have declined that {by} takes over `{space}`. If it is stolen, revoke it. `cosync follow \
                 {code}` follows it after all.\n"
            ),
            _ => format!(
                "{}If you did that yourself, run `cosync follow CODE` with the code that the other device shows.\n\
                 Otherwise run `cosync follow --decline {code}`.\n",
                asking(it)
            ),
        }
    };
    let text = match all {
        [] => "No device asks to take over a space here.\n".to_owned(),
        _ => all.iter().map(text).collect::<Vec<_>>().join("\n"),
    };
    client.out.own("successors", serde_json::json!({ "successors": all }), &text)
}

/// Returns the lines that say who asks, and for what.
fn asking(it: &Successor) -> String {
    let (by, since) = (named(&it.by), when(it.unix_ms, now_ms()));
    let mut lines =
        vec![format!("{by} asks to take over `{}` ({since}). Its code is {}.", it.space, it.code)];
    lines.extend(
        it.through.as_ref().map(|by| format!("It is new here, and was admitted through {}.", named(by))),
    );
    if it.is_by_revoked {
        lines.push("As far as this device knows, that member has no access any more.".to_owned());
    }
    lines.extend(changes(it));
    lines.iter().map(|line| format!("{}\n", safe(line))).collect()
}

fn changes(it: &Successor) -> Vec<String> {
    let lists = [("Lose access", &it.loses), ("Gain access", &it.gains), ("Keep access", &it.stays)];
    let lists = lists.into_iter().filter(|(_, members)| !members.is_empty());
    let mut lines: Vec<String> =
        lists.map(|(what, members)| format!("  {what}: {}.", listed(members))).collect();
    if it.undone > 0 {
        lines.push(format!("  Undone: {} of those that lose access.", count(it.undone, "change", "changes")));
    }
    lines
}

fn has_others(it: &Successor) -> bool {
    it.stays.iter().chain(&it.gains).any(|member| !member.is_recovery_key)
}

fn listed(members: &[SuccessorMember]) -> String {
    members.iter().map(named).collect::<Vec<_>>().join(", ")
}

fn named(member: &SuccessorMember) -> String {
    let kind = match member {
        SuccessorMember { is_recovery_key: true, .. } => "recovery key",
        SuccessorMember { is_keeper: true, .. } => "keeper",
        _ => "device",
    };
    let name = member.name.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
    format!("{kind}{name} ({})", short(&member.node))
}
