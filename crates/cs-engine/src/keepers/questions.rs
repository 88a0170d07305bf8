//! Questions to keepers that have no answer yet.
//!
//! Most steps wait for the answers of all connected keepers. So this device disconnects a keeper
//! that does not report in time which chunks it has. The open questions to that keeper then count
//! as answered with nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::NodeId;
use cs_store::segment::Piece;
use cs_transport::wire::Lane;

use crate::Output;
use crate::context::Context;
use crate::keepers::auditing::Step;
use crate::keepers::{Segment, info_name, shard_name};
use crate::space::Space;
use cs_folder::ChunkId;
use cs_proto::wire::{FoundChunk, Keeping};

/// The longest wait for the answer to [`Keeping::Find`], which rate limits do not delay.
const FIND_LIMIT: Duration = Duration::from_secs(30);

/// A question to a keeper.
pub(crate) enum Question {
    /// Which chunks of a file the keeper has. This device then sends the missing chunks.
    ToStore,
    /// Which of these chunks the keeper has. This device then fetches them.
    ToRead(Vec<ChunkId>),
    /// The info of a segment from which a chunk is fetched.
    Info(Segment),
    /// A source of one piece of a chunk. If others have it too, the keeper may refuse as busy.
    Source { chunk: ChunkId, piece: usize, source: usize, has_others: bool },
    /// Which chunks of a purged path the keeper has.
    ToPurge,
    /// The info of a segment, to compare its size with what is in use.
    Weigh(Segment),
    /// Which shards of some segments the keeper has.
    Compare,
    /// A step of an audit.
    Audit(Step),
    /// A part of a shard, to rebuild another one.
    Rebuild(Piece),
}

#[derive(Default)]
pub(crate) struct Questions {
    /// By the keeper and the number of the question.
    open: BTreeMap<(NodeId, u32), Question>,
    /// The keeper and the deadline of each [`Keeping::Find`], by its number.
    deadlines: BTreeMap<u32, (NodeId, Duration)>,
    last: u32,
}

impl Questions {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.deadlines.values().next().map(|(_, deadline)| *deadline)
    }

    pub(crate) fn any(&self, is_it: impl FnMut(&Question) -> bool) -> bool {
        self.open.values().any(is_it)
    }

    /// Returns the open questions to a keeper, with their numbers.
    pub(crate) fn open_to(&self, keeper: NodeId) -> impl Iterator<Item = (u32, &Question)> {
        self.open.range((keeper, 0)..=(keeper, u32::MAX)).map(|((_, number), question)| (*number, question))
    }

    /// Ignores the answers to these questions.
    pub(crate) fn withdraw(&mut self, is_it: impl Fn(&Question) -> bool) {
        self.open.retain(|_, question| !is_it(question));
    }

    /// Notes a question, and returns its number.
    fn add(&mut self, keeper: NodeId, question: Question) -> u32 {
        self.last = self.last.wrapping_add(1);
        self.open.insert((keeper, self.last), question);
        self.last
    }

    fn take(&mut self, keeper: NodeId, number: u32) -> Option<Question> {
        if self.deadlines.get(&number).is_some_and(|(asked, _)| *asked == keeper) {
            self.deadlines.remove(&number);
        }
        self.open.remove(&(keeper, number))
    }
}

impl Space {
    /// Asks a keeper which of these chunks or segments it has. Each name has 32 bytes.
    pub(crate) fn find_at(&mut self, cx: &mut Context, keeper: NodeId, names: &[u8], question: Question) {
        self.find_doubting(cx, keeper, names, None, question);
    }

    /// Does the same as [`Space::find_at`]. The keeper checks the segment `doubted` before it
    /// answers.
    pub(crate) fn find_doubting(
        &mut self,
        cx: &mut Context,
        keeper: NodeId,
        names: &[u8],
        doubted: Option<Segment>,
        question: Question,
    ) {
        let number = self.keepers.questions.add(keeper, question);
        self.keepers.questions.deadlines.insert(number, (keeper, cx.now + FIND_LIMIT));
        let (names, doubted) = (names.to_vec().into(), doubted.map(Into::into));
        self.say_keeping(cx, keeper, Lane::Normal, Keeping::Find { number, names, doubted });
    }

    /// Asks a keeper for the info of a segment.
    pub(crate) fn read_info(
        &mut self,
        cx: &mut Context,
        keeper: NodeId,
        segment: &Segment,
        question: Question,
    ) {
        let (number, object) = (self.keepers.questions.add(keeper, question), info_name(segment).into());
        let read = Keeping::Read { number, object, offset: 0, length: 0, has_others: None };
        self.say_keeping(cx, keeper, Lane::Normal, read);
    }

    /// Asks a keeper for a part of a shard. Returns the number of the question.
    pub(crate) fn read_shard(
        &mut self,
        cx: &mut Context,
        keeper: NodeId,
        segment: &Segment,
        Piece { shard, offset, length }: Piece,
        question: Question,
    ) -> u32 {
        let has_others = matches!(question, Question::Source { has_others: true, .. }).then_some(true);
        let (number, object) =
            (self.keepers.questions.add(keeper, question), shard_name(segment, shard).into());
        let read = Keeping::Read { number, object, offset, length, has_others };
        self.say_keeping(cx, keeper, Lane::Normal, read);
        number
    }

    /// Takes an answer: the chunks that were found, or the data that was read.
    pub(crate) fn on_keeper_answer(
        &mut self,
        cx: &mut Context,
        from: NodeId,
        number: u32,
        found: &[FoundChunk],
        data: Option<Vec<u8>>,
    ) {
        let Some(question) = self.keepers.questions.take(from, number) else { return };
        match question {
            Question::ToStore => self.found_to_store(cx, from, found),
            Question::ToPurge => self.found_to_purge(cx, from, found),
            Question::ToRead(chunks) => self.found_to_read(cx, from, chunks, found),
            Question::Compare => self.take_claims(cx, from, found),
            Question::Info(segment) => self.take_info(cx, from, segment, data),
            Question::Weigh(segment) => self.weighed(cx, segment, data),
            Question::Source { chunk, piece, source, .. } => {
                self.take_source(cx, from, chunk, (piece, source), data)
            }
            Question::Audit(step) => self.continue_audit(cx, from, step, found, data),
            Question::Rebuild(piece) => self.take_range(cx, from, piece, data),
        }
    }

    /// Takes the refusal of a busy keeper. If it had no right to refuse, it counts as having nothing.
    pub(crate) fn on_keeper_busy(&mut self, cx: &mut Context, from: NodeId, number: u32) {
        match self.keepers.questions.open.get(&(from, number)) {
            Some(&Question::Source { chunk, piece, source, has_others: true }) => {
                self.keepers.questions.take(from, number);
                self.source_is_busy(cx, from, chunk, (piece, source));
            }
            _ => self.on_keeper_answer(cx, from, number, &[], None),
        }
    }

    /// Answers the questions to a keeper that has disconnected or stays silent, as if it had nothing.
    pub(crate) fn end_questions(&mut self, cx: &mut Context, keeper: NodeId) {
        let questions = &mut self.keepers.questions;
        questions.deadlines.retain(|_, (asked, _)| *asked != keeper);
        let numbers: Vec<u32> = questions.open_to(keeper).map(|(number, _)| number).collect();
        numbers.into_iter().for_each(|number| self.on_keeper_answer(cx, keeper, number, &[], None));
    }

    /// Ends the sessions with keepers whose answers are late.
    pub(crate) fn on_questions_timeout(&mut self, cx: &mut Context) {
        while let Some(late) =
            self.keepers.questions.deadlines.first_entry().filter(|it| it.get().1 <= cx.now)
        {
            if let Some(link) = self.links.get(&late.remove().0) {
                cx.push(Output::Close { session: link.session });
            }
        }
    }
}
