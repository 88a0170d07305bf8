//! People who edit files on all machines, and sometimes the same file on two.
//!
//! Each edit knows exactly which content it removes. The old file is first moved out of the folder
//! in one step and read there, because a node may have replaced it a moment before.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_proto::api::{ProblemCode, Reply, Request};
use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::World;
use crate::ledger::{contents, files_below, hash};

/// With more files than this, more are deleted than created.
const FILES: usize = 250;

/// Length of the mark that a small edit writes, in bytes.
const MARK: usize = 16;

/// The user of a machine, during one edit.
struct User<'a> {
    world: &'a World,
    at: usize,
    folder: PathBuf,
    rng: &'a mut ChaCha8Rng,
}

/// Edits files until the faults end.
pub(crate) fn edit(world: &World, mut rng: ChaCha8Rng) {
    let mut edits = 0_u64;
    while !world.is_over() {
        edits += 1;
        let at = rng.random_range(0..world.machines.len());
        let mut user = User::new(world, at, &mut rng);
        // The disk may be full, or a node may have moved the file. The next edit tries another one.
        if let Err(error) = user.edit_something()
            && error.kind() != io::ErrorKind::NotFound
        {
            world.journal.note(format!("{}: an edit failed: {error}", world.machines[at].name));
        }
        let pause = if rng.random_ratio(1, 4) { 800 } else { 150 };
        std::thread::sleep(Duration::from_millis(rng.random_range(0..pause)));
    }
    world.journal.note(format!("{edits} edits of files"));
}

/// Writes a new file to a path, and replaces an old one.
pub(crate) fn write_anew(world: &World, at: usize, path: &Path, rng: &mut ChaCha8Rng) -> io::Result<()> {
    let mut user = User::new(world, at, rng);
    match user.save(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => user.make(path),
        other => other,
    }
}

impl<'a> User<'a> {
    fn new(world: &'a World, at: usize, rng: &'a mut ChaCha8Rng) -> Self {
        Self { world, at, folder: world.machines[at].folder(), rng }
    }

    fn edit_something(&mut self) -> io::Result<()> {
        // Skips the files of documents, which the module `documents` edits.
        let mut files = files_below(&self.folder);
        files.retain(|path| !path.starts_with("notes"));
        let new = self.some_path();
        let Some(chosen) = files.get(self.rng.random_range(0..files.len().max(1))).cloned() else {
            return self.make(&new);
        };
        match self.rng.random_range(0..100_u32) {
            0..20 if files.len() < FILES => self.make(&new),
            0..45 => self.save(&chosen),
            45..65 => self.patch(&chosen),
            65..75 => self.move_to(&chosen, &new),
            75..78 => self.rename_dir(&chosen),
            78..82 => self.delete(&chosen),
            82..83 => self.delete(chosen.parent().unwrap_or(&chosen)),
            83..93 => self.settle(),
            _ => self.edit_with_another(&chosen),
        }
    }

    /// Two people change the same file, without knowing of each other.
    fn edit_with_another(&mut self, path: &Path) -> io::Result<()> {
        self.save(path)?;
        let others = self.world.machines.len();
        let other = (self.at + self.rng.random_range(1..others)) % others;
        User::new(self.world, other, self.rng).patch(path)
    }

    /// Returns unique bytes that are not text, so that nothing merges them.
    fn fresh(&mut self) -> Vec<u8> {
        let size = match self.rng.random_range(0..100_u32) {
            0 => self.rng.random_range(1 << 20..3 << 20),
            1..10 => self.rng.random_range(1 << 14..1 << 18),
            _ => self.rng.random_range(2 * MARK..4096),
        };
        let mut bytes = vec![0; size];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }

    fn some_path(&mut self) -> PathBuf {
        let (dir, file) = (self.rng.random_range(0..12_u32), self.rng.random_range(0..100_000_u32));
        match dir {
            0..4 => format!("file-{file}").into(),
            4..9 => format!("dir-{dir}/file-{file}").into(),
            _ => format!("dir-{dir}/deep/file-{file}").into(),
        }
    }

    /// Returns a path on the disk of the folder, outside of the folder.
    fn aside(&mut self) -> PathBuf {
        self.world.machines[self.at].aside().join(self.rng.next_u64().to_string())
    }

    fn make(&mut self, path: &Path) -> io::Result<()> {
        let (bytes, aside) = (self.fresh(), self.aside());
        let _hands = self.world.machines[self.at].hands();
        fs::create_dir_all(self.folder.join(path.parent().unwrap_or(path)))?;
        fs::write(&aside, &bytes)
            .and_then(|()| self.rename_to_free(&aside, &self.folder.join(path)))
            .inspect_err(|_| drop(fs::remove_file(&aside)))?;
        self.wrote(&bytes, path, "made");
        Ok(())
    }

    /// Writes a new file and renames it over the old one, as editors do.
    fn save(&mut self, path: &Path) -> io::Result<()> {
        let (bytes, aside) = (self.fresh(), self.aside());
        let _hands = self.world.machines[self.at].hands();
        let exchange = || renameat_with(CWD, &aside, CWD, self.folder.join(path), RenameFlags::EXCHANGE);
        let saved = fs::write(&aside, &bytes).and_then(|()| Ok(exchange()?));
        if saved.is_ok() {
            self.wrote(&bytes, path, "saved");
            self.give_up(&aside, "replaced by a user")?;
        }
        fs::remove_file(&aside)?;
        saved
    }

    /// Changes a few bytes in the middle of a file, in place.
    fn patch(&mut self, path: &Path) -> io::Result<()> {
        let place = self.folder.join(path);
        let _hands = self.world.machines[self.at].hands();
        let mut file = File::options().read(true).write(true).open(&place)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let Some(room) = bytes.len().checked_sub(MARK) else { return Ok(()) };
        let (before, offset) = (hash(&bytes), self.rng.random_range(0..=room));
        self.rng.fill_bytes(&mut bytes[offset..offset + MARK]);
        file.write_all_at(&bytes[offset..offset + MARK], offset as u64)?;
        self.world.ledger().give_up(&before, "changed by a user");
        // A node may have replaced the file meanwhile. Then this changed an old version.
        if fs::metadata(&place)?.ino() == file.metadata()?.ino() {
            self.wrote(&bytes, path, "patched");
        }
        Ok(())
    }

    fn rename_dir(&mut self, below: &Path) -> io::Result<()> {
        let Some(dir) = below.parent().filter(|dir| !dir.as_os_str().is_empty()) else { return Ok(()) };
        let to = PathBuf::from(format!("dir-{}", self.rng.random_range(4..20_u32)));
        self.move_to(dir, &to)
    }

    fn move_to(&mut self, path: &Path, to: &Path) -> io::Result<()> {
        let _hands = self.world.machines[self.at].hands();
        fs::create_dir_all(self.folder.join(to.parent().unwrap_or(to)))?;
        match self.rename_to_free(&self.folder.join(path), &self.folder.join(to)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(()),
            other => other?,
        }
        self.note(&format!("renamed {} to", path.display()), to);
        Ok(())
    }

    /// Deletes a file, or a directory with everything in it.
    fn delete(&mut self, path: &Path) -> io::Result<()> {
        if path.as_os_str().is_empty() {
            return Ok(());
        }
        let aside = self.aside();
        let _hands = self.world.machines[self.at].hands();
        self.rename_to_free(&self.folder.join(path), &aside)?;
        self.note("deleted", path);
        self.give_up(&aside, "deleted by a user")?;
        if aside.is_dir() { fs::remove_dir_all(aside) } else { fs::remove_file(aside) }
    }

    /// Resolves a conflict by keeping one version, and removes the other versions from the ledger.
    /// It finds them there by their sizes, and by the names that the file has had.
    fn settle(&mut self) -> io::Result<()> {
        let setup = &self.world.machines[self.at].setup;
        let Ok(Reply::Conflicts { conflicts }) = setup.ask(&Request::Conflicts { space: None, path: None })
        else {
            return Ok(());
        };
        let Some(conflict) = conflicts.get(self.rng.random_range(0..conflicts.len().max(1))) else {
            return Ok(());
        };
        let kept = &conflict.versions[self.rng.random_range(0..conflict.versions.len())];
        let path = conflict.path.clone();
        // A losing side follows a rename without being in any folder under the new name.
        let log = Request::Log { space: None, path: Some(path.clone()), limit: usize::MAX };
        let Ok(Reply::Log { entries }) = setup.ask(&log) else { return Ok(()) };
        let names = BTreeSet::from_iter(entries.into_iter().map(|entry| PathBuf::from(entry.path)));
        let seen = conflict.versions.iter().map(|version| version.id.clone()).collect();
        let how = match setup.ask(&Request::Decide {
            space: None,
            path: path.clone(),
            keep: kept.id.clone(),
            seen,
        }) {
            Ok(_) => "kept",
            // A node saves a decision once its disk has room. A killed one may have saved it.
            Err(problem) if matches!(problem.code, ProblemCode::Disk | ProblemCode::NotRunning) => {
                "may have kept"
            }
            Err(_) => return Ok(()),
        };
        self.note(
            &format!("{how} {} of {} versions of", kept.what, conflict.versions.len()),
            Path::new(&path),
        );
        // If two sides have the same size, it is not known which was kept.
        let others = conflict.versions.iter().filter(|version| version.id != kept.id);
        let dropped: Vec<&str> = others.map(|version| version.what.as_str()).collect();
        for written in self.world.ledger().files.values_mut() {
            let what = format!("file, {} bytes", written.size);
            if dropped.contains(&&*what) && !written.paths.is_disjoint(&names) {
                written.given_up.get_or_insert("a user decided a conflict against it");
            }
        }
        Ok(())
    }

    fn rename_to_free(&self, from: &Path, to: &Path) -> io::Result<()> {
        Ok(renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE)?)
    }

    /// Removes from the ledger the contents of a file or directory that a user moved out of the
    /// folder.
    fn give_up(&self, aside: &Path, why: &'static str) -> io::Result<()> {
        let mut ledger = self.world.ledger();
        if aside.is_dir() {
            contents(aside).iter().for_each(|(_, content)| ledger.give_up(content, why));
        } else {
            ledger.give_up(&hash(&fs::read(aside)?), why);
        }
        Ok(())
    }

    fn wrote(&self, bytes: &[u8], path: &Path, how: &str) {
        self.world.ledger().wrote(bytes, path, self.world.journal.now(), self.at);
        self.note(&format!("{how} {} bytes at", bytes.len()), path);
    }

    fn note(&self, what: &str, path: &Path) {
        self.world.journal.note(format!("{}: {what} {}", self.world.machines[self.at].name, path.display()));
    }
}
