//! Gets TURN servers whose credentials expire, from a command that the user has set (the setting
//! `relay-command`).

use cs_transport::turn::{MAX_OFFER, Offer};
use tokio::io::{AsyncRead, AsyncReadExt, copy, sink};

use crate::client::launch::trace;
use crate::system::Job;

/// Most bytes of standard error that are kept for the error message.
const SAID_MAX: usize = 4096;

/// Runs the command, and reads what it prints. If it fails, logs the reason and returns `None`. The
/// node then keeps the servers that it knows.
pub(crate) async fn ask(command: String) -> Option<Offer> {
    let offer = run(&command).await;
    if let Err(why) = &offer {
        tracing::warn!(
            target: trace::TARGET,
            "The command of the setting `relay-command` gave no TURN servers: {why}. It runs again later. Try it in a shell."
        );
    }
    offer.ok()
}

async fn run(command: &str) -> Result<Offer, String> {
    let mut job = Job::start(command).map_err(|error| format!("the shell cannot be run: {error}"))?;
    let (printed, said) = (job.shell.stdout.take(), job.shell.stderr.take());
    let complaints = async {
        let Some(mut said) = said else { return Vec::new() };
        let first = read(Some(&mut said), SAID_MAX).await;
        // Reads the rest too: a full pipe would block the command.
        let _ = copy(&mut said, &mut sink()).await;
        first
    };
    let (printed, said) = tokio::join!(read(printed, MAX_OFFER + 1), complaints);
    if printed.len() > MAX_OFFER {
        // The command may never end, so this does not wait for it.
        return Offer::from_json(&printed).map_err(|fault| fault.to_string());
    }
    let status = job.shell.wait().await.map_err(|error| error.to_string())?;
    drop(job);
    if !status.success() {
        let said = String::from_utf8_lossy(&said);
        return Err(format!("it failed ({status}): {}", said.trim().lines().next_back().unwrap_or_default()));
    }
    Offer::from_json(&printed).map_err(|fault| fault.to_string())
}

async fn read(from: Option<impl AsyncRead + Unpin>, limit: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Some(from) = from {
        // After an error, the bytes read so far are used.
        let _ = from.take(limit as u64).read_to_end(&mut bytes).await;
    }
    bytes
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_output_of_the_command_is_read_and_its_failure_is_explained() {
        let answer = r#"{"uris": ["turns:turn.example"], "username": "u", "password": "p", "ttl": 60}"#;
        let offer = run(&format!("echo '{answer}'")).await.expect("it is an answer");
        assert_eq!(offer.servers.len(), 1);
        for (command, why) in [
            ("echo first >&2; echo no network >&2; exit 6", "no network"),
            ("echo '<html>'", "not JSON"),
            ("yes", "longer than 64 KiB"),
        ] {
            let refused = run(command).await.expect_err(command);
            assert!(refused.contains(why), "{refused}");
        }
    }
}
