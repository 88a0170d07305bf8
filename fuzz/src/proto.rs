//! Decoders of cs-proto: messages between nodes, calls of the local API, invitations, recovery keys.

use std::net::SocketAddr;

use cs_identity::{OpId, Signed, SpaceId};
use cs_proto::api::{Call, Retention};
use cs_proto::build;
use cs_proto::ticket::{PaperKey, RecoveryKey, RecoveryProof, Ticket, TypedKey};
use cs_proto::wire::{
    Bundle, Census, Compressor, DeviceName, DeviceState, Fate, Frame, Freeing, HandOver, Hold, HubList,
    Inquiry, Keeping, Key32, Listed, Message, NamedHub, Presence, PurgeNote, PurgeSays, PurgedSegments, Roll,
    Set, Storing, Succession, Swarm,
};
use data_encoding::BASE32_NOPAD;

use crate::Target;
use crate::identity::{encoded, key, node, place, unverified};
use crate::laws::{one_encoding, same_value};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("proto_bundle", bundle, bundle_seeds),
    Target::new("proto_call", call, call_seeds),
    Target::new("proto_hubs", hubs, hubs_seeds),
    Target::new("proto_message", message, message_seeds),
    Target::new("proto_presence", presence, presence_seeds),
    Target::new("proto_purge_note", purge_note, purge_note_seeds),
    Target::new("proto_purged_segments", purged_segments, purged_segments_seeds),
    Target::new("proto_recovery_proof", recovery_proof, recovery_proof_seeds),
    Target::new("proto_retention", retention, retention_seeds),
    Target::new("proto_shortening", shortening, shortening_seeds),
    Target::new("proto_ticket", ticket, ticket_seeds),
    Target::new("proto_ticket_record", ticket_record, ticket_record_seeds),
    Target::new("proto_typed_key", typed_key, typed_key_seeds),
];

/// Decodes a message between nodes. In CBOR, a value can have several encodings. This does no harm
/// here, since these messages are neither signed nor hashed.
pub fn message(bytes: &[u8]) -> bool {
    let Ok(frame) = Frame::from_bytes(bytes) else { return false };
    same_value(&frame, Frame::from_bytes, Frame::to_bytes);
    true
}

/// Reads a call of the local API. Whether its value stays text must not change its meaning.
pub fn call(bytes: &[u8]) -> bool {
    let (Ok(with_text), Ok(plain)) = (Call::from_json_with_text(bytes), Call::from_json(bytes)) else {
        return false;
    };
    assert_eq!(Call::from_json(&with_text.to_json()).ok(), Some(plain));
    true
}

/// A call with a value, a request without one, and newer calls.
pub fn call_seeds() -> Vec<Vec<u8>> {
    let put = r#"{"request": "put", "value": {"b": 1.5, "a": [2, "\u00e4"]}, "path": "p"}"#;
    let write =
        r#"{"request": "write", "path": "p", "value": [1], "schema": {"rules": []}, "if_absent": true}"#;
    let upload = r#"{"request": "upload", "upload": 1, "offset": 0, "bytes": "aGk="}"#;
    [put, r#"{"request": "status"}"#, r#"{"request": "builds", "space": "s"}"#, write, upload]
        .map(Vec::from)
        .into()
}

/// Decodes what a device shows of itself in a document.
pub fn presence(bytes: &[u8]) -> bool {
    one_encoding(bytes, unverified::<Presence>, encoded)
}

/// A state with a cursor.
pub fn presence_seeds() -> Vec<Vec<u8>> {
    let json = br#"["Ben",[{"at":null,"place":["notes"]}]]"#.to_vec();
    let state = Presence::new(SpaceId::from_bytes([1; 32]), node(1), 1 << 40, b"doc".to_vec(), json);
    vec![Signed::sign(&key(1), state).bytes().to_vec()]
}

/// Decodes an order to purge a path, or its confirmation.
pub fn purge_note(bytes: &[u8]) -> bool {
    one_encoding(bytes, unverified::<PurgeNote>, encoded)
}

/// One of each kind.
pub fn purge_note_seeds() -> Vec<Vec<u8>> {
    let order = PurgeSays::Order { path: place(2), until: 1 << 40 };
    let done = PurgeSays::Done { order: OpId::from_bytes([3; 32]) };
    let note = |says| PurgeNote { space: SpaceId::from_bytes([1; 32]), signer: key(1).node_id(), says };
    [order, done].map(|says| Signed::sign(&key(1), note(says)).bytes().to_vec()).to_vec()
}

/// Decodes a list of purged segments.
pub fn purged_segments(bytes: &[u8]) -> bool {
    one_encoding(bytes, unverified::<PurgedSegments>, encoded)
}

/// A list of two segments.
pub fn purged_segments_seeds() -> Vec<Vec<u8>> {
    let list = PurgedSegments::new(SpaceId::from_bytes([1; 32]), key(1).node_id(), vec![[2; 32], [3; 32]]);
    vec![Signed::sign(&key(1), list).bytes().to_vec()]
}

/// Decodes the list by which a manager shortens a history.
pub fn shortening(bytes: &[u8]) -> bool {
    let Some(list) = Listed::decode_all(bytes) else { return false };
    assert_eq!(Listed::encode_all(&list), bytes, "a list has a second encoding");
    true
}

/// A list with each fate.
pub fn shortening_seeds() -> Vec<Vec<u8>> {
    let list = [Fate::Removed, Fate::LogEnd, Fate::First].map(|fate| Listed { version: 1 << 40, fate });
    vec![Listed::encode_all(&list)]
}

/// Decodes a bundle with the keys of earlier epochs.
pub fn bundle(bytes: &[u8]) -> bool {
    let Some(bundle) = Bundle::from_bytes(bytes) else { return false };
    assert_eq!(Bundle::from_bytes(&bundle.to_bytes()), Some(bundle), "an encoded bundle differs");
    true
}

/// A bundle with a parent, an epoch and a reader.
pub fn bundle_seeds() -> Vec<Vec<u8>> {
    let mut bundle =
        Bundle::new([1; 32].into(), Some([2; 32].into()), vec![(7, [3; 32].into())], vec![4; 104].into());
    bundle.reader = Some(([5; 32].into(), vec![6; 144].into()));
    vec![bundle.to_bytes()]
}

/// Decodes the hubs that a manager names.
pub fn hubs(bytes: &[u8]) -> bool {
    let Ok(list) = HubList::from_bytes(bytes) else { return false };
    assert_eq!(HubList::from_bytes(&list.to_bytes()), Ok(list), "an encoded list differs");
    true
}

/// A hub with an address and a host name.
pub fn hubs_seeds() -> Vec<Vec<u8>> {
    let hub = NamedHub::new(node(1), vec![([62, 0, 0, 1], 4040).into()], Some("hub.example.org".to_owned()));
    vec![build!(HubList { number: 1, hubs: vec![hub] }).to_bytes()]
}

/// Reads an invitation as text.
pub fn ticket(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    let Ok(ticket) = text.parse::<Ticket>() else { return false };
    assert_eq!(ticket.to_string().parse::<Ticket>().as_ref(), Ok(&ticket), "a printed invitation differs");
    true
}

/// The bytes of the checksum after the record of an invitation or a recovery key.
const CHECKSUM: usize = 4;

/// Reads the record of an invitation or a recovery key. It gets the right checksum, which the
/// fuzzer would never find.
pub fn ticket_record(bytes: &[u8]) -> bool {
    let sum = blake3::derive_key("cosync 2026 invitation checksum", bytes);
    let text = BASE32_NOPAD.encode(&[bytes, &sum[..CHECKSUM]].concat());
    let reprint = |text: &str| text.parse::<RecoveryKey>().map(|key| key.to_string());
    let Ok(printed) = reprint(&format!("cosync-recovery:{text}")) else {
        return ticket(format!("cosync:{text}").as_bytes());
    };
    assert_eq!(reprint(&printed), Ok(printed), "a printed key differs");
    true
}

/// The records of a recovery key and of invitations.
pub fn ticket_record_seeds() -> Vec<Vec<u8>> {
    let recovery = RecoveryKey {
        secret: key(1),
        spaces: vec![(SpaceId::from_bytes([2; 32]), "photos".into())],
        keepers: vec![(node(3), addr())],
        bootstrap: vec![(node(4), addr())],
        maker: Some(node(5)),
    };
    let record = |text: Vec<u8>| {
        let body = text.rsplit(|byte| *byte == b':').next().expect("a text has a last part");
        let bytes = BASE32_NOPAD.decode(&body.to_ascii_uppercase()).expect("it is base32");
        bytes[..bytes.len() - CHECKSUM].to_vec()
    };
    ticket_seeds().into_iter().chain([recovery.to_string().into_bytes()]).map(record).collect()
}

/// Reads a recovery key as a person has typed it.
pub fn typed_key(bytes: &[u8]) -> bool {
    let Ok(typed) = String::from_utf8_lossy(bytes).parse::<TypedKey>() else { return false };
    let printed = PaperKey::of(&typed.key.secret).map_or_else(|| typed.key.to_string(), |it| it.to_string());
    let again: TypedKey = printed.parse().expect("a printed key is read");
    assert_eq!((again.key.secret.node_id(), again.corrected), (typed.key.secret.node_id(), None));
    true
}

/// A secret with dashes, with the numbers of its groups, and without its first character.
pub fn typed_key_seeds() -> Vec<Vec<u8>> {
    let key = PaperKey::generate([7; 32]);
    let numbered = (1..).zip(key.groups()).map(|(at, group)| format!("{at} {group}\n")).collect();
    [key.to_string(), numbered, key.groups().concat().split_off(1)].map(String::into_bytes).into()
}

/// Reads a retention policy.
pub fn retention(bytes: &[u8]) -> bool {
    let Ok(retention) = String::from_utf8_lossy(bytes).parse::<Retention>() else { return false };
    assert_eq!(retention.to_string().parse(), Ok(retention), "a printed policy differs");
    let (then, now) = (1_700_000_000_000, 1_800_000_000_000);
    let kept = retention.first_from(then, now);
    assert!((then..now).contains(&kept) && retention.nearest(kept, now) == kept);
    true
}

/// A policy with one time, and one with all four.
pub fn retention_seeds() -> Vec<Vec<u8>> {
    vec![b"1 year".into(), b"30d,daily=90d,monthly=2y,yearly=forever".into()]
}

/// Decodes the proof that a device has a recovery key.
pub fn recovery_proof(bytes: &[u8]) -> bool {
    one_encoding(bytes, unverified::<RecoveryProof>, encoded)
}

/// A signed proof.
pub fn recovery_proof_seeds() -> Vec<Vec<u8>> {
    let proof = RecoveryProof { key: node(1), device: node(2), exporter: [3; 32] };
    vec![Signed::sign(&key(1), proof).bytes().to_vec()]
}

fn addr() -> SocketAddr {
    SocketAddr::from(([192, 0, 2, 1], 4433))
}

/// Messages of the kinds that carry lists and bytes.
pub fn message_seeds() -> Vec<Vec<u8>> {
    let space = Key32([1; 32]);
    let messages = [
        Message::Hello {
            version: 1,
            addrs: vec![addr()],
            tags: vec![2; 32],
            claim: Some(vec![9; 12].into()),
            heard: None,
            unix_ms: Some(1_900_000_000_000),
            abilities: Some(1),
            name: Some("laptop".into()),
            serves: Some(true),

            is_spare: None,
        },
        Message::Open { space, credentials: vec![vec![3; 40].into()], interest: Some(vec![1; 17].into()) },
        Message::Summary {
            space,
            control: [4; 16],
            operations: [5; 16],
            pending: 6,
            scanning: true,
            holding: None,
            names: Some(vec![DeviceName { node: space, name: "phone".into() }]),
        },
        Message::Reconcile { space, set: Set::Operations, session: 7, initiator: true, body: vec![8; 20] },
        Message::Keeping {
            space,
            what: Keeping::Find { number: 9, names: vec![10; 64].into(), doubted: Some([10; 32].into()) },
        },
        Message::Keeping {
            space,
            what: Keeping::Store { object: space, offset: 0, length: 90, data: vec![11; 30].into() },
        },
        Message::Freeing { space, what: Freeing::Proof { version: space, number: 12, proof: Some(space) } },
    ];
    let what = Storing::Reserve { number: 13, round: 14, names: vec![15; 32].into() };
    let frames = [
        Frame::Storing { space, what },
        Frame::PurgedSegments { space, list: vec![16; 8].into() },
        Frame::HandOver { space, what: HandOver::Ask { number: 17, others: 2 } },
        Frame::Succession { space, what: Succession::Announce(space) },
        Frame::Hold { space, hold: Hold::default() },
        Frame::Swarm { space, what: Swarm::Here(vec![18; 64].into()) },
        Frame::Swarm { space, what: Swarm::Seek { number: 19, seeker: space, pairs: vec![20; 64].into() } },
        Frame::Swarm { space, what: Swarm::Found { number: 19, holder: space } },
        Frame::Census { space, what: Census::Root(Some(space)) },
        Frame::Census { space, what: Census::Hubs(7, vec![1, 9].into()) },
        Frame::Census {
            space,
            what: Census::All(build!(Roll {
                hubs: vec![900].into(),
                running: vec![(DeviceState::default(), vec![1, 2, 9].into())],
                away: vec![(3, DeviceState::default(), 60)],
            })),
        },
        Frame::Inquiry {
            space,
            what: Inquiry::Ask { number: 22, asker: space, only: None, since_ms: 1, severity: 0 },
        },
        Frame::Inquiry {
            space,
            what: Inquiry::Answer { number: 22, device: space, sealed: vec![23; 48].into() },
        },
        Frame::Time { unix_ms: Some(21) },
    ];
    let chunk = Message::Chunk { space, id: space, data: Some(b"text ".repeat(40)), is_busy: None };
    let compressed = Compressor::default().compress(chunk.to_bytes());
    messages
        .iter()
        .map(Message::to_bytes)
        .chain(frames.iter().map(Frame::to_bytes))
        .chain([compressed])
        .collect()
}

/// An invitation with all optional fields, and one with none.
pub fn ticket_seeds() -> Vec<Vec<u8>> {
    let bare = Ticket { inviter: node(1), secret: [2; 16], addrs: Vec::new(), bootstrap: Vec::new() };
    let full = Ticket { addrs: vec![addr(); 2], bootstrap: vec![(node(3), addr())], ..bare.clone() };
    [bare, full].map(|ticket| ticket.to_string().into_bytes()).to_vec()
}
