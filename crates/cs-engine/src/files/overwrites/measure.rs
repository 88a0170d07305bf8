//! Finds the times at which one device overwrote many files. The measure is that of deletions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::OpId;

use crate::files::deletions::guard::{Amount, QUIET, STEP, WINDOW};
use crate::files::groups::is_upkeep;

/// A version of a file that replaced other bytes.
#[derive(Clone, Debug)]
pub(super) struct Overwrite {
    pub(super) path: RelPath,
    /// The hybrid clocks at which the old bytes came to the path, and left it.
    pub(super) written: u64,
    pub(super) clock: u64,
    /// The old bytes, as `Content::any_version` names them.
    pub(super) bytes: Option<OpId>,
    pub(super) size: u64,
    /// The new bytes.
    pub(super) new: Option<OpId>,
    /// The size of the space before it, if that is known.
    pub(super) whole: Option<Amount>,
    /// Whether the old bytes are also at another path, so that nothing was lost.
    pub(super) has_copy: bool,
}

impl Overwrite {
    /// Whether a user may want the old bytes back: the path had them at this time, or for a while.
    /// So a file that changes all the time adds few versions.
    pub(super) fn matters_at(&self, clock: u64) -> bool {
        (self.written < clock && clock <= self.clock) || self.written + ticks(STEP) <= self.clock
    }
}

/// Converts a time to units of the hybrid clock.
pub(super) const fn ticks(span: Duration) -> u64 {
    (span.as_millis() as u64) << 16
}

/// Returns the spans of the hybrid clock in which these overwrites were a mass. They must be in the
/// order of their clocks. `usual` is the size of the space for those that do not know it.
pub(super) fn masses<'a>(
    all: impl Iterator<Item = &'a Overwrite>,
    usual: Amount,
) -> Vec<RangeInclusive<u64>> {
    let lost: Vec<&Overwrite> = all.filter(|it| !it.has_copy && !is_upkeep(&it.path)).collect();
    let mut spans: Vec<RangeInclusive<u64>> = Vec::new();
    // For each path in the window, the number of its overwrites and its size.
    let mut window: BTreeMap<&RelPath, (usize, u64)> = BTreeMap::new();
    let (mut start, mut bytes) = (0, 0u64);
    for last in &lost {
        let (count, _) = window.entry(&last.path).or_insert_with(|| {
            bytes += last.size;
            (0, last.size)
        });
        *count += 1;
        while lost[start].clock + ticks(WINDOW) < last.clock {
            let path = &lost[start].path;
            window.entry(path).and_modify(|(count, _)| *count -= 1);
            if let Some(&(0, size)) = window.get(path) {
                window.remove(path);
                bytes -= size;
            }
            start += 1;
        }
        let first = lost[start];
        if (Amount { files: window.len() as u64, bytes }).is_mass_of(first.whole.unwrap_or(usual)) {
            let joined = spans.pop_if(|span| span.contains(&first.clock));
            spans.push(joined.map_or(first.clock, |span| *span.start())..=last.clock);
        }
    }
    spans
}

/// Returns when a mass began. Its span may begin with a few ordinary edits, which an undo should
/// keep. A pause follows those, and is longer than it took to overwrite most of the files.
pub(super) fn beginning<'a>(mass: impl DoubleEndedIterator<Item = &'a Overwrite> + Clone) -> Option<u64> {
    let mut firsts: BTreeMap<&RelPath, u64> = BTreeMap::new();
    mass.clone().for_each(|it| _ = firsts.entry(&it.path).or_insert(it.clock));
    let mut clocks: Vec<u64> = firsts.into_values().collect();
    clocks.sort_unstable();
    let most = *clocks.get(clocks.len() * 3 / 4)?;
    let follows_pause = |at: &usize| clocks[*at] - clocks[at - 1] > ticks(QUIET).max(most - clocks[*at]);
    let Some(after) = (1..=clocks.len() / 4).rfind(follows_pause) else { return clocks.first().copied() };
    // The mass may begin with the files that were edited before it.
    let mut earlier = mass.map(|it| it.clock).rev().skip_while(|clock| *clock > clocks[after]);
    let began = earlier.next()?;
    Some(earlier.fold(began, |began, clock| if began - clock <= ticks(QUIET) { clock } else { began }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = ticks(Duration::from_secs(1));

    /// Returns overwrites, each given by the number of its file and its second.
    fn overwrites(all: impl IntoIterator<Item = (u64, u64)>) -> Vec<Overwrite> {
        let one = |(file, second): (u64, u64)| Overwrite {
            path: RelPath::new(format!("f{file}")).unwrap(),
            written: 0,
            clock: second * SECOND,
            bytes: None,
            new: None,
            size: 1,
            whole: None,
            has_copy: false,
        };
        all.into_iter().map(one).collect()
    }

    fn seconds(all: &[Overwrite], files: u64) -> Vec<(u64, u64)> {
        let spans = masses(all.iter(), Amount { files, bytes: files });
        spans.iter().map(|span| (span.start() / SECOND, span.end() / SECOND)).collect()
    }

    #[test]
    fn only_many_different_files_within_ten_minutes_are_a_mass() {
        let every = |pause: u64| overwrites((0..20).map(|n| (n, n * pause)));
        assert_eq!(seconds(&every(1), 20), [(0, 19)]);
        assert_eq!(seconds(&every(85), 20), [(0, 19 * 85)], "8 files in 10 minutes");
        assert_eq!(seconds(&every(86), 20), []);
        assert_eq!(seconds(&every(1), 80), [], "only a quarter");
        assert_eq!(seconds(&overwrites((0..100).map(|n| (n % 7, n))), 20), [], "7 files, again and again");
        let twice = overwrites((0..6).map(|n| (n % 3, n / 3 * 3600 + n)));
        assert_eq!(seconds(&twice, 3), [(0, 2), (3603, 3605)]);
    }

    #[test]
    fn commits_are_no_mass_but_other_overwrites_in_repositories_are() {
        let in_each = |name: &str| {
            let mut all = overwrites((0..20).map(|n| (n, n)));
            all.iter_mut().for_each(|it| it.path = RelPath::new(format!("{}/{name}", it.path)).unwrap());
            seconds(&all, 20)
        };
        for name in
            [".git/index", ".git/refs/heads/objects", "bare.git/refs/heads/main", "site.git/.git/index"]
        {
            assert_eq!(in_each(name), [], "{name}");
        }
        for name in [".git/objects/ab/cd", ".git/config", ".git/hooks/pre-push", "source", "site.git/source"]
        {
            assert_eq!(in_each(name), [(0, 19)], "{name}");
        }
    }

    #[test]
    fn a_mass_begins_after_ordinary_edits_and_before_its_own_pauses() {
        let begins = |all: Vec<(u64, u64)>| beginning(overwrites(all).iter()).unwrap() / SECOND;
        let burst = |from: u64| (0..20).map(move |n| (n, from + n));
        assert_eq!(
            begins([(0, 0), (30, 100)].into_iter().chain(burst(300)).chain([(31, 800)]).collect()),
            300
        );
        assert_eq!(begins((0..20).map(|n| (n, n * 30)).collect()), 0);
        assert_eq!(begins((0..20).map(|n| (n, if n < 7 { 5 } else { 100 })).collect()), 5);
    }
}
