//! Requests that choose which content this device keeps: `want`, `skip`, `free`, and
//! `leave --delete-files`. Also `rm`, which deletes on all devices.

use cs_folder::{RelPath, is_reserved};
use cs_identity::SpaceId;
use cs_proto::api::{Problem, ProblemCode};

use crate::base::answer::{Answer, done, not_found, rel_path};
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::base::text::{counted, show};
use crate::files::gate::Instruction;
use crate::history::selective_sync::jobs::Goal;
use crate::node::commands::places;
use crate::space::guests;
use crate::space::spaces::Spaces;

/// Sets whether paths are kept on this device, for `want` and `skip`.
pub(crate) fn choose_parts(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    paths: &[String],
    is_kept: bool,
) -> Answer {
    let (id, paths) = existing(spaces, named, paths)?;
    let paths = spaces[&id].files.groups.widened(&paths);
    if !is_kept {
        guests::may_remove(cx, spaces, id, &paths)?;
    }
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let mut parts = space.tree.selection().clone();
    paths.iter().for_each(|path| parts.set(path, is_kept));
    if !parts.fits() {
        return Err(too_many());
    }
    if is_kept {
        paths.iter().for_each(|path| space.moved.want(path));
    }
    space.select(cx, parts);
    let has_some = |path: &RelPath| space.tree.walk(path).any(|(_, node)| !node.on_disk.is_empty());
    let is_dir = |path: &RelPath| space.tree.below(path).nth(1).is_some();
    let message = match (is_kept, paths.iter().any(has_some)) {
        (true, _) if paths.is_empty() => "`cosync ls` now lists the whole space.",
        (true, _) => "Its content is on its way.",
        (false, true) if paths.iter().any(is_dir) => {
            "New files in it are not fetched. Those in the folder stay in sync."
        }
        (false, true) => "It is in the folder, and stays in sync. `cosync free` removes it here.",
        (false, false) => "It is not fetched to this device.",
    };
    space.keep_settings(cx);
    done(message.to_owned())
}

/// Removes content from this device only, for `free`. `None` means that the answer follows.
pub(crate) fn free(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<&str>,
    paths: &[String],
    copies: u32,
) -> Option<Answer> {
    let begun = existing(spaces, named, paths).and_then(|(id, paths)| {
        let paths = spaces[&id].files.groups.widened(&paths);
        guests::may_remove(cx, spaces, id, &paths)?;
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        if copies == 0 {
            return Err(Problem::new(
                ProblemCode::Usage,
                "Without another copy the content would be lost.",
                "Give the number of other devices that must have it: `--copies 1` or more.",
            ));
        }
        space.files.check_ready()?;
        let mut parts = space.tree.selection().clone();
        paths.iter().for_each(|path| parts.set(path, false));
        if !parts.fits() {
            return Err(too_many());
        }
        space.free(cx, command, Goal::Paths(paths, copies as usize));
        Ok(())
    });
    begun.err().map(Err)
}

/// Deletes the files here and leaves the space, for `leave --delete-files`. `None` means that
/// the answer follows.
pub(crate) fn leave_empty(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<&str>,
) -> Option<Answer> {
    let begun = spaces.find(named).and_then(|id| {
        guests::may_remove_all(cx, spaces, id)?;
        places::may_leave(cx, spaces, id)?;
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        space.files.check_ready()?;
        space.call_witnesses(cx);
        if let Some((why, advice)) = space.copies().why_files_must_stay(cx) {
            let hint = format!("Nothing is deleted, and the device stays in the space. {advice}");
            return Err(Problem::new(ProblemCode::Forbidden, why, hint.trim_end()));
        }
        space.free(cx, command, Goal::Leave);
        Ok(())
    });
    begun.err().map(Err)
}

/// Begins a scan and answers at once. In a running node, the driver handles this request
/// instead, and answers when the scan has ended.
pub(crate) fn scan(cx: &mut Context, spaces: &Spaces, named: Option<&str>) -> Answer {
    let id = spaces.find_ready(named)?;
    spaces[&id].tell_folder(cx, Instruction::scan(None));
    done("The folder is being scanned.".to_owned())
}

/// Deletes paths on all devices, for `rm`.
pub(crate) fn delete(cx: &mut Context, spaces: &mut Spaces, named: Option<&str>, paths: &[String]) -> Answer {
    let (id, paths) = existing(spaces, named, paths)?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let whole = space.files.groups.named_whole(&paths)?;
    let (gone, is_held) = space.delete(cx, &whole)?;
    let named = if let [path] = paths.as_slice() { show(path) } else { "PATH...".to_owned() };
    let what = match (paths.as_slice(), gone) {
        ([_], 0 | 1) => format!("`{named}` is deleted on all devices."),
        (_, files) => format!("{} deleted on all devices.", counted(files, "file is", "files are")),
    };
    let back = format!("`cosync restore {named}` brings back what a device still keeps.");
    let held = "Other devices hold back so many deletions, until `cosync deletions accept` there.";
    done(if is_held { format!("{what} {held} {back}") } else { format!("{what} {back}") })
}

/// Returns the space with this name, and the paths. Each path must exist.
fn existing(
    spaces: &Spaces,
    named: Option<&str>,
    paths: &[String],
) -> Result<(SpaceId, Vec<RelPath>), Problem> {
    let id = spaces.find(named)?;
    let space = &spaces[&id];
    let paths: Vec<RelPath> = paths.iter().cloned().map(rel_path).collect::<Result<_, _>>()?;
    for path in &paths {
        let has_file = space.tree.walk(path).any(|(_, node)| !node.is_gone());
        let has_document = || space.documents.within(path).any(|(_, entry)| !entry.is_gone());
        if has_file || !is_reserved(path) && has_document() {
            continue;
        }
        let what = format!("There is nothing at `{}`.", show(path));
        return Err(not_found(what, "`cosync ls` lists what there is."));
    }
    Ok((id, paths))
}

fn too_many() -> Problem {
    Problem::new(
        ProblemCode::Usage,
        "These are too many single paths.",
        "Name the directory that they are in.",
    )
}
