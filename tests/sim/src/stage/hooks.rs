//! Hooks and risky settings of git: none runs unasked, and none that a folder had goes missing in a rename.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_proto::api::{Call, ProblemCode, Response, WithheldAction, WithheldQuery};
use cs_proto::build;

use super::{Stage, dir};
use crate::model::FolderId;
use crate::programs::{add_program, first_commit, programs_in, settings, text};
use crate::{Breach, Violation};

/// A running device has scanned a change after this time.
const SCAN: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Hooks {
    /// The machine whose user has added each program, by its stamp.
    authors: BTreeMap<u64, usize>,
    /// The first commit of the repository to which each was added.
    repositories: BTreeMap<u64, String>,
    /// The stamp at which the user of each machine has last allowed programs.
    allowed_at: BTreeMap<usize, u64>,
    /// The texts of the hooks and settings that each folder had at the last rest.
    held: BTreeMap<FolderId, BTreeSet<String>>,
    /// When the user of each machine has last changed files, and whether by a rename.
    last_edits: BTreeMap<usize, (Duration, bool)>,
    /// Whether one scan may have seen a rename and another change since the last rest. A file can count as new then.
    has_hidden_rename: bool,
}

impl Hooks {
    pub(super) fn note_edit(&mut self, node: usize, now: Duration, is_rename: bool) {
        let last = self.last_edits.insert(node, (now, is_rename));
        self.has_hidden_rename |=
            last.is_some_and(|(at, was_rename)| (is_rename || was_rename) && now < at + SCAN);
    }
}

impl Stage {
    pub(super) fn add_program(&mut self, folder: FolderId, repository: &str, is_hook: bool) -> bool {
        self.hooks.authors.insert(self.stamp + 1, folder.0);
        let files = self.world.directory(folder.0, &dir(folder.1));
        let first = files.and_then(|it| first_commit(it, &format!("{repository}/")));
        self.hooks.repositories.extend(first.map(|first| (self.stamp + 1, first)));
        self.as_user(folder, &[repository], |vfs, number| add_program(vfs, repository, number, is_hook))
    }

    /// Allows the hooks and settings that wait in a folder. Returns whether there were any.
    pub(super) fn allow_programs(&mut self, (node, space): FolderId) -> bool {
        let query =
            build!(WithheldQuery { space: self.space_of(node, space), action: WithheldAction::Allow });
        let has_any = match self.world.call_now(node, Call::Withheld(query)) {
            Some(Ok(Response::Withheld(withheld))) => !withheld.programs.is_empty(),
            // A node with a full disk acts on a request, and says that this is not saved yet.
            Some(Err(problem)) => problem.code == ProblemCode::Disk,
            _ => false,
        };
        self.hooks.allowed_at.extend(has_any.then_some((node, self.stamp)));
        has_any
    }

    pub(super) fn allow_all_programs(&mut self) -> Result<bool, Violation> {
        self.observe_hooks()?;
        let folders = self.folders_with_programs();
        folders.iter().try_for_each(|folder| self.check_stand_ins(*folder))?;
        Ok(folders.into_iter().filter(|it| self.allow_programs(*it)).count() > 0)
    }

    /// Checks that git would run no program of another person that its user cannot have allowed.
    pub(super) fn observe_hooks(&self) -> Result<(), Violation> {
        for folder @ (node, _) in self.folders_with_programs() {
            // An own device passes on what its user has allowed there, with the next edit of that file.
            let own = self
                .hooks
                .allowed_at
                .iter()
                .filter(|(it, _)| **it == node || self.claims.are_linked(node, **it));
            let allowed_at = own.map(|(_, stamp)| *stamp).max();
            let is_unasked = |number: u64| {
                Some(number) > allowed_at
                    && self.hooks.authors.get(&number).is_some_and(|it| !self.claims.are_linked(node, *it))
            };
            if let Some((path, _)) =
                self.settings(folder).iter().find(|(_, it)| programs_in(it).any(is_unasked))
            {
                return Err(Breach::ProgramRuns.at(node, path));
            }
        }
        Ok(())
    }

    /// Checks that renames have put no program into a repository that lacks the commits of its own.
    pub(super) fn check_repositories_of_programs(&self) -> Result<(), Violation> {
        if self.may_have_removed() {
            return Ok(());
        }
        for folder @ (node, space) in self.folders_with_programs() {
            let Some(files) = self.world.directory(node, &dir(space)) else { continue };
            for (path, settings) in self.settings(folder) {
                let (top, _) = path.rsplit_once(".git/").expect("it is in a git directory");
                let is_lacking =
                    |first: &String| text(files, &format!("{top}.git/objects/{first}")).is_none();
                if programs_in(&settings).filter_map(|it| self.hooks.repositories.get(&it)).any(is_lacking) {
                    return Err(Breach::ProgramStrayed.at(node, &path));
                }
            }
        }
        Ok(())
    }

    /// Whether a user may have removed a part of a repository, or has decided between two.
    fn may_have_removed(&self) -> bool {
        let removals =
            ["Delete", "Remove", "Free", "Purge", "SetBack", "LoseIndex", "DamageLog", "EvictAtOnce"];
        removals.iter().any(|action| self.done.contains(*action))
            || self.world.ledger.decided.iter().any(|path| path.contains(".git"))
    }

    pub(super) fn note_hooks_at_rest(&mut self) {
        self.hooks.has_hidden_rename = false;
        let held = |folder| (folder, self.settings(folder).into_values().collect());
        self.hooks.held = self.folders_with_programs().into_iter().map(held).collect();
    }

    /// Checks that no repository lacks a `config` that waits, and no other waiting file whose text the folder had, or
    /// the beginning of that. Only renames can have taken it, unless a user has removed something.
    fn check_stand_ins(&mut self, folder @ (node, space): FolderId) -> Result<(), Violation> {
        let may_be_unscanned = ["Kill", "Stop", "CutPower", "Sleep", "LoseEvents"];
        if may_be_unscanned.iter().any(|action| self.done.contains(*action))
            || self.hooks.has_hidden_rename
            || self.may_have_removed()
        {
            return Ok(());
        }
        let waiting = self.let_pass(node, space, None, WithheldAction::List).programs;
        let (present, held) = (self.settings(folder), self.hooks.held.get(&folder));
        let has_head = |top: &str| {
            let files = self.world.directory(node, &dir(space));
            files.and_then(|it| text(it, &format!("{top}.git/HEAD"))).is_some()
        };
        let is_unset = |path: &&String| {
            path.strip_suffix(".git/config").is_some_and(has_head) && !present.contains_key(*path)
        };
        if let Some(config) = waiting.iter().find(is_unset) {
            return Err(Breach::Missing.at(node, config));
        }
        let others = self.roles.keys().filter(|(_, of)| *of == space).flat_map(|other| self.settings(*other));
        let mut absent = others.filter(|(path, _)| waiting.contains(path) && !present.contains_key(path));
        let had = |text: &str| {
            let is_start = |old: &String| text == old || old.ends_with('\n') && text.starts_with(old);
            held.into_iter().flatten().any(is_start) && !present.values().any(is_start)
        };
        absent.find(|(_, text)| had(text)).map_or(Ok(()), |(path, _)| Err(Breach::Missing.at(node, &path)))
    }

    fn folders_with_programs(&self) -> Vec<FolderId> {
        self.roles.keys().copied().filter(|_| !self.hooks.authors.is_empty()).collect()
    }

    fn settings(&self, (node, space): FolderId) -> BTreeMap<String, String> {
        self.world.directory(node, &dir(space)).map(settings).unwrap_or_default()
    }
}
