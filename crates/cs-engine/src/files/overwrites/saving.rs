//! The overwrites in a checkpoint. The record in the store may be newer, and decides which count.

use cs_identity::NodeId;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{Deleted, Facts, Mass, Overwrite, Overwrites, Recent, Written, are_needed};
use crate::base::cache::{SavedId, restored_id, restored_path, saved_id, saved_path};

#[derive(Encode, Decode)]
pub(crate) struct SavedOverwrites {
    #[n(0)]
    masses: Vec<SavedMass>,
    #[n(1)]
    recent: Vec<(SavedId, Vec<SavedOverwrite>)>,
}

/// The facts, the paths with what was written there, and the spared bytes.
type SavedMass = (Facts, Vec<(ByteVec, Option<([SavedId; 2], u64)>)>, Vec<SavedId>);

/// The path, the two clocks and the size, and the old and the new bytes.
type SavedOverwrite = (ByteVec, [u64; 3], [Option<SavedId>; 2]);

impl Overwrites {
    pub(crate) fn is_empty(&self) -> bool {
        self.masses.is_empty() && self.recent.is_empty()
    }

    pub(crate) fn save(&self) -> SavedOverwrites {
        let written = |it: Written| (it.bytes.each_ref().map(saved_id), it.clock);
        let mass = |it: &Mass| {
            let paths = it.paths.iter().map(|(path, last)| (saved_path(path), last.map(written)));
            (it.facts, paths.collect(), it.spared.iter().map(saved_id).collect())
        };
        let recent = |(author, all): (&NodeId, _)| ((*author.as_bytes()).into(), self.thinned(author, all));
        SavedOverwrites {
            masses: self.masses.iter().map(mass).collect(),
            recent: self.recent.iter().map(recent).collect(),
        }
    }

    /// Does what noting the versions of a checkpoint would do. Call it after [`Self::load`].
    pub(crate) fn restore(&mut self, SavedOverwrites { masses, recent }: SavedOverwrites, deleted: Deleted) {
        let written = |(bytes, clock): ([SavedId; 2], u64)| Written { bytes: bytes.map(restored_id), clock };
        for (old, paths, spared) in masses {
            let has_grown_from = |Mass { facts, paths, .. }: &&mut Mass| {
                let is_open = !facts.is_accepted && paths.is_empty();
                is_open && facts.author == old.author && facts.first <= old.first && old.last <= facts.last
            };
            if let Some(mass) = self.masses.iter_mut().find(has_grown_from) {
                let paths =
                    paths.into_iter().filter_map(|(path, it)| Some((restored_path(path)?, it.map(written))));
                (mass.paths, mass.spared) = (paths.collect(), spared.into_iter().map(restored_id).collect());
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

#[cfg(test)]
mod tests {
    use cs_folder::RelPath;
    use cs_identity::OpId;

    use super::*;

    #[test]
    fn a_mass_does_not_grow_with_further_edits_of_its_files() {
        let saved_bytes = |rounds: u8| {
            let facts =
                Facts { author: [0; 32], first: 1, began: 1, last: 100, noticed_ms: 0, is_accepted: false };
            let (mut mass, id) = (Mass::new(facts), |round: u8| Some(OpId::from_bytes([round; 32])));
            for round in 1..=rounds {
                let (path, clock) = (RelPath::new("a").unwrap(), u64::from(round));
                let (bytes, new) = (id(round - 1), id(round));
                mass.add(&Overwrite {
                    path,
                    written: clock - 1,
                    clock,
                    bytes,
                    size: 1,
                    new,
                    whole: None,
                    has_copy: false,
                });
            }
            let written = mass.paths.values().flatten().flat_map(|it| it.bytes.map(Some));
            assert_eq!(Vec::from_iter(written), [id(1), id(rounds)]);
            minicbor::to_vec(Overwrites { masses: vec![mass], ..Overwrites::default() }.save()).unwrap().len()
        };
        assert_eq!(saved_bytes(20), saved_bytes(2));
    }
}
