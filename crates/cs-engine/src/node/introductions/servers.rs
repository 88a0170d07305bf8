//! The servers of this device: attaches to one by its line, and remembers it (NODE-91).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::NodeId;
use cs_proto::api::{AttachQuery, Problem, ProblemCode};
use cs_proto::ticket::TicketWith;
use cs_proto::wire::{ABILITY_TEAM, Introducing, Key32, MAX_INTRODUCED, NamedHub};

use super::{hubs, send};
use crate::base::context::Context;
use crate::base::ports::{CommandId, SessionId};
use crate::network::contacts;
use crate::network::discovery::Discovery;
use crate::node::joining::{list, time_limit};
use crate::node::peers::{Peer, Peers};
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The key prefix of a server's addresses, followed by its ID. A forgotten server has none.
const SERVER: &[u8] = b"server/";

/// The key prefix of the servers that get each new folder. The ID follows.
const FOR_ALL: &[u8] = b"server-for-all/";

/// The key prefix of a server's host name. The ID follows.
const HOST: &[u8] = b"server-host/";

/// The time between two dials of a server that has not answered.
const DIAL_INTERVAL: Duration = Duration::from_secs(5);

const PRINT_AGAIN: &str = "`cosync serve --room SIZE` on the server prints its token. Paste all of it.";

/// The servers that have accepted this device, and those that are being asked.
#[derive(Default)]
pub(crate) struct Servers {
    all: BTreeMap<NodeId, NamedHub>,
    asked: Vec<Asked>,
    /// The users that were last sent to each server, with that session.
    told: BTreeMap<NodeId, (SessionId, Vec<Key32>)>,
}

struct Asked {
    command: CommandId,
    line: TicketWith,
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
            let host =
                cx.store.local(&[HOST, id.as_bytes()].concat()).and_then(|it| String::from_utf8(it).ok());
            Some((id, NamedHub::new(id, minicbor::decode(&bytes).ok()?, host)))
        });
        Self { all: stored.collect(), ..Self::default() }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.all.keys().copied()
    }

    /// Returns the servers that have accepted this device.
    pub(super) fn hubs(&self) -> impl Iterator<Item = NamedHub> {
        self.all.values().cloned()
    }

    /// Returns the servers that are being asked.
    pub(super) fn asked(&self) -> impl Iterator<Item = NamedHub> {
        self.asked.iter().map(Asked::hub)
    }

    pub(super) fn is_for_all(&self, cx: &Context, id: &NodeId) -> bool {
        self.all.contains_key(id) && cx.store.count(&[FOR_ALL, id.as_bytes()].concat()) > 0
    }

    /// Returns the servers that get each new folder, for the user's other devices.
    pub(super) fn for_all(&self, cx: &Context) -> Vec<NamedHub> {
        let all = self.all.iter().filter(|(id, _)| self.is_for_all(cx, id)).take(MAX_INTRODUCED);
        all.map(|(id, hub)| NamedHub::new(*id, contacts::best(&hub.addrs), hub.host.clone())).collect()
    }

    /// Uses a server of another own device, unless the user has attached or forgotten it here. Returns
    /// whether it is new.
    pub(super) fn adopt(&mut self, cx: &mut Context, server: NamedHub) -> bool {
        let id = server.id;
        let is_new = id != cx.me && self.all.len() < MAX_INTRODUCED && cx.store.local(&key_of(&id)).is_none();
        if is_new {
            self.keep(cx, server, true);
        }
        is_new
    }

    fn keep(&mut self, cx: &mut Context, hub: NamedHub, is_for_all: bool) {
        let addrs = minicbor::to_vec(&hub.addrs).expect("writing to a vector cannot fail");
        let host_key = [HOST, hub.id.as_bytes()].concat();
        cx.store.put_local(&key_of(&hub.id), &addrs);
        match &hub.host {
            Some(host) => cx.store.put_local(&host_key, host.as_bytes()),
            None => cx.store.remove_local(&host_key),
        }
        cx.store.put_local(&[FOR_ALL, hub.id.as_bytes()].concat(), &u64::from(is_for_all).to_le_bytes());
        self.all.insert(hub.id, hub);
    }

    /// Begins to attach this device. The command is answered later.
    pub(super) fn attach(
        &mut self,
        cx: &Context,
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
        let deadline = cx.now + time_limit(query.limit_s);
        self.asked.push(Asked {
            command,
            line,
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

    /// Dials the servers that are being asked, sends them the proof, and gives up late ones. Returns
    /// whether it gave up any.
    pub(super) fn ask(&mut self, cx: &mut Context, peers: &Peers, discovery: &mut Discovery) -> bool {
        let (now, before) = (cx.now, self.asked.len());
        for asked in self.asked.extract_if(.., |asked| asked.deadline <= now) {
            let what = format!("The server does not answer at {}.", list(&asked.line.addrs));
            let hint = "Check that cosync runs there, and that its firewall and router let UDP in on that port. If \
                        these are not its public addresses, give it `--external IP`. Where only the web \
                        is allowed, `HTTPS_PROXY` and its password must let cosync reach TCP port 443 there.";
            cx.respond(asked.command, Err(Problem::new(ProblemCode::Unreachable, what, hint)));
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
                None if is_dial_due => {
                    let server = Contact { id: asked.line.inviter, addrs: asked.line.addrs.clone() };
                    let Contact { id, addrs } = discovery.naming.located(server);
                    discovery.dial(cx, id, addrs);
                }
                _ => {}
            }
        }
        self.asked.len() < before
    }

    /// Tells each server who uses it through the spaces of this device, so that a private one serves them (NODE-151).
    pub(super) fn tell_users(&mut self, cx: &mut Context, spaces: &Spaces, peers: &Peers) {
        for server in self.all.keys() {
            let Some(peer) = peers.get(server).filter(|peer| peer.abilities & ABILITY_TEAM != 0) else {
                continue;
            };
            let names = |space: &&Space| hubs::of_space(cx, space).iter().any(|hub| hub.id == *server);
            let members =
                spaces.values().filter(names).flat_map(|it| it.replica.members.members_without_spare_keys());
            let users = BTreeSet::from_iter(members.map(|(who, _)| who));
            let users =
                Vec::from_iter(users.iter().take(Introducing::MAX_USERS).map(|it| Key32(*it.as_bytes())));
            let told = (peer.session, users);
            if self.told.get(server) != Some(&told) {
                send(cx, peer, Introducing::Users(told.1.clone()));
                self.told.insert(*server, told);
            }
        }
    }

    /// Stores a server that has accepted this device. Returns the command that waits for that.
    pub(super) fn on_accepted(&mut self, cx: &mut Context, id: NodeId, name: &str) -> Option<CommandId> {
        let asked = self.take_asked(id)?;
        cx.hear_name(&id, name);
        self.told.remove(&id);
        self.keep(cx, asked.hub(), asked.is_for_all);
        Some(asked.command)
    }

    pub(super) fn on_refused(&mut self, cx: &mut Context, id: NodeId) {
        if let Some(asked) = self.take_asked(id) {
            let problem =
                Problem::new(ProblemCode::BadInvitation, "The server has a newer token.", PRINT_AGAIN);
            cx.respond(asked.command, Err(problem));
        }
    }

    fn take_asked(&mut self, id: NodeId) -> Option<Asked> {
        let at = self.asked.iter().position(|asked| asked.line.inviter == id)?;
        Some(self.asked.remove(at))
    }

    /// Forgets a server. Returns whether it was one.
    pub(super) fn forget(&mut self, cx: &mut Context, id: NodeId, peer: Option<&Peer>) -> bool {
        if let Some((_, peer)) = self.told.remove(&id).zip(peer) {
            send(cx, peer, Introducing::Users(Vec::new()));
        }
        self.all.remove(&id).inspect(|_| cx.store.put_local(&key_of(&id), &[])).is_some()
    }
}

impl Asked {
    fn hub(&self) -> NamedHub {
        let host = self.line.hosts.first().map(|(_, host)| host.clone());
        NamedHub::new(self.line.inviter, self.line.addrs.clone(), host)
    }
}

fn key_of(server: &NodeId) -> Vec<u8> {
    [SERVER, server.as_bytes()].concat()
}
