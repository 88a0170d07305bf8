//! Requests that show, compare, choose and merge versions of files.

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::OpId;
use cs_proto::api::{Difference, FileContent, Problem, ProblemCode, Reply};
use data_encoding::BASE64;

use crate::base::answer::{Answer, done, no_such_side, not_found, written};
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::base::text::show;
use crate::files::merging::beside::Naming;
use crate::files::merging::rules;
use crate::files::merging::{Question, Rule, View, compared, single_version};
use crate::files::tree::Head;
use crate::files::versions::{as_saved, sides_as_saved};
use crate::space::groups;
use crate::space::guests::same_files::damaged_files;
use crate::space::spaces::Spaces;

/// Returns the content of a file, for `cat`. `None` means that the answer follows.
pub(crate) fn content(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<&str>,
    path: String,
    version: Option<&str>,
) -> Option<Answer> {
    let asked = spaces.locate(named, path).and_then(|(id, ref path)| {
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        if space.documents.is_document(&space.tree, path) {
            let (version, text) = space.documents.document_text(cx, &space.replica, path, version)?;
            return Ok(Some(Reply::Content(FileContent::new(show(path), version.id, &text))));
        }
        let view = View { replica: &space.replica, tree: &space.tree };
        let question = Question::content(cx, &view, command, path, version)?;
        space.ask_question(cx, question);
        Ok(None)
    });
    asked.transpose()
}

/// Returns the difference of two versions, for `diff`. `None` means that the answer follows.
pub(crate) fn difference(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<&str>,
    path: String,
    (from, to): (Option<&str>, Option<&str>),
) -> Option<Answer> {
    let asked = spaces.locate(named, path).and_then(|(id, ref path)| {
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        if space.documents.is_document(&space.tree, path) {
            let (to, new) = space.documents.document_text(cx, &space.replica, path, to)?;
            let before = from
                .map(str::to_owned)
                .or_else(|| crate::documents::document_before(cx, &space.replica, path, &to.id));
            let (from, old) = space.documents.document_text(
                cx,
                &space.replica,
                path,
                Some(&before.ok_or_else(|| single_version(path))?),
            )?;
            return Ok(Some(compared(Difference::new(show(path), from, to), Rule::Json, &old, &new)));
        }
        if space.files.groups.conflicts().any(|root| root == path) {
            return Err(is_group(path));
        }
        let view = View { replica: &space.replica, tree: &space.tree };
        let question = Question::difference(cx, &view, command, path, space.merging.rule(path), (from, to))?;
        space.ask_question(cx, question);
        Ok(None)
    });
    asked.transpose()
}

/// Ends a conflict with content that the user wrote, for `conflicts resolve --edit`. `None`
/// means that the answer follows. Versions of a file that are not in `seen` stay in conflict.
pub(crate) fn settle_conflict(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    named: Option<&str>,
    path: String,
    base64: &str,
    seen: Option<&[String]>,
) -> Option<Answer> {
    let begun = spaces.locate(named, path).and_then(|(id, path)| {
        let Ok(bytes) = BASE64.decode(base64.as_bytes()) else {
            return Err(Problem::new(ProblemCode::Usage, "The content is not Base64.", "Encode it again."));
        };
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        if space.documents.in_conflict.contains(&path) {
            space.settle_document(cx, &path, &bytes, seen)?;
            return written(&show(&path), true).map(Some);
        }
        if let Some(root) = space.files.groups.conflict_at(&path) {
            return Err(is_group(root));
        }
        let node = space.tree.node(&path).filter(|node| node.in_conflict());
        let Some((node, winner)) = node.and_then(|node| Some((node, node.winner()?))) else {
            return Err(not_in_conflict(&path));
        };
        let exec = matches!(winner.content, Content::File { exec: true, .. });
        let deps = decided(node.heads(), seen);
        space
            .project(cx, |it, cx, view| it.write_text(cx, view, command, path, deps, (&bytes, exec)))
            .map(|()| None)
    });
    begun.transpose()
}

/// Sets how files with a matching path are merged, for `policy set merge`.
pub(crate) fn set_merge_rule(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    value: &str,
    pattern: Option<&str>,
) -> Answer {
    let id = spaces.find(named)?;
    let usage = |what, hint| Err(Problem::new(ProblemCode::Usage, what, hint));
    let rule = match value {
        "default" => None,
        value => match Rule::ALL.into_iter().find(|rule| rule.word() == value) {
            None => {
                return usage(
                    format!("`{value}` is not a merge rule."),
                    "Use `text`, `json`, `ask`, `newest`, `keep-both` or `default`.",
                );
            }
            rule => rule,
        },
    };
    let pattern = pattern.unwrap_or_default();
    if pattern.trim().is_empty() || pattern.starts_with(['#', '!']) || pattern.contains(['\n', '\r']) {
        return usage(
            format!("`{pattern}` is not a valid pattern of paths."),
            "Write it as in the ignore file: `notes/**`, `*.md`, `/settings.json`.",
        );
    }
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    space.change_rules(cx, |value| rules::set(value, pattern, rule))?;
    done(match rule {
        None => format!("All devices merge `{pattern}` by the name of the file again."),
        Some(_) => format!("All devices merge `{pattern}` by `{value}` from now on."),
    })
}

/// Decides a conflict. Versions of a file that are not in `seen` stay in conflict.
pub(crate) fn resolve(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    path: String,
    keep: &str,
    seen: Option<&[String]>,
) -> Answer {
    let (id, path) = spaces.locate(named, path)?;
    let me = cx.me;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    if space.documents.in_conflict.contains(&path) {
        let kept = space.choose_side(cx, &path, keep, Naming::ByDevice)?;
        let others = if keep == "both" { " The other versions are documents next to it." } else { "" };
        space.settle(cx);
        return done(format!("`{}` has the values from {kept} now, on all devices.{others}", show(&path)));
    }
    if let Some(root) = space.files.groups.conflict_at(&path).cloned() {
        return groups::decide(space, cx, &root, (keep, seen)).and_then(done);
    }
    let in_conflict = space.tree.node(&path).filter(|node| node.in_conflict());
    let node = in_conflict.ok_or_else(|| not_in_conflict(&path))?;
    let sides = sides_as_saved(cx, &space.replica, &Vec::from_iter(node.heads()));
    // This device may have written both sides. Its user then means the one in the folder.
    let own = sides.iter().filter(|h| h.author == me);
    let mine = own.max_by_key(|h| (node.on_disk.contains(&h.id), h.clock, h.id));
    let chosen = match keep {
        "mine" => mine,
        "theirs" => {
            let others = sides.iter().filter(|h| h.author != me).max_by_key(|h| (h.clock, h.id));
            others.or_else(|| node.losers().chain(node.winner()).find(|h| Some(h.id) != mine.map(|it| it.id)))
        }
        "newest" => node.edited_last(),
        // The winner stays at this path, and the other versions get new paths next to it.
        "both" => node.winner(),
        prefix => node.heads().iter().find(|h| !prefix.is_empty() && h.id.to_string().starts_with(prefix)),
    };
    let chosen = chosen.ok_or_else(|| no_such_side(&path, keep))?;
    let (content, kept) = (chosen.content.clone(), chosen.id);
    let device = cx.called(&space.replica.members.device_of(&as_saved(cx, &space.replica, chosen).author));
    let mut deps = decided(node.heads(), seen);
    if !deps.contains(&kept) {
        deps.push(kept);
    }
    let others =
        if keep == "both" { space.keep_others(cx, &path, &content, Naming::ByDevice)? } else { Vec::new() };
    space.repeat(cx, FileVersion::new(path.clone(), content), deps)?;
    space.settle(cx);
    let beside = match others.as_slice() {
        [] => String::new(),
        others => format!(" The other versions are in {} now.", others.join(" and ")),
    };
    done(format!("`{}` gets the version from {device} on all devices.{beside}", show(&path)))
}

pub(crate) fn restore(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    path: String,
    version: Option<&str>,
) -> Answer {
    let (id, path) = spaces.locate(named, path)?;
    if version == Some("") {
        // An empty prefix matches every ID. So the newest version would be found, and nothing
        // would change.
        return Err(Problem::new(
            ProblemCode::Usage,
            format!("The ID of the version of `{}` is empty.", show(&path)),
            "Give the beginning of an ID that `cosync log PATH` lists. Without an ID, the last change is undone.",
        ));
    }
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let groups = space.past().groups_to_restore(cx, &path, version);
    if let Some(it) = groups.iter().find(|it| space.files.groups.has_diverged(&it.whole.root)) {
        let what = format!("`{}` has changed on two devices.", show(&it.whole.root));
        return Err(Problem::new(ProblemCode::NeedsDecision, what, "Decide that first: `cosync conflicts`."));
    }
    match space.restore(cx, &path, version)? {
        Some(version) => {
            let is_cut_off = space.links.is_empty() && space.replica.members.other_devices().next().is_some();
            let wait = if is_cut_off {
                " Content that is not here waits until another device connects."
            } else {
                ""
            };
            done(format!("`{}` is back at version {}.{wait}", show(&path), version.short()))
        }
        None if version.is_none() && space.past().hides_from_guests(&path) => Err(not_found(
            format!("What `{}` has lost was deleted before its guests came.", show(&path)),
            "`cosync ls --deleted` lists it. Restore such a file by its name to give it to them.",
        )),
        None => Err(not_found(
            format!("`{}` has no such earlier version.", show(&path)),
            "`cosync log PATH` lists its versions.",
        )),
    }
}

pub(crate) fn revert(cx: &mut Context, spaces: &mut Spaces, named: Option<&str>, path: String) -> Answer {
    let id = spaces.find(named)?;
    let top = (!path.is_empty()).then(|| spaces[&id].tree.path_shown_as(path)).transpose()?;
    let shown = top.as_ref().map_or_else(|| ".".to_owned(), show);
    let damaged = damaged_files(spaces, id, top.as_ref()).into_values().flatten();
    let beside =
        damaged.filter(|(it, _)| it.id != id).map(|(it, there)| it.files.mend(cx, Some(&there))).sum();
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    match space.revert(cx, top.as_ref()).max(beside) {
        0 => Err(not_found(
            format!("`{shown}` has no change that stays on this device."),
            "`cosync status` lists such changes; `cosync restore` undoes one that went to all devices.",
        )),
        1 => done(format!("The change of `{shown}` is dropped.")),
        count => done(format!("{count} changes below `{shown}` are dropped.")),
    }
}

fn is_group(root: &RelPath) -> Problem {
    Problem::new(
        ProblemCode::Usage,
        format!(
            "The sides of `{}` are whole databases or repositories, which cannot be compared or edited.",
            show(root)
        ),
        "Choose one with `cosync conflicts resolve PATH --keep mine` or `--keep theirs`. The other one stays available.",
    )
}

fn not_in_conflict(path: &RelPath) -> Problem {
    not_found(format!("`{}` is not in conflict.", show(path)), "`cosync conflicts` lists the files that are.")
}

/// Returns the versions that a decision replaces: deletions, and those whose content the user has
/// seen.
fn decided(heads: &[Head], seen: Option<&[String]>) -> Vec<OpId> {
    let shown = || heads.iter().filter(|head| seen.is_none_or(|seen| seen.contains(&head.id.to_string())));
    let is_decided = |head: &&Head| {
        head.content == Content::Deleted || shown().any(|one| one.content.same_data(&head.content))
    };
    heads.iter().filter(is_decided).map(|head| head.id).collect()
}
