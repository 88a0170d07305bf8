//! Keeps an open document small, however often it changes (CRDT-26).

use cs_crdt::Document;

/// An open document is trimmed after this many changes. A late change may then force a reload from
/// the store, but at most once per trim.
const TRIM_AFTER: usize = 256;

/// A document in memory.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) document: Document,
    /// The number of changes since it was opened or trimmed.
    changes: usize,
}

impl Open {
    pub(crate) fn new(document: Document) -> Self {
        Self { document, changes: 0 }
    }

    /// Applies a change. Returns `false` if the document must be read again from the store.
    pub(crate) fn apply(&mut self, change: &[u8]) -> bool {
        if !self.document.apply(change).is_ok_and(|applied| applied.ineffective == 0) {
            return false;
        }
        self.changes += 1;
        if self.changes == TRIM_AFTER {
            self.document.trim();
            self.changes = 0;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// CRDT-26
    #[test]
    fn an_open_document_is_trimmed_and_must_be_read_again_for_a_late_change() {
        let mut author = Document::new([1; 32]);
        let mut open = Open::new(Document::new([2; 32]));
        let set = |author: &mut Document| author.edit(0, |tx| tx.set("l", vec![1, 2])).unwrap().unwrap();
        assert!(open.apply(&set(&mut author)));
        let mut late = author.fork([3; 32]);
        for _ in 0..2 * TRIM_AFTER {
            assert!(open.apply(&set(&mut author)));
        }
        assert_eq!(open.document.to_json(), author.to_json());
        assert!(open.document.save().len() * 2 < author.save().len());

        let first = late.edit(1, |tx| tx.set("k", 1)).unwrap().unwrap();
        let second = late.edit(1, |tx| tx.insert("l", 1, 9)).unwrap().unwrap();
        assert!(open.apply(&second), "it waits for the first one");
        assert!(!open.apply(&first), "the second one needs a forgotten element");
    }
}
