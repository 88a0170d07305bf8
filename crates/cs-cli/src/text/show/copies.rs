//! The report of `cosync safe`, as text.

use cs_proto::api::{Backup, BackupReach, CheckQuery, Checked, Keeper, Safety, SingleBackup};

use crate::text::input::moment::local;
use crate::text::show;
use crate::text::words::{self, count, safe as printable, size, table, when};

/// Returns the text that says what would be lost with this device.
pub(crate) fn text(safety: &Safety) -> String {
    let mut text = if safety.each.is_empty() { String::new() } else { files_table(safety) + "\n" };
    text.push_str(&format!("{}, {}\n", count(safety.files, "file", "files"), size(safety.bytes)));
    if safety.ignores {
        text.push_str("Ignored files are not synced, and were not checked.\n");
    }
    if safety.holdings.is_empty() {
        text.push_str("No other device has this space: `cosync invite` adds one.\n");
    }
    for device in &safety.holdings {
        let who = words::called(device.name.as_deref(), &device.node);
        text.push_str(&format!("{who} {}.\n", show::holding(device, words::now_ms())));
    }
    if safety.keepers.is_empty() {
        text.push_str("No keeper stores this space: `cosync invite --keeper` adds one.\n");
    } else if safety.backup_unknown > 0 && safety.files_kept == 0 {
        text.push_str(&format!("\n{}", keepers_table(&safety.keepers)));
    } else {
        text.push_str(&format!(
            "Keepers have {} of {}, {}.\n",
            safety.files_kept,
            count(safety.files, "file", "files"),
            size(safety.bytes_kept)
        ));
        if let Some(unix_ms) = safety.confirmed_unix_ms {
            text.push_str(&format!("They confirmed this {}.\n", when(unix_ms, words::now_ms())));
        }
        if safety.bytes_kept < safety.bytes {
            text.push_str(&format!(
                "They have not confirmed the other {} yet.\n",
                size(safety.bytes - safety.bytes_kept)
            ));
        }
        // Several backups have a line each.
        if let Some(spare) = safety.may_be_lost.filter(|_| safety.backups.len() < 2) {
            let away = safety.keepers.iter().filter(|keeper| !keeper.connected && !keeper.distrusted).count();
            text.push_str(&margin(spare, away as u64));
        }
        text.push('\n');
        text.push_str(&keepers_table(&safety.keepers));
    }
    text.push_str(if safety.backups.is_empty() { "" } else { "\n" });
    text.extend(safety.backups.iter().map(|it| single_backup(it, words::now_ms()) + "\n"));
    let checked: String = safety.checked.iter().filter_map(checked).collect();
    if !checked.is_empty() {
        text.push_str(&format!("\n{checked}"));
    }
    for warning in safety.no_room.iter().chain(&safety.warning) {
        text.push_str(&format!("\n{}\n", printable(warning)));
    }
    if !safety.examples.is_empty() {
        text.push_str("\nOnly on this device:\n");
        safety.examples.iter().for_each(|path| text.push_str(&format!("  {}\n", printable(path))));
    }
    text + &verdicts(safety)
}

fn verdicts(safety: &Safety) -> String {
    let unless = |files: u64| match files {
        _ if safety.unchecked.is_some() => "not known".to_owned(),
        0 => "yes".to_owned(),
        files => format!("no, {} not", count(files, "file", "files")),
    };
    let second = unless(safety.only_here + safety.unaccounted);
    let owed = safety.backups.iter().map(|it| it.lacking_versions).max().unwrap_or(0);
    let backup = match safety.not_backed_up {
        None => "no".to_owned(),
        Some(0) if safety.why_not_backed_up.is_some() => "not in each backup".to_owned(),
        Some(0) if safety.backups.iter().any(|it| it.has_lost_versions) => "not all old versions".to_owned(),
        Some(files @ 1..) if files == safety.backup_unknown => "not known".to_owned(),
        Some(files) => unless(files),
    };
    let why = safety.why_not_backed_up.as_ref().map_or(String::new(), |why| format!(". {}", printable(why)));
    let old = match safety.old_versions_lacking.max(owed) {
        0 => String::new(),
        lacking => format!("Old versions:      keepers lack {lacking}. A device that has them sends them.\n"),
    };
    format!("\nHas a second copy: {second}\nIs backed up:      {backup}{why}\n{old}")
}

/// Says whether a space is backed up, and how far back it can be restored.
pub(crate) fn backup(backup: &Backup) -> String {
    let state = match backup.not_backed_up.map(|_| backup.lacking()) {
        None => "no backup".to_owned(),
        Some(0) if backup.unknown > 0 => "no backup is in reach of this device".to_owned(),
        Some(0) if backup.on_unplugged_disk > 0 => "on a disk that is unplugged".to_owned(),
        Some(0) => "backed up".to_owned(),
        Some(files) => format!("{} not backed up yet", count(files, "file is", "files are")),
    };
    format!("{state}; versions go back to {:.10}", local(backup.complete_since_unix_ms))
}

/// Says of one backup how new it is, which key opens it, and when it was verified.
pub(crate) fn single_backup(backup: &SingleBackup, now_ms: u64) -> String {
    let name = printable(&backup.name);
    let reach = match (backup.reach, backup.seen_unix_ms) {
        (BackupReach::Connected, _) => String::new(),
        (BackupReach::Unusable, _) => "cannot be used now; ".to_owned(),
        (_, Some(seen)) => format!("not here, seen {}; ", when(seen, now_ms)),
        (_, None) => return format!("{name}: not here, and no device has reported on it"),
    };
    let lacks = |files| format!("lacks {}", count(files, "file", "files"));
    let complete = match (backup.lacking, backup.complete_unix_ms.map(|at| when(at, now_ms))) {
        (Some(1..), _) if backup.keys.is_empty() => {
            return format!("{name}: {reach}no recovery key opens it yet");
        }
        (Some(0), _) if backup.reach != BackupReach::Connected => "had every file".to_owned(),
        (Some(0), _) if backup.has_lost_versions => "has the present files".to_owned(),
        (Some(0), _) => "complete".to_owned(),
        (Some(files), Some(then)) => format!("{}, last complete {then}", lacks(files)),
        (Some(files), None) => lacks(files),
        (None, Some(then)) => format!("last complete {then}"),
        (None, None) => "not known to be complete".to_owned(),
    };
    let part = if backup.is_part { " with the other keepers" } else { "" };
    let key = match backup.keys.first().map(|key| words::short(key)) {
        None => "no key is known to open it".to_owned(),
        Some(key) if backup.lacks_newest_key => format!("needs the older key {key}"),
        Some(key) => format!("opens with key {key}"),
    };
    let verified = match backup.verified_unix_ms.map(|at| when(at, now_ms)) {
        None if backup.has_lost_versions => "lacks old versions".to_owned(),
        None => "not verified".to_owned(),
        Some(then) if backup.verified_ppm == CheckQuery::ALL => format!("verified {then}"),
        Some(then) => format!("{}% verified {then}", f64::from(backup.verified_ppm) / 1e4),
    };
    let without = match backup.verified_without {
        0 => String::new(),
        versions => format!(", without {}", count(versions, "old version", "old versions")),
    };
    format!("{name}: {reach}{complete}{part}; {key}; {verified}{without}")
}

/// Says what a check has found on a device or keeper. `None` if there is nothing to say.
pub(crate) fn checked(member: &Checked) -> Option<String> {
    // Machines may have equal names.
    let who = member.name.as_ref().map_or_else(
        || words::short(&member.node).to_owned(),
        |name| format!("{} ({})", printable(name), words::short(&member.node)),
    );
    let files = count(member.damaged_files, "file", "files");
    let examples = printable(&member.examples.join(", "));
    Some(match member {
        Checked { me: true, .. } => {
            format!("This device cannot read {files} as synced, such as {examples}.\n")
        }
        Checked { damaged: true, is_keeper: true, .. } => {
            format!("{who} had lost or damaged shards. Those that have another copy are being repaired.\n")
        }
        Checked { damaged: true, .. } => format!("{who} could not prove {files}, such as {examples}.\n"),
        Checked { incomplete: true, .. } => format!("{who} stopped answering during the check.\n"),
        Checked { bytes: 0, .. } => return None,
        _ => format!("{who} has proved {}.\n", size(member.bytes)),
    })
}

/// Says how many keepers may be lost. Those that are away may be lost already.
fn margin(spare: u64, away: u64) -> String {
    let any = format!("Any {} may be lost without harm", count(spare, "keeper", "keepers"));
    match (spare, away) {
        (0, 0) => String::new(),
        (_, 0) => format!("{any}.\n"),
        _ if away <= spare => format!("{any}, and {} away now.\n", count(away, "is", "are")),
        _ => format!(
            "{} away. Until enough are back, keepers may be unable to restore these files.\n",
            count(away, "keeper is", "keepers are")
        ),
    }
}

fn files_table(safety: &Safety) -> String {
    let head = ["DEVICES", ">KEEPERS", ">MAY FAIL", "CONFIRMED", "PATH"].map(str::to_owned).to_vec();
    let now_ms = words::now_ms();
    let rows = safety.each.iter().map(|file| {
        let others = safety.holdings.iter().filter(|device| file.whole_on.contains(&device.node));
        let others = others.map(|device| words::called(device.name.as_deref(), &device.node));
        let devices: Vec<String> = file.here.then(|| "here".to_owned()).into_iter().chain(others).collect();
        vec![
            if devices.is_empty() { "unknown".to_owned() } else { devices.join(", ") },
            file.keepers.to_string(),
            file.may_be_lost.map_or("-".to_owned(), |spare| spare.to_string()),
            match file.confirmed_unix_ms {
                Some(unix_ms) => when(unix_ms, now_ms),
                None if safety.keepers.is_empty() => "-".to_owned(),
                None => "not yet".to_owned(),
            },
            printable(&file.path),
        ]
    });
    table(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

fn keepers_table(keepers: &[Keeper]) -> String {
    let head = ["KEEPER", "STATE", ">FREE", ">ROOM", "ID"].map(str::to_owned).to_vec();
    let rows = keepers.iter().map(|keeper| {
        vec![
            words::called(keeper.name.as_deref(), &keeper.node),
            match keeper.seen_unix_ms {
                _ if keeper.distrusted => "fails checks".to_owned(),
                _ if keeper.full => "full".to_owned(),
                _ if keeper.connected && keeper.room.is_none() && !keeper.is_store => {
                    "offers no storage".to_owned()
                }
                _ if keeper.connected => "connected".to_owned(),
                Some(seen) => format!("seen {}", when(seen, words::now_ms())),
                None => "away".to_owned(),
            },
            keeper.free.map(size).unwrap_or_default(),
            keeper.room.map(size).unwrap_or_default(),
            words::short(&keeper.node).to_owned(),
        ]
    });
    table(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keepers_that_are_away_count_against_those_that_may_be_lost() {
        assert_eq!(margin(2, 0), "Any 2 keepers may be lost without harm.\n");
        assert_eq!(margin(1, 1), "Any 1 keeper may be lost without harm, and 1 is away now.\n");
        assert!(margin(1, 2).starts_with("2 keepers are away. Until enough are back"));
    }
}
