//! Limits of PROTOCOL.md: a value at the limit is accepted, and one above is refused.

use cs_identity::control::{
    Action, Chain, ChainFault, ControlGraph, DataFrontier, Draft, Frontier, InsertError, Inserted, Mark,
    Policy, Statement,
};
use cs_identity::person::{PersonAction, PersonDraft, PersonLog, PersonStatement};
use cs_identity::trust::Petnames;
use cs_identity::wire::{self, DecodeError};
use cs_identity::{BlindPath, NodeId, OpId, Rights, SecretKey};

use crate::world::{World, key};

fn ids(count: usize) -> Vec<NodeId> {
    let id = |n: usize| {
        let mut seed = [9; 32];
        seed[..8].copy_from_slice(&n.to_le_bytes());
        SecretKey::from_bytes(seed).node_id()
    };
    (0..count).map(id).collect()
}

fn sign(change: impl FnOnce(&mut Draft)) -> Result<(), DecodeError> {
    let world = World::new(1);
    let action = Action::Endorse { operation: world.genesis() };
    let mut draft = world.devices[0].graph.next_draft(world.id(0), action, 1000);
    change(&mut draft);
    Statement::sign(&key(0), draft).map(drop).map_err(|error| error.0)
}

fn cut(authors: &[NodeId], documents: usize) -> Action {
    let mark = |n: usize| ((n as u128).to_be_bytes(), Mark { seq: 0, id: OpId::of(b"") });
    let data = DataFrontier::Listed((0..documents).map(mark).collect());
    let frontier = authors.iter().map(|id| (*id, Frontier { control: None, data: data.clone() })).collect();
    Action::Cut { grant: OpId::of(b""), frontier, cascade: false }
}

/// ID-10, ID-11
#[test]
fn statements_are_accepted_up_to_their_limits() {
    let ids = ids(4097);
    let epoch = |readers: usize, bytes: usize| {
        let boxes = ids[..readers].iter().map(|id| (*id, vec![0; bytes])).collect();
        Action::Epoch { number: 0, root_commitment: [0; 32], boxes }
    };
    let policy = |bytes| Action::Policy { prefix: BlindPath::root(), body: vec![0; bytes] };
    let extension = |bytes| Action::Extension { kind: 128, body: vec![0; bytes] };
    let cases = [
        ("readers of an epoch", epoch(4096, 1), epoch(4097, 1)),
        ("a box", epoch(1, 1024), epoch(1, 1025)),
        ("authors of a cut", cut(&ids[..1024], 0), cut(&ids[..1025], 0)),
        ("documents of an author", cut(&ids[..1], 16_384), cut(&ids[..1], 16_385)),
        ("a policy", policy(65_536), policy(65_537)),
        ("an extension", extension(65_536), extension(65_537)),
        ("all of it", cut(&ids[..1], 16_384), cut(&ids[..2], 16_384)),
    ];
    for (what, most, more) in cases {
        assert_eq!(sign(|draft| draft.action = most), Ok(()), "{what}");
        assert_eq!(sign(|draft| draft.action = more), Err(DecodeError::TooLong), "{what}");
    }
    let heads = |count: u8| (0..count).map(|n| OpId::of(&[n])).collect();
    assert_eq!(sign(|draft| draft.heads = heads(64)), Ok(()));
    assert_eq!(sign(|draft| draft.heads = heads(65)), Err(DecodeError::TooLong));
    for (number, expected) in [((1 << 48) - 1, Ok(())), (1 << 48, Err(DecodeError::OutOfRange))] {
        assert_eq!(sign(|draft| draft.seq = number), expected);
        assert_eq!(sign(|draft| draft.unix_ms = number), expected);
    }
}

/// ID-30
#[test]
fn a_policy_has_64_fields_of_1024_bytes() {
    let decode = |fields: u8, length: usize| {
        let mut bytes = vec![1, fields];
        for number in 0..fields {
            bytes.push(128 + number);
            wire::put_bytes(&mut bytes, &vec![0; length]);
        }
        wire::whole(&bytes, Policy::decode).map(drop)
    };
    assert_eq!(decode(64, 1024), Ok(()));
    assert_eq!(decode(65, 0), Err(DecodeError::TooLong));
    assert_eq!(decode(1, 1025), Err(DecodeError::TooLong));
}

/// ID-18
#[test]
fn person_statements_have_a_limited_number_and_length() {
    let founding = PersonStatement::sign(&key(0), PersonDraft::founding(None, 1000)).unwrap();
    let log = PersonLog::new(founding).unwrap();
    let sign = |bytes, (epoch, seq)| {
        let extension = PersonAction::Extension { kind: 128, body: vec![0; bytes] };
        let draft = PersonDraft { epoch, seq, ..log.next_draft(extension, 2000) };
        PersonStatement::sign(&key(0), draft).map(drop).map_err(|error| error.0)
    };
    assert_eq!(sign(1024, (1023, 1024)), Ok(()));
    assert_eq!(sign(1025, (0, 1)), Err(DecodeError::TooLong));
    assert_eq!(sign(0, (1024, 1)), Err(DecodeError::OutOfRange));
    assert_eq!(sign(0, (0, 1025)), Err(DecodeError::OutOfRange));
}

/// ID-27, ID-28: a count above the limit is refused as too long. A count at the limit passes that
/// check, and fails as truncated.
#[test]
fn chains_and_petname_books_with_too_many_entries_are_refused() {
    let chain = |count| {
        let mut bytes = vec![1, 0];
        wire::put_varint(&mut bytes, count);
        Chain::from_bytes(&bytes, None)
    };
    assert_eq!(chain(256), Err(ChainFault::Malformed(DecodeError::Truncated)));
    assert_eq!(chain(257), Err(ChainFault::Malformed(DecodeError::TooLong)));
    let book = |count| {
        let mut bytes = vec![1];
        wire::put_varint(&mut bytes, count);
        wire::whole(&bytes, Petnames::decode)
    };
    assert_eq!(book(65_536), Err(DecodeError::Truncated));
    assert_eq!(book(65_537), Err(DecodeError::TooLong));
}

/// ID-12: statements that wait for missing ones are bounded in bytes as well as in number.
#[test]
fn waiting_statements_are_limited_in_bytes() {
    let world = World::new(1);
    let mut graph = ControlGraph::new(world.statements[0].space());
    let template = world.devices[0].graph.next_draft(world.id(0), cut(&ids(1), 16_384), 1000);
    for n in 0..7 {
        let draft = Draft { seq: 0, backlink: None, heads: vec![OpId::of(&[n])], ..template.clone() };
        assert_eq!(graph.insert(Statement::sign(&key(0), draft).unwrap()), Ok(Inserted::Buffered));
    }
    assert_eq!(graph.wanted().count(), 5, "of 800 KiB each, in 4 MiB");
}

/// The number of statements limits memory on every replica. A member that floods a space can still
/// be cut.
#[test]
#[cfg(feature = "long-tests")]
fn a_space_has_65536_statements_with_a_quarter_reserved_for_managers() {
    let mut world = World::new(2);
    let grant = world.grant(0, None, 1, &[], Rights::WRITE, 0).unwrap();
    let (root, member) = (world.id(0), world.id(1));
    let graph = &mut world.devices[0].graph;
    let say = |graph: &mut ControlGraph, (author, number): (NodeId, u8), action: Action| {
        let draft = graph.next_draft(author, action, 1000);
        graph.insert(Statement::sign(&key(number), draft).unwrap())
    };
    let noise = || Action::Extension { kind: 128, body: vec![] };
    let room = 49_152 - graph.len();
    assert!((0..room).all(|_| say(graph, (member, 1), noise()) == Ok(Inserted::New)));
    assert_eq!(say(graph, (member, 1), noise()), Err(InsertError::Full));
    let revocation = Action::Cut { grant, frontier: vec![], cascade: false };
    assert_eq!(say(graph, (root, 0), revocation), Ok(Inserted::New));
    assert_eq!(graph.rights(&member, &BlindPath::root(), 1000), Rights::NONE);
    let room = 65_536 - graph.len();
    assert!((0..room).all(|_| say(graph, (root, 0), noise()) == Ok(Inserted::New)));
    assert_eq!(say(graph, (root, 0), noise()), Err(InsertError::Full));
}
