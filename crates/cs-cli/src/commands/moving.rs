//! `cosync move` and `cosync leave`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_folder::{DirVfs, RESERVED, count_old_files, unpack_old_files};
use cs_proto::api::{Problem, ProblemCode, Reply, Request};

use crate::client::{Client, moved, spaces, waiting};
use crate::commands::own_files;
use crate::system::place;
use crate::text::live::{self, Live};
use crate::text::words::count;

/// How often the command checks whether the node has closed the space.
const POLL: Duration = Duration::from_millis(100);

/// Runs `cosync move`.
pub(crate) async fn relocate(client: &Client, named: Option<String>, to: &Path) -> Result<(), Problem> {
    let status = client.status().await?;
    let folders: Vec<(String, PathBuf)> =
        status.spaces.iter().filter_map(|one| Some((one.name.clone(), one.folder.clone()?.into()))).collect();
    let recognised = moved::space_at(&status, to).map(|space| space.id.clone());
    let named = named.or_else(|| recognised.clone());
    let space = spaces::one_of(status.spaces, named.as_deref())?;
    let Some(from) = space.folder.clone().map(PathBuf::from) else {
        // The node allows a place inside another folder only for its guests, who then get the files there.
        let inside = place::to_join(&client.home, to)
            .ok()
            .filter(|to| folders.iter().any(|(_, outer)| Path::new(to).starts_with(outer)));
        let folder = inside.map_or_else(|| place::to_begin(&client.home, to), Ok)?;
        return client.out.reply(&client.ask(Request::Move { space: Some(space.id), folder }).await?);
    };
    let to: PathBuf = place::to_join(&client.home, to)?.into();
    if from == to && to.join(RESERVED).exists() {
        // The directory of guests follows a rename by itself.
        return client
            .out
            .reply(&Reply::Done { message: format!("`{}` is at {} already.", space.name, to.display()) });
    }
    if is_hollow(&from) && to.is_dir() && !to.join(RESERVED).exists() {
        // Another device of the outer space has already renamed the directory. Only this device's
        // `.cosync` is left to move.
        rename(&from.join(RESERVED), &to.join(RESERVED))?;
        // It is empty now, unless somebody has just put a file there.
        let _ = std::fs::remove_dir(&from);
    }
    let is_moved = !from.exists();
    let is_left = |(_, outer): &&(String, PathBuf)| {
        *outer != from && from.starts_with(outer) && !to.starts_with(outer) && !is_moved
    };
    if let Some((outer, _)) = folders.iter().find(is_left) {
        return Err(Problem::new(
            ProblemCode::Folder,
            format!(
                "{} is in the folder of `{outer}`, whose other devices would lose these files.",
                from.display()
            ),
            "Choose a place in the same folder. Or end the sharing here by `cosync leave`.",
        ));
    }
    if !is_moved {
        if !place::is_free(&to) {
            return Err(Problem::new(
                ProblemCode::Folder,
                format!("{} is not empty, and {} still exists.", to.display(), from.display()),
                "Name a directory that is empty or does not exist. Or move the rest of the folder yourself, with \
                 its `.cosync`, and remove the old directory.",
            ));
        }
        rename(&from, &to)?;
    } else if recognised.as_ref() != Some(&space.id) {
        own_files::confirm(&to)?;
    }
    let folder = to.to_string_lossy().into_owned();
    let reply = client.ask(Request::Move { space: Some(space.id), folder }).await;
    if reply.is_err() && !is_moved {
        // Puts the folder back, since the node refused the move.
        let _ = std::fs::rename(&to, &from);
    }
    client.out.reply(&reply?)
}

/// Returns whether a directory has no entry other than `.cosync`.
fn is_hollow(dir: &Path) -> bool {
    let names = std::fs::read_dir(dir).map(|entries| entries.flatten().map(|entry| entry.file_name()));
    names.is_ok_and(|names| names.eq([RESERVED]))
}

fn rename(from: &Path, to: &Path) -> Result<(), Problem> {
    std::fs::rename(from, to).map_err(|error| {
        let hint = if error.kind() == io::ErrorKind::CrossesDevices {
            "That is another disk. Run `cosync down`, copy the folder there with `cp -a`, and remove the old one. \
             Then run `cosync up --detach`, and this again."
        } else {
            "Choose a directory that you can write to, and try again."
        };
        let what =
            format!("{} cannot be moved to {}: {}.", from.display(), to.display(), place::plain(&error));
        Problem::new(ProblemCode::Folder, what, hint)
    })
}

/// The directory of old versions in [`RESERVED`].
const KEPT: &str = "kept";

/// The files there that say what is ignored or private.
const OF_IGNORING: [&str; 3] = ["ignore", "ignored", "private"];

pub(crate) async fn leave(
    client: &Client,
    named: Option<String>,
    deletes_files: bool,
) -> Result<(), Problem> {
    if !deletes_files {
        return client.out.reply(&client.ask(Request::Leave { space: named }).await?);
    }
    let (space, folder) = spaces::find(client, named.as_deref()).await?;
    let request = Request::LeaveEmpty { space: Some(space.id.clone()) };
    let text = |_: &_| Some(format!("removing files from {} that other devices have", folder.display()));
    let reply = waiting::told(&mut Live::new(client.out), &client.line(), request, text).await?;
    let Reply::Freed(freed) = &reply else { return client.out.reply(&reply) };
    if let Some(first) = freed.stays.iter().find(|one| !one.changed) {
        let what = format!("{} stays, and this device stays in the space: {}.", first.path, first.why);
        let hint = "Solve that and run this again; or leave without `--delete-files`.";
        return Err(Problem::new(ProblemCode::Forbidden, what, hint));
    }
    let is_here = async || match client.line().ask(Request::Status).await {
        Ok(Reply::Status(status)) => status.spaces.iter().any(|one| one.id == space.id),
        _ => false,
    };
    let ended = async {
        while is_here().await {
            tokio::time::sleep(POLL).await;
        }
    };
    live::patiently(client.out, "waiting for cosync to close the folder", ended).await;
    let (left, old) = remove_empty(&folder).map_err(|error| {
        let what = format!("{} could not be deleted: {}.", folder.display(), place::plain(&error));
        let hint = "This device has left the space. Delete the rest of the folder yourself.";
        Problem::new(ProblemCode::Folder, what, hint)
    })?;
    let (mut message, dir) = (format!("This device has left `{}`", space.name), folder.display());
    if left + old == 0 {
        message.push_str(&format!(", and {dir} is deleted"));
    }
    if left > 0 {
        let files = count(left, "file stays", "files stay");
        message.push_str(&format!(". {files} in {dir}, changed meanwhile or never synced"));
    }
    if old > 0 {
        let versions = count(old, "old version stays", "old versions stay");
        message.push_str(&format!(
            ". {versions} in {dir}/{RESERVED}/{KEPT}, since other devices may lack old versions. The file `list` \
             there names them. Delete that directory if you do not need them"
        ));
    }
    client.out.reply(&Reply::Done { message: message + "." })
}

/// Removes all empty directories, and the private files of the node except old versions. Returns
/// how many files and old versions are left. With files stays the record of which ones are ignored.
fn remove_empty(folder: &Path) -> io::Result<(u64, u64)> {
    let vfs = DirVfs::open(folder).map_err(io::Error::other)?;
    // Without room for that, the packs stay. Sharing the directory again makes them readable.
    let _ = unpack_old_files(&vfs);
    let old = count_old_files(&vfs);
    let (mut private, has_files) = (0, has_any_file(folder)?);
    for entry in std::fs::read_dir(folder.join(RESERVED)).into_iter().flatten() {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true if old > 0 && entry.file_name() == KEPT => private += remove_empty_dirs(&entry.path())?,
            true => std::fs::remove_dir_all(entry.path())?,
            false if has_files && OF_IGNORING.iter().any(|name| entry.file_name() == *name) => private += 1,
            false => std::fs::remove_file(entry.path())?,
        }
    }
    Ok((remove_empty_dirs(folder)?.saturating_sub(private), old as u64))
}

fn has_any_file(dir: &Path) -> io::Result<bool> {
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name() != RESERVED && (!entry.file_type()?.is_dir() || has_any_file(&entry.path())?) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn remove_empty_dirs(dir: &Path) -> io::Result<u64> {
    let mut left = 0;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        left += if entry.file_type()?.is_dir() { remove_empty_dirs(&entry.path())? } else { 1 };
    }
    if left == 0 {
        // Fails if somebody has just put a file there, which then stays.
        let _ = std::fs::remove_dir(dir);
    }
    Ok(left)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_with_only_its_cosync_directory_is_recognised() {
        let temp = tempfile::tempdir().unwrap();
        assert!(!is_hollow(temp.path()) && !is_hollow(&temp.path().join("missing")));
        std::fs::create_dir(temp.path().join(RESERVED)).unwrap();
        assert!(is_hollow(temp.path()));
        std::fs::write(temp.path().join("x"), "text").unwrap();
        assert!(!is_hollow(temp.path()));
    }

    #[test]
    fn cleaning_up_a_folder_keeps_its_files_and_old_versions() {
        let temp = tempfile::tempdir().unwrap();
        let folder = temp.path().join("folder");
        for dir in ["a/b/c", "d", ".cosync/kept"] {
            std::fs::create_dir_all(folder.join(dir)).unwrap();
        }
        let old = folder.join(".cosync/kept/0000000000000001");
        for file in [&old, &folder.join("a/b/new"), &folder.join(".cosync/folder")] {
            std::fs::write(file, "text").unwrap();
        }
        assert_eq!(remove_empty(&folder).unwrap(), (1, 1));
        std::fs::remove_file(old).unwrap();
        assert_eq!(remove_empty(&folder).unwrap(), (1, 0));
        assert!(folder.join("a/b/new").exists() && !folder.join("d").exists());
        assert!(!folder.join("a/b/c").exists() && !folder.join(".cosync").exists());
        std::fs::create_dir(folder.join(RESERVED)).unwrap();
        std::fs::write(folder.join(".cosync/private"), "pa/b/new\0").unwrap();
        assert_eq!(remove_empty(&folder).unwrap(), (1, 0));
        assert!(folder.join(".cosync/private").exists());
        std::fs::remove_file(folder.join("a/b/new")).unwrap();
        assert_eq!(remove_empty(&folder).unwrap(), (0, 0));
        assert!(!folder.exists());
    }
}
