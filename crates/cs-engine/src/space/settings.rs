//! The life of a space on this device: its stored settings, its start, a new folder, and its end.

use std::path::PathBuf;
use std::time::Duration;

use cs_identity::control::{Action, Draft, Statement};
use cs_identity::{Signed, SpaceId};
use cs_proto::wire::NamedHub;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::backup::KeeperTerms;
use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::fault::Fault;
use crate::documents::projection::Projection;
use crate::files::selection::Selection;
use crate::replica::keys::Keyring;
use crate::replica::members::LEFT;
use crate::replica::signer::Signer;
use crate::space::Space;
use crate::space::checkpoint;
use crate::space::spaces::Spaces;

/// The key prefix of the settings of spaces in the store.
const SPACE: &[u8] = b"space/";

/// The settings of a space, which the store holds next to its statements and operations.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Settings {
    #[n(0)]
    pub(crate) name: String,
    /// The bytes of the folder's path. Empty if the space has no folder here.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) folder: Vec<u8>,
    #[n(2)]
    pub(crate) paused: bool,
    /// What this device offers if it stores the space for others.
    #[n(3)]
    pub(crate) keeps: Option<KeeperTerms>,
    /// Which parts of the space this device keeps. `None` for all.
    #[n(4)]
    pub(crate) parts: Option<Selection>,
    /// When the pause ends, as Unix time in milliseconds. `None` if it has no end.
    #[n(5)]
    pub(crate) paused_until: Option<u64>,
    /// Whether this device was restored, and has met no member since. `None` means no.
    #[n(6)]
    pub(crate) is_restored: Option<bool>,
    /// Paths that the user asked for and that have not arrived completely.
    #[n(7)]
    pub(crate) wanted: Option<Vec<ByteVec>>,
    /// Whether this device has joined, and has not received the history yet. `None` means no.
    #[n(8)]
    pub(crate) is_new: Option<bool>,
    /// See [`Space::heard_hubs`].
    #[n(9)]
    pub(crate) heard_hubs: Option<Vec<NamedHub>>,
}

impl Settings {
    pub(crate) fn folder_path(&self) -> Option<PathBuf> {
        // `Space::settings` wrote these bytes on this machine, from an `OsStr`.
        let path = cs_folder::system::os_string(&self.folder);
        (!self.folder.is_empty()).then(|| PathBuf::from(path))
    }
}

/// Signs the first statement of a new space.
pub(crate) fn genesis(cx: &mut Context) -> Signed<Statement> {
    let draft = Draft::genesis(cx.random().as_chunks().0[0], cx.unix_ms());
    cx.key.sign_statement(draft).expect("a genesis is always valid")
}

/// Creates a space with its first statement and epoch. The caller stores its settings.
pub(crate) fn found(
    cx: &mut Context,
    genesis: Signed<Statement>,
    keys: Keyring,
    name: String,
    dir: PathBuf,
) -> Result<Space, Fault> {
    let (id, me) = (genesis.space(), cx.me);
    let first_epoch = keys.boxes_for(cx, id, &[me]);
    let mut space = Space::new(cx, id, name, Some(dir), keys);
    space.signer.note_caught_up();
    space.add_statement(cx, genesis)?;
    first_epoch.into_iter().try_for_each(|epoch| space.state(cx, epoch))?;
    Ok(space)
}

/// Reads the spaces from the store when the node starts, and opens their folders.
pub(crate) fn load_spaces(cx: &mut Context, spaces: &mut Spaces) {
    let kept = cx.store.local_prefix(SPACE);
    for (key, bytes) in kept {
        let Some(id) = key.get(SPACE.len()..).and_then(|id| <[u8; 32]>::try_from(id).ok()) else {
            continue;
        };
        let id = SpaceId::from_bytes(id);
        let Ok(settings) = minicbor::decode::<Settings>(&bytes) else {
            cx.event(Event::SpaceUnreadable { space: id });
            continue;
        };
        let dir = settings.folder_path();
        let mut space = Space::new(cx, id, settings.name, dir, Keyring::default());
        space.paused = settings.paused;
        space.is_new = settings.is_new.unwrap_or_default();
        space.heard_hubs = settings.heard_hubs;
        space.paused_until = settings.paused_until;
        space.signer = Signer::new(settings.is_restored.unwrap_or_default());
        if let Some(terms) = settings.keeps {
            space.keepers.set_terms(terms);
        }
        space.moved.load(settings.wanted.unwrap_or_default());
        space.tree.select(settings.parts.unwrap_or_default());
        space.files.overwrites.load(cx, &id);
        space.load(cx);
        space.files.overwrites.loaded();
        space.files.joining.load(cx, &space.id);
        space.files.deletions.load(cx, &space.id);
        space.keepers.load(cx, &space.replica);
        space.replica.removal_delay.load(cx);
        space.keepers.review_hold(cx, &mut space.replica);
        space.leases.load(cx, &space.replica);
        space.checks.load(cx, &space.id);
        space.purging.load(cx, &space.id);
        space.seen.load(&id, cx);
        space.census.roster.load(&id, cx);
        space.files.open(cx, &space.replica, false);
        spaces.insert(id, space);
    }
}

pub(crate) fn forget_settings(cx: &mut Context, id: SpaceId) {
    cx.store.remove_local(&settings_key(&id));
}

/// Stores the settings of a space.
pub(crate) fn keep_settings(cx: &mut Context, spaces: &Spaces, id: SpaceId) {
    if let Some(space) = spaces.get(&id) {
        space.keep_settings(cx);
    }
}

/// The delay between `leave` and the removal of the space here. It lets the announcement reach the
/// other devices.
const FAREWELL: Duration = Duration::from_secs(1);

impl Space {
    pub(crate) fn settings(&self) -> Settings {
        let folder =
            self.files.dir.as_ref().map(|d| d.as_os_str().as_encoded_bytes().to_vec()).unwrap_or_default();
        let parts = Some(self.tree.selection().clone()).filter(|parts| *parts != Selection::default());
        Settings {
            name: self.name.clone(),
            folder,
            paused: self.paused,
            keeps: self.keepers.terms().cloned(),
            parts,
            paused_until: self.paused_until,
            is_restored: self.signer.check_not_restored().is_err().then_some(true),
            wanted: self.moved.stored(),
            is_new: self.is_new.then_some(true),
            heard_hubs: self.heard_hubs.clone(),
        }
    }

    /// Stores the settings of the space.
    pub(crate) fn keep_settings(&self, cx: &mut Context) {
        let bytes = minicbor::to_vec(self.settings()).expect("writing to a vector cannot fail");
        cx.store.put_local(&settings_key(&self.id), &bytes);
        cx.store.has_single_copy = true;
    }

    /// Closes the folder, and forgets what was in it. The new one is not opened yet.
    pub(crate) fn change_folder(&mut self, cx: &mut Context, dir: Option<PathBuf>) {
        cx.outbox.close_folder(self.id);
        if !self.files.overwrites.is_empty() {
            checkpoint::spoil(self);
        }
        self.files.change_folder(dir);
        self.tree.forget_disk();
        self.projection = Projection::default();
    }

    /// Announces that this device leaves the space, and plans its removal.
    pub(crate) fn say_goodbye(&mut self, cx: &mut Context) {
        if self.replica.members.other_devices().next().is_some() && self.ends_at.is_none() {
            self.only_here_at_goodbye = self.copies().safety(cx, None).only_here;
        }
        // A device without any right cannot state that it leaves, but leaves anyway.
        let _ = self.state(cx, Action::Extension { kind: LEFT, body: Vec::new() });
        let farewell = if self.links.is_empty() { Duration::ZERO } else { FAREWELL };
        self.ends_at.get_or_insert(cx.now + farewell);
    }
}

/// Returns the key of a space's settings in the store.
pub(crate) fn settings_key(id: &SpaceId) -> Vec<u8> {
    [SPACE, id.as_bytes()].concat()
}
