//! Decides whether the deletions of another device are applied, or held back for a person.
//!
//! For each author, the guard keeps a sum of recent deletions, its *account*. New deletions are
//! judged together with that account, so that a slow `rm -rf` counts like a fast one. Only lost
//! content counts: content with no other copy in the space. [`Amount::is_mass_of`] has the limits.
//!
//! [`Guard`] is plain data. It reads no clock and changes no file.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::NodeId;
use minicbor::{Decode, Encode};

/// An author's deletions are judged when none has arrived for this time. A move arrives as a
/// deletion and a new file, and the file may come second.
pub(crate) const QUIET: Duration = Duration::from_secs(2);

/// If deletions keep coming, they are judged this long after the first one.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);

/// A deletion that was applied stays in its author's account for this long.
pub(crate) const WINDOW: Duration = Duration::from_secs(10 * 60);

/// Deletions that were applied within this time are stored as one sum, which bounds the number of
/// entries in an account.
pub(crate) const STEP: Duration = Duration::from_secs(60);

/// Fewer deletions than this are held back only if they are all files of the space, or have at
/// least `LARGE` bytes.
const FEW: u64 = 8;

/// Deletions of at least this many bytes are judged by their size too.
const LARGE: u64 = 100_000_000;

/// A number of files and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Amount {
    #[n(0)]
    pub(crate) files: u64,
    #[n(1)]
    pub(crate) bytes: u64,
}

impl Amount {
    pub(crate) fn add(&mut self, more: Self) {
        self.files = self.files.saturating_add(more.files);
        self.bytes = self.bytes.saturating_add(more.bytes);
    }

    pub(crate) fn least(self, other: Self) -> Self {
        Self { files: self.files.min(other.files), bytes: self.bytes.min(other.bytes) }
    }

    /// Whether deleting or overwriting this amount looks like a mistake in a space that held `whole`
    /// before. One file never does. Several files do in three cases:
    ///
    /// - They are all files of the space.
    /// - They are at least [`FEW`] files, and more than a quarter of all files.
    /// - They have at least [`LARGE`] bytes, and more than a quarter of all bytes.
    pub(crate) fn is_mass_of(self, whole: Self) -> bool {
        let is_quarter = |part: u64, whole: u64| part.saturating_mul(4) > whole;
        self.files > 1
            && (self.files >= whole.files
                || self.files >= FEW && is_quarter(self.files, whole.files)
                || self.bytes >= LARGE && is_quarter(self.bytes, whole.bytes))
    }
}

/// Deletions of one author that wait for a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    /// When the first and the last of them arrived.
    pub(crate) first: Duration,
    pub(crate) last: Duration,
    /// The content that has no other copy in the space.
    pub(crate) lost: Amount,
    /// Whether they seem to come from a backup that was copied over the author's folder.
    pub(crate) is_from_backup: bool,
}

impl Batch {
    pub(crate) fn of(seen_at: Duration, lost: Amount) -> Self {
        Self { first: seen_at, last: seen_at, lost, is_from_backup: false }
    }

    pub(crate) fn join(&mut self, other: Self) {
        (self.first, self.last) = (self.first.min(other.first), self.last.max(other.last));
        self.lost.add(other.lost);
    }

    /// Returns when these deletions are judged, unless more arrive.
    pub(crate) fn ripe_at(&self, patience: Duration) -> Duration {
        (self.last + QUIET).min(self.first + patience)
    }
}

/// The decision about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// More deletions may follow. Judge it again at this time.
    Wait(Duration),
    /// The deletions are applied.
    Pass,
    /// The deletions wait for a person, and so do later ones of this author.
    Hold,
}

/// The recent deletions of one author.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Account {
    /// The amounts that were applied, each with the time of its first deletion.
    passed: Vec<(Duration, Amount)>,
    is_held: bool,
    /// The hybrid time up to which a person accepted the author's deletions.
    agreed: u64,
}

/// An account as the store has it. After a restart, its time window begins again.
#[derive(Encode, Decode)]
struct Record {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    author: [u8; 32],
    #[n(1)]
    passed: Amount,
    #[n(2)]
    is_held: bool,
    #[n(3)]
    agreed: u64,
}

/// The accounts of all authors in a space.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Guard {
    accounts: BTreeMap<NodeId, Account>,
}

impl Guard {
    /// Judges all waiting deletions of an author, including those that are held back. `present` is
    /// the size of the space without the deleted files.
    pub(crate) fn judge(&mut self, now: Duration, author: NodeId, batch: &Batch, present: Amount) -> Verdict {
        let account = self.accounts.entry(author).or_default();
        account.passed.retain(|(at, _)| *at + STEP + WINDOW > now);
        account.is_held &= batch.lost.files > 0;
        if account.is_held {
            return Verdict::Hold;
        }
        let ripe_at = batch.ripe_at(PATIENCE);
        if now < ripe_at {
            return Verdict::Wait(ripe_at);
        }
        let mut gone = batch.lost;
        account.passed.iter().for_each(|(_, amount)| gone.add(*amount));
        let mut whole = present;
        whole.add(gone);
        account.is_held = batch.lost.files > 0 && (batch.is_from_backup || gone.is_mass_of(whole));
        if account.is_held {
            return Verdict::Hold;
        }
        match account.passed.last_mut().filter(|(at, _)| *at + STEP > now) {
            Some((_, sum)) => sum.add(batch.lost),
            None if batch.lost.files > 0 => account.passed.push((now, batch.lost)),
            None => {}
        }
        Verdict::Pass
    }

    /// Returns the sum of all accounts.
    pub(crate) fn passed(&self, now: Duration) -> Amount {
        let (mut sum, all) = (Amount::default(), self.accounts.values().flat_map(|it| &it.passed));
        all.filter(|(at, _)| *at + STEP + WINDOW > now).for_each(|(_, amount)| sum.add(*amount));
        sum
    }

    /// Whether any author's deletions are held back.
    pub(crate) fn is_holding(&self) -> bool {
        self.accounts.values().any(|account| account.is_held)
    }

    /// Ends the hold for authors without waiting deletions.
    pub(crate) fn release_but(&mut self, waits: impl Fn(&NodeId) -> bool) {
        for (author, account) in &mut self.accounts {
            account.is_held &= waits(author);
        }
    }

    /// Notes that a person accepted all deletions of an author up to a hybrid time. The account
    /// begins again at zero.
    pub(crate) fn agree(&mut self, author: NodeId, clock: u64) {
        self.accounts.insert(author, Account { agreed: clock, ..Account::default() });
    }

    /// Whether a person accepted a deletion.
    pub(crate) fn is_agreed(&self, author: &NodeId, clock: u64) -> bool {
        self.accounts.get(author).is_some_and(|account| clock <= account.agreed)
    }

    /// Encodes the accounts for the store.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let record = |(author, account): (&NodeId, &Account)| {
            let mut passed = Amount::default();
            account.passed.iter().for_each(|(_, amount)| passed.add(*amount));
            let Account { is_held, agreed, .. } = *account;
            Record { author: *author.as_bytes(), passed, is_held, agreed }
        };
        let records: Vec<Record> = self.accounts.iter().map(record).collect();
        minicbor::to_vec(records).expect("writing to a vector cannot fail")
    }

    /// Decodes stored accounts. There are no accounts if the bytes are damaged.
    pub(crate) fn from_bytes(now: Duration, bytes: &[u8]) -> Self {
        let records: Vec<Record> = minicbor::decode(bytes).unwrap_or_default();
        let account = |record: Record| {
            let passed = if record.passed.files > 0 { vec![(now, record.passed)] } else { Vec::new() };
            let account = Account { passed, is_held: record.is_held, agreed: record.agreed };
            Some((NodeId::from_bytes(&record.author).ok()?, account))
        };
        Self { accounts: records.into_iter().filter_map(account).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cs_identity::SecretKey;
    use proptest::prelude::*;

    const KB: u64 = 1_000;

    fn author() -> NodeId {
        SecretKey::from_bytes([7; 32]).node_id()
    }

    /// Deletes the files of a folder one by one, with these pauses before the deletions.
    fn empty(
        guard: &mut Guard,
        files: u64,
        spans: impl IntoIterator<Item = Duration>,
    ) -> Vec<(Duration, u64)> {
        let (mut now, mut left) = (Duration::ZERO, files);
        let mut waiting: Option<Batch> = None;
        let mut passed = Vec::new();
        let judge = |guard: &mut Guard, now, left, waiting: &mut Option<Batch>, passed: &mut Vec<_>| {
            let Some(batch) = waiting else { return None };
            let verdict = guard.judge(now, author(), batch, Amount { files: left, bytes: left * KB });
            if verdict == Verdict::Pass {
                passed.push((now, batch.lost.files));
                *waiting = None;
            }
            match verdict {
                Verdict::Wait(at) => Some(at),
                _ => None,
            }
        };
        for span in spans.into_iter().take(files as usize) {
            let next = now + span;
            while let Some(at) = judge(guard, now, left, &mut waiting, &mut passed).filter(|at| *at <= next) {
                assert!(at > now, "it waits for a time that has come");
                now = at;
            }
            now = next;
            left -= 1;
            let one = Batch::of(now, Amount { files: 1, bytes: KB });
            waiting = Some(waiting.map_or(one, |mut batch| {
                batch.join(one);
                batch
            }));
        }
        while let Some(at) = judge(guard, now, left, &mut waiting, &mut passed) {
            assert!(at > now, "it waits for a time that has come");
            now = at;
        }
        passed
    }

    fn sum(passed: &[(Duration, u64)]) -> u64 {
        passed.iter().map(|(_, files)| files).sum()
    }

    #[test]
    fn a_slow_removal_of_everything_is_held_back_like_a_fast_one() {
        for per_second in [1, 5, 50, 1000] {
            let span = Duration::from_secs(1) / per_second;
            let passed = sum(&empty(&mut Guard::default(), 1_000, std::iter::repeat(span)));
            assert!(passed <= 250, "{passed} of 1,000 files went at {per_second} a second");
        }
    }

    #[test]
    fn a_whole_small_folder_is_a_mass_deletion_and_one_file_is_not() {
        let at_once = || std::iter::repeat(Duration::ZERO);
        assert_eq!(sum(&empty(&mut Guard::default(), 3, at_once())), 0);
        assert_eq!(sum(&empty(&mut Guard::default(), 1, at_once())), 1);
        assert_eq!(sum(&empty(&mut Guard::default(), 1_000, at_once().take(200))), 200);
        assert_eq!(sum(&empty(&mut Guard::default(), 20, at_once().take(7))), 7);
    }

    #[test]
    fn few_files_that_are_most_of_the_bytes_are_held_back() {
        let films = Batch::of(Duration::ZERO, Amount { files: 3, bytes: 9_000_000_000 });
        let notes = Amount { files: 5_000, bytes: 1_000_000 };
        assert_eq!(Guard::default().judge(QUIET, author(), &films, notes), Verdict::Hold);
    }

    #[test]
    fn held_deletions_survive_a_restart_until_the_user_accepts_them() {
        let mut guard = Guard::default();
        let (present, now) = (Amount { files: 70, bytes: 0 }, Duration::from_secs(9));
        let batch = Batch::of(Duration::ZERO, Amount { files: 30, bytes: 0 });
        assert_eq!(guard.judge(now, author(), &batch, present), Verdict::Hold);
        let mut guard = Guard::from_bytes(now, &guard.to_bytes());
        let grown = Amount { files: 10_000, bytes: 0 };
        assert_eq!(guard.judge(now, author(), &batch, grown), Verdict::Hold, "it was not decided");
        guard.agree(author(), 5);
        let guard = Guard::from_bytes(now, &guard.to_bytes());
        assert!(guard.is_agreed(&author(), 5) && !guard.is_agreed(&author(), 6));
        assert!(!guard.is_holding());
        assert_eq!(Guard::from_bytes(now, b"damaged"), Guard::default());
    }

    proptest! {
        #[test]
        fn a_mass_deletion_is_held_back_at_any_pace(
            files in 2..300u64,
            spans in proptest::collection::vec(0..4_000u64, 300),
        ) {
            let mut guard = Guard::default();
            let passed = empty(&mut guard, files, spans.into_iter().map(Duration::from_millis));
            for (at, (end, _)) in passed.iter().enumerate() {
                let before: u64 = passed[..at].iter().filter(|(t, _)| *t + WINDOW <= *end).map(|p| p.1).sum();
                let gone = sum(&passed[..=at]) - before;
                let there = files - before;
                prop_assert!(gone < FEW || gone * 4 <= there, "{gone} of {there} files went");
                prop_assert!(gone == 1 || gone < there, "all {there} files went");
            }
        }
    }
}
