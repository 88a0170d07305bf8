//! Reaches a peer, and opens a stream to it.
//!
//! A dial tries the addresses of the ticket, and asks other nodes to forward signals for hole
//! punching. If that fails or takes long, the peer's current ticket is looked up in the DHT, and
//! dialled too. Such a *search* belongs to the node, so it continues if its caller gives up.

use core::time::Duration;
use std::sync::Arc;

use cs_transport::net::{Endpoint, SessionId, Via};
use futures::FutureExt;
use futures::future::select_ok;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, sleep_until, timeout};

use crate::driver::Command;
use crate::net::{Shared, lock};
use crate::sessions::{DOUBT, FRESH, Lease};
use crate::stream::Channel;
use crate::ticket::MAX_HOMES;
use crate::wire::{ACCEPTED, Opening};
use crate::{Error, Ticket};

/// Time limit for opening a stream. It allows two dials.
pub(crate) const LIMIT: Duration = Duration::from_secs(20);
/// The pause after a failed attempt: the first one, and the longest.
const PAUSE_FIRST: Duration = Duration::from_millis(20);
const PAUSE_MOST: Duration = Duration::from_secs(2);
/// How long a dial may take before a lookup begins. That costs the network many requests.
const HEAD_START: Duration = Duration::from_secs(1);
/// Time limit of a lookup. It waits for ever if no node of the DHT answers.
const LOOKUP: Duration = Duration::from_secs(5);
/// The first pause before a bootstrap node is dialled again.
const RETURN: Duration = Duration::from_secs(1);

/// The silent session that a search is to replace, if there is one.
type Doubted = Option<SessionId>;

/// Opens a stream, with as many attempts as fit into the time limit.
pub(crate) async fn persist(shared: &Arc<Shared>, to: &Ticket, opening: &Opening) -> Result<Channel, Error> {
    let attempts = async {
        let mut pause = PAUSE_FIRST;
        loop {
            match attempt(shared, to, opening).await {
                Err(Error::Unreachable) if to.id() != shared.endpoint.node_id() => sleep(pause).await,
                result => return result,
            }
            pause = (pause * 2).min(PAUSE_MOST);
        }
    };
    timeout(LIMIT, attempts).await.unwrap_or(Err(Error::Unreachable))
}

/// Tries once to open a stream. The caller must limit the time.
pub(crate) async fn attempt(shared: &Arc<Shared>, to: &Ticket, opening: &Opening) -> Result<Channel, Error> {
    let is_known = lock(&shared.sessions).lease(&to.id()).is_some();
    if !is_known {
        search(shared, to, None).await;
    }
    let lease = lock(&shared.sessions).lease(&to.id()).ok_or(Error::Unreachable)?;
    let open = async {
        let mut stream = shared.endpoint.open_stream(lease.session).await.ok()?;
        stream.write_all(&opening.to_bytes()).await.ok()?;
        let mut opened = Unanswered(Some(stream));
        let answer = opened.0.as_mut()?.read_u8().await.ok()?;
        lock(&shared.sessions).answered(to);
        Some((opened.0.take()?, answer))
    };
    let doubt_at = lock(&shared.sessions).ask(to);
    let doubt = async {
        // A session that was just opened is in no doubt, whatever its address.
        if is_known { sleep_until(doubt_at) } else { sleep(DOUBT) }.await;
        loop {
            // A new session ends the stream, and the next attempt uses it.
            search(shared, to, Some(lease.session)).await;
            sleep(DOUBT).await;
        }
    };
    let opened = tokio::select! {
        opened = open => opened,
        never = doubt => never,
    };
    match opened.ok_or(Error::Unreachable)? {
        (stream, ACCEPTED) => Ok(Channel { stream, peer: to.id(), _lease: Some(lease) }),
        _ => Err(Error::Refused),
    }
}

/// Aborts a stream that the peer has not answered, so that no close waits for it.
struct Unanswered(Option<cs_transport::net::Stream>);

impl Drop for Unanswered {
    fn drop(&mut self) {
        if let Some(stream) = self.0.take() {
            stream.abort();
        }
    }
}

/// Keeps a session with a bootstrap node for ever.
pub(crate) async fn stay_connected(shared: &Shared, home: Via) {
    let mut pause = RETURN;
    loop {
        let known = lock(&shared.sessions).lease(&home.node);
        let lease = match known {
            Some(lease) => Ok(lease),
            None => dial(shared, &home, Vec::new(), None).await,
        };
        if let Ok(lease) = lease {
            lease.ended().await;
            pause = RETURN;
        }
        sleep(pause).await;
        pause = (pause * 2).min(LIMIT);
    }
}

/// Waits until the peer is found, or a search has failed.
async fn search(shared: &Arc<Shared>, to: &Ticket, doubted: Doubted) {
    let (mut running, is_new) = share_search(shared, to, doubted);
    // The lookup of an earlier call may have come before the peer's start.
    if !is_new && timeout(FRESH, running.changed()).await.is_err() {
        (running, _) = share_search(shared, to, doubted);
    }
    let _ = running.changed().await;
}

/// Starts a search, unless a fresh one runs. Returns what closes at its end, and whether it is new.
fn share_search(shared: &Arc<Shared>, to: &Ticket, doubted: Doubted) -> (watch::Receiver<()>, bool) {
    let (running, is_new) = lock(&shared.sessions).search(to);
    if is_new {
        let (node, to, mut running) = (shared.clone(), to.clone(), running.clone());
        let chore = async move {
            tokio::select! {
                biased;
                _ = running.changed() => {}
                _ = seek(&node, &to, doubted) => lock(&node.sessions).end_search(to.id(), &running),
            }
        };
        // An error means that the node has closed, which ends the caller too.
        let _ = shared.commands.send(Command::Chore(chore.boxed()));
    }
    (running, is_new)
}

/// Dials by the ticket and by the DHT, and returns the first session.
async fn seek(shared: &Shared, to: &Ticket, doubted: Doubted) -> Result<Lease, Error> {
    let (failed, has_failed) = oneshot::channel::<()>();
    let by_ticket = dial(shared, &to.node, forwarders(shared, to), doubted).inspect(|_| drop(failed));
    let by_dht = async {
        let _ = timeout(HEAD_START, has_failed).await;
        let (sender, found) = oneshot::channel();
        shared.commands.send(Command::Find(to.id(), sender)).map_err(|_| Error::Closed)?;
        let found = timeout(LOOKUP, found).await.ok().and_then(Result::ok).ok_or(Error::Unreachable)?;
        match dial(shared, &found.node, forwarders(shared, &found), doubted).await {
            // A dial that was under way took the addresses, but not the forwarders.
            Err(_) if found.homes != to.homes => {
                dial(shared, &found.node, forwarders(shared, &found), doubted).await
            }
            result => result,
        }
    };
    select_ok([by_ticket.boxed(), by_dht.boxed()]).await.map(|(lease, _)| lease)
}

async fn dial(shared: &Shared, to: &Via, forwarders: Vec<Via>, doubted: Doubted) -> Result<Lease, Error> {
    let start = if doubted.is_some() { Endpoint::redial } else { Endpoint::dial };
    let answer = {
        // The lock keeps the driver from handling the result before anybody waits for it.
        let mut sessions = lock(&shared.sessions);
        sessions.await_dial(to.node, start(&shared.endpoint, to.node, to.addrs.clone(), forwarders))
    };
    // A dial also fails if the peer's own dial has opened a session.
    let lease = answer.await.ok().or_else(|| lock(&shared.sessions).lease(&to.node));
    lease.filter(|lease| Some(lease.session) != doubted).ok_or(Error::Unreachable)
}

/// Returns nodes that may have a session with the peer, best first: its bootstrap nodes, ours, and
/// the peers that this node met first.
fn forwarders(shared: &Shared, to: &Ticket) -> Vec<Via> {
    let oldest = lock(&shared.sessions).oldest(MAX_HOMES).map(|node| Via { node, addrs: Vec::new() });
    let mut all = Vec::<Via>::new();
    for via in to.homes.iter().chain(&shared.homes).cloned().chain(oldest) {
        if all.iter().all(|known| known.node != via.node) {
            all.push(via);
        }
    }
    all
}
