//! Recovery keys that are older than the keepers and spaces, and keepers that are wrong (NODE-22).
//!
//! Device 0 is also the bootstrap node, so each recovery works without one.

use std::time::Duration;

use cs_proto::api::{Access, InviteWith, Problem, ProblemCode, Recoverable, Reply, Request};
use cs_proto::ticket::RecoveryKey;
use cs_proto::wire::{ABILITY_RECOVERY, Message, Refusal};
use cs_sim::World;
use cs_sim::scene::{file, path, put, world_of};

use crate::healing::finding;
use crate::keeper_faults::add_machine;
use crate::keeping::{keep, safety, until_kept};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Device 0, its keepers, and the key that it has made.
struct Setup {
    world: World,
    space: String,
    key: RecoveryKey,
}

fn make_key(world: &mut World, node: usize) -> Result<RecoveryKey, Problem> {
    let Reply::RecoveryKey { key, .. } = world.ask(node, Request::RecoveryKey).unwrap()? else {
        panic!("no key")
    };
    world.run_for(MINUTE).unwrap();
    Ok(key.parse().unwrap())
}

impl Setup {
    fn new(seed: u64, keepers: usize) -> Self {
        let (mut world, space) = world_of(seed, &[]);
        for _ in 0..keepers {
            let keeper = add_machine(&mut world);
            keep(&mut world, keeper);
        }
        let key = make_key(&mut world, 0).unwrap();
        Self { world, space, key }
    }

    fn revoke(&mut self, node: String) {
        self.world.ask(0, Request::Revoke { space: None, node }).unwrap().unwrap();
    }

    /// Writes the file `last`, and waits until keepers have it.
    fn write(&mut self) {
        put(&mut self.world, 0, "last", b"words");
        until_kept(&mut self.world, "last");
    }

    /// Writes the file `last` in an epoch that keeper 1 misses.
    fn write_in_new_epoch(&mut self) {
        self.world.kill(1);
        let passing = add_machine(&mut self.world);
        keep(&mut self.world, passing);
        self.revoke(self.world.id(passing).to_string());
        self.world.kill(passing);
        self.write();
    }

    /// Creates a second space with the file `last` and a keeper of its own. Returns its ID.
    fn add_space(&mut self) -> String {
        let world = &mut self.world;
        world.edit(0, "/e", &["last"], |vfs| assert!(vfs.put(&path("last"), b"words")));
        let share = Request::Share {
            folder: "/e".into(),
            name: None,
            access: Access::Read,
            expires_s: 60,
            history: None,
        };
        world.ask(0, share).unwrap().unwrap();
        let invite = Request::InviteKeeper { space: Some("e".into()), expires_s: 60 };
        let Ok(Reply::Invited(invited)) = world.ask(0, invite).unwrap() else { panic!("no invitation") };
        let keep = Request::Keep {
            ticket: invited.invitation,
            room: 1 << 30,
            dir: None,
            place: None,
            limit_s: None,
        };
        let keeper = add_machine(world);
        world.ask(keeper, keep).unwrap().unwrap();
        world.run_for(MINUTE).unwrap();
        invited.space
    }

    /// Loses device 0, and returns a new one.
    fn replace_device(&mut self) -> usize {
        self.world.kill(0);
        add_machine(&mut self.world)
    }

    fn list(&mut self, node: usize) -> Result<Vec<Recoverable>, ProblemCode> {
        match self.world.ask(node, Request::Recoverable { key: self.key.to_string(), limit_s: None }).unwrap()
        {
            Ok(Reply::Recoverable { spaces }) => Ok(spaces),
            other => Err(other.unwrap_err().code),
        }
    }

    /// Recovers the space. Returns whether the file `last` has come back.
    fn recover(&mut self, node: usize) -> Result<bool, ProblemCode> {
        let (key, space) = (self.key.to_string(), self.space.clone());
        let request = Request::Recover { key, space, folder: "/d".into(), limit_s: None };
        self.world.ask(node, request).unwrap().map_err(|problem| problem.code)?;
        self.world.run_for(2 * MINUTE).unwrap();
        Ok(file(&self.world, node, "last").as_deref() == Some(b"words"))
    }
}

/// The keeper that the key names still runs, and is the only way into the DHT.
#[test]
#[cfg(feature = "long-tests")]
fn a_key_leads_to_a_keeper_that_has_replaced_those_that_it_names() {
    let mut setup = Setup::new(1, 1);
    setup.revoke(setup.world.id(1).to_string());
    let next = add_machine(&mut setup.world);
    keep(&mut setup.world, next);
    setup.write();
    setup.world.run_for(48 * 60 * MINUTE).unwrap();
    let node = setup.replace_device();
    assert_eq!(setup.recover(node), Ok(true));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_key_brings_back_a_later_space_but_only_one_that_its_maker_created() {
    let mut setup = Setup::new(2, 1);
    setup.space = setup.add_space();
    let node = setup.replace_device();
    let maker = setup.key.maker.replace(setup.world.id(1));
    assert_eq!(setup.list(node), Err(ProblemCode::Unreachable), "its maker has admitted it nowhere");
    setup.key.maker = None;
    assert_eq!(setup.list(node).unwrap().len(), 1);
    assert_eq!(setup.recover(node), Err(ProblemCode::Unreachable));

    setup.key.maker = maker;
    assert!(setup.list(node).unwrap().iter().any(|it| it.space == setup.space && it.found));
    assert_eq!(setup.recover(node), Ok(true));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_space_whose_keeper_is_away_is_listed_and_does_not_stop_the_others() {
    let mut setup = Setup::new(3, 1);
    setup.space = setup.add_space();
    setup.key = make_key(&mut setup.world, 0).unwrap();
    setup.world.kill(1);
    let node = setup.replace_device();
    let mut listed: Vec<_> = setup.list(node).unwrap().into_iter().map(|it| (it.name, it.found)).collect();
    listed.sort();
    assert_eq!(listed, [("d".to_owned(), false), ("e".to_owned(), true)]);
    assert_eq!(setup.recover(node), Ok(true));
}

#[test]
#[cfg(feature = "long-tests")]
fn the_fastest_keeper_cannot_stop_a_recovery_by_a_refusal_or_by_silence() {
    let refuse = |world: &mut World| {
        world.tamper(1, |message| match message {
            Message::Welcome { .. } => {
                Some(Message::Refused { why: Refusal::Unknown, has_other_purpose: None })
            }
            other => Some(other),
        });
    };
    for fault in [refuse, |world: &mut World| world.hang(1)] {
        let mut setup = Setup::new(4, 2);
        setup.write();
        setup.world.slow_down(2, 5);
        let node = setup.replace_device();
        fault(&mut setup.world);
        assert_eq!(setup.recover(node), Ok(true));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_recovery_gets_the_epochs_that_the_fastest_keeper_has_missed() {
    let mut setup = Setup::new(5, 2);
    setup.write_in_new_epoch();
    setup.world.slow_down(2, 5);
    let node = setup.replace_device();
    [(1, 2), (2, 1)].into_iter().for_each(|(from, to)| setup.world.cut(from, to));
    setup.world.start_after(1, SECOND);
    setup.world.run_for(5 * SECOND).unwrap();
    assert_eq!(setup.recover(node), Ok(true));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_second_recovery_gets_the_epochs_of_a_keeper_that_was_away_during_the_first() {
    let mut setup = Setup::new(6, 2);
    setup.write_in_new_epoch();
    setup.world.kill(2);
    let node = setup.replace_device();
    setup.world.start_after(1, SECOND);
    assert_eq!(setup.recover(node), Ok(false));
    setup.world.start_after(2, SECOND);
    setup.world.run_for(5 * MINUTE).unwrap();
    let is_warned = |world: &mut World| finding(world, node, "The recovery is not complete").is_some();
    assert!(is_warned(&mut setup.world));
    assert_eq!(setup.recover(node), Ok(true));
    assert!(!is_warned(&mut setup.world));
}

#[test]
fn a_keeper_that_cannot_list_its_spaces_is_asked_for_those_of_the_key() {
    let mut setup = Setup::new(7, 1);
    setup.write();
    setup.world.tamper(1, |mut message| {
        if let Message::Hello { abilities: Some(abilities), .. } = &mut message {
            *abilities &= !ABILITY_RECOVERY;
        }
        Some(message)
    });
    let node = setup.replace_device();
    setup.world.tamper(node, |message| {
        Some(message).filter(|it| !matches!(it, Message::Recover { space: None, .. }))
    });
    assert_eq!(setup.recover(node), Ok(true));
}

#[test]
fn a_revoked_key_counts_as_no_key_and_opens_no_later_space() {
    let mut setup = Setup::new(8, 1);
    setup.revoke(setup.key.secret.node_id().to_string());
    assert!(safety(&mut setup.world, None).warning.is_some_and(|it| it.contains("no recovery key")));
    setup.add_space();
    let node = setup.replace_device();
    assert_eq!(setup.list(node), Err(ProblemCode::BadInvitation));
}

/// Each new key makes the chain of managers longer, and the chain has a limit.
#[test]
#[cfg(feature = "long-tests")]
fn a_device_makes_no_key_that_could_not_admit_the_next_one() {
    let mut setup = Setup::new(9, 1);
    setup.write();
    for generation in 1..=5 {
        let node = setup.replace_device();
        assert_eq!(setup.recover(node), Ok(true), "generation {generation}");
        match make_key(&mut setup.world, node) {
            Ok(key) => setup.key = key,
            Err(problem) => assert!(generation >= 4 && problem.message.contains("too often"), "{problem:?}"),
        }
        setup.world.kill(node);
    }
}

/// Returns a setup whose key is that of manager 1. Machine 2 is the keeper.
fn with_key_of_second_manager(seed: u64) -> Setup {
    let (mut world, space) = world_of(seed, &[Access::Manage]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    world.run_for(MINUTE).unwrap();
    let key = make_key(&mut world, 1).unwrap();
    world.kill(1);
    Setup { world, space, key }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_revoked_manager_cannot_come_back_with_its_key() {
    let mut setup = with_key_of_second_manager(10);
    let own = make_key(&mut setup.world, 0).unwrap();
    setup.revoke(setup.world.id(1).to_string());
    setup.write();
    let node = setup.replace_device();
    assert_eq!(setup.recover(node), Err(ProblemCode::BadInvitation));
    setup.key = own;
    assert_eq!(setup.recover(node), Ok(true));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_recovered_device_revokes_the_lost_one_and_keeps_its_key() {
    let mut setup = with_key_of_second_manager(11);
    setup.write();
    let node = setup.replace_device();
    assert_eq!(setup.recover(node), Ok(true));
    let revoke = Request::Revoke { space: None, node: setup.world.id(1).to_string() };
    setup.world.ask(node, revoke).unwrap().unwrap();
    setup.world.run_for(MINUTE).unwrap();
    setup.world.kill(node);
    let next = setup.replace_device();
    assert_eq!(setup.recover(next), Ok(true));
}

/// NODE-83.
#[test]
fn a_directory_with_guests_is_no_space_that_a_recovery_waits_for() {
    let mut setup = Setup::new(14, 1);
    let choices = InviteWith { path: Some("a".into()), expires_s: 60, ..InviteWith::default() };
    let Ok(Reply::Invited(part)) = setup.world.ask(0, Request::InviteWith(choices)).unwrap() else {
        panic!("no invitation")
    };
    setup.key = make_key(&mut setup.world, 0).unwrap();
    assert_eq!(setup.key.spaces.len(), 1);
    // Earlier versions named the part too.
    setup.key.spaces.push((part.space.parse().unwrap(), part.name));
    setup.write();
    let node = setup.replace_device();
    assert_eq!(Vec::from_iter(setup.list(node).unwrap().iter().map(|it| it.found)), [true]);
    assert_eq!(setup.recover(node), Ok(true));
    assert_eq!(setup.world.spaces(node).len(), 1);
}
