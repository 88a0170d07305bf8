//! Random scripts with many machines, several spaces and all kinds of faults.

use cs_folder::Traits;

use crate::Chance;
use crate::script::{Action, Means, Script, Step};
use crate::stage::{FILES, LINES, ODD_NAMES, OF_GUESTS};
use crate::{BUCKET, DISK, StoreFault};

/// Maximum number of spaces in a script.
const SPACES: usize = 3;

/// Returns a random script for this many machines. They first share and join without faults, and
/// then go through random actions.
#[must_use]
pub fn swarm(seed: u64, nodes: usize, actions: usize) -> Script {
    let mut chance = Chance::new(seed, "swarm");
    let spaces = (nodes / 4).clamp(1, SPACES);
    let mut steps = vec![Step { after_ms: 3_000, action: Action::Share { node: 0, space: 0 } }];
    for space in 1..spaces {
        steps.push(Step { after_ms: 200, action: Action::Share { node: space, space } });
    }
    for node in 0..nodes {
        // Every machine is in one space, some in several.
        for space in 0..spaces {
            let is_home = node % spaces == space;
            if node != space && (is_home || chance.one_in(8)) {
                let means = if chance.one_in(3) { Means::Code } else { Means::Invitation };
                let action = Action::Join { inviter: space, node, space, means };
                steps.push(Step { after_ms: 100 + chance.below(300), action });
            }
        }
    }
    for _ in 0..actions {
        let after_ms = if chance.one_in(4) { chance.below(4_000) } else { chance.below(250) };
        steps.push(Step { after_ms, action: action(&mut chance, nodes, spaces) });
    }
    Script { seed, nodes, steps }
}

/// Returns the script of [`swarm`], with a rewind after about every fourth write.
#[must_use]
pub fn rewinds(seed: u64, nodes: usize, actions: usize) -> Script {
    let (mut chance, mut steps) = (Chance::new(seed, "rewinds"), Vec::new());
    for step in swarm(seed, nodes, actions).steps {
        steps.push(step.clone());
        if let Action::Write { space, .. } = step.action
            && chance.one_in(4)
        {
            let action = Action::Rewind { node: chance.index(nodes), space, ago_ms: chance.below(30_000) };
            steps.push(Step { after_ms: chance.below(2_000), action });
        }
    }
    Script { seed, nodes, steps }
}

/// Returns the script of [`swarm`], or for an even seed that of [`backups`], in which devices take
/// over the space now and then. Each user follows at a time of their own.
#[must_use]
pub fn successions(seed: u64, nodes: usize, actions: usize) -> Script {
    let (mut chance, mut steps) = (Chance::new(seed, "successions"), Vec::new());
    let kind = if seed.is_multiple_of(2) { backups } else { swarm };
    for step in kind(seed, nodes, actions).steps {
        let (node, space) = (chance.index(nodes), 0);
        let added = match chance.below(20) {
            0 => Some(Action::Succeed { node, space, without: None }),
            1 => Some(Action::Succeed { node, space, without: Some(chance.index(2)) }),
            2..6 => Some(Action::Follow { node, space }),
            _ => None,
        };
        // The checks read the members from the last root, so it must survive.
        steps.extend(Some(step).filter(|step| !matches!(step.action, Action::Destroy { .. })));
        steps.extend(added.map(|action| Step { after_ms: chance.below(2_000), action }));
    }
    Script { seed, nodes, steps }
}

fn action(chance: &mut Chance, nodes: usize, spaces: usize) -> Action {
    let (node, other) = (chance.index(nodes), chance.index(nodes));
    let space = chance.index(spaces);
    let down_ms = if chance.one_in(3) { chance.below(40_000) } else { chance.below(2_000) };
    match chance.below(100) {
        0..6 => Action::Type { node, space, text: chance.index(3), line: chance.index(LINES) },
        6..9 => Action::EditDocument { node, space, document: chance.index(4) },
        9..11 => Action::Resolve { node, space, keep: ["mine", "theirs", "newest", "both"][chance.index(4)] },
        11..34 => {
            let len = if chance.one_in(12) { 200_000 + chance.index(1_000_000) } else { chance.index(3_000) };
            Action::Write { node, space, file: chance.index(FILES), len }
        }
        34..42 => Action::Delete { node, space, file: chance.index(FILES + 2) },
        // Directories are only renamed to directories. A file and a directory of the same name
        // would need a person to choose.
        42..43 => {
            let from = FILES + chance.index(2);
            Action::Rename { node, space, from, to: from ^ 1 }
        }
        43..48 => Action::Rename { node, space, from: chance.index(FILES), to: chance.index(FILES) },
        48..64 => Action::Put { node, space, document: chance.index(4) },
        64..67 => {
            let means = if chance.one_in(2) { Means::Code } else { Means::Invitation };
            Action::Join { inviter: other, node, space, means }
        }
        67..68 => Action::Revoke { node, space, who: other },
        68..70 => Action::Pause { node, space, paused: chance.one_in(2) },
        70..71 if chance.one_in(2) => Action::BackUp { node },
        70..71 => Action::SetBack { node, age: 0, is_whole: chance.one_in(2), down_ms },
        71..75 => Action::Kill { node, down_ms },
        75..79 => Action::CutPower { node, down_ms },
        79..81 => Action::Stop { node, down_ms },
        81..84 => Action::Sleep { node, asleep: !chance.one_in(3) },
        // The bootstrap node keeps its address. Otherwise devices that all move at once could not
        // find each other.
        84..85 => Action::Move { node: node.max(1), down_ms },
        85..87 => Action::FillDisk { node, full: chance.one_in(2) },
        87..88 => Action::Skew { node, skew_ms: chance.below(600_000) as i64 - 300_000 },
        88..90 => Action::FailFolders { node },
        90..92 => Action::DropSession { a: node, b: other },
        92..95 => Action::Cut { from: node, to: other },
        95..97 => Action::Partition {
            sides: u64::from_le_bytes(chance.bytes()[..8].try_into().expect("eight bytes")),
        },
        _ => Action::Heal,
    }
}

/// Number of files in a script of [`restores`]. With so few, most are in conflict at some time.
const CONTESTED: usize = 5;

/// Returns a random script in which machines without room for old versions edit a few files, and
/// are restored from backups again and again.
#[must_use]
pub fn restores(seed: u64, nodes: usize, actions: usize) -> Script {
    let mut chance = Chance::new(seed, "restores");
    let mut steps = vec![
        Step { after_ms: 0, action: Action::EvictAtOnce },
        Step { after_ms: 3_000, action: Action::Share { node: 0, space: 0 } },
    ];
    let join = |node| Action::Join { inviter: 0, node, space: 0, means: Means::Invitation };
    steps.extend((1..nodes).map(|node| Step { after_ms: 300, action: join(node) }));
    steps.extend((0..nodes).map(|node| Step { after_ms: 5_000, action: Action::BackUp { node } }));
    for _ in 0..actions {
        let after_ms = if chance.one_in(3) { chance.below(6_000) } else { chance.below(250) };
        steps.push(Step { after_ms, action: around_restores(&mut chance, nodes) });
    }
    Script { seed, nodes, steps }
}

fn around_restores(chance: &mut Chance, nodes: usize) -> Action {
    let (node, space, file) = (chance.index(nodes), 0, chance.index(CONTESTED));
    let down_ms = 1 + if chance.one_in(3) { chance.below(20_000) } else { chance.below(1_000) };
    match chance.below(100) {
        0..40 => Action::Write { node, space, file, len: 100 + chance.index(100) },
        40..46 => Action::Delete { node, space, file },
        46..48 => Action::Rename { node, space, from: file, to: chance.index(CONTESTED) },
        48..51 => Action::Resolve { node, space, keep: ["mine", "theirs", "newest"][chance.index(3)] },
        51..65 => Action::BackUp { node },
        65..77 => Action::SetBack { node, age: chance.index(4), is_whole: chance.one_in(3), down_ms },
        77..85 => Action::Kill { node, down_ms },
        85..88 => Action::FillDisk { node, full: chance.one_in(2) },
        88..89 => Action::FailFolders { node },
        89..93 => Action::Partition { sides: 1 << node },
        _ => Action::Heal,
    }
}

/// The space that guests get in a script of [`backups`].
const PART: usize = 1;

/// Returns a random script with keepers, a guest and a device without the history. It mixes all
/// actions of [`swarm`] with those that remove content, and checks the promises of a backup.
///
/// Machine 0 is only the bootstrap node. Machine 1 shares the space.
#[must_use]
pub fn backups(seed: u64, nodes: usize, actions: usize) -> Script {
    let mut chance = Chance::new(seed, "backups");
    let mut steps = vec![
        Step { after_ms: 3_000, action: Action::Share { node: 1, space: 0 } },
        Step { after_ms: 500, action: Action::Write { node: 1, space: 0, file: OF_GUESTS, len: 10 } },
        Step { after_ms: 0, action: Action::Overwrite { node: 1, space: 0 } },
    ];
    steps.extend(
        (2..nodes).filter(|_| !chance.one_in(4)).map(|node| Step { after_ms: 700, action: admit(1, node) }),
    );
    steps.push(Step { after_ms: 1_000, action: Action::MakePaperKey { node: 1 } });
    steps.push(Step { after_ms: 0, action: Action::NoteMoment { node: 1, space: 0 } });
    for _ in 0..actions {
        let after_ms = if chance.one_in(4) { chance.below(6_000) } else { chance.below(250) };
        let action = match chance.one_in(3) {
            true => around_backups(&mut chance, nodes),
            false => match action(&mut chance, nodes, 1) {
                Action::Join { inviter, node, .. } if node > 1 => admit(inviter, node),
                Action::Join { .. } => Action::Heal,
                other => other,
            },
        };
        // Content spreads within seconds. So a wrong yes shows only if an edit cannot leave.
        if let Action::Destroy { node, space } = action
            && chance.one_in(3)
        {
            let write = Action::Write { node, space, file: chance.index(FILES), len: 100 };
            let cut_off = [Action::Partition { sides: 1 << node }, write];
            steps.extend(cut_off.map(|action| Step { after_ms: 0, action }));
        }
        steps.push(Step { after_ms, action });
    }
    Script { seed, nodes, steps }
}

/// Returns the script of [`backups`] with damage on keepers, repeated recoveries, named moments, undone
/// overwrites, and revocations by devices that are behind.
#[must_use]
pub fn losses(seed: u64, nodes: usize, actions: usize) -> Script {
    let (mut chance, mut script) = (Chance::new(seed, "losses"), backups(seed, nodes, actions));
    for mut step in std::mem::take(&mut script.steps) {
        let (node, space) = (chance.index(nodes) | 1, 0);
        let (file, bit) = (chance.index(1_000), chance.below(1 << 32));
        let added = match (&step.action, chance.below(100)) {
            (Action::Overwrite { .. }, 0..60) => Some(Action::UndoOverwrite { node, space }),
            (Action::Revoke { .. }, 0..60) => Some(Action::AcceptRevoked { node, space }),
            (_, 0..3) => Some(Action::DamageKeeper { node: 2 + 2 * chance.index(2), file, bit }),
            (_, 3) => Some(Action::Recover { space }),
            _ => None,
        };
        match step.action {
            Action::NoteMoment { node, space } if chance.one_in(2) => {
                step.action = Action::NameMoment { node, space }
            }
            Action::Destroy { node: lost, space } if chance.one_in(2) => {
                let write = Action::Write { node: lost, space, file: chance.index(FILES), len: 100 };
                let behind = [Action::Partition { sides: 1 << node }, write];
                script.steps.extend(behind.map(|action| Step { after_ms: 0, action }));
                step = Step { after_ms: 20_000, action: Action::Lose { node: lost, space, by: node } };
            }
            _ => {}
        }
        script.steps.push(step);
        script.steps.extend(added.map(|action| Step { after_ms: chance.below(8_000), action }));
    }
    script
}

/// Returns the script of [`losses`] with a disk, a bucket or both, which are slow, fail and lose objects.
/// With an odd seed, they take the place of the other keepers.
#[must_use]
pub fn stores(seed: u64, nodes: usize, actions: usize) -> Script {
    let (mut chance, mut script) = (Chance::new(seed, "stores"), losses(seed, nodes, actions));
    let all = [&[DISK][..], &[BUCKET], &[DISK, BUCKET]][chance.index(3)];
    script.steps.retain(|step| seed.is_multiple_of(2) || !matches!(step.action, Action::Keep { .. }));
    let rest = script.steps.split_off(2);
    script.steps.push(Step { after_ms: 500, action: Action::Attach { node: 1, space: 0, store: all[0] } });
    for step in rest {
        script.steps.push(step);
        let (node, store) = (chance.index(nodes) | 1, all[chance.index(all.len())]);
        let faults = [
            StoreFault::Slow,
            StoreFault::Flaky,
            StoreFault::Full,
            StoreFault::Away,
            StoreFault::OnlyAt(node),
        ];
        let (object, bit) = (chance.index(1_000), chance.index(1 << 30));
        let action = match chance.below(100) {
            0..5 => Action::Attach { node, space: 0, store },
            5..13 => Action::Disturb { store, fault: faults[chance.index(faults.len())] },
            13..20 => Action::Disturb { store, fault: StoreFault::None },
            20..22 => Action::DamageStore { store, object, bit: chance.one_in(2).then_some(bit) },
            _ => continue,
        };
        script.steps.push(Step { after_ms: chance.below(4_000), action });
    }
    script
}

/// Returns the action by which a machine enters the space. Its number decides as what.
fn admit(inviter: usize, node: usize) -> Action {
    let space = 0;
    match node % 7 {
        0 | 2 | 4 => Action::Keep { inviter, node, space },
        5 => Action::JoinLate { inviter, node, space },
        6 => Action::JoinAsGuest { inviter: 1, node, space, part: PART },
        _ => Action::Join { inviter, node, space, means: Means::Invitation },
    }
}

fn around_backups(chance: &mut Chance, nodes: usize) -> Action {
    // Devices have odd numbers, and a machine that recovers gets the next free one.
    let (node, space) = (if chance.one_in(5) { nodes } else { chance.index(nodes) | 1 }, 0);
    let file = chance.index(FILES + 2);
    match chance.below(100) {
        0..22 => Action::Free { node, space, file },
        22..30 => Action::Fetch { node, space, file },
        30..36 => Action::Purge { node, space, file },
        36..43 => Action::Overwrite { node, space },
        43..44 => Action::AcceptOverwrites { node, space },
        44..52 => Action::Write { node, space, file: OF_GUESTS + chance.index(3), len: 100 },
        52..58 => Action::Write { node: 6, space: PART, file: 1 + chance.index(2), len: 100 },
        58..63 => Action::Revoke { node, space, who: chance.index(nodes) },
        63..66 => Action::MakePaperKey { node },
        66..69 => Action::Rewind { node, space, ago_ms: chance.below(30_000) },
        69..71 => Action::Prune { node, space },
        71..78 => Action::NoteMoment { node, space },
        78..86 => Action::ReturnToMoment { node, space, moment: chance.index(8) },
        _ => Action::Destroy { node, space },
    }
}

/// Returns the script of [`restores`], in which half of the actions are replaced by renames of the
/// few files and their directories, and by cuts during which other machines edit them.
#[must_use]
pub fn renames(seed: u64, nodes: usize, actions: usize) -> Script {
    let (mut chance, mut script) = (Chance::new(seed, "renames"), restores(seed, nodes, actions));
    let first = script.steps.len() - actions;
    for step in &mut script.steps[first..] {
        let (node, space, dir) = (chance.index(nodes), 0, FILES + chance.index(2));
        let [from, to] = [(); 2].map(|()| chance.index(2 * CONTESTED));
        match chance.below(20) {
            0..6 => step.action = Action::Rename { node, space, from, to },
            6 | 7 => step.action = Action::Rename { node, space, from: dir, to: dir ^ 1 },
            8 => step.action = Action::Delete { node, space, file: dir },
            9 => step.action = Action::Partition { sides: 1 << node },
            _ => {}
        }
    }
    script
}

/// Returns the script of [`swarm`] for machines with Linux, Windows and macOS. Users also write
/// executable files and names that not all disks can hold. Programs keep files open, and clouds
/// leave placeholders.
#[must_use]
pub fn systems(seed: u64, nodes: usize, actions: usize) -> Script {
    let mut chance = Chance::new(seed, "systems");
    let disks = [Traits::LINUX, Traits::WINDOWS, [Traits::APFS, Traits::HFS_PLUS][chance.index(2)]];
    let first = chance.index(disks.len());
    let install = |node| Action::Install { node, traits: disks[(first + node) % disks.len()] };
    let mut steps: Vec<Step> = (0..nodes).map(|node| Step { after_ms: 0, action: install(node) }).collect();
    for step in swarm(seed, nodes, actions).steps {
        steps.push(step);
        let (node, space, file) = (chance.index(nodes), 0, chance.index(CONTESTED));
        let action = match chance.below(30) {
            0..3 => Action::WriteProgram { node, space, file },
            3..6 => Action::WriteOdd { node, space, name: chance.index(ODD_NAMES.len()) },
            6..9 => Action::Rename { node, space, from: file, to: chance.index(2 * CONTESTED) },
            9..11 => Action::Write { node, space, file, len: 100 },
            11..14 => Action::HoldOpen { node, space, file, is_shared: chance.one_in(2) },
            14..16 => Action::CloseFiles { node },
            16..19 => Action::Evict { node, space, file },
            _ => continue,
        };
        steps.push(Step { after_ms: chance.below(2_000), action });
    }
    Script { seed, nodes, steps }
}
