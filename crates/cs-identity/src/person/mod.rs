//! People: sets of devices, each certified by the person's key.
//!
//! The first key of a person is the person's ID. It begins the person's log with a *founding*
//! statement. Later statements certify devices and withdraw them. Each device must consent.
//!
//! A *succession* replaces the current key, and lists the devices that remain. A person can publish
//! the hash of the next key in advance, as a *commitment*. A thief of the current key can then
//! neither make nor prevent a succession.
//!
//! A statement counts only if all that it builds on counts. The devices of a person follow from the
//! set of statements alone, whatever the order of arrival. PROTOCOL.md has the formats, ID-18 to
//! ID-22.

mod ledger;
mod people;
mod statement;

pub use ledger::{PersonFault, PersonInserted, PersonLog, PersonState};
pub use people::People;
pub use statement::{
    Certificate, Commitment, Consent, MAX_DEVICES, MAX_LABEL_BYTES, MAX_LINE, PersonAction, PersonDraft,
    PersonDraftError, PersonStatement,
};
