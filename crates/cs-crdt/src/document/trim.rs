//! Trimming: one replica forgets removed list elements, and no other replica notices (CRDT-26).
//!
//! [`Document::compact`] cannot do that. An insertion names a shown item and the very next item,
//! which may be a removed one. After compaction it would name a later item. A replica that still
//! has the items between the two may ignore that insertion (CRDT-4).
//!
//! So trimming keeps the first item of each stretch of removed ones: the *stub*. Every other item
//! that stays has the same successor as before, and own edits have the same bytes. The successor
//! and the content of a stub are forgotten. So a change is refused if it inserts after a stub,
//! moves one or edits in one. No flag identifies a stub: each blank item from before the trimming
//! counts as a stub.
//!
//! If a change needs what was forgotten, the replica builds the document again from all changes.

use crate::{
    actor::{Actor, Dot},
    document::{Applied, Document},
    fault::LoadError,
    state::slot::Slot,
};

impl Document {
    /// Frees the memory of removed list elements on this replica alone, at any version. It also
    /// forgets the history and the steps for undo. Takes time in proportion to the document.
    ///
    /// This is for programs that store all changes, for as long as they use the trimmed document.
    /// Own edits stay valid for all replicas. But a late change may need what was forgotten. Then
    /// [`apply`](Self::apply) returns [`Forgotten`](crate::ChangeFault::Forgotten), or counts
    /// [`ineffective`](crate::Applied::ineffective) edits. In both cases, build a new document from
    /// the stored changes.
    ///
    /// Exchange only changes afterwards. A snapshot of a trimmed document is for this replica alone,
    /// and must be opened with [`load_trimmed`](Self::load_trimmed).
    pub fn trim(&mut self) {
        self.close_typing();
        self.state.root.trim();
        self.state.floor.clone_from(&self.state.context);
        self.is_trimmed = true;
        self.restart_history();
        if let Some(undo) = &mut self.undo {
            undo.clear();
        }
    }

    /// Does the same as [`load`](Self::load), for a snapshot of a replica that may have been
    /// [trimmed](Self::trim). With it, a program needs to apply only the later changes at a start.
    ///
    /// # Errors
    /// See [`LoadError`].
    pub fn load_trimmed(snapshot: &[u8], actor: impl Into<Actor>) -> Result<Self, LoadError> {
        let mut document = Self::new(actor);
        document.open(snapshot)?;
        document.is_trimmed = true;
        document.release(&mut Applied::default());
        Ok(document)
    }

    /// Whether an item of the list in `slot` may be a stub.
    pub(crate) fn is_stub(&self, slot: Option<&Slot>, item: Dot) -> bool {
        let element = || slot?.list()?.element(item);
        self.is_trimmed && self.state.floor.contains(item) && element().is_some_and(Slot::is_blank)
    }
}
