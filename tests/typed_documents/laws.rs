//! The laws of edits through `Doc`, on three devices that lose each other and start offline (NODE-147).

use std::collections::{BTreeMap, BTreeSet};

use cs_client::{Counter, Snapshot, Text};
use cs_crdt::{Document, Path};
use cs_proto::api::{Call, Choose, Patch, RenameDocument, Reply, Request, ValueKind};
use cs_proto::build;
use cs_sim::{Chance, seeds};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::devices::Devices;
use crate::{LIMIT, restart};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Note {
    body: Text,
    likes: Counter,
    tag: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
enum Block {
    #[default]
    Rule,
    Paragraph(Text),
    Quote(Text, u8),
    Card {
        note: Note,
    },
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(tag = "is", content = "with", deny_unknown_fields)]
enum Tagged {
    #[default]
    Nothing,
    Line(Text),
    Note(Note),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Page {
    top: Note,
    block: Block,
    tagged: Tagged,
    option: Option<Note>,
    blocks: Vec<Block>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<Note>,
    by_name: BTreeMap<String, Note>,
    lists: BTreeMap<String, Vec<Note>>,
}

/// Changes a page, and may write `mark` into it.
fn change(page: &mut Page, chance: &mut Chance, mark: &str) {
    let (at, choice) = (chance.index(2), chance.index(8));
    let type_into = |text: &mut Text| text.splice(at..at + choice / 7, mark);
    let edit =
        |note: &mut Note| if choice % 3 == 0 { note.tag = mark.into() } else { type_into(&mut note.body) };
    let note = Note { body: mark.into(), ..Note::default() };
    let blocks = [
        Block::Rule,
        Block::Paragraph(mark.into()),
        Block::Quote(mark.into(), 1),
        Block::Card { note: note.clone() },
    ];
    let new_block = blocks[chance.index(4)].clone();
    let change_block = |block: &mut Block| match block {
        Block::Paragraph(text) | Block::Quote(text, _) if choice > 2 => type_into(text),
        Block::Card { note } if choice > 2 => edit(note),
        _ => *block = new_block.clone(),
    };
    let change_list = |list: &mut Vec<Note>| match choice {
        _ if at >= list.len() || choice == 0 => list.push(note.clone()),
        1 => _ = list.remove(at),
        2 => list.rotate_left(1),
        _ => edit(&mut list[at]),
    };
    match (chance.index(8), &mut page.tagged, &mut page.option) {
        (0, ..) => edit(&mut page.top),
        (1, ..) => change_block(&mut page.block),
        (2, Tagged::Line(text), _) if choice > 2 => type_into(text),
        (2, Tagged::Note(note), _) | (3, _, Some(note)) if choice > 2 => edit(note),
        (2, tagged, _) => {
            *tagged = [Tagged::Nothing, Tagged::Line(mark.into()), Tagged::Note(note)][choice % 3].clone()
        }
        (3, _, option) => *option = (choice > 0).then_some(note),
        (4, ..) if at < page.blocks.len() => change_block(&mut page.blocks[at]),
        (4, ..) => page.blocks.push(new_block),
        (5, ..) => change_list(&mut page.notes),
        (6, ..) if choice < 2 => page.by_name.clear(),
        (6, ..) => edit(page.by_name.entry(at.to_string()).or_default()),
        _ if choice == 4 => page.lists.clear(),
        _ => change_list(page.lists.entry(String::new()).or_default()),
    }
}

pub(crate) fn mark(step: u32) -> String {
    char::from_u32(0x4e00 + step).unwrap().into()
}

pub(crate) fn marks(value: &impl Serialize) -> BTreeSet<char> {
    json!(value).to_string().chars().filter(|it| !it.is_ascii()).collect()
}

fn default(value: Value, kinds: &[(&str, ValueKind)]) -> Vec<Patch> {
    vec![Patch::Default {
        place: String::new(),
        value,
        kinds: kinds.iter().map(|(at, kind)| ((*at).into(), *kind)).collect(),
    }]
}

#[test]
fn edits_merge_as_the_same_edits_on_a_document_do() {
    for seed in seeds(1, 2) {
        let (mut devices, mut faults, mut chance) =
            (Devices::new(seed), Chance::new(seed, "faults"), Chance::new(seed, "edits"));
        devices.begin(json!(vec!["- [ ] a\n"; 4]));
        let mut first = Document::new([0; 32]);
        let fill = |tx: &mut cs_crdt::Transaction<'_>| {
            tx.set(Path::root(), vec!["- [ ] a\n"; 4])?;
            (0..4).try_for_each(|at| tx.reach(&format!("/{at}"), Some(cs_crdt::Kind::Text)).map(drop))
        };
        first.edit(0, fill).unwrap();
        let mut models = [0, 1, 2].map(|node| {
            let Some(Ok(Reply::Status(status))) = devices.world.ask_now(node, Request::Status) else {
                panic!("no status")
            };
            first.fork(*status.node.parse::<cs_identity::NodeId>().unwrap().as_bytes())
        });
        for round in 0..6 {
            let merged = devices.concurrently(&mut faults, |node, texts: &mut Vec<Text>| {
                for _ in 0..4 {
                    let (at, text) = (chance.index(2), ["", "x", "- [ ] a\n", "é "][chance.index(4)]);
                    let len = texts[at].chars().count();
                    let start = chance.index(len + 1);
                    let range = start..len.min(start + chance.index(3));
                    texts[at].splice(range.clone(), text);
                    models[node].edit(1, |tx| tx.splice(Path::root().index(at), range, text)).unwrap();
                }
                if node == round % 3 {
                    texts.rotate_left(1);
                    models[node].edit(1, |tx| tx.move_item(Path::root(), 0, 3)).unwrap();
                }
            });
            for saved in models.each_ref().map(Document::save) {
                models.iter_mut().for_each(|model| model.join(&saved).unwrap());
            }
            assert_eq!(json!(*merged), json!(models[0].to_json()));
        }
    }
}

#[test]
fn an_edit_is_in_the_value_or_in_a_conflict_unless_one_that_saw_it_has_replaced_it() {
    for seed in seeds(2, 6) {
        let (mut devices, mut chance) = (Devices::new(seed), Chance::new(seed, "edits"));
        let mut mirrors = [0, 1, 2].map(|node| {
            devices.disturb(&mut chance, node);
            devices.apply(node, None, default(json!({}), &[]));
            devices.stored(node)
        });
        let (mut written, mut replaced) = (BTreeSet::new(), BTreeSet::new());
        // What a second handle on each device has read, with the marks that were in conflicts then.
        let mut held = BTreeMap::<usize, (Snapshot<Page>, BTreeSet<char>)>::new();
        for step in 0..80 {
            let node = chance.index(3);
            if devices.disturb(&mut chance, node) {
                held.remove(&node);
            }
            let mut read = (devices.read(node), marks(&devices.conflicts(node)));
            if chance.index(4) == 0 {
                read = held.insert(node, read.clone()).unwrap_or(read);
            }
            let ((mut page, disputed), mirror) = (read, &mut mirrors[node]);
            let mut before = marks(&*page);
            if seed % 2 == 1 && chance.index(3) == 0 {
                replaced.extend(marks(&devices.conflicts(node)));
                before = marks(&*devices.read::<Page>(node));
                devices.turn(node, [Call::Undo, Call::Undo, Call::Redo][chance.index(3)]);
                page = devices.read(node);
            } else {
                change(&mut page, &mut chance, &mark(step));
                devices.save(node, &page);
            }
            written.extend(marks(&*page));
            replaced.extend(&(&before | &disputed) - &marks(&*page));

            let news = devices.apply(node, Some(&mirror.at), Vec::new());
            assert!(
                news.changes.iter().flat_map(|it| &it.patches).all(|patch| patch.apply(&mut mirror.value))
            );
            mirror.at = news.at;
            assert_eq!(mirror.value, devices.stored(node).value);
        }
        devices.meet();
        let kept = &marks(&*devices.read::<Page>(0)) | &marks(&devices.conflicts(0));
        assert_eq!(&(&written - &replaced) - &kept, BTreeSet::new());
        for _ in 0..40 {
            let Some(mut conflict) = devices.conflicts(1).pop() else { break };
            let value = conflict.values.remove(chance.index(conflict.values.len()));
            println!("{}: {value} stays", conflict.place);
            devices.call(
                1,
                Call::Choose(build!(Choose { path: devices.path.clone(), place: conflict.place, value })),
            );
        }
        devices.meet();
        assert_eq!(devices.read::<Page>(2).conflicts(), [""; 0]);
    }
}

#[test]
fn each_edit_is_undone_and_redone_while_others_type() {
    for seed in seeds(4, 8) {
        let (mut devices, mut chance) = (Devices::new(seed), Chance::new(seed, "edits"));
        devices.begin(json!({ "theirs": "" }));
        devices.world.partition(|node| node == 0);
        restart(&mut devices.world, 0);
        let mut states = vec![json!(Page::default())];
        for step in 0..40 {
            let (mut stored, mut patches, mut state) = (devices.stored(0), Vec::new(), Value::Null);
            for part in 0..[1, 8][chance.index(2)] {
                let mut page = Snapshot::new(stored.clone()).unwrap();
                change(&mut page, &mut chance, &mark(8 * step + part));
                assert!(page.patches().unwrap().iter().all(|patch| patch.apply(&mut stored.value)));
                patches.extend(page.patches().unwrap());
                state = json!(*page);
            }
            if states.last() != Some(&state) {
                devices.apply(0, None, patches);
                assert_eq!(json!(*devices.read::<Page>(0)), state);
                states.push(state);
            }
            devices.apply(
                1,
                None,
                vec![Patch::Splice { place: "/theirs".into(), index: 0, count: 0, text: "x".into() }],
            );
            if step % 16 == 15 {
                devices.meet();
            }
        }
        let back = states.iter().rev().skip(1).map(|it| (Call::Undo as fn(_) -> _, it));
        for (call, state) in back.chain(states.iter().skip(1).map(|it| (Call::Redo as fn(_) -> _, it))) {
            devices.turn(0, call);
            assert_eq!(json!(*devices.read::<Page>(0)).to_string(), state.to_string());
        }
        devices.meet();
        assert_eq!(devices.stored(0).value["theirs"], "x".repeat(40));
    }
}

#[test]
fn a_default_counts_once_and_competes_with_no_value() {
    for seed in seeds(1, 3) {
        let (mut devices, mut chance) = (Devices::new(seed), Chance::new(seed, "faults"));
        for node in 0..3 {
            devices.world.partition(|other| other == node);
            devices.disturb(&mut chance, node);
            // The last device has a newer program.
            let tag = ["none", "none", "newer"][node];
            let kinds = [("/body", ValueKind::Text), ("/likes", ValueKind::Counter)];
            devices.apply(node, None, default(json!({ "body": "Welcome", "likes": 5, "tag": tag }), &kinds));
            devices.edit(node, |note: &mut Note| {
                note.body.push('!');
                note.likes += 1;
                note.tag.extend((node == 0).then_some('?'));
            });
        }
        devices.meet();
        assert_eq!(devices.stored(0).value, json!({ "body": "Welcome!!!", "likes": 8, "tag": "none?" }));
        assert_eq!(devices.conflicts(0), []);

        devices.path.push('+');
        devices.world.partition(|node| node == 0);
        devices.apply(
            0,
            None,
            vec![Patch::Set { place: String::new(), value: json!({ "tag": "set" }), kinds: [].into() }],
        );
        devices.apply(1, None, default(json!({ "tag": "none" }), &[]));
        devices.meet();
        assert_eq!((devices.stored(1).value, devices.conflicts(1)), (json!({ "tag": "set" }), vec![]));
    }
}

#[test]
fn an_edit_beside_a_rename_is_a_conflict_of_the_new_path() {
    let mut devices = Devices::new(1);
    for starts_offline in 0..3 {
        devices.begin(json!({ "body": "milk" }));
        devices.world.partition(|node| node == starts_offline.min(1));
        restart(&mut devices.world, starts_offline);
        devices.edit(1, |note: &mut Note| note.body.push('!'));
        let to = format!("{}-", devices.path);
        devices.call(
            0,
            Call::RenameDocument(build!(RenameDocument { path: devices.path.clone(), to: to.clone() })),
        );
        devices.path = to;
        devices.meet();
        assert_eq!(devices.conflicts(2)[0].values, [json!({ "body": "milk" }), json!({ "body": "milk!" })]);
    }
}

#[test]
fn a_program_types_ahead_of_the_changes_that_it_has_not_shown() {
    let mut devices = Devices::new(2);
    devices.begin(json!("-"));
    let splice =
        |index, text: &str| vec![Patch::Splice { place: String::new(), index, count: 0, text: text.into() }];
    let mut own = devices.stored(0).at;
    for (index, key) in (1..).zip(["a", "b", "c"]) {
        own = devices.apply(0, Some(&own), splice(index, key)).own.unwrap();
        devices.apply(1, None, splice(0, "x"));
        devices.meet();
    }
    assert_eq!(devices.stored(2).value, "xxx-abc");
}

pub(crate) fn patch(json: Value) -> Vec<Patch> {
    vec![serde_json::from_value(json).unwrap()]
}

#[test]
fn what_two_devices_rename_restore_or_bring_back_at_once_is_there_once() {
    let value = json!({ "likes": 5, "in": { "body": "hi", "list": [1], "none": [] } });
    let kinds = json!({ "/likes": "counter", "/in/body": "text" });
    for seed in seeds(1, 2) {
        let (mut devices, mut chance) = (Devices::new(seed), Chance::new(seed, "faults"));
        for action in ["rename", "restore", "undo"] {
            let (path, to) = (action.to_owned(), format!("{action}d"));
            devices.path.clone_from(&path);
            devices.apply(
                0,
                None,
                patch(json!({ "op": "set", "place": "", "value": value, "kinds": kinds })),
            );
            if action == "restore" {
                devices.apply(0, None, vec![Patch::Remove { place: String::new() }]);
            }
            devices.world.converge(LIMIT).unwrap();
            for node in [0, 1] {
                devices.world.partition(|other| other == 0);
                if chance.index(2) == 0 {
                    restart(&mut devices.world, node);
                }
                let path = path.clone();
                if action == "rename" {
                    devices.call(node, Call::RenameDocument(build!(RenameDocument { path, to: to.clone() })));
                    devices.path.clone_from(&to);
                } else if action == "restore" {
                    devices
                        .world
                        .ask(node, Request::Restore { space: None, path, version: None })
                        .unwrap()
                        .unwrap();
                } else {
                    devices.apply(
                        node,
                        None,
                        ["/likes", "/in"].map(|it| Patch::Remove { place: it.into() }).into(),
                    );
                    devices.turn(node, Call::Undo);
                }
            }
            devices.meet();
            assert_eq!((devices.stored(2).value, devices.conflicts(2)), (value.clone(), vec![]), "{action}");
        }
    }
}

#[test]
fn a_place_that_is_set_keeps_its_kind_and_different_defaults_do_not_add_up() {
    let mut devices = Devices::new(3);
    devices.apply(
        0,
        None,
        default(json!({ "n": 5, "w": [0] }), &[("/n", ValueKind::Counter), ("/w", ValueKind::Whole)]),
    );
    devices.meet();
    devices.world.partition(|node| node == 0);
    for node in [0, 1] {
        devices.apply(node, None, patch(json!({ "op": "set", "place": "/n", "value": 6 })));
        devices.apply(node, None, patch(json!({ "op": "set", "place": "/w", "value": [node + 1] })));
        devices.apply(node, None, patch(json!({ "op": "default", "place": "/d", "value": [node] })));
    }
    devices.meet();
    assert_eq!(devices.stored(0).value["n"], 7);
    assert_eq!(Vec::from_iter(devices.conflicts(0).into_iter().map(|it| it.place)), ["/d", "/w"]);
}

#[test]
fn an_undo_leaves_an_element_that_another_device_has_edited_or_moved() {
    let mut devices = Devices::new(4);
    devices.begin(json!([1, 2, 3]));
    let edits = [
        (1, json!({ "op": "insert", "place": "", "index": 3, "values": [4, {}, 5] })),
        (1, json!({ "op": "move", "place": "", "from": 0, "to": 1 })),
        (2, json!({ "op": "move", "place": "", "from": 1, "to": 2 })),
        (2, json!({ "op": "set", "place": "/4/theirs", "value": 0 })),
    ];
    for (node, edit) in edits {
        devices.apply(node, None, patch(edit));
        devices.meet();
    }
    devices.turn(1, Call::Undo);
    assert_eq!(devices.stored(1).value, json!([2, 3, 1, { "theirs": 0 }]));

    devices.begin(json!([1, 2]));
    devices.apply(1, None, vec![Patch::Move { place: String::new(), from: 0, to: 1 }]);
    devices.meet();
    devices.turn(0, Call::Undo);
    assert_eq!(devices.stored(0).value, json!([2, 1]));
}
