//! Decoders of cs-node: messages between nodes, versions of files, invitations, recovery keys.

use std::net::SocketAddr;

use cs_engine::rewrite_json;
use cs_folder::{ChunkList, ChunkRef, Content, FileVersion, RelPath};
use cs_identity::{OpId, Signed, SpaceId};
use cs_proto::api::Call;
use cs_proto::ticket::{RecoveryKey, RecoveryProof, Ticket};
use cs_proto::wire::{
    Bundle, Compressor, DeviceName, Fate, Frame, Freeing, HandOver, Hold, Keeping, Key32, Listed, Message,
    PurgeNote, PurgeSays, PurgedSegments, Set, Storing, Succession,
};
use data_encoding::BASE32_NOPAD;

use crate::identity::{key, node, place};
use crate::laws::{bytes_of, encoded, one_encoding, same_value, unverified};

/// Decodes a message between nodes. In CBOR, a value can have several encodings. This does no harm
/// here, since these messages are neither signed nor hashed.
pub fn message(bytes: &[u8]) -> bool {
    let Ok(frame) = Frame::from_bytes(bytes) else { return false };
    same_value(&frame, Frame::from_bytes, Frame::to_bytes);
    true
}

/// Decodes a version of a file or directory, as a sealed operation contains it.
pub fn file_version(bytes: &[u8]) -> bool {
    if let Ok(version) = FileVersion::from_bytes(bytes) {
        if let Some((what, to)) = version.departure() {
            assert_eq!(version.clone().with_departure(what, &to), version);
        }
        if let Some(origin) = version.origin() {
            assert_eq!(version.clone().with_origin(&origin), version);
        }
    }
    one_encoding(bytes, FileVersion::from_bytes, |version| bytes_of(|out| version.encode(out)))
}

/// Reads two JSON texts with a zero byte between them, and writes the value of the second one in
/// the layout of the first one.
pub fn json_text(bytes: &[u8]) -> bool {
    let mut texts = bytes.splitn(2, |byte| *byte == 0);
    let (old, new) = (texts.next().unwrap_or_default(), texts.next().unwrap_or(bytes));
    let (Some(plain), Some(text)) = (rewrite_json(b"", new), rewrite_json(old, new)) else { return false };
    if rewrite_json(b"", old).is_none() {
        // A mistake in the layout, such as a repeated key, may stay. No node rewrites such a text.
        return false;
    }
    // `1.0` may have become `1`, so the values are compared in one layout.
    assert_eq!(rewrite_json(&plain, &text).as_ref(), Some(&plain), "the layout changed the value");
    true
}

/// Texts with each layout, a byte order mark, comments, and numbers in several forms.
pub fn json_text_seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "{\n\t\"z\": {},\n\t\"n\": 1.00\n}\0{\"n\":1,\"z\":{\"a\":[null]}}",
        "[10.323759005323595]\0[10.323759005323597]",
        "[2E3, \"\\u00e4\", true]\0[7,2000,\"ä\"]",
        "\u{feff}{\r\n \"a\": 2\r\n}\r\n\0{\"a\":2,\"b\":-0.5}",
        "{\"a\":1}\0// note\n{\"a\": 18446744073709551615, /* end */}",
    ];
    seeds.map(Vec::from).to_vec()
}

/// Reads a call of the local API. Whether its value stays text must not change its meaning.
pub fn call(bytes: &[u8]) -> bool {
    let (Ok(with_text), Ok(plain)) = (Call::from_json_with_text(bytes), Call::from_json(bytes)) else {
        return false;
    };
    assert_eq!(Call::from_json(&with_text.to_json()).ok(), Some(plain));
    true
}

/// A call with a value, a request without one, and a newer call.
pub fn call_seeds() -> Vec<Vec<u8>> {
    let put = r#"{"request": "put", "value": {"b": 1.5, "a": [2, "\u00e4"]}, "path": "p"}"#;
    [put, r#"{"request": "status"}"#, r#"{"request": "builds", "space": "s"}"#].map(Vec::from).into()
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

/// A file, a directory, a link and a removal.
pub fn file_version_seeds() -> Vec<Vec<u8>> {
    let path = || RelPath::new(b"notes/todo.md".to_vec()).expect("a path");
    let chunks =
        ChunkList::Inline(vec![ChunkRef { id: [1; 32], len: 10 }, ChunkRef { id: [2; 32], len: 20 }]);
    let contents = [
        Content::File { size: 30, exec: true, mtime_ns: -5, chunks },
        Content::File { size: 0, exec: false, mtime_ns: 5, chunks: ChunkList::Inline(Vec::new()) },
        Content::Dir,
        Content::Symlink { target: b"../elsewhere".to_vec() },
        Content::Deleted,
    ];
    contents.map(|content| bytes_of(|out| FileVersion::new(path(), content).encode(out))).to_vec()
}

/// An invitation with all optional fields, and one with none.
pub fn ticket_seeds() -> Vec<Vec<u8>> {
    let bare = Ticket { inviter: node(1), secret: [2; 16], addrs: Vec::new(), bootstrap: Vec::new() };
    let full = Ticket { addrs: vec![addr(); 2], bootstrap: vec![(node(3), addr())], ..bare.clone() };
    [bare, full].map(|ticket| ticket.to_string().into_bytes()).to_vec()
}
