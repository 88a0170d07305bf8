//! Collects the state of each device of a large space along its tree, and hands the result back (NODE-118).
//!
//! A device tells its parent about itself and all below it, and tells its children about everybody.
//! It sends only when something has changed, and devices with equal states take one bit each. So an idle
//! space costs nothing, and a busy one at most 1 kB a second on each link of the tree. News of
//! hubs do not wait for that: the tree depends on them, so late news would keep it from coming to rest.
//!
//! Two trees that have different hubs at their roots join, since each device tells all its peers its root.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::build;
use cs_proto::wire::{ABILITY_CENSUS, Census as Say, DeviceState, Frame, Key32, Places, Roll};
use cs_transport::wire::Lane;

use crate::base::context::{Context, at_the_latest};
use crate::replica::replication::roster::{Roster, Running};
use crate::replica::replication::{Link, Links, Summary};

/// The time from a change to its message. It collects changes that come together.
const GATHER: Duration = Duration::from_millis(200);

/// The pause after any message, and what each byte of a roll adds until the next roll on its link.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(1));

/// How long the news of a lost parent hold, while this device looks for another.
const ORPHANED_FOR: Duration = Duration::from_secs(10);

/// The census of one space.
#[derive(Debug, Default)]
pub(crate) struct Census {
    pub(crate) roster: Roster,
    list: List,
    /// This device, and its older peers, which cannot speak for themselves.
    own: Running,
    parent: Option<NodeId>,
    /// All devices, as the parent has told them, and until when that holds if the parent is lost.
    above: (Running, Option<Duration>),
    peers: BTreeMap<NodeId, Exchange>,
    due_at: Option<Duration>,
    quiet_until: Duration,
}

/// What this device and one peer have told each other.
#[derive(Debug, Default)]
struct Exchange {
    /// `Some` if the peer is a child.
    below: Option<Running>,
    /// Its last roll, until this device has the same list of devices.
    unread: Option<Roll>,
    root: Option<NodeId>,
    /// Unix time in milliseconds at which it last sent anything.
    heard_ms: u64,
    told: Option<Roll>,
    told_root: Option<NodeId>,
    quiet_until: Duration,
}

/// Whether a peer takes part in the census.
pub(crate) fn is_counted(link: &Link) -> bool {
    link.can(ABILITY_CENSUS) && link.rights.contains(Rights::READ)
}

impl Census {
    /// Takes all devices in ascending order. A small space has none.
    pub(crate) fn set_devices(&mut self, now: Duration, devices: &[NodeId]) {
        if self.list.devices != devices {
            self.list = List::of(devices);
            self.changed(now);
        }
    }

    /// Takes the state of this device.
    pub(crate) fn set_own(&mut self, cx: &Context, links: &Links, mine: Summary, is_hub: bool) {
        let older = links.iter().filter(|(_, link)| !link.can(ABILITY_CENSUS));
        let states = older.filter_map(|(peer, link)| Some((*peer, link.theirs?))).chain([(cx.me, mine)]);
        let own = Running { states: states.collect(), hubs: is_hub.then_some(cx.me).into_iter().collect() };
        if self.own != own {
            self.own = own;
            self.changed(cx.now);
        }
    }

    pub(crate) fn set_parent(&mut self, cx: &mut Context, to: (SpaceId, &Links), parent: Option<NodeId>) {
        if self.parent == parent {
            return;
        }
        if let Some(former) = std::mem::replace(&mut self.parent, parent) {
            self.peers.entry(former).and_modify(|it| (it.told, it.unread) = (None, None));
            send(cx, to, former, Say::Left);
            self.above.1.get_or_insert(cx.now + ORPHANED_FOR);
        }
        if let Some(parent) = parent {
            let exchange = self.peers.entry(parent).or_default();
            (exchange.below, exchange.unread, exchange.told) = (None, None, None);
        }
        self.changed(cx.now);
    }

    /// Returns the parent and the children.
    pub(crate) fn tree(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|(_, it)| it.below.is_some()).map(|(peer, _)| *peer).chain(self.parent)
    }

    /// Notes that a peer has sent a summary, and so still stands by what it has told.
    pub(crate) fn heard_from(&mut self, cx: &Context, peer: NodeId) {
        if !self.peers.contains_key(&peer) {
            self.changed(cx.now);
        }
        self.peers.entry(peer).or_default().heard_ms = cx.unix_ms();
    }

    /// Takes a message of a peer that [`is_counted`].
    pub(crate) fn hear(&mut self, cx: &Context, peer: NodeId, what: Say) {
        let is_parent = self.parent == Some(peer);
        let exchange = self.peers.entry(peer).or_default();
        exchange.heard_ms = cx.unix_ms();
        match what {
            // Two devices may choose each other for a moment, while one of them becomes a hub.
            Say::Below(roll) if is_parent => exchange.below = self.list.read(&roll),
            Say::Below(roll) => {
                exchange.below.get_or_insert_default();
                exchange.unread = Some(roll);
            }
            Say::All(mut roll) if is_parent => {
                // Only the first roll for a list names the devices that are away.
                let first = exchange.unread.take().filter(|it| it.list == roll.list && roll.away.is_empty());
                roll.away.extend(first.into_iter().flat_map(|it| it.away));
                exchange.unread = Some(roll);
            }
            Say::Hubs(list, hubs) => {
                let told = if is_parent { Some(&mut self.above.0) } else { exchange.below.as_mut() };
                match (&mut exchange.unread, told) {
                    (Some(roll), _) if roll.list == list => roll.hubs = hubs,
                    (None, Some(told)) if list == self.list.hash => {
                        told.hubs = self.list.devices_at(&hubs).collect()
                    }
                    _ => return,
                }
            }
            Say::Left if is_parent => (exchange.below, exchange.told) = (None, None),
            Say::Left => (exchange.below, exchange.unread, exchange.told) = (None, None, None),
            Say::Root(root) => exchange.root = root.and_then(|root| NodeId::from_bytes(&root.0).ok()),
            _ => return,
        }
        self.changed(cx.now);
    }

    /// Dates what a peer has told by its last message. This device may have slept since then.
    pub(crate) fn peer_gone(&mut self, cx: &Context, peer: NodeId) {
        let Some(exchange) = self.peers.remove(&peer) else { return };
        let was_parent = self.parent.take_if(|parent| *parent == peer).is_some();
        if was_parent {
            self.above.1.get_or_insert(cx.now + ORPHANED_FOR);
        }
        for told in exchange.below.iter().chain(was_parent.then_some(&self.above.0)) {
            told.states
                .iter()
                .for_each(|(it, state)| self.roster.note_away(cx, *it, *state, exchange.heard_ms));
        }
        self.changed(cx.now);
    }

    fn changed(&mut self, now: Duration) {
        if !self.list.devices.is_empty() || self.above.1.is_some() || !self.own.states.is_empty() {
            at_the_latest(&mut self.due_at, self.quiet_until.max(now + GATHER));
        }
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        [self.due_at, self.above.1, self.roster.keep_at()].into_iter().flatten().min()
    }

    /// Adds up what the peers have told, and tells them what has changed.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, (space, links): (SpaceId, &Links)) {
        self.roster.keep(cx.now, &space, cx);
        if self.above.1.is_some_and(|until| until <= cx.now) {
            self.above = Default::default();
            self.changed(cx.now);
        }
        if self.due_at.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        self.read_rolls(cx);
        let mut below = Running::default();
        let children = self.peers.iter().filter(|(peer, _)| Some(**peer) != self.parent);
        children.filter_map(|(_, it)| it.below.as_ref()).chain([&self.own]).for_each(|it| below.add(it));
        below.hubs.extend(self.peers.values().filter_map(|it| it.root));
        let mut all = self.above.0.clone();
        all.add(&below);
        all.states.retain(|device, _| self.list.place(device).is_some());
        all.hubs.retain(|hub| self.list.place(hub).is_some());
        let rolls = [&below, &all].map(|running| self.list.write(running));
        self.roster.replace(cx, all);
        if !self.list.devices.is_empty() {
            self.tell(cx, (space, links), rolls);
        }
    }

    fn read_rolls(&mut self, cx: &Context) {
        for (peer, exchange) in &mut self.peers {
            let Some(running) = exchange.unread.as_ref().and_then(|roll| self.list.read(roll)) else {
                continue;
            };
            running.states.keys().for_each(|device| self.roster.note_running(device));
            for (place, state, age_s) in exchange.unread.take().into_iter().flat_map(|roll| roll.away) {
                let unix_ms = exchange.heard_ms.saturating_sub(age_s.saturating_mul(1000));
                let device = self.list.devices.get(usize::from(place));
                device
                    .into_iter()
                    .for_each(|device| self.roster.note_away(cx, *device, state.into(), unix_ms));
            }
            if Some(*peer) == self.parent {
                self.above = (running, None);
            } else {
                exchange.below = Some(running);
            }
        }
    }

    fn tell(&mut self, cx: &mut Context, to: (SpaceId, &Links), [below, all]: [Roll; 2]) {
        let root = match self.parent {
            Some(parent) => self.peers.get(&parent).and_then(|it| it.root),
            None => self.own.hubs.first().copied(),
        };
        for (peer, exchange) in
            self.peers.iter_mut().filter(|(peer, _)| to.1.get(peer).is_some_and(is_counted))
        {
            if std::mem::replace(&mut exchange.told_root, root) != root {
                send(cx, to, *peer, Say::Root(root.map(|root| Key32(*root.as_bytes()))));
            }
            let is_parent = Some(*peer) == self.parent;
            let roll = if is_parent { Some(&below) } else { exchange.below.as_ref().map(|_| &all) };
            let Some(roll) = roll.filter(|roll| exchange.told.as_ref() != Some(roll)) else { continue };
            self.quiet_until = cx.now + PAUSE.0;
            if let Some(told) = exchange.told.as_mut().filter(|_| cx.now < exchange.quiet_until) {
                if told.list == roll.list && told.hubs != roll.hubs {
                    told.hubs = roll.hubs.clone();
                    send(cx, to, *peer, Say::Hubs(roll.list, roll.hubs.clone()));
                }
                at_the_latest(&mut self.due_at, exchange.quiet_until.max(self.quiet_until));
                continue;
            }
            let what = match exchange.told.replace(roll.clone()) {
                _ if is_parent => Say::Below(roll.clone()),
                Some(told) if told.list == roll.list => Say::All(roll.clone()),
                _ => Say::All(build!(Roll { away: self.list.away(cx, &self.roster), ..roll.clone() })),
            };
            exchange.quiet_until = cx.now + PAUSE.0 + PAUSE.1 * send(cx, to, *peer, what) as u32;
        }
    }
}

/// Sends a message, and returns its length.
pub(super) fn send(cx: &mut Context, (space, links): (SpaceId, &Links), to: NodeId, what: Say) -> usize {
    let bytes = Frame::Census { space: space.into(), what }.to_bytes();
    let length = bytes.len();
    if let Some(link) = links.get(&to) {
        cx.outbox.send(link.session, Lane::Normal, bytes);
    }
    length
}

/// All devices in ascending order. A roll names them by their places in it.
#[derive(Debug, Default)]
struct List {
    devices: Vec<NodeId>,
    hash: u64,
}

impl List {
    /// The most states in a roll, of running devices and of others. Both fit into one message.
    const MAX_STATES: usize = 4096;

    fn of(devices: &[NodeId]) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("cosync 2026 list of devices");
        devices.iter().for_each(|device| _ = hasher.update(device.as_bytes()));
        let hash = u64::from_le_bytes(hasher.finalize().as_bytes().as_chunks().0[0]);
        Self { devices: devices.to_vec(), hash }
    }

    fn place(&self, device: &NodeId) -> Option<u16> {
        self.devices.binary_search(device).ok()?.try_into().ok()
    }

    fn write(&self, running: &Running) -> Roll {
        let mut groups: Vec<(Summary, Vec<u16>)> = Vec::new();
        for (place, state) in running.states.iter().filter_map(|(it, state)| Some((self.place(it)?, state))) {
            match groups.iter_mut().find(|(known, _)| known == state) {
                Some((_, places)) => places.push(place),
                None => groups.push((*state, vec![place])),
            }
        }
        let groups = groups.into_iter().take(Self::MAX_STATES);
        build!(Roll {
            list: self.hash,
            hubs: running.hubs.iter().filter_map(|hub| self.place(hub)).collect::<Vec<_>>().into(),
            running: groups.map(|(state, places)| (state.into(), places.into())).collect(),
        })
    }

    fn away(&self, cx: &Context, roster: &Roster) -> Vec<(u16, DeviceState, u64)> {
        let row = |(device, (state, unix_ms)): (&NodeId, &(Summary, u64))| {
            Some((self.place(device)?, (*state).into(), cx.unix_ms().saturating_sub(*unix_ms) / 1000))
        };
        roster.away().filter_map(row).take(Self::MAX_STATES).collect()
    }

    /// `None` if the roll is for another list.
    fn read<'r>(&'r self, roll: &'r Roll) -> Option<Running> {
        let group = |(state, places): &'r (DeviceState, Places)| {
            let state = Summary::from(*state);
            self.devices_at(places).map(move |device| (device, state))
        };
        (roll.list == self.hash).then(|| Running {
            states: roll.running.iter().flat_map(group).take(self.devices.len()).collect(),
            hubs: self.devices_at(&roll.hubs).collect(),
        })
    }

    fn devices_at(&self, places: &Places) -> impl Iterator<Item = NodeId> {
        places.iter().map_while(|at| self.devices.get(at)).copied()
    }
}
