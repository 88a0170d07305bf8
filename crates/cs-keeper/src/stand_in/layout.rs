//! The names and formats of the objects in a store (NODE-140).

use std::fmt;

use cs_identity::{NodeId, SpaceId};
use cs_proto::wire::Key32;
use cs_store::segment::{MAX_INFO, MAX_SHARDS};
use data_encoding::HEXLOWER;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::Segment;

pub(super) const LOG: &str = "log/";
pub(super) const DATA: &str = "data/";

/// The first bytes of a page, with the version of the format.
const MAGIC: &[u8] = b"cosync page 1\n";

/// The most entries of a page. Their IDs fit into one local record.
pub(super) const MAX_ENTRIES: usize = 16 << 10;

/// The most earlier pages that a page names. Their witnesses fit into that record too.
pub(super) const MAX_WITNESSES: usize = 4 << 10;

/// A page with this many bytes gets no further entry. No entry is that long, so no page is twice as long.
pub(super) const FULL_PAGE: u64 = 4 << 20;

/// The top folder in which one store keeps one space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Area {
    /// The space.
    pub space: SpaceId,
    /// Random bytes that tell this disk or bucket from others.
    pub seed: [u8; 16],
}

impl Area {
    /// Names an area.
    pub fn new(space: SpaceId, seed: [u8; 16]) -> Self {
        Self { space, seed }
    }

    /// Reads the name of a folder, as `Display` writes it.
    pub fn parse(folder: &str) -> Option<Self> {
        let (space, seed) = folder.split_once('-')?;
        Some(Self { space: SpaceId::from_bytes(unhex(space)?), seed: unhex(seed)? })
    }

    /// Whether the name in a request is that of a shard, to which rate limits apply.
    pub fn is_content(&self, name: &str) -> bool {
        name.starts_with(&format!("{self}/{DATA}"))
    }

    /// Returns the member that the store is. Its key is a hash, so nobody has the secret.
    pub fn keeper(&self) -> NodeId {
        let mut hashes =
            blake3::Hasher::new_derive_key("cosync 2026 ID of a store").update(&self.seed).finalize_xof();
        let mut key = [0; 32];
        loop {
            hashes.fill(&mut key);
            if let Ok(id) = NodeId::from_bytes(&key) {
                return id;
            }
        }
    }
}

impl fmt::Display for Area {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", HEXLOWER.encode(self.space.as_bytes()), HEXLOWER.encode(&self.seed))
    }
}

/// What the name of a shard's object says. The object has the info of the segment, and then the shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShardName {
    pub(super) segment: Segment,
    pub(super) shard: usize,
    pub(super) info_length: u64,
}

impl ShardName {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let [segment, shard, length, nonce] = Vec::from_iter(name.rsplit('/').next()?.split('-'))[..] else {
            return None;
        };
        let parsed =
            Self { segment: unhex(segment)?, shard: shard.parse().ok()?, info_length: length.parse().ok()? };
        let fits =
            parsed.segment[31] == 0 && parsed.shard < MAX_SHARDS && parsed.info_length <= 2 * MAX_INFO as u64;
        (fits && parsed.with(unhex(nonce)?) == name).then_some(parsed)
    }

    /// Returns the name. With a random `nonce`, no other write has the same one.
    pub(super) fn with(&self, nonce: [u8; 8]) -> String {
        format!(
            "{}{}-{}-{}",
            segment_prefix(&self.segment),
            self.shard,
            self.info_length,
            HEXLOWER.encode(&nonce)
        )
    }
}

pub(super) fn segment_prefix(segment: &Segment) -> String {
    format!("{DATA}{:02x}/{}-", segment[0], HEXLOWER.encode(segment))
}

/// The beginning of the hash of a page.
pub(super) type PageId = [u8; 16];

pub(super) fn page_id(bytes: &[u8]) -> PageId {
    *blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// Returns the name of a page, which the number of a copy completes.
pub(super) fn page_prefix(id: &PageId) -> String {
    format!("{LOG}{}-", HEXLOWER.encode(id))
}

pub(super) fn page_in(name: &str) -> Option<PageId> {
    unhex(name.strip_prefix(LOG)?.strip_suffix(['0', '1'])?.strip_suffix('-')?)
}

/// The kinds of what pages carry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
#[non_exhaustive]
pub enum Kind {
    /// A control statement.
    #[n(0)]
    Statement,
    /// An operation.
    #[n(1)]
    Operation,
    /// A message that keepers pass on to all members, such as an order to purge.
    #[n(2)]
    Note,
    /// The info of a segment.
    #[n(3)]
    Info,
}

/// What one device has added to the log at one time.
#[derive(Debug, Encode, Decode)]
pub struct Page {
    #[n(0)]
    pub(super) head: Head,
    #[n(1)]
    pub(super) entries: Vec<(Kind, ByteVec)>,
    /// One entry of each earlier page. The fourth release skips this field, and does not write it.
    #[n(2)]
    pub(super) witnesses: Option<Vec<Key32>>,
}

#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct Head {
    #[n(0)]
    pub(super) writer: Key32,
    /// Gives each page a name of its own, so that no writer removes what another has just written again.
    #[n(1)]
    pub(super) nonce: Key32,
    #[n(2)]
    pub(super) unix_ms: u64,
    /// The segments that the writer intends to remove.
    #[n(3)]
    pub(super) condemned: Vec<Key32>,
}

impl Page {
    /// Decodes a page. It checks none of the entries.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let page: Self = minicbor::decode(bytes.strip_prefix(MAGIC)?).ok()?;
        let fits = page.entries.len() + page.head.condemned.len() <= MAX_ENTRIES
            && page.witnesses.as_ref().is_none_or(|it| it.len() <= MAX_WITNESSES);
        fits.then_some(page)
    }

    /// Encodes the page.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        minicbor::encode(self, &mut bytes).expect("writing to a vector cannot fail");
        bytes
    }
}

fn unhex<const N: usize>(text: &str) -> Option<[u8; N]> {
    HEXLOWER.decode(text.as_bytes()).ok()?.try_into().ok()
}
