//! The aggregation tree. Each node reports to its parent, and the root publishes the totals to all
//! nodes (SHARD-16 to SHARD-19).

mod children;
mod config;
mod digest;
mod message;

use core::time::Duration;
use std::collections::{BTreeSet, VecDeque};

use cs_identity::NodeId;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::summary::Summary;
use children::Children;

pub use config::{TreeConfig, TreeConfigError};
pub use digest::{Aggregate, Coverage, Digest, Frequent, Spread};
pub use message::{MAX_TREE_MESSAGE, Report, TreeFault, TreeMessage};

/// A steady peer gets unchanged values this many times, since it may not have known its place at first.
const REPEATS: u32 = 2;

/// After that it gets them only once in this many intervals.
const REMINDER: u32 = 30;

/// An input of [`Tree`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum TreeInput<'a> {
    /// A message arrived from a peer that the transport has authenticated.
    Message {
        /// The sender.
        from: NodeId,
        /// The received bytes.
        bytes: &'a [u8],
    },
}

/// An action that the caller must carry out.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum TreeOutput {
    /// Send these bytes. Lost, repeated and reordered messages do no harm.
    Send {
        /// The parent or a child.
        to: NodeId,
        /// The message, at most [`MAX_TREE_MESSAGE`] bytes.
        bytes: Vec<u8>,
    },
    /// [`Tree::view`] returns a new digest.
    View,
}

/// Counts since the start.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct TreeCounters {
    /// Summaries sent to the parent.
    pub reports_sent: u64,
    /// Summaries accepted from children.
    pub reports_taken: u64,
    /// Received summaries that were not newer than the known one.
    pub reports_stale: u64,
    /// Summaries dropped because their children were silent.
    pub children_lost: u64,
}

/// A state machine for one node of the aggregation tree: a leaf, a hub, the lead of a region or the
/// root.
///
/// The node keeps the latest summary of each child. It merges them with its own. It reports the
/// result to its parent every 10 s, and at once when its place changed. A new report of a child
/// replaces the old one, so nothing counts twice if messages are repeated or reordered. A child
/// with an unchanged summary sends only its version and age. If the parent does not have that
/// version, it asks for the report. After 35 s of silence, a child no longer counts.
///
/// The root makes a [`Digest`] of its summary every 10 s and sends it to the children that
/// report, which pass it on. A node that gets no digest for 35 s makes a digest of its own summary. So a part of the
/// network that is cut off continues alone.
///
/// [`set_place`](Self::set_place) and [`admit`](Self::admit) name the parent and the children. The
/// application can take both from [`Roles`](crate::Roles). A parent admits only children of lower
/// levels, so the tree has no cycles. Messages of other nodes are refused.
#[derive(Debug)]
pub struct Tree {
    config: TreeConfig,
    me: NodeId,
    epoch: Duration,
    now: Duration,
    rng: ChaCha8Rng,
    level: u8,
    parent: Option<NodeId>,
    local: Summary,
    local_at: Duration,
    children: Children,
    merged: Summary,
    /// Rises with each change of the merged summary.
    version: u64,
    /// The version that was last sent to the parent.
    told: Option<u64>,
    report_at: Duration,
    digest: Option<(Duration, Digest)>,
    digest_version: u64,
    steady: BTreeSet<NodeId>,
    /// The intervals since the summary, the place or a child's report last changed.
    calm_rounds: u32,
    outbox: VecDeque<TreeOutput>,
    counters: TreeCounters,
}

impl Tree {
    /// Creates the state machine of a leaf (level 0) without a parent. `now` is the time since a
    /// fixed moment that the caller chooses. `seed` is the only source of random numbers. These
    /// numbers spread the reports of many nodes over the interval.
    ///
    /// # Errors
    /// [`TreeConfigError`] names the wrong setting.
    pub fn new(
        config: TreeConfig,
        me: NodeId,
        now: Duration,
        seed: [u8; 32],
    ) -> Result<Self, TreeConfigError> {
        config.check()?;
        let mut rng = ChaCha8Rng::from_seed(seed);
        let report_at = config.report_interval.mul_f64(rng.random_range(0.01..1.0));
        Ok(Self {
            config,
            me,
            epoch: now,
            now: Duration::ZERO,
            rng,
            level: 0,
            parent: None,
            local: Summary::of_one(),
            local_at: Duration::ZERO,
            children: Children::default(),
            merged: Summary::of_one(),
            version: 1,
            told: None,
            report_at,
            digest: None,
            digest_version: 0,
            steady: BTreeSet::new(),
            calm_rounds: 0,
            outbox: VecDeque::new(),
            counters: TreeCounters::default(),
        })
    }

    /// Sets the summary of this node itself. It always counts as one node, and is part of the next
    /// report.
    pub fn set_local(&mut self, now: Duration, local: Summary) {
        self.advance_clock(now);
        self.local = Summary { nodes: 1, ..local };
        self.local_at = self.now;
        self.merge();
    }

    /// Sets the level of this node (0 for a leaf, up to 3) and its parent. The node informs its
    /// former parent, so that it is not counted twice. It drops children whose level is no longer
    /// lower than its own.
    pub fn set_place(&mut self, now: Duration, level: u8, parent: Option<NodeId>) {
        self.advance_clock(now);
        let parent = parent.filter(|parent| *parent != self.me);
        if parent != self.parent {
            if let Some(former) = self.parent {
                self.send(former, &TreeMessage::Bye { epoch: self.config.epoch, version: self.version });
                // If this node returns to that parent, its report must be newer than the Bye.
                self.version += 1;
            }
            self.parent = parent;
            self.told = None;
            self.digest = None;
        }
        self.level = level.min(config::TOP_LEVEL);
        self.children.keep_below(self.level);
        self.calm_rounds = 0;
        self.merge();
        self.report_soon();
    }

    /// Sets the *steady* peers. Messages to and from them are never lost, and the caller changes the parent or
    /// dismisses the child when one goes. Their values then hold without repetition, so an idle tree is almost
    /// silent. Both sides must count each other as steady.
    pub fn set_steady(&mut self, peers: BTreeSet<NodeId>) {
        self.steady = peers;
    }

    /// Accepts reports of a child on `level` from now on. Does nothing if that level is not lower
    /// than that of this node, or if there are `children_max` children.
    pub fn admit(&mut self, now: Duration, child: NodeId, level: u8) {
        self.advance_clock(now);
        if level < self.level && child != self.me {
            self.children.admit(child, level, self.config.children_max);
        }
        self.merge();
    }

    /// Drops the report of a child, and accepts no further reports from it.
    pub fn dismiss(&mut self, now: Duration, child: NodeId) {
        self.advance_clock(now);
        self.children.dismiss(&child);
        self.merge();
    }

    /// Handles a received message.
    ///
    /// # Errors
    /// [`TreeFault`] if the sender broke the protocol. Only the clock has changed.
    pub fn handle_input(&mut self, now: Duration, input: TreeInput<'_>) -> Result<(), TreeFault> {
        self.advance_clock(now);
        let TreeInput::Message { from, bytes } = input;
        match TreeMessage::from_bytes(bytes)? {
            TreeMessage::Report(report) => self.take_report(from, report),
            TreeMessage::Still { epoch, version, age_ms } => {
                if !self.children.contains(&from) {
                    return Err(TreeFault::NotAChild);
                }
                let age = Duration::from_millis(age_ms);
                if !self.children.refresh(&from, (epoch, version), self.now, age) {
                    self.send(from, &TreeMessage::Ask);
                }
                Ok(())
            }
            TreeMessage::Bye { epoch, version } => {
                if !self.children.contains(&from) {
                    return Err(TreeFault::NotAChild);
                }
                self.children.silence(&from, (epoch, version));
                self.merge();
                Ok(())
            }
            TreeMessage::Ask if self.parent == Some(from) => {
                self.told = None;
                self.report_soon();
                Ok(())
            }
            TreeMessage::Digest(digest) if self.parent == Some(from) => {
                self.take_digest(digest);
                Ok(())
            }
            TreeMessage::Ask | TreeMessage::Digest(_) => Err(TreeFault::NotTheParent),
        }
    }

    /// Does what is due at `now`. Calls that are early, late or repeated do no harm.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.advance_clock(now);
        self.steady.iter().for_each(|child| self.children.keep(child, self.now));
        if self.has_steady_parent()
            && let Some((at, _)) = &mut self.digest
        {
            *at = self.now;
        }
        let lost = self.children.forget_silent(self.now, self.config.child_lifetime);
        if lost > 0 {
            self.counters.children_lost += lost;
            self.merge();
        }
        if self.report_at <= self.now {
            self.report();
            self.publish();
            self.calm_rounds = self.calm_rounds.wrapping_add(1);
            let jitter = self.rng.random_range(0.9..1.1);
            self.report_at = self.now + self.config.report_interval.mul_f64(jitter);
        }
    }

    /// Returns the next thing to do, oldest first. After `None`, wait.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<TreeOutput> {
        self.outbox.pop_front()
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next. It is always later than the time
    /// of the last such call.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        let silent = self.children.next_silent(self.config.child_lifetime);
        let next = silent.map_or(self.report_at, |at| at.min(self.report_at));
        Some(self.epoch.saturating_add(next))
    }

    /// The summary of this node and all nodes below it, with its coverage and its age at `now`.
    #[must_use]
    pub fn aggregate(&self, now: Duration) -> Aggregate<'_> {
        let now = now.saturating_sub(self.epoch).max(self.now);
        let local = now.saturating_sub(self.local_at);
        let (children, silent, oldest) = self.children.coverage(now);
        let coverage = Coverage { nodes: self.merged.nodes, children, silent };
        Aggregate { summary: &self.merged, coverage, age: oldest.map_or(local, |oldest| oldest.max(local)) }
    }

    /// The newest digest of the whole tree, with its age at `now`. If the parent sent none for
    /// `child_lifetime`, this node makes one from its own summary.
    #[must_use]
    pub fn view(&self, now: Duration) -> Digest {
        let inner = now.saturating_sub(self.epoch).max(self.now);
        match &self.digest {
            Some((at, digest)) if inner.saturating_sub(*at) <= self.config.child_lifetime => {
                digest.aged(inner.saturating_sub(*at))
            }
            _ => self.own_digest(inner),
        }
    }

    /// Whether [`view`](Self::view) returns a digest of the parent.
    #[must_use]
    pub fn is_connected(&self, now: Duration) -> bool {
        let now = now.saturating_sub(self.epoch).max(self.now);
        self.digest.as_ref().is_some_and(|(at, _)| now.saturating_sub(*at) <= self.config.child_lifetime)
    }

    /// The admitted children.
    pub fn children(&self) -> impl Iterator<Item = NodeId> {
        self.children.ids()
    }

    /// Counts since the start.
    #[must_use]
    pub fn counters(&self) -> TreeCounters {
        self.counters
    }

    fn advance_clock(&mut self, now: Duration) {
        self.now = self.now.max(now.saturating_sub(self.epoch));
    }

    fn take_report(&mut self, from: NodeId, report: Report) -> Result<(), TreeFault> {
        let level = self.children.level(&from).ok_or(TreeFault::NotAChild)?;
        let quota = self.config.quota(level);
        let summary = self.config.limits.check(report.summary, quota)?;
        let age = Duration::from_millis(report.age_ms);
        if self.children.replace(&from, (report.epoch, report.version), summary, self.now, age) {
            self.counters.reports_taken += 1;
            self.calm_rounds = 0;
            self.merge();
        } else {
            self.counters.reports_stale += 1;
        }
        Ok(())
    }

    /// Accepts a digest and passes it on. A digest of the same root must be newer than the known
    /// one. A digest of another root always replaces it.
    fn take_digest(&mut self, digest: Digest) {
        if let Some((_, known)) = &self.digest
            && known.root == digest.root
            && (known.epoch, known.version) >= (digest.epoch, digest.version)
        {
            return;
        }
        for child in self.children.reporting().collect::<Vec<_>>() {
            self.send(child, &TreeMessage::Digest(digest.clone()));
        }
        self.digest = Some((self.now, digest));
        self.outbox.push_back(TreeOutput::View);
    }

    fn merge(&mut self) {
        let mut merged = self.local.clone();
        self.children.summaries().for_each(|summary| merged.merge(summary));
        if merged != self.merged {
            self.merged = merged;
            self.calm_rounds = 0;
            self.version += 1;
        }
    }

    /// Reports after a hundredth of the interval, so that several changes at once need only one
    /// report.
    fn report_soon(&mut self) {
        self.report_at = self.report_at.min(self.now + self.config.report_interval / 100);
    }

    fn report(&mut self) {
        let Some(parent) = self.parent else { return };
        let age_ms = self.aggregate(self.epoch + self.now).age.as_millis() as u64;
        let (epoch, version) = (self.config.epoch, self.version);
        if self.told == Some(version) {
            if self.needs_repetition(&parent) {
                self.send(parent, &TreeMessage::Still { epoch, version, age_ms });
            }
            return;
        }
        let summary = self.merged.clone();
        self.send(parent, &TreeMessage::Report(Report { epoch, version, age_ms, summary }));
        self.told = Some(version);
        self.counters.reports_sent += 1;
    }

    /// The root sends its children a new digest. Another node does so if it gets none from its parent. It
    /// repeats that of a steady parent in its own name, since a child takes only a new version.
    fn publish(&mut self) {
        let is_connected = self.is_connected(self.epoch + self.now);
        if is_connected && !self.has_steady_parent() {
            return;
        }
        self.digest_version += 1;
        let digest = if is_connected {
            let of_parent = self.view(self.epoch + self.now);
            Digest { root: self.me, epoch: self.config.epoch, version: self.digest_version, ..of_parent }
        } else {
            self.digest = None;
            self.own_digest(self.now)
        };
        for child in self.children.reporting().filter(|it| self.needs_repetition(it)).collect::<Vec<_>>() {
            self.send(child, &TreeMessage::Digest(digest.clone()));
        }
        self.outbox.push_back(TreeOutput::View);
    }

    fn has_steady_parent(&self) -> bool {
        self.parent.is_some_and(|parent| self.steady.contains(&parent))
    }

    fn needs_repetition(&self, peer: &NodeId) -> bool {
        !self.steady.contains(peer) || self.calm_rounds < REPEATS || self.calm_rounds.is_multiple_of(REMINDER)
    }

    fn own_digest(&self, now: Duration) -> Digest {
        let aggregate = self.aggregate(self.epoch + now);
        Digest::of(&aggregate, self.me, self.config.epoch, self.digest_version)
    }

    fn send(&mut self, to: NodeId, message: &TreeMessage) {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        self.outbox.push_back(TreeOutput::Send { to, bytes });
    }
}
