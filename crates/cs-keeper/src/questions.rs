//! Questions to keepers that have no answer yet.
//!
//! Most steps wait for the answers of all connected keepers. So a member disconnects a keeper
//! that does not report in time which chunks it has. The open questions to that keeper then count
//! as answered with nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::NodeId;
use cs_proto::wire::{FoundChunk, Keeping};
use cs_store::segment::Piece;

use crate::segments::{info_name, shard_name};
use crate::{Context, Output, Segment};

/// The longest wait for the answer to [`Keeping::Find`], which rate limits do not delay.
const FIND_LIMIT: Duration = Duration::from_secs(30);

/// What a member asks a keeper for.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Query<'a> {
    /// Which of these chunks or segments it has. Each name has 32 bytes.
    Find(&'a [u8]),
    /// The same, after it has checked its own shards of this segment.
    FindDoubting(&'a [u8], Segment),
    /// The info of a segment.
    Info(Segment),
    /// A part of a shard.
    Piece(Segment, Piece),
    /// A part of a shard that other keepers can replace. The keeper may refuse as busy.
    PieceUnlessBusy(Segment, Piece),
}

/// The answer to a [`Query`]. It is empty if the keeper has disconnected.
#[derive(Debug)]
#[non_exhaustive]
pub struct Answer {
    /// The keeper that was asked.
    pub from: NodeId,
    /// The number that [`Roster::ask`](crate::Roster::ask) returned.
    pub number: u32,
    /// The chunks or segments that it claims to have.
    pub found: Vec<FoundChunk>,
    /// The bytes that it has read. They are not checked yet.
    pub data: Option<Vec<u8>>,
    /// Whether it has refused to read.
    pub is_busy: bool,
}

impl Answer {
    pub(crate) fn empty(from: NodeId, number: u32) -> Self {
        Self { from, number, found: Vec::new(), data: None, is_busy: false }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Questions {
    /// The keeper and the number of each question.
    open: BTreeSet<(NodeId, u32)>,
    /// The keeper and the deadline of each [`Keeping::Find`], by its number.
    deadlines: BTreeMap<u32, (NodeId, Duration)>,
    last: u32,
}

impl Questions {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.deadlines.values().next().map(|(_, deadline)| *deadline)
    }

    /// Sends a question, and returns its number.
    pub(crate) fn ask(&mut self, cx: &mut Context, keeper: NodeId, query: Query<'_>) -> u32 {
        self.last = self.last.wrapping_add(1);
        let number = self.last;
        let find = |names: &[u8], doubted| Keeping::Find { number, names: names.to_vec().into(), doubted };
        let read = |segment, Piece { shard, offset, length }, has_others| {
            let object = shard_name(&segment, shard).into();
            Keeping::Read { number, object, offset, length, has_others }
        };
        let what = match query {
            Query::Find(names) => find(names, None),
            Query::FindDoubting(names, segment) => find(names, Some(segment.into())),
            Query::Info(segment) => {
                let object = info_name(&segment).into();
                Keeping::Read { number, object, offset: 0, length: 0, has_others: None }
            }
            Query::Piece(segment, piece) => read(segment, piece, None),
            Query::PieceUnlessBusy(segment, piece) => read(segment, piece, Some(true)),
        };
        if let Keeping::Find { .. } = what {
            self.deadlines.insert(number, (keeper, cx.now + FIND_LIMIT));
        }
        self.open.insert((keeper, number));
        cx.send(keeper, what);
        number
    }

    /// Returns the numbers of the open questions to a keeper.
    pub(crate) fn open_to(&self, keeper: NodeId) -> Vec<u32> {
        self.open.range((keeper, 0)..=(keeper, u32::MAX)).map(|(_, number)| *number).collect()
    }

    /// Ends a question. Returns `false` if this keeper owes no answer with this number.
    pub(crate) fn close(&mut self, keeper: NodeId, number: u32) -> bool {
        let was_open = self.open.remove(&(keeper, number));
        if was_open {
            self.deadlines.remove(&number);
        }
        was_open
    }

    /// Disconnects the keepers whose answers are late.
    pub(crate) fn on_timeout(&mut self, cx: &mut Context) {
        while let Some(late) = self.deadlines.first_entry().filter(|it| it.get().1 <= cx.now) {
            cx.push(Output::Disconnect(late.remove().0));
        }
    }
}
