//! The six laws of a machine (`crates/README.md`), as checks for any machine.
//!
//! 1. Equal seeds and scripts give equal traces.
//! 2. Shifting every `now` by an odd constant only shifts deadlines.
//! 3. After `poll_output` returned `None`, it returns `None` until the next input.
//! 4. After `handle_timeout(now)`, the next deadline is later than `now`.
//! 5. No bytes from anybody cause a panic, and an `Err` changes nothing.
//! 6. Early and repeated timeouts, and clocks that step back, change nothing.
//!
//! Two machines send messages to each other, and the first one is checked. With random bytes alone,
//! the code that accepts messages would never run.

use crate::Chance;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// A message from one machine of a pair to the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// Other data that this kind of machine needs, such as the number of a request or session.
    pub context: u64,
    /// The encoded message, as the sender's output had it.
    pub bytes: Vec<u8>,
}

/// The interface through which the laws check a protocol state machine.
pub trait Machine: Sized {
    /// Creates a machine. `role` is 0 for the one that is checked and 1 for the other.
    fn new(start: Duration, role: u8) -> Self;

    /// Gives the checked machine the data about the other one that it needs before the start.
    fn introduce(&mut self, _now: Duration, _other: &mut Self) {}

    /// Connects the two machines, or disconnects them.
    fn meet(&mut self, now: Duration, together: bool);

    /// Calls a command of the machine, which `kind` selects.
    fn command(&mut self, now: Duration, kind: u8, argument: [u8; 32]);

    /// Passes a packet from the other machine, or a forged one in that machine's name. Returns
    /// `false` if the machine blamed the sender.
    fn receive(&mut self, now: Duration, packet: &Packet) -> bool;

    /// Runs what is due.
    fn handle_timeout(&mut self, now: Duration);

    /// Returns the next output as text, with its packet if it has one.
    fn poll_output(&mut self) -> Option<(String, Option<Packet>)>;

    /// Returns the next deadline.
    fn poll_timeout(&self) -> Option<Duration>;

    /// Returns the state of the machine without the time. All outputs are drained before.
    fn state(&mut self, now: Duration) -> String;
}

/// One of the laws, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Law {
    /// Law 1: equal seeds and scripts give equal traces.
    EqualScriptsEqualTraces,
    /// Law 2: shifting every `now` only shifts deadlines.
    ShiftOnlyShifts,
    /// Law 3: after `None`, there is no output until the next input.
    NoneStaysNone,
    /// Law 4: after a timeout, the next deadline is later than `now`.
    DeadlineIsLater,
    /// Law 5: an `Err` changes nothing.
    ErrLeavesNoTrace,
    /// Law 6: early and repeated timeouts, and clocks that step back, change nothing.
    NervousClockChangesNothing,
}

#[derive(Clone, Debug)]
enum Step {
    Meet(bool),
    Command(u8, [u8; 32]),
    /// The oldest packet arrives at its receiver.
    Arrive,
    /// The oldest packet is lost.
    Lose,
    /// The oldest packet for the checked machine arrives with a changed byte, and then unchanged.
    Alter(usize, u8),
    /// A packet arrives that nobody sent.
    Garbage(Packet),
    Pass(Duration),
}

fn script(seed: u64, steps: usize) -> Vec<Step> {
    let mut chance = Chance::new(seed, "laws");
    let mut script = vec![Step::Meet(true)];
    for _ in 0..steps {
        script.push(match chance.below(20) {
            0..5 => Step::Command(chance.below(256) as u8, chance.bytes()),
            5..13 => Step::Arrive,
            13 => Step::Lose,
            14 => Step::Alter(chance.index(1 << 16), 1 << chance.below(8)),
            15 => {
                let len = chance.index(60);
                Step::Garbage(Packet { context: chance.below(8), bytes: chance.noise(len) })
            }
            16 if chance.one_in(3) => Step::Meet(chance.one_in(2)),
            16..19 => Step::Pass(chance.span(Duration::from_millis(800))),
            _ => Step::Pass(chance.span(Duration::from_secs(90))),
        });
    }
    script
}

/// Maximum number of deadlines in a row without an input. More count as an endless loop.
const MAX_TURNS: usize = 20_000;

struct Pair<M> {
    start: Duration,
    now: Duration,
    watched: M,
    other: M,
    /// Packets under way. The flag is true if one is for the checked machine.
    on_the_way: VecDeque<(bool, Packet)>,
    trace: Vec<String>,
    broken: BTreeSet<Law>,
    is_nervous: bool,
}

impl<M: Machine> Pair<M> {
    fn play(start: Duration, is_nervous: bool, script: &[Step]) -> (Vec<String>, BTreeSet<Law>) {
        let (mut watched, mut other) = (M::new(start, 0), M::new(start, 1));
        watched.introduce(start, &mut other);
        let mut pair = Self {
            start,
            now: start,
            watched,
            other,
            on_the_way: VecDeque::new(),
            trace: Vec::new(),
            broken: BTreeSet::new(),
            is_nervous,
        };
        pair.drain();
        for step in script {
            pair.take(step);
            pair.drain();
        }
        (pair.trace, pair.broken)
    }

    fn take(&mut self, step: &Step) {
        let now = self.now;
        match step {
            Step::Meet(together) => {
                self.watched.meet(now, *together);
                self.other.meet(now, *together);
                if !together {
                    self.on_the_way.clear();
                }
            }
            Step::Command(kind, argument) => self.watched.command(now, *kind, *argument),
            Step::Arrive => self.arrive(),
            Step::Lose => drop(self.on_the_way.pop_front()),
            Step::Alter(place, mask) => {
                let oldest = self.on_the_way.iter().find(|(for_watched, _)| *for_watched).cloned();
                let Some((_, mut packet)) = oldest else { return };
                let place = place % packet.bytes.len().max(1);
                if let Some(byte) = packet.bytes.get_mut(place) {
                    *byte ^= mask;
                }
                self.receive(&packet);
            }
            Step::Garbage(packet) => self.receive(packet),
            Step::Pass(span) => self.pass(*span),
        }
    }

    fn arrive(&mut self) {
        match self.on_the_way.pop_front() {
            Some((true, packet)) => self.receive(&packet),
            Some((false, packet)) => drop(self.other.receive(self.now, &packet)),
            None => {}
        }
    }

    /// Passes a packet to the checked machine, which must not change if it blames the sender.
    fn receive(&mut self, packet: &Packet) {
        let before = self.watched.state(self.now);
        let taken = self.watched.receive(self.now, packet);
        self.trace.push(format!("taken: {taken}"));
        if !taken {
            self.drain();
            if self.watched.state(self.now) != before {
                self.broken.insert(Law::ErrLeavesNoTrace);
            }
        }
    }

    fn pass(&mut self, span: Duration) {
        let end = self.now + span;
        for _ in 0..MAX_TURNS {
            let deadlines = [self.watched.poll_timeout(), self.other.poll_timeout()];
            let Some(at) = deadlines.into_iter().flatten().min().filter(|at| *at <= end) else { break };
            if self.is_nervous {
                self.watched.handle_timeout(self.now);
                self.watched.handle_timeout(self.start);
            }
            self.now = self.now.max(at);
            if self.watched.poll_timeout().is_some_and(|at| at <= self.now) {
                self.watched.handle_timeout(self.now);
                if self.watched.poll_timeout().is_some_and(|at| at <= self.now) {
                    self.broken.insert(Law::DeadlineIsLater);
                    return;
                }
            }
            self.other.handle_timeout(self.now);
            if self.is_nervous {
                self.watched.handle_timeout(self.now);
            }
            self.drain();
        }
        self.now = end;
    }

    fn drain(&mut self) {
        while let Some((text, packet)) = self.watched.poll_output() {
            self.trace.push(text);
            self.on_the_way.extend(packet.map(|packet| (false, packet)));
        }
        if self.watched.poll_output().is_some() {
            self.broken.insert(Law::NoneStaysNone);
        }
        while let Some((_, packet)) = self.other.poll_output() {
            self.on_the_way.extend(packet.map(|packet| (true, packet)));
        }
        let deadline = self.watched.poll_timeout().and_then(|at| at.checked_sub(self.start));
        self.trace.push(format!("next: {:?}", deadline.filter(|at| *at < Duration::from_secs(1 << 40))));
    }
}

/// Runs a random script of this many steps, and returns the laws that were broken. Later laws
/// compare traces, so they are only checked if the earlier ones hold.
#[must_use]
pub fn broken_laws<M: Machine>(seed: u64, steps: usize) -> BTreeSet<Law> {
    let script = script(seed, steps);
    let start = Duration::from_nanos(3);
    let (trace, mut broken) = Pair::<M>::play(start, false, &script);
    if !broken.is_empty() {
        return broken;
    }
    if Pair::<M>::play(start, false, &script).0 != trace {
        broken.insert(Law::EqualScriptsEqualTraces);
        return broken;
    }
    let shifted = start + Duration::from_nanos(1_234_567_891_011);
    if let Some(at) = first_unlike(&trace, &Pair::<M>::play(shifted, false, &script).0) {
        broken.insert(Law::ShiftOnlyShifts);
        explain(at);
    }
    if let Some(at) = first_unlike(&trace, &Pair::<M>::play(start, true, &script).0) {
        broken.insert(Law::NervousClockChangesNothing);
        explain(at);
    }
    broken
}

fn first_unlike(one: &[String], other: &[String]) -> Option<(usize, String, String)> {
    let at = (0..one.len().max(other.len())).find(|at| one.get(*at) != other.get(*at))?;
    let line = |trace: &[String]| trace.get(at).cloned().unwrap_or_default();
    Some((at, line(one), line(other)))
}

/// Prints both traces. The test harness shows them if the test fails.
fn explain((at, one, other): (usize, String, String)) {
    let brief = |text: &str| text.chars().take(400).collect::<String>();
    println!("line {at}:\n  {}\n  {}", brief(&one), brief(&other));
}
