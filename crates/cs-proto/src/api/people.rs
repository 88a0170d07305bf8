//! Members of a space, devices of a person, invitations and policies.

use cs_identity::Rights;
use serde::{Deserialize, Serialize};

use super::DeviceHolding;

/// [`Member::called`] of a recovery key. The key counts as a member, but is not a device.
pub const RECOVERY_KEY: &str = "recovery key";

/// A space of a recovery key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Recoverable {
    /// The ID of the space.
    pub space: String,
    /// Its name when the key was made. A later space is named after its ID.
    pub name: String,
    /// Whether a keeper of it has accepted the key.
    pub found: bool,
    /// Its folder, if this device has the space already.
    pub folder: Option<String>,
}

/// A member of a space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member's ID.
    pub node: String,
    /// `read`, `write`, `manage` or, for a keeper, `relay`. `none` if its access has ended.
    /// `guest` if it has only one directory, which `why` names.
    pub access: String,
    /// Whether this is the device that answers.
    pub me: bool,
    /// Whether the member is connected.
    pub connected: bool,
    /// Whether it is connected and has the same operations and the content of every file.
    pub in_sync: bool,
    /// The name that the user gave it.
    #[serde(default)]
    pub name: Option<String>,
    /// Its name: given by the user, else its own.
    #[serde(default)]
    pub called: Option<String>,
    /// The ID of the person whose device it is, if that differs from its own.
    #[serde(default)]
    pub person: Option<String>,
    /// Whether the person at this device knows the member's person, directly or through others.
    #[serde(default)]
    pub trusted: bool,
    /// Why the member is trusted or not. Empty for this device.
    #[serde(default)]
    pub why: String,
    /// A warning if two machines may use its key.
    #[serde(default)]
    pub warning: Option<String>,
    /// The content that it has, as it last reported; `None` for this device.
    #[serde(default)]
    pub has: Option<DeviceHolding>,
}

/// The builds of cosync that devices ran when they were last connected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Builds {
    /// The name of each known build, such as `0.1.1 (1a2b3c4d5e)`, by the ID of its device.
    pub devices: std::collections::BTreeMap<String, String>,
}

/// A device of a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// The node ID of the device.
    pub node: String,
    /// The label that its person gave it. Without one, the name from `cosync name`, or its own
    /// name.
    pub label: String,
    /// Whether this is the device that answers.
    pub me: bool,
    /// Whether it certifies the person's other devices.
    pub speaks: bool,
}

/// An invitation that still works.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// Name of the space.
    pub space: String,
    /// The short code, `XXXXX-XXXXX`, by which the invitation can also be withdrawn.
    pub code: String,
    /// The rights of the invited device: `read`, `write`, `manage` or, for a keeper, `relay`.
    pub access: String,
    /// Unix time in milliseconds at which it ends.
    pub expires_unix_ms: u64,
}

/// The options of [`Call::Uses`](super::Call::Uses).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UsesQuery {
    /// The code or the full text of an open invitation. `None` changes nothing.
    #[serde(default)]
    pub invitation: Option<String>,
    /// How many devices it admits in all, from 1 to [`Self::MOST`].
    #[serde(default)]
    pub most: u32,
    /// The only space for [`Uses::of_others`]. `None` means all.
    #[serde(default)]
    pub space: Option<String>,
}

impl UsesQuery {
    /// The most devices that one invitation admits.
    pub const MOST: u32 = 1000;
}

/// What has become of invitations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Uses {
    /// The open ones that admit several devices. By its code, how many each has admitted, and how many
    /// it admits in all.
    pub invitations: std::collections::BTreeMap<String, (u32, u32)>,
    /// The codes that a wrong guess has made void. Their full invitations are still open.
    #[serde(default)]
    pub spent: Vec<String>,
    /// By its code, the name of the device that has used an invitation up. It is listed until it expires.
    #[serde(default)]
    pub used_by: std::collections::BTreeMap<String, String>,
    /// The open invitations of other managers, as these last reported them.
    #[serde(default)]
    pub of_others: Vec<OthersInvitation>,
}

/// An open invitation that another manager has made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OthersInvitation {
    /// The beginning of its ID. [`Request::Withdraw`](super::Request::Withdraw) takes it in place of a code.
    pub id: String,
    /// The name of the space on this device.
    pub space: String,
    /// The name of the manager, or else the beginning of its ID.
    pub device: String,
    /// `read`, `write`, `manage`, or `relay` for a keeper.
    pub access: String,
    /// How many devices it has admitted, and how many it admits in all.
    pub uses: (u32, u32),
    /// Unix time in milliseconds at which it expires.
    pub expires_unix_ms: u64,
}

/// The choices of an invitation, for [`Request::InviteWith`](super::Request::InviteWith).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InviteWith {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// The only directory that the invited device gets; `None` for the whole space. The directory
    /// is a space of its own, which is created if it does not exist yet. The invited device sees
    /// nothing of the rest.
    #[serde(default)]
    pub path: Option<String>,
    /// The rights of the invited device.
    pub access: Access,
    /// Lifetime of the invitation in seconds.
    pub expires_s: u64,
    /// Whether the invited device may read what was written before it joins. `None` means the
    /// policy of the space. A guest then gets the present files, without their past.
    #[serde(default)]
    pub history: Option<bool>,
    /// When the access of the invited device ends, as Unix time in milliseconds. `None` for never.
    #[serde(default)]
    pub until_unix_ms: Option<u64>,
}

/// The rights of an invited device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    /// Read only. Every device refuses changes by the invited device.
    Read,
    /// Read and write.
    #[default]
    Write,
    /// Read, write, invite and revoke.
    Manage,
}

/// A new invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invited {
    /// ID of the space.
    pub space: String,
    /// The name of the space on this device.
    pub name: String,
    /// The short code. It works once, and one wrong guess makes it void.
    pub code: String,
    /// The full invitation. It works once, and contains the addresses of this device.
    pub invitation: String,
    /// Unix time in milliseconds at which the code and the invitation expire.
    pub expires_unix_ms: u64,
}

/// A policy for a path and everything below it that has no policy of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathPolicy {
    /// The path; empty for the whole space.
    pub path: String,
    /// The name of the policy: see [`Request::SetPolicy`](super::Request::SetPolicy).
    pub name: String,
    /// The value of the policy, such as `4+2`.
    pub value: String,
}

/// How much weight other members give to a confirmation that the user knows a person.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trust {
    /// This confirmation is enough by itself.
    #[default]
    Full,
    /// Several such confirmations are needed.
    Marginal,
    /// The confirmation is withdrawn.
    Withdrawn,
}

impl Access {
    /// Returns the rights that this access stands for.
    #[must_use]
    pub fn rights(self) -> Rights {
        match self {
            Self::Read => Rights::RELAY | Rights::READ,
            Self::Write => Rights::RELAY | Rights::READ | Rights::WRITE,
            Self::Manage => Rights::ALL,
        }
    }
}

impl From<Trust> for cs_identity::trust::Level {
    fn from(trust: Trust) -> Self {
        match trust {
            Trust::Full => Self::Full,
            Trust::Marginal => Self::Marginal,
            Trust::Withdrawn => Self::Withdrawn,
        }
    }
}
