//! Lets folders that share files take turns: the folder of a space may be inside that of another.
//!
//! Each folder has a [`Turn`]. While it works, it holds its own turn and those of the overlapping
//! folders that were open before it. So two overlapping folders never work at the same time. Turns
//! are fair, since one folder may have work for hours.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// A lock that its users get in the order in which they ask.
#[derive(Debug, Default)]
pub(crate) struct Turn {
    /// The ticket number for the next caller, and that of the caller whose turn it is.
    numbers: Mutex<(u64, u64)>,
    ended: Condvar,
}

/// Ends a turn when it is dropped.
#[derive(Debug)]
pub(crate) struct Held<'a>(&'a Turn);

impl Turn {
    /// Waits for the turn.
    pub(crate) fn take(&self) -> Held<'_> {
        let mut numbers = self.lock();
        let mine = numbers.0;
        numbers.0 += 1;
        while numbers.1 != mine {
            numbers = self.ended.wait(numbers).unwrap_or_else(PoisonError::into_inner);
        }
        Held(self)
    }

    fn lock(&self) -> MutexGuard<'_, (u64, u64)> {
        self.numbers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        let mut numbers = self.0.lock();
        numbers.1 += 1;
        // Waking costs a system call even if nobody waits, and a turn ends after each file.
        if numbers.0 != numbers.1 {
            self.0.ended.notify_all();
        }
    }
}

/// The turns that a folder holds while it works.
#[derive(Debug, Default)]
pub(crate) struct Turns(Vec<Arc<Turn>>);

impl Turns {
    /// Takes turns in a fixed order, the same for all folders. Otherwise two of them could wait for
    /// each other.
    pub(crate) fn in_order<K: Ord>(mut turns: Vec<(K, Arc<Turn>)>) -> Self {
        turns.sort_by(|(a, _), (b, _)| a.cmp(b));
        Self(turns.into_iter().map(|(_, turn)| turn).collect())
    }

    /// Waits until it holds all of these turns.
    pub(crate) fn take(&self) -> Vec<Held<'_>> {
        self.0.iter().map(|turn| turn.take()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_folder_with_endless_work_lets_the_other_have_its_turn() {
        let shared = Arc::new(Turn::default());
        let busy = Turns::in_order(vec![(1, Arc::clone(&shared))]);
        let other = Turns::in_order(vec![(2, Arc::default()), (1, shared)]);
        let held = busy.take();
        let (sender, had) = channel();
        let waiting = std::thread::spawn(move || {
            drop(other.take());
            sender.send(()).expect("the test waits");
        });
        drop(held);
        while had.try_recv().is_err() {
            drop(busy.take());
        }
        waiting.join().expect("it had its turn");
    }
}
