//! Finds what is left of records that one replica removed while another one edited them.

use alloc::vec::Vec;

use crate::{
    actor::Actors,
    change::Kind,
    document::Document,
    id::Id,
    path::{Path, Step},
    state::{list::List, map::Map, slot::Slot},
};

impl Document {
    /// Returns the paths of maps and lists that were removed, and still exist only because of
    /// concurrent edits in them. They have lost everything that the removal had seen. A program
    /// that wants such a record whole writes it again, from a version before the removal.
    ///
    /// A path names list elements by their IDs, so it also fits other versions of the document.
    /// Outer places come first. Takes time in proportion to the document.
    ///
    /// ```
    /// use cs_crdt::{Document, Path, Value};
    ///
    /// let (mut a, mut b) = (Document::new([1; 32]), Document::new([2; 32]));
    /// let card = Value::from_json(r#"{"title": "Milk", "done": false}"#)?;
    /// let first = a.edit(1, |tx| tx.merge("card", &card))?;
    /// b.apply(&first.unwrap())?;
    /// let removal = a.edit(2, |tx| tx.remove("card"))?;
    /// b.edit(2, |tx| tx.set(["card", "done"], true))?;
    /// assert!(b.remnants().is_empty());
    ///
    /// b.apply(&removal.unwrap())?;
    /// assert_eq!(b.remnants(), [Path::from("card")]);
    /// assert_eq!(b.value(["card", "title"]), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn remnants(&self) -> Vec<Path> {
        let mut found = Vec::new();
        self.state.root.remnants(&mut Path::root(), &self.state.actors, &mut found);
        found
    }
}

impl Slot {
    /// Recursion is bounded by `MAX_DEPTH`.
    fn remnants(&self, path: &mut Path, actors: &Actors, found: &mut Vec<Path>) {
        let Some(kind @ (Kind::Map | Kind::List)) = self.kind() else { return };
        if self.was_removed(kind) && !path.0.is_empty() {
            found.push(path.clone());
        }
        let members = self.map().into_iter().flat_map(Map::live_children);
        let members = members.map(|(key, slot)| (Step::Key(key.into()), slot));
        let elements = self.list().into_iter().flat_map(List::live_elements);
        let elements = elements.map(|(dot, slot)| (Step::Node(Id::new(dot, actors)), slot));
        for (step, slot) in members.chain(elements) {
            path.0.push(step);
            slot.remnants(path, actors, found);
            path.0.pop();
        }
    }
}
