//! Hooks and settings of git from the device of another person.

use std::time::Duration;

use cs_folder::{MemVfs, Rename, Vfs, VfsFile};
use cs_proto::api::{
    Access, Call, PastQuery, PastSelection, Reply, Request, Response, WithheldAction, WithheldQuery,
};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{conflicts, file, path, put, world_of};

pub(crate) const HOOK: &str = "r/.git/hooks/pre-commit";
pub(crate) const CONFIG: &str = "r/.git/config";
const BRANCH: &str = "r/.git/refs/heads/main";
const HARMLESS: &[u8] = b"[core]\nbare = false\n";
const RISKY: &[u8] = b"[core]\npager = run\n";

/// Takes a decision on the first device, and returns the programs that were waiting there.
pub(crate) fn decide(world: &mut World, action: WithheldAction) -> Vec<String> {
    world.run_for(Duration::from_secs(10)).unwrap();
    let answer = world.call(0, Call::Withheld(build!(WithheldQuery { action }))).unwrap();
    let Ok(Response::Withheld(withheld)) = answer else { panic!("{answer:?}") };
    world.run_for(Duration::from_secs(10)).unwrap();
    withheld.programs
}

#[test]
fn programs_wait_until_they_are_allowed_once_or_for_their_device_and_commits_go_on() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, CONFIG, b"[core]\nbare = false\n");
    assert_eq!(decide(&mut world, WithheldAction::List), [""; 0]);
    for (text, action) in [(b"1", WithheldAction::Allow), (b"2", WithheldAction::AllowDevice)] {
        let before = [CONFIG, HOOK].map(|name| file(&world, 0, name));
        put(&mut world, 1, CONFIG, &[&b"[core]\npager = "[..], text].concat());
        put(&mut world, 1, HOOK, text);
        put(&mut world, 1, BRANCH, text);
        assert_eq!(decide(&mut world, WithheldAction::List), [CONFIG, HOOK]);
        assert_eq!([CONFIG, HOOK].map(|name| file(&world, 0, name)), before);
        assert_eq!(file(&world, 0, BRANCH).unwrap(), text);
        world.kill(0);
        world.start_after(0, Duration::from_secs(1));
        assert_eq!(decide(&mut world, action), [CONFIG, HOOK]);
        assert_eq!(file(&world, 0, HOOK).unwrap(), text);
    }
    put(&mut world, 1, HOOK, b"3");
    assert_eq!(decide(&mut world, WithheldAction::List), [""; 0]);
    assert_eq!(file(&world, 0, HOOK).unwrap(), b"3");
}

/// Returns two devices with a repository `r`. The first has a hook of its own, and new settings wait there.
fn with_waiting_settings(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, CONFIG, HARMLESS);
    decide(&mut world, WithheldAction::List);
    put(&mut world, 0, HOOK, b"own");
    world.run_for(Duration::from_secs(10)).unwrap();
    world.call(1, Call::Withheld(build!(WithheldQuery { action: WithheldAction::Allow }))).unwrap().unwrap();
    put(&mut world, 1, CONFIG, RISKY);
    assert_eq!(decide(&mut world, WithheldAction::List), [CONFIG]);
    world
}

fn rename(world: &mut World, node: usize, [from, to]: [&str; 2]) {
    world.edit(node, "/d", &[from, to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
}

pub(crate) fn hook_and_settings(world: &World, node: usize, top: &str) -> [Option<Vec<u8>>; 2] {
    [HOOK, CONFIG].map(|name| file(world, node, &name.replacen('r', top, 1)))
}

#[test]
fn a_renamed_repository_keeps_its_hooks_and_settings_while_new_ones_wait() {
    type Next = fn(&mut World) -> &'static str;
    let sequels: [Next; 6] = [
        |_| "s",
        |world| {
            put(world, 0, "s/.git/refs/heads/main", b"1");
            "s"
        },
        |world| {
            let touch = |vfs: &MemVfs| vfs.open(&path("s/.git/config")).unwrap().set_meta(0o644, 1).unwrap();
            world.edit(0, "/d", &["s/.git/HEAD"], touch);
            "s"
        },
        |world| {
            world.lose_indexes(0);
            world.start_after(0, Duration::from_secs(1));
            "s"
        },
        |world| {
            rename(world, 1, ["s", "t"]);
            "t"
        },
        |world| {
            rename(world, 0, ["s", "t"]);
            "t"
        },
    ];
    for (number, next) in sequels.into_iter().enumerate() {
        let mut world = with_waiting_settings(3);
        rename(&mut world, 1, ["r", "s"]);
        assert_eq!(decide(&mut world, WithheldAction::List), ["s/.git/config"]);
        let top = next(&mut world);
        world.run_for(Duration::from_secs(30)).unwrap();
        let with = |settings: &[u8]| [Some(b"own".to_vec()), Some(settings.to_vec())];
        assert_eq!(hook_and_settings(&world, 0, top), with(HARMLESS), "{number}");
        assert_eq!(hook_and_settings(&world, 1, top), with(RISKY), "{number}");
        assert_eq!(decide(&mut world, WithheldAction::Allow), [format!("{top}/.git/config")], "{number}");
        world.converge(Duration::from_secs(60)).unwrap();
        assert_eq!(hook_and_settings(&world, 0, top), with(RISKY), "{number}");
        assert_eq!(conflicts(&mut world, 0).len(), 0, "{number}");
    }
}

#[test]
fn an_edit_of_waiting_settings_is_a_conflict_before_and_after_a_rename_and_the_hooks_stay() {
    for edited in [CONFIG, "s/.git/config"] {
        let mut world = with_waiting_settings(4);
        let mine = b"[user]\nname = me\n";
        world.partition(|node| node == 0 && edited == CONFIG);
        rename(&mut world, 1, ["r", "s"]);
        world.run_for(Duration::from_secs(20)).unwrap();
        put(&mut world, 0, edited, mine);
        world.run_for(Duration::from_secs(20)).unwrap();
        world.heal();
        world.run_for(Duration::from_secs(120)).unwrap();
        assert_eq!(
            hook_and_settings(&world, 0, "s"),
            [Some(b"own".to_vec()), Some(mine.to_vec())],
            "{edited}"
        );
        assert_eq!(conflicts(&mut world, 0).len(), 1, "{edited}");
    }
}

#[test]
fn a_rewind_brings_back_own_settings_without_a_question_but_not_those_that_wait() {
    let mut world = with_waiting_settings(5);
    let at = world.unix_ms(0);
    world.run_for(Duration::from_secs(5)).unwrap();
    put(&mut world, 0, HOOK, b"newer");
    put(&mut world, 1, CONFIG, HARMLESS);
    decide(&mut world, WithheldAction::List);
    assert_eq!(crate::rewinding::rewind(&mut world, 0, at), []);
    assert_eq!(decide(&mut world, WithheldAction::List), [CONFIG]);
    assert_eq!(hook_and_settings(&world, 0, "r"), [Some(b"own".to_vec()), Some(HARMLESS.to_vec())]);
}

#[test]
fn a_rewind_brings_back_a_hook_that_was_allowed_without_a_second_question() {
    let (mut world, _) = world_of(6, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, HOOK, b"allowed");
    assert_eq!(decide(&mut world, WithheldAction::Allow), [HOOK]);
    let at = world.unix_ms(0);
    world.run_for(Duration::from_secs(5)).unwrap();
    let remove_hook = |world: &mut World| {
        world.edit(0, "/d", &[HOOK], |vfs| vfs.remove_all(&path(HOOK)));
        decide(world, WithheldAction::List);
    };
    remove_hook(&mut world);
    assert_eq!(crate::rewinding::rewind(&mut world, 0, at), []);
    assert_eq!(decide(&mut world, WithheldAction::List), [""; 0]);
    assert_eq!(file(&world, 0, HOOK).unwrap(), b"allowed");

    // The other person cannot bring it back alone.
    remove_hook(&mut world);
    assert_eq!(crate::rewinding::rewind(&mut world, 1, at), []);
    assert_eq!(decide(&mut world, WithheldAction::List), [HOOK]);
}

#[test]
fn a_hook_that_was_accepted_comes_back_without_a_question_after_a_rename_of_its_repository() {
    let (mut world, _) = world_of(7, &[Access::Write]);
    put(&mut world, 0, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 0, HOOK, b"allowed");
    world.run_for(Duration::from_secs(10)).unwrap();
    world.call(1, Call::Withheld(build!(WithheldQuery { action: WithheldAction::Allow }))).unwrap().unwrap();
    world.run_for(Duration::from_secs(10)).unwrap();
    let at = world.unix_ms(1);
    world.run_for(Duration::from_secs(5)).unwrap();
    world.edit(0, "/d", &[HOOK], |vfs| vfs.remove_all(&path(HOOK)));
    world.run_for(Duration::from_secs(10)).unwrap();
    rename(&mut world, 0, ["r", "s"]);
    world.run_for(Duration::from_secs(10)).unwrap();

    let query = build!(PastQuery { path: Some("s".into()), select: PastSelection::Changed, at_unix_ms: at });
    let preview = world.check_past(1, query).unwrap().unwrap();
    assert_eq!(world.rewind(1, &preview).unwrap(), []);
    // To the first device, it is the other person's choice.
    assert_eq!(decide(&mut world, WithheldAction::List), ["s/.git/hooks/pre-commit"]);
    assert_eq!(file(&world, 1, "s/.git/hooks/pre-commit").unwrap(), b"allowed");
}

#[test]
fn a_repository_never_has_the_settings_of_another_one_while_its_own_wait() {
    let settings = |name: &str| format!("[remote \"origin\"]\nurl = /srv/{name}\n[core]\n").into_bytes();
    let risky = [&settings("r")[..], b"pager = run\n"].concat();
    let (mut world, _) = world_of(2, &[Access::Write]);
    for name in ["r", "s"] {
        put(&mut world, 1, &format!("{name}/.git/HEAD"), format!("ref: refs/heads/{name}\n").as_bytes());
        put(&mut world, 1, &format!("{name}/.git/config"), &settings(name));
    }
    decide(&mut world, WithheldAction::List);
    put(&mut world, 1, CONFIG, &risky);
    decide(&mut world, WithheldAction::List);
    world.edit(1, "/d", &["r", "s"], |vfs| vfs.rename(&path("r"), &path("s"), Rename::Exchange).unwrap());
    assert_eq!(decide(&mut world, WithheldAction::List), ["s/.git/config"]);
    assert_ne!(file(&world, 0, "s/.git/config"), Some(settings("s")));
    decide(&mut world, WithheldAction::Allow);
    world.converge(Duration::from_secs(60)).unwrap();
    assert_eq!([CONFIG, "s/.git/config"].map(|it| file(&world, 0, it).unwrap()), [settings("s"), risky]);
}

#[test]
fn bare_repositories_keep_their_hooks_when_another_person_swaps_them() {
    let (mut world, _) = world_of(10, &[Access::Write]);
    let hook = |name: &str| format!("{name}.git/hooks/post-receive");
    for name in ["a", "b"] {
        put(&mut world, 1, &format!("{name}.git/HEAD"), format!("ref: refs/heads/{name}\n").as_bytes());
        put(&mut world, 1, &hook(name), name.as_bytes());
    }
    assert_eq!(decide(&mut world, WithheldAction::Allow).len(), 2);
    let swap = |vfs: &MemVfs| vfs.rename(&path("a.git"), &path("b.git"), Rename::Exchange).unwrap();
    world.edit(1, "/d", &["a.git", "b.git"], swap);
    assert_eq!(decide(&mut world, WithheldAction::List), [""; 0]);
    assert_eq!(["a", "b"].map(|name| file(&world, 0, &hook(name)).unwrap()), [b"b", b"a"]);
}

#[test]
fn a_file_from_a_directory_without_a_head_does_not_become_a_hook_unasked() {
    let (mut world, _) = world_of(11, &[Access::Write]);
    let [idle, hook] = ["a.git/hooks/post-receive", "b.git/hooks/post-receive"];
    for name in ["a.git/HEAD", "b.git/HEAD", "b.git/hooks/update.sample"] {
        put(&mut world, 1, name, b"ref: refs/heads/main\n");
    }
    decide(&mut world, WithheldAction::List);
    world.edit(1, "/d", &["a.git"], |vfs| vfs.remove_all(&path("a.git")));
    decide(&mut world, WithheldAction::List);
    put(&mut world, 0, idle, b"no program");
    decide(&mut world, WithheldAction::List);
    world.call(1, Call::Withheld(build!(WithheldQuery { action: WithheldAction::Allow }))).unwrap().unwrap();
    decide(&mut world, WithheldAction::List);
    rename(&mut world, 1, [idle, hook]);
    assert_eq!(decide(&mut world, WithheldAction::List), [hook]);
    assert_eq!(file(&world, 0, hook), None);
}

#[test]
fn in_a_new_bare_repository_the_hook_waits_and_the_commits_arrive() {
    let (mut world, _) = world_of(9, &[Access::Write]);
    let [hook, head] = ["b.git/hooks/post-receive", "b.git/HEAD"];
    put(&mut world, 1, hook, b"run");
    put(&mut world, 1, head, b"ref: refs/heads/main\n");
    put(&mut world, 1, "b.git/refs/heads/main", b"1");
    put(&mut world, 1, "b.git/objects/1", b"1");
    assert_eq!(decide(&mut world, WithheldAction::List), [hook]);
    assert_eq!([hook, head].map(|name| file(&world, 0, name).is_some()), [false, true]);
}

/// Returns two devices. The second has made a repository `r` whose first settings wait on the other one.
fn with_interim_settings(seed: u64) -> World {
    let (mut world, _) = world_of(seed, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, CONFIG, &[RISKY, b"[extensions]\nobjectformat = sha256\n"].concat());
    assert_eq!(decide(&mut world, WithheldAction::List), [CONFIG]);
    assert_interim(&world, 0, CONFIG);
    world
}

fn assert_interim(world: &World, node: usize, name: &str) {
    let text = String::from_utf8(file(world, node, name).unwrap()).unwrap();
    assert!(text.contains("\n[core]\n[extensions]\n\tobjectformat = sha256\n"), "{text}");
}

#[test]
fn a_new_repository_has_the_harmless_settings_while_the_others_wait() {
    let mut world = with_interim_settings(10);
    let whole = file(&world, 1, CONFIG);
    world.lose_indexes(0);
    world.start_after(0, Duration::from_secs(1));
    assert_eq!(decide(&mut world, WithheldAction::List), [CONFIG]);
    assert_interim(&world, 0, CONFIG);
    assert_eq!(file(&world, 1, CONFIG), whole);

    decide(&mut world, WithheldAction::Allow);
    world.converge(Duration::from_secs(60)).unwrap();
    assert_eq!((file(&world, 0, CONFIG), conflicts(&mut world, 0).len()), (whole, 0));
}

#[test]
fn an_edit_of_interim_settings_is_a_conflict_whose_sides_both_work() {
    let mut world = with_interim_settings(12);
    let edited = [&file(&world, 0, CONFIG).unwrap()[..], b"[user]\nname = me\n"].concat();
    put(&mut world, 0, CONFIG, &edited);
    world.run_for(Duration::from_secs(30)).unwrap();
    assert_eq!((file(&world, 0, CONFIG), conflicts(&mut world, 1).len()), (Some(edited), 1));
    assert_interim(&world, 1, CONFIG);
}

#[test]
fn a_copy_of_a_repository_shares_its_interim_settings() {
    let mut world = with_interim_settings(13);
    for name in ["HEAD", "config"] {
        let bytes = file(&world, 0, &format!("r/.git/{name}")).unwrap();
        put(&mut world, 0, &format!("copy/.git/{name}"), &bytes);
    }
    assert_eq!(decide(&mut world, WithheldAction::List), [CONFIG]);
    assert_interim(&world, 1, "copy/.git/config");
}

#[test]
fn interim_settings_replace_no_others_after_a_rename_while_their_author_is_away() {
    let mut world = with_interim_settings(14);
    let whole = file(&world, 1, CONFIG);
    world.kill(1);
    rename(&mut world, 0, ["r", "s"]);
    world.run_for(Duration::from_secs(120)).unwrap();
    world.start_after(1, Duration::ZERO);
    world.run_for(Duration::from_secs(60)).unwrap();
    assert_eq!((file(&world, 1, "s/.git/config"), conflicts(&mut world, 1).len()), (whole, 0));
}

#[test]
fn interim_settings_go_along_with_their_repository_and_leave_with_it() {
    for renamer in 0..2 {
        let mut world = with_interim_settings(11);
        let whole = file(&world, 1, CONFIG);
        rename(&mut world, renamer, ["r", "s"]);
        world.run_for(Duration::from_secs(30)).unwrap();
        assert_eq!(decide(&mut world, WithheldAction::List), ["s/.git/config"], "{renamer}");
        assert_interim(&world, 0, "s/.git/config");
        assert_eq!(file(&world, 1, "s/.git/config"), whole);
        world.edit(1, "/d", &["s"], |vfs| vfs.remove_all(&path("s")));
        world.run_for(Duration::from_secs(30)).unwrap();
        world.converge(Duration::from_secs(60)).unwrap();
        assert!(["r", "s"].iter().all(|top| world.directory(0, "/d").unwrap().stat(&path(top)).is_err()));
    }
}

#[test]
fn a_restored_hook_that_waits_follows_the_rename_of_its_repository() {
    let (mut world, _) = world_of(17, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, HOOK, b"theirs");
    decide(&mut world, WithheldAction::List);
    world.ask(0, Request::Delete { space: None, paths: vec![HOOK.into()] }).unwrap().unwrap();
    assert_eq!(decide(&mut world, WithheldAction::List), [""; 0]);
    world.ask(0, Request::Restore { space: None, path: HOOK.into(), version: None }).unwrap().unwrap();
    assert_eq!(decide(&mut world, WithheldAction::List), [HOOK]);
    rename(&mut world, 0, ["r", "s"]);
    assert_eq!(decide(&mut world, WithheldAction::List), ["s/.git/hooks/pre-commit"]);
}

#[test]
fn consent_for_a_device_goes_to_the_author_of_a_hook_that_this_device_has_renamed() {
    let mut world = with_waiting_settings(18);
    rename(&mut world, 0, ["r", "s"]);
    assert_eq!(decide(&mut world, WithheldAction::AllowDevice), ["s/.git/config"]);
    put(&mut world, 1, "s/.git/hooks/post-commit", b"theirs");
    assert_eq!(decide(&mut world, WithheldAction::List), [""; 0]);
}

#[test]
fn a_repository_that_is_moved_out_and_back_keeps_what_waited_in_it() {
    for mut world in [with_interim_settings(15), with_waiting_settings(16)] {
        put(&mut world, 1, "r/.git/hooks/post-commit", b"theirs");
        let waiting = decide(&mut world, WithheldAction::List);
        let (theirs, own) = (hook_and_settings(&world, 1, "r"), hook_and_settings(&world, 0, "r"));
        for names in [["r", ".cosync/outside"], [".cosync/outside", "r"]] {
            rename(&mut world, 0, names);
            world.run_for(Duration::from_secs(30)).unwrap();
            assert_eq!(file(&world, 1, "r/.git/HEAD").is_some(), names[1] == "r");
        }
        assert_eq!(decide(&mut world, WithheldAction::List), waiting);
        assert_eq!(hook_and_settings(&world, 0, "r"), own);
        world
            .call(1, Call::Withheld(build!(WithheldQuery { action: WithheldAction::Allow })))
            .unwrap()
            .unwrap();
        world.run_for(Duration::from_secs(10)).unwrap();
        assert_eq!(hook_and_settings(&world, 1, "r"), theirs);
        assert_eq!(file(&world, 1, "r/.git/hooks/post-commit").unwrap(), b"theirs");
    }
}

#[test]
fn the_settings_of_a_worktree_that_wait_follow_the_rename_of_their_new_repository() {
    let (mut world, _) = world_of(21, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, CONFIG, HARMLESS);
    put(&mut world, 1, "r/.git/config.worktree", RISKY);
    assert_eq!(decide(&mut world, WithheldAction::List), ["r/.git/config.worktree"]);
    rename(&mut world, 0, ["r", "s"]);
    world.run_for(Duration::from_secs(30)).unwrap();
    assert_eq!(decide(&mut world, WithheldAction::List), ["s/.git/config.worktree"]);
    assert_eq!(file(&world, 1, "s/.git/config.worktree").unwrap(), RISKY);
}

#[test]
fn a_conflict_lists_the_settings_in_the_folder_before_newer_ones_that_wait() {
    let (mut world, _) = world_of(22, &[Access::Write]);
    put(&mut world, 1, "r/.git/HEAD", b"ref: refs/heads/main\n");
    put(&mut world, 1, CONFIG, HARMLESS);
    decide(&mut world, WithheldAction::List);
    world.partition(|node| node == 0);
    put(&mut world, 0, CONFIG, b"[core]\nbare = true\n");
    world.run_for(Duration::from_secs(60)).unwrap();
    put(&mut world, 1, CONFIG, RISKY);
    world.heal();
    world.run_for(Duration::from_secs(120)).unwrap();
    let listed = world.ask(0, Request::Conflicts { space: None, path: None }).unwrap();
    let Ok(Reply::Conflicts { conflicts }) = listed else { panic!("{listed:?}") };
    assert_eq!(Vec::from_iter(conflicts[0].versions.iter().map(|it| it.mine)), [true, false]);
}
