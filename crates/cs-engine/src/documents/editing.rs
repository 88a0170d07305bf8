//! The recent changes of a document that programs edit or watch, and the replica on which they edit.
//!
//! A program edits the version that it has seen. So its edits are made on a second replica, the *author*, which
//! takes changes only up to that version. They then merge as those of another device do, at no cost that
//! grows with the document. The author also has the steps for undo.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_crdt::Document;
use cs_folder::RelPath;
use cs_identity::{NodeId, OpId};
use cs_proto::api::Patch;

use crate::documents::open::applies_fully;
use crate::documents::version::Version;
use crate::documents::whole;

/// The most documents with an author.
const AUTHORS: usize = 64;

/// The most recent changes of a document, and the most bytes in them.
const STEPS: usize = 1024;
const STEP_BYTES: usize = 1 << 20;

/// A document counts as watched for this long after a program has asked for its changes.
const WATCHED: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Editings {
    pub(super) all: BTreeMap<RelPath, Editing>,
    /// The documents that were edited last, the oldest first.
    edited: VecDeque<RelPath>,
    /// When the documents that nobody uses are forgotten.
    tidy_at: Duration,
}

#[derive(Debug)]
pub(super) struct Editing {
    /// Never empty. The first has no changes.
    steps: VecDeque<Step>,
    bytes: usize,
    pub(super) author: Option<Author>,
    watched_until: Duration,
    /// Whether its drafts are being signed. The steps have their changes already.
    pub(super) is_signing: bool,
}

/// What has led from one version to the next. Signing drafts changes only the name of the version.
#[derive(Debug, Default)]
pub(super) struct Step {
    pub(super) version: Version,
    name: String,
    /// The operation or draft, and who made it.
    pub(super) origin: Option<(OpId, NodeId)>,
    changes: Vec<Vec<u8>>,
    /// `None` if the document was closed.
    pub(super) patches: Option<Vec<Patch>>,
}

#[derive(Debug)]
pub(super) struct Author {
    pub(super) document: Document,
    /// The last step that it has taken.
    taken: usize,
    /// The earliest step with all its edits. It cannot go back before that.
    earliest: usize,
    /// The bytes of its JSON when they were last counted, and of the changes since.
    pub(super) size: usize,
}

impl Editings {
    pub(super) fn note_watched(&mut self, now: Duration, path: &RelPath) {
        if let Some(editing) = self.all.get_mut(path) {
            editing.watched_until = now + WATCHED;
        }
    }

    pub(super) fn note_edited(&mut self, now: Duration, path: &RelPath) {
        self.edited.retain(|other| other != path);
        self.edited.push_back(path.clone());
        if self.edited.len() > AUTHORS
            && let Some(oldest) = self.edited.pop_front()
        {
            match self.all.get_mut(&oldest) {
                Some(editing) if editing.watched_until > now => editing.author = None,
                _ => _ = self.all.remove(&oldest),
            }
        }
    }

    /// Forgets the documents that nobody has edited or watched lately.
    pub(super) fn tidy(&mut self, now: Duration) {
        if self.tidy_at <= now {
            self.tidy_at = now + WATCHED;
            self.all.retain(|path, editing| editing.watched_until > now || self.edited.contains(path));
        }
    }
}

impl Editing {
    pub(super) fn new(version: Version) -> Self {
        let first = Step { name: version.to_string(), version, ..Step::default() };
        Self {
            steps: [first].into(),
            bytes: 0,
            author: None,
            watched_until: Duration::ZERO,
            is_signing: false,
        }
    }

    /// Returns the number of the present step.
    pub(super) fn last(&self) -> usize {
        self.steps.len() - 1
    }

    pub(super) fn step(&self, number: usize) -> &Step {
        &self.steps[number]
    }

    pub(super) fn name(&self) -> &str {
        &self.steps[self.last()].name
    }

    /// Returns the number of the step that has led to a version.
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        self.steps.iter().rposition(|step| step.name == name)
    }

    pub(super) fn push(
        &mut self,
        heads: BTreeSet<OpId>,
        origin: Option<(OpId, NodeId)>,
        changes: Vec<Vec<u8>>,
        patches: Option<Vec<Patch>>,
    ) {
        let version = Version { heads, hidden: self.steps[0].version.hidden.clone() };
        self.bytes += changes.iter().map(Vec::len).sum::<usize>();
        self.steps.push_back(Step { name: version.to_string(), version, origin, changes, patches });
        while self.steps.len() > STEPS || self.bytes > STEP_BYTES {
            self.advance(1);
            self.steps.pop_front();
            self.steps[0].patches = None;
            self.bytes -= std::mem::take(&mut self.steps[0].changes).iter().map(Vec::len).sum::<usize>();
            if let Some(author) = &mut self.author {
                (author.taken, author.earliest) = (author.taken - 1, author.earliest.saturating_sub(1));
            }
        }
    }

    /// Makes an author from a copy of the present document.
    pub(super) fn begin_author(&mut self, mut document: Document) {
        document.stop_observing();
        document.keep_undo();
        let size = whole(&document).as_str().len();
        self.author = Some(Author { document, taken: self.last(), earliest: self.last(), size });
    }

    /// Brings the author to a step. Returns `false` if it is past that.
    pub(super) fn advance(&mut self, to: usize) -> bool {
        let Some(author) = &mut self.author else { return false };
        while author.taken < to {
            author.taken += 1;
            for change in &self.steps[author.taken].changes {
                author.size += change.len();
                if !applies_fully(&mut author.document, change) {
                    self.author = None;
                    return false;
                }
            }
        }
        author.taken == to && author.earliest <= to
    }

    /// Notes that the steps now have the last edit of the author.
    pub(super) fn note_stored(&mut self) {
        let last = self.last();
        self.author.iter_mut().for_each(|author| author.earliest = last);
    }
}
