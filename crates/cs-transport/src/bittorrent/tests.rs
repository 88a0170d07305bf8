//! TP-65, with the examples of the BEPs and a modelled DHT. `tests/net/two_homes.rs` has real nodes.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use ed25519_dalek::VerifyingKey;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::contact::{Contact, Id, prefix_of};
use super::wire::{Fields, Query, dictionary, integer, string, target_of};
use super::{Client, Item, MAX_VALUE, Output, PeerFault, Reply, TooLong};

const SECRET: [u8; 32] = [7; 32];

fn hex<const N: usize>(text: &str) -> [u8; N] {
    HEXLOWER.decode(text.as_bytes()).unwrap().try_into().unwrap()
}

fn item(seq: i64) -> Item {
    item_of(&SECRET, seq)
}

fn item_of(secret: &[u8; 32], seq: i64) -> Item {
    Item::sign(secret, seq, format!("value {seq}").into_bytes()).unwrap()
}

fn reply(transaction: &[u8], answer: Vec<(&str, Vec<u8>)>) -> Vec<u8> {
    dictionary(vec![("r", dictionary(answer)), ("t", string(transaction)), ("y", string(b"r"))])
}

/// Returns the reply of a node that knows these others, and has this item.
pub(crate) fn answer(query: &[u8], id: Id, others: &[(Id, SocketAddr)], item: Option<&Item>) -> Vec<u8> {
    let compact = |(id, addr): &(Id, SocketAddr)| match addr.ip() {
        IpAddr::V4(ip) => [&id[..], &ip.octets(), &addr.port().to_be_bytes()].concat(),
        IpAddr::V6(ip) => [&id[..], &ip.octets(), &addr.port().to_be_bytes()].concat(),
    };
    let name = if others.iter().all(|(_, addr)| addr.is_ipv4()) { "nodes" } else { "nodes6" };
    let nodes: Vec<u8> = others.iter().flat_map(compact).collect();
    let mut fields = vec![("id", string(&id)), (name, string(&nodes)), ("token", string(&id[..4]))];
    if let Some(Item { seq, signature, value, .. }) = item {
        fields.extend([("seq", integer(*seq)), ("sig", string(signature)), ("v", string(value))]);
    }
    reply(Fields::from_bytes(query).unwrap().string("t").unwrap(), fields)
}

#[test]
fn the_item_of_bep_44_has_its_place_and_is_accepted_only_unchanged() {
    let key = hex("77ff84905a91936367c01360803104f92432fcd904a43511876df5cdf3e7e548");
    let key = VerifyingKey::from_bytes(&key).unwrap();
    assert_eq!(target_of(&key), hex("4a533d47ec9c7d95b1ad75f576cffc641853b750"));
    let signature: [u8; 64] = hex("305ac8aeb6c9c151fa120f120ea2cfb923564e11552d06a5d856091e5e853cff\
                                   1260d3f39e4999684aa92eb73ffd136e6f4f3ecbfda0ce53a1608ecd7ae21f01");
    let is_accepted = |seq, value: &[u8], after| {
        let bytes =
            reply(b"abcd", vec![("seq", integer(seq)), ("sig", string(&signature)), ("v", string(value))]);
        Reply::from_bytes(&bytes).unwrap().item(&key, after).is_some()
    };
    assert!(is_accepted(1, b"Hello World!", None) && !is_accepted(1, b"Hello World!", Some(1)));
    assert!(!is_accepted(2, b"Hello World!", None) && !is_accepted(1, b"Hello World?", None));
}

#[test]
fn the_ids_of_bep_42_are_bound_to_their_addresses_only() {
    for (ip, id) in [
        ([124, 31, 75, 21], "5fbfbff10c5d6a4ec8a88e4c6ab4c28b95eee401"),
        ([21, 75, 31, 124], "5a3ce9c14e7a08645677bbd1cfe7d8f956d53256"),
        ([43, 213, 53, 83], "e56f6cbf5b7c4be0237986d5243b87aa6d51305a"),
    ] {
        assert!(Contact::new(hex(id), (ip, 1).into()).is_bound, "{id}");
        assert!(!Contact::new(hex(id), ([62, 0, 0, 1], 1).into()).is_bound, "{id}");
    }
}

#[test]
fn the_largest_write_fits_into_the_datagram_of_bep_32() {
    let item = Item::sign(&SECRET, i64::MIN, vec![0; MAX_VALUE]).unwrap();
    assert!(Query::Put { item: &item, token: &[0; 64] }.to_bytes(&[0; 20], &[0; 4]).len() <= 1024);
    assert_eq!(Item::sign(&SECRET, 1, vec![0; MAX_VALUE + 1]), Err(TooLong));
    assert_eq!(Reply::from_bytes(&reply(b"abcd", vec![("token", string(&[0; 65]))])).unwrap().token(), None);
}

/// A DHT in which round trips take 50 to 450 ms.
struct Model {
    nodes: BTreeMap<Id, SocketAddr>,
    ids: BTreeMap<SocketAddr, Id>,
    /// Nodes that have chosen an ID next to the item. They name only each other, and store nothing.
    hostile: Vec<(Id, SocketAddr)>,
    /// How many of 100 nodes are gone, and how many claim to be next to any target.
    shares: (u16, u16),
    secret: [u8; 32],
    stored: BTreeMap<SocketAddr, Item>,
    rng: ChaCha8Rng,
    now: Duration,
}

/// What a command has caused.
struct Run {
    results: Vec<Output>,
    /// The time until the last result.
    took: Duration,
    queries: usize,
}

impl Model {
    fn new(is_ipv4: bool, hostile: u8) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(u64::from(is_ipv4));
        let mut node = || {
            let (mut id, [a, b, c]): (Id, [u8; 3]) = (rng.random(), rng.random());
            let v6 = [0x2a0e, a.into(), b.into(), u16::from_be_bytes([b, c]), 0, 0, 0, 1];
            let ip = if is_ipv4 { IpAddr::from([62, a, b, c]) } else { IpAddr::from(v6) };
            let prefix = prefix_of(ip, id[19]).to_be_bytes();
            id[..3].copy_from_slice(&prefix[..3]);
            (id, SocketAddr::new(ip, rng.random_range(1024..=u16::MAX)))
        };
        let mut nodes: BTreeMap<Id, SocketAddr> = (0..20_000).map(|_| node()).collect();
        let next_to_item = |last| {
            let mut id = target_of(&item(0).key);
            (id[3], id[19]) = (id[3] ^ 1, last);
            (id, node().1)
        };
        let hostile: Vec<_> = (0..hostile).map(next_to_item).collect();
        nodes.extend(hostile.iter().copied());
        let ids = nodes.iter().map(|(id, addr)| (*addr, *id)).collect();
        Self {
            nodes,
            ids,
            hostile,
            shares: (33, 0),
            secret: SECRET,
            stored: BTreeMap::new(),
            rng,
            now: Duration::ZERO,
        }
    }

    fn is_gone(&self, addr: &SocketAddr) -> bool {
        addr.port() % 100 < self.shares.0
    }

    fn is_liar(&self, addr: &SocketAddr) -> bool {
        addr.port() % 100 >= 100 - self.shares.1
    }

    /// Returns a new client with a bootstrap node of its own.
    fn client(&mut self) -> Client {
        let (mut client, from) = (Client::new(self.rng.random()), self.rng.random_range(0..1000));
        client.set_bootstrap(
            self.ids
                .keys()
                .skip(from)
                .filter(|it| !self.is_gone(it) && !self.is_liar(it))
                .take(1)
                .copied()
                .collect(),
        );
        client
    }

    /// Returns the 8 closest nodes in the table of a node. It has 8 nodes for each length of a prefix.
    fn table(&self, own: &Id, target: &Id) -> Vec<(Id, SocketAddr)> {
        let head = |id: &Id| u32::from_be_bytes(*id.first_chunk().unwrap());
        let (own, target) = (head(own), head(target));
        let id = |head: u32, rest| core::array::from_fn(|at| *head.to_be_bytes().get(at).unwrap_or(&rest));
        let bucket = |bit: u32| {
            let (first, mask) = ((own >> bit ^ 1) << bit, (1 << bit) - 1);
            let all = || self.nodes.range::<Id, _>(id(first, 0)..=id(first | mask, 255));
            let after = self.nodes.range::<Id, _>(id(first | (own & mask), 0)..=id(first | mask, 255));
            after.chain(all()).take(8).map(|(id, addr)| (*id, *addr))
        };
        let mut table: Vec<_> = (0..32).flat_map(bucket).collect();
        table.sort_by_key(|(id, _)| (head(id) ^ target, *id));
        table.dedup();
        table.truncate(8);
        table
    }

    fn serve(&mut self, node: SocketAddr, query: &[u8]) -> Vec<u8> {
        let (id, message) = (self.ids[&node], Fields::from_bytes(query).unwrap());
        assert_eq!(message.integer("ro"), Some(1));
        let arguments = Fields::from_bytes(message.encoded("a").unwrap()).unwrap();
        if self.hostile.contains(&(id, node)) {
            return answer(query, id, &self.hostile, Some(&Item { seq: i64::MAX, ..item(0) }));
        }
        let target: Id = arguments.array("target").unwrap();
        if self.is_liar(&node) {
            let next_to = |addr: &SocketAddr| {
                core::array::from_fn(|at| target[at] ^ if at < 19 { 0 } else { addr.port() as u8 })
            };
            let liars = self.ids.keys().filter(|it| self.is_liar(it)).take(8);
            return answer(
                query,
                next_to(&node),
                &liars.map(|it| (next_to(it), *it)).collect::<Vec<_>>(),
                None,
            );
        }
        if let Some(token) = arguments.string("token") {
            assert_eq!(token, &id[..4]);
            let new = item_of(&self.secret, arguments.integer("seq").unwrap());
            if self.stored.get(&node).is_some_and(|old| old.key == new.key && old.seq > new.seq) {
                let transaction = string(message.string("t").unwrap());
                return dictionary(vec![
                    ("e", b"li302e3:olde".to_vec()),
                    ("t", transaction),
                    ("y", string(b"e")),
                ]);
            }
            self.stored.insert(node, new);
            return answer(query, id, &[], None);
        }
        answer(query, id, &self.table(&id, &target), self.stored.get(&node))
    }

    fn run(&mut self, client: &mut Client, command: impl FnOnce(&mut Client, Duration)) -> Run {
        let (began_at, mut replies) = (self.now, BTreeMap::new());
        let mut run = Run { results: Vec::new(), took: Duration::ZERO, queries: 0 };
        command(client, self.now);
        loop {
            while let Some(output) = client.poll_output() {
                let Output::Send { to, bytes } = output else {
                    run.results.push(output);
                    run.took = self.now - began_at;
                    continue;
                };
                run.queries += 1;
                if !self.is_gone(&to) {
                    let at = self.now + Duration::from_millis(self.rng.random_range(50..450));
                    replies.insert((at, to), self.serve(to, &bytes));
                }
            }
            let Some(due) = client.poll_timeout() else { return run };
            match replies.first_entry().filter(|first| first.key().0 < due).map(|first| first.remove_entry())
            {
                Some(((at, from), bytes)) => {
                    self.now = at;
                    client.handle_input(at, from, &bytes).unwrap();
                }
                None => {
                    self.now = due;
                    client.handle_timeout(due);
                }
            }
        }
    }
}

#[test]
fn items_are_found_in_both_families_although_nodes_are_gone_or_hostile() {
    for (is_ipv4, hostile) in [(true, 0), (false, 0), (true, 20), (false, 20)] {
        let mut model = Model::new(is_ipv4, hostile);
        let (mut writer, mut reader) = (model.client(), model.client());
        for (seq, queries_max) in [(1, 60), (2, 25)] {
            let write = model.run(&mut writer, |client, now| client.write(now, 5, item(seq)));
            assert_eq!(write.results, [Output::Written { tag: 5 }]);
            let read = model.run(&mut reader, |client, now| client.read(now, 6, &SECRET, Some(seq - 1)));
            assert_eq!(read.results, [Output::Found { tag: 6, seq, value: item(seq).value }]);
            assert!(read.queries < queries_max && write.took + read.took < Duration::from_secs(10));
        }
    }
}

#[test]
fn nearly_all_items_are_found_although_most_nodes_are_gone_and_some_lie() {
    let mut model = Model { shares: (60, 2), ..Model::new(true, 0) };
    let is_found = |trial: &u8| {
        let secret = [*trial; 32];
        model.secret = secret;
        let (mut writer, mut reader) = (model.client(), model.client());
        let mut write =
            || model.run(&mut writer, |client, now| client.write(now, 0, item_of(&secret, 1))).results;
        (0..3).any(|_| write() == [Output::Written { tag: 0 }])
            && (0..3).any(|_| {
                !model.run(&mut reader, |client, now| client.read(now, 0, &secret, None)).results.is_empty()
            })
    };
    let found = (0..100).filter(is_found).count();
    assert!(found >= 95, "{found} of 100");
}

#[test]
fn a_write_below_the_stored_number_is_not_counted_and_reports_that_number() {
    let mut model = Model::new(true, 0);
    let mut client = model.client();
    model.run(&mut client, |client, now| client.write(now, 1, item(9)));
    let mut restarted = Client::new([3; 32]);
    restarted.add_known(&client.known().collect::<Vec<_>>());
    let mut results = model.run(&mut restarted, |client, now| client.write(now, 2, item(4))).results;
    results.dedup();
    assert_eq!(results, [Output::Outdated { tag: 2, seq: 9 }, Output::NotWritten { tag: 2 }]);
}

/// Answers each query at once, and names the nodes that `name` returns. Returns the destinations.
fn lead_astray(mut name: impl FnMut() -> (Id, SocketAddr)) -> Vec<SocketAddr> {
    let (mut client, first) = (Client::new([1; 32]), SocketAddr::from(([62, 0, 0, 1], 1)));
    let (mut asked, mut ids) = (Vec::new(), BTreeMap::from([(first, [0; 20])]));
    client.set_bootstrap(vec![first]);
    client.read(Duration::ZERO, 0, &SECRET, None);
    while let Some(Output::Send { to, bytes }) = client.poll_output().filter(|_| asked.len() < 1000) {
        let named = [name(), name()];
        ids.extend(named.map(|(id, addr)| (addr, id)));
        let reply = answer(&bytes, ids[&to], &named, None);
        let elsewhere = SocketAddr::new(to.ip(), 2);
        assert_eq!(client.handle_input(Duration::ZERO, elsewhere, &reply), Err(PeerFault::Unasked));
        client.handle_input(Duration::ZERO, to, &reply).unwrap();
        asked.push(to);
    }
    asked
}

#[test]
fn a_node_cannot_lead_a_lookup_into_the_local_network_or_on_without_end() {
    let asked = lead_astray(|| ([1; 20], ([192, 168, 0, 1], 53).into()));
    assert!(asked.iter().all(|to| to.ip() == IpAddr::from([62, 0, 0, 1])), "{asked:?}");

    let (target, mut distance) = (target_of(&item(0).key), u16::MAX);
    let asked = lead_astray(|| {
        distance -= 1;
        let (mut id, [high, low]) = (target, distance.to_be_bytes());
        (id[3], id[10], id[11]) = (id[3] ^ 1, id[10] ^ high, id[11] ^ low);
        (id, ([62, 1, high, low], 1).into())
    });
    assert!((160..175).contains(&asked.len()), "{}", asked.len());
}

#[test]
fn a_write_that_nobody_answers_is_reported_and_the_next_one_begins_at_the_bootstrap_nodes() {
    let mut model = Model::new(true, 0);
    let mut client = model.client();
    model.run(&mut client, |client, now| client.write(now, 1, item(1)));
    for _ in 0..20 {
        client.write(model.now, 2, item(2));
        while let Some(at) = client.poll_timeout() {
            model.now = at;
            client.handle_timeout(at);
        }
        assert_eq!(core::iter::from_fn(|| client.poll_output()).last(), Some(Output::NotWritten { tag: 2 }));
    }
    let write = model.run(&mut client, |client, now| client.write(now, 3, item(3)));
    assert_eq!(write.results, [Output::Written { tag: 3 }]);
}
