//! `cosync keep`, `cosync invite --keeper`, `cosync safe` and `cosync revoke`.

use std::time::Duration;

use cs_proto::api::{
    Call, CopiesQuery, Keeper, LastCopies, LastCopiesQuery, Problem, ProblemCode, Reply, Request, Response,
    Safety,
};
use cs_proto::build;

use crate::args::Keep;
use crate::client::{Client, Line};
use crate::input;
use crate::live::{self, Live};
use crate::words::{count, safe as printable, size, table, when};
use crate::{invited, place, show, start, words};

pub(crate) async fn keep(client: &Client, keep: Keep) -> Result<(), Problem> {
    let ticket = input::ticket::alone(&keep.invitation, &keep.more)?;
    let dir = keep.dir.as_deref().map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let request =
        Request::Keep { ticket, room: keep.room.0, dir, place: keep.place, limit_s: keep.search.limit_s() };
    start::with_node(
        client,
        &keep.search.node,
        keep.search.wait.no_wait,
        async |line: &Line, live: &mut Live| {
            let reply = live::join(live, line, request).await?;
            let Reply::Joined { space, name } = &reply else { return client.out.reply(&reply) };
            let object = serde_json::json!({ "space": space, "name": name });
            let text = format!(
                "This machine now stores the space as `{}`, up to {}. It cannot read it.\n",
                printable(name),
                size(keep.room.0)
            );
            client.out.own("joined", object, &text)
        },
    )
    .await
}

/// Runs `cosync invite --keeper`.
pub(crate) async fn invite(client: &Client, space: Option<String>, expires_s: u64) -> Result<(), Problem> {
    let reply = client.ask(Request::InviteKeeper { space, expires_s }).await?;
    let Reply::Invited(invited) = &reply else { return client.out.reply(&reply) };
    if client.out.is_json() {
        return client.out.reply(&reply);
    }
    let (ticket, other) = if invited::is_found_by_code(&client.line()).await {
        let other = " If it is not found from that machine's network, use this instead:";
        (&invited.code, format!("{other}\n\n  {}", invited.invitation))
    } else {
        (&invited.invitation, String::new())
    };
    client.out.text(&format!(
        "To store `{}` on another machine, which cannot read it, run this there:\n\n  \
         cosync keep {ticket} --room 100GB\n\nIt works once, and ends {}.{other}\n",
        printable(&invited.name),
        when(invited.expires_unix_ms, words::now_ms()),
    ))
}

/// Runs `cosync revoke`. On a terminal, it asks first if files may be lost.
pub(crate) async fn revoke(
    client: &Client,
    space: Option<String>,
    node: String,
    yes: bool,
) -> Result<(), Problem> {
    let query = build!(LastCopiesQuery { space: space.clone(), node: node.clone() });
    if !yes
        && let Ok(Response::LastCopies(LastCopies { warning: Some(warning), .. })) =
            client.call(Call::LastCopies(query)).await
        && input::confirm(&format!("{} Revoke it all the same?", printable(&warning))) == Some(false)
    {
        return Err(Problem::new(
            ProblemCode::Usage,
            "Nothing was revoked.",
            "`cosync fetch PATH` gets the files first.",
        ));
    }
    client.out.reply(&client.ask(Request::Revoke { space, node }).await?)
}

pub(crate) async fn safe(
    client: &Client,
    space: Option<String>,
    path: Option<String>,
    each: bool,
    within: Option<Duration>,
) -> Result<(), Problem> {
    let only = path.filter(|path| !path.is_empty());
    let call = match (space.clone(), only.clone(), within.map(|within| within.as_secs())) {
        // A node of an older version knows these two.
        (space, path, None) if each => Call::Request(Request::SafeEach { space, path }),
        (space, path, None) => Call::Request(Request::Safe { space, path }),
        (space, path, within_s) => Call::Copies(build!(CopiesQuery { space, path, each, within_s })),
    };
    // The next request reports what is wrong with the space or its folder.
    let _ =
        live::patiently(client.out, "scanning the folder", client.line().ask(Request::Scan { space })).await;
    let reply = client.call(call).await?.into_reply().ok_or_else(|| {
        Problem::new(ProblemCode::Failed, "The node sent no report.", "Restart cosync, and try again.")
    })?;
    if let (Reply::Safe(Safety { files: 0, unchecked: None, .. }), Some(path)) = (&reply, only) {
        return Err(Problem::new(
            ProblemCode::NotFound,
            format!("There is no file at `{path}`."),
            "`cosync ls` lists what there is.",
        ));
    }
    client.out.reply(&reply)?;
    match &reply {
        Reply::Safe(Safety { unchecked: Some(why), .. }) => Err(Problem::new(
            ProblemCode::Failed,
            format!("The folder could not be checked for new files. {why}"),
            "`cosync status` shows when it works again.",
        )),
        Reply::Safe(safety) if safety.only_here == 0 && !safety.is_safe() => Err(Problem::new(
            ProblemCode::Failed,
            format!("No device is known to have {}.", count(safety.unaccounted, "file", "files")),
            "`cosync ls` marks what is not here or in conflict. Connect a device that has it.",
        )),
        Reply::Safe(safety) if !safety.is_safe() => Err(Problem::new(
            ProblemCode::Failed,
            format!("{} may be only on this device.", count(safety.only_here, "file", "files")),
            if safety.warning.is_some() {
                "The report says why other copies do not count, and what to do."
            } else if safety.no_room.is_none()
                && safety.keepers.iter().any(|it| it.connected && !it.distrusted)
            {
                "Keepers may still be getting them, so try again soon. Settle what `cosync status` reports."
            } else {
                "Settle what `cosync status` reports. Connect another device, or add a keeper: `cosync invite --keeper`."
            },
        )),
        _ => Ok(()),
    }
}

/// Returns the text that says what would be lost with this device.
pub(crate) fn text(safety: &Safety) -> String {
    let mut text = if safety.each.is_empty() { String::new() } else { files_table(safety) + "\n" };
    text.push_str(&format!("{}, {}\n", count(safety.files, "file", "files"), size(safety.bytes)));
    if safety.ignores {
        text.push_str("Files that `.cosyncignore` names are not synced, and were not checked.\n");
    }
    if safety.holdings.is_empty() {
        text.push_str("No other device has this space: `cosync invite` adds one.\n");
    }
    for device in &safety.holdings {
        let who = show::called(device.name.as_deref(), &device.node);
        text.push_str(&format!("{who} {}.\n", show::holding(device, words::now_ms())));
    }
    if safety.keepers.is_empty() {
        text.push_str("No keeper stores this space: `cosync invite --keeper` adds one.\n");
    } else {
        text.push_str(&format!(
            "Keepers have {} of {}, {}.\n",
            safety.files_kept,
            count(safety.files, "file", "files"),
            size(safety.bytes_kept)
        ));
        if let Some(unix_ms) = safety.confirmed_unix_ms {
            text.push_str(&format!("They confirmed this {}.\n", when(unix_ms, words::now_ms())));
        }
        if safety.bytes_kept < safety.bytes {
            text.push_str(&format!(
                "They have not confirmed the other {} yet.\n",
                size(safety.bytes - safety.bytes_kept)
            ));
        }
        if let Some(spare) = safety.may_be_lost {
            let away = safety.keepers.iter().filter(|keeper| !keeper.connected && !keeper.distrusted).count();
            text.push_str(&margin(spare, away as u64));
        }
        text.push('\n');
        text.push_str(&keepers_table(&safety.keepers));
    }
    for warning in safety.no_room.iter().chain(&safety.warning) {
        text.push_str(&format!("\n{}\n", printable(warning)));
    }
    if !safety.examples.is_empty() {
        text.push_str("\nOnly on this device:\n");
        safety.examples.iter().for_each(|path| text.push_str(&format!("  {}\n", printable(path))));
    }
    text
}

/// Says how many keepers may be lost. Those that are away may be lost already.
fn margin(spare: u64, away: u64) -> String {
    let any = format!("Any {} may be lost without harm", count(spare, "keeper", "keepers"));
    match (spare, away) {
        (0, 0) => String::new(),
        (_, 0) => format!("{any}.\n"),
        _ if away <= spare => format!("{any}, and {} away now.\n", count(away, "is", "are")),
        _ => format!(
            "{} away. Until enough are back, keepers may be unable to restore these files.\n",
            count(away, "keeper is", "keepers are")
        ),
    }
}

fn files_table(safety: &Safety) -> String {
    let head = ["DEVICES", ">KEEPERS", ">MAY FAIL", "CONFIRMED", "PATH"].map(str::to_owned).to_vec();
    let now_ms = words::now_ms();
    let rows = safety.each.iter().map(|file| {
        let others = safety.holdings.iter().filter(|device| file.whole_on.contains(&device.node));
        let others = others.map(|device| show::called(device.name.as_deref(), &device.node));
        let devices: Vec<String> = file.here.then(|| "here".to_owned()).into_iter().chain(others).collect();
        vec![
            if devices.is_empty() { "unknown".to_owned() } else { devices.join(", ") },
            file.keepers.to_string(),
            file.may_be_lost.map_or("-".to_owned(), |spare| spare.to_string()),
            match file.confirmed_unix_ms {
                Some(unix_ms) => when(unix_ms, now_ms),
                None if safety.keepers.is_empty() => "-".to_owned(),
                None => "not yet".to_owned(),
            },
            printable(&file.path),
        ]
    });
    table(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

fn keepers_table(keepers: &[Keeper]) -> String {
    let head = ["KEEPER", "STATE", ">FREE", ">ROOM", "ID"].map(str::to_owned).to_vec();
    let rows = keepers.iter().map(|keeper| {
        vec![
            show::called(keeper.name.as_deref(), &keeper.node),
            match keeper.seen_unix_ms {
                _ if keeper.distrusted => "fails checks".to_owned(),
                _ if keeper.connected => "connected".to_owned(),
                Some(seen) => format!("seen {}", when(seen, words::now_ms())),
                None => "away".to_owned(),
            },
            keeper.free.map(size).unwrap_or_default(),
            keeper.room.map(size).unwrap_or_default(),
            words::short(&keeper.node).to_owned(),
        ]
    });
    table(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keepers_that_are_away_count_against_those_that_may_be_lost() {
        assert_eq!(margin(2, 0), "Any 2 keepers may be lost without harm.\n");
        assert_eq!(margin(1, 1), "Any 1 keeper may be lost without harm, and 1 is away now.\n");
        assert!(margin(1, 2).starts_with("2 keepers are away. Until enough are back"));
    }
}
