//! Gets a UDP port mapped by the protocol that the gateway supports, keeps the mapping, and deletes
//! it at the end. Rules TP-42, TP-43 and TP-46.
//!
//! - The mapper asks by PCP, and at the same time asks for the address by NAT-PMP, because a
//!   gateway may ignore unknown protocols.
//! - It maps by NAT-PMP if the gateway returns the address, or reports that it does not support
//!   PCP.
//! - It maps by UPnP if the gateway does not answer either protocol, or refuses. Silence means
//!   three datagrams, with waits of 250 ms, 500 ms and 1 s.
//!
//! The first request is for an outside port equal to the inside one. Later requests are for the
//! port that the gateway gave. The mapping is renewed after half of its lifetime. If the gateway is
//! silent, the mapping stays until its lifetime ends. An answer that comes late renews it too.
//!
//! A gateway that lost its mappings starts its epoch at 0 again (RFC 6887 section 8.5). The mapping
//! is then renewed at once. It is also renewed after a change of network or a sleep, and a silent
//! gateway then has a minute to answer.
//!
//! After a refusal, or without an answer, the mapper tries again after 30 s, and then after growing
//! pauses of up to 10 minutes. A refusal by PCP may state another pause, from 30 s to 30 minutes.
//!
//! If servers see another outside address than the mapping's, the mapper first renews the mapping.
//! The internet provider may have changed the address.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::VecDeque;

use thiserror::Error;

use super::nat_pmp::{PmpRequest, PmpResponse, PmpResult};
use super::pcp::{PcpMap, PcpRequest, PcpResponse, PcpResult, unspecified_like};

/// Wait for the first answer (RFC 6886 section 3.1). It doubles with each further datagram.
const FIRST_WAIT: Duration = Duration::from_millis(250);
/// Datagrams that are sent before the next protocol is tried. This takes 1.75 s.
const TRIES: u32 = 3;
/// Time limit for UPnP: the search, the description and the request.
const UPNP_WAIT: Duration = Duration::from_secs(20);
/// Pause after all protocols failed: the first one, which then grows fourfold, and the longest. A router
/// that restarts is silent for about a minute.
const RETRY: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(30 * 60));
/// Bounds for the pause that a gateway requests. RFC 6887 section 7.4 recommends them for short and
/// long errors.
const ERROR_LIFETIME: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(30 * 60));
/// How long a mapping stays if the gateway may have forgotten it, and does not answer.
const DOUBTED: Duration = Duration::from_secs(60);
/// Bounds for the lifetime that a gateway grants.
const LIFETIME: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(24 * 60 * 60));

/// The port to map, and the gateway. For an IPv6 address, this opens the gateway's firewall, which
/// only PCP can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// The local UDP port.
    pub internal_port: u16,
    /// The local address from which requests are sent, and to which the port is mapped.
    pub client: IpAddr,
    /// The gateway's address.
    pub gateway: IpAddr,
    /// The protocol to try first. After [`Method::Pcp`], the others follow.
    pub first: Method,
    /// Whether to try UPnP if the gateway supports neither of the others.
    pub upnp: bool,
    /// The requested lifetime in seconds. The mapping is renewed after half of the granted time.
    pub lifetime_s: u32,
}

/// The protocol that mapped a port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Method {
    /// RFC 6887.
    #[default]
    Pcp,
    /// RFC 6886.
    NatPmp,
    /// UPnP Internet Gateway Device.
    Upnp,
}

/// Why a gateway gave no mapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The gateway does not answer, so it probably cannot map ports.
    #[error("the router answers neither PCP nor NAT-PMP nor UPnP")]
    Silent,
    /// PCP refused with this result.
    #[error("the router refuses by PCP, with result {}", .0.0)]
    Pcp(PcpResult),
    /// NAT-PMP refused with this result.
    #[error("the router refuses by NAT-PMP, with result {}", .0.0)]
    NatPmp(PmpResult),
    /// UPnP refused with this error code, or 0 without one.
    #[error("the router refuses by UPnP, with code {0}")]
    Upnp(u16),
    /// There is no gateway in this network.
    #[error("this network has no router")]
    NoGateway,
}

impl Refusal {
    /// Returns whether the router reports that it has no public address, because it is behind a
    /// carrier's NAT.
    #[must_use]
    pub fn is_carriers(self) -> bool {
        match self {
            Self::Pcp(result) => result == PcpResult::NETWORK_FAILURE,
            Self::NatPmp(result) => result == PmpResult::NETWORK_FAILURE,
            // The code "action failed", which miniupnpd returns in that case.
            Self::Upnp(code) => code == 501,
            _ => false,
        }
    }
}

/// A change of the mapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The internet can reach the port at this address.
    Mapped {
        /// The outside address.
        external: SocketAddr,
        /// The protocol that mapped it.
        method: Method,
    },
    /// The gateway mapped the port, but it is behind another NAT. The internet cannot reach the
    /// port.
    Carrier {
        /// The gateway's outside address.
        external: SocketAddr,
        /// The protocol that mapped it.
        method: Method,
    },
    /// There is no mapping. The next attempt follows after 30 s, and later ones after up to ten
    /// minutes, or when the gateway allows it.
    Refused(Refusal),
}

/// The result of [`Output::UpnpMap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpnpAnswer {
    /// The port is mapped.
    Mapped {
        /// The outside address.
        external: SocketAddr,
        /// The lifetime in seconds, or 0 for a permanent mapping.
        lifetime_s: u32,
    },
    /// The gateway refused with this error code, or 0.
    Refused(u16),
    /// The gateway does not answer.
    Silent,
}

/// An input of the machine.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A datagram arrived.
    Datagram {
        /// The source address. Only the gateway's datagrams count.
        from: SocketAddr,
        /// A message of PCP or NAT-PMP, not yet checked.
        bytes: &'a [u8],
    },
    /// An [`Output::UpnpMap`] has ended.
    Upnp(UpnpAnswer),
    /// A server on the internet sees this host at this address.
    Observed(IpAddr),
}

/// What the caller must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send this datagram to port 5351 of the gateway.
    Send(Vec<u8>),
    /// Find the gateway's UPnP service, map the port, and report the result by [`Input::Upnp`].
    UpnpMap {
        /// The preferred outside port.
        external_port: u16,
        /// The requested lifetime in seconds.
        lifetime_s: u32,
    },
    /// Delete the mapping of an outside port by UPnP.
    UpnpUnmap {
        /// The outside port.
        external_port: u16,
    },
    /// Report this to the program.
    Event(Event),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Asking {
        method: Method,
        tries: u32,
        again_at: Duration,
    },
    /// Waits until the mapping must be renewed, or all protocols are tried again.
    Resting {
        until: Duration,
    },
    Closed,
}

#[derive(Clone, Copy, Debug)]
struct Mapping {
    method: Method,
    external: SocketAddr,
    until: Duration,
}

/// The gateway's clock at its last answer.
#[derive(Clone, Copy, Debug)]
struct Epoch {
    gateway_s: u32,
    read_at: Duration,
}

/// Keeps one port mapped. It tries PCP first, then NAT-PMP, then UPnP.
#[derive(Debug)]
pub struct Mapper {
    config: Config,
    nonce: [u8; 12],
    now: Duration,
    stage: Stage,
    mapping: Option<Mapping>,
    /// The outside address, which NAT-PMP reports separately.
    pmp_address: Option<Ipv4Addr>,
    epoch: Option<Epoch>,
    /// The next pause after a failure, and the pause that PCP requested.
    retry: Duration,
    useless: Option<Duration>,
    observed: Option<IpAddr>,
    told: Option<Event>,
    outbox: VecDeque<Output>,
}

impl Mapper {
    /// Sends the first request. `nonce`: 12 random bytes. They must be secret, because they allow
    /// others to delete the mapping.
    #[must_use]
    pub fn new(config: Config, now: Duration, nonce: [u8; 12]) -> Self {
        Self {
            config,
            nonce,
            now,
            stage: Stage::Resting { until: now },
            mapping: None,
            pmp_address: None,
            epoch: None,
            retry: RETRY.0,
            useless: None,
            observed: None,
            told: None,
            outbox: VecDeque::new(),
        }
    }

    /// Handles an input. Datagrams from others, and unexpected answers, change nothing.
    pub fn handle_input(&mut self, now: Duration, input: Input<'_>) {
        self.now = self.now.max(now);
        if self.stage == Stage::Closed {
            return;
        }
        match input {
            Input::Datagram { from, bytes } if from.ip() == self.config.gateway => self.on_datagram(bytes),
            Input::Datagram { .. } => {}
            Input::Upnp(answer) => self.on_upnp(answer),
            Input::Observed(address) if is_global(address) => self.on_observed(address),
            Input::Observed(_) => {}
        }
    }

    /// Renews the mapping at once. Call it when the gateway may have forgotten the mapping: it
    /// restarted, the machine slept, or the cable was unplugged.
    pub fn renew(&mut self, now: Duration) {
        self.now = self.now.max(now);
        if let Some(mapping) = &mut self.mapping {
            mapping.until = mapping.until.min(self.now + DOUBTED);
        }
        if matches!(self.stage, Stage::Resting { .. }) {
            self.retry = RETRY.0;
            self.stage = Stage::Resting { until: self.now };
            self.handle_timeout(now);
        }
    }

    /// Does what is due. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.now = self.now.max(now);
        match self.stage {
            Stage::Asking { method, tries, again_at } if again_at <= self.now => {
                if method != Method::Upnp && tries < TRIES {
                    self.ask(method, tries);
                } else {
                    self.go_on_after(method, Refusal::Silent);
                }
            }
            Stage::Resting { until } if until <= self.now => {
                let method = self.mapping.map_or(self.config.first, |mapping| mapping.method);
                self.ask(method, 0);
            }
            _ => {}
        }
    }

    /// Deletes the mapping, and stops.
    pub fn close(&mut self, now: Duration) {
        self.now = self.now.max(now);
        self.stage = Stage::Closed;
        if let Some(Mapping { method, external, .. }) = self.mapping.take() {
            self.outbox.push_back(match method {
                Method::Pcp => Output::Send(self.pcp_request(0, external.port())),
                Method::NatPmp => Output::Send(self.pmp_request(0, 0)),
                Method::Upnp => Output::UpnpUnmap { external_port: external.port() },
            });
        }
    }

    /// Returns the oldest output. `None` means that there is nothing to do.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    /// Returns the next deadline. After `handle_timeout(now)`, it is later than `now`.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        match self.stage {
            Stage::Asking { again_at, .. } => Some(again_at),
            Stage::Resting { until } => Some(until),
            Stage::Closed => None,
        }
    }

    fn ask(&mut self, method: Method, tries: u32) {
        let wished = self.mapping.map_or(self.config.internal_port, |mapping| mapping.external.port());
        let lifetime_s = self.config.lifetime_s;
        let mut wait = FIRST_WAIT * 2_u32.pow(tries);
        match method {
            Method::Pcp => {
                let request = self.pcp_request(lifetime_s, wished);
                self.outbox.push_back(Output::Send(request));
                if self.config.client.is_ipv4() && self.mapping.is_none() {
                    // A gateway that supports only NAT-PMP may ignore PCP. This request is only for
                    // the address.
                    let mut question = Vec::new();
                    PmpRequest::ExternalAddress.encode(&mut question);
                    self.outbox.push_back(Output::Send(question));
                }
            }
            Method::NatPmp => {
                let mut question = Vec::new();
                PmpRequest::ExternalAddress.encode(&mut question);
                let request = self.pmp_request(lifetime_s, wished);
                self.outbox.extend([Output::Send(question), Output::Send(request)]);
            }
            Method::Upnp => {
                self.outbox.push_back(Output::UpnpMap { external_port: wished, lifetime_s });
                wait = UPNP_WAIT;
            }
        }
        self.stage = Stage::Asking { method, tries: tries + 1, again_at: self.now + wait };
    }

    fn pcp_request(&self, lifetime_s: u32, external_port: u16) -> Vec<u8> {
        let Config { internal_port, client, .. } = self.config;
        let external = self.mapping.map_or(unspecified_like(client), |mapping| mapping.external.ip());
        let map = PcpMap { nonce: self.nonce, internal_port, external_port, external };
        let mut bytes = Vec::new();
        PcpRequest { lifetime_s, client, map }.encode(&mut bytes);
        bytes
    }

    fn pmp_request(&self, lifetime_s: u32, external_port: u16) -> Vec<u8> {
        let internal_port = self.config.internal_port;
        let mut bytes = Vec::new();
        PmpRequest::Map { internal_port, external_port, lifetime_s }.encode(&mut bytes);
        bytes
    }

    /// Continues with the next protocol after one has failed, or pauses.
    fn go_on_after(&mut self, method: Method, why: Refusal) {
        let held = self.mapping.filter(|mapping| mapping.method == method && mapping.until > self.now);
        if let Some(held) = held.filter(|_| why == Refusal::Silent) {
            // Silence does not end a mapping. The mapping is requested again before it expires.
            let until = self.now + ((held.until - self.now) / 2).max(LIFETIME.0);
            self.stage = Stage::Resting { until };
            return self.tell();
        }
        self.mapping = None;
        if method != Method::Upnp && self.config.upnp && self.config.client.is_ipv4() {
            return self.ask(Method::Upnp, 0);
        }
        let rest = self.useless.take().unwrap_or(self.retry);
        self.retry = (self.retry * 4).min(RETRY.1);
        self.stage = Stage::Resting { until: self.now + rest };
        self.say(Event::Refused(why));
    }

    fn on_datagram(&mut self, bytes: &[u8]) {
        match bytes.first() {
            Some(0) => {
                let Ok(response) = PmpResponse::from_bytes(bytes) else { return };
                self.on_pmp(response);
            }
            Some(2) => {
                let Ok(response) = PcpResponse::from_bytes(bytes) else { return };
                self.on_pcp(response);
            }
            _ => {}
        }
    }

    fn asks_by(&self, wanted: Method) -> bool {
        matches!(self.stage, Stage::Asking { method, .. } if method == wanted)
    }

    /// Whether a mapping that the gateway grants by this protocol is of use now.
    fn takes_by(&self, method: Method) -> bool {
        self.asks_by(method) || self.mapping.is_some_and(|mapping| mapping.method == method)
    }

    fn on_pcp(&mut self, response: PcpResponse) {
        match response {
            PcpResponse::Announce { epoch_s } => self.read_epoch(epoch_s),
            PcpResponse::Map { result, lifetime_s, epoch_s, map } => {
                let is_ours = map.nonce == self.nonce && map.internal_port == self.config.internal_port;
                if !is_ours || !self.takes_by(Method::Pcp) {
                    return;
                }
                match result {
                    PcpResult::SUCCESS => {
                        self.note_epoch(epoch_s);
                        self.hold(Method::Pcp, SocketAddr::new(map.external, map.external_port), lifetime_s);
                    }
                    _ if !self.asks_by(Method::Pcp) => {}
                    PcpResult::UNSUPPORTED_VERSION => self.on_no_pcp(),
                    result => {
                        let useless = Duration::from_secs(lifetime_s.into());
                        self.useless = Some(useless.clamp(ERROR_LIFETIME.0, ERROR_LIFETIME.1));
                        self.go_on_after(Method::Pcp, Refusal::Pcp(result));
                    }
                }
            }
        }
    }

    /// Handles an answer in an older version. This is NAT-PMP, which has no IPv6 (TP-46).
    fn on_no_pcp(&mut self) {
        match self.config.client {
            IpAddr::V4(_) => self.ask(Method::NatPmp, 0),
            IpAddr::V6(_) => self.go_on_after(Method::Pcp, Refusal::Pcp(PcpResult::UNSUPPORTED_VERSION)),
        }
    }

    fn on_pmp(&mut self, response: PmpResponse) {
        match response {
            // This answers the PCP request, and not the request for the address.
            PmpResponse::Refused { result: PmpResult::UNSUPPORTED_VERSION, opcode: 1, .. }
                if self.asks_by(Method::Pcp) =>
            {
                self.on_no_pcp();
            }
            PmpResponse::Refused { result, .. } if self.asks_by(Method::NatPmp) => {
                self.go_on_after(Method::NatPmp, Refusal::NatPmp(result));
            }
            PmpResponse::ExternalAddress { epoch_s, address } => {
                self.pmp_address = Some(address);
                self.read_epoch(epoch_s);
                if self.asks_by(Method::Pcp) && self.mapping.is_none() {
                    return self.on_no_pcp();
                }
                let held = self.mapping.filter(|mapping| mapping.method == Method::NatPmp);
                if let Some(Mapping { external, until, .. }) = held {
                    let external = SocketAddr::new(address.into(), external.port());
                    self.mapping = Some(Mapping { method: Method::NatPmp, external, until });
                    self.tell();
                }
            }
            PmpResponse::Map { epoch_s, internal_port, external_port, lifetime_s }
                if internal_port == self.config.internal_port && self.takes_by(Method::NatPmp) =>
            {
                // The address was requested just before. If that answer is lost, it comes with the
                // next renewal.
                let address = self.pmp_address.unwrap_or(Ipv4Addr::UNSPECIFIED);
                self.note_epoch(epoch_s);
                self.hold(Method::NatPmp, SocketAddr::new(address.into(), external_port), lifetime_s);
            }
            _ => {}
        }
    }

    fn on_upnp(&mut self, answer: UpnpAnswer) {
        if !self.asks_by(Method::Upnp) {
            return;
        }
        match answer {
            UpnpAnswer::Mapped { external, lifetime_s } => {
                let lifetime_s = if lifetime_s == 0 { self.config.lifetime_s } else { lifetime_s };
                self.hold(Method::Upnp, external, lifetime_s);
            }
            UpnpAnswer::Refused(code) => self.go_on_after(Method::Upnp, Refusal::Upnp(code)),
            UpnpAnswer::Silent => self.go_on_after(Method::Upnp, Refusal::Silent),
        }
    }

    fn hold(&mut self, method: Method, external: SocketAddr, lifetime_s: u32) {
        let lifetime = Duration::from_secs(lifetime_s.into()).clamp(LIFETIME.0, LIFETIME.1);
        self.mapping = Some(Mapping { method, external, until: self.now + lifetime });
        self.stage = Stage::Resting { until: self.now + lifetime / 2 };
        (self.retry, self.useless) = (RETRY.0, None);
        self.tell();
    }

    /// Handles an address that others see. If it differs from the mapping's, there is a carrier's
    /// NAT, or the provider has changed the address. The gateway is asked before anything is
    /// reported.
    fn on_observed(&mut self, address: IpAddr) {
        let is_new = self.observed.replace(address) != Some(address);
        let is_mapped = matches!(self.told, Some(Event::Mapped { external, .. }) if external.ip() != address);
        match (self.mapping, self.stage) {
            (Some(mapping), Stage::Resting { .. }) if is_new && is_mapped => self.ask(mapping.method, 0),
            // The answer to the current request will show whether the mapping changed.
            (Some(_), Stage::Asking { .. }) if is_mapped => {}
            _ => self.tell(),
        }
    }

    /// Detects by its clock whether a gateway has restarted and lost its mappings (RFC 6886 section
    /// 3.6, RFC 6887 section 8.5).
    fn read_epoch(&mut self, gateway_s: u32) {
        let Some(Epoch { gateway_s: then_s, read_at }) = self.note_epoch(gateway_s) else { return };
        let ours = self.now.saturating_sub(read_at).as_secs();
        let theirs = u64::from(gateway_s.saturating_sub(then_s));
        let restarted = u64::from(gateway_s) + 1 < u64::from(then_s)
            || ours + 2 < theirs - theirs / 16
            || theirs + 2 < ours - ours / 16;
        if let Some(mapping) =
            self.mapping.filter(|_| restarted && !matches!(self.stage, Stage::Asking { .. }))
        {
            self.ask(mapping.method, 0);
        }
    }

    /// Notes the gateway's clock, and returns the previous one.
    fn note_epoch(&mut self, gateway_s: u32) -> Option<Epoch> {
        self.epoch.replace(Epoch { gateway_s, read_at: self.now })
    }

    /// Reports the state of the mapping.
    fn tell(&mut self) {
        let Some(Mapping { method, external, .. }) = self.mapping else { return };
        if external.ip().is_unspecified() {
            return;
        }
        // If the host itself has the outside address, it may have more addresses, and servers may
        // see one of those.
        let is_own = external.ip() == self.config.client;
        let seen = self.observed.filter(|seen| !is_own && seen.is_ipv4() == external.is_ipv4());
        let is_carriers = !is_global(external.ip()) || seen.is_some_and(|seen| seen != external.ip());
        self.say(match is_carriers {
            true => Event::Carrier { external, method },
            false => Event::Mapped { external, method },
        });
    }

    fn say(&mut self, event: Event) {
        if self.told != Some(event) {
            self.told = Some(event);
            self.outbox.push_back(Output::Event(event));
        }
    }
}

/// Returns whether the internet routes to this address (the registries of RFC 6890). It must not be
/// private, shared by a carrier, link-local, loopback, reserved or multicast.
#[must_use]
pub fn is_global(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            let [a, b, c, _] = v4.octets();
            let reserved = a == 0
                || a >= 224
                || (a, b) == (100, 64 | (b & 0x3f))
                || (a, b, c) == (192, 0, 0)
                || (a, b & 0xfe) == (198, 18);
            !(reserved || v4.is_private() || v4.is_loopback() || v4.is_link_local() || v4.is_documentation())
        }
        IpAddr::V6(v6) => {
            let [a, b, ..] = v6.segments();
            a & 0xe000 == 0x2000 && (a, b) != (0x2001, 0x0db8)
        }
    }
}

#[cfg(test)]
mod tests;
