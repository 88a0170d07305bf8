//! The records that a node finds in the DHT: addresses and hubs of members, offers of codes, and
//! public hubs.

use std::time::Duration;

use cs_crypto::invite::Code;
use cs_dht::wire::{Answer, Ask, Extensions, Reply, Request, Token};
use cs_dht::{Contact, Key, PeerRecord, ProviderRecord, Record, RecordKind};
use cs_engine::{Config, Input, Output};
use cs_identity::Signed;
use cs_proto::api;

use super::device::{Device, MEMBER, STRANGER, address};
use crate::identity::{key, node};
use crate::laws::{bytes_of, join, split};

/// The kind of the extension that names the hubs of a node.
const HUBS: u8 = 1;

/// The key of the node that answers all requests.
const BOOTSTRAP: u8 = 0;

/// Lets a node search for a member, a code and hubs. The input has the payload and the extension of
/// the records that it finds. It is accepted if the node then dials the publisher of the code.
pub fn records(bytes: &[u8]) -> bool {
    let [payload, extension] = split(bytes)[..] else { return false };
    let is_publisher =
        |output: &Output| matches!(output, Output::Dial { peer, .. } if *peer == node(STRANGER));
    search(payload, extension).iter().any(is_publisher)
}

/// Returns what the node does, except its requests to the bootstrap node.
fn search(payload: &[u8], extension: &[u8]) -> Vec<Output> {
    let bootstrap = vec![Contact { id: node(BOOTSTRAP), addrs: vec![address(BOOTSTRAP + 100)] }];
    let mut device = Device::admitted(Config { bootstrap, is_hidden: true, ..Config::default() });
    let (ticket, folder) = (Code::generate([1; 32]).to_string(), Some("/other".to_owned()));
    device.ask(api::Request::Join { ticket, folder, limit_s: None });
    let mut extensions = Extensions::default();
    extensions.set(HUBS, extension.to_vec());
    let mut done = Vec::new();
    for _ in 0..12 {
        for output in std::mem::take(&mut device.outputs) {
            match output {
                Output::Rpc { rpc, to, bytes, .. }
                    if to == node(BOOTSTRAP)
                        && let Ok(request) = Request::from_bytes(&bytes) =>
                {
                    let answer = answer(&request.ask, payload, &extensions, device.unix_ms() + 60_000);
                    let bytes = bytes_of(|out| Reply::new(answer).encode(out));
                    device.input(Input::RpcResponse { rpc, from: to, bytes: &bytes });
                }
                Output::Rpc { rpc, .. } => {
                    device.input(Input::RpcFailed { rpc });
                    done.push(output);
                }
                Output::Dial { peer, .. } => {
                    device.input(Input::DialFailed { peer });
                    done.push(output);
                }
                _ => {}
            }
        }
        device.wait(Duration::from_millis(250));
    }
    done
}

fn answer(ask: &Ask, payload: &[u8], extensions: &Extensions, expires_unix_ms: u64) -> Answer {
    let (token, nodes, extensions) = (Token([9; 8]), Vec::new(), extensions.clone());
    let record = match *ask {
        Ask::Get { key: sought, kind: RecordKind::Provider } => {
            let (publisher, payload) = (node(STRANGER), payload.to_vec());
            let record = ProviderRecord {
                key: *sought.as_bytes(),
                publisher,
                seq: 1,
                expires_unix_ms,
                payload,
                extensions,
            };
            Record::Provider(Signed::sign(&key(STRANGER), record))
        }
        Ask::Get { key: sought, .. } if sought == Key::of_peer(&node(MEMBER)) => {
            let addrs = vec![address(MEMBER)];
            let record =
                PeerRecord { id: node(MEMBER), addrs, roles: 0, seq: 1, expires_unix_ms, extensions };
            Record::Peer(Signed::sign(&key(MEMBER), record))
        }
        Ask::Get { .. } => return Answer::Records { token, records: Vec::new(), nodes },
        Ask::FindNode { .. } | Ask::Sample => return Answer::Nodes { token, nodes },
        Ask::Store { .. } => return Answer::Stored,
        Ask::Config { .. } => return Answer::Config(None),
        _ => return Answer::Pong,
    };
    Answer::Records { token, records: vec![record], nodes }
}

/// In CBOR: one address, and one hub with that address.
pub fn records_seeds() -> Vec<Vec<u8>> {
    let addrs = [0x81, 0x82, 0, 0x82, 0x44, 192, 0, 2, STRANGER, 0x19, 0x11, 0x51];
    let hubs = [&[0x81, 0x82, 0x58, 32][..], node(4).as_bytes(), &addrs].concat();
    vec![join([&addrs[..], &hubs])]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_is_read_as_an_offer_a_public_hub_and_the_hub_of_a_member() {
        let seed = records_seeds().remove(0);
        let done = search(split(&seed)[0], split(&seed)[1]);
        let is_dialled = |number| {
            done.iter().any(|output| {
                matches!(output, Output::Dial { peer, addrs, via }
                    if *peer == node(number) && addrs.contains(&address(number)) && via.iter().any(|hub| hub.node == node(4)))
            })
        };
        let is_probe = |output: &Output| match output {
            Output::Rpc { to, bytes, .. } => *to == node(STRANGER) && Request::from_bytes(bytes).is_err(),
            _ => false,
        };
        assert_eq!(
            [is_dialled(STRANGER), done.iter().any(is_probe), is_dialled(MEMBER)],
            [true; 3],
            "{done:?}"
        );
    }
}
