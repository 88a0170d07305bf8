//! The log of the node, by `tracing`, at the levels of COSYNC_LOG.

use std::path::{Path, PathBuf};

use cs_engine::{Event, Severity};
use cs_proto::api::{Problem, ProblemCode, Status};
use indicatif::ProgressBar;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::prelude::*;

use crate::text::live::Above;
use crate::text::words::{count, safe, short};

const VARIABLE: &str = "COSYNC_LOG";

/// The target of our lines. Filters name the program, not this crate.
pub(crate) const TARGET: &str = "cosync";

/// The most bytes in the log of a node in the background. One older log of this size is kept too.
const LOG_LIMIT: u64 = 8 << 20;

/// Starts logging to standard error, at `level` unless COSYNC_LOG is set. In the background,
/// standard error appends to `file`.
pub(crate) fn begin(file: PathBuf, level: &str, bar: Option<ProgressBar>) -> Result<(), Problem> {
    let wanted = std::env::var(VARIABLE).ok().filter(|v| !v.is_empty());
    let filter = filter_of(wanted.as_deref().unwrap_or(level)).map_err(|error| {
        Problem::new(
            ProblemCode::Usage,
            format!("{VARIABLE} is `{}`: {error}.", wanted.unwrap_or_default()),
            "Set it to error, warn, info, debug or trace, or to `target=level` with commas between.",
        )
    })?;
    let log = tracing_subscriber::fmt::layer()
        // Otherwise a failed write to the log would be reported on standard error. That is the same
        // log, so the report would panic.
        .log_internal_errors(false)
        .with_writer(move || {
            rotate(&file);
            Above(bar.clone())
        });
    // Fails only on a second call, which needs no second log.
    let _ = tracing_subscriber::registry().with(log).with(filter).try_init();
    Ok(())
}

/// Reads a list of levels. Spaces and empty items are skipped: an empty one would mean `error`.
fn filter_of(list: &str) -> Result<Targets, ParseError> {
    Vec::from_iter(list.split(',').map(str::trim).filter(|item| !item.is_empty())).join(",").parse()
}

/// Moves the content of a long log to `cosync.log.old`. The file itself stays, since it is open.
fn rotate(file: &Path) {
    if file.metadata().is_ok_and(|found| found.len() > LOG_LIMIT) {
        // On a full disk, the old lines are dropped.
        let _ = std::fs::copy(file, file.with_extension("log.old"));
        let _ = std::fs::write(file, "");
    }
}

/// Logs an event of the node.
pub(crate) fn event(event: &Event) {
    match event.severity() {
        Severity::Info => tracing::info!(target: TARGET, "{event}"),
        Severity::Warn => tracing::warn!(target: TARGET, "{event}"),
        _ => tracing::error!(target: TARGET, "{event}"),
    }
}

/// Replaces the IDs of devices in a text by the names that the status has.
pub(crate) fn with_names(text: &str, status: &Status) -> String {
    let peers = status.peers.iter().map(|peer| (&peer.node, &peer.name));
    let devices = status.spaces.iter().flat_map(|space| &space.devices);
    let all = peers.chain(devices.map(|device| (&device.node, &device.name)));
    let named = all.filter_map(|(node, name)| Some((short(node), name.as_deref()?)));
    named.fold(text.to_owned(), |text, (id, name)| text.replace(id, &safe(name)))
}

/// Returns the text of an event that a person at the terminal should see.
pub(crate) fn notice(event: &Event) -> Option<String> {
    Some(match event {
        Event::MemberJoined { member, .. } => format!("{} joined.", member.short()),
        Event::TooOldToJoin { .. } | Event::SuccessorAsks { .. } | Event::MassOverwrite { .. } => format!("The device {event}."),
        Event::CodeBurned { peer } => {
            format!(
                "The device {} tried a wrong code, so the code no longer works. `cosync invite` makes another.",
                peer.short()
            )
        }
        Event::DeletionsHeld { count: held, .. } => format!(
            "{} held back. `cosync deletions` lists the files, and your choices.",
            count(*held, "deletion by others is", "deletions by others are")
        ),
        Event::StoreRepaired => {
            "An index in the state directory was damaged and has been rebuilt. Nothing is lost.".to_owned()
        }
        Event::SpaceUnreadable { space } => format!(
            "The space {space} cannot be opened: a later version of cosync wrote its settings. Update cosync."
        ),
        Event::KeeperStopped { why, .. } => safe(why).to_string(),
        Event::StoreFull => "The disk of the state directory is full. Free space on it: changes wait until they can be written."
            .to_owned(),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_and_empty_items_do_not_change_the_level() {
        for list in ["debug", "debug,", " debug ,, noq=warn", "noq=warn, cosync=debug"] {
            assert!(filter_of(list).unwrap().would_enable(TARGET, &tracing::Level::DEBUG), "{list}");
        }
    }
}
