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

use cs_crdt::Value;

use cs_identity::OpId;

use crate::context::Context;
use crate::fault::Fault;
use crate::files::ignoring::IgnoreFile;
use crate::replica::Body;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::space::{FolderState, Space};
use cs_folder::{Content, FileVersion, FolderCommand, LocalChange};
use cs_proto::api::{Comparison, Ours};
use cs_proto::build;

/// The key prefix under which the store notes a folder that is joining, followed by the space's ID.
const JOINING: &[u8] = b"joining/";

/// The time that the user has to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10 * 60);

/// The state of a folder that is joining.
#[derive(Debug, Default)]
pub(crate) struct Joining {
    /// The user's choice for files that differ. `None` once the folder has joined.
    pub(crate) ours: Option<Ours>,
    /// The changes that the first scan found. Only used while the user is asked.
    found: Vec<LocalChange>,
    /// The files that differ from a document, with their values. Only used while the user is asked.
    pub(crate) documents: Vec<(LocalChange, Option<Value>)>,
    /// The user's choice after the folder has joined. It still applies to files of documents that
    /// the first scan found, and that are still being read.
    pub(crate) ours_before: Option<Ours>,
    /// The deadline for the user's answer.
    pub(crate) decide_at: Option<Duration>,
    pub(crate) ignore_file: IgnoreFile,
}

impl Joining {
    /// Whether the join waits for the user's choice.
    pub(crate) fn is_asking(&self) -> bool {
        self.ours == Some(Ours::Ask)
    }
}

/// How a file of a joining folder compares with the space.
enum Compared {
    /// It is equal to this version, which may be an old one.
    Version(Vec<OpId>),
    /// The space does not have this path.
    New,
    /// It differs from all versions of its path.
    Differs,
}

impl Space {
    /// Begins to join the folder. The first scan compares it with the space.
    pub(crate) fn join_folder(&mut self, cx: &mut Context, ours: Ours) {
        cx.store.put_local(&[JOINING, self.id.as_bytes()].concat(), &[ours.to_byte()]);
        self.files.joining.ours = Some(ours);
    }

    /// Loads the state of a folder that had not joined when the node stopped. The user is not asked
    /// again: both sides are kept.
    pub(crate) fn load_joining(&mut self, cx: &Context) {
        let kept = cx.store.local(&[JOINING, self.id.as_bytes()].concat());
        let ours = kept.and_then(|bytes| Ours::from_byte(*bytes.first()?));
        self.files.joining.ours = ours.map(|ours| if ours == Ours::Ask { Ours::Keep } else { ours });
    }

    /// Whether the first scan must wait until a member has sent all versions.
    pub(crate) fn waits_to_look(&mut self, cx: &Context) -> bool {
        self.files.joining.ours.is_some() && !self.is_caught_up(cx)
    }

    /// Takes the changes that the first scan found.
    pub(crate) fn take_found(
        &mut self,
        cx: &mut Context,
        ours: Ours,
        changes: Vec<LocalChange>,
    ) -> Result<(), Fault> {
        let changes = self.comparable(cx, changes);
        if ours == Ours::Ask {
            self.files.joining.found.extend(changes);
            return Ok(());
        }
        let mut confirmed = Vec::with_capacity(changes.len());
        for change in changes {
            let versions = match self.compared(cx, &change) {
                Compared::Version(versions) => Ok(versions),
                Compared::New => self.write_edit(cx, &change).map(|id| vec![id]),
                Compared::Differs => self.write_other_side(cx, ours, &change),
            };
            let LocalChange { path, content, .. } = change;
            match versions {
                Ok(versions) => {
                    self.tree.set_on_disk(&path, versions.clone());
                    confirmed.push((path, content, versions));
                }
                Err(fault) => self.withdraw(cx, path, &content, fault),
            }
        }
        if !confirmed.is_empty() {
            self.tell_folder(cx, FolderCommand::Confirm { changes: confirmed });
        }
        Ok(())
    }

    fn compared(&self, cx: &Context, change: &LocalChange) -> Compared {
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

    /// Handles a file that differs, as the user chose.
    fn write_other_side(
        &mut self,
        cx: &mut Context,
        ours: Ours,
        change: &LocalChange,
    ) -> Result<Vec<OpId>, Fault> {
        let Some(node) = self.tree.node(&change.path) else { return Ok(Vec::new()) };
        let (winning, winner) = (node.winning(), node.winner().cloned());
        let file = FileVersion::new(change.path.clone(), change.content.clone());
        match ours {
            // The folder moves its file to the old versions when the space's file arrives. A
            // directory stays next to that file, since it may have files of its own.
            Ours::Theirs if change.content != Content::Dir => return Ok(Vec::new()),
            Ours::Mine => return self.write(cx, file, winning).map(|id| vec![id]),
            _ => {}
        }
        let Some(winner) = winner.filter(|winner| winner.content != Content::Deleted) else {
            return self.write(cx, file, Vec::new()).map(|id| vec![id]);
        };
        // Folders show the newest of concurrent versions. So the local file is dated just before
        // the space's version.
        let blind =
            self.replica.keys.blind(&change.path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge)?;
        let last = self.own_end(cx, document_id(KIND_FILE, &blind));
        let last = last.and_then(|last| self.replica.stored_operation(cx, &last.id));
        let before = winner.clock - 1;
        let is_newest = last.is_some_and(|last| last.clock >= before);
        let clock = if is_newest { cx.tick() } else { before };
        let id = self.sign_at(cx, Body::File(file), Vec::new(), clock)?;
        if is_newest {
            // This device wrote the space's version, and its next operation must be dated later. So
            // it writes the space's version again, after the local file.
            let again = FileVersion::new(change.path.clone(), winner.content);
            self.write(cx, again, winning)?;
        }
        Ok(vec![id])
    }

    /// Ends the first scan. If the user is asked, the folder waits for the answer.
    pub(crate) fn joined_folder(&mut self, cx: &mut Context) {
        if self.files.joining.is_asking() {
            self.files.joining.decide_at = Some(cx.now + ANSWER_LIMIT);
        } else if self.files.joining.ours.is_some() {
            cx.store.remove_local(&[JOINING, self.id.as_bytes()].concat());
            self.files.joining.ours_before = self.files.joining.ours.take();
        }
    }

    /// Returns the result of the comparison, for the user who is asked.
    pub(crate) fn comparison(&self, cx: &Context) -> Comparison {
        let mut comparison = build!(Comparison {
            is_complete: self.files.state == FolderState::Ready && self.projection.edits().next().is_none()
        });
        let files = self.files.joining.found.iter().map(|change| (change, self.compared(cx, change)));
        let documents = self.files.joining.documents.iter().map(|(change, _)| (change, Compared::Differs));
        for (change, compared) in files.chain(documents) {
            match compared {
                Compared::Version(_) | Compared::New if change.content == Content::Dir => {}
                Compared::Version(versions) => {
                    let winning = self.tree.node(&change.path).map(|node| node.winning());
                    let count =
                        if winning == Some(versions) { &mut comparison.equal } else { &mut comparison.older };
                    *count += 1;
                }
                Compared::New => comparison.only_here += 1,
                Compared::Differs => {
                    comparison.differ += 1;
                    if comparison.examples.len() < Comparison::EXAMPLES {
                        comparison.examples.push(crate::space::report::show(&change.path));
                    }
                }
            }
        }
        comparison
    }

    pub(crate) fn on_joining_timeout(&mut self, cx: &mut Context) {
        self.on_ignore_file_timeout(cx);
        if self.files.joining.decide_at.is_some_and(|at| at <= cx.now) {
            // A file that cannot be written stays in the folder, and `doctor` shows it.
            let _ = self.settle_comparison(cx, Ours::Keep);
        }
    }

    /// Takes the user's answer.
    pub(crate) fn settle_comparison(&mut self, cx: &mut Context, ours: Ours) -> Result<(), Fault> {
        if !self.files.joining.is_asking() || ours == Ours::Ask {
            return Ok(());
        }
        let found = std::mem::take(&mut self.files.joining.found);
        self.files.joining.decide_at = None;
        self.join_folder(cx, ours);
        self.doubt_ignore_file();
        self.take_found(cx, ours, found)?;
        for (change, value) in std::mem::take(&mut self.files.joining.documents) {
            self.project(cx, |it, cx, view| it.take_found_text(cx, view, change, value));
        }
        if self.files.state == FolderState::Ready {
            if self.scans_again(cx) {
                self.files.state = FolderState::Scanning;
            } else {
                self.joined_folder(cx);
            }
        }
        self.settle(cx);
        Ok(())
    }
}
