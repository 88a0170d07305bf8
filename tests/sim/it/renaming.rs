//! Edits and new files follow the renames of other devices (NODE-54).

use crate::keeping::content;
use crate::merging::{change, text, world_with};
use cs_folder::{Kind, Rename, Vfs, VfsFile};
use cs_proto::api::ConditionKind::RolledBack;
use cs_proto::api::{Reply, Request, SpaceState};
use cs_proto::wire::Message;
use cs_sim::scene::{conflicts, file, path, put};
use cs_sim::{Chance, World};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

const ADA: &str = "To: Ada\n\nTerms: 30 days\n\nStatus: open\n";
const BEN: &str = "To: Ben\n\nTerms: 30 days\n\nStatus: open\n";
const PAID: &str = "To: Ada\n\nTerms: 30 days\n\nStatus: paid\n";

fn rename(world: &mut World, node: usize, from: &str, to: &str) {
    world.edit(node, "/d", &[from, to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
}

fn scan(world: &mut World) {
    world.run_for(3 * SECOND).unwrap();
}

/// Returns two devices with `ADA` in `bills/bill`, which cannot reach each other.
fn apart(seed: u64) -> World {
    let mut world = world_with(seed, 1, "bills/bill", ADA);
    world.partition(|node| node == 0);
    world
}

/// Lets the devices meet. Returns the files that all of them have then.
fn meet(world: &mut World) -> BTreeMap<String, String> {
    scan(world);
    world.converge(LIMIT).unwrap();
    world.run_for(30 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    files(world, 0)
}

fn files(world: &World, node: usize) -> BTreeMap<String, String> {
    let contents = world.directory(node, "/d").unwrap().contents().into_iter();
    let files = contents.filter(|(at, (kind, ..))| *kind == Kind::File && *at != path("a/first"));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    files.map(|(path, (.., bytes))| (text(path.as_bytes()), text(&bytes))).collect()
}

#[track_caller]
fn ends_with(world: &mut World, expected: &[(&str, &str)]) {
    let expected = expected.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect();
    assert_eq!(meet(world), expected);
    assert_eq!(conflicts(world, 0), []);
}

/// Returns two devices with some files, a link and an empty directory in `bills`.
fn with_bills(seed: u64) -> World {
    let mut world = world_with(seed, 1, "bills/bill", ADA);
    (0..20).for_each(|n| put(&mut world, 0, &format!("bills/old/{n}"), format!("\0{n}").as_bytes()));
    world.edit(0, "/d", &["bills"], |vfs| {
        vfs.make_dir(&path("bills/empty")).unwrap();
        vfs.make_link(&path("bills/0"), b"bill").unwrap();
    });
    meet(&mut world);
    world
}

/// Renames a path on the first device. Its scans see the new name first, as one scan of both does.
pub(crate) fn rename_at_once(world: &mut World, from: &str, to: &str) {
    world.edit(0, "/d", &[to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
    world.run_for(SECOND / 5).unwrap();
    world.edit(0, "/d", &[from], |_| {});
}

/// Returns the inode of a path on the second device.
fn inode(world: &World, at: &str) -> u64 {
    world.directory(1, "/d").unwrap().stat(&path(at)).unwrap().inode
}

#[test]
#[cfg(feature = "long-tests")]
fn another_device_renames_the_same_file_or_directory() {
    let mut world = with_bills(20);
    let renames = [
        ("bills", "filed"),
        ("filed", "bills"),
        ("bills/old", "a/old"),
        ("bills/bill", "a/bill"),
        ("a/bill", "17"),
    ];
    for (from, to) in renames {
        let before = inode(&world, from);
        rename_at_once(&mut world, from, to);
        meet(&mut world);
        assert_eq!(inode(&world, to), before, "{from} to {to}");
    }
    assert_eq!(cs_folder::count_old_files(world.directory(1, "/d").unwrap()), 0);
}

#[test]
fn a_device_that_was_down_follows_two_renames_with_one() {
    let mut world = with_bills(21);
    let before = inode(&world, "bills");
    world.kill(1);
    for (from, to) in [("bills", "filed"), ("filed", "archive")] {
        rename_at_once(&mut world, from, to);
        world.run_for(60 * SECOND).unwrap();
    }
    meet(&mut world);
    assert_eq!(inode(&world, "archive"), before);
}

/// Returns two devices with more files in `bills/old`, and a round trip of 3 s.
fn far_apart(seed: u64, files: usize) -> World {
    let mut world = with_bills(seed);
    world.edit(0, "/d", &["bills"], |vfs| {
        (0..files)
            .for_each(|n| assert!(vfs.put(&path(&format!("bills/old/n{n}")), format!("\0n{n}").as_bytes())));
    });
    meet(&mut world);
    slow_down(&mut world, 3 * SECOND);
    world
}

fn slow_down(world: &mut World, round_trip: Duration) {
    world.slow_down(0, 1);
    world.slow_down(0, round_trip.div_duration_f64(world.round_trip(0, 1)) as u32);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_directory_moves_whole_into_one_that_is_moving_in_parts() {
    let mut world = far_apart(24, 600);
    let before = inode(&world, "bills/old");
    world.limit_uplink(0, 20_000);
    put(&mut world, 0, "filed/slow", &content(0, 5_000_000));
    for (from, to) in [("bills/bill", "filed/bill"), ("bills/old", "filed/old")] {
        rename_at_once(&mut world, from, to);
        world.run_for(90 * SECOND).unwrap();
    }
    assert_eq!(inode(&world, "filed/old"), before);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_directory_moves_whole_however_long_its_new_names_take_to_arrive() {
    let mut world = far_apart(19, 4_000);
    let before = inode(&world, "bills");
    for (from, to) in [("bills", "filed"), ("filed", "bills")] {
        world.kill(1);
        rename_at_once(&mut world, from, to);
        world.start_after(1, 90 * SECOND);
        world.run_for(LIMIT).unwrap();
        assert_eq!(inode(&world, to), before, "{to}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn files_wait_under_their_old_names_while_the_device_that_renamed_them_is_gone() {
    let mut world = far_apart(25, 600);
    let inodes = |world: &World| BTreeSet::from_iter(files(world, 1).keys().map(|it| inode(world, it)));
    let before = inodes(&world);
    for names in [&["bills", "filed"][..], &["filed", "bills"], &["bills", "x", "y"], &["y", "z", "x"]] {
        let known = world.spaces(1)[0].operations;
        world.kill(1);
        for pair in names.windows(2) {
            rename_at_once(&mut world, pair[0], pair[1]);
            world.run_for(60 * SECOND).unwrap();
        }
        world.start_after(1, SECOND);
        scan(&mut world);
        let has_begun = |_| world.run_for(SECOND / 2).is_ok() && world.spaces(1)[0].operations > known;
        assert!((0..200).any(has_begun));
        world.partition(|node| node == 0);
        world.run_for(300 * SECOND).unwrap();
        assert!(inodes(&world) == before && world.spaces(1)[0].held_deletions == 0, "apart: {names:?}");
        world.heal();
        world.run_for(LIMIT).unwrap();
        let paths = |node| world.directory(node, "/d").unwrap().contents().into_keys();
        assert!(inodes(&world) == before && paths(0).eq(paths(1)), "{names:?}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_third_device_moves_the_files_of_a_rename_that_its_peer_has_only_in_part() {
    let mut world = world_with(27, 2, "bills/bill", ADA);
    world.edit(0, "/d", &["bills"], |vfs| {
        (0..600).for_each(|n| assert!(vfs.put(&path(&format!("bills/{n}")), format!("\0{n}").as_bytes())));
    });
    meet(&mut world);
    slow_down(&mut world, 3 * SECOND);
    let inodes = |world: &World| {
        let vfs = world.directory(2, "/d").unwrap();
        BTreeSet::from_iter(files(world, 2).keys().map(|it| vfs.stat(&path(it)).unwrap().inode))
    };
    for (from, to) in [("bills", "filed"), ("filed", "bills")] {
        let (before, known) = (inodes(&world), world.spaces(1)[0].operations);
        (1..3).for_each(|node| world.kill(node));
        rename_at_once(&mut world, from, to);
        world.start_after(1, 60 * SECOND);
        world.run_for(61 * SECOND).unwrap();
        assert!((0..200).any(|_| world.run_for(SECOND / 2).is_ok() && world.spaces(1)[0].operations > known));
        world.partition(|node| node == 0);
        world.start_after(2, SECOND);
        world.run_for(LIMIT).unwrap();
        let third = world.spaces(2).remove(0);
        assert!((known + 1..known + 1_200).contains(&third.operations), "{to}: only a part has arrived");
        assert_eq!(third.held_deletions, 0, "{to}");
        world.heal();
        world.run_for(LIMIT).unwrap();
        // The list may have ended between the two halves of one file.
        assert!(
            before.difference(&inodes(&world)).count() <= 1 && files(&world, 0) == files(&world, 2),
            "{to}"
        );
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_large_rename_arrives_although_each_answer_takes_long() {
    // In the second case, the space seems so large that such a time is normal.
    for (round_trip, seems_large) in [(13, false), (36, true)] {
        let mut world = far_apart(26, 600);
        for node in (0..2).filter(|_| seems_large) {
            world.tamper(node, |mut message| {
                if let Message::Summary { holding: Some(holding), .. } = &mut message {
                    holding.known += 1_000_000;
                }
                Some(message)
            });
        }
        slow_down(&mut world, round_trip * SECOND);
        (0..300).for_each(|n| put(&mut world, 1, &format!("new/{n}"), b""));
        rename_at_once(&mut world, "bills", "filed");
        world.run_for(20 * round_trip * SECOND).unwrap();
        assert!(files(&world, 0) == files(&world, 1), "{round_trip} s");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_directory_with_an_edit_moves_in_parts() {
    for is_scanned in [true, false] {
        let mut world = with_bills(22);
        let before = inode(&world, "bills/old");
        let seen: &[&str] = if is_scanned { &["bills/bill"] } else { &[] };
        world.edit(1, "/d", seen, |vfs| assert!(vfs.put(&path("bills/bill"), PAID.as_bytes())));
        rename_at_once(&mut world, "bills", "filed");
        assert_eq!(meet(&mut world)["filed/bill"], PAID);
        assert_eq!(inode(&world, "filed/old"), before);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_power_cut_while_a_directory_moves_changes_nothing_else() {
    for after_ms in (0..1_200).step_by(60) {
        let mut world = with_bills(23 + after_ms);
        let moved = |(name, text): (String, String)| (name.replace("bills", "filed"), text);
        let expected = BTreeMap::from_iter(files(&world, 0).into_iter().map(moved));
        world.slow_disk(1, SECOND / 5);
        rename_at_once(&mut world, "bills", "filed");
        world.run_for(Duration::from_millis(after_ms)).unwrap();
        world.cut_power(1);
        assert_eq!(meet(&mut world), expected);
        assert!(inode(&world, "filed/empty") > 0 && inode(&world, "filed/0") > 0);
        assert_eq!(conflicts(&mut world, 0), []);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_follows_two_renames_whether_or_not_it_is_text() {
    for (seed, edit) in [(1, PAID), (2, "\0no text")] {
        let mut world = apart(seed);
        rename(&mut world, 0, "bills/bill", "bills/17");
        scan(&mut world);
        rename(&mut world, 0, "bills", "filed");
        put(&mut world, 1, "bills/bill", edit.as_bytes());
        ends_with(&mut world, &[("filed/17", edit)]);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_new_file_follows_the_rename_of_a_directory_whose_scan_was_killed() {
    let mut world = world_with(34, 1, "bills/bill", ADA);
    world.edit(0, "/d", &["bills"], |vfs| {
        (0..3_000).for_each(|n| assert!(vfs.put(&path(&format!("bills/{n}")), n.to_string().as_bytes())));
    });
    meet(&mut world);
    world.partition(|node| node == 0);
    put(&mut world, 1, "bills/new", BEN.as_bytes());
    let before = world.spaces(0)[0].operations;
    rename(&mut world, 0, "bills", "filed");
    while world.spaces(0)[0].operations < before + 3_000 {
        world.run_for(Duration::from_micros(100)).unwrap();
    }
    assert!(world.spaces(0)[0].operations < before + 5_000, "the scan must be under way");
    world.kill(0);
    world.start_after(0, SECOND);
    assert_eq!(meet(&mut world).get("filed/new").map(String::as_str), Some(BEN));
}

#[test]
fn a_late_edit_of_a_renamed_file_is_no_past_of_the_one_that_has_taken_its_name() {
    let mut world = world_with(33, 1, "bills/bill", ADA);
    put(&mut world, 0, "bills/draft", BEN.as_bytes());
    meet(&mut world);
    world.partition(|node| node == 0);
    rename(&mut world, 0, "bills/bill", "bills/old");
    rename(&mut world, 0, "bills/draft", "bills/bill");
    scan(&mut world);
    let edited = BEN.replace("30", "60");
    put(&mut world, 1, "bills/draft", edited.as_bytes());
    put(&mut world, 1, "bills/bill", PAID.as_bytes());
    ends_with(&mut world, &[("bills/bill", &edited), ("bills/old", PAID)]);

    world
        .ask(0, Request::Restore { space: None, path: "bills/bill".into(), version: None })
        .unwrap()
        .unwrap();
    ends_with(&mut world, &[("bills/bill", BEN), ("bills/old", PAID)]);

    // Nor is that one a past of the renamed file.
    let log = log(&mut world, Some("bills/old"));
    assert!(log.iter().all(|it| !it.contains("bills/draft")), "{log:?}");
    world.ask(0, Request::Restore { space: None, path: "bills/old".into(), version: None }).unwrap().unwrap();
    ends_with(&mut world, &[("bills/bill", BEN), ("bills/old", ADA)]);
}

#[test]
fn if_two_devices_rename_different_files_to_one_name_the_own_side_is_the_own_rename() {
    for (node, kept) in [(0, ADA), (1, BEN)] {
        let mut world = world_with(34, 1, "bills/bill", ADA);
        put(&mut world, 0, "bills/draft", BEN.as_bytes());
        meet(&mut world);
        world.partition(|node| node == 0);
        rename(&mut world, 0, "bills/bill", "bills/final");
        rename(&mut world, 1, "bills/draft", "bills/final");
        meet(&mut world);
        let resolve = Request::Resolve { space: None, path: "bills/final".into(), keep: "mine".into() };
        world.ask(node, resolve).unwrap().unwrap();
        ends_with(&mut world, &[("bills/final", kept)]);
    }
}

#[test]
fn an_edit_follows_the_rename_of_a_device_whose_clock_is_a_year_behind() {
    let mut world = world_with(32, 1, "bills/bill", ADA);
    world.kill(1);
    world.skew_clock(1, -365 * 24 * 3600 * 1000);
    rename(&mut world, 1, "bills", "filed");
    put(&mut world, 0, "bills/bill", PAID.as_bytes());
    world.start_after(1, 10 * SECOND);
    world.run_for(LIMIT).unwrap();
    assert_eq!(Vec::from_iter(files(&world, 0)), [("filed/bill".to_owned(), PAID.to_owned())]);
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_merges_with_those_before_and_after_the_rename() {
    for seed in 3..6 {
        let mut world = apart(seed);
        change(&mut world, 0, "bills/bill", "Ada", "Dr. Ada");
        scan(&mut world);
        rename(&mut world, 0, "bills/bill", "17");
        scan(&mut world);
        change(&mut world, 0, "17", "30", "60");
        put(&mut world, 1, "bills/bill", PAID.as_bytes());
        ends_with(&mut world, &[("17", &PAID.replace("Ada", "Dr. Ada").replace("30", "60"))]);
    }
}

#[test]
fn a_conflict_moves_with_its_file() {
    let mut world = apart(6);
    change(&mut world, 1, "bills/bill", "open", "paid");
    scan(&mut world);
    change(&mut world, 0, "bills/bill", "open", "late");
    meet(&mut world);
    rename(&mut world, 0, "bills/bill", "17");
    assert_eq!(Vec::from_iter(meet(&mut world).into_keys()), ["17"]);
    let found = conflicts(&mut world, 1);
    assert_eq!((found.len(), &*found[0].path, found[0].versions.len()), (1, "17", 2));
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_does_not_merge_into_the_file_that_took_the_name() {
    for (seed, is_scanned_between) in [(7, true), (8, false), (9, false), (10, false)] {
        let mut world = apart(seed);
        rename(&mut world, 0, "bills/bill", "17");
        if is_scanned_between {
            scan(&mut world);
        }
        put(&mut world, 0, "bills/bill", BEN.as_bytes());
        put(&mut world, 1, "bills/bill", PAID.as_bytes());
        ends_with(&mut world, &[("17", PAID), ("bills/bill", BEN)]);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn an_edit_stays_if_the_folder_shows_the_file_under_both_names() {
    let mut world = world_with(18, 2, "bills/bill", ADA);
    world.tamper(2, |message| Some(message).filter(|it| !matches!(it, Message::Chunk { .. })));
    rename(&mut world, 2, "bills/bill", "17");
    put(&mut world, 2, "bills/bill", BEN.as_bytes());
    scan(&mut world);
    world.destroy(2);
    world.run_for(LIMIT).unwrap();
    assert_eq!([text(&world, 0, "17"), text(&world, 0, "bills/bill")], [ADA, ADA]);

    put(&mut world, 0, "bills/bill", PAID.as_bytes());
    world.run_for(LIMIT).unwrap();
    for node in 0..2 {
        assert_eq!([text(&world, node, "17"), text(&world, node, "bills/bill")], [ADA, PAID]);
        assert_eq!((world.spaces(node)[0].files_wanted, conflicts(&mut world, node).len()), (0, 1));
    }
}

#[test]
fn an_edit_of_a_deleted_file_conflicts_with_a_new_one_of_its_name() {
    let mut world = apart(11);
    world.edit(0, "/d", &["bills/bill"], |vfs| vfs.remove_all(&path("bills/bill")));
    scan(&mut world);
    put(&mut world, 0, "bills/bill", BEN.as_bytes());
    put(&mut world, 1, "bills/bill", PAID.as_bytes());
    assert!([BEN, PAID].contains(&&*meet(&mut world)["bills/bill"]));
    assert_eq!(conflicts(&mut world, 0).len(), 1);
}

#[test]
fn a_slow_save_that_deletes_the_file_first_is_an_edit() {
    let long = format!("{ADA}\n1\n2\n3\n");
    let mut world = world_with(17, 1, "bill", &long);
    world.partition(|node| node == 0);
    world.edit(0, "/d", &["bill"], |vfs| vfs.remove_all(&path("bill")));
    scan(&mut world);
    put(&mut world, 0, "bill", long.replace("30", "60").as_bytes());
    change(&mut world, 1, "bill", "open", "paid");
    ends_with(&mut world, &[("bill", &long.replace("30", "60").replace("open", "paid"))]);
}

#[test]
fn edits_follow_two_files_that_change_places_while_the_node_is_down() {
    let mut world = world_with(12, 1, "x", ADA);
    put(&mut world, 0, "y", BEN.as_bytes());
    meet(&mut world);
    world.kill(0);
    world.edit(0, "/d", &[], |vfs| vfs.rename(&path("x"), &path("y"), Rename::Exchange).unwrap());
    change(&mut world, 1, "x", "open", "paid");
    change(&mut world, 1, "y", "30", "60");
    ends_with(&mut world, &[("x", &BEN.replace("30", "60")), ("y", PAID)]);
}

#[test]
fn a_save_that_leaves_a_backup_is_no_rename() {
    let mut world = apart(13);
    world.kill(0);
    rename(&mut world, 0, "bills/bill", "bills/bill.bak");
    put(&mut world, 0, "bills/bill", BEN.as_bytes());
    put(&mut world, 1, "bills/bill", PAID.as_bytes());
    ends_with(&mut world, &[("bills/bill", &PAID.replace("Ada", "Ben")), ("bills/bill.bak", ADA)]);
}

#[test]
fn new_and_ignored_files_follow_their_directory_and_the_mode_stays() {
    let mut world = world_with(14, 1, "bills/bill", ADA);
    let rules = ".env\n/bills/key\n";
    put(&mut world, 0, ".cosyncignore", rules.as_bytes());
    meet(&mut world);
    world.partition(|node| node == 0);
    rename(&mut world, 0, "bills", "filed");
    for name in ["bills/new/18", "bills/.env", "bills/key", "bills/bill~"] {
        put(&mut world, 1, name, BEN.as_bytes());
    }
    world.edit(1, "/d", &["bills/bill"], |vfs| {
        let file = vfs.open_or_create(&path("bills/bill")).unwrap();
        file.set_meta(0o664, file.stat().unwrap().mtime_ns).unwrap();
    });
    scan(&mut world);
    world.heal();
    world.run_for(60 * SECOND).unwrap();
    let names = |node| Vec::from_iter(files(&world, node).into_keys());
    assert_eq!(names(0), [".cosyncignore", "filed/bill", "filed/new/18"]);
    let with_own = [".cosyncignore", "bills/key", "filed/.env", "filed/bill", "filed/bill~", "filed/new/18"];
    assert_eq!(names(1), with_own, "a file that would be shared under the new name stays");
    assert_eq!(world.directory(1, "/d").unwrap().stat(&path("filed/bill")).unwrap().mode, 0o664);
    assert_eq!(world.spaces(1)[0].state, SpaceState::UpToDate);
}

#[test]
#[cfg(feature = "long-tests")]
fn ignored_files_stay_private_if_their_directory_gets_a_new_use_or_their_rules_an_edit() {
    type Edit = fn(&mut World);
    let cases: [(Edit, &str); 3] = [
        (|world| put(world, 0, "bills/new", b"\0"), "bills/key"),
        (|world| put(world, 0, "bills/.cosyncignore", b"other"), "bills/key"),
        (|world| put(world, 1, "bills/.cosyncignore", b"key\nother"), "filed/key"),
    ];
    for (case, (meanwhile, place)) in cases.into_iter().enumerate() {
        let mut world = with_bills(29);
        put(&mut world, 0, "bills/.cosyncignore", b"key");
        meet(&mut world);
        put(&mut world, 1, "bills/key", b"secret");
        world.partition(|node| node == 0);
        rename(&mut world, 0, "bills", "filed");
        meanwhile(&mut world);
        scan(&mut world);
        world.heal();
        for _ in 0..600 {
            world.edit(1, "/d", &["bills/key"], |_| {});
            world.run_for(SECOND / 10).unwrap();
        }
        world.run_for(LIMIT).unwrap();
        let keys = |node| Vec::from_iter(files(&world, node).into_keys().filter(|it| it.ends_with("key")));
        assert_eq!([keys(0), keys(1)], [&[][..], &[place]], "{case}");
        assert!(log(&mut world, None).iter().all(|path| !path.ends_with("key")));
    }
}

#[test]
fn an_edited_and_renamed_file_is_in_the_other_folder_at_all_times() {
    let mut world = apart(31);
    let photo = "\0".repeat(2 << 20);
    put(&mut world, 0, "bills/bill", photo.as_bytes());
    scan(&mut world);
    rename(&mut world, 0, "bills", "filed");
    scan(&mut world);
    // Its only copy cannot be read for a while.
    let folder = world.directory(0, "/d").unwrap().clone();
    folder.inject(cs_folder::Fault::Unreadable(path("filed/bill")));
    world.heal();
    for _ in 0..600 {
        world.run_for(SECOND / 10).unwrap();
        assert!(!files(&world, 1).is_empty());
    }
    folder.clear_faults();
    ends_with(&mut world, &[("filed/bill", &photo)]);
}

/// Returns the paths in the log of the second device.
fn log(world: &mut World, path: Option<&str>) -> Vec<String> {
    let request = Request::Log { space: None, path: path.map(str::to_owned), limit: 1000 };
    let Reply::Log { entries } = world.ask(1, request).unwrap().unwrap() else { panic!("no log") };
    entries.into_iter().map(|entry| entry.path).collect()
}

#[test]
fn an_edit_from_before_two_renames_is_listed_and_undone_under_the_new_name() {
    let mut world = world_with(30, 1, "bills/bill", ADA);
    put(&mut world, 0, "bills/bill", PAID.as_bytes());
    for (from, to) in [("bills", "filed"), ("filed/bill", "17")] {
        meet(&mut world);
        rename_at_once(&mut world, from, to);
    }
    put(&mut world, 0, "bills/bill", BEN.as_bytes());
    meet(&mut world);
    assert_eq!(log(&mut world, Some("17")), ["17", "filed/bill", "bills/bill", "bills/bill"]);
    world.ask(1, Request::Restore { space: None, path: "17".to_owned(), version: None }).unwrap().unwrap();
    ends_with(&mut world, &[("17", ADA), ("bills/bill", BEN)]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_directory_with_its_own_rules_shares_no_ignored_file_whether_it_moves_whole_or_in_parts() {
    for (is_down, is_edited) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut world = with_bills(28);
        put(&mut world, 0, "bills/.cosyncignore", b"key");
        meet(&mut world);
        ["bills/key", "bills/old/key"].into_iter().for_each(|name| put(&mut world, 1, name, b"secret"));
        scan(&mut world);
        let before = inode(&world, "bills");
        if is_edited {
            world.edit(1, "/d", &[], |vfs| assert!(vfs.put(&path("bills/bill"), PAID.as_bytes())));
        }
        if is_down {
            world.kill(1);
            world.start_after(1, 30 * SECOND);
        }
        rename_at_once(&mut world, "bills", "filed");
        for _ in 0..600 {
            // A watcher also reports what the node itself changes.
            world.edit(1, "/d", &["bills/key"], |_| {});
            world.run_for(SECOND / 10).unwrap();
        }
        world.run_for(LIMIT).unwrap();
        let keys = |node| Vec::from_iter(files(&world, node).into_keys().filter(|it| it.ends_with("key")));
        assert_eq!([keys(0), keys(1)], [&[][..], &["filed/key", "filed/old/key"]], "{is_down} {is_edited}");
        assert_eq!(inode(&world, "filed") == before, !is_edited);
    }
}

#[test]
fn directories_that_two_devices_move_into_each_other_come_to_rest() {
    let mut world = world_with(15, 1, "x/ada", ADA);
    put(&mut world, 0, "y/ben", BEN.as_bytes());
    meet(&mut world);
    world.partition(|node| node == 0);
    rename(&mut world, 0, "x", "y/x");
    rename(&mut world, 1, "y", "x/y");
    ends_with(&mut world, &[("x/y/ben", BEN), ("y/x/ada", ADA)]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_dies_while_its_edit_follows_loses_nothing() {
    for after_ms in (0..1_500).step_by(150) {
        let mut world = apart(16);
        rename(&mut world, 0, "bills/bill", "17");
        put(&mut world, 1, "bills/bill", PAID.as_bytes());
        scan(&mut world);
        world.heal();
        world.run_for(Duration::from_millis(after_ms)).unwrap();
        world.cut_power(1);
        ends_with(&mut world, &[("17", PAID)]);
    }
}

/// Three notes begin equal but for their titles. One device renames them, also to each other's
/// former names. All devices edit lines that no other edit changes.
#[test]
#[cfg(feature = "long-tests")]
fn after_random_renames_every_edit_is_in_its_own_note() {
    const LINES: usize = 20;
    // In the first three, a rename was found late, or versions merged on their way.
    for seed in [47, 80, 241].into_iter().chain(0..cs_sim::sample_or_full(8, 200)) {
        let mut chance = Chance::new(seed, "renames");
        let body: String = (0..LINES).map(|line| format!("line {line}\n\n")).collect();
        let mut notes = [0, 1, 2].map(|note| format!("note {note}\n\n{body}"));
        let mut world = world_with(200 + seed, 2, "n0.md", &notes[0]);
        (1..3).for_each(|note| put(&mut world, 0, &format!("n{note}.md"), notes[note].as_bytes()));
        meet(&mut world);
        for line in 0..LINES {
            let (node, note) = (chance.index(3), chance.index(3));
            let name_on = |world: &World, node| {
                files(world, node).into_iter().find(|(_, text)| text.starts_with(&format!("note {note}")))
            };
            if let Some((name, _)) = name_on(&world, node) {
                let (from, to) = (format!("line {line}\n"), format!("n{node} wrote {line}\n"));
                change(&mut world, node, &name, &from, &to);
                notes[note] = notes[note].replace(&from, &to);
            }
            scan(&mut world);
            let free = format!("n{}.md", chance.index(5));
            if let Some((name, _)) = name_on(&world, 0).filter(|_| text(&world, 0, &free).is_empty()) {
                rename(&mut world, 0, &name, &free);
            }
            match chance.below(4) {
                0 => world.heal(),
                1 => {
                    let alone = chance.index(3);
                    world.partition(|node| node == alone);
                }
                _ => {}
            }
            world.run_for(Duration::from_millis(600 + chance.below(2_000))).unwrap();
        }
        let mut found = Vec::from_iter(meet(&mut world).into_values());
        found.sort();
        assert_eq!(found, notes, "seed {seed}");
        assert_eq!(conflicts(&mut world, 0).len(), 0, "seed {seed}");
    }
}

/// Three devices with slow disks create, edit, rename and delete files and directories at once (NODE-121).
#[test]
#[cfg(feature = "long-tests")]
fn nobody_waits_for_a_version_that_nobody_has() {
    for seed in cs_sim::seeds(8, 200) {
        let (mut world, mut chance) = (world_with(500 + seed, 2, "d0/f0.md", ADA), Chance::new(seed, "slow"));
        (0..3).for_each(|node| world.slow_disk(node, chance.span(SECOND / 2)));
        for step in 0..200 {
            let node = chance.index(3);
            let contents = world.directory(node, "/d").unwrap().contents();
            let mut any = |kind| {
                let all =
                    Vec::from_iter(contents.iter().filter(|(_, it)| it.0 == kind).map(|(path, _)| path));
                all.get(chance.index(9973) % all.len().max(1))
                    .map_or("none".into(), |it| String::from_utf8_lossy(it.as_bytes()))
            };
            let (file, dir, into) = (any(Kind::File), any(Kind::Dir), any(Kind::Dir));
            let into = if into.matches('/').count() < 2 && chance.one_in(2) {
                format!("{into}/")
            } else {
                String::new()
            };
            let [new, new_dir] =
                [format!("{into}f{}.md", chance.below(12)), format!("{into}d{}", chance.below(6))];
            let (line, kind) = (format!("line {step}\n"), chance.below(20));
            let added = format!("{}{line}", text(&world, node, &file));
            let names = [&*file, &*dir, &new, &new_dir];
            println!("{:?}: {kind} on n{node} with {names:?}", world.now());
            let touched: &[usize] = match kind {
                0..4 => &[2],
                4..9 | 12 | 13 => &[0],
                9..12 => &[0, 2],
                14..17 => &[1, 3],
                _ => &[3],
            };
            world.edit(node, "/d", &Vec::from_iter(touched.iter().map(|at| names[*at])), |vfs| match kind {
                0..4 => _ = vfs.put(&path(&new), line.as_bytes()),
                4..9 => _ = vfs.put(&path(&file), added.as_bytes()),
                9..12 => _ = vfs.rename(&path(&file), &path(&new), Rename::NoReplace),
                12 | 13 => vfs.remove_all(&path(&file)),
                14..17 if !path(&dir).holds(&path(&new_dir)) => {
                    _ = vfs.rename(&path(&dir), &path(&new_dir), Rename::NoReplace)
                }
                _ => _ = vfs.make_dir(&path(&new_dir)),
            });
            if chance.one_in(30) && world.is_up(node) {
                world.kill(node);
                world.start_after(node, chance.span(10 * SECOND));
            }
            world.run_for(chance.span(SECOND)).unwrap();
        }
        for _ in 0..2 {
            world.run_for(60 * SECOND).unwrap();
            world.converge(LIMIT).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
            for conflict in conflicts(&mut world, 0) {
                world.ask_now(0, Request::Resolve { space: None, path: conflict.path, keep: "both".into() });
            }
        }
        assert_eq!(conflicts(&mut world, 1), [], "seed {seed}");
    }
}

#[test]
fn an_ignored_file_follows_its_directory_when_another_takes_its_place() {
    let mut world = world_with(32, 1, ".cosyncignore", ".env");
    for (name, text) in [("live/page", "one"), ("next/page", "two")] {
        put(&mut world, 0, name, text.as_bytes());
    }
    world.run_for(10 * SECOND).unwrap();
    put(&mut world, 1, "live/.env", b"of one");
    put(&mut world, 1, "next/.env", b"of two");
    rename(&mut world, 0, "live", "old");
    rename(&mut world, 0, "next", "live");
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(["old/.env", "live/.env"].map(|name| files(&world, 1)[name].clone()), ["of one", "of two"]);
}

/// Returns two devices with a file in each of the directories `live` and `next`, which cannot reach each other.
fn apart_with_two_directories() -> World {
    let mut world = world_with(33, 1, "live/one", ADA);
    put(&mut world, 0, "next/two", BEN.as_bytes());
    meet(&mut world);
    world.partition(|node| node == 0);
    world
}

fn swap(world: &mut World, node: usize) {
    world.edit(node, "/d", &["live", "next"], |vfs| {
        vfs.rename(&path("live"), &path("next"), Rename::Exchange).unwrap();
    });
    scan(world);
}

#[test]
fn new_files_follow_a_directory_whose_name_is_used_again() {
    for name in ["next", "old"] {
        let mut world = apart_with_two_directories();
        if name == "next" {
            swap(&mut world, 0);
        } else {
            rename(&mut world, 0, "live", "old");
            scan(&mut world);
            rename(&mut world, 0, "next", "live");
        }
        put(&mut world, 1, "live/new", b"new");
        put(&mut world, 1, "live/inner/deep", b"deep");
        meet(&mut world);
        put(&mut world, 1, "live/later", b"later");
        let [one, new, deep] = ["one", "new", "inner/deep"].map(|file| format!("{name}/{file}"));
        let expected =
            [(&*one, ADA), (&new, "new"), (&deep, "deep"), ("live/two", BEN), ("live/later", "later")];
        ends_with(&mut world, &expected);
    }
}

#[test]
fn a_file_that_is_renamed_over_another_replaces_it_in_the_renamed_directory() {
    let mut world = world_with(41, 1, "bills/bill", ADA);
    put(&mut world, 0, "bills/new", BEN.as_bytes());
    meet(&mut world);
    world.partition(|node| node == 0);
    let [from, to] = ["bills/new", "bills/bill"];
    world.edit(0, "/d", &[from, to], |vfs| {
        vfs.remove_all(&path(to));
        vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
    });
    rename(&mut world, 1, "bills", "paid");
    scan(&mut world);
    world.converge(LIMIT).unwrap();
    assert_eq!(meet(&mut world).get("paid/bill").map(String::as_str), Some(BEN));
    assert_eq!(conflicts(&mut world, 0), []);
}

#[test]
fn the_same_swap_on_two_devices_happens_once() {
    let mut world = apart_with_two_directories();
    put(&mut world, 0, "live/page", b"first");
    put(&mut world, 0, "next/page", b"second");
    meet(&mut world);
    world.partition(|node| node == 0);
    swap(&mut world, 0);
    swap(&mut world, 1);
    ends_with(
        &mut world,
        &[("next/one", ADA), ("next/page", "first"), ("live/two", BEN), ("live/page", "second")],
    );
}

#[test]
fn a_new_file_under_a_name_that_a_rename_has_freed_follows_its_directory() {
    let mut world = world_with(70, 1, "bills/bill", ADA);
    put(&mut world, 0, "bills/other", PAID.as_bytes());
    rename(&mut world, 0, "bills/bill", "old");
    meet(&mut world);
    world.partition(|node| node == 0);
    put(&mut world, 0, "bills/bill", BEN.as_bytes());
    scan(&mut world);
    rename(&mut world, 1, "bills", "invoices");
    ends_with(&mut world, &[("invoices/bill", BEN), ("invoices/other", PAID), ("old", ADA)]);
}

#[test]
fn each_side_of_a_renamed_conflict_stays_with_its_author() {
    for (renamer, decider) in [(0, 0), (0, 1), (1, 0)] {
        let mut world = world_with(31, 1, "old", "\0base");
        let settle = |world: &mut World| world.run_for(30 * SECOND).unwrap();
        world.partition(|node| node == 0);
        for node in [0, 1] {
            put(&mut world, node, "old", &[0, node as u8]);
            settle(&mut world);
        }
        world.heal();
        settle(&mut world);
        let [old, new] = ["old", "new"].map(path);
        world.edit(renamer, "/d", &["old", "new"], |vfs| vfs.rename(&old, &new, Rename::NoReplace).unwrap());
        settle(&mut world);
        let sides = conflicts(&mut world, decider).remove(0).versions;
        assert_eq!(sides.iter().filter(|side| side.mine).count(), 1, "{sides:?}");
        world
            .ask(decider, Request::Resolve { space: None, path: "new".into(), keep: "mine".into() })
            .unwrap()
            .unwrap();
        settle(&mut world);
        assert_eq!(file(&world, 0, "new"), Some(vec![0, decider as u8]));
    }
}

#[test]
fn a_file_that_only_an_exception_in_its_directory_shares_leaves_the_old_name() {
    for is_whole in [true, false] {
        let mut world = world_with(3, 1, ".cosyncignore", "*.key");
        put(&mut world, 0, "d/.cosyncignore", b"!*.key");
        put(&mut world, 0, "d/k.key", b"key");
        meet(&mut world);
        if !is_whole {
            put(&mut world, 1, "d/.lock", b"keeps the directory from moving whole");
            put(&mut world, 1, ".cosync/ignore", b".lock");
            scan(&mut world);
        }
        rename(&mut world, 0, "d", "e");
        world.run_for(60 * SECOND).unwrap();
        assert_eq!([file(&world, 1, "d/k.key"), file(&world, 1, "e/k.key")], [None, Some(b"key".to_vec())]);
    }
}

#[test]
fn equal_files_that_swap_back_and_forth_are_no_rollback() {
    let mut world = world_with(3, 1, "live/one", "same");
    for name in ["live/two", "next/one", "next/two"] {
        put(&mut world, 0, name, b"same");
        scan(&mut world);
    }
    for _ in 0..4 {
        swap(&mut world, 0);
        assert_eq!(
            cs_sim::scene::conditions(&mut world, 0)
                .conditions
                .iter()
                .filter(|it| it.kind == RolledBack)
                .count(),
            0
        );
    }
}
