//! The receiver's prekeys for X3DH, which are published, used and deleted (CRYPTO-23).

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use zeroize::Zeroizing;

use super::session::{RatchetError, Secret, Session};
use super::start::{Bundle, Initial};
use super::state::{Reader, RestoreError};
use crate::dh::{KeyPair, public_key};

const SIGNED_LABEL: &[u8; 32] = b"cosmic-sync 2026 signed prekey 1";
const VERSION: u8 = 1;

/// Maximum number of one-time prekeys.
pub const MAX_ONE_TIME: usize = 200;
/// Maximum number of signed prekeys: the published one, and older ones for messages that are still
/// on their way.
pub const MAX_SIGNED: usize = 4;
/// Maximum number of sessions without a one-time prekey, for each signed prekey. `Prekeys`
/// remembers these sessions, to refuse replays.
pub const MAX_STARTS: usize = 4096;

/// A signed prekey, without its signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedPrekey {
    /// The receiver's long-term X25519 key.
    pub identity: [u8; 32],
    /// The X25519 public key of the prekey.
    pub key: [u8; 32],
    /// The time from which no session may begin with it, in Unix milliseconds.
    pub expires_ms: u64,
}

/// The prekey must not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PrekeyFault {
    /// The signature is not that of the identity.
    #[error("the prekey's signature is wrong")]
    Signature,
    /// The prekey has expired.
    #[error("the prekey has expired")]
    Expired,
}

impl SignedPrekey {
    /// The bytes that the identity signs.
    #[must_use]
    pub fn message(&self) -> [u8; 104] {
        let parts = [SIGNED_LABEL, &self.identity, &self.key];
        let bytes = parts.into_iter().flatten().copied().chain(self.expires_ms.to_le_bytes());
        let mut message = [0; 104];
        message.iter_mut().zip(bytes).for_each(|(to, from)| *to = from);
        message
    }

    /// Makes a bundle, with a one-time prekey if one is left. There is no other way to get a
    /// bundle. `is_signed` gets the signed bytes, and returns whether the identity's signature over
    /// them is valid.
    ///
    /// # Errors
    /// [`PrekeyFault`].
    pub fn verify(
        &self,
        one_time: Option<[u8; 32]>,
        unix_ms: u64,
        is_signed: impl FnOnce(&[u8]) -> bool,
    ) -> Result<Bundle, PrekeyFault> {
        if unix_ms >= self.expires_ms {
            return Err(PrekeyFault::Expired);
        }
        if !is_signed(&self.message()) {
            return Err(PrekeyFault::Signature);
        }
        Ok(Bundle { identity: self.identity, signed: self.key, one_time })
    }
}

/// The secrets of the receiver's own prekeys. Wiped on drop.
///
/// After [`accept`](Self::accept), store the prekeys ([`to_bytes`](Self::to_bytes)) together with
/// the new session before you show the message. An older copy would accept used prekeys again.
#[derive(Clone)]
pub struct Prekeys {
    /// Oldest first. The last one is published.
    signed: Vec<Signed>,
    /// By public key. Boxed, because moving a key would leave a copy that is not wiped.
    one_time: BTreeMap<[u8; 32], Box<Secret>>,
}

#[derive(Clone)]
struct Signed {
    /// Boxed, because moving a key would leave a copy that is not wiped.
    secret: Box<Secret>,
    public: [u8; 32],
    expires_ms: u64,
    /// Ephemeral keys of the sessions that began with this prekey and without a one-time prekey.
    starts: BTreeSet<[u8; 32]>,
}

impl Signed {
    fn new(secret: Secret, expires_ms: u64) -> Self {
        let public = public_key(&secret);
        Self { secret: Box::new(secret), public, expires_ms, starts: BTreeSet::new() }
    }
}

impl Prekeys {
    /// Creates a signed prekey, and no one-time prekeys. `entropy`: 32 random bytes from the
    /// operating system.
    #[must_use]
    pub fn generate(entropy: [u8; 32], expires_ms: u64) -> Self {
        Self {
            signed: Vec::from([Signed::new(Zeroizing::new(entropy), expires_ms)]),
            one_time: BTreeMap::new(),
        }
    }

    /// Replaces the published signed prekey. Call it some time before the old one expires. Old
    /// prekeys stay for messages on their way, and the oldest is deleted if there are more than
    /// [`MAX_SIGNED`]. `entropy`: 32 random bytes from the operating system.
    pub fn rotate(&mut self, entropy: [u8; 32], expires_ms: u64) {
        self.signed.push(Signed::new(Zeroizing::new(entropy), expires_ms));
        if self.signed.len() > MAX_SIGNED {
            self.signed.remove(0);
        }
    }

    /// Deletes replaced prekeys that expired at `before_ms` or earlier. Use the current time minus
    /// the longest time that a message may take. First messages to deleted prekeys cannot be opened
    /// any more.
    pub fn forget(&mut self, before_ms: u64) {
        let published = self.signed.last().map(|signed| signed.public);
        self.signed.retain(|signed| signed.expires_ms > before_ms || Some(signed.public) == published);
    }

    /// Creates one-time prekeys until there are `count`, at most [`MAX_ONE_TIME`]. Returns the new
    /// ones, to be published. `entropy`: 32 random bytes from the operating system.
    pub fn replenish(&mut self, count: usize, entropy: [u8; 32]) -> Vec<[u8; 32]> {
        let mut chance = ChaCha20Rng::from_seed(*Zeroizing::new(entropy));
        let missing = count.min(MAX_ONE_TIME).saturating_sub(self.one_time.len());
        let mut made = || {
            let mut secret = Box::new(Zeroizing::new([0; 32]));
            chance.fill_bytes(&mut **secret);
            let public = public_key(&secret);
            self.one_time.insert(public, secret);
            public
        };
        (0..missing).map(|_| made()).collect()
    }

    /// The published signed prekey. `identity` is the owner's key pair.
    #[must_use]
    pub fn published(&self, identity: &KeyPair) -> SignedPrekey {
        let signed = self.signed.last().expect("the published prekey is never removed");
        SignedPrekey { identity: *identity.public(), key: signed.public, expires_ms: signed.expires_ms }
    }

    /// The one-time prekeys that are left.
    pub fn one_time(&self) -> impl Iterator<Item = &[u8; 32]> {
        self.one_time.keys()
    }

    /// Opens a first message, and starts a session. The one-time prekey that it used is deleted.
    /// Each first message has a prefix ([`Initial`]), and a prefix is accepted only once.
    ///
    /// The sender repeats the prefix until it has an answer. So first try to open the message in
    /// the existing sessions whose peer is [`Initial::identity`].
    ///
    /// # Errors
    /// Any [`RatchetError`], and nothing changed. [`RatchetError::WrongPrekey`] if a prekey is
    /// unknown or deleted, and [`RatchetError::Replayed`] for a known prefix.
    /// [`RatchetError::Exhausted`] after [`MAX_STARTS`] sessions without a one-time prekey: call
    /// [`rotate`](Self::rotate).
    pub fn accept(
        &mut self,
        identity: &[u8; 32],
        aad: &[u8],
        message: &[u8],
        entropy: [u8; 32],
    ) -> Result<(Session, Vec<u8>), RatchetError> {
        let initial = Initial::parse(message)?;
        let signed = self.signed.iter_mut().find(|signed| signed.public == initial.signed);
        let signed = signed.ok_or(RatchetError::WrongPrekey)?;
        let one_time = match &initial.one_time {
            Some(public) => Some(self.one_time.get(public).ok_or(RatchetError::WrongPrekey)?),
            None if signed.starts.contains(&initial.ephemeral) => return Err(RatchetError::Replayed),
            None if signed.starts.len() >= MAX_STARTS => return Err(RatchetError::Exhausted),
            None => None,
        };
        let secret = one_time.map(|secret| &***secret);
        let opened = Session::accept(identity, &initial, &signed.secret, secret, aad, message, entropy)?;
        match &initial.one_time {
            Some(public) => drop(self.one_time.remove(public)),
            None => drop(signed.starts.insert(initial.ephemeral)),
        }
        Ok(opened)
    }

    /// Encodes all prekeys. The result is secret, so encrypt it before you store it.
    ///
    /// The fields, with lengths in bytes, are the version (1), a count (1), and the signed prekeys,
    /// oldest first. Each prekey has its secret, the expiry (8), a count (2) and the ephemeral keys
    /// of its sessions, ascending. A count (2) and the one-time secrets follow, ascending by public
    /// key.
    #[must_use]
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let signed: usize = self.signed.iter().map(|signed| 32 + 8 + 2 + signed.starts.len() * 32).sum();
        // The buffer must not grow, which would leave a copy that is not wiped.
        let mut out = Zeroizing::new(Vec::with_capacity(2 + signed + 2 + self.one_time.len() * 32));
        out.push(VERSION);
        out.push(u8::try_from(self.signed.len()).expect("at most MAX_SIGNED"));
        for signed in &self.signed {
            out.extend_from_slice(&**signed.secret);
            out.extend_from_slice(&signed.expires_ms.to_le_bytes());
            let count = u16::try_from(signed.starts.len()).expect("at most MAX_STARTS");
            out.extend_from_slice(&count.to_le_bytes());
            signed.starts.iter().for_each(|start| out.extend_from_slice(start));
        }
        let count = u16::try_from(self.one_time.len()).expect("at most MAX_ONE_TIME");
        out.extend_from_slice(&count.to_le_bytes());
        self.one_time.values().for_each(|secret| out.extend_from_slice(&***secret));
        out
    }

    /// Decodes stored prekeys. Costs a base-point multiplication for each prekey.
    ///
    /// # Errors
    /// [`RestoreError::Malformed`]. Counts are checked before anything is allocated.
    pub fn restore(bytes: &[u8]) -> Result<Self, RestoreError> {
        let mut reader = Reader(bytes);
        let prekeys = Self::read(&mut reader).filter(|_| reader.0.is_empty());
        prekeys.ok_or(RestoreError::Malformed)
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let [version, count] = reader.take()?;
        if version != VERSION || count == 0 || usize::from(count) > MAX_SIGNED {
            return None;
        }
        let signed = (0..count).map(|_| read_signed(reader)).collect::<Option<Vec<_>>>()?;
        let count = usize::from(u16::from_le_bytes(reader.take()?));
        if count > MAX_ONE_TIME {
            return None;
        }
        let mut one_time = BTreeMap::new();
        for _ in 0..count {
            let secret = Box::new(reader.secret()?);
            let public = public_key(&secret);
            if one_time.last_key_value().is_some_and(|(last, _)| *last >= public) {
                return None;
            }
            one_time.insert(public, secret);
        }
        Some(Self { signed, one_time })
    }
}

fn read_signed(reader: &mut Reader<'_>) -> Option<Signed> {
    let mut signed = Signed::new(reader.secret()?, u64::from_le_bytes(reader.take()?));
    let count = usize::from(u16::from_le_bytes(reader.take()?));
    if count > MAX_STARTS {
        return None;
    }
    for _ in 0..count {
        let start = reader.take()?;
        if signed.starts.last().is_some_and(|last| *last >= start) {
            return None;
        }
        signed.starts.insert(start);
    }
    Some(signed)
}

impl fmt::Debug for Prekeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prekeys")
            .field("signed", &self.signed.len())
            .field("one_time", &self.one_time.len())
            .finish_non_exhaustive()
    }
}
