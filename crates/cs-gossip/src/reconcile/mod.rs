//! Set reconciliation: two sides learn exactly which ids the other lacks. The number of bytes
//! depends on the difference, and not on the size of the sets.
//!
//! [`Index`] is the set of ids that a replica has. [`Session`] compares two of them. It has no
//! connection and no clock. Pass each message of the peer to [`Session::handle_input`], and send
//! the outputs of [`Session::poll_output`] in order over a reliable channel. If the channel breaks,
//! continue on a new one with [`Session::resume`]. If a session takes too long, drop it. A session
//! reports differences only at its end, so a dropped session's progress is lost.
//!
//! The side that starts a session is the *initiator*, and the other is the *responder*. The
//! responder sends *syndromes*: sums of powers of the hashes of its ids. The initiator subtracts
//! its own syndromes, and decodes the hashes that only one side has. This needs as many syndromes
//! as there are differences. So both sets are divided into *partitions* with few differences each.
//! A *sketch* is the syndromes of consecutive partitions. If very many ids differ, Bloom filters
//! first remove most of them.
//!
//! ```
//! use cs_gossip::reconcile::{Config, Index, Output, Session};
//!
//! let ours: Index = [[1; 32], [2; 32]].into_iter().collect();
//! let theirs: Index = [[2; 32], [3; 32]].into_iter().collect();
//! let mut a = Session::initiate(Config::default(), &ours, [7; 32]);
//! let mut b = Session::respond(Config::default(), &theirs, [8; 32]);
//! let (mut missing, mut wanted, mut done) = (vec![], vec![], false);
//! while !done {
//!     while let Some(output) = a.poll_output() {
//!         match output {
//!             Output::Send(bytes) => b.handle_input(&theirs, &bytes).unwrap(),
//!             Output::Missing(ids) => missing.extend(ids),
//!             Output::Wanted(ids) => wanted.extend(ids),
//!             Output::Done => done = true,
//!         }
//!     }
//!     while let Some(output) = b.poll_output() {
//!         if let Output::Send(bytes) = output {
//!             a.handle_input(&ours, &bytes).unwrap();
//!         }
//!     }
//! }
//! assert_eq!((missing, wanted), (vec![[1; 32]], vec![[3; 32]]));
//! ```

mod bits;
mod bloom;
#[cfg(target_arch = "x86_64")]
mod clmul;
mod decoder;
mod decoding;
mod delivery;
mod element;
mod excluded;
mod field;
mod fingerprint;
mod found;
mod index;
mod leaf;
mod names;
mod plan;
mod resume;
mod session;
mod sketch;
mod sketcher;
pub mod wire;
mod working;

pub use fingerprint::Fingerprint;
pub use index::{Id, Index};
pub use leaf::StoredIds;
pub use session::{Config, Counters, Mode, Output, PeerFault, Session};
