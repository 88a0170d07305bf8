//! Makes each manager of a space a *host* of its parts (NODE-83), and chooses the host that passes
//! changes on (NODE-84).

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, Rights, SpaceId};

use crate::base::context::Context;
use crate::files::FolderState;
use crate::files::guest_dirs;
use crate::files::renames::NewName;
use crate::replica::keys::Keyring;
use crate::replica::members::Members;
use crate::replica::members::admission::Admission;
use crate::replica::replication::Summary;
use crate::replica::replication::summaries::NO_FOLDER;
use crate::space::Space;
use crate::space::guests::share::Place;
use crate::space::guests::{around, bridge, directory, filter, overtaking, present};
use crate::space::spaces::Spaces;

/// Keeps the parts of all spaces in line with their outer spaces.
#[derive(Default)]
pub(crate) struct Hosting {
    /// A hash of everything that [`review`] reads, when it last ran.
    reviewed: Option<blake3::Hash>,
    /// The bridges that hellos leave out, each with the hosts that may be exceptions.
    unfinished: BTreeMap<SpaceId, BTreeSet<NodeId>>,
}

impl Hosting {
    /// Does what has become due. Returns whether its hellos must name other spaces now.
    pub(crate) fn tend(&mut self, cx: &mut Context, spaces: &mut Spaces) -> bool {
        let before = spaces.len();
        let state = Some(state_of(spaces));
        if std::mem::replace(&mut self.reviewed, state) != state {
            review(cx, spaces);
        }
        for id in parts(spaces) {
            with_others(spaces, id, |part, others| {
                if directory::follow(cx, part, others) {
                    directory::keep_whole(cx, part, others);
                    mind_folder(cx, part, others);
                }
                filter::pass_on(cx, part, others);
                present::answer_questions(cx, part, others);
            });
        }
        let is_due = |space: &&Space| space.guest_share.overtaking.timeout().is_some_and(|at| at <= cx.now);
        for id in Vec::from_iter(spaces.values().filter(is_due).map(|space| space.id)) {
            with_others(spaces, id, |part, others| overtaking::review(cx, part, others));
        }
        // A part that was moved out of its outer space stops standing by too.
        spaces.values_mut().for_each(|space| choose_host(cx, space));
        let mut unfinished = BTreeMap::new();
        for bridge in spaces.values_mut().filter(|it| bridge::is_unfinished(it)) {
            let stays =
                Vec::from_iter(bridge.links.keys().filter(|it| !bridge::is_withheld(bridge, it)).copied());
            bridge.retain_links(cx, |peer| stays.contains(peer));
            unfinished.insert(bridge.id, bridge.guest_share.hosts.clone());
        }
        std::mem::replace(&mut self.unfinished, unfinished) != self.unfinished || spaces.len() > before
    }
}

fn state_of(spaces: &Spaces) -> blake3::Hash {
    let mut hasher = blake3::Hasher::new();
    for space in spaces.values() {
        let graph = &space.replica.members.graph;
        hasher.update([graph.len(), graph.len_of_era()].map(usize::to_le_bytes).as_flattened());
        hasher.update(&[space.signer.has_caught_up(), space.ends_at.is_some()].map(u8::from));
        hasher.update(&space.guest_share.dir_since.to_le_bytes());
        hasher.update(&[space.guest_share.has_lost_dir.into()]);
        hasher.update(space.files.dir.as_ref().map_or(&[], |dir| dir.as_os_str().as_encoded_bytes()));
    }
    hasher.finalize()
}

fn parts(spaces: &Spaces) -> Vec<SpaceId> {
    spaces.values().filter(|space| space.guest_share.place().is_some()).map(|space| space.id).collect()
}

/// Calls `work` with a part, and with all other spaces.
fn with_others(spaces: &mut Spaces, id: SpaceId, work: impl FnOnce(&mut Space, &mut Spaces)) {
    let Some(mut part) = spaces.remove(&id) else { return };
    work(&mut part, spaces);
    spaces.insert(id, part);
}

/// Follows a change of the statements, or of the place of a folder.
fn review(cx: &mut Context, spaces: &mut Spaces) {
    for id in spaces.keys().copied().collect::<Vec<_>>() {
        adopt_parts_of(cx, spaces, id);
        with_others(spaces, id, |space, others| find_place(cx, space, others));
    }
    for id in parts(spaces) {
        with_others(spaces, id, |part, others| {
            let outer = part.guest_share.place().and_then(|place| others.get_mut(&place.outer));
            match outer.filter(|outer| !has_left(cx, outer)) {
                Some(outer) => {
                    directory::agree_on_path(cx, part, outer);
                    directory::date_admission(cx, part, outer);
                    agree_on_hosts(cx, part, outer);
                }
                None => part_ways(cx, part),
            }
        });
    }
}

fn manages(cx: &Context, members: &Members, who: &NodeId) -> bool {
    members.rights_of(cx, who).contains(Rights::MANAGE)
}

fn has_left(cx: &Context, outer: &Space) -> bool {
    let members = &outer.replica.members;
    outer.ends_at.is_some() || members.graph.root().is_some() && !manages(cx, members, &cx.me)
}

/// Creates an empty space for each new part. Its members send the statements when they connect.
fn adopt_parts_of(cx: &mut Context, spaces: &mut Spaces, outer: SpaceId) {
    if has_left(cx, &spaces[&outer]) {
        return;
    }
    for (id, NewName { path, since }) in guest_dirs::parts_in(&spaces[&outer].replica) {
        if !spaces.contains_key(&id) && Place::load(cx, &id).is_none() {
            let mut part = Space::new(cx, id, id.to_string(), None, Keyring::default());
            part.guest_share.set_place(cx, &id, Some(Place { outer, path, is_adopted: true }));
            part.guest_share.set_dir_since(cx, &id, since);
            part.keep_settings(cx);
            spaces.insert(id, part);
        }
    }
}

/// Makes a space a part, if this device has created it inside a space that it manages.
fn find_place(cx: &mut Context, space: &mut Space, others: &Spaces) {
    if space.guest_share.place().is_none()
        && space.replica.members.graph.root() == Some(cx.me)
        && let Some((outer, path)) = space.files.dir.as_deref().and_then(|dir| around(others, dir))
        && !has_left(cx, outer)
    {
        space.guest_share.set_place(cx, &space.id, Some(Place { outer: outer.id, path, is_adopted: false }));
    }
}

/// Ends a part's tie to an outer space that this device no longer manages.
fn part_ways(cx: &mut Context, part: &mut Space) {
    if part.guest_share.is_adopted() {
        close_folder(cx, part);
        part.say_goodbye(cx);
    }
    part.guest_share.set_place(cx, &part.id, None);
}

/// Admits the managing devices of the outer space to the part, and revokes its former ones.
fn agree_on_hosts(cx: &mut Context, part: &mut Space, outer: &mut Space) {
    let may_sign = part.replica.members.may_invite(cx).is_ok()
        && !part.replica.keys.is_empty()
        && part.ends_at.is_none()
        && part.signer.has_caught_up();
    let outer = &outer.replica.members;
    let strangers = |inner: &Members| -> Vec<NodeId> {
        let is_former = |who: &NodeId| outer.ever_had(who, Rights::MANAGE) && !outer.is_member(who);
        inner.readers().into_iter().filter(|who| manages(cx, inner, who) && is_former(who)).collect()
    };
    let is_due = |who: &NodeId| manages(cx, outer, who) && is_unasked(cx, &part.replica.members, outer, who);
    let (former, new) =
        (strangers(&part.replica.members), Vec::from_iter(outer.other_devices().filter(is_due)));
    // If one of these fails, it is tried again after the next statement.
    let mut stays = |who: &NodeId| !may_sign || part.revoke(cx, *who).is_err();
    let stranger = former.into_iter().filter(|who| stays(who)).last();
    // A thief could name a part that it has created with a key of its own, which nobody would revoke.
    let graph = &part.replica.members.graph;
    let creator = graph.root().filter(|_| graph.succession().is_none());
    let stranger = creator.filter(|who| !outer.ever_had(who, Rights::MANAGE)).or(stranger);
    for who in new.into_iter().filter(|_| may_sign) {
        let _ = part.admit(cx, who, Admission::MANAGER);
    }
    let (mut hosts, guests): (BTreeSet<_>, BTreeSet<_>) =
        part.replica.members.other_devices().partition(|who| manages(cx, outer, who));
    if part.replica.keys.is_empty() {
        // The statements of the part are not all here, and any manager may have them.
        hosts.extend(outer.other_devices().filter(|who| manages(cx, outer, who)));
    }
    let has_guests = guests.iter().any(|who| Some(*who) != stranger);
    (part.guest_share.hosts, part.guest_share.has_guests, part.guest_share.stranger) =
        (hosts, has_guests, stranger);
}

/// Whether a device was not admitted to a part since it has joined the outer space. One that was
/// has left the part, or was revoked there.
fn is_unasked(cx: &Context, inner: &Members, outer: &Members, who: &NodeId) -> bool {
    let last_grant = |members: &Members| {
        let grants =
            members.graph.statements().filter(|it| it.action.as_grant().is_some_and(|it| it.holder == *who));
        grants.map(|it| it.unix_ms).max()
    };
    !manages(cx, inner, who)
        && (!inner.ever_had(who, Rights::MANAGE) || last_grant(inner) < last_grant(outer))
}

/// Keeps the folder of a part open while it has guests, and this device has all of its directory.
fn mind_folder(cx: &mut Context, part: &mut Space, others: &Spaces) {
    let Some(Place { outer, path, is_adopted }) = part.guest_share.place().cloned() else { return };
    let Some(outer) = others.get(&outer) else { return };
    let is_bridge = part.guest_share.is_bridge();
    part.guest_share.is_in_doubt = outer.replica.eras.halts(&outer.replica.members.graph);
    let is_in_use = part.guest_share.has_guests || cx.now < part.guest_share.welcome.open_until;
    if is_in_use && part.name == part.id.to_string() {
        let called =
            if is_bridge { format!("{}-bridge", outer.name).into() } else { path.place_in("".as_ref()) };
        part.name = others.free_name(&called);
        part.keep_settings(cx);
    }
    let is_there = is_bridge || outer.tree.node(&path).is_some_and(|node| node.is_dir());
    let is_kept = match is_bridge {
        true => bridge::keeps_whole(outer) && !bridge::is_lost(part),
        false => outer.files.dir.is_some() && outer.tree.selection().keeps_all(&path),
    };
    // A file that is missing for another reason would look deleted.
    let is_complete = |part: &Space| {
        outer.files.state == FolderState::Ready
            && !outer.freeing.has_jobs()
            && match is_bridge {
                true => outer.tree.count_unsettled() == 0 && bridge::has_list(part),
                false => {
                    let unsettled = outer.tree.unsettled_from(Some(path.clone())).map(|(it, _)| it);
                    unsettled.take_while(|it| path.holds(it)).all(|it| outer.files.leaves_out(&it))
                }
            }
    };
    let is_wanted = is_in_use || !is_adopted;
    if part.files.dir.is_some() {
        if is_adopted && (!is_wanted || !is_kept || !is_there && part.files.has_failed()) {
            close_folder(cx, part);
        }
        // The outer folder may have made the directory again, and so without the marker of the part. The creator
        // recognises it by its files, if it has any.
        let may_vouch = is_adopted || part.tree.totals().files == 0;
        part.files.is_vouched_for = may_vouch && part.files.has_failed() && is_complete(part);
        return;
    }
    // A host without the history lacks files that the others pass on.
    let is_readable = outer.replica.sealed.is_empty() || part.guest_share.hosts.is_empty();
    let is_member = !part.replica.keys.is_empty() && part.ends_at.is_none();
    let top = outer.files.dir.as_deref().filter(|_| is_member && is_readable && is_there && is_kept);
    let dir = top.map(|top| path.place_in(top)).filter(|dir| others.space_in(dir).is_none());
    part.guest_share.welcome.can_open = dir.is_some();
    if let Some(dir) = dir.filter(|_| is_wanted && is_complete(part)) {
        // The folder is compared with the versions of the part, so these must be here first.
        part.signer.forgot_past();
        part.change_folder(cx, Some(dir));
        part.files.open(cx, &part.replica, true);
        part.keep_settings(cx);
        part.changed(cx.now);
    }
}

pub(super) fn close_folder(cx: &mut Context, part: &mut Space) {
    if part.files.dir.is_some() {
        part.change_folder(cx, None);
        part.keep_settings(cx);
        part.changed(cx.now);
    }
}

pub(super) fn has_folder(summary: &Summary) -> bool {
    summary.holding.is_some_and(|holding| holding.trouble != NO_FOLDER)
}

/// Of the connected hosts with a folder, the creator of the part passes changes on, or else the one
/// with the lowest ID.
fn choose_host(cx: &mut Context, space: &mut Space) {
    let Space { guest_share: part, replica, links, signer, .. } = &*space;
    let rank = |who: &NodeId| (replica.members.graph.root() != Some(*who), *who);
    let has_folder =
        |host: &NodeId| links.get(host).and_then(|link| link.theirs.as_ref()).is_some_and(has_folder);
    let has_better = part.hosts.iter().any(|host| rank(host) < rank(&cx.me) && has_folder(host));
    let is_behind = !part.hosts.is_empty() && !signer.has_caught_up();
    if space.guest_share.set_standby(has_better || is_behind || part.stranger.is_some() || part.is_in_doubt) {
        overtaking::take_over(cx, space);
        space.files.groups.doubt_waits(cx.now);
        space.files.write_again(cx);
        space.settle(cx);
    }
    space.guest_share.look_again(cx, &space.replica, &mut space.tree, &space.files);
}
