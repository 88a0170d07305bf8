//! The open folders of a node. Each has a thread, and a detector that watches for changes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};

use crate::driver::Answer;
use crate::driver::clock::unix_ms;
use crate::driver::reports::{Received, Report, ReportSender, Reporter};
use crate::driver::turns::{Turn, Turns};
use crate::driver::uploads;
use crate::home::Home;
use cs_engine::overlaps;
use cs_folder::ignore::outer_rules;
use cs_folder::system::OpenFiles;
use cs_folder::{
    ChangeDetector, ChunkKey, Command, DirVfs, Dirty, Due, Event, Folder, FolderError, Index, IndexError,
    KeptLimit, Lodging, Options, RESERVED, Retention, SPACE_FILE, Vfs, VfsError, Why, Worker, replace_index,
};
use cs_proto::api::{Reply, Upload};

/// A folder closes its files when it has had no work for this time.
const LINGER: Duration = Duration::from_millis(100);

/// Parameters for opening a folder.
pub(crate) struct Opening {
    pub(crate) device: NodeId,
    pub(crate) space: SpaceId,
    pub(crate) dir: PathBuf,
    pub(crate) chunk_key: [u8; 32],
    pub(crate) create: bool,
}

/// What the thread of a folder works with.
pub(crate) struct Job {
    pub(crate) opening: Opening,
    pub(crate) tasks: Receiver<Task>,
    pub(crate) news: ReportSender,
    /// The sender of `tasks`.
    own: Sender<Task>,
    kept_limit: KeptLimit,
    scan_interval: Option<Duration>,
    turns: Turns,
}

/// The most reports from folders that wait for the core. With more, the folder's thread waits.
const NEWS: usize = 64;

pub(crate) struct Folders {
    /// Runs one folder until it is closed.
    serve: Arc<dyn Fn(&Job) + Send + Sync>,
    news: ReportSender,
    open: BTreeMap<SpaceId, Open>,
    /// Threads that were asked to close their folder, and may still hold its index.
    closing: BTreeMap<SpaceId, JoinHandle<()>>,
    /// The limit for old versions, in every folder.
    kept_limit: KeptLimit,
    /// The interval of full scans, for folders that are opened from now on.
    pub(crate) scan_interval: Option<Duration>,
}

struct Open {
    sender: Sender<Task>,
    thread: JoinHandle<()>,
    dir: PathBuf,
    turn: Arc<Turn>,
}

/// A message to the thread of a folder.
pub(crate) enum Task {
    Command(Command),
    /// Reports changes that the watcher saw.
    Seen(Dirty),
    /// Scans the whole folder for a client.
    Scan(Answer),
    /// Adds a piece to a new file for a client.
    Upload(Upload, Answer),
    Close,
}

impl Folders {
    /// Returns folders on the disk, and the receiver of their reports.
    pub(crate) fn new(home: Home) -> (Self, Received) {
        Self::served_by(move |job| serve(&home, job))
    }

    pub(crate) fn served_by(serve: impl Fn(&Job) + Send + Sync + 'static) -> (Self, Received) {
        let (news, received) = tokio::sync::mpsc::channel(NEWS);
        let (serve, open, closing) = (Arc::new(serve), BTreeMap::new(), BTreeMap::new());
        (Self { serve, news, open, closing, kept_limit: KeptLimit::Share, scan_interval: None }, received)
    }

    /// Sets the limit for old versions, for folders that are opened from now on.
    pub(crate) fn set_kept_limit(&mut self, limit: KeptLimit) {
        self.kept_limit = limit;
    }

    /// Opens a folder on a thread of its own, which reports the result. If the folder was open, it
    /// is closed first.
    pub(crate) fn open(&mut self, opening: Opening) -> std::io::Result<()> {
        let (sender, tasks) = channel();
        let former = self.end(&opening.space).or_else(|| self.closing.remove(&opening.space));
        let (serve, own, space) = (Arc::clone(&self.serve), sender.clone(), opening.space);
        let (news, kept_limit) = (self.news.clone(), self.kept_limit);
        let (dir, turn) = (opening.dir.clone(), Arc::<Turn>::default());
        let around = self.open.iter().filter(|(_, other)| overlaps(Some(&other.dir), &dir));
        let turns = around.map(|(space, other)| (*space, Arc::clone(&other.turn)));
        let turns = Turns::in_order(turns.chain([(space, Arc::clone(&turn))]).collect());
        let job = Job { opening, tasks, news, own, kept_limit, scan_interval: self.scan_interval, turns };
        let thread = std::thread::Builder::new().name("cosync-folder".into()).spawn(move || {
            // The former thread holds the index file until it ends.
            if let Some(former) = former {
                let _ = former.join();
            }
            // A panic of the thread is reported like any other failure. The core then opens the
            // folder again.
            if catch_unwind(AssertUnwindSafe(|| serve(&job))).is_err() {
                let why = format!(
                    "{}: cosync had an internal error, and tries again. Please report what its log says.",
                    job.opening.dir.display()
                );
                let _ = job.news.blocking_send((space, Report::Event(Event::Failed { why })));
            }
        })?;
        self.open.insert(space, Open { sender, thread, dir, turn });
        Ok(())
    }

    /// Sends a command of the core to an open folder.
    pub(crate) fn command(&self, space: SpaceId, command: Command) {
        self.tell(&space, Task::Command(command));
    }

    /// Scans a whole folder. [`Report::Scanned`] follows.
    pub(crate) fn scan(&self, space: &SpaceId, answer: Answer) {
        self.tell(space, Task::Scan(answer));
    }

    /// Adds a piece to a new file in a folder, and answers the client.
    pub(crate) fn upload(&self, space: &SpaceId, piece: Upload, answer: Answer) {
        self.tell(space, Task::Upload(piece, answer));
    }

    /// Sends a message to the thread of a folder, if the folder is open.
    fn tell(&self, space: &SpaceId, task: Task) {
        if let Some(folder) = self.open.get(space) {
            let _ = folder.sender.send(task);
        }
    }

    pub(crate) fn close(&mut self, space: &SpaceId) {
        if let Some(thread) = self.end(space) {
            self.closing.insert(*space, thread);
        }
    }

    /// Ends all threads and waits for them, so that each index is up to date with its folder.
    ///
    /// Drops the receiver first. Otherwise a thread could wait for ever to send its news.
    pub(crate) fn close_all(mut self, news: Received) {
        drop(news);
        let spaces: Vec<SpaceId> = self.open.keys().copied().collect();
        let threads: Vec<_> = spaces.iter().filter_map(|space| self.end(space)).collect();
        for thread in threads.into_iter().chain(self.closing.into_values()) {
            let _ = thread.join();
        }
    }

    fn end(&mut self, space: &SpaceId) -> Option<JoinHandle<()>> {
        let Open { sender, thread, .. } = self.open.remove(space)?;
        let _ = sender.send(Task::Close);
        Some(thread)
    }
}

fn serve(home: &Home, Job { opening, tasks, news, own, kept_limit, scan_interval, turns }: &Job) {
    let mut reporter = Reporter::new(opening.space, news);
    let mut folder = match open(home, opening).and_then(|mut folder| folder.keep_bases().map(|()| folder)) {
        Ok(folder) => folder,
        Err(error) => return reporter.send(Report::Event(opening_failed(&opening.dir, error))),
    };
    folder.set_kept_limit(*kept_limit);
    let mut worker = Worker::new(folder, &mut |event| reporter.report(event));
    worker.pace_versions();
    reporter.flush(&worker);
    let own = own.clone();
    let see = move |dirty| drop(own.send(Task::Seen(dirty)));
    let notices = Notices::default();
    let tell = || drop(news.blocking_send((opening.space, notices.news())));
    let notice = |notice| {
        notices.watching.replace(notice);
        tell();
    };
    let (dir, _) = Lodging::split(&opening.dir);
    let mut open_files = OpenFiles::below(dir);
    let mut detector = ChangeDetector::over(dir.to_owned(), see, notice);
    detector.set_scan_interval(*scan_interval);
    worker.set_outer_rules(outer_rules(dir));
    loop {
        loop {
            match tasks.try_recv() {
                Ok(Task::Close) | Err(TryRecvError::Disconnected) => return worker.close(),
                Ok(task) => take(task, &mut worker, &mut detector, &mut open_files, &mut reporter),
                Err(TryRecvError::Empty) => break,
            }
        }
        if worker.begins_scan() {
            worker.set_outer_rules(outer_rules(dir));
        }
        let turn = turns.take();
        let worked = worker.step(unix_ms(), &mut |event| reporter.report(event));
        drop(turn);
        detector.follow(&mut worker);
        if !worked || !worker.has_commands() {
            reporter.flush(&worker);
        }
        if worked {
            continue;
        }
        if matches!(worker.fault(), Some(FolderError::Index(_))) {
            // A failed index refuses all work. The core knows that, and opens the folder again
            // soon.
            return;
        }
        let ignoring = worker.folder().ignore_notice();
        if ignoring != notices.ignoring.replace(ignoring.clone()) {
            tell();
        }
        let rest = worker.rests_until().map(|at| Duration::from_millis(at.saturating_sub(unix_ms())));
        let wait = rest.map_or(detector.wait(), |rest| rest.min(detector.wait()));
        let next = tasks.recv_timeout(wait.min(LINGER)).or_else(|_| {
            worker.rest();
            tasks.recv_timeout(wait.saturating_sub(LINGER))
        });
        match next {
            Ok(Task::Close) | Err(RecvTimeoutError::Disconnected) => return worker.close(),
            Ok(task) => take(task, &mut worker, &mut detector, &mut open_files, &mut reporter),
            Err(RecvTimeoutError::Timeout) => worker.look_again(unix_ms()),
        }
        match detector.check() {
            Due::Nothing => {}
            Due::Linked => worker.scan_linked(),
            Due::OldVersions => {
                worker.expire(unix_ms());
                worker.scan_linked();
            }
            _ => {
                worker.expire(unix_ms());
                worker.command(Command::Scan { scope: None });
            }
        }
    }
}

/// Warnings for the user that do not stop the folder.
#[derive(Default)]
struct Notices {
    /// Why changes are not seen at once.
    watching: RefCell<Option<String>>,
    /// Why an ignore file, or a line of it, has no effect.
    ignoring: RefCell<Option<String>>,
}

impl Notices {
    fn news(&self) -> Report {
        let (watching, ignoring) = (self.watching.borrow(), self.ignoring.borrow());
        let texts: Vec<&str> =
            [&watching, &ignoring].into_iter().filter_map(|text| text.as_deref()).collect();
        Report::Notice { text: (!texts.is_empty()).then(|| texts.join(" ")), is_watched: watching.is_none() }
    }
}

fn take(
    task: Task,
    worker: &mut Worker<DirVfs>,
    detector: &mut ChangeDetector,
    open_files: &mut OpenFiles<'_>,
    reporter: &mut Reporter,
) {
    match task {
        Task::Scan(client) => {
            worker.command(Command::Scan { scope: None });
            reporter.clients.push(client);
        }
        Task::Command(Command::Free { path, .. }) if open_files.contains(&path) => {
            reporter.report(Event::trouble(path, Why::InUse));
        }
        Task::Command(command) => worker.command(command),
        Task::Upload(piece, client) => take_upload(worker, &piece, client),
        Task::Seen(Dirty::Paths(paths)) => {
            paths.into_iter().for_each(|path| worker.command(Command::Scan { scope: Some(path) }));
        }
        Task::Seen(Dirty::Everything) => {
            // Events were lost. They may have been about a new directory, which is not watched yet.
            detector.renew();
            worker.command(Command::Scan { scope: None });
        }
        Task::Close => {}
    }
}

pub(crate) fn take_upload(worker: &mut Worker<impl Vfs>, piece: &Upload, client: Answer) {
    let written = uploads::write(worker.folder().vfs(), piece).map(|path| {
        path.into_iter().for_each(|path| worker.command(Command::Scan { scope: Some(path) }));
        Reply::Done { message: "The piece is written.".into() }.into()
    });
    // The client may have gone.
    let _ = client.send(written);
}

/// Opens the folder. If its index is damaged, replaces it by an empty one; the next attempt opens
/// the folder.
fn open(home: &Home, opening: &Opening) -> Result<Folder<DirVfs>, FolderError> {
    if opening.create {
        std::fs::create_dir_all(&opening.dir).map_err(|_| FolderError::RootMissing)?;
    }
    let opened = open_with_index(home, opening);
    if matches!(opened, Err(FolderError::Index(IndexError::Corrupt))) {
        replace_index(&open_dir(&opening.dir)?, &home.index(&opening.space.to_string()))?;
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

#[cfg(test)]
mod tests {
    use super::*;

    fn device() -> NodeId {
        cs_identity::SecretKey::from_bytes([3; 32]).node_id()
    }

    /// A regression: a thread that waited to send its news kept the node from ending.
    #[test]
    fn a_folder_with_a_full_queue_of_events_can_be_closed() {
        let temp = tempfile::tempdir().expect("a directory for the test");
        let home = Home::find(Some(temp.path().join("home"))).expect("a path was given");
        home.create().expect("the directory can be written");
        let (mut folders, news) = Folders::new(home);
        let space = SpaceId::from_bytes([1; 32]);
        // The queue is full, so the thread waits as soon as it has opened the folder.
        while folders.news.try_send((space, Report::Event(Event::Scanned))).is_ok() {}
        let dir = temp.path().join("folder");
        folders
            .open(Opening { device: device(), space, dir, chunk_key: [2; 32], create: true })
            .expect("a thread");
        folders.close_all(news);
    }

    /// A regression: `move` closes a folder and opens it again at once. The new thread found the
    /// index in use.
    #[test]
    fn a_folder_that_was_just_closed_can_be_opened() {
        let temp = tempfile::tempdir().expect("a directory for the test");
        let home = Home::find(Some(temp.path().join("home"))).expect("a path was given");
        home.create().expect("the directory can be written");
        let (mut folders, mut news) = Folders::new(home);
        let (space, dir) = (SpaceId::from_bytes([1; 32]), temp.path().join("folder"));

        for _ in 0..20 {
            let opening =
                Opening { device: device(), space, dir: dir.clone(), chunk_key: [2; 32], create: true };
            folders.open(opening).expect("a thread");
            let opened = std::iter::from_fn(|| news.blocking_recv()).find_map(|(_, news)| match news {
                Report::Event(Event::Opened) => Some(Ok(())),
                Report::Event(Event::Failed { why }) => Some(Err(why)),
                _ => None,
            });
            assert_eq!(opened, Some(Ok(())));
            folders.close(&space);
        }
        folders.close_all(news);
    }
}
