//! Writes the files of one time into a directory, for `restore --at --to` and `recover` (NODE-127).
//!
//! A file or group whose content cannot be had comes in its newest earlier version that is complete.

mod file;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cs_client::Space;
use cs_folder::{RelPath, git_may_run};
use cs_proto::api::{
    Obstacle, PastEntry, PastSelection, Problem, ProblemCode, Reply, Request, WithheldAction,
};
use serde_json::{Value, json};

use crate::client::Client;
use crate::commands::past::content::{append_to, in_order, obstacle_of, read};
use crate::commands::past::{Pages, Skipped, moments};
use crate::commands::withheld;
use crate::text::input::moment::{At, local};
use crate::text::live::Live;
use crate::text::words::{count, safe, size};
use file::Filled;
use target::{Stage, Target};
pub(crate) use target::{check_free, forget};

/// The most earlier versions of a path that are tried.
const TRIES: usize = 16;

/// What is to be copied.
pub(crate) struct Order<'a> {
    pub(crate) space: Option<String>,
    /// No path means the whole space.
    pub(crate) paths: &'a [String],
    pub(crate) at: &'a At,
    pub(crate) dir: &'a Path,
}

/// The result of a copy.
#[derive(Default)]
pub(crate) struct Copied {
    unix_ms: u64,
    paths: u64,
    skipped: Skipped,
    /// The files and groups that came in an earlier version, and its time.
    older: BTreeMap<String, u64>,
}

/// Makes a copy, and prints its result.
pub(crate) async fn run(client: &Client, order: &Order<'_>) -> Result<(), Problem> {
    let copied = make(client, order).await?;
    let (paths, at) = (count(copied.paths, "path", "paths"), moments::called(copied.unix_ms));
    let last = format!("Copied {paths} of {at} to {}.\n", order.dir.display());
    let older: Value = copied.older.iter().map(|(path, ms)| json!({ "path": path, "unix_ms": ms })).collect();
    let object = json!({ "copied": copied.paths, "skipped": copied.skipped.to_json(), "older": older });
    client.out.own("copied", object, &copied.lines().chain([last]).collect::<String>())?;
    if order.at.is_now() {
        name_conflicts(client, order).await?;
    }
    copied.check_newest()?;
    copied.skipped.check()
}

async fn name_conflicts(client: &Client, Order { space, paths, .. }: &Order<'_>) -> Result<(), Problem> {
    let all = client.ask(Request::Conflicts { space: space.clone(), path: None }).await?;
    let Reply::Conflicts { mut conflicts } = all else { return Ok(()) };
    conflicts.retain(|it| paths.is_empty() || paths.iter().any(|top| Path::new(&it.path).starts_with(top)));
    for conflict in conflicts {
        let rest = "is in conflict, and the copy has one side. On a member, `cosync conflicts` has all.";
        client.out.note(&format!("note: {} {rest}", safe(&conflict.path)));
    }
    Ok(())
}

/// Makes a copy, or continues one. Fails if there is nothing to copy.
pub(crate) async fn make(client: &Client, order: &Order<'_>) -> Result<Copied, Problem> {
    let Order { space, paths, at, dir } = order;
    let unix_ms = moments::resolve(client, space, paths.first(), at).await?;
    let (target, live) = (Target::open(dir, &at.typed, unix_ms)?, Live::new(client.out));
    let copied = Copied { unix_ms: target.unix_ms, ..Copied::default() };
    // An older node holds nothing back.
    let programs =
        withheld::ask(client, space.clone(), None, WithheldAction::List).await.unwrap_or_default().programs;
    let mut copier = Copier { client, space, programs, target, live, progress: (0, 0), copied };
    let done = copier.copy(paths).await;
    copier.live.clear();
    let Copier { target, copied, .. } = copier;
    let may_get_more = match &done {
        Ok(()) => {
            !copied.older.is_empty() || copied.skipped.0.iter().any(|(_, why)| *why == Obstacle::Unavailable)
        }
        Err(problem) => problem.code != ProblemCode::NotFound,
    };
    if !may_get_more {
        target.close();
    }
    done.map(|()| copied)
}

impl Copied {
    /// Names what is older or missing.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        let older = self.older.iter().map(|(path, unix_ms)| {
            format!(
                "older    {}: as of {}, since a newer version is incomplete\n",
                safe(path),
                local(*unix_ms)
            )
        });
        self.skipped.lines().chain(older)
    }

    /// Fails if something has come in an earlier version.
    pub(crate) fn check_newest(&self) -> Result<(), Problem> {
        let Some(first) = self.older.keys().next() else { return Ok(()) };
        let paths = count(self.older.len() as u64, "path has", "paths have");
        let what = format!("{paths} come back only in an earlier version, such as {first}.");
        let hint =
            "If another keeper or device may have the newer one, connect it, and copy that path again.";
        Err(Problem::new(ProblemCode::Unreachable, what, hint))
    }
}

struct Copier<'a> {
    client: &'a Client,
    space: &'a Option<String>,
    /// The hooks and settings of git that the user has not allowed.
    programs: Vec<String>,
    target: Target,
    live: Live,
    /// The paths and bytes so far.
    progress: (u64, u64),
    copied: Copied,
}

/// One attempt to write some files and groups.
struct Round {
    stage: Stage,
    filled: Filled,
    written: u64,
    failed: Vec<(String, Obstacle)>,
    /// For each file or group that lacks content, the time of the first version that does.
    lacking: BTreeMap<String, u64>,
}

impl Round {
    /// Gives the files that are complete their real names.
    fn place_filled(&mut self) -> Result<(), Problem> {
        for (step, entry) in self.filled.take_durable(&self.stage.places.work())? {
            let obstacle = step.place()?;
            self.stage.note(&entry, obstacle.is_some());
            if obstacle == Some(Obstacle::Unavailable) {
                let since = self.lacking.entry(unit(&entry).clone()).or_insert(u64::MAX);
                *since = entry.changed_unix_ms.min(*since);
            }
            match obstacle {
                Some(why) => self.failed.push((entry.path, why)),
                None => self.written += 1,
            }
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Problem> {
        self.place_filled()?;
        self.stage.place_whole()
    }
}

impl Copier<'_> {
    async fn copy(&mut self, paths: &[String]) -> Result<(), Problem> {
        let is_inner = |path: &String| paths.iter().any(|it| it != path && Path::new(path).starts_with(it));
        let tops: BTreeSet<_> = paths.iter().filter(|path| !is_inner(path)).cloned().map(Some).collect();
        let mut round = self.round(0);
        let mut nothing = None;
        for top in tops.into_iter().chain(paths.is_empty().then_some(None)) {
            let (mut pages, mut is_empty) = (self.pages(top, self.target.unix_ms), true);
            while let Some(page) = pages.next(self.client).await? {
                is_empty &= page.is_empty();
                self.write(&mut round, page).await?;
            }
            nothing = nothing.or(is_empty.then(|| pages.nothing()));
        }
        round.finish()?;
        (self.copied.paths, self.copied.skipped) = (round.written, Skipped(round.failed));
        let mut lacking = round.lacking;
        for number in 1..=TRIES {
            lacking = self.write_older(number, lacking).await?;
        }
        for root in round.stage.set_aside(|root| !self.copied.older.contains_key(root))? {
            let root = safe(&root);
            self.client
                .out
                .note(&format!("note: a part of {root} is missing, so it is called {root}.incomplete."));
        }
        let Copied { skipped, older, .. } = &mut self.copied;
        skipped.0.retain(|(path, _)| !older.contains_key(path));
        nothing.map_or(Ok(()), Err)
    }

    /// Writes files and groups as they were before some times. Returns those that lack content then too.
    async fn write_older(
        &mut self,
        number: usize,
        lacking: BTreeMap<String, u64>,
    ) -> Result<BTreeMap<String, u64>, Problem> {
        /// Entries are collected until this many can be read together.
        const BATCH: usize = 500;
        let (mut round, mut batch, mut older) = (self.round(number), Vec::new(), BTreeMap::new());
        for (root, since) in lacking {
            let lost =
                self.pages(Some(root.clone()), since).next(self.client).await?.into_iter().flatten().next();
            let former = lost.filter(|it| it.group.is_none()).and_then(|it| it.renamed_from);
            let (root, unix_ms) = former.unwrap_or((root, since.saturating_sub(1)));
            let mut pages = self.pages(Some(root.clone()), unix_ms);
            while let Some(page) = pages.next(self.client).await? {
                for entry in page.into_iter().filter(|it| *unit(it) == root && it.kind.is_some()) {
                    let unix_ms = older.entry(root.clone()).or_default();
                    *unix_ms = entry.changed_unix_ms.max(*unix_ms);
                    batch.push(entry);
                }
                if batch.len() >= BATCH {
                    self.write(&mut round, std::mem::take(&mut batch)).await?;
                }
            }
        }
        self.write(&mut round, batch).await?;
        round.finish()?;
        older.retain(|root, _| !round.stage.is_torn(root));
        self.copied.paths += older.len() as u64;
        self.copied.older.append(&mut older);
        Ok(round.lacking)
    }

    async fn write(&mut self, round: &mut Round, mut entries: Vec<PastEntry>) -> Result<(), Problem> {
        let (source, places) = (self.client.space(self.space.clone()), round.stage.places.clone());
        for entry in entries.iter().filter(|entry| entry.is_untrusted) {
            if runs_program(&source, entry).await? {
                self.programs.push(entry.path.clone());
            }
        }
        for entry in entries.extract_if(.., |entry| self.programs.contains(&entry.path)) {
            let why = match self.client.is_reader() {
                true => {
                    "git would run a program from another device. A recovery without `--at` lets you allow it"
                }
                false => "git would run a program that you have not allowed. `cosync cat` shows it",
            };
            self.client.out.note(&format!("note: {} is left out, since {why}.", safe(&entry.path)));
        }
        // Jobs begin in order, so a directory gets its mode before it gets content.
        let job = |source, entry: PastEntry| {
            let begun = places.begin(&entry);
            async move { Ok((begun?.fill(&source, &entry).await?, entry)) }
        };
        let written = in_order(&source, entries, job, |(step, entry)| {
            let (paths, bytes) = &mut self.progress;
            (*paths, *bytes) = (*paths + 1, *bytes + entry.layout.size);
            if self.client.out.is_live() || self.client.out.is_json() {
                self.live.show(&format!("copied {}, {}", count(*paths, "path", "paths"), size(*bytes)));
            }
            if round.filled.add(step, entry) { round.place_filled() } else { Ok(()) }
        });
        // What came before a failure stays.
        written.await.inspect_err(|_| _ = round.place_filled())
    }

    fn round(&self, number: usize) -> Round {
        let (filled, written, failed, lacking) = Default::default();
        Round { stage: self.target.stage(number), filled, written, failed, lacking }
    }

    fn pages(&self, top: Option<String>, unix_ms: u64) -> Pages {
        Pages::new(self.space.clone(), top, unix_ms, PastSelection::Existing)
    }
}

/// Whether git could run a program because of an entry of a git directory.
async fn runs_program(source: &Space, entry: &PastEntry) -> Result<bool, Problem> {
    /// A larger file counts as a program.
    const READ_MAX: u64 = 1 << 20;
    let [Ok(root), Ok(path)] = [unit(entry), &entry.path].map(|it| RelPath::new(it.as_str())) else {
        return Ok(true);
    };
    match entry.kind.as_deref() {
        Some("directory") => Ok(false),
        Some("file") if entry.layout.size <= READ_MAX => {
            let mut text = Vec::new();
            let obstacle = obstacle_of(read(source, entry, append_to(&mut text)).await)?;
            Ok(obstacle.is_some() || git_may_run(&root, &path, Some(&text)))
        }
        _ => Ok(true),
    }
}

/// Returns the path of what comes back only as a whole: the group of an entry, or the entry.
fn unit(entry: &PastEntry) -> &String {
    entry.group.as_ref().unwrap_or(&entry.path)
}
