//! Databases and repositories stay whole (NODE-58 to NODE-60). The programs are models here:
//! `net/applications.rs` runs the real ones.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::{Kind, Rename, Vfs};
use cs_proto::api::{Access, Reply, Request, SpaceState};
use cs_proto::wire::Message;
use cs_sim::programs::git_index;
use cs_sim::scene::{conflicts, file, invite, join, join_all, path, put, world_of};
use cs_sim::{Chance, Weather, World};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(300);

pub(crate) const MAIN: &str = "p/.git/refs/heads/main";
const INDEX: &str = "p/.git/index";

/// One device's view of a repository and a database.
pub(crate) struct Device<'a>(pub(crate) &'a mut World, pub(crate) usize);

impl Device<'_> {
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        file(self.0, self.1, name).map(|bytes| String::from_utf8_lossy(&bytes).trim_end().to_owned())
    }

    pub(crate) fn put(&mut self, name: &str, text: &str) {
        put(self.0, self.1, name, text.as_bytes());
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.0.edit(self.1, "/d", &[name], |vfs| vfs.remove_all(&path(name)));
    }

    /// Commits a new file, and all others but those whose names end in `.new`. The object of a commit names its parent.
    pub(crate) fn commit(&mut self, number: u64) {
        let (id, parent) = (format!("{number:040}"), self.text(MAIN).unwrap_or_default());
        self.put(&format!("p/file{number}"), &format!("of commit {number}"));
        self.put(&format!("p/.git/objects/{id}"), &format!("{parent} {number}"));
        self.write_index(&format!("{id} fresh"));
        self.put(MAIN, &format!("{id}\n"));
    }

    /// Adds a commit to a ref that is not checked out.
    pub(crate) fn branch(&mut self, name: &str, number: u64) {
        let (id, name) = (format!("{number:040}"), format!("p/.git/refs/{name}"));
        let parent = self.text(&name).unwrap_or_default();
        self.put(&format!("p/.git/objects/{id}"), &format!("{parent} {number}"));
        self.put(&name, &format!("{id}\n"));
    }

    fn write_index(&mut self, note: &str) {
        let index = git_index(self.0.directory(self.1, "/d").unwrap(), "p", note);
        put(self.0, self.1, INDEX, &index);
    }

    /// Returns the note of the index.
    fn index(&self) -> Option<String> {
        Some(self.text(INDEX)?.rsplit_once("NOTE")?.1[4..].to_owned())
    }

    pub(crate) fn refresh_index(&mut self, number: u64) {
        let mut index = file(self.0, self.1, INDEX).unwrap();
        let end = index.len() - 20;
        index[end - 5..end].copy_from_slice(format!("{number:05}").as_bytes());
        put(self.0, self.1, INDEX, &index);
    }

    /// Returns the commits that the refs below a directory reach. Panics if an object is missing.
    pub(crate) fn reachable(&self, dir: &str) -> BTreeSet<u64> {
        let mut commits = BTreeSet::new();
        for (name, stat) in self.0.directory(self.1, "/d").unwrap().list(Some(&path(dir))).unwrap() {
            let name = format!("{dir}/{}", String::from_utf8(name).unwrap());
            if stat.kind == Kind::Dir {
                commits.extend(self.reachable(&name));
                continue;
            }
            let mut id = self.text(&name).unwrap();
            while !id.is_empty() {
                commits.insert(id.parse().unwrap());
                let object = self.text(&format!("{}/objects/{id}", dir.split_once("/refs").unwrap().0));
                let object = object.unwrap_or_else(|| panic!("n{} lacks {id} of {name}", self.1));
                id = object.split(' ').next().unwrap().to_owned();
            }
        }
        commits
    }

    /// Writes the log into the database.
    pub(crate) fn checkpoint(&mut self, number: u64) {
        self.put("db", &format!("SQLite format 3\0{number:<496}"));
        self.remove("db-wal");
    }

    /// Adds to the log, which fits only the present database.
    pub(crate) fn log(&mut self, number: u64) {
        let fits = self.text("db").unwrap()[16..].to_owned();
        self.put("db-wal", &format!("{fits} {number}"));
    }

    /// Returns the numbers of the last checkpoint and log entry. Panics if they do not fit.
    pub(crate) fn database(&self, name: &str) -> (u64, Option<u64>) {
        let pages = self.text(name).unwrap()[16..].parse().unwrap();
        let log = self.text(&format!("{name}-wal")).filter(|log| !log.is_empty());
        let entry = log.as_ref().map(|log| log.split_once(' ').unwrap()).map(|(fits, entry)| {
            assert_eq!(fits.parse(), Ok(pages), "n{} has the log of another database", self.1);
            entry.parse().unwrap()
        });
        (pages, entry)
    }

    pub(crate) fn conflicts(&mut self) -> Vec<String> {
        conflicts(self.0, self.1).into_iter().map(|conflict| conflict.path).collect()
    }

    pub(crate) fn resolve(&mut self, path: &str, keep: &str) -> Option<String> {
        let request = Request::Resolve { space: None, path: path.into(), keep: keep.into() };
        match self.0.ask_now(self.1, request) {
            Some(Ok(Reply::Done { message })) => Some(message),
            _ => None,
        }
    }
}

/// Returns devices that have a repository with commit 1, and a database.
pub(crate) fn devices(seed: u64, others: &[Access]) -> World {
    let (mut world, _) = world_of(seed, others);
    let mut first = Device(&mut world, 0);
    first.put("p/.git/HEAD", "ref: refs/heads/main\n");
    first.put("p/text", "one\n\ntwo\n\nthree\n");
    first.commit(1);
    first.checkpoint(1);
    converge(&mut world);
    world
}

pub(crate) fn converge(world: &mut World) {
    world.run_for(5 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
}

/// Lets two devices work without a connection, and then meet.
pub(crate) fn apart(
    world: &mut World,
    first: impl FnOnce(&mut Device<'_>),
    second: impl FnOnce(&mut Device<'_>),
) {
    world.partition(|node| node == 0);
    first(&mut Device(world, 0));
    world.run_for(20 * SECOND).unwrap();
    second(&mut Device(world, 1));
    world.run_for(20 * SECOND).unwrap();
    world.heal();
    world.run_for(90 * SECOND).unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn commits_on_two_devices_are_one_conflict_and_both_stay_reachable() {
    for (seed, keep, kept) in [(1, "mine", 2), (2, "theirs", 3)] {
        let mut world = devices(seed, &[Access::Write]);
        let work = |number, text: &'static str| {
            move |device: &mut Device<'_>| {
                device.put("p/text", text);
                device.commit(number);
            }
        };
        let texts = ["ONE\n\ntwo\n\nthree", "one\n\ntwo\n\nTHREE"];
        apart(&mut world, work(2, texts[0]), work(3, texts[1]));
        for (node, own) in [(0, 2), (1, 3)] {
            let space = world.spaces(node).remove(0);
            assert_eq!((space.state, space.files_wanted), (SpaceState::UpToDate, 0));
            assert!(space.problems.iter().any(|it| it.path == "p/.git" && it.why.contains("your decision")));
            let sides = conflicts(&mut world, node).remove(0).versions;
            assert!(sides.iter().all(|it| it.what == "git repository, main at 0000000"), "{sides:?}");
            let mut device = Device(&mut world, node);
            assert_eq!(device.conflicts(), ["p/.git"]);
            assert_eq!(device.reachable("p/.git/refs"), [1, own].into());
            assert_eq!(device.text("p/text").as_deref(), Some(texts[node]), "nothing is merged");
            assert_eq!(device.text(&format!("p/file{}", 5 - own)), None);
        }
        Device(&mut world, 1).put("p/later", "written during the conflict");
        world.run_for(5 * SECOND).unwrap();
        let answer = Device(&mut world, 0).resolve("p/.git", keep).unwrap();
        assert!(
            answer.contains(&format!("loses p/file{};", 5 - kept)) && answer.contains("version of p/text."),
            "{answer}"
        );
        converge(&mut world);
        let mut device = Device(&mut world, 0);
        assert_eq!(device.conflicts(), [""; 0]);
        assert_eq!(device.reachable("p/.git/refs/heads"), [1, kept].into());
        assert_eq!(device.reachable("p/.git/refs"), [1, 2, 3].into());
        assert_eq!(device.text("p/text").as_deref(), Some(texts[kept as usize - 2]));
        assert_eq!(device.text(&format!("p/file{}", 5 - kept)), None);
        assert!(device.text("p/later").is_some());
    }
}

#[test]
fn commits_on_two_devices_are_one_conflict_also_after_their_folders_have_moved() {
    let mut world = devices(43, &[Access::Write]);
    for node in 0..2 {
        world.ask(node, Request::Move { space: None, folder: "/d".into() }).unwrap().unwrap();
    }
    converge(&mut world);
    apart(&mut world, |device| device.commit(2), |device| device.commit(3));
    for (node, own) in [(0, 2), (1, 3)] {
        let mut device = Device(&mut world, node);
        assert_eq!(device.conflicts(), ["p/.git"]);
        assert_eq!(device.reachable("p/.git/refs"), [1, own].into());
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_decision_removes_nothing_that_was_not_committed() {
    for (seed, decider, keep) in [(41, 0, "mine"), (42, 1, "theirs")] {
        let mut world = devices(seed, &[Access::Write]);
        let work = |number| {
            move |device: &mut Device<'_>| {
                device.put(&format!("p/data{number}/run.new"), "results");
                device.commit(number);
                device.put(
                    "p/text",
                    if number == 2 { "ONE\n\ntwo\n\nthree\n" } else { "one\n\ntwo\n\nTHREE\n" },
                );
                if number == 3 {
                    device.put("p/file1", "edited, and not committed");
                }
            }
        };
        apart(&mut world, work(2), work(3));
        Device(&mut world, decider).resolve("p/.git", keep).unwrap();
        world.run_for(60 * SECOND).unwrap();
        for node in 0..2 {
            let mut device = Device(&mut world, node);
            assert_eq!(
                (device.reachable("p/.git/refs/heads"), device.text("p/file3")),
                ([1, 2].into(), None)
            );
            assert_eq!(device.text("p/file1").as_deref(), Some("edited, and not committed"));
            assert!(device.text("p/data2/run.new").is_some() && device.text("p/data3/run.new").is_some());
            let listed = device.0.directory(node, "/d").unwrap().list(Some(&path("p"))).unwrap();
            let names = listed.into_iter().map(|(name, _)| format!("p/{}", String::from_utf8(name).unwrap()));
            let texts: BTreeSet<_> =
                names.filter(|it| it.starts_with("p/text")).filter_map(|it| device.text(&it)).collect();
            assert_eq!(Vec::from_iter(texts), ["ONE\n\ntwo\n\nthree", "one\n\ntwo\n\nTHREE"]);
            assert_eq!(device.conflicts(), [""; 0]);
        }
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_loser_with_staged_work_does_not_undo_the_commit_that_was_kept() {
    let mut world = devices(46, &[Access::Write]);
    let stage = |device: &mut Device<'_>| {
        device.commit(3);
        let mut index = file(device.0, 1, INDEX).unwrap();
        let at = index.windows(4).position(|it| it == b"TREE").unwrap();
        index[at] = b'X';
        put(device.0, 1, INDEX, &index);
    };
    let commit = |device: &mut Device<'_>| {
        device.put("p/text", "kept");
        device.commit(2);
    };
    apart(&mut world, commit, stage);
    Device(&mut world, 0).resolve("p/.git", "mine").unwrap();
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).text("p/text").unwrap(), "kept");
}

#[test]
fn the_refs_that_lose_stay_although_their_device_never_returns() {
    let mut world = devices(47, &[Access::Write]);
    apart(&mut world, |it| it.commit(2), |it| it.commit(3));
    world.kill(1);
    Device(&mut world, 0).resolve("p/.git", "mine").unwrap();
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 0).reachable("p/.git/refs"), [1, 2, 3].into());
}

#[test]
fn a_checkpoint_follows_the_rename_of_a_database_with_its_log() {
    let mut world = devices(48, &[Access::Write]);
    Device(&mut world, 0).log(2);
    converge(&mut world);
    world.kill(1);
    for (from, to) in [("db", "base"), ("db-wal", "base-wal")] {
        world
            .edit(0, "/d", &[from, to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
    }
    Device(&mut world, 1).checkpoint(3);
    world.start_after(1, 20 * SECOND);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 0).database("base"), (3, None));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_commit_does_not_exempt_untracked_files_from_the_guard() {
    let mut world = devices(43, &[Access::Write]);
    (0..40).for_each(|n| Device(&mut world, 0).put(&format!("p/photos/{n}.new"), &format!("photo {n}")));
    converge(&mut world);
    world.run_for(60 * SECOND).unwrap();
    world.kill(0);
    Device(&mut world, 0).remove("p/photos");
    for number in [2, 3] {
        Device(&mut world, 0).commit(number);
        world.start_after(0, SECOND);
        world.run_for(60 * SECOND).unwrap();
        assert!(world.spaces(1)[0].held_deletions >= 40);
        let device = Device(&mut world, 1);
        assert!(device.text("p/photos/7.new").is_some() && device.reachable("p/.git/refs").contains(&number));
        world.kill(1);
        world.start_after(1, SECOND);
    }
}

#[test]
fn a_conflict_holds_only_the_files_of_its_sides_also_for_a_device_that_joins() {
    let mut world = devices(44, &[Access::Write]);
    apart(&mut world, |it| it.commit(2), |it| it.commit(3));
    Device(&mut world, 0).put("p/later", "written during the conflict");
    let newcomer = world.add_machine();
    world.run_for(3 * SECOND).unwrap();
    let invited = invite(&mut world, 0, Access::Write);
    world.ask(newcomer, join(invited.invitation)).unwrap().unwrap();
    world.run_for(30 * SECOND).unwrap();
    for node in [1, newcomer] {
        let device = Device(&mut world, node);
        assert_eq!(
            ["p/later", "p/file1", "p/file2"].map(|it| device.text(it).is_some()),
            [true, true, false]
        );
    }
}

#[test]
fn a_submodule_does_not_change_while_git_works_in_it() {
    const HEAD: &str = "p/.git/modules/libs/x/HEAD";
    let mut world = devices(45, &[Access::Write]);
    Device(&mut world, 0).put(HEAD, "one");
    converge(&mut world);
    Device(&mut world, 1).put("p/.git/modules/libs/x/index.lock", "");
    Device(&mut world, 0).put(HEAD, "two");
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 1).text(HEAD).unwrap(), "one");
    Device(&mut world, 1).remove("p/.git/modules/libs/x/index.lock");
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).text(HEAD).unwrap(), "two");
}

#[test]
fn the_shared_memory_of_a_killed_program_stays_on_its_device() {
    let mut world = devices(29, &[Access::Write]);
    Device(&mut world, 1).put("db-shm", "left behind");
    Device(&mut world, 0).checkpoint(2);
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 1).database("db"), (2, None));
    assert_eq!(Device(&mut world, 0).text("db-shm"), None);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_decision_holds_for_a_side_that_changes_again_before_it_has_arrived() {
    let mut world = devices(31, &[Access::Write]);
    apart(&mut world, |it| it.commit(2), |it| it.commit(3));
    apart(&mut world, |it| assert!(it.resolve("p/.git", "theirs").is_some()), |it| it.commit(4));
    converge(&mut world);
    for node in 0..2 {
        let mut device = Device(&mut world, node);
        assert_eq!(device.conflicts(), [""; 0]);
        assert_eq!(device.reachable("p/.git/refs/heads"), [1, 3, 4].into());
        assert_eq!(device.reachable("p/.git/refs"), [1, 2, 3, 4].into());
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn the_commits_that_lost_survive_a_cleanup_on_the_other_device() {
    let mut world = devices(11, &[Access::Write]);
    apart(&mut world, |device| device.commit(2), |device| device.commit(3));
    let decide_and_clean = |device: &mut Device<'_>| {
        let object = format!("p/.git/objects/{:040}", 3);
        device.resolve("p/.git", "mine").unwrap();
        device.0.run_for(5 * SECOND).unwrap();
        assert!(device.text(&object).is_some(), "it was fetched during the conflict");
        device.remove(&object);
    };
    apart(&mut world, decide_and_clean, |_| {});
    converge(&mut world);
    assert_eq!(Device(&mut world, 0).reachable("p/.git/refs"), [1, 2, 3].into());
}

#[test]
fn a_database_is_not_paired_with_the_log_of_another_device() {
    let mut world = devices(3, &[Access::Write]);
    apart(&mut world, |device| device.checkpoint(2), |device| device.log(3));
    assert_eq!([0, 1].map(|node| Device(&mut world, node).database("db")), [(2, None), (1, Some(3))]);
    assert_eq!(Device(&mut world, 1).conflicts(), ["db"]);
    let answer = Device(&mut world, 1).resolve("db", "theirs").unwrap();
    converge(&mut world);
    let (device, copy) = (Device(&mut world, 0), answer.rsplit('`').nth(1).unwrap());
    assert_eq!([device.database("db"), device.database(copy)], [(2, None), (1, Some(3))]);
}

#[test]
#[cfg(feature = "long-tests")]
fn work_while_cosync_was_stopped_conflicts_with_that_of_a_running_device() {
    for seed in 0..6 {
        let mut world = devices(seed, &[Access::Write]);
        world.kill(1);
        for node in [0, 1] {
            Device(&mut world, node).checkpoint(2 + node as u64);
            Device(&mut world, node).commit(2 + node as u64);
            world.run_for(5 * SECOND).unwrap();
        }
        world.start_after(1, SECOND);
        world.run_for(60 * SECOND).unwrap();
        assert_eq!([0, 1].map(|node| Device(&mut world, node).database("db").0), [2, 3], "seed {seed}");
        assert_eq!(Device(&mut world, 1).conflicts().len(), 2, "seed {seed}");
    }
}

#[test]
fn a_log_that_both_sides_removed_does_not_come_back() {
    let mut world = devices(15, &[Access::Write]);
    Device(&mut world, 0).log(2);
    converge(&mut world);
    let half_a_checkpoint =
        |device: &mut Device<'_>| device.put("db", &format!("SQLite format 3\0{:<496}", 4));
    apart(&mut world, |device| device.checkpoint(3), half_a_checkpoint);
    Device(&mut world, 1).checkpoint(5);
    world.run_for(5 * SECOND).unwrap();
    Device(&mut world, 0).resolve("db", "theirs").unwrap();
    converge(&mut world);
    assert_eq!(Device(&mut world, 0).database("db"), (5, None));
}

#[test]
#[cfg(feature = "long-tests")]
fn work_that_leaves_the_state_alone_is_no_conflict() {
    let mut world = devices(4, &[Access::Write]);
    let change = |device: &mut Device<'_>| {
        device.put("p/text", "ONE\n\ntwo\n\nthree\n");
        device.commit(2);
        device.log(2);
    };
    let look = |device: &mut Device<'_>| {
        device.put("p/text", "one\n\ntwo\n\nTHREE\n");
        device.refresh_index(7);
        device.put("db-wal", "");
    };
    apart(&mut world, change, look);
    converge(&mut world);
    let mut device = Device(&mut world, 1);
    assert_eq!(device.conflicts(), [""; 0]);
    assert_eq!(device.text("p/text").unwrap(), "ONE\n\ntwo\n\nTHREE");
    assert_eq!((device.index(), device.database("db")), (Some(format!("{:040} fresh", 2)), (1, Some(2))));

    apart(&mut world, |device| device.write_index("one more file, fresh"), |device| device.refresh_index(8));
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).index().unwrap(), "one more file, fresh");
}

#[test]
fn the_same_checkout_on_two_devices_is_no_conflict() {
    let mut world = devices(5, &[Access::Write]);
    let checkout = |device: &mut Device<'_>| device.put("p/.git/HEAD", "ref: refs/heads/other\n");
    apart(&mut world, checkout, checkout);
    Device(&mut world, 1).commit(2);
    converge(&mut world);
    assert_eq!(Device(&mut world, 0).reachable("p/.git/refs"), [1, 2].into());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_checkout_is_no_large_deletion_but_a_removal_is() {
    for (seed, is_checkout) in [(6, true), (7, false)] {
        let mut world = devices(seed, &[Access::Write]);
        (0..40)
            .for_each(|page| Device(&mut world, 0).put(&format!("p/docs/{page}"), &format!("page {page}")));
        Device(&mut world, 0).commit(3);
        converge(&mut world);
        // Otherwise the pages would be short-lived.
        world.run_for(60 * SECOND).unwrap();
        let mut device = Device(&mut world, 0);
        device.remove("p/docs");
        device.refresh_index(1);
        if is_checkout {
            device.put("p/.git/HEAD", "ref: refs/heads/other\n");
        }
        world.run_for(60 * SECOND).unwrap();
        Device(&mut world, 0).commit(2);
        world.run_for(30 * SECOND).unwrap();
        assert_eq!(world.spaces(1)[0].held_deletions == 0, is_checkout);
        let device = Device(&mut world, 1);
        assert_eq!(device.text("p/docs/7").is_none(), is_checkout);
        assert_eq!(device.reachable("p/.git/refs"), [1, 2, 3].into());
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn nothing_of_a_commit_is_applied_until_all_its_content_is_here() {
    let mut world = devices(8, &[Access::Write]);
    world.tamper(0, |message| match &message {
        Message::Chunk { data: Some(data), .. } if data.ends_with(b"1 2") => None,
        _ => Some(message),
    });
    // One scan must find the whole commit. A working file that is found earlier syncs by itself.
    world.kill(0);
    Device(&mut world, 0).commit(2);
    world.start_after(0, SECOND);
    let before = world.received(1);
    world.run_for(60 * SECOND).unwrap();
    assert!(world.received(1) > before + 1000, "each session lasts until that chunk is sent");
    let device = Device(&mut world, 1);
    assert_eq!((device.reachable("p/.git/refs"), device.text("p/file2")), ([1].into(), None));
    world.tamper(0, Some);
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).reachable("p/.git/refs"), [1, 2].into());
}

#[test]
fn a_repository_does_not_change_while_git_works_in_it() {
    let mut world = devices(9, &[Access::Write]);
    Device(&mut world, 1).put("p/.git/index.lock", "");
    Device(&mut world, 0).commit(2);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 1).reachable("p/.git/refs"), [1].into());
    let problems = world.spaces(1).remove(0).problems;
    assert!(problems.iter().any(|it| it.path == "p/.git" && it.why.contains("git to end")), "{problems:?}");
    Device(&mut world, 1).remove("p/.git/index.lock");
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).reachable("p/.git/refs"), [1, 2].into());
}

#[test]
#[cfg(feature = "long-tests")]
fn a_working_file_that_never_pauses_does_not_hold_up_a_commit() {
    let mut world = devices(12, &[Access::Write]);
    Device(&mut world, 0).commit(2);
    for line in 0..1500 {
        Device(&mut world, 0).put("p/log", &format!("line {line}"));
        world.run_for(SECOND / 500).unwrap();
    }
    assert_eq!(Device(&mut world, 1).reachable("p/.git/refs"), [1, 2].into());
}

#[test]
fn a_member_that_one_device_ignores_does_not_hold_up_the_others() {
    let mut world = devices(13, &[Access::Write]);
    Device(&mut world, 1).put(".cosyncignore", "/.cosyncignore\nindex\nfile2\n");
    world.run_for(5 * SECOND).unwrap();
    Device(&mut world, 0).commit(2);
    world.run_for(10 * SECOND).unwrap();
    let device = Device(&mut world, 1);
    assert_eq!(device.index(), Some(format!("{:040} fresh", 2)), "no pattern cuts a git directory");
    assert_eq!((device.reachable("p/.git/refs"), device.text("p/file2")), ([1, 2].into(), None));
}

#[test]
fn the_log_of_a_device_that_may_only_read_leaves_with_its_database() {
    let mut world = devices(10, &[Access::Read]);
    Device(&mut world, 1).log(2);
    world.run_for(5 * SECOND).unwrap();
    Device(&mut world, 0).checkpoint(3);
    world.run_for(10 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 1).database("db"), (3, None));
}

#[test]
fn a_repository_that_a_reader_has_changed_stays_as_it_is_until_a_revert() {
    fn rename(world: &mut World, node: usize) {
        world.edit(node, "/d", &["p", "q"], |vfs| {
            vfs.rename(&path("p"), &path("q"), Rename::NoReplace).unwrap()
        });
    }
    for (renamer, has_branch) in [(None, true), (Some(0), true), (Some(1), false)] {
        let mut world = devices(10, &[Access::Read]);
        if has_branch {
            Device(&mut world, 1).branch("heads/mine", 7);
        } else {
            rename(&mut world, 1);
        }
        world.run_for(5 * SECOND).unwrap();
        Device(&mut world, 0).commit(2);
        if renamer == Some(0) {
            world.run_for(5 * SECOND).unwrap();
            rename(&mut world, 0);
        }
        world.run_for(30 * SECOND).unwrap();
        if has_branch {
            assert_eq!(Device(&mut world, 1).reachable("p/.git/refs"), [1, 7].into(), "{renamer:?}");
        }
        let problems = world.spaces(1).remove(0).problems;
        assert!(problems.iter().any(|it| it.why.contains("drops your branches")), "{renamer:?} {problems:?}");

        world.ask(1, Request::Revert { space: None, path: String::new() }).unwrap().unwrap();
        converge(&mut world);
        let refs = if renamer == Some(0) { "q/.git/refs" } else { "p/.git/refs" };
        assert_eq!(Device(&mut world, 1).reachable(refs), [1, 2].into(), "{renamer:?}");
    }
}

#[test]
fn a_renamed_repository_keeps_its_old_name_while_git_has_a_lock_there() {
    let mut world = devices(10, &[Access::Write]);
    Device(&mut world, 1).put("p/.git/index.lock", "");
    world.edit(0, "/d", &["p", "q"], |vfs| vfs.rename(&path("p"), &path("q"), Rename::NoReplace).unwrap());
    world.run_for(30 * SECOND).unwrap();
    let mut device = Device(&mut world, 1);
    assert_eq!((device.reachable("p/.git/refs"), device.text("q/.git/index.lock")), ([1].into(), None));
    device.remove("p/.git/index.lock");
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).text("p/.git/HEAD"), None);
}

#[test]
fn a_database_is_not_replaced_beside_its_ignored_log() {
    let mut world = devices(61, &[Access::Write]);
    put(&mut world, 0, ".cosyncignore", b"*-wal");
    converge(&mut world);
    Device(&mut world, 1).log(2);
    Device(&mut world, 0).checkpoint(3);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 1).database("db"), (1, Some(2)));

    Device(&mut world, 1).checkpoint(2);
    world.run_for(60 * SECOND).unwrap();
    assert_eq!(Device(&mut world, 0).conflicts(), ["db"]);
}

#[test]
fn a_driver_with_the_frozen_messages_syncs_a_repository_file_by_file() {
    let mut world = World::new(14, 2, Weather::default());
    world.use_first_driver();
    join_all(&mut world, &[Access::Write]);
    Device(&mut world, 0).put("p/.git/HEAD", "ref: refs/heads/main\n");
    Device(&mut world, 0).commit(1);
    converge(&mut world);
    assert_eq!(Device(&mut world, 1).reachable("p/.git/refs"), [1].into());
}

#[test]
#[cfg(feature = "long-tests")]
fn three_devices_stay_whole_through_random_work_and_faults() {
    for seed in cs_sim::seeds(3, 300) {
        let (mut world, mut chance) = (devices(seed, &[Access::Write; 2]), Chance::new(seed, "groups"));
        let mut commits = BTreeSet::from([1]);
        for number in 2..50 {
            let node = chance.index(3);
            let step = chance.below(15);
            println!(
                "{:?}: step {number} of kind {step} on n{node}, {}",
                world.now(),
                world.id(node).short()
            );
            let mut device = Device(&mut world, node);
            match step {
                0 | 1 => {
                    device.commit(number);
                    commits.insert(number);
                }
                2 => device.checkpoint(number),
                3 => device.log(number),
                4 => device.refresh_index(number),
                5 if device.0.is_up(node) => {
                    world.kill(node);
                    world.start_after(node, chance.span(3 * SECOND));
                }
                6 => world.partition(|other| other == node),
                7 | 8 => world.heal(),
                9 | 10 => {
                    device.branch(&format!("heads/b{}", chance.below(4)), number);
                    commits.insert(number);
                }
                11 if chance.one_in(2) => world.restore_group(node, "db").unwrap(),
                11 => {
                    _ = world
                        .ask_now(node, Request::Restore { space: None, path: "db".into(), version: None })
                }
                _ => {
                    let (path, keep) =
                        (["db", "p/.git"][chance.index(2)], ["mine", "theirs"][chance.index(2)]);
                    device.resolve(path, keep);
                }
            }
            let pause = if chance.one_in(2) { SECOND / 20 } else { 3 * SECOND };
            for _ in 0..5 {
                world.run_for(chance.span(pause)).unwrap();
                for node in 0..3 {
                    let device = Device(&mut world, node);
                    let _whole = (device.reachable("p/.git/refs"), device.database("db"));
                }
            }
        }
        world.heal();
        world.run_for(120 * SECOND).unwrap();
        let mut device = Device(&mut world, 0);
        for path in device.conflicts() {
            assert!(device.resolve(&path, "newest").is_some(), "seed {seed}: {path}");
        }
        world.run_for(5 * SECOND).unwrap();
        if let Err(violation) = world.converge(LIMIT) {
            let problems = [0, 1, 2].map(|node| world.spaces(node).remove(0).problems);
            panic!("seed {seed}: {problems:?} {violation:?}");
        }
        assert_eq!(Device(&mut world, 2).reachable("p/.git/refs"), commits, "seed {seed}");
    }
}
