//! The overwrites in a checkpoint. The record in the store may be newer, and decides which count.

use std::collections::BTreeSet;

use cs_identity::{NodeId, OpId};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{Deleted, Facts, Mass, Overwrite, Overwrites, Recent, are_needed};
use crate::base::cache::{SavedId, restored_id, restored_path, saved_id, saved_path};

#[derive(Encode, Decode)]
pub(crate) struct SavedOverwrites {
    #[n(0)]
    masses: Vec<SavedMass>,
    #[n(1)]
    recent: Vec<(SavedId, Vec<SavedOverwrite>)>,
}

/// The facts, the paths, and the spared and the written bytes.
type SavedMass = (Facts, Vec<ByteVec>, [Vec<SavedId>; 2]);

/// The path, the two clocks and the size, and the old and the new bytes.
type SavedOverwrite = (ByteVec, [u64; 3], [Option<SavedId>; 2]);

impl Overwrites {
    pub(crate) fn is_empty(&self) -> bool {
        self.masses.is_empty() && self.recent.is_empty()
    }

    pub(crate) fn save(&self) -> SavedOverwrites {
        let ids = |ids: &BTreeSet<OpId>| ids.iter().map(saved_id).collect();
        let mass = |it: &Mass| {
            (it.facts, it.paths.iter().map(saved_path).collect(), [&it.spared, &it.written].map(ids))
        };
        let recent = |(author, all): (&NodeId, _)| ((*author.as_bytes()).into(), self.thinned(author, all));
        SavedOverwrites {
            masses: self.masses.iter().map(mass).collect(),
            recent: self.recent.iter().map(recent).collect(),
        }
    }

    /// Does what noting the versions of a checkpoint would do. Call it after [`Self::load`].
    pub(crate) fn restore(&mut self, SavedOverwrites { masses, recent }: SavedOverwrites, deleted: Deleted) {
        for (old, paths, ids) in masses {
            let has_grown_from = |Mass { facts, paths, .. }: &&mut Mass| {
                let is_open = !facts.is_accepted && paths.is_empty();
                is_open && facts.author == old.author && facts.first <= old.first && old.last <= facts.last
            };
            if let Some(mass) = self.masses.iter_mut().find(has_grown_from) {
                mass.paths = paths.into_iter().filter_map(restored_path).collect();
                [mass.spared, mass.written] = ids.map(|ids| ids.into_iter().map(restored_id).collect());
            }
        }
        for (author, all) in recent {
            let Ok(author) = NodeId::from_bytes(&author) else { continue };
            all.into_iter().filter_map(restored).for_each(|it| self.add(author, it));
        }
        self.deleted = deleted;
        self.has_news |= !self.deleted.is_empty();
    }

    fn thinned(&self, author: &NodeId, recent: &Recent) -> Vec<SavedOverwrite> {
        let all = recent.values().zip(are_needed(&self.masses, author, recent));
        all.filter(|(_, is_needed)| *is_needed).map(|((_, it), _)| saved(it)).collect()
    }
}

fn saved(it: &Overwrite) -> SavedOverwrite {
    (
        saved_path(&it.path),
        [it.written, it.clock, it.size],
        [it.bytes, it.new].map(|id| id.as_ref().map(saved_id)),
    )
}

fn restored((path, [written, clock, size], ids): SavedOverwrite) -> Option<Overwrite> {
    let [bytes, new] = ids.map(|id| id.map(restored_id));
    Some(Overwrite {
        path: restored_path(path)?,
        written,
        clock,
        bytes,
        size,
        new,
        whole: None,
        has_copy: false,
    })
}
