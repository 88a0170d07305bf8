//! Documents that an application writes with a schema (NODE-27, CRDT-30, CRDT-31).

mod bases;
mod decisions;
mod devices;
mod laws;
mod other_kinds;
mod overlaps;
mod types;

use std::collections::BTreeMap;
use std::time::Duration;

use cs_client::{Counter, Text, schema_of};
use cs_folder::{Rename, Vfs};
use cs_proto::api::{Access, Call, Create, Reply, Request, Response, Write};
use cs_proto::build;
use cs_sim::scene::{conflicts, invite, join, path, read, world_of};
use cs_sim::{Chance, Weather, World};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
enum State {
    #[default]
    Open,
    Done {
        by: usize,
    },
    Blocked(usize, usize),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "is", deny_unknown_fields)]
enum Due {
    Day { day: usize },
    Hour { day: usize, hour: usize },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Card {
    title: Text,
    state: State,
    size: Option<(usize, usize)>,
    due: Option<Due>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Board {
    notes: Text,
    likes: Counter,
    top: Card,
    list: Vec<Card>,
    pairs: Vec<(usize, usize)>,
    map: BTreeMap<String, BTreeMap<String, Card>>,
    texts: BTreeMap<String, Text>,
    votes: BTreeMap<String, Counter>,
}

fn board(world: &mut World, node: usize) -> Board {
    let (value, _) = read(world, node);
    Board::deserialize(&value).unwrap_or_else(|error| panic!("{error}: {value}"))
}

fn write(world: &mut World, node: usize, board: &Board, write: Write) -> Response {
    let value = json!(board);
    let write = build!(Write { path: "doc".into(), schema: schema_of::<Board>(&value).ok(), value, ..write });
    world.call_now(node, Call::Write(Box::new(write))).expect("an answer").expect("it is written")
}

fn save(world: &mut World, node: usize, (base, at): (Value, String), edit: impl FnOnce(&mut Board)) {
    let mut board = Board::deserialize(&base).unwrap();
    edit(&mut board);
    write(world, node, &board, build!(Write { base: Some(at), base_value: Some(base) }));
}

fn edit(world: &mut World, node: usize, edit: impl FnOnce(&mut Board)) {
    let snapshot = read(world, node);
    save(world, node, snapshot, edit);
}

fn world_with(seed: u64, others: usize, board: &Board) -> World {
    let (mut world, _) = world_of(seed, &vec![Access::Write; others]);
    write(&mut world, 0, board, Write::default());
    world.converge(LIMIT).unwrap();
    world
}

/// Starts a device again, so that it makes drafts until it meets another.
fn restart(world: &mut World, node: usize) {
    world.kill(node);
    world.start_after(node, Duration::ZERO);
    world.run_for(SECOND).unwrap();
}

fn change_card(card: &mut Card, chance: &mut Chance) {
    let n = chance.index(100);
    match chance.index(4) {
        0 => card.title.splice(n % 3..n % 4, "ab"),
        1 => card.state = [State::Open, State::Done { by: n }, State::Blocked(n, 1)][chance.index(3)].clone(),
        2 => card.size = (!n.is_multiple_of(3)).then_some((n, n + 1)),
        _ => {
            card.due = [None, Some(Due::Day { day: n }), Some(Due::Hour { day: 1, hour: n })][chance.index(3)]
                .clone()
        }
    }
}

fn change(board: &mut Board, chance: &mut Chance) {
    let (outer, inner, at) = (chance.index(2).to_string(), chance.index(2).to_string(), chance.index(3));
    match chance.index(10) {
        0 => board.list.insert(at.min(board.list.len()), Card::default()),
        1 if at < board.list.len() => drop(board.list.remove(at)),
        2 if at < board.list.len() => change_card(&mut board.list[at], chance),
        3 if at < board.pairs.len() => board.pairs[at].1 += 1,
        3 => board.pairs.push((at, at)),
        4 | 5 => change_card(board.map.entry(outer).or_default().entry(inner).or_default(), chance),
        6 => drop(board.map.entry(outer).or_default().remove(&inner)),
        7 => drop(board.map.remove(&outer)),
        _ => change_card(&mut board.top, chance),
    }
}

#[test]
fn random_edits_on_three_devices_always_have_the_type() {
    for seed in cs_sim::seeds(1, 6) {
        let (mut world, mut chance) = (world_with(seed, 2, &Board::default()), Chance::new(seed, "edits"));
        for step in 0..80 {
            let node = chance.index(3);
            edit(&mut world, node, |board| {
                change(board, &mut chance);
                board.likes += 1;
                board.notes.push(char::from_u32(0x100 + step).unwrap());
            });
            match chance.index(12) {
                0..3 => world.partition(|other| other == node),
                3 | 4 => world.heal(),
                5 => restart(&mut world, node),
                _ => {}
            }
            world.run_for(Duration::from_millis([0, 30, 4000][chance.index(3)])).unwrap();
            (0..3).for_each(|node| drop(board(&mut world, node)));
        }
        world.converge(LIMIT).unwrap();
        let [a, b, c] = [0, 1, 2].map(|node| board(&mut world, node));
        assert_eq!((&a, &a), (&b, &c), "seed {seed}");
        let mut typed: Vec<u32> = a.notes.chars().map(|it| u32::from(it) - 0x100).collect();
        typed.sort_unstable();
        assert_eq!((a.likes.value(), typed), (80, Vec::from_iter(0..80)), "seed {seed}");
    }
}

#[test]
fn two_variants_are_a_conflict_and_each_side_is_one_of_them() {
    let mut world = world_with(1, 1, &Board::default());
    world.partition(|node| node == 0);
    edit(&mut world, 0, |it| it.top.state = State::Done { by: 1 });
    world.run_for(SECOND).unwrap();
    edit(&mut world, 1, |it| it.top.state = State::Blocked(2, 3));
    world.converge(LIMIT).unwrap();
    assert_eq!((board(&mut world, 0).top.state, conflicts(&mut world, 0).len()), (State::Blocked(2, 3), 1));
    world.ask(0, Request::Resolve { space: None, path: "doc".into(), keep: "mine".into() }).unwrap().unwrap();
    world.converge(LIMIT).unwrap();
    assert_eq!((board(&mut world, 1).top.state, conflicts(&mut world, 1).len()), (State::Done { by: 1 }, 0));
}

#[test]
fn a_keystroke_costs_its_change_and_not_the_text() {
    let notes = Text::from("ten bytes\n".repeat(1000));
    let mut world = World::new(2, 2, Weather::default());
    world.run_for(3 * SECOND).unwrap();
    // In the space of an application, a document has no file, which would be written whole.
    let create = build!(Create { name: "app".into(), folder: "/d".into(), only: vec!["blobs".into()] });
    world.call(0, Call::Create(create)).unwrap().unwrap();
    write(&mut world, 0, &Board { notes, ..Board::default() }, Write::default());
    let invited = invite(&mut world, 0, Access::Write);
    world.ask(1, join(invited.invitation)).unwrap().unwrap();
    world.run_for(10 * SECOND).unwrap();
    let cost = |world: &mut World| {
        let (stored, received) = (world.disk(0).traffic().bytes, world.received(1));
        for key in 0..100 {
            edit(world, 0, |it| it.notes.splice(5000 + key..5000 + key, "x"));
            world.run_for(SECOND / 10).unwrap();
        }
        [world.disk(0).traffic().bytes - stored, world.received(1) - received].map(|bytes| bytes / 100)
    };
    let online = cost(&mut world);
    world.partition(|node| node == 0);
    restart(&mut world, 0);
    let offline = cost(&mut world);
    assert!(online[0] < 500 && online[1] < 600 && offline[0] < 400, "{online:?} {offline:?}");
    restart(&mut world, 0);
    world.heal();
    world.run_for(LIMIT).unwrap();
    assert_eq!(board(&mut world, 1).notes.matches('x').count(), 200);
}

#[test]
fn edits_of_one_snapshot_both_count() {
    let mut world = world_with(3, 1, &Board { notes: "ac".into(), ..Board::default() });
    let snapshot = read(&mut world, 0);
    for (node, at, text) in [(1, 0, "<"), (0, 1, "b"), (0, 2, ">")] {
        save(&mut world, node, snapshot.clone(), |it| {
            it.notes.splice(at..at, text);
            it.likes += 1;
        });
        world.converge(LIMIT).unwrap();
    }
    let board = board(&mut world, 1);
    assert_eq!((board.notes.as_str(), board.likes.value()), ("<abc>", 3));
}

#[test]
fn typing_in_an_item_of_a_list_keeps_the_item() {
    let cards = ["milk", "eggs"].map(|title| Card { title: title.into(), ..Card::default() });
    let mut world = world_with(4, 1, &Board { list: cards.into(), ..Board::default() });
    world.partition(|node| node == 0);
    edit(&mut world, 0, |it| it.list[0].title.push_str(" powder"));
    edit(&mut world, 1, |it| it.list[0].title.insert_str(0, "oat "));
    edit(&mut world, 1, |it| it.list[0].size = Some((1, 2)));
    world.converge(LIMIT).unwrap();
    let list = board(&mut world, 0).list;
    assert_eq!((list.len(), list[0].title.as_str(), list[0].size), (2, "oat milk powder", Some((1, 2))));
}

#[test]
fn a_document_that_was_created_offline_is_joined_with_that_of_another_device() {
    let (mut world, _) = world_of(5, &[Access::Write]);
    world.partition(|node| node == 0);
    restart(&mut world, 1);
    let create = |world: &mut World, node| {
        write(
            world,
            node,
            &Board { pairs: vec![(node, 0)], ..Board::default() },
            build!(Write { if_absent: true }),
        )
    };
    assert!((0..2).all(|node| create(&mut world, node) != Response::Exists));
    world.converge(LIMIT).unwrap();
    assert_eq!((board(&mut world, 0).pairs.len(), create(&mut world, 1)), (2, Response::Exists));
}

#[test]
fn a_document_that_is_deleted_while_it_is_edited_keeps_its_type_and_kinds() {
    let mut world = world_with(6, 1, &Board { notes: "b".into(), likes: 1.into(), ..Board::default() });
    world.partition(|node| node == 0);
    world.ask(0, Request::Delete { space: None, paths: vec!["doc".into()] }).unwrap().unwrap();
    edit(&mut world, 1, |it| it.top.state = State::Done { by: 1 });
    world.heal();
    for _ in 0..3000 {
        world.run_for(SECOND / 100).unwrap();
        if let Some(Ok(Reply::Version { value, .. })) =
            world.ask_now(0, Request::Read { space: None, path: "doc".into() })
        {
            Board::deserialize(&value).unwrap_or_else(|error| panic!("{error}: {value}"));
        }
    }
    world.converge(LIMIT).unwrap();
    world.partition(|node| node == 0);
    for (node, at, text) in [(0, 0, "a"), (1, 1, "c")] {
        edit(&mut world, node, |it| {
            it.notes.splice(at..at, text);
            it.likes += 1;
        });
    }
    world.converge(LIMIT).unwrap();
    let board = board(&mut world, 0);
    assert_eq!((board.notes.as_str(), board.likes.value()), ("abc", 3));
}

#[test]
fn a_text_or_counter_that_is_removed_while_it_is_edited_stays_whole() {
    let (texts, votes) = ([("k".into(), "hello".into())].into(), [("k".into(), 10.into())].into());
    let mut world = world_with(11, 1, &Board { texts, votes, ..Board::default() });
    for (text, votes) in [("hello!", 11), ("hello!!", 12)] {
        world.partition(|node| node == 0);
        edit(&mut world, 0, |it| (it.texts, it.votes) = Default::default());
        edit(&mut world, 1, |it| {
            it.texts.values_mut().for_each(|text| text.push('!'));
            it.votes.values_mut().for_each(|votes| *votes += 1);
        });
        world.heal();
        world.converge(LIMIT).unwrap();
        let board = board(&mut world, 0);
        assert_eq!((board.texts["k"].as_str(), board.votes["k"].value()), (text, votes));
    }
}

#[test]
fn a_document_keeps_its_kinds_when_its_file_is_renamed() {
    let mut world = world_with(12, 1, &Board { likes: 1.into(), ..Board::default() });
    for (from, to) in [("doc", "other"), ("other", "doc")] {
        world
            .edit(0, "/d", &[from, to], |vfs| vfs.rename(&path(from), &path(to), Rename::NoReplace).unwrap());
        world.run_for(60 * SECOND).unwrap();
    }
    world.partition(|node| node == 0);
    (0..2).for_each(|node| edit(&mut world, node, |it| it.likes += 1));
    world.heal();
    world.converge(LIMIT).unwrap();
    assert_eq!(board(&mut world, 0).likes.value(), 3);
}
