//! Defers requests about paths whose operations this device does not have yet (NODE-40).
//!
//! Such a request adds its paths to the device's interest, and runs when a member has sent their
//! operations. `ls` and `log` only show what is here.

use std::slice::from_ref;
use std::time::Duration;

use cs_identity::BlindPath;
use cs_proto::api::{Call, Problem, ProblemCode, Request, WithText};

use crate::base::answer::rel_path;
use crate::base::ports::CommandId;
use crate::node::{Node, full_disk};

const PATIENCE: Duration = Duration::from_secs(20);

/// A request that waits for operations.
pub(crate) struct Deferred {
    id: CommandId,
    call: Call,
    pub(crate) until: Duration,
}

/// Returns the space of a request, and the paths that it needs. An empty list means all paths.
fn needs(call: &Call) -> Option<(Option<&str>, &[String])> {
    let request = match call {
        Call::Request(request) | Call::Text(WithText { rest: request, .. }) => request,
        Call::Past(query) => return Some((query.space.as_deref(), query.path.as_slice())),
        Call::Version(query) => return Some((query.space.as_deref(), from_ref(&query.path))),
        _ => return None,
    };
    let (space, paths) = match request {
        Request::Want { space, paths } | Request::Delete { space, paths } => (space, paths.as_slice()),
        Request::PutEach { space, path, .. } if path.trim_matches('/').is_empty() => (space, &[][..]),
        Request::Get { space, path }
        | Request::PutEach { space, path, .. }
        | Request::Read { space, path }
        | Request::Put { space, path, .. }
        | Request::Merge { space, path, .. }
        | Request::Set { space, path, .. }
        | Request::Content { space, path, .. }
        | Request::Difference { space, path, .. }
        | Request::Restore { space, path, .. }
        | Request::Layout { space, path } => (space, from_ref(path)),
        Request::Absent { space, .. } | Request::Relocate { space, .. } | Request::Purge { space, .. } => {
            (space, &[][..])
        }
        _ => return None,
    };
    Some((space.as_deref(), paths))
}

impl Node {
    /// Runs a client's request, or defers it until the operations that it needs are here.
    pub(crate) fn take_call(&mut self, id: CommandId, call: Call) {
        // The user may just have made room on the disk, so the next commit does not wait.
        self.commit_retry_at = None;
        if full_disk::is_question(&call) {
            self.questions.insert(id);
        }
        self.run_or_defer(Deferred { id, call, until: self.cx.now + PATIENCE });
    }

    pub(crate) fn run_deferred(&mut self) {
        std::mem::take(&mut self.deferred).into_iter().for_each(|one| self.run_or_defer(one));
    }

    fn run_or_defer(&mut self, one: Deferred) {
        if !self.widen_for(&one.call) {
            return self.call(one.id, one.call);
        }
        if self.cx.now < one.until && !self.peers.is_empty() {
            return self.deferred.push(one);
        }
        let problem = Problem::new(
            ProblemCode::Unreachable,
            "This device joined with `--only`, and has not received the list of these files yet.",
            "Try again when `cosync status` shows that it is up to date with another device.",
        );
        self.cx.outbox.answer(one.id, Err(problem));
    }

    /// Asks for the operations that a request needs. Returns whether some may still be missing.
    fn widen_for(&mut self, call: &Call) -> bool {
        let Some((named, paths)) = needs(call) else { return false };
        let space = self.spaces.find(named).ok().and_then(|id| self.spaces.get_mut(&id));
        let Some(space) = space.filter(|space| !space.replica.scope.known.is_whole()) else { return false };
        let replica = &space.replica;
        let named = paths.iter().filter_map(|path| rel_path(path.clone()).ok());
        let named = named.filter(|path| !replica.scope.known.holds(&replica.prefix_of(path)));
        let named = named.flat_map(|path| replica.prefixes_for(&path));
        let mut prefixes: Vec<BlindPath> = named.chain(paths.is_empty().then(BlindPath::root)).collect();
        prefixes.retain(|prefix| !space.replica.scope.known.holds(prefix));
        let is_lacking = !prefixes.is_empty();
        space.widen(&mut self.cx, prefixes);
        is_lacking
    }
}
