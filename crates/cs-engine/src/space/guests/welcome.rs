//! Brings a part up to date before a guest is admitted, since that can read all that is signed later (NODE-165).

use std::time::Duration;

use cs_folder::Event;
use cs_identity::SpaceId;

use crate::base::context::Context;
use crate::files::gate::Instruction;
use crate::space::Space;
use crate::space::guests::{filter, mirror, present};
use crate::space::spaces::Spaces;

/// How long a guest waits for changes of other members, which may be away.
pub(crate) const MEMBERS_LIMIT: Duration = Duration::from_secs(8);

/// How long a folder stays open for a guest that has asked.
const OPEN_FOR: Duration = Duration::from_secs(60);

/// What a part does for the guests that wait.
#[derive(Debug, Default)]
pub(crate) struct Welcome {
    /// Until when the folder is open without a guest.
    pub(super) open_until: Duration,
    /// Whether the folder is closed, although this device keeps the directory.
    pub(super) can_open: bool,
    pub(super) survey: Option<Survey>,
}

/// The last look of both folders at the whole directory. A watcher reports changes late, or never.
#[derive(Clone, Debug)]
pub(super) struct Survey {
    asked_at: Duration,
    /// The tickets that are not answered yet, each with the space of its folder.
    open: Vec<(SpaceId, u64)>,
}

impl Welcome {
    /// Takes an event of the folder of a space.
    pub(super) fn note(&mut self, space: SpaceId, event: &Event) {
        match event {
            Event::Opened => self.survey = None,
            Event::Surveyed { ticket } => {
                self.survey.iter_mut().for_each(|survey| survey.open.retain(|it| *it != (space, *ticket)))
            }
            _ => {}
        }
    }
}

/// Takes the next step for a device that has waited `since` a time. Returns whether the space can admit it now.
/// While this host is paused or holds back a deletion, `since` is set to now.
pub(crate) fn prepare(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, since: &mut Duration) -> bool {
    // A restored device admits nobody.
    let is_host = |it: &&Space| present::is_directory(it) && it.signer.check_not_restored().is_ok();
    let Some(part) = spaces.get(&id).filter(is_host) else { return true };
    if holds_changes_back(spaces, part) {
        *since = cx.now;
        return false;
    }
    if cx.now < *since + MEMBERS_LIMIT && awaits_members(spaces, part) {
        return false;
    }
    let part = spaces.get_mut(&id).expect("it was just found");
    part.guest_share.welcome.open_until = cx.now + OPEN_FOR;
    if part.files.dir.is_none() {
        return !part.guest_share.welcome.can_open;
    }
    if !part.signer.has_caught_up() {
        // The guest would be the first member that this device meets, and has nothing to return.
        if part.links.members().next().is_none() && !part.is_new && part.files.joining.ours().is_none() {
            part.caught_up(cx);
        }
        return false;
    }
    if present::may_have_deletions(part) || !survey(cx, spaces, id, *since) {
        return false;
    }
    let Space { replica, guest_share, files, .. } = &spaces[&id];
    replica.drafts.len() == 0
        && !guest_share.filter.is_surveying()
        && !guest_share.awaits_deletion()
        && files.paths.without_rules().next().is_none()
        && mirror::pass_on_missed(cx, spaces, id)
}

/// Whether a deletion may wait for the user. A guest would get that file: from this host, or from another one.
fn holds_changes_back(spaces: &Spaces, part: &Space) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    let holds_deletion = |outer: &Space| {
        let (deletions, tree) = (&outer.files.deletions, &outer.tree);
        let held = deletions.held_contents(tree).map(|(path, _)| path);
        held.chain(deletions.undecided(tree)).any(|path| place.path.holds(&path))
    };
    part.paused || spaces.get(&place.outer).is_some_and(|outer| outer.paused || holds_deletion(outer))
}

/// Whether the outer space may be about to change the directory.
fn awaits_members(spaces: &Spaces, part: &Space) -> bool {
    let Some(place) = part.guest_share.place() else { return false };
    spaces.get(&place.outer).is_some_and(|outer| {
        !outer.signer.has_caught_up()
            || outer.links.members().any(|link| link.is_owed())
            || outer
                .tree
                .unsettled_from(Some(place.path.clone()))
                .next()
                .is_some_and(|it| place.path.holds(&it.0))
    })
}

/// Has both folders look at the directory. Returns whether they have done so since a time.
fn survey(cx: &mut Context, spaces: &mut Spaces, id: SpaceId, since: Duration) -> bool {
    let part = &spaces[&id];
    if let Some(survey) = part.guest_share.welcome.survey.as_ref().filter(|it| it.asked_at >= since) {
        return survey.open.is_empty();
    }
    let outer = part.guest_share.place().and_then(|it| Some((spaces.get(&it.outer)?, Some(it.path.clone()))));
    let mut open = Vec::new();
    for (Space { id, files, .. }, scope) in outer.into_iter().chain([(part, None)]) {
        // A new index knows of no deletion, and a driver with the frozen messages has no surveys.
        if files.is_open() && !files.is_rebuilding_index() && !files.moves.is_off {
            let ticket = filter::new_ticket(cx);
            files.send(cx, Instruction::survey(ticket, vec![scope]));
            open.push((*id, ticket));
        }
    }
    let (is_done, survey) = (open.is_empty(), Survey { asked_at: cx.now, open });
    spaces.entry(id).and_modify(|part| part.guest_share.welcome.survey = Some(survey));
    is_done
}
