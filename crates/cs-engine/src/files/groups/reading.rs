//! Reads the few contents that groups depend on: the refs of diverged repositories, and `.git` files.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_folder::{ChunkId, ChunkRef, Content, RelPath};
use cs_identity::OpId;

use crate::base::context::at_the_latest;
use crate::files::fetch::Fetch;
use crate::files::groups::Groups;
use crate::files::groups::refs::Refs;
use crate::files::merging::Reading;
use crate::files::tree::Tree;
use crate::replica::replication::Links;

/// A `.git` file has one path.
const LINK_MAX: u64 = 4096;

#[derive(Debug, Default)]
pub(super) struct Readings {
    /// By the root of a repository, with its sides, or by a `.git` file, without any.
    running: BTreeMap<RelPath, (Vec<OpId>, Reading)>,
    /// The `.git` files that have changed since they were read.
    pub(super) links: BTreeSet<RelPath>,
    /// The roots and `.git` files for which a content was missing.
    lacking: BTreeSet<RelPath>,
}

impl Readings {
    pub(super) fn is_reading(&self, root: &RelPath, sides: &[OpId]) -> bool {
        self.running.get(root).is_some_and(|(of, _)| of == sides)
    }
}

impl Groups {
    /// Begins to read contents. Returns the chunks that the folder must be asked for.
    pub(crate) fn read(
        &mut self,
        now: Duration,
        (path, sides): (RelPath, Vec<OpId>),
        versions: Vec<(OpId, Content)>,
    ) -> Vec<ChunkId> {
        let reading = Reading::new(now, versions);
        let ids: Vec<ChunkId> = reading.ids().collect();
        at_the_latest(&mut self.review_at, if ids.is_empty() { now } else { reading.until });
        self.readings.running.insert(path, (sides, reading));
        ids
    }

    /// The same for the `.git` files that have changed.
    pub(crate) fn read_links(&mut self, now: Duration, tree: &Tree) -> Vec<ChunkId> {
        let mut ids = Vec::new();
        for file in std::mem::take(&mut self.readings.links) {
            let head = tree.node(&file).and_then(|node| node.winner());
            if let Some(head) = head.filter(|head| (1..=LINK_MAX).contains(&head.content.size())) {
                ids.extend(self.read(now, (file, Vec::new()), vec![(head.id, head.content.clone())]));
            }
        }
        ids
    }

    pub(crate) fn waits_for(&self, id: &ChunkId) -> bool {
        self.readings.running.values().any(|(_, reading)| reading.waits_for(id))
    }

    /// Takes a chunk. `None` means that it was not found. Returns the chunks to fetch from other devices.
    pub(crate) fn take_chunk(&mut self, id: &ChunkId, data: Option<&[u8]>) -> Vec<(OpId, ChunkRef)> {
        let waiting = self.readings.running.values_mut().filter(|(_, reading)| reading.waits_for(id));
        let take = |(_, reading): &mut (_, Reading)| {
            reading.take(id, data);
            reading.take_absent()
        };
        waiting.flat_map(take).collect()
    }

    /// Ends the readings that will get nothing more.
    pub(crate) fn end_readings(&mut self, now: Duration, links: &Links, fetch: &Fetch) {
        let has_ended =
            |_: &RelPath, (_, it): &mut (_, Reading)| it.until <= now || it.has_ended(links, fetch);
        for (path, (sides, reading)) in Vec::from_iter(self.readings.running.extract_if(.., has_ended)) {
            self.readings.lacking.extend((!reading.is_complete()).then(|| path.clone()));
            let texts = reading.texts();
            if !sides.is_empty() {
                self.progress.or_default(&path).refs = Some(Refs::new(sides, texts));
                self.wake(path);
            } else if let Some(root) =
                texts.values().next().and_then(|text| self.roots.link(path.clone(), text))
            {
                self.parked.regrouped.insert(path.parent());
                self.doubt_wait(now, &root);
            }
            at_the_latest(&mut self.review_at, now);
        }
        let next = self.readings.running.values().map(|(_, reading)| reading.until).min();
        next.into_iter().for_each(|at| at_the_latest(&mut self.review_at, at));
    }

    /// Plans to read again what was missing. Another device may have it now.
    pub(crate) fn read_again(&mut self, now: Duration) {
        for path in std::mem::take(&mut self.readings.lacking) {
            match self.progress.get_mut(&path).and_then(|it| it.refs.as_mut()) {
                Some(refs) => {
                    refs.is_stale = true;
                    self.wake(path);
                }
                None => _ = self.readings.links.insert(path),
            }
            at_the_latest(&mut self.review_at, now);
        }
    }
}
