//! Arguments about invitations and devices.

use std::time::Duration;

use clap::{Args as ClapArgs, Subcommand};
use cs_proto::api::{Access, UsesQuery};

use super::InSpace;
use crate::commands::args::complete;
use crate::text::input::values::{end, lifetime, yes_or_no};

#[derive(Debug, ClapArgs)]
pub(crate) struct Invitation {
    /// The invited device may only read
    #[arg(long, conflicts_with = "manage")]
    pub(crate) read_only: bool,
    /// The invited device may read and write. Without a terminal to ask in, that is the default
    #[arg(long, conflicts_with_all = ["read_only", "manage"])]
    pub(crate) write: bool,
    /// The invited device may also invite and revoke others
    #[arg(long)]
    pub(crate) manage: bool,
    /// The invited device is your own. It may manage, and gets your other folders, backups and servers
    #[arg(long, conflicts_with_all = ["read_only", "write"])]
    pub(crate) own: bool,
    /// How long the invitation works: 30min, 12h, 7d
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = lifetime)]
    pub(crate) expires: Duration,
    /// Whether the invited device may read what was written before it joins. With `share`, this
    /// also holds for all later devices
    #[arg(long, value_name = "yes|no", value_parser = yes_or_no)]
    pub(crate) history: Option<bool>,
    /// Let the devices of this space find each other across the internet, through the BitTorrent DHT
    /// and public STUN servers. These see their IP addresses
    #[arg(long)]
    pub(crate) internet: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct Invite {
    #[command(flatten)]
    pub(crate) space: InSpace,
    #[command(flatten)]
    pub(crate) access: Invitation,
    /// Share only this directory. The guest gets it as a folder of its own, and sees nothing of the
    /// rest
    #[arg(long, value_name = "PATH", conflicts_with_all = ["keeper", "own"], add = complete::paths())]
    pub(crate) path: Option<String>,
    /// End the access after a time (30d) or after a date (2027-01-31)
    #[arg(long, value_name = "TIME", conflicts_with_all = ["manage", "keeper", "own"], value_parser = end)]
    pub(crate) until: Option<u64>,
    /// Invite a keeper: a machine that stores the space and cannot read it. Run `cosync keep CODE`
    /// there
    #[arg(long, conflicts_with_all = ["read_only", "write", "manage", "own", "history"])]
    pub(crate) keeper: bool,
    /// Offer the space to a device or server that this one knows already, without a code
    #[arg(long, value_name = "DEVICE", add = complete::devices())]
    pub(crate) with: Option<String>,
    /// Let this many devices join with the invitation
    #[arg(long, value_name = "N", conflicts_with_all = ["keeper", "with", "own"])]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(UsesQuery::MOST)))]
    pub(crate) uses: Option<u32>,
    /// Print the QR code even if standard output is not a terminal
    #[arg(long)]
    pub(crate) qr: bool,
}

impl Invitation {
    /// Returns the rights that an option sets.
    pub(crate) fn chosen(&self) -> Option<Access> {
        let options = [
            (self.read_only, Access::Read),
            (self.write, Access::Write),
            (self.manage || self.own, Access::Manage),
        ];
        options.into_iter().find_map(|(is_given, access)| is_given.then_some(access))
    }
}

/// What becomes of the access of a lost device.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct EndAccess {
    /// End the lost device's access to all spaces, without asking
    #[arg(long)]
    pub(crate) revoke: bool,
    /// Also revoke the devices and guests that it has admitted
    #[arg(long, requires = "revoke")]
    pub(crate) admitted: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DeviceCommand {
    /// List your devices
    List,
    /// Print the text that `device add` needs for a device that it cannot reach, or that runs an older cosync
    Consent {
        /// Full ID of your first device, as `cosync id` prints it there
        person: String,
    },
    /// Make a device that this one syncs with your own; run it on both
    ///
    /// With a consent, it runs only on your first device. The first time, it then prints a key for
    /// `device recover`.
    Add {
        /// Name of the device, or the beginning of its ID. With a consent, its full ID
        #[arg(add = complete::devices())]
        node: String,
        /// The text that `device consent` printed on that device
        consent: Option<String>,
        /// A name for the new device, with a consent
        #[arg(long, default_value = "device", requires = "consent")]
        label: String,
    },
    /// Remove one of your own devices, and offer to end its access to all spaces
    Remove {
        /// ID of the device, the beginning of it, or its label
        #[arg(value_name = "DEVICE", add = complete::devices())]
        node: String,
        #[command(flatten)]
        end: EndAccess,
    },
    /// Print a key that brings everything back from keepers when all devices are gone
    ///
    /// Anybody who has the key can read and manage the spaces. Keep it on paper or in a safe.
    /// After `cosync revoke`, the key cannot read later changes. It still opens earlier files on a disk or bucket.
    RecoveryKey,
    /// Invite and revoke with a device that was restored from a backup, when all others are gone
    ///
    /// Such a device normally waits until it has met another one, which tells it what the backup
    /// lacks. If it does not wait and such a device comes back, it can lose the right to manage.
    TakeOver,
    /// Replace your lost or stolen first device with this device
    ///
    /// It offers to end the access of that device to all spaces.
    ///
    /// With a key of `device recovery-key`, `device recover KEY DIR` is the same as `recover`.
    Recover {
        /// Full ID of the device on which you first ran `device add`
        person: String,
        /// The key that `device add` or the last `device recover` printed, or `-` to read it from
        /// standard input
        key: String,
        #[command(flatten)]
        end: EndAccess,
    },
}
