//! A node with its store and its folder in memory, and the state from which every input starts.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use cs_crypto::invite::Code;
use cs_engine::{Config, Effect, Input, NodeCore, Output};
use cs_folder::{
    ChunkKey, Command, Folder, Index, MemIndexFile, MemVfs, Options, RelPath, Retention, Worker,
};
use cs_identity::control::{ControlGraph, Statement};
use cs_identity::{Signed, SpaceId};
use cs_proto::api::{Access, Call, Invited, Problem, Reply, Request, Response};
use cs_proto::ticket::Ticket;
use cs_proto::wire::{Frame, Key32, Message};
use cs_store::vault::Vault;
use cs_store::{MemDisk, OpenOptions, Store};

use super::member::{greet, hello};
use crate::identity::{key, node};

/// The numbers of the keys: of the node under test, its member, and a stranger.
pub(super) const NODE: u8 = 1;
pub(super) const MEMBER: u8 = 2;
pub(super) const STRANGER: u8 = 3;
const KEEPER: u8 = 5;

/// The secret of every session.
pub(super) const EXPORTER: [u8; 32] = [7; 32];

const START_MS: u64 = 1_900_000_000_000;

/// The node, after it has shared a folder and admitted the member as a manager. Copying this state
/// is much quicker than making it.
pub(super) static ADMITTED: LazyLock<Admitted> = LazyLock::new(admit);

pub(super) struct Admitted {
    disks: Disks,
    now: Duration,
    pub(super) space: SpaceId,
    /// The statements that the member got.
    pub(super) graph: ControlGraph,
}

/// Another space of the member, to which it invites the node.
pub(super) static OTHER_SPACE: LazyLock<OtherSpace> = LazyLock::new(share_other_space);

pub(super) struct OtherSpace {
    invited: Invited,
    pub(super) id: Key32,
    /// The statements that admit the node.
    pub(super) statements: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Disks {
    store: MemDisk,
    folder: MemVfs,
    index: MemIndexFile,
    vault: MemDisk,
}

pub(super) struct Device {
    number: u8,
    core: NodeCore<MemDisk>,
    disks: Disks,
    worker: Option<(SpaceId, Worker<MemVfs>)>,
    now: Duration,
    /// The outputs for the network and the user.
    pub(super) outputs: Vec<Output>,
    /// The answers to the user's calls.
    pub(super) responses: Vec<Result<Response, Problem>>,
    /// The frames with chunks that the node has sent.
    chunks_sent: Vec<Vec<u8>>,
}

impl Device {
    /// Starts the node from a copy of [`ADMITTED`].
    pub(super) fn admitted(config: Config) -> Self {
        Self::start(NODE, config, ADMITTED.disks.copy(), ADMITTED.now)
    }

    /// Starts a keeper of the same space.
    pub(super) fn keeper() -> Self {
        static DISKS: LazyLock<Disks> = LazyLock::new(admit_keeper);
        Self::start(KEEPER, Config::default(), DISKS.copy(), ADMITTED.now + Duration::from_secs(1))
    }

    /// Stops the node. Returns its outputs and its local records, in a form to compare.
    #[cfg(test)]
    pub(super) fn into_effects(self) -> impl PartialEq {
        let outputs = format!("{:?} {:?} {:?}", self.outputs, self.responses, self.chunks_sent);
        let (store, _) = Store::open(self.stop().0.store, OpenOptions::default()).unwrap();
        (outputs, store.local_prefix(&[]).unwrap())
    }

    /// Stops the node, and starts it again from its disks.
    pub(super) fn restarted(self) -> Self {
        let number = self.number;
        let (disks, now) = self.stop();
        Self::start(number, Config::default(), disks, now)
    }

    fn start(number: u8, config: Config, disks: Disks, now: Duration) -> Self {
        let (store, _) = Store::open(disks.store.clone(), OpenOptions::default()).expect("the store opens");
        let config = Config { addrs: vec![address(number)], unix_ms: unix_ms(now), ..config };
        let mut last = blake3::hash(format!("{number} {now:?}").as_bytes());
        let entropy = Box::new(move || {
            last = blake3::hash(last.as_bytes());
            last.into()
        });
        let mut core = NodeCore::new(config, key(number), store, now, entropy);
        let vault = disks.vault.clone();
        core.set_vaults(move |_, _, room| Vault::on_disks(vec![vault.clone()], room));
        let (outputs, responses, chunks_sent) = Default::default();
        let mut device = Self { number, core, disks, worker: None, now, outputs, responses, chunks_sent };
        device.carry_out();
        device
    }

    fn stop(self) -> (Disks, Duration) {
        self.worker.into_iter().for_each(|(_, worker)| worker.close());
        self.core.close();
        (self.disks, self.now)
    }

    pub(super) fn unix_ms(&self) -> u64 {
        unix_ms(self.now)
    }

    /// Passes an input on. Returns `None` if the node blames its sender.
    pub(super) fn input(&mut self, input: Input<'_>) -> Option<()> {
        let result = self.core.handle_input(self.now, input);
        self.carry_out();
        result.ok()
    }

    /// Opens a session. It has the number of the peer's key.
    pub(super) fn connect(&mut self, number: u8) {
        let (session, peer, addr) = (number.into(), node(number), address(number));
        self.input(Input::SessionUp { session, peer, addr, exporter: EXPORTER });
    }

    pub(super) fn receive(&mut self, from: u8, bytes: &[u8]) -> Option<()> {
        self.input(Input::Message { session: from.into(), peer: node(from), bytes })
    }

    /// Makes a request as the user. Returns the reply if it comes at once.
    pub(super) fn ask(&mut self, request: Request) -> Option<Reply> {
        self.input(Input::Command { id: self.outputs.len() as u64, request });
        self.outputs.extract_if(.., |it| matches!(it, Output::Answer { .. })).last().and_then(|it| match it {
            Output::Answer { result, .. } => result.ok(),
            _ => None,
        })
    }

    /// Makes a call as the user.
    pub(super) fn call(&mut self, call: Call) {
        self.core.handle_call(self.now, self.outputs.len() as u64, call);
        self.carry_out();
    }

    fn share(&mut self) -> Invited {
        let folder = "/folder".to_owned();
        let share =
            Request::Share { folder, name: None, access: Access::Manage, expires_s: 60, history: None };
        let Some(Reply::Invited(invited)) = self.ask(share) else { panic!("the folder is not shared") };
        invited
    }

    /// Begins to join another space, which the member offers on the LAN. The disks have no folder
    /// for it.
    pub(super) fn join_other_space(&mut self, is_by_code: bool) {
        let Invited { code, invitation, .. } = &OTHER_SPACE.invited;
        let ticket = if is_by_code { code.clone() } else { invitation.clone() };
        self.ask(Request::Join { ticket, folder: None, limit_s: None });
        let rendezvous = code.parse::<Code>().expect("it is a code").rendezvous();
        let codes = Vec::from_iter(rendezvous.first_chunk().copied());
        self.input(Input::LanPeer { peer: node(MEMBER), addrs: vec![address(MEMBER)], codes });
    }

    /// Writes a file as the user.
    pub(super) fn edit(&mut self, path: &RelPath, bytes: &[u8]) {
        self.disks.folder.put(path, bytes);
        if let Some((_, worker)) = &mut self.worker {
            worker.command(Command::Scan { scope: Some(path.clone()) });
        }
        self.carry_out();
    }

    #[cfg(test)]
    pub(super) fn file(&self, path: &str) -> Option<Vec<u8>> {
        self.disks.folder.get(&RelPath::new(path).ok()?)
    }

    /// Lets time pass. To keep an input quick, only the first timers run on time.
    pub(super) fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        for turn in 0..=8 {
            let Some(next) = self.core.poll_timeout().filter(|next| *next <= end) else { break };
            self.now = if turn < 8 { self.now.max(next) } else { end };
            self.core.handle_timeout(self.now);
            assert!(self.core.poll_timeout().is_none_or(|next| next > self.now), "a timer fires in a loop");
            self.carry_out();
        }
        self.now = end;
    }

    /// Removes the messages that the node has sent from the outputs.
    pub(super) fn take_sent(&mut self) -> Vec<Vec<u8>> {
        let sent = self.outputs.extract_if(.., |output| matches!(output, Output::Send { .. }));
        sent.filter_map(|output| if let Output::Send { bytes, .. } = output { Some(bytes) } else { None })
            .collect()
    }

    /// Returns the frames for a peer that are among the outputs, the newest first.
    pub(super) fn sent_to(&self, peer: u8) -> impl Iterator<Item = Frame> {
        self.outputs.iter().rev().filter_map(move |output| match output {
            Output::Send { session, bytes, .. } if *session == u64::from(peer) => {
                Frame::from_bytes(bytes).ok()
            }
            _ => None,
        })
    }

    /// Runs the effects and the folder until both are at rest.
    fn carry_out(&mut self) {
        let (now, unix_ms) = (self.now, self.unix_ms());
        self.disks.folder.set_clock(unix_ms);
        for _ in 0..100_000 {
            if let Some(effect) = self.core.poll_effect() {
                self.carry_out_one(effect);
                continue;
            }
            assert_eq!(self.core.broken(), None);
            let Some((space, worker)) = &mut self.worker else { return };
            let mut has_events = false;
            let has_worked = worker.step(unix_ms, &mut |event| {
                has_events = true;
                self.core.handle_folder(now, *space, event);
            });
            if !has_worked && !has_events {
                return;
            }
        }
        panic!("the node does not come to rest");
    }

    fn carry_out_one(&mut self, effect: Effect) {
        match effect {
            Effect::Output(Output::OpenFolder { space, chunk_key, .. }) => self.open_folder(space, chunk_key),
            Effect::Output(Output::CloseFolder { .. }) => self.worker = None,
            Effect::Output(Output::Send { bytes, .. }) | Effect::SendCompressible { bytes, .. }
                if let Err(error) = Frame::from_bytes(&bytes) =>
            {
                panic!("the node sends what its peers refuse: {error}");
            }
            Effect::Output(output) => self.outputs.push(output),
            Effect::Folder { command, .. } => {
                if let Some((_, worker)) = &mut self.worker {
                    worker.command(command);
                }
            }
            Effect::SendCompressible { bytes, .. } => self.chunks_sent.push(bytes),
            Effect::Response { result, .. } => self.responses.push(result),
            Effect::Work(work) => self.core.handle_worked(self.now, work.run()),
            _ => {}
        }
    }

    fn open_folder(&mut self, space: SpaceId, chunk_key: [u8; 32]) {
        self.worker = None;
        let options =
            Options { chunk_key: ChunkKey::new(chunk_key), marker: [1; _], retention: Retention::default() };
        let index = Index::with_backend(self.disks.index.clone()).expect("the index opens");
        let mut folder = Folder::open(self.disks.folder.clone(), index, options).expect("the folder opens");
        folder.keep_bases().expect("the disk works");
        let worker = Worker::new(folder, &mut |event| self.core.handle_folder(self.now, space, event));
        self.worker = Some((space, worker));
    }
}

impl Disks {
    fn copy(&self) -> Self {
        Self {
            store: self.store.crash(0),
            folder: self.folder.copy(),
            index: self.index.copy(),
            vault: self.vault.crash(0),
        }
    }
}

/// Lets a second node redeem an invitation. It never gets the answer, so it signs nothing, and an
/// input can take its place.
fn admit() -> Admitted {
    let [mut inviter, mut member] = [NODE, MEMBER]
        .map(|number| Device::start(number, Config::default(), Disks::default(), Duration::ZERO));
    let invited = inviter.share();
    let folder = "/folder".to_owned();
    member.ask(Request::Join { ticket: invited.invitation, folder: Some(folder), limit_s: None });
    inviter.connect(MEMBER);
    member.connect(NODE);
    for _ in 0..4 {
        for bytes in inviter.take_sent() {
            if let Ok(Message::Welcome { space, statements, .. }) = Message::from_bytes(&bytes) {
                let space = SpaceId::from_bytes(space.0);
                let mut graph = ControlGraph::new(space);
                for bytes in statements {
                    graph
                        .insert(Signed::<Statement>::from_bytes(&bytes).expect("it is signed"))
                        .expect("it is valid");
                }
                let (disks, now) = inviter.stop();
                return Admitted { disks, now: now + Duration::from_secs(1), space, graph };
            }
            member.receive(NODE, &bytes);
        }
        member.take_sent().iter().for_each(|bytes| _ = inviter.receive(MEMBER, bytes));
    }
    panic!("the member is not admitted");
}

/// Lets the member share a folder, and redeems the invitation in the name of the node.
fn share_other_space() -> OtherSpace {
    let mut member = Device::start(MEMBER, Config::default(), Disks::default(), ADMITTED.now);
    let invited = member.share();
    let ticket: Ticket = invited.invitation.parse().expect("it is an invitation");
    let (invitation, proof) = (ticket.id(), ticket.proof(&EXPORTER, &node(NODE)));
    member.connect(NODE);
    for message in [hello(NODE, None), Message::Redeem { invitation, proof, purpose: None }] {
        member.receive(NODE, &message.to_bytes());
    }
    for frame in member.sent_to(NODE) {
        if let Frame::Message(Message::Welcome { space, statements, .. }) = frame {
            return OtherSpace {
                invited,
                id: space,
                statements: statements.into_iter().map(Vec::from).collect(),
            };
        }
    }
    panic!("the node is not admitted");
}

/// Returns the disks of a keeper that a copy of the node has invited.
fn admit_keeper() -> Disks {
    let mut inviter = Device::admitted(Config::default());
    greet(&mut inviter, MEMBER);
    let Some(Reply::Invited(invited)) = inviter.ask(Request::InviteKeeper { space: None, expires_s: 60 })
    else {
        panic!("the keeper is not invited")
    };
    inviter.take_sent();
    let mut keeper = Device::start(KEEPER, Config::default(), Disks::default(), inviter.now);
    keeper.ask(Request::Keep {
        ticket: invited.invitation,
        room: 1 << 30,
        dir: None,
        place: None,
        limit_s: None,
    });
    inviter.connect(KEEPER);
    keeper.connect(NODE);
    for _ in 0..4 {
        inviter.take_sent().iter().for_each(|bytes| _ = keeper.receive(NODE, bytes));
        keeper.take_sent().iter().for_each(|bytes| _ = inviter.receive(KEEPER, bytes));
    }
    keeper.stop().0
}

pub(super) fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, number], 4433))
}

fn unix_ms(now: Duration) -> u64 {
    START_MS + now.as_millis() as u64
}
