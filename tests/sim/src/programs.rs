//! Models of git and SQLite: the files that they write, and when these fit together.

use std::collections::BTreeMap;

use cs_folder::{Kind, MemVfs, Vfs};
use sha1::{Digest, Sha1};

use crate::scene::path;

const MAIN: &str = ".git/refs/heads/main";
const HOOK: &str = ".git/hooks/pre-commit";
/// The name of a committed file, before the number of its commit.
const SOURCE: &str = "source";
const PROGRAM: &str = "typedprogram";
const DATABASE: &str = "SQLite format 3\0";

/// Returns an index of version 2 as after a commit of all files whose names do not end in `.new`.
/// `note` goes into an extension of its own.
#[must_use]
pub fn git_index(vfs: &MemVfs, repository: &str, note: &str) -> Vec<u8> {
    let mut entries = Vec::new();
    for (name, (kind, _, bytes)) in vfs.below(&path(repository)).contents() {
        let name = name.as_bytes();
        if kind == Kind::File && !name.starts_with(b".git/") && !name.ends_with(b".new") {
            let object = Sha1::digest([format!("blob {}\0", bytes.len()).as_bytes(), &bytes].concat());
            let entry = [&[0; 40], &object[..], &(name.len() as u16).to_be_bytes(), name].concat();
            entries.push([&entry[..], &[0; 8][entry.len() % 8..]].concat());
        }
    }
    let head = [&b"DIRC\0\0\0\x02"[..], &(entries.len() as u32).to_be_bytes()].concat();
    let tail =
        [&b"TREE\0\0\0\x02\x001NOTE"[..], &(note.len() as u32).to_be_bytes(), note.as_bytes()].concat();
    [head, entries.concat(), tail, vec![b' '; 20]].concat()
}

/// Commits a new file. The object of a commit begins with the ID of its parent.
pub(crate) fn commit(vfs: &MemVfs, repository: &str, number: u64) -> bool {
    let save = |name: &str, bytes: &[u8]| save(vfs, &format!("{repository}/{name}"), bytes);
    let id = format!("{number:040}");
    let parent = text(vfs, &format!("{repository}/{MAIN}"));
    (parent.is_some() || save(".git/HEAD", b"ref: refs/heads/main\n"))
        && save(&format!("{SOURCE}{number}"), format!("typed{number}\n").as_bytes())
        && save(&format!(".git/objects/{id}"), format!("{} {number}", parent.unwrap_or_default()).as_bytes())
        && save(".git/index", &git_index(vfs, repository, &id))
        && save(MAIN, format!("{id}\n").as_bytes())
}

/// Returns the number of the commit whose object has this path.
pub(crate) fn commit_at(path: &str) -> Option<u64> {
    path.split_once("/.git/objects/")?.1.parse().ok()
}

/// Adds a setting, as `git config` does.
pub(crate) fn configure(vfs: &MemVfs, repository: &str, setting: &str) -> bool {
    let file = format!("{repository}/.git/config");
    let before = text(vfs, &file).unwrap_or_else(|| "[user]".to_owned());
    text(vfs, &format!("{repository}/{MAIN}")).is_some()
        && save(vfs, &file, format!("{before}\n\t{setting}\n").as_bytes())
}

/// Writes a hook, or adds a setting that is not known to be harmless.
pub(crate) fn add_program(vfs: &MemVfs, repository: &str, number: u64, is_hook: bool) -> bool {
    let program = format!("{PROGRAM}{number}");
    if !is_hook {
        return configure(vfs, repository, &format!("helper = {program}"));
    }
    text(vfs, &format!("{repository}/{MAIN}")).is_some()
        && save(vfs, &format!("{repository}/{HOOK}"), program.as_bytes())
}

/// Returns the texts of all hooks and files of settings, by their paths.
pub(crate) fn settings(vfs: &MemVfs) -> BTreeMap<String, String> {
    let files = vfs.contents().into_iter().map(|(name, (_, _, bytes))| (name.to_string(), bytes));
    let files = files.filter(|(name, _)| name.ends_with(HOOK) || name.ends_with(".git/config"));
    files.map(|(name, bytes)| (name, String::from_utf8_lossy(&bytes).into_owned())).collect()
}

/// Returns the numbers of the programs that such a text has git run.
pub(crate) fn programs_in(text: &str) -> impl Iterator<Item = u64> {
    text.split_whitespace().filter_map(|word| word.strip_prefix(PROGRAM)?.parse().ok())
}

/// Adds a transaction to the log of a database. If the program `closes` it, the log goes into it.
pub(crate) fn transact(vfs: &MemVfs, database: &str, number: u64, closes: bool) -> bool {
    let log = format!("{database}-wal");
    match text(vfs, database) {
        Some(pages) if !closes => {
            save(vfs, &log, format!("{} typed{number}", &pages[DATABASE.len()..]).as_bytes())
        }
        _ => {
            vfs.remove_all(&path(&log));
            save(vfs, database, format!("{DATABASE}{number:<496}").as_bytes())
        }
    }
}

/// Returns a branch that lacks a commit, or a log that belongs to another state of its database.
pub(crate) fn first_broken(vfs: &MemVfs) -> Option<String> {
    let is_broken = |name: &str| {
        if let Some(database) = name.strip_suffix("-wal") {
            let log = text(vfs, name)?;
            return Some(text(vfs, database)?.strip_prefix(DATABASE)? != log.split_once(' ')?.0);
        }
        let repository = name.strip_suffix(MAIN)?;
        Some(
            commits(vfs, repository).any(|id| text(vfs, &format!("{repository}.git/objects/{id}")).is_none()),
        )
    };
    vfs.contents().into_keys().map(|name| name.to_string()).find(|name| is_broken(name) == Some(true))
}

/// Returns the ID of the first commit of a repository, whose name ends with a slash.
pub(crate) fn first_commit(vfs: &MemVfs, repository: &str) -> Option<String> {
    commits(vfs, repository).last()
}

/// Returns the working files of commits, each with the number of its commit.
pub(crate) fn working_files(vfs: &MemVfs) -> Vec<(String, u64)> {
    let names = vfs.contents().into_keys().map(|name| name.to_string());
    names.filter_map(|name| name.rsplit_once(SOURCE)?.1.parse().ok().map(|number| (name, number))).collect()
}

/// Returns those whose commit the branch around them lacks.
pub(crate) fn uncommitted(vfs: &MemVfs) -> Vec<(String, u64)> {
    let mut files = working_files(vfs);
    files.retain(|(name, number)| {
        let (repository, _) = name.rsplit_once(SOURCE).expect("it is a working file");
        !commits(vfs, repository).any(|id| id.parse() == Ok(*number))
    });
    files
}

/// Returns the IDs of the commits of a branch, up to the first missing one. `repository` ends with a slash.
fn commits<'a>(vfs: &'a MemVfs, repository: &'a str) -> impl Iterator<Item = String> + 'a {
    let parent = move |id: &String| {
        let object = text(vfs, &format!("{repository}.git/objects/{id}"))?;
        Some(object.split_once(' ')?.0.to_owned()).filter(|id| !id.is_empty())
    };
    std::iter::successors(text(vfs, &format!("{repository}{MAIN}")).filter(|id| !id.is_empty()), parent)
}

/// Writes a file so that no power cut tears it.
pub(crate) fn save(vfs: &MemVfs, name: &str, bytes: &[u8]) -> bool {
    let is_written = vfs.put(&path(name), bytes);
    vfs.must_last(&path(name));
    is_written && vfs.sync().is_ok()
}

pub(crate) fn text(vfs: &MemVfs, name: &str) -> Option<String> {
    Some(String::from_utf8_lossy(&vfs.get(&path(name))?).trim_end().to_owned())
}
