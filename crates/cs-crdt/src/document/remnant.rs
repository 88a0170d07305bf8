//! Completes a map or list that one replica removed while another edited in it.

use crate::{
    change::{Action, Kind, Made},
    document::transaction::{Transaction, below},
    fault::EditError,
    json::{Form, Json, Part},
    path::{Hop, Path},
    state::context::Seen,
};

impl Transaction<'_> {
    /// Writes again what a removal took from one of the [`remnants`](crate::Document::remnants).
    /// `whole` is its value in a version before the removal. The edits that are there stay, and the
    /// place is not a remnant afterwards. Only one replica should do that, since each inserts the
    /// elements of lists again.
    ///
    /// # Errors
    /// As for [`set`](Self::set).
    pub fn complete(&mut self, path: impl Into<Path>, whole: &Json) -> Result<(), EditError> {
        let hops = self.open(&path.into())?;
        self.complete_at(&hops, whole.part())
    }

    /// Recursion is bounded by the depth of the value.
    fn complete_at(&mut self, hops: &[Hop], whole: Part<'_>) -> Result<(), EditError> {
        let (kind, made) = match (self.kind(hops), whole.form()) {
            (None | Some(Kind::Counter), _) => return self.merge_at(&mut hops.to_vec(), whole),
            (Some(Kind::Map), Form::Object) => (Kind::Map, Made::Map),
            (Some(Kind::List), Form::Array) => (Kind::List, Made::List),
            (Some(Kind::Text), Form::String) => (Kind::Text, Made::Text),
            _ => return Ok(()),
        };
        if !self.slot(hops).is_some_and(|slot| slot.was_removed(kind)) {
            return Ok(());
        }
        self.emit(hops, Seen::default(), Action::Make(made))?;
        match kind {
            Kind::Map => {
                whole.members().try_for_each(|(key, value)| self.complete_at(&below(hops, &key)?, value))
            }
            _ => self.merge_at(&mut hops.to_vec(), whole),
        }
    }
}
