//! TURN: whole sessions with a server or a client, and the framing on streams.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use cs_transport::stun::{AttributeKind, Builder, Class, Credentials, Message, Method, PasswordAlgorithm};
use cs_transport::turn::server::{AllocationId, BindFault, FiveTuple, Output};
use cs_transport::turn::{
    Accounts, ChannelData, Client, ClientConfig, Frames, MAX_FRAME, MAX_OFFERED, Offer, Server, ServerConfig,
    Transport, client,
};

const REALM: &[u8] = b"cosync";
/// The attributes that a script selects by their index. The last one is unknown.
const KINDS: [AttributeKind; 16] = [
    AttributeKind::REQUESTED_TRANSPORT,
    AttributeKind::LIFETIME,
    AttributeKind::XOR_PEER_ADDRESS,
    AttributeKind::CHANNEL_NUMBER,
    AttributeKind::DATA,
    AttributeKind::REQUESTED_ADDRESS_FAMILY,
    AttributeKind::EVEN_PORT,
    AttributeKind::RESERVATION_TOKEN,
    AttributeKind::XOR_RELAYED_ADDRESS,
    AttributeKind::XOR_MAPPED_ADDRESS,
    AttributeKind::ERROR_CODE,
    AttributeKind::NONCE,
    AttributeKind::REALM,
    AttributeKind::PASSWORD_ALGORITHMS,
    AttributeKind::DONT_FRAGMENT,
    AttributeKind(0x7777),
];
const METHODS: [Method; 7] = [
    Method::ALLOCATE,
    Method::REFRESH,
    Method::CREATE_PERMISSION,
    Method::CHANNEL_BIND,
    Method::SEND,
    Method::DATA,
    Method::BINDING,
];

/// The address 50.0.1.7:4433, masked by the cookie.
const PEER: [u8; 8] = [0, 1, 0x11 ^ 0x21, 0x51 ^ 0x12, 50 ^ 0x21, 0x12, 1 ^ 0xa4, 7 ^ 0x42];
/// In a script: the attribute for a lifetime of 600 seconds.
const LIFETIME: [u8; 6] = [1, 4, 0, 0, 2, 88];

/// A message that a machine has acted on: it granted a request, took an answer, or passed data on.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Taken {
    Message(Method),
    ChannelData,
}

impl Taken {
    fn of(bytes: &[u8]) -> Self {
        Message::from_bytes(bytes).map_or(Self::ChannelData, |message| Self::Message(message.method()))
    }
}

fn user() -> Credentials {
    Credentials::new("ann", "pass").expect("they are short")
}

/// An input that is read as a script. Reads beyond its end return zeros.
struct Script<'a>(&'a [u8]);

impl<'a> Script<'a> {
    fn byte(&mut self) -> u8 {
        self.bytes(1).first().copied().unwrap_or(0)
    }

    fn bytes(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(count.min(self.0.len()));
        self.0 = rest;
        taken
    }

    fn is_over(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads attributes from the script: their number, then kind, length and value of each.
    fn attributes(&mut self, mut builder: Builder) -> Builder {
        for _ in 0..self.byte() % 8 {
            let kind = KINDS[usize::from(self.byte()) % KINDS.len()];
            let length = self.byte().into();
            builder = builder.attribute(kind, self.bytes(length));
        }
        builder
    }
}

/// Runs a server that has an allocation with a permission. The script has client messages, peer
/// datagrams and clock steps. Accepted if the server relayed data of a client.
pub fn server(bytes: &[u8]) -> bool {
    run_server(bytes).iter().any(|taken| matches!(taken, Taken::ChannelData | Taken::Message(Method::SEND)))
}

fn run_server(bytes: &[u8]) -> Vec<Taken> {
    let config = ServerConfig { allocations_max: 3, peers_per_allocation_max: 4, ..ServerConfig::default() };
    let max = config.allocations_max;
    let accounts = Accounts { users: vec![user()], ..Accounts::default() };
    let mut server = Server::new(config, accounts, [1; 32]);
    let bytes = [&allocation(0), bytes].concat();
    let mut script = Script(&bytes);
    let mut now = Duration::ZERO;
    let mut driver = Driver::default();
    while !script.is_over() {
        let tuple = client_of(script.byte());
        match script.byte() % 8 {
            0 => {
                let length = script.byte().into();
                let _ = server.handle_input(now, tuple, script.bytes(length));
            }
            1..=3 => {
                let request = request(&mut script, &driver.nonce);
                if let Ok(Some(to)) = server.handle_input(now, tuple, &request) {
                    assert!(!is_private(to.peer.ip()), "{} is inside", to.peer);
                    driver.taken.push(Taken::of(&request));
                }
            }
            4 => {
                let channel = [&[0x40, script.byte(), 0, 2][..], b"hi"].concat();
                if let Ok(Some(_)) = server.handle_input(now, tuple, &channel) {
                    driver.taken.push(Taken::ChannelData);
                }
            }
            5 => {
                let at = usize::from(script.byte());
                let peer = SocketAddr::from(([50, 0, 1, script.byte()], 4433));
                let mut out = Vec::new();
                if let Some(of) = driver.sockets.get(at) {
                    let _ = server.handle_peer(now, *of, peer, b"hello", &mut out);
                }
            }
            6 => now += Duration::from_secs(script.byte().into()),
            _ => server.handle_gone(now, tuple),
        }
        server.handle_timeout(now);
        assert!(server.poll_timeout().is_none_or(|at| at > now));
        driver.carry_out(&mut server, now);
        assert!(server.counters().allocations <= max);
    }
    driver.taken
}

/// Carries out the outputs of a server.
#[derive(Default)]
struct Driver {
    nonce: Vec<u8>,
    sockets: Vec<AllocationId>,
    taken: Vec<Taken>,
}

impl Driver {
    fn carry_out(&mut self, server: &mut Server, now: Duration) {
        while let Some(output) = server.poll_output() {
            match output {
                Output::Send { bytes, .. } => {
                    let Ok(answer) = Message::from_bytes(&bytes) else { continue };
                    if answer.class() == Class::Success {
                        self.taken.push(Taken::Message(answer.method()));
                    }
                    if let Some(fresh) = answer.attribute(AttributeKind::NONCE) {
                        self.nonce = fresh.value.to_vec();
                        assert!(bytes.len() <= 56, "a challenge must be short");
                    }
                }
                Output::Bind { allocation, .. } => {
                    self.sockets.push(allocation);
                    let port = 50_000 + (self.sockets.len() % 10_000) as u16;
                    let bound = if port.is_multiple_of(11) {
                        Err(BindFault::Full)
                    } else {
                        Ok(([50, 0, 0, 10], port).into())
                    };
                    server.handle_bound(now, allocation, bound);
                }
                _ => {}
            }
        }
    }
}

fn client_of(byte: u8) -> FiveTuple {
    let transport = if byte & 1 == 0 { Transport::Udp } else { Transport::Tcp };
    let remote = ([50, 0, 2, byte & 3], 5000).into();
    FiveTuple { transport, local: ([50, 0, 0, 10], 3478).into(), remote }
}

fn request(script: &mut Script<'_>, nonce: &[u8]) -> Vec<u8> {
    let method = METHODS[usize::from(script.byte()) % METHODS.len()];
    let class = if method == Method::SEND { Class::Indication } else { Class::Request };
    let builder = script.attributes(Builder::new(class, method, [0; 12]));
    if class == Class::Indication || nonce.is_empty() {
        return builder.finish();
    }
    let builder = builder
        .attribute(AttributeKind::USERNAME, b"ann")
        .attribute(AttributeKind::REALM, REALM)
        .attribute(AttributeKind::NONCE, nonce);
    user().key(REALM, PasswordAlgorithm::Md5).protect(builder).finish()
}

fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || ip.is_link_local() || ip.is_multicast(),
        IpAddr::V6(ip) => {
            ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local() || ip.is_multicast()
        }
    }
}

/// Returns the script in which a client gets a challenge, an allocation and a permission.
fn allocation(client: u8) -> Vec<u8> {
    let allocate = [client, 1, 0, 1, 0, 4, 17, 0, 0, 0];
    [&allocate[..], &allocate, &[client, 1, 2, 1, 2, 8], &PEER].concat()
}

/// Data each way, a channel, a refresh, a binding request, a second client, and an end.
pub fn server_seeds() -> Vec<Vec<u8>> {
    let bind = [&[0, 1, 3, 2, 3, 4, 0x40, 5, 0, 0, 2, 8][..], &PEER].concat();
    let send = [&[0, 1, 4, 2, 2, 8][..], &PEER, &[4, 2, b'h', b'i']].concat();
    let refresh = [&[0, 1, 1, 1][..], &LIFETIME].concat();
    let binding = [0, 1, 6, 0];
    let channel = [0, 4, 5];
    let of_peer = [0, 5, 0, 7];
    let wait = [0, 6, 200];
    vec![
        [&send[..], &of_peer, &binding, &allocation(1), &[1, 7]].concat(),
        [&bind[..], &channel, &of_peer, &wait, &refresh, &wait.repeat(4), &allocation(0)].concat(),
    ]
}

/// Runs a client that has an allocation, and has asked for a permission and a channel. The script
/// has answers of an honest or hostile server, and clock steps. Accepted if the client got either.
pub fn client(bytes: &[u8]) -> bool {
    run_client(bytes)
        .iter()
        .any(|taken| matches!(taken, Taken::Message(Method::CREATE_PERMISSION | Method::CHANNEL_BIND)))
}

fn run_client(bytes: &[u8]) -> Vec<Taken> {
    let mut client = Client::new(ClientConfig::new(user(), Transport::Udp), [2; 32]);
    let bytes = [&challenge(1)[..], &granted(), &[4, 7], bytes].concat();
    let mut script = Script(&bytes);
    let mut now = Duration::ZERO;
    let mut asked = Vec::new();
    let mut taken = Vec::new();
    client.start(now);
    while !script.is_over() {
        while let Some(output) = client.poll_output() {
            if let client::Output::Send(bytes) = output {
                assert!(Message::from_bytes(&bytes).is_ok(), "the client's message decodes");
                asked.push(bytes);
            }
        }
        match script.byte() % 8 {
            0 => {
                let length = script.byte().into();
                let bytes = script.bytes(length);
                taken.extend(client.handle_input(now, bytes).map(|_| Taken::of(bytes)));
            }
            1..=3 => {
                let answer = answer(&mut script, &asked);
                taken.extend(client.handle_input(now, &answer).map(|_| Taken::of(&answer)));
            }
            4 => {
                let peer = SocketAddr::from(([50, 0, 1, script.byte()], 4433));
                let _ = (client.permit(now, peer.ip()), client.bind(now, peer));
                let mut out = Vec::new();
                let _ = client.wrap(&mut out, peer, b"hello");
            }
            5 => now += Duration::from_millis(u64::from(script.byte()) * 100),
            6 => now += Duration::from_secs(script.byte().into()),
            _ if script.byte() & 1 == 0 => client.close(now),
            _ => client.start(now),
        }
        client.handle_timeout(now);
        assert!(client.poll_timeout().is_none_or(|at| at > now));
    }
    taken
}

/// Answers one of the client's requests, with any class and attributes, signed or not.
fn answer(script: &mut Script<'_>, asked: &[Vec<u8>]) -> Vec<u8> {
    let (back, how) = (usize::from(script.byte()), script.byte());
    let request = asked.iter().rev().nth(back % 8).and_then(|bytes| Message::from_bytes(bytes).ok());
    let Some(request) = request else { return Vec::new() };
    let class = [Class::Success, Class::Error, Class::Indication, Class::Request][usize::from(how & 3)];
    let method = if how & 4 == 0 { request.method() } else { Method::DATA };
    let builder = script.attributes(Builder::new(class, method, request.transaction()));
    if how & 8 == 0 {
        builder.finish()
    } else {
        user().key(REALM, PasswordAlgorithm::Md5).protect(builder).finish()
    }
}

/// Returns the script of an error with the code 400 + `code`, a realm and a nonce.
fn challenge(code: u8) -> Vec<u8> {
    [&[1, 0, 1, 3, 10, 4, 0, 0, 4, code, 12, 6][..], REALM, &[11, 1, code]].concat()
}

/// Returns the script of the answer that grants an allocation.
fn granted() -> Vec<u8> {
    [&[1, 0, 8, 3, 8, 8][..], &PEER, &[9, 8], &PEER, &LIFETIME].concat()
}

/// A permission and a channel. Then data in both forms, or a refresh, a stale nonce and a new start.
pub fn client_seeds() -> Vec<Vec<u8>> {
    let permit = [1, 0, 8, 0, 1, 1, 8, 0, 1, 0, 8, 0];
    let data = [&[1, 0, 6, 2, 2, 8][..], &PEER, &[4, 2, b'h', b'i']].concat();
    let channel = [0, 6, 0x40, 0, 0, 2, b'h', b'i'];
    let wait = [6, 121];
    let refreshed = [&[1, 0, 8, 1][..], &LIFETIME].concat();
    let restart = [4, 7, 5, 9, 7, 0, 1, 0, 8, 0, 7, 1];
    vec![
        [&permit[..], &data, &channel].concat(),
        [&permit[..], &wait, &refreshed, &wait, &challenge(38), &refreshed, &restart, &granted()].concat(),
    ]
}

/// Cuts a stream into messages and reads them. The stream arrives in pieces, and the first input
/// byte sets their size.
pub fn frames(bytes: &[u8]) -> bool {
    let Some((piece, stream)) = bytes.split_first() else { return false };
    let (mut frames, mut read) = (Frames::new(), 0);
    for piece in stream.chunks(usize::from(*piece).max(1)) {
        frames.push(piece);
        loop {
            let frame = match frames.take() {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(_) => return false,
            };
            assert!(frame.len() <= MAX_FRAME && frame.len().is_multiple_of(4));
            read += frame.len();
            if let Ok(data) = ChannelData::from_bytes(&frame) {
                let header = ChannelData::header(data.channel, data.bytes.len());
                assert_eq!(header.as_ref().map(|header| &header[..]), frame.get(..4));
            }
        }
        assert!(frames.len() < MAX_FRAME + piece.len());
    }
    read > 0 && read == stream.len()
}

/// Channel data and a message, in pieces and at once.
pub fn frames_seeds() -> Vec<Vec<u8>> {
    let message = Builder::new(Class::Request, Method::ALLOCATE, [3; 12]).attribute(KINDS[0], &[17, 0, 0, 0]);
    let stream = [&[0x40, 1, 0, 5, 1, 2, 3, 4, 5, 0, 0, 0][..], &message.finish()].concat();
    [3, 255].map(|piece: u8| [&[piece][..], &stream].concat()).to_vec()
}

/// Reads the answer of a provider of TURN servers. Accepted if it names a server.
pub fn offer(bytes: &[u8]) -> bool {
    let Ok(offer) = Offer::from_json(bytes) else { return false };
    assert!((1..=MAX_OFFERED).contains(&offer.servers.len()));
    for server in offer.servers {
        assert!(server.uri.port != 0);
        assert_eq!(server.uri.to_string().parse(), Ok(server.uri), "it is written as it is read");
    }
    true
}

/// Answers in the formats of Cloudflare, Twilio and coturn's REST services.
pub fn offer_seeds() -> Vec<Vec<u8>> {
    let cloudflare = r#"{"iceServers":[{"urls":["stun:a.example:3478","turn:a.example:3478?transport=udp","turns:a.example:443?transport=tcp"],"username":"u","credential":"p"}]}"#;
    let twilio = r#"{"ttl":"86400","ice_servers":[{"urls":"turn:[2001:db8::1]?transport=tcp","username":"u","credential":"p"}]}"#;
    let rest = r#"{"username":"1700000000:u","password":"p","ttl":600,"uris":["turn:192.0.2.1"]}"#;
    [cloudflare, twilio, rest].map(|text| text.as_bytes().to_vec()).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::source;

    fn not_taken(seeds: &[Vec<u8>], run: fn(&[u8]) -> Vec<Taken>) -> Vec<Taken> {
        let taken: Vec<_> = seeds.iter().flat_map(|seed| run(seed)).collect();
        let all = METHODS.map(Taken::Message).into_iter().chain([Taken::ChannelData]);
        all.filter(|kind| !taken.contains(kind)).collect()
    }

    #[test]
    fn a_script_can_name_each_method() {
        let source = source("cs-transport/src/stun/message.rs");
        let body = source.lines().skip_while(|line| *line != "impl Method {").take_while(|line| *line != "}");
        assert_eq!(body.filter(|line| line.contains(": Self =")).count(), METHODS.len());
    }

    #[test]
    fn the_server_takes_each_kind_that_a_client_sends() {
        assert_eq!(not_taken(&server_seeds(), run_server), [Taken::Message(Method::DATA)]);
    }

    #[test]
    fn the_client_takes_data_and_the_answer_to_each_of_its_requests() {
        assert_eq!(
            not_taken(&client_seeds(), run_client),
            [Method::SEND, Method::BINDING].map(Taken::Message)
        );
    }
}
