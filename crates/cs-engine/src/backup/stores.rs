//! Where the *stores* of a space are, and how members learn that (NODE-144). A store is a disk or a bucket.
//!
//! A manager states the terms of a store in a box for each reader. Only the boxes of writers have the
//! credentials. Each device keeps what it has learned in a local record, with the choice of its user.

use std::collections::{BTreeMap, BTreeSet};

use cs_crypto::epoch::{self, EpochRoot, PathKey};
use cs_identity::control::{Action, Statement};
use cs_identity::{NodeId, OpId, Rights, Signed, SpaceId};
use cs_keeper::stand_in::Area;
use cs_objects::{Failure, Place};
use cs_proto::api::{Problem, ProblemCode};
use cs_proto::wire::Key32;
use minicbor::bytes::ByteVec;
use serde::{Deserialize, Serialize};

use crate::base::context::Context;
use crate::base::key::Key;
use crate::replica::Replica;
use crate::replica::members::STORE;

/// The key prefix of the records. The space's ID and the store's seed follow.
const RECORD: &[u8] = b"store/";

/// The most bytes of the terms of a store. A session token has a few thousand.
pub(crate) const MAX_TERMS: usize = 16 << 10;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoreTerms {
    pub(crate) place: Place,
    pub(crate) hold_s: u64,
    /// How many times a manager has moved it.
    #[serde(default)]
    pub(crate) moves: u32,
    /// Whether its owner wants later folders in it.
    #[serde(default)]
    pub(crate) is_for_all: bool,
}

impl StoreTerms {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are strings")
    }
}

/// What this device knows of a store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoreRecord {
    pub(crate) terms: StoreTerms,
    pub(crate) is_agreed: bool,
    /// The statement whose box was taken last.
    pub(crate) statement: Option<[u8; 32]>,
}

impl StoreRecord {
    /// Takes the terms that a manager has stated. Only one that `is_own` can send this device to another place.
    fn updated(self, mut terms: StoreTerms, is_own: bool) -> Self {
        if terms.moves < self.terms.moves {
            return self;
        }
        let stays = self.is_agreed && (terms.moves == self.terms.moves || self.statement.is_none());
        terms.is_for_all = stays && self.terms.is_for_all || is_own && terms.is_for_all;
        if stays {
            let stated = std::mem::replace(&mut terms.place, self.terms.place);
            if stated.address == terms.place.address {
                terms.place.credentials = stated.credentials.or(terms.place.credentials);
            }
        }
        Self { terms, is_agreed: stays || is_own, statement: self.statement }
    }
}

/// What passes between a space and the stand-ins of its stores, besides messages.
#[derive(Default)]
pub(crate) struct StoreNews {
    /// The statements and operations that were stored here since the stand-ins last ran. `None` while none runs.
    pub(crate) stored: Option<Vec<OpId>>,
    /// Whether the stand-ins must list all objects again.
    pub(crate) wants_survey: bool,
    pub(crate) states: BTreeMap<NodeId, StoreState>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct StoreState {
    /// Why it cannot be read or written.
    pub(crate) failure: Option<Failure>,
    /// Why reads are being repeated, and for how long at most.
    pub(crate) outage: Option<(Failure, std::time::Duration)>,
    /// Why a recovery has left out an object.
    pub(crate) left_out: Option<Failure>,
    /// The address of a bucket that the user has not agreed to use.
    pub(crate) offered: Option<String>,
    pub(crate) is_opening: bool,
    pub(crate) is_surveying: bool,
    /// Whether it lacks a part of the history.
    pub(crate) is_behind: bool,
    /// Whether it gets what it lacks from this device.
    pub(crate) is_written: bool,
    /// Whether it has a later succession than this device follows.
    pub(crate) has_successor: bool,
    /// Whether another program has deleted content, which is still there as older versions of objects.
    pub(crate) has_foreign_deletions: bool,
    /// The pages of its history that are damaged, and that this device has never read.
    pub(crate) unreadable: usize,
    /// The changes that its pages name, and that neither it nor this device has. Each stands for a page.
    pub(crate) gaps: usize,
}

impl StoreNews {
    pub(crate) fn any(&self, is_so: impl Fn(&StoreState) -> bool) -> bool {
        self.states.values().any(is_so)
    }

    /// Whether a store fails as it would if this device had no network.
    pub(crate) fn is_out_of_reach(&self, store: &NodeId) -> bool {
        let failure = self.states.get(store).and_then(|state| state.failure);
        matches!(
            failure,
            Some(Failure::UnknownHost | Failure::Unreachable | Failure::TimedOut | Failure::Cut)
        )
    }

    /// Returns how many changes this device lacks at least, since pages are lost or damaged.
    pub(crate) fn count_lost(&self) -> usize {
        // Another store may have the entries of a damaged page.
        let unreadable = self.states.values().map(|it| it.unreadable).min();
        self.states.values().map(|it| it.gaps).chain(unreadable).max().unwrap_or(0)
    }

    /// Says what hinders a reader.
    pub(crate) fn reading_notices(&self, cx: &Context) -> Vec<String> {
        let mut notices = Vec::new();
        for (store, state) in &self.states {
            let name = cx.called(store);
            notices.extend(state.outage.map(|(why, patience)| {
                format!("Waiting up to {} minutes for {name}: {why}.", patience.as_secs() / 60)
            }));
            notices.extend(state.left_out.map(|why| format!("An object in {name} cannot be read: {why}.")));
            notices.extend(state.failure.map(|why| format!("{name} cannot be read: {why}.")));
            if state.gaps + state.unreadable > 0 && self.count_lost() > 0 {
                notices.push(format!(
                    "A part of the history in {name} is lost, so files may be missing or outdated."
                ));
            }
        }
        notices
    }

    pub(crate) fn unplugged(&self) -> impl Iterator<Item = NodeId> {
        self.states.iter().filter(|(_, state)| state.failure == Some(Failure::Absent)).map(|(id, _)| *id)
    }

    /// Returns what is wrong with a store and what to do, as the rest of a sentence about it.
    pub(crate) fn complaint(&self, store: &NodeId) -> Option<String> {
        let state = self.states.get(store)?;
        Some(match (state.failure.filter(|failure| *failure != Failure::Absent), &state.offered) {
            (_, Some(address)) => {
                format!("is not used by this device. To agree to it, run `cosync attach {address}`")
            }
            (Some(failure @ (Failure::Credentials | Failure::Denied)), _) => {
                format!("fails: {failure}. Run `cosync attach` for it again, with valid ones")
            }
            (Some(failure), _) => format!("fails: {failure}. {}", failure.advice().trim_end_matches('.')),
            _ if state.has_successor => {
                "is used by a device that has taken the space over. Connect the two, and run `cosync follow`"
                    .to_owned()
            }
            _ => return None,
        })
    }
}

/// Returns a problem if a store is inside a directory. A folder there would back up its own backup.
pub(crate) fn inside(cx: &Context, dir: &std::path::Path) -> Option<Problem> {
    let mut addresses = records(cx, None).into_values().map(|record| record.terms.place.address);
    let store = addresses.find(|address| std::path::Path::new(address).starts_with(dir))?;
    let what = format!("The backup {store} is inside {}.", dir.display());
    Some(Problem::new(ProblemCode::Usage, what, "Choose a folder that does not contain it."))
}

/// Returns the records of one space, or of all.
pub(crate) fn records(cx: &Context, space: Option<&SpaceId>) -> BTreeMap<Area, StoreRecord> {
    let record = |(key, bytes): (Vec<u8>, Vec<u8>)| {
        let (rest, seed) = key.split_last_chunk()?;
        Some((
            Area::new(SpaceId::from_bytes(*rest.last_chunk()?), *seed),
            serde_json::from_slice(&bytes).ok()?,
        ))
    };
    let prefix = [RECORD, space.map_or(&[][..], |space| space.as_bytes())].concat();
    cx.store.local_prefix(&prefix).into_iter().filter_map(record).collect()
}

/// Stores a record, or removes it.
pub(crate) fn keep(cx: &mut Context, area: &Area, record: Option<&StoreRecord>) {
    let key = [RECORD, area.space.as_bytes(), &area.seed].concat();
    match record {
        Some(record) => cx.store.put_local(&key, &serde_json::to_vec(record).expect("all keys are strings")),
        None => cx.store.remove_local(&key),
    }
}

/// Takes the last box of each store for the owner of `key`. The user counts as agreeing to a store of a
/// manager that `is_own`.
pub(crate) fn learn(
    cx: &mut Context,
    replica: &Replica,
    key: &Key,
    is_own: impl Fn(&Context, &NodeId) -> bool,
) {
    let (me, mut last) = (Key32(*key.node_id().as_bytes()), BTreeMap::new());
    for (area, statement, boxes) in statements(replica) {
        last.extend(
            boxes
                .into_iter()
                .find(|(reader, _)| *reader == me)
                .map(|(_, sealed)| (area, (statement, sealed))),
        );
    }
    for (area, (statement, sealed)) in
        last.into_iter().filter(|(it, _)| replica.members.is_member(&it.keeper()))
    {
        let (known, id) =
            (records(cx, Some(&replica.id)).remove(&area).unwrap_or_default(), *statement.id().as_bytes());
        // A device may become the user's own after it has got its box.
        if (known.statement != Some(id) || !known.is_agreed && is_own(cx, &statement.author))
            && let Some(box_key) = box_key(key, &statement.author)
            && let Ok(plain) = epoch::open_operation(&box_key, area.to_string().as_bytes(), &sealed)
            && let Ok(terms) = serde_json::from_slice::<StoreTerms>(&plain)
        {
            let record = known.updated(terms, is_own(cx, &statement.author));
            keep(cx, &area, Some(&StoreRecord { statement: Some(id), ..record }));
        }
    }
}

/// Returns the readers that have never got a box of a store.
pub(crate) fn uninformed(replica: &Replica, area: &Area) -> Vec<NodeId> {
    let boxes = statements(replica).filter(|(its, ..)| its == area).flat_map(|(.., boxes)| boxes);
    let informed = BTreeSet::from_iter(boxes.map(|(reader, _)| reader.0));
    replica.members.readers().into_iter().filter(|reader| !informed.contains(reader.as_bytes())).collect()
}

/// Returns the statements that give the terms of a store to some readers.
pub(crate) fn inform(
    cx: &Context,
    replica: &Replica,
    area: &Area,
    terms: &StoreTerms,
    readers: &[NodeId],
) -> Vec<Action> {
    let mut bare = terms.clone();
    bare.place.credentials = None;
    let seal = |reader: &NodeId| {
        let terms = if replica.members.rights_of(cx, reader).contains(Rights::WRITE) { terms } else { &bare };
        let sealed =
            epoch::seal_operation(&box_key(&cx.key, reader)?, area.to_string().as_bytes(), &terms.to_bytes());
        Some((Key32(*reader.as_bytes()), ByteVec::from(sealed)))
    };
    let action = |some: &[NodeId]| {
        let boxes = minicbor::to_vec(Boxes::from_iter(some.iter().filter_map(seal)));
        Action::Extension {
            kind: STORE,
            body: [&area.seed[..], &boxes.expect("writing to a vector cannot fail")].concat(),
        }
    };
    readers.chunks(1 + MAX_TERMS / terms.to_bytes().len()).map(action).collect()
}

/// Returns the statements that give all stores to a device that was just admitted.
pub(crate) fn inform_newcomer(cx: &Context, replica: &Replica, who: NodeId) -> Vec<Action> {
    let all =
        records(cx, Some(&replica.id)).into_iter().filter(|(it, _)| replica.members.is_member(&it.keeper()));
    all.flat_map(|(area, record)| inform(cx, replica, &area, &record.terms, &[who])).collect()
}

/// Says which credentials a revoked member knows. Empty if there are none.
pub(crate) fn credentials_notice(cx: &Context, replica: &Replica, who: &NodeId) -> String {
    let all = records(cx, Some(&replica.id)).into_values().map(|record| record.terms.place);
    let known = all.filter(|place| place.bucket().is_some() && replica.members.ever_had(who, Rights::WRITE));
    let notice = |Place { address, .. }| {
        format!(
            " It knows the credentials of {address}, so they must be changed: make a new key at the provider, run \
             `cosync attach {address}` with it, and delete the old key."
        )
    };
    known.map(notice).collect()
}

type Boxes = Vec<(Key32, ByteVec)>;

fn statements(replica: &Replica) -> impl Iterator<Item = (Area, &Signed<Statement>, Boxes)> {
    replica.members.graph.extensions(STORE, Rights::MANAGE).filter_map(|statement| {
        let Action::Extension { body, .. } = &statement.action else { return None };
        let (seed, boxes) = body.split_first_chunk()?;
        Some((Area::new(replica.id, *seed), statement, minicbor::decode(boxes).ok()?))
    })
}

pub(crate) fn box_key(key: &Key, other: &NodeId) -> Option<PathKey> {
    let secret = blake3::derive_key("cosync 2026 box with the terms of a store", &*key.shared_with(other)?);
    Some(EpochRoot::generate(secret).root_key())
}
