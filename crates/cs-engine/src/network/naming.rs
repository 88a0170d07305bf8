//! Keeps the list of *named* hubs, and the configuration that a bootstrap node among them signs (NODE-12).
//!
//! The list is made again whenever one of its sources changes. So a hub goes when its last source goes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cs_dht::Contact;
use cs_identity::{NodeId, Signed};

use crate::base::context::Context;
use crate::base::ports::Moved;
use crate::network::contacts;
use crate::network::discovery::Discovery;

/// The key of the last network configuration in the store.
pub(super) const NETWORK: &[u8] = b"dht/network";

/// How often a bootstrap node signs its configuration, and others ask for it.
const RENEW_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The sources of named hubs.
#[derive(Debug, Default)]
pub(crate) struct Naming {
    /// The bootstrap nodes in the user's settings.
    pub(crate) bootstrap: Vec<Contact>,
    /// The relays in these settings that are nodes.
    relays: Vec<Contact>,
    /// The hubs of spaces, of joins, and the servers of this device.
    given: Vec<Contact>,
    /// The nodes in the recovery keys that were used since the start.
    recovery: Vec<Contact>,
    /// The present addresses of host names.
    resolved: BTreeMap<NodeId, Vec<SocketAddr>>,
    /// The nodes whose configuration counts: all of the above, except relays.
    authorities: Vec<Contact>,
    is_bootstrap: bool,
    pub(super) renew_at: Duration,
}

impl Naming {
    pub(super) fn new(
        now: Duration,
        bootstrap: &[Contact],
        relays: Vec<Contact>,
        is_bootstrap: bool,
    ) -> Self {
        let bootstrap = contacts::merged(bootstrap);
        let renew_at = now + RENEW_INTERVAL;
        Self { authorities: bootstrap.clone(), bootstrap, relays, is_bootstrap, renew_at, ..Self::default() }
    }

    /// Whether the user's settings name any hub.
    pub(crate) fn has_settings(&self) -> bool {
        !self.bootstrap.is_empty() || !self.relays.is_empty()
    }

    /// Returns a hub at the addresses of its host name. It keeps those of a family that the name lacks.
    pub(crate) fn located(&self, mut hub: Contact) -> Contact {
        if let Some(resolved) = self.resolved.get(&hub.id) {
            hub.addrs.retain(|old| resolved.iter().all(|new| new.is_ipv4() != old.is_ipv4()));
            hub.addrs.splice(0..0, resolved.iter().copied());
        }
        hub
    }

    fn merged<'a>(&self, hubs: impl IntoIterator<Item = &'a Contact>) -> Vec<Contact> {
        contacts::merged(hubs).into_iter().map(|hub| self.located(hub)).collect()
    }
}

impl Discovery {
    /// Takes the hubs of spaces, joins and servers, and whether hubs that nobody has named may be used too.
    pub(crate) fn name_hubs(&mut self, cx: &mut Context, hubs: Vec<Contact>, may_search: bool) {
        let is_same = self.naming.given == hubs && self.hubs.may_search == may_search;
        if !is_same {
            self.naming.given = hubs;
            self.hubs.may_search = may_search;
            self.review_hubs(cx);
        }
    }

    /// Takes the nodes that a recovery key names.
    pub(crate) fn recover_through(&mut self, cx: &mut Context, nodes: Vec<Contact>) {
        self.naming.recovery = contacts::merged(nodes.iter().chain(&self.naming.recovery));
        self.review_hubs(cx);
    }

    /// Takes the new addresses of a host name.
    pub(crate) fn moved(&mut self, cx: &mut Context, moved: Moved) {
        match moved {
            Moved::Bootstrap(node) => {
                // The name of a bootstrap node may have had no address at the start.
                if self.naming.authorities.iter().all(|known| known.id != node.id) {
                    self.naming.bootstrap.push(node.clone());
                }
                self.learn(cx, node.id, &node.addrs);
                self.naming.resolved.insert(node.id, node.addrs);
            }
            Moved::Relays(relays) => self.hubs.relays_moved(relays),
        }
        self.review_hubs(cx);
    }

    /// Drops the addresses of a host name that a hub no longer has.
    pub(crate) fn forget_host(&mut self, cx: &mut Context, hub: &NodeId) {
        if self.naming.resolved.remove(hub).is_some() {
            self.review_hubs(cx);
        }
    }

    /// Makes the list of named hubs again, and uses it.
    pub(super) fn review_hubs(&mut self, cx: &mut Context) {
        let Naming { bootstrap, given, recovery, .. } = &self.naming;
        let mut named = self.naming.merged(bootstrap.iter().chain(given).chain(recovery));
        named.retain(|hub| hub.id != cx.me);
        let own = self.naming.is_bootstrap.then_some(cx.me);
        self.dht.set_authorities(&Vec::from_iter(own.into_iter().chain(named.iter().map(|hub| hub.id))));
        let new = Vec::from_iter(named.iter().filter(|hub| !self.naming.authorities.contains(hub)).cloned());
        self.naming.authorities = named;
        if !new.is_empty() {
            self.dht.bootstrap(cx.now, new);
        }
        if self.dht.network_config().is_none()
            && let Some(stored) = cx.store.local(NETWORK).and_then(|bytes| Signed::from_bytes(&bytes).ok())
        {
            // It is refused if it has expired, or if its authority is not named any more.
            let _ = self.dht.set_network_config(cx.now, stored);
        }
        let config = self.dht.network_config().filter(|it| it.expires_unix_ms > cx.unix_ms());
        let configured = config.into_iter().flat_map(|it| it.hubs.iter().chain(&it.bootstrap));
        let mut all =
            self.naming.merged(self.naming.relays.iter().chain(&self.naming.authorities).chain(configured));
        all.retain(|hub| hub.id != cx.me);
        let homes = Vec::from_iter(self.hubs.homes().cloned());
        self.hubs.set_known(all);
        if !self.hubs.homes().eq(&homes) {
            self.announce_soon(cx.now);
        }
        self.tell_relays(cx);
        self.seek_hubs(cx);
    }

    /// Signs the configuration of this node, if it is a bootstrap node.
    pub(super) fn sign_config(&mut self, cx: &mut Context) {
        if self.naming.is_bootstrap {
            let Naming { bootstrap, relays, .. } = &self.naming;
            let config = contacts::network_config(cx, &self.addrs, &self.naming.merged(bootstrap), relays);
            // It is refused if another authority has signed a newer one.
            let _ = self.dht.set_network_config(cx.now, config);
        }
    }

    /// Signs or fetches the configuration once a day, long before it expires.
    pub(super) fn renew_config(&mut self, cx: &mut Context) {
        if self.naming.renew_at <= cx.now {
            self.naming.renew_at = cx.now + RENEW_INTERVAL;
            self.sign_config(cx);
            self.naming.authorities.iter().for_each(|hub| self.dht.ask_network_config(cx.now, hub));
            self.review_hubs(cx);
        }
    }

    /// Asks a hub that has just connected for its configuration, since it may have started with a new one.
    pub(super) fn ask_for_config(&mut self, cx: &Context, hub: &Contact) {
        let is_authority = self.naming.authorities.iter().any(|known| known.id == hub.id);
        if is_authority && self.hubs.homes().any(|home| home.id == hub.id) {
            self.dht.ask_network_config(cx.now, hub);
        }
    }
}
