//! `cosync recover`: restores spaces from keepers.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use cs_proto::api::{Problem, ProblemCode, Recoverable, Reply, Request};
use cs_proto::ticket::{RecoveryKey, TicketError};

use crate::args::Recover;
use crate::client::{Client, Line};
use crate::input;
use crate::live::{self, Live};
use crate::{place, start, words};

/// Restores all spaces of a key. A space that fails does not stop the others.
pub(crate) async fn recover(client: &Client, Recover { key, dir, search }: Recover) -> Result<(), Problem> {
    let key = read_key(key)?;
    // Refuses a wrong directory before the search.
    let first =
        if let [(_, name), _, ..] = &key.spaces[..] { dir.join(folder_name(name)) } else { dir.clone() };
    place::to_join(&client.home, &first)?;
    let (key, limit_s) = (key.to_string(), search.limit_s());
    let stays = !search.wait.no_wait && !client.is_running().await;
    start::with_node(client, &search.node, search.wait.no_wait, async |line: &Line, live: &mut Live| {
        let reply = live::join(live, line, Request::Recoverable { key: key.clone(), limit_s }).await?;
        let Reply::Recoverable { spaces } = &reply else { return client.out.reply(&reply) };
        let mut problems = Vec::new();
        for (space, dir) in spaces.iter().zip(folders(&dir, spaces)) {
            let restored = async {
                space.found.then_some(()).ok_or_else(|| not_found(space))?;
                let (key, folder) = (key.clone(), place::to_join(&client.home, &dir)?);
                let request =
                    Request::Recover { key, space: space.space.clone(), folder: folder.clone(), limit_s };
                report(client, &live::join(live, line, request).await?, &folder)
            };
            problems.extend(restored.await.err());
        }
        let has_any = problems.len() < spaces.len();
        if has_any {
            client.out.note("`cosync status` shows the progress. The key remains valid.");
        }
        // An error would stop a node that runs in the foreground.
        let last = problems.pop_if(|_| !(has_any && stays));
        problems.iter().for_each(|problem| client.out.problem(problem));
        last.map_or(Ok(()), Err)
    })
    .await
}

/// Turns `device recover KEY DIR` into `recover KEY DIR`. The other form of `device recover` begins
/// with the ID of a device.
pub(crate) fn with_either_command(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_key = |text: &str| {
        input::ticket::tidy(text).starts_with("cosync-recovery:")
            || input::ticket::tidy_recovery_key(text).parse::<RecoveryKey>().is_ok()
    };
    if let Some(at) = arguments.windows(2).position(|pair| pair == ["device", "recover"])
        && let rest @ [first, ..] = &arguments[at + 2..]
        && (first == "-" || rest.iter().filter_map(|argument| argument.to_str()).any(is_key))
    {
        arguments.remove(at);
    }
    arguments
}

fn read_key(typed: String) -> Result<RecoveryKey, Problem> {
    let text =
        if typed == "-" { std::io::read_to_string(std::io::stdin()).unwrap_or_default() } else { typed };
    let text = input::ticket::tidy_recovery_key(&text);
    let why = match text.parse::<RecoveryKey>() {
        Ok(key) => return Ok(key),
        Err(TicketError::NotATicket) => "it does not begin with `cosync-recovery:`".to_owned(),
        Err(other) => other.to_string(),
    };
    let hint = "Copy it again in full, as `cosync device recovery-key` printed it.";
    Err(Problem::new(ProblemCode::BadInvitation, format!("This is not a recovery key: {why}."), hint))
}

/// Returns the folder of each space. A single space uses `dir` itself, and several get directories
/// in it. A space that is here already stays where it is.
fn folders(dir: &Path, spaces: &[Recoverable]) -> Vec<PathBuf> {
    let mut taken = BTreeSet::new();
    let folder = |Recoverable { space, name, folder, .. }: &Recoverable| {
        // Some disks ignore case.
        let is_first = taken.insert(folder_name(&name.to_lowercase()));
        match folder {
            Some(folder) => PathBuf::from(folder),
            None if spaces.len() == 1 => dir.to_owned(),
            None if is_first => dir.join(folder_name(name)),
            None => dir.join(folder_name(&format!("{name}-{space:.6}"))),
        }
    };
    spaces.iter().map(folder).collect()
}

fn not_found(space: &Recoverable) -> Problem {
    Problem::new(
        ProblemCode::Unreachable,
        format!("`{}` is not restored: no keeper of it was found that accepts the key.", space.name),
        "If it has keepers, start them, and run this command again.",
    )
}

fn report(client: &Client, reply: &Reply, folder: &str) -> Result<(), Problem> {
    let Reply::Joined { space, name } = reply else { return client.out.reply(reply) };
    let object = serde_json::json!({ "space": space, "name": name, "folder": folder });
    let text = format!("`{}` is being restored to {}.\n", words::safe(name), words::safe(folder));
    client.out.own("joined", object, &text)
}

/// Turns the name of a space into a directory name.
pub(crate) fn folder_name(name: &str) -> PathBuf {
    let name: String = name.chars().map(|c| if c == '/' || c.is_control() { '_' } else { c }).collect();
    match name.as_str() {
        "" | "." | ".." => PathBuf::from("space"),
        _ => PathBuf::from(name),
    }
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
    fn spaces_with_similar_names_get_different_folders() {
        let spaces = serde_json::json!([
            { "space": "aaaaaaaa", "name": "a/b", "found": true },
            { "space": "bbbbbbbb", "name": "A_b", "found": true },
            { "space": "cccccccc", "name": "c", "found": true, "folder": "/moved" },
        ]);
        let spaces: Vec<Recoverable> = serde_json::from_value(spaces).unwrap();
        assert_eq!(folders(Path::new("/d"), &spaces), ["/d/a_b", "/d/A_b-bbbbbb", "/moved"].map(Path::new));
        assert_eq!(folders(Path::new("/d"), &spaces[..1]), [Path::new("/d")]);
    }
}
