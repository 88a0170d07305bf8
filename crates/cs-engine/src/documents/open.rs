//! Keeps an open document small, however often it changes (CRDT-26).

use cs_crdt::Document;

/// An open document is trimmed after this many changes. A late change may then force a reload from
/// the store, but at most once per trim.
const TRIM_AFTER: usize = 256;

/// The next snapshot waits for one change for this many bytes of the last one. So snapshots write
/// about as much as the changes do.
const SNAPSHOT_BYTES_PER_CHANGE: usize = 512;

/// A document in memory.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) document: Document,
    /// The number of changes since it was trimmed.
    changes: usize,
    /// The number of changes that the next snapshot still waits for.
    until_snapshot: usize,
}

impl Open {
    /// Takes a document to which this many changes were applied to open it.
    pub(crate) fn new(document: Document, changes: usize) -> Self {
        Self { document, changes, until_snapshot: 0 }
    }

    /// Applies a change. Returns `false` if the document must be read again from the store.
    pub(crate) fn apply(&mut self, change: &[u8]) -> bool {
        self.changes += 1;
        applies_fully(&mut self.document, change)
    }

    /// Whether it is time for [`Self::trim`].
    pub(crate) fn is_due(&self) -> bool {
        self.changes >= TRIM_AFTER
    }

    /// Forgets removed list elements. If a snapshot is due, calls `store` first, which returns the
    /// bytes that it wrote. So the snapshot still has what a change that is under way may need.
    pub(crate) fn trim(&mut self, store: impl FnOnce(&Document) -> usize) {
        self.until_snapshot = match self.until_snapshot.saturating_sub(self.changes) {
            0 => store(&self.document) / SNAPSHOT_BYTES_PER_CHANGE,
            left => left,
        };
        self.document.trim();
        self.changes = 0;
    }
}

/// Applies a change to a document that may be trimmed. Returns `false` if the change may need
/// something that was forgotten.
pub(crate) fn applies_fully(document: &mut Document, change: &[u8]) -> bool {
    document.apply(change).is_ok_and(|applied| applied.ineffective == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// CRDT-26
    #[test]
    fn an_open_document_is_trimmed_and_must_be_read_again_for_a_late_change() {
        let mut author = Document::new([1; 32]);
        let mut open = Open::new(Document::new([2; 32]), 0);
        let set = |author: &mut Document| author.edit(0, |tx| tx.set("l", vec![1, 2])).unwrap().unwrap();
        assert!(open.apply(&set(&mut author)));
        let mut late = author.fork([3; 32]);
        for _ in 0..2 * TRIM_AFTER {
            assert!(open.apply(&set(&mut author)));
            if open.is_due() {
                open.trim(|_| 0);
            }
        }
        assert_eq!(open.document.to_json(), author.to_json());
        assert!(open.document.save().len() * 2 < author.save().len());

        let first = late.edit(1, |tx| tx.set("k", 1)).unwrap().unwrap();
        let second = late.edit(1, |tx| tx.insert("l", 1, 9)).unwrap().unwrap();
        assert!(open.apply(&second), "it waits for the first one");
        assert!(!open.apply(&first), "the second one needs a forgotten element");
    }

    #[test]
    fn a_large_document_gets_snapshots_less_often() {
        let snapshots = |bytes: usize| {
            let (mut open, mut count) = (Open::new(Document::new([2; 32]), 0), 0);
            for _ in 0..40 {
                open.changes = TRIM_AFTER;
                open.trim(|_| {
                    count += 1;
                    bytes
                });
            }
            count
        };
        assert_eq!(snapshots(100), 40);
        assert_eq!(snapshots(10 * TRIM_AFTER * SNAPSHOT_BYTES_PER_CHANGE), 4);
    }
}
