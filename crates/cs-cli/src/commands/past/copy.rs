//! `cosync restore --at TIME --to DIR`: writes the files of an earlier time into a directory.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use cs_client::{Space, other_version};
use cs_folder::RelPath;
use cs_proto::api::{Obstacle, PastEntry, PastSelection, Problem, ProblemCode};
use serde_json::json;

use crate::client::Client;
use crate::commands::past::content::{decoded, in_order, obstacle_of, read};
use crate::commands::past::{Pages, Skipped};
use crate::system;
use crate::text::input::moment::local;
use crate::text::live::Live;
use crate::text::words::{count, safe};

/// Fails unless a directory is missing or empty.
pub(crate) fn check_empty(dir: &Path) -> Result<(), Problem> {
    if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        let what = format!("{} is not empty.", dir.display());
        return Err(Problem::new(ProblemCode::Usage, what, "Name a new or empty directory."));
    }
    Ok(())
}

/// Copies some paths as they were at a time, or the whole space if there are none.
pub(crate) async fn run(
    client: &Client,
    space: Option<String>,
    paths: &[String],
    at: u64,
    dir: &Path,
) -> Result<(), Problem> {
    check_empty(dir)?;
    let is_inner = |path: &String| paths.iter().any(|it| it != path && Path::new(path).starts_with(it));
    let tops: BTreeSet<_> = paths.iter().filter(|path| !is_inner(path)).cloned().map(Some).collect();
    let (mut copied, mut skipped) = (0, Skipped::default());
    for top in tops.into_iter().chain(paths.is_empty().then_some(None)) {
        let pages = Pages::new(space.clone(), top, at, PastSelection::Existing);
        copied += copy(client, pages, dir, &mut skipped).await?;
    }
    let (paths, at) = (count(copied, "path", "paths"), local(at));
    let text: String =
        skipped.lines().chain([format!("Copied {paths} of {at} to {}.\n", dir.display())]).collect();
    client.out.own("copied", json!({ "copied": copied, "skipped": skipped.to_json() }), &text)?;
    skipped.check()
}

/// Returns how many paths were copied. Fails if there was nothing to copy.
async fn copy(client: &Client, mut pages: Pages, dir: &Path, skipped: &mut Skipped) -> Result<u64, Problem> {
    let (source, mut live) = (pages.source(client), Live::new(client.out));
    let (mut copied, mut is_empty, mut torn) = (0, true, BTreeSet::new());
    while let Some(page) = pages.next(client).await? {
        is_empty &= page.is_empty();
        let jobs = page.into_iter().map(|entry| {
            // Entries are created in order, so a directory gets its mode before it gets content.
            let (source, created) = (source.clone(), create(dir, &entry));
            async move { Ok((fill(&source, &entry, created?).await?, entry)) }
        });
        in_order(jobs, |(obstacle, entry)| {
            torn.extend(obstacle.and(entry.group));
            match obstacle {
                Some(why) => skipped.0.push((entry.path, why)),
                None => copied += 1,
            }
            if client.out.is_live() {
                live.show(&format!("copied {}", count(copied, "path", "paths")));
            }
            Ok(())
        })
        .await?;
    }
    live.clear();
    torn.into_iter().try_for_each(|root| set_aside(client, dir, &root))?;
    if is_empty { Err(pages.nothing()) } else { Ok(copied) }
}

/// Renames a database or git directory of which a part is missing, so that no program takes it for whole.
fn set_aside(client: &Client, dir: &Path, root: &str) -> Result<(), Problem> {
    let place = RelPath::new(root).map_err(|_| other_version())?.place_in(dir);
    if place.exists() {
        let aside = place.with_added_extension("incomplete");
        fs::rename(&place, &aside).map_err(|error| unwritable(&aside, &error))?;
        client.out.note(&format!(
            "note: a part of {} is missing, so it is called {}.",
            safe(root),
            aside.display()
        ));
    }
    Ok(())
}

enum Created {
    /// A directory or link.
    Whole,
    Empty(File, PathBuf),
    Nothing(Obstacle),
}

fn create(dir: &Path, entry: &PastEntry) -> Result<Created, Problem> {
    if let Some(why) = entry.obstacle {
        return Ok(Created::Nothing(why));
    }
    let path = RelPath::new(entry.step.path()).map_err(|_| other_version())?;
    if !system::can_hold(&path) {
        return Ok(Created::Nothing(Obstacle::Unsupported));
    }
    let place = path.place_in(dir);
    // A member could write a link and a file below it, to reach a place outside the directory.
    let mut parents = place.ancestors().take(path.components().count()).skip(1);
    if parents.any(|parent| parent.symlink_metadata().is_ok_and(|it| !it.is_dir())) {
        return Ok(Created::Nothing(Obstacle::Occupied));
    }
    fs::create_dir_all(place.parent().unwrap_or(dir)).map_err(|error| unwritable(&place, &error))?;
    let created = match entry.kind.as_deref() {
        Some("directory") => system::create_dir(&place, entry.mode).map(|()| Created::Whole),
        Some("link") => system::create_link(&decoded(&entry.base64)?, &place).map(|()| Created::Whole),
        _ => system::create_file(&place, entry.mode).map(|file| Created::Empty(file, place.clone())),
    };
    match created {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(Created::Nothing(Obstacle::Occupied)),
        Err(error) if error.kind() == ErrorKind::Unsupported => Ok(Created::Nothing(Obstacle::Unsupported)),
        other => other.map_err(|error| unwritable(&place, &error)),
    }
}

/// Writes the content of a new file. Removes the file if that fails.
async fn fill(source: &Space, entry: &PastEntry, created: Created) -> Result<Option<Obstacle>, Problem> {
    let (mut file, place) = match created {
        Created::Whole => return Ok(None),
        Created::Nothing(why) => return Ok(Some(why)),
        Created::Empty(file, place) => (file, place),
    };
    let failed = |error| unwritable(&place, &error);
    let read = read(source, entry, |bytes| file.write_all(bytes).map_err(failed)).await;
    let modified = UNIX_EPOCH + Duration::from_nanos(entry.modified_unix_ns.try_into().unwrap_or(0));
    let ended = if read.is_ok() { file.set_modified(modified) } else { fs::remove_file(&place) };
    ended.map_err(failed)?;
    obstacle_of(read)
}

fn unwritable(place: &Path, error: &io::Error) -> Problem {
    let what = format!("{} cannot be written: {error}. The copy is incomplete.", place.display());
    Problem::new(ProblemCode::Disk, what, "Name a directory that you can write to, on a disk with room.")
}
