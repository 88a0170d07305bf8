//! A UDP forwarder between a client and its hub that can drop datagrams and change addresses.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use cs_transport::wire::ParkDatagram;
use tokio::net::UdpSocket;

pub(crate) struct Line {
    /// The address to dial in place of the hub's.
    pub(crate) addr: SocketAddr,
    state: Arc<Mutex<State>>,
}

pub(crate) struct State {
    pub(crate) hub: SocketAddr,
    /// Whether the hub sees the client at a second port. The first one then passes nothing.
    pub(crate) has_moved: bool,
    /// Return whether a datagram passes.
    pub(crate) to_hub: fn(&[u8]) -> bool,
    pub(crate) to_client: fn(&[u8]) -> bool,
    /// The renewals that have passed.
    pub(crate) renewals: Vec<Vec<u8>>,
}

impl Line {
    pub(crate) async fn to(hub: SocketAddr) -> Self {
        let bind = async || UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let (front, backs) = (bind().await, [bind().await, bind().await]);
        let state = State { hub, has_moved: false, to_hub: |_| true, to_client: |_| true, renewals: vec![] };
        let line = Self { addr: front.local_addr().unwrap(), state: Arc::new(Mutex::new(state)) };
        tokio::spawn(forward(front, backs, line.state.clone()));
        line
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

pub(crate) fn is_renewal(bytes: &[u8]) -> bool {
    ParkDatagram::from_bytes(bytes).is_ok()
}

async fn forward(front: UdpSocket, backs: [UdpSocket; 2], state: Arc<Mutex<State>>) {
    let (mut client, mut up, mut down) = (None, [0; 2048], [0; 2048]);
    let back = || &backs[usize::from(state.lock().unwrap().has_moved)];
    loop {
        tokio::select! {
            Ok((length, from)) = front.recv_from(&mut up) => {
                let (back, mut state, bytes) = (back(), state.lock().unwrap(), &up[..length]);
                client = Some(from);
                if (state.to_hub)(bytes) && back.try_send_to(bytes, state.hub).is_ok() && is_renewal(bytes) {
                    state.renewals.push(bytes.to_vec());
                }
            }
            Ok(length) = back().recv(&mut down) => {
                let (state, bytes) = (state.lock().unwrap(), &down[..length]);
                if let Some(client) = client.filter(|_| (state.to_client)(bytes)) {
                    let _ = front.try_send_to(bytes, client);
                }
            }
        }
    }
}
