//! The open folders of a node. Each has a thread, and a detector that watches for changes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use cs_identity::{NodeId, OpId, SpaceId};

use crate::driver::Answer;
use crate::driver::clock::unix_ms;
use crate::driver::news::{News, NewsSender, Received, Reporter};
use crate::driver::turns::{Turn, Turns};
use crate::home::Home;
use cs_engine::overlaps;
use cs_folder::{
    Access, ChunkKey, DirVfs, Dirty, Folder, FolderCommand, FolderError, FolderEvent, IGNORE_FILE, Index,
    IndexError, KeptLimit, Options, RESERVED, RelPath, Retention, SPACE_FILE, VfsError, replace_index,
};
use cs_folder::{Agent, failed};
use cs_folder::{ChangeDetector, Due};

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

pub(crate) struct Folders {
    home: Home,
    news: NewsSender,
    open: BTreeMap<SpaceId, Open>,
    /// Threads that were asked to close their folder, and may still hold its index.
    closing: BTreeMap<SpaceId, JoinHandle<()>>,
    /// The limit for old versions, in every folder.
    kept_limit: KeptLimit,
}

struct Open {
    sender: Sender<Told>,
    thread: JoinHandle<()>,
    dir: PathBuf,
    turn: Arc<Turn>,
}

/// A message to the thread of a folder.
enum Told {
    Do(FolderCommand),
    /// Sets the read permissions of the files of the next `Apply`.
    Expect(Vec<(RelPath, Access)>),
    /// Lists paths whose content the next `Apply` removes from this device only. Each has the Unix
    /// time in milliseconds until which that is allowed.
    Free(Vec<(RelPath, u64)>),
    /// Lists paths whose old versions must be removed.
    Purge(Vec<RelPath>),
    /// Sets the versions that the folder must not remove.
    Protect(BTreeSet<OpId>),
    /// The answer to [`News::KeptTold`]: old versions may be removed from now on.
    EndHold,
    /// Reports changes that the watcher saw.
    Seen(Dirty),

    /// Scans the whole folder for a client.
    Scan(Answer),
    Close,
}

impl Folders {
    pub(crate) fn new(home: Home, news: NewsSender) -> Self {
        Self { home, news, open: BTreeMap::new(), closing: BTreeMap::new(), kept_limit: KeptLimit::Share }
    }

    /// Sets the limit for old versions, for folders that are opened from now on.
    pub(crate) fn set_kept_limit(&mut self, limit: KeptLimit) {
        self.kept_limit = limit;
    }

    /// Opens a folder on a thread of its own, which reports the result. If the folder was open, it
    /// is closed first.
    pub(crate) fn open(&mut self, opening: Opening) -> std::io::Result<()> {
        let (sender, told) = channel();
        let former = self.end(&opening.space).or_else(|| self.closing.remove(&opening.space));
        let (home, own, space) = (self.home.clone(), sender.clone(), opening.space);
        let (news, kept_limit) = (self.news.clone(), self.kept_limit);
        let (dir, turn) = (opening.dir.clone(), Arc::<Turn>::default());
        let around = self.open.iter().filter(|(_, other)| overlaps(Some(&other.dir), &dir));
        let turns = around.map(|(space, other)| (*space, Arc::clone(&other.turn)));
        let turns = Turns::in_order(turns.chain([(space, Arc::clone(&turn))]).collect());
        let thread = std::thread::Builder::new().name("cosync-folder".into()).spawn(move || {
            // The former thread holds the index file until it ends.
            if let Some(former) = former {
                let _ = former.join();
            }
            // A panic of the thread is reported like any other failure. The core then opens the
            // folder again.
            let served =
                catch_unwind(AssertUnwindSafe(|| serve(&home, &opening, kept_limit, (&told, own), &turns, &news)));
            if served.is_err() {
                let why = format!(
                    "{}: cosync failed by a fault of its own, and tries again. Please report what its log says.",
                    opening.dir.display()
                );
                let _ = news.blocking_send((space, News::Event(FolderEvent::Failed { why }, Vec::new())));
            }
        })?;
        self.open.insert(space, Open { sender, thread, dir, turn });
        Ok(())
    }

    /// Sends a command to an open folder. `access` has the read permissions of the files that are
    /// applied.
    pub(crate) fn command(&self, space: SpaceId, command: FolderCommand, access: Vec<(RelPath, Access)>) {
        if let Some(folder) = self.open.get(&space) {
            if !access.is_empty() {
                let _ = folder.sender.send(Told::Expect(access));
            }
            // If the thread has ended, it has already reported why.
            let _ = folder.sender.send(Told::Do(command));
        }
    }

    /// Sends a folder the paths whose content the next `Apply` removes from this device only.
    pub(crate) fn free(&self, space: &SpaceId, paths: Vec<(RelPath, u64)>) {
        if !paths.is_empty() {
            self.tell(space, Told::Free(paths));
        }
    }

    /// Asks a folder to remove the old versions of these paths.
    pub(crate) fn purge(&self, space: &SpaceId, paths: Vec<RelPath>) {
        if !paths.is_empty() {
            self.tell(space, Told::Purge(paths));
        }
    }

    /// Asks a folder to keep these versions.
    pub(crate) fn protect(&self, space: &SpaceId, versions: BTreeSet<OpId>) {
        self.tell(space, Told::Protect(versions));
    }

    /// Lets a folder remove the old versions that are not protected.
    pub(crate) fn end_hold(&self, space: &SpaceId) {
        self.tell(space, Told::EndHold);
    }

    /// Scans a whole folder. [`News::Scanned`] follows.
    pub(crate) fn scan(&self, space: &SpaceId, answer: Answer) {
        self.tell(space, Told::Scan(answer));
    }

    /// Sends a message to the thread of a folder, if the folder is open.
    fn tell(&self, space: &SpaceId, told: Told) {
        if let Some(folder) = self.open.get(space) {
            let _ = folder.sender.send(told);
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
        let _ = sender.send(Told::Close);
        Some(thread)
    }
}

fn serve(
    home: &Home,
    opening: &Opening,
    kept_limit: KeptLimit,
    (told, own): (&Receiver<Told>, Sender<Told>),
    turns: &Turns,
    news: &NewsSender,
) {
    let mut reporter = Reporter::new(opening.space, news);
    let mut folder = match open(home, opening).and_then(|mut folder| folder.keep_bases().map(|()| folder)) {
        Ok(folder) => folder,
        Err(error) => return reporter.send(News::Event(opening_failed(&opening.dir, error), Vec::new())),
    };
    folder.set_kept_limit(kept_limit);
    folder.hold_old_versions(true);
    let mut agent = Agent::new(folder, &mut |event| reporter.report(event));
    reporter.release(&mut agent);
    let see = move |dirty| drop(own.send(Told::Seen(dirty)));
    let notices = Notices::default();
    let tell = || drop(news.blocking_send((opening.space, notices.news())));
    let notice = |notice| {
        notices.watching.replace(notice);
        tell();
    };
    let mut detector = ChangeDetector::over(opening.dir.clone(), see, notice);
    agent.set_outer_rules(outer_rules(&opening.dir));
    loop {
        loop {
            match told.try_recv() {
                Ok(Told::Close) | Err(TryRecvError::Disconnected) => return agent.close(),
                Ok(told) => take(told, &mut agent, &mut detector, &mut reporter),
                Err(TryRecvError::Empty) => break,
            }
        }
        if agent.begins_scan() {
            agent.set_outer_rules(outer_rules(&opening.dir));
        }
        let turn = turns.take();
        let worked = agent.step(unix_ms(), &mut |event| reporter.report(event));
        drop(turn);
        if !worked || !agent.has_commands() {
            reporter.release(&mut agent);
        }
        if worked {
            continue;
        }
        if matches!(agent.fault(), Some(FolderError::Index(_))) {
            // A failed index refuses all work. The core knows that, and opens the folder again
            // soon.
            return;
        }
        let ignoring = agent.folder().ignore_notice();
        if ignoring != notices.ignoring.replace(ignoring.clone()) {
            tell();
        }
        detector.is_idle();
        let rest = agent.rests_until().map(|at| Duration::from_millis(at.saturating_sub(unix_ms())));
        let wait = rest.map_or(detector.wait(), |rest| rest.min(detector.wait()));
        let next = told.recv_timeout(wait.min(LINGER)).or_else(|_| {
            agent.rest();
            told.recv_timeout(wait.saturating_sub(LINGER))
        });
        match next {
            Ok(Told::Close) | Err(RecvTimeoutError::Disconnected) => return agent.close(),
            Ok(told) => take(told, &mut agent, &mut detector, &mut reporter),
            Err(RecvTimeoutError::Timeout) => agent.look_again(unix_ms()),
        }
        match detector.check() {
            Due::Nothing => {}
            Due::Linked => agent.scan_linked(),
            _ => {
                agent.expire(unix_ms());
                agent.command(FolderCommand::Scan { scope: None });
            }
        }
    }
}

/// Warnings for the user that do not stop the folder.
#[derive(Default)]
struct Notices {
    /// Why changes are not seen at once.
    watching: RefCell<Option<String>>,
    /// Why a line of the ignore file has no effect.
    ignoring: RefCell<Option<String>>,
}

impl Notices {
    fn news(&self) -> News {
        let (watching, ignoring) = (self.watching.borrow(), self.ignoring.borrow());
        let texts: Vec<&str> =
            [&watching, &ignoring].into_iter().filter_map(|text| text.as_deref()).collect();
        News::Notice { text: (!texts.is_empty()).then(|| texts.join(" ")), is_watched: watching.is_none() }
    }
}

fn take(told: Told, agent: &mut Agent<DirVfs>, detector: &mut ChangeDetector, reporter: &mut Reporter) {
    match told {
        Told::Scan(client) => {
            agent.command(FolderCommand::Scan { scope: None });
            reporter.clients.push(client);
        }
        Told::Do(command) => agent.command(command),
        Told::Expect(access) => agent.expect_access(access),
        Told::Purge(paths) => agent.purge(paths),
        Told::Free(paths) => agent.expect_freed(paths),
        Told::Protect(versions) => agent.protect(versions),
        Told::EndHold => agent.end_hold(),
        Told::Seen(Dirty::Paths(paths)) => {
            paths.into_iter().for_each(|path| agent.command(FolderCommand::Scan { scope: Some(path) }));
        }
        Told::Seen(Dirty::Everything) => {
            // Events were lost. They may have been about a new directory, which is not watched yet.
            detector.renew();
            agent.command(FolderCommand::Scan { scope: None });
        }
        Told::Close => {}
    }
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

/// Returns the ignore files of the shared folders around a directory, each with the path of the
/// directory in that folder.
fn outer_rules(dir: &Path) -> Vec<(RelPath, Vec<u8>)> {
    let shared = dir.ancestors().skip(1).filter(|above| above.join(RESERVED).join("folder").exists());
    let rules = |above: &Path| {
        let place = dir.strip_prefix(above).ok()?.as_os_str().as_encoded_bytes();
        Some((RelPath::new(place).ok()?, std::fs::read(above.join(IGNORE_FILE)).ok()?))
    };
    shared.filter_map(rules).collect()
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

fn opening_failed(dir: &Path, error: FolderError) -> FolderEvent {
    if dir.exists() && !dir.is_dir() {
        return FolderEvent::Failed { why: format!("{}: this is a file, not a directory.", dir.display()) };
    }
    match failed(error) {
        FolderEvent::Failed { why } => FolderEvent::Failed { why: format!("{}: {why}", dir.display()) },
        other => other,
    }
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
        let (sender, news) = tokio::sync::mpsc::channel(1);
        let space = SpaceId::from_bytes([1; 32]);
        // The queue is full, so the thread waits as soon as it has opened the folder.
        sender.try_send((space, News::Event(FolderEvent::Scanned, Vec::new()))).expect("room for one");
        let mut folders = Folders::new(home, sender);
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
        let (sender, mut news) = tokio::sync::mpsc::channel(1000);
        let (space, dir) = (SpaceId::from_bytes([1; 32]), temp.path().join("folder"));
        let mut folders = Folders::new(home, sender);
        for _ in 0..20 {
            let opening =
                Opening { device: device(), space, dir: dir.clone(), chunk_key: [2; 32], create: true };
            folders.open(opening).expect("a thread");
            let opened = std::iter::from_fn(|| news.blocking_recv()).find_map(|(_, news)| match news {
                News::Event(FolderEvent::Opened, _) => Some(Ok(())),
                News::Event(FolderEvent::Failed { why }, _) => Some(Err(why)),
                _ => None,
            });
            assert_eq!(opened, Some(Ok(())));
            folders.close(&space);
        }
        folders.close_all(news);
    }
}
