//! Messages between two people who need not be online at the same time: X3DH and the Double Ratchet
//! with header encryption.
//!
//! The receiver publishes public keys in advance, its [`Prekeys`]: one *signed prekey*, and many
//! *one-time prekeys*. Anybody with a [`Bundle`] of them can start a [`Session`] and write at once.
//!
//! Each message has its own key, which is deleted after use. So a thief of the state cannot read
//! earlier messages. Each change of direction adds new random keys, so after one round trip the
//! thief cannot read later messages either (CRYPTO-16).
//!
//! ```
//! use cs_crypto::dh::KeyPair;
//! use cs_crypto::ratchet::{Prekeys, Session};
//!
//! // In a real program, these X25519 secrets and all entropy are random bytes from the operating
//! // system.
//! let (alice, bob) = ([1; 32], [2; 32]);
//!
//! // Bob publishes these, with his signature over `published.message()`.
//! let mut bobs_prekeys = Prekeys::generate([3; 32], 2_000_000);
//! let one_time = bobs_prekeys.replenish(100, [4; 32]);
//! let published = bobs_prekeys.published(&KeyPair::new(bob));
//!
//! // A real closure checks Bob's signature over the message.
//! let bundle = published.verify(Some(one_time[0]), 1_000_000, |_message| true)?;
//! let mut at_alice = Session::start(&alice, &bundle, &[5; 64])?;
//! let message = at_alice.seal(b"", b"are you there?")?;
//!
//! let (mut at_bob, text) = bobs_prekeys.accept(&bob, b"", &message, [6; 32])?;
//! assert_eq!(text, b"are you there?");
//! let answer = at_bob.seal(b"", b"now I am")?;
//! assert_eq!(at_alice.open(b"", &answer, [7; 32])?, b"now I am");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Sources: Marlinspike and Perrin, "The X3DH Key Agreement Protocol" (2016) and "The Double
//! Ratchet Algorithm" (2016), sections 3 and 4.

mod prekeys;
mod session;
mod skipped;
mod start;
mod state;

pub use prekeys::{MAX_ONE_TIME, MAX_SIGNED, MAX_STARTS, PrekeyFault, Prekeys, SignedPrekey};
pub use session::{RatchetError, Session};
pub use skipped::{MAX_CHAINS, MAX_SKIP, MAX_SKIPPED};
pub use start::{Bundle, Initial};
pub use state::{RestoreError, STATE_LENGTH_MAX};
