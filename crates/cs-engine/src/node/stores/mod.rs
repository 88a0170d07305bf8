//! Runs a stand-in for each disk and bucket, so that spaces see them as keepers (NODE-140).
//!
//! The messages of a space to such a link never leave the engine. Only the requests of the stand-in do, as
//! [`Effect::Store`](crate::Effect::Store). If a store cannot be read, its link ends like that of a keeper
//! that disconnects, and a new session is tried after a pause.
//!
//! | Module | What it does |
//! |---|---|
//! | `session` | connects one stand-in with its space |
//! | `lent`, `intake` | pass the history to the stand-in, and back |
//! | `attaching` | adds a store, changes it, or agrees to it |
//! | `seeking` | reads the stores that a recovery names |

pub(crate) mod attaching;
mod intake;
mod lent;
pub(crate) mod seeking;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, Rights};
use cs_keeper::stand_in::Area;
use cs_objects::{Failure, Place, Reply, Request};
use cs_proto::api::Response;
use cs_proto::wire::MAX_NAME;

use crate::backup::stores::{self, StoreRecord, StoreState};
use crate::base::context::Context;
use crate::base::event::Event;

use crate::base::ports::{CommandId, SessionId, StoreRequest};
use crate::base::troubles::{Of, Trouble};
use crate::node::Node;
use crate::node::people::devices::own_devices;
use crate::space::Space;
use crate::space::spaces::Spaces;
use attaching::Attaching;
use seeking::Seeking;
use session::Session;

/// The pause before a new session: the first, which is also that for a missing disk, and the longest.
const PAUSE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(3 * 60));

/// The most times that messages go back and forth after one input, and the pause before they go on.
const TURNS: (usize, Duration) = (6, Duration::from_millis(1));

/// The longest time in which the former place of a moved store gets the statement about that.
const FAREWELL: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(crate) struct Stores {
    slots: BTreeMap<Area, Slot>,
    requests: Requests,
    seeking: BTreeMap<CommandId, Seeking>,
    /// How many statements and spaces there were at the last review.
    statements_seen: usize,
    /// Whether the records have changed since.
    pub(crate) is_review_due: bool,
    continue_at: Option<Duration>,
    /// They wait until no former place is in use, so that a later check reads the new one.
    answers_to_moves: Vec<(CommandId, Response)>,
}

/// One store of one space.
struct Slot {
    keeper: NodeId,
    record: StoreRecord,
    /// The record after a move, and when it applies at the latest. Some devices read only the former place.
    moved: Option<(StoreRecord, Duration)>,
    /// Whether a recovery reads it. It has no space meanwhile.
    is_sought: bool,
    session: Option<Session>,
    /// Why the last session has ended, until another one works.
    failure: Option<Failure>,
    retry_at: Option<Duration>,
    pause: Duration,
}

/// The requests that the driver has not answered.
#[derive(Default)]
struct Requests {
    open: BTreeMap<u64, Asker>,
    last_number: u64,
}

enum Asker {
    StandIn(Area, SessionId, u64),
    Attaching(Box<Attaching>),
    Seeking(CommandId, Box<Place>),
    /// Looks whether a disk is there that does not have this area yet, and makes the area.
    Founding(Area),
}

impl Requests {
    fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn ask(&mut self, cx: &mut Context, place: Place, request: Request, rate: Option<u64>, asker: Asker) {
        let number = self.number();
        self.open.insert(number, asker);
        cx.outbox.store(StoreRequest { number, place, request, rate });
    }
}

/// Takes the result of an [`Effect::Store`](crate::Effect::Store).
pub(crate) fn on_reply(node: &mut Node, number: u64, result: Result<Reply, Failure>) {
    match node.stores.requests.open.remove(&number) {
        Some(Asker::StandIn(area, of, number)) => {
            if let Some(Slot { session: Some(session), is_sought, .. }) = node.stores.slots.get_mut(&area)
                && session.number == of
            {
                session.take_reply(
                    &mut node.cx,
                    node.spaces.get(&area.space).filter(|_| !*is_sought),
                    number,
                    result,
                );
            }
        }
        Some(Asker::Attaching(attaching)) => attaching.take_reply(node, result),
        Some(Asker::Seeking(command, place)) => seeking::take_folders(node, command, &place, result),
        Some(Asker::Founding(area)) => node.stores.found(&mut node.cx, area, result),
        None => {}
    }
}

/// Runs the stand-ins. It follows every input of the node.
pub(crate) fn tend(node: &mut Node) {
    let Node { cx, spaces, stores, recoveries, .. } = node;
    if recoveries.is_empty() && stores.seeking.is_empty() {
        stores
            .slots
            .values_mut()
            .for_each(|slot| stores.is_review_due |= std::mem::take(&mut slot.is_sought));
    }

    let turns = (0..TURNS.0).take_while(|_| stores.turn(cx, spaces)).count();
    stores.continue_at = (turns == TURNS.0).then_some(cx.now + TURNS.1);
    if !stores.is_review_due && stores.slots.values().all(|slot| slot.moved.is_none()) {
        stores.answers_to_moves.drain(..).for_each(|(command, response)| cx.respond(command, Ok(response)));
    }
    node.waits.revision += u64::from(turns > 0);
    seeking::advance(node);
}

impl Stores {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        let of_slot =
            |slot: &Slot| slot.session.as_ref().map_or(slot.retry_at, |it| it.stand_in.poll_timeout());
        let moves = self.slots.values().filter_map(|slot| Some(slot.moved.as_ref()?.1));
        self.continue_at.or_else(|| self.slots.values().filter_map(of_slot).chain(moves).min())
    }

    /// Makes a missing area, as for a later space, if the disk at its path has the other spaces of that store.
    fn found(&mut self, cx: &mut Context, area: Area, result: Result<Reply, Failure>) {
        let Some(slot) = self.slots.get_mut(&area) else { return };
        if matches!(result, Ok(Reply::Done | Reply::Cautions(_))) {
            slot.retry_at = None;
        } else if areas_in(result)
            .is_ok_and(|all| !all.contains(&area) && all.iter().any(|it| it.seed == area.seed))
        {
            let request = Request::Prepare { folder: area.to_string(), tries_lock: false };
            self.requests.ask(cx, slot.record.terms.place.clone(), request, None, Asker::Founding(area));
        }
    }

    /// Takes new terms from the statements, and makes the slots match the records.
    fn review(&mut self, cx: &mut Context, spaces: &mut Spaces) {
        let is_own =
            |cx: &Context, manager: &NodeId| *manager == cx.me || own_devices(cx, spaces).1.contains(manager);
        // A reader goes only where its user has sent it.
        for space in
            Vec::from_iter(spaces.values().filter(|it| it.replica.members.has_stores() && !cx.is_reader))
        {
            stores::learn(cx, &space.replica, &cx.key.clone(), is_own);
        }
        let mut records = stores::records(cx, None);
        for (area, _) in Vec::from_iter(records.extract_if(.., |area, _| !spaces.contains_key(&area.space))) {
            stores::keep(cx, &area, None);
        }
        for (area, mut slot) in
            self.slots.extract_if(.., |area, slot| !slot.is_sought && !records.contains_key(area))
        {
            let mut space = spaces.get_mut(&area.space);
            slot.end(cx, space.as_deref_mut());
            if let Some(space) = space {
                space.keepers.stores.states.remove(&slot.keeper);
                space
                    .keepers
                    .stores
                    .stored
                    .take_if(|_| records.keys().all(|other| other.space != area.space));
            }
        }
        let addresses =
            Vec::from_iter(records.iter().map(|(area, it)| (area.space, it.terms.place.address.clone())));
        for (area, record) in records {
            let slot = self.slots.entry(area).or_insert_with(|| Slot::new(&area, record.clone()));
            let mut name = record.terms.place.address.clone();
            // Disks may take turns at one mount point.
            if addresses.iter().filter(|(space, at)| *space == area.space && *at == name).count() > 1 {
                name += &format!(" #{}", slot.keeper.short());
            }
            cx.hear_name(&slot.keeper, &name[name.ceil_char_boundary(name.len().saturating_sub(MAX_NAME))..]);
            if slot.is_sought {
                continue;
            }
            let until = slot.moved.take().map_or(cx.now + FAREWELL, |(_, until)| until);
            if record.terms.moves > slot.record.terms.moves {
                slot.moved = Some((record, until));
            } else {
                slot.follow(cx, record, spaces.get_mut(&area.space));
            }
        }
    }

    /// Gives each stand-in the news and messages of its space, and runs it. Returns whether more is to do.
    fn turn(&mut self, cx: &mut Context, spaces: &mut Spaces) -> bool {
        let statements = spaces.values().map(|it| 1 + it.replica.members.graph.len()).sum();
        if std::mem::take(&mut self.is_review_due)
            | (std::mem::replace(&mut self.statements_seen, statements) != statements)
        {
            self.review(cx, spaces);
        }
        let (messages, mut has_more) = (cx.outbox.take_inner(), false);
        for area in Vec::from_iter(self.slots.keys().copied()) {
            spaces.get_mut(&area.space).into_iter().for_each(|space| self.take_news(cx, space));
            let slot = self.slots.get_mut(&area).expect("it was just listed");
            let mut space = spaces.get_mut(&area.space).filter(|_| !slot.is_sought);
            if space.as_ref().is_some_and(|space| slot.is_over(cx, space)) {
                stores::keep(cx, &area, None);
                (self.is_review_due, has_more) = (true, true);
                continue;
            }
            slot.begin_or_end(cx, area, space.as_deref_mut(), &mut self.requests);
            has_more |= slot.run(cx, area, space.as_deref_mut(), &messages, &mut self.requests);
            let is_writing = slot.is_writing();
            if let Some((record, _)) = slot.moved.take_if(|(_, until)| !is_writing || *until <= cx.now) {
                slot.follow(cx, record, space.as_deref_mut());
                has_more = true;
            }
            space.into_iter().for_each(|space| slot.report(cx, space));
        }
        has_more || cx.outbox.has_inner()
    }

    fn take_news(&mut self, cx: &Context, space: &mut Space) {
        let news = &mut space.keepers.stores;
        let (stored, wants_survey) =
            (news.stored.replace(Vec::new()), std::mem::take(&mut news.wants_survey));
        let own = self.slots.range_mut(Area::new(space.id, [0; 16])..=Area::new(space.id, [u8::MAX; 16]));
        for (_, slot) in own {
            match &mut slot.session {
                Some(session) if wants_survey && session.is_linked => session.stand_in.survey(),
                None if wants_survey => slot.retry_at = None,
                _ => {}
            }
            slot.session
                .iter_mut()
                .for_each(|it| it.note_stored(cx, space, stored.as_deref().unwrap_or_default()));
        }
    }
}

impl Slot {
    fn new(area: &Area, record: StoreRecord) -> Self {
        Self {
            keeper: area.keeper(),
            record,
            moved: None,
            is_sought: false,
            session: None,
            failure: None,
            retry_at: None,
            pause: PAUSE.0,
        }
    }

    /// Whether the store is revoked. It first gets that statement, for the devices that read only from it.
    fn is_over(&self, cx: &Context, space: &Space) -> bool {
        !space.replica.members.is_member(&self.keeper)
            && space.replica.removal_delay.rights_of(cx, &self.keeper).is_empty()
            && !self.is_writing()
    }

    fn is_writing(&self) -> bool {
        self.session
            .as_ref()
            .is_some_and(|it| it.is_linked && it.stand_in.is_behind() && it.state().is_written)
    }

    /// Takes a new record. A session at another place ends.
    fn follow(&mut self, cx: &mut Context, record: StoreRecord, space: Option<&mut Space>) {
        if std::mem::replace(&mut self.record, record).terms.place != self.record.terms.place {
            self.end(cx, space);
        }
    }

    fn begin_or_end(
        &mut self,
        cx: &mut Context,
        area: Area,
        mut space: Option<&mut Space>,
        requests: &mut Requests,
    ) {
        let is_usable = |space: &Space| {
            let members = &space.replica.members;
            let has_access = cx.is_reader || members.rights_of(cx, &cx.me).contains(Rights::READ);
            self.record.is_agreed && has_access && !space.paused && !space.replica.eras.halts(&members.graph)
        };
        if !self.is_sought && !space.as_deref().is_some_and(is_usable) {
            return self.end(cx, space);
        }
        if let (Some(session), Some(space)) = (&mut self.session, &mut space)
            && !session.adjust(cx, &self.record.terms, space)
        {
            self.end(cx, Some(space));
        }
        if self.session.is_none() && self.retry_at.is_none_or(|at| at <= cx.now) {
            // Drivers count their sessions upwards.
            let number = SessionId::MAX - requests.number();
            cx.outbox.set_inner(number, true);
            self.session = Some(Session::new(cx, number, area, &self.record.terms, space.as_deref()));
        }
    }

    fn run(
        &mut self,
        cx: &mut Context,
        area: Area,
        mut space: Option<&mut Space>,
        messages: &[(SessionId, Vec<u8>)],
        requests: &mut Requests,
    ) -> bool {
        let Some(session) = &mut self.session else { return false };
        let (own, mut asked) = (session.number, Vec::new());
        for (_, bytes) in messages.iter().filter(|(to, _)| *to == own) {
            space.iter().for_each(|space| session.take_message(cx, space, bytes));
        }
        match session.run(cx, space.as_deref_mut(), &mut asked) {
            // What cannot be read here would look absent, and be left out of a merge.
            Ok(_) if cx.store.broken().is_some() => false,
            Ok(has_more) => {
                for (number, request) in asked {
                    let rate = match &request {
                        Request::Put { name, .. } if area.is_content(name) => session.rate(&cx.sending),
                        Request::Get { name, .. } if area.is_content(name) => session.rate(&cx.receiving),
                        _ => None,
                    };
                    requests.ask(
                        cx,
                        self.record.terms.place.clone(),
                        request,
                        rate,
                        Asker::StandIn(area, own, number),
                    );
                }
                self.failure.take_if(|_| session.is_linked);
                has_more
            }
            Err(failure) => {
                let has_worked = self.retry_at.is_none_or(|at| session.is_linked && at + self.pause < cx.now);
                let manages = |it: &Space| it.replica.members.may_invite(cx).is_ok();
                if failure == Failure::Absent && space.as_deref().is_some_and(manages) {
                    requests.ask(
                        cx,
                        self.record.terms.place.clone(),
                        Request::Folders,
                        None,
                        Asker::Founding(area),
                    );
                }
                self.end(cx, space);
                self.pause = if has_worked || failure == Failure::Absent {
                    PAUSE.0
                } else {
                    PAUSE.1.min(2 * self.pause)
                };
                (self.failure, self.retry_at) = (Some(failure), Some(cx.now + self.pause));
                true
            }
        }
    }

    fn end(&mut self, cx: &mut Context, space: Option<&mut Space>) {
        space.into_iter().for_each(|space| space.link_down(cx, self.keeper));
        self.session.take().into_iter().for_each(|session| cx.outbox.set_inner(session.number, false));
        (self.failure, self.retry_at) = (None, None);
    }

    fn report(&self, cx: &mut Context, space: &mut Space) {
        let (state, place) =
            (self.session.as_ref().map(Session::state).unwrap_or_default(), &self.record.terms.place);
        let offered = (!self.record.is_agreed && place.credentials.is_some()).then(|| place.address.clone());
        let (failure, of) = (self.failure.or(state.failure), Of::Member(space.id, self.keeper));
        match failure {
            None | Some(Failure::Absent) => cx.healed(Trouble::Store, of),
            Some(_) => cx.trouble(Trouble::Store, of),
        }
        let before =
            space.keepers.stores.states.insert(self.keeper, StoreState { failure, offered, ..state });
        if let Some(why) =
            failure.filter(|it| *it != Failure::Absent && before.and_then(|state| state.failure) != failure)
        {
            cx.event(Event::KeeperFailed { space: space.id, keeper: self.keeper, why });
        }
    }
}

/// Returns the areas among the top folders of a place. One that does not exist has none.
fn areas_in(result: Result<Reply, Failure>) -> Result<BTreeSet<Area>, Failure> {
    match result {
        Ok(Reply::Folders(names)) => Ok(names.iter().filter_map(|name| Area::parse(name)).collect()),
        Err(Failure::Absent | Failure::NoBucket) => Ok(BTreeSet::new()),
        other => Err(other.err().unwrap_or(Failure::Malformed)),
    }
}
