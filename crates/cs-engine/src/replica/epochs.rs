//! Reads from the statements the epochs, their readers, and the revocations that the author of
//! each epoch knew (NODE-15). Each statement is read once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cs_crypto::epoch::{Announcement, Device, EpochId, Epochs, Revocation};
use cs_identity::control::{Action, ControlGraph, Statement};
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_proto::wire::{BUNDLE, Bundle};

use crate::replica::bundles::Bundles;

/// What the statements of a space say about its keys.
#[derive(Debug, Default)]
pub(crate) struct EpochLog {
    /// The revocations that the author of each statement knew, with the statement itself.
    knew: BTreeMap<OpId, Cuts>,
    cuts: usize,
    all_cuts: Cuts,
    /// The statements with boxes of each epoch.
    epochs: BTreeMap<EpochId, Vec<Boxes>>,
    /// The keys that manage the space or did so. Only their bundles are read.
    managers: BTreeSet<NodeId>,
    /// The holders of the grants that no revocation names.
    unrevoked: BTreeMap<OpId, NodeId>,
    pub(crate) bundles: Bundles,
}

/// A statement with boxes of an epoch.
#[derive(Debug)]
struct Boxes {
    statement: OpId,
    readers: Vec<Device>,
    knew: Cuts,
    unix_ms: u64,
}

impl EpochLog {
    /// Reads the statements that the graph has gained.
    pub(super) fn read(&mut self, graph: &ControlGraph) {
        graph.statements().skip(self.knew.len()).for_each(|statement| self.read_one(statement));
    }

    fn read_one(&mut self, statement: &Signed<Statement>) {
        let before = statement.heads.iter().chain(&statement.backlink).filter_map(|id| self.knew.get(id));
        let mut knew = before.cloned().reduce(|a, b| a.combine(&b, |a, b| a | b)).unwrap_or_default();
        match &statement.action {
            Action::Genesis { .. } | Action::Succeed { .. } => _ = self.managers.insert(statement.author),
            Action::Cut { grant, .. } => {
                (knew, self.all_cuts) = (knew.with(self.cuts), self.all_cuts.with(self.cuts));
                self.cuts += 1;
                self.unrevoked.remove(grant);
            }
            Action::Epoch { number, root_commitment, boxes } => {
                let id = EpochId { number: *number, commitment: *root_commitment };
                let (readers, unix_ms) =
                    (boxes.iter().map(|(it, _)| *it.as_bytes()).collect(), statement.unix_ms);
                let boxes = Boxes { statement: statement.id(), readers, knew: knew.clone(), unix_ms };
                self.epochs.entry(id).or_default().push(boxes);
            }
            Action::Extension { kind: BUNDLE, body } if self.managers.contains(&statement.author) => {
                Bundle::from_bytes(body).into_iter().for_each(|bundle| self.bundles.insert(bundle));
            }
            _ => {}
        }
        if let Some(grant) = statement.action.as_grant() {
            self.unrevoked.insert(statement.id(), grant.holder);
            self.managers.extend(grant.rights.contains(Rights::MANAGE).then_some(grant.holder));
        }
        self.knew.insert(statement.id(), knew);
    }

    /// Returns all epochs, and what stands for all revocations in them.
    ///
    /// [`Epochs`] only tests whether two sets of revocations are equal, and whether one has them
    /// all. So a hash stands for each set, which keeps the memory linear in the age of the space.
    pub(super) fn known(&self, graph: &ControlGraph) -> (Epochs, BTreeSet<Revocation>) {
        let standing: BTreeSet<OpId> = graph.epochs().map(|(id, _)| id).collect();
        // After a revocation, no epoch in the bundles of that member is written with anyway.
        let mut bundled: BTreeMap<EpochId, Vec<Device>> = BTreeMap::new();
        for reader in self.unrevoked.values() {
            for id in self.bundles.epochs_of(reader) {
                bundled.entry(id).or_default().push(*reader.as_bytes());
            }
        }
        let mut known = Epochs::default();
        for (id, all) in &self.epochs {
            let readers =
                all.iter().map(|it| &it.readers).chain(bundled.get(id)).flatten().copied().collect();
            let valid = || all.iter().filter(|it| standing.contains(&it.statement));
            let knew = valid().map(|it| it.knew.clone()).reduce(|a, b| a.combine(&b, |a, b| a & b));
            known.announce(&Announcement {
                id: *id,
                readers: &readers,
                stands: knew.is_some(),
                revoked: &knew.unwrap_or_default().hashed(),
                unix_ms: valid().map(|it| it.unix_ms).min().unwrap_or(0),
            });
        }
        (known, self.all_cuts.hashed())
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &EpochId> {
        self.epochs.keys()
    }

    pub(super) fn has(&self, id: &EpochId) -> bool {
        self.epochs.contains_key(id)
    }

    /// Returns the epochs that began a generation for their authors. Such an epoch may be void now, or have
    /// lost against a concurrent one. Keepers still have the chunks that were sealed with its secret.
    pub(super) fn once_first(&self) -> Vec<EpochId> {
        let mut first = BTreeMap::new();
        let begun = self.epochs.iter().filter_map(|(id, all)| Some((*id, &all.first()?.knew.0)));
        begun
            .filter(|(id, knew)| *first.entry(*knew).or_insert(id.number) == id.number)
            .map(|(id, _)| id)
            .collect()
    }

    /// Returns the epochs that a reader got only in bundles.
    pub(super) fn only_bundled(&self, reader: &NodeId) -> Vec<EpochId> {
        let has_box = |id: &EpochId| {
            self.epochs.get(id).into_iter().flatten().any(|it| it.readers.contains(reader.as_bytes()))
        };
        self.bundles.epochs_of(reader).into_iter().filter(|id| !has_box(id)).collect()
    }
}

/// A set of revocations, with one bit for each in the order of their arrival. The last byte is
/// not 0, so equal sets have equal bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Cuts(Arc<[u8]>);

impl Cuts {
    fn with(&self, number: usize) -> Self {
        let mut bytes = self.0.to_vec();
        bytes.resize(bytes.len().max(number / 8 + 1), 0);
        bytes[number / 8] |= 1 << (number % 8);
        Self(bytes.into())
    }

    fn combine(self, other: &Self, bits: fn(u8, u8) -> u8) -> Self {
        if self == *other {
            return self;
        }
        let byte = |cuts: &Self, at: usize| cuts.0.get(at).copied().unwrap_or(0);
        let all = 0..self.0.len().max(other.0.len());
        let mut bytes: Vec<u8> = all.map(|at| bits(byte(&self, at), byte(other, at))).collect();
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
        Self(bytes.into())
    }

    fn hashed(&self) -> BTreeSet<Revocation> {
        BTreeSet::from([*blake3::hash(&self.0).as_bytes()])
    }
}
