//! What can be on or off in a random world.

use serde::Deserialize;

use crate::Chance;
use Feature::*;

/// A group of actions, or a setting. `steps.rs` has the actions of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Feature {
    /// Users write and delete files. It is always on.
    Files,
    /// Programs append, patch, keep times, save by a rename, and change modes.
    Programs,
    /// Half of all files have many chunks.
    LargeFiles,
    /// Files and directories get free names.
    Renames,
    /// Anything is renamed, also over another name or in exchange for it. Inodes are used again.
    Replacements,
    /// Texts, which merge.
    Texts,
    /// JSON documents.
    Documents,
    /// Repositories and databases.
    Groups,
    /// Ignore files, and the files that they name.
    Ignores,
    /// Users decide conflicts, and pause.
    Decisions,
    /// Users restore files, undo overwrites, and go back in time.
    Rewinds,
    /// Users go back to a time at which all were in sync.
    Moments,
    /// Devices free and fetch content.
    Parts,
    /// Managers purge paths, and shorten the history.
    Purges,
    /// Devices are invited and revoked.
    Members,
    /// Users call devices their own, share further folders with them, and revoke one everywhere.
    OwnDevices,
    /// Users attach hubs and take them out, and managers make invitations for several devices.
    Teams,
    /// A device lacks the history.
    LateDevices,
    /// A guest has one directory.
    Guests,
    /// That directory gets other names, and new ones take its old names.
    GuestRenames,
    /// Devices take over the space.
    Successions,
    /// There is a space for every four machines.
    Spaces,
    /// Machines keep a backup.
    Keepers,
    /// A disk, a bucket or both, which are slow, full or away.
    Stores,
    /// Users attach a copy of the disk.
    CopiedStores,
    /// Users try a recovery from one store.
    Drills,
    /// Devices that are called safe are destroyed.
    Losses,
    /// Links break, and machines sleep or move.
    Network,
    /// Processes end, disks fill up or fail, and clocks are wrong.
    Crashes,
    /// Machines are restored from copies of their disks.
    Restores,
    /// Bits flip in backups, and objects vanish.
    DamagedBackups,
    /// Bits flip in the files and logs of devices.
    DamagedDevices,
    /// Watchers lose events.
    LostEvents,
    /// The disks are those of Linux, Windows and macOS.
    Systems,
    /// Folders have no room for old versions.
    NoRoom,
    /// Full scans are as rare as in a large folder.
    RareScans,
    /// Thresholds of size and count are small.
    SmallLimits,
    /// Many steps follow each other at once, as in a shell script.
    Bursts,
    /// Now and then, the faults end and nobody works.
    Rests,
    /// Users run `cosync move`.
    Moves,
    /// A world keeps only a few of its other features, and nearly all steps name one file, text, document,
    /// repository or database. It is only on by choice.
    CloseUps,
    /// At first, two devices that are apart rename, swap, delete and edit the same few things.
    Duels,
    /// A duel has only two names, which are swapped. The devices connect in the middle of it.
    Swaps,
}

/// The features, by the share of worlds that have them: one in this many. A new feature goes last, so
/// that a seed draws the others as before.
#[rustfmt::skip]
const ODDS: [(u64, &[Feature]); 8] = [
    (2, &[Programs, Renames, Texts, Network, Crashes, RareScans, SmallLimits, Rests, Drills]),
    (4, &[LargeFiles, Replacements, Documents, Groups, Ignores, Decisions, Members, Guests, Stores, DamagedBackups,
          GuestRenames, Bursts]),
    (8, &[Rewinds, Moments, Parts, Purges, LateDevices, Successions, Spaces, Keepers, Losses, Restores,
          DamagedDevices, LostEvents, Systems, NoRoom, CopiedStores]),
    (2, &[OwnDevices]),
    (2, &[Teams]),
    (4, &[Moves]),
    (2, &[Duels]),
    (3, &[Swaps]),
];

/// Features that work on the same things. Most worlds have nearly all of one area, and few others.
const AREAS: [&[Feature]; 6] = [
    &[],
    &[Programs, LargeFiles, Renames, SmallLimits, RareScans, Rests],
    &[Texts, Documents, Groups, Replacements, Network],
    &[Ignores, Guests, Renames, Rewinds],
    &[DamagedDevices, Programs, Network],
    &[Stores, Drills, Rests],
];

/// A feature is off if one of the others is on, since the checks could not judge such a world.
const UNLESS: [(Feature, &[Feature]); 6] = [
    // The checks read the members from the last root, so it must survive.
    (Losses, &[Successions]),
    // `eviction.rs` knows only edits and decisions as reasons to remove a content.
    (NoRoom, &[Rewinds, Moments, Parts, Purges, Guests, Members, Successions, Losses, DamagedDevices]),
    // Its checks take each path with a capital letter for an odd one, and no mode for the user's choice.
    (Systems, &[Groups, Programs, Replacements]),
    // Guests, keepers and stores belong to the first space.
    (Spaces, &[Guests, Keepers, Stores, Losses]),
    // It makes further spaces too, and its check needs devices that keep their rights and statements.
    (
        OwnDevices,
        &[Spaces, Guests, Keepers, Stores, Losses, Successions, Restores, DamagedDevices, NoRoom, Parts],
    ),
    // Its checks need one space, whose managers keep their rights and statements.
    (Teams, &[Spaces, OwnDevices, Losses, Successions, Restores, DamagedDevices, NoRoom]),
];

const SWARM: &[Feature] = &[Renames, Texts, Documents, Decisions, Members, Network, Crashes];
const BACKUPS: &[Feature] = &[Keepers, Guests, LateDevices, Parts, Purges, Rewinds, Moments, Losses];
const RESTORES: &[Feature] = &[Restores, NoRoom, Decisions, Network, Crashes];
#[rustfmt::skip]
const FOLDER: &[Feature] = &[
    Programs, Renames, Replacements, Texts, Documents, Groups, Ignores, Decisions, Rewinds, Moments, Parts, Purges,
    Guests, GuestRenames, Network, Crashes, DamagedDevices, LostEvents, RareScans, SmallLimits, Bursts, Rests,
];

/// Named sets of features. Each name is an option of `cargo xtask sim`.
pub const PRESETS: [(&str, &[&[Feature]]); 14] = [
    ("swarm", &[SWARM, &[Spaces]]),
    ("rewinds", &[SWARM, &[Rewinds]]),
    ("systems", &[SWARM, &[Systems]]),
    ("successions", &[SWARM, &[Successions, Keepers]]),
    ("own", &[SWARM, &[OwnDevices]]),
    ("teams", &[SWARM, &[Teams, Guests, LateDevices]]),
    ("restores", &[RESTORES]),
    ("renames", &[RESTORES, &[Renames]]),
    ("backups", &[SWARM, BACKUPS]),
    ("losses", &[SWARM, BACKUPS, &[DamagedBackups]]),
    ("stores", &[SWARM, BACKUPS, &[DamagedBackups, Stores]]),
    ("duels", &[&[Duels, Groups, Texts, Crashes, DamagedDevices]]),
    ("swaps", &[&[Duels, Swaps, Groups, Texts]]),
    ("close-ups", &[FOLDER, &[CloseUps]]),
];

impl Feature {
    /// Returns the features of one of the [`PRESETS`].
    #[must_use]
    pub fn preset(name: &str) -> Option<Vec<Self>> {
        PRESETS.iter().find(|(known, _)| *known == name).map(|(_, features)| features.concat())
    }
}

/// Returns the features that a world has of those that were chosen.
pub(super) fn of_chosen(chance: &mut Chance, chosen: &[Feature]) -> Vec<Feature> {
    let has_all = !chosen.contains(&CloseUps);
    chosen.iter().copied().filter(|it| has_all || *it == CloseUps || chance.one_in(3)).collect()
}

pub(super) fn draw(chance: &mut Chance) -> Vec<Feature> {
    let area = chance.pick(&AREAS);
    let rarity = if area.is_empty() { 1 } else { 3 };
    let mut on: Vec<Feature> = Vec::new();
    for (odds, features) in ODDS {
        on.extend(features.iter().filter(|feature| match area.contains(feature) {
            true => !chance.one_in(6),
            false => chance.one_in(odds * rarity),
        }));
    }
    for (feature, others) in UNLESS {
        if others.iter().any(|other| on.contains(other)) {
            on.retain(|it| *it != feature);
        }
    }
    on
}
