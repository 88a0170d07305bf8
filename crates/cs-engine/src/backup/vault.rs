//! Opens the vault of a keeper, copies the history into it, and stops while its disk is missing.
//!
//! The default vault is in the state directory. A directory that the user has chosen may be on a disk
//! that is not mounted. Only `cosync keep` creates such a directory. Otherwise the keeper would fill the
//! disk below the mount point.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use cs_identity::OpId;
use cs_keeper::AnyVault;
use cs_store::vault::VaultError;

use crate::backup::history::{self, History};
use crate::backup::{Action, KeeperTerms, Keepers, View};
use crate::base::context::Context;
use crate::base::event::Event;

/// The time between two looks whether the directory is there.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// What a keeper knows of its vault.
#[derive(Default)]
pub(super) struct VaultState {
    history: Option<History>,
    stop: Option<Stop>,
    look_at: Option<Duration>,
}

/// Why a keeper stores nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    Missing,
    OtherSpace,
    Failed(VaultError),
}

impl VaultState {
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.history.as_ref().map(History::timeout).into_iter().chain(self.look_at).min()
    }
}

impl Keepers {
    /// Opens the vault, if this machine is a keeper. Only with `may_create` is a chosen directory
    /// created.
    pub(crate) fn open_vault(&mut self, cx: &mut Context, view: &View<'_>, may_create: bool) {
        let Some(terms) = self.terms.clone().filter(|_| !self.store.is_open()) else { return };
        let dir = terms.path();
        self.vault.look_at = dir.as_ref().map(|_| cx.now + LOOK_EVERY);
        let stop = match dir.as_deref().and_then(|dir| look(cx, dir)) {
            Some(Err(Stop::Missing)) if may_create => None,
            Some(Ok(vault)) => {
                history::space_in(&*vault).filter(|it| *it != view.id).map(|_| Stop::OtherSpace)
            }
            found => found.and_then(Result::err),
        };
        let Some(open) = &mut cx.open_vault else { return };
        match stop.map_or_else(|| open(&view.id, dir.as_deref(), terms.room).map_err(Stop::Failed), Err) {
            Ok(vault) => {
                self.vault.stop = None;
                self.client.run(cx, view, |cx, _| self.store.open(cx, vault, &terms.place));
                self.store.hold(cx.now, terms.hold());
                self.review_history(cx, view);
            }
            Err(stop) => self.stop(cx, view, stop),
        }
    }

    /// Stops the keeper if its directory is gone. Otherwise all its shards would count as lost.
    pub(super) fn stop_if_missing(&mut self, cx: &mut Context, view: &View<'_>) {
        let dir = self.terms.as_ref().and_then(KeeperTerms::path).filter(|_| self.store.is_open());
        if dir.is_some_and(|dir| matches!(look(cx, &dir), Some(Err(Stop::Missing)))) {
            self.stop(cx, view, Stop::Missing);
        }
    }

    fn stop(&mut self, cx: &mut Context, view: &View<'_>, stop: Stop) {
        if self.store.is_open() {
            // An offer ends only with its session. The members connect again at once.
            view.links.values().for_each(|link| cx.outbox.close(link.session));
        }
        self.close_vault();
        if self.vault.stop.replace(stop) != Some(stop) {
            cx.event(Event::KeeperStopped { space: view.id, why: self.stop_notice().unwrap_or_default() });
        }
    }

    pub(super) fn close_vault(&mut self) {
        self.store.close();
        self.vault.history = None;
    }

    /// Looks for the directory, and writes the history, if that is due.
    pub(super) fn tend_vault(&mut self, cx: &mut Context, view: &View<'_>) {
        self.stop_if_missing(cx, view);
        let is_look_due = self.vault.look_at.is_some_and(|at| at <= cx.now);
        if is_look_due {
            self.vault.look_at = Some(cx.now + LOOK_EVERY);
            self.open_vault(cx, view, false);
        }
        let (Some(history), Some(vault)) = (&mut self.vault.history, self.store.vault()) else { return };
        if history.write_due(cx, view.replica, vault) {
            self.client.actions.push(Action::Summarize);
        }
        if (is_look_due || history.timeout() <= cx.now) && history.is_review_due(cx.now, vault) {
            self.review_history(cx, view);
        }
    }

    /// Reads the history in the vault, and mends it. Returns whether it was damaged.
    pub(super) fn review_history(&mut self, cx: &Context, view: &View<'_>) -> bool {
        let Some(vault) = self.store.vault() else { return true };
        let known = self.vault.history.as_ref().map_or(usize::MAX, History::count_unwritten);
        let (history, lacking) = History::review(cx, view.replica, vault);
        let was_damaged = history.was_damaged || history.count_unwritten() > known;
        self.vault.history = Some(history);
        self.client.actions.extend([Action::TakeHistory(lacking), Action::Summarize]);
        was_damaged
    }

    /// Notes a statement or operation that the store has taken.
    pub(crate) fn note_stored(&mut self, now: Duration, id: OpId) {
        self.vault.history.iter_mut().for_each(|history| history.note(now, id));
        self.stores.stored.iter_mut().for_each(|stored| stored.push(id));
    }

    /// Whether the directory lacks a part of the history.
    pub(crate) fn is_behind(&self) -> bool {
        self.vault.history.as_ref().is_some_and(History::is_behind)
    }

    /// Returns why the history cannot be written.
    pub(super) fn history_failure(&self) -> Option<VaultError> {
        self.vault.history.as_ref()?.failure
    }

    /// Returns why this keeper has stopped, and what to do.
    pub(crate) fn stop_notice(&self) -> Option<String> {
        let dir = self.terms.as_ref()?.path();
        let dir = dir.map_or("its directory".to_owned(), |dir| dir.display().to_string());
        let why = match self.vault.stop? {
            Stop::Missing => format!(
                "{dir} is missing or empty. Mount its disk, and the keeper continues by itself. For a new disk, \
                 run `cosync keep` again."
            ),
            Stop::OtherSpace => {
                format!("{dir} holds another space. Each space needs a directory of its own.")
            }
            Stop::Failed(error) => format!("{dir} cannot be opened: {error}."),
        };
        Some(format!("This keeper stores nothing: {why}"))
    }
}

/// Opens a directory for reading. `None` if the driver cannot do that.
fn look(cx: &mut Context, dir: &Path) -> Option<Result<Box<dyn AnyVault>, Stop>> {
    Some(cx.read_vault.as_mut()?(dir).map_err(|error| match error {
        VaultError::Failed(ErrorKind::NotFound) => Stop::Missing,
        other => Stop::Failed(other),
    }))
}
