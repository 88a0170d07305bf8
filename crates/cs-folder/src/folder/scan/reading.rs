//! Finds the content of a file that differs from the index.

use super::{Finding, Scan, Scope, Sink, Work, note_unreadable};
use crate::disk::chunker::Chunker;
use crate::disk::{Vfs, VfsFile};
use crate::folder::Folder;
use crate::folder::together::database::is_in_transaction;
use crate::index::FullList;
use crate::values::{FolderError, Kind, RelPath, Stat, Why};

/// A file with more bytes is read after all other work. It takes more than one step.
pub(super) const LARGE: u64 = 16 << 20;

#[derive(Debug)]
pub(super) struct Reading<H> {
    path: RelPath,
    file: H,
    before: Stat,
    chunker: Chunker,
    /// When the read began, in Unix milliseconds.
    began: u64,
}

impl<F: Vfs> Folder<F> {
    pub(super) fn scan_file(
        &mut self,
        scan: &mut Scan<F>,
        path: RelPath,
        stat: Stat,
        sink: Sink<'_>,
    ) -> Result<(), FolderError> {
        // A complete edit that only waits to be reported is not read again.
        let entry = self.index.entry(&path)?;
        let is_edit = entry.as_ref().is_some_and(|it| it.is_present() && !it.still_has(&stat));
        if let Some(entry) = entry.filter(|entry| entry.pending && !entry.racy && entry.still_has(&stat)) {
            self.report(scan, &path, entry, sink);
            return Ok(());
        }
        if let Some(old) = self.old_name(&path, &stat)? {
            // A rename of the file itself sets its ctime. That hides an edit that kept the size and
            // the time, as editors of tags make them. A rename of its directory hides nothing.
            let is_doubtful = old.entry.racy || old.entry.stat != Some(stat) || stat.ctime_ns == 0;
            if !is_doubtful {
                let plain = Finding::of(stat, old.entry.content.clone());
                return self.found(scan, &path, Finding { old: Some(old), ..plain }, sink);
            }
        }
        // A full scan reads everything, since a command may wait for it.
        let is_paced = is_edit && scan.scope != Scope::All;
        if self.busy.rests(&path, scan.unix_ms)
            || is_paced && self.pacing.puts_off(&path, &stat, scan.unix_ms)
        {
            self.dirty.insert(path);
        } else if stat.size > LARGE {
            scan.large.entry((stat.size, path)).or_default();
        } else {
            scan.reading = self.begin_reading(scan, path)?;
        }
        Ok(())
    }

    /// Reads a part of the smallest large file. Returns false if none is left.
    pub(super) fn read_large(
        &mut self,
        scan: &mut Scan<F>,
        bytes_end: u64,
        sink: Sink<'_>,
    ) -> Result<bool, FolderError> {
        let Some(((size, path), begun)) = scan.large.pop_first() else { return Ok(false) };
        // The file may have been replaced, moved or read while it waited.
        let (entry, now) = (self.index.entry(&path)?, self.vfs.stat(&path));
        let is_due = |now: Stat| match &begun {
            Some(reading) => reading.before.inode == now.inode,
            None => {
                now.kind == Kind::File
                    && !self.is_unchanged(&path, entry.as_ref(), &now)
                    && !self.busy.rests(&path, scan.unix_ms)
            }
        };
        if !now.is_ok_and(is_due) {
            scan.work.push(Work::Probe(path));
        } else if let Some(reading) =
            begun.map_or_else(|| self.begin_reading(scan, path.clone()), |it| Ok(Some(it)))?
        {
            self.read_on(scan, reading, bytes_end, sink)?;
            scan.large.extend(scan.reading.take().map(|reading| ((size, path), Some(reading))));
        }
        if scan.large.is_empty() {
            std::mem::take(&mut scan.missing.later).into_iter().for_each(|path| scan.missing.add(path));
        }
        Ok(true)
    }

    fn begin_reading(
        &mut self,
        scan: &mut Scan<F>,
        path: RelPath,
    ) -> Result<Option<Reading<F::File>>, FolderError> {
        match self.vfs.open(&path).and_then(|file| Ok((file.stat()?, file))) {
            Ok((before, file)) if is_in_transaction(&self.vfs, &path, &file, &before) => {
                self.read_later(scan, path, scan.unix_ms, Why::InTransaction);
            }
            Ok((before, file)) => {
                // Another file may have taken the name since the scan has judged it.
                let is_other = self.judged.get(&path).is_some_and(|it| ![0, before.inode].contains(it));
                if !is_other || !self.stays_private(&path, &before)? {
                    let (chunker, began) = (Chunker::new(before.size), scan.unix_ms);
                    return Ok(Some(Reading { path, file, before, chunker, began }));
                }
                self.stale.find(&self.vfs, &mut self.index, &self.withdrawn, &path)?;
            }
            Err(error) => note_unreadable(scan, path, error),
        }
        Ok(None)
    }

    pub(super) fn read_on(
        &mut self,
        scan: &mut Scan<F>,
        mut reading: Reading<F::File>,
        bytes_end: u64,
        sink: Sink<'_>,
    ) -> Result<(), FolderError> {
        let had = reading.chunker.read();
        let done =
            reading.chunker.step(&self.options.chunk_key, &reading.file, bytes_end - scan.summary.bytes);
        scan.summary.bytes += reading.chunker.read() - had;
        match done {
            Ok(false) => scan.reading = Some(reading),
            Err(error) => note_unreadable(scan, reading.path, error),
            Ok(true) => {
                // Coarse times may hide a transaction that began during the read.
                let is_locked = is_in_transaction(&self.vfs, &reading.path, &reading.file, &reading.before);
                let after = reading.file.stat();
                reading.chunker.binary_start().inspect(|chunk| self.old.bases.note_binary(&chunk.id));
                let (size, list) = reading.chunker.finish();
                if is_locked || after != Ok(reading.before) || size != reading.before.size {
                    let why = if is_locked { Why::InTransaction } else { Why::Changing };
                    self.read_later(scan, reading.path, reading.began, why);
                    return Ok(());
                }
                self.busy.was_read(&reading.path, reading.began, scan.unix_ms, true);
                let (content, full) = FullList::describe(&self.options.chunk_key, &reading.before, list);
                self.remember(&reading.path, &reading.file, &content, scan.unix_ms);
                let old = self.old_name(&reading.path, &reading.before)?;
                let old = old.filter(|old| old.entry.content.same_bytes(&content));
                self.found(
                    scan,
                    &reading.path,
                    Finding { full, old, ..Finding::of(reading.before, content) },
                    sink,
                )?;
                if size > LARGE {
                    self.note_hashed(&reading.path, reading.before, reading.began)?;
                }
            }
        }
        Ok(())
    }

    /// Leaves a file that a program is changing for a scan after a pause.
    fn read_later(&mut self, scan: &mut Scan<F>, path: RelPath, began: u64, why: Why) {
        self.busy.was_read(&path, began, scan.unix_ms, false);
        scan.summary.unstable += 1;
        self.dirty.insert(path.clone());
        scan.note(path, why);
    }
}
