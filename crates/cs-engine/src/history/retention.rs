//! Decides which old versions the policies and the named moments keep (NODE-123).
//!
//! A version is kept if it belongs to a kept state. Keepers remove content 30 days after they learn that
//! it is unused. So it is *in use* until 30 days before its end.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{ChunkId, Content, FileVersion, RelPath};
use cs_identity::control::{Policy, Verdict};
use cs_identity::{BlindPath, OpId, Signed};
use cs_proto::api::{Retention, Safety};
use cs_proto::wire::RETENTION_DAYS;
use cs_store::Operation;

use crate::backup::OldVersion;
use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::State;
use crate::files::tree::Head;
use crate::history::restore::Past;
use crate::replica::body::KIND_FILE;
use crate::replica::keys::document_id;
use crate::replica::prune_list::DAY;
use crate::replica::{Body, Replica};

/// The optional field of a policy with the four times of a [`Retention`], 4 bytes each, little-endian.
const THINNING: u8 = 128;

/// Returns the retention that a policy states. An older node changes only the longest time, and the
/// thinning then ends.
pub(crate) fn stated_in(policy: &Policy) -> Option<Retention> {
    let mut retention = Retention::default();
    let longest = policy.retention_days.map(|days| if days == 0 { u32::MAX } else { days })?;
    let times = policy.optional(THINNING).and_then(|body| <[_; 4]>::try_from(body.as_chunks().0).ok());
    let thinned =
        times.map(|times| times.map(u32::from_le_bytes)).filter(|days| days.iter().max() == Some(&longest));
    retention.days = thinned.unwrap_or([longest, 0, 0, 0]);
    retention.days[0] = retention.days[0].max(Retention::LEAST_DAYS);
    Some(retention)
}

pub(crate) fn state_in(policy: &mut Policy, retention: Retention) {
    policy.retention_days = Some(if retention.longest() == u32::MAX { 0 } else { retention.longest() });
    let is_thinned = retention.longest() > retention.days[0];
    policy.set_optional(THINNING, is_thinned.then(|| retention.days.map(u32::to_le_bytes).concat()));
}

/// The states of a space that are kept.
pub(crate) struct Schedule {
    policies: BTreeMap<BlindPath, Retention>,
    /// The named moments, in Unix milliseconds.
    moments: Vec<u64>,
}

impl Schedule {
    pub(crate) fn new(replica: &Replica, moments: &BTreeMap<String, u64>) -> Self {
        let policies = replica.members.stated_policies().into_iter();
        let policies = policies.filter_map(|(prefix, policy)| Some((prefix, stated_in(&policy)?))).collect();
        Self { policies, moments: moments.values().copied().collect() }
    }

    pub(crate) fn of(&self, path: &BlindPath) -> Retention {
        // The last match has the longest prefix.
        self.policies
            .iter()
            .rfind(|(prefix, _)| prefix.is_prefix_of(path))
            .map(|(_, it)| *it)
            .unwrap_or_default()
    }

    /// Returns for how long a folder keeps old versions. It does not thin them: only its room limits them.
    /// That of a program keeps none, unless a policy asks for them.
    pub(crate) fn age_in_folders(&self, is_of_program: bool) -> Duration {
        let days =
            self.policies.values().map(Retention::longest).chain(self.moments.iter().map(|_| u32::MAX));
        DAY * days.fold(if is_of_program { 0 } else { Retention::LEAST_DAYS }, u32::max)
    }

    /// Returns the first state from a time on that is kept at `now_ms`.
    fn first_from(&self, path: &BlindPath, unix_ms: u64, now_ms: u64) -> u64 {
        let named = self.moments.iter().copied().filter(|moment| *moment >= unix_ms);
        named.fold(self.of(path).first_from(unix_ms, now_ms), u64::min)
    }
}

impl Past<'_> {
    fn path_if_old(&self, cx: &Context, version: &OpId) -> Option<RelPath> {
        let (FileVersion { path, .. }, _) = self.version(cx, version)?;
        let heads = self.tree.node(&path).map(|node| node.heads()).unwrap_or_default();
        heads.iter().all(|head| head.id != *version).then_some(path)
    }

    /// Returns the old ones among some versions, each with its path.
    pub(crate) fn old_among<'v>(
        &self,
        cx: &Context,
        versions: impl IntoIterator<Item = &'v OpId>,
    ) -> BTreeMap<OpId, RelPath> {
        versions.into_iter().filter_map(|id| Some((*id, self.path_if_old(cx, id)?))).collect()
    }

    /// Adds to a report the old versions among those that keepers lack, and the named moments that need them.
    pub(crate) fn note_lacking(
        &self,
        cx: &Context,
        lacking: &BTreeMap<OpId, ChunkId>,
        moments: &BTreeMap<String, u64>,
        safety: &mut Safety,
    ) {
        for (id, chunk) in lacking {
            let Some(path) = self.path_if_old(cx, id) else { continue };
            safety.old_versions_lacking += 1;
            for (name, unix_ms) in moments {
                if let Ok(State::File(then)) = self.state_at(cx, &path, unix_ms << 16 | 0xffff)
                    && (then.id == *id || then.content.refs().iter().any(|it| it.id == *chunk))
                {
                    safety.incomplete_moments.insert(name.clone(), show(&path));
                }
            }
        }
    }

    /// Returns the versions of a file that are kept, and are not among its newest ones.
    pub(crate) fn old_versions(&self, cx: &Context, schedule: &Schedule, path: &RelPath) -> Vec<OldVersion> {
        let Self { replica, tree, .. } = self;
        let blind = replica.prefix_of(path);
        let mut all = cx.store.document(&replica.id, &document_id(KIND_FILE, &blind));
        let noticed = |it: &Signed<Operation>| tree.noticed(&it.id(), it.clock);
        let verdicts = replica.verdicts(cx, &all);
        // Only the ends of a forked log are endorsed, but a rewind also finds the versions before them.
        let is_forked = |id: &OpId| tree.forked().contains(id);
        let counts =
            |it: &Signed<Operation>| verdicts.get(&it.id()) == Some(&Verdict::Valid) || is_forked(&it.id());
        all.retain(|it| counts(it) || tree.left_behind.has_any(path, &[it.id()]));
        let mut successors = BTreeMap::<OpId, Vec<_>>::new();
        for later in all.iter().filter(|it| counts(it) && !replica.early.contains(&it.id())) {
            let by = (replica.members.device_of(&later.author), noticed(later));
            for earlier in later.deps.iter().copied().filter(is_forked).chain(tree.behind(&later.deps)) {
                successors.entry(earlier).or_default().push(by);
            }
        }
        let heads = tree.node(path).map(|node| node.heads()).unwrap_or_default();
        let old = |it: &Signed<Operation>| {
            let id = it.id();
            let successors = successors.get(&id).map(Vec::as_slice).unwrap_or_default();
            let is_kept_at = |now_ms: u64| {
                let state = schedule.first_from(&blind, noticed(it) >> 16, now_ms);
                // Within the time for all versions, also one is kept that did not last a millisecond.
                let until = if state == noticed(it) >> 16 { noticed(it) } else { state << 16 | 0xffff };
                successors.iter().all(|(_, clock)| *clock > until) || {
                    let is_in = self.counting(cx, path, until);
                    !successors.iter().any(|(author, clock)| is_in(author, *clock))
                }
            };
            let is_gone = self.purging.covers(&blind, it.clock) || replica.prune_list.is_replaced(&id);
            if is_gone || heads.iter().any(|head| head.id == id) || !is_kept_at(cx.unix_ms()) {
                return None;
            }
            let Body::File(file) = replica.open_body(it)? else { return None };
            matches!(file.content, Content::File { size: 1.., .. }).then(|| OldVersion {
                head: Head { id, author: it.author, clock: it.clock, content: file.content },
                replaced_ms: successors.iter().map(|(_, clock)| clock >> 16).min(),
                is_in_use: is_kept_at(cx.unix_ms() + (DAY * RETENTION_DAYS).as_millis() as u64),
            })
        };
        all.iter().filter_map(old).collect()
    }
}
