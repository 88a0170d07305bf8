//! A client of the BitTorrent DHT for mutable items (BEP 5, BEP 44). Only this module depends on
//! the feature `internet`.

pub(super) use client::Client;

/// Whether this build has a client.
pub(super) const IS_BUILT: bool = cfg!(feature = "internet");

#[cfg(feature = "internet")]
mod client {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::sync::Arc;

    use futures::StreamExt;
    use mainline::async_dht::AsyncDht;
    use mainline::errors::PutMutableError;
    use mainline::{Dht, MutableItem, SigningKey};
    use tokio::sync::Mutex;

    /// The local address to send from, and the bootstrap nodes.
    type Entry = (Ipv4Addr, Vec<SocketAddr>);

    /// Joins the DHT when it is first used, and leaves it when its last clone is dropped.
    #[derive(Clone, Default)]
    pub(crate) struct Client(Arc<Mutex<Option<AsyncDht>>>);

    impl Client {
        /// Stores an item. Returns whether any node has answered.
        pub(crate) async fn put(
            &self,
            entry: impl Future<Output = Entry>,
            key: [u8; 32],
            seq: i64,
            value: &[u8],
        ) -> bool {
            let Some(dht) = self.joined(entry).await else { return false };
            let item = MutableItem::new(SigningKey::from_bytes(&key), value, seq, None);
            let has_failed = matches!(dht.put_mutable(item, None).await, Err(PutMutableError::Query(_)));
            if has_failed {
                // The next attempt looks the bootstrap nodes up again.
                *self.0.lock().await = None;
            }
            !has_failed
        }

        /// Calls `found` with the sequence number and value of each answer.
        pub(crate) async fn get(
            &self,
            entry: impl Future<Output = Entry>,
            key: [u8; 32],
            after: Option<i64>,
            found: impl Fn(i64, Vec<u8>),
        ) {
            let Some(dht) = self.joined(entry).await else { return };
            let public = SigningKey::from_bytes(&key).verifying_key().to_bytes();
            let mut items = dht.get_mutable(&public, None, after);
            while let Some(item) = items.next().await {
                found(item.seq(), item.value().to_vec());
            }
        }

        async fn joined(&self, entry: impl Future<Output = Entry>) -> Option<AsyncDht> {
            let mut joined = self.0.lock().await;
            if joined.is_none() {
                let (own, bootstrap) = Some(entry.await).filter(|(_, nodes)| !nodes.is_empty())?;
                let dht =
                    Dht::builder().bootstrap(&bootstrap).bind_address(own).port(0).build().ok()?.as_async();
                *joined = dht.bootstrapped().await.then_some(dht);
            }
            joined.clone()
        }
    }
}

/// Without the feature, the core asks for no step, and no node answers.
#[cfg(not(feature = "internet"))]
mod client {
    #[derive(Clone, Default)]
    pub(crate) struct Client(());

    impl Client {
        pub(crate) async fn put(&self, _: impl Future, _: [u8; 32], _: i64, _: &[u8]) -> bool {
            false
        }

        pub(crate) async fn get(
            &self,
            _: impl Future,
            _: [u8; 32],
            _: Option<i64>,
            _: impl Fn(i64, Vec<u8>),
        ) {
        }
    }
}
