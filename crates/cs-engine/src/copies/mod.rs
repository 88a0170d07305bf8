//! The one account of copies: who has confirmed a version, and whether anybody could read it there.
//!
//! What is unknown is not a copy. These count:
//!
//! - **A device** that has the keys of the version, and that reported to have everything at some
//!   time after the version was written. It must have been connected recently.
//! - **Keepers** that have confirmed all chunks, while enough of them are connected to restore these.
//!   One of them must have the operation. A recovery key or a recent device must have the keys.
//!
//! Keys are known from the control graph, so the rules also hold for peers of older versions.
//! Before `free` removes a file, it also gets a proof and a lease for each copy (NODE-26).
//!
//! | Module | What it does |
//! |---|---|
//! | `items` | lists what can be lost |
//! | `account` | has the rules for one item |
//! | `safety` | adds up the items, for `safe`, `leave` and `revoke` |
//! | `devices` | describes each device, for `status` and `who` |
//! | `risk` | caches the totals, for `health` |

mod account;
mod devices;
mod items;
mod risk;
mod safety;

use std::time::Duration;

pub(crate) use risk::{Risk, RiskCache};

use crate::documents::Documents;
use crate::files::Files;
use crate::files::tree::Tree;
use crate::keepers::Keepers;
use crate::projection::Projection;
use crate::replica::Replica;
use crate::replication::neighbours::Neighbours;
use crate::replication::seen::Seen;
use crate::replication::{Links, Summary};
use crate::signer::Signer;

/// How long the report of a device counts, unless the user chooses another time.
pub(crate) const RECENT: Duration = Duration::from_secs(7 * 24 * 60 * 60);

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
    pub(crate) keepers: &'a Keepers,
    /// The summary of this device.
    pub(crate) summary: Summary,
    /// A device that was not connected for this time does not count.
    pub(crate) within: Duration,
}
