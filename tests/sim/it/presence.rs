//! Who has a document open (NODE-113).

use std::time::Duration;

use cs_proto::api::{Access, Call, Cursor, Response, Show, ShowStep, Watch, Write};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::world_of;
use serde_json::{Value, json};

const SECOND: Duration = Duration::from_secs(1);

fn write(world: &mut World, node: usize, value: Value) {
    let schema = Some(json!({"rules": [{"path": "/*/text", "kind": "text"}]}));
    world
        .call(node, Call::Write(Box::new(build!(Write { path: "doc".into(), value, schema }))))
        .unwrap()
        .unwrap();
    world.run_for(2 * SECOND).unwrap();
}

fn show(world: &mut World, node: usize, step: ShowStep) {
    let show = build!(Show {
        path: "doc".into(),
        state: json!("Ben"),
        cursors: vec![Cursor::new("/0/text", 2)],
        step
    });
    world.call(node, Call::Show(show)).unwrap().unwrap();
    world.run_for(SECOND).unwrap();
}

fn present(world: &mut World, node: usize) -> Vec<(String, Value, Vec<Cursor>)> {
    let answer = world.call_now(node, Call::Present(build!(Watch { path: "doc".into() })));
    let Some(Ok(Response::Present { devices, .. })) = answer else { panic!("{answer:?}") };
    devices.into_iter().map(|it| (it.node, it.state, it.cursors)).collect()
}

#[test]
fn a_cursor_follows_edits_reaches_a_device_without_a_link_and_is_not_stored() {
    let (mut world, _) = world_of(1, &[Access::Write, Access::Read]);
    write(&mut world, 0, json!([{"id": 1, "text": "hello"}]));
    world.cut(1, 2);
    world.cut(2, 1);
    world.drop_session(1, 2);
    world.run_for(5 * SECOND).unwrap();
    let stored = world.disk(0).traffic().bytes;
    show(&mut world, 2, ShowStep::Replace);
    let ben = |place, index| vec![(world.id(2).to_string(), json!("Ben"), vec![Cursor::new(place, index)])];
    let (first, moved) = (ben("/0/text", 2), ben("/1/text", 6));
    assert_eq!((present(&mut world, 1), present(&mut world, 2)), (first, Vec::new()));
    assert_eq!(world.disk(0).traffic().bytes, stored);
    write(&mut world, 0, json!([{"id": 2, "text": ""}, {"id": 1, "text": "oh, hello"}]));
    assert_eq!(present(&mut world, 1), moved);
    show(&mut world, 2, ShowStep::Leave);
    assert_eq!(present(&mut world, 1), []);
}

#[test]
fn a_state_lasts_while_it_is_renewed_and_reaches_a_device_that_comes_later() {
    let (mut world, _) = world_of(2, &[Access::Write]);
    write(&mut world, 0, json!([{"text": "hello"}]));
    world.kill(1);
    show(&mut world, 0, ShowStep::Replace);
    world.start_after(1, Duration::ZERO);
    for _ in 0..4 {
        world.run_for(15 * SECOND).unwrap();
        assert_eq!(present(&mut world, 1).len(), 1);
        show(&mut world, 0, ShowStep::Renew);
    }
    world.run_for(30 * SECOND).unwrap();
    assert_eq!(present(&mut world, 1), []);
}

#[test]
fn a_handle_that_leaves_does_not_end_the_state_of_a_later_one() {
    let (mut world, _) = world_of(3, &[Access::Write]);
    write(&mut world, 0, json!([{"text": "hello"}]));
    show(&mut world, 0, ShowStep::Replace);
    let later = build!(Show { path: "doc".into(), state: json!("Benjamin"), caller: 1 });
    world.call(0, Call::Show(later)).unwrap().unwrap();
    show(&mut world, 0, ShowStep::Leave);
    assert_eq!(present(&mut world, 1), [(world.id(0).to_string(), json!("Benjamin"), Vec::new())]);
}
