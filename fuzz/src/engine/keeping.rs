//! Seeds in which the node works with a keeper, or keeps a segment itself.

use cs_identity::{Rights, Signed};
use cs_proto::build;
use cs_proto::wire::{
    BackupReport, FoundChunk, Frame, Freeing, HandOver, Keeping, Message, Outcome, Storing,
};
use cs_store::segment::{Coding, Label, Packer, object_name};

use super::device::{ADMITTED, MEMBER, STRANGER};
use super::echo::ASKED;
use super::member::{AS_KEEPER, AWAITED_CHUNK, COMMAND, EDIT, WAIT};
use super::seeds::{Steps, chunk, frame, grant, later, of_stranger, space};
use super::user::{FREE, HAND_OVER, VERIFY};
use crate::identity::{key, node};

pub(super) fn seeds() -> Vec<Steps> {
    vec![round_trip(), review(), report(), handover(), discarding()]
}

/// The keeper stores a file. The user frees it, so the node reads it back.
fn round_trip() -> Steps {
    let place =
        FoundChunk { name: ASKED, segment: ASKED, shards: 1, enough: 1, total: Some(2), damaged: None };
    let found = |count| of_keeper(Keeping::Found { number: 0, chunks: vec![place; count] });
    // One is for the info of the segment, and one for its shard.
    let stored = of_keeper(Keeping::Stored { object: ASKED, outcome: Outcome::Kept });
    let part = of_keeper(Keeping::Part { number: 0, data: Some(Vec::new().into()), is_busy: None });
    let no_proof = Freeing::Proof { version: ASKED, number: 0, proof: None };
    // With all content here, the node asks the keeper one question at a time.
    let mut steps = vec![chunk(AWAITED_CHUNK), [&[EDIT][..], b"text"].concat()];
    steps.extend(with_keeper([
        found(0),
        of_stranger(storing(Storing::Reserved { number: 0, taken: Vec::new().into() })),
        stored.clone(),
        stored,
        found(2),
        vec![COMMAND, FREE],
        frame(Message::Freeing { space: space(), what: no_proof }),
        found(1),
        part.clone(),
        part,
    ]));
    steps
}

/// The user verifies the copies, and the keeper reports a damaged history.
fn review() -> Steps {
    let reviewed = of_stranger(storing(Storing::Reviewed { number: 0, was_damaged: true }));
    let mut steps = vec![chunk(AWAITED_CHUNK)];
    steps.extend(with_keeper([
        vec![COMMAND, VERIFY],
        vec![WAIT, 14],
        vec![COMMAND, VERIFY],
        of_keeper(Keeping::Found { number: 0, chunks: Vec::new() }),
        vec![COMMAND, VERIFY],
        reviewed,
        vec![COMMAND, VERIFY],
    ]));
    steps
}

/// The member has found the backup complete.
fn report() -> Steps {
    let report = build!(BackupReport { seen_unix_ms: 1, complete_unix_ms: Some(1), verified: Some((1, 2)) });
    with_keeper([later(storing(Storing::Report { store: None, report }))])
}

fn handover() -> Steps {
    let what = HandOver::Report { number: 1, bytes: 100, compared: 2, stranded: Some(1) };
    let report = of_stranger(Frame::HandOver { space: space(), what });
    with_keeper([vec![COMMAND, HAND_OVER], report, vec![COMMAND, HAND_OVER]])
}

/// The member stores a segment on the node, and discards it.
fn discarding() -> Steps {
    let mut packer = Packer::default();
    packer.push([1; 32], &[2; 100]).expect("a good length");
    let label = Label { space: ADMITTED.space, secret: [3; 32], maker: node(MEMBER) };
    let (segment, coding) = (packer.finish().expect("there is a chunk"), Coding::copies(2).expect("a code"));
    // The node gets no parity, so none is computed.
    let coded = segment.encode(label, coding, |_, _| Ok::<_, ()>(())).expect("it cannot fail");
    let (shard, info) = (coded.shard(0).to_vec(), Signed::sign(&key(MEMBER), coded.info));
    let name = |shard| object_name(&info.id(), shard).into();
    let store = |object, data: Vec<u8>| {
        let what = Keeping::Store { object, offset: 0, length: data.len() as u32, data: data.into() };
        frame(Message::Keeping { space: space(), what })
    };
    vec![
        vec![AS_KEEPER],
        store(name(None), info.bytes().to_vec()),
        store(name(Some(0)), shard),
        later(storing(Storing::Discard { segment: name(Some(0)), better: vec![4; 32].into() })),
    ]
}

/// Makes the stranger a keeper with room, before these steps.
fn with_keeper(steps: impl IntoIterator<Item = Vec<u8>>) -> Steps {
    let offer = Keeping::Offer { room: 1 << 30, free: 1 << 30, place: 1, losses: 0, number: Some(1) };
    [grant(STRANGER, Rights::RELAY), of_keeper(offer)].into_iter().chain(steps).collect()
}

fn of_keeper(what: Keeping) -> Vec<u8> {
    of_stranger(Frame::Message(Message::Keeping { space: space(), what }))
}

fn storing(what: Storing) -> Frame {
    Frame::Storing { space: space(), what }
}

#[cfg(test)]
mod tests {
    use cs_proto::api::Response;

    use super::super::member::after;
    use super::super::user::NOTES;
    use super::*;

    #[test]
    fn a_file_is_freed_after_its_last_part_was_read_back() {
        let steps = round_trip();
        assert!(after(&steps[..steps.len() - 1]).file(NOTES).is_some());
        assert_eq!(after(&steps).file(NOTES), None);
    }

    #[test]
    fn the_user_gets_the_reports_of_the_keeper() {
        let last = [review(), handover()].map(|steps| after(&steps).responses.pop().unwrap().unwrap());
        let [Response::Check(check), Response::HandOver(progress)] = &last else { panic!("{last:?}") };
        assert!(check.members.iter().any(|it| it.is_keeper && it.damaged), "{check:?}");
        assert_eq!((progress.bytes, progress.over), (100, true));
    }
}
