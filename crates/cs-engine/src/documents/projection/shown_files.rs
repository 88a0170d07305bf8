//! Lists the files of documents that the folder holds, with about 120 bytes of memory for each.

use std::collections::BTreeMap;

use cs_folder::RelPath;

use crate::base::pages::Pages;
use crate::base::pages::packing::{Authors, Packed, put_content, put_ids, take_content, take_id, take_ids};
use crate::documents::projection::shown::Shown;

/// The state of the file of each document that is in the folder.
#[derive(Debug, Default)]
pub(super) struct ShownFiles {
    plain: Pages<Option<Shown>>,
    /// The few files with a value of their own, which may be too large to pack again and again.
    with_value: BTreeMap<RelPath, Shown>,
}

impl ShownFiles {
    pub(super) fn get(&self, path: &RelPath) -> Option<&Shown> {
        self.with_value.get(path).or_else(|| self.plain.value(path))
    }

    /// Returns the paths and states for which `pick` returns something, in no special order.
    pub(super) fn pick<T>(&self, pick: impl Fn(&RelPath, &Shown) -> Option<T>) -> Vec<T> {
        let plain = self.plain.values().filter_map(|(path, shown)| pick(&path, &shown));
        plain.chain(self.with_value.iter().filter_map(|(path, shown)| pick(path, shown))).collect()
    }

    pub(super) fn paths(&self) -> Vec<RelPath> {
        self.pick(|path, _| Some(path.clone()))
    }

    /// Sets or removes the state of a path. Returns the former one.
    pub(super) fn replace(&mut self, path: &RelPath, mut shown: Option<Shown>) -> Option<Shown> {
        let former = match shown.take_if(|shown| shown.value.is_some()) {
            Some(shown) => self.with_value.insert(path.clone(), shown),
            None => self.with_value.remove(path),
        };
        self.plain.replace(path, shown).or(former)
    }

    /// Frees the memory that reading many paths has taken.
    pub(super) fn limit_memory(&mut self) {
        self.plain.limit_open();
    }

    /// Frees all memory that only speeds up the next reads.
    pub(super) fn rest(&mut self) {
        self.plain.close();
    }
}

/// Only for files without a value of their own.
impl Packed for Shown {
    fn pack(&self, _: &mut Authors, out: &mut Vec<u8>) {
        out.extend_from_slice(self.id.as_bytes());
        put_content(&self.content, out);
        for ids in [&self.heads, &self.hidden, self.before.as_slice()] {
            put_ids(ids, out);
        }
    }

    fn unpack(_: &Authors, input: &mut &[u8]) -> Option<Self> {
        Some(Self {
            id: take_id(input)?,
            content: take_content(input)?,
            heads: take_ids(input)?.into(),
            hidden: take_ids(input)?.into(),
            before: take_ids(input)?.pop(),
            value: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec as some;
    use proptest::option::of;
    use proptest::prelude::*;

    use super::*;
    use crate::base::pages::tests::{content, id};

    fn shown() -> impl Strategy<Value = Shown> {
        let fields = (id(), content(), some(id(), 0..3), some(id(), 0..3), of(id()), any::<bool>());
        fields.prop_map(|(id, content, heads, hidden, before, has_value)| {
            let value = has_value.then(Box::default);
            Shown { id, content, heads: heads.into(), hidden: hidden.into(), before, value }
        })
    }

    proptest! {
        #[test]
        fn files_with_and_without_a_value_are_one_map(steps in some(("[a-m]", of(shown())), 1..40)) {
            let (mut files, mut map) = (ShownFiles::default(), BTreeMap::new());
            for (path, shown) in steps {
                let path = RelPath::new(path).unwrap();
                let former = map.remove(&path);
                map.extend(shown.clone().map(|shown| (path.clone(), shown)));
                prop_assert_eq!(files.replace(&path, shown), former);
                files.rest();
                prop_assert_eq!(files.get(&path), map.get(&path));
                let mut all = files.pick(|path, shown| Some((path.clone(), shown.clone())));
                all.sort_by(|a, b| a.0.cmp(&b.0));
                prop_assert_eq!(all, Vec::from_iter(map.clone()));
            }
        }
    }
}
