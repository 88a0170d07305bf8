//! Hooks and settings of git from the device of another person.

use std::time::Duration;

use cs_folder::{Rename, Vfs};
use cs_proto::api::{Access, Call, Response, WithheldAction, WithheldQuery};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{file, path, put, world_of};

const HOOK: &str = "r/.git/hooks/pre-commit";
const CONFIG: &str = "r/.git/config";
const BRANCH: &str = "r/.git/refs/heads/main";

/// Takes a decision on the first device, and returns the programs that were waiting there.
fn decide(world: &mut World, action: WithheldAction) -> Vec<String> {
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
