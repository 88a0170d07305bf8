//! Gives a new guest the directory as it is, and nothing that was in it before (NODE-165).
//!
//! The guest is admitted to a new epoch, so it can read no earlier operation. It asks a manager for the key of each,
//! and gets those of the present versions. No version is signed again, so other devices notice nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{Content, LocalChange, RelPath};
use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_proto::wire::{ABILITY_KEYS, Frame, Keys, MAX_IDS, split_pairs};
use cs_store::Operation;
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::files::FolderState;
use crate::files::groups::{is_seal, root_stated_by, seals_path};
use crate::replica::body::{KIND_FILE, deletes};
use crate::replica::keys::document_id;
use crate::replica::replication::summaries;
use crate::replica::{Body, Replica};
use crate::space::Space;
use crate::space::guests::{directory, mirror, outdated};
use crate::space::spaces::Spaces;

/// After this time without an answer, the question may go to another manager.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

/// Stands for no version in a question, and for a declined key in an answer.
const NONE: [u8; 32] = [0; 32];

/// Whether a new reader gets the present versions instead of the history, unless its invitation says otherwise.
/// If all operations are present ones, the keys of the epochs give it the same.
pub(crate) fn is_default(cx: &Context, space: &Space, who: NodeId) -> bool {
    let members = &space.replica.members;
    let is_past = |operation: Signed<Operation>| {
        space.replica.open_body(&operation).is_none_or(|body| !is_present(space, &operation.id(), &body))
    };
    let has_past =
        || cx.store.locations(&space.id).iter().filter_map(|at| cx.store.operation_at(at)).any(is_past);
    // A guest that only gets other rights may have all keys already.
    let lacks_keys =
        || members.rights_of(cx, &who).is_empty() || space.replica.missing_epochs(&[who]).contains_key(&who);
    members.gives_history()
        && (is_directory(space) || members.gets_present(&cx.me))
        && lacks_keys()
        && (may_have_unseen_past(cx, space, who) || has_past())
}

/// Whether a writer of a part may have operations that this device lacks.
fn may_have_unseen_past(cx: &Context, part: &Space, who: NodeId) -> bool {
    let members = &part.replica.members;
    let may_write = |other: &NodeId| *other != who && members.rights_of(cx, other).contains(Rights::WRITE);
    // Until the first guest comes, only the creator has a folder.
    (part.guest_share.has_guests || part.guest_share.is_adopted())
        && !members.other_devices().filter(may_write).all(|other| mirror::has_all_of(part, &other))
}

/// Whether a space is a directory of another one on this device.
pub(crate) fn is_directory(space: &Space) -> bool {
    space.guest_share.place().is_some_and(|place| place.dir().is_some())
}

/// Whether the folder is being scanned for what has happened to it while the node was stopped.
pub(super) fn may_have_deletions(space: &Space) -> bool {
    space.files.state == FolderState::Opening
        || space.files.is_scanning() && !space.files.is_rebuilding_index()
}

/// Whether an operation may bring back a document, a repository or a database, with operations that were declined.
pub(crate) fn needs_earlier(body: &Body) -> bool {
    match body {
        Body::Json { .. } => true,
        Body::File(file) => is_seal(file),
    }
}

fn is_present(space: &Space, id: &OpId, body: &Body) -> bool {
    match body {
        // A document needs all its changes, and a repository or database the seals of all its writers.
        Body::Json { path, .. } => space.documents.entry(path).is_some(),
        Body::File(seal) if is_seal(seal) => {
            root_stated_by(seal).and_then(|root| space.tree.node(&root)).is_some_and(|it| !it.is_gone())
        }
        Body::File(file) => file.content != Content::Deleted && is_head(space, id, &file.path),
    }
}

fn is_head(space: &Space, id: &OpId, path: &RelPath) -> bool {
    space.tree.node(path).is_some_and(|node| node.heads().iter().any(|head| head.id == *id))
}

/// Whether a reader that holds a version needs this operation: that version, or the deletion that has ended it.
fn concerns_held(
    cx: &Context,
    space: &Space,
    operation: &Signed<Operation>,
    body: &Body,
    held: [u8; 32],
) -> bool {
    let is_end = match body {
        Body::Json { change, .. } => deletes(change),
        Body::File(file) => file.content == Content::Deleted && is_head(space, &operation.id(), &file.path),
    };
    let was_there = || {
        let all = cx.store.document(&space.id, &operation.document);
        all.iter().filter_map(|it| space.replica.open_body(it)).any(|it| hash_of_body(&it) == held)
    };
    match body {
        Body::File(file) if file.content != Content::Deleted || is_seal(file) => hash_of_body(body) == held,
        _ => is_end && held != NONE && was_there(),
    }
}

fn hash_of_body(body: &Body) -> [u8; 32] {
    match body {
        Body::File(file) => hash_of(&file.path, &file.content),
        Body::Json { path, .. } => hash_of(path, &Content::Deleted),
    }
}

fn hash_of(path: &RelPath, content: &Content) -> [u8; 32] {
    blake3::derive_key(
        "cosync 2026 held version",
        &[content.fingerprint().as_bytes(), path.as_bytes()].concat(),
    )
}

/// Notes the files that a joining folder has found, since they may be old versions.
pub(crate) fn note_found(space: &mut Space, changes: &[LocalChange]) {
    if !space.replica.members.gets_present(&space.replica.members.me) {
        return;
    }
    for LocalChange { path, content, .. } in changes {
        if !space.tree.node(path).is_some_and(|node| node.shows(content)) {
            hold(&mut space.replica, path, content);
        }
    }
}

fn hold(replica: &mut Replica, path: &RelPath, content: &Content) {
    let document = document_id(KIND_FILE, &replica.prefix_of(path));
    replica.unread.hold(document, hash_of(path, content));
}

/// Asks a peer for the next keys, if it can answer and no question is open. Returns whether one is open now.
pub(crate) fn ask(cx: &mut Context, space: &mut Space, peer: NodeId) -> bool {
    let Space { replica, links, guest_share, .. } = space;
    guest_share.asked.take_if(|(who, at)| !links.contains_key(who) || *at + ANSWER_LIMIT <= cx.now);
    let can_answer = |who: &NodeId| {
        !replica.members.gets_present(who)
            && links.get(who).is_some_and(|it| it.can(ABILITY_KEYS) && it.rights.contains(Rights::MANAGE))
    };
    // Only the host that has admitted this guest is sure to know all deletions from before that.
    let is_best = || {
        let inviters = replica.members.granters_of(&cx.me);
        inviters.contains(&peer) || !inviters.iter().any(can_answer)
    };
    let is_able = replica.awaited_keys() > 0
        && can_answer(&peer)
        && is_best()
        && links.get(&peer).is_some_and(|link| {
            !link.is_owed() && link.theirs.is_some_and(|it| it.control == summaries::fingerprints(replica).0)
        });
    if !is_able || guest_share.asked.is_some() {
        return guest_share.asked.is_some();
    }
    let (mut held, mut pairs) = (BTreeMap::new(), Vec::new());
    for (document, id) in replica.unread.wanted().iter().take(MAX_IDS) {
        let hash = held.entry(document).or_insert_with(|| {
            let last =
                || cx.store.document(&replica.id, document).iter().rev().find_map(|it| replica.open_body(it));
            replica.unread.held(document).or_else(|| Some(hash_of_body(&last()?))).unwrap_or(NONE)
        });
        pairs.extend([*id.as_bytes(), *hash].as_flattened());
    }
    guest_share.asked = Some((peer, cx.now));
    send(cx, space, &peer, Keys::Want(pairs.into()));
    true
}

pub(crate) fn take_message(cx: &mut Context, space: &mut Space, peer: NodeId, message: Keys) {
    let was_asked = space.guest_share.asked.is_some_and(|(who, _)| who == peer);
    match message {
        Keys::Want(pairs) if space.guest_share.place().is_some() => {
            space.guest_share.questions.insert(peer, pairs.to_vec());
        }
        Keys::Want(pairs) => answer(cx, (space, None), &peer, &pairs),
        Keys::Answer(pairs) if was_asked => {
            take_keys(cx, space, &pairs);
            go_on(cx, space, peer);
        }
        // The next summary of a manager brings the question again.
        Keys::Unable if was_asked => space.guest_share.asked = None,
        _ => {}
    }
}

/// Answers the questions that a part has got. Its outer space may know of later changes.
pub(super) fn answer_questions(cx: &mut Context, part: &mut Space, others: &Spaces) {
    let outer = part.guest_share.place().and_then(|place| others.get(&place.outer));
    for (peer, wanted) in std::mem::take(&mut part.guest_share.questions) {
        answer(cx, (part, outer), &peer, &wanted);
    }
}

fn answer(cx: &mut Context, (space, outer): (&Space, Option<&Space>), peer: &NodeId, wanted: &[u8]) {
    let may_read = space.links.get(peer).is_some_and(|link| link.rights.contains(Rights::READ));
    let has_all = space.replica.has_opened_all()
        && !may_have_deletions(space)
        && !outer.is_some_and(|outer| directory::has_left_its_name(cx, space, outer));
    let is_due = may_read && has_all && space.replica.members.gets_present(peer);
    let pair = |(id, held)| Some([id, key_for(cx, (space, outer), OpId::from_bytes(id), held)?].concat());
    let pairs: Option<Vec<_>> = is_due.then(|| split_pairs(wanted).map(pair).collect()).flatten();
    send(cx, space, peer, pairs.map_or(Keys::Unable, |pairs| Keys::Answer(pairs.concat().into())));
}

/// Returns the answer for an operation. `None` if that is not in effect here, or is about to be deleted.
fn key_for(
    cx: &Context,
    (space, outer): (&Space, Option<&Space>),
    id: OpId,
    held: [u8; 32],
) -> Option<[u8; 32]> {
    let replica = &space.replica;
    let operation = replica.stored_operation(cx, &id).filter(|_| !replica.early.contains(&id))?;
    let Some(body) = replica.open_body(&operation) else { return Some(NONE) };
    let key = || replica.keys.key_of(operation.epoch, &operation.aad(), &operation.sealed);
    if concerns_held(cx, space, &operation, &body, held) {
        return key();
    } else if !is_present(space, &id, &body) {
        return Some(NONE);
    }
    // `None` for a present version, and `false` while that is not certain.
    let is_past = |outer: &Space| {
        let Body::File(file) = &body else { return None };
        // A deleted directory stays while it has files.
        let node = space.tree.node(&file.path).filter(|it| !it.is_dir() || it.on_disk.is_empty())?;
        let head = node.heads().iter().find(|it| it.id == id)?;
        let node = outdated::replacement(cx, (space, outer), &file.path, head)?;
        // A restore repeats an earlier content, and may not have reached the outer space yet.
        let is_sure = node.winner().is_some_and(|it| it.clock > head.clock)
            || !space.guest_share.hosts.contains(&head.author)
            || mirror::has_all_of(outer, &head.author);
        // The folder never applies the deletion of a file that it ignores.
        let is_ignored = outer.files.leaves_out(&space.guest_share.place()?.outside(&file.path)?);
        let is_final = node.is_settled() || node.is_gone() && is_ignored;
        (is_final || node.is_gone()).then_some(is_final && is_sure)
    };
    match outer.and_then(is_past) {
        Some(true) => Some(NONE),
        Some(false) => None,
        None => key(),
    }
}

fn take_keys(cx: &mut Context, space: &mut Space, pairs: &[u8]) {
    for (id, key) in split_pairs(pairs) {
        let Some(operation) = space.replica.stored_operation(cx, &OpId::from_bytes(id)) else { continue };
        if !space.replica.take_operation_key(cx, &operation, key) {
            space.replica.unread.decline((operation.document, operation.id()));
        } else if let Some(Body::File(file)) = space.replica.open_body(&operation)
            && let Some(seals) = root_stated_by(&file).and_then(|root| seals_path(&root))
        {
            // The group may be gone, and its deletion counts only with the seals.
            hold(&mut space.replica, &seals, &Content::Deleted);
        }
    }
}

/// Asks the next question. After the last one, applies all operations again.
fn go_on(cx: &mut Context, space: &mut Space, peer: NodeId) {
    space.guest_share.asked = None;
    if space.replica.unread.wanted().is_empty() {
        if space.replica.unread.has_new_keys {
            space.rebuild(cx);
        }
        space.replica.unread.keep_declined(cx, &space.id);
        space.changed(cx.now);
    }
    space.compare(cx, peer, space.summary());
    space.settle(cx);
}

fn send(cx: &mut Context, space: &Space, peer: &NodeId, what: Keys) {
    if let Some(link) = space.links.get(peer) {
        cx.outbox.send(link.session, Lane::Control, Frame::Keys { space: space.id.into(), what }.to_bytes());
    }
}
