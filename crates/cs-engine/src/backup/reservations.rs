//! Lets only one device send a chunk that keepers lack (NODE-46).
//!
//! A device asks keepers what they have, and sends the rest. That takes time, in which other devices
//! would get the same answer. So it first *reserves* the chunks at the connected keeper with the
//! lowest ID. The reservations of one *round* of sending end together, a while after the device has
//! last named the round. That delay covers answers of keepers that are still on their way.
//!
//! Reservations only save work. If they fail, `duplicates` frees what was stored twice.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cs_identity::NodeId;
use cs_keeper::is_keeper;
use cs_proto::wire::{ABILITY_STORING_ONCE, Storing};

use crate::backup::View;
use crate::backup::client::Client;
use crate::base::context::Context;
use crate::replica::replication::Link;

/// How long a round lasts after its last message.
const HOLD: Duration = Duration::from_secs(15);

/// How often a device names its round while it sends.
pub(super) const REPEAT_EVERY: Duration = Duration::from_secs(5);

/// The most chunks that a keeper notes for one member. It forgets the oldest ones, which are stored
/// by then. This is more than a member has on their way, and takes about 5 MB.
const MOST_RESERVED: usize = 1 << 15;

/// The most rounds that a keeper notes for one member.
const MOST_ROUNDS: usize = 128;

pub(super) fn is_able(link: &Link) -> bool {
    link.can(ABILITY_STORING_ONCE)
}

/// Whether a connected keeper takes reservations.
pub(super) fn is_offered(view: &View<'_>) -> bool {
    view.links.values().any(|link| is_keeper(link.rights) && is_able(link))
}

/// The reservations of this device.
#[derive(Default)]
pub(super) struct Reserver {
    /// The number of the present round, and when it is named again.
    round: Option<(u64, Duration)>,
    /// The number of the last question.
    number: u32,
    /// The keeper that owes the answer.
    asked: Option<NodeId>,
}

impl Reserver {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.round.map(|(_, at)| at)
    }

    /// Asks to reserve chunks. Returns `false` if no keeper takes reservations.
    pub(super) fn ask(&mut self, cx: &mut Context, view: &View<'_>, client: &Client, names: Vec<u8>) -> bool {
        self.number = self.number.wrapping_add(1);
        // The time gives a number that this device has not used before a restart.
        self.round.get_or_insert((cx.unix_ms(), cx.now));
        self.asked = self.send(cx, view, client, self.number, names);
        self.asked.is_some()
    }

    /// Keeps the reservations of the round while this device `is_sending`, and else ends the round.
    pub(super) fn keep_up(&mut self, cx: &mut Context, view: &View<'_>, client: &Client, is_sending: bool) {
        if !is_sending {
            self.round = None;
        } else if self.timeout().is_some_and(|at| at <= cx.now) {
            self.send(cx, view, client, self.number, Vec::new());
        }
    }

    fn send(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        client: &Client,
        number: u32,
        names: Vec<u8>,
    ) -> Option<NodeId> {
        let (round, at) = self.round.as_mut()?;
        *at = cx.now + REPEAT_EVERY;
        let keeper = client.roster.trusted(view.links).into_iter().find(|id| is_able(&view.links[id]))?;
        view.send_storing(cx, keeper, Storing::Reserve { number, round: *round, names: names.into() });
        Some(keeper)
    }

    /// Returns whether this keeper owed an answer with this number, or any answer, and ends the wait.
    pub(super) fn take_answer(&mut self, from: NodeId, number: Option<u32>) -> bool {
        let is_last = number.is_none_or(|number| number == self.number);
        self.asked.take_if(|keeper| *keeper == from && is_last).is_some()
    }
}

/// The reservations that a keeper has given.
#[derive(Default)]
pub(super) struct Reservations(BTreeMap<NodeId, Reserved>);

/// The reservations of one member.
#[derive(Default)]
struct Reserved {
    /// When each round ends.
    rounds: BTreeMap<u64, Duration>,
    /// Each chunk with its round, the oldest first.
    order: VecDeque<([u8; 32], u64)>,
    chunks: BTreeSet<([u8; 32], u64)>,
}

impl Reserved {
    /// Returns the rounds that hold a chunk.
    fn rounds_of(&self, name: [u8; 32]) -> impl Iterator<Item = u64> {
        let rounds = self.chunks.range((name, 0)..=(name, u64::MAX)).map(|(_, round)| *round);
        rounds.filter(|round| self.rounds.contains_key(round))
    }
}

impl Reservations {
    /// Reserves chunks for a round of a member, and returns those that are taken: by another member,
    /// or earlier in this round.
    pub(super) fn reserve(
        &mut self,
        now: Duration,
        member: NodeId,
        round: u64,
        names: impl Iterator<Item = [u8; 32]>,
    ) -> Vec<[u8; 32]> {
        self.forget_ended(now);
        let mut own = self.0.remove(&member).unwrap_or_default();
        if own.rounds.len() >= MOST_ROUNDS {
            own.rounds.pop_first();
        }
        own.rounds.insert(round, now + HOLD);
        let mut taken = Vec::new();
        for name in names {
            if self.0.values().any(|other| other.rounds_of(name).next().is_some())
                || !own.chunks.insert((name, round))
            {
                taken.push(name);
                continue;
            }
            own.order.push_back((name, round));
            if own.order.len() > MOST_RESERVED {
                own.order.pop_front().map(|oldest| own.chunks.remove(&oldest));
            }
        }
        self.0.insert(member, own);
        taken
    }

    pub(super) fn forget_ended(&mut self, now: Duration) {
        self.0.retain(|_, reserved| {
            reserved.rounds.retain(|_, until| *until > now);
            !reserved.rounds.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    //! NODE-46.

    use cs_identity::SecretKey;

    use super::*;

    #[test]
    fn a_chunk_is_reserved_until_its_round_is_no_longer_named() {
        let [a, b] = [1, 2].map(|seed| SecretKey::from_bytes([seed; 32]).node_id());
        let mut all = Reservations::default();
        let mut taken = |seconds, member, round, names: &[u8]| -> Vec<u8> {
            let names = names.iter().map(|name| [*name; 32]);
            all.reserve(Duration::from_secs(seconds), member, round, names).iter().map(|it| it[0]).collect()
        };
        assert_eq!(taken(0, a, 1, &[1, 2]), [0; 0]);
        assert_eq!(taken(1, b, 1, &[2, 3]), [2]);
        assert_eq!(taken(10, a, 1, &[1]), [1], "the member is sending it already");
        assert_eq!(taken(20, a, 2, &[1, 3]), [0; 0], "its next round may send it again");
        assert_eq!(taken(24, b, 2, &[1, 2]), [1, 2]);
        assert_eq!(taken(25, b, 2, &[1, 2]), [1]);
    }
}
