//! Describes mass overwrites, with the command that undoes each.

use std::time::{Duration, UNIX_EPOCH};

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Condition, ConditionKind};
use cs_proto::{api, build};

use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::text::{NAMED, show};
use crate::files::overwrites::{Mass, Overwrites, SPARED_MS};
use crate::files::paths::Paths;
use crate::files::tree::Tree;

/// How long `status` names a mass overwrite, in milliseconds.
const SHOWN_MS: u64 = 7 * 24 * 3600 * 1000;

impl Overwrites {
    /// Lists the masses whose old versions are spared, the oldest first.
    pub(crate) fn list(&self, cx: &Context, space: &SpaceId, tree: &Tree) -> Vec<api::MassOverwrite> {
        let describe = |mass: &Mass| {
            let is_news = cx.unix_ms() < mass.facts.noticed_ms.saturating_add(SHOWN_MS)
                && self.is_in_effect(mass, tree);
            Some(build!(api::MassOverwrite { is_news, ..mass.describe(cx, space)? }))
        };
        let is_listed = |mass: &Mass| {
            mass.paths.values().flatten().flat_map(|it| &it.bytes).any(|it| self.is_new_in(mass, it))
        };
        let mut list: Vec<_> =
            self.masses.iter().filter(|mass| is_listed(mass)).filter_map(describe).collect();
        list.sort_by_key(|mass| mass.before_unix_ms);
        list
    }

    /// Reports a new mass in the log, and to the programs that follow events.
    pub(super) fn announce(
        &self,
        cx: &mut Context,
        mass: &Mass,
        (space, name): (SpaceId, &str),
        tree: &Tree,
    ) {
        let described = mass.describe(cx, &space).filter(|_| self.is_in_effect(mass, tree));
        let (Some(mass), Ok(author)) = (described, NodeId::from_bytes(&mass.facts.author)) else { return };
        let event = api::Event::new(cx.unix_ms(), "mass-overwrite", true, mass.to_string());
        cx.changes.add(build!(api::Event { space: Some(name.to_owned()), ..event }), None);
        cx.event(Event::MassOverwrite { space, author, files: mass.files, undo: mass.undo });
    }

    /// Returns the decision that a person must make if new content does not fit on the disk.
    pub(crate) fn no_room_notice(&self, paths: &Paths) -> Option<Condition> {
        let text = "The disk has no space for both the new content and the versions before a mass overwrite, so \
                    the new content waits.";
        let remedy = "Free disk space, or decide: `cosync overwrites` shows how to undo the overwrite, and \
                      `cosync overwrites accept` allows removing the old versions.";
        self.spared().next()?;
        paths
            .is_disk_full()
            .then(|| Condition::new(ConditionKind::OldVersionsAtRisk, text).with_remedy(remedy))
    }
}

impl Mass {
    fn describe(&self, cx: &Context, space: &SpaceId) -> Option<api::MassOverwrite> {
        let author = NodeId::from_bytes(&self.facts.author).ok()?;
        let before_unix_ms = self.before_ms();
        let before = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(before_unix_ms));
        Some(build!(api::MassOverwrite {
            space: space.to_string(),
            author: author.to_string(),
            by: if author == cx.me { "This device".to_owned() } else { cx.called(&author) },
            files: self.paths.len() as u64,
            paths: self.paths.keys().take(NAMED).map(show).collect(),
            before_unix_ms,
            kept_until_unix_ms: self.facts.noticed_ms.saturating_add(SPARED_MS),
            undo: format!("cosync overwrites undo {before}"),
            is_news: true,
        }))
    }
}
