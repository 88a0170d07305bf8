//! Decoders of cs-dht, and the state machine that handles their messages.

mod server;

use std::net::SocketAddr;

use cs_dht::wire::{Answer, Ask, Node, Reply, Request, StoreRefusal, Token};
use cs_dht::{
    Contact, ImmutableValue, Key, MutableValue, NetworkConfig, PeerRecord, ProviderRecord, Record, RecordKind,
};
use cs_identity::Signed;

pub use self::server::{machine, machine_seeds};
use crate::Target;
use crate::identity::{key, node};
use crate::laws::{bytes_of, one_encoding};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("dht_machine", machine, machine_seeds),
    Target::new("dht_record", record, record_seeds),
    Target::new("dht_reply", reply, reply_seeds),
    Target::new("dht_request", request, request_seeds),
];

const EXPIRES_MS: u64 = 1_800_000_000_000;
const TOKEN: Token = Token([9; 8]);

/// Decodes a request.
pub fn request(bytes: &[u8]) -> bool {
    one_encoding(bytes, Request::from_bytes, |request| bytes_of(|out| request.encode(out)))
}

/// Decodes a reply.
pub fn reply(bytes: &[u8]) -> bool {
    one_encoding(bytes, Reply::from_bytes, |reply| bytes_of(|out| reply.encode(out)))
}

/// Decodes a record, and checks its signature.
pub fn record(bytes: &[u8]) -> bool {
    one_encoding(bytes, Record::from_bytes, |record| bytes_of(|out| record.encode(out)))
}

fn addrs() -> Vec<SocketAddr> {
    vec![
        SocketAddr::from(([192, 0, 2, 1], 4433)),
        SocketAddr::from(([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1], 4433)),
    ]
}

fn records() -> Vec<Record> {
    let signer = key(3);
    let expires_unix_ms = EXPIRES_MS;
    let id = signer.node_id();
    let publisher = id;
    let peer =
        PeerRecord { id, addrs: addrs(), roles: 1, seq: 2, expires_unix_ms, extensions: Default::default() };
    let provider = ProviderRecord {
        key: [4; 32],
        publisher,
        seq: 5,
        expires_unix_ms,
        payload: b"here".to_vec(),
        extensions: Default::default(),
    };
    let mutable = MutableValue {
        publisher,
        salt: b"salt".to_vec(),
        seq: 6,
        expires_unix_ms,
        value: b"value".to_vec(),
        extensions: Default::default(),
    };
    vec![
        Record::Peer(Signed::sign(&signer, peer)),
        Record::Provider(Signed::sign(&signer, provider)),
        Record::Mutable(Signed::sign(&signer, mutable)),
        Record::Immutable(immutable()),
    ]
}

fn immutable() -> ImmutableValue {
    ImmutableValue::new(b"value".to_vec()).expect("it is short")
}

fn network_config() -> Signed<NetworkConfig> {
    let signer = key(3);
    let config = NetworkConfig {
        authority: signer.node_id(),
        seq: 7,
        expires_unix_ms: EXPIRES_MS,
        versions: (1, 2),
        bootstrap: vec![Contact { id: node(4), addrs: addrs() }],
        hubs: vec![Contact { id: node(5), addrs: addrs() }],
        republish_s: 1_200,
        replicate_s: 1_800,
        extensions: Default::default(),
    };
    Signed::sign(&signer, config)
}

fn requests() -> Vec<Request> {
    let key = Key::from_bytes([8; 32]);
    let store = |record| Ask::Store { token: TOKEN, expected: None, record };
    let asks = [Ask::Ping, Ask::FindNode { target: key }, Ask::Config { known: 1 }, Ask::Sample, Ask::Leave];
    let mut peers = vec![node(4), node(5)];
    peers.sort();
    let asks = asks
        .into_iter()
        .chain([Ask::Down { peers }])
        .chain([Ask::Get { key, kind: RecordKind::Peer }])
        .chain(records().into_iter().map(store));
    asks.map(|ask| Request::new(false, ask)).collect()
}

fn replies() -> Vec<Reply> {
    let nodes = || {
        let mut nodes: Vec<Node> = (4..8)
            .map(|number| Node { id: node(number), addr: SocketAddr::from(([192, 0, 2, number], 4433)) })
            .collect();
        nodes.sort_by_key(|node| node.id);
        nodes
    };
    let token = TOKEN;
    let records = records().into_iter().take(1).collect();
    [
        Answer::Pong,
        Answer::Nodes { token, nodes: nodes() },
        Answer::Records { token, records, nodes: nodes() },
        Answer::Stored,
        Answer::Config(None),
        Answer::Config(Some(network_config())),
        Answer::Unsupported,
        Answer::NotStored(StoreRefusal::Conflict),
    ]
    .map(Reply::new)
    .to_vec()
}

/// One of each kind.
pub fn request_seeds() -> Vec<Vec<u8>> {
    requests().iter().map(|request| bytes_of(|out| request.encode(out))).collect()
}

/// One of each kind.
pub fn reply_seeds() -> Vec<Vec<u8>> {
    replies().iter().map(|reply| bytes_of(|out| reply.encode(out))).collect()
}

/// One of each kind.
pub fn record_seeds() -> Vec<Vec<u8>> {
    records().iter().map(|record| bytes_of(|out| record.encode(out))).collect()
}
