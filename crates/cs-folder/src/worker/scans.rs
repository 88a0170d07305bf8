//! Decides what is scanned next, and reports the results.

use std::collections::BTreeSet;

use crate::disk::Vfs;
use crate::folder::Folder;
use crate::folder::messages::Event;
use crate::folder::renames::inodes::report_twins;
use crate::folder::scan::{Budget, Scan, Scope, Step};
use crate::values::{FolderError, RelPath};
use crate::worker::Worker;

/// The number of a [`Command::Survey`](crate::Command::Survey), and its paths.
pub(super) type Survey = (u64, Vec<Option<RelPath>>);

/// What waits to be scanned.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    pub(super) is_all: bool,
    /// These join a scan under way, even if a full one must follow it. With an empty set, only the
    /// paths that the folder has marked are scanned.
    pub(super) paths: Option<BTreeSet<RelPath>>,
    pub(super) surveys: Vec<Survey>,
}

impl<F: Vfs> Worker<F> {
    pub(super) fn want_scan(&mut self, scope: Option<RelPath>) {
        match scope {
            Some(path) => drop(self.wanted.paths.get_or_insert_default().insert(path)),
            None => self.wanted.is_all = true,
        }
    }

    /// Does one step of a scan. Returns false if none is under way or wanted.
    pub(super) fn scan_on(&mut self, unix_ms: u64, tell: &mut dyn FnMut(Event)) -> Result<bool, FolderError> {
        std::mem::take(&mut self.folder.handovers.moved_along)
            .into_iter()
            .for_each(|it| self.want_scan(Some(it)));
        let Some(mut scan) = self.next_scan(unix_ms)? else { return Ok(false) };
        let mut changes = Vec::new();
        let step =
            self.folder.scan_step(&mut scan, unix_ms, Budget::default(), &mut |it| changes.push(it))?;
        if !changes.is_empty() || self.folder.renames.has_twins() {
            let mut renames = self.folder.renames.take(&self.folder.vfs, &mut self.folder.index)?;
            report_twins(&mut self.folder, &mut scan, &renames, &mut |it| changes.push(it))?;
            renames.iter_mut().for_each(|it| it.content = self.folder.damage.intact(it.content.clone()));
            let dirs = self.folder.renames.take_replaced();
            self.name_news.add(&mut self.folder.index, &renames, &dirs)?;
            if !dirs.is_empty() {
                tell(Event::Replaced { dirs });
            }
            self.flush(unix_ms, tell)?;
            // The core must know of damage before it takes a new name of that file.
            self.tell_concerns(tell)?;
            self.tell_changes(changes, renames, tell);
        }
        if self.folder.has_lost() {
            // After a crash, nothing else would show the damage that this scan has found.
            self.flush(unix_ms, tell)?;
        }
        self.tell_lost(tell);
        let is_done = matches!(step, Step::Done(_));
        let is_through = |scope: &Option<RelPath>| scope.as_ref().is_some_and(|top| scan.is_through(top));
        let surveyed = Vec::from_iter(
            self.surveying.extract_if(.., |(_, scopes)| is_done || scopes.iter().all(is_through)),
        );
        if is_done || !surveyed.is_empty() {
            self.tell_problems(tell);
            self.tell_concerns(tell)?;
            let paths: Vec<RelPath> = self.folder.dirty.iter().cloned().collect();
            if paths != self.put_off {
                self.put_off.clone_from(&paths);
                tell(Event::PutOff { paths });
            }
        }
        if is_done {
            tell(Event::Scanned);
        } else {
            self.scan = Some(scan);
        }
        surveyed.into_iter().for_each(|(ticket, _)| tell(Event::Surveyed { ticket }));
        Ok(true)
    }

    /// Returns the scan under way with the paths that can join it, or a new scan.
    fn next_scan(&mut self, unix_ms: u64) -> Result<Option<Scan<F>>, FolderError> {
        if self.unanswered > 0 {
            return Ok(None);
        }
        let may_begin = |(_, scopes): &mut Survey| {
            let may_join =
                |scan: &Scan<F>| scopes.iter().all(|it| it.as_ref().is_some_and(|top| scan.is_through(top)));
            self.scan.as_ref().is_none_or(may_join)
        };
        for (ticket, scopes) in Vec::from_iter(self.wanted.surveys.extract_if(.., may_begin)) {
            scopes.iter().for_each(|scope| self.folder.pacing.hurry(scope.as_ref()));
            scopes.iter().for_each(|scope| self.want_scan(scope.clone()));
            self.surveying.push((ticket, scopes));
        }
        let scope = match (self.scan.take(), self.wanted.paths.take()) {
            (Some(mut scan), Some(paths)) => {
                self.wanted.paths = self.folder.widen_scan(&mut scan, paths)?;
                return Ok(Some(scan));
            }
            (None, _) if std::mem::take(&mut self.wanted.is_all) => Scope::All,
            (None, Some(paths)) => Scope::Paths(paths),
            (scan, None) => return Ok(scan),
        };
        let Folder { renames, index, is_replaced, .. } = &mut self.folder;
        renames.begin_scan(index, *is_replaced, unix_ms)?;
        self.folder.begin_scan(scope).map(Some)
    }
}
