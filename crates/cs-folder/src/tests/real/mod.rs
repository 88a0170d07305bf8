//! Folders on a real file system.

#[cfg(target_os = "linux")]
mod databases;
#[cfg(target_os = "linux")]
mod defaults;
#[cfg(target_os = "linux")]
mod mounts;
#[cfg(target_os = "linux")]
mod open_files;
#[cfg(unix)]
mod repositories;
#[cfg(unix)]
mod unix;
#[cfg(unix)]
mod unshared;
#[cfg(windows)]
mod windows;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, SystemTime};

use crate::tests::harness::{noise, options, path};
use crate::*;

struct Real {
    /// It is dropped first, since Windows may not remove an open directory.
    folder: Folder<DirVfs>,
    dir: tempfile::TempDir,
}

impl Real {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir(dir.path().join("shared")).expect("empty so far");
        let folder = open(dir.path()).expect("a new folder");
        Self { dir, folder }
    }

    fn root(&self) -> std::path::PathBuf {
        self.dir.path().join("shared")
    }

    fn scan(&mut self) -> Vec<LocalChange> {
        let mut changes = Vec::new();
        self.folder.scan(Scope::All, unix_ms(), &mut |change| changes.push(change)).expect("it is there");
        self.folder.flush(unix_ms()).expect("it is there");
        changes
    }

    /// Runs shell commands in the folder, and returns their output.
    #[cfg(unix)]
    fn sh(&self, script: &str) -> String {
        let mut shell = std::process::Command::new("sh");
        shell.env_clear().envs(std::env::var_os("PATH").map(|it| ("PATH", it))).env("HOME", self.dir.path());
        let ran = shell.args(["-ec", script]).current_dir(self.root()).output().expect("a shell");
        assert!(ran.status.success(), "{script}: {}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8_lossy(&ran.stdout).trim_end().to_owned()
    }

    #[cfg(unix)]
    fn problems(&self) -> Vec<(RelPath, Why)> {
        self.folder.problems().map(|(path, why)| (path.clone(), why)).collect()
    }

    /// Applies the changes that another folder found.
    fn take(&mut self, changes: &[LocalChange], from: &mut Self) {
        for change in changes {
            let id = Version::from_bytes(*blake3::hash(format!("{change:?}").as_bytes()).as_bytes());
            if let Some(access) = from.folder.chosen_access(change).expect("an index") {
                self.folder.expect_access(&change.path, access);
            }
            assert_eq!(from.folder.confirm(&change.path, &change.content, &[id]), Ok(true));
            let applied = self.folder.apply(&change.path, &change.content, &[id], unix_ms()).expect("a disk");
            let mut needs = if let Applied::Needs(needs) = applied { needs } else { Vec::new() };
            while let Some(chunk) = needs.pop() {
                let bytes =
                    from.folder.read_chunk(&chunk.id).expect("an index").expect("it was just scanned");
                let written = self.folder.write_chunk(&chunk.id, &bytes).expect("a disk");
                needs.extend(written.needs.into_iter().flat_map(|(_, needs)| needs));
            }
        }
        while self.folder.needs_flush() {
            self.folder.flush(unix_ms()).expect("a disk");
        }
    }
}

/// A program that reads lines, in the directory of a folder. It is killed when it is dropped.
#[cfg(target_os = "linux")]
struct Program(std::process::Child);

#[cfg(target_os = "linux")]
impl Program {
    fn start(real: &Real, script: &str) -> Self {
        use std::process::{Command, Stdio};
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(real.root()).stdin(Stdio::piped()).stdout(Stdio::piped());
        Self(shell.spawn().expect("a shell"))
    }

    /// Sends a line, and waits until the program prints `done`.
    fn run(&mut self, line: &str) {
        use std::io::{BufRead, BufReader, Write};
        writeln!(self.0.stdin.as_mut().expect("a pipe"), "{line}").expect("it runs");
        let mut lines = BufReader::new(self.0.stdout.as_mut().expect("a pipe")).lines();
        assert!(lines.any(|line| line.is_ok_and(|line| line == "done")), "it ended at: {line}");
    }
}

#[cfg(target_os = "linux")]
impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn open(dir: &Path) -> Result<Folder<DirVfs>, FolderError> {
    let index = Index::open(&dir.join("index"))?;
    Folder::open(DirVfs::open(dir.join("shared")).map_err(FolderError::Disk)?, index, options())
}

/// Returns whether a shell command fails that a test needs. The test is then skipped.
#[cfg(unix)]
fn lacks(command: &str) -> bool {
    use std::io::Write;
    let ran = std::process::Command::new("sh").args(["-c", command]).output();
    let is_lacking = !ran.is_ok_and(|ran| ran.status.success());
    if is_lacking {
        // Bypasses the output capture of the tests, so that a skip does not look like a success.
        let _ = writeln!(std::io::stdout(), "\nskipped: `{command}` fails");
    }
    is_lacking
}

#[cfg(unix)]
fn names(changes: &[LocalChange]) -> Vec<String> {
    BTreeSet::from_iter(changes.iter().map(|change| change.path.to_string())).into_iter().collect()
}

/// Tests may read the clock, like drivers.
fn unix_ms() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    u64::try_from(now.as_millis()).expect("before the year 500 million")
}

/// Lists kind, mode and content of everything in a directory except `.cosync`.
fn tree(vfs: &DirVfs, dir: Option<&RelPath>, into: &mut Vec<(RelPath, Kind, u32, Vec<u8>)>) {
    for (name, stat) in vfs.list(dir).expect("readable") {
        let at = RelPath::under(dir, &name).expect("short");
        let bytes = match stat.kind {
            Kind::File => {
                let mut bytes = vec![0; stat.size as usize];
                let file = vfs.open(&at).expect("readable");
                assert_eq!(file.read_at(0, &mut bytes), Ok(bytes.len()));
                bytes
            }
            Kind::Symlink => vfs.read_link(&at).expect("a link"),
            _ => Vec::new(),
        };
        if at != path(RESERVED) {
            into.push((at.clone(), stat.kind, stat.mode, bytes));
            if stat.kind == Kind::Dir {
                tree(vfs, Some(&at), into);
            }
        }
    }
}

fn assert_same(a: &Real, b: &Real) {
    let (mut in_a, mut in_b) = (Vec::new(), Vec::new());
    tree(a.folder.vfs(), None, &mut in_a);
    tree(b.folder.vfs(), None, &mut in_b);
    in_a.sort();
    in_b.sort();
    assert_eq!(in_a, in_b);
}

#[test]
fn a_new_time_alone_arrives_and_makes_no_further_edit() {
    let (mut a, mut b) = (Real::new(), Real::new());
    fs::write(a.root().join("x"), b"data").expect("a disk");
    b.take(&a.scan(), &mut a);
    let then = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
    fs::File::options()
        .write(true)
        .open(a.root().join("x"))
        .and_then(|file| file.set_modified(then))
        .expect("a disk");
    let changes = a.scan();
    assert_eq!(changes.len(), 1);
    b.take(&changes, &mut a);
    assert_eq!(fs::metadata(b.root().join("x")).and_then(|x| x.modified()).expect("there"), then);
    assert_eq!((a.scan(), b.scan()), (Vec::new(), Vec::new()));
}

/// Wine passes whole paths to Linux, so its limit is that of Linux.
#[test]
fn a_path_longer_than_the_kernel_takes_arrives() {
    let (mut a, mut b) = (Real::new(), Real::new());
    let component = "n".repeat(200);
    let depth = if cfg!(windows) { 15 } else { 40 };
    let long = path(&vec![component.as_str(); depth].join("/"));
    for dir in long.ancestors() {
        a.folder.vfs().make_dir(&dir).expect("relative to an open directory");
    }
    let file = a.folder.vfs().open_or_create(&long).expect("relative to an open directory");
    file.write_at(0, b"deep down").expect("a disk");
    let changes = a.scan();
    assert_eq!(changes.len(), depth);
    b.take(&changes, &mut a);
    assert_same(&a, &b);
}

#[test]
fn a_folder_that_was_moved_away_or_replaced_is_an_error() {
    let mut a = Real::new();
    fs::write(a.root().join("x"), b"data").expect("a disk");
    a.scan();
    fs::rename(a.root(), a.dir.path().join("away")).expect("a disk");
    assert_eq!(a.folder.begin_scan(Scope::All).map(drop), Err(FolderError::RootMissing));
    fs::create_dir(a.root()).expect("a disk");
    assert_eq!(a.folder.begin_scan(Scope::All).map(drop), Err(FolderError::MarkerMissing));
    a.folder.close_files();
    fs::remove_dir(a.root()).expect("empty");
    fs::write(a.root(), b"a file").expect("a disk");
    assert_eq!(a.folder.begin_scan(Scope::All).map(drop), Err(FolderError::RootMissing));
    fs::remove_file(a.root()).expect("a disk");
    fs::rename(a.dir.path().join("away"), a.root()).expect("a disk");
    assert_eq!(a.scan(), []);
    drop(a.folder);
    fs::remove_dir_all(a.dir.path().join("shared/.cosync")).expect("a disk");
    fs::write(a.dir.path().join("shared/x"), b"DATA").expect("a disk");
    assert_eq!(open(a.dir.path()).map(drop), Err(FolderError::MarkerMissing), "its file is another");
    fs::write(a.dir.path().join("shared/x"), b"data").expect("a disk");
    assert_eq!(open(a.dir.path()).map(drop), Ok(()));
}

#[test]
fn an_edit_through_one_hard_link_is_found_under_the_other() {
    let mut a = Real::new();
    fs::write(a.root().join("x"), b"data").expect("a disk");
    fs::hard_link(a.root().join("x"), a.root().join("y")).expect("a disk with links");
    for change in a.scan() {
        assert_eq!(a.folder.confirm(&change.path, &change.content, &[]), Ok(true));
    }
    fs::write(a.root().join("x"), b"longer").expect("a disk");
    let mut found = BTreeSet::new();
    let scope = Scope::Paths(BTreeSet::from([path("x")]));
    a.folder.scan(scope, unix_ms(), &mut |change| found.extend([change.path])).expect("it is there");
    assert_eq!(found, BTreeSet::from([path("x"), path("y")]));
}

#[test]
fn an_edit_through_a_hard_link_outside_of_the_folder_is_found_without_an_event() {
    let mut real = Real::new();
    fs::write(real.root().join("x"), b"before").expect("a disk");
    fs::hard_link(real.root().join("x"), real.dir.path().join("outside")).expect("a disk with links");
    real.scan();
    real.folder.busy.recent.clear();
    assert_edit_of_outside_is_found(real);
}

#[test]
fn another_edit_of_a_file_that_was_just_edited_is_found_without_an_event() {
    let mut real = Real::new();
    fs::write(real.root().join("x"), b"before").expect("a disk");
    real.scan();
    fs::hard_link(real.root().join("x"), real.dir.path().join("outside")).expect("a disk with links");
    assert_edit_of_outside_is_found(real);
}

fn assert_edit_of_outside_is_found(real: Real) {
    let mut changed = Vec::new();
    let mut note = |event| {
        if let FolderEvent::Changed { changes } = event {
            changed.extend(changes);
        }
    };
    let mut agent = Agent::new(real.folder, &mut note);
    // The change from the first scan was not answered, so the agent reports it again.
    let answer = FolderCommand::Withdraw { path: path("x") };
    agent.command(answer);
    fs::write(real.dir.path().join("outside"), b"written through the link").expect("a disk");
    agent.scan_linked();
    while agent.step(unix_ms(), &mut note) {}
    let last = changed.last().expect("the edit");
    assert!(matches!(last.content, Content::File { size: 24, .. }), "{last:?}");
}

#[test]
fn an_index_in_use_is_locked_and_a_damaged_one_is_reported() {
    let a = Real::new();
    assert_eq!(Index::open(&a.dir.path().join("index")).map(drop), Err(IndexError::Locked));
    fs::write(a.dir.path().join("garbage"), noise(1, 10_000)).expect("a disk");
    assert_eq!(Index::open(&a.dir.path().join("garbage")).map(drop), Err(IndexError::Corrupt));
}

#[test]
fn the_watcher_reports_changed_paths_and_the_scan_finds_them() {
    let mut a = Real::new();
    let (sender, receiver) = mpsc::channel();
    let tell = move |dirty| drop(sender.send(dirty));
    let _watcher = Watcher::start(&a.root(), Debounce::default(), tell).expect("a watchable directory");
    fs::create_dir(a.root().join("new")).expect("a disk");
    fs::write(a.root().join("new/file"), b"data").expect("a disk");
    fs::write(a.root().join(".cosync/tmp/own"), b"not told").expect("a disk");
    let mut found = BTreeSet::new();
    while found.len() < 2 {
        let dirty = receiver.recv_timeout(Duration::from_secs(30)).expect("it tells what was touched");
        let scope = match dirty {
            Dirty::Everything => Scope::All,
            Dirty::Paths(paths) => {
                assert!(paths.iter().all(|at| path("new").holds(at)), "{paths:?}");
                Scope::Paths(paths)
            }
        };
        a.folder.scan(scope, unix_ms(), &mut |change| found.extend([change.path])).expect("it is there");
    }
    assert_eq!(found, BTreeSet::from([path("new"), path("new/file")]));
}

#[test]
fn watching_a_missing_directory_is_an_error() {
    let told = Watcher::start(Path::new("/nonexistent/folder"), Debounce::default(), |_| {});
    assert_eq!(told.map(drop), Err(WatchError::RootMissing));
}

/// A regression: a damaged page looked like missing files, or made the folder's thread panic.
#[test]
fn a_flipped_byte_of_an_index_is_noticed_when_it_opens_or_harmless() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("index");
    let mut index = Index::open(&file).expect("a disk");
    let names: Vec<String> = (0..1000).map(|number| format!("fact {number}")).collect();
    names.iter().for_each(|name| index.put_meta(name, &[7; 100]).expect("a disk"));
    index.commit().expect("a disk");
    drop(index);
    let mut bytes = fs::read(&file).expect("a disk");
    let mut noticed = 0;
    for at in (0..320).step_by(5).chain((320..bytes.len()).step_by(8195)) {
        bytes[at] ^= 0x10;
        fs::write(&file, &bytes).expect("a disk");
        bytes[at] ^= 0x10;
        match Index::open(&file) {
            Ok(mut index) => {
                let is_there = |name: &String| index.meta(name) == Ok(Some(vec![7; 100]));
                assert!(names.iter().all(is_there), "byte {at}");
            }
            Err(error) => {
                assert_eq!(error, IndexError::Corrupt, "byte {at}");
                noticed += 1;
            }
        }
    }
    assert!(noticed > 0, "no byte mattered");
}

#[test]
fn what_is_written_to_a_replaced_file_comes_back_into_the_folder() {
    let (mut here, mut there) = (Real::new(), Real::new());
    for text in ["one\n", "two\n"] {
        fs::write(there.root().join("touched.log"), text).expect("a disk");
        fs::write(there.root().join("open.log"), text).expect("a disk");
        let files = ["open.log", "touched.log"]
            .map(|name| fs::File::options().append(true).open(here.root().join(name)));
        let changes = there.scan();
        here.take(&changes, &mut there);
        if let [Ok(mut open), Ok(touched)] = files {
            std::io::Write::write_all(&mut open, b"late\n").expect("it is open");
            let later = SystemTime::now() + Duration::from_secs(5);
            [open, touched].iter().for_each(|file| file.set_modified(later).expect("it is open"));
        }
    }
    here.folder.expire(unix_ms()).expect("a disk");
    let found: Vec<_> = here.scan().into_iter().map(|change| change.path).collect();
    let [rescued] = &found[..] else { panic!("{found:?}") };
    assert!(rescued.as_bytes().starts_with(b"open (still open "));
    let text = fs::read(rescued.place_in(&here.root()));
    assert_eq!(text.expect("it is there"), b"one\nlate\n");
}
