//! Keeps the only change of each new document until its file is written. So the many documents of
//! an import need not be read back from the store.

use cs_folder::RelPath;
use cs_identity::wire::{put_bytes, take_bytes};

use crate::base::pages::Pages;
use crate::base::pages::packing::{Authors, Packed};

/// The most bytes of all changes.
const MAX_BYTES: usize = 2 << 20;

/// The most bytes of one change. A larger one is slow to pack, and takes long to apply anyway.
const MAX_CHANGE: usize = 4 << 10;

#[derive(Debug, Default)]
pub(crate) struct FirstChanges {
    changes: Pages<Option<Box<[u8]>>>,
    bytes: usize,
}

impl FirstChanges {
    pub(crate) fn get(&self, path: &RelPath) -> Option<&[u8]> {
        self.changes.value(path).map(Box::as_ref)
    }

    /// Forgets the change at a path, and keeps `change` there if it fits.
    pub(crate) fn replace(&mut self, path: &RelPath, change: Option<&[u8]>) {
        let change = change.filter(|change| change.len() <= MAX_CHANGE.min(MAX_BYTES - self.bytes));
        self.bytes += change.map_or(0, <[u8]>::len);
        let Some(former) = self.changes.replace(path, change.map(Box::from)) else {
            // Looking for the path may have opened a page.
            return self.changes.limit_open();
        };
        self.bytes -= former.len();
        if self.bytes == 0 {
            self.changes = Pages::default();
        }
    }
}

impl Packed for Box<[u8]> {
    fn pack(&self, _: &mut Authors, out: &mut Vec<u8>) {
        put_bytes(out, self);
    }

    fn unpack(_: &Authors, input: &mut &[u8]) -> Option<Self> {
        take_bytes(input, MAX_CHANGE).ok().map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_kept_up_to_the_limit_and_a_forgotten_one_makes_room() {
        let (mut firsts, most) = (FirstChanges::default(), MAX_BYTES / MAX_CHANGE);
        let path = |number: usize| RelPath::new(number.to_string()).unwrap();
        let change = |number: usize| [number as u8; MAX_CHANGE];
        (0..=most).for_each(|number| firsts.replace(&path(number), Some(&change(number))));
        assert!((0..most).all(|number| firsts.get(&path(number)) == Some(&change(number))));
        assert_eq!(firsts.get(&path(most)), None);
        firsts.replace(&path(7), None);
        firsts.replace(&path(most), Some(b"new"));
        assert_eq!((firsts.get(&path(7)), firsts.get(&path(most))), (None, Some(&b"new"[..])));
    }
}
