//! The last report of each child (SHARD-17).

use core::time::Duration;
use std::collections::BTreeMap;

use cs_identity::NodeId;

use crate::summary::Summary;

/// The epoch and the version of a report. The epoch rises with each start of the child, and the
/// version with each change.
pub(crate) type Version = (u64, u64);

#[derive(Debug, Default)]
pub(crate) struct Children {
    all: BTreeMap<NodeId, Child>,
    /// No child with a summary was last heard before this time. It is cached, because callers ask
    /// for the next deadline after every input.
    heard_since: Option<Duration>,
}

#[derive(Debug)]
struct Child {
    level: u8,
    /// The highest version received, also after a Bye. Reports with lower versions that arrive late
    /// are ignored.
    version: Version,
    told: Option<Told>,
}

#[derive(Debug)]
struct Told {
    summary: Summary,
    heard_at: Duration,
    /// The age of the report's oldest part when it arrived.
    age: Duration,
}

impl Children {
    pub(crate) fn admit(&mut self, id: NodeId, level: u8, max: usize) {
        if let Some(child) = self.all.get_mut(&id) {
            child.level = level;
        } else if self.all.len() < max {
            self.all.insert(id, Child { level, version: (0, 0), told: None });
        }
    }

    pub(crate) fn dismiss(&mut self, id: &NodeId) {
        self.all.remove(id);
    }

    pub(crate) fn keep_below(&mut self, level: u8) {
        self.all.retain(|_, child| child.level < level);
    }

    pub(crate) fn contains(&self, id: &NodeId) -> bool {
        self.all.contains_key(id)
    }

    pub(crate) fn level(&self, id: &NodeId) -> Option<u8> {
        self.all.get(id).map(|child| child.level)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.all.keys().copied()
    }

    /// The children whose report counts.
    pub(crate) fn reporting(&self) -> impl Iterator<Item = NodeId> {
        self.all.iter().filter(|(_, child)| child.told.is_some()).map(|(id, _)| *id)
    }

    pub(crate) fn summaries(&self) -> impl Iterator<Item = &Summary> {
        self.all.values().filter_map(|child| child.told.as_ref()).map(|told| &told.summary)
    }

    /// Replaces the summary of a child by a newer one. Returns false if it is not newer. A summary
    /// of the same version is accepted if the old one was dropped.
    pub(crate) fn replace(
        &mut self,
        id: &NodeId,
        version: Version,
        summary: Summary,
        now: Duration,
        age: Duration,
    ) -> bool {
        let Some(child) = self.all.get_mut(id) else { return false };
        let is_newer = version > child.version || (version == child.version && child.told.is_none());
        if is_newer {
            child.version = version;
            child.told = Some(Told { summary, heard_at: now, age });
            self.heard_since.get_or_insert(now);
        }
        is_newer
    }

    /// Handles the message that a child's summary of this version is unchanged. Returns false if
    /// this node lacks that summary and should ask for it. Older versions are ignored.
    pub(crate) fn refresh(&mut self, id: &NodeId, version: Version, now: Duration, age: Duration) -> bool {
        let Some(child) = self.all.get_mut(id) else { return true };
        if version < child.version {
            return true;
        }
        match &mut child.told {
            Some(told) if child.version == version => {
                (told.heard_at, told.age) = (now, age);
                true
            }
            _ => false,
        }
    }

    /// Lets the summary of a child count as if it had just been repeated.
    pub(crate) fn keep(&mut self, id: &NodeId, now: Duration) {
        if let Some(told) = self.all.get_mut(id).and_then(|child| child.told.as_mut()) {
            told.heard_at = now;
        }
    }

    /// Handles a Bye: the child now reports to another parent. Its summaries up to this version no
    /// longer count.
    pub(crate) fn silence(&mut self, id: &NodeId, version: Version) {
        if let Some(child) = self.all.get_mut(id)
            && version >= child.version
        {
            child.version = (version.0, version.1.saturating_add(1));
            child.told = None;
        }
    }

    /// Drops the summaries of silent children, and returns their number.
    pub(crate) fn forget_silent(&mut self, now: Duration, lifetime: Duration) -> u64 {
        if self.next_silent(lifetime).is_none_or(|at| at > now) {
            return 0;
        }
        let mut lost = 0;
        for child in self.all.values_mut() {
            if child.told.as_ref().is_some_and(|told| told.heard_at + lifetime <= now) {
                child.told = None;
                lost += 1;
            }
        }
        self.heard_since = self.all.values().filter_map(|child| Some(child.told.as_ref()?.heard_at)).min();
        lost
    }

    /// The earliest time at which a child can have been silent for too long.
    pub(crate) fn next_silent(&self, lifetime: Duration) -> Option<Duration> {
        self.heard_since.map(|at| at + lifetime)
    }

    /// The number of children with a summary, the number of silent ones, and the age of the oldest
    /// part of all summaries.
    pub(crate) fn coverage(&self, now: Duration) -> (u32, u32, Option<Duration>) {
        let told = || self.all.values().filter_map(|child| child.told.as_ref());
        let oldest = told().map(|told| told.age.saturating_add(now.saturating_sub(told.heard_at))).max();
        let count = told().count() as u32;
        (count, self.all.len() as u32 - count, oldest)
    }
}
