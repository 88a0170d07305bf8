//! Work in a repository or database follows its rename (NODE-119).

use cs_folder::{MemVfs, Rename, Vfs};
use cs_proto::api::{Access, Request};
use cs_sim::World;
use cs_sim::scene::{conflicts, path, put};

use crate::groups::{Device, SECOND, apart, converge, devices};
use crate::rewinding::rewind;

fn rename(device: &mut Device<'_>) {
    for (from, to) in [("p", "q"), ("db", "base")] {
        let rename = |vfs: &MemVfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap();
        device.0.edit(device.1, "/d", &[from, to], rename);
    }
}

fn work(device: &mut Device<'_>) {
    device.commit(2);
    device.log(2);
}

#[test]
fn a_repository_moves_with_its_directory_and_work_in_it_goes_on() {
    let mut world = devices(24, &[Access::Write]);
    let inode = |world: &World, dir| {
        world.directory(1, "/d").unwrap().stat(&path(&format!("{dir}/.git"))).unwrap().inode
    };
    for (from, to) in [("p", "q"), ("q", "p")] {
        let before = inode(&world, from);
        crate::renaming::rename_at_once(&mut world, from, to);
        converge(&mut world);
        assert_eq!(inode(&world, to), before);
    }
    Device(&mut world, 1).commit(2);
    converge(&mut world);
    let mut device = Device(&mut world, 0);
    assert_eq!((device.conflicts().len(), device.reachable("p/.git/refs")), (0, [1, 2].into()));
}

#[test]
fn a_repository_and_a_database_get_back_a_state_from_before_their_rename() {
    let mut world = devices(28, &[Access::Write]);
    Device(&mut world, 0).log(2);
    converge(&mut world);
    Device(&mut world, 0).commit(2);
    Device(&mut world, 0).checkpoint(3);
    converge(&mut world);
    rename(&mut Device(&mut world, 0));
    converge(&mut world);
    for name in ["q/.git", "base"] {
        world.ask(1, Request::Restore { space: None, path: name.into(), version: None }).unwrap().unwrap();
    }
    converge(&mut world);
    for node in 0..2 {
        let device = Device(&mut world, node);
        assert_eq!((device.reachable("q/.git/refs"), device.database("base")), ([1].into(), (1, Some(2))));
    }
}

#[test]
fn a_freed_repository_stays_whole_on_the_other_device_if_its_directory_is_renamed_or_deleted() {
    for is_renamed in [true, false] {
        let mut world = devices(29, &[Access::Write]);
        let tags = |top: &str| path(&format!("{top}/.git/refs/tags"));
        world.edit(0, "/d", &["p/.git/refs/tags"], |vfs| vfs.make_dir(&tags("p")).unwrap());
        // The first device lacks a side of this conflict.
        apart(&mut world, |device| device.checkpoint(2), |device| device.checkpoint(3));
        crate::freeing::free(&mut world, 1, "p/.git", 1);
        let mut device = Device(&mut world, 1);
        if is_renamed {
            let rename = |vfs: &MemVfs| vfs.rename(&path("p"), &path("q"), Rename::NoReplace).unwrap();
            device.0.edit(1, "/d", &["p", "q"], rename);
        } else {
            device.remove("p");
        }
        world.run_for(90 * SECOND).unwrap();
        let top = if is_renamed { "q" } else { "p" };
        assert!(world.directory(0, "/d").unwrap().stat(&tags(top)).is_ok(), "{top}");
        assert_eq!(Device(&mut world, 0).reachable(&format!("{top}/.git/refs")), [1].into());
    }
}

#[test]
fn a_fetch_follows_the_rename_of_its_repository() {
    let mut world = devices(26, &[Access::Write]);
    apart(&mut world, rename, |device| {
        device.refresh_index(1);
        device.branch("remotes/origin/main", 7);
    });
    converge(&mut world);
    for node in 0..2 {
        assert!(world.directory(node, "/d").unwrap().stat(&path("p")).is_err());
        let mut device = Device(&mut world, node);
        assert_eq!((device.conflicts().len(), device.reachable("q/.git/refs")), (0, [1, 7].into()));
    }
}

/// NODE-119.
#[test]
#[cfg(feature = "long-tests")]
fn work_on_a_repository_and_a_database_follows_their_rename() {
    let mut world = devices(21, &[Access::Write]);
    apart(&mut world, rename, work);
    converge(&mut world);
    for node in 0..2 {
        let mut device = Device(&mut world, node);
        assert_eq!(device.conflicts(), [""; 0]);
        assert_eq!((device.reachable("q/.git/refs"), device.database("base")), ([1, 2].into(), (1, Some(2))));
        assert_eq!(device.text("q/file2").as_deref(), Some("of commit 2"));
        assert_eq!(["p/.git/HEAD", "p/file2", "db", "db-wal"].map(|it| device.text(it)), [const { None }; 4]);
    }
}

#[test]
fn work_follows_a_rename_and_stays_out_of_the_clone_that_has_the_old_name() {
    let mut world = devices(27, &[Access::Write]);
    let rename_and_clone = |device: &mut Device<'_>| {
        let files = device.0.directory(0, "/d").unwrap().contents();
        rename(device);
        device.0.run_for(10 * SECOND).unwrap();
        for (at, (.., bytes)) in files.iter().filter(|(at, it)| path("p").holds(at) && !it.2.is_empty()) {
            put(device.0, 0, &at.to_string(), bytes);
        }
        device.checkpoint(7);
    };
    apart(&mut world, rename_and_clone, work);
    converge(&mut world);
    for node in 0..2 {
        let mut device = Device(&mut world, node);
        assert_eq!(device.conflicts(), [""; 0]);
        assert_eq!(
            ["q/.git/refs", "p/.git/refs"].map(|it| device.reachable(it)),
            [[1, 2].into(), [1].into()]
        );
        assert_eq!(["q/file2", "p/file2"].map(|it| device.text(it).is_some()), [true, false]);
        assert_eq!(device.text(&format!("p/.git/objects/{:040}", 2)), None, "the clone has got the commit");
        assert_eq!(["base", "db"].map(|it| device.database(it)), [(1, Some(2)), (7, None)]);
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_that_are_found_after_the_rename_of_their_repository_has_arrived_follow_it() {
    let (mut world, names) =
        (devices(25, &[Access::Write]), Vec::from_iter((0..8).map(|n| format!("note{n}"))));
    names.iter().for_each(|name| Device(&mut world, 0).put(&format!("p/{name}"), name));
    converge(&mut world);
    world.kill(1);
    rename(&mut Device(&mut world, 0));
    names.iter().for_each(|name| Device(&mut world, 1).put(&format!("p/{name}"), "edited"));
    Device(&mut world, 1).commit(2);
    world.slow_opening(1, 5 * SECOND);
    world.start_after(1, 20 * SECOND);
    world.run_for(90 * SECOND).unwrap();
    let device = Device(&mut world, 0);
    assert_eq!(
        Vec::from_iter(names.iter().filter_map(|name| device.text(&format!("q/{name}")))),
        ["edited"; 8]
    );
}

#[test]
#[cfg(feature = "long-tests")]
fn work_follows_a_rename_again_while_a_program_has_the_database_open() {
    let mut world = devices(26, &[Access::Write]);
    assert!(world.directory(1, "/d").unwrap().hold_open(&path("db"), true));
    apart(&mut world, rename, |device| device.log(2));
    Device(&mut world, 1).log(3);
    world.run_for(90 * SECOND).unwrap();
    world.directory(1, "/d").unwrap().clear_faults();
    converge(&mut world);
    let mut device = Device(&mut world, 0);
    assert_eq!(
        (device.conflicts().len(), device.database("base"), device.text("db")),
        (0, (1, Some(3)), None)
    );
}

#[test]
#[cfg(feature = "long-tests")]
fn a_setting_that_follows_a_rename_replaces_no_other_edit() {
    const CONFIG: &str = "p/.git/config";
    for is_changed_there in [true, false] {
        let mut world = devices(28, &[Access::Write]);
        Device(&mut world, 0).put(CONFIG, "[user]\nname = nobody\n");
        converge(&mut world);
        let change_and_rename = |device: &mut Device<'_>| {
            if is_changed_there {
                device.put(CONFIG, "[user]\nname = first\n");
                device.0.run_for(5 * SECOND).unwrap();
            }
            rename(device);
        };
        apart(&mut world, change_and_rename, |device| device.put(CONFIG, "[user]\nname = second\n"));
        let expected = Vec::from_iter(is_changed_there.then_some("q/.git/config"));
        assert_eq!(Device(&mut world, 0).conflicts(), expected);
        assert_eq!(Device(&mut world, 0).text("q/.git/config").unwrap(), "[user]\nname = second");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn work_in_an_open_database_follows_a_rename_whose_old_name_is_used_again() {
    let mut world = devices(27, &[Access::Write]);
    assert!(world.directory(1, "/d").unwrap().hold_open(&path("db"), true));
    Device(&mut world, 1).put("db-wal", "");
    world.run_for(20 * SECOND).unwrap();
    // The log leaves last, and the other device takes that deletion for its own.
    world.edit(0, "/d", &["base", "db"], |vfs| {
        vfs.rename(&path("db"), &path("base"), Rename::NoReplace).unwrap();
        assert!(vfs.put(&path("db"), format!("SQLite format 3\0{:<496}", 7).as_bytes()));
    });
    world.run_for(SECOND / 4).unwrap();
    Device(&mut world, 0).remove("db-wal");
    world.run_for(10 * SECOND).unwrap();
    Device(&mut world, 1).checkpoint(2);
    world.directory(1, "/d").unwrap().clear_faults();
    world.run_for(90 * SECOND).unwrap();
    for node in 0..2 {
        let mut device = Device(&mut world, node);
        let found = (device.conflicts().len(), device.database("base"), device.database("db"));
        assert_eq!(found, (0, (2, None), (7, None)));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_side_that_loses_against_a_deletion_or_a_changed_rename_gets_a_name_of_its_own() {
    let remove = |device: &mut Device<'_>| ["p", "db"].iter().for_each(|it| device.remove(it));
    let renamed_first = |device: &mut Device<'_>| {
        rename(device);
        device.0.run_for(5 * SECOND).unwrap();
        device.put("q/.git/HEAD", "ref: refs/heads/other\n");
        device.put("base-wal", "1 9");
    };

    for (seed, first, shown) in
        [(22, remove as fn(&mut Device<'_>), "deleted"), (23, renamed_first, "renamed to")]
    {
        let mut world = devices(seed, &[Access::Write]);
        apart(&mut world, first, work);
        assert!(Device(&mut world, 1).text("p/file2").is_some(), "it stays until the decision");
        let listed = conflicts(&mut world, 0);
        assert!(listed.iter().all(|it| it.versions[0].what.contains(shown)), "{listed:?}");
        let [repository, database] = ["p/.git", "db"].map(|root| {
            Device(&mut world, 0).resolve(root, "mine").unwrap().rsplit('`').nth(1).unwrap().to_owned()
        });
        world.run_for(30 * SECOND).unwrap();
        world.ask_now(1, Request::Deletions { space: None, accept: true });
        converge(&mut world);
        let device = Device(&mut world, 0);
        assert_eq!(device.reachable(&format!("{repository}/.git/refs")), [1, 2].into());
        assert_eq!((device.database(&database), device.text("p/.git/HEAD")), ((1, Some(2)), None));
    }
}

#[test]
fn a_repository_that_is_kept_against_its_rename_keeps_its_working_files() {
    let mut world = devices(28, &[Access::Write]);
    let commit_and_rename = |device: &mut Device<'_>| {
        device.commit(3);
        rename(device);
    };
    apart(&mut world, commit_and_rename, |device| device.commit(2));
    world.run_for(60 * SECOND).unwrap();
    let keep = Request::Resolve { space: None, path: "p/.git".to_owned(), keep: "mine".to_owned() };
    world.ask(1, keep).unwrap().unwrap();
    converge(&mut world);
    for node in 0..2 {
        let device = Device(&mut world, node);
        assert_eq!(
            ["p/.git/refs", "q/.git/refs"].map(|it| device.reachable(it)),
            [[1, 2].into(), [1, 3].into()]
        );
        let files = ["p/file1", "p/file2", "q/file2", "q/file3"].map(|it| device.text(it).is_some());
        assert_eq!(files, [true, true, false, true]);
    }
}

#[test]
fn work_and_new_files_follow_the_renames_that_a_rewind_undoes() {
    const FETCHED: &str = "0000000000000000000000000000000000000009";
    let mut world = devices(22, &[Access::Write]);
    let at = world.unix_ms(0);
    world.run_for(5 * SECOND).unwrap();
    rename(&mut Device(&mut world, 0));
    converge(&mut world);
    Device(&mut world, 1).put(&format!("q/.git/objects/{FETCHED}"), " 9");
    converge(&mut world);
    let work = |device: &mut Device<'_>| {
        device.put("q/.git/refs/heads/fetched", FETCHED);
        device.put("q/new", "not committed");
        device.put("base-wal", "1 2");
    };
    apart(&mut world, |device| assert_eq!(rewind(device.0, 0, at), []), work);
    world.run_for(60 * SECOND).unwrap();
    for node in 0..2 {
        let mut device = Device(&mut world, node);
        assert_eq!(device.conflicts(), [""; 0]);
        assert_eq!((device.reachable("p/.git/refs"), device.database("db")), ([1, 9].into(), (1, Some(2))));
        assert_eq!(device.text("p/new").as_deref(), Some("not committed"));
        assert!(
            ["q", "base", "base-wal"].iter().all(|it| device
                .0
                .directory(node, "/d")
                .unwrap()
                .stat(&path(it))
                .is_err())
        );
    }
}
