//! The node answers a waiting client when a change is there, and not before.

use cs_proto::api::{Access, Call, Event, Reply, Request, Response, Until, Wait, Watch};
use cs_proto::build;
use cs_sim::scene::{file, put, world_of};
use cs_sim::{Chance, World};

fn watch(world: &mut World, node: usize, path: &str, after: Option<u64>) -> (u64, Vec<Event>) {
    let answer = world.call(node, Call::Watch(build!(Watch { path: path.into(), after }))).unwrap();
    let Ok(Some(Reply::Changes { last, events })) = answer.map(Response::into_reply) else {
        panic!("no changes")
    };
    (last, events)
}

#[test]
fn the_event_of_a_file_comes_when_the_file_is_in_the_folder() {
    let (mut world, _) = world_of(1, &[Access::Write]);
    let (last, _) = watch(&mut world, 1, "large", None);
    let bytes = Chance::new(1, "file").noise(300_000);
    put(&mut world, 0, "other", b"hello");
    put(&mut world, 0, "large", &bytes);
    let (_, events) = watch(&mut world, 1, "large", Some(last));
    assert!(file(&world, 1, "large") == Some(bytes));
    let log = world.ask_now(1, Request::Log { space: None, path: Some("large".into()), limit: 1 });
    let Some(Ok(Reply::Log { entries })) = log else { panic!("no log") };
    let named: Vec<_> = events.into_iter().map(|it| (it.version, it.author)).collect();
    assert_eq!(named, [(Some(entries[0].id.clone()), Some(world.id(0).to_string()))]);
}

#[test]
fn a_change_is_delivered_when_another_device_has_it() {
    let (mut world, _) = world_of(2, &[Access::Write]);
    world.partition(|node| node == 0);
    world.ask(0, Request::Put { space: None, path: "doc".into(), value: 1.into() }).unwrap().unwrap();
    let wait = |until, limit_s| Call::Wait(build!(Wait { until, limit_s }));
    assert!(world.call(0, wait(Until::Flushed, Some(2))).unwrap().is_err(), "the session has not ended yet");
    assert!(world.call(0, wait(Until::Delivered, Some(40))).unwrap().is_err());
    assert_eq!(
        world.call_now(0, wait(Until::Flushed, None)),
        Some(Ok(Response::Reached { devices: Vec::new() }))
    );
    world.heal();
    let devices = vec![world.id(1).to_string()];
    assert_eq!(world.call(0, wait(Until::Delivered, None)).unwrap(), Ok(Response::Reached { devices }));
    world.ask_now(1, Request::Get { space: None, path: "doc".into() }).unwrap().unwrap();
}
