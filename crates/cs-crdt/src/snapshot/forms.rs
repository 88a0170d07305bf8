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

/// The keys of the last map of this depth, and of this one so far.
#[derive(Debug, Default)]
pub(crate) struct Form {
    last: Vec<Key>,
    own: Vec<Key>,
}

impl Forms {
    pub(crate) fn open(&mut self) -> Form {
        if self.last.len() == self.depth {
            self.last.push(Vec::new());
        }
        let last = self.last.get_mut(self.depth).map(mem::take).unwrap_or_default();
        self.depth += 1;
        Form { own: Vec::with_capacity(last.len()), last }
    }

    pub(crate) fn close(&mut self, form: Form) {
        self.depth -= 1;
        if let Some(last) = self.last.get_mut(self.depth) {
            *last = form.own;
        }
    }
}

impl Form {
    /// The key that the last map had at the index `at`.
    pub(crate) fn known(&self, at: usize) -> Option<&str> {
        self.last.get(at).map(Key::as_str)
    }

    /// Records a key. Returns whether the last map had it at the same index.
    pub(crate) fn visit(&mut self, at: usize, key: &str) -> bool {
        if at != self.own.len() || at >= KEYS_MAX || key.len() > KEY_BYTES_MAX {
            return false;
        }
        let key = Key::from(key);
        let is_known = self.last.get(at) == Some(&key);
        self.own.push(key);
        is_known
    }
}
