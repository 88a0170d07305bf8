//! Calls that are answered when something has happened: `Wait`, `Watch`, `Patches`, `Present` and `Revision`.
//!
//! The node looks at each of them after every input, so no client has to poll.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::RelPath;
use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Event, PatchesQuery, Problem, ProblemCode, Reply, Response, Until, Wait, Watch};

use crate::base::answer::{not_found, rel_path};
use crate::base::changes;
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::base::text::{show, span};
use crate::node::commands::documents::is_file;
use crate::replica::replication::summaries;
use crate::space::spaces::Spaces;
use crate::space::{Space, programs};

/// A client that waits for news gets an answer after this time, and asks again. So the node notices
/// a client that has gone, and keeps recording changes for the others.
const NEWS_LIMIT: Duration = Duration::from_secs(20);
/// How long a wait for a state goes on without progress: by default, and at most.
const PATIENCE_S: u64 = 60;
const PATIENCE_MAX_S: u64 = 24 * 60 * 60;

/// The calls that wait.
#[derive(Default)]
pub(crate) struct Waits {
    all: Vec<Waiting>,
    /// Grows with each input that may change what the node reports.
    pub(crate) revision: u64,
}

struct Waiting {
    command: CommandId,
    what: What,
    until: Duration,
}

enum What {
    State(SpaceId, State),
    Changes { space: SpaceId, path: Option<RelPath>, after: Option<u64> },
    Present { space: SpaceId, path: RelPath, after: Option<u64> },
    Patches { space: SpaceId, path: RelPath, after: Option<String> },
    Revision { after: Option<u64> },
}

/// A wait for a state of a space.
struct State {
    goal: Goal,
    patience: Duration,
    /// A number that changes while the space makes progress.
    progress: u64,
}

enum Goal {
    CaughtUp,
    Arrived(RelPath),
    /// A device counts once it has had everything, even if this one has written more since.
    Delivered {
        to: BTreeSet<NodeId>,
        least: usize,
    },
}

impl Waits {
    pub(super) fn wait(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        command: CommandId,
        asked: Wait,
    ) -> Result<(), Problem> {
        let goal = match asked.until {
            Until::Arrived(path) => Goal::Arrived(rel_path(path)?),
            Until::Delivered => Goal::Delivered { to: BTreeSet::new(), least: 1 },
            Until::Flushed => Goal::Delivered { to: BTreeSet::new(), least: 0 },
            _ => Goal::CaughtUp,
        };
        let space = spaces.find(asked.space.as_deref())?;
        let patience = Duration::from_secs(asked.limit_s.unwrap_or(PATIENCE_S).min(PATIENCE_MAX_S));
        let what = What::State(space, State { goal, patience, progress: progress(&spaces[&space]) });
        self.all.push(Waiting { command, what, until: cx.now + patience });
        Ok(())
    }

    pub(super) fn watch(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        command: CommandId,
        asked: Watch,
    ) -> Result<(), Problem> {
        let path =
            Some(asked.path).filter(|path| !path.trim_matches('/').is_empty()).map(rel_path).transpose()?;
        self.add(
            cx,
            command,
            What::Changes { space: spaces.find(asked.space.as_deref())?, path, after: asked.after },
        );
        Ok(())
    }

    pub(super) fn present(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        command: CommandId,
        asked: Watch,
    ) -> Result<(), Problem> {
        let (space, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
        self.add(cx, command, What::Present { space, path, after: asked.after });
        Ok(())
    }

    pub(super) fn patches(
        &mut self,
        cx: &Context,
        spaces: &Spaces,
        command: CommandId,
        asked: PatchesQuery,
    ) -> Result<(), Problem> {
        let (space, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
        self.add(cx, command, What::Patches { space, path, after: asked.after });
        Ok(())
    }

    pub(super) fn revision_after(&mut self, cx: &Context, command: CommandId, after: Option<u64>) {
        self.add(cx, command, What::Revision { after });
    }

    fn add(&mut self, cx: &Context, command: CommandId, what: What) {
        self.all.push(Waiting { command, what, until: cx.now + NEWS_LIMIT });
    }

    /// Forgets a call whose client has gone. Returns whether it was waiting.
    pub(crate) fn cancel(&mut self, command: CommandId) -> bool {
        self.all.extract_if(.., |waiting| waiting.command == command).count() > 0
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.all.iter().map(|waiting| waiting.until).min()
    }

    /// Answers the calls whose wait is over.
    pub(crate) fn answer(&mut self, cx: &mut Context, spaces: &mut Spaces) {
        self.all.retain_mut(|waiting| {
            let Some(result) = waiting.look(cx, spaces, self.revision).transpose() else { return true };
            cx.respond(waiting.command, result);
            false
        });
    }
}

impl Waiting {
    fn look(
        &mut self,
        cx: &mut Context,
        spaces: &mut Spaces,
        revision: u64,
    ) -> Result<Option<Response>, Problem> {
        let is_over = self.until <= cx.now;
        let gone = || not_found("This device has left the space.".to_owned(), "Join it again.");
        Ok(match &mut self.what {
            What::Revision { after } => {
                (is_over || *after != Some(revision)).then_some(Response::Revision { last: revision })
            }
            What::Changes { space, path, after } => {
                let name = &spaces.get(space).ok_or_else(gone)?.name;
                let (last, mut events) = changes::after(cx, *after);
                events.retain(|event| concerns(event, name, path.as_ref()));
                let is_first = after.replace(last).is_none();
                (is_over || is_first || !events.is_empty()).then(|| Reply::Changes { last, events }.into())
            }
            What::Present { space, path, after } => {
                let space = spaces.get_mut(space).ok_or_else(gone)?;
                // Each edit may move the cursors.
                let last = space.presences.revision + space.replica.operations.len() as u64;
                if !is_over && *after == Some(last) {
                    return Ok(None);
                }
                let document = space.documents.document(cx, &space.replica, path)?;
                Some(Response::Present { last, devices: space.presences.list(cx, path, document) })
            }
            What::Patches { space, path, .. }
                if spaces.get(space).is_some() && is_file(spaces, *space, path) =>
            {
                Some(Response::File)
            }
            What::Patches { space, path, after } => {
                let space = spaces.get_mut(space).ok_or_else(gone)?;
                let is_arriving = space.documents.unfinished.contains_key(path);
                let mut editor = programs::editor(space, cx, path)?;
                editor.watch(cx)?;
                let now = editor.version(cx)?;
                if !is_over && after.as_ref().is_some_and(|after| after == now || is_arriving) {
                    return Ok(None);
                }
                let after = after.take().unwrap_or_else(|| now.to_owned());
                Some(Response::Patches(editor.patches_after(cx, &after)?))
            }
            What::State(space, state) => {
                let space = spaces.get_mut(space).ok_or_else(gone)?;
                if let Some(devices) = state.goal.reached(cx, space)? {
                    return Ok(Some(Response::Reached { devices }));
                }
                let now = progress(space);
                if std::mem::replace(&mut state.progress, now) != now {
                    self.until = cx.now + state.patience;
                }
                return if self.until <= cx.now { Err(state.failure(space)) } else { Ok(None) };
            }
        })
    }
}

fn progress(space: &Space) -> u64 {
    let bytes = space.files.transfers.bytes_received() + space.files.uploads.bytes_sent();
    // The operations of a complete replica are new edits, which would prolong a wait for ever.
    let operations = if space.signer.has_caught_up() { 0 } else { space.replica.operations.len() as u64 };
    bytes
        + operations
        + space.links.values().filter_map(|link| link.theirs?.holding).map(|it| it.files).sum::<u64>()
}

/// Whether an event is about a path of a space, or says that events were missed.
fn concerns(event: &Event, space: &str, path: Option<&RelPath>) -> bool {
    let is_within = |it: &str| path.is_none_or(|path| RelPath::new(it).is_ok_and(|it| path.holds(&it)));
    event.space.as_deref().is_none_or(|it| it == space) && event.path.as_deref().is_none_or(is_within)
}

impl Goal {
    /// Returns the devices that have everything, if the goal is reached.
    fn reached(&mut self, cx: &Context, space: &mut Space) -> Result<Option<Vec<String>>, Problem> {
        let is_reached = match self {
            Self::CaughtUp => {
                let is_owed = space.links.members().any(|link| link.is_owed());
                space.signer.has_caught_up() && !space.is_new && !is_owed
            }
            Self::Arrived(path) => {
                let is_coming = space.files.dir.is_some() && space.tree.is_unsettled(path);
                space.documents.entry(path).is_some() || space.tree.has(path) && !is_coming
            }
            Self::Delivered { to, least } => {
                let (mine, copies) = (space.summary(), space.copies());
                let readers = || space.links.iter().filter(|(_, link)| link.rights.contains(Rights::READ));
                to.extend(
                    readers()
                        .filter(|(_, link)| copies.is_in_sync(link, &summaries::for_link(mine, link)))
                        .map(|(peer, _)| *peer),
                );
                if to.len() >= *least && readers().all(|(peer, _)| to.contains(peer)) {
                    return Ok(Some(to.iter().map(ToString::to_string).collect()));
                }
                false
            }
        };
        match space.report().lost_access(cx) {
            _ if is_reached => Ok(Some(Vec::new())),
            Some([what, hint]) if !space.is_new => Err(Problem::new(ProblemCode::Forbidden, what, hint)),
            _ => Ok(None),
        }
    }
}

impl State {
    fn failure(&self, space: &Space) -> Problem {
        let what = match &self.goal {
            Goal::CaughtUp => format!("The history of `{}` has not arrived", space.name),
            Goal::Arrived(path) => format!("`{}` has not arrived", show(path)),
            Goal::Delivered { .. } => {
                format!("The changes of `{}` are saved here, but not delivered", space.name)
            }
        };
        let why = match space.links.connected_devices() {
            _ if space.paused => "the space is paused".to_owned(),
            0 => "no device that reads the space is connected".to_owned(),
            _ => format!("nothing was sent for {}", span(self.patience)),
        };
        Problem::new(
            ProblemCode::Unreachable,
            format!("{what}: {why}."),
            "`cosync status` shows the other devices.",
        )
    }
}
