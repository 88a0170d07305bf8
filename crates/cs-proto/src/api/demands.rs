//! Classifies each request. The matches have no default, so a new request does not compile without its line.

use std::slice::from_ref;

use serde_json::Value;

use super::{Call, Cursor, DhtAsk, Request, Until, WithheldAction};

/// What a request demands of the node.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Demands<'a> {
    /// Whether it may change the store, so that its answer must wait for the disk.
    pub writes: bool,
    /// The space of `needs` and `looks_up`.
    pub space: Option<&'a str>,
    /// The paths whose operations must be here. An empty list means all paths.
    pub needs: Option<&'a [String]>,
    /// The paths on whose existence the answer depends. An empty path means any.
    pub looks_up: &'a [String],
    /// Whether it depends on all that is below them.
    pub lists: bool,
    /// A list of paths, whose length is limited.
    pub paths: &'a [String],
    /// Names of versions.
    pub versions: [Option<&'a String>; 2],
    /// The versions that a decision has seen.
    pub seen: &'a [String],
    /// A place in a document.
    pub place: Option<&'a str>,
    /// Cursors in a document.
    pub cursors: &'a [Cursor],
    /// The content that it brings.
    pub payload: Option<Payload<'a>>,
}

/// The content that a request brings.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Payload<'a> {
    /// Text of JSON, with this many bytes.
    Text(usize),
    /// A value.
    Json(&'a Value),
    /// Content whose size is not measured.
    Unmeasured,
}

const ALL_PATHS: &[String] = &[];

impl Call {
    /// Returns what this call demands of the node.
    #[doc(hidden)]
    pub fn demands(&self) -> Demands<'_> {
        use Call::*;
        let read = Demands::default();
        let write = Demands { writes: true, ..read };
        match self {
            Request(request) => of_request(request),
            Text(asked) => {
                let payload = asked.value.as_ref().map(|text| Payload::Text(text.len()));
                Demands { payload, ..of_request(&asked.rest) }
            }
            Past(query) => read.opening(&query.space, query.path.as_slice()),
            Version(query) => read.opening(&query.space, from_ref(&query.path)).at(query.version.as_ref()),
            ListPage(query) => read.looking_up(&query.space, from_ref(&query.path)),
            Write(asked) => Demands {
                looks_up: if asked.if_absent { from_ref(&asked.path) } else { &[] },
                payload: Some(Payload::Json(&asked.value)),
                ..write.needing(&asked.space, from_ref(&asked.path)).at(asked.base.as_ref())
            },
            Wait(super::Wait { space, until: Until::Arrived(path), .. }) => {
                read.needing(space, from_ref(path))
            }
            Self::Value(query) | Rivals(query) => read.opening(&query.space, from_ref(&query.path)),
            Patches(query) => read.needing(&query.space, from_ref(&query.path)),
            Edit(asked) => write.opening(&asked.space, from_ref(&asked.path)).at(asked.base.as_ref()),
            Undo(query) | Redo(query) => write.needing(&query.space, from_ref(&query.path)),
            Choose(asked) => write.opening(&asked.space, from_ref(&asked.path)),
            RenameDocument(asked) => {
                write.needing(&asked.space, ALL_PATHS).looking_up(&asked.space, from_ref(&asked.path))
            }
            Create(asked) => Demands { paths: &asked.only, ..write },
            Show(asked) => Demands { cursors: &asked.cursors, ..write },
            Uses(query) => Demands { writes: query.invitation.is_some(), ..read },
            Own(query) => {
                let changes = [&query.device, &query.invitation, &query.plain_invitation, &query.lost];
                Demands { writes: changes.iter().any(|it| it.is_some()), ..read }
            }
            Withheld(query) => Demands { writes: query.action != WithheldAction::List, ..read },
            Overwrites(query) => Demands { writes: query.accept, ..read },
            Follow(asked) => Demands { writes: asked.code.is_some(), ..read },
            Succeed(asked) => Demands { writes: asked.confirmed, ..read },
            Conditions | Offers | Traffic | Stores | Access(_) | Builds { .. } | HeldPage(_) => read,
            Backups(_) | Copies(_) | Check(_) | ContinueCheck(_) | LastCopies(_) => read,
            Chunk { .. } | Browse(_) | Known(_) | Wait(_) | Watch(_) | Present(_) | Revision { .. } => read,
            HandOver(_) | RecoverWith(_) | KeepWith(_) | AttachStore(_) | NameMoment(_) => write,
            Internet(_) | Offer(_) | Serve(_) | Attach(_) | ForgetServer { .. } => write,
            Rewind(_) | Upload(_) => write,
        }
    }
}

fn of_request(request: &Request) -> Demands<'_> {
    use Request::*;
    let read = Demands::default();
    let write = Demands { writes: true, ..read };
    let upload = Demands { payload: Some(Payload::Unmeasured), ..write };
    match request {
        Get { space, path } | Read { space, path } | Layout { space, path } => {
            read.opening(space, from_ref(path))
        }
        Content { space, path, version } => read.opening(space, from_ref(path)).at(version.as_ref()),
        Difference { space, path, from, to } => {
            Demands { versions: [from.as_ref(), to.as_ref()], ..read.opening(space, from_ref(path)) }
        }
        List { space, prefix } => Demands { lists: true, ..read.looking_up(space, from_ref(prefix)) },
        Log { space, path, .. } | Conflicts { space, path } => read.looking_up(space, path.as_slice()),
        Absent { space, .. } => read.needing(space, ALL_PATHS),
        PutEach { space, path, .. } if path.trim_matches('/').is_empty() => upload.needing(space, ALL_PATHS),
        Put { space, path, .. } | PutEach { space, path, .. } => upload.needing(space, from_ref(path)),
        Merge { space, path, base, .. } => upload.opening(space, from_ref(path)).at(Some(base)),
        Set { space, path, key, .. } => Demands { place: Some(key), ..upload.opening(space, from_ref(path)) },
        Settle { seen, .. } => Demands { seen: seen.as_deref().unwrap_or_default(), ..upload },
        Decide { seen, .. } => Demands { seen, ..write },
        Restore { space, path, version } => write.opening(space, from_ref(path)).at(version.as_ref()),
        Purge { space, path } | Relocate { space, from: path, .. } => {
            write.needing(space, ALL_PATHS).looking_up(space, from_ref(path))
        }
        Want { space, paths } => Demands { paths, ..write.needing(space, paths) },
        Delete { space, paths } => Demands { paths, ..write.opening(space, paths) },
        Free { space, paths, .. } => Demands { paths, ..write.looking_up(space, paths) },
        Skip { paths, .. } | DecideDeletions { paths, .. } | JoinWith { only: paths, .. } => {
            Demands { paths, ..write }
        }
        InviteWith(invite) => write.looking_up(&invite.space, invite.path.as_slice()),
        Dht(ask) => Demands { writes: matches!(ask, DhtAsk::Put { .. }), ..read },
        Status | Doctor { .. } | Health | HealthOfAll | Logs { .. } | Net | Limits | Pauses | Stop => read,
        Changes { .. } | Arriving { .. } | Arrival { .. } | Chunk { .. } | Scan { .. } => read,
        Who { .. } | Devices | ThisDevice | Invitations { .. } | Policies { .. } => read,
        Safe { .. } | SafeEach { .. } | Comparison { .. } | Purges { .. } | HeldDeletions { .. } => read,
        Share { .. } | Join { .. } | Keep { .. } | Leave { .. } | LeaveEmpty { .. } => write,
        Invite { .. } | InviteKeeper { .. } | Withdraw { .. } | Revoke { .. } | Trust { .. } => write,
        SettleComparison { .. } | Revert { .. } | Resolve { .. } | Deletions { .. } => write,
        DeviceConsent { .. } | DeviceAdd { .. } | DeviceRemove { .. } | DeviceRecover { .. } => write,
        RecoveryKey | TakeOver | Recoverable { .. } | Recover { .. } => write,
        Name { .. } | Rename { .. } | Move { .. } | SetPolicy { .. } => write,
        Pause { .. } | PauseFor { .. } | Resume { .. } | SetLimit { .. } | UseMetered { .. } => write,
    }
}

impl<'a> Demands<'a> {
    fn needing(self, space: &'a Option<String>, paths: &'a [String]) -> Self {
        Self { space: space.as_deref(), needs: Some(paths), ..self }
    }

    fn looking_up(self, space: &'a Option<String>, paths: &'a [String]) -> Self {
        Self { space: space.as_deref(), looks_up: paths, ..self }
    }

    fn opening(self, space: &'a Option<String>, paths: &'a [String]) -> Self {
        self.needing(space, paths).looking_up(space, paths)
    }

    fn at(self, version: Option<&'a String>) -> Self {
        Self { versions: [version, None], ..self }
    }
}
