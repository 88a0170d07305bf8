//! Objects as files. It needs no links, locks or permissions, which exFAT lacks.
//!
//! The top folder of a name shows that the right disk is mounted. So no write creates it.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use crate::system::{free_bytes, sync_dir};
use crate::{Entry, Failure, Reply, Request};

/// The directory in each top folder for files that are being written. No object can have this name.
const UNFINISHED: &str = "_unfinished";

/// An unfinished file of this age has no writer any more.
const ABANDONED_AFTER: Duration = Duration::from_secs(60 * 60);

pub(crate) fn run(root: &Path, request: Request) -> Result<Reply, Failure> {
    let done = |()| Reply::Done;
    let (name, result) = match &request {
        Request::Prepare { tries_lock: true, .. }
        | Request::Put { lock: Some(_), .. }
        | Request::Lock { .. } => {
            return Err(Failure::NoLock);
        }
        Request::Prepare { folder, .. } => (folder.as_str(), prepare(root, folder).map(done)),
        Request::Folders => ("", folders(root).map(Reply::Folders)),
        Request::Put { name, bytes, .. } => (name.as_str(), put(root, name, bytes).map(done)),
        Request::Get { name, range, .. } => (name.as_str(), get(&root.join(name), range).map(Reply::Bytes)),
        Request::List { prefix, .. } => (prefix.as_str(), list(root, prefix)),
        Request::Delete { name } => {
            (name.as_str(), if_there(fs::remove_file(root.join(name))).map(drop).map(done))
        }
    };
    // Looks afterwards, since the disk may have gone during the request.
    let is_there = root.join(name.split('/').next().unwrap_or_default()).is_dir();
    match result.map_err(|error| error.kind()) {
        Ok(_) | Err(ErrorKind::NotFound) if !is_there => Err(Failure::Absent),
        Ok(reply) => Ok(reply),
        Err(ErrorKind::NotFound) => Err(Failure::NotFound),
        Err(ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Err(Failure::Full),
        Err(kind) => Err(Failure::Disk(kind)),
    }
}

fn prepare(root: &Path, folder: &str) -> io::Result<()> {
    create_dir(root)?;
    create_dir(&root.join(folder))?;
    let probe = format!("{folder}/probe");
    put(root, &probe, b"probe")?;
    fs::remove_file(root.join(probe))
}

fn folders(root: &Path) -> io::Result<Vec<String>> {
    let all = fs::read_dir(root)?.collect::<io::Result<Vec<_>>>()?;
    let dirs = all.into_iter().filter(|entry| entry.path().is_dir());
    let mut names = Vec::from_iter(dirs.filter_map(|entry| entry.file_name().into_string().ok()));
    names.sort();
    Ok(names)
}

fn put(root: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let (top, rest) = name.split_once('/').ok_or(ErrorKind::InvalidFilename)?;
    let mut dir = root.join(top);
    let unfinished = dir.join(UNFINISHED);
    create_dir(&unfinished)?;
    for part in Path::new(rest).parent().into_iter().flatten() {
        dir.push(part);
        create_dir(&dir)?;
    }
    let draft = unfinished.join(rest.replace('/', "_"));
    let written = File::create(&draft).and_then(|mut file| {
        remove_abandoned(&unfinished, &file);
        file.write_all(bytes).and_then(|()| file.sync_all())
    });
    written
        .and_then(|()| fs::rename(&draft, root.join(name)))
        .inspect_err(|_| _ = fs::remove_file(&draft))?;
    // FAT keeps the length of a file with its name, which the rename has moved.
    File::options().write(true).open(root.join(name))?.sync_all()?;
    sync_dir(&dir)
}

/// Creates one directory, and never its parent.
fn create_dir(dir: &Path) -> io::Result<()> {
    match fs::create_dir(dir) {
        Ok(()) => dir.parent().map_or(Ok(()), sync_dir),
        Err(_) if dir.is_dir() => Ok(()),
        Err(error) => Err(error),
    }
}

/// Takes the time from a file that was just created, since a file server has a clock of its own.
fn remove_abandoned(dir: &Path, newest: &File) {
    let Ok(now) = newest.metadata().and_then(|it| it.modified()) else { return };
    for file in fs::read_dir(dir).into_iter().flatten().flatten() {
        let age =
            file.metadata().and_then(|it| it.modified()).ok().and_then(|at| now.duration_since(at).ok());
        if age > Some(ABANDONED_AFTER) {
            // If this fails, the next write tries again.
            let _ = fs::remove_file(file.path());
        }
    }
}

fn get(path: &Path, range: &Range<u64>) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let length = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
    let mut bytes = Vec::with_capacity(length as usize);
    file.seek(SeekFrom::Start(range.start))?;
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn list(root: &Path, prefix: &str) -> io::Result<Reply> {
    let mut dirs = vec![prefix.rsplit_once('/').map_or(prefix, |(dir, _)| dir).to_owned()];
    let mut entries = Vec::new();
    while let Some(dir) = dirs.pop() {
        for entry in if_there(fs::read_dir(root.join(&dir)))?.into_iter().flatten() {
            let entry = entry?;
            let name = format!("{dir}/{}", entry.file_name().display());
            if !name.starts_with(prefix) || entry.file_name() == UNFINISHED {
                continue;
            }
            match if_there(entry.metadata())? {
                Some(found) if found.is_dir() => dirs.push(name),
                Some(found) if found.is_file() => entries.push(Entry::new(name, found.len())),
                _ => {}
            }
        }
    }
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Reply::List { entries, free: free_bytes(root) })
}

fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drafts_age_by_the_clock_of_the_disk() {
        let dir = tempfile::tempdir().unwrap();
        let [.., newest] = [("abandoned", 0), ("running", 119), ("newest", 120)].map(|(name, minute)| {
            let file = File::create(dir.path().join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH + Duration::from_mins(minute)).unwrap();
            file
        });
        remove_abandoned(dir.path(), &newest);
        assert_eq!(["abandoned", "running"].map(|name| dir.path().join(name).exists()), [false, true]);
    }
}
