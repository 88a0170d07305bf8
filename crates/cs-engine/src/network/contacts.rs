//! Stores the addresses of peers for the next start, and makes the configuration that a bootstrap
//! node publishes.

use std::net::SocketAddr;

use cs_dht::{Contact, NetworkConfig};
use cs_identity::{NodeId, Signed};
use cs_transport::mapping::is_global;
use minicbor::bytes::ByteArray;

use crate::base::context::Context;

const PEER: &[u8] = b"peer/";
const CONTACTS: &[u8] = b"dht/contacts";

/// How long a network configuration that is signed here is valid.
const CONFIG_LIFETIME_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// The most bootstrap nodes in a configuration, and the most hubs. More would not fit into a record
/// of the DHT.
const NETWORK_PEERS: usize = 6;

/// Returns the network configuration of a bootstrap node. It names the node itself, its bootstrap
/// nodes and its hubs.
pub(crate) fn network_config(
    cx: &Context,
    listen: &[SocketAddr],
    bootstrap: &[Contact],
    hubs: &[Contact],
) -> Signed<NetworkConfig> {
    let me = Contact { id: cx.me, addrs: listen.to_vec() };
    let some_addrs = |contact: &Contact| Contact { id: contact.id, addrs: best(&contact.addrs) };
    let known = std::iter::once(&me).chain(bootstrap).take(NETWORK_PEERS);
    let further = hubs.iter().filter(|hub| bootstrap.iter().all(|contact| contact.id != hub.id));
    let config = NetworkConfig {
        authority: cx.me,
        seq: cx.unix_ms(),
        expires_unix_ms: cx.unix_ms() + CONFIG_LIFETIME_MS,
        versions: (cs_dht::wire::VERSION, cs_dht::wire::VERSION),
        bootstrap: known.map(some_addrs).collect(),
        hubs: further.take(NETWORK_PEERS).map(some_addrs).collect(),
        republish_s: 0,
        replicate_s: 0,
        extensions: Default::default(),
    };
    cx.key.sign(config)
}

pub(crate) fn keep_addrs(cx: &mut Context, peer: &NodeId, addrs: &[SocketAddr]) {
    let bytes = minicbor::to_vec(addrs).expect("writing to a vector cannot fail");
    cx.store.put_local(&[PEER, peer.as_bytes()].concat(), &bytes);
}

pub(crate) fn stored_addrs(cx: &Context) -> impl Iterator<Item = (NodeId, Vec<SocketAddr>)> {
    cx.store.local_prefix(PEER).into_iter().filter_map(|(key, bytes)| {
        let id: [u8; 32] = key.get(PEER.len()..)?.try_into().ok()?;
        Some((NodeId::from_bytes(&id).ok()?, minicbor::decode(&bytes).ok()?))
    })
}

/// Stores the good peers of the DHT's routing table, so that the next start needs no bootstrap
/// node.
pub(crate) fn save(cx: &mut Context, contacts: Vec<Contact>) {
    let contacts: Vec<(ByteArray<32>, Vec<SocketAddr>)> =
        contacts.into_iter().map(|contact| ((*contact.id.as_bytes()).into(), contact.addrs)).collect();
    if !contacts.is_empty() {
        cx.store.jot_local(CONTACTS, &minicbor::to_vec(&contacts).expect("writing to a vector cannot fail"));
    }
}

pub(crate) fn load(cx: &Context) -> Vec<Contact> {
    let Some(bytes) = cx.store.local(CONTACTS) else { return Vec::new() };
    let contacts: Vec<(ByteArray<32>, Vec<SocketAddr>)> = minicbor::decode(&bytes).unwrap_or_default();
    let contact = |(id, addrs): (ByteArray<32>, Vec<SocketAddr>)| {
        Some(Contact { id: NodeId::from_bytes(&id).ok()?, addrs })
    };
    contacts.into_iter().filter_map(contact).collect()
}

/// Returns one contact for each node that an invitation or a recovery key names.
pub(crate) fn named<'a>(nodes: impl IntoIterator<Item = &'a (NodeId, SocketAddr)>) -> Vec<Contact> {
    merged(&Vec::from_iter(nodes.into_iter().map(|&(id, addr)| Contact { id, addrs: vec![addr] })))
}

/// Returns one contact for each node that has an address, with all its addresses.
pub(crate) fn merged<'a>(all: impl IntoIterator<Item = &'a Contact>) -> Vec<Contact> {
    let mut contacts: Vec<Contact> = Vec::new();
    for (id, addr) in all.into_iter().flat_map(|it| it.addrs.iter().map(|addr| (it.id, *addr))) {
        match contacts.iter_mut().find(|it| it.id == id) {
            Some(contact) if contact.addrs.contains(&addr) => {}
            Some(contact) => contact.addrs.push(addr),
            None => contacts.push(Contact { id, addrs: vec![addr] }),
        }
    }
    contacts
}

/// Returns the best address, and a public one of the other family. Public addresses are better.
pub(crate) fn best(addrs: &[SocketAddr]) -> Vec<SocketAddr> {
    let public = || addrs.iter().filter(|addr| is_global(addr.ip()));
    let Some(first) = public().next().or(addrs.first()) else { return Vec::new() };
    [first].into_iter().chain(public().find(|it| it.is_ipv4() != first.is_ipv4())).copied().collect()
}

/// Returns nodes as an invitation lists them. Second addresses are last, since the list may be cut.
pub(crate) fn listed(nodes: &[Contact]) -> Vec<(NodeId, SocketAddr)> {
    let column =
        |at| nodes.iter().filter_map(move |node| Some((node.id, *best(&node.addrs).get::<usize>(at)?)));
    column(0).chain(column(1)).collect()
}
