//! Describes mass overwrites, with the command that undoes each.

use std::time::{Duration, UNIX_EPOCH};

use cs_folder::RelPath;
use cs_identity::{NodeId, SpaceId};
use cs_proto::{api, build};

use crate::base::context::Context;
use crate::base::event::Event;
use crate::base::text::{NAMED, show};
use crate::files::overwrites::{Mass, Overwrites, SPARED_MS};
use crate::files::paths::Paths;
use crate::files::tree::Tree;

/// How long `status` names a mass overwrite, in milliseconds.
const SHOWN_MS: u64 = 7 * 24 * 3600 * 1000;

/// The number of paths by which a mass is found to be undone.
const SAMPLE: usize = 256;

/// The end of the year 9999, the last time that RFC 3339 can show, in Unix milliseconds.
const LAST_MS: u64 = 253_402_300_799_999;

impl Overwrites {
    /// Lists the masses whose old versions are spared, the oldest first.
    pub(crate) fn list(&self, cx: &Context, space: &SpaceId, tree: &Tree) -> Vec<api::MassOverwrite> {
        let has_earlier_bytes = |path: &RelPath| {
            let bytes = tree.node(path).and_then(|node| node.winner()?.content.any_version());
            bytes.is_none_or(|bytes| self.masses.iter().any(|mass| mass.spared.contains(&bytes)))
        };
        let describe = |mass: &Mass| {
            // That holds for a mass that was undone, and for the undoing itself.
            let is_undone = mass.paths.iter().step_by(1 + mass.paths.len() / SAMPLE).all(has_earlier_bytes);
            let is_news = !is_undone && cx.unix_ms() < mass.facts.noticed_ms.saturating_add(SHOWN_MS);
            Some(build!(api::MassOverwrite { is_news, ..mass.describe(cx, space)? }))
        };
        let mut list: Vec<_> =
            self.masses.iter().filter(|it| !it.paths.is_empty()).filter_map(describe).collect();
        list.sort_by_key(|mass| mass.before_unix_ms);
        list
    }

    /// Returns the decision that a person must make if new content does not fit on the disk.
    pub(crate) fn no_room_notice(&self, paths: &Paths) -> Option<String> {
        let text = "The disk has no room for both the new content and the versions before a mass overwrite, so \
                    the new content waits. Make room, or decide: `cosync overwrites` shows how to undo the \
                    overwrite, and `cosync overwrites accept` allows removing the old versions.";
        self.spared().next()?;
        paths.is_disk_full().then(|| text.to_owned())
    }
}

impl Mass {
    fn describe(&self, cx: &Context, space: &SpaceId) -> Option<api::MassOverwrite> {
        let author = NodeId::from_bytes(&self.facts.author).ok()?;
        let before_unix_ms = (self.facts.began >> 16).saturating_sub(1).min(LAST_MS);
        let before = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(before_unix_ms));
        Some(build!(api::MassOverwrite {
            space: space.to_string(),
            author: author.to_string(),
            by: if author == cx.me { "This device".to_owned() } else { cx.called(&author) },
            files: self.paths.len() as u64,
            paths: self.paths.iter().take(NAMED).map(show).collect(),
            before_unix_ms,
            kept_until_unix_ms: self.facts.noticed_ms.saturating_add(SPARED_MS),
            undo: format!("cosync restore --at {before}"),
            is_news: true,
        }))
    }

    /// Reports a new mass in the log, and to the programs that follow events.
    pub(super) fn announce(&self, cx: &mut Context, (space, name): (SpaceId, &str)) {
        let (Some(mass), Ok(author)) = (self.describe(cx, &space), NodeId::from_bytes(&self.facts.author))
        else {
            return;
        };
        let event = api::Event::new(cx.unix_ms(), "mass-overwrite", true, mass.to_string());
        cx.changes.add(build!(api::Event { space: Some(name.to_owned()), ..event }), None);
        cx.event(Event::MassOverwrite { space, author, files: mass.files, undo: mass.undo });
    }
}
