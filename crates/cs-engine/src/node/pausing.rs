//! Pauses the sync of spaces, for a given time or until the user resumes it.

use std::time::Duration;

use cs_identity::SpaceId;
use cs_proto::api::{Pause, Reply};

use crate::base::answer::{Answer, done};
use crate::node::Node;
use crate::space::spaces::Spaces;
use crate::space::{Space, settings};

impl Node {
    /// Pauses or resumes a space, or all of them, until the user decides otherwise.
    pub(crate) fn pause(&mut self, named: Option<&str>, paused: bool) -> Answer {
        let mut changed = self.spaces.named_or_all(named)?;
        changed.retain(|id| self.spaces[id].paused != paused || self.spaces[id].paused_until.is_some());
        self.set_pauses(&changed, paused, None);
        let now = if paused { "paused" } else { "synced again" };
        done(match changed.as_slice() {
            [] if paused => "Syncing was paused already.".to_owned(),
            [] => "Nothing was paused.".to_owned(),
            [id] => format!("`{}` is {now}.", self.spaces[id].name),
            several => format!("{} spaces are {now}.", several.len()),
        })
    }

    /// Pauses a space, or all of them, for some time. If no space is named, spaces that are paused
    /// without an end stay paused without an end.
    pub(crate) fn pause_for(&mut self, named: Option<&str>, seconds: u64) -> Answer {
        let mut ids = self.spaces.named_or_all(named)?;
        let has_no_end = |space: &Space| space.paused && space.paused_until.is_none();
        ids.retain(|id| named.is_some() || !has_no_end(&self.spaces[id]));
        let until = self.cx.unix_ms().saturating_add(seconds.saturating_mul(1000));
        self.set_pauses(&ids, true, Some(until));
        Ok(pauses(&self.spaces))
    }

    /// Returns when the next pause ends.
    pub(crate) fn pause_ends_at(&self) -> Option<Duration> {
        let until = self.spaces.values().filter_map(|space| space.paused_until).min()?;
        let left = Duration::from_millis(until.saturating_sub(self.cx.unix_ms()));
        Some(self.cx.now.saturating_add(left))
    }

    /// Resumes the spaces whose pause is over.
    pub(crate) fn end_pauses(&mut self) {
        let now_ms = self.cx.unix_ms();
        let is_over = |space: &&Space| space.paused_until.is_some_and(|until| until <= now_ms);
        let ids: Vec<SpaceId> = self.spaces.values().filter(is_over).map(|space| space.id).collect();
        if !ids.is_empty() {
            self.set_pauses(&ids, false, None);
        }
    }

    fn set_pauses(&mut self, ids: &[SpaceId], paused: bool, until: Option<u64>) {
        for id in ids {
            if let Some(space) = self.spaces.get_mut(id) {
                space.set_paused(&mut self.cx, paused, until);
            }
            settings::keep_settings(&mut self.cx, &self.spaces, *id);
        }
        self.spaces_changed();
        // Makes `after` compute the wanted peers again.
        self.statements_seen = usize::MAX;
    }
}

/// Lists the pauses that end by themselves.
pub(crate) fn pauses(spaces: &Spaces) -> Reply {
    let pause =
        |space: &Space| Some(Pause::new(space.id.to_string(), space.name.clone(), space.paused_until?));
    let mut pauses: Vec<Pause> = spaces.values().filter_map(pause).collect();
    pauses.sort_by(|a, b| a.name.cmp(&b.name));
    Reply::Pauses { pauses }
}
