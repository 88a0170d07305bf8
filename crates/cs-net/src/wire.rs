//! The formats of PROTOCOL.md, for fuzzers and other implementations. Applications need none of it.

use std::io;

use cs_identity::wire::take_array;
use cs_identity::{Domain, NodeId, SecretKey, Signature};

/// Most bytes of a message in a topic. Every neighbour gets a copy, so larger data belongs on a
/// stream.
pub(crate) const MAX_MESSAGE: usize = 16 << 10;
/// Most bytes of a signed message.
pub(crate) const MAX_SIGNED: usize = Signature::LEN + SALT + MAX_MESSAGE;
/// Most bytes of a gossip message: a payload and its header.
const MAX_FRAME: usize = MAX_SIGNED + 128;
/// The answers to an [`Opening`].
pub(crate) const ACCEPTED: u8 = 1;
pub(crate) const REFUSED: u8 = 0;

const PROTOCOL: u8 = 1;
const TOPIC: u8 = 2;
/// Random bytes that make equal messages differ.
const SALT: usize = 8;
const MESSAGE: Domain = Domain::new("cs-net message v1");

/// The first bytes of a stream, which name its purpose.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Opening {
    kind: u8,
    /// At most 255 bytes.
    name: String,
}

impl Opening {
    pub(crate) fn protocol(name: &str) -> Option<Self> {
        Self::new(PROTOCOL, name)
    }

    pub(crate) fn topic(name: &str) -> Option<Self> {
        Self::new(TOPIC, name)
    }

    pub(crate) fn is_topic(&self) -> bool {
        self.kind == TOPIC
    }

    fn new(kind: u8, name: &str) -> Option<Self> {
        u8::try_from(name.len()).is_ok().then(|| Self { kind, name: name.to_owned() })
    }

    /// Decodes exactly one opening. Returns `None` if the bytes are not one, or have an unknown
    /// kind.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let [kind @ (PROTOCOL | TOPIC), length, ref name @ ..] = *bytes else { return None };
        if name.len() != usize::from(length) {
            return None;
        }
        Self::new(kind, str::from_utf8(name).ok()?)
    }

    /// Returns the only encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [&[self.kind, self.name.len() as u8], self.name.as_bytes()].concat()
    }

    /// Signs a message for the topic that this opening names. `salt` must be random.
    #[must_use]
    pub fn sign(&self, key: &SecretKey, salt: [u8; 8], message: &[u8]) -> Vec<u8> {
        let signature = key.sign(MESSAGE, &[&self.to_bytes()[..], &salt, message].concat());
        [&signature.as_bytes()[..], &salt, message].concat()
    }

    /// Returns the message in the result of [`Self::sign`], if `from` has signed it for this topic.
    #[must_use]
    pub fn verify<'a>(&self, from: &NodeId, mut signed: &'a [u8]) -> Option<&'a [u8]> {
        let signature = Signature::from_bytes(take_array(&mut signed).ok()?);
        let message = signed.get(SALT..)?;
        from.verify(MESSAGE, &[&self.to_bytes(), signed].concat(), &signature).ok().map(|()| message)
    }
}

/// Appends a gossip message to the bytes of a topic's stream.
pub fn put_frame(message: &[u8], out: &mut Vec<u8>) {
    out.extend((message.len() as u16).to_be_bytes());
    out.extend(message);
}

/// Takes the first gossip message from the bytes of a topic's stream. Returns `None`, and takes
/// nothing, until it has arrived whole.
///
/// # Errors
/// `InvalidData` if its length is above the limit.
pub fn take_frame<'a>(bytes: &mut &'a [u8]) -> io::Result<Option<&'a [u8]>> {
    let Some((length, rest)) = bytes.split_first_chunk() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes(*length));
    if length > MAX_FRAME {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let Some((message, rest)) = rest.split_at_checked(length) else { return Ok(None) };
    *bytes = rest;
    Ok(Some(message))
}
