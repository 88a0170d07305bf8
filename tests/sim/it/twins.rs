//! Copies with the same content and time stay apart when one takes the name of the other (NODE-54).

use std::time::Duration;

use cs_folder::{Rename, Vfs, VfsFile};
use cs_proto::api::Access;
use cs_sim::World;
use cs_sim::scene::{conflicts, file, path, put, world_of};

const LIMIT: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
struct Case {
    /// The files of each copy, after its name. The second device edits the last one.
    files: &'static [&'static str],
    copier: usize,
    is_swap: bool,
    is_stopped: bool,
}

/// Returns a content that is also a database, if its name says so.
fn content(name: &str, text: &str) -> Vec<u8> {
    match name.ends_with(".db") {
        true => format!("SQLite format 3\0{text:<496}").into_bytes(),
        false => format!("{text}\n").into_bytes(),
    }
}

fn save_with_old_time(world: &mut World, node: usize, name: &str) {
    world.edit(node, "/d", &[name], |vfs| {
        assert!(vfs.put(&path(name), &content(name, "same")));
        vfs.open(&path(name)).unwrap().set_meta(0o644, 1_000_000_000).unwrap();
    });
}

fn rename_while_the_other_device_edits(case @ Case { files, is_swap, .. }: Case) {
    let (mut world, _) = world_of(1, &[Access::Write]);
    for (top, rest) in ["p", "q"].into_iter().flat_map(|top| files.iter().map(move |rest| (top, rest))) {
        save_with_old_time(&mut world, case.copier, &format!("{top}{rest}"));
    }
    world.run_for(Duration::from_secs(20)).unwrap();
    world.partition(|node| node == 0);
    let edited = files.last().unwrap();
    put(&mut world, 1, &format!("p{edited}"), &content(edited, "edited"));
    if case.is_stopped {
        world.kill(0);
        world.start_after(0, Duration::from_secs(5));
    }
    let ending = if edited.starts_with('/') { "" } else { edited };
    let [p, q, s] = ["p", "q", "s"].map(|top| format!("{top}{ending}"));
    world.edit(0, "/d", &[&p, &q, &s], |vfs| {
        if !is_swap {
            vfs.rename(&path(&q), &path(&s), Rename::NoReplace).unwrap();
        }
        vfs.rename(&path(&p), &path(&q), if is_swap { Rename::Exchange } else { Rename::NoReplace }).unwrap();
    });
    world.run_for(Duration::from_secs(20)).unwrap();
    world.heal();
    world.run_for(Duration::from_secs(60)).unwrap();
    assert_eq!(conflicts(&mut world, 0), [], "{case:?}");
    world.converge(LIMIT).unwrap_or_else(|why| panic!("{case:?}: {why}"));

    let [same, edit] = ["same", "edited"].map(|text| Some(content(edited, text)));
    let expected = if is_swap { [same, edit, None] } else { [None, edit, same] };
    assert!(["p", "q", "s"].map(|top| file(&world, 0, &format!("{top}{edited}"))) == expected, "{case:?}");
}

#[test]
fn an_edit_follows_its_file_and_the_copy_stays() {
    let things: [&[&str]; 6] = [
        &[".txt"],
        &[".db"],
        &["/plan.txt"],
        &["/app.db"],
        &["/.git/HEAD", "/.git/refs/heads/main", "/plan.txt"],
        &["/.git/HEAD", "/.git/refs/heads/main"],
    ];
    for files in things {
        for bits in 0..8 {
            let case = Case { files, copier: bits & 1, is_swap: bits & 2 != 0, is_stopped: bits & 4 != 0 };
            rename_while_the_other_device_edits(case);
        }
    }
}

#[test]
fn an_edit_stays_with_a_file_that_the_next_directory_of_that_name_has_kept() {
    let (mut world, _) = world_of(2, &[Access::Write]);
    ["p/kept", "p/other"].iter().for_each(|name| put(&mut world, 0, name, name.as_bytes()));
    world.run_for(Duration::from_secs(20)).unwrap();
    world.partition(|node| node == 0);
    world.edit(0, "/d", &["p", "old"], |vfs| {
        vfs.rename(&path("p"), &path("old"), Rename::NoReplace).unwrap();
        assert!(vfs.put(&path("p/new"), b"new"));
        vfs.rename(&path("old/kept"), &path("p/kept"), Rename::NoReplace).unwrap();
    });
    world.run_for(Duration::from_secs(20)).unwrap();
    ["p/kept", "p/other"].iter().for_each(|name| put(&mut world, 1, name, b"edited"));
    world.run_for(Duration::from_secs(20)).unwrap();
    world.heal();
    world.run_for(Duration::from_secs(60)).unwrap();
    let is_edited = |name| file(&world, 0, name).map(|it| it == b"edited");
    assert_eq!(
        ["p/kept", "old/kept", "p/other", "old/other"].map(is_edited),
        [Some(true), None, None, Some(true)]
    );
}
