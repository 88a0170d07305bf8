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
    let mut client = Client::new([1; 32]);
    client.set_bootstrap(vec![SocketAddr::from(([62, 0, 0, 1], 1)), SocketAddr::from(([0x2a0e; 8], 1))]);
    client.read(Duration::ZERO, 0, &[2; 32], None);
    client.write(Duration::ZERO, 1, Item::sign(&[2; 32], 1, vec![3]).expect("it is short"));
    while let Some(output) = client.poll_output() {
        let Output::Send { to, bytes: query } = output else { continue };
        assert!(query.len() <= 1024, "BEP 32 allows no more");
        let mut reply = bytes.to_vec();
        if let (Some(asked), Some(answered)) = (transaction_in(&query), transaction_in(bytes)) {
            reply[answered..answered + 4].copy_from_slice(&query[asked..asked + 4]);
        }
        let _ = client.handle_input(Duration::ZERO, to, &reply);
    }
    true
}

/// Returns where the 4 bytes of a transaction begin.
fn transaction_in(message: &[u8]) -> Option<usize> {
    message.windows(9).rposition(|window| window.starts_with(b"1:t4:")).map(|at| at + 5)
}

/// An answer with nodes of both families and an item, and an error.
pub fn reply_seeds() -> Vec<Vec<u8>> {
    let (id, v4, v6, signature) = ("i".repeat(20), ">".repeat(26), "*".repeat(38), "s".repeat(64));
    let answer =
        format!("d2:id20:{id}5:nodes26:{v4}6:nodes638:{v6}3:seqi2e3:sig64:{signature}5:token1:t1:v1:ve");
    let error = "d1:eli204e7:unknowne1:t4:abcd1:y1:ee";
    vec![format!("d1:r{answer}1:t4:abcd1:y1:re").into(), error.into()]
}
