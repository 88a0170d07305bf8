//! Starts the process that serves the page.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Child;

use crate::client::Client;
use crate::client::launch::{background, trace};
use crate::system;
use crate::system::place;
use crate::text::config::page::Address;

/// The file with the user's choices.
pub(crate) const CHOSEN: &str = "address.json";

/// The pause after the first start of the server that fails, and the longest one.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Starts the server together with a node, if the page has a fixed address. That address may come later, as with
/// Wi-Fi or a VPN, so a start that fails is repeated.
pub(crate) fn resume(client: &Client) {
    let start = |client: &Client| chosen(&client.home).listen.and_then(|_| spawn(client).ok());
    let Some(mut server) = start(client) else { return };
    let client = Client::new(client.home.clone(), client.out);
    tokio::spawn(async move {
        let mut pause = PAUSE.0;
        while let Err(problem) = read_link(&mut server).await {
            if pause == PAUSE.0 {
                tracing::warn!(target: trace::TARGET, "{} cosync tries again.", problem.message);
            }
            let _ = server.wait().await;
            tokio::time::sleep(pause).await;
            pause = PAUSE.1.min(pause * 2);
            let Some(next) = start(&client) else { return };
            server = next;
        }
        let _ = server.wait().await;
    });
}

/// Returns a sentence if other machines can reach the page.
pub(crate) fn openness(home: &Home) -> Option<String> {
    let address = chosen(home);
    let way = match address.listen.filter(|_| address.is_open()) {
        Some(listen) => format!("on {listen}, without encryption"),
        None => format!("as {}", address.hosts.first()?),
    };
    Some(format!("The web interface is open to the network {way}. `cosync web --local` closes it."))
}

/// Returns a file of the page in the state directory.
pub(crate) fn file(home: &Home, name: &str) -> PathBuf {
    home.path().join("web").join(name)
}

pub(crate) fn chosen(home: &Home) -> Address {
    Address::read(&file(home, CHOSEN))
}

pub(crate) fn failed(error: io::Error) -> Problem {
    let what = format!("The web interface cannot be served: {}.", place::plain(&error));
    Problem::new(ProblemCode::Failed, what, "Try again, or use `cosync status`.")
}

/// Makes sure that the server runs, and returns a link that signs in.
pub(crate) async fn link(client: &Client) -> Result<String, Problem> {
    read_link(&mut spawn(client).map_err(failed)?).await
}

fn spawn(client: &Client) -> io::Result<Child> {
    system::spawn_lasting(background::command(client, &["web", "--serve"])?.stderr(Stdio::null()))
}

async fn read_link(server: &mut Child) -> Result<String, Problem> {
    let mut line = String::new();
    if let Some(out) = server.stdout.take() {
        BufReader::new(out).read_line(&mut line).await.map_err(failed)?;
    }
    match line.trim() {
        url if url.starts_with("http") => Ok(url.to_owned()),
        other => Err(serde_json::from_str(other)
            .unwrap_or_else(|_| failed(io::Error::other("it ended while it started")))),
    }
}
