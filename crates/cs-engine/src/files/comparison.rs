//! Compares a folder that joins a space with what the space has (NODE-17).
//!
//! The folder may hold an old copy of the space. A file that is equal to any version of its path
//! counts as that version, and is then updated. For a file that differs from all versions, the user
//! chooses ([`Ours`]):
//!
//! - **Keep both**, the default: the file becomes a version in conflict with the space's own. It is
//!   dated just before the space's version, so all folders keep the space's version.
//! - **Mine**: the file replaces the space's version on all devices.
//! - **Theirs**: the space's version replaces the file, which stays among the old versions here.
//!
//! All versions must be known for the comparison. So the first scan waits until this device has
//! reconciled with a member.

use std::time::Duration;

use cs_crdt::Json;
use cs_folder::{Content, LocalChange};
use cs_identity::{OpId, SpaceId};
use cs_proto::api::{Comparison, Ours};
use cs_proto::build;

use crate::base::context::Context;
use crate::base::text::show;
use crate::files::View;
use crate::files::ignoring::IgnoreFile;

/// The key prefix under which the store notes a folder that is joining, followed by the space's ID.
const JOINING: &[u8] = b"joining/";

/// The time that the user has to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10 * 60);

/// The state of a folder that is joining.
#[derive(Debug, Default)]
pub(crate) struct Joining {
    /// The user's choice for files that differ. `None` once the folder has joined.
    pub(super) ours: Option<Ours>,
    /// The changes that the first scan found. Only used while the user is asked.
    found: Vec<LocalChange>,
    /// The files that differ from a document, with their values. Only used while the user is asked.
    pub(super) documents: Vec<(LocalChange, Option<Json>)>,
    /// The user's choice after the folder has joined. It still applies to files of documents that
    /// the first scan found, and that are still being read.
    pub(super) ours_before: Option<Ours>,
    /// The deadline for the user's answer.
    pub(super) decide_at: Option<Duration>,
    pub(super) ignore_file: IgnoreFile,
}

/// How a file of a joining folder compares with the space.
pub(crate) enum Compared {
    /// It is equal to this version, which may be an old one.
    Version(Vec<OpId>),
    /// The space does not have this path.
    New,
    /// It differs from all versions of its path.
    Differs,
}

impl Joining {
    /// Begins to join the folder. The first scan compares it with the space.
    pub(crate) fn begin(&mut self, cx: &mut Context, space: &SpaceId, ours: Ours) {
        cx.store.put_local(&[JOINING, space.as_bytes()].concat(), &[ours.to_byte()]);
        self.ours = Some(ours);
    }

    /// Loads the state of a folder that had not joined when the node stopped. The user is not asked
    /// again: both sides are kept.
    pub(crate) fn load(&mut self, cx: &Context, space: &SpaceId) {
        let kept = cx.store.local(&[JOINING, space.as_bytes()].concat());
        let ours = kept.and_then(|bytes| Ours::from_byte(*bytes.first()?));
        self.ours = ours.map(|ours| if ours == Ours::Ask { Ours::Keep } else { ours });
    }

    /// Whether the join waits for the user's choice.
    pub(crate) fn is_asking(&self) -> bool {
        self.ours == Some(Ours::Ask)
    }

    /// Returns the user's choice for files that differ. `None` once the folder has joined.
    pub(crate) fn ours(&self) -> Option<Ours> {
        self.ours
    }

    /// Returns the choice for files of documents, which may be read after the folder has joined.
    pub(crate) fn ours_for_documents(&self) -> Option<Ours> {
        self.ours.or(self.ours_before)
    }

    /// Notes that no file of a document is being read any more.
    pub(crate) fn documents_read(&mut self) {
        self.ours_before = None;
    }

    /// Keeps changes until the user has answered.
    pub(crate) fn defer(&mut self, changes: Vec<LocalChange>) {
        self.found.extend(changes);
    }

    /// Keeps a file that differs from a document until the user has answered.
    pub(crate) fn defer_document(&mut self, change: LocalChange, value: Option<Json>) {
        self.documents.push((change, value));
    }

    pub(crate) fn take_documents(&mut self) -> Vec<(LocalChange, Option<Json>)> {
        std::mem::take(&mut self.documents)
    }

    /// Whether the user's time to answer is over.
    pub(crate) fn is_overdue(&self, now: Duration) -> bool {
        self.decide_at.is_some_and(|at| at <= now)
    }

    /// Takes the user's answer, and returns the changes that waited for it.
    pub(crate) fn answer(&mut self, cx: &mut Context, view: View<'_>, ours: Ours) -> Vec<LocalChange> {
        self.decide_at = None;
        self.begin(cx, &view.replica.id, ours);
        self.ignore_file.doubt(view.tree);
        std::mem::take(&mut self.found)
    }

    /// Ends the first scan. If the user is asked, the folder waits for the answer.
    pub(crate) fn scanned(&mut self, cx: &mut Context, space: &SpaceId) {
        if self.is_asking() {
            self.decide_at = Some(cx.now + ANSWER_LIMIT);
        } else if self.ours.is_some() {
            cx.store.remove_local(&[JOINING, space.as_bytes()].concat());
            self.ours_before = self.ours.take();
        }
    }

    /// Returns the result of the comparison, for the user who is asked.
    pub(crate) fn comparison(&self, cx: &Context, view: View<'_>, is_complete: bool) -> Comparison {
        let mut comparison = build!(Comparison { is_complete: is_complete });
        let files = self.found.iter().map(|change| (change, view.compared(cx, change)));
        let documents = self.documents.iter().map(|(change, _)| (change, Compared::Differs));
        for (change, compared) in files.chain(documents) {
            match compared {
                Compared::Version(_) | Compared::New if change.content == Content::Dir => {}
                Compared::Version(versions) => {
                    let winning = view.tree.node(&change.path).map(|node| node.winning());
                    let count =
                        if winning == Some(versions) { &mut comparison.equal } else { &mut comparison.older };
                    *count += 1;
                }
                Compared::New => comparison.only_here += 1,
                Compared::Differs => {
                    comparison.differ += 1;
                    if comparison.examples.len() < Comparison::EXAMPLES {
                        comparison.examples.push(show(&change.path));
                    }
                }
            }
        }
        comparison
    }
}

impl View<'_> {
    pub(crate) fn compared(&self, cx: &Context, change: &LocalChange) -> Compared {
        let Some(node) = self.tree.node(&change.path).filter(|node| !node.heads().is_empty()) else {
            return Compared::New;
        };
        if node.shows(&change.content) {
            return Compared::Version(node.winning());
        }
        match self.replica.version_with(cx, &change.path, &change.content, &[]) {
            Some(version) => Compared::Version(vec![version]),
            None if node.is_gone() => Compared::New,
            None => Compared::Differs,
        }
    }
}
