//! Remembers at which addresses of this node a session has come in without help (NODE-152).

use std::net::{IpAddr, SocketAddr};

use cs_transport::mapping::is_global;

use crate::base::context::Context;

const VISITED: &[u8] = b"visited-at";

pub(super) struct Visits(Vec<IpAddr>);

impl Visits {
    /// `assumed` are addresses that count as visited.
    pub(super) fn load(cx: &Context, assumed: &[SocketAddr]) -> Self {
        let stored = cx.store.local(VISITED).and_then(|bytes| minicbor::decode::<Vec<IpAddr>>(&bytes).ok());
        Self(stored.into_iter().flatten().chain(public(assumed)).collect())
    }

    /// Notes a visit while the node has these addresses.
    pub(super) fn note(&mut self, cx: &mut Context, addrs: &[SocketAddr]) {
        if public(addrs).any(|ip| !self.0.contains(&ip)) {
            self.0 = public(addrs).collect();
            cx.store.put_local(VISITED, &minicbor::to_vec(&self.0).expect("writing to a vector cannot fail"));
        }
    }

    pub(super) fn cover(&self, addrs: &[SocketAddr]) -> bool {
        public(addrs).any(|ip| self.0.contains(&ip))
    }
}

/// Many networks have no IPv6, so only IPv4 counts.
fn public(addrs: &[SocketAddr]) -> impl Iterator<Item = IpAddr> {
    addrs.iter().map(SocketAddr::ip).filter(|ip| ip.is_ipv4() && is_global(*ip))
}
