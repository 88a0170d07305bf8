//! Files whose bytes have changed although their stat has not.
//!
//! The index has the bytes that such a file really holds, and a record of the intact ones. All reports to
//! the core name the intact bytes. So a `chmod`, a rename or a copy is synced, and the damage is not.
//! The file counts as lost, so the core applies its version again, which keeps the other bytes.
//!
//! A program can also write unnoticed: through a memory map, or on a disk without a ctime. Where that is
//! possible, the file stays until its user decides. So it does if no index knows the former stat of the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::Vfs;
use crate::disk::vfs::{read_whole, write_whole};
use crate::folder::Folder;
use crate::folder::messages::Concern;
use crate::index::Index;
use crate::index::record::Entry;
use crate::values::{Content, FolderError, IndexError, RelPath, Stat, Version, own};

/// The key prefix of a record in the index. The ID of the damaged bytes follows.
const KEY: &str = "damage ";

/// The file in `.cosync` with a copy of all records, which outlives the index. Each is its key, a NUL and its value.
const COPY: &[u8] = b"damage";

/// The key prefix in the index of a mended path that its user has not seen. The hash of that path follows.
const MENDED: &str = "was mended ";

/// What a file with other bytes than expected can be. The number is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    Damage = 0,
    /// A program may have edited the file.
    MayBeEdit = 1,
    /// No index knew the file, so it may never have had the intact bytes.
    MayBeAnother = 2,
}

/// The intact content of damaged bytes, and what else those can be.
type Record = (Content, Finding);

/// What a folder knows of damaged files.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    /// By the ID of damaged bytes.
    records: BTreeMap<String, Record>,
    /// The files in which a read has found other bytes. The next scan reads them.
    pub(crate) suspects: BTreeSet<RelPath>,
    /// The paths that may hold the bytes of a record.
    paths: BTreeSet<RelPath>,
    /// What was found, and needs no more work.
    pub(crate) past: BTreeMap<RelPath, Concern>,
}

impl Damage {
    pub(crate) fn load(vfs: &impl Vfs, index: &mut Index) -> Result<Self, IndexError> {
        let mut damage = Self::default();
        let copy = read_whole(vfs, &own(&[COPY]), u32::MAX.into()).unwrap_or_default();
        let mut rest = &copy[..];
        damage.records.extend(std::iter::from_fn(|| Some((take_key(&mut rest)?, take_record(&mut rest)?))));
        let mut unknown = damage.records.clone();
        for key in index.meta_names(KEY)? {
            unknown.remove(&key);
            let record = index.meta(&key)?.and_then(|value| take_record(&mut &value[..]));
            damage.records.extend(record.map(|record| (key, record)));
        }
        for key in index.meta_names(MENDED)? {
            let path = index.meta(&key)?.and_then(|path| RelPath::new(path).ok());
            damage.past.extend(path.map(|path| (path, Concern::Mended)));
        }
        if !damage.records.is_empty() {
            damage.paths =
                index.all(|entry| damage.of(&entry.content).is_some())?.into_iter().map(|it| it.0).collect();
        }
        if !unknown.is_empty() {
            // An index from before the damage takes those files for intact.
            let intact = BTreeSet::from_iter(unknown.values().map(|(intact, _)| key(intact)));
            let found = index.all(|entry| !entry.pending && intact.contains(&key(&entry.content)))?;
            damage.suspects = found.into_iter().map(|(path, _)| path).collect();
        }
        Ok(damage)
    }

    fn of(&self, content: &Content) -> Option<&Record> {
        if self.records.is_empty() { None } else { self.records.get(&key(content)) }
    }

    /// Whether a file with this content must be fetched again.
    pub(crate) fn is_lost(&self, content: &Content) -> bool {
        self.of(content).is_some_and(|(_, finding)| *finding == Finding::Damage)
    }

    /// Whether a file with this content must stay until its user decides.
    pub(crate) fn may_be_edit(&self, content: &Content) -> bool {
        self.of(content).is_some_and(|(_, finding)| *finding != Finding::Damage)
    }

    /// Returns a content as the core knows it: without its damage.
    pub(crate) fn intact(&self, content: Content) -> Content {
        match self.of(&content) {
            Some((intact, _)) => with_bytes(content, intact),
            None => content,
        }
    }

    /// Notes where a content is, if it is damaged.
    pub(crate) fn note_path(&mut self, path: &RelPath, content: &Content) {
        if self.of(content).is_some() {
            self.paths.insert(path.clone());
        }
    }

    /// Returns the versions under which a file is kept. Damaged bytes get an ID of their own.
    pub(super) fn versions_of(&self, entry: &Entry) -> Vec<Version> {
        match self.of(&entry.content) {
            Some(_) => Vec::from_iter(entry.content.any_version()),
            None => entry.versions.clone(),
        }
    }

    /// Returns the versions that an edit of a file replaces.
    pub(super) fn base_of(&self, entry: &Entry) -> Vec<Version> {
        match self.of(&entry.content) {
            // No log has this base, so the edit replaces nothing that another device has saved.
            Some((_, Finding::MayBeAnother)) => Vec::from_iter(entry.content.any_version()),
            _ => entry.versions.clone(),
        }
    }

    /// Adds a record. [`Self::keep_copy`] must follow.
    fn put(&mut self, index: &mut Index, damaged: &Content, record: Record) -> Result<(), IndexError> {
        index.put_meta(&key(damaged), &encode(&record))?;
        self.records.insert(key(damaged), record);
        Ok(())
    }

    pub(crate) fn keep_copy(&self, vfs: &impl Vfs) {
        let all =
            self.records.iter().flat_map(|(key, record)| [key.as_bytes(), &[0], &encode(record)].concat());
        // On a full disk, only the index has a new record.
        let _ = write_whole(vfs, &own(&[COPY]), &Vec::from_iter(all));
        vfs.must_last(&own(&[COPY]));
    }

    /// Forgets a record, since a user wants these bytes, or no file has them.
    pub(super) fn forget(
        &mut self,
        vfs: &impl Vfs,
        index: &mut Index,
        content: &Content,
    ) -> Result<(), IndexError> {
        if self.of(content).is_some() {
            self.records.remove(&key(content));
            index.take_meta(&key(content))?;
            self.keep_copy(vfs);
        }
        Ok(())
    }
}

impl<F: Vfs> Folder<F> {
    /// Notes that a file has failed a hash. The next scan finds out whether it was edited.
    pub(crate) fn suspect(&mut self, path: RelPath) -> Result<(), FolderError> {
        let entry = self.index.entry(&path)?.filter(|entry| !entry.racy && !entry.pending);
        if entry.is_some_and(|entry| self.vfs.stat(&path).is_ok_and(|stat| entry.still_has(&stat))) {
            self.damage.suspects.insert(path.clone());
        }
        self.dirty.insert(path);
        Ok(())
    }

    /// Records the damage if a scan has read other bytes in a suspect. Returns whether it has.
    pub(super) fn note_damage(
        &mut self,
        path: &RelPath,
        entry: &Entry,
        stat: &Stat,
        read: &Content,
    ) -> Result<bool, FolderError> {
        let is_unwritten = entry.stat.is_some_and(|was| was.inode == stat.inode && was.may_be_copy(stat));
        if !self.damage.suspects.remove(path) || !is_unwritten || entry.content.same_bytes(read) {
            return Ok(false);
        }
        let intact = self.damage.intact(entry.content.clone());
        if !intact.same_bytes(read) {
            let finding = match self.damage.of(read) {
                // An index from before a question does not answer it.
                Some((_, asked)) if *asked != Finding::Damage => *asked,
                _ if stat.ctime_ns == 0 || self.vfs.is_in_use(path) => Finding::MayBeEdit,
                _ => Finding::Damage,
            };
            self.damage.put(&mut self.index, read, (intact, finding))?;
            self.damage.keep_copy(&self.vfs);
        }
        Ok(true)
    }

    /// Takes a reported change for damage. No ctime shows whether a program has written it, so the user decides.
    pub(crate) fn doubt(&mut self, path: RelPath, intact: Content) -> Result<(), FolderError> {
        // The file may have changed since its report.
        let traits = self.vfs.traits();
        let is_it = |entry: &Entry| {
            traits.stored(&with_bytes(entry.content.clone(), &intact)) == traits.stored(&intact)
                && !entry.content.same_bytes(&intact)
        };
        let Some(entry) = self.index.entry(&path)?.filter(is_it) else { return Ok(()) };
        self.damage.paths.insert(path);
        Ok(self.damage.put(&mut self.index, &entry.content, (intact, Finding::MayBeAnother))?)
    }

    /// Returns what a file really holds whose content the core has confirmed. Has a damaged one fetched.
    pub(super) fn with_damage(&mut self, path: &RelPath, held: &Content, confirmed: &Content) -> Content {
        if !self.damage.of(held).is_some_and(|(intact, _)| intact.same_bytes(confirmed)) {
            return confirmed.clone();
        }
        if self.damage.is_lost(held) {
            self.lost.insert(path.clone());
        }
        self.damage.paths.insert(path.clone());
        with_bytes(confirmed.clone(), held)
    }

    /// Notes that a file has gone to the old versions.
    pub(super) fn note_mended(&mut self, path: &RelPath, old: &Content) -> Result<(), FolderError> {
        if self.damage.of(old).is_none() {
            return Ok(());
        }
        self.damage.paths.remove(path);
        self.damage.past.insert(path.clone(), Concern::Mended);
        self.index.put_meta(&mended_key(path), path.as_bytes())?;
        if !self.damaged()?.iter().any(|(_, entry)| entry.content.same_bytes(old)) {
            self.damage.forget(&self.vfs, &mut self.index, old)?;
        }
        Ok(())
    }

    fn damaged(&mut self) -> Result<Vec<(RelPath, Entry)>, FolderError> {
        let mut damaged = Vec::new();
        for path in &self.damage.paths {
            let entry = self.index.entry(path)?.filter(|entry| self.damage.of(&entry.content).is_some());
            damaged.extend(entry.map(|entry| (path.clone(), entry)));
        }
        Ok(damaged)
    }

    /// Returns all that the user should know of.
    pub(crate) fn concerns(&mut self) -> Result<BTreeMap<RelPath, Concern>, FolderError> {
        let mut all = self.damage.past.clone();
        for (path, entry) in self.damaged()? {
            all.insert(
                path,
                if self.damage.is_lost(&entry.content) { Concern::Damaged } else { Concern::Altered },
            );
        }
        let interim = self.interim.review(&self.vfs, &mut self.index)?;
        all.extend(interim.iter().map(|path| (path.clone(), Concern::Interim)));
        all.extend(self.private_paths().map(|path| (path.clone(), Concern::Private)));
        Ok(all)
    }

    /// Takes the user's decision about a damaged file: its bytes are an edit, or must be replaced.
    pub(crate) fn judge_damage(&mut self, path: &RelPath, is_edit: bool) -> Result<(), FolderError> {
        if self.damage.past.remove(path).is_some() {
            self.index.take_meta(&mended_key(path))?;
            self.unsynced = true;
        }
        let Some(entry) = self.index.entry(path)? else { return Ok(()) };
        let Some((intact, _)) = self.damage.of(&entry.content).cloned() else { return Ok(()) };
        self.unsynced = true;
        let twins = self.damaged()?.into_iter().filter(|(_, other)| other.content.same_bytes(&entry.content));
        if !is_edit {
            self.lost.extend(twins.map(|(path, _)| path));
            self.damage.put(&mut self.index, &entry.content, (intact, Finding::Damage))?;
            self.damage.keep_copy(&self.vfs);
            return Ok(());
        }
        for (path, twin) in twins {
            self.index.put_entry(&path, &Entry { versions: self.damage.base_of(&twin), ..twin })?;
            self.report_again(&path)?;
        }
        Ok(self.damage.forget(&self.vfs, &mut self.index, &entry.content)?)
    }
}

fn encode((intact, finding): &Record) -> Vec<u8> {
    let mut value = vec![*finding as u8];
    intact.encode(&mut value);
    value
}

fn take_record(bytes: &mut &[u8]) -> Option<Record> {
    let finding = match bytes.split_off_first()? {
        0 => Finding::Damage,
        1 => Finding::MayBeEdit,
        _ => Finding::MayBeAnother,
    };
    Some((Content::decode(bytes).ok()?, finding))
}

fn take_key(bytes: &mut &[u8]) -> Option<String> {
    let key = std::ffi::CStr::from_bytes_until_nul(bytes).ok()?.to_str().ok()?.to_owned();
    bytes.split_off(..=key.len()).map(|_| key)
}

fn key(content: &Content) -> String {
    content.any_version().map_or_else(String::new, |id| format!("{KEY}{id}"))
}

fn mended_key(path: &RelPath) -> String {
    format!("{MENDED}{}", blake3::hash(path.as_bytes()))
}

/// Returns a file with the bytes of another of its size.
fn with_bytes(mut file: Content, other: &Content) -> Content {
    if let (Content::File { chunks, .. }, Content::File { chunks: others, .. }) = (&mut file, other) {
        chunks.clone_from(others);
    }
    file
}
