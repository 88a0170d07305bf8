//! The state machine, which runs the lookups and remembers the nodes that answered.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::VecDeque;

use ed25519_dalek::SigningKey;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha20Rng;
use thiserror::Error;

use super::contact::{Contact, Id};
use super::lookup::{Goal, Lookup};
use super::wire::{Item, Query, Reply, Transaction};
use crate::wire::DecodeError;

/// The most nodes that are remembered. With them, a repeated lookup begins next to its item.
const KNOWN_MAX: usize = 1024;

/// Reads and writes items. The caller provides a UDP socket for each family, and the clock. Each
/// lookup ends within 24 s.
#[derive(Debug)]
pub struct Client {
    cx: Context,
    lookups: Vec<Lookup>,
}

/// What the caller must do, or may want to know. `tag` is that of the command.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send a datagram.
    Send {
        /// Its destination.
        to: SocketAddr,
        /// At most 1,024 bytes.
        bytes: Vec<u8>,
    },
    /// A read has found an item with a valid signature. A newer one may follow.
    Found {
        /// The read.
        tag: u64,
        /// The sequence number of the item.
        seq: i64,
        /// Its value.
        value: Vec<u8>,
    },
    /// A first node has stored an item. The write continues at others.
    Written {
        /// The write.
        tag: u64,
    },
    /// A node has a newer item than the one that is written, and keeps it. The write continues.
    Outdated {
        /// The write.
        tag: u64,
        /// The sequence number of that item, whose signature is valid.
        seq: i64,
    },
    /// No node has stored an item.
    NotWritten {
        /// The write.
        tag: u64,
    },
}

/// Why a datagram was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// It is not a reply.
    #[error("the datagram is not a reply: {0}")]
    Malformed(#[from] DecodeError),
    /// No query waits for it.
    #[error("no query waits for this reply")]
    Unasked,
}

/// What all lookups share.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) now: Duration,
    pub(super) bootstrap: Vec<SocketAddr>,
    /// The node that has answered last is at the end.
    pub(super) known: VecDeque<Contact>,
    pub(super) outbox: VecDeque<Output>,
    pub(super) rng: ChaCha20Rng,
    /// Random, since BEP 42 asks nodes to serve queries with any ID.
    me: Id,
}

impl Client {
    /// `seed`: 32 random bytes, so that others cannot guess the transactions.
    #[must_use]
    pub fn new(seed: [u8; 32]) -> Self {
        let mut rng = ChaCha20Rng::from_seed(seed);
        let (now, me, known, outbox) = (Duration::ZERO, rng.random(), VecDeque::new(), VecDeque::new());
        Self { cx: Context { now, bootstrap: Vec::new(), known, outbox, me, rng }, lookups: Vec::new() }
    }

    /// Sets the nodes that a lookup asks if it knows too few others. Without one of a family, the
    /// DHT of that family is not used.
    pub fn set_bootstrap(&mut self, nodes: Vec<SocketAddr>) {
        self.cx.bootstrap = nodes;
    }

    /// Returns the IDs and addresses of nodes that have answered, the latest first.
    pub fn known(&self) -> impl Iterator<Item = ([u8; 20], SocketAddr)> {
        self.cx.known.iter().rev().map(|contact| (contact.id, contact.addr))
    }

    /// Adds nodes that [`Self::known`] has returned earlier. With them, no bootstrap node is needed.
    pub fn add_known(&mut self, nodes: &[([u8; 20], SocketAddr)]) {
        nodes.iter().rev().for_each(|(id, addr)| self.cx.remember(Contact::new(*id, *addr)));
    }

    /// Looks for the item of a secret key, if its sequence number is above `after`.
    pub fn read(&mut self, now: Duration, tag: u64, secret: &[u8; 32], after: Option<i64>) {
        self.begin(now, tag, Goal::Read { key: SigningKey::from_bytes(secret).verifying_key(), after });
    }

    /// Stores an item on the closest nodes. [`Output::Written`] or [`Output::NotWritten`] follows.
    pub fn write(&mut self, now: Duration, tag: u64, item: Item) {
        self.begin(now, tag, Goal::Write { item, is_reported: false });
    }

    /// Handles a datagram.
    ///
    /// # Errors
    /// [`PeerFault`], which is safe to ignore.
    pub fn handle_input(&mut self, now: Duration, from: SocketAddr, bytes: &[u8]) -> Result<(), PeerFault> {
        let reply = Reply::from_bytes(bytes)?;
        let lookup = self.lookups.iter_mut().find(|lookup| lookup.expects(from, &reply));
        lookup.ok_or(PeerFault::Unasked)?.on_reply(&mut self.cx, from, &reply);
        self.handle_timeout(now);
        Ok(())
    }

    /// Does what is due. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.cx.now = self.cx.now.max(now);
        self.lookups.retain_mut(|lookup| lookup.advance(&mut self.cx));
    }

    /// Returns the oldest output. `None` means that there is nothing to do.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx.outbox.pop_front()
    }

    /// Returns the next deadline. `None` means that no lookup runs.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.lookups.iter().filter_map(|lookup| lookup.timeout(self.cx.now)).min()
    }

    fn begin(&mut self, now: Duration, tag: u64, goal: Goal) {
        self.cx.now = self.cx.now.max(now);
        self.lookups.push(Lookup::new(&self.cx, tag, goal));
        self.handle_timeout(now);
    }
}

impl Context {
    pub(super) fn send(&mut self, to: SocketAddr, query: Query<'_>) -> Transaction {
        let transaction = self.rng.random();
        self.outbox.push_back(Output::Send { to, bytes: query.to_bytes(&self.me, &transaction) });
        transaction
    }

    pub(super) fn remember(&mut self, contact: Contact) {
        self.forget(contact.addr);
        if self.known.len() == KNOWN_MAX {
            self.known.pop_front();
        }
        self.known.push_back(contact);
    }

    pub(super) fn forget(&mut self, addr: SocketAddr) {
        self.known.retain(|known| known.addr != addr);
    }
}
