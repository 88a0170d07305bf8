//! Answers people's questions about versions of a file: the content of a version, and the
//! difference of two versions. The contents are read as for a merge.

use std::time::Duration;

use cs_crdt::three_way;
use cs_folder::{ChunkId, ChunkList, ChunkRef, Content, RelPath};
use cs_identity::OpId;
use cs_merge::json;
use cs_proto::api::{
    COMMON_VERSION, Difference, DifferentPlace, FileContent, Problem, ProblemCode, Reply, Version,
};

use crate::base::answer::{Answer, not_found};
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::base::text::show;
use crate::files::fetch::Fetch;
use crate::files::merging::View;
use crate::files::merging::chunk_reads::ChunkReads;
use crate::files::merging::reading::Reading;
use crate::files::merging::rules::Rule;
use crate::files::tree::{Head, Tree};
use crate::files::versions::{lineage, version, versions_and_orphans};
use crate::replica::replication::neighbours::Neighbours;
use crate::replica::replication::{Link, Links};

/// The largest file that is shown, in bytes.
const MAX_BYTES: u64 = three_way::MAX_SIZE as u64;

/// How long a question waits for missing content while connected devices are still receiving
/// content themselves.
const NEWS: Duration = Duration::from_secs(5);

/// How long a question waits in a large space, in which a device that has the content must be found first.
const SEARCH: Duration = Duration::from_secs(15);

/// The questions that wait for contents.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    open: Vec<Question>,
    pub(crate) chunks: ChunkReads,
}

/// The end of a question.
pub(crate) enum Outcome {
    /// Answer the command.
    Answer(Box<Answer>),
    /// Carry out the command on these texts of a JSON file.
    Json(Box<Asked>, Vec<Vec<u8>>),
}

/// A command that needs the contents of some versions.
#[derive(Debug)]
pub(crate) struct Question {
    command: CommandId,
    what: What,
    reading: Reading,
    /// The question is refused at this time if no connected device has the content by then.
    lost_at: Option<Duration>,
}

#[derive(Debug)]
enum What {
    /// The content of one version.
    Content(FileContent),
    /// The difference between two versions, and the merge rule of their path.
    Difference(Box<Difference>, Rule),
    /// A command about the value of a JSON file. The present content is the last one that is read.
    Json(Box<Asked>),
}

impl Questions {
    /// Adds a question. Returns the chunks that it needs.
    pub(crate) fn push(&mut self, question: Question) -> Vec<ChunkId> {
        let ids = question.reading.ids().collect();
        self.open.push(question);
        ids
    }

    /// Returns the chunks about which the folder has not answered.
    pub(crate) fn sought(&self) -> impl Iterator<Item = ChunkId> {
        self.open.iter().flat_map(|question| question.reading.ids()).chain(self.chunks.sought())
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.open.iter().map(Question::until).chain(self.chunks.timeout()).min()
    }

    pub(crate) fn wait_for(&self, id: &ChunkId) -> bool {
        self.chunks.wait_for(id) || self.open.iter().any(|question| question.reading.waits_for(id))
    }

    /// Returns the chunks that questions wait for and that no connected device has, with their versions.
    pub(crate) fn lost(&self) -> impl Iterator<Item = (OpId, ChunkId)> {
        let lost = self.open.iter().filter(|question| question.lost_at.is_some());
        let lost = lost.flat_map(|question| question.reading.asked()).chain(self.chunks.lost());
        lost.map(|(version, chunk)| (version, chunk.id))
    }

    /// Takes a chunk. `None` means that it was not found. Returns the chunks to fetch from other
    /// devices.
    pub(crate) fn take_chunk(&mut self, id: &ChunkId, data: Option<&[u8]>) -> Vec<(OpId, ChunkRef)> {
        self.open.iter_mut().for_each(|question| question.reading.take(id, data));
        self.open.iter_mut().flat_map(|question| question.reading.take_absent()).collect()
    }

    /// Asks again for the chunks that other devices have not sent.
    pub(crate) fn retry(&self, fetch: &mut Fetch) {
        for (version, chunk) in self.open.iter().flat_map(|it| it.reading.asked()).chain(self.chunks.asked())
        {
            fetch.want(version, &[chunk]);
        }
    }

    /// Ends the questions whose contents are here, and those that nobody can answer. `fetch` is `None` if
    /// there is nobody to fetch from.
    pub(crate) fn take_ended(
        &mut self,
        now: Duration,
        links: &Links,
        neighbours: &Neighbours,
        fetch: Option<&Fetch>,
    ) -> Vec<(CommandId, Outcome)> {
        let ended = self.open.extract_if(.., |question| {
            let is_lost =
                question.reading.asked().any(|(_, chunk)| fetch.is_none_or(|it| !it.is_coming(&chunk.id)));
            question.lost_at = is_lost.then(|| question.lost_at.unwrap_or(now + patience(links, neighbours)));
            question.reading.is_complete() || question.until() <= now
        });
        ended.filter_map(|question| Some((question.command, question.outcome()?))).collect()
    }
}

/// Returns how long a question waits for content that no connected device has.
pub(crate) fn patience(links: &Links, neighbours: &Neighbours) -> Duration {
    // Another device may be receiving the content just now.
    let receives = |link: &Link| link.theirs.is_some_and(|theirs| theirs.pending > 0);
    if neighbours.is_large() {
        SEARCH
    } else if links.values().any(receives) {
        NEWS
    } else {
        Duration::ZERO
    }
}

impl Question {
    /// Asks for the content of a version. If `named` is `None`, that is the present version.
    pub(crate) fn content(
        cx: &Context,
        view: &View<'_>,
        command: CommandId,
        path: &RelPath,
        named: Option<&str>,
    ) -> Result<Self, Problem> {
        let asked = match named {
            Some(COMMON_VERSION) => view.version_in_common(cx, path)?,
            Some(name) => view.version_named(cx, path, name)?,
            None => present_version(view.tree, path)?,
        };
        let what = What::Content(FileContent::new(show(path), asked.id.to_string(), &[]));
        let versions = vec![readable(path, &asked)?];
        Ok(Self::new(cx, command, what, versions))
    }

    /// Asks for the difference of two versions. If none are named, compares the sides of a
    /// conflict, or else the present version and the one before it.
    pub(crate) fn difference(
        cx: &Context,
        view: &View<'_>,
        command: CommandId,
        path: &RelPath,
        rule: Rule,
        (from, to): (Option<&str>, Option<&str>),
    ) -> Result<Self, Problem> {
        let to = match to {
            Some(name) => view.version_named(cx, path, name)?,
            None => present_version(view.tree, path)?,
        };
        let other = || view.tree.node(path)?.losers().max_by_key(|head| (head.clock, head.id)).cloned();
        let from = match from {
            Some(name) => view.version_named(cx, path, name)?,
            None => {
                other().or_else(|| view.version_before(cx, path, &to)).ok_or_else(|| single_version(path))?
            }
        };
        let versions = vec![readable(path, &from)?, readable(path, &to)?];
        let side = |head: &Head| Version { by: cx.name_of(&head.author), ..version(cx, head) };
        let difference = Difference::new(show(path), side(&from), side(&to));
        let what = What::Difference(Box::new(difference), rule);
        Ok(Self::new(cx, command, what, versions))
    }

    /// Asks for the texts that a command needs to read or change the value of a JSON file.
    pub(crate) fn json(
        cx: &Context,
        view: &View<'_>,
        command: CommandId,
        path: &RelPath,
        ask: Ask,
    ) -> Result<Self, Problem> {
        let present = present_version(view.tree, path)?;
        let mut versions = vec![readable(path, &present)?];
        if let Ask::Change(Change::Merge(base, _)) = &ask {
            versions.insert(0, readable(path, &view.version_named(cx, path, base)?)?);
        }
        let deps = view.tree.node(path).map(|node| node.winning()).unwrap_or_default();
        let asked = Asked { path: path.clone(), at: present.id, content: present.content, deps, ask };
        Ok(Self::new(cx, command, What::Json(Box::new(asked)), versions))
    }

    fn new(cx: &Context, command: CommandId, what: What, versions: Vec<(OpId, Content)>) -> Self {
        Self { command, what, reading: Reading::new(cx.now, versions), lost_at: None }
    }

    /// Returns when the question is refused at the latest.
    fn until(&self) -> Duration {
        self.lost_at.map_or(self.reading.until, |at| at.min(self.reading.until))
    }

    fn outcome(self) -> Option<Outcome> {
        if !self.reading.is_complete() {
            return Some(Outcome::Answer(Box::new(Err(self.refusal()))));
        }
        let contents = self.reading.contents();
        let reply = match (self.what, contents.as_slice()) {
            (What::Json(asked), _) => return Some(Outcome::Json(asked, contents)),
            (What::Content(asked), [bytes]) => Reply::Content(FileContent::new(asked.path, asked.at, bytes)),
            (What::Difference(difference, rule), [from, to]) => compared(*difference, rule, from, to),
            _ => return None,
        };
        Some(Outcome::Answer(Box::new(Ok(reply))))
    }

    fn refusal(&self) -> Problem {
        let path = match &self.what {
            What::Content(content) => &content.path,
            What::Difference(difference, _) => &difference.path,
            What::Json(asked) => &show(&asked.path),
        };
        nowhere(&format!("this content of `{path}`"))
    }
}

/// Explains that no connected device has some content.
pub(super) fn nowhere(what: &str) -> Problem {
    let hint = "Try again when another device is connected: `cosync who` lists them.";
    Problem::new(ProblemCode::Unreachable, format!("No connected device has {what}."), hint)
}

/// Compares two texts line by line, and also value by value if they merge as JSON.
pub(crate) fn compared(mut difference: Difference, rule: Rule, from: &[u8], to: &[u8]) -> Reply {
    let changes = three_way::diff(from, to).ok();
    difference.text = changes.map(|changes| changes.iter().map(ToString::to_string).collect());
    if rule == Rule::Json {
        let places = json::differences(from, to).into_iter();
        difference.places = places.map(|(place, from, to)| DifferentPlace::new(place, from, to)).collect();
    }
    Reply::Difference(Box::new(difference))
}

impl View<'_> {
    fn version_in_common(&self, cx: &Context, path: &RelPath) -> Result<Head, Problem> {
        let node = self.tree.node(path);
        let sides = node.and_then(|node| Some((node.winner()?.id, node.losers().next()?.id)));
        let common = sides.and_then(|(a, b)| self.common_version(cx, path, &a, &b));
        common
            .and_then(|(id, _)| {
                versions_and_orphans(cx, self.replica, self.tree, path).into_iter().find(|head| head.id == id)
            })
            .ok_or_else(|| {
                not_found(
                    format!("The versions of `{}` have none in common.", show(path)),
                    "`cosync log PATH` lists them.",
                )
            })
    }

    pub(crate) fn version_named(&self, cx: &Context, path: &RelPath, name: &str) -> Result<Head, Problem> {
        let fits = |head: &Head| !name.is_empty() && head.id.to_string().starts_with(name);
        lineage(cx, self.replica, self.tree, path).find(fits).ok_or_else(|| {
            not_found(
                format!("`{}` has no version `{name}`.", show(path)),
                "`cosync log PATH` lists its versions.",
            )
        })
    }

    fn version_before(&self, cx: &Context, path: &RelPath, version: &Head) -> Option<Head> {
        let of_another = crate::files::View::new(self.tree, self.replica).of_departed_file(cx, path);
        let is_before = |head: &Head| {
            head.clock < version.clock
                && !of_another.contains(&head.id)
                && !self.replica.is_log_end(&head.id)
                && !head.content.same_data(&version.content)
                && matches!(head.content, Content::File { .. })
        };
        lineage(cx, self.replica, self.tree, path).find(is_before)
    }
}

/// Returns the content to read, if the version is a file that can be shown.
fn readable(path: &RelPath, head: &Head) -> Result<(OpId, Content), Problem> {
    let usage = |message, hint| Err(Problem::new(ProblemCode::Usage, message, hint));
    let path = show(path);
    match &head.content {
        Content::File { size, chunks: ChunkList::Inline(_), .. } if *size <= MAX_BYTES => {
            Ok((head.id, head.content.clone()))
        }
        Content::File { .. } => usage(
            format!("`{path}` is larger than 4 MiB."),
            "Open it in the folder; `cosync restore` brings an old version back.",
        ),
        Content::Deleted => usage(
            format!("`{path}` was deleted by version {}.", head.id.short()),
            "`cosync log PATH` lists the earlier versions.",
        ),
        _ => usage(format!("`{path}` is not a file."), "`cosync ls` shows what it is."),
    }
}

/// Returns the version that a path has now, unless that is a deletion.
pub(crate) fn present_version(tree: &Tree, path: &RelPath) -> Result<Head, Problem> {
    let winner = tree.node(path).and_then(|node| node.winner());
    winner.filter(|head| head.content != Content::Deleted).cloned().ok_or_else(|| {
        not_found(format!("There is no file at `{}`.", show(path)), "`cosync ls` lists what there is.")
    })
}

/// Explains that there is nothing to compare.
pub(crate) fn single_version(path: &RelPath) -> Problem {
    not_found(format!("`{}` has one version only.", show(path)), "`cosync cat` prints it.")
}

/// The purpose of a command on a JSON file.
#[derive(Debug)]
pub(crate) enum Ask {
    /// Returns its value.
    Get,
    /// Returns its value and its version.
    Read,
    Change(Change),
}

/// A command that waits for the text of a file.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) path: RelPath,
    /// The version that is read.
    pub(crate) at: OpId,
    pub(crate) content: Content,
    pub(crate) deps: Vec<OpId>,
    pub(crate) ask: Ask,
}

/// How a command changes a JSON value. The new value is text.
#[derive(Debug)]
pub(crate) enum Change {
    Put(String),
    /// Merges an edit into the present value. The fields are the version that the edit is based on,
    /// and the edited value.
    Merge(String, String),
    /// Sets one place, which a JSON pointer names.
    Set(String, String),
}
