//! The log of this device, and the logs of other devices for `cosync logs --all` (NODE-29).
//!
//! Each device keeps its newest events as lines of text. It stores them with each warning, each
//! hour and when it stops, so that a crash loses no warning. It sends all of them to other devices
//! of the same person. A member that manages a space gets the lines about that space. No line holds
//! an address, a code or a key.
//!
//! A command that wants the logs of others becomes a [`Gathering`]. It ends when all devices have
//! answered, or when none has for [`PATIENCE`]. In a large space, `inquiries` reaches the devices that are
//! not connected.

mod inquiries;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{LogLine, Logs, Problem, ProblemCode, Reply};
use cs_proto::build;
use cs_proto::wire::{ABILITY_LOGS, Inquiry, MAX_LINES, Message, Noted};
use cs_transport::wire::Lane;

use crate::base::answer::Answer;
use crate::base::context::Context;
use crate::base::event::Severity;
use crate::base::journal::Line;
use crate::base::ports::CommandId;
use crate::node::conditions;
use crate::node::logs::inquiries::Inquiries;
use crate::node::peers::Peers;
use crate::node::people::trust;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The time that other devices have to answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// A `logs` command that waits for other devices, and the lines so far.
#[derive(Debug)]
struct Gathering {
    command: CommandId,
    only: Option<String>,
    logs: Logs,
    waiting: BTreeSet<(NodeId, SpaceId)>,
    until: Duration,
}

impl Gathering {
    /// Returns how many devices were asked and have not answered.
    fn silent_devices(&self) -> u64 {
        self.waiting.iter().map(|(peer, _)| peer).collect::<BTreeSet<_>>().len() as u64
    }

    /// Returns all lines, with the names of their devices.
    fn finish(self, cx: &Context) -> Logs {
        let silent = self.silent_devices();
        let mut logs = self.logs;
        logs.answered = logs.asked - silent;
        let mut name = cx.namer();
        logs.lines.iter_mut().for_each(|line| name(&line.device, &mut line.called));
        if let Some(only) = &self.only {
            logs.lines.retain(|line| line.called.as_ref() == Some(only) || line.device.starts_with(only));
        }
        // Another device of the same person sends all its lines for each common space, so lines
        // come twice.
        logs.lines.sort();
        logs.lines.dedup();
        logs
    }
}

/// The `logs` commands that wait for other devices.
#[derive(Default)]
pub(crate) struct Gatherings {
    open: Vec<Gathering>,
    inquiries: Inquiries,
}

impl Gatherings {
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.open.iter().map(|gathering| gathering.until).min()
    }

    /// Handles the command `logs`. `None` means that the answer follows as an output.
    pub(crate) fn logs(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peers: &Peers,
        command: CommandId,
        (since_s, level): (Option<u64>, Option<&str>),
        (all, device): (bool, Option<String>),
    ) -> Option<Answer> {
        let Some(severity) = level.map_or(Some(Severity::Info), Severity::named) else {
            let what = format!("There is no level `{}`.", level.unwrap_or_default());
            return Some(Err(Problem::new(ProblemCode::Usage, what, "Use `info`, `warn` or `error`.")));
        };
        let since_ms = since_s.map_or(0, |since_s| cx.unix_ms().saturating_sub(since_s.saturating_mul(1000)));
        let me = cx.me.to_string();
        let own = cx.journal.since(since_ms, severity);
        let own = own.map(|line| {
            let space = line.space.and_then(|id| spaces.get(&id));
            let text = space.map_or(line.text.clone(), |space| format!("{}: {}", space.name, line.text));
            LogLine::new(line.unix_ms, line.severity.name(), &me, &text)
        });
        let logs = build!(Logs { lines: own.collect() });
        let until = cx.now + PATIENCE;
        let mut gathering = Gathering { command, only: device, logs, waiting: BTreeSet::new(), until };
        let named = gathering
            .only
            .as_ref()
            .and_then(|only| trust::find_device(cx, spaces, None, only, &cx.petnames()).ok());
        if all || gathering.only.is_some() {
            gathering.waiting = self.ask(cx, spaces, named, (since_ms, severity));
            gathering.logs.asked = gathering.silent_devices();
        }
        let is_asked = |device: &NodeId| gathering.waiting.iter().any(|(peer, _)| peer == device);
        if let Some(device) = named.filter(|device| *device != cx.me && !is_asked(device)) {
            let (code, why) = match is_running(spaces, peers, &device) {
                true => (ProblemCode::Forbidden, "does not show its log to this device"),
                false => (ProblemCode::Unreachable, "is not connected"),
            };
            let hint = "Logs come from connected devices that are yours, or are in a space that you manage.";
            return Some(Err(Problem::new(code, format!("{} {why}.", cx.called(&device)), hint)));
        }
        if all || named.is_some() {
            count_missing(cx, spaces, peers, named, &mut gathering);
        }
        self.open.push(gathering);
        self.handle_timeout(cx, spaces);
        None
    }

    /// Asks this person's devices, and all devices in the spaces that this device manages. Of those that are
    /// not connected, it asks `only` one if that is given.
    fn ask(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        only: Option<NodeId>,
        (since_ms, severity): (u64, Severity),
    ) -> BTreeSet<(NodeId, SpaceId)> {
        let (mut asked, is_own) = (BTreeSet::new(), is_of_same_person(cx, spaces));
        for space in spaces.values() {
            let manages = space.replica.members.rights_of(cx, &cx.me).contains(Rights::MANAGE);
            let may_ask = |peer: &&NodeId| manages || is_own(peer);
            let linked = space.links.iter().filter(|(_, link)| link.can(ABILITY_LOGS)).map(|(peer, _)| peer);
            for peer in linked.filter(may_ask) {
                let ask = Message::AskLogs { space: space.id.into(), since_ms, severity: severity as u8 };
                space.links.send(cx, *peer, Lane::Normal, &ask);
                asked.insert((*peer, space.id));
            }
            let is_far = |it: &&NodeId| space.census.roster.is_running(it) && !space.links.contains_key(it);
            let is_meant = |it: &&NodeId| **it != cx.me && only.is_none_or(|only| only == **it);
            let far: Vec<_> =
                space.neighbours.devices.iter().filter(is_far).filter(is_meant).filter(may_ask).collect();
            if !far.is_empty() {
                self.inquiries.ask(cx, space, only, (since_ms, severity));
                asked.extend(far.into_iter().map(|device| (*device, space.id)));
            }
        }
        asked
    }

    /// Takes a request or an answer that a peer has passed on.
    pub(crate) fn on_inquiry(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peer: NodeId,
        space: SpaceId,
        what: Inquiry,
    ) {
        if let Some((device, lines)) = self.inquiries.hear(cx, spaces, (peer, space), what) {
            self.on_logs(cx, spaces, device, space, &lines);
        }
    }

    /// Takes the lines of a member. Lines that this device did not ask for are ignored.
    pub(crate) fn on_logs(
        &mut self,
        cx: &mut Context,
        spaces: &Spaces,
        peer: NodeId,
        space: SpaceId,
        lines: &[Noted],
    ) {
        let device = peer.to_string();
        for gathering in &mut self.open {
            if gathering.waiting.remove(&(peer, space)) {
                let line = |noted: &Noted| {
                    LogLine::new(
                        noted.unix_ms,
                        Severity::numbered(noted.severity).name(),
                        &device,
                        &noted.text,
                    )
                };
                gathering.logs.lines.extend(lines.iter().map(line));
                gathering.until = cx.now + PATIENCE;
            }
        }
        self.handle_timeout(cx, spaces);
    }

    /// Answers the commands for which all devices have answered, or whose time is over.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, spaces: &Spaces) {
        let now = cx.now;
        let is_over = |gathering: &mut Gathering| gathering.waiting.is_empty() || gathering.until <= now;
        let over: Vec<Gathering> = self.open.extract_if(.., is_over).collect();
        if over.is_empty() {
            return;
        }
        let names = names_by_id(cx, spaces);
        for gathering in over {
            let only = gathering.only.clone();
            let (id, mut logs) = (gathering.command, gathering.finish(cx));
            for line in &mut logs.lines {
                names.iter().for_each(|(id, name)| line.text = line.text.replace(id, name));
            }
            let result = match only.filter(|_| logs.lines.is_empty()) {
                // Fails if no device has that name.
                Some(only) => {
                    trust::find_device(cx, spaces, None, &only, &cx.petnames()).map(|_| Reply::Logs(logs))
                }
                None => Ok(Reply::Logs(logs)),
            };
            cx.outbox.answer(id, result);
        }
    }
}

/// Counts the other devices whose lines will be missing in whole or in part. With `only`, no other
/// device counts.
fn count_missing(cx: &Context, spaces: &Spaces, peers: &Peers, only: Option<NodeId>, into: &mut Gathering) {
    let mut devices = BTreeSet::new();
    for members in spaces.values().map(|space| &space.replica.members) {
        let keys = members.recovery_keys();
        devices.extend(
            members
                .members_without_spare_keys()
                .map(|(id, _)| id)
                .filter(|id| !keys.contains(id) && !members.is_store(id)),
        );
    }
    let asked: BTreeSet<NodeId> = into.waiting.iter().map(|(peer, _)| *peer).collect();
    let is_own = is_of_same_person(cx, spaces);
    for device in devices.iter().filter(|id| **id != cx.me && only.is_none_or(|only| only == **id)) {
        if asked.contains(device) {
            into.logs.partial += u64::from(!is_own(device));
        } else if is_running(spaces, peers, device) {
            into.logs.withheld += 1;
        } else {
            into.logs.away += 1;
        }
    }
}

/// Whether a device is connected, directly or through others.
fn is_running(spaces: &Spaces, peers: &Peers, device: &NodeId) -> bool {
    peers.contains_key(device) || spaces.values().any(|space| space.census.roster.is_running(device))
}

/// Returns a test for whether a device belongs to the person of this one.
fn is_of_same_person(cx: &Context, spaces: &Spaces) -> impl Fn(&NodeId) -> bool + use<> {
    let (web, me, unix_ms) = (trust::web_of_trust(cx, spaces), cx.me, cx.unix_ms());
    move |device| {
        let person = |node: &NodeId| web.people().speaks_for(node, unix_ms);
        person(device).is_some_and(|of_device| person(&me) == Some(of_device))
    }
}

/// Sends a connected member the lines of this device that it may read.
pub(crate) fn on_ask_logs(cx: &mut Context, spaces: &Spaces, peer: NodeId, id: SpaceId, lines: (u64, u8)) {
    let Some(space) = spaces.get(&id) else { return };
    let lines = lines_for(cx, spaces, (peer, space), lines, MAX_LINES).unwrap_or_default();
    space.links.send(cx, peer, Lane::Normal, &Message::Logs { space: id.into(), lines });
}

/// Returns the newest lines that a member may read. `None` if it may read none.
fn lines_for(
    cx: &Context,
    spaces: &Spaces,
    (asker, space): (NodeId, &Space),
    (since_ms, severity): (u64, u8),
    most: usize,
) -> Option<Vec<Noted>> {
    let is_own = is_of_same_person(cx, spaces)(&asker);
    if !is_own && !space.replica.members.rights_of(cx, &asker).contains(Rights::MANAGE) {
        return None;
    }
    let lines = cx.journal.since(since_ms, Severity::numbered(severity));
    let noted =
        |line: &Line| Noted { unix_ms: line.unix_ms, severity: line.severity as u8, text: line.text.clone() };
    let is_for_managers =
        |line: &Line| line.space.map_or_else(|| conditions::is_for_managers(&line.text), |id| id == space.id);
    let mut lines: Vec<Noted> = lines.filter(|line| is_own || is_for_managers(line)).map(noted).collect();
    Some(lines.split_off(lines.len().saturating_sub(most)))
}

/// Returns the names of all members, by the short form of their IDs that log lines use. The
/// lines themselves have no names: other devices must not learn the user's name for a device.
fn names_by_id(cx: &Context, spaces: &Spaces) -> BTreeMap<String, String> {
    let members = spaces.values().flat_map(|space| space.replica.members.graph.members());
    let named = |(who, _): (NodeId, Rights)| Some((who.short().to_string(), cx.name_of(&who)?));
    members.filter_map(named).collect()
}
