//! A device never calls a path missing before it can know that, and refuses a request past a limit.

use std::time::Duration;

use cs_proto::api::{Access, Call, InviteWith, ProblemCode, Reply, Request, Response, Until, Wait, Write};
use cs_proto::build;
use cs_sim::scene::{invite, join, put, share, world_of};
use cs_sim::{Weather, World};
use serde_json::json;

fn get(path: &str) -> Request {
    Request::Get { space: None, path: path.into() }
}

/// Returns a world in which device 1 has joined, and has heard nothing since.
fn just_joined() -> World {
    let mut world = World::new(3, 2, Weather::default());
    world.run_for(Duration::from_secs(3)).unwrap();
    put(&mut world, 0, "d/f", b"hello");
    share(&mut world, 0);
    world.ask(0, Request::Put { space: None, path: "doc".into(), value: json!(1) }).unwrap().unwrap();
    let invited = invite(&mut world, 0, Access::Write);
    world.ask(1, join(invited.invitation)).unwrap().unwrap();
    world
}

#[test]
fn a_read_right_after_a_join_waits_for_the_history() {
    let mut world = just_joined();
    assert!(matches!(world.ask(1, get("doc")).unwrap(), Ok(Reply::Document { value, .. }) if value == 1));
    assert_eq!(world.ask(1, get("other")).unwrap().unwrap_err().code, ProblemCode::NotFound);

    let write = build!(Write { path: "doc".into(), value: json!(2), if_absent: true });
    assert_eq!(just_joined().call(1, Call::Write(Box::new(write))).unwrap(), Ok(Response::Exists));
    let list = just_joined().ask(1, Request::List { space: None, prefix: "d".into() }).unwrap();
    assert!(matches!(list, Ok(Reply::Entries { entries }) if !entries.is_empty()));
}

#[test]
fn without_the_history_nothing_is_called_missing_even_after_a_restart() {
    let mut world = just_joined();
    world.partition(|node| node == 0);
    world.kill(1);
    world.start_after(1, Duration::ZERO);
    world.run_for(Duration::from_secs(1)).unwrap();
    assert_eq!(world.ask(1, get("doc")).unwrap().unwrap_err().code, ProblemCode::Unreachable);
    let wait = |limit_s| Call::Wait(build!(Wait { until: Until::CaughtUp, limit_s }));
    assert_eq!(world.call(1, wait(Some(5))).unwrap().unwrap_err().code, ProblemCode::Unreachable);
    world.heal();
    world.call(1, wait(None)).unwrap().unwrap();
    world.ask_now(1, get("doc")).unwrap().unwrap();
}

#[test]
fn a_file_can_be_read_while_its_folder_is_being_opened() {
    let (mut world, _) = world_of(4, &[]);
    put(&mut world, 0, "f", b"hello");
    world.run_for(Duration::from_secs(5)).unwrap();
    world.kill(0);
    world.start_after(0, Duration::ZERO);
    while !world.is_up(0) {
        world.run_for(Duration::from_micros(10)).unwrap();
    }
    world.ask(0, Request::Content { space: None, path: "f".into(), version: None }).unwrap().unwrap();
}

#[test]
fn a_directory_that_was_made_for_a_document_can_be_shared() {
    let (mut world, _) = world_of(5, &[]);
    world.ask(0, Request::Put { space: None, path: "d/doc".into(), value: json!(1) }).unwrap().unwrap();
    world.run_for(Duration::from_secs(5)).unwrap();
    let part = InviteWith { path: Some("d".into()), expires_s: 60, ..InviteWith::default() };
    world.ask(0, Request::InviteWith(part)).unwrap().unwrap();
}

#[test]
fn a_directory_can_be_shared_before_the_first_scan_has_ended() {
    let mut world = World::new(3, 1, Weather::default());
    world.run_for(Duration::from_secs(3)).unwrap();
    (0..300).for_each(|number| put(&mut world, 0, &format!("d{number}/f"), b"hello"));
    share(&mut world, 0);
    let invite = InviteWith { path: Some("d99".into()), expires_s: 60, ..InviteWith::default() };
    world.ask(0, Request::InviteWith(invite)).unwrap().unwrap();
}

#[test]
fn a_place_may_be_as_deep_as_a_document_and_no_deeper() {
    let (mut world, _) = world_of(4, &[]);
    put(&mut world, 0, "file.json", b"{}");
    world.run_for(Duration::from_secs(10)).unwrap();
    for (path, steps, is_allowed) in
        [("doc", 64, true), ("doc", 65, false), ("doc", 50_000, false), ("file.json", 50_000, false)]
    {
        for key in [vec!["k"; steps].join("."), "/k".repeat(steps)] {
            let answer = world
                .ask_now(0, Request::Set { space: None, path: path.into(), key, value: json!(1) })
                .unwrap();
            assert_eq!(
                answer.err().map(|it| it.message.contains("64 levels")),
                (!is_allowed).then_some(true),
                "{steps}"
            );
        }
    }
    let merge =
        Request::Merge { space: None, path: "doc".into(), base: "a,".repeat(50_000), value: json!(1) };
    assert_eq!(world.ask_now(0, merge).unwrap().unwrap_err().code, ProblemCode::Usage);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_list_right_after_a_join_is_complete() {
    const FILES: usize = 3000;
    let (mut world, _) = world_of(7, &[]);
    (0..FILES).for_each(|number| put(&mut world, 0, &format!("d/{number}"), b""));
    let node = world.add_machine();
    world.run_for(Duration::from_secs(30)).unwrap();
    let invited = invite(&mut world, 0, Access::Write);
    world.ask(node, join(invited.invitation)).unwrap().unwrap();
    let list = world.ask(node, Request::List { space: None, prefix: "d".into() }).unwrap();
    let Ok(Reply::Entries { entries }) = list else { panic!("{list:?}") };
    assert_eq!(entries.iter().filter(|it| it.kind == "file").count(), FILES);
}
