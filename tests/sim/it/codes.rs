//! Joins by a short code, among sleeps, restarts and other invitations (NODE-7).

use std::time::Duration;

use cs_proto::api::{Access, Invited, Problem, Reply, Request};
use cs_sim::scene::{invite, join, world_of};
use cs_sim::{Chance, Weather, World};

const SECOND: Duration = Duration::from_secs(1);

/// The devices. Machine 0 is the bootstrap node.
const DEVICES: [usize; 3] = [1, 2, 3];

fn restart(world: &mut World, node: usize) {
    world.kill(node);
    world.start_after(node, Duration::ZERO);
    world.run_for(SECOND).unwrap();
}

fn invited(world: &mut World, node: usize, request: Request) -> Invited {
    match world.ask(node, request).unwrap() {
        Ok(Reply::Invited(invited)) => invited,
        other => panic!("{other:?}"),
    }
}

/// Shares a further folder while things happen around it, and lets another device join by its code.
fn join_once(world: &mut World, chance: &mut Chance, folder: String, is_lan: bool) -> Result<Reply, Problem> {
    let at = chance.index(DEVICES.len());
    let inviter = DEVICES[at];
    let joiner = DEVICES[(at + 1) % DEVICES.len()];
    if chance.one_in(3) {
        restart(world, inviter);
    }
    if chance.one_in(2) {
        world.sleep(joiner);
    }
    world.edit(inviter, &folder, &[], |_| {});
    let access = Access::Write;
    let share =
        Request::Share { folder: folder.clone(), name: None, access, expires_s: 3_600, history: None };
    let Invited { code, space, .. } = invited(world, inviter, share);
    for _ in 0..chance.index(3) {
        let invite = Request::Invite { space: Some(space.clone()), access, expires_s: 3_600, history: None };
        let other = invited(world, inviter, invite);
        if chance.one_in(2) {
            world.ask(inviter, Request::Withdraw { code: other.code }).unwrap().unwrap();
        }
    }
    if chance.one_in(3) {
        world.sleep(inviter);
    }
    world.run_for(chance.pick(&[Duration::ZERO, 6 * SECOND, 900 * SECOND])).unwrap();
    DEVICES.into_iter().for_each(|node| world.wake(node));
    for node in [inviter, joiner] {
        if chance.one_in(4) {
            restart(world, node);
        }
    }
    let join = Request::Join { ticket: code, folder: Some(folder), limit_s: None };
    let command = world.command(joiner, join).unwrap();
    loop {
        // Each search reports the nearby nodes from a cache that has no code.
        world.share_office(if is_lan { &DEVICES } else { &[] });
        world.run_for(2 * SECOND).unwrap();
        if let Some(answer) = world.take_answer(joiner, command) {
            return answer;
        }
    }
}

/// Half of the worlds have only a local network, and the others only the DHT.
#[test]
#[cfg(feature = "long-tests")]
fn two_hundred_of_two_hundred_codes_are_found() {
    let mut failures = Vec::new();
    for seed in 0..50 {
        let is_lan = seed % 2 == 0;
        let mut world = World::new(seed, DEVICES.len() + 1, Weather::default());
        DEVICES.into_iter().for_each(|node| world.hide(node));
        world.run_for(10 * SECOND).unwrap();
        if is_lan {
            world.kill(0);
        }
        let mut chance = Chance::new(seed, "codes");
        for round in 0..4 {
            let joined = join_once(&mut world, &mut chance, format!("/s{round}"), is_lan);
            failures.extend(joined.err().map(|problem| (seed, round, problem.message)));
        }
    }
    assert_eq!(failures, []);
}

#[test]
fn a_slip_in_the_first_half_fails_soon_and_spends_nothing() {
    let (mut world, _) = world_of(8, &[]);
    let joiner = world.add_machine();
    world.run_for(10 * SECOND).unwrap();
    let code = invite(&mut world, 0, Access::Write).code;
    let slip = format!("{}{}", if code.starts_with('0') { '1' } else { '0' }, &code[1..]);
    let began_at = world.now();
    let problem = world.ask(joiner, join(slip)).unwrap().unwrap_err();
    assert!(problem.message.contains("mistyped") && world.now() - began_at < 11 * SECOND, "{problem:?}");
    world.ask(joiner, join(code)).unwrap().unwrap();
}
