//! The keys of shared data: they encrypt changes, hide the names in paths, and change after a
//! revocation.
//!
//! A *space* is data that its members share, and an *operation* is an encrypted change of it. An
//! *epoch* is the time between two changes of keys. A new epoch begins after every revocation, and
//! after a period of time. Each epoch has a new secret, the [`EpochRoot`], from which the key of
//! every path is derived.
//!
//! Two more keys of a space never change. The [`BlindKey`] turns path components into *tags*, which
//! others see instead of the names. The [`ChunkKey`] gives IDs to *chunks*, the pieces of files.
//! Each member gets these two keys and the epoch's root as [`EpochSecrets`], encrypted to its
//! public key in a *box*. A member that may read only one subtree gets [`AreaSecrets`].
//!
//! Keys are derived downwards only. The key of `a/b` opens everything below `a/b`, and reveals
//! nothing of `a` or `a/c` (CRYPTO-6). A [`Keyring`] has the keys of one device. [`Epochs`] decides
//! which epoch to write with, and when a new one is due (CRYPTO-20).
//!
//! ```
//! use std::collections::BTreeSet;
//! use cs_crypto::dh::public_key;
//! use cs_crypto::epoch::{Announcement, EpochSecrets, Epochs, Keyring, Next};
//!
//! // In a real program, the phone's X25519 secret and all entropy are random bytes from the
//! // operating system.
//! let (space, phone) = ([1; 32], [2; 32]);
//! let mut ring = Keyring::generate([[3; 32], [4; 32], [5; 32]]);
//! let mut epochs = Epochs::default();
//! let (readers, revoked) = (BTreeSet::from([public_key(&phone)]), BTreeSet::from([[6; 32]]));
//!
//! let Next::Rotate { number } = epochs.next(&readers, &revoked) else { unreachable!() };
//! let (id, secrets) = ring.rotate(number, [7; 32]);
//! let sealed_box = secrets.seal_to(&public_key(&phone), &space, number, [8; 32])?;
//! // The box goes into a signed statement of the space, which every device passes to `announce`.
//! epochs.announce(&Announcement {
//!     id,
//!     readers: &readers,
//!     revoked: &revoked,
//!     unix_ms: 0,
//!     stands: true,
//! });
//!
//! assert_eq!(epochs.next(&readers, &revoked), Next::Write(id));
//! let operation = ring.seal(&id, &[b"notes"], b"envelope", b"text").expect("the epoch is known");
//! let secrets = EpochSecrets::open(&phone, &space, number, &id.commitment, &sealed_box)?;
//! let at_phone = Keyring::new(number, secrets);
//! assert_eq!(at_phone.open(number, &[b"notes"], b"envelope", &operation)?, b"text");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use alloc::vec::Vec;
use core::fmt;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::aead::{DERIVED_OVERHEAD, Forged, open_derived, seal_derived};
use crate::kdf;

mod boxes;
mod keyring;
mod rotation;

pub use boxes::{AreaSecrets, BOX_LENGTH, EpochSecrets, SECRETS_LENGTH};
pub use keyring::{Keyring, OtherSpace};
pub use rotation::{Admission, Announcement, Device, EpochId, Epochs, History, Next, Revocation};

const COMMITMENT: &str = "cosmic-sync 2026 epoch root commitment 1";
const PATH_ROOT: &str = "cosmic-sync 2026 epoch path root 1";
const EPOCH_ROOT: &str = "cosmic-sync 2026 epoch root 1";
const BLIND_KEY: &str = "cosmic-sync 2026 blind key 1";
const CHUNK_KEY: &str = "cosmic-sync 2026 chunk key 1";

/// First byte of each hash in a key tree. It keeps the inputs of different uses apart (CRYPTO-6).
const CHILD: u8 = 0;
const CONTENT: u8 = 1;
const TAG: u8 = 2;

/// Bytes by which a sealed operation is longer than its plaintext.
pub const OPERATION_OVERHEAD: usize = DERIVED_OVERHEAD;

macro_rules! secret {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone)]
        pub struct $name(Zeroizing<[u8; 32]>);

        impl $name {
            /// Takes the result of [`Self::to_bytes`].
            #[must_use]
            pub fn from_bytes(bytes: &[u8; 32]) -> Self {
                Self(Zeroizing::new(*bytes))
            }

            /// Returns the bytes, to seal or store them.
            #[must_use]
            pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
                self.0.clone()
            }
        }

        /// Compares in constant time.
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.0.ct_eq(&*other.0).into()
            }
        }

        impl Eq for $name {}

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    };
}

pub(crate) use secret;

secret!(
    /// The secret of one epoch, from which the keys of all paths are derived.
    EpochRoot
);
secret!(
    /// The key of one path in one epoch. It decrypts everything at the path and below.
    PathKey
);
secret!(
    /// The key that hides path components behind tags, for the whole space or for a path in it. It
    /// is the same in every epoch, so that tags do not change.
    BlindKey
);
secret!(
    /// The key of a space's chunk IDs. It is the same in every epoch, so that equal chunks have
    /// equal IDs.
    ChunkKey
);

impl EpochRoot {
    /// Creates a root from 32 random bytes of the operating system.
    #[must_use]
    pub fn generate(entropy: [u8; 32]) -> Self {
        Self(derive(EPOCH_ROOT, &Zeroizing::new(entropy)))
    }

    /// The public commitment to this root, for the signed epoch statement. With it, members notice
    /// if they got different roots.
    #[must_use]
    pub fn commitment(&self) -> [u8; 32] {
        *derive(COMMITMENT, &self.0)
    }

    /// The key of the empty path.
    #[must_use]
    pub fn root_key(&self) -> PathKey {
        PathKey(derive(PATH_ROOT, &self.0))
    }

    /// The key of a path, given by the plain names of its components. Costs one hash for each
    /// component.
    #[must_use]
    pub fn path_key(&self, components: &[&[u8]]) -> PathKey {
        components.iter().fold(self.root_key(), |key, component| key.child(component))
    }
}

impl PathKey {
    /// The key one component deeper.
    #[must_use]
    pub fn child(&self, component: &[u8]) -> Self {
        Self(step(&self.0, CHILD, component))
    }

    /// The key of the contents at exactly this path. It reveals no key of the paths below.
    #[must_use]
    pub fn content_key(&self) -> Zeroizing<[u8; 32]> {
        step(&self.0, CONTENT, &[])
    }
}

impl BlindKey {
    /// Creates the blind key of a space from 32 random bytes of the operating system.
    #[must_use]
    pub fn generate(entropy: [u8; 32]) -> Self {
        Self(derive(BLIND_KEY, &Zeroizing::new(entropy)))
    }

    /// The key for the tags of top-level names. It equals the space's blind key.
    #[must_use]
    pub fn root(&self) -> Self {
        self.clone()
    }

    /// The key for tags below `component`.
    #[must_use]
    pub fn child(&self, component: &[u8]) -> Self {
        Self(self.step(CHILD, component))
    }

    /// The tag of `component` at this place, which others see instead of the name. Equal names
    /// under different parents have unrelated tags.
    #[must_use]
    pub fn tag(&self, component: &[u8]) -> [u8; 16] {
        let full = self.step(TAG, component);
        let mut tag = [0; 16];
        tag.iter_mut().zip(full.iter()).for_each(|(to, from)| *to = *from);
        tag
    }

    /// The tags of a whole path below this key. Costs two hashes for each component.
    #[must_use]
    pub fn tags(&self, components: &[&[u8]]) -> Vec<[u8; 16]> {
        let (mut here, mut tags) = (self.clone(), Vec::with_capacity(components.len()));
        for component in components {
            tags.push(here.tag(component));
            if tags.len() < components.len() {
                here = here.child(component);
            }
        }
        tags
    }

    /// The same as [`step`], in one call that leaves no hasher to wipe. Each operation needs two for each component.
    fn step(&self, kind: u8, component: &[u8]) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(blake3::keyed_hash(&self.0, &[&[kind], component].concat()).into())
    }
}

impl ChunkKey {
    /// Creates the chunk key of a space from 32 random bytes of the operating system.
    #[must_use]
    pub fn generate(entropy: [u8; 32]) -> Self {
        Self(derive(CHUNK_KEY, &Zeroizing::new(entropy)))
    }

    /// The ID of a chunk, as [`chunk_id`] computes it.
    #[must_use]
    pub fn id(&self, bytes: &[u8]) -> [u8; 32] {
        chunk_id(&self.0, bytes)
    }
}

/// Returns the ID of a chunk of a file: its BLAKE3, keyed by the space. So an outsider cannot test
/// whether the space has a known file (CRYPTO-9).
#[must_use]
pub fn chunk_id(chunk_key: &[u8; 32], bytes: &[u8]) -> [u8; 32] {
    *kdf::keyed(chunk_key, &[bytes])
}

/// Encrypts the body of an operation at the path of `key`. Returns nonce, ciphertext and tag, which
/// are [`OPERATION_OVERHEAD`] bytes longer than `plaintext`.
///
/// The nonce is derived from everything that is sealed, so it cannot repeat for another message
/// (CRYPTO-7). If the same operation is sealed twice, the results are equal. `aad` is the
/// operation's *envelope*, its unencrypted part, which is sent separately.
#[must_use]
pub fn seal_operation(key: &PathKey, aad: &[u8], plaintext: &[u8]) -> Vec<u8> {
    seal_derived(&key.content_key(), aad, plaintext)
}

/// Decrypts what [`seal_operation`] made at the same path in the same epoch.
///
/// # Errors
/// [`Forged`] if it is too short, or was made with another key or envelope.
pub fn open_operation(key: &PathKey, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, Forged> {
    open_derived(&key.content_key(), aad, sealed)
}

/// Returns the key that opens one operation, and no other (CRYPTO-27).
///
/// # Errors
/// As [`open_operation`].
pub fn operation_key(key: &PathKey, aad: &[u8], sealed: &[u8]) -> Result<crate::aead::MessageKey, Forged> {
    crate::aead::MessageKey::of(&key.content_key(), aad, sealed)
}

fn derive(context: &str, secret: &[u8; 32]) -> Zeroizing<[u8; 32]> {
    kdf::derived(context, &[secret])
}

fn step(key: &[u8; 32], kind: u8, component: &[u8]) -> Zeroizing<[u8; 32]> {
    kdf::keyed(key, &[&[kind], component])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root() -> EpochRoot {
        EpochRoot::generate([1; 32])
    }

    // CRYPTO-6
    #[test]
    fn the_key_of_a_subtree_gives_only_the_keys_below_it() {
        let whole = root().path_key(&[b"a", b"b", b"c"]);
        assert_eq!(whole, root().path_key(&[b"a", b"b"]).child(b"c"));
        for other in [&[&b"a"[..], b"b"][..], &[b"ab", b"c"], &[b"a", b"bc"], &[b"a", b"b", b"c", b""], &[]] {
            assert_ne!(whole, root().path_key(other), "{other:?}");
        }
        assert_ne!(whole.to_bytes(), whole.content_key());
        assert_ne!(whole.child(b"").to_bytes(), whole.content_key());
        assert_ne!(whole, EpochRoot::generate([2; 32]).path_key(&[b"a", b"b", b"c"]));
    }

    #[test]
    fn equal_paths_have_equal_tags_and_equal_names_elsewhere_do_not() {
        let blind = BlindKey::generate([1; 32]).root();
        let (ab, ac) = (blind.tags(&[b"a", b"b"]), blind.tags(&[b"a", b"c"]));
        assert_eq!(ab[0], ac[0]);
        assert_ne!(ab[1], ac[1]);
        assert_eq!(ab[0], blind.tag(b"a"));
        assert_eq!(ab[1], step(&step(&blind.0, CHILD, b"a"), TAG, b"b")[..16]);
        assert_eq!(ab[1], blind.child(b"a").tag(b"b"));
        assert_ne!(blind.tags(&[b"b"])[0], ab[1], "b at the root and b in a");
    }

    // CRYPTO-7
    #[test]
    fn an_operation_opens_only_with_its_path_epoch_and_envelope() {
        let key = root().path_key(&[b"notes"]);
        let sealed = seal_operation(&key, b"envelope", b"body");
        assert_eq!(sealed.len(), b"body".len() + OPERATION_OVERHEAD);
        assert_eq!(open_operation(&key, b"envelope", &sealed).unwrap(), b"body");
        assert_eq!(open_operation(&key, b"another", &sealed), Err(Forged));
        assert_eq!(open_operation(&key.child(b"x"), b"envelope", &sealed), Err(Forged));
        let next = EpochRoot::generate([2; 32]).path_key(&[b"notes"]);
        assert_eq!(open_operation(&next, b"envelope", &sealed), Err(Forged));
        for bit in 0..sealed.len() * 8 {
            let mut altered = sealed.clone();
            altered[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(open_operation(&key, b"envelope", &altered), Err(Forged), "bit {bit}");
        }
        for length in 0..sealed.len() {
            assert_eq!(open_operation(&key, b"envelope", &sealed[..length]), Err(Forged), "length {length}");
        }
    }

    // CRYPTO-9
    #[test]
    fn chunk_ids_differ_between_spaces() {
        let (a, b) = (ChunkKey::generate([1; 32]), ChunkKey::generate([2; 32]));
        assert_ne!(a.id(b"known file"), b.id(b"known file"));
        assert_eq!(a.id(b"known file"), chunk_id(&a.to_bytes(), b"known file"));
    }
}
