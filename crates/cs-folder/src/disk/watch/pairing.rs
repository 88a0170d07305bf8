//! Joins the two events of each rename.

use std::collections::{BTreeMap, VecDeque};
use std::time::UNIX_EPOCH;

use super::Seen;
use crate::values::{RelPath, is_ignore_file};

/// The most old names that wait. Only the renames of other processors can come between the events of one.
const LEFT_MAX: usize = 64;

/// The most renames that are kept, since the user of a watcher may never take them.
const RENAMES_MAX: usize = 1 << 14;

/// What the system has reported of renames.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Renames {
    /// The old and the new names, the oldest rename first. A new name outside of the folder is not reported, and
    /// neither is one in a directory that has no watch yet.
    pub(crate) names: Vec<(RelPath, Option<RelPath>)>,
    /// Whether none was missed since the last report.
    pub(crate) is_whole: bool,
    /// All events before this time were read, in nanoseconds since 1970.
    pub(crate) as_of_ns: i64,
    /// When a rename last gave or took the name of each ignore file. Editors save like that, and git does not.
    pub(crate) rules_saved_ns: BTreeMap<RelPath, i64>,
}

#[derive(Debug, Default)]
pub(super) struct Pairing {
    /// The newest comes first.
    left: VecDeque<(RelPath, usize)>,
    renames: Renames,
}

impl Pairing {
    pub(super) fn add(&mut self, seen: &Seen) {
        let Renames { names, is_whole, as_of_ns, rules_saved_ns } = &mut self.renames;
        if let Seen::Left(path, _) | Seen::Came(path, _) = seen
            && is_ignore_file(path)
            && names.len() < RENAMES_MAX
        {
            rules_saved_ns.insert(path.clone(), *as_of_ns);
        }
        match seen {
            Seen::Changed(_) => {}
            Seen::Left(from, number) if names.len() < RENAMES_MAX => {
                self.left.push_front((from.clone(), *number));
                self.left.truncate(LEFT_MAX);
                names.push((from.clone(), None));
            }
            Seen::Came(to, number) if names.len() < RENAMES_MAX => {
                let at = self.left.iter().position(|(_, other)| other == number);
                let Some((from, _)) = at.and_then(|at| self.left.remove(at)) else { return };
                names.pop_if(|(last, new)| *last == from && new.is_none());
                names.push((from, Some(to.clone())));
            }
            _ => *is_whole = false,
        }
    }

    /// Call this before events are read.
    pub(super) fn begin_reading(&mut self) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        self.renames.as_of_ns = i64::try_from(now.as_nanos()).unwrap_or(i64::MAX);
    }

    /// The first report is not whole, since nothing was watched before.
    pub(super) fn take(&mut self) -> Renames {
        let next = Renames { is_whole: true, as_of_ns: self.renames.as_of_ns, ..Renames::default() };
        std::mem::replace(&mut self.renames, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_says_what_has_left_and_whether_events_were_missed() {
        let [a, b, c] = ["a", "b", "c"].map(|name| RelPath::new(name).expect("a path"));
        let mut pairing = Pairing::default();
        assert!(!pairing.take().is_whole);
        for seen in [Seen::Left(a.clone(), 1), Seen::Came(b.clone(), 1), Seen::Left(c.clone(), 2)] {
            pairing.add(&seen);
        }
        assert_eq!(
            pairing.take(),
            Renames { names: vec![(a, Some(b)), (c, None)], is_whole: true, ..Renames::default() }
        );
        pairing.add(&Seen::Lost);
        assert_eq!([pairing.take().is_whole, pairing.take().is_whole], [false, true]);
    }
}
