//! Reads the stores that a recovery names, before that recovery begins.
//!
//! The session of each waits with the history that it has read, and goes on once its space is here.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_keeper::stand_in::Area;
use cs_objects::{Failure, Place, Reply, Request};
use cs_proto::api::{Problem, ProblemCode, RecoverWith};
use minicbor::bytes::ByteVec;

use crate::backup::stores::{self, StoreRecord, StoreTerms};
use crate::base::context::Context;
use crate::base::key::Key;
use crate::base::ports::CommandId;
use crate::node::Node;
use crate::node::stores::attaching::problem;
use crate::node::stores::{Asker, Slot, areas_in};
use crate::space::Space;

pub(super) struct Seeking {
    asked: RecoverWith,
    /// How many places have not listed their folders.
    unlisted: usize,
    areas: BTreeSet<Area>,
}

/// A store that a recovery has read.
pub(crate) struct FoundStore {
    pub(crate) area: Area,
    place: Place,
    pub(crate) statements: Vec<ByteVec>,
}

/// Begins a recovery that names stores. The command is answered later.
pub(crate) fn begin(node: &mut Node, command: CommandId, asked: RecoverWith) {
    for place in &asked.stores {
        let asker = Asker::Seeking(command, place.clone().into());
        node.stores.requests.ask(&mut node.cx, place.clone(), Request::Folders, None, asker);
    }
    node.stores
        .seeking
        .insert(command, Seeking { unlisted: asked.stores.len(), asked, areas: BTreeSet::new() });
}

pub(super) fn take_folders(
    node: &mut Node,
    command: CommandId,
    place: &Place,
    result: Result<Reply, Failure>,
) {
    let Some(mut seeking) = node.stores.seeking.remove(&command) else { return };
    let found = if result == Err(Failure::NoBucket) { Err(Failure::NoBucket) } else { areas_in(result) };
    let areas = match found {
        Ok(areas) if areas.is_empty() => {
            let what = format!("Nothing can be recovered from {}: it has no backup.", place.address);
            let hint = "Name the directory, or the bucket and prefix, that `cosync attach` was given.";
            return node.cx.respond(command, Err(Problem::new(ProblemCode::NotFound, what, hint)));
        }
        Ok(areas) => areas,
        Err(failure) => return node.cx.respond(command, Err(problem(place, failure))),
    };
    let wanted = &seeking.asked.space;
    for area in areas.iter().copied().filter(|area| wanted.is_empty() || *wanted == area.space.to_string()) {
        // A store that began as a copy still has the folder of its original, which must not hide that.
        if seeking.areas.contains(&area) && areas.iter().filter(|it| it.space == area.space).count() > 1 {
            continue;
        }
        let record = StoreRecord {
            terms: StoreTerms { place: place.clone(), ..StoreTerms::default() },
            ..StoreRecord::default()
        };
        if let Some(mut before) =
            node.stores.slots.insert(area, Slot { is_sought: true, ..Slot::new(&area, record) })
        {
            before.end(&mut node.cx, node.spaces.get_mut(&area.space));
        }
        seeking.areas.insert(area);
    }
    seeking.unlisted -= 1;
    node.stores.seeking.insert(command, seeking);
}

/// Begins the recoveries whose stores are read.
pub(super) fn advance(node: &mut Node) {
    for (command, seeking) in std::mem::take(&mut node.stores.seeking) {
        let slots = || seeking.areas.iter().filter_map(|area| Some((*area, node.stores.slots.get(area)?)));
        let failed = slots().find_map(|(_, slot)| Some(problem(&slot.record.terms.place, slot.failure?)));
        let found = |(area, slot): (Area, &Slot)| {
            let statements = slot.session.as_ref()?.intake.as_ref()?.statements();
            Some(FoundStore { area, place: slot.record.terms.place.clone(), statements })
        };
        let begun = match (failed, slots().map(found).collect()) {
            (Some(problem), _) => Err(problem),
            (None, Some(found)) if seeking.unlisted == 0 => node.recover_space(command, seeking.asked, found),
            _ => {
                node.stores.seeking.insert(command, seeking);
                continue;
            }
        };
        begun.unwrap_or_else(|problem| node.cx.respond(command, Err(problem)));
    }
}

/// Has a space that was just recovered use the stores that the user has named, and those that its recovery
/// key knows.
pub(crate) fn adopt(cx: &mut Context, space: &mut Space, key: Option<&Key>, found: Vec<FoundStore>) {
    if let Some(key) = key {
        let makers = space.replica.members.granters_of(&key.node_id());
        stores::learn(cx, &space.replica, key, |_, manager| makers.contains(manager));
        // Boxes that this device got earlier must not replace what its user has just given.
        stores::learn(cx, &space.replica, &cx.key.clone(), |_, _| false);
    }
    for FoundStore { area, place, .. } in found {
        let mut record = stores::records(cx, Some(&space.id)).remove(&area).unwrap_or_default();
        (record.terms.place, record.is_agreed) = (place, true);
        stores::keep(cx, &area, Some(&record));
        if !space.replica.members.is_member(&area.keeper()) {
            // A thief may have revoked it (NODE-78).
            space.replica.removal_delay.begin_service(
                cx,
                area.keeper(),
                Duration::from_secs(30 * 24 * 60 * 60),
            );
        }
    }
}
