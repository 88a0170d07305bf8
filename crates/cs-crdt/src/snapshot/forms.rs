//! Keys that several maps have in common: records of one kind have the same keys in the same order.

use alloc::vec::Vec;
use core::mem;

use crate::state::map::Key;

/// How many keys of a map are compared with those of the next one. Records rarely have more.
const KEYS_MAX: usize = 64;
/// Maximum bytes of such a key, so that a small snapshot cannot take much memory.
const KEY_BYTES_MAX: usize = 32;

/// For each depth, the first keys of the map that was written or read last.
#[derive(Debug, Default)]
pub(crate) struct Forms {
    depth: usize,
    last: Vec<Vec<Key>>,
}

/// The keys of this map so far, followed by the later keys of the last map of this depth.
#[derive(Debug, Default)]
pub(crate) struct Form {
    keys: Vec<Key>,
    /// How many of the keys are of this map.
    own: usize,
}

impl Forms {
    pub(crate) fn open(&mut self) -> Form {
        if self.last.len() == self.depth {
            self.last.push(Vec::new());
        }
        let keys = self.last.get_mut(self.depth).map(mem::take).unwrap_or_default();
        self.depth += 1;
        Form { keys, own: 0 }
    }

    pub(crate) fn close(&mut self, form: Form) {
        self.depth -= 1;
        if let Some(last) = self.last.get_mut(self.depth) {
            *last = form.keys;
            last.truncate(form.own);
        }
    }
}

impl Form {
    /// Records that this map has the same key as the last one at the index `at`, and returns it.
    pub(crate) fn repeat(&mut self, at: usize) -> Option<&Key> {
        let key = self.keys.get(at).filter(|_| at == self.own)?;
        self.own += 1;
        Some(key)
    }

    /// Records a key. Returns whether the last map had it at the same index.
    pub(crate) fn visit(&mut self, at: usize, key: &Key) -> bool {
        if at != self.own || at >= KEYS_MAX || key.as_bytes().len() > KEY_BYTES_MAX {
            return false;
        }
        self.own += 1;
        match self.keys.get_mut(at) {
            Some(known) if known == key => return true,
            Some(other) => other.clone_from(key),
            None => self.keys.push(key.clone()),
        }
        false
    }
}
