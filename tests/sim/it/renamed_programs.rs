//! Hooks and settings stay with their repository when it gets the name of another.

use std::time::Duration;

use cs_folder::{Rename, Vfs};
use cs_proto::api::{Access, WithheldAction};
use cs_sim::World;
use cs_sim::scene::{conflicts, path, put, world_of};

use crate::withheld::{CONFIG, HOOK, decide, hook_and_settings};

/// What the first device has of the programs in a repository of the second one.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Programs {
    None,
    Allowed,
    Waiting,
    /// It has allowed earlier ones.
    Outdated,
    /// They were written while the devices were apart.
    Unseen,
    /// The same, together with a commit.
    Committed,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    had: [Programs; 2],
    is_swap: bool,
    is_stopped: bool,
    have_equal_programs: bool,
}

/// Has the first device rename the clones `r` and `s` within one scan, and checks that each keeps its programs.
fn rename_at_once(case @ Case { had, is_swap, .. }: Case) {
    let (mut world, _) = world_of(23, &[Access::Write]);
    let programs = |name: &str, draft: &str| {
        let program = if case.have_equal_programs { "any" } else { name };
        [format!("{program}{draft}"), format!("[core]\npager = {program}{draft}\n")].map(String::into_bytes)
    };
    let write = |world: &mut World, kinds: &[Programs], draft: &str| {
        for (name, _) in ["r", "s"].into_iter().zip(had).filter(|(_, it)| kinds.contains(it)) {
            for (file, bytes) in [HOOK, CONFIG].into_iter().zip(programs(name, draft)) {
                put(world, 1, &file.replacen('r', name, 1), &bytes);
            }
        }
    };
    for name in ["r", "s"] {
        put(&mut world, 1, &format!("{name}/.git/HEAD"), b"ref: refs/heads/main\n");
        put(&mut world, 1, &format!("{name}/.git/refs/heads/main"), b"1");
    }
    let harmless = |name: &str| format!("[user]\nname = {name}\n").into_bytes();
    for (name, _) in ["r", "s"].into_iter().zip(had).filter(|(_, it)| *it != Programs::Waiting) {
        put(&mut world, 1, &CONFIG.replacen('r', name, 1), &harmless(name));
    }
    write(&mut world, &[Programs::Allowed], "");
    write(&mut world, &[Programs::Outdated], "-draft");
    decide(&mut world, WithheldAction::Allow);
    write(&mut world, &[Programs::Waiting, Programs::Outdated], "");
    decide(&mut world, WithheldAction::List);
    world.partition(|node| {
        node == 0 && had.iter().any(|it| matches!(it, Programs::Unseen | Programs::Committed))
    });
    write(&mut world, &[Programs::Unseen, Programs::Committed], "");
    for (name, _) in ["r", "s"].into_iter().zip(had).filter(|(_, it)| *it == Programs::Committed) {
        put(&mut world, 1, &format!("{name}/.git/refs/heads/main"), b"2");
    }
    if case.is_stopped {
        world.kill(0);
        world.start_after(0, Duration::from_secs(5));
    }
    world.edit(0, "/d", &["r", "s", "t"], |vfs| {
        if !is_swap {
            vfs.rename(&path("s"), &path("t"), Rename::NoReplace).unwrap();
        }
        vfs.rename(&path("r"), &path("s"), if is_swap { Rename::Exchange } else { Rename::NoReplace })
            .unwrap();
    });
    world.run_for(Duration::from_secs(20)).unwrap();
    world.heal();
    world.run_for(Duration::from_secs(120)).unwrap();

    let (may_need_no_consent, case) = (case.have_equal_programs, format!("{case:?}"));
    let tops = ["s", if is_swap { "r" } else { "t" }];
    let expected = [("r", had[0]), ("s", had[1])].map(|(name, had)| match had {
        Programs::None => [None, Some(harmless(name))],
        _ => programs(name, "").map(Some),
    });
    assert_eq!(tops.map(|top| hook_and_settings(&world, 1, top)), expected, "{case}");
    let waiting = decide(&mut world, WithheldAction::Allow);
    let is_asked = |had: &&Programs| !matches!(had, Programs::None | Programs::Allowed);
    assert!(
        may_need_no_consent || waiting.len() == 2 * had.iter().filter(is_asked).count(),
        "{case}: {waiting:?}"
    );
    world.converge(Duration::from_secs(60)).expect(&case);
    assert_eq!(tops.map(|top| hook_and_settings(&world, 0, top)), expected, "{case}");
    assert_eq!(conflicts(&mut world, 0).len(), 0, "{case}");
}

#[test]
fn programs_stay_with_their_repositories_in_a_chain_or_swap() {
    let all = [Programs::None, Programs::Allowed, Programs::Waiting, Programs::Outdated, Programs::Unseen];
    let with_commit = [[Programs::Committed, Programs::None], [Programs::Allowed, Programs::Committed]];
    for had in
        with_commit.into_iter().chain(all.into_iter().flat_map(|first| all.map(|second| [first, second])))
    {
        for bits in 0..8 {
            let [is_swap, is_stopped, have_equal_programs] = [1, 2, 4].map(|bit| bits & bit != 0);
            rename_at_once(Case { had, is_swap, is_stopped, have_equal_programs });
        }
    }
}
