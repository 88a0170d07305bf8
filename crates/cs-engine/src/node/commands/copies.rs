//! Requests about the copies of files: `safe` with its check, and the steps before `revoke`.

use std::time::Duration;

use cs_proto::api::{
    CheckProgress, CheckQuery, CheckTicket, CopiesQuery, HandOverProgress, HandOverQuery, LastCopies,
    LastCopiesQuery, Problem, ProblemCode, Reply, Safety,
};
use cs_proto::build;

use crate::backup::RECENT;
use crate::base::answer::{Answer, not_found};
use crate::base::context::Context;
use crate::history::copies::{Channels, Check};
use crate::node::people::trust;
use crate::space::Space;
use crate::space::keepers::report_backups;
use crate::space::spaces::Spaces;

/// Reports what would be lost with this device.
pub(super) fn safe(cx: &Context, spaces: &mut Spaces, query: CopiesQuery) -> Answer {
    let id = spaces.find(query.space.as_deref())?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    space.call_witnesses(cx);
    report(cx, space, &query, None).map(Reply::Safe)
}

fn report(
    cx: &Context,
    space: &Space,
    query: &CopiesQuery,
    check: Option<&Check>,
) -> Result<Safety, Problem> {
    let mut copies = space.copies();
    (copies.check, copies.within) =
        (check, check.map_or(within(query), |it| it.within(cx.now, within(query))));
    let path = query.path.clone().map(|it| space.tree.path_shown_as(it)).transpose()?;
    let mut safety = copies.safety(cx, path.as_ref());
    if let Some(why) = safety.why_not_backed_up.as_mut().filter(|_| space.paused) {
        *why = "The space is paused, and reaches no backup. Run `cosync resume`.".to_owned();
    }
    if query.each {
        safety.each = copies.safety_of_each(cx, path.as_ref());
    }
    safety.holdings = copies.devices(cx);
    safety.checked = check.map(|check| check.members(cx)).unwrap_or_default();
    trust::name_devices(cx, safety.holdings.iter_mut());
    trust::name_keepers(cx, &mut safety.keepers);
    Ok(safety)
}

fn within(query: &CopiesQuery) -> Duration {
    query.within_s.map_or(RECENT, Duration::from_secs)
}

/// Begins to check the copies.
pub(super) fn check(
    cx: &mut Context,
    spaces: &mut Spaces,
    query: CheckQuery,
) -> Result<CheckProgress, Problem> {
    let CheckQuery { copies: query, sample_ppm, .. } = query;
    if sample_ppm > CheckQuery::ALL {
        let hint = "Give `sample_ppm` a value from 0 to 1000000.";
        return Err(Problem::new(ProblemCode::Usage, "A sample cannot be more than everything.", hint));
    }
    let id = spaces.find(query.space.as_deref())?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let path = query.path.clone().map(|it| space.tree.path_shown_as(it)).transpose()?;
    let mut copies = space.copies();
    copies.within = within(&query);
    let share = f64::from(sample_ppm) / f64::from(CheckQuery::ALL);
    let (check, plan) = copies.plan_check(cx, query, path.as_ref(), share);
    let number = space.checks.begin(cx, check);
    space.with_keepers(cx, |keepers, cx, view, _| keepers.begin_check(cx, view, number, plan));
    continue_check(cx, spaces, &build!(CheckTicket { space: id.to_string(), number }))
}

/// Ends a check that would wait for ever: with a full state directory, no request reaches a store (NODE-11).
pub(super) fn check_no_stores(spaces: &Spaces, ticket: &CheckTicket) -> Result<(), Problem> {
    if spaces[&spaces.find(Some(&ticket.space))?].replica.members.has_stores() {
        let what = "The backup cannot be checked while the state directory is full.";
        return Err(Problem::new(ProblemCode::Disk, what, "Free space on its disk, and try again."));
    }
    Ok(())
}

/// Reports how far a check is. The last answer has the report.
pub(super) fn continue_check(
    cx: &mut Context,
    spaces: &mut Spaces,
    ticket: &CheckTicket,
) -> Result<CheckProgress, Problem> {
    let (id, number) = (spaces.find(Some(&ticket.space))?, ticket.number);
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    space.keepers.retain_checks(|number| space.checks.is_running(number));
    let has_witnesses = space.call_witnesses(cx);
    let (found, have_keepers_ended) =
        space.with_keepers(cx, |keepers, cx, view, _| keepers.poll_check(cx, view, number));
    let to = Channels { replica: &space.replica, links: &space.links, files: &space.files };
    let check = space.checks.poll(cx, &to, number, found).ok_or_else(|| {
        let what = "The check has ended early: cosync was restarted, or another check has replaced it.";
        not_found(what.to_owned(), "Run the command again.")
    })?;
    let mut progress = build!(CheckProgress { ticket: ticket.clone(), members: check.members(cx) });
    if have_keepers_ended && check.has_all_proofs() && !(has_witnesses && check.is_young(cx.now)) {
        let mut check = space.checks.end(cx, &id, &space.tree, number).expect("it was just polled");
        let (lacking, owed) =
            space.with_keepers(cx, |keepers, cx, view, _| keepers.end_check(cx, view, number));
        let past = space.past();
        check.owed = owed.iter().map(|(backup, versions)| (*backup, past.old_among(cx, versions))).collect();
        check.unread_versions = past.old_among(cx, lacking.keys()).len() as u64;
        report_backups(space, cx, Some(&check));
        let mut safety = report(cx, space, &check.query, Some(&check))?;
        space.past().note_lacking(cx, &lacking, &space.merging.rules().moments, &mut safety);
        progress.safety = Some(Box::new(safety));
    }
    Ok(progress)
}

/// Reports what would be lost with another member.
pub(super) fn last_copies(
    cx: &Context,
    spaces: &mut Spaces,
    query: &LastCopiesQuery,
) -> Result<LastCopies, Problem> {
    let id = spaces.find(query.space.as_deref())?;
    let member = trust::find_device(cx, spaces, Some(&id.to_string()), &query.node, &cx.petnames())?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    space.call_witnesses(cx);
    Ok(build!(LastCopies { warning: space.copies().last_copies_on(cx, member) }))
}

/// Has a keeper copy its pieces to the others, and reports how far it is.
pub(super) fn hand_over(
    cx: &mut Context,
    spaces: &mut Spaces,
    query: &HandOverQuery,
) -> Result<HandOverProgress, Problem> {
    let id = spaces.find(query.space.as_deref())?;
    let keeper = trust::find_device(cx, spaces, Some(&id.to_string()), &query.node, &cx.petnames())?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    Ok(space.with_keepers(cx, |keepers, cx, view, _| keepers.hand_over(cx, view, keeper, query.number)))
}
