//! Renames files and directories, wherever their content is.
//!
//! The node renames absent content without a transfer, if a device then keeps it under the new name.
//! In all other cases the content is fetched, and renamed in the folder.

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_folder::RelPath;
use cs_folder::ignore::ignores_any;
use fuser::asynchronous::{RequestContext, Result};
use fuser::{Errno, FileType, RenameFlags};

use crate::mount::mounted::{Found, Mounted, kind};
use crate::mount::space::lock;

/// Paths that the folder lacks, each with whether it is a directory.
type Absent = Vec<(PathBuf, bool)>;

/// Renames a path. Only the waits for content can be interrupted.
pub(crate) async fn rename(
    mounted: &Mounted,
    context: &RequestContext,
    (from, to): (&Path, &Path),
    flags: RenameFlags,
) -> Result<()> {
    let folder = mounted.folder()?;
    let mut is_relocated = context.interruptible(prepare(mounted, from, to, flags)).await??;
    if is_relocated {
        is_relocated = relocate(mounted, from, to).await?;
        if !is_relocated {
            context.interruptible(bring_all(mounted, from)).await??;
        }
    }
    let mut inodes = lock(&mounted.inodes);
    if !is_relocated {
        folder.make_dirs(to.parent().unwrap_or(Path::new("")))?;
        folder.rename(from, to, flags.bits())?;
    }
    inodes.rename(from, to, flags.contains(RenameFlags::RENAME_EXCHANGE));
    mounted.space.changed();
    Ok(())
}

/// Renames what the folder has, and asks the node to rename the rest. If the node refuses, undoes
/// the first step and returns false. In the other order, the node could fill the target first.
async fn relocate(mounted: &Mounted, from: &Path, to: &Path) -> Result<bool> {
    let folder = mounted.folder()?;
    let is_partly_here = folder.stat(from)?.is_some();
    if is_partly_here {
        folder.make_dirs(to.parent().unwrap_or(Path::new("")))?;
        folder.rename(from, to, 0)?;
    }
    match mounted.space.relocate(from, to).await {
        // The node has seen the rename in the folder, and nothing is left for it to do.
        Err(Errno::ENOENT) if is_partly_here => Ok(true),
        Ok(()) => Ok(true),
        Err(error) => {
            if is_partly_here {
                folder.rename(to, from, 0)?;
            }
            if error == Errno::EIO || error == Errno::ENOENT { Ok(false) } else { Err(error) }
        }
    }
}

/// Checks the target, and fetches what the node cannot rename. Returns whether something absent is
/// left for the node.
async fn prepare(mounted: &Mounted, from: &Path, to: &Path, flags: RenameFlags) -> Result<bool> {
    let folder = mounted.folder()?;
    mounted.space.changed();
    let is_taken = match mounted.find(to).await {
        Ok(_) if flags.contains(RenameFlags::RENAME_NOREPLACE) => return Err(Errno::EEXIST),
        Ok(found) => {
            let replaces_dir = found.is_dir() && !flags.contains(RenameFlags::RENAME_EXCHANGE);
            if replaces_dir && !mounted.names(to).await?.is_empty() {
                return Err(Errno::ENOTEMPTY);
            }
            // Otherwise the renamed file would conflict with an absent one.
            bring_all(mounted, to).await?;
            true
        }
        Err(Errno::ENOENT) => false,
        Err(error) => return Err(error),
    };
    let absent = absent_in(mounted, from).await?;
    let target = |(path, is_dir): &(PathBuf, bool)| {
        let new: PathBuf = to.components().chain(path.strip_prefix(from).ok()?.components()).collect();
        Some((RelPath::new(new.as_os_str().as_bytes()).ok()?, *is_dir))
    };
    let is_synced = || {
        let targets: Option<Vec<_>> = absent.iter().map(target).collect();
        targets.is_some_and(|all| !ignores_any(folder.path(), &all))
    };
    if absent.is_empty() {
        Ok(false)
    } else if !is_taken && to.to_str().is_some() && is_synced() && !mounted.space.is_coming(from).await? {
        Ok(true)
    } else {
        bring_all(mounted, from).await.map(|()| false)
    }
}

/// Gets a path and everything below it into the folder.
pub(crate) async fn bring_all(mounted: &Mounted, path: &Path) -> Result<()> {
    let (folder, absent) = (mounted.folder()?, absent_in(mounted, path).await?);
    let has_all = || {
        let mut files = absent.iter().filter(|(_, is_dir)| !is_dir);
        files.try_fold(true, |has_all, (file, _)| Ok(has_all && folder.stat(file)?.is_some()))
    };
    if !has_all()? {
        mounted.space.fetch(path, has_all).await?;
    }
    absent.iter().filter(|(_, is_dir)| *is_dir).try_for_each(|(dir, _)| Ok(folder.make_dirs(dir)?))
}

/// Returns the paths at and below `top` that the node has not written to the folder.
async fn absent_in(mounted: &Mounted, top: &Path) -> Result<Absent> {
    let found = mounted.find(top).await?;
    if !found.is_dir() {
        return Ok(Vec::from_iter(matches!(found, Found::Absent(_)).then(|| (top.to_owned(), false))));
    }
    let mut absent =
        Vec::from_iter(mounted.listed(top, Duration::ZERO).await?.map(|_| (top.to_owned(), true)));
    let mut dirs = vec![top.to_owned()];
    while let Some(dir) = dirs.pop() {
        let here =
            mounted.folder()?.list(&dir)?.into_iter().filter(|(_, kind, _)| *kind == FileType::Directory);
        let mut below: Vec<PathBuf> = here.map(|(name, ..)| dir.join(name)).collect();
        for entry in mounted.space.list(&dir, Duration::ZERO).await?.iter() {
            let (path, is_dir) = (dir.join(&entry.name), kind(entry) == FileType::Directory);
            below.extend(is_dir.then(|| path.clone()));
            absent.push((path, is_dir));
        }
        below.sort();
        below.dedup();
        dirs.append(&mut below);
    }
    Ok(absent)
}
