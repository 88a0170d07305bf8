//! What users do on machines with different systems, and what must hold then.

use std::time::Duration;

use cs_folder::{RelPath, Traits, Vfs, VfsFile};
use cs_proto::api::{Reply, Request};

use super::edits::header;
use super::{Stage, dir};
use crate::Violation;
use crate::model::FolderId;
use crate::scene::path;

/// Names that some disk refuses, or takes for another name. The first is a link.
pub(crate) const ODD_NAMES: [&str; 12] = [
    "link",
    "a:b",
    "nul.txt",
    "end.",
    r"..\out",
    "d0/what?",
    "COSYNC~1/folder",
    "F1",
    "F2",
    "D0/f0",
    "caf\u{e9}",
    "cafe\u{301}",
];

/// The second line of a file that is executable. It stays through all edits.
pub(super) const PROGRAM: &[u8] = b"program\n";

pub(super) fn is_program(bytes: &[u8]) -> bool {
    bytes.split_inclusive(|byte| *byte == b'\n').nth(1) == Some(PROGRAM)
}

/// Returns whether a path comes from an odd name, also by a rename or as the copy of a conflict.
fn is_odd(path: &str) -> bool {
    path.contains(['F', 'D', 'C', ':', '?', '\\']) || path.starts_with(['l', 'n', 'e', 'c'])
}

impl Stage {
    pub(super) fn write_odd(&mut self, folder: FolderId, number: usize) -> bool {
        let name = ODD_NAMES[number % ODD_NAMES.len()];
        self.has_odd_names = true;
        self.as_user(folder, &[name], |vfs, stamp| match number {
            0 => vfs.make_link(&path(name), b"f1").is_ok(),
            // On Windows, the user would overwrite the marker of the folder.
            _ if name.contains('~') && vfs.traits() == Traits::WINDOWS => false,
            _ => vfs.put(&path(name), &header(stamp, false)),
        })
    }

    /// Writes an executable file, if the name is free and the disk has the bit.
    pub(super) fn write_program(&mut self, folder: FolderId, name: &str) -> bool {
        self.as_user(folder, &[name], |vfs, stamp| {
            vfs.traits().has_modes
                && vfs.stat(&path(name)).is_err()
                && vfs.open_or_create(&path(name)).and_then(|file| file.set_meta(0o755, 0)).is_ok()
                && vfs.put(&path(name), &header(stamp, true))
        })
    }

    pub(super) fn hold_open(&mut self, (node, space): FolderId, name: &str, is_shared: bool) -> bool {
        let vfs = self.world.directory(node, &dir(space)).filter(|vfs| vfs.traits() == Traits::WINDOWS);
        vfs.is_some_and(|vfs| vfs.hold_open(&path(name), is_shared))
    }

    pub(super) fn evict(&mut self, folder: FolderId, name: &str) -> bool {
        // No watcher reports the download at the end of the faults.
        self.unscanned.insert(folder.0);
        self.as_user(folder, &[name], |vfs, _| vfs.traits() != Traits::LINUX && vfs.evict(&path(name)))
    }

    /// Closes the files that programs hold open on a machine.
    pub(super) fn close_files(&mut self, node: usize) {
        self.world.machines[node].places.values().for_each(|place| place.vfs.clear_faults());
    }

    /// Checks that no device has written a version that its disk cannot hold. Then removes the odd
    /// names, as the devices that report them advise.
    pub(super) fn remove_odd_names(&mut self) -> Result<(), Violation> {
        if !self.has_odd_names {
            return Ok(());
        }
        self.world.decide();
        self.world.run_for(Duration::from_secs(100))?;
        for (id, members) in self.world.members() {
            let Some(&(node, _)) = members.iter().find(|(_, it)| it.keeps.is_none()) else { continue };
            let space = Some(id);
            let log = Request::Log { space: space.clone(), path: None, limit: usize::MAX };
            let Some(Ok(Reply::Log { entries })) = self.world.ask_now(node, log) else { continue };
            // A file may follow the rename of its directory, and a user may decide, delete or rewind.
            let ledger = &self.world.ledger;
            let is_checked = |path: &String| {
                !path.contains('/') && !ledger.decided.contains(path) && !ledger.rewound.contains(path)
            };
            for entry in entries.into_iter().filter(|entry| is_checked(&entry.path)) {
                let wrote = |node: &usize| self.world.id(*node).to_string() == entry.author;
                let Some(author) = (0..self.world.len()).find(wrote) else { continue };
                let traits = self.world.machines[author].traits.unwrap_or_default();
                let is_allowed = RelPath::new(entry.path.as_str()).is_ok_and(|path| traits.allows(&path));
                if !is_allowed || entry.path == ODD_NAMES[0] && !traits.has_links {
                    return Err(Violation::NotCarried(format!("n{author} has changed {}", entry.path)));
                }
            }
            let odd = self.world.entries(node, space.as_deref().unwrap_or_default()).into_iter();
            for path in odd.map(|entry| entry.path).filter(|path| is_odd(path)) {
                self.world.ledger.decided.insert(path.clone());
                self.world.ledger.stamps.iter_mut().for_each(|stamps| stamps.decided(&path));
                self.world.ask_now(node, Request::Delete { space: space.clone(), paths: vec![path] });
            }
        }
        Ok(())
    }

    /// Checks that each program is still executable, wherever a disk has the bit.
    pub(super) fn check_programs(&self) -> Result<(), Violation> {
        for (node, machine) in self.world.machines.iter().enumerate() {
            let disks = machine.places.values().filter(|place| place.vfs.traits().has_modes);
            let mut files = disks.flat_map(|place| place.vfs.contents());
            if let Some((path, _)) = files.find(|(_, (_, exec, bytes))| !exec && is_program(bytes)) {
                return Err(Violation::NotCarried(format!("{path} is no longer executable on n{node}")));
            }
        }
        Ok(())
    }
}
