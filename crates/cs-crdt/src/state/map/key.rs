//! Keys of maps, in memory.

use alloc::{boxed::Box, string::String};
use core::{borrow::Borrow, cmp::Ordering, ops::Deref};

/// Maximum bytes of a key that needs no allocation.
const SHORT_MAX: usize = 22;

/// A key, ordered by its bytes. Most keys are short: they need no allocation and are compared as
/// numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    /// Bytes after the end of the key are 0.
    Short {
        length: u8,
        bytes: [u8; SHORT_MAX],
    },
    Long(Box<str>),
}

impl Key {
    /// Joins two parts of a key. `None` if the result is not UTF-8.
    pub(crate) fn of_parts(start: &[u8], rest: &[u8]) -> Option<Self> {
        let mut bytes = [0; SHORT_MAX];
        let Some(whole) = bytes.get_mut(..start.len() + rest.len()) else {
            return String::from_utf8([start, rest].concat()).ok().map(|key| Self::Long(key.into()));
        };
        let (first, second) = whole.split_at_mut(start.len());
        first.copy_from_slice(start);
        second.copy_from_slice(rest);
        let length = whole.len() as u8;
        (whole.is_ascii() || core::str::from_utf8(whole).is_ok()).then_some(Self::Short { length, bytes })
    }

    pub(crate) fn as_str(&self) -> &str {
        match self {
            // Never fails: the bytes come from a whole string.
            Self::Short { .. } => core::str::from_utf8(self.as_bytes()).unwrap_or_default(),
            Self::Long(key) => key,
        }
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Short { length, bytes } => bytes.get(..usize::from(*length)).unwrap_or_default(),
            Self::Long(key) => key.as_bytes(),
        }
    }
}

impl From<&str> for Key {
    fn from(key: &str) -> Self {
        let mut bytes = [0; SHORT_MAX];
        match bytes.get_mut(..key.len()) {
            Some(start) => {
                start.copy_from_slice(key.as_bytes());
                Self::Short { length: key.len() as u8, bytes }
            }
            None => Self::Long(key.into()),
        }
    }
}

impl Deref for Key {
    type Target = str;

    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        self.as_bytes()
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        let (Self::Short { length, bytes }, Self::Short { length: others_length, bytes: others }) =
            (self, other)
        else {
            return self.as_bytes().cmp(other.as_bytes());
        };
        let number = |bytes: Option<&[u8; 16]>| bytes.map_or(0, |bytes| u128::from_be_bytes(*bytes));
        let heads = number(bytes.first_chunk()).cmp(&number(others.first_chunk()));
        let tails = || number(bytes.last_chunk()).cmp(&number(others.last_chunk()));
        // If keys differ only in zeros at the end, the shorter one is less, as a prefix of the
        // other.
        heads.then_with(tails).then_with(|| length.cmp(others_length))
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #[test]
        fn keys_are_ordered_as_their_bytes(a in some(0u8..3, 0..26), b in some(0u8..3, 0..26), same in 0usize..26) {
            let mut b = b;
            let same = same.min(a.len()).min(b.len());
            b[..same].copy_from_slice(&a[..same]);
            let text = |bytes: &Vec<u8>| String::from_utf8(bytes.clone()).unwrap();
            let (one, other) = (Key::from(&*text(&a)), Key::from(&*text(&b)));
            prop_assert_eq!(one.cmp(&other), a.cmp(&b));
            prop_assert_eq!(one == other, a == b);
            prop_assert_eq!((one.as_str(), one.as_bytes()), (&*text(&a), &*a));
        }
    }
}
