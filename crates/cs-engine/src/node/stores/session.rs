//! One stand-in, from its start to its first failure. To its space it is the link to a keeper.

use std::time::Duration;

use cs_identity::{NodeId, OpId, Rights, Signed};
use cs_keeper::stand_in::{Area, Kind, Output, Settings, StandIn};
use cs_objects::{Failure, Reply, Request};
use cs_proto::api::KeepWith;
use cs_proto::build;
use cs_proto::wire::{
    ABILITY_HOLD, ABILITY_INTEREST, ABILITY_KEEPING, ABILITY_PURGED_SEGMENTS, ABILITY_PURGING,
    ABILITY_REVIEW, ABILITY_SEVERAL_OBJECTS, ABILITY_SHORTENING, Frame, Keeping, Message, PurgedSegments,
    Storing,
};
use cs_transport::net::Rates;

use crate::backup::stores::{StoreState, StoreTerms};
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::node::stores::intake::Intake;
use crate::node::stores::lent::Lent;
use crate::replica::replication::link::{Link, Summary};
use crate::replica::replication::summaries::for_link;
use crate::space::Space;

/// A store takes no reservations and discards no duplicates, since nothing there sees all writers.
const ABILITIES: u64 = ABILITY_KEEPING
    | ABILITY_HOLD
    | ABILITY_INTEREST
    | ABILITY_PURGING
    | ABILITY_PURGED_SEGMENTS
    | ABILITY_REVIEW
    | ABILITY_SEVERAL_OBJECTS
    | ABILITY_SHORTENING;

/// For how long a device counts as uploading after its last segment was seen.
const UPLOADING_FOR: Duration = Duration::from_secs(60);

/// A store that was away for this long gets a renewal, since it may miss each weekly one.
const RENEW_AFTER_MS: u64 = 24 * 60 * 60 * 1000;

pub(super) struct Session {
    pub(super) number: SessionId,
    keeper: NodeId,
    pub(super) stand_in: StandIn,
    settings: Settings,
    pub(super) intake: Option<Intake>,
    pub(super) is_linked: bool,
    is_summary_due: bool,
    has_successor: bool,
    /// The succession that the space has followed since the session began.
    era: Option<Option<OpId>>,
}

impl Session {
    /// Begins a session. Without a space, it only reads the whole history.
    pub(super) fn new(
        cx: &Context,
        number: SessionId,
        area: Area,
        terms: &StoreTerms,
        space: Option<&Space>,
    ) -> Self {
        let settings = settings(cx, terms, space);
        let stand_in = StandIn::new(area, settings.clone(), space.is_none(), cx.now);
        let (intake, is_linked, is_summary_due, has_successor, era) = Default::default();
        Self {
            number,
            keeper: area.keeper(),
            stand_in,
            settings,
            intake,
            is_linked,
            is_summary_due,
            has_successor,
            era,
        }
    }

    /// Follows changes of the terms and of the space. Returns `false` if they need a new session.
    pub(super) fn adjust(&mut self, cx: &Context, terms: &StoreTerms, space: &Space) -> bool {
        let era = space.replica.eras.followed();
        self.settings = settings(cx, terms, Some(space));
        self.stand_in.adjust(self.settings.clone())
            && !self.stand_in.is_stale(cx.unix_ms())
            && *self.era.get_or_insert(era) == era
            && self.is_linked == space.links.contains_key(&self.keeper)
    }

    pub(super) fn state(&self) -> StoreState {
        StoreState {
            failure: self.stand_in.refusal(),
            outage: self.stand_in.outage().map(|why| (why, self.settings.patience())),
            left_out: self.stand_in.why_left_out(),
            offered: None,
            is_opening: self.stand_in.is_opening(),
            is_surveying: self.stand_in.is_surveying(),
            is_behind: self.stand_in.is_behind(),
            is_written: self.settings.may_write && self.stand_in.refusal().is_none(),
            has_successor: self.has_successor,
            has_foreign_deletions: self.stand_in.has_foreign_deletions(),
            unreadable: self.stand_in.count_unreadable(),
            gaps: self.stand_in.count_gaps(),
        }
    }

    /// Returns the limit for content in one direction. A disk has none.
    pub(super) fn rate(&self, rates: &Rates) -> Option<u64> {
        rates
            .all
            .iter()
            .chain(rates.peers.get(&self.keeper))
            .min()
            .copied()
            .filter(|_| self.settings.is_bucket)
    }

    fn lend<'a>(&self, cx: &'a mut Context, space: Option<&'a Space>) -> Lent<'a> {
        Lent { receiving_rate: self.rate(&cx.receiving), cx, replica: space.map(|space| &space.replica) }
    }

    /// Takes what the space has stored. Before the link, the first survey finds all that the store lacks.
    pub(super) fn note_stored(&mut self, cx: &Context, space: &Space, ids: &[OpId]) {
        let (Some(last), members) = (ids.last().filter(|_| self.is_linked), &space.replica.members) else {
            return;
        };
        let author =
            members.graph.get(last).map(|it| it.author).or_else(|| Some(cx.store.operation(last)?.author));
        for id in ids {
            let kind = if members.graph.get(id).is_some() { Kind::Statement } else { Kind::Operation };
            self.stand_in.add(cx.now, kind, *id.as_bytes(), author.is_some_and(|it| members.is_own(&it)));
        }
    }

    pub(super) fn take_reply(
        &mut self,
        cx: &mut Context,
        space: Option<&Space>,
        number: u64,
        result: Result<Reply, Failure>,
    ) {
        self.stand_in.handle_reply(&mut self.lend(cx, space), number, result);
    }

    /// Takes a message of the space. Those that compare histories are dropped, since the stand-in does that.
    pub(super) fn take_message(&mut self, cx: &mut Context, space: &Space, bytes: &[u8]) {
        let me = cx.me;
        let device = &mut self.lend(cx, Some(space));
        match Frame::from_bytes(bytes) {
            // This device cannot know what the other era uses.
            Ok(Frame::Message(Message::Keeping { what: Keeping::Renew { .. }, .. }))
                if self.has_successor => {}
            Ok(Frame::Message(Message::Keeping { what: Keeping::Purge { segments }, .. })) => {
                self.stand_in.purge(device, me, segments.as_chunks().0)
            }
            Ok(Frame::Message(Message::Keeping { what, .. })) => self.stand_in.handle_input(device, what),
            Ok(Frame::Message(Message::Purging { space, notes })) => {
                for note in notes {
                    self.stand_in.add_note(device, &Message::Purging { space, notes: vec![note] }.to_bytes());
                }
            }
            Ok(Frame::PurgedSegments { list, .. }) => {
                self.stand_in.add_note(device, bytes);
                self.purge(cx, space, &list);
            }
            Ok(Frame::Storing { what: Storing::Review { number }, .. }) => self.stand_in.review(number),
            _ => {}
        }
    }

    fn purge(&mut self, cx: &mut Context, space: &Space, list: &[u8]) {
        if let Some(list) =
            Signed::<PurgedSegments>::from_bytes(list).ok().filter(|list| list.space == space.id)
        {
            self.stand_in.purge(&mut self.lend(cx, Some(space)), list.signer, &list.segments);
        }
    }

    /// Runs the stand-in, and carries out its outputs. Adds its requests to `requests`. Returns whether it
    /// must run again.
    pub(super) fn run(
        &mut self,
        cx: &mut Context,
        mut space: Option<&mut Space>,
        requests: &mut Vec<(u64, Request)>,
    ) -> Result<bool, Failure> {
        if let (Some(intake), Some(space)) = (&mut self.intake, &mut space) {
            self.has_successor |= intake.drop_other_eras(space);
            if intake.step(cx, space) {
                self.intake = None;
                self.stand_in.history_taken();
                space.settle(cx);
            }
            return Ok(true);
        }
        self.stand_in.handle_timeout(&mut self.lend(cx, space.as_deref()));
        let mut has_news = false;
        while let Some(output) = self.stand_in.poll_output() {
            has_news = true;
            match (output, &mut space) {
                (Output::Failed(failure), _) => return Err(failure),
                (Output::Request(number, request), _) => requests.push((number, request)),
                (Output::History(entries), _) => self.intake = Some(Intake::new(cx, entries)),
                (output, Some(space)) => self.tell(cx, space, output),
                (_, None) => {}
            }
        }
        space.into_iter().for_each(|space| self.summarize(cx, space));
        Ok(has_news)
    }

    /// Gives an output to the space. What that refuses is dropped: no peer is to blame for it.
    fn tell(&mut self, cx: &mut Context, space: &mut Space, output: Output) {
        let keeper = self.keeper;
        match output {
            Output::Summary => {
                self.link(cx, space);
                self.is_summary_due = true;
                self.summarize(cx, space);
            }
            Output::Message(what) => _ = space.on_keeping(cx, keeper, what),
            // A reader shows what a thief has purged, as long as the store has it.
            Output::Notes(notes) if !cx.is_reader => {
                // A confirmation counts only after its order, which may come later.
                notes.iter().chain(&notes).for_each(|note| self.take_note(cx, space, note));
            }
            Output::Uploading(device) => {
                space.links.entry(device).and_modify(|link| link.uploads_until = cx.now + UPLOADING_FOR);
            }
            Output::Reviewed(number, was_damaged) => space.with_keepers(cx, |keepers, cx, view, _| {
                keepers.on_storing(cx, view, keeper, Storing::Reviewed { number, was_damaged });
            }),
            _ => {}
        }
    }

    fn link(&mut self, cx: &mut Context, space: &mut Space) {
        space.replica.removal_delay.note_of_keeper(cx, &self.keeper, self.settings.longest_lock().as_secs());
        if std::mem::replace(&mut self.is_linked, true) {
            return;
        }
        if space.seen.of(&self.keeper).is_none_or(|seen| seen.unix_ms.abs_diff(cx.unix_ms()) > RENEW_AFTER_MS)
        {
            space.keepers.renew_now(cx, &space.id);
        }
        let mut link = Link::new(self.number, ABILITIES, false, cx.now);
        (link.is_store, link.is_bucket) = (true, self.settings.is_bucket);
        space.link_up(cx, self.keeper, link);
        let open = Message::Open { space: space.id.into(), credentials: Vec::new(), interest: None };
        let _ = space.take_message(cx, self.keeper, open);
    }

    /// Reports the space's own history as that of the store. Like a keeper that has not written all pages,
    /// a store that lacks a part says that it is scanning (NODE-49).
    fn summarize(&mut self, cx: &mut Context, space: &mut Space) {
        let knows_all = space.keepers.stores.stored.as_ref().is_some_and(Vec::is_empty);
        if let Some(link) = space.links.get(&self.keeper).filter(|_| self.is_summary_due && knows_all) {
            let mine = for_link(space.summary(), link);
            self.is_summary_due = false;
            space.on_summary(
                cx,
                self.keeper,
                Summary { pending: 0, scanning: self.stand_in.is_behind(), holding: None, ..mine },
            );
        }
    }

    fn take_note(&mut self, cx: &mut Context, space: &mut Space, note: &[u8]) {
        match Frame::from_bytes(note) {
            Ok(Frame::Message(notes @ Message::Purging { .. })) => {
                _ = space.take_message(cx, self.keeper, notes)
            }
            Ok(Frame::PurgedSegments { list, .. }) => {
                let _ = space.with_keepers(cx, |keepers, cx, view, _| {
                    keepers.on_purged_segments(cx, view, self.keeper, &list)
                });
                self.purge(cx, space, &list);
            }
            _ => {}
        }
    }
}

fn settings(cx: &Context, terms: &StoreTerms, space: Option<&Space>) -> Settings {
    let (replica, is_bucket) = (space.map(|space| &space.replica), terms.place.bucket().is_some());
    let part = replica.map(|it| &it.scope.wanted).filter(|wanted| !wanted.is_whole());
    build!(Settings {
        is_bucket,
        is_recovery: cx.is_reader || space.is_none(),
        may_write: !cx.is_reader
            && replica.is_some_and(|it| it.members.rights_of(cx, &cx.me).contains(Rights::WRITE)),
        hold: Duration::from_secs(if is_bucket { terms.hold_s.min(KeepWith::MAX_HOLD_S) } else { 0 }),
        interest: part.map(|wanted| wanted.to_bytes()).unwrap_or_default(),
    })
}
