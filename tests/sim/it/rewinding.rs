//! Rewinds of a space to an earlier time.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_folder::{RelPath, Rename, Vfs};
use cs_proto::api::{Access, Obstacle, PastQuery, PastSelection, Request};
use cs_proto::build;
use cs_sim::sample_or_full;
use cs_sim::scene::{conflicts, file, invite, join, path, put, world_of};
use cs_sim::{Chance, World};
use serde_json::{Value, json};

use crate::keeping::world_with;

/// Lets changes reach all members that run. Returns a time at which they had.
fn rest(world: &mut World) -> u64 {
    world.run_for(Duration::from_secs(90)).unwrap();
    for node in 0..world.len() {
        world.ask_now(node, Request::Deletions { space: None, accept: true });
    }
    let at = world.unix_ms(0);
    world.run_for(Duration::from_secs(5)).unwrap();
    at
}

/// Rewinds, and returns the paths that were skipped.
pub(crate) fn rewind(world: &mut World, node: usize, at: u64) -> Vec<(String, Obstacle)> {
    let preview = world.preview(node, None, at).unwrap().unwrap();
    let skipped = world.rewind(node, &preview).unwrap();
    rest(world);
    skipped
}

/// Describes a folder. Each device keeps its own layout of a document.
fn folder(world: &World, node: usize) -> BTreeMap<RelPath, String> {
    let contents = world.directory(node, "/d").unwrap().contents().into_iter();
    let text = |bytes: &[u8]| match serde_json::from_slice::<Value>(bytes) {
        Ok(value) => value.to_string(),
        Err(_) => blake3::hash(bytes).to_string(),
    };
    contents.map(|(path, (kind, _, bytes))| (path, format!("{kind:?} {}", text(&bytes)))).collect()
}

/// Makes random edits on devices 0 and 1. Returns the folder of each moment.
fn history(world: &mut World, chance: &mut Chance) -> Vec<(u64, BTreeMap<RelPath, String>)> {
    const NAMES: [&str; 7] = ["a", "a/first", "a/b", "a/b/c", "x", "x/y", "z"];
    let moment = |_| {
        let node = chance.index(2);
        for _ in 0..3 {
            let (name, other) = (NAMES[chance.index(NAMES.len())], NAMES[chance.index(NAMES.len())]);
            world.edit(node, "/d", &["a", "x", "z"], |vfs| match chance.below(5) {
                0 => vfs.remove_all(&path(name)),
                1 if !path(name).holds(&path(other)) => {
                    _ = vfs.rename(&path(name), &path(other), Rename::NoReplace)
                }
                _ => _ = vfs.put(&path(name), &chance.noise(2_000)),
            });
        }
        let request = match chance.below(4) {
            0 => Request::Delete { space: None, paths: vec!["doc".into()] },
            n => Request::Put { space: None, path: "doc".into(), value: json!({ "n": n }) },
        };
        world.ask_now(node, request);
        (rest(world), folder(world, node))
    };
    (0..6).map(moment).collect()
}

#[test]
#[cfg(feature = "long-tests")]
fn a_rewind_to_any_moment_gives_the_folder_of_that_moment() {
    for seed in 1..=sample_or_full(6, 100) {
        let has_only_keepers = seed % 2 == 0;
        let mut world = world_with(seed, if has_only_keepers { 2 } else { 0 });
        let mut chance = Chance::new(seed, "rewinding");
        let mut moments = history(&mut world, &mut chance);
        // A new device has no old versions of its own.
        let new = world.add_machine();
        rest(&mut world);
        let invited = invite(&mut world, 0, Access::Write);
        world.ask(new, join(invited.invitation)).unwrap().unwrap();
        moments.push((rest(&mut world), folder(&world, 0)));
        if has_only_keepers {
            (0..2).for_each(|node| world.kill(node));
            rest(&mut world);
        }
        while !moments.is_empty() {
            let (at, then) = moments.swap_remove(chance.index(moments.len()));
            assert_eq!(rewind(&mut world, new, at), [], "seed {seed}");
            for node in [new, 0, 1].into_iter().filter(|node| world.is_up(*node)) {
                assert_eq!(folder(&world, node), then, "seed {seed}, device {node}");
            }
        }
    }
}

#[test]
fn the_undo_brings_back_the_edit_of_a_device_whose_clock_is_ahead() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    world.skew_clock(1, 3_600_000);
    let at = rest(&mut world);
    put(&mut world, 1, "a/first", b"later");
    rest(&mut world);
    let preview = world.preview(0, None, at).unwrap().unwrap();
    world.rewind(0, &preview).unwrap();
    rest(&mut world);
    assert_eq!(file(&world, 1, "a/first").unwrap(), b"hello");
    rewind(&mut world, 0, preview.rewind.undo_unix_ms);
    assert_eq!(file(&world, 1, "a/first").unwrap(), b"later");
}

#[test]
fn edits_after_the_preview_survive_whether_they_were_scanned_or_not() {
    let (mut world, _) = world_of(2, &[]);
    let at = rest(&mut world);
    ["scanned", "unscanned"].into_iter().for_each(|name| put(&mut world, 0, name, b"seen"));
    rest(&mut world);
    let preview = world.preview(0, None, at).unwrap().unwrap();
    put(&mut world, 0, "scanned", b"not seen");
    rest(&mut world);
    put(&mut world, 0, "unscanned", b"not seen");
    assert_eq!(world.rewind(0, &preview).unwrap(), [("scanned".into(), Obstacle::Changed)]);
    rest(&mut world);
    assert_eq!(["scanned", "unscanned"].map(|name| file(&world, 0, name).unwrap()), [b"not seen"; 2]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_renamed_file_stays_if_its_old_content_is_nowhere() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    world.kill(1);
    put(&mut world, 0, "draft", b"one");
    let at = rest(&mut world);
    put(&mut world, 0, "final", b"one, two");
    world.edit(0, "/d", &["draft"], |vfs| vfs.remove_all(&path("draft")));
    rest(&mut world);
    world.start_after(1, Duration::ZERO);
    rest(&mut world);
    world.kill(0);
    let skipped = [("draft".into(), Obstacle::Unavailable), ("final".into(), Obstacle::MayBeRenamed)];
    assert_eq!(rewind(&mut world, 1, at), skipped);
    assert_eq!(file(&world, 1, "final").unwrap(), b"one, two");
}

#[test]
fn conflicts_and_purged_and_unkept_paths_are_skipped() {
    let (mut world, _) = world_of(4, &[Access::Write]);
    ["secret", "unkept"].into_iter().for_each(|name| put(&mut world, 1, name, name.as_bytes()));
    let at = rest(&mut world);
    world.ask(0, Request::Purge { space: None, path: "secret".into() }).unwrap().unwrap();
    world.ask(0, Request::Free { space: None, paths: vec!["unkept".into()], copies: 1 }).unwrap().unwrap();
    put(&mut world, 1, "unkept", b"later");
    world.partition(|node| node == 0);
    (0..2).for_each(|node| put(&mut world, node, "a/first", &[0, node as u8]));
    rest(&mut world);
    world.heal_everything();
    world.run_for(Duration::from_secs(300)).unwrap();
    let skipped =
        [("a/first", Obstacle::Conflict), ("secret", Obstacle::Purged), ("unkept", Obstacle::NotKept)];
    assert_eq!(rewind(&mut world, 0, at), skipped.map(|(name, why)| (name.to_owned(), why)));
    assert_eq!(conflicts(&mut world, 1).len(), 1);
}

#[test]
fn an_edit_follows_the_renames_that_a_rewind_undoes() {
    let rename = [("a.md", "z.md")];
    let swap = [("a.md", "t"), ("b.md", "a.md"), ("t", "b.md")];
    let chain = [("b.md", "c.md"), ("a.md", "b.md")];
    for (renames, edited) in
        [(&rename[..], "z.md"), (&[("a.md", "0.md")], "0.md"), (&swap, "b.md"), (&chain, "b.md")]
    {
        let (mut world, _) = world_of(5, &[Access::Write]);
        put(&mut world, 0, "a.md", b"apples\npears\n");
        put(&mut world, 0, "b.md", b"Dear all\nhello\n");
        let at = rest(&mut world);
        let names = Vec::from_iter(folder(&world, 1).into_keys());
        world.edit(0, "/d", &["0.md", "a.md", "b.md", "c.md", "z.md"], |vfs| {
            renames
                .iter()
                .for_each(|(from, to)| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
        });
        rest(&mut world);
        world.partition(|node| node == 1);
        put(&mut world, 1, edited, b"apples\npears\nplums\n");
        assert_eq!(rewind(&mut world, 0, at), []);
        world.converge(Duration::from_secs(300)).unwrap();
        rest(&mut world);
        assert_eq!(file(&world, 1, "a.md").unwrap(), b"apples\npears\nplums\n", "{renames:?}");
        assert_eq!(file(&world, 1, "b.md").unwrap(), b"Dear all\nhello\n", "{renames:?}");
        assert_eq!(Vec::from_iter(folder(&world, 1).into_keys()), names, "{renames:?}");
    }
}

#[test]
fn no_half_of_a_swap_is_undone_if_the_other_is_not_kept() {
    let (mut world, _) = world_of(4, &[Access::Write]);
    ["freed", "kept"].into_iter().for_each(|name| put(&mut world, 1, name, name.as_bytes()));
    let at = rest(&mut world);
    world.ask(0, Request::Free { space: None, paths: vec!["freed".into()], copies: 1 }).unwrap().unwrap();
    world.edit(1, "/d", &["freed", "kept"], |vfs| {
        vfs.rename(&path("freed"), &path("kept"), Rename::Exchange).unwrap();
    });
    rest(&mut world);
    world.ask(0, Request::Free { space: None, paths: vec!["kept".into()], copies: 1 }).unwrap().unwrap();
    let skipped = [("freed".into(), Obstacle::MayBeRenamed), ("kept".into(), Obstacle::NotKept)];
    assert_eq!(rewind(&mut world, 0, at), skipped);
    rest(&mut world);
    assert_eq!(["freed", "kept"].map(|name| file(&world, 1, name).unwrap()), [&b"kept"[..], b"freed"]);
}

#[test]
fn a_reader_and_a_time_before_the_space_are_refused() {
    let (mut world, _) = world_of(5, &[Access::Read]);
    let at = rest(&mut world);
    let is_planned = |(node, at)| world.preview(node, None, at).unwrap().is_some();
    assert_eq!([(0, at), (1, at), (0, at - 3_600_000)].map(is_planned), [true, false, false]);
}

/// Rewinds one path on the second device, and expects that nothing is skipped.
fn rewind_path(world: &mut World, name: &str, at_unix_ms: u64) {
    let query = build!(PastQuery { path: Some(name.into()), select: PastSelection::Changed, at_unix_ms });
    let preview = world.check_past(1, query).unwrap().unwrap();
    assert_eq!(world.rewind(1, &preview).unwrap(), []);
    rest(world);
}

#[test]
fn a_renamed_file_goes_back_to_what_it_held_under_its_old_name() {
    for was_name_used in [false, true] {
        let (mut world, _) = world_of(41, &[Access::Write]);
        if was_name_used {
            put(&mut world, 0, "thesis", b"abandoned");
            rest(&mut world);
            world.edit(0, "/d", &["thesis"], |vfs| vfs.remove_all(&path("thesis")));
        }
        put(&mut world, 0, "draft", b"first");
        let at_unix_ms = rest(&mut world);
        crate::renaming::rename_at_once(&mut world, "draft", "thesis");
        rest(&mut world);
        put(&mut world, 0, "thesis", b"second");
        rest(&mut world);
        rewind_path(&mut world, "thesis", at_unix_ms);
        assert_eq!(["draft", "thesis"].map(|name| file(&world, 0, name)), [None, Some(b"first".to_vec())]);
    }
}

#[test]
fn a_renamed_directory_repository_or_database_goes_back_under_its_new_name() {
    let database = |text: &str| format!("SQLite format 3\0{text:<496}").into_bytes();
    let (mut world, _) = world_of(42, &[Access::Write]);
    let first = [
        ("d/edited", b"first".to_vec()),
        ("d/deleted", b"first".to_vec()),
        ("d/r/.git/HEAD", b"ref: refs/heads/main\n".to_vec()),
        ("d/r/.git/refs/heads/main", b"first".to_vec()),
        ("d.db", database("first")),
        ("d.db-wal", b"first".to_vec()),
    ];
    first.iter().for_each(|(name, bytes)| put(&mut world, 0, name, bytes));
    let at_unix_ms = rest(&mut world);
    for name in ["d/deleted", "d.db-wal"] {
        world.edit(0, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
    }
    rest(&mut world);
    for [from, to] in [["d", "m"], ["m", "e"], ["d.db", "e.db"]] {
        crate::renaming::rename_at_once(&mut world, from, to);
        rest(&mut world);
    }
    for name in ["e/edited", "e/new", "e/r/.git/refs/heads/main", "d/another"] {
        put(&mut world, 0, name, b"second");
    }
    (0..70).for_each(|number| put(&mut world, 0, &format!("e/a{number}"), b"sorts first"));
    put(&mut world, 0, "e.db", &database("second"));
    rest(&mut world);

    rewind_path(&mut world, "e/r/.git", at_unix_ms);
    assert_eq!(
        ["e/r/.git/refs/heads/main", "e/edited"].map(|it| file(&world, 0, it).unwrap()),
        [&b"first"[..], b"second"]
    );
    rewind_path(&mut world, "e", at_unix_ms);
    rewind_path(&mut world, "e.db", at_unix_ms);
    for (name, bytes) in first {
        assert_eq!(
            [name, &name.replacen('d', "e", 1)].map(|it| file(&world, 0, it)),
            [None, Some(bytes)],
            "{name}"
        );
    }
    assert_eq!(["e/new", "d/another"].map(|it| file(&world, 0, it).is_some()), [false, true]);
}
