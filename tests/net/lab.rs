//! A directory for one test with its folders and nodes, and functions that wait for a condition.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_proto::api::{Access, SpaceState};
use cs_tests::real::{Difference, Node, Setup, compare, until, until_every};
use tempfile::TempDir;

/// A test that waits this long fails, and reports what it waited for. On an idle machine, every
/// condition is met much earlier.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);

pub(crate) struct Lab {
    temp: TempDir,
}

impl Lab {
    pub(crate) fn new() -> Self {
        Self { temp: tempfile::Builder::new().prefix("cosync").tempdir().unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.temp.path().join(name)
    }

    /// Creates a directory with these files.
    pub(crate) fn folder(&self, name: &str, files: &[(&str, &str)]) -> PathBuf {
        let dir = self.path(name);
        fs::create_dir_all(&dir).unwrap();
        for (file, text) in files {
            fs::write(dir.join(file), text).unwrap();
        }
        dir
    }

    /// Returns the setup of a node with its own state directory.
    pub(crate) fn setup(&self, name: &str) -> Setup {
        Setup::new(self.path(name))
    }
}

/// If a test fails, its folders, state directories and logs are kept.
impl Drop for Lab {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.temp.disable_cleanup(true);
            eprintln!("kept: {}", self.temp.path().display());
        }
    }
}

/// Two nodes that share a folder.
pub(crate) struct Pair {
    pub(crate) setups: [Setup; 2],
    pub(crate) nodes: [Node; 2],
    pub(crate) folders: [PathBuf; 2],
}

impl Pair {
    /// Makes `a` share `folder-a` with these files, and `b` join and receive them.
    pub(crate) fn in_sync(lab: &Lab, files: &[(&str, &str)]) -> Self {
        let setups = [lab.setup("a"), lab.setup("b")];
        let nodes = [setups[0].up().unwrap(), setups[1].up().unwrap()];
        let folders = [lab.folder("folder-a", files), lab.folder("folder-b", &[])];
        let invited = nodes[0].share(&folders[0], Access::Write).unwrap();
        nodes[1].join(&invited.invitation, &folders[1]).unwrap();
        let pair = Self { setups, nodes, folders };
        pair.become_equal();
        pair
    }

    /// Waits until both folders are the same.
    pub(crate) fn become_equal(&self) {
        become_equal(&self.folders[0], &self.folders[1]);
    }
}

/// Waits until two folders are equal. If they stay different, reports how.
pub(crate) fn become_equal(first: &Path, second: &Path) {
    let mut last: Option<Difference> = None;
    let equal = until_every(Duration::from_millis(50), LIMIT, || match compare(first, second) {
        Ok(None) => Some(()),
        Ok(difference) => {
            last = difference;
            None
        }
        // A file vanished while it was read.
        Err(_) => None,
    });
    assert!(equal.is_some(), "the folders stay different: {last:?}");
}

/// Waits until a file has this content.
pub(crate) fn arrives(file: &Path, content: &str) {
    let arrived = until(LIMIT, || (fs::read(file).ok()? == content.as_bytes()).then_some(()));
    assert!(arrived.is_some(), "{} does not arrive", file.display());
}

/// Waits until a node has everything, and other nodes have everything from it.
pub(crate) fn rests(node: &Node) {
    let rested = until(LIMIT, || {
        node.space().filter(|space| space.state == SpaceState::UpToDate && space.files_wanted == 0)
    });
    assert!(rested.is_some(), "never up to date: {:?}", node.space());
}
