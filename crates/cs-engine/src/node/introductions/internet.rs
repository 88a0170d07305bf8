//! Decides which devices are sought through the BitTorrent DHT, and how often it is asked (NODE-88).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Finding, InternetQuery, InternetUse, Level, Problem, ProblemCode};
use cs_proto::build;

use super::meeting::{InternetNews, Meeting, Obstacle, step};
use crate::base::context::Context;
use crate::base::ports::InternetStep;
use crate::node::joining::Joining;
use crate::space::spaces::Spaces;

/// The key prefix of the choice, followed by the ID of the space.
const CHOSEN: &[u8] = b"internet/";

/// The key of the nodes of the DHT that have answered last.
const NODES: &[u8] = b"internet-nodes";

/// The shortest time between two lookups. A write sends a node up to three packets, and libtorrent bans an
/// address that sends it more than five a second.
const PACE: Duration = Duration::from_secs(1);

/// The most devices that are sought at a time.
const MEETINGS_MAX: usize = 32;

const REBUILD: &str = "Install a cosync with the feature `internet`, or use a server: `cosync help serve`.";

/// A device that is sought.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sought {
    /// The maker of the invitation with this secret.
    Inviter(NodeId, [u8; 16]),
    /// The holder of the invitation with this secret.
    Invited([u8; 16]),
    Member(NodeId),
}

/// The use of the BitTorrent DHT.
#[derive(Default)]
pub(crate) struct Internet {
    /// Whether the driver carries out [`InternetStep`]s.
    pub(super) is_available: bool,
    chosen: BTreeSet<SpaceId>,
    meetings: BTreeMap<Sought, Meeting>,
    begun: u64,
    /// The earliest time of the next lookup.
    free_at: Duration,
    /// Whether the driver has got the stored nodes of the DHT since it last rested.
    is_joined: bool,
}

impl Internet {
    pub(super) fn load(cx: &Context) -> Self {
        let stored = cx.store.local_prefix(CHOSEN).into_iter().filter(|(_, value)| value[..] == [1]);
        let ids = stored.filter_map(|(key, _)| key.get(CHOSEN.len()..)?.try_into().ok());
        Self { chosen: ids.map(SpaceId::from_bytes).collect(), ..Self::default() }
    }

    pub(crate) fn is_chosen(&self, space: &SpaceId) -> bool {
        self.chosen.contains(space)
    }

    /// Whether the devices of any space can find this one through the DHT.
    pub(crate) fn is_used(&self) -> bool {
        self.is_available && !self.chosen.is_empty()
    }

    pub(crate) fn choose(&mut self, cx: &mut Context, space: SpaceId, is_on: bool) {
        let is_changed = if is_on { self.chosen.insert(space) } else { self.chosen.remove(&space) };
        if is_changed {
            cx.store.put_local(&[CHOSEN, space.as_bytes()].concat(), &[u8::from(is_on)]);
        }
    }

    /// Forgets the choice for spaces that this device has left.
    pub(super) fn forget_others(&mut self, cx: &mut Context, spaces: &Spaces) {
        let left: Vec<SpaceId> = self.chosen.iter().filter(|id| !spaces.contains_key(*id)).copied().collect();
        left.into_iter().for_each(|space| self.choose(cx, space, false));
    }

    /// Shows or changes the choice, for `internet`.
    pub(super) fn answer(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        query: &InternetQuery,
    ) -> Result<InternetUse, Problem> {
        if query.is_on == Some(true) && !self.is_available {
            return Err(Problem::new(
                ProblemCode::Usage,
                "This cosync was built without `--internet`.",
                REBUILD,
            ));
        }
        if let Some(is_on) = query.is_on {
            self.choose(cx, spaces.find(query.space.as_deref())?, is_on);
        }
        let spaces = self.chosen.iter().map(ToString::to_string).collect();
        Ok(build!(InternetUse { is_available: self.is_available, spaces }))
    }

    /// Sets the devices that are sought, the most urgent first.
    pub(super) fn seek(&mut self, cx: &mut Context, sought: impl Iterator<Item = Sought>) {
        let sought: BTreeSet<Sought> =
            sought.take(if self.is_available { MEETINGS_MAX } else { 0 }).collect();
        if sought.is_empty() && !self.meetings.is_empty() {
            step(cx, InternetStep::Rest);
            self.is_joined = false;
        }
        self.meetings.retain(|known, _| sought.contains(known));
        for one in sought {
            if !self.meetings.contains_key(&one) {
                self.begun += 1;
                self.meetings.extend(meeting(cx, self.begun, one).map(|meeting| (one, meeting)));
            }
        }
    }

    pub(super) fn is_seeking(&self) -> bool {
        !self.meetings.is_empty()
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        let lookup_at = self.meetings.values().filter_map(Meeting::lookup_at).min();
        let rounds = self.meetings.values().filter_map(Meeting::round_at);
        rounds.chain(lookup_at.map(|at| at.max(self.free_at))).min()
    }

    pub(super) fn handle_timeout(&mut self, cx: &mut Context) {
        self.meetings.values_mut().for_each(|meeting| meeting.punch(cx));
        // Many absent devices together cost as much as two.
        let thrift = self.meetings.len().div_ceil(2) as u32;
        let due = self.meetings.values_mut().filter(|it| it.lookup_at().is_some_and(|at| at <= cx.now));
        if let Some(meeting) = due.min_by_key(|it| it.lookup_at()).filter(|_| self.free_at <= cx.now) {
            self.free_at = cx.now + PACE;
            if !std::mem::replace(&mut self.is_joined, true)
                && let Some(nodes) = cx.store.local(NODES).and_then(|bytes| minicbor::decode(&bytes).ok())
            {
                step(cx, InternetStep::Know { nodes });
            }
            meeting.look_up(cx, thrift);
        }
    }

    /// Takes the result of a step. Returns a device with the addresses at which to dial it.
    pub(super) fn on_news(
        &mut self,
        cx: &mut Context,
        number: u64,
        news: InternetNews,
    ) -> Option<(NodeId, Vec<SocketAddr>)> {
        if let InternetNews::Known(nodes) = &news {
            cx.store.put_local(NODES, &minicbor::to_vec(nodes).expect("writing to a vector cannot fail"));
        }
        self.meetings.values_mut().find(|meeting| meeting.number == number)?.on_news(cx, news)
    }

    /// Returns why a join has not reached its inviter, if the invitation leads through the DHT.
    pub(crate) fn failure(&self, join: &Joining) -> Option<Problem> {
        let ticket = join.ticket().filter(|ticket| ticket.internet)?;
        let (what, hint) = match self.meetings.get(&Sought::Inviter(ticket.inviter, ticket.secret)) {
            Some(meeting) => explain(meeting.obstacle()),
            None if self.is_available => return None,
            None => ("This cosync was built without `--internet`, which the invitation uses.", REBUILD),
        };
        let what = format!("The inviting device {} cannot be reached. {what}", ticket.inviter.short());
        Some(Problem::new(ProblemCode::Unreachable, what, format!("{hint} The invitation remains valid.")))
    }

    /// Returns for each member that is sought why it is not connected, for `doctor`.
    pub(crate) fn findings(&self, cx: &Context) -> Vec<(NodeId, Finding)> {
        let finding = |(sought, meeting): (&Sought, &Meeting)| {
            let Sought::Member(member) = *sought else { return None };
            let obstacle = meeting.obstacle();
            let (what, hint) = explain(obstacle);
            let is_lasting = matches!(obstacle, Obstacle::Routers | Obstacle::NoStun);
            let level = if is_lasting { Level::Problem } else { Level::Waiting };
            let (finding, advice) = (what.to_owned(), Some(hint.to_owned()));
            Some((member, Finding { level, subject: cx.called(&member), finding, advice }))
        };
        self.meetings.iter().filter_map(finding).collect()
    }
}

/// Begins a meeting. Two members derive its secret from their own keys, so no third one knows it.
fn meeting(cx: &Context, number: u64, sought: Sought) -> Option<Meeting> {
    let of_invitation =
        |secret: [u8; 16]| blake3::derive_key("cosync 2026 meeting by an invitation", &secret);
    let (secret, is_first, peer) = match sought {
        Sought::Inviter(inviter, secret) => (of_invitation(secret), false, Some(inviter)),
        Sought::Invited(secret) => (of_invitation(secret), true, None),
        Sought::Member(peer) => {
            let shared = cx.key.shared_with(&peer)?;
            (blake3::derive_key("cosync 2026 meeting of two members", &*shared), cx.me < peer, Some(peer))
        }
    };
    Some(Meeting::new(cx.now, number, secret, is_first, peer))
}

/// Returns an obstacle as a sentence, and what to do about it.
fn explain(obstacle: Obstacle) -> (&'static str, &'static str) {
    match obstacle {
        Obstacle::NoDht => (
            "No node of the BitTorrent DHT has answered.",
            "Check the network and the setting `internet-bootstrap`. Where UDP is blocked, you need a \
             server: `cosync help serve`.",
        ),
        Obstacle::NoAnswer => (
            "It has not answered through the BitTorrent DHT.",
            "Check that cosync runs there, that `cosync internet` there lists the space, and that its clock is \
             right. If one device has only IPv4 and the other only IPv6, you need a server: `cosync help serve`.",
        ),
        Obstacle::Punching => (
            "It has answered through the BitTorrent DHT, and no path is open yet.",
            "This can take half a minute.",
        ),
        Obstacle::NoStun => (
            "It has answered, but no STUN server has given one of the two devices its public address.",
            "Check the setting `stun-servers` on both.",
        ),
        Obstacle::Routers => (
            "It has answered, but the two routers allow no direct path, so a relay is needed.",
            "Run `cosync serve --room 10GB` on a machine with a public address, and paste its token on a device \
             that manages the space. Or name a TURN server in the setting `relays`, or turn on UPnP in one router.",
        ),
    }
}
