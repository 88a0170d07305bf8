//! Decides which epoch to write with, and when a new one must begin.
//!
//! Members announce an epoch in signed statements, which carry its keys in one box for each reader.
//! A statement is *valid* if the rules of the space accept it.
//!
//! A device writes only with an epoch that no revoked device can read, now or later (CRYPTO-20).
//! Epochs are ordered by number, then by commitment. The device takes the greatest epoch that meets
//! these conditions:
//!
//! - A valid statement announces it.
//! - All its boxes are for devices that may read. This includes the boxes in invalid statements.
//! - The authors of all its valid statements had seen every revocation that the writer knows.
//!
//! The last condition also protects the epoch later. A device that gets the epoch from such a
//! statement knows those revocations, so it does not give the epoch to a revoked device.
//!
//! If there is no such epoch, the device begins a new epoch before it writes. The new epoch's
//! number is the greatest known number plus 1. Concurrent rotations need no agreement: several
//! epochs can have the same number.
//!
//! All decisions depend only on sets: the epoch statements that a device knows, and the devices
//! that may read. Two devices with the same sets decide the same, whatever the order of arrival.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// A device, as statements name it: its node ID.
pub type Device = [u8; 32];

/// A revocation, named by the ID of its statement.
pub type Revocation = [u8; 32];

/// Names an epoch. Concurrent rotations can give one number to several epochs, and the commitment
/// distinguishes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EpochId {
    /// One more than the greatest number that its first author knew.
    pub number: u64,
    /// The result of [`EpochRoot::commitment`](super::EpochRoot::commitment) for its root.
    pub commitment: [u8; 32],
}

/// The next step of a device that wants to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Seal with this epoch.
    Write(EpochId),
    /// No known epoch is safe. Begin a new epoch, and seal its keys to everybody who may read. A
    /// device without the right to rotate waits until another device rotates.
    Rotate {
        /// The number of the epoch to begin.
        number: u64,
    },
}

/// How much of the older data a new member may read. The space's policy decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    /// Everything that the admitting device can read.
    All,
    /// Nothing. A new epoch begins when the member joins.
    FromNow,
}

/// How a new member gets keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Seal these epochs to the new member.
    Seal(Vec<EpochId>),
    /// Begin an epoch of this number, sealed to everybody who may read, including the new member.
    Rotate {
        /// The number of the epoch to begin.
        number: u64,
    },
}

/// A statement that begins an epoch, or seals a known one to more readers.
#[derive(Clone, Copy, Debug)]
pub struct Announcement<'a> {
    /// The epoch that begins, or that gets more readers.
    pub id: EpochId,
    /// All devices for which the statement has keys of the epoch, for the whole space or for one
    /// path.
    pub readers: &'a BTreeSet<Device>,
    /// The revocations that the author had seen: those among the statements that this one builds
    /// on.
    pub revoked: &'a BTreeSet<Revocation>,
    /// The author's clock, in Unix milliseconds.
    pub unix_ms: u64,
    /// Whether the rules of the space accept the statement. The boxes of a refused statement also
    /// count, since their recipients can read them.
    pub stands: bool,
}

/// The epochs of a space, as a device knows them from their statements. It contains no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epochs {
    known: BTreeMap<EpochId, Known>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Known {
    /// The devices with a box of the epoch.
    readers: BTreeSet<Device>,
    /// The revocations that every author of a valid statement about the epoch had seen. So every
    /// device that got the epoch from such a statement knows them. `None` if no valid statement
    /// announces it.
    revoked: Option<BTreeSet<Revocation>>,
    /// The earliest time that a valid statement claims.
    began_ms: Option<u64>,
}

impl Epochs {
    /// Adds a statement. Order and repetition do not matter. If a statement becomes invalid, build
    /// a new value from the whole set.
    pub fn announce(&mut self, statement: &Announcement<'_>) {
        let known = self.known.entry(statement.id).or_default();
        known.readers.extend(statement.readers);
        if !statement.stands {
            return;
        }
        known.began_ms = Some(known.began_ms.map_or(statement.unix_ms, |began| began.min(statement.unix_ms)));
        match &mut known.revoked {
            Some(revoked) => revoked.retain(|revocation| statement.revoked.contains(revocation)),
            None => known.revoked = Some(statement.revoked.clone()),
        }
    }

    /// Decides what to do before writing (CRYPTO-20). `readers` are the devices that may read now,
    /// and `revoked` all revocations, both as the writer knows them.
    #[must_use]
    pub fn next(&self, readers: &BTreeSet<Device>, revoked: &BTreeSet<Revocation>) -> Next {
        let is_safe = |known: &Known| {
            known.readers.is_subset(readers)
                && known.revoked.as_ref().is_some_and(|knew| revoked.is_subset(knew))
        };
        let newest = self.known.iter().rev().find(|(_, known)| is_safe(known));
        newest.map_or_else(|| Next::Rotate { number: self.next_number() }, |(id, _)| Next::Write(*id))
    }

    /// Whether a statement has a box of the epoch for this device.
    #[must_use]
    pub fn serves(&self, id: &EpochId, device: &Device) -> bool {
        self.known.get(id).is_some_and(|known| known.readers.contains(device))
    }

    /// The devices of `readers` that have no box of the epoch. Seal the epoch to them, or begin a
    /// new epoch if new members get no history.
    pub fn unserved<'a>(
        &self,
        id: &EpochId,
        readers: &'a BTreeSet<Device>,
    ) -> impl Iterator<Item = &'a Device> {
        let served = self.known.get(id).map(|known| known.readers.clone()).unwrap_or_default();
        readers.iter().filter(move |device| !served.contains(*device))
    }

    /// Decides how a new member gets keys (CRYPTO-21).
    #[must_use]
    pub fn admit(&self, history: History) -> Admission {
        match history {
            History::All => Admission::Seal(
                self.known.iter().filter(|(_, known)| known.revoked.is_some()).map(|(id, _)| *id).collect(),
            ),
            History::FromNow => Admission::Rotate { number: self.next_number() },
        }
    }

    /// Returns when an epoch began, in Unix milliseconds. `None` if no valid statement announces it.
    #[must_use]
    pub fn began_ms(&self, id: &EpochId) -> Option<u64> {
        self.known.get(id)?.began_ms
    }

    /// Returns the time, in Unix milliseconds, at which `me` should replace this epoch because of
    /// its age. `None` if the epoch is unknown or `me` is not in `rotators`.
    ///
    /// This is `period_ms` after the epoch began. The beginning is the earliest time that a valid
    /// statement claims. The `rotators` take turns, `stagger_ms` apart, so that they do not all
    /// rotate at once. Their order changes from epoch to epoch. An epoch that claims to begin more
    /// than a period after `now_ms` is due at once.
    #[must_use]
    pub fn due_at_ms(
        &self,
        id: &EpochId,
        now_ms: u64,
        period_ms: u64,
        stagger_ms: u64,
        me: &Device,
        rotators: &BTreeSet<Device>,
    ) -> Option<u64> {
        let began = self.began_ms(id)?;
        if !rotators.contains(me) {
            return None;
        }
        if began > now_ms.saturating_add(period_ms) {
            return Some(now_ms);
        }
        let draw = |device: &Device| *blake3::keyed_hash(&id.commitment, device).as_bytes();
        let before = rotators.iter().filter(|device| draw(device) < draw(me)).count() as u64;
        Some(began.saturating_add(period_ms).saturating_add(stagger_ms.saturating_mul(before)))
    }

    /// The first epoch for each distinct set of known revocations, oldest first. Derive secrets
    /// that outlast an epoch from these epochs. Such secrets then change after a revocation, but
    /// not when an epoch is replaced because of its age.
    #[must_use]
    pub fn generations(&self) -> Vec<EpochId> {
        let mut first: BTreeMap<&BTreeSet<Revocation>, EpochId> = BTreeMap::new();
        for (id, known) in &self.known {
            if let Some(revoked) = &known.revoked {
                first.entry(revoked).or_insert(*id);
            }
        }
        let ids: BTreeSet<EpochId> = first.into_values().collect();
        ids.into_iter().collect()
    }

    /// The number of an epoch that begins now: one above the greatest known (CRYPTO-20).
    #[must_use]
    pub fn next_number(&self) -> u64 {
        self.known.last_key_value().map_or(0, |(id, _)| id.number.saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: Device = [1; 32];
    const BOB: Device = [2; 32];
    const CAROL: Device = [3; 32];

    fn id(number: u64, commitment: u8) -> EpochId {
        EpochId { number, commitment: [commitment; 32] }
    }

    fn set(devices: &[Device]) -> BTreeSet<Device> {
        devices.iter().copied().collect()
    }

    fn announce(epochs: &mut Epochs, id: EpochId, readers: &[Device], revoked: &[u8], stands: bool) {
        let (readers, revoked) = (&set(readers), &revocations(revoked));
        epochs.announce(&Announcement { id, readers, revoked, unix_ms: 1000, stands });
    }

    fn revocations(numbers: &[u8]) -> BTreeSet<Revocation> {
        numbers.iter().map(|number| [*number; 32]).collect()
    }

    fn next(epochs: &Epochs, readers: &[Device], revoked: &[u8]) -> Next {
        epochs.next(&set(readers), &revocations(revoked))
    }

    // CRYPTO-20
    #[test]
    fn operations_use_the_newest_epoch_that_no_revoked_device_has() {
        let mut epochs = Epochs::default();
        assert_eq!(next(&epochs, &[ALICE], &[]), Next::Rotate { number: 0 });
        announce(&mut epochs, id(0, 9), &[ALICE, BOB], &[], true);
        announce(&mut epochs, id(1, 9), &[ALICE, BOB, CAROL], &[], true);
        assert_eq!(next(&epochs, &[ALICE, BOB, CAROL], &[]), Next::Write(id(1, 9)));
        assert_eq!(next(&epochs, &[ALICE, BOB], &[]), Next::Write(id(0, 9)), "carol may no longer read");
        assert_eq!(next(&epochs, &[ALICE, CAROL], &[]), Next::Rotate { number: 2 });
    }

    // CRYPTO-20
    #[test]
    fn a_revocation_begins_a_generation_and_an_old_epoch_does_not() {
        let mut epochs = Epochs::default();
        assert_eq!(epochs.generations(), []);
        announce(&mut epochs, id(0, 9), &[ALICE, BOB], &[], true);
        announce(&mut epochs, id(1, 9), &[ALICE, BOB], &[], true);
        assert_eq!(epochs.generations(), [id(0, 9)]);
        announce(&mut epochs, id(2, 9), &[ALICE], &[7], true);
        announce(&mut epochs, id(3, 9), &[ALICE], &[7], true);
        announce(&mut epochs, id(4, 9), &[ALICE], &[7, 8], false);
        assert_eq!(epochs.generations(), [id(0, 9), id(2, 9)], "an invalid statement begins no generation");
    }

    /// Alice revokes Bob and rotates, while Dave revokes Carol and rotates. A revoked device can
    /// read each of the two epochs. Once both revocations are known, nobody may write with either.
    // CRYPTO-20
    #[test]
    fn concurrent_epochs_that_each_missed_a_revocation_are_both_replaced() {
        let mut epochs = Epochs::default();
        announce(&mut epochs, id(5, 1), &[ALICE, CAROL], &[1], true);
        announce(&mut epochs, id(5, 2), &[ALICE, BOB], &[2], true);
        assert_eq!(next(&epochs, &[ALICE], &[1, 2]), Next::Rotate { number: 6 });
        announce(&mut epochs, id(6, 1), &[ALICE], &[1, 2], true);
        announce(&mut epochs, id(6, 7), &[ALICE], &[1, 2], true);
        assert_eq!(
            next(&epochs, &[ALICE], &[1, 2]),
            Next::Write(id(6, 7)),
            "all devices choose the same of two safe epochs"
        );
    }

    /// Bob has no box of the epoch. But a device that does not know of his revocation could still
    /// give him the epoch.
    // CRYPTO-20
    #[test]
    fn an_epoch_from_before_a_revocation_is_not_used_after_it() {
        let mut epochs = Epochs::default();
        announce(&mut epochs, id(1, 1), &[ALICE], &[], true);
        assert_eq!(next(&epochs, &[ALICE], &[7]), Next::Rotate { number: 2 });
        announce(&mut epochs, id(1, 1), &[ALICE, CAROL], &[7], true);
        assert_eq!(
            next(&epochs, &[ALICE, CAROL], &[7]),
            Next::Rotate { number: 2 },
            "a later statement does not make the epoch safe"
        );
    }

    // CRYPTO-20
    #[test]
    fn boxes_of_an_invalid_statement_make_the_epoch_unusable() {
        let mut epochs = Epochs::default();
        announce(&mut epochs, id(1, 1), &[ALICE], &[], true);
        announce(&mut epochs, id(2, 1), &[ALICE], &[], false);
        assert_eq!(next(&epochs, &[ALICE], &[]), Next::Write(id(1, 1)), "an epoch needs a valid statement");
        announce(&mut epochs, id(1, 1), &[BOB], &[], false);
        assert_eq!(next(&epochs, &[ALICE], &[]), Next::Rotate { number: 3 });
    }

    // CRYPTO-20
    #[test]
    fn the_highest_epoch_number_does_not_end_rotation() {
        let mut epochs = Epochs::default();
        announce(&mut epochs, id(u64::MAX, 1), &[ALICE, BOB], &[], true);
        assert_eq!(next(&epochs, &[ALICE], &[1]), Next::Rotate { number: u64::MAX });
        announce(&mut epochs, id(u64::MAX, 0), &[ALICE], &[1], true);
        assert_eq!(next(&epochs, &[ALICE], &[1]), Next::Write(id(u64::MAX, 0)));
    }

    // CRYPTO-21
    #[test]
    fn a_new_member_gets_all_valid_epochs_or_a_new_one() {
        let mut epochs = Epochs::default();
        announce(&mut epochs, id(0, 1), &[ALICE], &[], true);
        announce(&mut epochs, id(1, 1), &[ALICE], &[], true);
        announce(&mut epochs, id(2, 1), &[ALICE], &[], false);
        assert_eq!(epochs.admit(History::All), Admission::Seal([id(0, 1), id(1, 1)].to_vec()));
        assert_eq!(epochs.admit(History::FromNow), Admission::Rotate { number: 3 });
        let readers = set(&[ALICE, BOB]);
        assert_eq!(epochs.unserved(&id(1, 1), &readers).collect::<Vec<_>>(), [&BOB]);
    }

    // CRYPTO-21
    #[test]
    fn devices_take_turns_to_rotate_after_a_period() {
        let mut epochs = Epochs::default();
        announce(&mut epochs, id(0, 1), &[ALICE], &[], true);
        let rotators = set(&[ALICE, BOB, CAROL]);
        let due = |epochs: &Epochs, me| epochs.due_at_ms(&id(0, 1), 5000, 10_000, 60, me, &rotators);
        let mut times: Vec<_> = rotators.iter().filter_map(|me| due(&epochs, me)).collect();
        times.sort_unstable();
        assert_eq!(times, [11_000, 11_060, 11_120]);
        assert_eq!(due(&epochs, &[9; 32]), None);
        assert_eq!(epochs.due_at_ms(&id(1, 1), 5000, 10_000, 60, &ALICE, &rotators), None);
        let (mut lying, nobody) = (Epochs::default(), BTreeSet::new());
        let far = Announcement {
            id: id(0, 1),
            readers: &nobody,
            revoked: &nobody,
            unix_ms: u64::MAX,
            stands: true,
        };
        lying.announce(&far);
        assert_eq!(due(&lying, &ALICE), Some(5000), "a beginning far in the future delays nothing");
    }
}
