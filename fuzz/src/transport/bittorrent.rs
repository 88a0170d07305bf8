//! Replies of the BitTorrent DHT, and the client that takes them.

use std::net::SocketAddr;
use std::time::Duration;

use cs_transport::bittorrent::{Client, Item, Output, Reply};

/// Decodes a reply. Then gives it to a client as the reply to each query of a read and a write.
pub fn reply(bytes: &[u8]) -> bool {
    if Reply::from_bytes(bytes).is_err() {
        return false;
    }
    assert!(Reply::from_bytes(&bytes[..bytes.len() - 1]).is_err(), "a prefix is not a reply");
    outputs(bytes, 1);
    true
}

/// Returns the outputs of a client that reads an item, and writes it with this sequence number.
fn outputs(bytes: &[u8], seq: i64) -> Vec<Output> {
    let mut outputs = Vec::new();
    let mut client = Client::new([1; 32]);
    client.set_bootstrap(vec![SocketAddr::from(([62, 0, 0, 1], 1)), SocketAddr::from(([0x2a0e; 8], 1))]);
    client.read(Duration::ZERO, 0, &[2; 32], None);
    client.write(Duration::ZERO, 1, Item::sign(&[2; 32], seq, b"v".to_vec()).expect("it is short"));
    while let Some(output) = client.poll_output() {
        outputs.push(output.clone());
        let Output::Send { to, bytes: query } = output else { continue };
        assert!(query.len() <= 1024, "BEP 32 allows no more");
        let mut reply = bytes.to_vec();
        if let (Some(asked), Some(answered)) = (transaction_in(&query), transaction_in(bytes)) {
            reply[answered..answered + 4].copy_from_slice(&query[asked..asked + 4]);
        }
        let _ = client.handle_input(Duration::ZERO, to, &reply);
    }
    outputs
}

/// Returns where the 4 bytes of a transaction begin.
fn transaction_in(message: &[u8]) -> Option<usize> {
    message.windows(9).rposition(|window| window.starts_with(b"1:t4:")).map(|at| at + 5)
}

/// An answer with nodes of both families and an item, and an error.
pub fn reply_seeds() -> Vec<Vec<u8>> {
    let error = b"d1:eli204e7:unknowne1:t4:abcd1:y1:ee";
    // Only the query of a writer shows the signature of an item.
    let signature = outputs(&answer(&[0; 64]), 2).into_iter().find_map(|output| {
        let Output::Send { bytes, .. } = output else { return None };
        bytes.windows(72).find_map(|window| window.strip_prefix(b"3:sig64:")).map(Vec::from)
    });
    vec![answer(&signature.expect("the client writes")), error.to_vec()]
}

fn answer(signature: &[u8]) -> Vec<u8> {
    let id = "i".repeat(20);
    let v4 = ">".repeat(26);
    let v6 = "*".repeat(38);
    let head = format!("d1:rd2:id20:{id}5:nodes26:{v4}6:nodes638:{v6}3:seqi2e3:sig64:");
    [head.as_bytes(), signature, b"5:token1:t1:v1:ve1:t4:abcd1:y1:re"].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::{assert_same, declared, kind_of};

    #[test]
    fn the_seeds_cause_each_kind_of_output() {
        let kinds = reply_seeds().iter().flat_map(|seed| outputs(seed, 1)).map(|it| kind_of(&it)).collect();
        assert_same(&kinds, &declared("cs-transport/src/bittorrent/client.rs", "Output"));
    }
}
