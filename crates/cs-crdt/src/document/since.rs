//! Computes what another replica lacks, without a history (CRDT-25).

use crate::{
    actor::Actor,
    change::Change,
    document::{Document, Version},
    state::State,
    state::context::Context,
};
use alloc::vec::Vec;

impl Document {
    /// Returns what a replica at `version` lacks, as bytes for its [`join`](Self::join). Needs no
    /// history, so it also works after a [`load`](Self::load) or a [`compact`](Self::compact).
    ///
    /// ```
    /// use cs_crdt::Document;
    /// let mut phone = Document::new([1; 32]);
    /// phone.edit(0, |tx| tx.set("note", "a long text that both have"))?;
    /// let mut laptop = Document::load(&phone.save(), [2; 32])?;
    /// phone.edit(1, |tx| tx.set("n", 1))?;
    /// let update = phone.save_since(&laptop.version());
    /// laptop.join(&update)?;
    /// assert_eq!(laptop, phone);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The result, an *update*, is a state and not a list of changes. It lacks values that were
    /// written and replaced since `version`, and a history that the other replica keeps starts
    /// again. For the changes themselves see [`changes_since`](Self::changes_since).
    ///
    /// An update has everything new, and lists which of the old values, elements and characters are
    /// left. This list takes a few bytes for each gap that a removal or an overwritten value ever
    /// left. If `version` has not reached this document's last compaction, the result is a whole
    /// snapshot. The first release (commit 400f26a) can read such a snapshot, but not an update.
    /// Takes time in proportion to the document, on both replicas.
    pub fn save_since(&self, version: &Version) -> Vec<u8> {
        self.typing.show();
        let seen = |actor: &Actor| version.get(actor).copied().unwrap_or(0);
        let mut base = Context::default();
        for (actor, counter) in self.state.context.iter() {
            base.advance(actor, counter.min(seen(&self.state.actors.id(actor))));
        }
        let is_lacking = |change: &&Change| change.counters().1 > seen(&change.author());
        let pending: Vec<&Change> = self.pending.iter().filter(is_lacking).collect();
        if base == self.state.context {
            // Nothing is new: returns an empty document, and joining that has no effect.
            return crate::snapshot::write(&State::default(), &pending);
        }
        // The reader may have these dots from a twin, and needs the witness to see that (CRDT-16).
        self.final_witnesses().into_iter().for_each(|dot| base.retreat(dot.actor, dot.counter - 1));
        if base.is_empty() || !base.covers(&self.state.floor) {
            return self.save();
        }
        crate::snapshot::update::write(&self.state, &base, &pending)
    }
}
