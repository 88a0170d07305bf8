//! The calls `Past` and `Rewind`. Each does a bounded part of the work, so the node keeps syncing.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, FileVersion, RelPath, git_may_run};
use cs_identity::{NodeId, Rights};
use cs_proto::api::{
    Obstacle, PastEntry, PastPage, PastQuery, PastSelection, Problem, ProblemCode, Rewind, RewindStep,
    Rewound,
};
use cs_proto::build;
use data_encoding::BASE64;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::documents::State;
use crate::documents::projection::{Projection, text};
use crate::files::View;
use crate::files::groups::{Whole, Write};
use crate::files::merging::following::ToWrite;
use crate::files::overwrites::Mass;
use crate::files::tree::{Head, PathNode};
use crate::history::former::Names;
use crate::history::restore::{Past, Restoration};
use crate::history::returning::Returning;
use crate::history::whole::Earlier;
use crate::node::commands::absent::layout_of;
use crate::node::commands::left_behind;
use crate::node::people::devices::own_devices;
use crate::space::guests::directory;
use crate::space::spaces::Spaces;
use crate::space::{Space, groups};

/// A page ends after this many paths, or this many bytes of documents.
pub(super) const PAGE_PATHS: usize = 500;
const PAGE_BYTES: usize = 4 << 20;

/// In [`RewindStep::seen`], this comes before the name whose past the path gets. Clients only pass that field on.
const FORMER_NAME: char = ' ';

pub(crate) fn list(cx: &Context, spaces: &Spaces, query: PastQuery) -> Result<PastPage, Problem> {
    let space = &spaces[&spaces.find(query.space.as_deref())?];
    let top = query.path.clone().map(|it| space.tree.path_shown_as(it)).transpose()?;
    let after = query.after.as_deref().map(decoded).transpose()?;
    if matches!(query.select, PastSelection::Changed | PastSelection::Overwritten | PastSelection::Revoked) {
        check_may_rewind(cx, space, top.as_ref())?;
    }
    match query.select {
        PastSelection::Revoked => return Ok(left_behind::list(cx, space, top.as_ref(), after.as_ref())),
        PastSelection::Restored => return restored(cx, space, top.as_ref(), &query, after.as_ref()),
        _ => {}
    }
    let (past, until) = (space.past(), end_of(query.at_unix_ms));
    let (mut page, mut bytes, mut name) = (build!(PastPage { now_unix_ms: cx.unix_ms() }), 0, cx.namer());
    let own = LazyCell::new(|| match cx.is_reader {
        // A reader of backups knows only the device that has made its key.
        true => space.replica.members.granters_of(&cx.me).into_iter().collect(),
        false => own_devices(cx, spaces).1,
    });
    let mass = space.files.overwrites.after(query.at_unix_ms);
    let is_by_time = matches!(query.select, PastSelection::Existing | PastSelection::Changed);
    let renamed = top.as_ref().filter(|_| is_by_time).and_then(|top| past.renamed_since(cx, top, until));
    if let Some(names) = renamed.as_ref().filter(|_| query.select == PastSelection::Changed) {
        past.check_for_guests(cx, names, until)?;
    }
    let paths = page_of(&past, top.as_ref(), renamed.as_ref(), query.select, after.as_ref());
    for (count, path) in (1..).zip(paths) {
        let former = renamed.as_ref().map_or_else(|| path.clone(), |names| names.then(&path));
        let former_group = || Some(renamed.as_ref()?.now(&group_of(&past, &former, query.select)?));
        let group = group_of(&past, &path, query.select).or_else(former_group);
        let last = past.last_change(&path);
        page.now_unix_ms = page.now_unix_ms.max(last.map_or(0, |(clock, _)| clock >> 16));
        let controls_git = group.as_ref().is_some_and(|root| git_may_run(root, &path, None));
        let is_known = |head: &Head| space.file_view().is_known_program(cx, &own, &path, head);
        let describe = |state: &State, origin| {
            let mut entry = describe(&past, &space.projection, &path, state, origin);
            entry.is_untrusted = controls_git && matches!(state, State::File(head) if !is_known(head));
            entry
        };
        let entry = match query.select {
            PastSelection::Deleted if past.exists(&path) => None,
            PastSelection::Deleted => past.before_deletion(cx, &path).map(|state| describe(&state, last)),
            PastSelection::Overwritten => mass.and_then(|mass| {
                overwritten(cx, &past, (mass, until), &path, |it| describe(it, it.origin()))
            }),
            select => {
                let then = past.state_at(cx, &former, until);
                page.has_history |= !matches!(then, Ok(State::Unused));
                let stays =
                    then.as_ref().is_ok_and(|it| it.kind().is_none()) && past.outlives(cx, &former, until);
                let mut entry =
                    selected(cx, &past, &path, select, then, |state| describe(state, state.origin()));
                if select == PastSelection::Changed
                    && let Some(entry) = entry.as_mut().filter(|entry| entry.obstacle.is_none())
                {
                    entry.obstacle = past.cannot_return(cx, &path, until).then_some(Obstacle::MayBeRenamed);
                }
                entry.filter(|_| !stays).map(|entry| with_past_of(entry, &path, &former))
            }
        };
        if let Some(mut entry) = entry {
            name(&entry.author, &mut entry.by);
            entry.group = group.as_ref().map(show);
            let origin =
                top.as_ref().filter(|top| **top == path).and_then(|_| past.before_rename(cx, &path, until));
            entry.renamed_from = origin.map(|(former, clock)| (show(&former), clock >> 16));
            bytes += entry.base64.len();
            page.entries.push(entry);
        }
        if count == PAGE_PATHS || bytes >= PAGE_BYTES {
            page.next = Some(BASE64.encode(path.as_bytes()));
            break;
        }
    }
    page.has_history |= query.select == PastSelection::Overwritten && mass.is_some();
    Ok(page)
}

/// Returns the paths of the next page.
fn page_of(
    past: &Past<'_>,
    top: Option<&RelPath>,
    renamed: Option<&Names>,
    select: PastSelection,
    after: Option<&RelPath>,
) -> Vec<RelPath> {
    let Some(top) = top else { return past.paths(None, after, PAGE_PATHS) };
    // One file of a group can be listed and printed alone.
    let is_whole =
        select == PastSelection::Changed || past.groups.whole(top).is_some_and(|it| it.root == *top);
    let tops = if is_whole { past.groups.widened(std::slice::from_ref(top)) } else { vec![top.clone()] };
    match renamed {
        Some(names) => past.paths_under_both(names, &tops, after, PAGE_PATHS),
        None => past.paths_in(&tops, after, PAGE_PATHS),
    }
}

/// Returns the root of the group that a path comes back with.
fn group_of(past: &Past<'_>, path: &RelPath, select: PastSelection) -> Option<RelPath> {
    // A copy puts a git directory in its place at once, and so with its settings.
    let around = (select == PastSelection::Existing).then(|| path.ancestors()).into_iter().flatten();
    around.chain([path.clone()]).find_map(|it| past.groups.whole(&it)).map(|whole| whole.root)
}

/// Returns the entry that undoes a mass overwrite at a path. `until` is the hybrid time before it.
fn overwritten(
    cx: &Context,
    past: &Past<'_>,
    (mass, until): (&Mass, u64),
    path: &RelPath,
    describe: impl Fn(&State) -> PastEntry,
) -> Option<PastEntry> {
    let (name, obstacle) = mass.undoing(cx, View::new(past.tree, past.replica), past.groups, path)?;
    let then = past.state_at(cx, &name, until);
    // A renamed file is never removed, since its old name may have had another one.
    let stays = then.as_ref().is_ok_and(|it| it.kind().is_none())
        && (name != *path || past.outlives(cx, path, until));
    let mut entry = selected(cx, past, path, PastSelection::Changed, then, describe).filter(|_| !stays)?;
    entry.obstacle = obstacle.or(entry.obstacle);
    Some(with_past_of(entry, path, &name))
}

/// Lets the step for `path` put back what `name` held.
fn with_past_of(mut entry: PastEntry, path: &RelPath, name: &RelPath) -> PastEntry {
    if let Some(seen) = entry.step.seen.as_mut().filter(|_| name != path) {
        *seen = format!("{seen}{FORMER_NAME}{}", BASE64.encode(name.as_bytes()));
    }
    entry
}

/// Lists the files that `restore` would change, each with the content that it would get.
fn restored(
    cx: &Context,
    space: &Space,
    top: Option<&RelPath>,
    query: &PastQuery,
    after: Option<&RelPath>,
) -> Result<PastPage, Problem> {
    let (past, version, top) = (space.past(), query.version.as_deref(), top.ok_or_else(malformed)?);
    let groups = past.groups_to_restore(cx, top, version);
    let members = groups.iter().flat_map(|earlier| past.members_ever(earlier));
    let paths = past.paths_to_restore(top, version).into_iter().chain(members);
    let paths = BTreeSet::from_iter(paths.filter(|path| Some(path) > after));
    let entry = |path: &RelPath| {
        let describe = |state: &State| describe(&past, &space.projection, path, state, state.origin());
        let Some(Whole { root, .. }) = past.groups.whole(path) else {
            let (id, Restoration::File { content, .. }) = past.restoration(cx, path, version).ok()?? else {
                return None;
            };
            return Some(describe(&State::File(Head { id, author: cx.me, clock: 0, content })));
        };
        let earlier = groups.iter().find(|it| it.whole.root == root)?;
        let entry =
            selected(cx, &past, path, PastSelection::Changed, past.member_at(cx, earlier, path), describe)?;
        Some(build!(PastEntry { group: Some(show(&root)), ..entry }))
    };
    Ok(build!(PastPage {
        entries: paths.iter().take(PAGE_PATHS).filter_map(entry).collect(),
        next: paths.iter().nth(PAGE_PATHS - 1).map(|path| BASE64.encode(path.as_bytes())),
        now_unix_ms: cx.unix_ms(),
    }))
}

pub(crate) fn rewind(cx: &mut Context, spaces: &mut Spaces, asked: &Rewind) -> Result<Rewound, Problem> {
    let id = spaces.find(asked.space.as_deref())?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    if asked.steps.len() > Rewind::MAX_STEPS || cx.is_future(end_of(asked.undo_unix_ms)) {
        return Err(malformed());
    }
    let paths: Vec<RelPath> =
        asked.steps.iter().map(|it| decoded(&it.path_base64)).collect::<Result<_, _>>()?;
    cx.tick_past(end_of(asked.undo_unix_ms));
    let (mut skipped, mut failed) = (Vec::new(), BTreeMap::new());
    let mut steps =
        paths.iter().zip(&asked.steps).filter_map(|(path, step)| Some((path, step.seen.as_ref()?)));
    if let Some(accepts) = asked.accepts {
        let paths = Vec::from_iter(steps.by_ref().map(|(path, _)| path));
        paths.iter().try_for_each(|path| check_may_rewind(cx, space, Some(path)))?;
        left_behind::decide(cx, space, &paths, accepts)?;
    }
    let mut replaced =
        directory::replaced_by_rewind(cx, space, end_of(asked.at_unix_ms), end_of(asked.undo_unix_ms));
    let done = steps.try_for_each(|(path, seen)| {
        check_may_rewind(cx, space, Some(path))?;
        if let Some(at) = replaced.iter().position(|dir| dir.holds(path)) {
            directory::note_replaced(cx, space, &[replaced.swap_remove(at)]);
        }
        let (seen, former) = match seen.split_once(FORMER_NAME) {
            Some((seen, former)) => (seen, decoded(former)?),
            None => (seen.as_str(), path.clone()),
        };
        let until = end_of(asked.at_unix_ms);
        if space.files.groups.is_inner(path) && is_back(cx, &space.past(), [path, &former], until) {
            return Ok(());
        }
        if let Some(whole) = space.files.groups.whole(path) {
            let earlier = Earlier::renamed(&whole, until, path, &former).ok_or_else(malformed)?;
            let writes = failed
                .get(&whole.root)
                .map_or_else(|| group(cx, &returning(space, asked), &earlier), |it| Err(*it));
            match writes {
                Ok(writes) => groups::write_whole(space, cx, writes)?,
                Err(obstacle) => skipped.push((show(path), *failed.entry(whole.root).or_insert(obstacle))),
            }
            return Ok(());
        }
        match wanted(cx, &space.past(), [path, &former], seen, until) {
            Ok(Some(state)) => put_back(cx, space, path, state, asked)?,
            Ok(None) => {}
            Err(obstacle) => skipped.push((show(path), obstacle)),
        }
        Ok(())
    });
    space.settle(cx);
    let pending = paths.iter().filter(|path| space.tree.is_unsettled(path)).map(show).collect();
    done.map(|()| build!(Rewound { skipped, pending }))
}

/// Whether a path is as it was at a time, under its name of that time. The first step in a group puts all of it back.
fn is_back(cx: &Context, past: &Past<'_>, [path, former]: [&RelPath; 2], until: u64) -> bool {
    let then = past.state_at(cx, former, until).ok();
    let now = past.state_at(cx, path, u64::MAX).ok();
    then.zip(now).is_some_and(|(then, now)| then.same_data(&now))
}

/// Returns the versions that rewind a whole group, unless something is in the way of one.
fn group(cx: &Context, returning: &Returning<'_>, earlier: &Earlier) -> Result<Vec<Write>, Obstacle> {
    let Returning { past, until, began } = returning;
    let whole = &earlier.whole;
    // A setting is a step of its own, which may have come first.
    let is_newer = |(path, node): (&RelPath, &PathNode)| {
        node.heads().iter().any(|it| it.clock > *began)
            && !is_back(cx, past, [path, &earlier.name_then(path)], *until)
    };
    if past.members(whole).any(is_newer) {
        return Err(Obstacle::Changed);
    }
    let writes = past.group_at(cx, earlier, |_| true)?;
    let then = past.member_at(cx, earlier, &whole.anchor)?;
    let occupied = (then.kind().is_some() && past.is_below_file(&whole.root)).then_some(Obstacle::Occupied);
    past.obstacle(&whole.anchor, &then).or(occupied).map_or(Ok(()), Err)?;
    Ok(writes.into_iter().map(|(version, deps)| (returning.mark(cx, version).0, deps)).collect())
}

/// Fails unless this device may write at a path, and its folder would fetch the old content.
fn check_may_rewind(cx: &Context, space: &Space, path: Option<&RelPath>) -> Result<(), Problem> {
    const COPY: &str = "`cosync restore --at TIME --to DIR` writes a copy instead.";
    let blind = space.replica.blind_or_root(path)?;
    if !space.replica.members.graph.rights(&cx.me, &blind, cx.unix_ms()).contains(Rights::WRITE) {
        return Err(Problem::new(ProblemCode::Forbidden, "This device may not change these files.", COPY));
    }
    if space.paused {
        return Err(Problem::new(ProblemCode::Failed, "The space is paused.", "Run `cosync resume` first."));
    }
    space.files.check_ready().map_err(|problem| Problem { hint: COPY.to_owned(), ..problem })
}

/// Returns the entry of a path, if it is among the existing or the changed ones.
fn selected(
    cx: &Context,
    past: &Past<'_>,
    path: &RelPath,
    select: PastSelection,
    then: Result<State, Obstacle>,
    describe: impl Fn(&State) -> PastEntry,
) -> Option<PastEntry> {
    let now = past.state_at(cx, path, u64::MAX).unwrap_or(State::Unused);
    let (then, obstacle) = match (&then, select) {
        (Err(obstacle), _) => (&State::Unused, Some(*obstacle)),
        (Ok(then), PastSelection::Changed) if then.same_data(&now) => return None,
        (Ok(then), PastSelection::Changed) => (then, past.obstacle(path, then)),
        (Ok(then), _) => then.kind().map(|_| (then, None))?,
    };
    Some(build!(PastEntry { kind_now: now.kind().map(str::to_owned), obstacle, ..describe(then) }))
}

pub(super) fn describe(
    past: &Past<'_>,
    projection: &Projection,
    path: &RelPath,
    state: &State,
    origin: Option<(u64, NodeId)>,
) -> PastEntry {
    let step = build!(RewindStep {
        path_base64: BASE64.encode(path.as_bytes()),
        seen: Some(past.fingerprint(path))
    });
    let mut entry = build!(PastEntry { path: show(path), step, kind: state.kind().map(str::to_owned) });
    if let Some((clock, author)) = origin {
        entry.changed_unix_ms = clock >> 16;
        entry.modified_unix_ns = ((clock >> 16) as i64).saturating_mul(1_000_000);
        entry.author = past.replica.members.device_of(&author).to_string();
    }
    match state {
        State::File(head) => {
            let mode = if matches!(head.content, Content::File { exec: false, .. }) { 0o666 } else { 0o777 };
            entry.mode = past.tree.access(&head.id).apply(mode, || mode);
            entry.layout = layout_of(head).unwrap_or_default();
            entry.changed_unix_ms = entry.changed_unix_ms.max(past.tree.noticed(&head.id, head.clock) >> 16);
            match &head.content {
                Content::File { mtime_ns, .. } => entry.modified_unix_ns = *mtime_ns,
                Content::Symlink { target } => entry.base64 = BASE64.encode(target),
                Content::Dir | Content::Deleted => {}
            }
        }
        State::Document(value, _) => {
            entry.mode = projection.chosen_readers(path).unwrap_or_default().apply(0o666, || 0o666);
            entry.base64 = BASE64.encode(&text::of_document(&[], value));
        }
        State::Unused | State::Deleted => {}
    }
    entry
}

/// Returns the state that a path must get. `None` for a newer directory in which something stays.
fn wanted(
    cx: &Context,
    past: &Past<'_>,
    [path, former]: [&RelPath; 2],
    seen: &str,
    until: u64,
) -> Result<Option<State>, Obstacle> {
    let is_dir = past.tree.node(path).is_some_and(PathNode::is_dir);
    // A directory has no content of its own, and the rewind itself replaces that of guests.
    if !is_dir && past.fingerprint(path) != seen {
        return Err(Obstacle::Changed);
    }
    let then = past.state_at(cx, former, until)?;
    past.obstacle(path, &then).map_or(Ok(()), Err)?;
    let is_filled = is_dir && past.has_children(path);
    match then.kind() {
        None if is_filled => Ok(None),
        Some(_) if is_filled || past.is_below_file(path) => Err(Obstacle::Occupied),
        _ => Ok(Some(then)),
    }
}

fn put_back(
    cx: &mut Context,
    space: &mut Space,
    path: &RelPath,
    then: State,
    asked: &Rewind,
) -> Result<(), Fault> {
    let deps = space.tree.node(path).map(PathNode::winning).unwrap_or_default();
    space.files.paths.clear_failure(path);
    if !matches!(then, State::Document(..)) && !space.tree.has(path) {
        space.delete_document(cx, path)?;
    }
    if let State::File(head) = then {
        make_parents(cx, space, path, end_of(asked.at_unix_ms))?;
        // A file that was made private since then stays private.
        let access = space.tree.access(&head.id).max(space.tree.inherited_access(&deps));
        let version = FileVersion::new(path.clone(), head.content).with_access(access).as_restored();
        let version = space.file_view().with_directory(cx, version);
        return write_step(cx, space, (version, deps), asked);
    }
    if space.tree.has(path) {
        let deletion = returning(space, asked).deletion(cx, path, directory::possible_old_names(space, path));
        write_step(cx, space, (deletion, deps), asked)?;
    }
    if let State::Document(value, _) = then {
        space.put(cx, path, &value)?;
    }
    Ok(())
}

/// Writes a version with the marks of the renames that it undoes.
fn write_step(
    cx: &mut Context,
    space: &mut Space,
    (version, deps): ToWrite,
    asked: &Rewind,
) -> Result<(), Fault> {
    let (version, again) = returning(space, asked).mark(cx, version);
    again.into_iter().chain([(version, deps)]).try_for_each(|(it, deps)| space.repeat(cx, it, deps).map(drop))
}

fn returning<'a>(space: &'a Space, asked: &Rewind) -> Returning<'a> {
    Returning { past: space.past(), until: end_of(asked.at_unix_ms), began: end_of(asked.undo_unix_ms) }
}

/// Makes the directories again that a file has outlived at a hybrid time. It would follow their later renames otherwise.
fn make_parents(cx: &mut Context, space: &mut Space, path: &RelPath, until: u64) -> Result<(), Fault> {
    for dir in path.ancestors() {
        if let Some(deletions) = space.tree.node(&dir).filter(|it| it.is_gone()).map(PathNode::winning)
            && matches!(space.past().state_at(cx, &dir, until), Ok(State::Deleted))
        {
            let access = space.tree.inherited_access(&deletions);
            space.write(cx, FileVersion::new(dir, Content::Dir).with_access(access), deletions)?;
        }
    }
    Ok(())
}

/// Returns the last hybrid time of a millisecond.
pub(super) fn end_of(unix_ms: u64) -> u64 {
    unix_ms.saturating_mul(1 << 16) | 0xffff
}

pub(super) fn decoded(base64: &str) -> Result<RelPath, Problem> {
    let path = BASE64.decode(base64.as_bytes()).ok().and_then(|bytes| RelPath::new(bytes).ok());
    path.ok_or_else(malformed)
}

fn malformed() -> Problem {
    Problem::new(
        ProblemCode::Usage,
        "The request has a wrong path or time, or too many steps.",
        format!("Copy them from the answer to `past`, at most {} steps at once.", Rewind::MAX_STEPS),
    )
}
