//! Lets the edits of one document happen one after the other, whichever handle makes them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::OwnedMutexGuard;

/// The space and the path of a document.
type Key = (Option<String>, String);

/// A lock for each document that is being edited.
#[derive(Debug, Default)]
pub(crate) struct Turns(Mutex<BTreeMap<Key, Weak<tokio::sync::Mutex<()>>>>);

impl Turns {
    /// Waits until the earlier edits of a document have ended.
    pub(crate) fn take(&self, document: Key) -> impl Future<Output = OwnedMutexGuard<()>> + use<> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let entry = locks.entry(document).or_default();
        let lock = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&lock);
        lock.lock_owned()
    }
}
