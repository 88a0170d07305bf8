//! Shares a part of a space with guests, as a space of its own.
//!
//! The folder of the inner space is a directory in the folder of the outer one. So both spaces read
//! and write the same files. A file that one space writes there counts as an edit in the other, and
//! is synced from there. This needs no messages between the spaces, and guests learn nothing about
//! the outer space.
//!
//! The inner space is a *part* of the outer one, and every manager of that is one of its *hosts*.
//! If several hosts passed changes on at once, an edit could return to its space and count as a new
//! one. So all but one stand by. A device that joins a space by a code must put it elsewhere.
//!
//! Content that one space frees would look deleted to the other. So [`may_remove`] refuses to free
//! it on the device that created the part. Other hosts close the folder of the part first.
//!
//! | Module | Purpose |
//! |---|---|
//! | `records` | the statements by which a space names its parts |
//! | `hosting` | admits and revokes hosts, opens their folders, and chooses the active one |
//! | `directory` | follows the directory of a part through renames and deletions |
//! | `nested` | does the same for the spaces further out, if the outer one is a part too |
//! | `namesakes` | tells it from a local directory that has its new name |
//! | `filter` | holds back what the outer space does not have |
//! | `apart` | keeps that private when the part leaves the outer space |
//! | `same_files` | tells one space what the other knows of a file that both have |
//! | `renames` | does so for the renames that a folder could not repeat as such |
//! | `mirror` | mends the differences between the two spaces that no file shows |
//! | `outdated` | finds the versions that were replaced while their host was away |
//! | `overtaking` | leaves it to the outer space to write what another host has passed on |
//! | `share` | the state of a part, and how a host that stands by follows its folder |
//! | `bridge` | makes a part of the whole folder, for devices that cannot follow a successor |
//! | `present` | gives a new guest the present versions instead of the history |
//! | `late` | keeps a host that was away from showing deleted files to such a guest |
//! | `welcome` | brings a part up to date before a guest is admitted |
//! | `purges` | purges a path in all spaces that have it |

pub(crate) mod apart;
pub(crate) mod bridge;
pub(crate) mod directory;
pub(crate) mod filter;
pub(crate) mod hosting;
pub(crate) mod late;
mod mirror;
pub(crate) mod namesakes;
mod nested;
mod outdated;
pub(crate) mod overtaking;
pub(crate) mod present;
pub(crate) mod purges;
pub(crate) mod renames;
pub(crate) mod same_files;
pub(crate) mod share;
pub(crate) mod welcome;

use std::path::{Path, PathBuf};

use cs_folder::{Content, Lodging, RelPath};
use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{Condition, ConditionKind, Problem, ProblemCode};

use crate::backup::stores;
use crate::base::answer::not_found;
use crate::base::context::Context;
use crate::base::text::show;
use crate::files::FolderState;
use crate::space::spaces::Spaces;
use crate::space::{Space, settings};

/// Returns the place on disk of a directory that can be shared as a space of its own.
pub(crate) fn invited_part(
    cx: &Context,
    spaces: &Spaces,
    id: SpaceId,
    path: &RelPath,
) -> Result<PathBuf, Problem> {
    let space = &spaces[&id];
    space.replica.members.may_invite(cx)?;
    let name = show(path);
    let folder = |what: String, hint: &str| Err(Problem::new(ProblemCode::Folder, what, hint));
    let Some(dir) = &space.files.dir else {
        let what =
            format!("`{}` has no folder on this device, from which guests could get files.", space.name);
        return folder(what, "`cosync move DIR` gives it one. Or run this on a device that has one.");
    };
    let dir = path.place_in(dir);
    if spaces.space_in(&dir).is_some() {
        return Ok(dir);
    }
    match space.tree.node(path).and_then(|node| node.winner()).map(|winner| &winner.content) {
        Some(Content::Dir) => {}
        // A directory that was made for a document has no version.
        None | Some(Content::Deleted)
            if space.documents.within(path).any(|(it, entry)| it != path && !entry.is_gone()) => {}
        None | Some(Content::Deleted) => {
            let what = format!("There is no directory `{name}` in `{}`.", space.name);
            return Err(not_found(what, "`cosync ls` lists what there is."));
        }
        Some(_) => {
            let what = format!("`{name}` is not a directory.");
            return folder(
                what,
                "Guests get a directory: move the file into one of its own, and share that.",
            );
        }
    }
    let is_away = |(path, _): &(&RelPath, _)| space.tree.is_elsewhere(path);
    let away = space.tree.below(path).filter(is_away).count() as u64;
    if away > 0 || !space.tree.selection().keeps_all(path) {
        let what = match away {
            0 => format!("This device does not keep all of `{name}`."),
            1 => format!("1 file in `{name}` is only on other devices."),
            _ => format!("{away} files in `{name}` are only on other devices."),
        };
        let hint = format!("Guests get them from this device: run `cosync fetch {name}` first.");
        return folder(what, &hint);
    }
    Ok(dir)
}

/// Returns the space whose folder is nearest around a directory, and the path of that in it.
pub(crate) fn around<'a>(spaces: &'a Spaces, dir: &Path) -> Option<(&'a Space, RelPath)> {
    let all =
        spaces.values().filter_map(|outer| Some((outer, RelPath::inside(outer.files.dir.as_deref()?, dir)?)));
    all.min_by_key(|(_, path)| path.as_bytes().len())
}

/// Returns the space of which `inner` is a part.
pub(crate) fn outer_of<'a>(spaces: &'a Spaces, inner: &Space) -> Option<&'a Space> {
    let outer_of = |space: &Space| spaces.get(&space.guest_share.place()?.outer);
    // Managers of two spaces could name each as a part of the other.
    let is_cycle = std::iter::successors(outer_of(inner), |it| outer_of(it)).nth(spaces.len()).is_some();
    outer_of(inner).filter(|_| !is_cycle)
}

/// Whether a member of a part is there because it manages the outer space.
pub(crate) fn is_host(space: &Space, who: &NodeId) -> bool {
    space.guest_share.hosts.contains(who)
}

/// Returns the part for a directory, if this device can invite guests to it.
pub(crate) fn part_at(cx: &Context, spaces: &Spaces, dir: &Path) -> Option<SpaceId> {
    let (outer, path) = around(spaces, dir)?;
    let is_it = |space: &&Space| {
        space.guest_share.place().is_some_and(|place| place.outer == outer.id && place.path == path)
            && !space.guest_share.has_lost_dir
            && space.replica.members.may_invite(cx).is_ok()
    };
    spaces.space_in(dir).or_else(|| Some(spaces.values().find(is_it)?.id))
}

/// Returns a space, and then the spaces of the directories that it shares with guests.
pub(crate) fn with_parts(spaces: &Spaces, id: SpaceId) -> Vec<&Space> {
    let is_part = |inner: &&Space| outer_of(spaces, inner).is_some_and(|outer| outer.id == id);
    let parts = spaces.values().filter(is_part).flat_map(|part| with_parts(spaces, part.id));
    spaces.get(&id).into_iter().chain(parts).collect()
}

/// Returns a problem if the folder for a joined space is inside or around the folder of another
/// space. A folder that has failed, or in whose space this device may not write, may be used
/// again: the invitation may give it more rights there.
pub(crate) fn overlap(cx: &Context, spaces: &Spaces, dir: &Path) -> Option<Problem> {
    if let Some(problem) = stores::inside(cx, dir) {
        return Some(problem);
    }
    let is_taken = |space: &&Space| {
        let theirs = space.files.dir.as_deref();
        let may_write = space.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        overlaps(theirs, dir) && (theirs != Some(dir) || may_write && !space.files.has_failed())
    };
    let other = spaces.values().find(is_taken)?;
    if other.files.dir.as_deref() == Some(dir) {
        return Some(Problem::new(
            ProblemCode::Folder,
            format!("{} is the folder of the space `{}` already.", dir.display(), other.name),
            "Choose a folder of its own. If the invitation is to the same space, leave the folder out.",
        ));
    }
    Some(overlapping(dir, other))
}

/// Returns a problem if a folder may not move to `dir`, since it would newly overlap with
/// another space.
pub(crate) fn cannot_move(spaces: &Spaces, id: SpaceId, dir: &Path) -> Option<Problem> {
    let former = spaces[&id].files.dir.as_deref();
    let meets_newly = |other: &&Space| {
        let theirs = other.files.dir.as_deref();
        let is_known = former.is_some_and(|former| overlaps(theirs, former));
        // A part may have closed its folder.
        let is_outer =
            std::iter::successors(outer_of(spaces, &spaces[&id]), |it| outer_of(spaces, it)).any(|outer| {
                outer.id == other.id && theirs.is_some_and(|top| RelPath::inside(top, dir).is_some())
            });
        other.id != id && overlaps(theirs, dir) && !is_known && !is_outer
    };
    spaces.values().find(meets_newly).map(|other| overlapping(dir, other))
}

/// Opens the folders inside `from` at their new places, after `from` has moved to `to`.
pub(crate) fn move_inner_folders(
    cx: &mut Context,
    spaces: &mut Spaces,
    outer: SpaceId,
    from: &Path,
    to: &Path,
) {
    let moved = |space: &Space| {
        let inside = space.files.dir.as_deref()?.strip_prefix(from).ok()?;
        (space.id != outer && !inside.as_os_str().is_empty()).then(|| (space.id, to.join(inside)))
    };
    let moved: Vec<(SpaceId, PathBuf)> = spaces.values().filter_map(moved).collect();
    for (id, dir) in moved {
        put_folder(cx, spaces, id, dir, false);
    }
}

/// Opens the folder of a space at another place. With `is_named`, the user named the directory,
/// so it is used even without the marker of the space.
pub(crate) fn put_folder(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, dir: PathBuf, is_named: bool) {
    let Some(space) = spaces.get_mut(&id) else { return };
    space.change_folder(cx, Some(dir));
    space.files.open(cx, &space.replica, is_named);
    settings::keep_settings(cx, spaces, id);
}

/// Returns a problem if these paths must stay in the folder, since another space has the same
/// files. That space would treat their absence as a deletion. Adopted parts give way.
pub(crate) fn may_remove(
    cx: &mut Context,
    spaces: &mut Spaces,
    id: SpaceId,
    paths: &[RelPath],
) -> Result<(), Problem> {
    let Some(dir) = spaces.folder_of(&id) else { return Ok(()) };
    let places: Vec<PathBuf> = paths.iter().map(|path| path.place_in(dir)).collect();
    may_empty(cx, spaces, id, &places)
}

/// The same as [`may_remove`] for the whole folder.
pub(crate) fn may_remove_all(cx: &mut Context, spaces: &mut Spaces, id: SpaceId) -> Result<(), Problem> {
    spaces.folder_of(&id).cloned().map_or(Ok(()), |dir| may_empty(cx, spaces, id, &[dir]))
}

fn may_empty(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, places: &[PathBuf]) -> Result<(), Problem> {
    let has_one = |other: &Space| {
        let theirs = other.files.dir.as_deref();
        other.id != id && places.iter().any(|place| overlaps(theirs, place))
    };
    let can_close =
        |other: &Space| other.guest_share.place().is_some_and(|it| it.is_adopted && it.outer == id);
    let Some(other) = spaces.values().find(|other| has_one(other) && !can_close(other)) else {
        spaces.values_mut().filter(|other| has_one(other)).for_each(|part| hosting::close_folder(cx, part));
        return Ok(());
    };
    Err(Problem::new(
        ProblemCode::Forbidden,
        format!("The same files are in the space `{}`, which gets them from this device.", other.name),
        "Keep them here, or first leave one of the two spaces: `cosync leave -s NAME`.",
    ))
}

/// Returns a problem if the outer space has deleted or renamed the directory
/// of the inner space, or if a former device of the outer space could read what is passed on.
pub(crate) fn guest_problems(cx: &Context, spaces: &Spaces, inner: &Space) -> Vec<Condition> {
    if bridge::is_lost(inner) {
        let why = "The device that made this bridge for older devices has lost its access, and still syncs with them. \
                   Run `cosync leave` on each of them, and join with a new invitation.";
        return vec![Condition::new(ConditionKind::Guests, why)];
    }
    if let Some(who) = inner.guest_share.stranger {
        // No device can revoke the one that has created a space.
        let is_root = inner.replica.members.graph.root() == Some(who);
        let command = if is_root { "succeed --all-spaces --without" } else { "revoke" };
        let why = format!(
            "{} has access here, but no longer to the folder around this one. So no changes are passed on until \
             `cosync {command} {}` has ended that.",
            cx.called(&who),
            who.short()
        );
        return vec![Condition::new(ConditionKind::Guests, why)];
    }
    if inner.guest_share.has_lost_dir {
        let why = format!(
            "The directory of these guests was deleted, replaced, merged with another, or rewound to a time before they \
             had it. They do not get what has its name now. `cosync move DIR -s {}` gives them all that is in DIR.",
            inner.name
        );
        return vec![Condition::new(ConditionKind::Guests, why)];
    }
    if inner.files.has_failed() {
        return Vec::new();
    }
    let problem = |outer: &Space| {
        let path = match &inner.files.dir {
            Some(dir) => RelPath::inside(outer.files.dir.as_deref()?, dir)?,
            None => directory::last_path(cx, inner, outer)?,
        };
        let is_gone = outer.tree.node(&path).is_some_and(|node| node.is_gone());
        let is_ready = outer.files.state == FolderState::Ready;
        (is_gone && is_ready).then(|| {
            let (name, outer) = (show(&path), &outer.name);
            Condition::new(ConditionKind::Guests, format!(
                    "`{name}` was deleted or renamed in `{outer}`, so guests get nothing new. After a \
                     renaming, `cosync move DIR` continues with the new directory. `cosync restore {name} -s {outer}` \
                     brings it back."
                ))
        })
    };
    let notices = [
        filter::notice(cx, spaces, inner),
        filter::damage_notice(spaces, inner),
        filter::late_notice(cx, spaces, inner),
        mirror::programs_notice(spaces, inner),
    ];
    spaces.values().filter_map(problem).chain(notices.into_iter().flatten()).collect()
}

/// Returns whether one of the directories contains the other.
pub fn overlaps(one: Option<&Path>, other: &Path) -> bool {
    let (other, _) = Lodging::split(other);
    one.map(|one| Lodging::split(one).0).is_some_and(|one| one.starts_with(other) || other.starts_with(one))
}

fn overlapping(dir: &Path, other: &Space) -> Problem {
    Problem::new(
        ProblemCode::Folder,
        format!("{} is inside or around the folder of the space `{}`.", dir.display(), other.name),
        "Choose a folder of its own. To give others a part of a folder, run `cosync invite --path PATH` there.",
    )
}
