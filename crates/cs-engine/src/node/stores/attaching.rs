//! `cosync attach` for a disk or a bucket (NODE-144).
//!
//! The top folders of the place show whether it is a store of the space already. The place is then tried,
//! and only after that is anything signed or remembered.

use std::collections::BTreeSet;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_keeper::stand_in::Area;
use cs_objects::{Failure, Place, Reply, Request};
use cs_proto::api::{self, AttachStore, KeepWith, Problem, ProblemCode, Response};
use cs_proto::build;

use crate::backup::stores::{self, MAX_TERMS, StoreRecord, StoreTerms};
use crate::base::answer::not_found;
use crate::base::ports::CommandId;
use crate::node::Node;
use crate::node::stores::{Asker, areas_in};
use crate::replica::members::admission::Admission;

pub(super) struct Attaching {
    command: CommandId,
    space: SpaceId,
    asked: AttachStore,
    /// The store that this device knows at the address.
    known: Option<Area>,
    /// The store that is being tried.
    chosen: Option<(Area, StoreTerms)>,
    warnings: Vec<String>,
}

/// Begins to attach a store. The command is answered later.
pub(crate) fn begin(node: &mut Node, command: CommandId, mut asked: AttachStore) -> Result<(), Problem> {
    let (space, place) = (node.spaces.find(asked.space.as_deref())?, &mut asked.place);
    if let Some(store) = &asked.same_as {
        return begin_as(node, command, space, store);
    }
    let refuse = |what: &str, hint: &str| Err(Problem::new(ProblemCode::Usage, what, hint));
    if asked.hold_s > Some(KeepWith::MAX_HOLD_S) {
        return refuse("A hold is at most a year.", "For example: `--hold 14d`.");
    } else if asked.hold_s > Some(0) && place.bucket().is_none() {
        return refuse(
            "A disk cannot lock what it stores.",
            "Leave `--hold` out, and unplug the disk between backups.",
        );
    } else if (StoreTerms { place: place.clone(), hold_s: u64::MAX, ..StoreTerms::default() })
        .to_bytes()
        .len()
        > MAX_TERMS
    {
        return refuse("The address or the credentials are too long.", "Check what you have pasted.");
    } else if place.bucket().is_none()
        && node
            .spaces
            .values()
            .flat_map(|it| &it.files.dir)
            .any(|it| std::path::Path::new(&place.address).starts_with(it))
    {
        return refuse("A backup cannot be inside a synced folder.", "Choose a directory on another disk.");
    }
    let is_it = |known: &Place| {
        known.address == place.address && place.endpoint.iter().all(|it| known.endpoint.as_ref() == Some(it))
    };
    // The credentials of another space may be those of another person.
    let known =
        stores::records(&node.cx, Some(&space)).into_iter().find(|(_, record)| is_it(&record.terms.place));
    if let Some((_, StoreRecord { terms: StoreTerms { place: known, .. }, .. })) = known.clone() {
        (place.endpoint, place.plain_http) = (known.endpoint, place.plain_http || known.plain_http);
        place.region = place.region.take().or(known.region);
        place.ca_bundle = place.ca_bundle.take().or(known.ca_bundle);
        place.credentials = place.credentials.take().or(known.credentials);
    }
    let attaching = Attaching {
        command,
        space,
        asked,
        known: known.map(|(area, _)| area),
        chosen: None,
        warnings: Vec::new(),
    };
    Box::new(attaching).ask(node, Request::Folders);
    Ok(())
}

/// Begins to attach the store of another space. A disk gets the new folder when it is next there.
fn begin_as(node: &mut Node, command: CommandId, space: SpaceId, store: &str) -> Result<(), Problem> {
    node.spaces[&space].replica.members.may_invite(&node.cx)?;
    let mut all = stores::records(&node.cx, None).into_iter();
    let (other, StoreRecord { terms, .. }) = all
        .find(|(area, record)| {
            record.is_agreed && is_in_use(node, area) && area.keeper().to_string() == store
        })
        .ok_or_else(|| not_found("This device uses no such store.".to_owned(), "`cosync who` lists them."))?;
    let (area, asked) = (Area::new(space, other.seed), build!(AttachStore { place: terms.place.clone() }));
    let request = Request::Prepare { folder: area.to_string(), tries_lock: terms.hold_s > 0 };
    let attaching = Box::new(Attaching {
        command,
        space,
        asked,
        known: None,
        chosen: Some((area, terms)),
        warnings: Vec::new(),
    });
    match attaching.asked.place.bucket() {
        Some(_) => attaching.ask(node, request),
        None => attaching.take_reply(node, Ok(Reply::Done)),
    }
    Ok(())
}

/// Lists the stores of all spaces, or one of them.
pub(crate) fn list(Node { cx, spaces, .. }: &Node, only: Option<Area>) -> Response {
    // The user may have revoked it on a device that lacks some of its spaces.
    let is_revoked = |store: NodeId| {
        let mut members = spaces.values().map(|space| &space.replica.members);
        members.any(|it| it.is_store(&store) && !it.is_member(&store))
    };
    let shown = |(area, StoreRecord { terms, is_agreed, .. }): (Area, _)| {
        let StoreTerms { mut place, hold_s, is_for_all, .. } = terms;
        let is_for_all = is_for_all && !is_revoked(area.keeper());
        let (space, node) = (area.space.to_string(), area.keeper().to_string());
        let has_credentials = place.credentials.take().is_some();
        build!(api::Store { space, node, place, has_credentials, is_agreed, hold_s, is_for_all })
    };
    let all = stores::records(cx, None).into_iter();
    Response::Stores {
        stores: all.filter(|(area, _)| only.is_none_or(|only| only == *area)).map(shown).collect(),
    }
}

impl Attaching {
    fn ask(self: Box<Self>, node: &mut Node, request: Request) {
        node.stores.requests.ask(
            &mut node.cx,
            self.asked.place.clone(),
            request,
            None,
            Asker::Attaching(self),
        );
    }

    pub(super) fn take_reply(mut self: Box<Self>, node: &mut Node, result: Result<Reply, Failure>) {
        if let Ok(Reply::Cautions(found)) = &result {
            self.warnings.extend(found.iter().map(ToString::to_string));
        }
        match self.step(node, result) {
            Ok(Some(request)) => self.ask(node, request),
            Ok(None) => {
                let mut response = list(node, self.chosen.map(|(area, _)| area));
                if let Response::Stores { stores } = &mut response {
                    stores.iter_mut().for_each(|store| store.warnings.clone_from(&self.warnings));
                }
                if self.asked.is_move {
                    node.stores.answers_to_moves.push((self.command, response));
                } else {
                    node.cx.respond(self.command, Ok(response));
                }
            }
            Err(problem) => node.cx.respond(self.command, Err(problem)),
        }
    }

    /// Returns the next request. `None` if the store is attached.
    fn step(&mut self, node: &mut Node, result: Result<Reply, Failure>) -> Result<Option<Request>, Problem> {
        node.spaces.find(Some(&self.space.to_string()))?;
        let failed = |failure| problem(&self.asked.place, failure);
        if let Some((area, terms)) = self.chosen.clone() {
            result.map_err(failed)?;
            self.move_other_spaces(node, area)?;
            return finish(node, area, terms).map(|()| None);
        }
        let found = areas_in(result).map_err(failed)?;
        let area = self.choose(node, &found)?;
        let former = self.other_place(node, &area);
        if let Some(copied) = found.iter().find(|it| it.space == self.space && !found.contains(&area)) {
            self.warnings.push(format!(
                "Keep its copied folder {copied} until `cosync safe --backup --verify` passes."
            ));
        }
        let (cx, members) = (&node.cx, &node.spaces[&self.space].replica.members);
        let before = stores::records(cx, Some(&self.space)).remove(&area).unwrap_or_default().terms;
        let hold_s = self.asked.hold_s.unwrap_or(before.hold_s);
        if (hold_s != before.hold_s || !members.is_member(&area.keeper())) && members.may_invite(cx).is_err()
        {
            let what = "Only a device that manages the space can add a store, or change its hold.";
            return Err(Problem::new(
                ProblemCode::Forbidden,
                what,
                "`cosync who` lists the managers and the stores.",
            ));
        }
        let terms = self.placed(node, &area, StoreTerms { hold_s, ..before });
        self.warnings.extend(former.map(|Place { address, .. }| match self.asked.is_move {
            true => format!(
                "It replaces {address}. Keep that until `cosync safe --backup --verify` misses nothing. If the copy \
                 lacks something, attach the original with `--move` again, and then the copy with `--new`."
            ),
            false => format!(
                "It counts as the backup that was at {address}. If it is a copy of that, attach the original again, \
                 and then this one with `--new`."
            ),
        }));
        self.chosen = Some((area, terms));
        match members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            true => Ok(Some(Request::Prepare { folder: area.to_string(), tries_lock: hold_s > 0 })),
            false => self.step(node, Ok(Reply::Done)),
        }
    }

    fn choose(&self, node: &mut Node, found: &BTreeSet<Area>) -> Result<Area, Problem> {
        let (members, place) = (&node.spaces[&self.space].replica.members, &self.asked.place);
        // A copy may be older than this space, and still is a copy of its store.
        let records = stores::records(&node.cx, Some(&self.space));
        let used =
            records.iter().filter(|(area, it)| it.is_agreed && found.iter().any(|it| it.seed == area.seed));
        let own = found.iter().filter(|area| area.space == self.space).chain(used.map(|(area, _)| area));
        let is_here = |area: &Area| self.other_place(node, area).is_none();
        let best = own.max_by_key(|it| {
            (
                members.is_member(&it.keeper()),
                is_here(it) != self.asked.is_move,
                self.original(node, it).is_none(),
            )
        });
        match (best.filter(|area| is_here(area) || !self.asked.is_new), self.known) {
            (Some(area), _) => {
                let original = self.original(node, area).filter(|_| !self.asked.is_move);
                return original.map_or(Ok(*area), |original| Err(is_copy(place, &original)));
            }
            (None, _) if self.asked.is_move => {
                let what = format!("{} has no copy of a backup.", place.address);
                return Err(not_found(what, "Copy the backup there first, or leave `--move` out."));
            }
            (None, Some(area)) if place.bucket().is_some() => return Ok(area),
            _ => {}
        }
        let others = stores::records(&node.cx, None).into_iter();
        let others = Vec::from_iter(others.filter(|(_, it)| it.terms.place == *place).map(|(area, _)| area));
        if place.bucket().is_none() && found.is_empty() && !others.is_empty() && !self.asked.is_new {
            let what = format!(
                "{} does not have the backup that was there, so its disk may not be mounted.",
                place.address
            );
            return Err(Problem::new(
                ProblemCode::Folder,
                what,
                "Mount the disk. If this is another one, add `--new`.",
            ));
        }
        // A place is the same keeper in all its spaces.
        let sibling = found
            .iter()
            .filter(|it| is_here(it))
            .max_by_key(|it| others.contains(it))
            .or(others.first().filter(|_| place.bucket().is_some()));
        let seed =
            sibling.map_or_else(|| *node.cx.random().first_chunk().expect("32 bytes"), |area| area.seed);
        Ok(Area::new(self.space, seed))
    }

    /// Gives a store its new place in all other spaces too. It has one name, and its user may erase the old place.
    fn move_other_spaces(&self, node: &mut Node, moved: Area) -> Result<(), Problem> {
        let Some(former) = self.other_place(node, &moved) else { return Ok(()) };
        for (area, StoreRecord { terms, is_agreed, .. }) in stores::records(&node.cx, None) {
            let is_there =
                (&terms.place.address, &terms.place.endpoint) == (&former.address, &former.endpoint);
            if area != moved && area.seed == moved.seed && is_agreed && is_there && is_in_use(node, &area) {
                finish(node, area, self.placed(node, &area, terms))?;
            }
        }
        Ok(())
    }

    /// Returns the terms of a store at the place that is being attached.
    fn placed(&self, node: &Node, area: &Area, terms: StoreTerms) -> StoreTerms {
        let is_stated =
            self.asked.is_move && node.spaces[&area.space].replica.members.may_invite(&node.cx).is_ok();
        StoreTerms {
            place: self.asked.place.clone(),
            hold_s: if self.asked.place.bucket().is_some() { terms.hold_s } else { 0 },
            moves: terms.moves.saturating_add(is_stated.into()),
            is_for_all: terms.is_for_all || self.asked.is_for_all,
        }
    }

    /// Returns where this device knows a store to be, unless that is the place which is being attached.
    fn other_place(&self, node: &Node, area: &Area) -> Option<Place> {
        let StoreRecord { terms, is_agreed, .. } =
            stores::records(&node.cx, Some(&area.space)).remove(area)?;
        let (known, place) = (terms.place, &self.asked.place);
        (known.address != place.address || is_agreed && known.endpoint != place.endpoint).then_some(known)
    }

    /// Returns the store of which the place has a copy. A disk that is not at its path may only be mounted here.
    fn original(&self, node: &Node, area: &Area) -> Option<Place> {
        let state = node.spaces[&self.space].keepers.stores.states.get(&area.keeper());
        let is_there = node.spaces[&self.space].links.contains_key(&area.keeper())
            || state.is_some_and(|it| it.failure.is_some_and(|failure| failure != Failure::Absent));
        self.other_place(node, area)
            .filter(|other| is_there || other.bucket().or(self.asked.place.bucket()).is_some())
    }
}

fn is_in_use(node: &Node, area: &Area) -> bool {
    node.spaces.get(&area.space).is_some_and(|space| space.replica.members.is_member(&area.keeper()))
}

fn is_copy(place: &Place, original: &Place) -> Problem {
    let server = original.endpoint.as_ref().map(|url| format!(" at {url}")).unwrap_or_default();
    let what = format!("{} has a copy of the backup in {}{server}.", place.address, original.address);
    Problem::new(
        ProblemCode::Usage,
        what,
        "Add `--move` to use it in the place of that one, or `--new` to use both.",
    )
}

/// Remembers a store that works. A manager admits it, and gives the members what is new to them.
fn finish(node: &mut Node, area: Area, terms: StoreTerms) -> Result<(), Problem> {
    let (cx, space) = (&mut node.cx, node.spaces.get_mut(&area.space).expect("the caller has found it"));
    let before = stores::records(cx, Some(&area.space)).remove(&area).unwrap_or_default();
    let members = &space.replica.members;
    if members.may_invite(cx).is_ok() {
        let stated = |it: &StoreTerms| (it.place.credentials.clone(), it.hold_s, it.moves, it.is_for_all);
        let is_same = stated(&before.terms) == stated(&terms);
        let readers = match is_same && members.is_member(&area.keeper()) {
            true => stores::uninformed(&space.replica, &area),
            false => members.readers(),
        };
        stores::inform(cx, &space.replica, &area, &terms, &readers)
            .into_iter()
            .try_for_each(|it| space.state(cx, it))?;
        space.admit(cx, area.keeper(), Admission::default())?;
    }
    if terms.moves > before.terms.moves
        || before.is_agreed && terms.place.address != before.terms.place.address
    {
        space.keepers.reports.note_moved(cx, &area.space, area.keeper());
    }
    stores::keep(cx, &area, Some(&StoreRecord { terms, is_agreed: true, ..before }));
    (node.stores.is_review_due, space.keepers.stores.wants_survey) = (true, true);
    Ok(())
}

/// Describes to the user why a place cannot be used.
pub(super) fn problem(place: &Place, failure: Failure) -> Problem {
    let code = match failure {
        Failure::Absent => ProblemCode::Folder,
        Failure::Full | Failure::Disk(_) => ProblemCode::Disk,
        Failure::Address | Failure::Endpoint | Failure::PlainHttp | Failure::NoLock => ProblemCode::Usage,
        Failure::Credentials | Failure::Denied => ProblemCode::Forbidden,
        Failure::NoBucket | Failure::NotCreated => ProblemCode::NotFound,
        _ => ProblemCode::Unreachable,
    };
    let option = match failure {
        Failure::PlainHttp => " `--plain-http` does that.",
        Failure::NoLock => " Or leave `--hold` out.",
        Failure::Region => " `--region` and `--endpoint` take them.",
        _ => "",
    };
    Problem::new(
        code,
        format!("{} cannot be used: {failure}.", place.address),
        [failure.advice(), option].concat(),
    )
}
