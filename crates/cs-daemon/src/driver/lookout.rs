//! Decides when the driver looks for [`Alerts`].
//!
//! It looks at the end of a turn that had an input, so an idle node never wakes for that. In a busy
//! node, the looks get a fixed share of the time.

use std::time::Duration;

use cs_proto::api::Event;
use tokio::time::Instant;

use crate::driver::{Driver, unix_ms};
use crate::events::alerts::Alerts;

/// A look is paid off after this many times as long as it took, but at the latest after [`DEBT_MAX`].
const COST_FACTOR: u32 = 200;
const DEBT_MAX: Duration = Duration::from_mins(5);

/// Looks go on with this much debt, so that a few inputs in a row need no timer.
const CREDIT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Lookout {
    tell: Option<Box<dyn FnMut(Event) + Send>>,
    alerts: Alerts,
    /// Whether the state may have changed since the last look.
    pub(super) has_news: bool,
    paid_at: Option<Instant>,
}

impl Lookout {
    /// Returns the time of the next look, if one is needed.
    pub(super) fn look_at(&self, now: Instant) -> Option<Instant> {
        self.tell.as_ref()?;
        let debt = self.paid_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        let for_news = self.has_news.then(|| now + debt.saturating_sub(CREDIT));
        for_news.into_iter().chain(self.alerts.due_at()).min()
    }

    fn note_look(&mut self, now: Instant, took: Duration) {
        self.has_news = false;
        self.paid_at = Some((self.paid_at.unwrap_or(now).max(now) + took * COST_FACTOR).min(now + DEBT_MAX));
    }
}

impl Driver {
    /// Has `tell` called with the events that need a person, a few seconds after they happen. Repeats
    /// are merged. It runs on the thread of the node, and must not wait.
    pub fn on_alert(&mut self, tell: impl FnMut(Event) + Send + 'static) {
        self.lookout.tell = Some(Box::new(tell));
    }

    pub(super) fn look_for_alerts(&mut self) {
        let (lookout, now) = (&mut self.lookout, Instant::now());
        if lookout.look_at(now).is_some_and(|at| at <= now)
            && let Some(tell) = &mut lookout.tell
        {
            let report = self.core.conditions();
            lookout
                .alerts
                .look(now, unix_ms(), report.status.spaces, report.conditions)
                .into_iter()
                .for_each(tell);
            lookout.note_look(now, now.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_for_alerts_take_a_fixed_share_and_need_no_timer_without_news() {
        let (start, took) = (Instant::now(), Duration::from_millis(1));
        let (mut lookout, mut now) = (Lookout { tell: Some(Box::new(drop)), ..Lookout::default() }, start);
        for look in 0..1000 {
            lookout.has_news = true;
            now = lookout.look_at(now).expect("there is news");
            assert_eq!(now - start, (took * 200 * look).saturating_sub(CREDIT));
            lookout.note_look(now, took);
            assert_eq!(lookout.look_at(now), None);
        }
    }
}
