//! A simulated world: machines, the network between them, and virtual time.

use crate::Chance;
use crate::Violation;
use crate::check::Ledger;
use crate::happening::{Agenda, Happening};
use crate::network::{Network, Weather};
use crate::node::Machine;
use crate::stores::ObjectStore;
use cs_dht::Contact;
use cs_engine::{CommandId, Effect, Event, Input, Output};
use cs_identity::{NodeId, SecretKey, SpaceId};
use cs_proto::api::{Call, Problem, Reply, Request, Response};
use cs_proto::wire::Compressor;
use cs_store::MemDisk;
use cs_transport::wire::Lane;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Longest time between two turns of the driver's loop.
const TURN: Duration = Duration::from_micros(500);

/// How often the driver reports the wall clock.
const WALL_CLOCK: Duration = Duration::from_secs(60);

/// Longest time until an answer. A join may take 45 s.
const ANSWER_LIMIT: Duration = Duration::from_secs(90);

/// How often the world checks whether a process has ended, before it starts again.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Simulated machines, the network between them, and virtual time.
#[derive(Debug)]
pub struct World {
    pub(crate) seed: u64,
    now: Duration,
    agenda: Agenda,
    pub(crate) chance: Chance,
    pub(crate) network: Network,
    pub(crate) machines: Vec<Machine>,
    pub(crate) stores: BTreeMap<String, ObjectStore>,
    pub(crate) addresses: BTreeMap<SocketAddr, usize>,
    answers: BTreeMap<(usize, CommandId), Result<Reply, Problem>>,
    responses: BTreeMap<(usize, CommandId), Result<Response, Problem>>,
    /// Commands without an answer, with the run of the process that got them.
    unanswered: BTreeMap<(usize, CommandId), u32>,
    next_number: u64,
    compressor: Compressor,
    pub(crate) ledger: Ledger,
    /// The bytes of the messages that have entered the office from outside.
    pub into_office: u64,
    /// Whether folders are driven by the first interface (see `compat`).
    pub(crate) has_first_driver: bool,
    /// The setting `scan-interval` of folders that are opened from now on.
    pub scan_interval: Option<Duration>,
    violation: Option<Violation>,
    events: Vec<(Duration, usize, Event)>,
    happened: u64,
    trace: blake3::Hasher,
    /// Whether every event is printed.
    pub tells: bool,
}

/// Facts about a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Its duration in virtual time.
    pub virtual_time: Duration,
    /// Number of events.
    pub happened: u64,
    /// A hash of all events with their times. Equal runs have equal hashes.
    pub trace: [u8; 32],
}

impl World {
    /// Creates a world with this many running machines. The first one is the bootstrap node.
    #[must_use]
    pub fn new(seed: u64, nodes: usize, weather: Weather) -> Self {
        let machines: Vec<Machine> = (0..nodes).map(|place| Machine::new(seed, place)).collect();
        let mut world = Self {
            seed,
            now: Duration::ZERO,
            agenda: Agenda::default(),
            chance: Chance::new(seed, "world"),
            network: Network::new(seed, weather),
            addresses: machines.iter().enumerate().map(|(place, machine)| (machine.addr, place)).collect(),
            machines,
            stores: BTreeMap::new(),
            answers: BTreeMap::new(),
            responses: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            next_number: 0,
            compressor: Compressor::default(),
            ledger: Ledger::default(),
            into_office: 0,
            has_first_driver: false,
            scan_interval: None,
            violation: None,
            events: Vec::new(),
            happened: 0,
            trace: blake3::Hasher::new(),
            tells: std::env::var_os("COSYNC_TRACE").is_some(),
        };
        for node in 0..nodes {
            let at = world.chance.span(Duration::from_secs(1));
            world.start_after(node, at);
        }
        world
    }

    /// Adds a machine and starts it.
    pub fn add_machine(&mut self) -> usize {
        let place = self.machines.len();
        let machine = Machine { skipped: self.machines[0].skipped, ..Machine::new(self.seed, place) };
        self.addresses.insert(machine.addr, place);
        self.machines.push(machine);
        self.start_after(place, Duration::ZERO);
        place
    }

    /// Makes a machine behave like the first version. Call this before others connect to it.
    pub fn be_first_version(&mut self, node: usize) {
        self.machines[node].is_first_version = true;
    }

    /// Makes a machine a hub for strangers from its next start on.
    pub fn be_hub(&mut self, node: usize) {
        self.machines[node].is_hub = true;
    }

    /// Makes a machine assume that strangers cannot reach it, from its next start on.
    pub fn hide(&mut self, node: usize) {
        self.machines[node].is_hidden = true;
    }

    /// Lets a machine become a hub for members, from its next start on.
    pub fn let_serve_members(&mut self, node: usize) {
        self.machines[node].serves_members = true;
    }

    /// Takes a running machine off the mains, or plugs it in again.
    pub fn set_on_battery(&mut self, node: usize, is_on_battery: bool) {
        self.machines[node].process.iter_mut().for_each(|process| process.core.set_on_battery(is_on_battery));
    }

    /// Puts running machines into one local network, in which they announce themselves.
    pub fn share_office(&mut self, nodes: &[usize]) {
        for &node in nodes {
            self.machines[node].is_in_office = true;
            for &other in nodes.iter().filter(|other| **other != node) {
                let (peer, addrs) = (self.machines[other].id, vec![self.machines[other].addr]);
                self.input(node, Input::LanPeer { peer, addrs, codes: Vec::new() });
            }
        }
    }

    /// Returns the virtual time since the start.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Returns the number of machines.
    #[must_use]
    pub fn len(&self) -> usize {
        self.machines.len()
    }

    /// Returns whether there are no machines.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.machines.is_empty()
    }

    /// Returns the ID of a machine.
    #[must_use]
    pub fn id(&self, node: usize) -> NodeId {
        self.machines[node].id
    }

    /// Returns the key of a machine, for tests that act in its place.
    #[must_use]
    pub fn secret(&self, node: usize) -> &SecretKey {
        &self.machines[node].secret
    }

    /// Returns how much work the running node of a machine has done on paths and groups.
    #[must_use]
    pub fn steps(&self, node: usize) -> u64 {
        self.machines[node].process.as_ref().map_or(0, |process| process.core.steps())
    }

    /// Returns the disk of a machine's state directory.
    #[must_use]
    pub fn disk(&self, node: usize) -> MemDisk {
        self.machines[node].disk.clone()
    }

    /// Sends bytes from one machine to another that its own program would not send. Returns `false`
    /// if there is no session.
    pub fn inject(&mut self, from: usize, to: usize, bytes: Vec<u8>) -> bool {
        let session = self.network.between(from, to);
        if let Some(session) = session {
            self.send(from, session, Lane::Normal, bytes);
        }
        session.is_some()
    }

    /// Returns the events of all nodes since the last call.
    pub fn take_events(&mut self) -> Vec<(Duration, usize, Event)> {
        std::mem::take(&mut self.events)
    }

    /// Returns a summary of the run so far.
    #[must_use]
    pub fn summary(&self) -> Summary {
        Summary { virtual_time: self.now, happened: self.happened, trace: *self.trace.finalize().as_bytes() }
    }

    pub(crate) fn plan(&mut self, at: Duration, node: usize, what: Happening) {
        self.agenda.plan(at.max(self.now), node, what);
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    pub(crate) fn tell(&self, text: impl FnOnce() -> String) {
        if self.tells {
            println!("{:>12.6} {}", self.now.as_secs_f64(), text());
        }
    }

    pub(crate) fn blame(&mut self, violation: Violation) {
        self.tell(|| format!("VIOLATION {violation}"));
        self.violation.get_or_insert(violation);
    }

    /// Lets this much virtual time pass.
    ///
    /// # Errors
    /// The first violation that the world's checks find.
    pub fn run_for(&mut self, span: Duration) -> Result<(), Violation> {
        self.run_until(self.now + span, |_| false).map(drop)
    }

    /// Lets time pass until a condition is true. The condition is checked after every event.
    /// Returns `false` if it never was true.
    ///
    /// # Errors
    /// The first violation that the world's checks find.
    pub fn run_until(
        &mut self,
        end: Duration,
        mut holds: impl FnMut(&Self) -> bool,
    ) -> Result<bool, Violation> {
        while self.agenda.next_at().is_some_and(|at| at <= end) {
            if holds(self) {
                return Ok(true);
            }
            self.step()?;
        }
        self.now = end.max(self.now);
        Ok(holds(self))
    }

    fn step(&mut self) -> Result<(), Violation> {
        let Some(due) = self.agenda.pop() else { return Ok(()) };
        self.now = due.at;
        let machine = &mut self.machines[due.node];
        if due.what.life().is_some_and(|life| machine.process.is_none() || life != machine.life) {
            return Ok(());
        }
        if machine.asleep_since.is_some() && due.what.waits_for_the_sleeping() {
            machine.postponed.push((due.at, *due.what));
            return Ok(());
        }
        self.happened += 1;
        let head =
            [&due.at.as_nanos().to_le_bytes()[..8], &(due.node as u32).to_le_bytes(), &[due.what.kind()]];
        self.trace.update(&head.concat()).update(due.what.payload());
        self.happen(due.node, *due.what);
        self.violation.take().map_or(Ok(()), Err)
    }

    fn happen(&mut self, node: usize, what: Happening) {
        match what {
            Happening::Boot => self.boot(node),
            Happening::StoreAsked { from_life, asked } => self.run_store(node, from_life, *asked),
            Happening::StoreAnswered { number, result, .. } => self.store_answered(node, number, result),
            Happening::Turn { .. } => self.turn(node),
            Happening::WallClock { life } => {
                self.report_paths(node);
                let unix_ms = self.machines[node].unix_ms(self.now);
                self.input(node, Input::WallClock { unix_ms });
                self.plan(self.now + WALL_CLOCK, node, Happening::WallClock { life });
            }
            Happening::SessionUp { session, .. } => self.session_up(node, session),
            Happening::SessionDown { session, peer, .. } => {
                self.input(node, Input::SessionDown { session, peer })
            }
            Happening::Deliver { session, bytes } => self.deliver(node, session, bytes),
            Happening::Flush { session } => self.flush(node, session),
            Happening::Idle { session, since } => self.idle(session, since),
            Happening::DialTried { dial, peer, addrs, .. } => self.dial_tried(node, dial, peer, &addrs),
            Happening::DialFailed { dial, peer, .. } => self.dial_failed(node, dial, peer),
            Happening::Request { from, from_life, rpc, bytes } => {
                self.request(node, from, from_life, rpc, &bytes)
            }
            Happening::Response { rpc, from, bytes, .. } => {
                let faults = self.ledger.faults;
                self.input(node, Input::RpcResponse { rpc, from, bytes: &bytes });
                if self.ledger.faults > faults {
                    self.tell(|| {
                        format!("n{node} was answered {:?}", cs_dht::wire::Reply::from_bytes(&bytes))
                    });
                }
            }
            Happening::Unanswered { rpc, .. } => self.input(node, Input::RpcFailed { rpc }),
            Happening::FolderStep { space, .. } => self.step_folder(node, space),
            Happening::News { space, event, .. } => self.news(node, space, event),
            Happening::Watched { space, path, .. } => self.notice(node, space, path),
            Happening::Look { space, .. } => self.look(node, space),
        }
    }

    fn boot(&mut self, node: usize) {
        let (now, seed) = (self.now, self.seed);
        let bootstrap = vec![Contact { id: self.machines[0].id, addrs: vec![self.machines[0].addr] }];
        let machine = &mut self.machines[node];
        machine.boot_planned = false;
        if machine.is_destroyed {
            return;
        }
        if let Some(process) = &machine.process {
            if process.is_leaving {
                self.start_after(node, LOOK_AGAIN);
            }
            return;
        }
        match machine.boot(now, seed, bootstrap) {
            Ok(()) => {
                let life = machine.life;
                self.tell(|| format!("n{node} starts, life {life}"));
                self.plan(now + WALL_CLOCK, node, Happening::WallClock { life });
                self.carry_out(node);
                self.schedule(node);
                self.check_ledger(node);
            }
            // A node cannot start on a full disk. Somebody makes room and tries again.
            Err(error) if self.machines[node].disk_is_full => {
                self.tell(|| format!("n{node} cannot start: {error}"));
                self.start_after(node, Duration::from_secs(5));
            }
            Err(error) => self.blame(Violation::Unopenable { node, error }),
        }
    }

    /// Passes an input to the core. The next turn handles the outputs, as in the driver.
    pub(crate) fn input(&mut self, node: usize, input: Input<'_>) {
        let now = self.now;
        let Some(process) = &mut self.machines[node].process else { return };
        let local = process.local(now);
        let fault = process.core.handle_input(local, input).err();
        if let Some(fault) = fault {
            self.tell(|| format!("n{node} blames {}: {}", fault.peer.short(), fault.what));
            self.ledger.faults += 1;
        }
        let at = now + self.chance.span(TURN);
        self.turn_at(node, at);
    }

    /// Passes an event of a folder to the core, like an input.
    pub(crate) fn folder_input(&mut self, node: usize, space: SpaceId, event: cs_folder::Event) {
        let now = self.now;
        let Some(process) = &mut self.machines[node].process else { return };
        let local = process.local(now);
        match process.folders.get_mut(&space) {
            Some(open) => open.runner.deliver(&mut process.core, local, space, event),
            None => process.core.handle_folder(local, space, event),
        }
        let at = now + self.chance.span(TURN);
        self.turn_at(node, at);
    }

    pub(crate) fn turn_at(&mut self, node: usize, at: Duration) {
        let machine = &mut self.machines[node];
        let life = machine.life;
        let Some(process) = &mut machine.process else { return };
        if process.turn_at.is_some_and(|planned| planned <= at) {
            return;
        }
        process.turn_at = Some(at);
        self.plan(at, node, Happening::Turn { life });
    }

    fn turn(&mut self, node: usize) {
        let now = self.now;
        let Some(process) = &mut self.machines[node].process else { return };
        // An earlier turn has done this one's work.
        if process.turn_at.is_none_or(|at| at > now) {
            return;
        }
        process.turn_at = None;
        let local = process.local(now);
        process.core.handle_timeout(local);
        let deadline = process.core.poll_timeout();
        if deadline.is_some_and(|at| at <= local) {
            self.blame(Violation::Stuck { node });
        }
        let (seconds, last) = &mut self.machines[node].busy;
        *seconds += u64::from(std::mem::replace(last, now.as_secs()) != now.as_secs());
        self.carry_out(node);
        self.schedule(node);
    }

    fn schedule(&mut self, node: usize) {
        let Some(process) = &self.machines[node].process else { return };
        let deadline = process.core.poll_timeout().and_then(|at| process.global(at));
        // No simulation lasts a year, so later deadlines count as none.
        if let Some(at) = deadline.filter(|at| *at < self.now + Duration::from_secs(365 * 86_400)) {
            self.turn_at(node, at);
        }
    }

    /// Handles all outputs of the core.
    pub(crate) fn carry_out(&mut self, node: usize) {
        loop {
            let Some(process) = &mut self.machines[node].process else { return };
            let effect = match self.has_first_driver {
                true => process.core.poll_output().map(Effect::Output),
                false => process.core.poll_effect(),
            };
            match effect {
                Some(Effect::Output(output)) => self.carry_out_one(node, output),
                Some(Effect::Folder { space, command }) => self.tell_folder(node, space, command),
                Some(Effect::SendCompressible { session, bytes }) => {
                    // A test that changes messages must be able to read them.
                    let is_read = self.machines[node].tamper.is_some();
                    let bytes = if is_read { bytes } else { self.compressor.compress(bytes) };
                    self.send(node, session, Lane::Bulk, bytes);
                }
                Some(Effect::Response { id, result }) => _ = self.responses.insert((node, id), result),
                Some(Effect::Work(work)) => process.core.handle_worked(Duration::ZERO, work.run()),
                Some(Effect::Store(asked)) => self.ask_store(node, asked),
                Some(other) => unreachable!("the simulator does not know {other:?}"),
                None => return,
            }
        }
    }

    fn tell_folder(&mut self, node: usize, space: SpaceId, command: cs_folder::Command) {
        self.ledger.note_command(node, space, &command);
        let now = self.now();
        if let Some(text) = self.machines[node].last_command.note(now, &command) {
            let spin = crate::Breach::Spins.at(node, &cut(text.to_owned(), 80));
            self.blame(spin);
        }
        self.tell(|| format!("n{node} to its folder: {}", cut(format!("{command:?}"), 3000)));
        self.command_folder(node, space, command);
    }

    fn carry_out_one(&mut self, node: usize, output: Output) {
        match output {
            Output::Dial { peer, addrs, .. } => self.dial(node, peer, addrs),
            Output::Send { session, lane, bytes } => self.send(node, session, lane, bytes),
            Output::Close { session } => self.end_session(session),
            Output::Rpc { rpc, to, addr, bytes } => self.rpc(node, rpc, to, addr, bytes),
            Output::RpcReply { token, bytes } => self.rpc_reply(node, token, bytes),
            // All machines can reach each other directly, from different networks.
            Output::Announce { .. } | Output::SearchLan | Output::Relays { .. } => {}
            Output::OpenFolder { space, dir, chunk_key, create } => {
                self.open_folder(node, space, &dir, chunk_key, create);
            }
            Output::Folder { space, command } => self.tell_folder(node, space, command.into()),
            Output::CloseFolder { space } => {
                if let Some(process) = &mut self.machines[node].process {
                    process.folders.remove(&space).into_iter().for_each(|open| open.runner.close());
                }
            }
            Output::Answer { id, result } => {
                self.tell(|| format!("n{node} answers {}", brief(&result)));
                self.unanswered.remove(&(node, id));
                self.answers.insert((node, id), result);
            }
            Output::Event(event) => {
                self.tell(|| format!("n{node} {event:?}"));
                self.events.push((self.now, node, event));
            }
            Output::Stop => self.stop(node),
        }
    }

    /// Sends a command to a node. The answer comes later. `None` if the node does not run.
    pub fn command(&mut self, node: usize, request: Request) -> Option<CommandId> {
        if !self.machines[node].is_awake() {
            return None;
        }
        let id = self.number();
        self.tell(|| format!("n{node} is asked {request:?}"));
        self.unanswered.insert((node, id), self.machines[node].life);
        if let Some(process) = &mut self.machines[node].process {
            process.is_leaving |= matches!(request, Request::Stop);
        }
        self.input(node, Input::Command { id, request });
        Some(id)
    }

    /// Lets the client of a command go away, as after Ctrl-C.
    pub fn interrupt(&mut self, node: usize, id: CommandId) {
        let now = self.now;
        let Some(process) = &mut self.machines[node].process else { return };
        let local = process.local(now);
        process.core.give_up(local, id);
        self.turn_at(node, now);
    }

    /// Returns the answer to a command, if it has arrived.
    pub fn take_answer(&mut self, node: usize, id: CommandId) -> Option<Result<Reply, Problem>> {
        self.answers.remove(&(node, id))
    }

    /// Returns whether there will be no answer, since the process has ended.
    #[must_use]
    pub fn is_forgotten(&self, node: usize, id: CommandId) -> bool {
        let machine = &self.machines[node];
        let asked_in = self.unanswered.get(&(node, id));
        asked_in.is_some_and(|life| machine.process.is_none() || *life != machine.life)
    }

    /// Sends a command that a node answers at once, and returns the answer.
    pub fn ask_now(&mut self, node: usize, request: Request) -> Option<Result<Reply, Problem>> {
        let tells = std::mem::replace(&mut self.tells, false);
        let id = self.command(node, request);
        self.carry_out(node);
        self.tells = tells;
        self.take_answer(node, id?)
    }

    /// Makes a call that a node answers at once, and returns the answer.
    pub fn call_now(&mut self, node: usize, call: Call) -> Option<Result<Response, Problem>> {
        let id = self.begin_call(node, call)?;
        self.take_response(node, id)
    }

    /// Makes a call, and lets time pass until the answer.
    ///
    /// # Errors
    /// The same as for [`World::ask`].
    pub fn call(&mut self, node: usize, call: Call) -> Result<Result<Response, Problem>, Violation> {
        let id = self.begin_call(node, call).ok_or(Violation::Down { node })?;
        let (end, key) = (self.now + ANSWER_LIMIT, (node, id));
        self.run_until(end, |world| world.responses.contains_key(&key) || world.answers.contains_key(&key))?;
        self.take_response(node, id).ok_or(Violation::NoAnswer { node })
    }

    fn begin_call(&mut self, node: usize, call: Call) -> Option<CommandId> {
        let (id, now, is_awake) = (self.number(), self.now, self.machines[node].is_awake());
        let process = self.machines[node].process.as_mut().filter(|_| is_awake)?;
        let local = process.local(now);
        process.core.handle_call(local, id, call);
        self.carry_out(node);
        self.turn_at(node, now);
        Some(id)
    }

    fn take_response(&mut self, node: usize, id: CommandId) -> Option<Result<Response, Problem>> {
        let response = self.responses.remove(&(node, id));
        response.or_else(|| Some(self.take_answer(node, id)?.map(Response::from)))
    }

    /// Sends a command to a node, and lets time pass until the answer.
    ///
    /// # Errors
    /// The first violation that the world's checks find. This includes an answer that is late.
    pub fn ask(&mut self, node: usize, request: Request) -> Result<Result<Reply, Problem>, Violation> {
        let Some(id) = self.command(node, request) else { return Err(Violation::Down { node }) };
        self.answer(node, id)
    }

    /// Lets time pass until a command is answered.
    ///
    /// # Errors
    /// The same as for [`World::ask`].
    pub fn answer(&mut self, node: usize, id: CommandId) -> Result<Result<Reply, Problem>, Violation> {
        let end = self.now + ANSWER_LIMIT;
        self.run_until(end, |world| world.answers.contains_key(&(node, id)))?;
        self.take_answer(node, id).ok_or(Violation::NoAnswer { node })
    }
}

fn brief(result: &Result<Reply, Problem>) -> String {
    match result {
        Ok(reply) => cut(format!("{reply:?}"), 160),
        Err(problem) => format!("{:?}: {}", problem.code, problem.message),
    }
}

/// Returns the beginning of a text, and of each list of bytes in it.
pub(crate) fn cut(mut text: String, most: usize) -> String {
    let mut numbers = 0;
    text.retain(|it| {
        numbers = if matches!(it, '0'..='9' | ',' | ' ') { numbers + usize::from(it == ',') } else { 0 };
        numbers < 3
    });
    if let Some(at) = (0..=most).rev().find(|at| text.is_char_boundary(*at)).filter(|_| text.len() > most) {
        text.truncate(at);
        text.push('…');
    }
    text
}
