//! Meeting through the internet, one's own server, and spaces that are offered to known devices.

use serde::{Deserialize, Serialize};

/// The fields of [`Call::Internet`](super::Call::Internet).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct InternetQuery {
    /// The space to change. It may be left out if there is only one.
    pub space: Option<String>,
    /// The new choice. `None` changes nothing.
    pub is_on: Option<bool>,
}

/// The spaces whose devices meet through the BitTorrent DHT.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct InternetUse {
    /// Whether this node was built with the feature `internet`.
    pub is_available: bool,
    /// The IDs of the spaces.
    pub spaces: Vec<String>,
}

/// The fields of [`Call::Offer`](super::Call::Offer).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OfferQuery {
    /// A member of any space, or a server: its name, or the beginning of its ID.
    pub device: String,
    /// An open invitation of this node. Without one, the device is only looked up.
    #[serde(default)]
    pub invitation: Option<String>,
}

/// A device or server that spaces can be offered to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Recipient {
    /// Its ID.
    pub node: String,
    /// Its name, or else the beginning of its ID.
    pub name: String,
    /// Whether it reads no space of this device, and so gets invitations for keepers.
    pub is_keeper: bool,
    /// Whether there is a session with it.
    pub connected: bool,
    /// Whether it is a server to which `cosync share` sends each new folder.
    #[serde(default)]
    pub is_for_all: bool,
}

/// The open offers, and the servers of this device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Offers {
    /// The spaces that other devices offer to this one.
    pub received: Vec<Offer>,
    /// The spaces that this device offers.
    pub sent: Vec<Offer>,
    /// The servers that this device is attached to.
    pub servers: Vec<Recipient>,
}

/// A space that one device offers to another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Offer {
    /// The ID of the space.
    pub space: String,
    /// The name of the space on the device that offers it.
    pub name: String,
    /// The ID of the other device.
    pub node: String,
    /// The name of the other device, or else the beginning of its ID.
    pub device: String,
    /// `read`, `write`, `manage`, or `relay` for a keeper.
    pub access: String,
    /// The invitation. [`Request::Join`](super::Request::Join) accepts it, and
    /// [`Request::Withdraw`](super::Request::Withdraw) ends the offer, on either device.
    pub invitation: String,
    /// Unix time in milliseconds at which the offer ends.
    pub expires_unix_ms: u64,
    /// Whether the other device has declined it.
    pub is_declined: bool,
}

/// The fields of [`Call::Own`](super::Call::Own). Without any, it only lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct OwnQuery {
    /// A member that the user calls their own: its name, or the beginning of its ID.
    pub device: Option<String>,
    /// An open invitation with the right to manage. The user calls the device that redeems it their own.
    pub invitation: Option<String>,
    /// An open invitation whose rights the user has not chosen. A device that has an offer of its space gets the
    /// rights of that offer.
    pub plain_invitation: Option<String>,
    /// The ID of an own device that the user has revoked. The user's other devices then revoke it too.
    pub lost: Option<String>,
    /// Limits [`OwnDevices::asking`] to those that have invited this device to this space.
    pub space: Option<String>,
}

/// The user's other devices. A device becomes one when the user has said so on both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnDevices {
    /// Those that have a space in common with this device.
    pub devices: Vec<Recipient>,
    /// The managers that call this device their own, and wait for its user.
    pub asking: Vec<Recipient>,
    /// The devices that this one calls its own, and that are not registered yet.
    pub waiting: Vec<Recipient>,
}

impl OwnDevices {
    /// For how many seconds a folder is offered to an own device.
    pub const OFFER_S: u64 = 30 * 24 * 60 * 60;
}

/// The fields of [`Call::Serve`](super::Call::Serve).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServeQuery {
    /// The bytes that all spaces together may take.
    pub room: u64,
    /// An absolute path, below which each further space gets a directory. `None` changes nothing.
    #[serde(default)]
    pub dir: Option<String>,
    /// The name of this machine's location. `None` changes nothing.
    #[serde(default)]
    pub place: Option<String>,
    /// For how many seconds all spaces here delay removals. `None` changes nothing.
    #[serde(default)]
    pub hold_s: Option<u64>,
    /// Whether to make a new line. All devices need it before they can send further spaces.
    #[serde(default)]
    pub new_line: bool,
    /// The host name by which devices follow this machine to a new address. An empty one removes it, and
    /// `None` changes nothing.
    #[serde(default)]
    pub host: Option<String>,
    /// Whether it serves only its owners and the members of its spaces. `None` changes nothing.
    #[serde(default)]
    pub is_private: Option<bool>,
}

/// How devices attach to this server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServerLine {
    /// The text for [`AttachQuery::line`].
    pub line: String,
    /// The addresses in it, the public ones first.
    pub addresses: Vec<String>,
    /// Whether one of them is public.
    pub is_public: bool,
    /// As [`ServeQuery::is_private`].
    #[serde(default)]
    pub is_private: bool,
}

/// The fields of [`Call::Attach`](super::Call::Attach).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AttachQuery {
    /// The text that `cosync serve` printed.
    pub line: String,
    /// Whether `cosync share` sends it later folders.
    #[serde(default)]
    pub is_for_all: bool,
    /// The time limit in seconds.
    #[serde(default)]
    pub limit_s: Option<u64>,
}

/// A server that has accepted this device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Attached {
    /// The server.
    pub server: Recipient,
    /// Its room for all spaces, in bytes.
    pub room: u64,
    /// The names of the spaces that name it as their hub now.
    #[serde(default)]
    pub hub_of: Vec<String>,
}
