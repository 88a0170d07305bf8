//! Decoders of cs-crdt, and checks that documents stay usable after everything that they accept.

use cs_crdt::three_way::{self, Keep};
use cs_crdt::wire::{Change, SNAPSHOT_VERSION};
use cs_crdt::{Document, EditError, Expand, Fold, Id, Path, Presence, Schema, Transaction, Value};

use crate::Target;
use crate::laws::{bytes_of, join, one_encoding, same_value, split};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("crdt_change", change, change_seeds),
    Target::new("crdt_changes", changes, changes_seeds),
    Target::new("crdt_history", history, history_seeds),
    Target::new("crdt_json", json, json_seeds),
    Target::new("crdt_presence", presence, presence_seeds),
    Target::new("crdt_schedule", schedule, schedule_seeds),
    Target::new("crdt_schema", schema, schema_seeds),
    Target::new("crdt_snapshot", snapshot, snapshot_seeds),
    Target::new("crdt_three_way", three_way, three_way_seeds),
    Target::new("crdt_update", update, update_seeds),
];

/// Decodes a change.
pub fn change(bytes: &[u8]) -> bool {
    one_encoding(bytes, Change::from_bytes, |change| bytes_of(|out| change.encode(out)))
}

/// Applies changes to a document, some of them with `apply_hidden`. The document must then be
/// usable.
pub fn changes(bytes: &[u8]) -> bool {
    let mut document = Document::new([9; 32]);
    let mut is_accepted = false;
    for message in split(bytes).into_iter().take(64) {
        let is_hidden = message.first().is_some_and(|first| first & 0x80 != 0);
        let applied = if is_hidden { document.apply_hidden(message) } else { document.apply(message) };
        is_accepted |= applied.is_ok();
    }
    survives(&document);
    is_accepted
}

/// Loads a stored document.
pub fn snapshot(bytes: &[u8]) -> bool {
    let Ok(document) = Document::load(bytes, [9; 32]) else { return false };
    if bytes.first() >= Some(&SNAPSHOT_VERSION) {
        assert_eq!(document.save(), bytes, "equal documents have equal snapshots");
    }
    survives(&document);
    let mut trimmed = Document::load_trimmed(bytes, [9; 32]).expect("both ways accept the same bytes");
    trimmed.trim();
    trimmed.to_json();
    Document::load_trimmed(&trimmed.save(), [9; 32]).expect("a trimmed snapshot loads");
    true
}

/// Joins an update to two documents that lack some changes.
pub fn update(bytes: &[u8]) -> bool {
    let joins = |document: &Document, bytes: &[u8]| {
        let mut joined = document.clone();
        match joined.join(bytes) {
            Ok(()) => survives(&joined),
            Err(_) => assert!(joined == *document, "a refused update leaves no trace"),
        }
        joined.join(bytes).is_ok()
    };
    let documents = [said(), undone()].map(|(said, _)| lacking(&said));
    let is_accepted = documents.each_ref().map(|document| joins(document, bytes));
    for cut in [0, bytes.len() / 2, bytes.len().saturating_sub(1)] {
        let is_prefix_accepted = documents.iter().any(|document| joins(document, &bytes[..cut]));
        assert!(!is_accepted.contains(&true) || !is_prefix_accepted, "a prefix of {cut} bytes is accepted");
    }
    is_accepted.contains(&true)
}

/// Returns a document with only the first changes.
fn lacking(said: &[Vec<u8>]) -> Document {
    let mut document = Document::new([8; 32]);
    said.iter().take(2).for_each(|change| _ = document.apply(change).expect("it is well formed"));
    document
}

/// Checks that a document can be stored, loaded, joined with itself, shown and edited.
fn survives(document: &Document) {
    let stored = document.save();
    let mut again = Document::load(&stored, [9; 32]).expect("a saved snapshot loads");
    assert!(again == *document, "a document loads to itself");
    again.join(&stored).expect("a saved snapshot joins");
    assert!(again == *document, "joining with itself changes nothing");
    again.conflicts();
    again.to_json();
    // This fails if the actor has used up its counters, or if the root is not a map.
    let _ = again.edit(1, |tx| tx.set("fuzz", 1));
}

/// Reads JSON text.
pub fn json(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let printed = Value::from_json(&text).map(|value| value.to_string());
    assert_eq!(cs_crdt::Json::parse(&text).map(String::from).ok(), printed.ok(), "both readers agree");
    let Ok(value) = str::from_utf8(bytes).map_err(drop).and_then(|text| Value::from_json(text).map_err(drop))
    else {
        return false;
    };
    let decode = |bytes: &[u8]| {
        str::from_utf8(bytes).map_err(drop).and_then(|text| Value::from_json(text).map_err(drop))
    };
    same_value(&value, decode, |value| value.to_string().into_bytes());
    true
}

/// Reads a presence message, such as the cursor of another participant.
pub fn presence(bytes: &[u8]) -> bool {
    let hear = |bytes: &[u8]| Presence::new([9; 32]).hear(0, bytes).is_ok();
    let is_accepted = hear(bytes);
    for cut in [0, bytes.len() / 2, bytes.len().saturating_sub(1)] {
        assert!(!is_accepted || !hear(&bytes[..cut]), "a prefix of {cut} bytes is accepted");
    }
    is_accepted
}

/// Merges three versions of a file, as text, as notes and as JSON.
pub fn three_way(bytes: &[u8]) -> bool {
    let versions = split(bytes);
    let [base, left, right] = versions[..] else { return false };
    let merges = [three_way::text, three_way::notes, three_way::json].map(|merge| {
        let (ahead, swapped) = (merge(base, left, right), merge(base, right, left));
        let (Ok(ahead), Ok(swapped)) = (&ahead, &swapped) else {
            assert!(ahead.is_err() && swapped.is_err(), "swapping the sides decides whether they merge");
            return false;
        };
        assert_eq!(ahead.settle(|_| Keep::Left), swapped.settle(|_| Keep::Right), "both merge the same way");
        let _ = ahead.with_markers("left", "right");
        true
    });
    let _ = three_way::diff(left, right);
    merges.contains(&true)
}

/// Loads a document with its history.
pub fn history(bytes: &[u8]) -> bool {
    let Ok(document) = Document::load_with_history(bytes, [9; 32]) else { return false };
    let again = Document::load_with_history(&document.save_with_history(), [9; 32]);
    assert!(again.is_ok_and(|again| again == document), "a saved history loads to the same document");
    let version = document.version();
    assert!(
        document.at(&version).is_ok_and(|now| now.to_json() == document.to_json()),
        "the current version gives the current document"
    );
    assert!(document.changes_since(&version).is_ok_and(|changes| changes.is_empty()), "nothing since now");
    survives(&document);
    true
}

/// Reads a schema, and shows a document under it.
pub fn schema(bytes: &[u8]) -> bool {
    let parsed = str::from_utf8(bytes).ok().and_then(|text| Value::from_json(text).ok());
    let Some(schema) = parsed.and_then(|value| Schema::from_json(&value).ok()) else { return false };
    let again = Schema::from_json(&schema.to_json());
    assert_eq!(again.as_ref(), Ok(&schema), "a written schema is read again");
    let (said, _) = said();
    let mut document = Document::new([6; 32]);
    said.iter().for_each(|change| _ = document.apply(change));
    document.set_schema(Some(schema));
    let shown = document.to_json();
    document.quarantine();
    document.conflicts();
    assert_eq!(document.merge_json(9_000, &shown), Ok(None), "merging the shown JSON changes nothing");
    let mut other = Document::new([7; 32]);
    other.set_schema(document.schema().cloned());
    said.iter().for_each(|change| _ = other.apply(change));
    assert_eq!(other.to_json(), document.to_json(), "what is shown follows from document and schema");
    true
}

/// Lets two replicas make edits, and changes single bytes of their changes, as the input selects.
/// Changes in either order, a snapshot and patches must all give the same document.
pub fn schedule(bytes: &[u8]) -> bool {
    let mut replicas = [1, 2].map(|id| Document::new([id; 32]));
    let mut changes: Vec<Vec<u8>> = Vec::new();
    for step in bytes.as_chunks::<4>().0.iter().take(200) {
        let [what, who, where_to, number] = [step[0], step[1], step[2], step[3]];
        let replica = &mut replicas[usize::from(who & 1)];
        match what % 8 {
            0..6 => {
                let path = Path::from(["a", "b", "c"][usize::from(where_to % 3)]);
                let edited = replica.edit(u64::from(number), |tx| edit(tx, path, who >> 1, number));
                changes.extend(edited.ok().flatten());
            }
            6 => {
                let from = usize::from(where_to) % (changes.len() + 1);
                for change in changes.iter().skip(from).take(usize::from(number % 8)) {
                    let _ = replica.apply(change);
                }
            }
            _ => alter(&mut changes, usize::from(where_to), usize::from(who) << 2, number),
        }
    }
    let mut forwards = Document::new([8; 32]);
    forwards.observe();
    let mut shown = forwards.to_json();
    for change in &changes {
        let _ = forwards.apply(change);
        while let Some(patch) = forwards.poll_patch() {
            assert!(patch.apply(&mut shown), "a patch fits what is shown: {patch:?}");
        }
        assert_eq!(shown, forwards.to_json(), "patches lead to what is shown");
    }
    let mut backwards = Document::new([9; 32]);
    for change in changes.iter().rev() {
        let _ = backwards.apply(change);
    }
    assert!(forwards == backwards, "the order of arrival does not matter");
    let mut joined = Document::new([7; 32]);
    joined.join(&forwards.save()).expect("a saved snapshot joins");
    assert!(joined == forwards, "a snapshot and its changes give the same document");
    survives(&forwards);
    !changes.is_empty()
}

/// One edit of any kind.
fn edit(tx: &mut Transaction<'_>, path: Path, kind: u8, n: u8) -> Result<(), EditError> {
    let index = usize::from(n % 4);
    let nodes: Vec<Id> = match tx.value(&path) {
        Some(Value::Array(entries)) => {
            entries.iter().filter_map(|entry| entry.member("id")?.as_str()?.parse().ok()).collect()
        }
        _ => Vec::new(),
    };
    let node = |by: usize| nodes.get(by % nodes.len().max(1)).copied();
    match kind % 20 {
        0 => tx.set(path, i64::from(n)),
        1 => tx.remove(path),
        2 => tx.set(path.key("x"), i64::from(n)),
        3 | 4 => tx.insert(path, index, i64::from(n)),
        5 | 6 => tx.move_item(path, index, usize::from(n / 4 % 4)),
        7 => tx.remove(path.index(index)),
        8 | 9 => tx.splice(path, index..index + usize::from(n & 1), "ab"),
        10 => tx.mark(path, index..index + 2, "b", n > 99, Expand::After),
        11 => tx.unmark(path, index..index + 1, "b", Expand::Both),
        12 => tx.fold(path, Fold::Max, [i64::from(n)]),
        13 => tx.fold(path, Fold::Union, [i64::from(n), 3]),
        14 | 15 => tx.plant(path, node(index).filter(|_| n > 99), 0).map(drop),
        16 | 17 => tx.graft(path, node(index).ok_or(EditError::NotFound)?, node(usize::from(n / 4)), 0),
        18 => tx.remove(path.node(node(index).ok_or(EditError::NotFound)?)),
        _ => tx.add(path, i64::from(n % 3)),
    }
}

/// Changes one byte of one change. If the result decodes with the same author and counters, it
/// replaces the original for all replicas.
fn alter(changes: &mut [Vec<u8>], which: usize, at: usize, byte: u8) {
    let count = changes.len().max(1);
    let Some(change) = changes.get_mut(which % count) else { return };
    let mut altered = change.clone();
    let at = 34 + at % (altered.len() - 34);
    altered[at] = byte;
    let dots = |bytes: &[u8]| Change::from_bytes(bytes).map(|change| (change.author(), change.counters()));
    if dots(&altered).is_ok_and(|new| dots(change) == Ok(new)) {
        *change = altered;
    }
}

/// Returns the changes that two devices exchange about one document, and the document.
fn said() -> (Vec<Vec<u8>>, Document) {
    let mut phone = Document::new([1; 32]);
    let mut laptop = Document::new([2; 32]);
    let value = Value::from_json(r#"{"items": [{"what": "milk", "done": false}], "n": 1.5, "s": "a"}"#)
        .expect("JSON");
    let first = phone.merge_json(1_000, &value).expect("it fits").expect("it is new");
    laptop.apply(&first).expect("it is well formed");
    let edited = phone.edit(2_000, |tx| {
        tx.set(Path::from("items").index(0).key("done"), true)?;
        tx.set("owner", "Ada")
    });
    let beside = laptop.edit(2_500, |tx| {
        tx.insert("items", 0, Value::Object([("what".to_owned(), "bread".into())].into()))?;
        tx.set("owner", "Bob")
    });
    let [edited, beside] =
        [edited, beside].map(|change| change.expect("it fits").expect("something changed"));
    phone.apply(&beside).expect("it is well formed");
    let later = phone.edit(2_800, |tx| {
        tx.move_item("items", 0, 1)?;
        tx.splice("text", 0..0, "bold")?;
        tx.mark("text", 0..2, "bold", true, Expand::After)?;
        tx.fold("most", Fold::Max, [7])?;
        let node = tx.plant("tree", None, 0)?;
        let child = tx.plant("tree", Some(node), 0)?;
        tx.set(Path::from("tree").node(child).key("name"), "leaf")?;
        tx.graft("tree", child, None, 0)
    });
    let later = later.expect("it fits").expect("something changed");
    let shorter = Value::from_json(r#"{"items": [], "n": 2}"#).expect("JSON");
    let undone =
        Document::load(&phone.save(), [4; 32]).expect("a saved snapshot loads").merge_json(2_900, &shorter);
    let undone = undone.expect("it fits").expect("it is new");
    (vec![first, edited, beside, later, undone], phone)
}

/// Returns changes that include undos, and their document. Two devices remove overlapping parts of
/// a text, and then each undoes twice.
fn undone() -> (Vec<Vec<u8>>, Document) {
    let (mut phone, mut laptop) = (Document::new([1; 32]), Document::new([2; 32]));
    phone.keep_undo();
    laptop.keep_undo();
    let mut said = Vec::new();
    let mut tell = |phone: &mut Document, laptop: &mut Document, changes: [Result<_, EditError>; 2]| {
        for change in changes {
            let change: Option<Vec<u8>> = change.expect("it fits");
            for document in [&mut *phone, &mut *laptop] {
                change.iter().for_each(|change| _ = document.apply(change).expect("it is well formed"));
            }
            said.extend(change);
        }
    };
    let typed = phone.edit(1, |tx| tx.splice("t", 0..0, "milk and bread"));
    tell(&mut phone, &mut laptop, [typed, Ok(None)]);
    let more = phone.edit(2, |tx| tx.splice("t", 14..14, " and tea"));
    tell(&mut phone, &mut laptop, [more, Ok(None)]);
    let removed = [(&mut phone, 2..8), (&mut laptop, 4..20)]
        .map(|(document, range)| document.edit(3, |tx| tx.splice("t", range, "")));
    tell(&mut phone, &mut laptop, removed);
    for now in 4..6 {
        let undone = [&mut phone, &mut laptop].map(|document| document.undo(now));
        tell(&mut phone, &mut laptop, undone);
    }
    (said, phone)
}

/// Each change that the two devices exchange.
pub fn change_seeds() -> Vec<Vec<u8>> {
    said().0
}

/// The changes in order, in reverse, and with one missing. Also changes that undo others.
pub fn changes_seeds() -> Vec<Vec<u8>> {
    let (said, _) = said();
    vec![join(&said), join(said.iter().rev()), join([&said[0], &said[4]]), join(undone().0)]
}

/// Documents that are empty, complete, or waiting for missing changes.
pub fn snapshot_seeds() -> Vec<Vec<u8>> {
    let (said, whole) = said();
    let mut waiting = Document::new([3; 32]);
    waiting.apply(&said[4]).expect("it is well formed");
    // Another author edited an element that a hidden change inserted.
    let (mut author, mut hiding) = (Document::new([1; 32]), Document::new([3; 32]));
    let list = Value::from_json(r#"[{"a": 1}]"#).expect("JSON");
    let change = author.edit(1, |tx| tx.set("list", list)).expect("it fits").expect("it is new");
    let reply = author.fork([2; 32]).edit(2, |tx| tx.set(Path::from("list").index(0).key("b"), 2));
    hiding.apply_hidden(&change).expect("it is well formed");
    hiding.apply(&reply.expect("it fits").expect("it is new")).expect("it is well formed");
    [Document::new([3; 32]), whole, waiting, hiding, undone().1].map(|document| document.save()).to_vec()
}

/// Updates for documents that lack some changes.
pub fn update_seeds() -> Vec<Vec<u8>> {
    let all = [said(), undone()];
    all.map(|(said, whole)| whole.save_since(&lacking(&said).version())).to_vec()
}

/// All kinds of values.
pub fn json_seeds() -> Vec<Vec<u8>> {
    let texts = [r#"{"a": [1, -2.5e3, true, null, "\u00e9\n"], "b": {}}"#, "[]", "0", r#""""#];
    texts.map(|text| text.as_bytes().to_vec()).to_vec()
}

/// A participant who shows a cursor, and one who leaves.
pub fn presence_seeds() -> Vec<Vec<u8>> {
    let mut presence = Presence::new([1; 32]);
    let cursor = Value::from_json(r#"{"at":null,"place":["notes",1]}"#).expect("JSON");
    vec![presence.show(1_000, cursor).expect("it fits"), presence.leave(2_000)]
}

/// A note and a list of records, each with a conflict.
pub fn three_way_seeds() -> Vec<Vec<u8>> {
    let notes = ["a\nb\n\nc", "a\r\nB\r\n\r\nc\r\n", "a\nx\n\nc\nd"];
    let records = [
        r#"[{"id": 1, "n": [1, 2]}, {"id": 2}]"#,
        r#"[{"id": 2, "a": 1e2}, {"id": 1, "n": [3, 2]}]"#,
        r#"[{"id": 1, "n": [4, "\u00e9"]}]"#,
    ];
    vec![join(notes), join(records)]
}

/// Schedules of edits of every kind, one after the other and mixed.
pub fn schedule_seeds() -> Vec<Vec<u8>> {
    let step = |n: u8| [n.wrapping_mul(5), n.wrapping_mul(3), n, n.wrapping_mul(7)];
    let in_turn: Vec<u8> = (0..40u8).flat_map(|n| [0, n, 0, n]).collect();
    vec![in_turn, (0..200).flat_map(step).collect()]
}

/// A document with a history, and one whose history was dropped.
pub fn history_seeds() -> Vec<Vec<u8>> {
    let (said, whole) = said();
    let mut keeping = Document::new([3; 32]);
    keeping.keep_history();
    said.iter().for_each(|change| _ = keeping.apply(change).expect("it is well formed"));
    vec![keeping.save_with_history(), whole.save_with_history()]
}

/// Schemas with every kind of rule.
pub fn schema_seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"rules":[]}"#,
        r#"{"rules":[{"path":"","kind":"map","closed":true},{"path":"/items/*","max_len":1},{"path":"/n","types":["int"]}]}"#,
        r#"{"rules":[{"path":"/tree/*/name","min":"a","max":"k","last_writer":true},{"path":"/~1","kind":"sum"}]}"#,
    ];
    texts.map(|text| text.as_bytes().to_vec()).to_vec()
}
