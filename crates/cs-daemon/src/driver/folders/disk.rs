//! Runs a folder on the disk, with a detector that watches it for changes.

use std::io::Write;
use std::path::Path;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use cs_folder::ignore::outer_rules;
use cs_folder::system::OpenFiles;
use cs_folder::{
    ChunkKey, Command, Detector, DirVfs, Dirty, Event, Folder, FolderError, Index, IndexError, Lodging,
    Options, RESERVED, Retention, SPACE_FILE, VfsError, Why, Worker, replace_index,
};

use super::{Job, LINGER, Opening, Task, Work, take_task};
use crate::driver::clock::unix_ms;
use crate::driver::reports::{Report, Reporter};
use crate::driver::turns::Turns;
use crate::home::Home;

/// Opens a folder, or reports why it cannot.
pub(super) fn start(home: &Home, job: Job) -> Option<Work> {
    let Job { opening, mut reporter, mailbox, kept_limit, scan_interval, scrub_interval, turns } = job;
    let opened = open(home, &opening).and_then(|mut folder| folder.keep_bases().map(|()| folder));
    let mut folder =
        opened.map_err(|it| reporter.send(Report::Event(opening_failed(&opening.dir, it)))).ok()?;
    folder.set_kept_limit(kept_limit);
    let dir = Lodging::split(&opening.dir).0.to_owned();
    // On a full disk, the next start does that.
    let _ = folder.register(&home.place(&opening.space.to_string()), &dir);
    crate::driver::uploads::tidy(folder.vfs(), &opening.dir);
    let mut worker = Worker::new(folder, &mut |event| reporter.report(event));
    worker.pace_versions();
    scrub_interval.inspect(|interval| worker.set_scrub_interval(*interval));
    reporter.flush(&worker);
    let see = move |dirty| drop(mailbox.upgrade().map(|it| it.send(Task::Seen(dirty))));
    let mut detector = Detector::over(dir.clone(), see);
    detector.set_scan_interval(scan_interval);
    worker.set_outer_rules(outer_rules(&dir));
    let mut running = Some(Running { worker, detector, reporter, turns, watching: None, ignoring: None });
    Some(Box::new(move |task, tasks| {
        let wait = running.as_mut()?.work(&dir, task, tasks);
        running.take_if(|_| wait.is_none()).into_iter().for_each(|it| it.worker.close());
        wait
    }))
}

struct Running {
    worker: Worker<DirVfs>,
    detector: Detector,
    reporter: Reporter,
    turns: Turns,
    /// Why changes are not seen at once.
    watching: Option<String>,
    /// Why an ignore file, or a line of it, has no effect.
    ignoring: Option<String>,
}

impl Running {
    /// See [`Work`].
    fn work(&mut self, dir: &Path, first: Task, tasks: &Receiver<Task>) -> Option<Duration> {
        let (mut open_files, mut next) = (OpenFiles::below(dir), Some(first));
        loop {
            if next.is_some() {
                self.worker.begin_due(self.detector.check(), unix_ms());
            }
            for task in next.take().into_iter().chain(tasks.try_iter()) {
                self.take(task, &mut open_files)?;
            }
            if self.step(dir) {
                continue;
            }
            if matches!(self.worker.fault(), Some(FolderError::Index(_))) {
                // A failed index refuses all work. The core knows that, and opens the folder again soon.
                return None;
            }
            let ignoring = self.worker.folder().ignore_notice();
            if std::mem::replace(&mut self.ignoring, ignoring) != self.ignoring {
                self.tell_notices();
            }
            let wait = self.worker.rests_for(unix_ms(), self.detector.wait());
            next = tasks.recv_timeout(wait.min(LINGER)).ok();
            if next.is_none() {
                self.worker.rest();
                return Some(wait.saturating_sub(LINGER));
            }
        }
    }

    /// Does a part of the pending work. Returns false if there was none.
    fn step(&mut self, dir: &Path) -> bool {
        for notice in self.detector.take_notices() {
            self.watching = notice;
            self.tell_notices();
        }
        let Self { worker, detector, reporter, turns, .. } = self;
        if worker.begins_scan() {
            worker.set_outer_rules(outer_rules(dir));
        }
        let turn = turns.take();
        detector.pass_renames(worker);
        let has_worked = worker.step(unix_ms(), &mut |event| reporter.report(event));
        drop(turn);
        detector.follow(worker);
        if !has_worked || !worker.has_commands() {
            reporter.flush(worker);
        }
        has_worked
    }

    fn take(&mut self, task: Task, open_files: &mut OpenFiles<'_>) -> Option<()> {
        match task {
            Task::Command(Command::Free { path, .. }) if open_files.contains(&path) => {
                self.reporter.report(Event::trouble(path, Why::InUse));
                return Some(());
            }
            Task::Seen(Dirty::Everything) => self.detector.repair(),
            _ => {}
        }
        take_task(&mut self.worker, &mut self.reporter, task)
    }

    fn tell_notices(&mut self) {
        let texts =
            Vec::from_iter([self.watching.as_deref(), self.ignoring.as_deref()].into_iter().flatten());
        let text = (!texts.is_empty()).then(|| texts.join(" "));
        self.reporter.send(Report::Notice { text, is_watched: self.watching.is_none() });
    }
}

/// Opens the folder. If its index is damaged, replaces it by an empty one; the next attempt opens
/// the folder.
fn open(home: &Home, opening: &Opening) -> Result<Folder<DirVfs>, FolderError> {
    if opening.create {
        std::fs::create_dir_all(&opening.dir).map_err(|_| FolderError::RootMissing)?;
    }
    let index = home.index(&opening.space.to_string());
    if opening.is_known && !opening.create && !index.exists() {
        // A new index would take any directory for its folder, even an empty mount point.
        replace_index(&open_dir(&opening.dir)?, &index)?;
    }
    let opened = open_with_index(home, opening);
    if matches!(opened, Err(FolderError::Index(IndexError::Corrupt))) {
        replace_index(&open_dir(&opening.dir)?, &index)?;
    }
    opened.inspect(|_| note_space(opening))
}

/// Writes the IDs of the space and of this device into the folder, so that it is recognised after a
/// move.
fn note_space(Opening { device, space, dir, .. }: &Opening) {
    let (file, id) = (dir.join(RESERVED).join(SPACE_FILE), format!("{space} {device}\n"));
    if !file.is_file() || std::fs::read(&file).is_ok_and(|noted| noted != id.as_bytes()) {
        // After a failure, the user must name the space when the folder has moved.
        let _ = std::fs::remove_file(&file);
        let _ = std::fs::File::create_new(file).and_then(|mut file| file.write_all(id.as_bytes()));
    }
}

fn open_dir(dir: &Path) -> Result<DirVfs, FolderError> {
    DirVfs::open(dir).map_err(|error| match error {
        VfsError::NotFound | VfsError::NotDirectory => FolderError::RootMissing,
        other => FolderError::Disk(other),
    })
}

fn open_with_index(home: &Home, opening: &Opening) -> Result<Folder<DirVfs>, FolderError> {
    let vfs = open_dir(&opening.dir)?;
    let index = Index::open(&home.index(&opening.space.to_string()))?;
    let mut marker = [0; 16];
    getrandom::fill(&mut marker).map_err(|_| FolderError::Disk(VfsError::Io))?;
    let chunk_key = ChunkKey::new(opening.chunk_key);
    let options = Options { chunk_key, marker, retention: Retention::default() };
    // The user named this directory to share or join a space. So it needs no marker.
    if opening.create { Folder::adopt(vfs, index, options) } else { Folder::open(vfs, index, options) }
}

fn opening_failed(dir: &Path, error: FolderError) -> Event {
    if dir.exists() && !dir.is_dir() {
        return Event::Failed { why: format!("{}: this is a file, not a directory.", dir.display()) };
    }
    Event::Failed { why: format!("{}: {}", dir.display(), error.advice()) }
}
