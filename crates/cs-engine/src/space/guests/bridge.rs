//! Lets a device that is too old for a successor sync the folder all the same (NODE-96).
//!
//! Such a device would trust the first root of the space for ever. So it joins a *bridge*: a part
//! that has the whole folder, and that the inviting manager creates. The former root never has
//! rights there. The hosts pass changes on as they do for guests.

use cs_folder::{Content, FileVersion, Lodging, is_reserved};
use cs_identity::{NodeId, Rights, Signed, SpaceId};
use cs_proto::wire::ABILITY_SUCCESSION;
use cs_store::Operation;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::FolderState;
use crate::files::selection::Selection;
use crate::files::tree::{Head, PathNode, winner};
use crate::files::versions::versions_and_orphans;
use crate::replica::Body;
use crate::replica::keys::Keyring;
use crate::replica::replication::Summary;
use crate::space::guests::hosting::has_folder;
use crate::space::guests::share::Place;
use crate::space::guests::with_parts;
use crate::space::spaces::Spaces;
use crate::space::{Space, settings};

/// The most old versions of one file that a new bridge lists.
const OLD_VERSIONS: usize = 16;

/// Whether a device with these abilities can have a space only through a bridge.
pub(crate) fn is_needed(space: &Space, abilities: u64) -> bool {
    space.replica.members.graph.succession().is_some() && abilities & ABILITY_SUCCESSION == 0
}

/// Returns the bridge of a space to which this device can admit another. One without guests is not
/// used again, since no host has kept it up to date.
pub(crate) fn find(cx: &Context, spaces: &Spaces, outer: SpaceId) -> Option<SpaceId> {
    let is_usable = |it: &&Space| {
        let members = &it.replica.members;
        it.guest_share.has_guests
            && it.guest_share.stranger.is_none()
            && it.ends_at.is_none()
            && members.graph.succession().is_none()
            && members.may_invite(cx).is_ok()
    };
    bridges_of(spaces, outer).find(is_usable).map(|it| it.id)
}

fn bridges_of(spaces: &Spaces, outer: SpaceId) -> impl Iterator<Item = &Space> {
    spaces.values().filter(move |it| {
        it.guest_share.is_bridge() && it.guest_share.place().is_some_and(|it| it.outer == outer)
    })
}

/// Returns the bridge that a device is to join, and ends the rights that it had before it left.
///
/// # Errors
/// [`Fault::Forbidden`] if there is no bridge, and this device lacks files of the space.
pub(crate) fn prepare(
    cx: &mut Context,
    spaces: &mut Spaces,
    outer: SpaceId,
    who: NodeId,
) -> Result<SpaceId, Fault> {
    spaces[&outer].replica.members.may_invite(cx)?;
    spaces[&outer].signer.check_not_restored()?;
    let id = match find(cx, spaces, outer) {
        Some(id) => id,
        None => {
            let bridge = create(cx, &spaces[&outer])?;
            spaces.entry(bridge.id).or_insert(bridge).id
        }
    };
    // A former manager is a host in each part, without knowing of that.
    let is_left = |space: &&Space| {
        let rights = space.replica.members.rights_of(cx, &who);
        let is_other = space.id == outer || space.guest_share.is_bridge() && space.id != id;
        rights.contains(Rights::MANAGE) && space.id == id || is_other && !rights.is_empty()
    };
    for left in Vec::from_iter(with_parts(spaces, outer).into_iter().filter(is_left).map(|it| it.id)) {
        let revoked = spaces.get_mut(&left).map_or(Ok(()), |space| space.revoke(cx, who));
        if left == outer || left == id {
            revoked?;
        }
    }
    Ok(id)
}

/// Whether this device keeps all files of a space in its folder.
pub(super) fn keeps_whole(outer: &Space) -> bool {
    outer.files.dir.is_some()
        && *outer.tree.selection() == Selection::default()
        && outer.replica.scope.known.is_whole()
}

/// Whether a space is a bridge whose list of files is not complete on this host. A device that joins
/// must not get that list, since it would take its own old copies for new files.
pub(crate) fn is_unfinished(space: &Space) -> bool {
    space.guest_share.is_bridge()
        && match is_own(space) {
            true => !matches!(space.files.state, FolderState::Ready | FolderState::None),
            false => space.files.dir.is_none(),
        }
}

/// Whether this device must not open a space with a peer yet. An unfinished bridge gets its list
/// from the folder of its creator, or from another host.
pub(crate) fn is_withheld(space: &Space, peer: &NodeId) -> bool {
    is_unfinished(space) && (is_own(space) || !space.guest_share.hosts.contains(peer))
}

/// Whether a host with the folder has the same list as this one, or this one has made the list.
pub(super) fn has_list(bridge: &Space) -> bool {
    let is_same = |theirs: &Summary| has_folder(theirs) && theirs.is_in_sync_with(&bridge.summary());
    is_own(bridge) || bridge.links.values().filter_map(|link| link.theirs.as_ref()).any(is_same)
}

/// Whether the creator of a bridge has lost its access to the outer space.
pub(super) fn is_lost(bridge: &Space) -> bool {
    bridge.guest_share.is_bridge()
        && bridge.guest_share.stranger.is_some_and(|it| bridge.replica.members.graph.root() == Some(it))
}

fn is_own(bridge: &Space) -> bool {
    bridge.replica.members.graph.root() == Some(bridge.replica.members.me)
}

fn create(cx: &mut Context, outer: &Space) -> Result<Space, Fault> {
    let is_able = keeps_whole(outer) && outer.files.check_ready().is_ok() && !outer.guest_share.is_bridge();
    let top = outer.files.dir.as_deref().filter(|_| is_able).ok_or(Fault::Forbidden)?;
    let lodging = Lodging::new(u64::from_le_bytes(cx.random().as_chunks().0[0]));
    let (genesis, keys) = (settings::genesis(cx), Keyring::generate_for_chunks_of(cx, &outer.replica.keys));
    let name = genesis.space().to_string();
    let mut bridge = settings::found(cx, genesis, keys, name, lodging.path().place_in(top))?;
    list_old_versions(cx, outer, &mut bridge)?;
    let place = Place { outer: outer.id, path: lodging.path().clone(), is_adopted: true };
    bridge.guest_share.set_place(cx, &bridge.id, Some(place));
    bridge.keep_settings(cx);
    bridge.files.open(cx, &bridge.replica, true);
    Ok(bridge)
}

/// Gives a new bridge the history of the files that were changed or deleted. The joining device then
/// updates its old copies (NODE-17). Otherwise they would be conflicts, or come back on all devices.
fn list_old_versions(cx: &mut Context, outer: &Space, bridge: &mut Space) -> Result<(), Fault> {
    for (path, node) in outer.tree.iter().filter(|(path, _)| !is_reserved(path)) {
        let on_disk = || outer.file_view().content_on_disk(cx, &path);
        let Some(present) = node.is_gone().then_some(Content::Deleted).or_else(on_disk) else { continue };
        let versions =
            versions_and_orphans(cx, &outer.replica, &outer.tree, &path).into_iter().map(|it| it.content);
        let old: Vec<Content> =
            versions.filter(|it| *it != Content::Deleted && !it.same_data(&present)).collect();
        if old.is_empty() {
            continue;
        }
        let access = node.winner().map(|winner| outer.tree.access(&winner.id));
        let (skipped, mut before) = (old.len().saturating_sub(OLD_VERSIONS), Vec::new());
        for content in old.into_iter().skip(skipped).chain([present]) {
            let version = FileVersion::new(path.clone(), content);
            let version = match access.filter(|it| *it != bridge.tree.inherited_access(&before)) {
                Some(access) => version.with_access(access),
                None => version,
            };
            before = vec![bridge.write(cx, version, before)?];
        }
    }
    Ok(())
}

/// Replaces a guest's first version of a file by the present one, if it is only an old copy. Nodes of
/// the first release sign all files of a folder that joins, without comparing them.
pub(crate) fn replace_old_copy(cx: &mut Context, bridge: &mut Space, operation: &Signed<Operation>) {
    let Space { guest_share: part, replica, tree, files, .. } = &*bridge;
    let is_active = part.is_bridge() && !part.stands_by() && files.is_open();
    if !is_active || !operation.deps.is_empty() || part.hosts.contains(&operation.author) {
        return;
    }
    let Some(Body::File(copy)) = replica.open_body(operation) else { return };
    let Some(heads) = tree.node(&copy.path).map(PathNode::heads) else { return };
    let others = Vec::from_iter(heads.iter().filter(|it| it.id != operation.id()).cloned());
    let present =
        winner(&others).filter(|it| others.len() < heads.len() && !it.content.same_data(&copy.content));
    let Some(present) = present else { return };
    let is_it = |old: &Head| heads.iter().all(|it| it.id != old.id) && old.content.same_data(&copy.content);
    if versions_and_orphans(cx, replica, tree, &copy.path).iter().any(is_it) {
        let version =
            FileVersion::new(copy.path, present.content.clone()).with_access(tree.access(&present.id));
        // If this fails, the two versions stay in conflict.
        let _ = bridge.write(cx, version, vec![present.id, operation.id()]);
    }
}
