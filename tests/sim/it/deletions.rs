//! Deletions by others: small ones are applied, and large ones are held back for the user to
//! decide, unless the content is elsewhere.

use crate::renaming::rename_at_once;
use cs_proto::api::{Access, Call, HeldDeletion, HeldQuery, Reply, Request, Response};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{file, path, put, world_of};

use cs_folder::{Vfs, VfsFile};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(300);

/// Returns two nodes with these files, which are too old to be short-lived.
fn pair(seed: u64, names: &[String]) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    names.iter().for_each(|name| put(&mut world, 0, name, format!("content of {name}").as_bytes()));
    world.run_for(65 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world
}

fn names(directory: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{directory}f{number}")).collect()
}

fn remove(world: &mut World, node: usize, name: &str) {
    world.edit(node, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
}

fn held(world: &mut World, node: usize) -> Vec<HeldDeletion> {
    match world.ask_now(node, Request::HeldDeletions { space: None }) {
        Some(Ok(Reply::Deletions { deletions })) => deletions,
        other => panic!("{other:?}"),
    }
}

fn there(world: &World, node: usize, names: &[String]) -> usize {
    names.iter().filter(|name| file(world, node, name).is_some()).count()
}

#[test]
#[cfg(feature = "long-tests")]
fn a_slow_removal_deletes_no_more_elsewhere_than_a_fast_one() {
    let names = names("", 120);
    let mut world = pair(40, &names);
    for name in &names {
        remove(&mut world, 0, name);
        world.run_for(SECOND / 4).unwrap();
    }
    world.run_for(20 * SECOND).unwrap();
    let left = there(&world, 1, &names);
    assert!(left >= 90, "{left} of 120 files are left");
    let held = held(&mut world, 1);
    assert_eq!(held.len(), left);
    assert!(held.iter().all(|deletion| deletion.author == world.id(0).to_string()));
}

#[test]
#[cfg(feature = "long-tests")]
fn pages_list_each_held_deletion_once() {
    let mut world = pair(39, &names("dir/", 1_100));
    remove(&mut world, 0, "dir");
    world.run_for(30 * SECOND).unwrap();
    let mut page = |after| match world.call_now(1, Call::HeldPage(build!(HeldQuery { after }))) {
        Some(Ok(Response::HeldPage(page))) => page,
        other => panic!("{other:?}"),
    };
    let first = page(None);
    let last = page(first.next);
    assert_eq!((first.files, first.deletions.len(), last.next), (1_100, 1_000, None));
    assert_eq!([first.deletions, last.deletions].concat(), held(&mut world, 1));
}

#[test]
#[cfg(feature = "long-tests")]
fn short_lived_files_do_not_count_towards_a_large_deletion() {
    let (temporary, lasting) = (names("t", 12), names("l", 12));
    let mut world = pair(47, &names("", 1));
    for (names, life, left) in [(&temporary, 5, 0), (&lasting, 70, 12)] {
        names.iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
        world.run_for(life * SECOND).unwrap();
        assert_eq!(there(&world, 1, names), 12);
        // The only older file is saved meanwhile. A last edit does not make a file young.
        for name in ["f0"].into_iter().chain(names.iter().map(String::as_str)) {
            put(&mut world, 0, name, format!("{name} after {life} s").as_bytes());
        }
        world.run_for(3 * SECOND).unwrap();
        names.iter().for_each(|name| remove(&mut world, 0, name));
        world.run_for(20 * SECOND).unwrap();
        assert_eq!((there(&world, 1, names), held(&mut world, 1).len()), (left, left));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_new_copy_is_not_short_lived_once_its_original_is_gone() {
    let (originals, copies) = (names("m", 12), names("z", 12));
    let mut world = pair(48, &names("", 1));
    for (names, life) in [(&originals, 70), (&copies, 5)] {
        names.iter().zip(0..).for_each(|(name, byte)| put(&mut world, 0, name, &[byte]));
        world.run_for(life * SECOND).unwrap();
    }
    for (names, left) in [(&originals, 0), (&copies, 12)] {
        names.iter().for_each(|name| remove(&mut world, 0, name));
        world.run_for(20 * SECOND).unwrap();
        assert_eq!((there(&world, 1, names), held(&mut world, 1).len()), (left, left));
    }
}

#[test]
fn a_whole_folder_is_held_back_however_small_it_is() {
    let names = names("", 3);
    let mut world = pair(41, &names);
    remove(&mut world, 0, "a");
    names.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(there(&world, 1, &names), 3);
}

#[test]
#[cfg(feature = "long-tests")]
fn files_that_are_added_before_the_decision_release_no_held_deletion() {
    let gone = names("", 30);
    let mut world = pair(45, &[gone.clone(), names("stays/", 50)].concat());
    gone.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(SECOND).unwrap();
    names("new/", 100).iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((held(&mut world, 1).len(), there(&world, 1, &gone)), (30, 30));
}

#[test]
#[cfg(feature = "long-tests")]
fn held_deletions_survive_a_restart_and_a_larger_folder() {
    let gone = names("", 30);
    let mut world = pair(42, &[gone.clone(), names("stays/", 50)].concat());
    gone.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(held(&mut world, 1).len(), 30);
    names("new/", 100).iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
    world.run_for(10 * SECOND).unwrap();
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!((there(&world, 1, &gone), held(&mut world, 1).len()), (30, 30));

    // A decision to delete also survives the restart, since it is stored before the files are
    // removed.
    world.ask(1, Request::Deletions { space: None, accept: true }).unwrap().unwrap();
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!((there(&world, 1, &gone), held(&mut world, 1).len()), (0, 0));
}

#[test]
fn a_decision_right_after_a_start_never_claims_that_nothing_is_held() {
    let gone = names("", 30);
    let mut world = pair(42, &gone);
    gone.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(10 * SECOND).unwrap();
    world.kill(1);
    world.start_after(1, SECOND);
    let answer = (0..2000).find_map(|_| {
        world.run_for(SECOND / 100).unwrap();
        world.ask_now(1, Request::Deletions { space: None, accept: false })?.ok()
    });
    assert_eq!(answer, Some(Reply::Done { message: "30 files are back on all devices.".into() }));
}

#[test]
#[cfg(feature = "long-tests")]
fn deletions_are_released_when_the_same_content_is_back_under_another_name() {
    let names = names("old/", 40);
    let mut world = pair(43, &names);
    remove(&mut world, 0, "old");
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(there(&world, 1, &names), 40);
    for name in &names {
        let content = format!("content of {name}");
        put(&mut world, 0, &name.replace("old", "new"), content.as_bytes());
    }
    world.run_for(20 * SECOND).unwrap();
    assert_eq!((there(&world, 1, &names), held(&mut world, 1).len()), (0, 0));
}

/// NODE-42: the backup has no `.cosync`, and is copied as by `rsync -a --delete`.
#[test]
#[cfg(feature = "long-tests")]
fn a_backup_that_is_copied_over_a_folder_deletes_no_newer_file_elsewhere() {
    for (copied, held_back) in [(1, 0), (2, 1)] {
        let names = names("", 20);
        let mut world = pair(47, &names);
        let names = &names[..copied];
        let saved = |name: &String| {
            let stat = world.directory(0, "/d").unwrap().stat(&path(name)).unwrap();
            (file(&world, 0, name).unwrap(), stat)
        };
        let backup: Vec<_> = names.iter().map(saved).collect();
        world.run_for(10 * SECOND).unwrap();
        names.iter().for_each(|name| put(&mut world, 1, name, b"edited after the backup"));
        put(&mut world, 1, "new", b"made after the backup");
        world.run_for(20 * SECOND).unwrap();
        remove(&mut world, 0, "new");
        for (name, (bytes, stat)) in names.iter().zip(&backup) {
            world.edit(0, "/d", &[name], |vfs| {
                vfs.put(&path(name), bytes);
                vfs.open(&path(name)).unwrap().set_meta(stat.mode, stat.mtime_ns).unwrap();
            });
        }
        world.run_for(20 * SECOND).unwrap();
        assert_eq!(file(&world, 1, &names[0]), Some(backup[0].0.clone()), "the user may want that");
        assert_eq!((held(&mut world, 1).len(), there(&world, 1, &["new".into()])), (held_back, held_back));
    }
}

/// A regression: the journal of a deleted database was kept, next to a newer database. The next
/// program to open the database applied the old journal to it.
#[test]
#[cfg(feature = "long-tests")]
fn journals_and_repositories_in_use_are_never_held_back() {
    let objects = names("p/.git/objects/", 60);
    let others = names("", 40);
    let mut world = pair(44, &[objects.clone(), others.clone(), vec!["db".into(), "db-wal".into()]].concat());
    others.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(20 * SECOND).unwrap();
    let waiting = held(&mut world, 1).len();
    put(&mut world, 0, "db", b"with all rows");
    remove(&mut world, 0, "db-wal");
    put(&mut world, 0, "p/.git/pack", b"all objects");
    objects.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(file(&world, 1, "db-wal"), None);
    assert_eq!(there(&world, 1, &objects), 0);
    assert_eq!(held(&mut world, 1).len(), waiting, "what was held back before still is");
}

#[test]
#[cfg(feature = "long-tests")]
fn edited_files_are_no_loss_if_their_directory_was_renamed_but_are_if_each_got_a_new_name() {
    for is_each in [false, true] {
        let (texts, objects) = (names("p/", 40), names("p/.git/objects/", 40));
        let mut world = pair(71, &[texts.clone(), objects.clone()].concat());
        world.kill(1);
        texts.iter().for_each(|name| put(&mut world, 0, name, format!("new {name}").as_bytes()));
        put(&mut world, 0, "p/.git/pack", b"all objects");
        objects.iter().for_each(|name| remove(&mut world, 0, name));
        world.run_for(20 * SECOND).unwrap();
        match is_each {
            true => texts.iter().for_each(|name| rename_at_once(&mut world, name, &format!("{name}.locked"))),
            false => rename_at_once(&mut world, "p", "q"),
        }
        world.start_after(1, 20 * SECOND);
        world.run_for(LIMIT).unwrap();
        let left = if is_each { 40 } else { 0 };
        assert_eq!(
            [held(&mut world, 1).len(), there(&world, 1, &texts), there(&world, 1, &objects)],
            [left, left, 0]
        );
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn the_ignore_file_of_a_held_directory_goes_once_its_user_has_deleted_the_other_files() {
    let files = names("p/", 40);
    let mut world = pair(73, &files);
    put(&mut world, 0, "p/.cosyncignore", b"key");
    world.run_for(65 * SECOND).unwrap();
    remove(&mut world, 0, "p/.cosyncignore");
    world.run_for(5 * SECOND).unwrap();
    put(&mut world, 0, "p/.cosyncignore", b"key");
    remove(&mut world, 0, "p");
    world.run_for(65 * SECOND).unwrap();
    assert_eq!(there(&world, 1, &files), 40);
    remove(&mut world, 1, "p");
    world.converge(LIMIT).unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn a_held_directory_shares_no_ignored_file_when_its_ignore_file_goes() {
    let mut world = pair(72, &names("p/", 40));
    ["p", "q"].into_iter().for_each(|dir| put(&mut world, 0, &format!("{dir}/.cosyncignore"), b"key"));
    world.run_for(65 * SECOND).unwrap();
    put(&mut world, 1, "p/key", b"secret");
    remove(&mut world, 0, "p");
    world.run_for(LIMIT).unwrap();
    assert!(file(&world, 1, "p/.cosyncignore").is_some(), "it stays with the files that are held");
    world.ask(1, Request::Deletions { space: None, accept: true }).unwrap().unwrap();
    world.run_for(LIMIT).unwrap();
    assert_eq!(file(&world, 1, "p/.cosyncignore"), None);
    assert!(world.spaces(1)[0].problems.iter().any(|it| it.why.contains("any more: p/key.")));
    assert_eq!(file(&world, 0, "p/key"), None);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_decision_about_some_paths_includes_the_files_that_belong_to_them() {
    let names = [names("x/", 10), names("y/", 10), vec!["db".into(), "db-wal".into()]].concat();
    let mut world = pair(45, &names);
    names.iter().for_each(|name| remove(&mut world, 0, name));
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(there(&world, 1, &names), 22);
    let mut decide = |accept, named: &str| {
        let request = Request::DecideDeletions { space: None, accept, paths: vec![named.into()] };
        let answer = world.ask(1, request).unwrap();
        world.run_for(20 * SECOND).unwrap();
        let left =
            |part: &str| names.iter().filter(|n| n.starts_with(part) && file(&world, 1, n).is_some()).count();
        (
            answer.is_ok(),
            [left("x"), left("y"), left("db")],
            names.iter().filter(|n| file(&world, 0, n).is_some()).count(),
        )
    };
    assert_eq!(decide(true, "x"), (true, [0, 10, 2], 0));
    assert_eq!(decide(false, "db-wal"), (true, [0, 10, 2], 2), "the database comes back with its journal");
    assert_eq!(decide(true, "x"), (false, [0, 10, 2], 2), "nothing is held back there any more");
    assert_eq!(decide(true, "y"), (true, [0, 0, 2], 2));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_repository_that_is_held_back_keeps_its_empty_directories() {
    let mut world = pair(46, &names(".git/objects/", 20));
    world.edit(0, "/d", &[".git/refs"], |vfs| vfs.make_dir(&path(".git/refs")).unwrap());
    world.run_for(20 * SECOND).unwrap();
    remove(&mut world, 0, ".git");
    world.run_for(20 * SECOND).unwrap();
    world.ask(1, Request::Deletions { space: None, accept: false }).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert!(world.directory(0, "/d").unwrap().stat(&path(".git/refs")).is_ok());
}
