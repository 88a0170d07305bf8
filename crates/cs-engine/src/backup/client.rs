//! Connects the jobs of a device with the keepers, and with each other.
//!
//! [`Client`] runs the machines of cs-keeper, and remembers why each question was asked. A job that
//! has a result for another job leaves a [`Task`] here.

use std::collections::{BTreeMap, VecDeque};

use cs_folder::ChunkId;
use cs_identity::{NodeId, OpId};
use cs_keeper::{Event, Output, Query, Records, Roster, Segment};

use crate::backup::guesses::Guesses;
use crate::backup::resealing::Originals;
use crate::backup::{Action, View};
use crate::base::archive::Archive;
use crate::base::context::Context;
use crate::base::troubles::{Of, Trouble};
use crate::replica::replication::Links;

#[derive(Default)]
pub(super) struct Client {
    pub(super) roster: Roster,
    /// By the keeper and the number of the question.
    open: BTreeMap<(NodeId, u32), Question>,
    pub(super) tasks: VecDeque<Task>,
    pub(super) actions: Vec<Action>,
    pub(super) guesses: Guesses,
    pub(super) originals: Originals,
}

/// Why this device has asked a keeper.
pub(super) enum Question {
    /// Which chunks of a file the keeper has. This device then sends the missing chunks.
    ToStore,
    /// Which of these chunks the keeper has. This device then fetches them.
    ToRead(Vec<ChunkId>),
    /// The info of a segment from which a chunk is fetched.
    Info(Segment),
    /// A source of one piece of a chunk. If others have it too, the keeper may refuse as busy.
    Source { chunk: ChunkId, piece: usize, source: usize, has_others: bool },
    /// The info of a segment, to compare its size with what is in use.
    Weigh(Segment),
    /// The info of this segment, or where else the chunks of a segment are.
    Duplicate(Option<Segment>),
}

/// Work that is done before the present input ends.
pub(super) enum Task {
    /// Handle what the roster has learned about a keeper.
    Event(Event),
    /// Read this chunk of a version back from a segment.
    Sample(Segment, (OpId, ChunkId)),
    /// Continue the upload that waited for this sample.
    Sampled { segment: Segment, is_sound: bool },
    /// Read these chunks of versions from the keepers, and not for the folder.
    ReadBack(Vec<(OpId, ChunkId)>),
    /// Pass such a chunk on. `None` means that the keepers do not have it.
    WasRead { chunk: ChunkId, data: Option<Vec<u8>> },
    /// Stop relying on a segment whose maker has stored a chunk that does not open.
    Broken(Segment),
    /// Report that these segments are in use.
    Renew(Vec<Segment>),
}

impl Client {
    /// Returns the disks and buckets that are in reach.
    pub(super) fn stores(&self, links: &Links) -> Vec<NodeId> {
        self.roster.connected(links).into_iter().filter(|keeper| links[keeper].is_store).collect()
    }

    /// Calls a machine of cs-keeper, and carries out its outputs.
    pub(super) fn run<T>(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        call: impl FnOnce(&mut cs_keeper::Context, &mut Roster) -> T,
    ) -> T {
        let unix_ms = cx.unix_ms();
        let mut lent =
            cs_keeper::Context::new(view.id, cx.me, cx.now, unix_ms, &mut cx.store, view, &mut cx.entropy);
        let result = call(&mut lent, &mut self.roster);
        for output in lent.into_outputs() {
            match output {
                Output::Send(to, what) => view.send(cx, to, what),
                Output::Disconnect(keeper) => {
                    if let Some(link) = view.links.get(&keeper) {
                        cx.outbox.close(link.session);
                    }
                }
                Output::Event(event) => self.tasks.push_back(Task::Event(event)),
                Output::RepairBegun => cx.trouble(Trouble::Shards, Of::Space(view.id)),
                Output::Repaired => cx.healed(Trouble::Shards, Of::Space(view.id)),
                _ => {}
            }
        }
        result
    }

    /// Sends a question, and returns its number.
    pub(super) fn ask(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        keeper: NodeId,
        query: Query<'_>,
        why: Question,
    ) -> u32 {
        let number = self.run(cx, view, |cx, roster| roster.ask(cx, keeper, query));
        self.open.insert((keeper, number), why);
        number
    }

    /// Sends a question for a job that sees all answers, and returns what names its answer.
    pub(super) fn ask_directly(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        keeper: NodeId,
        query: Query<'_>,
    ) -> (NodeId, u32) {
        (keeper, self.run(cx, view, |cx, roster| roster.ask(cx, keeper, query)))
    }

    /// Ends a question, and returns why it was asked.
    pub(super) fn take(&mut self, keeper: NodeId, number: u32) -> Option<Question> {
        self.open.remove(&(keeper, number))
    }

    pub(super) fn any(&self, is_it: impl FnMut(&Question) -> bool) -> bool {
        self.open.values().any(is_it)
    }

    /// Returns the open questions to a keeper, with their numbers.
    pub(super) fn open_to(&self, keeper: NodeId) -> impl Iterator<Item = (u32, &Question)> {
        self.open.range((keeper, 0)..=(keeper, u32::MAX)).map(|((_, number), question)| (*number, question))
    }

    /// Ignores the answers to these questions.
    pub(super) fn withdraw(&mut self, is_it: impl Fn(&Question) -> bool) {
        self.open.retain(|_, question| !is_it(question));
    }
}

impl Records for Archive {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.local(key)
    }

    fn page(&self, prefix: &[u8], from: &[u8], most: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.local_page(prefix, from, most)
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.put_local(key, value);
    }

    fn remove(&mut self, key: &[u8]) {
        self.remove_local(key);
    }
}
