//! Answers people's questions about versions of a file: the content of a version, and the
//! difference of two versions. The contents are read as for a merge.

use std::time::Duration;

use cs_crdt::three_way;
use cs_identity::OpId;
use data_encoding::BASE64;

use crate::commands::not_found;
use crate::context::Context;
use crate::json;
use crate::merging::reading::Reading;
use crate::merging::rules::Rule;
use crate::ports::{CommandId, Output};
use crate::projection::{Ask, Asked, Change};
use crate::space::files::tree::Head;
use crate::space::report::{show, version};
use crate::space::{Link, Space};
use cs_folder::{ChunkList, ChunkRef, Content, RelPath};
use cs_proto::api::{
    COMMON_VERSION, Difference, DifferentPlace, FileContent, Problem, ProblemCode, Reply, Version,
};

/// The largest file that is shown, in bytes.
const MAX_BYTES: u64 = three_way::MAX_SIZE as u64;

/// How long a question waits for missing content while connected devices are still receiving
/// content themselves.
const NEWS: Duration = Duration::from_secs(5);

/// How long a question waits in a large space, in which all devices must be dialled first.
const DIAL_ALL: Duration = Duration::from_secs(15);

/// A question that waits for contents.
#[derive(Debug)]
pub(crate) struct Question {
    command: CommandId,
    what: What,
    pub(crate) reading: Reading,
    /// The question is refused at this time if no connected device has the content by then.
    lost_at: Option<Duration>,
}

#[derive(Debug)]
enum What {
    /// The content of one version.
    Content(FileContent),
    /// The difference between two versions, and the merge rule of their path.
    Difference(Box<Difference>, Rule),
    /// A single chunk of a file.
    Chunk,
    /// A command about the value of a JSON file. The present content is the last one that is read.
    Json(Box<Asked>),
}

impl Question {
    /// Returns when the question is refused at the latest.
    pub(crate) fn until(&self) -> Duration {
        self.lost_at.map_or(self.reading.until, |at| at.min(self.reading.until))
    }

    /// Answers the command, once all contents are here.
    fn answer(self, cx: &mut Context) {
        let contents = self.reading.contents();
        let reply = match (self.what, contents.as_slice()) {
            (What::Content(asked), [bytes]) => Reply::Content(FileContent::new(asked.path, asked.at, bytes)),
            (What::Chunk, [bytes]) => Reply::Chunk { base64: BASE64.encode(bytes) },
            (What::Difference(difference, rule), [from, to]) => compared(*difference, rule, from, to),
            _ => return,
        };
        cx.push(Output::Answer { id: self.command, result: Ok(reply) });
    }

    /// Answers that no connected device has the content.
    fn refuse(self, cx: &mut Context) {
        let what = match &self.what {
            What::Content(content) => format!("this content of `{}`", content.path),
            What::Difference(difference, _) => format!("this content of `{}`", difference.path),
            What::Json(asked) => format!("this content of `{}`", show(&asked.path)),
            What::Chunk => "this part of the file".to_owned(),
        };
        let problem = Problem::new(
            ProblemCode::Unreachable,
            format!("No connected device has {what}."),
            "Try again when another device is connected: `cosync who` lists them.",
        );
        cx.push(Output::Answer { id: self.command, result: Err(problem) });
    }
}

/// Compares two texts line by line, and also value by value if they merge as JSON.
fn compared(mut difference: Difference, rule: Rule, from: &[u8], to: &[u8]) -> Reply {
    let changes = three_way::diff(from, to).ok();
    difference.text = changes.map(|changes| changes.iter().map(ToString::to_string).collect());
    if rule == Rule::Json {
        let places = json::differences(from, to).into_iter();
        difference.places = places.map(|(place, from, to)| DifferentPlace::new(place, from, to)).collect();
    }
    Reply::Difference(Box::new(difference))
}

impl super::Merging {
    /// Whether a question waits for content that no connected device has.
    pub(crate) fn has_lost_question(&self) -> bool {
        self.questions.iter().any(|question| question.lost_at.is_some())
    }
}

impl Space {
    /// Answers a command with the content of a version, once it is read. If `named` is `None`, that
    /// is the present version.
    pub(crate) fn ask_content(
        &mut self,
        cx: &mut Context,
        command: CommandId,
        path: &RelPath,
        named: Option<&str>,
    ) -> Result<(), Problem> {
        if self.documents.is_document(&self.tree, path) {
            let (version, text) = self.documents.document_text(cx, &self.replica, path, named)?;
            let reply = Reply::Content(FileContent::new(show(path), version.id, &text));
            cx.push(Output::Answer { id: command, result: Ok(reply) });
            return Ok(());
        }
        let asked = match named {
            Some(COMMON_VERSION) => self.version_in_common(cx, path)?,
            Some(name) => self.version_named(cx, path, name)?,
            None => self.present_version(path)?,
        };
        let what = What::Content(FileContent::new(show(path), asked.id.to_string(), &[]));
        let versions = vec![readable(path, &asked)?];
        self.ask_versions(cx, command, what, versions);
        Ok(())
    }

    /// Answers a command with the difference of two versions. If none are named, compares the sides
    /// of a conflict, or else the present version and the one before it.
    pub(crate) fn ask_difference(
        &mut self,
        cx: &mut Context,
        command: CommandId,
        path: &RelPath,
        (from, to): (Option<&str>, Option<&str>),
    ) -> Result<(), Problem> {
        let single =
            || not_found(format!("`{}` has one version only.", show(path)), "`cosync cat` prints it.");
        if self.documents.is_document(&self.tree, path) {
            let (to, new) = self.documents.document_text(cx, &self.replica, path, to)?;
            let before = from
                .map(str::to_owned)
                .or_else(|| crate::documents::document_before(cx, &self.replica, path, &to.id));
            let (from, old) =
                self.documents.document_text(cx, &self.replica, path, Some(&before.ok_or_else(single)?))?;
            let reply = compared(Difference::new(show(path), from, to), Rule::Json, &old, &new);
            cx.push(Output::Answer { id: command, result: Ok(reply) });
            return Ok(());
        }
        let to = match to {
            Some(name) => self.version_named(cx, path, name)?,
            None => self.present_version(path)?,
        };
        let other = || self.tree.node(path)?.losers().max_by_key(|head| (head.clock, head.id)).cloned();
        let from = match from {
            Some(name) => self.version_named(cx, path, name)?,
            None => other().or_else(|| self.version_before(cx, path, &to)).ok_or_else(single)?,
        };
        let versions = vec![readable(path, &from)?, readable(path, &to)?];
        let side = |head: &Head| Version { by: cx.name_of(&head.author), ..version(cx, head) };
        let difference = Difference::new(show(path), side(&from), side(&to));
        let what = What::Difference(Box::new(difference), self.merging.rule(path));
        self.ask_versions(cx, command, what, versions);
        Ok(())
    }

    /// Answers a command with one chunk of a version, once it is read.
    pub(crate) fn ask_chunk(&mut self, cx: &mut Context, command: CommandId, version: OpId, chunk: ChunkRef) {
        let (size, chunks) = (chunk.len.into(), ChunkList::Inline(vec![chunk]));
        let part = Content::File { size, exec: false, mtime_ns: 0, chunks };
        self.ask_versions(cx, command, What::Chunk, vec![(version, part)]);
    }

    /// Answers a command about the value of a JSON file, once it is read or written.
    pub(crate) fn ask_json(
        &mut self,
        cx: &mut Context,
        command: CommandId,
        path: &RelPath,
        ask: Ask,
    ) -> Result<(), Problem> {
        let present = self.present_version(path)?;
        let mut versions = vec![readable(path, &present)?];
        if let Ask::Change(Change::Merge(base, _)) = &ask {
            versions.insert(0, readable(path, &self.version_named(cx, path, base)?)?);
        }
        let deps = self.tree.node(path).map(|node| node.winning()).unwrap_or_default();
        let asked = Asked { path: path.clone(), at: present.id, content: present.content, deps, ask };
        self.ask_versions(cx, command, What::Json(Box::new(asked)), versions);
        Ok(())
    }

    fn ask_versions(
        &mut self,
        cx: &mut Context,
        command: CommandId,
        what: What,
        versions: Vec<(OpId, Content)>,
    ) {
        let reading = Reading::new(cx.now, versions);
        if self.files.is_open() {
            reading.begin(self, cx);
        }
        let ids: Vec<_> = if self.files.is_open() { Vec::new() } else { reading.ids().collect() };
        let is_complete = reading.is_complete();
        self.merging.questions.push(Question { command, what, reading, lost_at: None });
        if is_complete {
            self.answer_questions(cx);
        }
        // A device without a folder asks the others for all chunks.
        ids.iter().for_each(|id| self.take_read_chunk(cx, id, None));
    }

    /// Answers the questions whose contents are here, and refuses those that nobody can answer.
    pub(crate) fn answer_questions(&mut self, cx: &mut Context) {
        if self.merging.questions.is_empty() {
            return;
        }
        // Another device may be receiving the content just now.
        let receives = |link: &Link| link.theirs.is_some_and(|theirs| theirs.pending > 0);
        let patience = if self.neighbours.is_large() {
            DIAL_ALL
        } else if self.links.values().any(receives) {
            NEWS
        } else {
            Duration::ZERO
        };
        for mut question in std::mem::take(&mut self.merging.questions) {
            let is_lost = self.is_lost(&question.reading);
            question.lost_at = is_lost.then(|| question.lost_at.unwrap_or(cx.now + patience));
            if question.reading.is_complete() {
                match question.what {
                    What::Json(asked) => {
                        self.answer_json(cx, question.command, *asked, &question.reading.contents());
                    }
                    _ => question.answer(cx),
                }
            } else if question.until() <= cx.now {
                question.refuse(cx);
            } else {
                self.merging.questions.push(question);
            }
        }
    }

    pub(crate) fn present_version(&self, path: &RelPath) -> Result<Head, Problem> {
        let winner = self.tree.node(path).and_then(|node| node.winner());
        winner.filter(|head| head.content != Content::Deleted).cloned().ok_or_else(|| {
            not_found(format!("There is no file at `{}`.", show(path)), "`cosync ls` lists what there is.")
        })
    }

    fn version_in_common(&self, cx: &Context, path: &RelPath) -> Result<Head, Problem> {
        let node = self.tree.node(path);
        let sides = node.and_then(|node| Some((node.winner()?.id, node.losers().next()?.id)));
        let common = sides.and_then(|(a, b)| self.common_version(cx, path, &a, &b));
        common
            .and_then(|(id, _)| {
                self.replica.file_versions(cx, &self.tree, path).into_iter().find(|head| head.id == id)
            })
            .ok_or_else(|| {
                not_found(
                    format!("The versions of `{}` have none in common.", show(path)),
                    "`cosync log PATH` lists them.",
                )
            })
    }

    fn version_named(&self, cx: &Context, path: &RelPath, name: &str) -> Result<Head, Problem> {
        let fits = |head: &Head| !name.is_empty() && head.id.to_string().starts_with(name);
        self.replica.file_versions(cx, &self.tree, path).into_iter().rev().find(fits).ok_or_else(|| {
            not_found(
                format!("`{}` has no version `{name}`.", show(path)),
                "`cosync log PATH` lists its versions.",
            )
        })
    }

    fn version_before(&self, cx: &Context, path: &RelPath, version: &Head) -> Option<Head> {
        let is_before = |head: &Head| {
            head.clock < version.clock
                && !self.replica.is_log_end(&head.id)
                && !head.content.same_data(&version.content)
                && matches!(head.content, Content::File { .. })
        };
        self.replica.file_versions(cx, &self.tree, path).into_iter().rev().find(is_before)
    }
}

/// Returns the content to read, if the version is a file that can be shown.
fn readable(path: &RelPath, head: &Head) -> Result<(OpId, Content), Problem> {
    let usage = |message, hint| Err(Problem::new(ProblemCode::Usage, message, hint));
    let path = show(path);
    match &head.content {
        Content::File { size, .. } if *size <= MAX_BYTES => Ok((head.id, head.content.clone())),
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
