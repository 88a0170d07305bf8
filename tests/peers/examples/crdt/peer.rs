//! The functions that the benchmark needs from a library: edits of one replica, and the bytes that
//! replicas exchange.

use crate::traces::{Edit, End, Kind, Patch};

/// A replica of a document in some library.
pub trait Peer: Sized {
    /// Name and version of the library.
    const NAME: &'static str;
    /// The types of data that it has. The keys of a map can serve as a set.
    const HAS: &'static [Kind];

    fn new(agent: usize) -> Self;

    /// Sets whether edits are recorded for [`change`](Self::change). Some libraries can only do
    /// that while they edit.
    fn record(&mut self, _is_on: bool) {}

    /// Edits the text in one transaction, and commits it.
    fn splice(&mut self, patches: &[Patch]);

    /// Encodes everything that was committed since the last call, for other replicas.
    fn change(&mut self) -> Vec<u8>;

    fn apply(&mut self, change: &[u8]);

    /// Applies many changes at once, with the function that the library has for that.
    fn apply_all(&mut self, changes: &[Vec<u8>]) {
        changes.iter().for_each(|change| self.apply(change));
    }

    /// Returns the smallest encoding from which the library can continue after a restart.
    fn save(&mut self) -> Vec<u8>;

    fn load(saved: &[u8]) -> Self;

    /// Reads the whole text, list and tree.
    fn shown(&self) -> End;

    /// Sets a key of a map to a number.
    fn set(&mut self, _key: &str, _value: i64) {}

    /// Adds to a counter. Called only if [`HAS`](Self::HAS) lists counters.
    fn increment(&mut self, _by: i64) {}

    /// Adds a member to a set, or removes it.
    fn member(&mut self, _member: i64, _is_in: bool) {}

    /// Inserts a number into a list, or removes the item there.
    fn item(&mut self, _at: usize, _item: Option<i64>) {}

    /// Appends an object to a list, as [`Edit::Record`] says.
    fn object(&mut self, _id: i64) {}

    /// Makes a node of a tree.
    fn plant(&mut self, _parent: Option<usize>, _index: usize) {}

    /// Moves a node of a tree.
    fn graft(&mut self, _node: usize, _parent: usize, _index: usize) {}

    /// Returns the number of keys in the map, the value of the counter, and the number of members
    /// of the set, to compare replicas.
    fn told(&self) -> (usize, i64, usize);

    fn edit(&mut self, edit: &Edit) {
        match edit {
            Edit::Text(patches) => self.splice(patches),
            Edit::Set(key, value) => self.set(key, *value),
            Edit::Increment(by) => self.increment(*by),
            Edit::Member(member, is_in) => self.member(*member, *is_in),
            Edit::Item(at, item) => self.item(*at, *item),
            Edit::Record(id) => self.object(*id),
            Edit::Plant(parent, index) => self.plant(*parent, *index),
            Edit::Graft(node, parent, index) => self.graft(*node, *parent, *index),
        }
    }
}
