//! Files that a disk has changed.

use super::desk::*;
use super::harness::*;
use crate::*;

const GOOD: &[u8] = b"\0good";
const DAY_MS: u64 = 24 * 3600 * 1000;

fn with_damaged_film() -> Desk {
    let mut desk = Desk::with(&[("film", GOOD)]);
    desk.now_ms += 5_000;
    desk.vfs.set_clock(desk.now_ms - 1_000);
    desk.worker.begin_due(Due::Everything, desk.now_ms);
    desk.finish();
    assert!(desk.vfs.damage(&path("film"), 1));
    desk
}

/// Lets days pass, and returns the concerns after the work that is due then.
fn after_days(desk: &mut Desk, days: u64) -> Vec<Concern> {
    desk.now_ms += days * DAY_MS;
    desk.worker.begin_due(Due::Everything, desk.now_ms);
    desk.finish();
    desk.worker.folder.concerns().unwrap().into_values().collect()
}

#[test]
fn a_scrub_finds_damage_which_is_then_never_sent_and_becomes_an_old_version() {
    let mut desk = with_damaged_film();
    let (good, chunks) = file(GOOD);
    let damaged = desk.vfs.get(&path("film")).unwrap();
    assert_eq!(after_days(&mut desk, 29), []);
    assert_eq!(after_days(&mut desk, 2), [Concern::Damaged]);

    desk.vfs.rename(&path("film"), &path("clip"), Rename::NoReplace).unwrap();
    desk.vfs.open_or_create(&path("clip")).unwrap().set_meta(0o700, 1).unwrap();
    assert_eq!(after_days(&mut desk, 0), [Concern::Damaged]);
    assert!(
        matches!(&desk.sent[1..], [moved, Content::Deleted] if moved.same_bytes(&good)),
        "{:?}",
        desk.sent
    );

    desk.apply("clip", &good);
    desk.finish();
    desk.give(&chunks);
    assert_eq!(after_days(&mut desk, 0), [Concern::Mended]);
    assert_eq!(desk.vfs.get(&path("clip")).unwrap(), GOOD);
    assert!(has_chunk(&mut desk, &damaged));
    let Folder { vfs, index, .. } = &mut desk.worker.folder;
    let after_a_restart = crate::folder::damage::Damage::load(vfs, index).unwrap();
    assert_eq!(after_a_restart.past.get(&path("clip")), Some(&Concern::Mended));
}

#[test]
fn a_new_time_from_another_device_does_not_make_damage_an_edit() {
    let mut desk = with_damaged_film();
    let (mut touched, _) = file(GOOD);
    if let Content::File { mtime_ns, .. } = &mut touched {
        *mtime_ns += 7;
    }
    desk.apply("film", &touched);
    assert_eq!(after_days(&mut desk, 0), [Concern::Damaged]);
    assert!(desk.sent.iter().all(|sent| sent.same_bytes(&touched)), "{:?}", desk.sent);
}

fn has_chunk(desk: &mut Desk, bytes: &[u8]) -> bool {
    desk.worker.folder.read_chunk(&file(bytes).1[0].0).unwrap().is_some()
}

#[test]
fn a_file_that_a_program_has_open_waits_for_its_user() {
    for is_edit in [true, false] {
        let mut desk = with_damaged_film();
        desk.vfs.hold_open(&path("film"), true);
        assert!(!has_chunk(&mut desk, GOOD));
        assert_eq!(after_days(&mut desk, 0), [Concern::Altered]);
        let path = path("film");
        desk.worker.command(if is_edit { Command::Allow { path } } else { Command::Mend { path } });
        assert_eq!(after_days(&mut desk, 0), Vec::from_iter((!is_edit).then_some(Concern::Damaged)));
        assert_eq!(desk.sent.iter().any(|sent| !sent.same_bytes(&file(GOOD).0)), is_edit);
    }
}

#[test]
fn a_lost_version_shares_neither_damage_nor_a_private_file() {
    let mut desk = with_damaged_film();
    desk.vfs.hold_open(&path("film"), true);
    assert!(!has_chunk(&mut desk, GOOD));
    desk.worker.command(Command::KeepPrivate { path: path("secret") });
    desk.save("secret", b"for nobody");
    assert_eq!(after_days(&mut desk, 0), [Concern::Altered, Concern::Private]);
    ["film", "secret"].into_iter().for_each(|name| desk.worker.command(Command::Report { path: path(name) }));
    assert_eq!(after_days(&mut desk, 0), [Concern::Altered, Concern::Private]);
    assert!(desk.sent.iter().all(|sent| sent.same_bytes(&file(GOOD).0)));
}

#[test]
fn an_edit_that_keeps_size_and_time_is_not_damage() {
    let mut desk = with_damaged_film();
    let was = desk.vfs.stat(&path("film")).unwrap();
    desk.vfs.put(&path("film"), b"\0tags");
    desk.vfs.open_or_create(&path("film")).unwrap().set_meta(was.mode, was.mtime_ns).unwrap();
    assert!(!has_chunk(&mut desk, GOOD));
    assert_eq!(after_days(&mut desk, 0), []);
    assert!(desk.sent[1].same_bytes(&file(b"\0tags").0));
}

#[test]
fn a_scrub_finds_a_damaged_old_version() {
    let mut desk = with_damaged_film();
    desk.apply("film", &Content::Deleted);
    assert_eq!(after_days(&mut desk, 0), []);
    assert_eq!(after_days(&mut desk, 31), [Concern::OldVersionDamaged]);
}
