//! The encoding of messages, and its limits (NODE-1, NODE-2, NODE-4).

use super::*;
use proptest::prelude::*;

fn keeping() -> impl Strategy<Value = Keeping> {
    let bytes = || proptest::collection::vec(any::<u8>(), 1..64).prop_map(ByteVec::from);
    let key = || any::<[u8; 32]>().prop_map(Key32);
    let found = (key(), key(), any::<(u64, u8)>());
    let found = found.prop_map(|(name, segment, (shards, enough))| FoundChunk {
        name,
        segment,
        shards,
        enough,
        total: enough.checked_add(2),
        damaged: shards.checked_mul(2),
    });
    prop_oneof![
        any::<(u64, u64, u64, u64, Option<u64>)>().prop_map(|(room, free, place, losses, number)| {
            Keeping::Offer { number, room, free, place, losses }
        }),
        (any::<u32>(), 0..4usize, proptest::option::of(key())).prop_map(|(number, n, doubted)| {
            Keeping::Find { number, names: vec![7; 32 * n].into(), doubted }
        }),
        (any::<u32>(), proptest::collection::vec(found, 0..4))
            .prop_map(|(number, chunks)| Keeping::Found { number, chunks }),
        (any::<u32>(), key(), any::<u32>(), 0..MAX_PART as u32, any::<Option<bool>>()).prop_map(
            |(number, object, offset, length, has_others)| Keeping::Read {
                number,
                object,
                offset,
                length,
                has_others
            }
        ),
        (any::<u32>(), proptest::option::of(bytes()), any::<Option<bool>>())
            .prop_map(|(number, data, is_busy)| Keeping::Part { number, data, is_busy }),
        (key(), 0..9u32, bytes()).prop_map(|(object, offset, data)| Keeping::Store {
            object,
            offset,
            length: 99,
            data
        }),
        any::<bool>().prop_map(|is_last| Keeping::Renew { segments: vec![5; 64].into(), is_last }),
        (0..4usize).prop_map(|n| Keeping::Purge { segments: vec![5; 32 * n].into() }),
        key().prop_map(|object| Keeping::Stored { object, outcome: Outcome::Full }),
    ]
}

fn freeing() -> impl Strategy<Value = Freeing> {
    let key = || any::<[u8; 32]>().prop_map(Key32);
    let promise = || prop_oneof![Just(Promise::Given), Just(Promise::Busy), Just(Promise::Absent)];
    let number = any::<u32>;
    prop_oneof![
        (key(), number(), key()).prop_map(|(version, number, nonce)| Freeing::Prove {
            version,
            number,
            nonce
        }),
        Just(Freeing::Reading),
        (key(), number(), proptest::option::of(key())).prop_map(|(version, number, proof)| Freeing::Proof {
            version,
            number,
            proof
        }),
        (key(), number()).prop_map(|(version, number)| Freeing::Keep { version, number }),
        (key(), number(), promise()).prop_map(|(version, number, promise)| Freeing::Kept {
            version,
            number,
            promise
        }),
        key().prop_map(|version| Freeing::Done { version }),
    ]
}

fn messages() -> impl Strategy<Value = Message> {
    let bytes = || proptest::collection::vec(any::<u8>(), 0..64);
    let key = || any::<[u8; 32]>().prop_map(Key32);
    let items = || proptest::collection::vec(bytes().prop_map(ByteVec::from), 0..4);
    let set = || prop_oneof![Just(Set::Control), Just(Set::Operations)];
    let addr = any::<([u8; 4], u16)>().prop_map(SocketAddr::from);
    prop_oneof![
        (
            any::<u16>(),
            proptest::collection::vec(addr, 0..MAX_ADDRS),
            0..9usize,
            proptest::option::of(bytes()),
            proptest::option::of(bytes()),
            proptest::option::of(any::<(u64, u64)>()),
            proptest::option::of("[a-z]{0,9}"),
            any::<Option<bool>>(),
        )
            .prop_map(|(version, addrs, n, claim, heard, numbers, name, serves)| {
                let (unix_ms, abilities) = numbers.unzip();
                Message::Hello {
                    name,
                    serves,
                    is_spare: serves.map(|serves| !serves),
                    unix_ms,
                    abilities,
                    version,
                    addrs,
                    tags: vec![7; 16 * n],
                    claim: claim.map(ByteVec::from),
                    heard: heard.map(ByteVec::from),
                }
            }),
        (key(), items()).prop_map(|(space, credentials)| Message::Open {
            space,
            interest: credentials.first().cloned(),
            credentials
        }),
        (key(), set(), items(), any::<bool>()).prop_map(|(space, set, items, done)| Message::Answer {
            space,
            set,
            items,
            done
        }),
        (key(), set(), any::<u32>(), any::<bool>(), bytes()).prop_map(
            |(space, set, session, initiator, body)| Message::Reconcile {
                space,
                set,
                session,
                initiator,
                body
            }
        ),
        (key(), set(), 0..9usize).prop_map(|(space, set, n)| Message::Want {
            space,
            set,
            ids: vec![1; 32 * n]
        }),
        (key(), key(), proptest::option::of(bytes()), any::<Option<bool>>())
            .prop_map(|(space, id, data, is_busy)| Message::Chunk { space, id, data, is_busy }),
        (key(), 0..9usize, any::<Option<bool>>()).prop_map(|(space, n, has_others)| {
            Message::WantChunks { space, pairs: vec![1; 64 * n], has_others }
        }),
        (any::<[u8; 16]>(), any::<[u8; 32]>()).prop_map(|(invitation, proof)| Message::Redeem {
            invitation,
            proof,
            purpose: Some(Purpose::Space(invitation))
        }),
        (key(), ".{0,9}", items(), bytes()).prop_map(|(space, name, statements, proof)| {
            Message::Welcome { space, has_more: name.is_empty().then_some(true), name, statements, proof }
        }),
        (key(), any::<(u64, bool)>(), proptest::option::of(any::<(u64, u64, u8)>())).prop_map(
            |(space, (pending, scanning), holding)| Message::Summary {
                space,
                control: [1; 16],
                operations: [2; 16],
                pending,
                scanning,
                holding: holding.map(|(files, known, trouble)| Holding { files, known, trouble }),
                names: None,
            }
        ),
        (key(), keeping()).prop_map(|(space, what)| Message::Keeping { space, what }),
        (key(), key()).prop_map(|(space, key)| Message::SpareKey { space, key }),
        (key(), bytes()).prop_map(|(space, report)| Message::Health { space, report: report.into() }),
        (key(), items()).prop_map(|(space, notes)| Message::Purging { space, notes }),
        (key(), any::<u64>(), 0..3u8).prop_map(|(space, since_ms, severity)| Message::AskLogs {
            space,
            since_ms,
            severity
        }),
        (key(), any::<u64>(), 0..3u8, "[a-z]{0,9}").prop_map(|(space, unix_ms, severity, text)| {
            Message::Logs { space, lines: vec![Noted { unix_ms, severity, text }] }
        }),
        (key(), freeing()).prop_map(|(space, what)| Message::Freeing { space, what }),
        (proptest::option::of(key()), bytes())
            .prop_map(|(space, proof)| Message::Recover { space, proof: proof.into() }),
        Just(Message::Refused { why: Refusal::Used, has_other_purpose: None }),
    ]
}

proptest! {
    #[test]
    fn a_message_reads_back_equal_and_every_prefix_or_extra_byte_is_refused(message in messages()) {
        let bytes = message.to_bytes();
        prop_assert_eq!(Message::from_bytes(&bytes), Ok(message));
        for cut in 0..bytes.len() {
            prop_assert_eq!(Message::from_bytes(&bytes[..cut]), Err(DecodeError::Malformed));
        }
        prop_assert_eq!(Message::from_bytes(&[&bytes[..], &[0]].concat()), Err(DecodeError::Leftover));
    }

    #[test]
    fn any_bytes_are_a_message_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        if let Ok(message) = Message::from_bytes(&bytes) {
            prop_assert_eq!(Message::from_bytes(&message.to_bytes()), Ok(message));
        }
    }
}

#[test]
fn lists_beyond_their_bound_or_of_broken_entries_are_refused() {
    let want = |len| Message::Want { space: Key32([0; 32]), set: Set::Control, ids: vec![0; len] }.to_bytes();
    assert!(Message::from_bytes(&want(32 * MAX_IDS)).is_ok());
    assert_eq!(Message::from_bytes(&want(32 * MAX_IDS + 32)), Err(DecodeError::TooMany));
    assert_eq!(Message::from_bytes(&want(33)), Err(DecodeError::TooMany));
    let (addrs, tags) = (Vec::new(), vec![0; 17]);
    let (claim, heard, unix_ms, abilities) = (None, None, None, None);
    let hello = Message::Hello {
        version: 1,
        addrs,
        tags,
        claim,
        heard,
        unix_ms,
        abilities,
        name: None,
        serves: None,
        is_spare: None,
    };
    assert_eq!(Message::from_bytes(&hello.to_bytes()), Err(DecodeError::TooMany));
}

/// NODE-8.
#[test]
fn a_summary_of_an_older_node_says_nothing_of_its_folder() {
    let (space, holding) = (Key32([0; 32]), Some(Holding { files: 1, known: 2, trouble: 0 }));
    let summary = |holding| {
        let (control, operations) = ([1; 16], [2; 16]);
        Message::Summary { space, control, operations, pending: 3, scanning: false, holding, names: None }
    };
    let mut bytes = summary(holding).to_bytes();
    // Removes the last field, [1, 2, 0], so the array around it has 5 items.
    bytes.truncate(bytes.len() - 4);
    let inner = bytes.iter().position(|b| *b == 0x86).unwrap();
    bytes[inner] = 0x85;
    assert_eq!(Message::from_bytes(&bytes), Ok(summary(None)));
    assert_eq!(summary(None).to_bytes(), bytes);
}

#[test]
fn a_field_of_a_later_version_is_skipped() {
    let message = Message::Refused { why: Refusal::Used, has_other_purpose: Some(true) };
    let mut bytes = message.to_bytes();
    // Adds a field to the inner array of [12, [1, true]].
    let inner = bytes.iter().rposition(|b| *b == 0x82).unwrap();
    bytes[inner] = 0x83;
    bytes.push(0x18);
    bytes.push(0x2a);
    assert_eq!(Message::from_bytes(&bytes), Ok(message));
}

#[test]
fn an_array_that_announces_more_than_it_has_allocates_nothing() {
    // Open { space, credentials: [2^32 items…
    let mut bytes = vec![0x82, 0x01, 0x82, 0x58, 0x20];
    bytes.extend([0; 32]);
    bytes.extend([0x9a, 0xff, 0xff, 0xff, 0xff]);
    assert_eq!(Message::from_bytes(&bytes), Err(DecodeError::Malformed));
}
