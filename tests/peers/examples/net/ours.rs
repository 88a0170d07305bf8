//! A node of cs-net.

use cs_net::{Net, Sender};
use tokio::sync::mpsc::UnboundedSender;

use crate::{Node, answer, ask};

pub struct Ours(Net, Option<Sender>);

impl Node for Ours {
    async fn bind() -> Self {
        let net = Net::builder().address(([127, 0, 0, 1], 0).into()).bind().await.expect("a port is free");
        let mut listener = net.listen("bench").expect("the name is free");
        tokio::spawn(async move {
            while let Some(stream) = listener.accept().await {
                let (reader, writer) = tokio::io::split(stream);
                answer(reader, writer).await;
            }
        });
        Self(net, None)
    }

    async fn ask(&self, other: &Self, bytes: usize) {
        let (reader, writer) =
            tokio::io::split(self.0.connect(other.0.ticket(), "bench").await.expect("it listens"));
        ask(reader, writer, bytes).await;
    }

    async fn join(&mut self, first: Option<&Self>, heard: UnboundedSender<u8>) {
        let mut topic = self.0.topic("bench", first.map(|first| first.0.ticket())).expect("the name is free");
        if first.is_some() {
            topic.joined().await.expect("the first node runs");
        }
        self.1 = Some(topic.sender());
        tokio::spawn(async move {
            while let Some(message) = topic.recv().await {
                let _ = heard.send(message.bytes[0]);
            }
        });
    }

    async fn broadcast(&self, message: Vec<u8>) {
        self.1.as_ref().expect("it has joined").send(message).await.expect("the topic is open");
    }

    async fn close(self) {
        // The other nodes close at the same time.
        let _ = self.0.close().await;
    }
}
