//! A map from paths to values that notes which paths change.
//!
//! Work that waits for such a value needs a signal when it changes. Here no change can forget that
//! signal, since the map offers no other way to change.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use cs_folder::RelPath;

#[derive(Debug)]
pub(crate) struct Watched<V> {
    values: BTreeMap<RelPath, V>,
    changed: BTreeSet<RelPath>,
}

impl<V> Watched<V> {
    /// Returns the paths that may have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.changed)
    }

    pub(crate) fn insert(&mut self, path: RelPath, value: V) {
        self.changed.insert(path.clone());
        self.values.insert(path, value);
    }

    pub(crate) fn get_mut(&mut self, path: &RelPath) -> Option<&mut V> {
        let value = self.values.get_mut(path)?;
        self.changed.insert(path.clone());
        Some(value)
    }

    pub(crate) fn or_default(&mut self, path: &RelPath) -> &mut V
    where
        V: Default,
    {
        self.changed.insert(path.clone());
        self.values.entry(path.clone()).or_default()
    }

    pub(crate) fn remove(&mut self, path: &RelPath) -> Option<V> {
        let (path, value) = self.values.remove_entry(path)?;
        self.changed.insert(path);
        Some(value)
    }

    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&RelPath, &V) -> bool) {
        let removed = self.values.extract_if(.., |path, value| !stays(path, value));
        self.changed.extend(removed.map(|(path, _)| path));
    }

    /// Removes all values, and returns their paths.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = RelPath> + use<V> {
        self.changed.extend(self.values.keys().cloned());
        std::mem::take(&mut self.values).into_keys()
    }

    /// Returns copies of the paths whose values pass a test.
    pub(crate) fn paths_with(&self, is_it: impl Fn(&V) -> bool) -> Vec<RelPath> {
        self.values.iter().filter(|(_, value)| is_it(value)).map(|(path, _)| path.clone()).collect()
    }
}

impl<V> Default for Watched<V> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), changed: BTreeSet::new() }
    }
}

impl<V> Deref for Watched<V> {
    type Target = BTreeMap<RelPath, V>;

    fn deref(&self) -> &Self::Target {
        &self.values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_is_noted_and_nothing_else() {
        let [a, b] = ["a", "b"].map(|name| RelPath::new(name).unwrap());
        let changed_by = |change: &dyn Fn(&mut Watched<u8>)| {
            let mut map = Watched::default();
            map.insert(a.clone(), 1);
            assert_eq!(map.take_changed().len(), 1);
            change(&mut map);
            String::from_iter(map.take_changed().iter().map(RelPath::to_string))
        };
        assert_eq!(changed_by(&|map| map.insert(b.clone(), 1)), "b");
        assert_eq!(changed_by(&|map| _ = [&a, &b].map(|path| map.get_mut(path).is_some())), "a");
        assert_eq!(changed_by(&|map| _ = [&a, &b].map(|path| map.remove(path))), "a");
        assert_eq!(changed_by(&|map| *map.or_default(&b) += 1), "b");
        assert_eq!(changed_by(&|map| map.retain(|_, value| *value == 1)), "");
        assert_eq!(changed_by(&|map| map.retain(|_, value| *value == 2)), "a");
        assert_eq!(changed_by(&|map| map.drain().for_each(drop)), "a");
    }
}
