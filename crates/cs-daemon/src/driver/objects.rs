//! Carries out the requests to disks and buckets.

use std::collections::BTreeMap;

use cs_engine::StoreRequest;
use cs_objects::{Client, Pace, Place, Request, Resolver};

use crate::driver::Arrived;

/// With more places than this, the clients are made again. Each mistyped address leaves one.
const MOST_CLIENTS: usize = 256;

const RESOLVER: Resolver =
    |host, port| Box::pin(async move { cs_transport::net::look_up(&host, port).await });

#[derive(Default)]
pub(super) struct Objects {
    clients: BTreeMap<Place, Client>,
    pub(super) sending: Pace,
    pub(super) receiving: Pace,
}

impl Objects {
    /// Returns the task for a request.
    pub(super) fn begin(&mut self, asked: StoreRequest) -> impl Future<Output = Arrived> + use<> {
        let StoreRequest { number, place, request, rate, .. } = asked;
        let pace = match request {
            _ if rate.is_none() => Pace::default(),
            Request::Put { .. } => self.sending.clone(),
            _ => self.receiving.clone(),
        };
        pace.set(rate);
        if self.clients.len() > MOST_CLIENTS {
            self.clients.clear();
        }
        let client =
            self.clients.get(&place).cloned().map_or_else(|| Client::with_resolver(&place, RESOLVER), Ok);
        self.clients.extend(client.clone().map(|client| (place, client)));
        async move { Arrived::Store(number, async { client?.run(request, &pace).await }.await) }
    }
}
