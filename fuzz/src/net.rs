//! Decoders of cs-net: tickets, the openings of streams, and the messages of topics.

use cs_identity::SecretKey;
use cs_net::Ticket;
use cs_net::wire::{Opening, put_frame, take_frame};

use crate::Target;
use crate::identity::node;
use crate::laws::one_encoding;

pub(crate) const TARGETS: &[Target] = &[
    Target::new("net_frames", frames, frames_seeds),
    Target::new("net_message", message, message_seeds),
    Target::new("net_opening", opening, opening_seeds),
    Target::new("net_ticket", ticket, ticket_seeds),
];

/// The opening of the topic `room`.
const ROOM: &[u8] = b"\x02\x04room";

/// Cuts the stream of a topic into messages. They and the rest must be exactly the input.
pub fn frames(bytes: &[u8]) -> bool {
    let (mut rest, mut again) = (bytes, Vec::new());
    while let Ok(Some(message)) = take_frame(&mut rest) {
        put_frame(message, &mut again);
    }
    assert_eq!([&again, rest].concat(), bytes);
    rest.is_empty()
}

/// Verifies a signed message. Only the one that the key has signed may pass.
pub fn message(bytes: &[u8]) -> bool {
    let room = Opening::from_bytes(ROOM).expect("it is an opening");
    let is_accepted = room.verify(&signer().node_id(), bytes).is_some();
    assert!(!is_accepted || message_seeds() == [bytes], "a forged message is accepted");
    is_accepted
}

/// Decodes the first bytes of a stream.
pub fn opening(bytes: &[u8]) -> bool {
    one_encoding(bytes, |bytes| Opening::from_bytes(bytes).ok_or(()), Opening::to_bytes)
}

/// Parses the bytes of a ticket, as the DHT holds them, and also takes the input as its text.
pub fn ticket(bytes: &[u8]) -> bool {
    let _ = String::from_utf8_lossy(bytes).parse::<Ticket>();
    let parse = |bytes| format!("csnet{}", data_encoding::BASE32_NOPAD.encode(bytes)).parse::<Ticket>();
    one_encoding(bytes, parse, bytes_of_ticket)
}

fn bytes_of_ticket(ticket: &Ticket) -> Vec<u8> {
    let text = ticket.to_string().to_uppercase();
    data_encoding::BASE32_NOPAD.decode(&text.as_bytes()["csnet".len()..]).expect("a ticket is base32")
}

fn signer() -> SecretKey {
    SecretKey::from_bytes([1; 32])
}

/// Two messages.
pub fn frames_seeds() -> Vec<Vec<u8>> {
    vec![b"\0\x02hi\0\x05there".to_vec()]
}

/// One signed message.
pub fn message_seeds() -> Vec<Vec<u8>> {
    vec![Opening::from_bytes(ROOM).expect("it is an opening").sign(&signer(), [5; 8], b"hello")]
}

/// A topic, and a protocol.
pub fn opening_seeds() -> Vec<Vec<u8>> {
    vec![ROOM.to_vec(), b"\x01\x08my-app/1".to_vec()]
}

/// A ticket with addresses of both families, and the same with a bootstrap node.
pub fn ticket_seeds() -> Vec<Vec<u8>> {
    let addrs = ["192.0.2.7:4780", "[2001:db8::7]:4780"].map(|text| text.parse().expect("it is an address"));
    let plain = bytes_of_ticket(&Ticket::new(node(1), addrs));
    let (version, node) = (&plain[..1], &plain[1..plain.len() - 1]);
    vec![[version, node, &[1], node].concat(), plain]
}
