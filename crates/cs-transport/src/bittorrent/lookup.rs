//! One read or write: asks ever closer nodes, until the closest ones have answered.
//!
//! Each family of addresses is a DHT of its own. In each, the lookup seeks two groups: the closest
//! nodes whose ID is bound to their address, and the closest of all. An attacker can fill only the
//! second group. In a small DHT, the first may be empty. BEP 42 allows writes to both.
//!
//! Many nodes that others name are gone. So a node that is slow to answer gives up its place in the
//! groups, and gets it back if it does answer.

use core::net::SocketAddr;
use core::time::Duration;

use ed25519_dalek::VerifyingKey;
use rand::RngExt;

use super::client::{Context, Output};
use super::contact::{Contact, Id};
use super::wire::{Item, Query, Reply, Transaction, target_of};
use crate::mapping::is_global;

/// The size of a group (BEP 5), and the most nodes that are taken from one answer.
const K: usize = 8;

/// The most queries of one family that wait for their answer, and are not slow.
const PARALLEL: usize = 6;

/// The most nodes of one family that are asked. Hostile nodes could name new ones without end.
const ASKED_MAX: usize = 160;

/// A node lies if its ID has this many first bits of the target. Among 10 million honest nodes, that
/// happens for one target in 400.
const TOO_CLOSE: usize = 32;

const SLOW_AFTER: Duration = Duration::from_millis(750);
const SILENT_AFTER: Duration = Duration::from_secs(3);

/// After this time, no further node is asked.
const SEARCH_LIMIT: Duration = Duration::from_secs(15);

/// The purpose of a lookup.
#[derive(Debug)]
pub(super) enum Goal {
    /// `after` is the highest sequence number that the caller has.
    Read {
        key: VerifyingKey,
        after: Option<i64>,
    },
    Write {
        item: Item,
        is_reported: bool,
    },
}

#[derive(Debug)]
pub(super) struct Lookup {
    tag: u64,
    goal: Goal,
    target: Id,
    search_until: Duration,
    /// The closest first.
    nodes: Vec<Node>,
}

#[derive(Debug)]
struct Node {
    contact: Contact,
    state: State,
}

#[derive(Debug)]
enum State {
    Fresh,
    Asked {
        what: Asked,
        transaction: Transaction,
        at: Duration,
    },
    /// The node has given this token, which a write needs.
    Answered(Vec<u8>),
    Written,
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    /// Bootstrap nodes are asked by `find_node`, since not all of them know `get`.
    Nodes,
    Item,
    ToStore,
}

impl Lookup {
    /// Begins with the closest of the nodes that have answered before.
    pub(super) fn new(cx: &Context, tag: u64, goal: Goal) -> Self {
        let target = match &goal {
            Goal::Read { key, .. } | Goal::Write { item: Item { key, .. }, .. } => target_of(key),
        };
        let mut lookup = Self { tag, goal, target, search_until: cx.now + SEARCH_LIMIT, nodes: Vec::new() };
        let mut known = Vec::from(cx.known.clone());
        known.sort_by_cached_key(|contact| contact.distance(&target));
        for kind in [(true, true), (true, false), (false, true), (false, false)] {
            let closest = known.iter().filter(|contact| (contact.addr.is_ipv4(), contact.is_bound) == kind);
            closest.take(K).for_each(|contact| lookup.add(*contact, State::Fresh));
        }
        lookup
    }

    /// Returns whether a query of this lookup waits for this reply.
    pub(super) fn expects(&self, from: SocketAddr, reply: &Reply<'_>) -> bool {
        let is_asked = |state: &State| matches!(state, State::Asked { transaction, .. } if *transaction == reply.transaction);
        self.nodes.iter().any(|node| node.contact.addr == from && is_asked(&node.state))
    }

    /// Takes a reply that [`Self::expects`].
    pub(super) fn on_reply(&mut self, cx: &mut Context, from: SocketAddr, reply: &Reply<'_>) {
        let Some(at) = self.nodes.iter().position(|node| node.contact.addr == from) else { return };
        let Node { contact, state: State::Asked { what, .. } } = self.nodes.remove(at) else { return };
        let answered = reply.id().map(|id| Contact::new(id, from));
        // Only the ID of a bootstrap node is not known before.
        let is_honest = |it: &Contact| !self.is_too_close(it) && (what == Asked::Nodes || *it == contact);
        let Some(contact) = answered.filter(is_honest) else {
            if answered.is_some() {
                cx.forget(from);
            }
            return self.add(contact, State::Failed);
        };
        let state = match (what, reply.token()) {
            (Asked::Nodes, _) => State::Fresh,
            (Asked::Item, Some(token)) => {
                cx.remember(contact);
                State::Answered(token.to_vec())
            }
            (Asked::Item, None) => State::Failed,
            (Asked::ToStore, _) => State::Written,
        };
        self.add(contact, state);
        // A public node must not make this client send into its own network.
        let is_allowed =
            |named: &Contact| named.addr.port() != 0 && (is_global(named.addr.ip()) || !is_global(from.ip()));
        let named = reply.contacts(from.is_ipv4()).filter(|it| is_allowed(it) && !self.is_too_close(it));
        named.take(K).collect::<Vec<_>>().into_iter().for_each(|it| self.add(it, State::Fresh));
        match &mut self.goal {
            Goal::Read { key, after } => {
                if let Some((seq, value)) = reply.item(key, *after) {
                    *after = Some(seq);
                    cx.outbox.push_back(Output::Found { tag: self.tag, seq, value: value.to_vec() });
                }
            }
            Goal::Write { item, is_reported } => {
                if let Some((seq, _)) = reply.item(&item.key, Some(item.seq)) {
                    cx.outbox.push_back(Output::Outdated { tag: self.tag, seq });
                }
                if what == Asked::ToStore && !core::mem::replace(is_reported, true) {
                    cx.outbox.push_back(Output::Written { tag: self.tag });
                }
            }
        }
    }

    /// Sends what is due. Returns `false` when the lookup has ended.
    pub(super) fn advance(&mut self, cx: &mut Context) -> bool {
        for node in &mut self.nodes {
            if node.asked_at().is_some_and(|at| at + SILENT_AFTER <= cx.now) {
                cx.forget(node.contact.addr);
                node.state = State::Failed;
            }
        }
        for is_ipv4 in [true, false] {
            self.ask_bootstrap_nodes(cx, is_ipv4);
            self.advance_group(cx, is_ipv4, |contact| contact.is_bound);
            self.advance_group(cx, is_ipv4, |_| true);
        }
        let is_running = self.nodes.iter().any(|node| node.asked_at().is_some());
        if !is_running && matches!(self.goal, Goal::Write { is_reported: false, .. }) {
            cx.outbox.push_back(Output::NotWritten { tag: self.tag });
        }
        is_running
    }

    pub(super) fn timeout(&self, now: Duration) -> Option<Duration> {
        let asked = self.nodes.iter().filter_map(Node::asked_at);
        let all = asked.flat_map(|at| [at + SLOW_AFTER, at + SILENT_AFTER]).chain([self.search_until]);
        all.filter(|at| *at > now).min()
    }

    /// Asks the bootstrap nodes of a family, if too few others are left.
    fn ask_bootstrap_nodes(&mut self, cx: &mut Context, is_ipv4: bool) {
        let live = self.family(is_ipv4).filter(|node| node.is_live(cx.now));
        if live.count() >= K || !self.may_search(cx.now, is_ipv4) {
            return;
        }
        for addr in cx.bootstrap.clone() {
            if addr.is_ipv4() == is_ipv4 && !self.has(addr) {
                // A random target gives other nodes each time, in case these are all gone.
                let target = cx.rng.random();
                let state = send(cx, addr, Asked::Nodes, Query::FindNode { target: &target });
                // Its ID is not known yet, so it counts as the farthest node.
                self.add(Contact::new(self.target.map(|byte| !byte), addr), state);
            }
        }
    }

    /// Asks the closest nodes of a group. When all of them have answered, writes to them.
    fn advance_group(&mut self, cx: &mut Context, is_ipv4: bool, is_in_group: fn(&Contact) -> bool) {
        let (now, may_search) = (cx.now, self.may_search(cx.now, is_ipv4));
        let waiting = self.family(is_ipv4).filter(|node| node.asked_at().is_some() && node.is_live(now));
        let free = PARALLEL.saturating_sub(waiting.count());
        let counts = |node: &&mut Node| {
            let is_member = node.contact.addr.is_ipv4() == is_ipv4 && is_in_group(&node.contact);
            is_member && node.is_live(now) && (may_search || !node.is_fresh())
        };
        let mut group: Vec<&mut Node> = self.nodes.iter_mut().filter(counts).take(K).collect();
        let after = match &self.goal {
            Goal::Read { after, .. } => *after,
            // A write needs no old value.
            Goal::Write { item, .. } => Some(item.seq),
        };
        for node in group.iter_mut().filter(|node| node.is_fresh()).take(free) {
            node.state = send(cx, node.contact.addr, Asked::Item, Query::Get { target: &self.target, after });
        }
        let Goal::Write { item, .. } = &self.goal else { return };
        if group.iter().all(|node| node.has_answered()) {
            for node in group {
                if let State::Answered(token) = &node.state {
                    node.state = send(cx, node.contact.addr, Asked::ToStore, Query::Put { item, token });
                }
            }
        }
    }

    fn is_too_close(&self, contact: &Contact) -> bool {
        contact.distance(&self.target)[..TOO_CLOSE / 8] == [0; TOO_CLOSE / 8]
    }

    fn may_search(&self, now: Duration, is_ipv4: bool) -> bool {
        now < self.search_until && self.family(is_ipv4).filter(|node| !node.is_fresh()).count() < ASKED_MAX
    }

    fn family(&self, is_ipv4: bool) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.contact.addr.is_ipv4() == is_ipv4)
    }

    fn has(&self, addr: SocketAddr) -> bool {
        self.nodes.iter().any(|node| node.contact.addr == addr)
    }

    /// Adds a node, unless its address is known.
    fn add(&mut self, contact: Contact, state: State) {
        if !self.has(contact.addr) {
            let distance = contact.distance(&self.target);
            let at = self.nodes.partition_point(|node| node.contact.distance(&self.target) <= distance);
            self.nodes.insert(at, Node { contact, state });
        }
    }
}

impl Node {
    fn asked_at(&self) -> Option<Duration> {
        if let State::Asked { at, .. } = self.state { Some(at) } else { None }
    }

    fn is_fresh(&self) -> bool {
        matches!(self.state, State::Fresh)
    }

    /// Whether the node has answered, or may answer soon.
    fn is_live(&self, now: Duration) -> bool {
        match self.state {
            State::Asked { what: Asked::Nodes | Asked::Item, at, .. } => now < at + SLOW_AFTER,
            State::Failed => false,
            _ => true,
        }
    }

    fn has_answered(&self) -> bool {
        matches!(self.state, State::Answered(_) | State::Written | State::Asked { what: Asked::ToStore, .. })
    }
}

fn send(cx: &mut Context, to: SocketAddr, what: Asked, query: Query<'_>) -> State {
    State::Asked { what, transaction: cx.send(to, query), at: cx.now }
}
