//! The queries that the client sends, and the replies that it reads: dictionaries in bencode (BEP 3).

use core::net::{IpAddr, SocketAddr};
use core::str::FromStr;
use std::collections::BTreeMap;

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use sha1::{Digest, Sha1};
use thiserror::Error;

use super::contact::{Contact, Id};
use crate::wire::{DecodeError, all_read, take, take_array};

/// The most bytes of a value. With it, a write fits into the 1,024 bytes that BEP 32 allows.
pub const MAX_VALUE: usize = 700;

/// The most bytes of a token, which a write repeats. libtorrent's have 4.
const MAX_TOKEN: usize = 64;

/// Connects a reply with its query.
pub(super) type Transaction = [u8; 4];

/// A signed value, without a salt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub(super) key: VerifyingKey,
    pub(super) seq: i64,
    pub(super) signature: [u8; 64],
    pub(super) value: Vec<u8>,
}

/// A value has more than [`MAX_VALUE`] bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the value has more than {MAX_VALUE} bytes")]
#[non_exhaustive]
pub struct TooLong;

impl Item {
    /// Signs a value with a secret Ed25519 key. It replaces items of that key with a lower `seq`.
    ///
    /// # Errors
    /// [`TooLong`].
    pub fn sign(secret: &[u8; 32], seq: i64, value: Vec<u8>) -> Result<Self, TooLong> {
        if value.len() > MAX_VALUE {
            return Err(TooLong);
        }
        let secret = SigningKey::from_bytes(secret);
        let signature = secret.sign(&signed(seq, &value)).to_bytes();
        Ok(Self { key: secret.verifying_key(), seq, signature, value })
    }
}

/// Returns the place of the items of a key.
pub(super) fn target_of(key: &VerifyingKey) -> Id {
    Sha1::digest(key.as_bytes()).into()
}

fn signed(seq: i64, value: &[u8]) -> Vec<u8> {
    [format!("3:seqi{seq}e1:v").into_bytes(), string(value)].concat()
}

/// A question to one node.
#[derive(Clone, Copy, Debug)]
pub(super) enum Query<'a> {
    FindNode { target: &'a Id },
    Get { target: &'a Id, after: Option<i64> },
    Put { item: &'a Item, token: &'a [u8] },
}

impl Query<'_> {
    pub(super) fn to_bytes(self, me: &Id, transaction: &Transaction) -> Vec<u8> {
        let mut arguments = vec![("id", string(me))];
        let method = match self {
            Self::FindNode { target } => {
                arguments.push(("target", string(target)));
                "find_node"
            }
            Self::Get { target, after } => {
                arguments.extend(after.map(|seq| ("seq", integer(seq))));
                arguments.push(("target", string(target)));
                "get"
            }
            Self::Put { item, token } => {
                arguments.extend([
                    ("k", string(item.key.as_bytes())),
                    ("seq", integer(item.seq)),
                    ("sig", string(&item.signature)),
                    // BEP 44 has no such field, but nodes of `mainline` drop a write without it.
                    ("target", string(&target_of(&item.key))),
                    ("token", string(token)),
                    ("v", string(&item.value)),
                ]);
                "put"
            }
        };
        dictionary(vec![
            ("a", dictionary(arguments)),
            ("q", string(method.as_bytes())),
            ("ro", integer(1)),
            ("t", string(transaction)),
            ("y", string(b"q")),
        ])
    }
}

pub(super) fn string(bytes: &[u8]) -> Vec<u8> {
    [format!("{}:", bytes.len()).as_bytes(), bytes].concat()
}

pub(super) fn integer(number: i64) -> Vec<u8> {
    format!("i{number}e").into_bytes()
}

/// Joins encoded values. Their keys must be in ascending order.
pub(super) fn dictionary(entries: Vec<(&str, Vec<u8>)>) -> Vec<u8> {
    let entries = entries.into_iter().flat_map(|(key, value)| [string(key.as_bytes()), value]);
    b"d".iter().copied().chain(entries.flatten()).chain(*b"e").collect()
}

/// The answer of a node, or its error.
#[derive(Clone, Debug)]
pub struct Reply<'a> {
    pub(super) transaction: Transaction,
    /// Empty for an error.
    answer: Fields<'a>,
}

impl<'a> Reply<'a> {
    /// Reads one datagram. Unknown fields are skipped, and a field of the wrong type counts as
    /// missing.
    ///
    /// # Errors
    /// [`DecodeError`], also for a query.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let message = Fields::from_bytes(bytes)?;
        let answer = match (message.string("y"), message.encoded("r")) {
            (Some(b"r"), Some(answer)) => Fields::from_bytes(answer)?,
            (Some(b"e"), _) => Fields::default(),
            _ => return Err(DecodeError::UnknownKind),
        };
        Ok(Self { transaction: message.array("t").ok_or(DecodeError::OutOfRange)?, answer })
    }

    pub(super) fn id(&self) -> Option<Id> {
        self.answer.array("id")
    }

    pub(super) fn token(&self) -> Option<&'a [u8]> {
        self.answer.string("token").filter(|token| token.len() <= MAX_TOKEN)
    }

    /// Returns the nodes of one family that the answer names.
    pub(super) fn contacts(&self, is_ipv4: bool) -> impl Iterator<Item = Contact> {
        let mut rest = self.answer.string(if is_ipv4 { "nodes" } else { "nodes6" }).unwrap_or_default();
        core::iter::from_fn(move || {
            let id = take_array(&mut rest).ok()?;
            let ip = match is_ipv4 {
                true => IpAddr::from(take_array::<4>(&mut rest).ok()?),
                false => IpAddr::from(take_array::<16>(&mut rest).ok()?),
            };
            Some(Contact::new(id, SocketAddr::new(ip, u16::from_be_bytes(take_array(&mut rest).ok()?))))
        })
    }

    /// Returns the sequence number and value in the answer, if it is newer than `after`, and `key`
    /// has signed it.
    pub(super) fn item(&self, key: &VerifyingKey, after: Option<i64>) -> Option<(i64, &'a [u8])> {
        let seq = self.answer.integer("seq").filter(|seq| Some(*seq) > after)?;
        let (value, signature) = (self.answer.string("v")?, self.answer.array("sig")?);
        key.verify_strict(&signed(seq, value), &Signature::from_bytes(&signature)).ok()?;
        Some((seq, value))
    }
}

/// A dictionary whose values are still encoded.
#[derive(Clone, Debug, Default)]
pub(super) struct Fields<'a>(BTreeMap<&'a [u8], &'a [u8]>);

impl<'a> Fields<'a> {
    pub(super) fn from_bytes(mut input: &'a [u8]) -> Result<Self, DecodeError> {
        if take(&mut input, 1)? != b"d" {
            return Err(DecodeError::UnknownKind);
        }
        let mut fields = BTreeMap::new();
        loop {
            match input.strip_prefix(b"e") {
                Some(rest) => return all_read(Self(fields), rest),
                None => fields.insert(take_string(&mut input)?, take_value(&mut input)?),
            };
        }
    }

    pub(super) fn encoded(&self, key: &str) -> Option<&'a [u8]> {
        self.0.get(key.as_bytes()).copied()
    }

    pub(super) fn string(&self, key: &str) -> Option<&'a [u8]> {
        take_string(&mut self.encoded(key)?).ok()
    }

    pub(super) fn array<const N: usize>(&self, key: &str) -> Option<[u8; N]> {
        self.string(key)?.try_into().ok()
    }

    pub(super) fn integer(&self, key: &str) -> Option<i64> {
        take_number(&mut self.encoded(key)?.strip_prefix(b"i")?, b'e').ok()
    }
}

/// Takes a value of any type, and returns it encoded. There is no recursion, so nested lists need no
/// limit.
fn take_value<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let (mut rest, mut depth) = (*input, 0_usize);
    loop {
        match rest {
            [b'l' | b'd', inner @ ..] => (rest, depth) = (inner, depth + 1),
            [b'e', after @ ..] if depth > 0 => (rest, depth) = (after, depth - 1),
            [b'i', digits @ ..] => {
                rest = digits;
                take_number::<i64>(&mut rest, b'e')?;
            }
            _ => _ = take_string(&mut rest)?,
        }
        if depth == 0 {
            return take(input, input.len() - rest.len());
        }
    }
}

fn take_string<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let length = take_number(input, b':')?;
    take(input, length)
}

/// Takes a decimal number, and the byte that ends it.
fn take_number<T: FromStr>(input: &mut &[u8], end: u8) -> Result<T, DecodeError> {
    let digits = take(input, input.iter().position(|byte| *byte == end).ok_or(DecodeError::Truncated)?)?;
    take(input, 1)?;
    str::from_utf8(digits).ok().and_then(|text| text.parse().ok()).ok_or(DecodeError::OutOfRange)
}
