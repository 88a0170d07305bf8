//! Requests to the DHT for debugging, and the node's own view of the DHT.

use serde::{Deserialize, Serialize};

/// A request to the DHT. Keys are 64 hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "dht", rename_all = "kebab-case")]
pub enum DhtAsk {
    /// Finds the addresses of a device, by its own signed record.
    Find {
        /// The ID of the device, in full.
        node: String,
    },
    /// Finds the nodes that provide something.
    Providers {
        /// The key of the content, in 64 hexadecimal digits.
        key: String,
    },
    /// Gets the value that hashes to a key.
    Get {
        /// The hash of the value, in 64 hexadecimal digits.
        key: String,
    },
    /// Publishes a value under its hash, for as long as this node runs.
    Put {
        /// At most 768 bytes: text, or hexadecimal digits.
        value: String,
        /// Whether `value` consists of hexadecimal digits.
        #[serde(default)]
        hex: bool,
    },
}

/// The result of a request to the DHT, and its cost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhtFound {
    /// The key of the request.
    pub key: String,
    /// The records that were found.
    pub records: Vec<DhtRecord>,
    /// For `put`: the number of nodes that hold the value.
    pub replicas: Option<u64>,
    /// Number of requests sent.
    pub rpcs: u32,
    /// Length of the longest chain of nodes in which each node was named by the one before it.
    pub hops: u8,
    /// Duration in microseconds.
    pub took_us: u64,
}

/// A record of the DHT with a valid signature or hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhtRecord {
    /// The node that signed it. `None` for a value that is named by its hash.
    pub publisher: Option<String>,
    /// Its sequence number. A record with a higher number replaces one with a lower number.
    pub seq: u64,
    /// Unix time in milliseconds at which the record expires, if it does.
    pub expires_unix_ms: Option<u64>,
    /// The addresses of the publisher, if the record has them.
    pub addresses: Vec<String>,
    /// The value, as text or, if it is not UTF-8, in hexadecimal digits.
    pub value: Option<String>,
}

/// This node's part of the DHT.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhtView {
    /// Nodes in the routing table.
    pub table: u64,
    /// Estimated number of nodes in the network; `None` while too little is known.
    pub network: Option<u64>,
    /// `server` if other nodes can send requests to this one, else `client`.
    pub mode: String,
    /// Records that this node holds for others.
    pub records: u64,
    /// Size of these records in bytes.
    pub record_bytes: u64,
    /// Bytes of memory that the DHT uses besides these records.
    pub state_bytes: u64,
    /// Requests sent since the start.
    pub asked: u64,
    /// Requests among them that got no answer.
    pub unanswered: u64,
    /// Requests of other nodes that this one answered.
    pub served: u64,
    /// The last lookups: first those that users asked for, then the node's own. The newest is first
    /// in each group.
    pub lookups: Vec<DhtLookup>,
}

/// The steps and the cost of a lookup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhtLookup {
    /// Whether a user asked for it. The node starts other lookups by itself.
    pub asked: bool,
    /// The key that was looked for.
    pub target: String,
    /// Number of requests sent.
    pub rpcs: u32,
    /// Length of the longest chain of nodes in which each node was named by the one before it.
    pub hops: u8,
    /// Duration in microseconds.
    pub took_us: u64,
    /// The nodes that the lookup asked. A lookup follows several independent paths, and the list
    /// has one path after the other. On each path, the nodes closest to the target are first.
    pub steps: Vec<DhtStep>,
}

/// A node that a lookup asked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhtStep {
    /// The ID of the node, in full.
    pub node: String,
    /// The address that was asked.
    pub address: String,
    /// The node that named it; `None` if it was in the routing table.
    pub named_by: Option<String>,
    /// Leading bits that its position shares with the target. Lookups prefer nodes with more.
    pub shared_bits: u32,
    /// The number of its path in the lookup, from 0. No two paths have a node in common.
    pub path: u64,
    /// Its place in the chain, from 1.
    pub hop: u8,
    /// Whether it was asked twice.
    pub repeated: bool,
    /// `answered`, `unneeded` (the lookup ended first), `overdue` (the lookup went on without it)
    /// or `failed`.
    pub outcome: String,
    /// Time from the request to the answer, in microseconds.
    pub took_us: Option<u64>,
}
