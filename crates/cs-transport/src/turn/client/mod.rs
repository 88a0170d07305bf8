//! The client's side of one allocation on one server (RFC 8656 sections 7 to 12). Rule TP-23.
//!
//! - Over UDP, a request is sent at 0, 0.5, 1.5, 3.5, 7.5 and 15.5 s, and fails at 19.5 s.
//! - The client accepts up to three new nonces in a row (438).
//! - A 437 to Allocate means that an earlier run left an allocation on the port. The client deletes
//!   it once, and then tries again after 0.5, 1, 2 and 4 s.
//! - Allocations are refreshed every 120 s, and at least 60 s before their end. Permissions and
//!   channels are renewed every 240 s. After a sleep, everything is renewed at once.
//! - An indication every 20 s keeps the mappings of NATs open.

mod event;
mod peers;
mod requests;
#[cfg(test)]
mod tests;

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::VecDeque;

use self::peers::Peers;
use self::requests::{Challenge, Due, Pending, Purpose, Requests};
use super::{CHANNEL_HEADER, ChannelData, Family, Transport};
use crate::stun::{AttributeKind, Builder, Class, Credentials, HEADER, Message, Method, encode_xor_address};
use crate::wire::DecodeError;

pub use self::event::{Data, Event, Loss, NotPermitted, Output, PeerFault, Refused};
pub use self::peers::MAX_PEERS;

/// Most bytes of a datagram for a peer.
const MAX_DATA: usize = 65_000;
/// Bounds for the lifetime that a server grants. A wrong one must not make the client refresh
/// constantly, or never.
const LIFETIME_MIN: Duration = Duration::from_secs(30);
const LIFETIME_MAX: Duration = Duration::from_secs(3600);
/// First wait after the server has deleted an old allocation and still reports the port as used,
/// and the number of waits. Each is twice as long as the one before. coturn needs up to some
/// seconds.
const CLEARING_WAIT: Duration = Duration::from_millis(500);
const CLEARING_WAITS: u32 = 4;

/// Settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The client's credentials.
    pub credentials: Credentials,
    /// The transport to the server.
    pub transport: Transport,
    /// The family of the relayed address. With `None`, the default, the server chooses IPv4.
    pub family: Option<Family>,
    /// Interval of indications to the server, which keep the mappings of NATs open. Default: 20 s
    /// over UDP, none over TCP. Zero sends none.
    pub keep_alive: Duration,
    /// Interval of refreshes. They come earlier if the allocation would end. They also detect a
    /// server that restarted. At least 1 s, default 120 s.
    pub refresh_interval: Duration,
    /// Wait for the first answer. It doubles with each further request. At least 1 ms, default 500
    /// ms, so that a request fails after 19.5 s.
    pub first_wait: Duration,
}

impl ClientConfig {
    /// Returns the defaults.
    #[must_use]
    pub fn new(credentials: Credentials, transport: Transport) -> Self {
        let keep_alive = if transport == Transport::Udp { Duration::from_secs(20) } else { Duration::ZERO };
        Self {
            credentials,
            transport,
            family: None,
            keep_alive,
            refresh_interval: Duration::from_secs(120),
            first_wait: Duration::from_millis(500),
        }
    }
}

/// The client's side of one allocation. The caller provides the socket and the clock.
#[derive(Debug)]
pub struct Client {
    config: ClientConfig,
    now: Duration,
    state: State,
    challenge: Option<Challenge>,
    requests: Requests,
    peers: Peers,
    outbox: VecDeque<Output>,
    keep_alive_at: Option<Duration>,
    /// How often the server reported an old allocation on the port.
    occupied: u32,
    /// When to request the allocation again, because a server needs time to free a port.
    retry_at: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Allocating,
    Allocated { refresh_at: Duration, expires_at: Duration },
    Closing,
}

impl Client {
    /// `seed`: 32 secret random bytes. The transaction IDs depend on them, and an attacker that
    /// knows those can forge answers.
    #[must_use]
    pub fn new(config: ClientConfig, seed: [u8; 32]) -> Self {
        let first_wait = config.first_wait.max(Duration::from_millis(1));
        let requests = Requests::new(seed, config.transport, config.family, first_wait);
        Self {
            config,
            now: Duration::ZERO,
            state: State::Idle,
            challenge: None,
            requests,
            peers: Peers::default(),
            outbox: VecDeque::new(),
            keep_alive_at: None,
            occupied: 0,
            retry_at: None,
        }
    }

    /// Requests the allocation. Does nothing if there is one, or a request for it. Earlier
    /// permissions and channels are requested again after it.
    pub fn start(&mut self, now: Duration) {
        self.tick(now);
        if self.state == State::Idle {
            self.state = State::Allocating;
            self.occupied = 0;
            self.request(Purpose::Allocate, 0);
        }
    }

    /// Allows peers at `ip` to send to this client, and to receive from it, until
    /// [`Self::release`].
    ///
    /// # Errors
    /// [`Refused`].
    pub fn permit(&mut self, now: Duration, ip: IpAddr) -> Result<(), Refused> {
        self.tick(now);
        let ip = ip.to_canonical();
        self.check_family(ip)?;
        if self.peers.permit(ip)? && self.is_allocated() {
            self.request(Purpose::Permit(ip), 0);
        }
        Ok(())
    }

    /// Binds a channel to a peer, until [`Self::release`]. This also permits its address.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn bind(&mut self, now: Duration, peer: SocketAddr) -> Result<(), Refused> {
        self.tick(now);
        let peer = canonical(peer);
        self.check_family(peer.ip())?;
        if let Some(channel) = self.peers.bind(self.now, peer)?
            && self.is_allocated()
        {
            self.request(Purpose::Bind(peer, channel), 0);
        }
        Ok(())
    }

    /// Stops renewing the permissions and channels of `ip`. This client forgets them at once, and
    /// the server within 10 minutes.
    pub fn release(&mut self, now: Duration, ip: IpAddr) {
        self.tick(now);
        let ip = ip.to_canonical();
        self.peers.release(self.now, ip);
        self.requests.forget(|purpose| match purpose {
            Purpose::Permit(of) => of == ip,
            Purpose::Bind(of, _) => of.ip() == ip,
            _ => false,
        });
    }

    /// Renews the allocation and all peers now. Call it after a sleep, which the clock may not have
    /// counted. If the server has forgotten the allocation, [`Event::Lost`] follows.
    pub fn renew(&mut self, now: Duration) {
        self.tick(now);
        if let State::Allocated { refresh_at, .. } = &mut self.state {
            *refresh_at = self.now;
            self.keep_up();
            for purpose in self.peers.wanted() {
                if !self.requests.is_under_way(|other| other == purpose) {
                    self.request(purpose, 0);
                }
            }
        }
    }

    /// Ends the allocation. [`Event::Closed`] follows, even if the server does not answer.
    pub fn close(&mut self, now: Duration) {
        self.tick(now);
        match self.state {
            State::Allocated { .. } => {
                self.requests.forget(|_| true);
                self.state = State::Closing;
                self.request(Purpose::Release, 0);
            }
            State::Allocating => self.end(Event::Closed),
            State::Idle | State::Closing => {}
        }
    }

    /// Handles a datagram or a stream's message from the server. Returns the data if it is from a
    /// peer.
    ///
    /// # Errors
    /// [`PeerFault`]. Nothing changed except the clock.
    pub fn handle_input<'a>(
        &mut self,
        now: Duration,
        input: &'a [u8],
    ) -> Result<Option<Data<'a>>, PeerFault> {
        self.tick(now);
        if input.first().is_some_and(|first| first & 0xc0 == 0x40) {
            let data = ChannelData::from_bytes(input)?;
            let peer = self.peers.of_channel(data.channel).ok_or(PeerFault::Stranger)?;
            return Ok(Some(Data { peer, bytes: data.bytes }));
        }
        let message = Message::from_bytes(input)?;
        match (message.class(), message.method()) {
            (Class::Indication, Method::DATA) => self.read_data(&message).map(Some),
            (Class::Success | Class::Error, _) => self.read_answer(&message).map(|()| None),
            _ => Err(PeerFault::Malformed(DecodeError::UnknownKind)),
        }
    }

    /// Appends the message to `out` that carries `data` to `peer`: on its channel, or as an
    /// indication. For a stream, it is padded.
    ///
    /// # Errors
    /// [`NotPermitted`]. `out` is unchanged.
    pub fn wrap(&mut self, out: &mut Vec<u8>, peer: SocketAddr, data: &[u8]) -> Result<(), NotPermitted> {
        let peer = canonical(peer);
        if data.len() > MAX_DATA {
            return Err(NotPermitted::TooLong);
        }
        if let Some(channel) = self.channel(peer) {
            let header = ChannelData::header(channel, data.len()).ok_or(NotPermitted::TooLong)?;
            out.reserve(CHANNEL_HEADER + data.len() + 3);
            out.extend_from_slice(&header);
            out.extend_from_slice(data);
            if self.config.transport == Transport::Tcp {
                out.resize(out.len() + data.len().next_multiple_of(4) - data.len(), 0);
            }
            return Ok(());
        }
        if !self.is_permitted(peer.ip()) {
            return Err(NotPermitted::Peer);
        }
        let transaction = self.requests.transaction();
        let address = encode_xor_address(peer, &transaction);
        let message = Builder::new(Class::Indication, Method::SEND, transaction)
            .attribute(AttributeKind::XOR_PEER_ADDRESS, &address)
            .attribute(AttributeKind::DATA, data)
            .finish();
        debug_assert!(message.len() > HEADER + data.len());
        out.extend_from_slice(&message);
        Ok(())
    }

    /// Returns the number of a peer's bound channel, for callers that write the header themselves.
    #[must_use]
    pub fn channel(&self, peer: SocketAddr) -> Option<u16> {
        self.peers.channel(canonical(peer)).filter(|_| self.is_allocated())
    }

    /// Returns whether the server has permitted peers at `ip`.
    #[must_use]
    pub fn is_permitted(&self, ip: IpAddr) -> bool {
        self.is_allocated() && self.peers.is_permitted(ip.to_canonical())
    }

    /// Returns whether there is an allocation.
    #[must_use]
    pub fn is_allocated(&self) -> bool {
        matches!(self.state, State::Allocated { .. })
    }

    /// Does what is due. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.tick(now);
        for due in self.requests.due(self.now) {
            match due {
                Due::Repeat(bytes) => self.outbox.push_back(Output::Send(bytes)),
                Due::Unanswered(Purpose::Release) => self.end(Event::Closed),
                Due::Unanswered(_) => {
                    self.end(Event::Lost(Loss::Unanswered));
                    break;
                }
            }
        }
        if self.retry_at.is_some_and(|at| at <= self.now) {
            self.retry_at = None;
            self.request(Purpose::Allocate, 0);
        }
        self.keep_up();
        if self.keep_alive_at.is_some_and(|at| at <= self.now) {
            self.keep_alive_at = Some(self.now + self.config.keep_alive);
            let transaction = self.requests.transaction();
            let indication = Builder::new(Class::Indication, Method::BINDING, transaction).finish();
            self.outbox.push_back(Output::Send(indication));
        }
    }

    /// Returns the next deadline. After [`Self::handle_timeout`], it is later than `now`. `None`
    /// means never.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        let allocation = match self.state {
            State::Allocated { refresh_at, expires_at } => {
                [Some(refresh_at.min(expires_at)), self.peers.next_at(), self.keep_alive_at]
            }
            _ => [None; 3],
        };
        allocation.into_iter().chain([self.requests.next_at(), self.retry_at]).flatten().min()
    }

    /// Returns the oldest output. `None` means that there is nothing to do.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop_front()
    }

    fn tick(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    fn check_family(&self, ip: IpAddr) -> Result<(), Refused> {
        let fits = Family::of(ip) == self.config.family.unwrap_or(Family::V4);
        if fits && !ip.is_unspecified() { Ok(()) } else { Err(Refused::Unreachable) }
    }

    fn request(&mut self, purpose: Purpose, renewals: u8) {
        let login = self.challenge.as_ref().map(|challenge| (challenge, &self.config.credentials));
        let bytes = self.requests.begin(self.now, purpose, login, renewals);
        self.outbox.push_back(Output::Send(bytes));
    }

    /// Renews everything that would expire.
    fn keep_up(&mut self) {
        let State::Allocated { refresh_at, expires_at } = &mut self.state else { return };
        if *expires_at <= self.now {
            return self.end(Event::Lost(Loss::Expired));
        }
        let now = self.now;
        if *refresh_at <= now {
            // The answer sets both again. Without an answer, the allocation ends.
            *refresh_at = *expires_at;
            if !self.requests.is_under_way(|purpose| purpose == Purpose::Refresh) {
                self.request(Purpose::Refresh, 0);
            }
        }
        for purpose in self.peers.due(now) {
            self.request(purpose, 0);
        }
    }

    fn read_data<'a>(&self, message: &Message<'a>) -> Result<Data<'a>, PeerFault> {
        let attribute = |kind| message.attribute(kind).ok_or(DecodeError::Truncated);
        let peer = canonical(attribute(AttributeKind::XOR_PEER_ADDRESS)?.xor_address(message)?);
        let bytes = attribute(AttributeKind::DATA)?.value;
        if !self.peers.is_known(peer.ip()) {
            return Err(PeerFault::Stranger);
        }
        Ok(Data { peer, bytes })
    }

    fn read_answer(&mut self, message: &Message<'_>) -> Result<(), PeerFault> {
        let transaction = message.transaction();
        let pending = self.requests.peek(&transaction).ok_or(PeerFault::Stray)?;
        if pending.purpose.method() != message.method() || message.fingerprint() == Some(false) {
            return Err(PeerFault::Malformed(DecodeError::OutOfRange));
        }
        let authentic =
            self.challenge.as_ref().filter(|_| pending.signed).map(|login| login.key.verify(message));
        match (message.class(), authentic) {
            // A success must be signed if the request was. An error need not be, because most
            // servers sign only some. An attacker that can forge one could also suppress the
            // answer. A wrong signature is never accepted.
            (Class::Success, Some(None)) | (_, Some(Some(false))) => Err(PeerFault::Forged),
            (Class::Success, _) => self.succeed(message),
            _ => self.fail(message),
        }
    }

    fn succeed(&mut self, message: &Message<'_>) -> Result<(), PeerFault> {
        let transaction = message.transaction();
        let Some(pending) = self.requests.peek(&transaction) else { return Err(PeerFault::Stray) };
        match pending.purpose {
            Purpose::Allocate => self.allocated(message)?,
            Purpose::Refresh => {
                let lifetime = lifetime(message)?;
                self.lives(lifetime);
            }
            Purpose::Clear => self.request(Purpose::Allocate, 0),
            Purpose::Release => self.end(Event::Closed),
            Purpose::Permit(ip) => {
                if self.peers.permitted(self.now, ip) {
                    self.outbox.push_back(Output::Event(Event::Permitted(ip)));
                }
            }
            Purpose::Bind(peer, channel) => {
                if self.peers.bound(self.now, peer, channel) {
                    self.outbox.push_back(Output::Event(Event::Bound(peer)));
                }
            }
        }
        self.requests.take(&transaction);
        Ok(())
    }

    fn allocated(&mut self, message: &Message<'_>) -> Result<(), PeerFault> {
        let address = |kind| {
            let attribute = message.attribute(kind).ok_or(DecodeError::Truncated)?;
            attribute.xor_address(message).map(canonical)
        };
        let relayed = address(AttributeKind::XOR_RELAYED_ADDRESS)?;
        let mapped = address(AttributeKind::XOR_MAPPED_ADDRESS)?;
        let lifetime = lifetime(message)?;
        self.lives(lifetime);
        if !self.config.keep_alive.is_zero() {
            self.keep_alive_at = Some(self.now + self.config.keep_alive);
        }
        self.outbox.push_back(Output::Event(Event::Allocated { relayed, mapped, lifetime }));
        for purpose in self.peers.wanted() {
            self.request(purpose, 0);
        }
        Ok(())
    }

    fn lives(&mut self, lifetime: Duration) {
        let expires_at = self.now + lifetime;
        // Early enough for all repetitions of the request (19.5 s by default), and after half of a
        // short lifetime.
        let latest = lifetime.saturating_sub(Duration::from_secs(60)).max(lifetime / 2);
        let refresh_at = self.now + latest.min(self.config.refresh_interval.max(Duration::from_secs(1)));
        self.state = State::Allocated { refresh_at, expires_at };
    }

    fn fail(&mut self, message: &Message<'_>) -> Result<(), PeerFault> {
        let attribute = message.attribute(AttributeKind::ERROR_CODE).ok_or(DecodeError::Truncated)?;
        let code = attribute.error_code()?;
        let pending = self.requests.take(&message.transaction()).ok_or(PeerFault::Stray)?;
        let renew = match code {
            401 => !pending.signed,
            438 => pending.may_renew(),
            _ => false,
        };
        if renew && let Some(challenge) = Challenge::read(message, &self.config.credentials) {
            self.challenge = Some(challenge);
            let renewals = pending.renewals + u8::from(code == 438);
            self.request(pending.purpose, renewals);
            return Ok(());
        }
        let elsewhere = message.attribute(AttributeKind::ALTERNATE_SERVER);
        match elsewhere.and_then(|attribute| attribute.plain_address().ok()) {
            Some(server) if code == 300 && pending.purpose == Purpose::Allocate => {
                self.end(Event::Redirected(canonical(server)));
            }
            _ => self.refused(&pending, code),
        }
        Ok(())
    }

    fn refused(&mut self, pending: &Pending, code: u16) {
        match (pending.purpose, code) {
            (Purpose::Allocate, 437) if self.occupied == 0 => {
                self.occupied = 1;
                self.request(Purpose::Clear, 0);
            }
            (Purpose::Allocate, 437) if self.occupied <= CLEARING_WAITS => {
                self.retry_at = Some(self.now + CLEARING_WAIT * (1 << (self.occupied - 1)));
                self.occupied += 1;
            }
            (Purpose::Allocate, _) => self.end(Event::Refused(code)),
            (Purpose::Clear, _) => self.request(Purpose::Allocate, 0),
            (Purpose::Release, _) => self.end(Event::Closed),
            (Purpose::Refresh, _) | (_, 437) => self.end(Event::Lost(Loss::Gone)),
            (Purpose::Permit(ip), _) => {
                self.peers.not_permitted(ip);
                self.outbox.push_back(Output::Event(Event::NotPermitted { ip, code }));
            }
            (Purpose::Bind(peer, channel), _) => {
                self.peers.not_bound(self.now, peer, channel);
                self.outbox.push_back(Output::Event(Event::NotBound { peer, code }));
            }
        }
    }

    fn end(&mut self, event: Event) {
        self.state = State::Idle;
        self.challenge = None;
        self.retry_at = None;
        self.keep_alive_at = None;
        self.requests.forget(|_| true);
        self.peers.reset();
        self.outbox.push_back(Output::Event(event));
    }
}

fn lifetime(message: &Message<'_>) -> Result<Duration, DecodeError> {
    let seconds = message.attribute(AttributeKind::LIFETIME).ok_or(DecodeError::Truncated)?.number()?;
    Ok(Duration::from_secs(seconds.into()).clamp(LIFETIME_MIN, LIFETIME_MAX))
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}
