//! Errors, sorted by the side that is to blame.

use crate::wire::DecodeError;
use thiserror::Error;

/// A peer broke the protocol. Only the clock changed. If the input was a reply, its request stays
/// open until the time-out, and the peer then counts as silent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// The bytes are not a message.
    #[error("malformed message: {0}")]
    Malformed(#[from] DecodeError),
    /// The reply is not from the peer that was asked.
    #[error("the reply is not from the peer that was asked")]
    WrongSender,
    /// The reply does not fit the request.
    #[error("the reply does not fit the request")]
    WrongReply,
    /// The reply is longer than the request.
    #[error("the reply is longer than the request")]
    Amplified,
    /// A reply names its sender or its receiver.
    #[error("the reply names its sender or its receiver")]
    NamesItself,
    /// A reply names an address of narrower scope than its sender's own.
    #[error("the reply names an address that its sender cannot know")]
    NarrowAddress,
    /// A record belongs to another key than the requested one.
    #[error("the record belongs to another key than the requested one")]
    WrongKey,
    /// A record's signature is invalid.
    #[error("the record's signature is invalid")]
    BadSignature,
    /// A record has expired.
    #[error("the record has expired")]
    Expired,
    /// A record expires later than the protocol allows.
    #[error("the record expires later than the protocol allows")]
    FromTheFuture,
    /// No known authority signed the network configuration, or it has expired.
    #[error("no known authority signed the network configuration, or it has expired")]
    UntrustedConfig,
}

/// This command cannot be carried out now. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refused {
    /// Too many lookups are under way (`Config::lookups_max`).
    #[error("too many lookups are under way: try again when one has ended")]
    Busy,
    /// The routing table is empty and no bootstrap peer is known.
    #[error("no peer is known: call `bootstrap` first")]
    NoPeers,
    /// The record is too large, or this node may not publish it.
    #[error("the record is too large, or belongs to another node")]
    BadRecord,
    /// The record has expired by this node's clock.
    #[error("the record has expired: sign a new one, or correct the clock")]
    Expired,
    /// The record expires more than 48 hours from now by this node's clock.
    #[error("the record expires in more than 48 hours: sign one that expires sooner, or correct the clock")]
    LivesTooLong,
    /// This node already publishes a newer record with the same key, kind and publisher.
    #[error("this node already publishes a newer record: use a higher sequence number")]
    Stale,
    /// This node publishes too many records (`Config::publications_max`).
    #[error("this node publishes too many records: withdraw one, or raise publications_max")]
    TooMany,
    /// No known authority signed the configuration, or a newer one is known.
    #[error("no known authority signed the network configuration, or a newer one is known")]
    UntrustedConfig,
}

/// A setting has an invalid value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// `alpha` must be 1 to 20.
    #[error("alpha must be 1 to 20")]
    Alpha,
    /// `beta` must be 1 to 20.
    #[error("beta must be 1 to 20")]
    Beta,
    /// `disjoint_paths` must be 1 to 8.
    #[error("disjoint_paths must be 1 to 8")]
    DisjointPaths,
    /// Time-outs must be positive and in order.
    #[error("time-outs must satisfy 0 < rto_min <= rto_max <= answer_limit")]
    Timeouts,
    /// Intervals must be at least one second.
    #[error("intervals must be at least one second")]
    Intervals,
    /// A limit is zero.
    #[error("limits must be at least 1")]
    Limits,
    /// More than `MAX_AUTHORITIES` authorities.
    #[error("there must be at most 8 authorities")]
    Authorities,
}
