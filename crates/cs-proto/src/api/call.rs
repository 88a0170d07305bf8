//! The place for new requests and replies. [`Request`] and [`Reply`] never change, since programs
//! match on all their variants.

use serde::{Deserialize, Serialize};

use super::{
    AccessQuery, AccessReport, AttachQuery, Attached, Backups, BackupsQuery, BrowsePage, BrowseQuery, Builds,
    CheckProgress, CheckQuery, CheckTicket, CopiesQuery, Create, Follow, HandOverProgress, HandOverQuery,
    InternetQuery, InternetUse, KeepWith, LastCopies, LastCopiesQuery, ListPage, ListQuery, MassOverwrites,
    NameMoment, OfferQuery, Offers, OverwritesQuery, PastEntry, PastPage, PastQuery, Present, Recipient,
    RecoverWith, Reply, Request, Rewind, Rewound, ServeQuery, ServerLine, Show, Succeed, Successor,
    Successors, Traffic, Upload, Uses, UsesQuery, VersionQuery, Wait, Watch, Write,
};

/// Any request to a node. All of them use the same route, and name their kind in the field
/// `request`. [`Call::to_json`] and [`Call::from_json`] write and read all variants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Call {
    /// A request of the frozen set. A [`Response::Reply`] answers it.
    #[serde(skip)]
    Request(Request),
    /// A request of the frozen set about one JSON value, which stays text. A [`Response::Text`] or a
    /// [`Response::Reply`] answers it.
    #[serde(skip)]
    Text(super::WithText<Request>),
    /// Does the same as [`Request::Safe`], with more options. A [`Reply::Safe`] answers it.
    Copies(CopiesQuery),
    /// Begins to check the copies, and then does the same as [`Call::Copies`]. A [`Response::Check`]
    /// answers it.
    Check(CheckQuery),
    /// Asks how far a check is. A [`Response::Check`] answers it.
    ContinueCheck(CheckTicket),
    /// Has a keeper copy its pieces to the others, before it is revoked. A [`Response::HandOver`]
    /// answers it at once.
    HandOver(HandOverQuery),
    /// Asks what the space may lose with a member. A [`Response::LastCopies`] answers it.
    LastCopies(LastCopiesQuery),
    /// Asks where a device has access, and whom it has admitted. A [`Response::Access`] answers it.
    Access(AccessQuery),
    /// Asks which build of cosync each member runs. A [`Response::Builds`] answers it.
    Builds {
        /// The name or ID of the space. It may be left out if there is only one.
        #[serde(default)]
        space: Option<String>,
    },
    /// Lists paths as they were at an earlier time. A [`Response::Past`] answers it.
    Past(PastQuery),
    /// Lists one page of a directory or of a search. A [`Response::Browse`] answers it.
    Browse(BrowseQuery),
    /// Asks for the chunks of a version, or the text of a document. A [`Response::Stored`] answers it.
    Version(VersionQuery),
    /// Asks for the bytes that were exchanged with each device. A [`Response::Traffic`] answers it.
    Traffic,
    /// Puts paths back as they were. A [`Response::Rewound`] answers it.
    Rewind(Rewind),
    /// Lists mass overwrites, or accepts them. A [`Response::Overwrites`] answers it.
    Overwrites(OverwritesQuery),
    /// Does the same as [`Request::Recover`], with more options. A [`Reply::Joined`] answers it.
    RecoverWith(RecoverWith),
    /// Does the same as [`Request::Keep`], with more options. A [`Reply::Joined`] answers it.
    KeepWith(KeepWith),
    /// Makes this device the root of a space. A [`Response::Successor`] answers it.
    Succeed(Succeed),
    /// Lists successors, or decides about one. A [`Response::Successors`] answers it.
    Follow(Follow),
    /// Shows or sets which spaces use the BitTorrent DHT. A [`Response::Internet`] answers it.
    Internet(InternetQuery),
    /// Sends an invitation to a known device. A [`Response::Recipient`] answers it.
    Offer(OfferQuery),
    /// Lists open offers and servers. A [`Response::Offers`] answers it.
    Offers,
    /// Calls a device the user's own, or lists those. A [`Response::Own`] answers it.
    Own(super::OwnQuery),
    /// Makes this node keep spaces for the devices that have its line. A [`Response::ServerLine`]
    /// answers it.
    Serve(ServeQuery),
    /// Makes a server the hub of this device. A [`Response::Attached`] answers it.
    Attach(AttachQuery),
    /// Undoes [`Call::Attach`], and takes the hub out of the spaces that this device manages. A
    /// [`Reply::Done`] answers it.
    ForgetServer {
        /// The name or ID of the server.
        server: String,
    },
    /// Creates a space, and invites nobody. A [`Reply::Joined`] answers it.
    Create(Create),
    /// Writes a document. A [`Reply::Done`] answers it, or [`Response::Exists`].
    Write(Box<Write>),
    /// Adds a piece to a new file in the folder. A [`Reply::Done`] or [`Response::Uploaded`] answers it.
    Upload(Upload),
    /// Waits for a state of a space. A [`Response::Reached`] answers it.
    Wait(Wait),
    /// Waits for changes at and below a path. A [`Reply::Changes`] answers it.
    Watch(Watch),
    /// Waits until anything in the node may have changed, but at most 20 seconds. A
    /// [`Response::Revision`] answers it.
    Revision {
        /// The field `last` of the previous answer. With `None`, the answer comes at once.
        after: Option<u64>,
    },
    /// Shows the connected devices that this one has a document open. Nothing of that is stored. A
    /// [`Reply::Done`] answers it.
    Show(Show),
    /// Asks which devices have a document open. A [`Response::Present`] answers it.
    Present(Watch),
    /// Lets an invitation admit several devices, or asks how many each has admitted. A
    /// [`Response::Uses`] answers it.
    Uses(UsesQuery),
    /// Asks which spaces know some paths. A [`Response::Known`] answers it.
    Known(super::KnownQuery),
    /// Asks whether spaces are backed up, and how far back. A [`Response::Backups`] answers it.
    Backups(BackupsQuery),
    /// Keeps the state of a moment under a name, or releases it. A [`Reply::Done`] answers it.
    NameMoment(NameMoment),
    /// Lists one page of what [`Request::List`] lists at once. A [`Response::ListPage`] answers it.
    ListPage(ListQuery),
    /// Has a disk or a bucket keep a space. A [`Response::Stores`] with that store answers it.
    AttachStore(Box<super::AttachStore>),
    /// Lists the disks and buckets of all spaces. A [`Response::Stores`] answers it.
    Stores,
    /// The same as [`Request::Chunk`], also in JSON. A node in the same program answers it with
    /// [`Response::Bytes`], which saves the Base64.
    #[serde(skip_deserializing)]
    Chunk {
        /// The name or ID of the space.
        space: Option<String>,
        /// The version in a [`Layout`](super::Layout).
        version: String,
        /// One of its chunks.
        chunk: String,
    },
    /// Lists one page of what [`Request::HeldDeletions`] lists at once. A [`Response::HeldPage`] answers it.
    HeldPage(super::HeldQuery),
    /// Lists what a folder holds back, or lets it pass. A [`Response::Withheld`] answers it.
    Withheld(super::WithheldQuery),
    /// Asks for the status, and for what is wrong or waits. A [`Response::Conditions`] answers it.
    Conditions,
    /// Reads one place of a document. A [`Response::Value`] or [`Response::File`] answers it.
    Value(super::PlaceQuery),
    /// Applies patches to a document. [`Response::Patches`] answers it, with the changes since the base.
    Edit(super::Edit),
    /// Reverses the last [`Call::Edit`] of a document on this node. [`Response::Patches`] answers it.
    Undo(super::PatchesQuery),
    /// Reverses the last [`Call::Undo`]. [`Response::Patches`] answers it.
    Redo(super::PatchesQuery),
    /// Waits for changes of a document after a version, but at most 20 seconds. Without a version, it does not
    /// wait. [`Response::Patches`] or [`Response::File`] answers it.
    Patches(super::PatchesQuery),
    /// Lists the conflicts at and below a place of a document. [`Response::Rivals`] answers it.
    Rivals(super::PlaceQuery),
    /// Ends one conflict of a document. A [`Reply::Done`] answers it.
    Choose(super::Choose),
    /// Gives a document another path. A [`Reply::Done`] answers it.
    RenameDocument(super::RenameDocument),
}

/// The answer to a [`Call`]. [`Response::to_json`] and [`Response::from_json`] write and read all
/// variants.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Response {
    /// A reply of the frozen set.
    #[serde(skip)]
    Reply(Box<Reply>),
    /// A reply of the frozen set, whose JSON value stays text.
    #[serde(skip)]
    Text(Box<super::WithText<Reply>>),
    /// How far a check is, and its report at the end.
    Check(CheckProgress),
    /// How far a handover is.
    HandOver(HandOverProgress),
    /// What the space may lose with a member.
    LastCopies(LastCopies),
    /// The access of a device.
    Access(AccessReport),
    /// The builds of the members.
    Builds(Builds),
    /// Some paths of an earlier time.
    Past(PastPage),
    /// Some entries of a directory.
    Browse(BrowsePage),
    /// One version. Only its path, its kind, and its `layout` or `base64` are set.
    Stored(Box<PastEntry>),
    /// The bytes that were exchanged.
    Traffic {
        /// One for each connected device.
        devices: Vec<Traffic>,
    },
    /// How far an upload is.
    Uploaded(super::Uploaded),
    /// The result of a rewind.
    Rewound(Rewound),
    /// The mass overwrites whose old versions were kept when the call came.
    Overwrites(MassOverwrites),
    /// The successor that this device has made, or would make.
    Successor(Box<Successor>),
    /// The successors that this device follows, or was asked to follow.
    Successors(Successors),
    /// The spaces that use the BitTorrent DHT.
    Internet(InternetUse),
    /// The device that an offer is for.
    Recipient(Recipient),
    /// Open offers and servers.
    Offers(Offers),
    /// The user's other devices.
    Own(super::OwnDevices),
    /// How devices attach to this server.
    ServerLine(ServerLine),
    /// The server that has accepted this device.
    Attached(Attached),
    /// What has become of invitations.
    Uses(Uses),
    /// The paths that each space knows.
    Known(super::Known),
    /// The backups of spaces.
    Backups(Backups),
    /// Some entries of a listing.
    ListPage(ListPage),
    /// The path of a [`Write`] with `if_absent` has a value, so nothing was written.
    Exists,
    /// The space is in the state that a [`Wait`] names.
    Reached {
        /// The IDs of the devices that have everything, if the wait was for that.
        devices: Vec<String>,
    },
    /// A number that grows whenever the state of the node may have changed.
    Revision {
        /// Its present value.
        last: u64,
    },
    /// The other devices that have a document open.
    Present {
        /// The number for the next call.
        last: u64,
        /// Sorted by ID.
        devices: Vec<Present>,
    },
    /// Disks and buckets.
    Stores {
        /// One for each store in each space.
        stores: Vec<super::Store>,
    },
    /// Some deletions that are held back.
    HeldPage(super::HeldPage),
    /// The bytes of a chunk. In JSON, this is a [`Reply::Chunk`].
    #[serde(skip)]
    Bytes(Vec<u8>),
    /// What a folder held back.
    Withheld(super::Withheld),
    /// The status and the conditions.
    Conditions(super::Conditions),
    /// One place of a document.
    Value(super::ValueAt),
    /// The changes of a document.
    Patches(super::Patches),
    /// The conflicts of a document.
    Rivals {
        /// One for each place.
        conflicts: Vec<super::Rivals>,
    },
    /// The path is a file, and not a document. [`Request::Read`] and [`Call::Write`] work on JSON files too.
    File,
}
