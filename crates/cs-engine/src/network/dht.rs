//! Runs the lookups of `cosync dht`, and reports the state of the DHT for `net` and `doctor`.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use cs_dht::{Effort, Event, Key, LookupId, Mode, Outcome, ProviderRecord, Refused, Step, Trace};
use cs_identity::NodeId;
use cs_proto::api::{
    DhtAsk, DhtFound, DhtLookup, DhtRecord, DhtStep, DhtView, Finding, Level, Problem, ProblemCode, Reply,
};
use data_encoding::HEXLOWER;

use crate::base::answer::Answer;
use crate::base::context::Context;
use crate::base::ports::CommandId;
use crate::base::text::counted;
use crate::network::discovery::Discovery;
use crate::network::public_hubs;

/// The most lookups that are remembered for `net`.
const TRACES_MAX: usize = 8;

/// Returns the most bytes that the answer to an [`Output::Rpc`](crate::Output::Rpc) can have. The
/// DHT pads its own requests for their answers (DHT-2), so the transport need not.
#[must_use]
pub fn longest_answer(request: &[u8]) -> usize {
    if public_hubs::is_for_hubs(request) { public_hubs::longest_answer(request) } else { request.len() }
}

/// The `cosync dht` commands that wait for an answer, and the traces of the last lookups.
#[derive(Debug, Default)]
pub(crate) struct Asked {
    commands: BTreeMap<LookupId, CommandId>,
    /// The newest first. The flag is true if a person asked for the lookup.
    traces: VecDeque<(Trace, bool)>,
}

impl Asked {
    /// Answers the question that an event is about, if a person asked it.
    pub(crate) fn on_event(&mut self, cx: &mut Context, event: &Event) {
        if let Event::Traced(trace) = event {
            return self.remember(trace.clone());
        }
        let Some((lookup, found)) = found(event) else { return };
        if let Some(id) = self.commands.remove(&lookup) {
            let is_found = !found.records.is_empty() || found.replicas.is_some_and(|replicas| replicas > 0);
            let result = if is_found { Ok(Reply::Dht(found)) } else { Err(nothing(event, &found)) };
            cx.outbox.answer(id, result);
        }
    }

    /// Remembers a lookup. The many lookups of the node itself never replace one that a person
    /// asked for.
    fn remember(&mut self, trace: Trace) {
        let is_asked = self.commands.contains_key(&trace.lookup);
        self.traces.push_front((trace, is_asked));
        if self.traces.len() > TRACES_MAX {
            let oldest_own = self.traces.iter().rposition(|(_, is_asked)| !is_asked);
            self.traces.remove(oldest_own.unwrap_or(TRACES_MAX));
        }
    }

    /// Returns the remembered lookups. Those that people asked for come first.
    fn lookups(&self) -> Vec<DhtLookup> {
        let mut lookups: Vec<DhtLookup> =
            self.traces.iter().map(|(trace, is_asked)| lookup(trace, *is_asked)).collect();
        lookups.sort_by_key(|lookup| !lookup.asked);
        lookups
    }
}

impl Discovery {
    /// Starts the lookup for a `cosync dht` command. Returns a problem if it cannot start. `None`
    /// means that the answer follows. `device` finds a device by its name or ID.
    pub(crate) fn ask_dht(
        &mut self,
        cx: &Context,
        device: impl FnOnce(&str) -> Option<NodeId>,
        id: CommandId,
        ask: &DhtAsk,
    ) -> Option<Answer> {
        match self.begin_asking(cx, device, ask) {
            Ok(lookup) => {
                self.asked.commands.insert(lookup, id);
                None
            }
            Err(problem) => Some(Err(problem)),
        }
    }

    fn begin_asking(
        &mut self,
        cx: &Context,
        device: impl FnOnce(&str) -> Option<NodeId>,
        ask: &DhtAsk,
    ) -> Result<LookupId, Problem> {
        let sought = match ask {
            DhtAsk::Find { node } => {
                Some(device(node).ok_or_else(|| {
                    usage("No device here has this name, and it is not an ID: `cosync id` prints one, of 52 characters.")
                })?)
            }
            _ => None,
        };
        let (now, dht) = (cx.now, &mut self.dht);
        let begun = match ask {
            DhtAsk::Find { .. } => dht.find_peer(now, sought.expect("found above")),
            DhtAsk::Providers { key } => dht.find_providers(now, key_of(key)?),
            DhtAsk::Get { key } => dht.get_immutable(now, Key::from_bytes(key_of(key)?)),
            DhtAsk::Put { value, hex } => {
                let value = if *hex { bytes_of(value) } else { Some(value.clone().into_bytes()) };
                let value = value.ok_or_else(|| usage("The value is not made of hexadecimal digits."))?;
                dht.put_immutable(now, value).map(|(_, lookup)| lookup)
            }
        };
        begun.map_err(|refused| match refused {
            Refused::NoPeers => unreachable("No node of the DHT is known."),
            Refused::BadRecord => usage("A value has at most 768 bytes."),
            other => {
                Problem::new(ProblemCode::Failed, format!("The DHT refuses: {other}."), "Try again later.")
            }
        })
    }

    /// Returns the state of the DHT, for `net`.
    pub(crate) fn dht_view(&self) -> DhtView {
        let dht = &self.dht;
        let (counters, (records, bytes)) = (dht.counters(), dht.records_held());
        DhtView {
            table: dht.table_len() as u64,
            network: dht.network_size(),
            mode: match dht.mode() {
                Mode::Server => "server".to_owned(),
                Mode::Client => "client".to_owned(),
            },
            records: records as u64,
            record_bytes: bytes as u64,
            state_bytes: dht.state_bytes() as u64,
            asked: counters.requests_sent,
            unanswered: counters.lost,
            served: counters.requests_served,
            lookups: self.asked.lookups(),
        }
    }
}

impl Discovery {
    /// Returns what `doctor` reports about the DHT.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let finding = |level, finding: String, advice: Option<&str>| Finding {
            level,
            subject: "dht".to_owned(),
            finding,
            advice: advice.map(str::to_owned),
        };
        let dht = &self.dht;
        if dht.table_len() == 0 {
            let (text, advice) = if self.hubs.known().is_empty() {
                let advice =
                    "For other networks, run `cosync internet on`, or use a server: `cosync help serve`.";
                ("Only devices on the local network can be found.", advice)
            } else {
                let advice = "Check the ID and the address of `--bootstrap`, and whether UDP gets through.";
                ("The device that helps to find others has not answered yet.", advice)
            };
            return vec![finding(Level::Waiting, text.to_owned(), Some(advice))];
        }
        let network = dht.network_size().map_or_else(String::new, |nodes| format!(" of about {nodes}"));
        let known = counted(dht.table_len() as u64, "node", "nodes");
        let table = format!("The routing table has {known}{network}: devices are found by their IDs.");
        let mut findings = vec![finding(Level::Fine, table, None)];
        let (records, bytes) = dht.records_held();
        findings.push(match dht.mode() {
            Mode::Server => {
                let held = format!(
                    "{} ({})",
                    counted(records as u64, "record", "records"),
                    counted(bytes as u64, "byte", "bytes")
                );
                finding(
                    Level::Fine,
                    format!("This device answers requests, and stores {held} for other devices."),
                    None,
                )
            }
            Mode::Client => {
                let text =
                    "This device answers no requests, since unknown devices cannot reach it.".to_owned();
                finding(Level::Fine, text, Some("`cosync doctor net` explains why."))
            }
        });
        let spoken = dht.network_config().map_or((1, u8::MAX), |network| network.versions);
        if !(spoken.0..=spoken.1).contains(&cs_dht::wire::VERSION) {
            let ours = cs_dht::wire::VERSION;
            let text = format!(
                "This network speaks versions {} to {} of the DHT's protocol, this node version {ours}.",
                spoken.0, spoken.1
            );
            findings.push(finding(
                Level::Problem,
                text,
                Some("Install the `cosync` that its operator names."),
            ));
        }
        let counters = dht.counters();
        if counters.requests_sent >= 20 && counters.lost * 2 > counters.requests_sent {
            let text = format!("{} of {} requests had no answer.", counters.lost, counters.requests_sent);
            let advice = "Either many of the known nodes are gone, or this network drops UDP.";
            findings.push(finding(Level::Waiting, text, Some(advice)));
        }
        if let Some((last, _)) = self.asked.traces.front() {
            let Effort { rpcs, hops, took } = last.effort;
            let cost = format!(
                "{}, {}",
                counted(rpcs.into(), "request", "requests"),
                counted(hops.into(), "hop", "hops")
            );
            let text = format!("The last lookup took {} ms: {cost}.", took.as_millis());
            findings.push(finding(
                Level::Fine,
                text,
                Some("`cosync net` shows which nodes it asked, and why."),
            ));
        }
        findings
    }
}

/// Returns the answer to a person's question, if the event has it.
fn found(event: &Event) -> Option<(LookupId, DhtFound)> {
    let (lookup, effort, found) = match event {
        Event::Peer { lookup, id, record, effort } => {
            let record = record.iter().map(|record| DhtRecord {
                publisher: Some(record.id.to_string()),
                seq: record.seq,
                expires_unix_ms: Some(record.expires_unix_ms),
                addresses: record.addrs.iter().map(ToString::to_string).collect(),
                value: None,
            });
            (lookup, effort, of(&Key::of_peer(id), record.collect()))
        }
        Event::Providers { lookup, key, records, effort } => {
            (lookup, effort, of(key, records.iter().map(|record| provider(record)).collect()))
        }
        Event::Immutable { lookup, key, value, effort } => {
            let text =
                |bytes: &Vec<u8>| String::from_utf8(bytes.clone()).unwrap_or_else(|_| HEXLOWER.encode(bytes));
            let record =
                value.iter().map(|value| DhtRecord { value: Some(text(value)), ..Default::default() });
            (lookup, effort, of(key, record.collect()))
        }
        Event::Stored { lookup, key, replicas, effort, .. } => {
            let found = DhtFound { replicas: Some(*replicas as u64), ..of(key, Vec::new()) };
            (lookup, effort, found)
        }
        _ => return None,
    };
    let took_us = micros(effort.took);
    Some((*lookup, DhtFound { rpcs: effort.rpcs, hops: effort.hops, took_us, ..found }))
}

/// Returns the content of a provider record. Nodes put their addresses there. Anything else is
/// shown in hexadecimal.
fn provider(record: &ProviderRecord) -> DhtRecord {
    let addresses = minicbor::decode::<Vec<SocketAddr>>(&record.payload);
    DhtRecord {
        publisher: Some(record.publisher.to_string()),
        seq: record.seq,
        expires_unix_ms: Some(record.expires_unix_ms),
        value: addresses.is_err().then(|| HEXLOWER.encode(&record.payload)),
        addresses: addresses.iter().flatten().map(ToString::to_string).collect(),
    }
}

fn of(key: &Key, records: Vec<DhtRecord>) -> DhtFound {
    DhtFound { key: HEXLOWER.encode(key.as_bytes()), records, ..DhtFound::default() }
}

/// Returns the reason why there is nothing to show.
fn nothing(event: &Event, found: &DhtFound) -> Problem {
    if found.rpcs == 0 {
        return unreachable("No node of the DHT answers.");
    }
    let text = match event {
        Event::Stored { .. } => format!("No node has stored the value {}.", found.key),
        Event::Peer { id, .. } => format!("None of the nodes that were asked knows where {id} is."),
        _ => format!("None of the nodes that were asked has anything under {}.", found.key),
    };
    Problem::new(
        ProblemCode::NotFound,
        text,
        "`cosync net` shows which nodes the last lookups asked, and why.",
    )
}

fn unreachable(text: &str) -> Problem {
    let hint = "`cosync doctor dht` shows more; `--bootstrap ID@HOST:PORT` names a node to begin with.";
    Problem::new(ProblemCode::Unreachable, text, hint)
}

fn lookup(trace: &Trace, asked: bool) -> DhtLookup {
    DhtLookup {
        asked,
        target: HEXLOWER.encode(trace.target.as_bytes()),
        rpcs: trace.effort.rpcs,
        hops: trace.effort.hops,
        took_us: micros(trace.effort.took),
        steps: trace.steps.iter().map(step).collect(),
    }
}

fn step(step: &Step) -> DhtStep {
    let outcome = match step.outcome {
        Outcome::Answered => "answered",
        Outcome::Unneeded => "unneeded",
        Outcome::Overdue => "overdue",
        _ => "failed",
    };
    DhtStep {
        node: step.peer.id.to_string(),
        address: step.peer.addr.to_string(),
        named_by: step.named_by.map(|id| id.to_string()),
        shared_bits: step.shared_bits,
        path: step.path as u64,
        hop: step.hop,
        repeated: step.is_repeated,
        outcome: outcome.to_owned(),
        took_us: step.took.map(micros),
    }
}

fn micros(span: std::time::Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}

fn key_of(text: &str) -> Result<[u8; 32], Problem> {
    let key = bytes_of(text).and_then(|bytes| bytes.try_into().ok());
    key.ok_or_else(|| usage("A key has 64 hexadecimal digits."))
}

fn bytes_of(text: &str) -> Option<Vec<u8>> {
    let digits = text.chars().map(|digit| digit.to_digit(16).map(|digit| digit as u8));
    let digits: Vec<u8> = digits.collect::<Option<_>>()?;
    let is_whole = digits.len().is_multiple_of(2);
    is_whole.then(|| digits.as_chunks::<2>().0.iter().map(|[high, low]| (high << 4) | low).collect())
}

fn usage(text: &str) -> Problem {
    Problem::new(ProblemCode::Usage, text, "`cosync help dht` shows the commands.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traces_of_commands_are_not_displaced_by_background_lookups() {
        let mut asked = Asked::default();
        let trace = |lookup| Trace {
            lookup: LookupId(lookup),
            target: Key::from_bytes([lookup as u8; 32]),
            effort: Effort::default(),
            steps: Vec::new(),
        };
        for lookup in 0..30 {
            if lookup % 10 == 3 {
                asked.commands.insert(LookupId(lookup), lookup);
            }
            asked.remember(trace(lookup));
        }
        let told: Vec<(bool, String)> =
            asked.lookups().into_iter().map(|lookup| (lookup.asked, lookup.target[..2].to_owned())).collect();
        let expected = [23, 13, 3, 29, 28, 27, 26, 25].map(|lookup| format!("{lookup:02x}"));
        assert_eq!(
            told,
            [true, true, true, false, false, false, false, false]
                .into_iter()
                .zip(expected)
                .collect::<Vec<_>>()
        );
        (100..110).for_each(|lookup| {
            asked.commands.insert(LookupId(lookup), lookup);
            asked.remember(trace(lookup));
        });
        assert_eq!(asked.lookups().len(), TRACES_MAX);
        assert_eq!(asked.lookups()[0].target[..2], format!("{:02x}", 109));
    }

    #[test]
    fn a_key_is_64_hexadecimal_digits_and_nothing_else() {
        let text = "0123456789abcdef".repeat(4);
        assert_eq!(HEXLOWER.encode(&key_of(&text).unwrap()), text);
        assert_eq!(key_of(&text.to_uppercase()).unwrap(), key_of(&text).unwrap());
        for wrong in ["", "00", &text[1..], &format!("{text}0"), &text.replace('f', "g"), &"ä".repeat(32)] {
            assert_eq!(key_of(wrong).unwrap_err().code, ProblemCode::Usage, "{wrong}");
        }
    }
}
