//! Makes a recovery key, and reads one from the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::time::Duration;

use cs_proto::api::{BackupReach, BackupsQuery, Call, Problem, ProblemCode, Reply, Request};
use cs_proto::ticket::{PaperKey, RecoveryKey, TypedKey};

use crate::client::Client;
use crate::commands::stores::{spaces_at, stores};
use crate::text::input::{self, question};
use crate::text::live;
use crate::text::output::Output;
use crate::text::words::{count, safe};

/// How long a new key may take to reach the next backup.
const TO_REACH_BACKUPS: Duration = Duration::from_secs(10);

/// Runs `cosync device recovery-key`, and offers to check the copy on paper.
pub(crate) async fn make(client: &Client) -> Result<(), Problem> {
    let reply = client.ask(Request::RecoveryKey).await?;
    client.out.reply(&reply)?;
    let Reply::RecoveryKey { key, .. } = &reply else { return Ok(()) };
    let key = read(client.out, key)?.0;
    for backup in not_opened(client, &key).await {
        client.out.note(&format!(
            "warning: this key does not open {} yet. Keep your old key until `cosync status` says that it does.",
            safe(&backup)
        ));
    }
    note_other_folders(client, &key).await;
    if !question::is_welcome(client.out) {
        return Ok(());
    }
    let made = key.secret.node_id();
    let prompt = "\nTo check your paper, type its groups in one line. Enter skips that:";
    while let Some(typed) = question::line(prompt).await.filter(|typed| !typed.is_empty()) {
        match typed.parse::<TypedKey>() {
            Ok(it) if it.key.secret.node_id() != made => client.out.note("That is another key."),
            Ok(TypedKey { corrected: Some(place), .. }) => {
                client.out.note(&format!("There is a slip in {place}."))
            }
            Ok(_) => return client.out.text("Your copy is right.\n"),
            Err(why) => client.out.note(&format!("That is not the key: {why}.")),
        }
    }
    Ok(())
}

/// Says which folders a key opens. Only a disk that is here shows whether a backup has others.
async fn note_other_folders(client: &Client, key: &RecoveryKey) {
    let names = Vec::from_iter(key.spaces.iter().map(|(_, name)| format!("`{}`", safe(name)))).join(", ");
    client.out.note(&format!(
        "This key opens {names}, and the folders that this device shares later. If a backup has other folders, \
         keep your old key for them."
    ));
    let opened = BTreeSet::from_iter(key.spaces.iter().map(|(space, _)| space.to_string()));
    let mut disks = stores(&client.line(), Call::Stores).await.unwrap_or_default();
    disks.retain(|it| it.is_agreed && it.place.bucket().is_none());
    for (address, place) in BTreeMap::from_iter(disks.iter().map(|it| (&it.place.address, &it.place))) {
        if let others @ 1.. = spaces_at(place).await.unwrap_or_default().difference(&opened).count() {
            client.out.note(&format!(
                "warning: {} has {} that this key does not open. Keep your old key.",
                safe(address),
                count(others as u64, "further folder", "further folders")
            ));
        }
    }
}

/// Lets the backups in reach take a new key, and returns the names of those that lack it.
async fn not_opened(client: &Client, key: &RecoveryKey) -> BTreeSet<String> {
    let id = key.secret.node_id().to_string();
    let lacking = live::wait(TO_REACH_BACKUPS, async || {
        let mut backups = client.query(BackupsQuery::default()).await?.backups;
        backups.retain(|backup| key.spaces.iter().any(|(space, _)| space.to_string() == backup.space));
        let lacking =
            Vec::from_iter(backups.into_iter().flat_map(|it| it.each).filter(|it| !it.keys.contains(&id)));
        let awaited = lacking.iter().filter(|it| it.reach != BackupReach::Away).count();
        Ok((lacking, (awaited > 0).then_some(awaited)))
    });
    // An older node does not know the request.
    lacking.await.unwrap_or_default().into_iter().map(|backup| backup.name).collect()
}

/// Joins the groups of a key that was typed without quotes. Turns `device recover KEY DIR` into
/// `recover KEY DIR`: the other form of `device recover` begins with the ID of a device.
pub(crate) fn with_either_command(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let Some(at) = arguments.iter().position(|it| it == "recover") else { return arguments };
    let is_group = |word: &&OsString| word.to_str().is_some_and(|it| it.len() <= 8 && !it.starts_with('-'));
    let groups = arguments[at + 1..].iter().take_while(is_group).count();
    // With their numbers, the 8 groups are 16 words. The directory follows.
    if let Some(words) =
        [16, 8].into_iter().find(|words| groups >= *words && at + words + 1 < arguments.len())
    {
        let key = arguments[at + 1..=at + words].join(" ".as_ref());
        arguments.splice(at + 1..=at + words, [key]);
    }
    let is_key = |text: &str| {
        input::ticket::tidy(text).starts_with("cosync-recovery:") || text.parse::<TypedKey>().is_ok()
    };
    if at > 0
        && arguments[at - 1] == "device"
        && let rest @ [first, ..] = &arguments[at + 1..]
        && (first == "-" || rest.iter().filter_map(|argument| argument.to_str()).any(is_key))
    {
        arguments.remove(at - 1);
    }
    arguments
}

/// Returns the key, and its text for the node.
pub(super) fn read(out: Output, typed: &str) -> Result<(RecoveryKey, String), Problem> {
    let text = match typed {
        "-" => std::io::read_to_string(std::io::stdin()).unwrap_or_default(),
        _ => typed.to_owned(),
    };
    let TypedKey { key, corrected, .. } = text.parse().map_err(|why| {
        let hint = "Compare it with what `cosync device recovery-key` printed.";
        Problem::new(ProblemCode::BadInvitation, format!("This is not a recovery key: {why}."), hint)
    })?;
    if let Some(place) = corrected {
        out.note(&format!("note: the key had a slip in {place}, which was corrected."));
    }
    let secret = PaperKey::of(&key.secret).filter(|_| key.spaces.is_empty());
    let text = secret.map_or_else(|| key.to_string(), |secret| secret.to_string());
    Ok((key, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_recover_takes_both_kinds_of_key() {
        let read = |line: &str| {
            with_either_command(line.split(' ').map(OsString::from).collect()).join(" ".as_ref())
        };
        assert_eq!(
            read("cosync device recover --json Cosync-Recovery:ab d"),
            "cosync recover --json Cosync-Recovery:ab d"
        );
        assert_eq!(read("cosync device recover - d"), "cosync recover - d");
        for same in ["cosync device recover", &format!("cosync device recover {} -", "a".repeat(52))] {
            assert_eq!(read(same), same);
        }
    }

    #[test]
    fn the_groups_of_a_key_need_no_quotes() {
        let groups = PaperKey::generate([7; 32]).groups();
        let numbered = Vec::from_iter((1..).zip(&groups).map(|(at, group)| format!("{at} {group}")));
        for key in [groups.join(" "), numbered.join(" ")] {
            let line = format!("cosync device recover {key} d --at now");
            let read = with_either_command(line.split(' ').map(OsString::from).collect());
            assert_eq!(read, ["cosync", "recover", &key, "d", "--at", "now"]);
        }
    }
}
