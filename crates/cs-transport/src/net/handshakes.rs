//! Limits the handshakes under way, and shares them among sources (TP-2). A *place* is the right to
//! run one handshake. A *source* is an IPv4 address or an IPv6 /56.
//!
//! A new handshake gets one of 1,024 places. If none is free, it may replace the oldest handshake
//! of the source that has most. For that, the new handshake's source must have no place, or at
//! least two fewer. All addresses that are not validated count as one source.
//!
//! QUIC keeps some state of a replaced handshake for three more seconds. Up to 1,024 of them are
//! counted. While there are that many, new handshakes replace no others.
//!
//! These are the bounds of attacks:
//!
//! - Forged first packets: each of the first 64 costs a multiplication, and each further one only a
//!   Retry packet.
//! - Half-open handshakes from N validated addresses, N < 1,024: every other source can still get
//!   1,024 / (N + 1) places.
//! - The same from more addresses: a new source gets a place at once, and keeps it until a thousand
//!   others came. To replace it sooner, the attacker needs 340 accepted first packets a second, or
//!   as many complete handshakes.

use core::cmp::Reverse;
use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::rpc::Source;

/// Handshakes under way at a time.
pub(crate) const HANDSHAKES_MAX: usize = 1024;
/// Handshakes of one validated source (an IPv4 address or an IPv6 /56), so that one address cannot
/// take all places.
const PER_SOURCE: usize = 128;
/// Replaced handshakes of which QUIC still keeps state. This limits memory, and how fast places
/// change.
const DISPLACED_MAX: usize = 1024;

/// How to answer a first packet.
#[derive(Debug)]
pub(crate) enum Admission {
    Accept(Place),
    /// The sender must validate its address first.
    Retry,
    Ignore,
}

/// Counts handshakes from the first packet until QUIC has dropped their state.
#[derive(Debug)]
pub(crate) struct Handshakes {
    unproven_max: usize,
    table: Mutex<Table>,
}

/// The source for which a place is counted. `None` stands for all addresses that are not validated,
/// because they may be forged and must not use up the share of another.
type Holder = Option<Source>;

/// Orders sources. The last one loses a place first. It has the most places, or the oldest place if
/// several sources have equally many.
type Rank = (usize, Reverse<u64>, Holder);

#[derive(Debug, Default)]
struct Table {
    /// In the order in which the places were given.
    places: BTreeMap<Holder, BTreeMap<u64, Arc<Notify>>>,
    ranks: BTreeSet<Rank>,
    next: u64,
    total: usize,
    displaced: usize,
}

impl Handshakes {
    /// `unproven_max`: if this many handshakes are under way, each further one must first validate
    /// its address.
    pub(crate) fn new(unproven_max: usize) -> Self {
        Self { unproven_max: unproven_max.min(HANDSHAKES_MAX), table: Mutex::default() }
    }

    /// Returns a place for a handshake from `from`, or why there is none. O(log n).
    pub(crate) fn admit(self: &Arc<Self>, from: SocketAddr, is_proven: bool) -> Admission {
        let mut table = self.lock();
        if !is_proven && table.total >= self.unproven_max {
            return Admission::Retry;
        }
        let holder = is_proven.then(|| Source::of(from));
        let own = table.places.get(&holder).map_or(0, BTreeMap::len);
        if is_proven && own >= PER_SOURCE || table.total >= HANDSHAKES_MAX && !table.make_room(own) {
            return Admission::Ignore;
        }
        let (number, is_displaced) = table.take(holder);
        drop(table);
        Admission::Accept(Place { handshakes: self.clone(), holder, number, is_displaced })
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    /// Drops the oldest handshake of the source that has most, to make room for a source with `own`
    /// places. `own` must be 0, or at least two less than the largest count. If there are more
    /// sources than places, the newest handshakes stay.
    fn make_room(&mut self, own: usize) -> bool {
        let Some((most, Reverse(oldest), holder)) = self.ranks.last().copied() else { return false };
        if (own > 0 && most <= own + 1) || self.displaced >= DISPLACED_MAX {
            return false;
        }
        let Some(is_displaced) = self.free(holder, oldest) else { return false };
        is_displaced.notify_one();
        self.displaced += 1;
        true
    }

    fn take(&mut self, holder: Holder) -> (u64, Arc<Notify>) {
        self.next += 1;
        let (number, is_displaced) = (self.next, Arc::new(Notify::new()));
        self.rerank(holder, |places| places.insert(number, is_displaced.clone()));
        self.total += 1;
        (number, is_displaced)
    }

    /// Frees a place. Returns `None` if another handshake has replaced this one.
    fn free(&mut self, holder: Holder, number: u64) -> Option<Arc<Notify>> {
        let freed = self.rerank(holder, |places| places.remove(&number))?;
        self.total -= 1;
        Some(freed)
    }

    fn rerank<T>(&mut self, holder: Holder, change: impl FnOnce(&mut BTreeMap<u64, Arc<Notify>>) -> T) -> T {
        let rank = |places: &BTreeMap<u64, _>| {
            places.first_key_value().map(|(oldest, _)| (places.len(), Reverse(*oldest), holder))
        };
        let places = self.places.entry(holder).or_default();
        if let Some(before) = rank(places) {
            self.ranks.remove(&before);
        }
        let changed = change(places);
        match rank(places) {
            Some(after) => _ = self.ranks.insert(after),
            None => _ = self.places.remove(&holder),
        }
        changed
    }
}

/// The place of one handshake. Dropping it frees the place.
#[derive(Debug)]
pub(crate) struct Place {
    handshakes: Arc<Handshakes>,
    holder: Holder,
    number: u64,
    is_displaced: Arc<Notify>,
}

impl Place {
    /// Waits until another handshake replaces this one. The caller then ends the handshake, and
    /// drops this when QUIC has dropped its state.
    pub(crate) async fn displaced(&self) {
        self.is_displaced.notified().await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut table = self.handshakes.lock();
        if table.free(self.holder, self.number).is_none() {
            table.displaced -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    //! TP-2.

    use super::*;

    fn from(address: u32) -> SocketAddr {
        SocketAddr::from((address.to_be_bytes(), 1))
    }

    /// Returns the place that a validated address gets, if there is one.
    fn place(handshakes: &Arc<Handshakes>, address: u32) -> Option<Place> {
        match handshakes.admit(from(address), true) {
            Admission::Accept(place) => Some(place),
            _ => None,
        }
    }

    /// Takes all places that each of these sources gets, one by one in turns.
    fn flood(handshakes: &Arc<Handshakes>, sources: core::ops::Range<u32>, rounds: usize) -> Vec<Place> {
        (0..rounds)
            .flat_map(|_| sources.clone())
            .filter_map(|source| place(handshakes, source << 8))
            .collect()
    }

    fn is_displaced(place: &Place) -> bool {
        futures::FutureExt::now_or_never(place.displaced()).is_some()
    }

    #[test]
    fn tp_2_above_the_limit_addresses_are_validated_and_places_become_free_again() {
        let handshakes = Arc::new(Handshakes::new(2));
        let places = [1, 2].map(|address| handshakes.admit(from(address << 24), false));
        assert!(places.iter().all(|place| matches!(place, Admission::Accept(_))));
        assert!(matches!(handshakes.admit(from(3 << 24), false), Admission::Retry));
        assert!(place(&handshakes, 3 << 24).is_some(), "and its place is free at once");
        drop(places);
        assert!(matches!(handshakes.admit(from(3 << 24), false), Admission::Accept(_)));
        let left = handshakes.lock();
        assert_eq!((left.total, left.places.len(), left.ranks.len(), left.displaced), (0, 0, 0, 0));
    }

    #[test]
    fn tp_2_one_source_never_takes_all_places() {
        let handshakes = Arc::new(Handshakes::new(usize::MAX));
        assert_eq!(flood(&handshakes, 1..2, HANDSHAKES_MAX).len(), PER_SOURCE);
    }

    #[test]
    fn tp_2_a_source_with_few_places_takes_them_from_the_source_with_most() {
        let handshakes = Arc::new(Handshakes::new(64));
        let loud = flood(&handshakes, 1..9, PER_SOURCE);
        assert_eq!(loud.len(), HANDSHAKES_MAX);
        let honest = flood(&handshakes, 9..10, HANDSHAKES_MAX);
        assert_eq!(honest.len(), HANDSHAKES_MAX / 9, "an equal share, and no more");
        assert!(!honest.iter().any(is_displaced));
        let gone: Vec<_> = loud.iter().map(is_displaced).collect();
        assert_eq!(gone.iter().filter(|gone| **gone).count(), honest.len());
        assert!(gone.is_sorted_by_key(|gone| !gone), "the oldest went first");
        assert!(flood(&handshakes, 1..10, 1).is_empty(), "equal shares are left as they are");
        drop((loud, honest));
        let left = handshakes.lock();
        assert_eq!((left.total, left.places.len(), left.ranks.len(), left.displaced), (0, 0, 0, 0));
    }

    #[test]
    fn tp_2_with_more_sources_than_places_the_newest_handshakes_stay() {
        let handshakes = Arc::new(Handshakes::new(64));
        let many = HANDSHAKES_MAX as u32;
        let loud = flood(&handshakes, 1..many + 1, 1);
        assert_eq!(loud.len(), HANDSHAKES_MAX);
        let honest = place(&handshakes, u32::MAX).expect("a source without a place gets one");
        assert!(is_displaced(&loud[0]), "the oldest one is replaced");
        let louder = flood(&handshakes, many + 1..2 * many, 1);
        assert_eq!(louder.len(), HANDSHAKES_MAX - 1);
        assert!(!is_displaced(&honest));
    }

    #[test]
    fn tp_2_the_number_of_replaced_handshakes_is_bounded() {
        let handshakes = Arc::new(Handshakes::new(64));
        let many = HANDSHAKES_MAX as u32;
        let all = flood(&handshakes, 1..4 * many, 1);
        assert_eq!(all.len(), HANDSHAKES_MAX + DISPLACED_MAX);
        drop(all);
        assert_eq!(flood(&handshakes, 1..many, 1).len(), HANDSHAKES_MAX - 1);
    }

    #[test]
    fn tp_2_forged_packets_do_not_use_the_share_of_the_real_source() {
        let handshakes = Arc::new(Handshakes::new(64));
        let forged: Vec<_> = (0..64).map(|_| handshakes.admit(from(9 << 8), false)).collect();
        assert!(forged.iter().all(|forged| matches!(forged, Admission::Accept(_))));
        let _loud = flood(&handshakes, 100..200, 12);
        assert_eq!(handshakes.lock().total, HANDSHAKES_MAX);
        assert!(place(&handshakes, 9 << 8).is_some(), "the owner has no place yet");
        assert!(matches!(handshakes.admit(from(9 << 8), false), Admission::Retry), "also when all is full");
    }
}
