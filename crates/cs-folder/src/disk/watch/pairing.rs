//! Joins the two events of each rename.

use std::collections::VecDeque;

use super::Seen;
use crate::values::RelPath;

/// The most old names that wait. Only the renames of other processors can come between the events of one.
const LEFT_MAX: usize = 64;

/// The most renames that are kept, since the user of a watcher may never take them.
const RENAMES_MAX: usize = 1 << 14;

#[derive(Debug, Default)]
pub(super) struct Pairing {
    /// The newest comes first.
    left: VecDeque<(RelPath, usize)>,
    /// The old and the new names, the oldest rename first.
    pub(super) renames: Vec<(RelPath, RelPath)>,
}

impl Pairing {
    pub(super) fn add(&mut self, seen: &Seen) {
        match seen {
            Seen::Left(from, number) => {
                self.left.push_front((from.clone(), *number));
                self.left.truncate(LEFT_MAX);
            }
            Seen::Came(to, number) if self.renames.len() < RENAMES_MAX => {
                let at = self.left.iter().position(|(_, other)| other == number);
                self.renames
                    .extend(at.and_then(|at| self.left.remove(at)).map(|(from, _)| (from, to.clone())));
            }
            _ => {}
        }
    }
}
