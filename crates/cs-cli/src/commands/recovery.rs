//! `cosync recover`: restores spaces from keepers.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cs_client::{Node, other_version};
use cs_proto::api::{
    Call, Problem, ProblemCode, RecoverWith, Recoverable, Reply, Request, Space, SpaceState,
};
use cs_proto::build;
use cs_proto::ticket::{RecoveryKey, TicketError};

use crate::client::launch::serving;
use crate::client::{Client, waiting};
use crate::commands::args::Recover;
use crate::commands::past::copy;
use crate::system::place::{self, folder_name};
use crate::text::input;
use crate::text::live::{self, Live};
use crate::text::words::{count, safe};

/// A recovery counts as failed after this time without progress.
const PATIENCE: Duration = Duration::from_secs(20);

/// With `--from`, running keepers are looked for only this many seconds.
const SEARCH_WITH_DISKS_S: u64 = 3;

/// The most missing files that are named.
const NAMED: usize = 10;

/// Restores all spaces of a key. A space that fails does not stop the others.
pub(crate) async fn recover(client: &Client, asked: Recover) -> Result<(), Problem> {
    let key = read_key(&asked.key)?;
    // Refuses a wrong directory before the search.
    match &key.spaces[..] {
        _ if asked.at.is_some() => copy::check_empty(&asked.dir)?,
        [(_, name), _, ..] => _ = place::to_join(&client.home, &asked.dir.join(folder_name(name)))?,
        _ => _ = place::to_join(&client.home, &asked.dir)?,
    }
    let search = &asked.search;
    let from: Vec<String> = asked.from.iter().map(|dir| place::to_read(dir)).collect::<Result<_, _>>()?;
    let limit_s = search.limit_s().or((!from.is_empty()).then_some(SEARCH_WITH_DISKS_S));
    let with = build!(RecoverWith { key: key.to_string(), only: asked.only.clone(), from, limit_s });
    serving::with_node(client, &search.node, search.wait.no_wait, async |line: &Node, live: &mut Live| {
        let request = match with.from.is_empty() {
            true => Request::Recoverable { key: with.key.clone(), limit_s }.into(),
            false => Call::RecoverWith(with.clone()),
        };
        let Reply::Recoverable { mut spaces } = waiting::join(live, line, request).await? else {
            return Err(other_version());
        };
        if asked.at.is_some() {
            // A copy never goes into the folder that a space has here.
            spaces.iter_mut().for_each(|space| space.folder = None);
        }
        let mut recovery = Recovery { client, line, live, asked: &asked, with: &with };
        let mut problems = Vec::new();
        for (space, dir) in spaces.iter().zip(folders(&asked.dir, &spaces)) {
            problems.extend(recovery.restore(space, &dir).await.err());
        }
        // Not every space need have something at the paths of `--only`, or at the time of `--at`.
        let is_empty = |problem: &Problem| problem.code == ProblemCode::NotFound;
        if problems.iter().filter(|it| is_empty(it)).count() < spaces.len() {
            let empty = problems.extract_if(.., |it| is_empty(it));
            empty.for_each(|it| client.out.note(&format!("note: {}", safe(&it.message))));
        }
        let last = problems.pop();
        problems.iter().for_each(|problem| client.out.problem(problem));
        last.map_or(Ok(()), Err)?;
        client.out.note(match (asked.at, search.wait.no_wait) {
            (Some(_), _) => {
                "The copy is not synced. To sync from that state on, run `cosync recover` into another \
                 directory without `--at`, and then `cosync restore --at TIME`."
            }
            (None, true) => "`cosync status` shows the progress. The key remains valid.",
            (None, false) => "The key remains valid.",
        });
        if asked.at.is_some() && line.is_embedded() {
            line.ask(Request::Stop).await?;
        }
        Ok(())
    })
    .await
}

/// A running `cosync recover`.
struct Recovery<'a> {
    client: &'a Client,
    line: &'a Node,
    live: &'a mut Live,
    asked: &'a Recover,
    /// What the requests for all spaces have in common.
    with: &'a RecoverWith,
}

impl Recovery<'_> {
    async fn restore(&mut self, space: &Recoverable, dir: &Path) -> Result<(), Problem> {
        let (client, asked) = (self.client, self.asked);
        if !space.found {
            return Err(not_found(space));
        }
        if let Some(at) = asked.at {
            self.enter(space, None).await?;
            let state = self.until_rest(&space.space).await?;
            check_up_to_date(&state)?;
            return copy::run(client, Some(state.id), &asked.only, at, dir).await;
        }
        let folder = place::to_join(&client.home, dir)?;
        let name = self.enter(space, Some(folder.clone())).await?;
        let object = serde_json::json!({ "space": space.space, "name": name, "folder": folder });
        let text = format!("`{}` is being restored to {}.\n", safe(&name), safe(&folder));
        client.out.own("joined", object, &text)?;
        if !asked.search.wait.no_wait {
            let state = self.until_rest(&space.space).await?;
            self.check_files(&state).await?;
            check_up_to_date(&state)?;
            let files = count(state.files - state.files_elsewhere + state.documents, "file is", "files are");
            client.out.note(&format!("`{}` is restored: {files} back.", safe(&name)));
        }
        Ok(())
    }

    /// Makes this device a member of a space. Returns the name that the space has here.
    async fn enter(&mut self, space: &Recoverable, folder: Option<String>) -> Result<String, Problem> {
        let mut asked = self.with.clone();
        (asked.space, asked.folder) = (space.space.clone(), folder);
        match waiting::join(self.live, self.line, Call::RecoverWith(asked)).await? {
            Reply::Joined { name, .. } => Ok(name),
            _ => Err(other_version()),
        }
    }

    /// Shows the progress of a space until it is up to date, or makes no more progress.
    async fn until_rest(&mut self, id: &str) -> Result<Space, Problem> {
        let space = live::wait(PATIENCE, async || {
            let mut status = self.line.status().await?;
            status.spaces.retain(|space| space.id == id);
            self.live.status(&status);
            let space = status.spaces.pop().ok_or_else(|| {
                Problem::new(
                    ProblemCode::Failed,
                    "This device has left the space.",
                    "Run this command again.",
                )
            })?;
            // A scan always counts as progress.
            let scan = (space.state == SpaceState::Scanning).then(Instant::now);
            let progress = (space.operations, space.files_wanted, space.bytes_received, scan);
            let waits = space.state != SpaceState::UpToDate;
            Ok((space, waits.then_some(progress)))
        })
        .await?;
        self.live.clear();
        for problem in &space.problems {
            let place = if problem.path.is_empty() { &space.name } else { &problem.path };
            self.client.out.note(&format!("note: {}: {}", safe(place), safe(&problem.why)));
        }
        Ok(space)
    }

    /// Fails if a file has not come back, or if the space has nothing at a path of `--only`.
    async fn check_files(&self, space: &Space) -> Result<(), Problem> {
        let list = async |prefix: &str| {
            let request = Request::List { space: Some(space.id.clone()), prefix: prefix.to_owned() };
            match self.line.ask(request).await? {
                Reply::Entries { entries } => Ok(entries),
                _ => Err(other_version()),
            }
        };
        for problem in space.problems.iter().filter(|it| !it.path.is_empty()) {
            if list(&problem.path).await?.iter().any(|it| it.elsewhere && it.path == problem.path) {
                let what =
                    format!("This disk cannot hold all files of `{}`, such as {}.", space.name, problem.path);
                let hint =
                    "`cosync cat PATH` prints such a file. To get all of them, recover to a disk of Linux.";
                return Err(Problem::new(ProblemCode::Failed, what, hint));
            }
        }
        let entries = if space.state == SpaceState::UpToDate { Vec::new() } else { list("").await? };
        let missing: Vec<String> = entries.into_iter().filter(|it| it.pending).map(|it| it.path).collect();
        if !missing.is_empty() {
            let (files, name) = (count(missing.len() as u64, "file", "files"), &space.name);
            let named = missing[..missing.len().min(NAMED)].join(", ");
            let what = format!("{files} of `{name}` did not come back, such as {named}.");
            return Err(Problem::new(ProblemCode::Unreachable, what, CONTINUE));
        }
        for path in self.asked.only.iter().filter(|_| space.state == SpaceState::UpToDate) {
            if list(path).await?.is_empty() {
                let what = format!("`{}` has nothing at `{path}`.", space.name);
                let hint = "`cosync ls` lists what there is, and `cosync fetch PATH` brings it here.";
                return Err(Problem::new(ProblemCode::NotFound, what, hint));
            }
        }
        Ok(())
    }
}

/// Advice for a recovery that makes no progress.
const CONTINUE: &str = "Start the other keepers or name their directories with `--from`, and run this command again. \
                        What came back stays.";

fn check_up_to_date(space: &Space) -> Result<(), Problem> {
    if let Some(held) = space.problems.iter().find(|it| it.why.contains("your decision about its conflict")) {
        let what =
            format!("`{}` of `{}` is not back yet: it has changed on two devices.", held.path, space.name);
        return Err(Problem::new(
            ProblemCode::NeedsDecision,
            what,
            "It follows your decision: `cosync conflicts`.",
        ));
    }
    if space.state == SpaceState::UpToDate {
        return Ok(());
    }
    let what = format!("The recovery of `{}` is not complete, and makes no progress.", space.name);
    Err(Problem::new(ProblemCode::Unreachable, what, CONTINUE))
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

fn read_key(typed: &str) -> Result<RecoveryKey, Problem> {
    let text = if typed == "-" {
        std::io::read_to_string(std::io::stdin()).unwrap_or_default()
    } else {
        typed.to_owned()
    };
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
