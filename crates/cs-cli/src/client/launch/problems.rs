//! Explains why a node does not start, or what is wrong with its state directory.

use cs_daemon::StartError;
use cs_proto::api::{Problem, ProblemCode};
use cs_store::StoreError;

use crate::client::Client;
use crate::client::launch::trace;
use crate::system::place;
use crate::text::words;

/// Advice for a damaged store.
const SALVAGE: &str = "`cosync up --salvage` puts the damaged part aside and continues with the rest. Missing changes \
                       come back from other devices. Check the disk.";

pub(crate) fn already_running(client: &Client) -> Problem {
    Problem::new(
        ProblemCode::NotRunning,
        format!("cosync is running already, on the state directory {}.", client.home.path().display()),
        "Other commands use it. `cosync down` stops it; `--home DIR` runs another one next to it.",
    )
}

/// Returns the problem for a node that does not start.
pub(crate) fn problem_of(client: &Client, error: &StartError) -> Problem {
    let home = client.home.path().display();
    match error {
        StartError::Locked(_) => already_running(client),
        StartError::Home(_, error) if error.kind() == std::io::ErrorKind::InvalidData => Problem::new(
            ProblemCode::Corrupt,
            format!("The key of this device, identity.key in {home}, {error}."),
            "Restore it from a backup. If there is none, move it and identity.id away: the device then gets a new ID, and needs \
             new invitations.",
        ),
        StartError::Home(_, error) => home_problem(client, error),
        StartError::Store(error) => store_problem(client, error),
        StartError::Broken(error) => broken(client, error),
        StartError::Bind(error) => Problem::new(
            ProblemCode::Failed,
            match error {
                cs_transport::net::BindError::Socket { address, source } => {
                    format!("cosync cannot listen on {address}: {}.", place::plain(source))
                }
                other => format!("cosync cannot listen: {other}."),
            },
            "Choose another address by `--listen ADDR`; port 0 selects a free port.",
        ),
        other => Problem::new(
            ProblemCode::Failed,
            format!("cosync does not start: {other}."),
            "Set COSYNC_LOG=debug and try again for details.",
        ),
    }
}

/// Returns the problem for a state directory that cannot be used.
pub(crate) fn home_problem(client: &Client, error: &std::io::Error) -> Problem {
    let full = error.kind() == std::io::ErrorKind::StorageFull;
    Problem::new(
        ProblemCode::Disk,
        format!(
            "The state directory {} cannot be used: {}.",
            client.home.path().display(),
            place::plain(error)
        ),
        if full {
            "Free space on its disk; nothing was lost."
        } else {
            "Make it a directory that you can write to, or choose another by `--home DIR`."
        },
    )
}

/// Returns the problem for a store that was opened, but cannot be read.
pub(crate) fn broken(client: &Client, error: &StoreError) -> Problem {
    let home = client.home.path().display();
    let what = match error {
        StoreError::Corrupt { segment, offset } => {
            format!("The store in {home} is damaged: segment {segment}, at byte {offset}.")
        }
        StoreError::Read(std::io::ErrorKind::InvalidData) => {
            let hint = "`cosync up` makes it again, and nothing is lost. Check the disk.";
            return Problem::new(ProblemCode::Corrupt, format!("A cache in {home} is damaged."), hint);
        }
        other => format!("The store in {home} cannot be read: {other}."),
    };
    Problem::new(ProblemCode::Corrupt, what, SALVAGE)
}

fn store_problem(client: &Client, error: &cs_store::OpenError) -> Problem {
    let home = client.home.path().display();
    match error {
        cs_store::OpenError::Corrupt(damage) if damage.is_absent() => Problem::new(
            ProblemCode::Corrupt,
            format!(
                "The file {home}/store/log-{:08} is missing or empty. It has what this device knows of its spaces.",
                damage.segment
            ),
            "Put it back from a backup, if you have one. Without it, `cosync up --salvage` continues with the rest. \
             Your other devices then send what is missing.",
        ),
        cs_store::OpenError::Corrupt(damage) => Problem::new(
            ProblemCode::Corrupt,
            format!(
                "The store in {home} is damaged: segment {}, bytes {} to {}. {} in there can be saved. Nothing was changed.",
                damage.segment,
                damage.from,
                damage.until,
                words::count(damage.salvaged.into(), "operation", "operations"),
            ),
            SALVAGE,
        ),
        cs_store::OpenError::Newer => Problem::new(
            ProblemCode::Failed,
            format!("The state directory {home} was written by a later version of cosync."),
            "Update cosync, or choose another state directory by `--home DIR`.",
        ),
        cs_store::OpenError::Io(kind) => home_problem(client, &std::io::Error::from(*kind)),
        other => Problem::new(
            ProblemCode::Failed,
            format!("The store in {home} cannot be opened: {other}."),
            "Set COSYNC_LOG=debug and try again for details.",
        ),
    }
}

/// Prints a warning for a person, or logs it if the output is JSON.
pub(crate) fn warn(client: &Client, what: &str) {
    if client.out.is_json() {
        tracing::warn!(target: trace::TARGET, "{what}");
    } else {
        client.out.note(&format!("note: {what}"));
    }
}
