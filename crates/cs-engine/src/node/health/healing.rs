//! Reports troubles: `doctor` shows what was healed in the last day, and `doctor healing` the whole
//! list.

use std::time::Duration;

use cs_proto::api::{Finding, Level};

use crate::base::context::Context;
use crate::base::text::span;
use crate::base::troubles::{Case, Healing, LIST, Of, Trouble};
use crate::node::health::upkeep;
use crate::space::spaces::Spaces;

/// `doctor` shows a trouble for this long after its end.
pub(crate) const SHOWN_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns what was healed in the last day, and what is being healed.
pub(crate) fn healing_findings(cx: &Context, spaces: &Spaces) -> Vec<Finding> {
    let is_shown = |case: &Case| case.healed_at.is_none_or(|at| cx.now.saturating_sub(at) < SHOWN_AFTER);
    let finding = |(&(trouble, of), case): (&(Trouble, Of), &Case)| {
        let subject = match of {
            Of::Me => "healing".to_owned(),
            Of::Space(id) => spaces.get(&id)?.name.clone(),
            Of::Peer(peer) | Of::Member(_, peer) => cx.called(&peer),
        };
        let Healing { found, remedy, .. } = trouble.healing();
        let mut text = format!("{found} {} ago", span(cx.now.saturating_sub(case.since)));
        let level = match case.healed_at {
            Some(at) => {
                let took = at.saturating_sub(case.since);
                let took =
                    if took.is_zero() { "at once".to_owned() } else { format!("after {}", span(took)) };
                text += &format!(". It was healed {took}");
                Level::Fine
            }
            None => {
                text += &format!(". This is not solved yet. What cosync does: {remedy}");
                Level::Waiting
            }
        };
        text.push('.');
        if case.times > 1 {
            text += &format!(" This happened {} times since the start.", case.times);
        }
        Some(Finding { level, subject, finding: text, advice: None })
    };
    cx.troubles
        .iter()
        .filter(|(_, case)| is_shown(case))
        .filter_map(finding)
        .chain(upkeep::upkeep_findings(cx))
        .collect()
}

/// Returns the whole list, for `doctor healing`.
pub(crate) fn list() -> impl Iterator<Item = Finding> {
    LIST.iter().map(|Healing { found, detector, remedy, check, limit, .. }| Finding {
        level: Level::Fine,
        subject: "healing".to_owned(),
        finding: format!(
            "{found}. How cosync notices: {detector}. What it does: {remedy}. \
             It is solved when {check}. How often it tries: {limit}."
        ),
        advice: None,
    })
}
