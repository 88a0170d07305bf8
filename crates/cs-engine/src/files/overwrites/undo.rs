//! Finds the paths that still have what a mass overwrite wrote.

use cs_folder::{RelPath, is_reserved};
use cs_identity::OpId;
use cs_proto::api::Obstacle;

use crate::files::deletions::guard::QUIET;
use crate::files::groups::Groups;
use crate::files::overwrites::measure::ticks;
use crate::files::overwrites::{Mass, Overwrites};
use crate::files::tree::Tree;

impl Overwrites {
    /// Returns the mass that began after this last moment before it, in Unix milliseconds.
    pub(crate) fn after(&self, unix_ms: u64) -> Option<&Mass> {
        self.masses.iter().find(|mass| mass.before_ms() == unix_ms && !mass.paths.is_empty())
    }

    /// Whether a mass has written bytes that no overwrite until then had replaced. One that has only
    /// brought such bytes back is the undoing of another.
    pub(super) fn is_new_in(&self, mass: &Mass, bytes: &OpId) -> bool {
        let mut until_then = self.masses.iter().filter(|it| it.facts.first <= mass.facts.first);
        mass.written.contains(bytes) && !until_then.any(|it| it.spared.contains(bytes))
    }

    /// Whether many paths still have new bytes of a mass. A few may be ordinary edits that came soon after it.
    pub(super) fn is_in_effect(&self, mass: &Mass, tree: &Tree) -> bool {
        /// The number of paths that are examined.
        const SAMPLE: usize = 256;
        let sample = mass.paths.iter().step_by(1 + mass.paths.len() / SAMPLE);
        let all = sample.len();
        4 * sample.filter_map(|path| bytes_at(tree, path)).filter(|bytes| self.is_new_in(mass, bytes)).count()
            > all
    }
}

impl Mass {
    pub(super) fn before_ms(&self) -> u64 {
        /// The end of the year 9999, the last time that RFC 3339 can show.
        const LAST_MS: u64 = 253_402_300_799_999;
        (self.facts.began >> 16).saturating_sub(1).min(LAST_MS)
    }

    /// Returns whether an undo may put a path back. `None` if the mass has changed neither it nor its group.
    pub(crate) fn undoing(
        &self,
        tree: &Tree,
        groups: &Groups,
        path: &RelPath,
    ) -> Option<Result<(), Obstacle>> {
        let is_untouched = match groups.whole(path) {
            Some(whole) => {
                whole
                    .tops
                    .iter()
                    .find(|top| self.paths.range(*top..).next().is_some_and(|it| top.holds(it)))?;
                // One changed member keeps the whole group as it is.
                let heads = tree.node(path).filter(|_| !is_reserved(path))?.heads();
                heads.iter().all(|head| head.clock <= self.facts.last + ticks(QUIET))
            }
            None => bytes_at(tree, self.paths.get(path)?).is_some_and(|bytes| self.written.contains(&bytes)),
        };
        Some(if is_untouched { Ok(()) } else { Err(Obstacle::Changed) })
    }
}

fn bytes_at(tree: &Tree, path: &RelPath) -> Option<OpId> {
    tree.node(path)?.winner()?.content.any_version()
}
