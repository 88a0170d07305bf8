//! The open folders of a node. Each works on a thread of its own, which ends when it is idle.

mod disk;
mod mailbox;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cs_engine::overlaps;
use cs_folder::{Command, Dirty, KeptLimit, Vfs, Worker};
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Reply, Upload};

use crate::driver::clock::unix_ms;
use crate::driver::reports::{Received, ReportSender, Reporter};
use crate::driver::turns::{Turn, Turns};
use crate::driver::{Answer, uploads};
use crate::home::Home;
use mailbox::Mailbox;
pub(crate) use mailbox::Work;

/// A folder is idle, and closes its files, when it has had no work for this time.
pub(crate) const LINGER: Duration = Duration::from_millis(100);

/// Parameters for opening a folder.
pub(crate) struct Opening {
    pub(crate) device: NodeId,
    pub(crate) space: SpaceId,
    pub(crate) dir: PathBuf,
    pub(crate) chunk_key: [u8; 32],
    pub(crate) create: bool,
    /// Whether the folder has been open before. It then has a marker.
    pub(crate) is_known: bool,
}

/// What the thread of a folder works with.
pub(crate) struct Job {
    pub(crate) opening: Opening,
    pub(crate) reporter: Reporter,
    mailbox: Weak<Mailbox>,
    kept_limit: KeptLimit,
    scan_interval: Option<Duration>,
    scrub_interval: Option<Duration>,
    turns: Turns,
}

/// The most reports from folders that wait for the core. With more, the folder's thread waits.
const NEWS: usize = 64;

pub(crate) struct Folders {
    /// Opens one folder.
    start: Arc<dyn Fn(Job) -> Option<Work> + Send + Sync>,
    news: ReportSender,
    open: BTreeMap<SpaceId, Open>,
    /// Folders that were asked to close, and may still hold their index.
    closing: BTreeMap<SpaceId, Arc<Mailbox>>,
    /// The limit for old versions, in every folder.
    kept_limit: KeptLimit,
    /// The interval of full scans, for folders that are opened from now on.
    pub(crate) scan_interval: Option<Duration>,
    pub(crate) scrub_interval: Option<Duration>,
}

struct Open {
    mailbox: Arc<Mailbox>,
    /// When it gets [`Task::Look`].
    look_at: Option<Instant>,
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
    /// Does the work whose time has come.
    Look,
    Close,
}

impl Folders {
    /// Returns folders on the disk, and the receiver of their reports.
    pub(crate) fn new(home: Home) -> (Self, Received) {
        Self::served_by(move |job| disk::start(&home, job))
    }

    pub(crate) fn served_by(start: impl Fn(Job) -> Option<Work> + Send + Sync + 'static) -> (Self, Received) {
        let (news, received) = tokio::sync::mpsc::channel(NEWS);
        let (start, open, closing) = (Arc::new(start), BTreeMap::new(), BTreeMap::new());
        (
            Self {
                start,
                news,
                open,
                closing,
                kept_limit: KeptLimit::Share,
                scan_interval: None,
                scrub_interval: None,
            },
            received,
        )
    }

    /// Sets the limit for old versions, for folders that are opened from now on.
    pub(crate) fn set_kept_limit(&mut self, limit: KeptLimit) {
        self.kept_limit = limit;
    }

    /// Opens a folder on a thread of its own, which reports the result. If the folder was open, it
    /// is closed first.
    pub(crate) fn open(&mut self, opening: Opening) -> std::io::Result<()> {
        let former = self.end(&opening.space).or_else(|| self.closing.remove(&opening.space));
        let Self { kept_limit, scan_interval, scrub_interval, .. } = *self;
        let (start, space) = (Arc::clone(&self.start), opening.space);
        let (dir, turn) = (opening.dir.clone(), Arc::<Turn>::default());
        let around = self.open.iter().filter(|(_, other)| overlaps(Some(&other.dir), &dir));
        let turns = around.map(|(space, other)| (*space, Arc::clone(&other.turn)));
        let turns = Turns::in_order(turns.chain([(space, Arc::clone(&turn))]).collect());
        let reporter = Reporter::new(space, self.news.clone());
        let mailbox = Mailbox::new(space, self.news.clone(), |mailbox| {
            let job = Job { opening, reporter, mailbox, kept_limit, scan_interval, scrub_interval, turns };
            let (mut unopened, mut work) = (Some((former, job)), None);
            Box::new(move |task, tasks| {
                if let Some((former, job)) = unopened.take() {
                    // The former thread holds the index file until it ends.
                    former.inspect(|former| former.join());
                    work = start(job);
                }
                work.as_mut()?(task, tasks)
            })
        });
        mailbox.send(Task::Look)?;
        self.open.insert(space, Open { mailbox, look_at: None, dir, turn });
        Ok(())
    }

    pub(crate) fn note_idle(&mut self, space: SpaceId, until: Instant) {
        self.open.entry(space).and_modify(|folder| folder.look_at = Some(until));
    }

    /// Wakes the folders whose time has come. Returns when to call this again.
    pub(crate) fn wake(&mut self, now: Instant) -> Option<Instant> {
        for folder in self.open.values_mut().filter(|folder| folder.look_at.is_some_and(|at| at <= now)) {
            folder.look_at = folder.mailbox.send(Task::Look).err().map(|_| now + LINGER);
        }
        self.open.values().filter_map(|folder| folder.look_at).min()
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
            let _ = folder.mailbox.send(task);
        }
    }

    pub(crate) fn close(&mut self, space: &SpaceId) {
        if let Some(mailbox) = self.end(space) {
            self.closing.insert(*space, mailbox);
        }
    }

    /// Ends all threads and waits for them, so that each index is up to date with its folder.
    ///
    /// Drops the receiver first. Otherwise a thread could wait for ever to send its news.
    pub(crate) fn close_all(mut self, news: Received) {
        drop(news);
        let spaces: Vec<SpaceId> = self.open.keys().copied().collect();
        spaces.iter().for_each(|space| self.close(space));
        self.closing.values().for_each(|mailbox| mailbox.join());
    }

    fn end(&mut self, space: &SpaceId) -> Option<Arc<Mailbox>> {
        let Open { mailbox, .. } = self.open.remove(space)?;
        // Without a thread, the folder is dropped here, which loses nothing.
        mailbox.send(Task::Close).ok().map(|()| mailbox)
    }
}

/// Gives a task to the worker of a folder. Returns `None` if it must close.
pub(crate) fn take_task(worker: &mut Worker<impl Vfs>, reporter: &mut Reporter, task: Task) -> Option<()> {
    match task {
        Task::Scan(client) => {
            worker.command(Command::Scan { scope: None });
            reporter.clients.push(client);
        }
        Task::Command(command) => worker.command(command),
        Task::Upload(piece, client) => take_upload(worker, &piece, client),
        Task::Seen(Dirty::Paths(paths)) => {
            paths.into_iter().for_each(|path| worker.command(Command::Scan { scope: Some(path) }));
        }
        Task::Seen(Dirty::Everything) => worker.command(Command::Scan { scope: None }),
        Task::Look => worker.look_again(unix_ms()),
        Task::Close => return None,
    }
    Some(())
}

fn take_upload(worker: &mut Worker<impl Vfs>, piece: &Upload, client: Answer) {
    let vfs = worker.folder().vfs();
    let written = match piece.file {
        Some(file) => uploads::resumable::write(vfs, piece, file),
        None => uploads::write(vfs, piece)
            .map(|path| (path, Reply::Done { message: "The piece is written.".into() }.into())),
    };
    let written = written.map(|(path, response)| {
        path.into_iter().for_each(|path| worker.note_written(path, &uploads::partial(piece), unix_ms()));
        response
    });
    // The client may have gone.
    let _ = client.send(written);
}

#[cfg(test)]
mod tests {
    use cs_folder::Event;

    use super::*;
    use crate::driver::reports::Report;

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
            .open(Opening { device: device(), space, dir, chunk_key: [2; 32], create: true, is_known: false })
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
            let opening = Opening {
                device: device(),
                space,
                dir: dir.clone(),
                chunk_key: [2; 32],
                create: true,
                is_known: false,
            };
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
