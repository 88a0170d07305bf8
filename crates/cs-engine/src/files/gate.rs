//! The only way from the engine to a folder.
//!
//! The outbox takes no command but an [`Instruction`], and only this module can make one.
//!
//! | Commands | What they change | What they need |
//! |---|---|---|
//! | `Apply`, `Move`, `Stage`, `Place`, `Free`, `Purge` | the user's files, or their past | a [`Permit`] for each path |
//! | `Release` | old versions, when room is short | the proof of `old_versions` |
//! | `WriteChunks` | the content of a permitted change | nothing: the folder checks each hash |
//! | all others | only the folder's own records | nothing |

use std::time::Duration;

use cs_folder::{Access, ChunkId, ChunkRef, Command, Content, RelPath, Terms, Update};
use cs_identity::{NodeId, OpId};

use crate::base::context::Context;
use crate::base::outbox::{Gate, Outbox};
use crate::files::Files;
use crate::files::old_versions::Replaced;
use crate::files::plan::{Deed, Permit};
use crate::files::reasons::Intent;

/// A command that may go to a folder.
#[derive(Debug)]
#[must_use]
pub(crate) struct Instruction(Command);

impl Gate for Outbox {
    type Instruction = Instruction;
}

impl From<Instruction> for Command {
    fn from(instruction: Instruction) -> Self {
        instruction.0
    }
}

/// The path of a file that the engine has made itself, with its chunks.
pub(crate) type ToPlace = (RelPath, Vec<(ChunkRef, Vec<u8>)>);

/// What the folder must know of an update beside its content. See [`Update`].
pub(crate) struct Details {
    pub(crate) access: Option<Access>,
    pub(crate) private_dirs: Vec<(RelPath, Access)>,
    pub(crate) replaces: Vec<OpId>,
    pub(crate) renamed_to: Option<(RelPath, Vec<OpId>)>,
    pub(crate) is_untrusted: bool,
    pub(crate) is_purged: bool,
    pub(crate) is_own: bool,
}

impl Files {
    /// Sends an instruction to the folder, if it is open.
    pub(crate) fn send(&self, cx: &mut Context, instruction: Instruction) {
        if self.is_open() {
            cx.outbox.tell_folder(self.space, instruction);
        }
    }

    /// Notes that the folder is asked for these changes, and returns the instructions.
    pub(crate) fn begin(&mut self, permits: Vec<Permit>) -> Vec<Instruction> {
        for permit in &permits {
            match (permit.intent(), permit.deed()) {
                // The folder drops what it was fetching for this path.
                (Intent::Merge | Intent::Document | Intent::Write, _) => self.take_back(permit.path()),
                (intent, Deed::Put(_, versions)) if is_alone(intent) => {
                    self.deletions.end_hold(permit.path());
                    self.paths.begin(permit.path(), versions.clone());
                }
                _ => {}
            }
        }
        Instruction::changes(&permits)
    }

    /// Notes that the folder is asked to move paths from their old names to their new ones.
    pub(super) fn begin_pairs(&mut self, pairs: &[[Permit; 2]]) -> Instruction {
        let pairs = Vec::from_iter(pairs.iter().filter_map(|[old, new]| Some([update(old)?, update(new)?])));
        pairs.iter().flatten().for_each(|(path, _, versions)| self.paths.begin(path, versions.clone()));
        Instruction(Command::rename(pairs))
    }

    /// Gives the folder chunks that need not be fetched.
    pub(crate) fn hand_over(&mut self, cx: &mut Context, pieces: Vec<(ChunkRef, Vec<u8>)>) {
        if !pieces.is_empty() {
            self.transfers.fetch.hand_over(pieces.iter().map(|(chunk, _)| u64::from(chunk.len)).sum());
            let chunks = pieces.into_iter().map(|(chunk, bytes)| (cx.me, chunk.id, bytes)).collect();
            self.send(cx, Instruction::write_chunks(chunks));
        }
    }
}

impl Instruction {
    pub(crate) fn scan(scope: Option<RelPath>) -> Self {
        Self(Command::Scan { scope })
    }

    pub(crate) fn survey(ticket: u64, scopes: Vec<Option<RelPath>>) -> Self {
        Self(Command::Survey { ticket, scopes })
    }

    pub(crate) fn confirm(changes: Vec<(RelPath, Content, Vec<OpId>)>) -> Self {
        Self(Command::Confirm { changes })
    }

    pub(crate) fn withdraw(path: RelPath) -> Self {
        Self(Command::Withdraw { path })
    }

    pub(crate) fn keep_private(path: RelPath) -> Self {
        Self(Command::KeepPrivate { path })
    }

    pub(crate) fn report(path: RelPath) -> Self {
        Self(Command::Report { path })
    }

    pub(crate) fn allow(path: RelPath) -> Self {
        Self(Command::Allow { path })
    }

    pub(crate) fn report_access(path: RelPath) -> Self {
        Self(Command::ReportAccess { path })
    }

    pub(super) fn move_inner(from: RelPath, to: RelPath) -> Self {
        Self(Command::MoveInner { from, to })
    }

    pub(super) fn rename(from: RelPath, to: RelPath) -> Self {
        Self(Command::Rename { from, to })
    }

    pub(super) fn mend(path: RelPath) -> Self {
        Self(Command::Mend { path })
    }

    pub(crate) fn suspect(path: RelPath) -> Self {
        Self(Command::Suspect { path })
    }

    pub(crate) fn doubt(path: RelPath, intact: Content) -> Self {
        Self(Command::Doubt { path, intact })
    }

    pub(crate) fn placed_inside(path: RelPath, size: u64, mtime_ns: i64) -> Self {
        Self(Command::PlacedInside { path, size, mtime_ns })
    }

    /// Reads a chunk for this device.
    pub(crate) fn read(me: NodeId, id: ChunkId) -> Self {
        Self(Command::read(me, id))
    }

    /// Reads a chunk of a version for a peer.
    pub(super) fn serve(peer: NodeId, id: ChunkId, version: OpId) -> Self {
        Self(Command::ReadChunk { peer, id, version: Some(version) })
    }

    pub(crate) fn write_chunks(chunks: Vec<(NodeId, ChunkId, Vec<u8>)>) -> Self {
        Self(Command::WriteChunks { chunks })
    }

    pub(super) fn release(replaced: Replaced) -> Self {
        Self(Command::Release { versions: replaced.into_ids() })
    }

    pub(super) fn retain(contents: Option<Vec<Content>>) -> Self {
        Self(Command::Retain { contents })
    }

    pub(super) fn keep_for(age_max: Duration) -> Self {
        Self(Command::KeepFor { age_max })
    }

    pub(super) fn waive_warning() -> Self {
        Self(Command::WaiveWarning)
    }

    /// Adds the details to each update. Its path and content stay as they were permitted.
    pub(crate) fn with_details(mut self, details: impl Fn(&Update) -> Details) -> Self {
        if let Command::Apply { updates } | Command::Stage { updates, .. } = &mut self.0 {
            for update in updates {
                let Details { access, private_dirs, replaces, renamed_to, is_untrusted, is_purged, is_own } =
                    details(update);
                (update.is_untrusted, update.is_purged, update.is_own) = (is_untrusted, is_purged, is_own);
                (update.access, update.private_dirs) = (access, private_dirs);
                (update.replaces, update.renamed_to) = (replaces, renamed_to);
            }
        } else if let Command::Move { pairs } = &mut self.0
            && let Some([_, top]) = pairs.first_mut()
        {
            top.private_dirs = details(top).private_dirs;
        }
        self
    }

    /// Returns the instructions for permits. Those for the members of a group are left out.
    fn changes(permits: &[Permit]) -> Vec<Self> {
        let (mut updates, mut commands) = (Vec::new(), Vec::new());
        for permit in permits.iter().filter(|permit| is_alone(permit.intent())) {
            let path = permit.path().clone();
            match permit.deed().clone() {
                Deed::Put(content, versions) => updates.push((path, content, versions)),
                Deed::Free { versions, until_ms } => {
                    commands.push(Command::Free { path, versions, until_ms })
                }
                Deed::Purge => commands.push(Command::Purge { path }),
            }
        }
        commands.extend((!updates.is_empty()).then(|| Command::apply(updates)));
        commands.into_iter().map(Self).collect()
    }
}

fn is_alone(intent: Intent) -> bool {
    !matches!(intent, Intent::Member | Intent::Upkeep | Intent::Prefetch | Intent::Move | Intent::Carry)
}

fn update(permit: &Permit) -> Option<(RelPath, Content, Vec<OpId>)> {
    match permit.deed() {
        Deed::Put(content, versions) => Some((permit.path().clone(), content.clone(), versions.clone())),
        Deed::Free { .. } | Deed::Purge => None,
    }
}

/// The changes of a group whose content the folder has, or fetches.
#[derive(Debug, Default)]
pub(super) struct Staged(Vec<Permit>);

impl Staged {
    pub(super) fn permits(&self) -> &[Permit] {
        &self.0
    }

    /// Replaces the changes, and has the folder fetch their content.
    pub(super) fn stage(&mut self, ticket: u64, root: RelPath, permits: Vec<Permit>) -> Instruction {
        self.0 = permits;
        Instruction(Command::stage(ticket, root, self.0.iter().filter_map(update).collect()))
    }

    /// Has the folder make the changes. Fetching takes time, so each change needs a new permit.
    pub(super) fn place(
        &self,
        ticket: u64,
        root: RelPath,
        terms: Terms,
        permits: &[Permit],
    ) -> Option<Instruction> {
        let may_place = self.0 == permits && permits.iter().all(|permit| permit.intent() != Intent::Prefetch);
        may_place.then_some(Instruction(Command::Place { ticket, root, terms }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> RelPath {
        RelPath::new(text).unwrap()
    }

    fn permits(all: &[(Intent, &str)]) -> Vec<Permit> {
        all.iter().map(|(intent, at)| Permit::for_test(*intent, path(at), Content::Dir)).collect()
    }

    #[test]
    fn a_member_of_a_group_is_never_written_alone() {
        let all =
            [(Intent::Member, "a"), (Intent::Upkeep, "b"), (Intent::Prefetch, "c"), (Intent::Remote, "d")];
        let [Instruction(Command::Apply { updates })] = &Instruction::changes(&permits(&all))[..] else {
            panic!("not one command")
        };
        assert_eq!(Vec::from_iter(updates.iter().map(|update| &update.path)), [&path("d")]);
    }

    #[test]
    fn a_group_places_only_what_is_staged_and_still_permitted() {
        let places = |staged: &[(Intent, &str)], now: &[(Intent, &str)]| {
            let mut group = Staged::default();
            let _ = group.stage(1, path("root"), permits(staged));
            group.place(2, path("root"), Terms::default(), &permits(now)).is_some()
        };
        let (both, fetched) = ([(Intent::Member, "a"), (Intent::Member, "b")], [(Intent::Prefetch, "a")]);
        assert!(places(&both, &both));
        assert!(!places(&both, &both[..1]) && !places(&both[..1], &both) && !places(&fetched, &fetched));
    }
}
