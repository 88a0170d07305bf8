//! One registration: its timers, and the protection of its datagrams (TP-56, TP-57).

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::VecDeque;

use cs_crypto::aead::Key;

use super::{Ends, Output, PeerFault, Role, Terms};
use crate::wire::{Notice, ParkDatagram, SEALED_NOTICE};

/// The first pause before a datagram is repeated. Each further one is twice as long.
const PAUSE_FIRST: Duration = Duration::from_millis(400);
const PAUSE_MAX: Duration = Duration::from_secs(3);

pub(crate) struct Entry {
    pub(crate) terms: Terms,
    id: u64,
    local: Option<IpAddr>,
    /// A proposal has no timers, because its connection has them.
    is_proposal: bool,
    /// The counters of the last datagram in each direction.
    sent: u64,
    received: u64,
    received_at: Duration,
    /// Since when a connection is needed.
    woken_at: Option<Duration>,
    send_at: Option<Duration>,
    pause: Duration,
}

impl Entry {
    pub(crate) fn new(now: Duration, id: u64, terms: Terms) -> Self {
        let is_hub = matches!(terms.role, Role::Hub);
        Self {
            terms,
            id,
            local: None,
            is_proposal: is_hub,
            sent: 0,
            received: 0,
            received_at: now,
            woken_at: None,
            // The first renewal leaves at once, because the close of the connection may be lost.
            send_at: (!is_hub).then_some(now),
            pause: PAUSE_FIRST,
        }
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        (!self.is_proposal).then(|| self.expires_at().min(self.send_at.unwrap_or(Duration::MAX)))
    }

    /// Renewals do not extend the wait for a connection. Otherwise a peer that never connects could
    /// make messages wait forever.
    pub(crate) fn expires_at(&self) -> Duration {
        self.received_at.min(self.woken_at.unwrap_or(Duration::MAX)) + self.terms.lifetime
    }

    /// Whether the last datagram was sent again, because it got no answer.
    pub(crate) fn is_repeating(&self) -> bool {
        self.pause > PAUSE_FIRST * 2
    }

    pub(crate) fn ends(&self) -> Ends {
        Ends { remote: self.terms.addr, local: self.local }
    }

    pub(crate) fn accepted(&mut self, now: Duration, outbox: &mut VecDeque<Output>) {
        if core::mem::take(&mut self.is_proposal) {
            self.received_at = now;
            self.woken_at = self.woken_at.and(Some(now));
            outbox.push_back(Output::Accepted { session: self.terms.session, id: self.id });
        }
    }

    /// `from`: the source of the hub's Wake. The hub may have moved there.
    pub(crate) fn wake(&mut self, now: Duration, from: Option<SocketAddr>, outbox: &mut VecDeque<Output>) {
        if self.woken_at.is_some() {
            return;
        }
        self.woken_at = Some(now);
        if self.is_hub() {
            self.send_at = Some(now);
        } else {
            let Terms { session, addr, .. } = self.terms;
            let addrs = [addr].into_iter().chain(from.filter(|from| *from != addr)).collect();
            outbox.push_back(Output::Dial { session, id: self.id, addrs });
        }
    }

    /// Handles an authentic Alive or Wake.
    pub(crate) fn received(
        &mut self,
        now: Duration,
        ends: Ends,
        notice: Notice,
        outbox: &mut VecDeque<Output>,
    ) {
        self.received_at = self.received_at.max(now);
        if let Role::Client { renew_interval, .. } = self.terms.role {
            if notice == Notice::Wake {
                self.wake(now, Some(ends.remote), outbox);
            } else {
                (self.send_at, self.pause) = (Some(now + renew_interval), PAUSE_FIRST);
            }
            return;
        }
        self.accepted(now, outbox);
        if ends.remote == self.terms.addr {
            self.local = ends.local;
        } else {
            // The client has moved, or an observer sent a copy. A handshake shows which is true.
            self.wake(now, None, outbox);
        }
        let answer = if self.woken_at.is_some() { Notice::Wake } else { Notice::Alive };
        outbox.push_back(self.seal(ends, answer));
    }

    /// Returns the datagram that is due, and plans its repetition.
    pub(crate) fn repeat(&mut self, now: Duration) -> Output {
        self.send_at = Some(now + self.pause);
        self.pause = PAUSE_MAX.min(self.pause * 2);
        self.seal(self.ends(), if self.is_hub() { Notice::Wake } else { Notice::Alive })
    }

    pub(crate) fn seal(&mut self, ends: Ends, notice: Notice) -> Output {
        self.sent += 1;
        let (to_hub, id, counter) = (!self.is_hub(), self.id, self.sent);
        let mut bytes = Vec::with_capacity(SEALED_NOTICE);
        notice.encode(&mut bytes);
        let mut sealed = core::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
        Key::new(&self.terms.key).seal_packet(&nonce(to_hub, counter), &[], &mut sealed);
        Output::Send(ends, ParkDatagram::Sealed { to_hub, id, counter, sealed })
    }

    /// Decrypts a datagram of the peer, and remembers its counter.
    pub(crate) fn open(
        &mut self,
        to_hub: bool,
        counter: u64,
        mut sealed: [u8; SEALED_NOTICE],
    ) -> Result<Notice, PeerFault> {
        // An observer may return this side's own datagram.
        if to_hub != self.is_hub() {
            return Err(PeerFault::Forged);
        }
        let plain = Key::new(&self.terms.key).open_packet(&nonce(to_hub, counter), &[], &mut sealed);
        let notice = plain.ok().and_then(|plain| Notice::from_bytes(plain).ok()).ok_or(PeerFault::Forged)?;
        if counter <= self.received {
            return Err(PeerFault::Replayed);
        }
        self.received = counter;
        Ok(notice)
    }

    fn is_hub(&self) -> bool {
        matches!(self.terms.role, Role::Hub)
    }
}

fn nonce(to_hub: bool, counter: u64) -> [u8; 12] {
    let [_, _, _, _, nonce @ ..] = ((u128::from(to_hub) << 64) | u128::from(counter)).to_be_bytes();
    nonce
}
