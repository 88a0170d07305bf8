//! Files that two devices changed are merged if possible (NODE-25).

use cs_folder::{Vfs, VfsFile};
use cs_proto::api::{Access, ProblemCode, Reply, Request, Version};
use cs_sim::scene::{conflicts, file, join_all, path, put, world_of};
use cs_sim::{Chance, LINES, Weather, World, blank_text};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

const PLAN: &str = "# Plan\n\nbuy milk\n\nbuy bread\n\ncall anna\n";

/// Changes a text in place, as some editors do.
pub(crate) fn change(world: &mut World, node: usize, name: &str, from: &str, to: &str) {
    let text = String::from_utf8(file(world, node, name).expect("the file is there")).expect("a text");
    assert!(text.contains(from), "n{node} has {text:?}");
    put(world, node, name, text.replacen(from, to, 1).as_bytes());
}

pub(crate) fn text(world: &World, node: usize, name: &str) -> String {
    String::from_utf8_lossy(&file(world, node, name).unwrap_or_default()).into_owned()
}

fn log(world: &mut World, node: usize, name: &str) -> Vec<String> {
    let request = Request::Log { space: None, path: Some(name.into()), limit: 100 };
    let Some(Ok(Reply::Log { entries })) = world.ask_now(node, request) else { panic!("no log") };
    entries.into_iter().map(|entry| entry.what).collect()
}

/// Returns a world in which all devices have the same text.
pub(crate) fn world_with(seed: u64, others: usize, name: &str, text: &str) -> World {
    let (mut world, _) = world_of(seed, &vec![Access::Write; others]);
    put(&mut world, 0, name, text.as_bytes());
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world
}

/// A merge takes at most 1 s with delays of up to 50 ms. This network has losses and delays of up
/// to 90 ms each way, so the limit is 2 s.
#[test]
#[cfg(feature = "long-tests")]
fn offline_edits_of_different_lines_merge_soon_after_the_devices_connect() {
    for (seed, name) in [(50, "notes/plan.md"), (51, "notes/plan.md"), (52, "plan")] {
        let mut world = world_with(seed, 1, name, PLAN);
        world.partition(|node| node == 0);
        change(&mut world, 0, name, "milk", "oat milk");
        change(&mut world, 1, name, "anna", "berta");
        world.run_for(40 * SECOND).unwrap();
        world.heal();
        let is_linked = |world: &mut World| (0..2).all(|node| world.spaces(node)[0].connected == 1);
        while !is_linked(&mut world) {
            world.run_for(SECOND / 100).unwrap();
        }
        world.run_for(2 * SECOND).unwrap();
        let merged = PLAN.replace("milk", "oat milk").replace("anna", "berta");
        assert_eq!([0, 1].map(|node| text(&world, node, name)), [merged.clone(), merged], "seed {seed}");
        world.converge(LIMIT).unwrap();
        for node in 0..2 {
            assert!(conflicts(&mut world, node).is_empty());
            let log = log(&mut world, node, name);
            assert!(log[0].starts_with("merged ") && log[0].contains(" and "), "{log:?}");
            assert_eq!(log.len(), 4, "one merge of two edits: {log:?}");
        }
    }
}

#[test]
fn edits_of_one_line_stay_a_conflict_that_shows_both() {
    let mut world = world_with(53, 1, "plan.md", PLAN);
    world.partition(|node| node == 0);
    change(&mut world, 0, "plan.md", "milk", "oat milk");
    change(&mut world, 1, "plan.md", "milk", "soy milk");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.run_for(60 * SECOND).unwrap();
    for node in 0..2 {
        let found = conflicts(&mut world, node);
        assert_eq!((found.len(), found[0].versions.len()), (1, 2));
    }
    assert_eq!(text(&world, 0, "plan.md"), text(&world, 1, "plan.md"));
}

#[test]
fn settings_in_json_merge_by_key_and_stay_as_they_are_written() {
    let settings = "{ \"font\": 12,  \"theme\": \"dark\" }";
    let mut world = world_with(54, 1, "settings.json", settings);
    world.partition(|node| node == 0);
    change(&mut world, 0, "settings.json", "12", "14");
    change(&mut world, 1, "settings.json", "dark", "light");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.run_for(5 * SECOND).unwrap();
    let merged = "{ \"font\": 14,  \"theme\": \"light\" }";
    assert_eq!([0, 1].map(|node| text(&world, node, "settings.json")), [merged, merged]);
}

/// Lets each device write its text of a file while all are apart, and then lets them meet.
fn write_apart(world: &mut World, name: &str, texts: &[&str]) {
    for (node, text) in texts.iter().enumerate() {
        (0..texts.len()).filter(|other| *other != node).for_each(|other| world.cut(node, other));
        put(world, node, name, text.as_bytes());
    }
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.run_for(60 * SECOND).unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn lines_that_three_devices_append_are_there_once_in_the_same_order() {
    for seed in 70..75 {
        let mut world = world_with(seed, 2, "day.md", "a\n");
        write_apart(&mut world, "day.md", &["a\nb\n", "a\nc\n", "a\nd\n"]);
        let note = text(&world, 0, "day.md");
        assert_eq!(["a", "b", "c", "d"].map(|line| note.matches(line).count()), [1; 4], "seed {seed}");
        for node in 0..3 {
            assert_eq!((&text(&world, node, "day.md"), conflicts(&mut world, node).len()), (&note, 0));
        }
    }
}

#[test]
fn edits_that_would_repeat_a_key_stay_a_conflict() {
    let mut world = world_with(75, 1, "a.yaml", "a: 1\n");
    write_apart(&mut world, "a.yaml", &["p: 1\na: 1\n", "a: 1\np: 2\n"]);
    assert_eq!((text(&world, 0, "a.yaml").matches('p').count(), conflicts(&mut world, 0).len()), (1, 1));
}

#[test]
#[cfg(feature = "long-tests")]
fn of_two_new_files_the_fuller_one_stays() {
    let mut world = world_with(76, 1, "again.md", PLAN);
    world.edit(0, "/d", &["again.md"], |vfs| vfs.remove_all(&path("again.md")));
    let photo = "\0".repeat(5 << 20);
    for (name, full, less) in
        [("a.jpg", &*photo, ""), ("a.md", PLAN, "# Plan\n"), ("again.md", PLAN, "# Plan")]
    {
        write_apart(&mut world, name, &[full, less]);
        for node in 0..2 {
            assert!(text(&world, node, name) == full && conflicts(&mut world, node).is_empty(), "{name}");
        }
    }
}

#[test]
fn a_new_file_does_not_bring_back_lines_that_were_removed() {
    let mut world = world_with(77, 1, "other", "");
    world.partition(|node| node == 0);
    put(&mut world, 0, "plan.md", PLAN.as_bytes());
    world.run_for(5 * SECOND).unwrap();
    write_apart(&mut world, "plan.md", &["# Plan\n", &PLAN.replace("anna", "berta")]);
    assert_eq!(conflicts(&mut world, 0).len(), 1, "{:?}", log(&mut world, 0, "plan.md"));
}

#[test]
#[cfg(feature = "long-tests")]
fn three_devices_that_were_all_apart_have_all_three_edits() {
    for seed in 55..60 {
        let mut world = world_with(seed, 2, "plan.md", PLAN);
        world.partition(|node| node == 0);
        world.cut(1, 2);
        world.cut(2, 1);
        let edits = [("milk", "oat milk"), ("bread", "rye bread"), ("anna", "berta")];
        for (node, (from, to)) in edits.into_iter().enumerate() {
            change(&mut world, node, "plan.md", from, to);
        }
        world.run_for(2 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        world.run_for(30 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        let merged = edits.iter().fold(PLAN.to_owned(), |text, (from, to)| text.replace(from, to));
        for node in 0..3 {
            assert_eq!(text(&world, node, "plan.md"), merged, "seed {seed}");
            assert!(conflicts(&mut world, node).is_empty(), "seed {seed}");
        }
        assert!(log(&mut world, 0, "plan.md").len() <= 10, "merges cause further merges");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_merge_loses_nothing_of_a_user_who_continues_to_type() {
    for seed in 60..64 {
        let mut world = world_with(seed, 1, "plan.md", PLAN);
        world.partition(|node| node == 0);
        change(&mut world, 0, "plan.md", "milk", "oat milk");
        change(&mut world, 1, "plan.md", "call anna", "call anna:");
        world.run_for(2 * SECOND).unwrap();
        world.heal();
        let mut typed = String::from("call anna:");
        for number in 0..40 {
            let longer = format!("{typed} {number}");
            // The editor has loaded the present text, and saves it with one more change.
            change(&mut world, 1, "plan.md", &typed, &longer);
            typed = longer;
            world.run_for(SECOND / 4).unwrap();
        }
        world.converge(LIMIT).unwrap();
        world.run_for(30 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        let merged = PLAN.replace("milk", "oat milk").replace("call anna", &typed);
        assert_eq!([0, 1].map(|node| text(&world, node, "plan.md")), [merged.clone(), merged], "seed {seed}");
    }
}

/// Each device saves about 8 times a second, for longer than any fixed wait of a merge.
#[test]
#[cfg(feature = "long-tests")]
fn no_line_leaves_the_folder_of_two_users_who_type_at_once() {
    for seed in 80..82 {
        let mut chance = Chance::new(seed, "typing");
        let mut world = world_with(seed, 1, "note.md", "end 0\n\nend 1\n");
        let mut typed = [String::new(), String::new()];
        for number in 0..400 {
            let node = chance.index(2);
            assert!(text(&world, node, "note.md").contains(&typed[node]), "seed {seed}, line {number}");
            let (line, end) = (format!("line {number}\n"), format!("end {node}"));
            change(&mut world, node, "note.md", &end, &format!("{line}{end}"));
            typed[node] += &line;
            world.run_for(Duration::from_millis(chance.below(125))).unwrap();
        }
        world.converge(LIMIT).unwrap();
        assert_eq!(text(&world, 0, "note.md"), format!("{}end 0\n\n{}end 1\n", typed[0], typed[1]));
    }
}

/// NODE-55.
#[test]
#[cfg(feature = "long-tests")]
fn a_conflict_shows_the_last_edit_whichever_device_starts_last() {
    for (seed, name) in [(84, "keys"), (85, "new")] {
        let mut world = world_with(seed, 1, "keys", "\0first");
        (0..2).for_each(|node| world.kill(node));
        for (node, bytes) in [(1, b"\0older"), (0, b"\0newer")] {
            world.run_for(5 * SECOND).unwrap();
            put(&mut world, node, name, bytes);
        }
        world.start_after(0, SECOND);
        world.start_after(1, 10 * SECOND);
        world.converge(LIMIT).unwrap();
        assert_eq!((&*text(&world, 1, name), conflicts(&mut world, 1).len()), ("\0newer", 1));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_that_dies_while_it_merges_loses_nothing() {
    for after_ms in (0..900).step_by(60) {
        let mut world = world_with(65, 1, "plan.md", PLAN);
        world.partition(|node| node == 0);
        change(&mut world, 0, "plan.md", "milk", "oat milk");
        change(&mut world, 1, "plan.md", "anna", "berta");
        world.run_for(2 * SECOND).unwrap();
        world.heal();
        world.run_for(Duration::from_millis(after_ms)).unwrap();
        world.cut_power(1);
        world.start_after(1, SECOND);
        world.run_for(30 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        let merged = PLAN.replace("milk", "oat milk").replace("anna", "berta");
        assert_eq!(
            [0, 1].map(|node| text(&world, node, "plan.md")),
            [merged.clone(), merged],
            "{after_ms} ms"
        );
    }
}

/// Each edit changes a line that no other edit changes. At the end, all of them are there, whatever
/// happens in the network.
#[test]
#[cfg(feature = "long-tests")]
fn many_random_histories_of_a_text_end_with_every_edit_and_no_conflict() {
    for seed in 0..12 {
        let mut chance = Chance::new(seed, "histories");
        let others = 1 + chance.index(3);
        let mut world = world_with(100 + seed, others, "plan.md", &blank_text());
        let mut expected = blank_text();
        for line in 0..LINES {
            let node = chance.index(others + 1);
            let (from, to) = (format!("line {line}\n"), format!("n{node} wrote {line}\n"));
            change(&mut world, node, "plan.md", &from, &to);
            expected = expected.replacen(&from, &to, 1);
            match chance.below(8) {
                0 => {
                    let sides = chance.below(1 << (others + 1));
                    world.partition(|node| sides >> node & 1 == 1);
                }
                1 | 2 => world.heal(),
                3 => _ = world.drop_session(chance.index(others + 1), chance.index(others + 1)),
                _ => {}
            }
            world.run_for(Duration::from_millis(600 + chance.below(2_000))).unwrap();
        }
        world.converge(LIMIT).unwrap();
        world.run_for(40 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        for node in 0..=others {
            let log = log(&mut world, node, "plan.md");
            assert_eq!(conflicts(&mut world, node), [], "seed {seed}, n{node}: {log:?}");
            assert_eq!(text(&world, node, "plan.md"), expected, "seed {seed}, n{node}: {log:?}");
        }
    }
}

#[test]
fn a_rule_decides_which_files_merge() {
    let mut world = world_with(67, 1, "notes/plan.md", PLAN);
    let set = |value: &str| Request::SetPolicy {
        space: None,
        name: "merge".into(),
        value: value.into(),
        path: Some("notes/**".into()),
    };
    assert!(world.ask(0, set("magic")).unwrap().is_err());
    world.ask(0, set("ask")).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    let rules = world.ask_now(1, Request::Policies { space: None });
    let Some(Ok(Reply::Policies { policies })) = rules else { panic!("no rules") };
    let [rule] = policies.as_slice() else { panic!("{policies:?}") };
    assert_eq!((&*rule.name, &*rule.path, &*rule.value), ("merge", "notes/**", "ask"));
    world.partition(|node| node == 0);
    change(&mut world, 0, "notes/plan.md", "milk", "oat milk");
    change(&mut world, 1, "notes/plan.md", "anna", "berta");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(conflicts(&mut world, 0).len(), 1, "people choose");
    world.ask(1, set("default")).unwrap().unwrap();
    world.run_for(20 * SECOND).unwrap();
    assert_eq!(conflicts(&mut world, 0), [], "what waited merges by the new rule");
}

#[test]
fn versions_can_be_read_and_compared_and_both_sides_kept() {
    let mut world = world_with(68, 1, "plan.md", PLAN);
    world.partition(|node| node == 0);
    change(&mut world, 0, "plan.md", "milk", "oat milk");
    change(&mut world, 1, "plan.md", "milk", "soy milk");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    let [here, other]: [Version; 2] =
        conflicts(&mut world, 0)[0].versions.clone().try_into().expect("two versions");
    let read = |world: &mut World, version: Option<String>| {
        let ask = Request::Content { space: None, path: "plan.md".into(), version };
        let Ok(Ok(Reply::Content(content))) = world.ask(0, ask) else { panic!("no content") };
        String::from_utf8(content.bytes().unwrap()).unwrap()
    };
    assert_eq!(read(&mut world, None), text(&world, 0, "plan.md"));
    let theirs = read(&mut world, Some(other.id.clone()));
    assert!(theirs.contains("oat milk") != text(&world, 0, "plan.md").contains("oat milk"), "the other side");
    let ask =
        Request::Difference { space: None, path: "plan.md".into(), from: Some(here.id), to: Some(other.id) };
    let Ok(Ok(Reply::Difference(difference))) = world.ask(1, ask) else { panic!("no difference") };
    let difference = difference.text.unwrap();
    assert!(
        ["-buy ", "+buy ", "oat milk", "soy milk"].iter().all(|part| difference.contains(part)),
        "{difference}"
    );
    let missing = Request::Content { space: None, path: "plan.md".into(), version: Some("zzz".into()) };
    assert_eq!(world.ask(0, missing).unwrap().unwrap_err().code, ProblemCode::NotFound);

    world
        .ask(0, Request::Resolve { space: None, path: "plan.md".into(), keep: "both".into() })
        .unwrap()
        .unwrap();
    world.converge(LIMIT).unwrap();
    let beside = files(&world, 1, "plan (version ");
    assert_eq!((beside.len(), conflicts(&mut world, 1)), (1, Vec::new()));
    assert_eq!(beside[0].1, theirs);
}

/// Returns the files whose names begin like this, with their text.
fn files(world: &World, node: usize, beginning: &str) -> Vec<(String, String)> {
    let contents = world.directory(node, "/d").unwrap().contents();
    let named = contents.iter().filter(|(path, _)| path.as_bytes().starts_with(beginning.as_bytes()));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    named.map(|(path, (.., bytes))| (text(path.as_bytes()), text(bytes))).collect()
}

#[test]
fn a_rule_ends_conflicts_that_do_not_merge() {
    for (seed, rule) in [(69, "newest"), (70, "keep-both")] {
        let mut world = world_with(seed, 1, "plan.md", PLAN);
        let set = Request::SetPolicy {
            space: None,
            name: "merge".into(),
            value: rule.into(),
            path: Some("*".into()),
        };
        world.ask(0, set).unwrap().unwrap();
        world.converge(LIMIT).unwrap();
        world.partition(|node| node == 0);
        change(&mut world, 0, "plan.md", "milk", "oat milk");
        world.run_for(2 * SECOND).unwrap();
        change(&mut world, 1, "plan.md", "milk", "soy milk");
        world.run_for(2 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        world.run_for(20 * SECOND).unwrap();
        for node in 0..2 {
            assert_eq!(conflicts(&mut world, node), [], "{rule} at n{node}");
            let found: Vec<String> = files(&world, node, "plan").into_iter().map(|(_, text)| text).collect();
            let older = (rule == "keep-both").then(|| PLAN.replace("milk", "oat milk"));
            let expected: Vec<String> = older.into_iter().chain([PLAN.replace("milk", "soy milk")]).collect();
            assert_eq!(found, expected, "{rule} at n{node}");
            assert!(log(&mut world, node, "plan.md")[0].starts_with("chose between "), "{rule} at n{node}");
        }
    }
}

#[test]
fn a_file_is_renamed_if_a_directory_has_the_same_name() {
    for first in [0, 1] {
        let mut world = world_with(71, 1, "other", "x");
        world.partition(|node| node == 0);
        put(&mut world, first, if first == 0 { "plan" } else { "plan/today" }, b"by n0 or n1");
        world.run_for(2 * SECOND).unwrap();
        put(&mut world, 1 - first, if first == 0 { "plan/today" } else { "plan" }, b"by n0 or n1");
        world.run_for(2 * SECOND).unwrap();
        world.converge(LIMIT).unwrap();
        world.run_for(20 * SECOND).unwrap();
        for node in 0..2 {
            assert_eq!(conflicts(&mut world, node), []);
            let names: Vec<String> = files(&world, node, "plan").into_iter().map(|(name, _)| name).collect();
            let (beside, others): (Vec<String>, Vec<String>) =
                names.into_iter().partition(|name| name.starts_with("plan (version "));
            assert_eq!((beside.len(), others), (1, vec!["plan".into(), "plan/today".into()]));
        }
    }
}

#[test]
fn binary_files_and_files_without_a_common_version_stay_a_conflict() {
    let mut world = world_with(66, 1, "photo.jpg", "\u{0}\n\none\n\ntwo\n");
    world.partition(|node| node == 0);
    change(&mut world, 0, "photo.jpg", "one", "1");
    change(&mut world, 1, "photo.jpg", "two", "2");
    (0..2).for_each(|node| put(&mut world, node, "new", format!("by {node}\n").as_bytes()));
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    world.run_for(60 * SECOND).unwrap();
    let found: Vec<String> = conflicts(&mut world, 0).into_iter().map(|conflict| conflict.path).collect();
    assert_eq!(found, ["new", "photo.jpg"]);
    assert!(world.directory(0, "/d").unwrap().get(&path("new")).is_some());
}

#[test]
fn a_chmod_of_the_other_side_does_not_make_it_mine() {
    let mut world = world_with(67, 1, "photo.jpg", "\0");
    write_apart(&mut world, "photo.jpg", &["\0by 0", "\0by 1"]);
    let loser = usize::from(text(&world, 0, "photo.jpg") == "\0by 0");
    world.edit(loser, "/d", &["photo.jpg"], |vfs| {
        let file = vfs.open_or_create(&path("photo.jpg")).unwrap();
        file.set_meta(0o600, file.stat().unwrap().mtime_ns).unwrap();
    });
    world.run_for(5 * SECOND).unwrap();
    let keep_mine = Request::Resolve { space: None, path: "photo.jpg".into(), keep: "mine".into() };
    world.ask(loser, keep_mine).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!(text(&world, 1 - loser, "photo.jpg"), format!("\0by {loser}"));
}

/// Returns three devices on a fast network. Devices 0 and 2 cannot reach each other. So device 2
/// asks device 1 for content that device 1 is still fetching.
fn chain(seed: u64) -> World {
    let weather = Weather { delay: (SECOND / 2000, SECOND / 500), loss_per_mille: 0, ..Weather::default() };
    let mut world = World::new(seed, 3, weather);
    join_all(&mut world, &[Access::Write; 2]);
    world.cut(0, 2);
    world.cut(2, 0);
    world.run_for(60 * SECOND).unwrap();
    world
}

#[test]
#[cfg(feature = "long-tests")]
fn a_device_in_between_passes_edits_on_at_once() {
    for seed in 80..90 {
        let mut world = chain(seed);
        for round in 1..5 {
            let text = format!("\0{round}");
            put(&mut world, 0, "plan.bin", text.as_bytes());
            world.run_for(SECOND).unwrap();
            assert_eq!(file(&world, 2, "plan.bin"), Some(text.into()), "seed {seed}, round {round}");
        }
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_new_file_can_be_read_while_the_only_other_device_still_receives_it() {
    for seed in 80..90 {
        let mut world = chain(seed);
        world.ask(2, Request::Skip { space: None, paths: vec!["a".into()] }).unwrap().unwrap();
        let large = vec![0; 100_000];
        put(&mut world, 0, "a/new", &large);
        while log(&mut world, 2, "a/new").is_empty() {
            world.run_for(SECOND / 1000).unwrap();
        }
        let ask = Request::Content { space: None, path: "a/new".into(), version: None };
        let answer = world.ask(2, ask).unwrap();
        let Ok(Reply::Content(content)) = answer else { panic!("seed {seed}: {answer:?}") };
        assert_eq!(content.bytes().unwrap(), large);
    }
}

#[test]
fn a_merge_by_hand_does_not_replace_a_version_that_came_while_the_editor_was_open() {
    let mut world = world_with(70, 1, "plan.md", PLAN);
    world.partition(|node| node == 0);
    change(&mut world, 0, "plan.md", "milk", "oat milk");
    change(&mut world, 1, "plan.md", "milk", "soy milk");
    world.run_for(2 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    let seen = conflicts(&mut world, 0)[0].versions.iter().map(|version| version.id.clone()).collect();
    change(&mut world, 1, "plan.md", "anna", "berta");
    world.run_for(5 * SECOND).unwrap();
    let later = conflicts(&mut world, 0)[0].versions[0].id.clone();
    // The merged text is "tea".
    let settle =
        Request::Settle { space: None, path: "plan.md".into(), base64: "dGVh".into(), seen: Some(seen) };
    world.ask(0, settle).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert!(conflicts(&mut world, 1).iter().flat_map(|it| &it.versions).any(|version| version.id == later));
}

#[test]
fn a_chmod_holds_against_a_change_that_arrives_at_the_same_time() {
    fn chmod(world: &mut World, node: usize, mode: u32) {
        world.edit(node, "/d", &["key"], |vfs| {
            let mtime_ns = vfs.stat(&path("key")).unwrap().mtime_ns;
            vfs.open(&path("key")).unwrap().set_meta(mode, mtime_ns).unwrap();
        });
    }
    // Without a first mode, the first device edits the file.
    let modes = [(None, 0o600, 0o600), (Some(0o755), 0o600, 0o700), (Some(0o700), 0o755, 0o700)];
    for (delay_ms, (first, second, wanted)) in
        [0, 100, 200].into_iter().flat_map(|ms| modes.map(|it| (ms, it)))
    {
        let mut world = world_with(53, 1, "key", "first");
        match first {
            Some(mode) => chmod(&mut world, 0, mode),
            None => put(&mut world, 0, "key", b"second"),
        }
        world.run_for(Duration::from_millis(delay_ms)).unwrap();
        chmod(&mut world, 1, second);
        world.run_for(30 * SECOND).unwrap();
        let mode = |node| world.directory(node, "/d").unwrap().stat(&path("key")).unwrap().mode & 0o777;
        assert_eq!([0, 1].map(mode), [wanted; 2], "{delay_ms} ms");
    }
}
