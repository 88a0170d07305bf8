//! Messages of set reconciliation, version 1 (PROTOCOL.md, REC-1 to REC-15).
//!
//! The first byte is the kind. In a *greeting* (Hello), the low three bits of that byte are the
//! highest version of the sender. In all other kinds they are zero.

#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::indexing_slicing))]

use crate::codec;
pub use crate::codec::DecodeError;
use crate::reconcile::Id;
use crate::reconcile::bits::{pack, packed_len, unpack};
pub use crate::reconcile::names::{Name, Names};

/// The version of this implementation (REC-1).
pub const VERSION: u8 = 1;
/// Maximum bytes of a message, so that none blocks a channel for long.
pub const MAX_MESSAGE: usize = 64 * 1024;
/// Maximum bytes of extensions in a greeting.
pub const MAX_EXTENSIONS: usize = 64;
/// Maximum number of syndromes of one partition. It limits the cost of decoding a partition to
/// about 32 x 96^2 field multiplications.
pub const MAX_DEPTH: u8 = 96;
/// Maximum number of syndromes that one request adds.
pub const MAX_MORE: u8 = 40;
/// The number of words in an estimator, which is enough for a difference of 2^27.
pub const ESTIMATOR_WORDS: usize = 24;
/// There are at most `2^MAX_LEVEL` partitions: enough for 1.5 million differences, at 24 in each.
pub const MAX_LEVEL: u8 = 16;
/// Maximum number of partitions in a message.
pub const MAX_PARTS: usize = 256;
/// Maximum number of syndromes in a message, which limits the work of decoding it.
pub const MAX_SYNDROMES: usize = 8 * 1024;
/// Maximum number of names in a message: as many as its partitions can have.
pub const MAX_NAMES: usize = MAX_PARTS * MAX_DEPTH as usize;
/// Maximum bytes of a slice of a Bloom filter.
pub const MAX_SLICE: usize = 32 * 1024;
/// A filter has at most `2^MAX_FILTER_LEVEL` slices. This is 32 GiB, but the receiver applies each
/// slice without storing it.
pub const MAX_FILTER_LEVEL: u8 = 20;
/// Maximum density of a Bloom filter, in quarters of a bit for each element. A denser filter would
/// cost as much as the short ids themselves.
pub const MAX_DENSITY: u8 = 128;
/// Maximum number of hash functions of a Bloom filter: the best number for the highest density.
pub const MAX_FILTER_HASHES: u8 = 23;
/// Maximum number of 64-bit hashes in a message, in 32 KiB.
pub const MAX_HASHES: usize = 4096;
/// Maximum number of ids in a message, in 32 KiB.
pub const MAX_IDS: usize = 1024;

/// A message of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message {
    /// Opens a session (REC-1).
    Hello(Hello),
    /// The sets are equal, except for the differences that were found.
    Same,
    /// The sets differ. The message has the responder's size and the first syndrome of its set
    /// (REC-4).
    Begin {
        /// Whether it covers only recent ids, as the greeting proposed (REC-13).
        recent: bool,
        /// The size of the responder's set.
        count: u64,
        /// The sum of all short ids, [`opening_bits`] wide.
        syndrome: u32,
    },
    /// Asks for a plan. From the responder, it changes the roles (REC-5).
    Estimate(Estimate),
    /// One slice of a Bloom filter (REC-6).
    Filter(Filter),
    /// Syndromes of consecutive partitions (REC-7).
    Sketch(Sketch),
    /// All partitions of the oldest unanswered Sketch or Extra are decoded (REC-9).
    Answer {
        /// The ids that only the responder has.
        names: Names,
    },
    /// Some partitions are not decoded (REC-8).
    Partly {
        /// The number of further syndromes for each undecoded partition, at most [`MAX_MORE`]. With
        /// 0, the initiator stops trying to decode these partitions.
        more: u8,
        /// Whether each partition is decoded, in the order in which they were sent. At least one is
        /// not.
        decoded: Vec<bool>,
        /// The ids that only the responder has, in the decoded partitions.
        names: Names,
    },
    /// Answers the syndromes of the whole set, if the responder has every id of the initiator. The
    /// responder then compares with the digest in the greeting (REC-10).
    Settled {
        /// The ids that only the responder has.
        names: Names,
    },
    /// More syndromes for the partitions that an answer requested, packed in the width of the
    /// sketch.
    Extra {
        /// All syndromes, partition by partition.
        packed: Vec<u8>,
    },
    /// All partitions are decoded. The message has the digest of the ids that the initiator
    /// believes to be common (REC-10).
    Check {
        /// The first eight bytes of the hash of their fingerprint (REC-2).
        sum: [u8; 8],
        /// Whether only the first five bytes of `sum` are sent. This is done after at most four
        /// syndromes. A wrong result then has a chance of 2^-50, and otherwise of 2^-64. The next
        /// session finds a difference that was missed.
        short: bool,
    },
    /// The digests differ, so the search continues (REC-10).
    Again,
    /// The hashes of all remaining ids, ascending over the whole list (REC-11).
    List {
        /// Whether this is the last part.
        last: bool,
        /// Up to [`MAX_HASHES`].
        hashes: Vec<u64>,
    },
    /// The hashes of a list that the initiator lacks.
    Lack {
        /// Some of the list's hashes, ascending.
        hashes: Vec<u64>,
    },
    /// The ids that the receiver lacks (REC-12).
    Ids {
        /// Whether this is the last part.
        last: bool,
        /// Ascending, up to [`MAX_IDS`].
        ids: Vec<Id>,
    },
    /// Continues a session on a new channel (REC-15).
    Resume {
        /// The number of messages that the sender has received in this session.
        taken: u64,
    },
}

/// Opens a session, usually with nine bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The highest version of the initiator, 1 to 7.
    pub version: u8,
    /// Whether both sides name the ids that the other lacks.
    pub want_ids: bool,
    /// If set, the whole session uses hashes with this salt.
    pub salt: Option<[u8; 8]>,
    /// The digest of the fingerprint.
    pub fingerprint: [u8; 8],
    /// The size and estimator of the set. With them, the answer can be a plan, which saves round
    /// trips.
    pub opening: Option<(u64, Vec<u16>)>,
    /// Proposes to compare ids from this time on first.
    pub since: Option<u64>,
    /// Additions of later versions, which are ignored.
    pub extensions: Vec<u8>,
}

/// The data for a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Estimate {
    /// The round. Each round from 1 on uses new hashes.
    pub round: u8,
    /// The initiator's salt, if the round is not 0.
    pub salt: Option<[u8; 8]>,
    /// The number of the sender's ids, without those that the receiver is known to lack.
    pub count: u64,
    /// The sender's estimator, with [`estimator_words`] words. Empty if the sizes are enough.
    pub estimator: Vec<u16>,
}

/// A slice of a Bloom filter, for the elements whose hash starts with the `level` bits of `slice`.
/// Slices arrive in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// The number of this slice.
    pub slice: u32,
    /// There are `2^level` slices. At most [`MAX_FILTER_LEVEL`].
    pub level: u8,
    /// The number of hash functions. With 0 this filter excludes nothing.
    pub hashes: u8,
    /// The density of the filter that the receiver must send back; 0 for none.
    pub reply: u8,
    /// The salt for the positions.
    pub salt: [u8; 8],
    /// The bits of the slice. If this is empty and `hashes` is above 0, the sender has no id in
    /// this slice.
    pub bits: Vec<u8>,
}

/// Syndromes of consecutive partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sketch {
    /// There are `2^level` partitions.
    pub level: u8,
    /// The width of short ids, 8 to 32.
    pub bits: u8,
    /// Whether short ids are the last bits of a hash, and not those after the partition.
    pub last: bool,
    /// The number of syndromes of each partition.
    pub depth: u8,
    /// The first partition in this message.
    pub first: u32,
    /// All syndromes, partition by partition, for one to [`MAX_PARTS`] partitions.
    pub syndromes: Vec<u32>,
}

/// The width of short ids in the Begin of a set with `count` elements. Up to a million elements, at
/// most one short id in 4096 collides with another (REC-4).
#[must_use]
pub fn opening_bits(count: u64) -> u8 {
    (64 - count.leading_zeros() as u8 + 12).clamp(16, 32)
}

/// The number of words in the estimator of this many elements. Fewer than eight elements reach the
/// last word (REC-5).
#[must_use]
pub fn estimator_words(count: u64) -> usize {
    (64 - count.leading_zeros() as usize).saturating_sub(2).clamp(4, ESTIMATOR_WORDS)
}

mod kind {
    pub(crate) const SAME: u8 = 0x08;
    pub(crate) const BEGIN: u8 = 0x10;
    pub(crate) const BEGIN_RECENT: u8 = 0x18;
    pub(crate) const ESTIMATE: u8 = 0x20;
    pub(crate) const ESTIMATE_SIZES: u8 = 0x90;
    pub(crate) const FILTER: u8 = 0x28;
    pub(crate) const SKETCH: u8 = 0x30;
    pub(crate) const ANSWER: u8 = 0x38;
    pub(crate) const PARTLY: u8 = 0x40;
    pub(crate) const SETTLED: u8 = 0x48;
    pub(crate) const EXTRA: u8 = 0x50;
    pub(crate) const CHECK: u8 = 0x58;
    pub(crate) const CHECK_SHORT: u8 = 0x60;
    pub(crate) const AGAIN: u8 = 0x68;
    pub(crate) const LIST: u8 = 0x70;
    pub(crate) const LACK: u8 = 0x78;
    pub(crate) const IDS: u8 = 0x80;
    pub(crate) const RESUME: u8 = 0x88;
}

/// Bits in the first byte of a greeting.
const WITH_OPENING: u8 = 0x80;
const SINCE: u8 = 0x40;
const SALTED: u8 = 0x20;
const EXTENDED: u8 = 0x10;
const WANT_IDS: u8 = 0x08;
const VERSIONS: u8 = 0x07;
/// Set in the width of a sketch if short ids are the last bits.
const LAST: u8 = 0x80;

impl Message {
    /// Decodes all of `bytes` as a message.
    ///
    /// # Errors
    /// [`DecodeError`].
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_MESSAGE {
            return Err(DecodeError::TooLarge);
        }
        let message = Self::decode(&mut bytes)?;
        codec::finish(bytes)?;
        Ok(message)
    }

    /// Reads a message from the front of `input`. Allocates at most a small multiple of the bytes
    /// there.
    ///
    /// # Errors
    /// [`DecodeError`]. The position of `input` is then unspecified.
    pub fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let kind = codec::take_u8(input)?;
        Ok(match kind {
            _ if kind & VERSIONS != 0 => Self::Hello(Hello::decode(kind, input)?),
            kind::SAME => Self::Same,
            kind::BEGIN | kind::BEGIN_RECENT => {
                let count = codec::take_varint(input)?;
                let bits = opening_bits(count);
                let syndrome = unpack(codec::take_slice(input, packed_len(1, bits))?, 1, bits)?;
                let syndrome = syndrome.first().copied().ok_or(DecodeError::Truncated)?;
                Self::Begin { recent: kind == kind::BEGIN_RECENT, count, syndrome }
            }
            kind::ESTIMATE | kind::ESTIMATE_SIZES => Self::Estimate(Estimate::decode(kind, input)?),
            kind::FILTER => Self::Filter(Filter::decode(input)?),
            kind::SKETCH => Self::Sketch(Sketch::decode(input)?),
            kind::ANSWER => Self::Answer { names: Names::decode(input)? },
            kind::SETTLED => Self::Settled { names: Names::decode(input)? },
            kind::PARTLY => {
                let more = codec::take_u8(input)?;
                let decoded = take_flags(input)?;
                if more > MAX_MORE {
                    return Err(DecodeError::TooLarge);
                }
                Self::Partly { more, decoded, names: Names::decode(input)? }
            }
            kind::EXTRA => {
                let len = codec::take_count(input, MAX_MESSAGE, 1)?;
                Self::Extra { packed: codec::take_slice(input, len)?.to_vec() }
            }
            kind::CHECK => Self::Check { sum: codec::take(input)?, short: false },
            kind::CHECK_SHORT => {
                let head: [u8; 5] = codec::take(input)?;
                let mut sum = [0; 8];
                sum.iter_mut().zip(head).for_each(|(to, from)| *to = from);
                Self::Check { sum, short: true }
            }
            kind::AGAIN => Self::Again,
            kind::LIST => Self::List { last: codec::take_bool(input)?, hashes: take_hashes(input)? },
            kind::LACK => Self::Lack { hashes: take_hashes(input)? },
            kind::IDS => Self::Ids { last: codec::take_bool(input)?, ids: take_ids(input)? },
            kind::RESUME => Self::Resume { taken: codec::take_varint(input)? },
            _ => return Err(DecodeError::Unknown),
        })
    }

    /// Appends the encoding of this message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Hello(hello) => hello.encode(out),
            Self::Same => out.push(kind::SAME),
            Self::Begin { recent, count, syndrome } => {
                out.push(if *recent { kind::BEGIN_RECENT } else { kind::BEGIN });
                codec::put_varint(out, *count);
                out.extend_from_slice(&pack(&[*syndrome], opening_bits(*count)));
            }
            Self::Estimate(estimate) => estimate.encode(out),
            Self::Filter(filter) => filter.encode(out),
            Self::Sketch(sketch) => sketch.encode(out),
            Self::Answer { names } => {
                out.push(kind::ANSWER);
                names.encode(out);
            }
            Self::Settled { names } => {
                out.push(kind::SETTLED);
                names.encode(out);
            }
            Self::Partly { more, decoded, names } => {
                out.extend_from_slice(&[kind::PARTLY, *more]);
                put_flags(out, decoded);
                names.encode(out);
            }
            Self::Extra { packed } => {
                out.push(kind::EXTRA);
                codec::put_varint(out, packed.len() as u64);
                out.extend_from_slice(packed);
            }
            Self::Check { sum, short: false } => {
                out.push(kind::CHECK);
                out.extend_from_slice(sum);
            }
            Self::Check { sum: [a, b, c, d, e, ..], short: true } => {
                out.extend_from_slice(&[kind::CHECK_SHORT, *a, *b, *c, *d, *e]);
            }
            Self::Again => out.push(kind::AGAIN),
            Self::List { last, hashes } => {
                out.extend_from_slice(&[kind::LIST, u8::from(*last)]);
                put_hashes(out, hashes);
            }
            Self::Lack { hashes } => {
                out.push(kind::LACK);
                put_hashes(out, hashes);
            }
            Self::Ids { last, ids } => {
                out.extend_from_slice(&[kind::IDS, u8::from(*last)]);
                codec::put_varint(out, ids.len() as u64);
                ids.iter().for_each(|id| out.extend_from_slice(id));
            }
            Self::Resume { taken } => {
                out.push(kind::RESUME);
                codec::put_varint(out, *taken);
            }
        }
    }

    /// Returns the encoding of this message.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode(&mut out);
        out
    }
}

impl Hello {
    fn decode(first: u8, input: &mut &[u8]) -> Result<Self, DecodeError> {
        let salt = if first & SALTED == 0 { None } else { Some(codec::take(input)?) };
        let fingerprint = codec::take(input)?;
        let opening = if first & WITH_OPENING == 0 { None } else { Some(take_estimator(input)?) };
        let since = if first & SINCE == 0 { None } else { Some(codec::take_varint(input)?) };
        let mut extensions = Vec::new();
        if first & EXTENDED != 0 {
            let len = codec::take_count(input, MAX_EXTENSIONS, 1)?;
            if len == 0 {
                return Err(DecodeError::NonCanonical);
            }
            extensions.extend_from_slice(codec::take_slice(input, len)?);
        }
        let (version, want_ids) = (first & VERSIONS, first & WANT_IDS != 0);
        Ok(Self { version, want_ids, salt, fingerprint, opening, since, extensions })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let flag = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
        out.push(
            flag(self.salt.is_some(), SALTED)
                | flag(!self.extensions.is_empty(), EXTENDED)
                | flag(self.want_ids, WANT_IDS)
                | flag(self.opening.is_some(), WITH_OPENING)
                | flag(self.since.is_some(), SINCE)
                | (self.version & VERSIONS),
        );
        out.extend_from_slice(self.salt.as_ref().map_or(&[], |salt| salt.as_slice()));
        out.extend_from_slice(&self.fingerprint);
        if let Some((count, estimator)) = &self.opening {
            put_estimator(out, *count, estimator);
        }
        if let Some(since) = self.since {
            codec::put_varint(out, since);
        }
        if !self.extensions.is_empty() {
            codec::put_varint(out, self.extensions.len() as u64);
            out.extend_from_slice(&self.extensions);
        }
    }
}

impl Estimate {
    fn decode(kind: u8, input: &mut &[u8]) -> Result<Self, DecodeError> {
        let round = codec::take_u8(input)?;
        let salt = if round == 0 { None } else { Some(codec::take(input)?) };
        let (count, estimator) = if kind == kind::ESTIMATE_SIZES {
            (codec::take_varint(input)?, Vec::new())
        } else {
            take_estimator(input)?
        };
        Ok(Self { round, salt, count, estimator })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let kind = if self.estimator.is_empty() { kind::ESTIMATE_SIZES } else { kind::ESTIMATE };
        out.extend_from_slice(&[kind, self.round]);
        out.extend_from_slice(self.salt.as_ref().map_or(&[], |salt| salt.as_slice()));
        put_estimator(out, self.count, &self.estimator);
    }
}

impl Filter {
    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let slice = codec::take_varint_u32(input)?;
        let [level, hashes, reply] = codec::take(input)?;
        let salt = codec::take(input)?;
        let len = codec::take_count(input, MAX_SLICE, 1)?;
        let bits = codec::take_slice(input, len)?.to_vec();
        let small = level <= MAX_FILTER_LEVEL && hashes <= MAX_FILTER_HASHES && reply <= MAX_DENSITY;
        if !small || slice >> level != 0 {
            return Err(DecodeError::TooLarge);
        }
        if hashes == 0 && !bits.is_empty() {
            return Err(DecodeError::NonCanonical);
        }
        Ok(Self { slice, level, hashes, reply, salt, bits })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(kind::FILTER);
        codec::put_varint(out, u64::from(self.slice));
        out.extend_from_slice(&[self.level, self.hashes, self.reply]);
        out.extend_from_slice(&self.salt);
        codec::put_varint(out, self.bits.len() as u64);
        out.extend_from_slice(&self.bits);
    }
}

impl Sketch {
    fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let [level, width, depth] = codec::take(input)?;
        let (bits, last) = (width & !LAST, width & LAST != 0);
        let first = codec::take_varint_u32(input)?;
        let parts = codec::take_count(input, MAX_PARTS, 1)?;
        let shaped = level <= MAX_LEVEL && (8..=32).contains(&bits) && depth <= MAX_DEPTH;
        let syndromes = parts * usize::from(depth);
        if !shaped || u64::from(first) + parts as u64 > 1 << level || syndromes > MAX_SYNDROMES {
            return Err(DecodeError::TooLarge);
        }
        if syndromes == 0 {
            return Err(DecodeError::NonCanonical);
        }
        let packed = codec::take_slice(input, packed_len(syndromes, bits))?;
        Ok(Self { level, bits, last, depth, first, syndromes: unpack(packed, syndromes, bits)? })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let last = if self.last { LAST } else { 0 };
        out.extend_from_slice(&[kind::SKETCH, self.level, self.bits | last, self.depth]);
        codec::put_varint(out, u64::from(self.first));
        codec::put_varint(out, (self.syndromes.len() / usize::from(self.depth.max(1))) as u64);
        out.extend_from_slice(&pack(&self.syndromes, self.bits));
    }
}

/// Reads a count and that many bits. At least one bit must be 0.
fn take_flags(input: &mut &[u8]) -> Result<Vec<bool>, DecodeError> {
    let count = codec::take_count(input, MAX_PARTS, 0)?;
    let words = unpack(codec::take_slice(input, packed_len(count, 1))?, count, 1)?;
    let flags: Vec<bool> = words.into_iter().map(|word| word == 1).collect();
    if flags.iter().all(|&flag| flag) { Err(DecodeError::NonCanonical) } else { Ok(flags) }
}

fn put_flags(out: &mut Vec<u8>, flags: &[bool]) {
    codec::put_varint(out, flags.len() as u64);
    let words: Vec<u32> = flags.iter().map(|&flag| u32::from(flag)).collect();
    out.extend_from_slice(&pack(&words, 1));
}

/// Reads the size of a set and its estimator.
fn take_estimator(input: &mut &[u8]) -> Result<(u64, Vec<u16>), DecodeError> {
    let count = codec::take_varint(input)?;
    let words = (0..estimator_words(count)).map(|_| codec::take(input).map(u16::from_le_bytes));
    Ok((count, words.collect::<Result<_, _>>()?))
}

fn put_estimator(out: &mut Vec<u8>, count: u64, words: &[u16]) {
    codec::put_varint(out, count);
    words.iter().for_each(|word| out.extend_from_slice(&word.to_le_bytes()));
}

fn take_hashes(input: &mut &[u8]) -> Result<Vec<u64>, DecodeError> {
    let count = codec::take_count(input, MAX_HASHES, 8)?;
    let hashes = (0..count).map(|_| codec::take(input).map(u64::from_le_bytes)).collect::<Result<_, _>>()?;
    ascending(hashes)
}

fn put_hashes(out: &mut Vec<u8>, hashes: &[u64]) {
    codec::put_varint(out, hashes.len() as u64);
    hashes.iter().for_each(|hash| out.extend_from_slice(&hash.to_le_bytes()));
}

fn take_ids(input: &mut &[u8]) -> Result<Vec<Id>, DecodeError> {
    let count = codec::take_count(input, MAX_IDS, 32)?;
    ascending((0..count).map(|_| codec::take(input)).collect::<Result<_, _>>()?)
}

fn ascending<T: Ord>(items: Vec<T>) -> Result<Vec<T>, DecodeError> {
    if items.is_sorted_by(|a, b| a < b) { Ok(items) } else { Err(DecodeError::NonCanonical) }
}
