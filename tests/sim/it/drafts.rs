//! Edits that wait for their signature, and what happens to their files meanwhile (NODE-16).

use std::time::Duration;

use cs_proto::api::{Access, Reply, Request};
use cs_sim::World;
use cs_sim::scene::{conflicts, file, path, put, world_of};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);
const NAME: &str = "a/first";

/// Starts node 1 again without a network, so that its edits are drafts.
fn restart_alone(world: &mut World) {
    world.partition(|node| node == 0);
    world.kill(1);
    world.start_after(1, SECOND);
    world.run_for(3 * SECOND).unwrap();
}

/// Saves or deletes the file on a device.
fn change(world: &mut World, node: usize, content: Option<&[u8]>) {
    match content {
        Some(bytes) => put(world, node, NAME, bytes),
        None => world.edit(node, "/d", &[NAME], |vfs| vfs.remove_all(&path(NAME))),
    }
    world.run_for(SECOND).unwrap();
}

#[test]
fn a_drafted_file_that_is_deleted_while_the_node_is_down_stays_deleted() {
    let (mut world, _) = world_of(700, &[Access::Write]);
    change(&mut world, 0, None);
    world.converge(LIMIT).unwrap();
    restart_alone(&mut world);
    change(&mut world, 1, Some(b"draft"));
    world.kill(1);
    change(&mut world, 1, None);
    world.start_after(1, SECOND);
    world.run_for(3 * SECOND).unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!([0, 1].map(|node| file(&world, node, NAME)), [None, None]);
}

#[test]
fn a_change_follows_a_draft_whose_signature_the_folder_never_learnt_of() {
    for content in [None, Some(&b"later"[..])] {
        let (mut world, _) = world_of(701, &[Access::Write]);
        restart_alone(&mut world);
        change(&mut world, 1, Some(b"draft"));
        world.slow_opening(1, LIMIT);
        world.fail_folders(1);
        world.heal();
        let end = world.now() + LIMIT / 2;
        while world.spaces(0)[0].files_wanted == 0 {
            assert!(world.now() < end, "the draft is not signed");
            world.run_for(SECOND).unwrap();
        }
        world.kill(1);
        world.slow_opening(1, Duration::ZERO);
        change(&mut world, 1, content);
        world.converge(LIMIT).unwrap();
        assert_eq!(file(&world, 0, NAME).as_deref(), content);
        assert_eq!(conflicts(&mut world, 0), []);
    }
}

#[test]
fn the_file_of_a_document_that_a_restored_device_has_forgotten_stays_that_document() {
    for text in [None, Some(r#"{"k": 1, "typed": true}"#)] {
        let (mut world, space) = world_of(702, &[Access::Write]);
        let backup = world.back_up(1);
        assert!(world.put_key(1, &space, "todo.json", "k"));
        world.converge(LIMIT).unwrap();
        world.set_back(1, &backup, false);
        text.inspect(|text| put(&mut world, 1, "todo.json", text.as_bytes()));
        restart_alone(&mut world);
        world.converge(LIMIT).unwrap();
        let get = Request::Get { space: None, path: "todo.json".into() };
        let Ok(Ok(Reply::Document { value, .. })) = world.ask(0, get) else { panic!("no document") };
        assert_eq!(value, text.map_or(json!({ "k": 1 }), |text| text.parse::<Value>().unwrap()));
        assert_eq!((world.spaces(0)[0].files, world.spaces(0)[0].documents), (1, 1));
    }
}
