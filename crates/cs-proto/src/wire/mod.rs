//! Messages between two nodes, inside an encrypted session. They are CBOR with numbered fields, so
//! an older node skips fields that it does not know (NODE-1).
//!
//! A message has at most `cs_transport::wire::MAX_MESSAGE` bytes. This also bounds the memory for
//! decoding, since CBOR arrays grow item by item, whatever length they announce.

mod bundle;
mod census;
mod compression;
mod frame;
mod freeing;
mod hubs;
mod introducing;
mod joining;
mod keeping;
mod keys;
mod presence;
mod purging;
mod retiring;
mod shortening;
mod storing;
mod succession;
mod swarm;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;

use cs_identity::{OpId, SpaceId};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

pub use bundle::{ABILITY_BUNDLES, BUNDLE, Bundle};
pub use census::{ABILITY_CENSUS, Census, DeviceState, Inquiry, Places, Roll};
pub use compression::{ABILITY_COMPRESSION, ABILITY_PACKED_CHUNKS, Compressor, padded, plain_frame, unpack};
pub use frame::Frame;
pub use freeing::{Freeing, Promise};
pub use hubs::{HUBS, HubList, NamedHub};
pub use introducing::{
    ABILITY_INTRODUCING, ABILITY_OWN_DEVICES, ABILITY_TEAM, Claim, Introducing, MAX_INTRODUCED, Offered,
    OpenInvitation, Owning, Place,
};
pub use joining::{Purpose, Refusal};
pub use keeping::{FoundChunk, Keeping, MAX_NAMES, MAX_PART, Outcome, RETENTION_DAYS};
pub use keys::{ABILITY_KEYS, Keys};
pub use presence::{ABILITY_PRESENCE, Presence};
pub use purging::{MAX_NOTES, PurgeNote, PurgeSays};
pub use retiring::{HandOver, PurgedSegments};
pub use shortening::{Fate, Listed, MAX_LISTED, SHORTENING};
pub use storing::{ABILITY_BACKUP_REPORTS, ABILITY_REVIEW, BackupReport, Storing};
pub use succession::{ABILITY_HOLD, ABILITY_SUCCESSION, Hold, Succession};
pub use swarm::{ABILITY_SWARM, Swarm};

/// Version of the messages. A node ends its session with a peer whose `Hello` names a lower one.
pub const VERSION: u16 = 1;

/// Most identifiers in one `Want` or `WantChunks`. This bounds the work that a peer can request at
/// once.
pub const MAX_IDS: usize = 512;

/// Most addresses in a `Hello`.
pub const MAX_ADDRS: usize = 16;

/// Longest name of a device in a `Hello`, in bytes.
pub const MAX_NAME: usize = 64;

/// Most space tags in a `Hello`.
pub const MAX_SPACES: usize = 1024;

/// Most bytes of the interest (the list of wanted paths) in an `Open`: about 250 paths of two
/// components.
pub const MAX_INTEREST: usize = 8 << 10;

/// Ability of the sender of a `Hello`: it understands [`Message::Keeping`].
pub const ABILITY_KEEPING: u64 = 1;

/// Ability of the sender of a `Hello`: it understands [`Message::Freeing`].
pub const ABILITY_FREEING: u64 = 2;

/// Ability of the sender of a `Hello`: it understands [`Message::SpareKey`].
pub const ABILITY_SPARE_KEYS: u64 = 4;

/// Ability of the sender of a `Hello`: it understands [`Message::AskLogs`].
pub const ABILITY_LOGS: u64 = 8;

/// Ability of the sender of a `Hello`: it understands [`Message::Health`].
pub const ABILITY_HEALTH: u64 = 64;

/// Ability of the sender of a `Hello`: it understands the interest in [`Message::Open`].
pub const ABILITY_INTEREST: u64 = 128;

/// Ability of the sender of a `Hello`: it understands [`Message::Purging`] and [`Keeping::Purge`].
pub const ABILITY_PURGING: u64 = 32;

/// Ability of the sender of a `Hello`: it syncs a history that was shortened (NODE-44).
pub const ABILITY_SHORTENING: u64 = 256;

/// Ability of the sender of a `Hello`: it understands a [`Message::Recover`] without a space.
pub const ABILITY_RECOVERY: u64 = 512;

/// Ability of the sender of a `Hello`: it understands [`Frame::Storing`].
pub const ABILITY_STORING_ONCE: u64 = 1024;

/// Ability of the sender of a `Hello`: it understands [`Frame::PurgedSegments`].
pub const ABILITY_PURGED_SEGMENTS: u64 = 4096;

/// Ability of the sender of a `Hello`: it understands [`Frame::HandOver`].
pub const ABILITY_HANDOVER: u64 = 8192;

/// Ability of the sender of a `Hello`: it takes the parts of several objects at once (NODE-70).
pub const ABILITY_SEVERAL_OBJECTS: u64 = 16_384;

/// Ability of the sender of a `Hello`: it understands [`Frame::Build`].
pub const ABILITY_BUILD: u64 = 1 << 24;

/// Ability of the sender of a `Hello`: it understands [`Frame::Time`].
pub const ABILITY_TIME: u64 = 1 << 27;

/// Most lines in one `Logs`.
pub const MAX_LINES: usize = 500;

/// The set that is reconciled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Set {
    /// Control statements: grants, revocations (cuts) and epochs.
    #[n(0)]
    Control,
    /// Operations: versions of files, and changes of documents.
    #[n(1)]
    Operations,
}

/// The name that a device gave itself.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceName {
    /// The node ID of the device.
    #[n(0)]
    pub node: Key32,
    /// Its name, at most [`MAX_NAME`] bytes.
    #[n(1)]
    pub name: String,
}

/// A message between two nodes. This type is frozen: new messages are variants of [`Frame`].
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Message {
    /// The first message each way. It is sent again when the list of spaces changes (NODE-2).
    #[n(0)]
    Hello {
        /// The sender's [`VERSION`].
        #[n(0)]
        version: u16,
        /// Addresses on which the sender listens.
        #[n(1)]
        addrs: Vec<SocketAddr>,
        /// A tag of 16 bytes for each of its spaces. Only a node that knows the space recognises
        /// it.
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        tags: Vec<u8>,
        /// Only for members of a common space: the claim that the sender signed at its last start.
        /// Claims reveal whether two machines use one key (NODE-14).
        #[n(3)]
        claim: Option<ByteVec>,
        /// Only for members: the last claim of the receiver that the sender has.
        #[n(4)]
        heard: Option<ByteVec>,
        /// Only for members: the sender's wall clock, in Unix milliseconds (NODE-18).
        #[n(5)]
        unix_ms: Option<u64>,
        /// The abilities of the sender beyond the first version, one bit for each `ABILITY_`
        /// constant. Messages that need an ability go only to nodes that have it.
        #[n(6)]
        abilities: Option<u64>,
        /// Only for members: the sender's name, such as its host name. It has at most [`MAX_NAME`]
        /// bytes.
        #[n(7)]
        name: Option<String>,
        /// Only for members: whether the sender is a hub for them, at its global addresses
        /// (NODE-23).
        #[n(8)]
        serves: Option<bool>,
        /// Whether the sender does not need this session (NODE-39).
        #[n(9)]
        is_spare: Option<bool>,
    },
    /// Opens a space that both sides named, with the statements that prove the sender's rights
    /// (NODE-3).
    #[n(1)]
    Open {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The statements from the genesis of the space to the sender's grant, in causal order.
        #[n(1)]
        credentials: Vec<ByteVec>,
        /// The blinded prefixes whose operations the sender wants (NODE-40). `None` for all.
        #[n(2)]
        interest: Option<ByteVec>,
    },
    /// Summarises what the sender has. Equal fingerprints mean equal sets (NODE-8).
    #[n(13)]
    Summary {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// Fingerprint of its control statements.
        #[n(1)]
        #[cbor(with = "minicbor::bytes")]
        control: [u8; 16],
        /// Fingerprint of its operations.
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        operations: [u8; 16],
        /// Number of files whose content the sender waits for, plus changes that it holds back
        /// since they are dated too far ahead (NODE-18).
        #[n(3)]
        pending: u64,
        /// Whether the sender is still scanning its folder, and may find more changes.
        #[n(4)]
        scanning: bool,
        /// The content in the sender's folder. The first version does not send this.
        #[n(5)]
        holding: Option<Holding>,
        /// The names that other members gave themselves, at most [`MAX_IDS`] (NODE-8). The sender
        /// includes them in its first summary to a device, and again when it has learned another
        /// name. Keepers get none.
        #[n(6)]
        names: Option<Vec<DeviceName>>,
    },
    /// A step of a reconciliation.
    #[n(3)]
    Reconcile {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The set that is compared.
        #[n(1)]
        set: Set,
        /// The number that the initiator gave this reconciliation.
        #[n(2)]
        session: u32,
        /// Whether the sender is the initiator.
        #[n(3)]
        initiator: bool,
        /// The message of the reconciliation (cs-gossip).
        #[n(4)]
        #[cbor(with = "minicbor::bytes")]
        body: Vec<u8>,
    },
    /// Asks for statements or operations by ID, at most [`MAX_IDS`] (NODE-4). Without IDs, it asks
    /// for the next ones that the asker lacks, as the last reconciliation found (NODE-8).
    #[n(4)]
    Want {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The set to which the items belong.
        #[n(1)]
        set: Set,
        /// IDs of 32 bytes each.
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        ids: Vec<u8>,
    },
    /// Answers `Want`, in one or more messages. If none of them has a requested item, the sender
    /// does not have it, or the receiver has no right to it.
    #[n(5)]
    Answer {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The set to which the items belong.
        #[n(1)]
        set: Set,
        /// Statements or operations as bytes.
        #[n(2)]
        items: Vec<ByteVec>,
        /// Whether this is the last message of the answer.
        #[n(3)]
        done: bool,
    },
    /// A broadcast message of the space (cs-gossip).
    #[n(6)]
    Gossip {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The message of cs-gossip.
        #[n(1)]
        #[cbor(with = "minicbor::bytes")]
        body: Vec<u8>,
    },
    /// Asks for chunks of a file version, [`MAX_IDS`] at most (NODE-5).
    #[n(7)]
    WantChunks {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// Pairs of IDs, 64 bytes a pair: the operation that has the chunk in its content, and the
        /// chunk.
        #[n(1)]
        #[cbor(with = "minicbor::bytes")]
        pairs: Vec<u8>,
        /// Whether the sender can ask others for these chunks. Then a receiver with too much to do
        /// may answer that it is busy.
        #[n(2)]
        has_others: Option<bool>,
    },
    /// Answers `WantChunks` for one chunk.
    #[n(8)]
    Chunk {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The chunk's ID.
        #[n(1)]
        id: Key32,
        /// Its bytes; `None` if the sender does not have the chunk, is busy, or may not send it to
        /// this peer.
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        data: Option<Vec<u8>>,
        /// Whether the sender has too much to do. This is set only in the answer to a `WantChunks`
        /// with `has_others`.
        #[n(3)]
        is_busy: Option<bool>,
    },
    /// Redeems a full invitation (NODE-6).
    #[n(9)]
    Redeem {
        /// The ID of the invitation.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        invitation: [u8; 16],
        /// A keyed hash that proves knowledge of its secret in this session.
        #[n(1)]
        #[cbor(with = "minicbor::bytes")]
        proof: [u8; 32],
        /// What the invitation must be for.
        #[n(2)]
        purpose: Option<Purpose>,
    },
    /// Redeems a short code, step 1: the joiner's message of the key exchange (NODE-7).
    #[n(10)]
    Code {
        /// A hash of the first half of the code, by which the devices find each other.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        rendezvous: [u8; 32],
        /// The first message of the key exchange.
        #[n(1)]
        #[cbor(with = "minicbor::bytes")]
        hello: Vec<u8>,
    },
    /// Step 2: the inviter's message.
    #[n(14)]
    CodeAnswer {
        /// The second message of the key exchange.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        answer: Vec<u8>,
    },
    /// Step 3: the joiner proves that it knows the code. A wrong proof makes the code void.
    #[n(15)]
    CodeProof {
        /// The joiner's proof, which is bound to both IDs and to this session.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        proof: Vec<u8>,
        /// What the code must be for.
        #[n(1)]
        purpose: Option<Purpose>,
    },
    /// Accepts the joiner, with the whole control graph and its new grant.
    #[n(11)]
    Welcome {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The inviter's name for the space. Empty for a keeper.
        #[n(1)]
        name: String,
        /// Every control statement, in causal order.
        #[n(2)]
        statements: Vec<ByteVec>,
        /// For a code, the inviter's proof that it knows the code too. Empty for a full invitation.
        #[n(3)]
        #[cbor(with = "minicbor::bytes")]
        proof: Vec<u8>,
        /// Whether another `Welcome` follows with further statements.
        #[n(4)]
        has_more: Option<bool>,
    },
    /// A message to or from a keeper (NODE-20). Only for nodes with [`ABILITY_KEEPING`].
    #[n(16)]
    Keeping {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The message itself.
        #[n(1)]
        what: Keeping,
    },
    /// Redeems a recovery key at a keeper (NODE-22). The answer is a welcome for each space, or a
    /// refusal.
    #[n(17)]
    Recover {
        /// The space to restore. `None` asks a node with [`ABILITY_RECOVERY`] for all of them.
        #[n(0)]
        space: Option<Key32>,
        /// A signature by the key, for this session.
        #[n(1)]
        proof: ByteVec,
    },
    /// A message about freeing content (NODE-26). Only for nodes with [`ABILITY_FREEING`].
    #[n(18)]
    Freeing {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The message itself.
        #[n(1)]
        what: Freeing,
    },
    /// Asks a manager to let the sender write with another key too (NODE-28). Only for nodes with
    /// [`ABILITY_SPARE_KEYS`].
    #[n(19)]
    SpareKey {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The public half of the spare key.
        #[n(1)]
        key: Key32,
    },
    /// Asks a device for its log (NODE-29). Only for nodes with [`ABILITY_LOGS`].
    #[n(20)]
    AskLogs {
        /// The space that gives the sender the right to ask.
        #[n(0)]
        space: Key32,
        /// Only lines since this Unix time in milliseconds, by the receiver's clock.
        #[n(1)]
        since_ms: u64,
        /// 0 for everything, 1 for warnings and errors, 2 for errors.
        #[n(2)]
        severity: u8,
    },
    /// Answers `AskLogs` with the newest matching lines, at most [`MAX_LINES`]. The oldest is
    /// first.
    #[n(21)]
    Logs {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// The lines that the receiver may read.
        #[n(1)]
        lines: Vec<Noted>,
    },
    /// A message for adding up the health indicators of a space's devices along a tree (NODE-33).
    /// Only for nodes with [`ABILITY_HEALTH`].
    #[n(24)]
    Health {
        /// The ID of the space, or of the person for the tree of one person's devices.
        #[n(0)]
        space: Key32,
        /// A `cs_shard::wire::TreeMessage`.
        #[n(1)]
        report: ByteVec,
    },
    /// Orders to purge a path, and their confirmations (NODE-34). Only for nodes with
    /// [`ABILITY_PURGING`].
    #[n(26)]
    Purging {
        /// The ID of the space.
        #[n(0)]
        space: Key32,
        /// Signed [`PurgeNote`]s, at most [`MAX_NOTES`].
        #[n(1)]
        notes: Vec<ByteVec>,
    },
    /// Refuses to redeem an invitation, code or recovery key.
    #[n(12)]
    Refused {
        /// The reason for the refusal.
        #[n(0)]
        why: Refusal,
        /// Whether the invitation is valid and unused, but has another [`Purpose`].
        #[n(1)]
        has_other_purpose: Option<bool>,
    },
}

/// A line of a device's log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Noted {
    /// Unix time in milliseconds, by the clock of that device.
    #[n(0)]
    pub unix_ms: u64,
    /// 0 for information, 1 for a warning, 2 for an error.
    #[n(1)]
    pub severity: u8,
    /// The text of the line.
    #[n(2)]
    pub text: String,
}

/// The content of a space that a device has in its folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Holding {
    /// Number of files whose content it has.
    #[n(0)]
    pub files: u64,
    /// Number of files that it knows of.
    #[n(1)]
    pub known: u64,
    /// Why it does not have the rest. 0 means no trouble, 1 a full disk, 2 a folder that cannot be
    /// used, 3 no folder, 4 an interest in only some paths (NODE-40), and 5 paths whose content it
    /// does not keep (NODE-24). 6 takes the place of 0, 4 and 5 while it holds back deletions.
    /// Later versions may use other values.
    #[n(2)]
    pub trouble: u8,
}

/// The ID of a space, an operation or a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct Key32(#[cbor(with = "minicbor::bytes")] pub [u8; 32]);

impl From<SpaceId> for Key32 {
    fn from(id: SpaceId) -> Self {
        Self(*id.as_bytes())
    }
}

impl From<[u8; 32]> for Key32 {
    fn from(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }
}

impl From<OpId> for Key32 {
    fn from(id: OpId) -> Self {
        Self(*id.as_bytes())
    }
}

/// Why bytes are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// They are not CBOR of a known message.
    #[error("not a message")]
    Malformed,
    /// There are bytes after the message.
    #[error("bytes after the message")]
    Leftover,
    /// A list has more entries than the message may have.
    #[error("too many entries")]
    TooMany,
}

impl Message {
    /// Returns the space of a message that is about an open space.
    pub fn space(&self) -> Option<Key32> {
        match self {
            Self::Open { space, .. }
            | Self::Summary { space, .. }
            | Self::Reconcile { space, .. }
            | Self::Want { space, .. }
            | Self::Answer { space, .. }
            | Self::Gossip { space, .. }
            | Self::WantChunks { space, .. }
            | Self::Chunk { space, .. }
            | Self::Keeping { space, .. }
            | Self::SpareKey { space, .. }
            | Self::Purging { space, .. }
            | Self::Freeing { space, .. } => Some(*space),
            _ => None,
        }
    }

    /// Returns the message as one CBOR item (NODE-1).
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        // Reserves room for the whole message, since a growing vector would copy the chunk again.
        let chunk = match self {
            Self::Chunk { data: Some(data), .. } => data.len(),
            Self::Keeping {
                what: Keeping::Store { data, .. } | Keeping::Part { data: Some(data), .. },
                ..
            } => data.len(),
            _ => 0,
        };
        let mut bytes = Vec::with_capacity(chunk + 256);
        minicbor::encode(self, &mut bytes).expect("writing to a vector cannot fail");
        bytes
    }

    /// Decodes one message.
    ///
    /// # Errors
    /// [`DecodeError`]; nothing of the message is kept.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut decoder = minicbor::Decoder::new(bytes);
        let message: Self = decoder.decode().map_err(|_| DecodeError::Malformed)?;
        if decoder.position() != bytes.len() {
            return Err(DecodeError::Leftover);
        }
        let within = match &message {
            Self::Hello { addrs, tags, name, .. } => {
                name.as_ref().is_none_or(|name| name.len() <= MAX_NAME)
                    && addrs.len() <= MAX_ADDRS
                    && tags.len() <= 16 * MAX_SPACES
                    && tags.len() % 16 == 0
            }
            Self::Open { interest: Some(interest), .. } => interest.len() <= MAX_INTEREST,
            Self::Want { ids, .. } => ids.len() <= 32 * MAX_IDS && ids.len() % 32 == 0,
            Self::Keeping { what, .. } => what.is_within_limits(),
            Self::Purging { notes, .. } => notes.len() <= MAX_NOTES,
            Self::Logs { lines, .. } => lines.len() <= MAX_LINES,
            Self::WantChunks { pairs, .. } => pairs.len() <= 64 * MAX_IDS && pairs.len() % 64 == 0,
            _ => true,
        };
        if within { Ok(message) } else { Err(DecodeError::TooMany) }
    }
}

/// Splits concatenated pairs of identifiers.
pub fn split_pairs(bytes: &[u8]) -> impl Iterator<Item = ([u8; 32], [u8; 32])> + '_ {
    bytes.as_chunks::<64>().0.iter().map(|pair| {
        let (mut a, mut b) = ([0; 32], [0; 32]);
        a.copy_from_slice(&pair[..32]);
        b.copy_from_slice(&pair[32..]);
        (a, b)
    })
}

/// Splits concatenated identifiers.
pub fn split_ids(bytes: &[u8]) -> impl Iterator<Item = [u8; 32]> + '_ {
    bytes.as_chunks::<32>().0.iter().copied()
}
