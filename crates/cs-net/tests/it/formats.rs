//! Tickets, openings and signed messages.

use std::net::SocketAddr;

use cs_net::wire::Opening;
use cs_net::{Error, Ticket};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::key;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn a_ticket_is_parsed_whole_or_not_at_all(addrs in vec(any::<SocketAddr>(), 0..12)) {
        let ticket = Ticket::new(key(1).node_id(), addrs);
        let text = ticket.to_string();
        prop_assert_eq!(format!(" {text}\n").parse::<Ticket>().unwrap(), ticket);
        for cut in (0..text.len()).map(|length| text[..length].to_owned()).chain([format!("{text}aa")]) {
            prop_assert!(matches!(cut.parse::<Ticket>(), Err(Error::InvalidTicket)), "{}", cut);
        }
    }
}

#[test]
fn a_ticket_has_the_documented_layout_with_public_addresses_first() {
    let id = key(1).node_id();
    let addrs = ["10.0.0.1:1", "[::ffff:192.0.2.7]:258", "10.0.0.1:1"].map(|text| text.parse().unwrap());
    let bytes = [&[1][..], id.as_bytes(), &[2, 4, 192, 0, 2, 7, 1, 2, 4, 10, 0, 0, 1, 0, 1, 0]].concat();
    let text = format!("csnet{}", data_encoding::BASE32_NOPAD.encode(&bytes).to_lowercase());
    assert_eq!(Ticket::new(id, addrs).to_string(), text);
}

#[test]
fn an_opening_has_a_known_kind_and_exactly_its_name() {
    assert_eq!(Opening::from_bytes(b"\x01\x02hi").unwrap().to_bytes(), b"\x01\x02hi");
    for refused in [&b""[..], b"\x01", b"\x03\x02hi", b"\x01\x01hi", b"\x02\x03hi", b"\x01\x01\xff"] {
        assert_eq!(Opening::from_bytes(refused), None, "{refused:?}");
    }
}

#[test]
fn a_signature_holds_only_for_its_key_topic_and_bytes() {
    let [topic, other] = [b"\x02\x01a", b"\x02\x01b"].map(|bytes| Opening::from_bytes(bytes).unwrap());
    let (id, signed) = (key(1).node_id(), topic.sign(&key(1), [5; 8], b"hi"));
    assert_eq!(topic.verify(&id, &signed), Some(&b"hi"[..]));
    assert_eq!((other.verify(&id, &signed), topic.verify(&key(2).node_id(), &signed)), (None, None));
    for place in 0..signed.len() {
        let mut changed = signed.clone();
        changed[place] ^= 1;
        assert_eq!((topic.verify(&id, &changed), topic.verify(&id, &signed[..place])), (None, None));
    }
}
