//! A reconciliation with a hostile peer. The seeds are recorded from sessions with the same set and
//! salt, so each of their messages arrives when it is expected.

use std::ops::Range;
use std::sync::{LazyLock, OnceLock};

use cs_gossip::reconcile::wire::Message;
use cs_gossip::reconcile::{Config, Id, Index, Mode, Output, Session};

use crate::laws::{join, split};

/// Bits in the first byte of an input. The other six give the size of our set, in units of 16.
const INITIATOR: u8 = 1;
const QUICK: u8 = 2;

/// Runs a reconciliation. The first byte selects our role, the mode and the size of our set. An
/// empty message means that the channel broke. The input is accepted if the session takes each
/// message, and finishes.
pub fn reconcile(bytes: &[u8]) -> bool {
    let Some((&choice, messages)) = bytes.split_first() else { return false };
    let index = our_index(choice);
    let mut session = start(choice, index);
    let mut is_accepted = true;
    take_sent(&mut session, index);
    for message in split(messages).into_iter().take(64) {
        if message.is_empty() {
            session.resume();
        } else {
            is_accepted &= session.handle_input(index, message).is_ok();
        }
        take_sent(&mut session, index);
    }
    is_accepted && session.is_finished()
}

/// Sessions in each role and mode, for sets with few or many differences, or of different sizes.
pub fn reconcile_seeds() -> Vec<Vec<u8>> {
    static SEEDS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
        let mut seeds = Vec::new();
        for flags in [0, INITIATOR, QUICK, QUICK | INITIATOR] {
            for (size, theirs) in [(4, 2..66), (8, 64..192), (16, 0..8), (4, 0..64), (4, 0..63), (4, 0..62)] {
                seeds.push(record(size << 2 | flags, theirs, false));
            }
        }
        seeds.extend([QUICK, QUICK | INITIATOR].map(|flags| record(1 << 2 | flags, 2..18, true)));
        seeds
    });
    SEEDS.clone()
}

/// Every message of these sessions.
pub fn reconcile_message_seeds() -> Vec<Vec<u8>> {
    let sessions = reconcile_seeds();
    let mut seeds: Vec<_> = sessions.iter().flat_map(|seed| split(&seed[1..])).map(Vec::from).collect();
    seeds.retain(|bytes| !bytes.is_empty());
    seeds.sort();
    seeds.dedup();
    seeds
}

/// Returns an input with the messages of a peer. With `has_faults`, the channel breaks once, and
/// each check fails until the hashes are listed.
fn record(choice: u8, theirs: Range<u16>, mut has_faults: bool) -> Vec<u8> {
    let indexes = [our_index(choice), &index(theirs)];
    let mut sessions = [start(choice, indexes[0]), start(choice ^ INITIATOR, indexes[1])];
    let mut received = Vec::new();
    if has_faults {
        sessions.iter_mut().for_each(Session::resume);
        received.push(Vec::new());
    }
    for (from, to) in [(0, 1), (1, 0)].into_iter().cycle().take(64) {
        for bytes in take_sent(&mut sessions[from], indexes[from]) {
            let mut message = Message::from_bytes(&bytes).expect("the session's message decodes");
            match &mut message {
                Message::Check { sum, .. } if has_faults => sum[0] ^= 1,
                Message::List { .. } => has_faults = false,
                _ => {}
            }
            sessions[to].handle_input(indexes[to], &message.to_bytes()).expect("it is expected");
            if to == 0 {
                received.push(message.to_bytes());
            }
        }
    }
    [vec![choice], join(received)].concat()
}

fn start(choice: u8, index: &Index) -> Session {
    let mode = if choice & QUICK == 0 { Mode::Fewest } else { Mode::Quick };
    let config = Config { mode, since: Some(1), ..Config::default() };
    match choice & INITIATOR {
        0 => Session::respond(config, index, [3; 32]),
        _ => Session::initiate(config, index, [4; 32]),
    }
}

fn take_sent(session: &mut Session, index: &Index) -> Vec<Vec<u8>> {
    let mut sent = Vec::new();
    while let Some(output) = session.poll_output() {
        match output {
            Output::Send(bytes) => sent.push(bytes),
            Output::Missing(ids) => {
                assert!(ids.iter().all(|id| index.contains(id)), "an ID that the peer lacks is in our set");
            }
            Output::Wanted(_) | Output::Done => {}
        }
    }
    sent
}

fn our_index(choice: u8) -> &'static Index {
    static INDEXES: [OnceLock<Index>; 64] = [const { OnceLock::new() }; 64];
    let size = choice >> 2;
    INDEXES[usize::from(size)].get_or_init(|| index(0..u16::from(size) * 16))
}

/// Returns an index of these IDs. Every third ID has a time, and so counts as recent.
fn index(numbers: Range<u16>) -> Index {
    let mut index: Index = numbers.clone().map(id).collect();
    for number in numbers.filter(|number| number % 3 == 0) {
        index.remove(&id(number));
        index.insert_at(id(number), 1 + u64::from(number));
    }
    index
}

/// Returns an ID. The IDs are spread over all values, and the same in every run.
fn id(number: u16) -> Id {
    let mut id = [0; 32];
    for (place, byte) in (0_u16..).zip(&mut id) {
        *byte =
            (number.wrapping_mul(40_503).rotate_left(u32::from(place % 16)) ^ (place * 7)).to_le_bytes()[0];
    }
    id[30..].copy_from_slice(&number.to_le_bytes());
    id
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{Kinds, assert_same, declared, kind_of};

    /// A session drops nothing silently: it refuses each message that it does not expect.
    #[test]
    fn finished_sessions_take_each_kind() {
        let mut kinds = Kinds::new();
        for seed in reconcile_seeds().iter().filter(|seed| reconcile(seed)) {
            let messages = split(&seed[1..]).into_iter().flat_map(Message::from_bytes);
            kinds.extend(messages.map(|message| kind_of(&message)));
        }
        assert_same(&kinds, &declared("cs-gossip/src/reconcile/wire.rs", "Message"));
    }
}
