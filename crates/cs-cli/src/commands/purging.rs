//! `cosync purge`: removes a path with its history from all devices and keepers.

use std::time::{Duration, Instant};

use cs_proto::api::{Problem, ProblemCode, Reply, Request};

use crate::client::{Client, spaces};
use crate::text::input;
use crate::text::live::Live;
use crate::text::words::{count, safe};

/// How long the command waits for the connected devices and keepers to confirm.
const WAIT: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(300);

pub(crate) async fn run(
    client: &Client,
    space: Option<String>,
    path: Option<String>,
    yes: bool,
) -> Result<(), Problem> {
    let Some(path) = path else {
        return client.out.reply(&client.ask(Request::Purges { space }).await?);
    };
    if !yes {
        let of = spaces::one_of(client.status().await?.spaces, space.as_deref())?;
        confirm(&format!("{}/{}", of.folder.unwrap_or(of.name), path.trim_start_matches('/')))?;
    }
    let mut reply = client.ask(Request::Purge { space: space.clone(), path: path.clone() }).await?;
    let (begun, mut live) = (Instant::now(), Live::new(client.out));
    let mut first = None;
    while let Reply::Purges { purges } = &mut reply {
        // If the path was purged before, its purge may not be the first in the list.
        purges.sort_by_key(|purge| purge.path != path);
        purges.truncate(1);
        for purge in &mut *purges {
            (purge.also_at, purge.unreached) =
                first.get_or_insert((purge.also_at.clone(), purge.unreached.clone())).clone();
        }
        let open = purges.iter().flat_map(|purge| &purge.members);
        let open = open.filter(|member| member.connected && member.state == "waiting").count();
        if open == 0 || begun.elapsed() > WAIT {
            break;
        }
        live.show(&format!("waiting for {} to confirm", count(open as u64, "device", "devices")));
        tokio::time::sleep(LOOK_EVERY).await;
        reply = client.ask(Request::Purges { space: space.clone() }).await?;
    }
    live.clear();
    client.out.reply(&reply)
}

fn confirm(path: &str) -> Result<(), Problem> {
    let refused = |what: &str| {
        Problem::new(
            ProblemCode::Usage,
            what,
            "`cosync purge --yes PATH` does not ask. `cosync rm` can be undone.",
        )
    };
    let question = format!(
        "Remove {} and all its versions from every device and keeper? Nothing brings them back.",
        safe(path)
    );
    match input::confirm(&question) {
        Some(true) => Ok(()),
        Some(false) => Err(refused("Nothing was purged.")),
        None => Err(refused("Nothing was purged, since there is no terminal to ask in.")),
    }
}
