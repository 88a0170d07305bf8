//! Web of trust: computes which keys belong to people, starting from the user's own roots.
//!
//! People attest each other's keys. The user picks *roots*, which are people whom the user trusts
//! directly. Trust reaches others along attestations. The number of keys that attest somebody means
//! nothing by itself. There are two policies:
//!
//! - [`Policy::Flow`] limits how much trust passes through each attestation. An attacker that
//!   tricks somebody into one attestation gets only a few of its invented keys accepted.
//! - [`Policy::Introducers`] works like PGP. It accepts a person that one fully trusted or several
//!   marginally trusted people attest, within some steps from a root.
//!
//! [`WebOfTrust::explain`] gives the reasons for each decision. PROTOCOL.md has the formats, ID-23
//! to ID-27.

mod attestation;
mod carried;
mod explanation;
mod flow;
mod introducers;
mod net;
mod petname;
mod web;

pub use attestation::{Attestation, AttestationError, Attested, Level};
pub use carried::{CARRIES_ATTESTATION, CARRIES_PERSON};
pub use explanation::{Explanation, NotTrusted, Step};
pub use petname::{MAX_PETNAMES, PetnameError, Petnames};
pub use web::{AttestInserted, MAX_ATTESTATIONS_OF_ISSUER, Policy, WebFull, WebOfTrust};
