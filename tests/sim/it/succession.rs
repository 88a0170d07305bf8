//! A space continues under a new root, while a thief has the whole state of the old one (NODE-72 to
//! NODE-76). Device 0 has created the space, and is the one that is stolen.

use std::time::Duration;

use cs_folder::{Content, FileVersion};
use cs_identity::control::{Action, Statement};
use cs_identity::{Area, BlindPath, Rights, SecretKey, Signed, SpaceId, Tag};
use cs_proto::api::{
    Access, Call, Follow, Ours, Problem, ProblemCode, Reply, Request, Response, SpaceState, Succeed,
    Successor, SuccessorState,
};
use cs_proto::build;
use cs_proto::wire::{Message, Set};
use cs_sim::scene::{file, invite, join, join_all, path, put, world_of};
use cs_sim::{Weather, World};
use cs_store::{OpenOptions, Operation, Store};

use crate::byzantine::{document_of, secrets_of};
use crate::keeper_faults::add_machine;
use crate::keeping::{content, keep, until_kept, used};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const LIMIT: Duration = Duration::from_secs(300);

const THIEF: usize = 0;
const OWNER: usize = 1;
const OTHER: usize = 2;

fn try_succeed(world: &mut World, node: usize, without: &[usize]) -> Result<Successor, Problem> {
    let without = without.iter().map(|who| world.id(*who).to_string()).collect();
    match world.call(node, Call::Succeed(build!(Succeed { without, confirmed: true }))).unwrap()? {
        Response::Successor(done) => Ok(*done),
        other => panic!("{other:?}"),
    }
}

/// Lets a device take over, and the others hear of it. Returns the code.
pub(crate) fn succeed(world: &mut World, node: usize, without: &[usize]) -> String {
    let code = try_succeed(world, node, without).unwrap().code;
    world.run_for(10 * SECOND).unwrap();
    code
}

fn decide(world: &mut World, node: usize, code: Option<&str>, decline: bool) -> Vec<Successor> {
    let asked = build!(Follow { code: code.map(str::to_owned), decline });
    match world.call(node, Call::Follow(asked)).unwrap() {
        Ok(Response::Successors(all)) => all.successors,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn follow(world: &mut World, node: usize, code: &str) {
    decide(world, node, Some(code), false);
    world.run_for(10 * SECOND).unwrap();
    let mut states = states(world, node);
    states.retain(|(_, state)| *state != SuccessorState::Declined);
    assert_eq!(states, [(code.to_owned(), SuccessorState::Followed)]);
}

fn states(world: &mut World, node: usize) -> Vec<(String, SuccessorState)> {
    decide(world, node, None, false).into_iter().map(|it| (it.code, it.state)).collect()
}

pub(crate) fn revoke(world: &mut World, node: usize, who: String) {
    world.ask(node, Request::Revoke { space: None, node: who }).unwrap().unwrap();
    world.run_for(5 * SECOND).unwrap();
}

fn restart(world: &mut World, node: usize) {
    world.kill(node);
    world.start_after(node, SECOND);
    world.run_for(MINUTE).unwrap();
}

/// Writes a file on one device, and returns the devices that have it a minute later.
fn reaches(world: &mut World, from: usize, name: &str) -> Vec<usize> {
    put(world, from, name, name.as_bytes());
    world.run_for(MINUTE).unwrap();
    (0..world.len()).filter(|node| file(world, *node, name).is_some()).collect()
}

fn log(world: &mut World, node: usize) -> Vec<String> {
    match world.ask(node, Request::Log { space: None, path: None, limit: usize::MAX }).unwrap() {
        Ok(Reply::Log { entries }) => {
            entries.into_iter().map(|it| format!("{} {}", it.id, it.author)).collect()
        }
        other => panic!("{other:?}"),
    }
}

fn access(world: &mut World, node: usize) -> String {
    world.spaces(node).remove(0).access
}

fn policies(world: &mut World, node: usize) -> Reply {
    world.ask(node, Request::Policies { space: None }).unwrap().unwrap()
}

pub(crate) fn paper_key(world: &mut World, node: usize) -> String {
    let Ok(Reply::RecoveryKey { key, .. }) = world.ask(node, Request::RecoveryKey).unwrap() else {
        panic!("no key")
    };
    world.run_for(10 * SECOND).unwrap();
    key
}

/// Returns a new machine that has recovered the space.
pub(crate) fn recover(world: &mut World, key: &str, space: &str) -> Result<usize, ProblemCode> {
    let node = add_machine(world);
    let request =
        Request::Recover { key: key.into(), space: space.into(), folder: "/d".into(), limit_s: Some(20) };
    world.ask(node, request).unwrap().map_err(|problem| problem.code)?;
    world.run_for(MINUTE).unwrap();
    Ok(node)
}

#[test]
#[cfg(feature = "long-tests")]
fn the_space_stays_the_same_and_no_content_is_sent_again() {
    let (mut world, space) = world_of(5901, &[Access::Manage, Access::Read]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    for seed in [1, 2] {
        put(&mut world, THIEF, "large", &content(seed, 1_000_000));
        world.run_for(10 * SECOND).unwrap();
        until_kept(&mut world, "large");
    }
    assert!(world.put_key(THIEF, &space, "doc.json", "old"));
    let policy =
        Request::SetPolicy { space: None, name: "retention".into(), value: "90d".into(), path: None };
    world.ask(THIEF, policy).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    world.kill(THIEF);
    let refused = world.ask(OWNER, Request::Revoke { space: None, node: world.id(THIEF).to_string() });
    assert!(refused.unwrap().unwrap_err().message.contains("created"));
    assert_eq!(try_succeed(&mut world, OTHER, &[THIEF]).unwrap_err().code, ProblemCode::Forbidden);
    let before = (log(&mut world, OWNER), policies(&mut world, OWNER), used(&world, keeper));
    let received =
        |world: &World| [OWNER, OTHER, keeper].map(|node| world.received(node)).iter().sum::<u64>();
    let sent = received(&world);

    let code = succeed(&mut world, OWNER, &[THIEF]);
    [OTHER, keeper].into_iter().for_each(|node| follow(&mut world, node, &code));
    world.run_for(10 * MINUTE).unwrap();
    assert!(received(&world) - sent < 200_000, "{}", received(&world) - sent);
    restart(&mut world, OTHER);
    assert_eq!((log(&mut world, OTHER), policies(&mut world, OTHER), used(&world, keeper)), before);
    assert_eq!([OWNER, OTHER, keeper].map(|node| access(&mut world, node)), ["manage", "read", "relay"]);
    world.ask(OWNER, Request::Restore { space: None, path: "large".into(), version: None }).unwrap().unwrap();

    let newcomer = add_machine(&mut world);
    let ticket = invite(&mut world, OWNER, Access::Write).invitation;
    world.ask(newcomer, join(ticket)).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    assert!(file(&world, newcomer, "large") == Some(content(1, 1_000_000)));
    assert_eq!(file(&world, newcomer, "doc.json"), file(&world, THIEF, "doc.json"));
    world.start_after(THIEF, SECOND);
    assert_eq!(reaches(&mut world, newcomer, "new"), [OWNER, OTHER, newcomer]);
    assert_eq!(world.faults(), 0);
}

/// NODE-74.
#[test]
fn a_device_stops_until_its_user_decides_and_never_follows_by_itself() {
    let (mut world, _) = world_of(5902, &[Access::Manage, Access::Write]);
    let of_thief = succeed(&mut world, THIEF, &[OWNER]);
    restart(&mut world, OTHER);
    let [asks] = &decide(&mut world, OTHER, None, false)[..] else { panic!("one device asks") };
    assert_eq!(
        [&asks.by.node, &asks.loses[0].node],
        [&world.id(THIEF).to_string(), &world.id(OWNER).to_string()]
    );
    let status = world.spaces(OTHER).remove(0);
    assert!(status.state == SpaceState::Stopped && status.problems[0].why.contains("cosync follow"));
    assert_eq!(reaches(&mut world, OTHER, "waits"), [OTHER]);
    assert_eq!(reaches(&mut world, THIEF, "bait"), [THIEF]);

    decide(&mut world, OTHER, Some(&of_thief), true);
    succeed(&mut world, THIEF, &[]);
    assert_eq!(reaches(&mut world, OTHER, "goes on"), [OWNER, OTHER], "the thief stops it only once");
    assert_eq!(file(&world, OWNER, "waits").unwrap(), b"waits");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_thief_has_no_say_over_devices_that_follow_the_owner() {
    let (mut world, _) = world_of(5903, &[Access::Manage, Access::Write]);
    world.kill(THIEF);
    let code = succeed(&mut world, OWNER, &[THIEF]);
    follow(&mut world, OTHER, &code);

    world.start_after(THIEF, SECOND);
    let accomplice = add_machine(&mut world);
    let ticket = invite(&mut world, THIEF, Access::Manage).invitation;
    world.ask(accomplice, join(ticket)).unwrap().unwrap();
    assert_eq!(reaches(&mut world, THIEF, "bait"), [THIEF, accomplice]);
    world.ask(THIEF, Request::Purge { space: None, path: "a".into() }).unwrap().unwrap();
    let owner = world.id(OWNER).to_string();
    revoke(&mut world, THIEF, owner);
    for node in [THIEF, accomplice] {
        succeed(&mut world, node, &[]);
        restart(&mut world, OTHER);
        assert_eq!(states(&mut world, OTHER), [(code.clone(), SuccessorState::Followed)]);
    }
    assert_eq!(reaches(&mut world, OWNER, "secret"), [OWNER, OTHER]);
    assert_eq!(file(&world, OTHER, "a/first").unwrap(), b"hello");
}

/// The thief reaches one device before the owner does, and uses it as a way in (NODE-75).
#[test]
#[cfg(feature = "long-tests")]
fn edits_of_a_device_that_was_away_survive_and_those_of_the_thief_do_not() {
    let (mut world, space) = world_of(5904, &[Access::Manage, Access::Manage, Access::Write]);
    assert!(world.put_key(OWNER, &space, "doc.json", "before"));
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == OWNER);
    world.run_for(MINUTE).unwrap();
    put(&mut world, OTHER, "early", b"names no statement of the thief");
    put(&mut world, THIEF, "a/first", b"ransom");
    backdate(&mut world, &space);
    // From here on, all operations name a statement and an epoch that the owner never gets.
    let third = world.id(3).to_string();
    revoke(&mut world, OTHER, third);
    assert!(world.put_key(THIEF, &space, "doc.json", "thief"));
    for text in ["one", "two"] {
        put(&mut world, THIEF, "theirs", text.as_bytes());
        put(&mut world, OTHER, "late", text.as_bytes());
        world.run_for(5 * SECOND).unwrap();
        assert!(world.put_key(OTHER, &space, "doc.json", text));
    }
    assert!(world.directory(OTHER, "/d").unwrap().contents().keys().any(|it| it.as_bytes() == b"backdated"));
    assert!(world.put_key(OWNER, &space, "doc.json", "owner"));
    let code = succeed(&mut world, OWNER, &[THIEF]);
    world.heal();
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(decide(&mut world, OTHER, None, false)[0].undone, 5);
    follow(&mut world, OTHER, &code);
    [THIEF, 3].into_iter().for_each(|node| world.expel(&space, node));
    restart(&mut world, OTHER);
    put(&mut world, OTHER, "late", b"three");
    world.converge(LIMIT).unwrap();

    for node in [OWNER, OTHER] {
        let all = world.directory(node, "/d").unwrap().contents();
        assert!(all.keys().all(|it| ![&b"theirs"[..], b"backdated"].contains(&it.as_bytes())));
        assert_eq!(
            [file(&world, node, "a/first").unwrap(), file(&world, node, "late").unwrap()],
            [b"hello", b"three"]
        );
        assert!(file(&world, node, "early").is_some() && world.spaces(node)[0].conflicts == 0);
        let doc: serde_json::Value =
            serde_json::from_slice(&file(&world, node, "doc.json").unwrap()).unwrap();
        assert_eq!(doc, serde_json::json!({"before": 1, "one": 2, "two": 2, "owner": 1}));
    }
    assert_eq!(reaches(&mut world, OWNER, "secret"), [OWNER, OTHER], "the revocation was repeated");
}

/// Lets the thief create a directory, by an operation that claims to be as old as the space.
fn backdate(world: &mut World, space: &str) {
    world.run_for(5 * SECOND).unwrap();
    let space: SpaceId = space.parse().unwrap();
    let (_, secrets, _) = secrets_of(world, THIEF, space);
    let (store, _) = Store::open(world.disk(THIEF).crash(0), OpenOptions::default()).unwrap();
    let stored = store.locations(&space).unwrap().into_iter().map(|at| store.operation_at(&at).unwrap());
    let all = stored.map(|bytes| Signed::<Operation>::from_bytes(&bytes).unwrap().into_value());
    let old = all.min_by_key(|it| it.clock).unwrap();
    drop(store);
    let tags = secrets.blind.tags(&[b"backdated"]).into_iter().map(Tag::from_bytes).collect();
    let blind = BlindPath::new(tags).unwrap();
    let mut forged = Operation { document: document_of(&blind), path: blind, ..old };
    let mut body = vec![1];
    FileVersion::new(path("backdated"), Content::Dir).encode(&mut body);
    forged.sealed = cs_crypto::epoch::seal_operation(&secrets.root.root_key(), &forged.aad(), &body);
    let items = vec![forged.sign(world.secret(THIEF)).unwrap().bytes().to_vec().into()];
    restart(world, THIEF);
    let answer = Message::Answer { space: space.into(), set: Set::Operations, items, done: false };
    assert!(world.inject(THIEF, OTHER, answer.to_bytes()));
    world.run_for(MINUTE).unwrap();
}

/// The thief declares two keys to be spare keys of the owner, which no list shows.
#[test]
fn a_thief_cannot_hide_a_key_from_the_succession() {
    let (mut world, space) = world_of(5912, &[Access::Manage]);
    let space: SpaceId = space.parse().unwrap();
    let (mut graph, ..) = secrets_of(&mut world, THIEF, space);
    world.run_for(MINUTE).unwrap();
    let [writer, manager] = [1, 2].map(|seed| SecretKey::from_bytes([seed; 32]).node_id());
    let mut credentials = Vec::new();
    for (holder, rights) in [(writer, Rights::WRITE), (manager, Rights::MANAGE)] {
        let body = [*holder.as_bytes(), *world.id(OWNER).as_bytes()].concat();
        let grant = Action::Grant { parent: None, holder, area: Area::everything(), rights, depth: 0 };
        for action in [Action::Extension { kind: 132, body }, grant] {
            let draft = graph.next_draft(world.id(THIEF), action, world.unix_ms(THIEF));
            let signed = Statement::sign(world.secret(THIEF), draft).unwrap();
            credentials.push(signed.bytes().to_vec().into());
            graph.insert(signed).unwrap();
        }
    }
    let open = Message::Open { space: space.into(), credentials, interest: None };
    assert!(world.inject(THIEF, OWNER, open.to_bytes()));
    world.run_for(SECOND).unwrap();

    let done = try_succeed(&mut world, OWNER, &[THIEF]).unwrap();
    assert_eq!(Vec::from_iter(done.stays.into_iter().map(|it| it.node)), [manager.to_string()]);
    let (store, _) = Store::open(world.disk(OWNER).crash(0), OpenOptions::default()).unwrap();
    let mut stored =
        store.statements(&space).unwrap().map(|it| Signed::<Statement>::from_bytes(&it.unwrap().1).unwrap());
    let of_writer = graph.grants_of(&writer)[0].0;
    assert!(stored.any(|it| matches!(it.action, Action::Cut { grant, .. } if grant == of_writer)));
}

#[test]
fn an_owner_that_the_thief_has_revoked_takes_over_from_before_that() {
    let (mut world, _) = world_of(5905, &[Access::Manage, Access::Write]);
    let owner = world.id(OWNER).to_string();
    revoke(&mut world, THIEF, owner);
    assert_eq!(reaches(&mut world, OTHER, "meanwhile"), [THIEF, OTHER]);
    let code = succeed(&mut world, OWNER, &[THIEF]);
    assert!(decide(&mut world, OTHER, None, false)[0].is_by_revoked);
    assert_eq!(world.spaces(OTHER)[0].state, SpaceState::UpToDate, "a revoked device stops nobody");
    follow(&mut world, OTHER, &code);
    assert_eq!(reaches(&mut world, OTHER, "secret"), [OWNER, OTHER]);
    assert_eq!(file(&world, OWNER, "meanwhile").unwrap(), b"meanwhile");
}

#[test]
#[cfg(feature = "long-tests")]
fn a_recovered_device_takes_over_and_only_the_new_key_and_era_are_recovered() {
    let (mut world, space) = world_of(5906, &[]);
    let keeper = add_machine(&mut world);
    keep(&mut world, keeper);
    let (key, of_thief) = (paper_key(&mut world, THIEF), paper_key(&mut world, THIEF));
    until_kept(&mut world, "a/first");
    world.kill(THIEF);
    let owner = recover(&mut world, &key, &space).unwrap();
    let code = succeed(&mut world, owner, &[THIEF]);
    follow(&mut world, keeper, &code);
    let devices = Vec::from_iter(world.spaces(owner).remove(0).devices.into_iter().map(|it| it.node));
    assert!(devices.iter().all(|it| *it == world.id(keeper).to_string()), "a key is no device: {devices:?}");
    let new_key = paper_key(&mut world, owner);
    assert_eq!(reaches(&mut world, owner, "secret"), [owner]);
    world.destroy(owner);
    assert_eq!(recover(&mut world, &of_thief, &space), Err(ProblemCode::BadInvitation));

    world.start_after(THIEF, SECOND);
    world.run_for(MINUTE).unwrap();
    succeed(&mut world, THIEF, &[]);
    for key in [key, new_key] {
        let again = recover(&mut world, &key, &space).unwrap();
        assert_eq!(states(&mut world, again), [(code.clone(), SuccessorState::Followed)]);
        assert_eq!(file(&world, again, "secret").unwrap(), b"secret");
    }
    assert_eq!(file(&world, THIEF, "secret"), None);
}

#[test]
#[cfg(feature = "long-tests")]
fn rival_successors_end_when_one_follows_the_other() {
    let (mut world, space) = world_of(5907, &[Access::Manage, Access::Write, Access::Write]);
    world.destroy(THIEF);
    world.expel(&space, THIEF);
    world.partition(|node| node == OWNER);
    let [code, rival] = [OWNER, OTHER].map(|node| succeed(&mut world, node, &[THIEF]));
    follow(&mut world, 3, &rival);
    assert_eq!(reaches(&mut world, OTHER, "rival"), [OTHER, 3]);
    world.heal();
    world.run_for(5 * MINUTE).unwrap();
    [OTHER, 3].into_iter().for_each(|node| follow(&mut world, node, &code));
    world.converge(LIMIT).unwrap();
    assert_eq!(file(&world, OWNER, "rival").unwrap(), b"rival");
}

#[test]
fn a_former_root_that_stays_keeps_its_edits_and_can_be_revoked() {
    let (mut world, space) = world_of(5908, &[Access::Write]);
    world.partition(|node| node == OWNER);
    put(&mut world, 0, "a/first", b"edited");
    assert!(world.put_key(0, &space, "doc.json", "away"));
    let code = succeed(&mut world, OWNER, &[]);
    world.heal();
    world.run_for(5 * MINUTE).unwrap();
    follow(&mut world, 0, &code);
    world.converge(LIMIT).unwrap();
    assert_eq!(
        (file(&world, OWNER, "a/first").unwrap(), access(&mut world, 0)),
        (b"edited".into(), "manage".into())
    );
    let former = world.id(0).to_string();
    revoke(&mut world, OWNER, former);
    assert_eq!(reaches(&mut world, OWNER, "secret"), [OWNER]);
}

#[test]
fn a_creator_that_has_left_comes_back_only_with_the_rights_of_its_invitation() {
    let (mut world, _) = world_of(5909, &[Access::Manage, Access::Write]);
    world.ask(0, Request::Leave { space: None }).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    assert!(world.spaces(OWNER)[0].problems[0].why.contains("cosync succeed"));
    let ticket = invite(&mut world, OWNER, Access::Read).invitation;
    assert!(world.ask(0, join(ticket.clone())).unwrap().unwrap_err().hint.contains("cosync succeed"));
    let code = succeed(&mut world, OWNER, &[]);
    follow(&mut world, OTHER, &code);
    world.ask(0, join(ticket)).unwrap().unwrap();
    assert_eq!(reaches(&mut world, OTHER, "read"), [0, OWNER, OTHER]);
    assert_eq!(reaches(&mut world, 0, "written"), [0]);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_space_whose_only_manager_has_forked_gets_its_members_back() {
    let (mut world, _) = world_of(5910, &[Access::Write]);
    let backup = world.back_up(0);
    let [late, _] = [(); 2].map(|()| {
        world.kill(OWNER);
        world.set_back(0, &backup, false);
        world.start_after(0, SECOND);
        let node = add_machine(&mut world);
        world.ask(0, Request::TakeOver).unwrap().unwrap();
        let ticket = invite(&mut world, 0, Access::Write).invitation;
        world.ask(node, join(ticket)).unwrap().unwrap();
        world.run_for(10 * SECOND).unwrap();
        world.kill(node);
        node
    });
    world.heal_everything();
    world.run_for(5 * MINUTE).unwrap();
    assert!(world.spaces(0)[0].problems.iter().any(|it| it.why.contains("cosync succeed")));
    assert_eq!(access(&mut world, late), "none");
    let code = succeed(&mut world, 0, &[]);
    (1..world.len()).for_each(|node| follow(&mut world, node, &code));
    assert_eq!(reaches(&mut world, late, "back"), [0, 1, 2, 3]);
}

/// NODE-73.
#[test]
fn an_older_node_gets_nothing_of_a_successor_and_is_named() {
    let mut world = World::new(5911, 3, Weather::default());
    world.be_first_version(OTHER);
    join_all(&mut world, &[Access::Manage, Access::Write]);
    assert!(try_succeed(&mut world, OWNER, &[THIEF]).unwrap().stays[0].is_older);
    assert_eq!(reaches(&mut world, OWNER, "secret"), [OWNER]);
    assert!(world.spaces(OWNER)[0].problems.iter().any(|it| it.why.contains("older cosync")));
}

/// Device 2 has joined with `--only`, and device 3 has skipped a directory (NODE-24, NODE-40).
#[test]
#[cfg(feature = "long-tests")]
fn selections_stay_across_a_succession() {
    let (mut world, _) = world_of(5913, &[Access::Manage]);
    ["in/old", "out/old"].iter().for_each(|name| put(&mut world, THIEF, name, b"old"));
    for listed in [false, true] {
        let (node, ticket) = (add_machine(&mut world), invite(&mut world, THIEF, Access::Write).invitation);
        let (folder, only) = ("/d".into(), vec!["in".to_owned()]);
        let request = Request::JoinWith { ticket, folder, limit_s: None, ours: Ours::Keep, only, listed };
        world.ask(node, request).unwrap().unwrap();
    }
    world.run_for(MINUTE).unwrap();
    world.kill(THIEF);
    assert_eq!(try_succeed(&mut world, OTHER, &[THIEF]).unwrap_err().code, ProblemCode::Forbidden);
    let code = succeed(&mut world, OWNER, &[THIEF]);
    put(&mut world, OTHER, "in/meanwhile", b"away");
    [OTHER, 3].into_iter().for_each(|node| follow(&mut world, node, &code));
    assert_eq!(reaches(&mut world, OWNER, "out/new"), [OWNER]);
    restart(&mut world, OTHER);
    assert_eq!(reaches(&mut world, OWNER, "in/new"), [OWNER, OTHER, 3]);
    assert_eq!(file(&world, OWNER, "in/meanwhile").unwrap(), b"away");
    assert_eq!([OTHER, 3].map(|node| world.spaces(node)[0].state), [SpaceState::UpToDate; 2]);
    assert!(world.spaces(OTHER)[0].operations < world.spaces(3)[0].operations);
    for node in [OTHER, 3] {
        assert_eq!(file(&world, node, "out/old"), None);
        world.ask(node, Request::Want { space: None, paths: vec!["out".into()] }).unwrap().unwrap();
        world.run_for(MINUTE).unwrap();
        assert_eq!(file(&world, node, "out/old").unwrap(), b"old", "a file of the former root");
    }
}
