//! The one account of copies: who has confirmed a version, and whether anybody could read it there.
//!
//! What is unknown is not a copy. These count:
//!
//! - **A device** that has the keys of the version, and that reported to have everything at some
//!   time after the version was written. It must have been connected recently, and must not have
//!   failed to prove the version.
//! - **Keepers** that have recently confirmed all chunks, while enough of them are connected to
//!   restore these. One of them must have the operation. A recovery key or a recent device must have
//!   the keys.
//!
//! Keys are known from the control graph, so the rules also hold for peers of older versions.
//! Before `free` removes a file, it also gets a proof and a lease for each copy (NODE-26).
//!
//! | Module | What it does |
//! |---|---|
//! | `items` | lists what can be lost |
//! | `account` | has the rules for one item |
//! | `safety` | adds up the items, for `safe`, `leave` and `revoke` |
//! | `backup` | does the same for the keepers alone, and names those that fail |
//! | `single` | describes each disk, each bucket, and the keeper machines |
//! | `cached` | keeps the figures of `backup` and `risk` while nothing changes |
//! | `settled` | lets `backup` count only what has changed |
//! | `devices` | describes each device, for `status` and `who` |
//! | `room` | finds the keepers that are full |
//! | `checks` | checks the copies before `safe` reports them |
//! | `proving` | has other devices prove their copies |
//! | `risk` | caches the totals, for `health` |

mod account;
mod backup;
mod cached;
mod checks;
mod devices;
mod items;
mod proving;
mod risk;
mod room;
mod safety;
mod settled;
mod single;

use std::time::Duration;

use crate::backup::Keepers;
use crate::documents::Documents;
use crate::documents::projection::Projection;
use crate::files::Files;
use crate::files::tree::Tree;
use crate::replica::Replica;
use crate::replica::replication::neighbours::Neighbours;
use crate::replica::replication::roster::Roster;
use crate::replica::replication::seen::Seen;
use crate::replica::replication::{Links, Summary};
use crate::replica::signer::Signer;

pub(crate) use backup::LagCache;
pub(crate) use checks::{Check, Checks};
pub(crate) use proving::Channels;
pub(crate) use risk::RiskCache;

/// What the rules about copies read of a space.
pub(crate) struct View<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) links: &'a Links,
    pub(crate) tree: &'a Tree,
    pub(crate) documents: &'a Documents,
    pub(crate) files: &'a Files,
    pub(crate) projection: &'a Projection,
    pub(crate) signer: &'a Signer,
    pub(crate) seen: &'a Seen,
    pub(crate) neighbours: &'a Neighbours,
    pub(crate) roster: &'a Roster,
    pub(crate) keepers: &'a Keepers,
    pub(crate) checks: &'a Checks,
    /// The check that has just ended, if the report is for it.
    pub(crate) check: Option<&'a Check>,
    /// The summary of this device.
    pub(crate) summary: Summary,
    /// A confirmation that is older than this does not count. That of a connected device is new.
    pub(crate) within: Duration,
}
