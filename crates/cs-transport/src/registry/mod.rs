//! The registrations that stand for parked sessions, at a hub and at its clients (TP-56 to TP-58).
//!
//! The client renews its registration, which keeps its NAT mapping open, and the hub answers. If
//! either side needs a connection again, the client dials. Every operation is O(log n).
//!
//! - The client sends Alive at its keep-alive interval, at most half of the lifetime. Without an
//!   answer, it repeats it after 0.4 s, and after growing pauses of up to 3 s.
//! - A hub with something to send repeats Wake with the same pauses, and answers renewals with
//!   Wake. It also sends Wake after a renewal from a new address.
//!
//! The hub derives the token of a reset from its secret key and the ID. So it needs no stored
//! state.

mod entry;
#[cfg(test)]
mod tests;

use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cs_crypto::kdf::extract;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use self::entry::Entry;
use crate::wire::{Notice, ParkDatagram};

/// Registrations of one endpoint. An attacker with many keys can make it hold at most 64 MB.
const REGISTRATIONS_MAX: usize = 1 << 16;
/// Outputs that may wait before datagrams are dropped.
const OUTPUTS_MAX: usize = 1024;

/// What both sides have agreed on the last connection of a session.
pub(crate) struct Terms {
    /// The caller's number for the session. Outputs repeat it.
    pub(crate) session: u64,
    pub(crate) role: Role,
    pub(crate) key: Zeroizing<[u8; 32]>,
    /// The peer's address, as QUIC validated it. No datagram changes it.
    pub(crate) addr: SocketAddr,
    /// The registration ends after a silence of this length.
    pub(crate) lifetime: Duration,
}

#[derive(Clone, Copy)]
pub(crate) enum Role {
    Hub,
    Client { token: [u8; 16], renew_interval: Duration },
}

/// The two ends of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ends {
    pub(crate) remote: SocketAddr,
    /// This host's address, if it is known. A NAT accepts answers only from that one.
    pub(crate) local: Option<IpAddr>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Send(Ends, ParkDatagram),
    /// The client has accepted the hub's proposal, so the connection is no longer needed.
    Accepted {
        session: u64,
        id: u64,
    },
    /// Dial the hub, until the registration is removed or ends.
    Dial {
        session: u64,
        id: u64,
        addrs: Vec<SocketAddr>,
    },
    /// The registration has ended, and so has its session.
    Ended {
        session: u64,
        why: End,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    ClosedHere(u64),
    ClosedByPeer(u64),
    Reset,
    TimedOut,
}

/// Why a datagram was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerFault {
    /// There is no such registration. See [`Registry::reset`].
    Unknown,
    Forged,
    Replayed,
}

/// All registrations of an endpoint, by their IDs.
pub(crate) struct Registry {
    reset_key: Zeroizing<[u8; 32]>,
    entries: BTreeMap<u64, Entry>,
    deadlines: BTreeSet<(Duration, u64)>,
    outbox: VecDeque<Output>,
}

impl Registry {
    /// `reset_key` must be the same after a restart.
    pub(crate) fn new(reset_key: Zeroizing<[u8; 32]>) -> Self {
        Self { reset_key, entries: BTreeMap::new(), deadlines: BTreeSet::new(), outbox: VecDeque::new() }
    }

    /// Adds a registration. At a hub, it is only a proposal until the client accepts it. Returns
    /// `false` if the ID is in use, or there is no room.
    pub(crate) fn insert(&mut self, now: Duration, id: u64, terms: Terms) -> bool {
        if self.entries.len() >= REGISTRATIONS_MAX || self.contains(id) {
            return false;
        }
        let entry = Entry::new(now, id, terms);
        self.deadlines.extend(entry.deadline().map(|at| (at, id)));
        self.entries.insert(id, entry);
        true
    }

    pub(crate) fn contains(&self, id: u64) -> bool {
        self.entries.contains_key(&id)
    }

    /// Notes that the client has accepted a proposal.
    pub(crate) fn accepted(&mut self, now: Duration, id: u64) {
        self.update(id, |entry, outbox| entry.accepted(now, outbox));
    }

    /// Asks for a connection. The registration ends if none comes within its lifetime.
    pub(crate) fn wake(&mut self, now: Duration, id: u64) {
        self.update(id, |entry, outbox| entry.wake(now, None, outbox));
    }

    /// Removes a registration without an output. Returns its session.
    pub(crate) fn remove(&mut self, id: u64) -> Option<u64> {
        let entry = self.entries.remove(&id)?;
        if let Some(at) = entry.deadline() {
            self.deadlines.remove(&(at, id));
        }
        Some(entry.terms.session)
    }

    /// Ends a registration, and sends `code` to the peer once.
    pub(crate) fn close(&mut self, id: u64, code: u64) {
        self.update(id, |entry, outbox| outbox.push_back(entry.seal(entry.ends(), Notice::Close { code })));
        self.end(id, End::ClosedHere(code));
    }

    /// Ends a registration, and sends nothing.
    pub(crate) fn end(&mut self, id: u64, why: End) {
        if let Some(session) = self.remove(id) {
            self.outbox.push_back(Output::Ended { session, why });
        }
    }

    /// Returns the token by which this hub can reset a registration, also after a restart.
    pub(crate) fn token(&self, id: u64) -> [u8; 16] {
        *extract(&*self.reset_key, &id.to_be_bytes()).first_chunk().expect("a MAC has 32 bytes")
    }

    /// Answers a client whose registration is unknown. The answer is shorter than the datagram, and
    /// is never answered itself.
    pub(crate) fn reset(&mut self, ends: Ends, datagram: ParkDatagram) {
        if let ParkDatagram::Sealed { to_hub: true, id, .. } = datagram
            && !self.contains(id)
        {
            self.outbox.push_back(Output::Send(ends, ParkDatagram::Reset { id, token: self.token(id) }));
        }
    }

    /// Returns whether the caller must drop datagrams. Otherwise a flood could fill the memory with
    /// answers while the socket is slow.
    pub(crate) fn is_behind(&self) -> bool {
        self.outbox.len() >= OUTPUTS_MAX
    }

    /// Returns the addresses of the hubs that answer the renewals of this node.
    pub(crate) fn hubs(&self) -> impl Iterator<Item = SocketAddr> {
        let terms = self.entries.values().filter(|entry| !entry.is_repeating()).map(|entry| &entry.terms);
        terms.filter(|terms| matches!(terms.role, Role::Client { .. })).map(|terms| terms.addr)
    }

    pub(crate) fn handle_input(
        &mut self,
        now: Duration,
        ends: Ends,
        datagram: ParkDatagram,
    ) -> Result<(), PeerFault> {
        let (ParkDatagram::Sealed { id, .. } | ParkDatagram::Reset { id, .. }) = datagram;
        let entry = self.entries.get_mut(&id).ok_or(PeerFault::Unknown)?;
        match datagram {
            ParkDatagram::Reset { token: given, .. } => match entry.terms.role {
                Role::Client { token, .. } if token.ct_eq(&given).into() => self.end(id, End::Reset),
                _ => return Err(PeerFault::Forged),
            },
            ParkDatagram::Sealed { to_hub, counter, sealed, .. } => {
                match entry.open(to_hub, counter, sealed)? {
                    Notice::Close { code } => self.end(id, End::ClosedByPeer(code)),
                    notice => self.update(id, |entry, outbox| entry.received(now, ends, notice, outbox)),
                }
            }
        }
        Ok(())
    }

    pub(crate) fn handle_timeout(&mut self, now: Duration) {
        while let Some(&(_, id)) = self.deadlines.first().filter(|(at, _)| *at <= now) {
            if self.entries.get(&id).is_some_and(|entry| entry.expires_at() <= now) {
                self.end(id, End::TimedOut);
            } else {
                self.update(id, |entry, outbox| outbox.push_back(entry.repeat(now)));
            }
        }
    }

    #[must_use]
    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    #[must_use]
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Changes an entry, and moves its deadline.
    fn update(&mut self, id: u64, change: impl FnOnce(&mut Entry, &mut VecDeque<Output>)) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if let Some(at) = entry.deadline() {
            self.deadlines.remove(&(at, id));
        }
        change(entry, &mut self.outbox);
        self.deadlines.extend(entry.deadline().map(|at| (at, id)));
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("entries", &self.entries.len()).finish_non_exhaustive()
    }
}
