//! The text of `cosync limit`.

use cs_proto::api::{Direction, Limit};

use crate::text::words::{called, size, table};

/// Shown while the network is metered.
pub(crate) const WAITS: &str =
    "This network is metered, so content waits. `cosync limit metered off` transfers it anyway.\n";

/// Lists the limits for `limit`.
pub(crate) fn text(limits: &[Limit], waits: bool) -> String {
    format!("{}{}", list(limits), if waits { WAITS } else { "" })
}

fn list(limits: &[Limit]) -> String {
    if limits.is_empty() {
        return "No limits. `cosync limit up 2MB/s` sets one, also for times of day.\n".to_owned();
    }
    let mut rows = vec![["", ">RATE", "TIMES", "DEVICE", ""].map(str::to_owned).to_vec()];
    rows.extend(limits.iter().map(|limit| {
        let direction = if limit.direction == Direction::Up { "up" } else { "down" };
        vec![
            direction.to_owned(),
            limit.rate.map_or_else(|| "no limit".to_owned(), |rate| format!("{}/s", size(rate))),
            limit.times.map_or_else(|| "always".to_owned(), |times| times.to_string()),
            limit.device.as_ref().map_or("all together".to_owned(), |id| called(limit.name.as_deref(), id)),
            if limit.active { "holds now" } else { "" }.to_owned(),
        ]
    }));
    table(&rows)
}
