//! Defers requests about paths of which this device does not know enough yet.
//!
//! - After `join --only`, such a request adds its paths to the device's interest, and runs when a
//!   member has sent their operations (NODE-40). `ls` and `log` only show what is here.
//! - Until the history has arrived after a join, and until the first scan has ended, a path that is
//!   missing may still come. A request that depends on it waits, and never says that it is not there.
//!   The request `list` waits for the whole history, since a part of it would look complete.

use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::BlindPath;
use cs_proto::api::{Call, Demands, Known, KnownQuery, Problem, ProblemCode};
use cs_proto::build;

use crate::base::answer::rel_path;
use crate::base::ports::CommandId;
use crate::base::text::show;
use crate::node::Node;
use crate::node::commands::bounds;
use crate::space::Space;
use crate::space::spaces::Spaces;

const PATIENCE: Duration = Duration::from_secs(20);

/// A request that waits for operations.
pub(crate) struct Deferred {
    id: CommandId,
    call: Call,
    pub(crate) until: Duration,
}

/// Returns which of some paths each space knows now.
pub(super) fn known(spaces: &Spaces, query: &KnownQuery) -> Known {
    let of = |space: &Space| {
        let is_known = |path: &&String| rel_path((*path).clone()).is_ok_and(|path| knows(space, Some(&path)));
        (space.id.to_string(), query.paths.iter().filter(is_known).cloned().collect())
    };
    build!(Known { paths: spaces.listed().map(of).collect() })
}

/// Whether a space has ever had something at or below a path, or at all.
fn knows(space: &Space, path: Option<&RelPath>) -> bool {
    let Some(path) = path else { return space.replica.operations.len() + space.replica.drafts.len() > 0 };
    space.tree.node(path).is_some()
        || space.tree.below(path).next().is_some()
        || space.documents.within(path).next().is_some()
}

/// Why a request cannot be answered yet.
struct Unknown {
    problem: Problem,
    /// Whether that can change now.
    may_end: bool,
}

impl Node {
    /// Runs a client's request, or defers it until the operations that it needs are here.
    pub(crate) fn take_call(&mut self, id: CommandId, call: Call) {
        // The user may just have made room on the disk, so the next commit does not wait.
        self.commit_retry_at = None;
        let demands = call.demands();
        if demands.writes {
            self.waits.revision += 1;
        } else {
            self.questions.insert(id);
        }
        match bounds::check(&demands) {
            Ok(()) => self.run_or_defer(Deferred { id, call, until: self.cx.now + PATIENCE }),
            Err(problem) => self.cx.outbox.answer(id, Err(problem)),
        }
    }

    pub(crate) fn run_deferred(&mut self) {
        std::mem::take(&mut self.deferred).into_iter().for_each(|one| self.run_or_defer(one));
    }

    fn run_or_defer(&mut self, one: Deferred) {
        match self.outside_interest(&one.call).or_else(|| self.still_coming(&one.call)) {
            None => self.call(one.id, one.call),
            Some(unknown) if unknown.may_end && self.cx.now < one.until => self.deferred.push(one),
            Some(unknown) => self.cx.outbox.answer(one.id, Err(unknown.problem)),
        }
    }

    fn outside_interest(&mut self, call: &Call) -> Option<Unknown> {
        self.widen_for(call).then(|| Unknown {
            problem: Problem::new(
                ProblemCode::Unreachable,
                "This device joined with `--only`, and has not received the list of these files yet.",
                "Try again when `cosync status` shows that it is up to date with another device.",
            ),
            may_end: !self.peers.is_empty(),
        })
    }

    fn still_coming(&self, call: &Call) -> Option<Unknown> {
        let Demands { space: named, looks_up: paths @ [_, ..], lists, .. } = call.demands() else {
            return None;
        };
        let space = self.spaces.get(&self.spaces.find(named).ok()?)?;
        // A folder that joins is scanned only after the history has arrived.
        let scans = space.files.is_scanning()
            && (space.files.joining.ours().is_none() || space.signer.has_caught_up());
        let (why, may_end) = match (space.is_new, scans) {
            (true, _) => (
                "this device has not received the history of the space",
                !self.peers.is_empty() && !space.paused,
            ),
            (false, true) => ("the folder is still being scanned", true),
            (false, false) => return None,
        };
        let parsed = |path: &String| match path.trim_matches('/') {
            "" => Some(None),
            _ => rel_path(path.clone()).ok().map(Some),
        };
        let missing = match lists && space.is_new {
            true => None,
            false => paths.iter().filter_map(parsed).find(|path| !knows(space, path.as_ref()))?,
        };
        let what = missing
            .map_or_else(|| "what the space has".to_owned(), |it| format!("whether `{}` exists", show(&it)));
        let hint = "Try again when `cosync status` shows that the space is up to date.";
        let problem =
            Problem::new(ProblemCode::Unreachable, format!("It is not known yet {what}: {why}."), hint);
        Some(Unknown { problem, may_end })
    }

    /// Asks for the operations that a request needs. Returns whether some may still be missing.
    fn widen_for(&mut self, call: &Call) -> bool {
        let Demands { space: named, needs: Some(paths), .. } = call.demands() else { return false };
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
