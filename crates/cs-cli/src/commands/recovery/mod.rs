//! `cosync recover`: reads the backups of a key, and then makes this device a member of their spaces.

mod key;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cs_client::{Node, other_version};
use cs_identity::SpaceId;
use cs_proto::api::{
    BackupsQuery, Call, ConditionKind, Problem, ProblemCode, RecoverWith, Recoverable, Reply, Request, Space,
    SpaceState,
};
use cs_proto::build;
use cs_proto::ticket::RecoveryKey;

use crate::client::launch::{reader, serving};
use crate::client::{Client, waiting};
use crate::commands::args::Recover;
use crate::commands::past::copy::{self, Copied, Order};
use crate::commands::{own_files, proposal, stores};
use crate::system::place::{self, folder_name};
use crate::text::input::moment::At;
use crate::text::live::{self, Live};
use crate::text::words::{count, safe};
pub(crate) use key::{make as make_key, with_either_command};

/// A recovery counts as failed after this time without progress.
const PATIENCE: Duration = Duration::from_secs(20);

/// How often a copy asks the reader for its problems.
const NOTICE_INTERVAL: Duration = Duration::from_secs(3);

/// With `--from`, running keepers are looked for only this many seconds.
const SEARCH_WITH_DISKS_S: u64 = 3;

/// The most missing files that are named.
const NAMED: usize = 10;

/// Restores all spaces of a key. A space that fails does not stop the others.
pub(crate) async fn recover(client: &Client, asked: Recover) -> Result<(), Problem> {
    let (key, text) = key::read(client.out, &asked.key)?;
    // Refuses a wrong directory before the search.
    match (&key.spaces[..], &asked.at) {
        ([_], Some(at)) => _ = copy::check_free(&asked.dir, &at.typed)?,
        (_, Some(_)) => {}
        ([(_, name), _, ..], _) => _ = place::to_join(&client.home, &asked.dir.join(folder_name(name)))?,
        _ => _ = place::to_join(&client.home, &asked.dir)?,
    }
    let search = &asked.search;
    let (from, stores) = stores::sources(&asked.from, &asked.bucket)?;
    let limit_s = search.limit_s().or((!asked.from.is_empty()).then_some(SEARCH_WITH_DISKS_S));
    let with = build!(RecoverWith { key: text, only: asked.only.clone(), from, stores, limit_s });
    if let Some(at) = &asked.at {
        let reader = reader::start(client, &search.node, key.secret).await?;
        let copied = copy_all(&reader, &asked, &with, at).await;
        reader.line().ask(Request::Stop).await?;
        return copied;
    }
    serving::with_node(client, &search.node, search.wait.no_wait, async |line: &Node, live: &mut Live| {
        Recovery { client, line, live, asked: &asked, with: &with }.restore_all(&key).await
    })
    .await
}

/// Runs `recover --at`, which only reads.
async fn copy_all(reader: &Client, asked: &Recover, with: &RecoverWith, at: &At) -> Result<(), Problem> {
    let (spaces, mut problems) = (list(&mut Live::new(reader.out), &reader.line(), with).await?, Vec::new());
    for (space, dir) in spaces.iter().zip(folders(&asked.dir, &spaces)) {
        let order = Order { space: Some(space.space.clone()), paths: &asked.only, at, dir: &dir };
        let copied = async {
            let state = until_read(reader, space).await?;
            with_notices(reader, &state, copy::run(reader, &order)).await?;
            check_up_to_date(&reader.line(), &state).await?;
            check_all_read(&reader.line(), &state).await
        };
        problems.extend(copied.await.err());
    }
    warn_of_other_folders(reader, with, &spaces).await;
    last_of(reader, problems, spaces.len())?;
    reader.out.note(
        "The copy is not synced, and the backup is as it was. To sync again, run `cosync recover` without `--at`.",
    );
    Ok(())
}

/// Warns if the places of `--from` have backups of spaces that are not those of the key.
async fn warn_of_other_folders(client: &Client, with: &RecoverWith, spaces: &[Recoverable]) {
    // A server has a directory for each space.
    let id_of = |dir: &String| Path::new(dir).file_name()?.to_str()?.parse::<SpaceId>().ok();
    let mut others = BTreeSet::from_iter(with.from.iter().filter_map(id_of).map(|id| id.to_string()));
    for place in &with.stores {
        others.extend(stores::spaces_at(place).await.unwrap_or_default());
    }
    others.retain(|id| spaces.iter().all(|it| it.space != *id));
    if !others.is_empty() {
        client.out.note(&format!(
            "warning: the backup has {} that this key does not open. Keep the backup, and run this again with \
             your other recovery keys.",
            count(others.len() as u64, "further folder", "further folders")
        ));
    }
}

/// Prints each new problem of a space during some work, such as an outage that the reader waits for.
async fn with_notices<T>(reader: &Client, space: &Space, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    let mut known = BTreeSet::from_iter(space.problems.iter().map(|it| it.why.clone()));
    loop {
        let done = tokio::time::timeout(NOTICE_INTERVAL, &mut work).await;
        let spaces = reader.line().status().await.into_iter().flat_map(|status| status.spaces);
        for problem in spaces.filter(|it| it.id == space.id).flat_map(|it| it.problems) {
            if known.insert(problem.why.clone()) {
                reader.out.note(&format!("note: {}: {}", safe(&space.name), safe(&problem.why)));
            }
        }
        if let Ok(result) = done {
            return result;
        }
    }
}

/// Fails if a node has left out changes.
async fn check_all_read(line: &Node, space: &Space) -> Result<(), Problem> {
    let query = build!(BackupsQuery { space: Some(space.id.clone()), is_for_one: true });
    let unread @ 1.. = line.query(query).await?.backups.pop().unwrap_or_default().unread else {
        return Ok(());
    };
    let what = format!(
        "The copy of `{}` lacks at least {}: the backup has lost a part of its history, or this key cannot \
         decrypt it. Files may be missing or outdated.",
        space.name,
        count(unread, "change", "changes")
    );
    Err(Problem::new(
        ProblemCode::Unreachable,
        what,
        "Use your newest recovery key, or add another backup with `--from`.",
    ))
}

/// Returns the spaces of the key. A reader begins to read them.
async fn list(live: &mut Live, line: &Node, with: &RecoverWith) -> Result<Vec<Recoverable>, Problem> {
    let request = match with.from.is_empty() && with.stores.is_empty() {
        true => Request::Recoverable { key: with.key.clone(), limit_s: with.limit_s }.into(),
        false => Call::RecoverWith(with.clone()),
    };
    match waiting::join(live, line, request).await? {
        Reply::Recoverable { spaces } => Ok(spaces),
        _ => Err(other_version()),
    }
}

/// Waits until the reader has the history of a space.
async fn until_read(reader: &Client, space: &Recoverable) -> Result<Space, Problem> {
    if !space.found {
        return Err(not_found(space));
    }
    until_rest(reader, &reader.line(), &mut Live::new(reader.out), &space.space).await
}

/// Prints the problems of all spaces but the last, and returns that one.
fn last_of(client: &Client, mut problems: Vec<Problem>, spaces: usize) -> Result<(), Problem> {
    // Not every space need have something at the paths of `--only`, or at the time of `--at`.
    let is_empty = |problem: &Problem| problem.code == ProblemCode::NotFound;
    if problems.iter().filter(|it| is_empty(it)).count() < spaces {
        let empty = problems.extract_if(.., |it| is_empty(it));
        empty.for_each(|it| client.out.note(&format!("note: {}", safe(&it.message))));
    }
    let last = problems.pop();
    problems.iter().for_each(|problem| client.out.problem(problem));
    last.map_or(Ok(()), Err)
}

/// A running `cosync recover` that makes this device a member.
struct Recovery<'a> {
    client: &'a Client,
    line: &'a Node,
    live: &'a mut Live,
    asked: &'a Recover,
    /// What the requests for all spaces have in common.
    with: &'a RecoverWith,
}

impl Recovery<'_> {
    async fn restore_all(&mut self, key: &RecoveryKey) -> Result<(), Problem> {
        let (client, search) = (self.client, &self.asked.search);
        let here = self.line.status().await?.spaces;
        let folder_of = |id: &str| here.iter().find(|it| it.id == id)?.folder.clone();
        let are_all_here =
            !key.spaces.is_empty() && key.spaces.iter().all(|(id, _)| folder_of(&id.to_string()).is_some());
        let reader = match search.wait.no_wait || are_all_here {
            true => None,
            false => Some(reader::start(client, &search.node, key.secret.clone()).await?),
        };
        let mut spaces =
            list(self.live, &reader.as_ref().map_or_else(|| self.line.clone(), Client::line), self.with)
                .await?;
        spaces.iter_mut().for_each(|space| space.folder = folder_of(&space.space));
        let (mut dirs, mut copies) = (folders(&self.asked.dir, &spaces), Vec::new());
        for (space, dir) in spaces.iter().zip(&mut dirs).filter(|(it, _)| it.found && it.folder.is_none()) {
            if copy::check_free(dir, &At::now().typed).is_err() && own_files::stay_apart(dir).await? {
                *dir = proposal::free(dir, &space.name);
            }
        }
        for (space, dir) in spaces.iter().zip(&dirs) {
            copies.push(match &reader {
                Some(reader) if space.folder.is_none() => self.read(reader, space, dir).await,
                _ => Ok(None),
            });
        }
        if let Some(reader) = reader {
            reader.line().ask(Request::Stop).await?;
        }
        let mut problems = Vec::new();
        for ((space, dir), copied) in spaces.iter().zip(&dirs).zip(copies) {
            problems.extend(async { self.restore(space, dir, copied?).await }.await.err());
        }
        warn_of_other_folders(client, self.with, &spaces).await;
        last_of(client, problems, spaces.len())?;
        client.out.note(match search.wait.no_wait {
            true => "`cosync status` shows the progress. The key remains valid.",
            false => "The key remains valid.",
        });
        Ok(())
    }

    /// Writes the files of a space, so that they are back even if this device cannot become a member.
    /// A directory that has files is left to the sync, which merges them.
    async fn read(
        &self,
        reader: &Client,
        space: &Recoverable,
        dir: &Path,
    ) -> Result<Option<Copied>, Problem> {
        let at = &At::now();
        place::to_join(&self.client.home, dir)?;
        if copy::check_free(dir, &at.typed).is_err() {
            return Ok(None);
        }
        let state = until_read(reader, space).await?;
        let order = Order { space: Some(space.space.clone()), paths: &self.asked.only, at, dir };
        match with_notices(reader, &state, copy::make(reader, &order)).await {
            Err(problem) if problem.code == ProblemCode::NotFound => Ok(None),
            copied => copied.map(Some),
        }
    }

    async fn restore(
        &mut self,
        space: &Recoverable,
        dir: &Path,
        copied: Option<Copied>,
    ) -> Result<(), Problem> {
        let client = self.client;
        if !space.found {
            return Err(not_found(space));
        }
        let folder = place::to_join(&client.home, dir)?;
        copied.iter().flat_map(Copied::lines).for_each(|line| client.out.note(line.trim_end()));
        copy::forget(dir);
        let name = self.enter(space, folder.clone()).await.map_err(|problem| match copied {
            Some(_) => {
                let what = format!("The files of `{}` are in {folder}, but they do not sync.", space.name);
                Problem { message: format!("{what} {}", problem.message), ..problem }
            }
            None => problem,
        })?;
        let object = serde_json::json!({ "space": space.space, "name": name, "folder": folder });
        let text = format!("`{}` is being restored to {}.\n", safe(&name), safe(&folder));
        client.out.own("joined", object, &text)?;
        if !self.asked.search.wait.no_wait {
            let state = until_rest(client, self.line, self.live, &space.space).await?;
            copied.iter().try_for_each(Copied::check_newest)?;
            self.check_files(&state).await?;
            check_up_to_date(self.line, &state).await?;
            check_all_read(self.line, &state).await?;
            let files = count(state.files - state.files_elsewhere + state.documents, "file is", "files are");
            client.out.note(&format!("`{}` is restored: {files} back.", safe(&name)));
        }
        Ok(())
    }

    /// Makes this device a member of a space. Returns the name that the space has here.
    async fn enter(&mut self, space: &Recoverable, folder: String) -> Result<String, Problem> {
        let mut asked = self.with.clone();
        (asked.space, asked.folder) = (space.space.clone(), Some(folder));
        match waiting::join(self.live, self.line, Call::RecoverWith(asked)).await? {
            Reply::Joined { name, .. } => Ok(name),
            _ => Err(other_version()),
        }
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

/// Shows the progress of a space until it is up to date, or makes no more progress.
async fn until_rest(client: &Client, line: &Node, live: &mut Live, id: &str) -> Result<Space, Problem> {
    let space = live::wait(PATIENCE, async || {
        let mut report = line.conditions().await?;
        report.status.spaces.retain(|space| space.id == id);
        live.status(&report);
        let space = report.status.spaces.pop().ok_or_else(|| {
            Problem::new(ProblemCode::Failed, "This device has left the space.", "Run this command again.")
        })?;
        // A scan always counts as progress.
        let scan = (space.state == SpaceState::Scanning).then(Instant::now);
        let progress = (space.operations, space.files_wanted, space.bytes_received, scan);
        let waits = space.state != SpaceState::UpToDate;
        Ok((space, waits.then_some(progress)))
    })
    .await?;
    live.clear();
    for problem in &space.problems {
        let place = if problem.path.is_empty() { &space.name } else { &problem.path };
        client.out.note(&format!("note: {}: {}", safe(place), safe(&problem.why)));
    }
    Ok(space)
}

/// Advice for a recovery that makes no progress.
const CONTINUE: &str = "Start the other keepers or name their directories with `--from`, and run this command again. \
                        What came back stays.";

async fn check_up_to_date(line: &Node, space: &Space) -> Result<(), Problem> {
    let all = line.conditions().await?.conditions;
    let undecided = all.iter().find(|it| it.is_in(space) && it.kind == ConditionKind::PathUndecided);
    if let Some(path) = undecided.and_then(|it| it.path()) {
        let what = format!("`{}` of `{}` is not back yet: it has changed on two devices.", path, space.name);
        return Err(Problem::new(
            ProblemCode::NeedsDecision,
            what,
            "It follows your decision: `cosync conflicts`, after `cosync up` if cosync does not run.",
        ));
    }
    if space.state == SpaceState::UpToDate {
        return Ok(());
    }
    let what = format!("The recovery of `{}` is not complete, and makes no progress.", space.name);
    Err(Problem::new(ProblemCode::Unreachable, what, CONTINUE))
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
