//! Real nodes on the loopback, and the formats.

mod formats;
mod streams;
mod topics;

use std::time::Duration;

use cs_net::{Builder, Net, SecretKey};

fn key(seed: u8) -> SecretKey {
    SecretKey::from_bytes([seed; 32])
}

fn builder(seed: u8) -> Builder {
    Net::builder().key(key(seed)).address(([127, 0, 0, 1], 0).into())
}

async fn node(seed: u8) -> Net {
    builder(seed).bind().await.unwrap()
}

/// Waits far longer than any step takes. Only a failure waits this long.
#[track_caller]
fn soon<T>(step: impl Future<Output = T>) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    async move {
        tokio::time::timeout(Duration::from_secs(60), step).await.unwrap_or_else(|_| panic!("{caller} waits"))
    }
}

fn tasks() -> usize {
    tokio::runtime::Handle::current().metrics().num_alive_tasks()
}
