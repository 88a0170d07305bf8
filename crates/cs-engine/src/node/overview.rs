//! The last answers to the requests of `cosync status`, for the time in which a node is busy.
//!
//! A start reads the whole history, which takes seconds in a large space. So does the work on a
//! large document.

use cs_proto::api::{self, BackupsQuery, Call, OverwritesQuery, Reply, Request, Response, SpaceState};
use cs_store::{Disk, MAX_LOCAL_VALUE, Store};
use serde::{Deserialize, Serialize};

use crate::base::context::Context;
use crate::network::discovery::Discovery;
use crate::node::commands::{backups, overwrites, sharing};
use crate::node::limits::Limits;
use crate::node::{Node, conditions, pausing};
use crate::space::spaces::Spaces;
use crate::space::{Space, settings_key};

/// The key of the overview in the store.
const OVERVIEW: &[u8] = b"overview";

/// A node with fewer operations starts so quickly that it keeps no overview.
const OPERATIONS_MIN: usize = 10_000;

/// The state of a node, without anything that depends on other devices.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Overview {
    /// Sorted by name. None is called up to date.
    pub spaces: Vec<api::Space>,
    /// The answers to other requests.
    pub answers: Vec<(Request, Reply)>,
}

impl Overview {
    /// Reads the stored overview. Leaves out the spaces that this device has left since.
    pub fn read<D: Disk>(store: &Store<D>) -> Option<Self> {
        let mut overview: Self = serde_json::from_slice(&store.local(OVERVIEW).ok()??).ok()?;
        let is_here = |id| store.local(&settings_key(&id)).is_ok_and(|settings| settings.is_some());
        overview.spaces.retain(|space| space.id.parse().is_ok_and(is_here));
        Some(overview)
    }
}

/// Stores the overview, if the history is long. Costs no write if it has not changed.
pub(crate) fn keep_overview(cx: &mut Context, spaces: &Spaces, discovery: &Discovery, limits: &Limits) {
    let is_long = spaces.values().map(|space| space.replica.count_operations()).sum::<usize>()
        >= OPERATIONS_MIN
        || has_large_space(spaces);
    let bytes = is_long.then(|| serde_json::to_vec(&overview(cx, spaces, discovery, limits)).ok()).flatten();
    match bytes.filter(|bytes| bytes.len() <= MAX_LOCAL_VALUE) {
        Some(bytes) => cx.store.put_local(OVERVIEW, &bytes),
        None => cx.store.remove_local(OVERVIEW),
    }
}

fn overview(cx: &Context, spaces: &Spaces, discovery: &Discovery, limits: &Limits) -> Overview {
    let starting = |space: &Space| api::Space {
        state: if space.paused { SpaceState::Paused } else { SpaceState::Scanning },
        bytes_wanted: 0,
        bytes_received: 0,
        bytes_sent: 0,
        connected: 0,
        in_sync_with: 0,
        devices: Vec::new(),
        ..space.report().status(cx)
    };
    let mut listed: Vec<_> = spaces.listed().map(starting).collect();
    listed.sort_by(|a, b| a.name.cmp(&b.name));
    Overview { spaces: listed, answers: other_answers(cx, spaces, discovery, limits) }
}

fn other_answers(
    cx: &Context,
    spaces: &Spaces,
    discovery: &Discovery,
    limits: &Limits,
) -> Vec<(Request, Reply)> {
    vec![
        (Request::Pauses, pausing::pauses(spaces)),
        (Request::ThisDevice, sharing::this_device(cx, discovery)),
        (Request::Limits, limits.list(cx)),
    ]
}

pub(crate) fn has_large_space(spaces: &Spaces) -> bool {
    const LARGE: usize = 5_000;
    spaces.values().any(|space| space.documents.may_be_large() || space.replica.count_operations() > LARGE)
}

/// Returns the present answers to the calls of `cosync status`. No space is called up to date.
pub(crate) fn interim_answers(node: &mut Node) -> Vec<(Call, Response)> {
    let mut report = conditions::report(node);
    for space in report.status.spaces.iter_mut().filter(|space| space.state == SpaceState::UpToDate) {
        space.state = SpaceState::Scanning;
    }
    let others = other_answers(&node.cx, &node.spaces, &node.discovery, &node.limits);
    let frozen = others.into_iter().chain([(Request::Status, Reply::Status(report.status.clone()))]);
    let query = OverwritesQuery::default();
    let masses = overwrites::answer(&mut node.cx, &mut node.spaces, &query);
    let masses = masses.map(|masses| (Call::Overwrites(query), Response::Overwrites(masses)));
    let offers = (Call::Offers, Response::Offers(crate::node::introductions::list_offers(node)));
    let query = BackupsQuery::default();
    let backups = backups::list(&node.cx, &mut node.spaces, &query);
    let backups = backups.map(|backups| (Call::Backups(query), Response::Backups(backups)));
    frozen
        .map(|(request, reply)| (request.into(), reply.into()))
        .chain(masses)
        .chain(backups)
        .chain([offers, (Call::Conditions, Response::Conditions(report))])
        .collect()
}
