//! Finds the paths that still have what a mass overwrite wrote.

use cs_folder::{Content, RelPath, is_reserved};
use cs_identity::OpId;
use cs_proto::api::Obstacle;

use crate::base::context::Context;
use crate::files::View;
use crate::files::deletions::guard::QUIET;
use crate::files::groups::Groups;
use crate::files::overwrites::measure::ticks;
use crate::files::overwrites::{Mass, Overwrites};
use crate::files::renames::former_names;
use crate::files::tree::Tree;

impl Overwrites {
    /// Returns the mass that began after this last moment before it, in Unix milliseconds.
    pub(crate) fn after(&self, unix_ms: u64) -> Option<&Mass> {
        self.masses.iter().find(|mass| mass.before_ms() == unix_ms && !mass.paths.is_empty())
    }

    /// Whether no overwrite up to a mass has replaced these bytes, which it wrote. A mass that has only
    /// brought such bytes back is the undoing of another.
    pub(super) fn is_new_in(&self, mass: &Mass, bytes: &OpId) -> bool {
        let mut until_then = self.masses.iter().filter(|it| it.facts.first <= mass.facts.first);
        !until_then.any(|it| it.spared.contains(bytes))
    }

    /// Whether many paths still have new bytes of a mass. A few may be ordinary edits that came soon after it.
    pub(super) fn is_in_effect(&self, mass: &Mass, tree: &Tree) -> bool {
        /// The number of paths that are examined.
        const SAMPLE: usize = 256;
        let sample = mass.paths.keys().step_by(1 + mass.paths.len() / SAMPLE);
        let all = sample.len();
        4 * sample
            .filter_map(|path| mass.left_at(tree, path, path))
            .filter(|it| self.is_new_in(mass, it))
            .count()
            > all
    }
}

impl Mass {
    pub(super) fn before_ms(&self) -> u64 {
        /// The end of the year 9999, the last time that RFC 3339 can show.
        const LAST_MS: u64 = 253_402_300_799_999;
        (self.facts.began >> 16).saturating_sub(1).min(LAST_MS)
    }

    /// Returns the name that a path had during the mass, and what keeps an undo from putting it back. `None` if
    /// the mass has changed neither it nor its group.
    pub(crate) fn undoing(
        &self,
        cx: &Context,
        view @ View { tree, .. }: View<'_>,
        groups: &Groups,
        path: &RelPath,
    ) -> Option<(RelPath, Option<Obstacle>)> {
        let (name, is_untouched) = match groups.whole(path) {
            Some(whole) => {
                whole
                    .tops
                    .iter()
                    .find(|top| self.paths.range(*top..).next().is_some_and(|(it, _)| top.holds(it)))?;
                // One changed member keeps the whole group as it is.
                let heads = tree.node(path).filter(|_| !is_reserved(path))?.heads();
                (path.clone(), heads.iter().all(|head| head.clock <= self.facts.last + ticks(QUIET)))
            }
            None => {
                let name = self.name_of(cx, view, path)?;
                let is_untouched = self.left_at(tree, path, &name).is_some();
                (name, is_untouched)
            }
        };
        Some((name, (!is_untouched).then_some(Obstacle::Changed)))
    }

    /// Returns the name under which the mass overwrote the file at a path. `None` for an old name of such a file.
    fn name_of(&self, cx: &Context, View { tree, replica }: View<'_>, path: &RelPath) -> Option<RelPath> {
        let winner = tree.node(path)?.winner()?;
        let has_left = || replica.stored_version(cx, &winner.id).is_some_and(|it| it.departure().is_some());
        if winner.content == Content::Deleted {
            return (self.paths.contains_key(path) && !has_left()).then(|| path.clone());
        }
        if winner.clock < self.facts.first || self.left_at(tree, path, path).is_some() {
            return self.paths.contains_key(path).then(|| path.clone());
        }
        let former = former_names(cx, replica, path).take_while(|(_, clock)| *clock >= self.facts.first);
        former.map(|(name, _)| name).chain([path.clone()]).find(|name| self.paths.contains_key(name))
    }

    /// Returns the bytes of a path, if this mass wrote them under a name.
    fn left_at(&self, tree: &Tree, path: &RelPath, name: &RelPath) -> Option<OpId> {
        let written = self.paths.get(name)?.as_ref()?;
        tree.node(path)?.winner()?.content.any_version().filter(|bytes| written.bytes.contains(bytes))
    }
}
