//! Looks up host names, and repeats this when their addresses may have changed (TP-48).
//!
//! A name that is not found is looked up again after 1 s, and then after growing pauses of up to 30
//! s. All names are looked up again if the network changes or a host does not answer, but at most
//! once in 5 s.

use core::future::Future;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use futures::future::join_all;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Names that are looked up. Further ones are ignored.
const NAMES_MAX: usize = 64;
/// Addresses taken for a name.
const ADDRESSES_MAX: usize = 16;
/// Pause after a failed lookup: the first one, and the longest.
const AGAIN_FIRST: Duration = Duration::from_secs(1);
const AGAIN_MOST: Duration = Duration::from_secs(30);
/// Shortest time between two lookups of all names.
const PAUSE: Duration = Duration::from_secs(5);
/// Time limit of a lookup.
const LIMIT: Duration = Duration::from_secs(10);

/// Looks up a host once. It also works in a static program under Termux, whose C library finds no
/// name server.
///
/// # Errors
/// If the name is not known, or no name server answers.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match super::system::look_up_directly(host).await {
        Some(found) => Ok(found?.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()),
        None => tokio::net::lookup_host((host, port)).await.map(Iterator::collect),
    }
}

/// Keeps the addresses of host names up to date until it is dropped.
#[derive(Debug)]
pub struct Names {
    again: Arc<Notify>,
    task: tokio::task::AbortHandle,
}

/// The current addresses of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// The index of the name, from 0.
    pub index: usize,
    /// Between 1 and 16 addresses.
    pub addrs: Vec<SocketAddr>,
}

impl Names {
    /// Looks up these hosts, at most 64. Each is reported when it is found, and when its addresses
    /// change. Numeric hosts are ignored. Must run inside a tokio runtime.
    #[must_use]
    pub fn start(hosts: Vec<(String, u16)>) -> (Self, mpsc::Receiver<Resolved>) {
        Self::start_with(hosts, async |host: String, port| look_up(&host, port).await)
    }

    fn start_with<F>(
        hosts: Vec<(String, u16)>,
        look_up: impl Fn(String, u16) -> F + Send + Sync + 'static,
    ) -> (Self, mpsc::Receiver<Resolved>)
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    {
        let (sender, resolved) = mpsc::channel(NAMES_MAX);
        let again = Arc::new(Notify::new());
        let task = tokio::spawn(run(hosts, look_up, again.clone(), sender)).abort_handle();
        (Self { again, task }, resolved)
    }

    /// Looks up all names again, at once or 5 s after the last time. Call it when the network has
    /// changed, or a host does not answer.
    pub fn look_again(&self) {
        self.again.notify_one();
    }
}

impl Drop for Names {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A name, and its last addresses.
struct Name {
    index: usize,
    host: String,
    port: u16,
    addrs: BTreeSet<SocketAddr>,
    is_found: bool,
}

async fn run<F>(
    hosts: Vec<(String, u16)>,
    look_up: impl Fn(String, u16) -> F,
    again: Arc<Notify>,
    resolved: mpsc::Sender<Resolved>,
) where
    F: Future<Output = io::Result<Vec<SocketAddr>>>,
{
    let named = hosts.into_iter().enumerate().filter(|(_, (host, _))| host.parse::<IpAddr>().is_err());
    let fresh = |(index, (host, port))| Name { index, host, port, addrs: BTreeSet::new(), is_found: false };
    let mut names = named.map(fresh).take(NAMES_MAX).collect::<Vec<_>>();
    let mut wait = AGAIN_FIRST;
    loop {
        let looked_at = Instant::now();
        let lookups = names.iter().map(|name| timeout(LIMIT, look_up(name.host.clone(), name.port)));
        let found = join_all(lookups).await;
        for (name, found) in names.iter_mut().zip(found) {
            let mut found = found.ok().and_then(Result::ok).unwrap_or_default();
            found.truncate(ADDRESSES_MAX);
            name.is_found = !found.is_empty();
            // Servers return the same addresses in changing order.
            let addrs = found.iter().copied().collect::<BTreeSet<_>>();
            if name.is_found && addrs != name.addrs {
                name.addrs = addrs;
                if resolved.send(Resolved { index: name.index, addrs: found }).await.is_err() {
                    return;
                }
            }
        }
        let is_all_found = names.iter().all(|name| name.is_found);
        tokio::select! {
            () = again.notified() => {
                wait = AGAIN_FIRST;
                sleep_until(looked_at + PAUSE).await;
            }
            () = sleep(wait), if !is_all_found => wait = (wait * 2).min(AGAIN_MOST),
        }
    }
}

#[cfg(test)]
mod tests {
    //! TP-48.

    use std::sync::Mutex;

    use super::*;

    /// The answer of the name server, and the times of its lookups.
    type Server = Arc<Mutex<(Vec<SocketAddr>, Vec<Instant>)>>;

    fn follow(server: &Server, host: &str) -> (Names, mpsc::Receiver<Resolved>) {
        let server = server.clone();
        Names::start_with(vec![("10.0.0.1".to_owned(), 7), (host.to_owned(), 7)], move |_, _| {
            let mut server = server.lock().unwrap();
            server.1.push(Instant::now());
            let addrs = server.0.clone();
            async { if addrs.is_empty() { Err(io::ErrorKind::NotFound.into()) } else { Ok(addrs) } }
        })
    }

    fn at(host: u8) -> SocketAddr {
        ([62, 0, 0, host], 7).into()
    }

    #[tokio::test(start_paused = true)]
    async fn tp_48_a_name_is_found_within_30_s_after_the_machine_is_online() {
        let server = Server::default();
        let (_names, mut resolved) = follow(&server, "hub.example");
        assert!(timeout(Duration::from_secs(600), resolved.recv()).await.is_err(), "there is no network");
        server.lock().unwrap().0 = vec![at(1)];
        let found = timeout(AGAIN_MOST, resolved.recv()).await.expect("in time");
        assert_eq!(found, Some(Resolved { index: 1, addrs: vec![at(1)] }));
    }

    #[tokio::test(start_paused = true)]
    async fn tp_48_a_changed_address_is_found_on_request_and_reported_once() {
        let server = Server::default();
        server.lock().unwrap().0 = vec![at(1), at(2)];
        let (names, mut resolved) = follow(&server, "hub.example");
        assert_eq!(resolved.recv().await.map(|found| found.addrs), Some(vec![at(1), at(2)]));
        server.lock().unwrap().0 = vec![at(2), at(1)];
        names.look_again();
        assert!(timeout(Duration::from_secs(600), resolved.recv()).await.is_err(), "it is the same");
        server.lock().unwrap().0 = vec![at(3)];
        names.look_again();
        assert_eq!(resolved.recv().await.map(|found| found.addrs), Some(vec![at(3)]));
        assert_eq!(server.lock().unwrap().1.len(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn tp_48_many_requests_cause_few_lookups() {
        let server = Server::default();
        server.lock().unwrap().0 = vec![at(1)];
        let (names, mut resolved) = follow(&server, "hub.example");
        resolved.recv().await.expect("it is found");
        for _ in 0..600 {
            names.look_again();
            sleep(Duration::from_millis(100)).await;
        }
        let asked = server.lock().unwrap().1.len();
        assert!((10..=14).contains(&asked), "{asked} times in a minute");
    }
}
