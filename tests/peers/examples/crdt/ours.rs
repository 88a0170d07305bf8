//! cs-crdt as one of the compared libraries.

use std::sync::LazyLock;

use cs_crdt::{Document, Id, Path, Value};

use crate::{
    peer::Peer,
    traces::{End, Kind, Patch},
};

// A path belongs to no document, so a program makes each one once.
static TEXT: LazyLock<Path> = LazyLock::new(|| "text".into());
static COUNTER: LazyLock<Path> = LazyLock::new(|| "counter".into());
static SET: LazyLock<Path> = LazyLock::new(|| "set".into());
static LIST: LazyLock<Path> = LazyLock::new(|| "list".into());

pub struct Ours {
    pub document: Document,
    sent: Option<Vec<u8>>,
    nodes: Vec<Id>,
}

impl From<Document> for Ours {
    fn from(document: Document) -> Self {
        Self { document, sent: None, nodes: Vec::new() }
    }
}

impl Ours {
    fn keep(&mut self, change: Option<Vec<u8>>) {
        self.sent = change;
    }

    /// The number of nodes, and the sum of their depths.
    fn tree(&self) -> (usize, usize) {
        let mut level = self.document.children("tree", None);
        let (mut count, mut depths, mut depth) = (0, 0, 1);
        while !level.is_empty() {
            (count, depths, depth) = (count + level.len(), depths + depth * level.len(), depth + 1);
            level = level.into_iter().flat_map(|node| self.document.children("tree", Some(node))).collect();
        }
        (count, depths)
    }
}

impl Peer for Ours {
    const NAME: &'static str = "cs-crdt";
    const HAS: &'static [Kind] = &[Kind::Text, Kind::Map, Kind::Counter, Kind::Set, Kind::List, Kind::Tree];

    fn new(agent: usize) -> Self {
        Document::new([agent as u8 + 1; 32]).into()
    }

    fn splice(&mut self, patches: &[Patch]) {
        for patch in patches {
            let range = patch.at..patch.at + patch.removed;
            self.document.splice(0, &TEXT, range, &patch.text).expect("the text is long enough");
        }
    }

    fn change(&mut self) -> Vec<u8> {
        self.sent.take().or_else(|| self.document.take_typed()).unwrap_or_default()
    }

    fn apply(&mut self, change: &[u8]) {
        if !change.is_empty() {
            self.document.apply(change).expect("it is well formed");
        }
    }

    fn save(&mut self) -> Vec<u8> {
        self.document.save()
    }

    fn load(saved: &[u8]) -> Self {
        Document::load(saved, [255; 32]).expect("an own snapshot").into()
    }

    fn shown(&self) -> End {
        let id = |item: &Value| item.as_i64().or_else(|| item.member("id")?.as_i64()).expect("an ID");
        let items = match self.document.value("list") {
            Some(Value::Array(items)) => items.iter().map(id).collect(),
            _ => Vec::new(),
        };
        End { text: self.document.text("text").unwrap_or_default(), items, tree: self.tree() }
    }

    fn set(&mut self, key: &str, value: i64) {
        let change = self.document.set(0, &Path::from(["map", key]), value);
        self.keep(change.expect("a map"));
    }

    fn increment(&mut self, by: i64) {
        let change = self.document.increment(0, &COUNTER, by);
        self.keep(change.expect("a counter"));
    }

    fn member(&mut self, member: i64, is_in: bool) {
        let change = match is_in {
            true => self.document.add(0, &SET, member),
            false => self.document.discard(0, &SET, member),
        };
        self.keep(change.expect("a set"));
    }

    fn item(&mut self, at: usize, item: Option<i64>) {
        let change = match item {
            Some(item) => self.document.insert(0, &LIST, at, item),
            None => self.document.edit(0, |tx| tx.remove(LIST.clone().index(at))),
        };
        self.keep(change.expect("a list"));
    }

    fn object(&mut self, id: i64) {
        let fields = [
            ("id".to_owned(), Value::from(id)),
            ("done".to_owned(), false.into()),
            ("what".to_owned(), format!("item {id}").into()),
        ];
        let change = self.document.edit(0, |tx| tx.push("list", Value::Object(fields.into())));
        self.keep(change.expect("a list"));
    }

    fn plant(&mut self, parent: Option<usize>, index: usize) {
        let parent = parent.map(|parent| self.nodes[parent]);
        let plant = |tx: &mut cs_crdt::Transaction<'_>| {
            self.nodes.push(tx.plant("tree", parent, index)?);
            Ok(())
        };
        let change = self.document.edit(0, plant).expect("a tree");
        self.keep(change);
    }

    fn graft(&mut self, node: usize, parent: usize, index: usize) {
        let (node, parent) = (self.nodes[node], self.nodes[parent]);
        let change = self.document.edit(0, |tx| tx.graft("tree", node, Some(parent), index));
        self.keep(change.expect("a tree"));
    }

    fn told(&self) -> (usize, i64, usize) {
        let counter = self.document.value("counter").and_then(|value| value.as_i64());
        (self.document.len("map"), counter.unwrap_or_default(), self.document.len("set"))
    }
}
