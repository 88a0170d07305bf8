//! The state machine for hole punching, and *signals*: the messages that two nodes exchange through
//! a third node to open a direct path.

use std::net::SocketAddr;
use std::time::Duration;

use cs_transport::punch::{Base, CheckKey, Output, Punch, PunchConfig};
use cs_transport::stun::Message;
use cs_transport::wire::{Candidate, CandidateSource, Card, Connect, NatHint, SignalMessage};

use crate::laws::{bytes_of, join, one_encoding, split};

/// Decodes a message of a signal stream, or the sealed content of one.
pub fn signal(bytes: &[u8]) -> bool {
    let is_signal =
        one_encoding(bytes, SignalMessage::from_bytes, |message| bytes_of(|out| message.encode(out)));
    one_encoding(bytes, Connect::from_bytes, |connect| bytes_of(|out| connect.encode(out))) || is_signal
}

/// Decodes the card that a node leaves for another one.
pub fn card(bytes: &[u8]) -> bool {
    one_encoding(bytes, Card::from_bytes, |card| bytes_of(|out| card.encode(out)))
}

/// A card with both forms of a candidate.
pub fn card_seeds() -> Vec<Vec<u8>> {
    vec![bytes_of(|out| Card::new([1; 32], [2; 16], connect()).encode(out))]
}

/// Each message, and both forms of a candidate.
pub fn signal_seeds() -> Vec<Vec<u8>> {
    let signals = [
        SignalMessage::Pass { to: [1; 32], id: 7, bytes: b"sealed".to_vec() },
        SignalMessage::Passed { from: [2; 32], id: 7, bytes: Vec::new() },
        SignalMessage::NoWay { id: 7 },
    ];
    let signals = signals.map(|message| bytes_of(|out| message.encode(out)));
    let connect = bytes_of(|out| connect().encode(out));
    signals.into_iter().chain([connect]).collect()
}

fn connect() -> Connect {
    let candidates = vec![
        Candidate { source: CandidateSource::Host, addr: ([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1], 4433).into() },
        Candidate { source: CandidateSource::Reflexive, addr: ([192, 0, 2, 1], 4433).into() },
    ];
    Connect { nonce: [3; 16], nat: NatHint::Sequential(2), candidates }
}

fn key() -> CheckKey {
    CheckKey::derive(&[1; 16], &[2; 16])
}

/// Messages that stand for an authenticated check and for the answer to our last check. The fuzzer
/// could not make these itself.
const CHECK: &[u8] = b"";
const ANSWER: &[u8] = b"a";

/// Runs an attempt at hole punching. The first message describes the peer. The other messages
/// arrive every 50 ms from the peer's first address. Only packets that the peer has authenticated
/// may open a path, and the attempt must end within its limits.
pub fn punch(bytes: &[u8]) -> bool {
    attempt(bytes).is_some()
}

fn attempt(bytes: &[u8]) -> Option<Vec<Output>> {
    let messages = split(bytes);
    let (first, arrivals) = messages.split_first()?;
    let remote = Connect::from_bytes(first).ok()?;
    let from =
        remote.candidates.first().map_or_else(|| ([192, 0, 2, 9], 9).into(), |candidate| candidate.addr);
    let config = PunchConfig {
        key: key(),
        is_asker: true,
        local_nat: NatHint::Cone,
        remote_nat: remote.nat,
        remote: remote.candidates,
    };
    let mut machine = Punch::new(config, Duration::ZERO, [4; 32]);
    let mut outputs = Vec::new();
    let mut is_proven = false;
    for (turn, &bytes) in (1..).zip(arrivals) {
        let now = Duration::from_millis(50 * turn);
        machine.handle_timeout(now);
        outputs.extend(std::iter::from_fn(|| machine.poll_output()));
        let bytes = match bytes {
            CHECK => key().request(false, [turn as u8; 12]),
            ANSWER => outputs.iter().rev().find_map(|output| answer(output, from)).unwrap_or_default(),
            _ => bytes.to_vec(),
        };
        is_proven |= machine.handle_input(now, Base::Main, from, &bytes).is_ok();
    }
    while let Some(at) = machine.poll_timeout() {
        machine.handle_timeout(at);
    }
    outputs.extend(std::iter::from_fn(|| machine.poll_output()));
    let opened = outputs.iter().any(|output| matches!(output, Output::Succeeded { .. }));
    assert!(is_proven || !opened, "opened without a proof");
    assert!(machine.packets() <= 2500 && outputs.last() == Some(&Output::Finished));
    Some(outputs)
}

/// Returns the peer's answer, if the output is a check for it.
fn answer(output: &Output, peer: SocketAddr) -> Option<Vec<u8>> {
    match output {
        Output::Send { to, bytes, .. } if *to == peer => {
            key().answer(false, &Message::from_bytes(bytes).ok()?, super::peer())
        }
        _ => None,
    }
}

/// A silent peer whose router assigns ports in ascending order, and one that checks and answers.
pub fn punch_seeds() -> Vec<Vec<u8>> {
    let connect = bytes_of(|out| connect().encode(out));
    let check = key().request(false, [9; 12]);
    vec![join([&connect[..]]), join([&connect[..], CHECK, b"garbage", &check, ANSWER])]
}

#[cfg(test)]
mod tests {
    use cs_transport::stun::Class;

    use super::*;

    #[test]
    fn a_check_is_answered_and_an_answer_opens_a_path() {
        let outputs = attempt(&punch_seeds()[1]).unwrap();
        let is_answer = |bytes| Message::from_bytes(bytes).unwrap().class() == Class::Success;
        assert!(
            outputs.iter().any(|output| matches!(output, Output::Send { bytes, .. } if is_answer(bytes)))
        );
        assert!(outputs.iter().any(|output| matches!(output, Output::Succeeded { .. })));
    }
}
