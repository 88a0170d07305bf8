//! `cosync succeed` and `cosync follow`: one device takes over a space, and the others confirm that.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_proto::api::{
    ConditionKind, Follow, Problem, ProblemCode, Succeed, Successor, SuccessorMember, SuccessorState,
};
use cs_proto::build;

use crate::client::Client;
use crate::commands::{args, own, stores};
use crate::text::words::{count, now_ms, safe, short, when};
use crate::text::{input, live};

/// How long `follow` waits for the statements of the successor.
const WAIT: Duration = Duration::from_secs(20);

/// Runs `cosync succeed` for one space.
pub(crate) async fn succeed(client: &Client, asked: args::Succeed) -> Result<(), Problem> {
    let query = build!(Succeed { space: asked.space.space, without: asked.without });
    if !asked.yes {
        confirm(client, std::slice::from_ref(&query), Vec::new()).await?;
    }
    let done = take_over(client, query).await?;
    let mut lines = next_steps(client, std::slice::from_ref(&done)).await;
    lines.extend(own::still_own(&client.line(), |node| done.loses.iter().any(|it| it.node == node)).await);
    let all = client.conditions().await?.conditions;
    let left_open = all.iter().filter(|it| it.kind == ConditionKind::LeftOpen);
    lines.extend(left_open.map(|it| format!("{}: {it}", it.name)));
    let text: String = lines.iter().map(|line| format!("{}\n", safe(line))).collect();
    client.out.own("successor", serde_json::json!(done), &text)
}

/// Explains successions below these lines, and asks once for all. Fails unless the user agrees.
pub(super) async fn confirm(
    client: &Client,
    queries: &[Succeed],
    mut lines: Vec<String>,
) -> Result<(), Problem> {
    let stores = stores::ids(&client.line()).await;
    let mut are_others = false;
    for query in queries {
        let plan = client.query(query.clone()).await?;
        lines.push(format!("This device can take over `{}`, with new keys.", plan.space));
        lines.extend(changes(&plan));
        are_others |= !followers(&plan, &stores).is_empty();
    }
    lines.push("Files, history and settings stay, and nothing is sent again.".to_owned());
    if are_others {
        lines.push("Each other device and keeper then stops until you run `cosync follow` there.".to_owned());
    }
    let shown: String = lines.iter().map(|line| format!("{}\n", safe(line))).collect();
    let what = match input::confirm(&format!("{shown}Take over?")) {
        Some(true) => return Ok(()),
        Some(false) => "Nothing was changed.".to_owned(),
        None => format!("{} Nothing was changed, since there is no terminal to ask in.", lines.join(" ")),
    };
    Err(Problem::new(ProblemCode::Usage, what, "With `--yes`, this device takes over without a question."))
}

pub(super) async fn take_over(client: &Client, query: Succeed) -> Result<Successor, Problem> {
    Ok(*client.query(build!(Succeed { confirmed: true, ..query })).await?)
}

/// Returns the members in one list of all successions, each once.
fn united(all: &[Successor], list: fn(&Successor) -> &Vec<SuccessorMember>) -> Vec<SuccessorMember> {
    let mut seen = BTreeSet::new();
    all.iter().flat_map(list).filter(|it| seen.insert(&it.node)).cloned().collect()
}

/// Returns the code for all successions of the same device: 80 bits of a hash of its ID. It cannot depend
/// on the successions, since another device may have only some of the spaces.
fn common_code(it: &Successor) -> String {
    let hash = blake3::derive_key("cosync 2026 code of a new root", it.by.node.as_bytes());
    let text = data_encoding::BASE32_NOPAD.encode(&hash[..10]).to_lowercase();
    [&text[..4], &text[4..8], &text[8..12], &text[12..]].join("-")
}

/// Returns what has happened, and what the user must do now.
pub(super) async fn next_steps(client: &Client, all: &[Successor]) -> Vec<String> {
    let (mut lines, code) = match all {
        [] => return Vec::new(),
        [one] => {
            (vec![format!("This device has taken over `{}`, with new keys.", one.space)], one.code.clone())
        }
        [first, ..] => (
            vec![format!("This device has taken over {} spaces, with new keys.", all.len())],
            common_code(first),
        ),
    };
    let [loses, gains, stays] =
        [united(all, |it| &it.loses), united(all, |it| &it.gains), united(all, |it| &it.stays)];
    let done = &build!(Successor { loses, gains, stays });
    if !done.loses.is_empty() {
        lines.push(format!("These keep what they have, and get no more changes: {}.", listed(&done.loses)));
    }
    for dir in all.iter().flat_map(|it| &it.guests_left_behind) {
        lines.push(format!(
            "If `{dir}` has guests, they still sync with the lost device. Tell them to run `cosync leave`, and \
             invite them again."
        ));
    }
    let others = followers(done, &stores::ids(&client.line()).await);
    if !others.is_empty() {
        lines.push(format!("Run this soon on each of these: {}.", listed(&others)));
        lines.push(format!("  cosync follow {code}"));
        lines.push("A device that this one has not reached yet still syncs with the former root.".to_owned());
        if all.len() > 1 {
            lines.push("Each space also has a code of its own, which an older cosync needs:".to_owned());
            lines.extend(all.iter().map(|it| format!("  {} for `{}`", it.code, it.space)));
        }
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
        lines.push(format!(
            "{old} Make a new one now: `cosync device recovery-key`. Keep the old one for other folders."
        ));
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
    let is_common = |it: &Successor| plain(&common_code(it)) == plain(&code);
    let decide = async |code: &str| {
        client.query(build!(Follow { code: Some(code.to_owned()), ..query.clone() })).await
    };
    let arrived = live::wait(WAIT / 2, async || {
        let all = client.query(query.clone()).await?.successors;
        let is_known = all.iter().any(|it| plain(&it.code) == plain(&code) || is_common(it));
        Ok((all, (!is_known).then_some(())))
    });
    let mut known = live::patiently(client.out, "waiting for the device that took over", arrived).await?;
    known.retain(is_common);
    if known.is_empty() {
        decide(&code).await?;
    }
    for one in known.iter().filter(|it| it.state != SuccessorState::Followed) {
        decide(&one.code).await?;
    }
    let followed = live::wait(WAIT, async || {
        let mut all = client.query(query.clone()).await?.successors;
        all.retain(|it| plain(&it.code) == plain(&code) || is_common(it));
        // The successions of further spaces may have arrived meanwhile.
        for one in all.iter().filter(|it| it.state == SuccessorState::Open) {
            decide(&one.code).await?;
        }
        let waits = all.iter().any(|it| matches!(it.state, SuccessorState::Open | SuccessorState::Accepted));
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
        [first, ..] if open.iter().all(|it| it.by.node == first.by.node) => {
            let (code, these) = match open.len() {
                1 => (first.code.clone(), "this code"),
                _ => (common_code(first), "these codes"),
            };
            let who: String = open.iter().map(|it| asking(it)).collect();
            let question = format!("{who}Did you do that yourself, and does that device show {these}?");
            Ok((is_decided || input::confirm(&question) == Some(true)).then_some(code))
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

/// Returns the members that must confirm a succession. Keys, disks and buckets run no program.
fn followers(it: &Successor, stores: &BTreeSet<String>) -> Vec<SuccessorMember> {
    let all = it.stays.iter().chain(&it.gains);
    all.filter(|member| !member.is_recovery_key && !stores.contains(&member.node)).cloned().collect()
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
