//! `cosync recover`: restores spaces from keepers.

use std::path::PathBuf;

use cs_node::api::{Problem, ProblemCode, Reply, Request};
use cs_node::ticket::{RecoveryKey, TicketError};

use crate::cli::args::Recover;
use crate::cli::client::{Client, Line};
use crate::cli::live::{self, Live};
use crate::cli::{place, start, words};
use crate::input;

pub(crate) async fn recover(client: &Client, recover: Recover) -> Result<(), Problem> {
    let text = if recover.key == "-" {
        std::io::read_to_string(std::io::stdin()).unwrap_or_default()
    } else {
        recover.key
    };
    let text = input::ticket::tidy_recovery_key(&text);
    let key: RecoveryKey = text.parse().map_err(|error| {
        let why = match error {
            TicketError::NotATicket => "it does not begin with `cosync-recovery:`".to_owned(),
            other => other.to_string(),
        };
        let hint = "Copy it again in full, as `cosync device recovery-key` printed it.";
        Problem::new(ProblemCode::BadInvitation, format!("This is not a recovery key: {why}."), hint)
    })?;
    let limit_s = recover.search.limit_s();
    let mut requests = Vec::new();
    for (id, name) in &key.spaces {
        // A single space uses the directory itself. Each of several spaces gets a directory in it.
        let dir =
            if key.spaces.len() == 1 { recover.dir.clone() } else { recover.dir.join(folder_name(name)) };
        let folder = place::to_join(&client.home, &dir)?;
        let request =
            Request::Recover { key: text.clone(), space: id.to_string(), folder: folder.clone(), limit_s };
        requests.push((folder, request));
    }
    start::with_node(client, &recover.search.node, recover.search.wait.no_wait, async |line: &Line, live: &mut Live| {
        for (folder, request) in requests {
            let reply = live::join(live, line, request).await?;
            let Reply::Joined { space, name } = &reply else { return client.out.reply(&reply) };
            let object = serde_json::json!({ "space": space, "name": name, "folder": folder });
            let text = format!("The files of the space are being restored to {}.\n", words::safe(&folder));
            client.out.own("joined", object, &text)?;
        }
        client.out.note("`cosync status` shows the progress. Make a new key at its end: `cosync device recovery-key`.");
        Ok(())
    })
    .await
}

/// Turns the name of a space into a directory name.
pub(crate) fn folder_name(name: &str) -> PathBuf {
    let name: String = name.chars().map(|c| if c == '/' || c.is_control() { '_' } else { c }).collect();
    match name.as_str() {
        "" | "." | ".." => PathBuf::from("space"),
        _ => PathBuf::from(name),
    }
}
