//! Finds the devices behind the values of a conflict that one device has written for all of them.
//!
//! A device that separates mixed values (CRDT-34) becomes the author of each. A person who chooses "mine" means
//! the value that their device had before.

use cs_crdt::{Actor, Explanation, Path};
use cs_folder::RelPath;

use crate::base::context::Context;
use crate::documents::Documents;
use crate::documents::version::Version;
use crate::replica::Replica;

/// The most versions that are searched for the values. Each takes a rebuild of the document.
const MAX_SEARCHED: usize = 16;

impl Documents {
    /// Gives each value of a place an author of its own, where they have one in common.
    pub(super) fn attribute(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        conflicts: &mut [(Vec<Explanation>, Path)],
    ) {
        let mut conflicts =
            Vec::from_iter(conflicts.iter_mut().filter(|(values, _)| share_an_author(values)));
        let Some(all) = conflicts.first().and_then(|_| self.ancestry(cx, replica, path).ok()) else { return };
        conflicts.iter_mut().flat_map(|(values, _)| values).for_each(|value| value.authors.clear());

        let joined = all.0.iter().rev().filter(|edit| edit.deps.len() > 1).flat_map(|edit| &edit.deps);
        for edit in joined.filter_map(|id| all.0.iter().find(|edit| edit.id == *id)).take(MAX_SEARCHED) {
            let version = Version { heads: [edit.id].into(), ..Version::default() };
            let Ok(then) = self.replica_at(cx, replica, path, &version) else { continue };
            let author = Actor(*edit.device.as_bytes());
            let disputed = then.conflicts();
            for (values, place) in &mut conflicts {
                let is_taken = values.iter().any(|value| value.authors.contains(&author));
                if !is_taken && disputed.iter().all(|conflict| conflict.path != *place) {
                    let had = then.value(&*place);
                    let is_it = |it: &&mut Explanation| {
                        it.authors.is_empty() && Some(&it.candidate.value) == had.as_ref()
                    };
                    values.iter_mut().filter(is_it).take(1).for_each(|value| value.authors.push(author));
                }
            }
        }
        for (values, _) in conflicts {
            for (number, value) in (1..=u8::MAX).zip(values).filter(|(_, value)| value.authors.is_empty()) {
                value.authors.push(Actor([number; 32]));
            }
        }
    }
}

fn share_an_author(values: &[Explanation]) -> bool {
    let authors = Vec::from_iter(values.iter().flat_map(|value| &value.authors));
    authors.iter().enumerate().any(|(at, author)| authors[..at].contains(author))
}
