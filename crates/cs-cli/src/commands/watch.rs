//! `cosync watch`: prints what happens, and runs a program when the user has to act.

use std::env;
use std::ffi::OsStr;
use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use cs_daemon::events::Reader;
use cs_proto::api::{Event, Problem, ProblemCode};
use tokio::process::Command;
use tokio::time::sleep;

use crate::client::Client;
use crate::client::notify::Notice;
use crate::commands::args::Watch;
use crate::system::is_program;
use crate::text::show;
use crate::text::words::now_ms;

/// The time between attempts to reach a node that has ended.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Prints events until it is interrupted.
pub(crate) async fn run(client: &Client, watch: Watch) -> Result<(), Problem> {
    watch.notify.as_deref().map_or(Ok(()), find)?;
    let (mut events, socket) = (Reader::default(), client.home.socket());
    events.open(&socket).await?;
    client.out.note("Watching. Ctrl-C ends it.");
    let mut is_running = true;
    loop {
        while let Some(event) = events.next().await {
            report(client, &watch, &event).await?;
        }
        match events.open(&socket).await {
            Err(problem) if problem.code == ProblemCode::NotRunning => {
                if std::mem::take(&mut is_running) {
                    let text = "cosync has ended, and nothing is synced. `cosync up` starts it.";
                    report(client, &watch, &Event::new(now_ms(), "node-ended", true, text)).await?;
                }
                sleep(RETRY_INTERVAL).await;
            }
            opened => {
                opened?;
                if !std::mem::replace(&mut is_running, true) {
                    let event = Event::new(now_ms(), "node-started", false, "cosync runs again.");
                    report(client, &watch, &event).await?;
                }
            }
        }
    }
}

/// Prints an event, and runs the program if the user has to act.
async fn report(client: &Client, watch: &Watch, event: &Event) -> Result<(), Problem> {
    let object = serde_json::to_value(event).expect("it has text and numbers alone");
    client.out.own("event", object, &show::event(event))?;
    match &watch.notify {
        Some(program) if event.needs_you => {
            let notice = Notice::new(&client.line(), event.clone()).await;
            // Its exit code does not matter, but it must exist.
            notice.run(Command::new(program)).await.map(drop).map_err(|error| cannot_run(program, &error))
        }
        _ => Ok(()),
    }
}

/// Checks that the program exists, so that a wrong name fails now, and not at the first conflict.
fn find(program: &OsStr) -> Result<(), Problem> {
    let is_found = match program.to_string_lossy().contains(std::path::is_separator) {
        true => is_program(Path::new(program)),
        false => env::split_paths(&env::var_os("PATH").unwrap_or_default())
            .any(|dir| is_program(&dir.join(program))),
    };
    if is_found { Ok(()) } else { Err(cannot_run(program, &"there is no such program")) }
}

fn cannot_run(program: &OsStr, why: &dyn Display) -> Problem {
    Problem::new(
        ProblemCode::Usage,
        format!("{} cannot be run: {why}.", program.display()),
        "Name an executable program. `--notify` cannot pass arguments to it.",
    )
}
