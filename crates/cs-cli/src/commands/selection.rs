//! `cosync free`, `cosync fetch` and `cosync ls --tree`: which content is on this device.

use std::collections::{BTreeMap, BTreeSet};

use cs_proto::api::{
    Arrival, DeviceHolding, Entry, Problem, ProblemCode, Reply, Request, SpaceState, Status,
};
use serde::Serialize;

use crate::client::{Client, spaces, waiting};
use crate::commands::{listing, restore};
use crate::text::live::Live;
use crate::text::words::{self, count, now_ms, safe, size, table, when};

pub(crate) async fn free(
    client: &Client,
    space: Option<String>,
    copies: u32,
    paths: Vec<String>,
) -> Result<(), Problem> {
    let paths = spelled_out(client, &space, paths).await?;
    let request = Request::Free { space, paths, copies };
    let mut before = None;
    let text = |status: &Status| {
        let elsewhere: u64 = status.spaces.iter().map(|space| space.files_elsewhere).sum();
        let done = elsewhere.saturating_sub(*before.get_or_insert(elsewhere));
        let done = count(done, "file is", "files are");
        Some(format!("{done} freed; waiting for others to prove that they have the next one"))
    };
    let reply = waiting::told(&mut Live::new(client.out), &client.line(), request, text).await?;
    let Reply::Freed(freed) = &reply else { return client.out.reply(&reply) };
    let all = freed.files + freed.stays.len() as u64;
    if client.out.is_json() || all != 1 || freed.stays.is_empty() {
        client.out.reply(&reply)?;
    }
    let hint =
        "`cosync who` lists the devices and keepers. What they have can be freed while they are connected.";
    match freed.stays.as_slice() {
        [] => Ok(()),
        [one] => Err(Problem::new(ProblemCode::Failed, format!("{} stays: {}.", one.path, one.why), hint)),
        stays => {
            Err(Problem::new(ProblemCode::Failed, format!("{} of {all} files stay here.", stays.len()), hint))
        }
    }
}

pub(crate) async fn fetch(client: &Client, space: Option<String>, paths: Vec<String>) -> Result<(), Problem> {
    let paths = spelled_out(client, &space, paths).await?;
    client.ask(Request::Want { space: space.clone(), paths: paths.clone() }).await?;
    let mut all = Arrival::default();
    for path in &paths {
        let arrival = restore::wait(client, space.clone(), path, "fetching").await?;
        if arrival.files_missing > 0 {
            let space = spaces::find_space(client, space.as_deref()).await?;
            if space.state == SpaceState::Paused {
                let what = format!("{} is not here yet: `{}` is paused.", safe(path), safe(&space.name));
                return Err(Problem::new(ProblemCode::Failed, what, "It is fetched after `cosync resume`."));
            }
            return Err(missing(path, &arrival, &space.devices, now_ms()));
        }
        all.files += arrival.files;
        all.bytes += arrival.bytes;
    }
    if client.out.is_json() {
        return client.out.reply(&Reply::Arrival(all));
    }
    client.out.text(&format!("Here: {}, {}.\n", count(all.files, "file", "files"), size(all.bytes)))
}

/// Replaces the top of the folder, which is no path, by its entries.
async fn spelled_out(
    client: &Client,
    space: &Option<String>,
    paths: Vec<String>,
) -> Result<Vec<String>, Problem> {
    if !paths.iter().any(String::is_empty) {
        return Ok(paths);
    }
    let mut tops = BTreeSet::new();
    let note = |entries: Vec<Entry>| {
        tops.extend(entries.iter().filter_map(|it| it.path.split('/').next()).map(str::to_owned));
        Ok(())
    };
    listing::each_page(client, space.clone(), None, note).await?;
    Ok(tops.into_iter().collect())
}

/// The most devices that a problem names. Those that have everything come last in a status, and are kept.
const NAMED_MAX: usize = 8;

/// Returns the problem that explains which content is missing, which devices have it, and when they
/// were last seen.
fn missing(path: &str, arrival: &Arrival, devices: &[DeviceHolding], now_ms: u64) -> Problem {
    let what = match arrival.files {
        1 => format!("{} is not here yet", safe(path)),
        _ => format!("{} of {} are not here yet", count(arrival.files_missing, "file", "files"), safe(path)),
    };
    if let Some(problem) = &arrival.problem {
        let what = format!("{what}: {problem}.");
        return Problem::new(ProblemCode::Disk, what, "It is fetched as soon as that is solved.");
    }
    if arrival.files_unavailable == 0 {
        let what = format!("{what}: it is still on its way.");
        return Problem::new(ProblemCode::Unreachable, what, "`cosync status` shows how far it is.");
    }
    let mut away: Vec<_> =
        devices.iter().filter(|device| !device.connected && !device.through_others).collect();
    away.drain(..away.len().saturating_sub(NAMED_MAX));
    let away = away.into_iter().map(|device| {
        let has = if device.complete { "has it" } else { "may have it" };
        let since = match device.seen_unix_ms {
            Some(seen) => format!("was last seen {}", when(seen, now_ms)),
            None => "was never connected to this device".to_owned(),
        };
        format!("{} {has}, and {since}", words::called(device.name.as_deref(), &device.node))
    });
    let away: Vec<String> = away.collect();
    let who = if away.is_empty() { "no connected device has it".to_owned() } else { away.join("; ") };
    let hint = "It is fetched as soon as a device that has it connects.";
    Problem::new(ProblemCode::Unreachable, format!("{what}: {who}."), hint)
}

/// Files and bytes in and below a directory.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct Sum {
    files_here: u64,
    bytes_here: u64,
    files_elsewhere: u64,
    bytes_elsewhere: u64,
}

/// Runs `cosync ls --tree`.
pub(crate) async fn tree(
    client: &Client,
    space: Option<String>,
    path: Option<String>,
) -> Result<(), Problem> {
    let mut sums = BTreeMap::from([(String::new(), Sum::default())]);
    let add = |entries: Vec<Entry>| {
        add_up(&mut sums, &entries);
        Ok(())
    };
    listing::each_page(client, space, path, add).await?;
    let object = serde_json::json!({ "directories": sums });
    let mut rows = vec![[">HERE", "", ">REMOTE", "", "DIRECTORY"].map(str::to_owned).to_vec()];
    rows.extend(sums.iter().map(|(path, sum)| {
        let files = |files| if files == 0 { String::new() } else { count(files, "file", "files") };
        let bytes = |files, bytes| if files == 0 { "-".to_owned() } else { size(bytes) };
        let depth = if path.is_empty() { 0 } else { 1 + path.matches('/').count() };
        let name = path.rsplit('/').next().filter(|name| !name.is_empty()).unwrap_or(".");
        vec![
            bytes(sum.files_here, sum.bytes_here),
            files(sum.files_here),
            bytes(sum.files_elsewhere, sum.bytes_elsewhere),
            files(sum.files_elsewhere),
            format!("{}{}", "  ".repeat(depth), safe(name)),
        ]
    }));
    client.out.own("tree", object, &table(&rows))
}

/// Adds entries to the sums of all directories. The empty path has the sum of everything.
fn add_up(sums: &mut BTreeMap<String, Sum>, entries: &[Entry]) {
    for entry in entries.iter().filter(|entry| matches!(entry.kind.as_str(), "file" | "link" | "directory")) {
        if entry.kind == "directory" {
            sums.entry(entry.path.clone()).or_default();
            continue;
        }
        let slashes = entry.path.match_indices('/').map(|(at, _)| &entry.path[..at]);
        for above in std::iter::once("").chain(slashes) {
            let sum = sums.entry(above.to_owned()).or_default();
            if entry.elsewhere || entry.pending {
                sum.files_elsewhere += 1;
                sum.bytes_elsewhere += entry.size;
            } else {
                sum.files_here += 1;
                sum.bytes_here += entry.size;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(path: &str, size: u64, elsewhere: bool) -> Entry {
        let json = serde_json::json!({
            "path": path, "kind": "file", "size": size, "changed_unix_ms": 0, "author": "", "conflict": false,
            "pending": false, "elsewhere": elsewhere,
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn each_directory_and_the_whole_space_show_their_totals() {
        let mut sums = BTreeMap::new();
        add_up(&mut sums, &[entry("a/b/x", 5, true), entry("a/y", 7, false), entry("z", 1, false)]);
        let sum = |here: (u64, u64), elsewhere: (u64, u64)| Sum {
            files_here: here.0,
            bytes_here: here.1,
            files_elsewhere: elsewhere.0,
            bytes_elsewhere: elsewhere.1,
        };
        assert_eq!(sums[""], sum((2, 8), (1, 5)));
        assert_eq!(sums["a"], sum((1, 7), (1, 5)));
        assert_eq!(sums["a/b"], sum((0, 0), (1, 5)));
        assert_eq!(sums.len(), 3);
    }

    #[test]
    fn a_wait_for_content_shows_its_holders_and_since_when_they_are_offline() {
        let device = |complete: bool, seen: u64| -> DeviceHolding {
            let json = serde_json::json!({
                "node": "abcdefghijkl", "name": "laptop", "connected": false, "complete": complete, "seen_unix_ms": seen,
            });
            serde_json::from_value(json).unwrap()
        };
        let json =
            r#"{"files": 1, "bytes": 9, "files_missing": 1, "bytes_missing": 9, "files_unavailable": 1}"#;
        let arrival: Arrival = serde_json::from_str(json).unwrap();
        let now = 10_000_000;
        let told = missing("film.mp4", &arrival, &[device(true, now - 7_200_000)], now).message;
        assert_eq!(told, "film.mp4 is not here yet: laptop has it, and was last seen 2 h ago.");
        assert!(missing("film.mp4", &arrival, &[], now).message.contains("no connected device has it"));
    }
}
