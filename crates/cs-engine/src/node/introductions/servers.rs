//! The servers of this device: attaches to one by its line, and remembers it (NODE-91).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::NodeId;
use cs_proto::api::{AttachQuery, Attached, Problem, ProblemCode, Recipient, Response};
use cs_proto::build;
use cs_proto::ticket::TicketWith;
use cs_proto::wire::{Introducing, Key32, MAX_INTRODUCED, Place};

use super::send;
use crate::base::context::Context;
use crate::base::ports::{CommandId, Moved, SessionId};
use crate::network::discovery::Discovery;
use crate::node::joining::{list, time_limit};
use crate::node::peers::Peers;

/// The key prefix of a server's addresses, followed by its ID. A forgotten server has none.
const SERVER: &[u8] = b"server/";

/// The key prefix of the servers that get each new folder. The ID follows.
const FOR_ALL: &[u8] = b"server-for-all/";

/// The time between two dials of a server that has not answered.
const DIAL_INTERVAL: Duration = Duration::from_secs(5);

const PRINT_AGAIN: &str = "`cosync serve --room SIZE` on the server prints its token. Paste all of it.";

/// The servers that have accepted this device, and those that are being asked.
#[derive(Default)]
pub(crate) struct Servers {
    all: BTreeMap<NodeId, Vec<SocketAddr>>,
    asked: Vec<Asked>,
}

struct Asked {
    command: CommandId,
    line: TicketWith,
    /// Whether the server was a hub of this device before.
    was_hub: bool,
    is_for_all: bool,
    deadline: Duration,
    dial_at: Duration,
    /// The session on which the proof was sent.
    proven_on: Option<SessionId>,
}

impl Servers {
    pub(super) fn load(cx: &Context) -> Self {
        let stored = cx.store.local_prefix(SERVER).into_iter().filter_map(|(key, bytes)| {
            let id = NodeId::from_bytes(key.get(SERVER.len()..)?.try_into().ok()?).ok()?;
            Some((id, minicbor::decode(&bytes).ok()?))
        });
        Self { all: stored.collect(), asked: Vec::new() }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.all.keys().copied()
    }

    pub(crate) fn contacts(&self) -> impl Iterator<Item = Contact> {
        self.all.iter().map(|(id, addrs)| Contact { id: *id, addrs: addrs.clone() })
    }

    pub(super) fn is_for_all(&self, cx: &Context, id: &NodeId) -> bool {
        self.all.contains_key(id) && cx.store.count(&[FOR_ALL, id.as_bytes()].concat()) > 0
    }

    /// Returns the servers that get each new folder, for the user's other devices.
    pub(super) fn for_all(&self, cx: &Context) -> Vec<Place> {
        let all = self.all.iter().filter(|(id, _)| self.is_for_all(cx, id)).take(MAX_INTRODUCED);
        all.map(|(id, addrs)| Place::new(Key32(*id.as_bytes()), addrs.clone(), true)).collect()
    }

    /// Uses a server of another own device, unless the user has attached or forgotten it here. Returns
    /// whether it is new.
    pub(super) fn adopt(&mut self, cx: &mut Context, discovery: &mut Discovery, server: Place) -> bool {
        let Ok(id) = NodeId::from_bytes(&server.node.0) else { return false };
        let is_new = id != cx.me && self.all.len() < MAX_INTRODUCED && cx.store.local(&key_of(&id)).is_none();
        if is_new {
            discovery.bootstrap_from(cx, vec![Contact { id, addrs: server.addrs.clone() }]);
            self.keep(cx, id, server.addrs, true);
        }
        is_new
    }

    fn keep(&mut self, cx: &mut Context, id: NodeId, addrs: Vec<SocketAddr>, is_for_all: bool) {
        cx.store.put_local(&key_of(&id), &minicbor::to_vec(&addrs).expect("writing to a vector cannot fail"));
        cx.store.put_local(&[FOR_ALL, id.as_bytes()].concat(), &u64::from(is_for_all).to_le_bytes());
        self.all.insert(id, addrs);
    }

    /// Returns the only server with this name, or with this beginning of its ID.
    pub(super) fn find(&self, cx: &Context, typed: &str) -> Option<NodeId> {
        let is_called = |id: &NodeId| cx.names_of(id).any(|name| name.eq_ignore_ascii_case(typed));
        let mut found = self
            .ids()
            .filter(|id| is_called(id) || id.short().to_string() == typed || id.to_string() == typed);
        found.next().filter(|_| found.next().is_none())
    }

    /// Begins to attach this device. The command is answered later.
    pub(super) fn attach(
        &mut self,
        cx: &mut Context,
        discovery: &mut Discovery,
        command: CommandId,
        query: &AttachQuery,
    ) -> Result<(), Problem> {
        let wrong = |what: String, hint| Problem::new(ProblemCode::BadInvitation, what, hint);
        let line: TicketWith = query
            .line
            .parse()
            .map_err(|why| wrong(format!("This is not the token of a server: {why}."), PRINT_AGAIN))?;
        if !line.is_server {
            return Err(wrong(
                "This is an invitation to a space.".into(),
                "Use it with `cosync join` or `cosync keep`.",
            ));
        }
        if line.inviter == cx.me {
            return Err(wrong(
                "This is the server itself.".into(),
                "Paste the token on one of your devices.",
            ));
        }
        // As a hub, the server also relays the first dial from a network that blocks UDP.
        let was_hub = discovery.hubs.known().iter().any(|hub| hub.id == line.inviter);
        discovery.bootstrap_from(cx, vec![Contact { id: line.inviter, addrs: line.addrs.clone() }]);
        let deadline = cx.now + time_limit(query.limit_s);
        self.asked.push(Asked {
            command,
            line,
            was_hub,
            is_for_all: query.is_for_all,
            deadline,
            dial_at: cx.now,
            proven_on: None,
        });
        Ok(())
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        self.asked.iter().map(|asked| asked.deadline.min(asked.dial_at)).min()
    }

    /// Dials the servers that are being asked, sends them the proof, and gives up late ones.
    pub(super) fn ask(&mut self, cx: &mut Context, peers: &Peers, discovery: &mut Discovery) {
        let now = cx.now;
        for asked in self.asked.extract_if(.., |asked| asked.deadline <= now) {
            let what = format!("The server does not answer at {}.", list(&asked.line.addrs));
            let hint = "Check that cosync runs there, and that its firewall and router let UDP in on that port. If \
                        these are not its public addresses, give it `--external IP`.";
            asked.fail(cx, discovery, Problem::new(ProblemCode::Unreachable, what, hint));
        }
        for asked in &mut self.asked {
            let is_dial_due = asked.dial_at <= now;
            if is_dial_due {
                asked.dial_at = now + DIAL_INTERVAL;
            }
            match peers.get(&asked.line.inviter) {
                Some(peer) if asked.proven_on != Some(peer.session) => {
                    let proof = asked.line.proof(&peer.exporter, &cx.me);
                    asked.proven_on =
                        send(cx, peer, Introducing::Attach(proof.into())).then_some(peer.session);
                }
                None if is_dial_due => discovery.dial(cx, asked.line.inviter, asked.line.addrs.clone()),
                _ => {}
            }
        }
    }

    /// Takes the answer of a server: its name and room, or `None` for a refusal.
    pub(super) fn on_answer(
        &mut self,
        cx: &mut Context,
        discovery: &mut Discovery,
        id: NodeId,
        answer: Option<(String, u64)>,
    ) {
        let Some(at) = self.asked.iter().position(|asked| asked.line.inviter == id) else { return };
        let asked = self.asked.remove(at);
        let Some((name, room)) = answer else {
            let problem =
                Problem::new(ProblemCode::BadInvitation, "The server has a newer token.", PRINT_AGAIN);
            return asked.fail(cx, discovery, problem);
        };
        let addrs = asked.line.ticket.addrs;
        cx.hear_name(&id, &name);
        discovery.moved(cx, Moved::Bootstrap(Contact { id, addrs: addrs.clone() }));
        self.keep(cx, id, addrs, asked.is_for_all);
        let server = build!(Recipient {
            node: id.to_string(),
            name: cx.called(&id),
            is_keeper: true,
            connected: true,
            is_for_all: asked.is_for_all
        });
        cx.respond(asked.command, Ok(Response::Attached(build!(Attached { server, room }))));
    }

    /// Stops using a server as a hub and bootstrap node.
    pub(super) fn forget(&mut self, cx: &mut Context, discovery: &mut Discovery, id: NodeId) {
        self.all.remove(&id);
        cx.store.put_local(&key_of(&id), &[]);
        discovery.forget_hub(cx, &id);
    }
}

impl Asked {
    fn fail(self, cx: &mut Context, discovery: &mut Discovery, problem: Problem) {
        if !self.was_hub {
            discovery.forget_hub(cx, &self.line.inviter);
        }
        cx.respond(self.command, Err(problem));
    }
}

fn key_of(server: &NodeId) -> Vec<u8> {
    [SERVER, server.as_bytes()].concat()
}
