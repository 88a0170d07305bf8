//! A node of iroh and iroh-gossip.

use futures::StreamExt;
use iroh::address_lookup::memory::MemoryLookup;
use iroh::endpoint::{Connection, presets};
use iroh::protocol::{AcceptError, ProtocolHandler, Router};
use iroh::{Endpoint, EndpointAddr, PublicKey, RelayMode, SecretKey, Signature};
use iroh_gossip::api::{Event, GossipSender};
use iroh_gossip::{Gossip, TopicId};
use tokio::sync::mpsc::UnboundedSender;

use crate::{Node, answer, ask};

/// With `SIGNS`, the application signs each message and checks those of others, as cs-net does.
pub struct Iroh<const SIGNS: bool = false> {
    router: Router,
    gossip: Gossip,
    known: MemoryLookup,
    sender: Option<GossipSender>,
}

#[derive(Debug)]
struct Answering;

impl ProtocolHandler for Answering {
    async fn accept(&self, connection: Connection) -> Result<(), AcceptError> {
        let (writer, reader) = connection.accept_bi().await?;
        answer(reader, writer).await;
        connection.closed().await;
        Ok(())
    }
}

impl<const SIGNS: bool> Iroh<SIGNS> {
    fn addr(&self) -> EndpointAddr {
        let endpoint = self.router.endpoint();
        EndpointAddr::new(endpoint.id()).with_ip_addr(endpoint.bound_sockets()[0])
    }
}

impl<const SIGNS: bool> Node for Iroh<SIGNS> {
    async fn bind() -> Self {
        let known = MemoryLookup::new();
        let builder =
            Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled).clear_ip_transports();
        let builder =
            builder.address_lookup(known.clone()).bind_addr("127.0.0.1:0").expect("it is an address");
        let endpoint = builder.bind().await.expect("a port is free");
        let gossip = Gossip::builder().spawn(endpoint.clone());
        let router =
            Router::builder(endpoint).accept("bench", Answering).accept(iroh_gossip::ALPN, gossip.clone());
        Self { router: router.spawn(), gossip, known, sender: None }
    }

    async fn ask(&self, other: &Self, bytes: usize) {
        let connection = self.router.endpoint().connect(other.addr(), b"bench").await.expect("it listens");
        let (writer, reader) = connection.open_bi().await.expect("it is connected");
        ask(reader, writer, bytes).await;
    }

    async fn join(&mut self, first: Option<&Self>, heard: UnboundedSender<u8>) {
        first.inspect(|first| self.known.add_endpoint_info(first.addr()));
        let peers = Vec::from_iter(first.map(|first| first.addr().id));
        let topic = self.gossip.subscribe(TopicId::from_bytes([1; 32]), peers).await.expect("it runs");
        let (sender, mut receiver) = topic.split();
        if first.is_some() {
            receiver.joined().await.expect("the first node runs");
        }
        self.sender = Some(sender);
        tokio::spawn(async move {
            while let Some(Ok(event)) = receiver.next().await {
                if let Event::Received(message) = event {
                    let content = if SIGNS { verify(&message.content) } else { &message.content };
                    let _ = heard.send(content[0]);
                }
            }
        });
    }

    async fn broadcast(&self, message: Vec<u8>) {
        let message = if SIGNS { sign(self.router.endpoint().secret_key(), &message) } else { message };
        self.sender
            .as_ref()
            .expect("it has joined")
            .broadcast(message.into())
            .await
            .expect("the topic is open");
    }

    async fn close(self) {
        self.router.shutdown().await.expect("no task has panicked");
    }
}

fn sign(key: &SecretKey, message: &[u8]) -> Vec<u8> {
    [&key.public().as_bytes()[..], &key.sign(message).to_bytes(), message].concat()
}

fn verify(signed: &[u8]) -> &[u8] {
    let (from, rest) = signed.split_first_chunk().expect("it has a key");
    let (signature, message) = rest.split_first_chunk().expect("it has a signature");
    let from = PublicKey::from_bytes(from).expect("the key is valid");
    from.verify(message, &Signature::from_bytes(signature)).expect("the signature is valid");
    message
}
