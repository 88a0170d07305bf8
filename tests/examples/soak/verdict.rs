//! The end of a run: all faults end, the nodes sync, and everything in the ledger is looked for.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cs_proto::api::{Reply, Request, SpaceState, Status};
use cs_tests::real::{compare, until_every};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use crate::World;
use crate::documents;
use crate::files::write_anew;
use crate::journal::clock;
use crate::ledger::{Hash, Written, contents, hash};
use crate::machine::Machine;

/// Time limit for the nodes to be in sync after the last fault.
const MEET_LIMIT: Duration = Duration::from_secs(600);

/// After this time, a file that no device has is written again.
const PATIENCE: Duration = Duration::from_secs(40);

/// How many paths are read at once.
const READERS: usize = 16;

/// Maximum number of events in the report of a loss.
const EVENTS: usize = 25;

/// Ends the faults of all machines.
pub(crate) fn heal(world: &World) {
    for machine in &world.machines {
        machine.make_room();
        if let Err(error) = machine.set_clock(0) {
            world.journal.complain(format!("{}: its clock cannot be set: {error}", machine.name));
        }
        if machine.node().is_none()
            && let Err(error) = machine.start()
        {
            world.journal.complain(format!("{}: did not start: {error}", machine.name));
        }
    }
    world.journal.fault("all faults are over");
}

/// Waits until all nodes report that they are in sync, and all folders are equal.
///
/// Acts as people would. Accepts deletions that were held back. Overwrites files whose content no
/// device has any more, because the only machine that had it was restored. If such a content is in
/// the ledger, it counts as lost.
pub(crate) fn meet(world: &World, rng: &mut ChaCha8Rng) -> Result<(), String> {
    let mut why = String::new();
    let mut patience = world.journal.now() + PATIENCE;
    let met = until_every(Duration::from_millis(500), MEET_LIMIT, || {
        if world.journal.now() > patience {
            (0..world.machines.len()).for_each(|at| write_unavailable(world, at, rng));
            patience = world.journal.now() + PATIENCE;
        }
        why = apart(world)?;
        why.is_empty().then_some(())
    });
    met.ok_or(why)
}

/// Overwrites files whose content a node waits for, and no connected node has.
fn write_unavailable(world: &World, at: usize, rng: &mut ChaCha8Rng) {
    let setup = &world.machines[at].setup;
    let all = Request::List { space: None, prefix: String::new() };
    let Ok(Reply::Entries { entries }) = setup.ask(&all) else { return };
    for entry in entries.into_iter().filter(|entry| entry.pending && entry.kind == "file") {
        let arrival = setup.ask(&Request::Arrival { space: None, path: entry.path.clone() });
        if matches!(arrival, Ok(Reply::Arrival(arrival)) if arrival.files_unavailable > 0) {
            world.journal.fault(format!("{}: {} is on no device", world.machines[at].name, entry.path));
            if let Err(error) = write_anew(world, at, Path::new(&entry.path), rng) {
                world.journal.fault(format!("{} cannot be written: {error}", entry.path));
            }
        }
    }
}

/// Returns why the nodes are not in sync. Empty if they are; `None` if they do not answer.
fn apart(world: &World) -> Option<String> {
    let others = world.machines.len() as u64 - 1;
    for machine in &world.machines {
        let Ok(Reply::Status(Status { spaces, .. })) = machine.setup.ask(&Request::Status) else {
            return Some(format!("{} does not answer", machine.name));
        };
        let [space] = &spaces[..] else {
            return Some(format!("{} has {} spaces", machine.name, spaces.len()));
        };
        if space.held_deletions > 0 {
            let accept = Request::Deletions { space: None, accept: true };
            machine.setup.ask(&accept).ok()?;
        }
        if space.state != SpaceState::UpToDate || space.in_sync_with < others || space.files_wanted > 0 {
            return Some(format!("{}: {space:?}", machine.name));
        }
    }
    let first = world.machines[0].folder();
    for machine in &world.machines[1..] {
        match compare(&first, &machine.folder()) {
            Ok(None) => {}
            other => {
                return Some(format!("{} differs from {}: {other:?}", machine.name, world.machines[0].name));
            }
        }
    }
    Some(String::new())
}

/// Describes everything that is lost, in a paragraph each.
pub(crate) fn losses(world: &World) -> Vec<String> {
    let mut present = contents(&world.machines[0].folder());
    // `notes` holds the files of documents, and the copies of them that the nodes kept.
    present.retain(|(path, _)| !path.starts_with("notes"));
    let mut losses = Vec::new();
    for (path, _) in present.iter().filter(|(_, content)| !world.ledger().files.contains_key(content)) {
        losses.push(format!("{} holds bytes that nobody wrote", path.display()));
    }
    let present: BTreeSet<Hash> = present.into_iter().map(|(_, content)| content).collect();
    let mut missing: BTreeMap<Hash, Written> =
        world.ledger().demanded().map(|(content, written)| (*content, written.clone())).collect();
    let demanded = missing.len();
    missing.retain(|content, _| !present.contains(content));
    let elsewhere = missing.len();
    let mut found = Vec::new();
    for machine in &world.machines {
        let before = missing.len();
        find(machine, &mut missing);
        found.push(before - missing.len());
    }
    // The operation of a version may be lost everywhere. Then only a device that still has the
    // content lists the version.
    println!(
        "{demanded} contents of files: {} in the folder, {} in other versions, {} of these on one device only",
        demanded - elsewhere,
        found.iter().sum::<usize>(),
        found[1..].iter().sum::<usize>()
    );
    losses.extend(missing.iter().map(|(content, written)| describe(world, content, written)));
    losses.extend(lost_notes(world));
    losses
}

/// Reads a machine's versions of the paths that had the missing contents, beginning with those in
/// conflict. Removes the contents that were found from the list. Most of the time is spent waiting
/// for versions that no device has, so several paths are read at once.
fn find(machine: &Machine, missing: &mut BTreeMap<Hash, Written>) {
    let paths: BTreeSet<PathBuf> = missing.values().flat_map(|written| written.paths.clone()).collect();
    let (paths, missing) = (Mutex::new(paths), Mutex::new(missing));
    let next = || locked(&paths).pop_first();
    let find_some = || {
        while let Some(path) = next() {
            for version in versions(machine, &path) {
                if !locked(&missing).values().any(|written| written.paths.contains(&path)) {
                    break;
                }
                if let Some(content) = read(machine, &path, version) {
                    locked(&missing).remove(&content);
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(find_some);
        }
    });
}

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn versions(machine: &Machine, path: &Path) -> Vec<String> {
    let (setup, path) = (&machine.setup, path.to_string_lossy().into_owned());
    let mut versions = Vec::new();
    if let Ok(Reply::Conflicts { conflicts }) =
        setup.ask(&Request::Conflicts { space: None, path: Some(path.clone()) })
    {
        versions
            .extend(conflicts.into_iter().flat_map(|conflict| conflict.versions).map(|version| version.id));
    }
    if let Ok(Reply::Log { entries }) =
        setup.ask(&Request::Log { space: None, path: Some(path), limit: usize::MAX })
    {
        let mut seen = BTreeSet::new();
        let wrote =
            entries.into_iter().filter(|entry| entry.what == "wrote" && seen.insert(entry.content.clone()));
        versions.extend(wrote.map(|entry| entry.id));
    }
    versions
}

/// Reads a version of a path and returns its content. `None` if no device has it. Nothing is
/// restored, since that would settle conflicts, and nodes may then delete old versions.
fn read(machine: &Machine, path: &Path, version: String) -> Option<Hash> {
    let path = path.to_string_lossy().into_owned();
    let ask = Request::Content { space: None, path, version: Some(version) };
    match machine.setup.ask(&ask) {
        Ok(Reply::Content(content)) => Some(hash(&content.bytes()?)),
        _ => None,
    }
}

/// Describes when and where a content was, and what happened until it vanished.
fn describe(world: &World, content: &Hash, written: &Written) -> String {
    let names: Vec<String> = written.paths.iter().map(|path| path.display().to_string()).collect();
    let by = world.machines[written.by].name;
    let mut text = format!(
        "{} ({} bytes, BLAKE3 {}), written on {by} at {}",
        names.join(", "),
        written.size,
        blake3::Hash::from_bytes(*content).to_hex(),
        clock(written.at)
    );
    for (at, seen) in &written.seen {
        text.push_str(&format!(
            "\n  last seen in the folder of {} at {}",
            world.machines[*at].name,
            clock(*seen)
        ));
    }
    let last = written.seen.values().max().copied().unwrap_or(written.at);
    let until = last + 2 * crate::LOOK_INTERVAL;
    for line in world.journal.before(until, EVENTS, |what| names.iter().any(|name| what.contains(name))) {
        text.push_str(&format!("\n    {line}"));
    }
    text
}

/// Returns confirmed changes that a machine does not show.
fn lost_notes(world: &World) -> Vec<String> {
    let mut losses = Vec::new();
    let notes = world.ledger().notes.clone();
    for document in documents::names(world) {
        for (at, machine) in world.machines.iter().enumerate() {
            let shown = documents::read(world, at, &document).unwrap_or_default().0;
            for (key, noted) in notes.iter().filter(|(_, noted)| noted.document == document) {
                if shown.get(key) != Some(&json!(noted.value)) {
                    let known = noted.known.iter().map(|(at, since)| {
                        format!("{} showed it at {}", world.machines[*at].name, clock(*since))
                    });
                    let known: Vec<String> = known.collect();
                    losses.push(format!("{document} of {} lacks {key}; {}", machine.name, known.join(", ")));
                }
            }
        }
    }
    println!("{} changes of documents", notes.len());
    losses
}

/// Removes a content everywhere, with old versions, to test the ledger. Returns its path.
pub(crate) fn plant(world: &World) -> Result<PathBuf, String> {
    let first = world.machines[0].folder();
    let demanded: BTreeSet<Hash> = world.ledger().demanded().map(|(content, _)| *content).collect();
    let victim = contents(&first).into_iter().find(|(_, content)| demanded.contains(content));
    let (path, content) = victim.ok_or("there is no file to remove")?;
    fs::remove_file(first.join(&path)).map_err(|error| error.to_string())?;
    let gone = until_every(Duration::from_millis(100), MEET_LIMIT, || {
        world.machines.iter().all(|machine| !machine.folder().join(&path).exists()).then_some(())
    });
    gone.ok_or("the removal does not arrive")?;
    for machine in &world.machines {
        let kept = machine.folder().join(".cosync/kept");
        for (name, _) in contents(&kept).into_iter().filter(|(_, other)| *other == content) {
            fs::remove_file(kept.join(name)).map_err(|error| error.to_string())?;
        }
    }
    Ok(path)
}
