//! The events of a simulation, in the order of virtual time.

use cs_folder::Event;
use cs_folder::RelPath;
use cs_identity::{NodeId, SpaceId};
use cs_transport::wire::Lane;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::net::SocketAddr;
use std::time::Duration;

/// An event at one node. `life` counts the starts of the node's process, so that an event does not
/// reach a later run.
#[derive(Debug)]
pub(crate) enum Happening {
    /// The process starts.
    Boot,
    /// The driver handles timers and then outputs.
    Turn { life: u32 },
    /// The driver reports the wall clock.
    WallClock { life: u32 },
    /// A session is open at this end.
    SessionUp { life: u32, session: u64 },
    /// A session has ended at this end.
    SessionDown { life: u32, session: u64, peer: NodeId },
    /// A message arrives.
    Deliver { session: u64, bytes: Vec<u8> },
    /// Messages arrive that a partition had delayed.
    Flush { session: u64 },
    /// A session ends if it has been silent since then.
    Idle { session: u64, since: Duration },
    /// A handshake ends.
    DialTried { life: u32, dial: u64, peer: NodeId, addrs: Vec<SocketAddr> },
    /// A dial is given up.
    DialFailed { life: u32, dial: u64, peer: NodeId },
    /// A sealed request arrives.
    Request { from: usize, from_life: u32, rpc: u64, bytes: Vec<u8> },
    /// The answer to a sealed request arrives.
    Response { life: u32, rpc: u64, from: NodeId, bytes: Vec<u8> },
    /// A sealed request gets no answer in time.
    Unanswered { life: u32, rpc: u64 },
    /// The thread of a folder has work.
    FolderStep { life: u32, space: SpaceId },
    /// An event of a folder reaches the core.
    News { life: u32, space: SpaceId, event: Event },
    /// The watcher of a folder saw a change.
    Watched { life: u32, space: SpaceId, path: RelPath },
    /// The timer of a folder may be due.
    Look { life: u32, space: SpaceId },
    /// A request reaches a disk or a bucket.
    StoreAsked { from_life: u32, asked: Box<cs_engine::StoreRequest> },
    /// Its result arrives.
    StoreAnswered { life: u32, number: u64, result: Result<cs_objects::Reply, cs_objects::Failure> },
}

impl Happening {
    /// Returns a number for the trace.
    pub(crate) fn kind(&self) -> u8 {
        match self {
            Self::Boot => 0,
            Self::Turn { .. } => 1,
            Self::WallClock { .. } => 2,
            Self::SessionUp { .. } => 3,
            Self::SessionDown { .. } => 4,
            Self::Deliver { .. } => 5,
            Self::Flush { .. } => 6,
            Self::Idle { .. } => 7,
            Self::DialTried { .. } => 8,
            Self::DialFailed { .. } => 9,
            Self::Request { .. } => 10,
            Self::Response { .. } => 11,
            Self::Unanswered { .. } => 12,
            Self::FolderStep { .. } => 13,
            Self::News { .. } => 14,
            Self::Watched { .. } => 15,
            Self::Look { .. } => 16,
            Self::StoreAsked { .. } => 17,
            Self::StoreAnswered { .. } => 18,
        }
    }

    /// Returns the bytes of the event, for the trace.
    pub(crate) fn payload(&self) -> &[u8] {
        match self {
            Self::Deliver { bytes, .. } | Self::Request { bytes, .. } | Self::Response { bytes, .. } => bytes,
            _ => &[],
        }
    }

    /// Returns the run of the process that the event is for. `None` if it applies to any run.
    pub(crate) fn life(&self) -> Option<u32> {
        match self {
            Self::Boot
            | Self::Deliver { .. }
            | Self::Flush { .. }
            | Self::Idle { .. }
            | Self::StoreAsked { .. }
            | Self::Request { .. } => None,
            Self::Turn { life }
            | Self::WallClock { life }
            | Self::SessionUp { life, .. }
            | Self::SessionDown { life, .. }
            | Self::DialTried { life, .. }
            | Self::DialFailed { life, .. }
            | Self::Response { life, .. }
            | Self::Unanswered { life, .. }
            | Self::FolderStep { life, .. }
            | Self::News { life, .. }
            | Self::Watched { life, .. }
            | Self::StoreAnswered { life, .. }
            | Self::Look { life, .. } => Some(*life),
        }
    }

    /// Returns whether the event waits until a sleeping machine wakes. Packets to a sleeping
    /// machine are lost, but sessions keep their messages.
    pub(crate) fn waits_for_the_sleeping(&self) -> bool {
        !matches!(self, Self::Deliver { .. } | Self::Flush { .. } | Self::Idle { .. } | Self::Request { .. })
    }
}

/// An event with its time and node. Events at the same time keep the order in which they were
/// planned.
#[derive(Debug)]
pub(crate) struct Due {
    pub(crate) at: Duration,
    number: u64,
    pub(crate) node: usize,
    /// In a box, since the heap moves each event many times.
    pub(crate) what: Box<Happening>,
}

impl PartialEq for Due {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Due {}

impl PartialOrd for Due {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Due {
    /// The earliest event is the greatest, since the heap returns the greatest first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

/// All planned events.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    heap: BinaryHeap<Due>,
    planned: u64,
}

impl Agenda {
    pub(crate) fn plan(&mut self, at: Duration, node: usize, what: Happening) {
        self.planned += 1;
        self.heap.push(Due { at, number: self.planned, node, what: Box::new(what) });
    }

    pub(crate) fn next_at(&self) -> Option<Duration> {
        self.heap.peek().map(|due| due.at)
    }

    pub(crate) fn pop(&mut self) -> Option<Due> {
        self.heap.pop()
    }
}

/// A message that a partition delays.
pub(crate) type Held = Vec<u8>;

/// Returns the number of a lane.
pub(crate) fn lane_number(lane: Lane) -> usize {
    match lane {
        Lane::Control => 0,
        Lane::Urgent => 1,
        Lane::Normal => 2,
        Lane::Bulk => 3,
    }
}
