//! Connects swarms and searches for content (`files::fetch`, `files::search`) with the rest of a space.

use std::collections::BTreeMap;

use cs_identity::NodeId;
use cs_proto::wire::{ABILITY_SWARM, Key32, Swarm, split_ids};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::search::chance;
use crate::replica::replication::hierarchy::Surroundings;
use crate::space::Space;

/// How many devices that cannot answer a search are dialled with each one, besides the authors.
const OLDER_TRIED: usize = 2;

/// How many devices are dialled to confirm copies. One may be the device whose loss is in question.
const WITNESSES: usize = 2;

impl Space {
    pub(crate) fn on_swarm(&mut self, cx: &mut Context, from: NodeId, what: Swarm) -> Result<(), Fault> {
        let device = |key: Key32| NodeId::from_bytes(&key.0).map_err(|_| Fault::Malformed);
        let fetch = &mut self.files.transfers.fetch;
        match what {
            Swarm::Later(ids) => split_ids(&ids).for_each(|id| fetch.promised(cx.now, from, &id)),
            Swarm::PassedOn(ids) => split_ids(&ids).for_each(|id| fetch.passed_on(cx.now, from, &id)),
            Swarm::Here(ids) => split_ids(&ids).for_each(|id| fetch.offered(cx.now, from, &id)),
            Swarm::Seek { number, seeker, pairs } => {
                let search = (number, device(seeker)?);
                let reads = self.search.on_seek(cx, (&self.replica, &self.links), from, search, &pairs);
                if self.files.is_open() {
                    reads.into_iter().for_each(|read| self.tell_folder(cx, read));
                }
            }
            Swarm::Found { number, holder } => {
                self.search.on_found(cx, (self.id, &self.links), from, number, device(holder)?);
            }
            _ => return Err(Fault::Malformed),
        }
        self.files.transfers.offer_soon();
        Ok(())
    }

    /// In a large space: seeks the content that no connected device has, and chooses the peers.
    pub(crate) fn choose_neighbours(&mut self, cx: &mut Context, around: &Surroundings<'_>) {
        if self.neighbours.is_large() {
            self.seek_content(cx);
            self.neighbours.rank(cx, &self.census.roster, &self.seen, around);
            self.neighbours.choose(cx, (&self.replica, &self.links), around, self.search.holders().collect());
            self.census.set_own(cx, &self.links, self.summary(), around.serving.contains(&cx.me));
        }
        self.census.set_parent(cx, (self.id, &self.links), self.neighbours.hierarchy.parent);
    }

    /// Dials the first devices that can confirm copies, if no connected one can. Returns whether there are any.
    pub(crate) fn call_witnesses(&mut self, cx: &Context) -> bool {
        let witnesses = self.copies().witnesses(cx);
        witnesses.iter().take(WITNESSES).for_each(|device| self.search.try_device(cx.now, *device));
        !witnesses.is_empty()
    }

    fn seek_content(&mut self, cx: &mut Context) {
        let lost =
            if self.files.paths.has_stranded() { self.files.transfers.fetch.lost() } else { BTreeMap::new() };
        let awaited = self.questions.lost().chain(self.freeing.take_scarce()).collect();
        let sought = self.search.seek(cx, (self.id, &self.links), lost, awaited);
        if sought.is_empty() {
            return;
        }
        let is_older = |device: &NodeId| !self.seen.of(device).is_some_and(|seen| seen.can(ABILITY_SWARM));
        let authors = sought.iter().filter_map(|it| Some(self.replica.stored_operation(cx, it)?.author));
        let authors: Vec<NodeId> = authors.filter(is_older).collect();
        let older: Vec<NodeId> = self.neighbours.distant.iter().copied().filter(is_older).collect();
        let some = older.iter().cycle().skip(chance(cx) as usize % older.len().max(1));
        for device in authors.iter().take(OLDER_TRIED).chain(some.take(OLDER_TRIED)) {
            self.search.try_device(cx.now, *device);
        }
    }
}
