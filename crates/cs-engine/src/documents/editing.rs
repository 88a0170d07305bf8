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
    version: Version,
    name: String,
    pub(super) origin: Option<Origin>,
    changes: Vec<Vec<u8>>,
    /// `None` if the document was closed.
    pub(super) patches: Option<Vec<Patch>>,
}

/// An operation or a draft.
#[derive(Debug)]
pub(super) struct Origin {
    pub(super) id: OpId,
    pub(super) device: NodeId,
    pub(super) deps: Vec<OpId>,
}

#[derive(Debug)]
pub(super) struct Author {
    pub(super) document: Document,
    /// It has all steps up to this one, and the changes in `ahead`.
    taken: usize,
    ahead: BTreeSet<OpId>,
    heads: BTreeSet<OpId>,
    /// The bytes of its JSON when they were last counted, and of the changes since.
    pub(super) size: usize,
    /// Whether its last edit has deleted the document.
    pub(super) has_deleted: bool,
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
        origin: Option<Origin>,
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
                author.taken -= 1;
            }
        }
    }

    /// Makes an author from a copy of the present document.
    pub(super) fn begin_author(&mut self, mut document: Document) {
        document.stop_observing();
        document.keep_intact_undo();
        let size = whole(&document).as_str().len();
        let heads = self.steps[self.last()].version.heads.clone();
        self.author = Some(Author {
            document,
            taken: self.last(),
            ahead: BTreeSet::new(),
            heads,
            size,
            has_deleted: false,
        });
    }

    /// Gives the author all steps up to this one.
    pub(super) fn advance(&mut self, to: usize) {
        while let Some(next) = self.author.as_ref().map(|author| author.taken + 1).filter(|next| *next <= to)
        {
            self.take(next);
            if let Some(author) = &mut self.author {
                author.taken = next;
                self.steps[next].origin.iter().for_each(|it| _ = author.ahead.remove(&it.id));
                if author.ahead.is_empty() {
                    author.heads.clone_from(&self.steps[next].version.heads);
                }
            }
        }
    }

    /// Brings the author to the version with this name, and returns that. `None` if it has more already.
    pub(super) fn reach(&mut self, name: &str) -> Option<BTreeSet<OpId>> {
        if let Some(step) = self.find(name) {
            self.advance(step);
            let author =
                self.author.as_ref().filter(|author| author.taken == step && author.ahead.is_empty());
            return author.map(|author| author.heads.clone());
        }
        // A program that types ahead names its own last change, and leaves out those that came meanwhile.
        let heads: BTreeSet<OpId> = name.split(',').map(|id| id.parse().ok()).collect::<Option<_>>()?;
        let is_known =
            |id: &OpId| self.steps.iter().rev().any(|it| it.origin.as_ref().is_some_and(|it| it.id == *id));
        let author = self.author.as_ref()?;
        let (steps, seen) = self.past(author, heads.clone());
        if !author.heads.is_subset(&seen) || !heads.iter().all(|id| author.heads.contains(id) || is_known(id))
        {
            return None;
        }
        steps.into_iter().rev().for_each(|step| self.take(step));
        self.author.is_some().then_some(heads)
    }

    /// Notes that the steps now end with the last edit of the author.
    pub(super) fn note_stored(&mut self) -> Option<OpId> {
        let own = self.steps[self.last()].origin.as_ref()?.id;
        let steps = self.author.as_ref().map(|author| self.past(author, [own].into()).0);
        steps.into_iter().flatten().rev().for_each(|step| self.take(step));
        Some(own)
    }

    /// Returns the steps that the author needs for some changes, the last one first, and all that they name.
    fn past(&self, author: &Author, mut seen: BTreeSet<OpId>) -> (Vec<usize>, BTreeSet<OpId>) {
        let is_needed = |step: &usize| {
            let origin = self.steps[*step].origin.as_ref();
            let needed = origin.filter(|it| seen.contains(&it.id) && !author.ahead.contains(&it.id));
            needed.map(|it| seen.extend(&it.deps)).is_some()
        };
        ((author.taken + 1..self.steps.len()).rev().filter(is_needed).collect(), seen)
    }

    /// Gives the author one step. Drops it if that needs something that it has forgotten.
    fn take(&mut self, step: usize) {
        let (Some(author), Step { origin: Some(origin), changes, .. }) =
            (&mut self.author, &self.steps[step])
        else {
            return;
        };
        if author.ahead.insert(origin.id) {
            author.heads.retain(|head| !origin.deps.contains(head));
            author.heads.insert(origin.id);
            author.size += changes.iter().map(Vec::len).sum::<usize>();
            self.author
                .take_if(|author| !changes.iter().all(|change| applies_fully(&mut author.document, change)));
        }
    }
}
