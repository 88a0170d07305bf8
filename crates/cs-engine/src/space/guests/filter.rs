//! Gives guests only what the outer space has.
//!
//! A part has a folder of its own, which cannot know what the outer folder keeps private. So a new path or
//! content of the part waits until the outer space has it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Concern, Content, Event, LocalChange, RelPath, Renamed};
use cs_identity::SpaceId;
use cs_proto::api::{Condition, ConditionKind};

use crate::base::context::Context;
use crate::base::text::named;
use crate::files::gate::Instruction;
use crate::files::is_alike;
use crate::files::renames::OutdatedDir;
use crate::files::tree::{Head, PathNode};
use crate::replica::drafts::{Draft, Edit};
use crate::space::Space;
use crate::space::guests::mirror;
use crate::space::guests::{apart, directory, late, outdated, same_files};
use crate::space::spaces::Spaces;

/// The paths of a part that wait.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    /// Those that wait for more than a survey.
    withheld: BTreeSet<RelPath>,
    /// The new names of files that the part has.
    renamed: BTreeSet<RelPath>,
    /// The changed files at which the outer folder is asked to look, by the ticket of that survey.
    surveys: BTreeMap<u64, Vec<RelPath>>,
    /// Those at which it has just looked, until the folder of the part has read them again.
    surveyed: BTreeSet<RelPath>,
    /// Some counts of both spaces at the last comparison. It is repeated when one changes.
    compared: Option<[usize; 12]>,
}

impl Filter {
    /// Whether a changed file waits for the outer folder to look at it.
    pub(super) fn is_surveying(&self) -> bool {
        !self.surveys.is_empty()
    }

    fn end_surveys(&mut self) {
        self.withheld.extend(std::mem::take(&mut self.surveys).into_values().flatten());
        self.surveyed.clear();
        self.compared = None;
    }
}

/// Takes the changes that must wait out of an event of a folder.
pub(crate) fn withhold(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, event: &mut Event) {
    same_files::note(cx, spaces, id, event);
    if matches!(event, Event::Opened | Event::Surveyed { .. }) {
        spaces.values_mut().for_each(|part| part.guest_share.welcome.note(id, event));
    }
    if matches!(event, Event::Opened) {
        // The folder has forgotten its surveys.
        let is_concerned =
            |it: &&mut Space| it.id == id || it.guest_share.place().is_some_and(|it| it.outer == id);
        spaces.values_mut().filter(is_concerned).for_each(|part| part.guest_share.filter.end_surveys());
    }
    if let Event::Surveyed { ticket } = event {
        spaces.values_mut().for_each(|part| note_surveyed(cx, part, id, *ticket));
    }
    if let Some(space) = spaces.get_mut(&id) {
        apart::keep_private(cx, space, event);
    }
    if spaces.get(&id).is_none_or(|it| it.guest_share.place().is_none()) {
        return;
    }
    note_deletions(spaces, id, event);
    directory::restore_for_guests(cx, spaces, id, event);
    mirror::pass_on_deletion(cx, spaces, id, event);
    let part = &spaces[&id];
    let is_damaged = |path: &RelPath| is_damaged_outside(spaces, part, path);
    let admissions = LazyCell::new(|| part.replica.members.admissions_without_past());
    let may_be_past = |path: &RelPath, content: &Content| {
        let outer = part.guest_share.place().and_then(|place| spaces.get(&place.outer));
        let newest = part.tree.node(path).and_then(PathNode::winner);
        !newest.is_some_and(|it| late::is_same_file(&it.content, content))
            && !part.guest_share.filter.renamed.contains(path)
            && outer.is_some_and(|outer| late::awaited_host(cx, (part, outer), &admissions, path).is_some())
    };
    let is_held = |path: &RelPath, content: &Content| {
        is_damaged(path)
            || may_be_past(path, content)
            || may_be_of_predecessor(cx, spaces, part, (path, content))
    };
    let must_wait = |LocalChange { path, content, .. }: &mut LocalChange| {
        // A repository or database is shared whole.
        let is_of_group = part.files.groups.is_inner(path)
            && part.files.groups.whole(path).is_some_and(|it| part.tree.has(&it.anchor));
        let is_known = is_of_group
            || part.guest_share.filter.renamed.contains(path)
            || is_shared(spaces, part, path) && !is_unseen_outside(cx, spaces, part, (path, content));
        *content != Content::Deleted && (!is_known || is_held(path, content))
    };
    let waiting = match event {
        Event::Changed { changes, .. } => {
            for change in changes.iter_mut().filter(|change| change.base.is_empty()) {
                change.base = mirror::base_by_outer(cx, spaces, part, change).unwrap_or_default();
            }
            Vec::from_iter(changes.extract_if(.., must_wait))
        }
        _ => Vec::new(),
    };
    let renamed = match event {
        Event::Renamed { renames } => {
            // Other content than the part had may be private.
            let is_unchanged = |it: &&Renamed| {
                let mut held = it.versions.iter().filter_map(|id| part.replica.content_of(cx, id));
                let may_be_past = part.replica.members.has_readers_without_past() && !part.tree.has(&it.from);
                held.any(|content| content.same_data(&it.content)) && !is_damaged(&it.from) && !may_be_past
            };
            renames.iter().filter(is_unchanged).map(|it| it.to.clone()).collect()
        }
        _ => BTreeSet::new(),
    };
    let is_unseen = |LocalChange { path, content, .. }: &&LocalChange| {
        is_unseen_outside(cx, spaces, part, (path, content))
            && is_shared(spaces, part, path)
            && !is_held(path, content)
    };
    let unseen = Vec::from_iter(waiting.iter().filter(is_unseen).map(|it| it.path.clone()));
    let survey = survey_outside(cx, spaces, part, unseen);
    let Some(Space { guest_share, files, .. }) = spaces.get_mut(&id) else { return };
    let filter = &mut guest_share.filter;
    match event {
        Event::Renamed { .. } => filter.renamed = renamed,
        Event::Changed { .. } => filter.renamed.clear(),
        Event::Opened => guest_share.compared = 0,
        Event::Concerns { .. } => filter.compared = None,
        _ => {}
    }
    for LocalChange { path, .. } in waiting {
        files.withhold(cx, &path);
        filter.withheld.insert(path);
    }
    if let Some((ticket, paths)) = survey {
        paths.iter().for_each(|path| _ = filter.withheld.remove(path));
        filter.surveys.insert(ticket, paths);
    }
    if let Event::Changed { changes, .. } = event {
        for change in changes {
            mirror::repeat_loser(cx, spaces, id, change);
            mirror::succeed_other_hosts(cx, spaces, id, change);
        }
    }
}

/// Notes when the outer space has deleted the files that the folder of a part no longer has.
fn note_deletions(spaces: &mut Spaces, id: SpaceId, event: &Event) -> Option<()> {
    let paths = match event {
        Event::Changed { changes, .. } => {
            Vec::from_iter(changes.iter().filter(|it| it.content == Content::Deleted).map(|it| &it.path))
        }
        Event::Applied { path, versions } if versions.is_empty() => vec![path],
        _ => return None,
    };
    let part = &spaces[&id];
    let outer = spaces.get(&part.guest_share.place()?.outer)?;
    let is_due = |path: &&RelPath| part.tree.has(path) || part.documents.entry(path).is_some();
    let times = late::deleted_at((part, outer), paths.into_iter().filter(is_due));
    spaces.get_mut(&id).map(|part| part.guest_share.deleted_at.extend(times))
}

/// Whether the outer folder knows that a file of a part is damaged.
fn is_damaged_outside(spaces: &Spaces, part: &Space, path: &RelPath) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    spaces
        .get(&place.outer)
        .zip(place.outside(path))
        .is_some_and(|(outer, there)| outer.files.is_damaged(&there))
}

/// Whether a file has bytes that the outer folder may not have seen. It may find them private or damaged.
fn is_unseen_outside(
    cx: &Context,
    spaces: &Spaces,
    part: &Space,
    (path, content): (&RelPath, &Content),
) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    let Some((outer, there)) = spaces.get(&place.outer).zip(place.outside(path)) else { return false };
    let outside = outer.file_view().content_on_disk(cx, &there);
    let is_listed = outside.as_ref().is_some_and(|it| is_alike(it, content));
    let is_unseen = match part.file_view().content_on_disk(cx, path) {
        Some(old @ Content::File { .. }) => {
            !old.same_bytes(content) && (!is_listed || is_alike(&old, content))
        }
        // It may have replaced a file that the outer folder has just placed.
        _ if !is_listed => outside.is_some_and(|it| it != Content::Deleted),
        // The outer folder may not have read it for weeks, and only that one knows the intact bytes.
        _ => {
            let is_old = |it: &Head| it.unix_ms() < part.files.opened_unix_ms;
            content.size() > 0
                && outer.tree.node(&there).is_some_and(|node| node.sides_on_disk().any(is_old))
                && !part.tree.node(path).is_some_and(|node| node.shows(content))
        }
    };
    is_unseen && !part.guest_share.filter.surveyed.contains(path)
}

/// Has the outer folder read changed files. Returns them with the ticket of its answer.
fn survey_outside(
    cx: &mut Context,
    spaces: &Spaces,
    part: &Space,
    paths: Vec<RelPath>,
) -> Option<(u64, Vec<RelPath>)> {
    let place = part.guest_share.place().filter(|_| !paths.is_empty())?;
    let outer = spaces.get(&place.outer).filter(|outer| outer.files.is_open())?;
    let outside = || paths.iter().filter_map(|path| place.outside(path));
    outside().for_each(|there| outer.files.send(cx, Instruction::suspect(there)));
    let ticket = new_ticket(cx);
    outer.files.send(cx, Instruction::survey(ticket, outside().map(Some).collect()));
    Some((ticket, paths))
}

/// Returns the number for a survey. Groups count theirs from 0.
pub(super) fn new_ticket(cx: &mut Context) -> u64 {
    u64::from_le_bytes(*cx.random().first_chunk().expect("32 bytes")) | 1 << 63
}

/// Takes the end of a survey by the folder of a space. That of the outer space comes first, and then that of the part.
fn note_surveyed(cx: &mut Context, part: &mut Space, by: SpaceId, ticket: u64) {
    let filter = &mut part.guest_share.filter;
    let Some(paths) = filter.surveys.get(&ticket).cloned() else { return };
    if by == part.id {
        filter.surveys.remove(&ticket);
        paths.iter().for_each(|path| _ = filter.surveyed.remove(path));
        // A program may have kept the folder from reading one.
        filter.withheld.extend(paths.into_iter().filter(|path| part.files.is_withheld(path)));
    } else {
        filter.surveyed.extend(paths.iter().cloned());
        part.files.send(cx, Instruction::survey(ticket, paths.into_iter().map(Some).collect()));
    }
}

/// Names the files that guests do not get, although the outer space has them in their directory.
pub(super) fn notice(cx: &Context, spaces: &Spaces, part: &Space) -> Option<Condition> {
    let withheld = part.guest_share.filter.withheld.iter();
    let paths = Vec::from_iter(withheld.filter(|path| is_saved_elsewhere(cx, spaces, part, path)));
    let text = || {
        format!(
            "Guests do not get these, which were saved in another directory of that name: {}.",
            named(&paths)
        )
    };
    let remedy = "Move them out, or save them again to share them.";
    (!paths.is_empty()).then(|| Condition::new(ConditionKind::Guests, text()).with_remedy(remedy))
}

/// Names the files that guests lack, or do not get in their newest version, because of damage.
pub(super) fn damage_notice(spaces: &Spaces, part: &Space) -> Option<Condition> {
    let withheld = part.guest_share.filter.withheld.iter();
    let paths = Vec::from_iter(withheld.filter(|path| is_damaged_outside(spaces, part, path)));
    let text = || format!("Guests do not get these while they are damaged: {}.", named(&paths));
    let remedy = "Connect a device with a good copy.";
    (!paths.is_empty()).then(|| Condition::new(ConditionKind::Guests, text()).with_remedy(remedy))
}

/// Names the files that guests get only once their inviter has shown that they still exist.
pub(super) fn late_notice(cx: &Context, spaces: &Spaces, part: &Space) -> Option<Condition> {
    let outer = spaces.get(&part.guest_share.place()?.outer)?;
    let admissions = part.replica.members.admissions_without_past();
    let awaited = |path| Some((path, late::awaited_host(cx, (part, outer), &admissions, path)?));
    let (paths, hosts): (Vec<_>, Vec<_>) =
        part.guest_share.filter.withheld.iter().filter_map(awaited).unzip();
    let host = cx.called(hosts.first()?);
    let text = format!(
        "Guests do not get these yet, since {host} may have deleted them before they came: {}.",
        named(&paths)
    );
    Some(
        Condition::new(ConditionKind::Guests, text)
            .with_remedy("Connect that device, or revoke it if it is lost."),
    )
}

/// Has the folder of a part report the paths that the outer space has got since.
pub(super) fn pass_on(cx: &mut Context, part: &mut Space, others: &mut Spaces) {
    let Some(outer) = part.guest_share.place().and_then(|place| others.get_mut(&place.outer)) else {
        part.files.paths.left_to_outer = None;
        return;
    };
    let awaits_hosts =
        part.files.paths.stranded().next().is_some() || part.replica.members.has_readers_without_past();
    let changes = [
        outer.replica.operations.len(),
        outer.replica.drafts.len(),
        outer.tree.count_unsettled(),
        outer.files.left_out(&outer.tree).paths,
        part.tree.count_unsettled(),
        part.replica.operations.len(),
        part.files.paths.stranded().count(),
        part.files.left_out(&part.tree).paths,
        part.guest_share.stands_by().into(),
        outer.files.is_open().into(),
        outer.files.concerned(&[Concern::Interim]).len(),
        part.guest_share
            .hosts
            .iter()
            .filter(|host| awaits_hosts && mirror::is_level_with(part, outer, host))
            .count(),
    ];
    let before = part.guest_share.filter.compared.replace(changes);
    if before == Some(changes) {
        return;
    } else if before.is_none() {
        // They may be from before the start.
        let drafted = Vec::from_iter(part.replica.drafts.iter().map(|(_, draft)| draft.path().clone()));
        late::note(part, outer, &drafted);
    }
    let hosted = part.guest_share.place().filter(|_| !part.guest_share.hosts.is_empty());
    outer.guest_share.hosted.extend(hosted.map(|place| (part.id, place.clone())));
    mirror::take_back_overruled(cx, part, outer);
    mirror::supersede_outdated(cx, part, outer);
    outdated::supersede(cx, part, outer);
    outdated::delete_twins(cx, part, outer);
    part.files.paths.left_to_outer = part.guest_share.stands_by().then(|| mirror::done_by_outer(part, outer));
    for path in part.files.concerned(&[Concern::Interim]) {
        // The outer space has made a version of that file.
        let there = part.guest_share.place().and_then(|place| outer.tree.node(&place.outside(path)?));
        if there.is_some_and(|node| node.is_settled() && !node.is_gone()) {
            part.files.send(cx, Instruction::allow(path.clone()));
        }
    }
    for path in part.files.concerned(&[Concern::Private]) {
        if is_in_outer(others, part) && is_shared(others, part, path) {
            part.files.send(cx, Instruction::allow(path.clone()));
        }
    }
    let withheld = std::mem::take(&mut part.guest_share.filter.withheld);
    let may_pass = |path: &RelPath| is_shared(others, part, path) && !is_damaged_outside(others, part, path);
    let (passing, waiting): (BTreeSet<_>, _) = withheld.into_iter().partition(may_pass);
    part.guest_share.filter.withheld = waiting;
    for path in passing {
        part.files.send(cx, Instruction::scan(Some(path)));
    }
}

/// Whether the outer space has ever had the directory of a part.
fn is_in_outer(spaces: &Spaces, part: &Space) -> bool {
    part.guest_share.place().is_some_and(|place| {
        let outer = spaces.get(&place.outer);
        outer.is_some_and(|outer| place.dir().is_none_or(|dir| outer.tree.node(dir).is_some()))
    })
}

/// Whether the outer space has a path of a part, and its folder keeps no private file there.
fn is_shared(spaces: &Spaces, part: &Space, path: &RelPath) -> bool {
    let Some(place) = part.guest_share.place() else { return true };
    // A directory that the outer space has never had is shared by itself.
    let Some(outer) = spaces.get(&place.outer).filter(|_| is_in_outer(spaces, part)) else { return true };
    // A file below a deleted directory may belong to a new one, whose own version has not arrived. So may one below
    // a directory whose version a salvage has lost.
    let is_known = |node: &PathNode| !node.is_gone() && !outer.file_view().has_lost(&node.on_disk);
    if place.dir().is_some_and(|dir| !outer.tree.node(dir).is_some_and(is_known))
        || part.guest_share.has_lost_dir
        || place.dir().is_some_and(|dir| has_unsigned_rename(outer, dir))
    {
        return false;
    }
    RelPath::under(place.dir(), path.as_bytes()).is_ok_and(|path| {
        outer
            .tree
            .walk(&path)
            .any(|(_, node)| !node.on_disk.is_empty() && (node.needs_change() || !node.is_gone()))
            && !outer.files.is_private(&path)
            || outer.documents.within(&path).next().is_some()
            || outer.files.is_interim(&path)
    })
}

/// Whether a draft says that a directory has another name now. The part follows only once that is signed.
pub(super) fn has_unsigned_rename(outer: &Space, dir: &RelPath) -> bool {
    let is_rename =
        |draft: &Draft| matches!(&draft.edit, Edit::File(version) if version.departure().is_some());
    dir.ancestors()
        .chain([dir.clone()])
        .any(|dir| outer.replica.drafts.of(&dir).iter().any(|it| is_rename(it.1)))
}

/// Whether a content may belong to a directory whose place the part has taken, as in a swap. Its files leave
/// one by one, and a device that has not seen the rename may add more. So the outer space must have got that
/// very content since, for the directory of the part.
fn may_be_of_predecessor(
    cx: &Context,
    spaces: &Spaces,
    part: &Space,
    (path, content): (&RelPath, &Content),
) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    let Some((outer, dir)) = spaces.get(&place.outer).zip(place.dir()) else { return false };
    let Ok(there) = RelPath::under(Some(dir), path.as_bytes()) else { return false };
    let view = outer.file_view();
    let since = part.guest_share.dir_since;
    let held = || outer.tree.node(&there).into_iter().flat_map(|node| node.sides_on_disk());
    let is_left_over = view
        .predecessor_until(cx, dir, since)
        .is_some_and(|until| !held().any(|it| it.clock > until && is_alike(&it.content, content)));
    (is_left_over || is_saved_elsewhere(cx, spaces, part, path))
        && !part.tree.node(path).is_some_and(|node| node.shows(content))
}

/// Whether the outer space has a file from a device that saw another directory in the place of the part.
fn is_saved_elsewhere(cx: &Context, spaces: &Spaces, part: &Space, path: &RelPath) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    let Some((outer, dir)) = spaces.get(&place.outer).zip(place.dir()) else { return false };
    let Some(there) = place.outside(path) else { return false };
    let view = outer.file_view();
    if view.is_from_deleted_namesake(cx, dir, &there) {
        return true;
    }
    // A rename writes the new name and its inner directories before it ends the old name.
    let named_at = outer.tree.node(dir).and_then(|node| node.heads().iter().map(|head| head.clock).max());
    let since = part.guest_share.dir_since.min(named_at.unwrap_or(u64::MAX));
    let is_another = |it: &OutdatedDir| {
        // A file can overtake the versions that make its directory another one.
        let is_unknown = it.path == *dir && !view.has_version(cx, dir, it.seen);
        is_unknown || it.seen < since && dir.holds(&it.path) && view.is_replaced(cx, it)
    };
    let mut held = outer.tree.node(&there).into_iter().flat_map(|node| node.sides_on_disk());
    held.any(|head| {
        let outdated = view.outdated_dirs(cx, &there, head);
        !outdated.iter().any(|it| it.path == *dir && directory::was_of_part(cx, outer, &part.id, it))
            && outdated.iter().any(|it| is_another(it) && !directory::was_of_part(cx, outer, &part.id, it))
    })
}
