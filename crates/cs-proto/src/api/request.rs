//! Requests to a running node.

use serde::{Deserialize, Serialize};

use super::{Access, DhtAsk, Direction, InviteWith, Ours, Times, Trust};

/// A request to the node. Paths inside a space are UTF-8, with `/` between components.
///
/// `space` is the name of a space or the beginning of its ID. `None` means the only space of this
/// device.
///
/// This type is frozen: new requests are variants of [`Call`](super::Call).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case")]
pub enum Request {
    /// Returns the state of the node, its spaces and connected devices.
    Status,
    /// Creates a space for a folder and invites one device to it. If the folder is shared already,
    /// this only creates an invitation.
    Share {
        /// Absolute path of an existing directory.
        folder: String,
        /// The name of the space; `None` for that of the folder.
        name: Option<String>,
        /// The rights of the invited device.
        access: Access,
        /// Lifetime of the invitation in seconds.
        expires_s: u64,
        /// Sets whether devices that join may read what was written before. This becomes the policy
        /// of the space; `None` changes nothing.
        #[serde(default)]
        history: Option<bool>,
    },
    /// Returns log lines of this device. With `all` or `device`, also asks other devices.
    Logs {
        /// Adds devices of the same person, and devices in spaces that this one manages.
        #[serde(default)]
        all: bool,
        /// Only this device: its name or the beginning of its ID.
        #[serde(default)]
        device: Option<String>,
        /// Only lines that are at most this many seconds old.
        #[serde(default)]
        since_s: Option<u64>,
        /// Only lines of this severity and above: `info`, `warn` or `error`.
        #[serde(default)]
        level: Option<String>,
    },
    /// Redeems a code or an invitation.
    Join {
        /// A short code (`XXXXX-XXXXX`) or a full invitation (`cosync:…`).
        ticket: String,
        /// Absolute path of a directory, created if it is missing; `None` joins without a folder
        /// (documents only).
        folder: Option<String>,
        /// Seconds until the search for the inviting device ends. `None` means 45, and 3,600 is the
        /// maximum.
        #[serde(default)]
        limit_s: Option<u64>,
    },
    /// The same as `Join`, with a choice for files that are in the folder already.
    JoinWith {
        /// A short code or a full invitation.
        ticket: String,
        /// Absolute path of a directory, created if it is missing. If the text is empty, the space has
        /// no folder until a [`Request::Move`].
        folder: String,
        /// Seconds until the search for the inviting device ends. `None` means 45, and 3,600 is the
        /// maximum.
        #[serde(default)]
        limit_s: Option<u64>,
        /// The choice for files that differ.
        #[serde(default)]
        ours: Ours,
        /// The paths whose content this device fetches. An empty list means everything.
        #[serde(default)]
        only: Vec<String>,
        /// Whether the device also gets the names of all other paths. If so, an empty `only`
        /// fetches nothing.
        #[serde(default)]
        listed: bool,
    },
    /// Fetches these paths and keeps them. Without paths, gets the names of all files.
    Want {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Files and directories.
        paths: Vec<String>,
    },
    /// Does not fetch the content of these paths any more. Content that is in the folder already
    /// stays there, and in sync.
    Skip {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Files and directories.
        paths: Vec<String>,
    },
    /// Removes content from this device after other devices have proved that they have it. These
    /// paths are then skipped, as by [`Skip`](Self::Skip). The answer,
    /// [`Reply::Freed`](super::Reply::Freed), comes when the content has been removed.
    Free {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Files and directories.
        paths: Vec<String>,
        /// How many other devices must have each file, at least 1.
        copies: u32,
    },
    /// Deletes files and directories on all devices, even if their content is not on this one.
    Delete {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Files and directories.
        paths: Vec<String>,
    },
    /// Removes a file or directory with its old versions from all devices and keepers. Only devices
    /// that manage the space can do this. The answer is [`Reply::Purges`](super::Reply::Purges),
    /// with this purge first.
    Purge {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path. It may be deleted already.
        path: String,
    },
    /// Lists earlier purges, and the devices that have confirmed them.
    Purges {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Returns a few of the files that this device is fetching: the largest ones.
    Arriving {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Returns how a folder compares with its space, after a join with [`Ours::Ask`].
    Comparison {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Decides about files that differ, after a join with [`Ours::Ask`].
    SettleComparison {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The choice for these files.
        ours: Ours,
    },
    /// Creates another invitation to a space.
    Invite {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The rights of the invited device.
        access: Access,
        /// Lifetime in seconds.
        expires_s: u64,
        /// Whether the invited device may read what was written before it joins. `None` means the
        /// policy of the space.
        #[serde(default)]
        history: Option<bool>,
    },
    /// Creates an invitation with more choices.
    InviteWith(InviteWith),
    /// Invites a keeper: a machine that stores the space and cannot read it.
    InviteKeeper {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Lifetime in seconds.
        expires_s: u64,
    },
    /// Stores a space for its members, by an invitation from [`InviteKeeper`](Self::InviteKeeper).
    Keep {
        /// A short code or a full invitation.
        ticket: String,
        /// Bytes that the space may use here.
        room: u64,
        /// Absolute path of a directory for the data; `None` for a place in the state directory.
        #[serde(default)]
        dir: Option<String>,
        /// The place of this machine, such as `office`. Data is spread over several places. The
        /// name stays on this device.
        #[serde(default)]
        place: Option<String>,
        /// Seconds until the search for the inviting device ends. `None` means 45, and 3,600 is the
        /// maximum.
        #[serde(default)]
        limit_s: Option<u64>,
    },
    /// Returns which files would be lost with this device.
    Safe {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Only what is at or below this path.
        #[serde(default)]
        path: Option<String>,
    },
    /// Does the same as [`Request::Safe`], and also lists where each file is.
    SafeEach {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Only what is at or below this path.
        #[serde(default)]
        path: Option<String>,
    },
    /// Lists files and documents below a path.
    List {
        /// The space, by its name or ID.
        space: Option<String>,
        /// A path prefix; empty for everything.
        prefix: String,
    },
    /// Returns a JSON document, or the value of a JSON file.
    Get {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the document or file in the space.
        path: String,
    },
    /// The same as `Get`, with the version of the value.
    Read {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the document or file in the space.
        path: String,
    },
    /// Changes a JSON document or file to `value` by the smallest edits, so that concurrent edits
    /// merge.
    Put {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the document or file in the space.
        path: String,
        /// The new value.
        value: serde_json::Value,
    },
    /// Does the same as [`Put`](Self::Put) for up to [`MAX_PUT_EACH`](super::MAX_PUT_EACH)
    /// documents, with one write to the disk. Changes nothing if a name is not that of a document.
    PutEach {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The directory of the documents. Empty for the top of the space.
        path: String,
        /// The new value of each document, by its path in that directory.
        values: serde_json::Map<String, serde_json::Value>,
    },
    /// Merges `value` into a JSON document or file. Only what differs between `base` and `value` is
    /// changed, so later changes by others stay.
    Merge {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the document or file in the space.
        path: String,
        /// The version that `value` was made from: `at` of the reply to [`Read`](Self::Read).
        base: String,
        /// The value that the document would have without changes by others.
        value: serde_json::Value,
    },
    /// Changes one place of a JSON document or file.
    Set {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the document or file in the space.
        path: String,
        /// The place: a JSON pointer (`/todo/0/done`), or keys joined by dots (`todo.0.done`).
        key: String,
        /// The new value.
        value: serde_json::Value,
    },
    /// Lists changes, the newest first.
    Log {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Only changes at and below this path.
        path: Option<String>,
        /// The maximum number of changes.
        limit: usize,
    },
    /// Returns the changes since the last request, by this device and by others. The node collects
    /// them only for a minute after each request.
    Changes {
        /// The number from the last [`Reply::Changes`](super::Reply::Changes). `None` for the first
        /// request, which returns no changes.
        #[serde(default)]
        after: Option<u64>,
    },
    /// Restores an earlier version of a file or document on all devices.
    Restore {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the file or document in the space.
        path: String,
        /// The version, by the beginning of an ID in the log. `None` means the version before the
        /// last change.
        version: Option<String>,
    },
    /// Drops changes that this device had no right to make, and restores the space's files in the
    /// folder.
    Revert {
        /// The space, by its name or ID.
        space: Option<String>,
        /// A file, or a directory with everything below it.
        path: String,
    },
    /// Returns how much of a path, with everything below it, is in the folder.
    Arrival {
        /// The space, by its name or ID.
        space: Option<String>,
        /// A file or directory in the space.
        path: String,
    },
    /// Lists conflicts.
    Conflicts {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Only this path, with all its versions.
        path: Option<String>,
    },
    /// Decides which version of a conflict stays.
    Resolve {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path in conflict.
        path: String,
        /// `mine`, `theirs`, `newest`, or the beginning of a version's ID. `both` keeps the one
        /// in the folder, and writes the others to files next to it.
        keep: String,
    },
    /// The same as [`Resolve`](Self::Resolve) for a file, but replaces only versions that the user
    /// has seen. A version that has arrived since then stays in conflict.
    Decide {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path in conflict.
        path: String,
        /// As in [`Resolve`](Self::Resolve).
        keep: String,
        /// The IDs of the versions that the user has seen.
        seen: Vec<String>,
    },
    /// Ends the conflict of a file or document with content that the user wrote.
    Settle {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path in conflict.
        path: String,
        /// The bytes in Base64 (RFC 4648, section 4), at most 4 MiB.
        base64: String,
        /// The IDs of the versions that the user has seen; `None` means all. For a document, pass
        /// `at` from the reply to `Read`.
        #[serde(default)]
        seen: Option<Vec<String>>,
    },
    /// Returns the content of a file, at most 4 MiB.
    Content {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the file in the space.
        path: String,
        /// The version, by the beginning of an ID in the log. `None` means the present one, and
        /// [`COMMON_VERSION`](crate::api::COMMON_VERSION) the last one that the sides of a conflict
        /// have in common.
        #[serde(default)]
        version: Option<String>,
    },
    /// Lists the entries of a directory that are only on other devices, and not in the folder.
    Absent {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The directory; empty for the top of the space.
        path: String,
    },
    /// Renames a file or directory that is only on other devices. If a directory is partly in the
    /// folder, this renames only the entries that the folder lacks. The client then renames the
    /// directory in the folder. The new path must not exist.
    Relocate {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The present path.
        from: String,
        /// The new path.
        to: String,
    },
    /// Returns the chunks of the present version of a file, wherever its content is.
    Layout {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the file in the space.
        path: String,
    },
    /// Returns one chunk of a file: from the folder, or from another device. If no connected device
    /// has it, the problem is [`ProblemCode::Unreachable`](super::ProblemCode::Unreachable). The
    /// answer comes after 30 seconds at the latest.
    Chunk {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The version of the file, from [`Layout`](super::Layout).
        version: String,
        /// The chunk, as in [`Layout`](super::Layout).
        chunk: String,
    },
    /// Compares two versions of a file. Without versions, these are the sides of a conflict, or the
    /// versions before and after the last change.
    Difference {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The path of the file in the space.
        path: String,
        /// The first version, by the beginning of an ID in the log.
        #[serde(default)]
        from: Option<String>,
        /// The second version; `None` means the present one.
        #[serde(default)]
        to: Option<String>,
    },
    /// Accepts or undoes all deletions that were held back because there were so many.
    Deletions {
        /// The space, by its name or ID.
        space: Option<String>,
        /// `true` deletes the files here too, `false` restores them on all devices.
        accept: bool,
    },
    /// Lists the deletions that are held back.
    HeldDeletions {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// The same as [`Deletions`](Self::Deletions), only for some paths and what is below them.
    DecideDeletions {
        /// The space, by its name or ID.
        space: Option<String>,
        /// `true` deletes the files here too, `false` restores them on all devices.
        accept: bool,
        /// The paths. Files that belong to them, such as the journal of a database, are included.
        paths: Vec<String>,
    },
    /// Lists the members of a space, with their rights and when they were last seen.
    Who {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Gives a device a name that only this user sees.
    Name {
        /// The device: its ID or the beginning of it, or its present name.
        node: String,
        /// The name; `None` removes it.
        name: Option<String>,
    },
    /// Confirms to the members of a space that this user knows the person whose device it is. Can
    /// also withdraw this confirmation.
    Trust {
        /// The space; `None` means every space of which the device is a member.
        space: Option<String>,
        /// The device: its ID or the beginning of it, or its name.
        node: String,
        /// How much this confirmation counts.
        trust: Trust,
        /// A name for the device that others may use.
        name: Option<String>,
    },
    /// Lists the devices of this device's person.
    Devices,
    /// Returns this device's consent to belong to a person, for `DeviceAdd` on that person's first
    /// device.
    DeviceConsent {
        /// The ID of the person: that of their first device.
        person: String,
    },
    /// Certifies that a device belongs to this person.
    DeviceAdd {
        /// Its ID, in full.
        node: String,
        /// A name for it, of 1 to 64 bytes.
        label: String,
        /// The consent that `DeviceConsent` returned on that device.
        consent: String,
    },
    /// Revokes the certificate of a device.
    DeviceRemove {
        /// Its ID, the beginning of it, or its label.
        node: String,
    },
    /// Makes this device the one that certifies a person's devices, in place of the first device.
    DeviceRecover {
        /// The ID of the person.
        person: String,
        /// The recovery key from [`Reply::Recovery`](super::Reply::Recovery).
        key: String,
    },
    /// Renames a space on this device.
    Rename {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The new name. No other space on this device may have it.
        name: String,
    },
    /// Sets the folder of a space, after the directory was moved.
    Move {
        /// The space, by its name or ID.
        space: Option<String>,
        /// Absolute path of the directory.
        folder: String,
    },
    /// Leaves a space. The files of this device stay.
    Leave {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// The same as `Leave`, but first removes from the folder the files that other devices have.
    /// The answer is [`Reply::Freed`](super::Reply::Freed). The device leaves only if
    /// [`Freed::is_safe`](super::Freed::is_safe) is true.
    LeaveEmpty {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Lists invitations that still work.
    Invitations {
        /// The space; `None` means every one.
        space: Option<String>,
    },
    /// Withdraws an invitation.
    Withdraw {
        /// The short code of the invitation.
        code: String,
    },
    /// Lists the policies of a space.
    Policies {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Sets a policy for a path and everything below it.
    SetPolicy {
        /// The space, by its name or ID.
        space: Option<String>,
        /// `redundancy` (such as `4+2`, over keepers), `retention` (how long replaced versions
        /// stay, such as `90d`), `history` (whether new devices may read what was written before)
        /// or `merge` (how files merge).
        name: String,
        /// The value of the policy, such as `4+2` for `redundancy`.
        value: String,
        /// The path, or for `merge` a pattern; `None` for the whole space.
        #[serde(default)]
        path: Option<String>,
    },
    /// Creates a recovery key. With it, all spaces that this device manages can be restored from
    /// keepers.
    RecoveryKey,
    /// Lets a device that was restored from a backup invite and revoke, although it has met no
    /// other member since. This is for when all others are gone.
    TakeOver,
    /// Looks for keepers, and lists the spaces of a recovery key.
    Recoverable {
        /// The key from `RecoveryKey`.
        key: String,
        /// The same as in `Recover`.
        #[serde(default)]
        limit_s: Option<u64>,
    },
    /// Restores a space from keepers when all its devices are gone.
    Recover {
        /// The key from `RecoveryKey`.
        key: String,
        /// The ID of one of the spaces that `Recoverable` lists.
        space: String,
        /// Absolute path of a directory, created if it is missing.
        folder: String,
        /// Seconds until the search for a keeper ends. `None` means 45, and 3,600 is the maximum.
        #[serde(default)]
        limit_s: Option<u64>,
    },
    /// Takes all rights from a device, and gives new keys to the others.
    Revoke {
        /// The space, by its name or ID.
        space: Option<String>,
        /// The device's name, or the beginning of its ID.
        node: String,
    },
    /// Stops syncing a space, or all of them, until `resume`.
    Pause {
        /// The space; `None` means every one.
        space: Option<String>,
    },
    /// The same as `Pause`, for a limited time. The answer is
    /// [`Reply::Pauses`](super::Reply::Pauses).
    PauseFor {
        /// The space; `None` means every one.
        space: Option<String>,
        /// The time in seconds.
        seconds: u64,
    },
    /// Lists the pauses that end by themselves.
    Pauses,
    /// Continues syncing after `Pause`.
    Resume {
        /// The space; `None` means every one.
        space: Option<String>,
    },
    /// Lists the limits for the exchange of content.
    Limits,
    /// Sets a limit for the exchange of content. It replaces the one for the same direction, device
    /// and times. The answer lists all limits.
    SetLimit {
        /// Whether the limit is for content that this device sends or receives.
        direction: Direction,
        /// Bytes per second, at least 32,000. With `times`, `None` means no limit at these times.
        /// Without `times`, `None` removes all limits for this direction and device. If no device
        /// is named, it removes those of the whole direction.
        rate: Option<u64>,
        /// The times of day at which it holds; `None` for always.
        #[serde(default)]
        times: Option<Times>,
        /// A device, by its name or the beginning of its ID; `None` for all devices together.
        #[serde(default)]
        device: Option<String>,
    },
    /// Sets whether content is also exchanged on metered networks. By default, transfers of content
    /// pause there.
    UseMetered {
        /// `true` to exchange content on metered networks too.
        allowed: bool,
    },
    /// Explains the state of spaces, devices and the network, with causes and advice.
    Doctor {
        /// A space, a device, `dht`, `net`, `folder` or `healing`; `None` means everything.
        subject: Option<String>,
    },
    /// Returns indicators of how well sync works on this device.
    Health,
    /// Returns indicators of how well sync works on all devices of each space.
    HealthOfAll,
    /// Returns the node's network: its NAT, mapped port, relays, and the paths of its sessions.
    Net,
    /// Scans the whole folder. A running node answers when it has recorded the changes.
    Scan {
        /// The space, by its name or ID.
        space: Option<String>,
    },
    /// Returns the name of this device, and how new devices can find it.
    ThisDevice,
    /// Sends a request to the DHT.
    Dht(DhtAsk),
    /// Stops the node in an orderly way.
    Stop,
}
