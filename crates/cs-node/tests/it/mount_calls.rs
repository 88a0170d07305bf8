//! The mount behaves like a plain directory: under random system calls, while other devices write,
//! and with locks and memory maps. These tests need `python3` for the calls that Rust only has as
//! unsafe code.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::{Foreground, Lab, Node, skipped, until, until_file};
use crate::mount::{join_listed, mount, names};

/// Two nodes. The second one only lists the files of the first, and has the mount.
struct Setting {
    _serving: Foreground,
    nodes: [Node; 2],
    all: PathBuf,
    listed: PathBuf,
    mnt: PathBuf,
}

fn setting(lab: &Lab, fill: impl Fn(&Path)) -> Option<Setting> {
    let (a, b) = (lab.node("a"), lab.node("b"));
    let (all, listed) = (lab.folder("all", &[]), lab.path("listed"));
    fill(&all);
    join_listed(&b, a.share(&all, &["--manage"])["invitation"].as_str().unwrap(), &listed);
    until("the list", || (b.space()["in_sync_with"] == 1).then_some(()));
    let (_serving, mnt) = mount(lab, &b)?;
    Some(Setting { _serving, nodes: [a, b], all, listed, mnt })
}

fn put(dir: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
        fs::write(dir.join(name), text).unwrap();
    }
}

/// Returns each path below a directory with its bytes, or with its kind.
fn contents(dir: &Path) -> io::Result<BTreeMap<PathBuf, Vec<u8>>> {
    let (mut all, mut dirs) = (BTreeMap::new(), vec![dir.to_owned()]);
    while let Some(next) = dirs.pop() {
        for entry in fs::read_dir(next)? {
            let path = entry?.path();
            let bytes = match fs::symlink_metadata(&path)?.file_type() {
                kind if kind.is_dir() => b"directory".to_vec(),
                kind if kind.is_symlink() => format!("{:?}", fs::read_link(&path)?).into_bytes(),
                _ => fs::read(&path)?,
            };
            dirs.extend((bytes == b"directory").then(|| path.clone()));
            all.insert(path.strip_prefix(dir).unwrap().to_owned(), bytes);
        }
    }
    Ok(all)
}

/// A seeded generator (Knuth's MMIX).
#[derive(Clone)]
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn path(&mut self) -> String {
        let dir = ["", "", "d/", "d/", "e/", "d/e/"][self.below(6)];
        format!("{dir}{}", ["a", "b", "c", "a", "b", "c", "d", "e"][self.below(8)])
    }
}

/// A program that makes random calls in a directory.
struct Program {
    dir: PathBuf,
    dice: Dice,
    open: Vec<File>,
}

impl Program {
    /// Makes one call. Returns what it was, and its result.
    fn step(&mut self) -> (String, Result<String, Option<i32>>) {
        let (call, from, to) = (self.dice.below(20), self.dice.path(), self.dice.path());
        let (slot, at, len) = (self.dice.below(4), self.dice.below(9000), 1 + self.dice.below(6000));
        let what = format!("call {call}: {from}, {to}, file {slot}, {len} at {at}");
        let (from, to, bytes) = (self.dir.join(from), self.dir.join(to), vec![len as u8; len]);
        let done = |result: io::Result<()>| result.map(|()| String::new());
        let result = match (call, self.open.get(slot)) {
            (0, _) => done(fs::create_dir(from)),
            (1, _) => done(fs::remove_dir(from)),
            (2, _) => done(fs::remove_file(from)),
            (3..=5, _) => done(fs::rename(from, to)),
            (6, _) => done(fs::write(from, bytes)),
            (7, _) => fs::read(from).map(|bytes| format!("{bytes:?}")),
            (8, _) => fs::read_dir(&from).map(|_| format!("{:?}", names(&from))),
            (9, _) => done(std::os::unix::fs::symlink("nowhere/x", from)),
            (12, Some(file)) => done(file.write_all_at(&bytes, at as u64)),
            (13, Some(mut file)) => done(file.write_all(&bytes)),
            (14, Some(file)) => done(file.set_len(at as u64)),
            (15, Some(file)) => {
                done(file.set_permissions(Permissions::from_mode(0o644 | len as u32 & 0o111)))
            }
            (16, Some(file)) => file.metadata().map(|it| format!("{} {:?}", it.len(), it.permissions())),
            (17, Some(file)) => done(file.sync_data()),
            (18.., Some(file)) => {
                let mut read = bytes;
                file.read_at(&mut read, at as u64 / 8).map(|len| format!("{:?}", &read[..len]))
            }
            _ => {
                let mut options = OpenOptions::new();
                options
                    .read(true)
                    .write(true)
                    .append(at % 3 == 0)
                    .create(at % 2 == 0)
                    .create_new(at % 7 == 0);
                options.open(from).map(|file| {
                    self.open.insert(0, file);
                    self.open.truncate(4);
                    String::new()
                })
            }
        };
        (what, result.map_err(|error| error.raw_os_error()))
    }
}

/// Returns a version of a file that shows by itself whether it is whole.
fn version(number: usize) -> String {
    format!("{number}\n").repeat(1 + number * 37 % 3000)
}

#[test]
fn random_calls_have_the_same_results_as_in_a_plain_directory() {
    let lab = Lab::new();
    let seed = std::env::var("MOUNT_SEED").map_or(2, |seed| seed.parse().unwrap());
    let fill = |dir: &Path| {
        for name in ["a", "b", "c", "d/a", "d/b", "d/e/a", "d/e/c", "e/b", "e/c"] {
            put(&dir.join("work"), &[(name, &name.repeat(900))]);
        }
        put(dir, &[("absent", &version(0)), ("here", &version(0))]);
    };
    let Some(Setting { all, mnt, nodes: [a, b], _serving, .. }) = setting(&lab, fill) else { return };
    b.json(&["want", "here"]);
    fill(&lab.path("plain"));
    let [mut plain, mut mounted] = [lab.path("plain"), mnt.clone()].map(|dir| Program {
        dir: dir.join("work"),
        dice: Dice(seed),
        open: Vec::new(),
    });
    let (mut history, mut successes) = (Vec::new(), 0);
    for step in 1..=600 {
        let ((what, expected), (_, result)) = (plain.step(), mounted.step());
        history.push(format!("{what}: {:?}", expected.as_ref().map(String::len)));
        assert!(result == expected, "{:?} after {history:#?}", result.map(|it| it.len()));
        successes += usize::from(result.is_ok());
        if step % 100 == 0 {
            // Lets both nodes catch up, so that later calls meet files that were scanned.
            fs::write(mnt.join("step"), step.to_string()).unwrap();
            until_file(&all.join("step"), &step.to_string());
        }
        let name = ["absent", "here"][step % 2];
        if step % 5 == 0 {
            fs::write(lab.path("next"), version(step)).unwrap();
            fs::rename(lab.path("next"), all.join(name)).unwrap();
        }
        let text = fs::read_to_string(mnt.join(name)).unwrap();
        assert!(text == version(text.lines().next().unwrap().parse().unwrap()), "a part of {name}");
    }
    assert!(successes > 250, "{successes}");
    let expected = contents(&plain.dir).unwrap();
    assert!(contents(&mounted.dir).unwrap() == expected, "after {history:#?}");
    drop(mounted);
    until("the other device has the same", || {
        a.run(&["deletions", "accept"]);
        (contents(&all.join("work")).ok()? == expected).then_some(())
    });
    until_file(&mnt.join("absent"), &version(600));
    until_file(&mnt.join("here"), &version(595));
}

#[test]
fn an_open_file_stays_itself_when_another_takes_its_name() {
    let lab = Lab::new();
    let Some(Setting { all, listed, mnt, nodes, .. }) = &setting(&lab, |dir| put(dir, &[("d/f", "one")]))
    else {
        return;
    };
    let open = |name: &str| OpenOptions::new().read(true).write(true).open(mnt.join(name)).unwrap();
    let read = |file: &File| {
        let mut bytes = [0; 100];
        let len = file.read_at(&mut bytes, 0).unwrap();
        String::from_utf8_lossy(&bytes[..len]).into_owned()
    };
    let reader = File::open(mnt.join("d/f")).unwrap();
    reader.sync_all().unwrap();
    let old = open("d/f");
    old.write_all_at(b"O", 0).unwrap();
    assert_eq!(read(&reader), "One", "it was absent when it was opened");
    until_file(&all.join("d/f"), "One");

    fs::write(all.join("d/f"), "a longer version").unwrap();
    until("the new version", || {
        (old.metadata().is_ok() && listed.join("d/f").metadata().ok()?.len() > 3).then_some(())
    });
    // Until then, a change of the old file would count as an edit, and bring it back.
    until("the end of the exchange", || {
        nodes.iter().all(|node| node.space()["files_wanted"] == 0).then_some(())
    });
    assert_eq!((read(&open("d/f")), read(&old)), ("a longer version".into(), "One".into()));
    old.set_permissions(Permissions::from_mode(0o600)).unwrap();
    assert_ne!(listed.join("d/f").metadata().unwrap().permissions().mode() & 0o077, 0);

    let mut appender = OpenOptions::new().append(true).open(mnt.join("d/f")).unwrap();
    OpenOptions::new().append(true).open(listed.join("d/f")).unwrap().write_all(b", folder").unwrap();
    appender.write_all(b", mount").unwrap();
    let mut text = String::new();
    open("d/f").read_to_string(&mut text).unwrap();
    assert_eq!(text, "a longer version, folder, mount");
}

#[test]
fn absent_files_that_get_an_ignored_name_come_into_the_folder() {
    let lab = Lab::new();
    let files = [(".cosyncignore", "*.bak"), ("out/.cosyncignore", "*.o"), ("f", "f"), ("d/e/x.o", "x")];
    let Some(Setting { listed, mnt, .. }) = &setting(&lab, |dir| put(dir, &files)) else { return };
    until_file(&listed.join("out/.cosyncignore"), "*.o");
    for (from, to, file, text) in [("f", "f.bak", "f.bak", "f"), ("d", "out/d", "out/d/e/x.o", "x")] {
        fs::rename(mnt.join(from), mnt.join(to)).unwrap();
        assert_eq!(fs::read_to_string(listed.join(file)).unwrap(), text);
    }
}

/// Runs in the lab, where `mnt` is the mount of the folder `listed`.
const LOCKS_AND_MAPS: &str = r#"
import fcntl, mmap, os, sqlite3, subprocess, sys

def other(code):
    return subprocess.run([sys.executable, "-Sc", "import fcntl, sqlite3;" + code], capture_output=True).returncode == 0

def is_free(place, call, more=""):
    return other(f"fcntl.{call}(open('{place}/f', 'r+'), fcntl.LOCK_EX | fcntl.LOCK_NB{more})")

for here, there in ("mnt", "listed"), ("listed", "mnt"), ("mnt", "mnt"):
    with open(f"{here}/f", "r+") as file:
        fcntl.lockf(file, fcntl.LOCK_EX, 2, 4)
        assert not is_free(there, "lockf", ", 1, 5") and is_free(there, "lockf", ", 1, 6"), (here, there)
        fcntl.flock(file, fcntl.LOCK_SH)
        assert not is_free(there, "flock"), (here, there)
    assert is_free(there, "lockf"), (here, there)
    with open(f"{there}/f") as file:
        fcntl.flock(file, fcntl.LOCK_EX)

    database = sqlite3.connect(f"{here}/db", isolation_level=None)
    database.executescript("pragma journal_mode = wal; create table if not exists t(x); insert into t values(1)")
    shares = other(f"sqlite3.connect('{there}/db', 0, isolation_level=None).execute('insert into t values(1)')")
    assert shares == (here == there), (here, there)
    database.close()
assert sqlite3.connect("listed/db").execute("select count(*) from t").fetchone() == (4,)

with open("mnt/f", "a+b") as file, mmap.mmap(file.fileno(), 0) as memory:
    memory[:2] = b"XX"
    memory.flush()
assert open("listed/f").read() == "XX23456789"

top = os.open("mnt", os.O_RDONLY)
os.listdir(top)
os.mkfifo("mnt/new")
assert "new" in os.listdir(top)
"#;

#[test]
fn locks_and_memory_maps_work_between_the_mount_and_the_folder() {
    let lab = Lab::new();
    let Some(_setting) = setting(&lab, |dir| put(dir, &[("f", "0123456789")])) else { return };
    let python = Command::new("python3").args(["-c", LOCKS_AND_MAPS]).current_dir(lab.path("")).output();
    let Ok(done) = python else { return skipped("python3 is not installed") };
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}
