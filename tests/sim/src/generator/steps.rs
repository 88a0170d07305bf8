//! All kinds of steps that a random script has.

use super::tree::Kind::{Database, Dir, Document, File, Repository, Text};
use super::tree::PRIVATE_FILES;
use super::{Draw, Feature, Feature::*, GUEST_SPACE, PRIVATE_NAMES, Role};
use crate::stage::{LINES, ODD_NAMES};
use crate::{Action, Action::*, Change, Onto, StoreFault};

/// A function that draws one kind of step.
pub(super) type Make = fn(&mut Draw) -> Action;

/// The feature that a step needs, its usual weight, and its kind.
type Row = (Feature, usize, Make);

#[rustfmt::skip]
pub(super) const STEPS: &[Row] = &[
    (Files, 12, |d| Write { node: d.node, space: d.space, path: d.tree.path(&[File]), len: d.len() }),
    (Files, 3, |d| Delete { node: d.node, space: d.space, path: d.tree.path(&[File, File, File, File, Dir]) }),
    (Programs, 4, |d| edit(d, |_| Change::Append)),
    (Programs, 8, |d| edit(d, |at| Change::Patch { at })),
    (Programs, 4, |d| edit(d, |at| Change::PatchAndKeepTime { at })),
    (Programs, 4, |d| edit(d, |at| Change::SaveByRename { at })),
    (Programs, 3, |d| edit(d, |number| Change::Chmod { mode: [0o600, 0o640, 0o644, 0o755][number % 4] })),
    (Programs, 1, |d| WriteLog { node: d.node, space: d.space, path: d.tree.path(&[File]) }),
    (Renames, 8, |d| rename(d, &[File, File, File, Dir], Onto::FreeName)),
    (Replacements, 6, |d| rename(d, &[File, Dir, Text, Document, Repository, Database], Onto::FreeName)),
    (Replacements, 4, |d| rename(d, &[File, File, Text], Onto::Another)),
    (Replacements, 2, |d| rename(d, &[File, Dir, Text], Onto::Exchange)),
    (Replacements, 2, |d| {
        let (from, to) = d.tree.rename(&[File], false);
        ReuseInode { node: d.node, space: d.space, from, to }
    }),
    (Texts, 8, |d| Type { node: d.node, space: d.space, path: d.tree.path(&[Text]), line: d.chance.index(LINES) }),
    (Documents, 12, |d| Put { node: d.node, space: d.space, path: d.tree.path(&[Document]) }),
    (Documents, 3, |d| EditDocument { node: d.node, space: d.space, path: d.tree.path(&[Document]) }),
    (Groups, 4, |d| Commit { node: d.node, space: d.space, path: d.tree.path(&[Repository]) }),
    (Groups, 2, |d| Configure { node: d.node, space: d.space, path: d.tree.path(&[Repository]) }),
    (Groups, 2, |d| {
        AddProgram { node: d.node, space: d.space, path: d.tree.path(&[Repository]), is_hook: d.chance.one_in(2) }
    }),
    (Groups, 1, |d| AllowPrograms { node: d.node, space: d.space }),
    (Groups, 4, |d| {
        Transact { node: d.node, space: d.space, path: d.tree.path(&[Database]), closes: d.chance.one_in(2) }
    }),
    (Ignores, 5, ignore),
    (Ignores, 1, |d| Release { node: d.node, space: d.space }),
    (Ignores, 6, |d| {
        Write { node: d.node, space: d.space, path: d.tree.somewhere(d.chance.pick(&PRIVATE_FILES)), len: 9 }
    }),
    (Ignores, 3, |d| MoveOut { node: d.node, space: d.space, is_saved_again: d.chance.one_in(2) }),

    (Decisions, 3, |d| {
        Resolve { node: d.node, space: d.space, keep: d.chance.pick(&["mine", "theirs", "newest", "both"]).into() }
    }),
    (Decisions, 2, |d| Pause { node: d.node, space: d.space, paused: d.chance.one_in(2) }),
    (Rewinds, 1, |d| Remove { node: d.node, space: d.space, path: d.tree.path(&[File, File, Dir]) }),
    (Rewinds, 1, |d| RejectDeletions { node: d.node, space: d.space }),
    (Rewinds, 3, |d| Rewind { node: d.node, space: d.space, ago_ms: d.chance.below(30_000) }),
    (Rewinds, 2, |d| {
        let path = d.tree.path(&[File, Dir, Dir]);
        RewindPath { node: d.node, space: d.space, path, ago_ms: d.chance.below(30_000) }
    }),
    (Rewinds, 2, |d| Restore { node: d.node, space: d.space, path: d.tree.path(&[File, File, Dir, Text]) }),
    (Rewinds, 2, |d| Overwrite { node: d.node, space: d.space, paths: d.tree.files() }),
    (Rewinds, 1, |d| UndoOverwrite { node: d.node, space: d.space }),
    (Rewinds, 1, |d| AcceptOverwrites { node: d.node, space: d.space }),
    (Moments, 2, |d| NoteMoment { node: d.node, space: d.space }),
    (Moments, 1, |d| NameMoment { node: d.node, space: d.space }),
    (Moments, 4, |d| ReturnToMoment { node: d.node, space: d.space, moment: d.chance.index(8) }),
    (Parts, 9, |d| Free { node: d.node, space: d.space, path: d.tree.path(&[File, File, File, Dir]) }),
    (Parts, 4, |d| Fetch { node: d.node, space: d.space, path: d.tree.path(&[File, File, File, Dir]) }),
    (Purges, 3, |d| Purge { node: d.node, space: d.space, path: d.tree.path(&[File, File, File, Dir]) }),
    (Purges, 1, |d| Prune { node: d.node, space: d.space }),

    (Members, 3, |d| {
        let newcomer = d.machine();
        d.admission(d.node, newcomer, d.space)
    }),
    (Members, 1, |d| Revoke { node: d.node, space: d.space, who: d.machine() }),
    (Members, 1, |d| AcceptRevoked { node: d.node, space: d.space }),
    (OwnDevices, 3, |d| CallOwn { node: d.node, other: d.one(&[Role::Device]) }),
    (OwnDevices, 3, |d| ShareWithOwn { node: d.node, space: d.later_space() }),
    (OwnDevices, 6, |d| AcceptOffer { node: d.one(&[Role::Device]), space: d.later_space() }),
    (OwnDevices, 6, |d| Write { node: d.node, space: d.later_space(), path: d.tree.path(&[File]), len: 100 }),
    (OwnDevices, 1, |d| Disown { node: d.node, who: d.one(&[Role::Device]) }),
    (OwnDevices, 4, |d| RevokeOwn { node: d.node, who: d.one(&[Role::Device]), is_apart: d.chance.one_in(2) }),
    (Teams, 3, |d| AttachHub { node: d.node, server: d.one(&[Role::Server]) }),
    (Teams, 2, |d| AttachHub { node: d.one(&[Role::Guest, Role::LateDevice]), server: d.one(&[Role::Server]) }),
    (Teams, 1, |d| TakeOutHub { node: d.node, server: d.one(&[Role::Server]) }),
    (Teams, 3, |d| InviteTeam { node: d.node }),
    (Teams, 1, |d| WithdrawOthers { node: d.node }),
    (Teams, 1, |d| Revoke { node: d.node, space: 0, who: d.one(&[Role::Device, Role::LateDevice]) }),
    (Teams, 3, |d| ComeBack { node: d.one(&[Role::Device, Role::LateDevice]) }),
    (Guests, 4, |d| Write { node: d.one(&[Role::Guest]), space: GUEST_SPACE, path: file_of_guests(d), len: 100 }),
    (Guests, 1, |d| Delete { node: d.one(&[Role::Guest]), space: GUEST_SPACE, path: file_of_guests(d) }),
    (Guests, 1, |d| {
        let [from, to] = [file_of_guests(d), file_of_guests(d)];
        Rename { node: d.one(&[Role::Guest]), space: GUEST_SPACE, from, to, onto: Onto::FreeName }
    }),
    (GuestRenames, 1, |d| {
        let (from, to) = d.tree.rename_guest_dir();
        Rename { node: d.node, space: 0, from, to, onto: Onto::FreeName }
    }),
    (GuestRenames, 1, |d| {
        let (from, to) = d.tree.cross_guest_rename();
        Rename { node: d.node, space: 0, from, to, onto: Onto::FreeName }
    }),
    (Successions, 4, |d| Succeed { node: d.node, space: d.space, without: None }),
    (Successions, 2, |d| Succeed { node: d.node, space: d.space, without: Some(d.one(&[Role::Device])) }),
    (Successions, 16, |d| Follow { node: d.machine(), space: d.space }),

    (Keepers, 1, |d| MakePaperKey { node: d.node }),
    (Stores, 4, |d| Attach { node: d.node, space: 0, store: d.store() }),
    (Stores, 6, disturb),
    (Stores, 6, |d| Disturb { store: d.store(), fault: StoreFault::None }),
    (CopiedStores, 1, |d| CopyDisk { node: d.node }),
    (CopiedStores, 1, |d| MoveDisk { node: d.node }),
    (Drills, 3, |d| Drill { node: d.node, store: d.store(), lost: d.number() }),
    (Losses, 4, |d| Destroy { node: d.node, space: 0 }),
    (Losses, 2, |d| Lose { node: d.node, space: 0, by: d.one(&[Role::Device]) }),
    (Losses, 1, |_| Recover { space: 0 }),

    (Network, 3, |d| Sleep { node: d.machine(), asleep: d.chance.one_in(2) }),
    // The bootstrap node keeps its address. Otherwise devices that all move could not find each other.
    (Network, 1, |d| Move { node: d.machine().max(1), down_ms: d.down_ms() }),
    (Network, 2, |d| DropSession { a: d.machine(), b: d.machine() }),
    (Network, 2, |d| Cut { from: d.machine(), to: d.machine() }),
    (Network, 1, |d| Partition { sides: d.chance.below(u64::MAX) }),
    (Network, 2, |d| Partition { sides: 1 << (d.node % 64) }),
    (Network, 4, |_| Heal),
    (Crashes, 4, |d| Kill { node: d.machine(), down_ms: d.down_ms() }),
    (Crashes, 4, |d| CutPower { node: d.machine(), down_ms: d.down_ms() }),
    (Crashes, 2, |d| Stop { node: d.machine(), down_ms: d.down_ms() }),
    (Crashes, 2, |d| FillDisk { node: d.machine(), full: d.chance.one_in(2) }),
    (Crashes, 2, |d| FailFolders { node: d.node }),
    (Crashes, 1, |d| Skew { node: d.machine(), skew_ms: d.chance.below(600_000) as i64 - 300_000 }),
    (Restores, 7, |d| BackUp { node: d.machine() }),
    (Restores, 6, |d| {
        SetBack { node: d.machine(), age: d.chance.index(4), is_whole: d.chance.one_in(3), down_ms: d.down_ms() }
    }),
    (DamagedBackups, 3, |d| DamageKeeper { node: d.one(&[Role::Keeper]), file: d.number(), bit: d.number() as u64 }),
    (DamagedBackups, 2, |d| {
        DamageStore { store: d.store(), object: d.number(), bit: d.chance.one_in(2).then(|| d.number()) }
    }),
    (DamagedDevices, 3, damage),
    (DamagedDevices, 1, |d| DamageUnread { node: d.node, space: d.space, path: d.tree.path(&[File]), at: d.number() }),
    (DamagedDevices, 2, |d| DamageLog { node: d.node, before_end: d.chance.below(8_000) }),
    (DamagedDevices, 1, |d| LoseIndex { node: d.node, down_ms: d.chance.below(8_000) }),
    (DamagedDevices, 1, |d| AllowDamage { node: d.node, space: d.space, path: d.tree.path(&[File]) }),
    (LostEvents, 4, |d| LoseEvents { node: d.node, loses: d.chance.one_in(2) }),

    (Systems, 10, |d| WriteProgram { node: d.node, space: d.space, path: d.tree.path(&[File]) }),
    (Systems, 8, |d| WriteOdd { node: d.node, space: d.space, name: d.chance.index(ODD_NAMES.len()) }),
    (Systems, 8, |d| {
        HoldOpen { node: d.node, space: d.space, path: d.tree.path(&[File]), is_shared: d.chance.one_in(2) }
    }),
    (Systems, 8, |d| Evict { node: d.node, space: d.space, path: d.tree.path(&[File]) }),
    (Systems, 5, |d| CloseFiles { node: d.node }),
    (Moves, 2, |d| MoveFolder { node: d.node, space: d.space }),
    (Rests, 4, |d| if d.chance.one_in(20) { Idle } else { Rest }),
];

/// The further kinds of steps of which each close-up has some.
#[rustfmt::skip]
pub(super) const AT_SUBJECT: [Make; 9] = [
    |d| {
        let path = d.tree.path(&[d.tree.subject.unwrap_or(File)]);
        Edit { node: d.node, space: d.space, path, change: Change::Chmod { mode: 0o600 } }
    },
    |d| rename(d, &[File, Dir], Onto::FreeName),
    |d| rename(d, &[File, Dir], Onto::Exchange),
    |d| Delete { node: d.node, space: d.space, path: d.tree.path(&[File, Dir]) },
    |d| Restore { node: d.node, space: d.space, path: d.tree.path(&[File, Dir]) },
    |d| Free { node: d.node, space: d.space, path: d.tree.path(&[File, Dir]) },
    |d| Rewind { node: d.node, space: d.space, ago_ms: d.chance.below(10_000) },
    |d| Partition { sides: 1 << (d.node % 64) },
    |_| Rest,
];

/// Returns an ordinary change of what a close-up is about.
pub(super) fn edit_subject(draw: &mut Draw) -> Action {
    let subject = draw.tree.subject.unwrap_or(File);
    let path = draw.tree.path(&[subject]);
    edit_of(draw, subject, (draw.node, draw.space), path)
}

/// Returns an ordinary change of a path.
pub(super) fn edit_of(
    draw: &mut Draw,
    kind: super::tree::Kind,
    (node, space): (usize, usize),
    path: String,
) -> Action {
    match kind {
        Dir | File => Write { node, space, path, len: draw.len() },
        Text => Type { node, space, path, line: draw.chance.index(LINES) },
        Document if draw.chance.one_in(3) => EditDocument { node, space, path },
        Document => Put { node, space, path },
        Repository => Commit { node, space, path },
        Database => Transact { node, space, path, closes: draw.chance.one_in(2) },
    }
}

fn edit(draw: &mut Draw, change: fn(usize) -> Change) -> Action {
    Edit { node: draw.node, space: draw.space, path: draw.tree.path(&[File]), change: change(draw.number()) }
}

fn rename(draw: &mut Draw, kinds: &[super::tree::Kind], onto: Onto) -> Action {
    let (from, to) = draw.tree.rename(kinds, onto != Onto::FreeName);
    Rename { node: draw.node, space: draw.space, from, to, onto }
}

fn file_of_guests(draw: &mut Draw) -> String {
    File.name(draw.chance.index(3))
}

fn damage(draw: &mut Draw) -> Action {
    let (path, at) = (draw.tree.path(&[File]), draw.number());
    let path = if draw.has(Ignores) && at % 3 == 0 { cs_folder::IGNORE_FILE.to_owned() } else { path };
    DamageFile { node: draw.node, space: draw.space, path, at }
}

fn ignore(draw: &mut Draw) -> Action {
    let path = match draw.chance.one_in(4) {
        true => ".cosync/ignore".to_owned(),
        false => draw.tree.somewhere(cs_folder::IGNORE_FILE),
    };
    let name = draw.chance.pick(&PRIVATE_NAMES).to_owned();
    Ignore { node: draw.node, space: draw.space, path, name, is_listed: !draw.chance.one_in(4) }
}

fn disturb(draw: &mut Draw) -> Action {
    use StoreFault::{Away, Flaky, Full, OnlyAt, Slow};
    Disturb { store: draw.store(), fault: draw.chance.pick(&[Slow, Flaky, Full, Away, OnlyAt(draw.node)]) }
}
