//! The libraries that we compare with, each used as its documentation shows.

use automerge::{AutoCommit, ReadDoc as _, ScalarValue, hydrate, transaction::Transactable as _};
use diamond_types::list::{
    ListCRDT,
    encoding::{ENCODE_FULL, ENCODE_PATCH},
};
use loro::{ExportMode, LoroDoc, LoroMap, LoroValue, TreeID, VersionVector};
use yrs::{
    Any, Array as _, Doc, GetString as _, In, Map as _, MapPrelim, OffsetKind, Options, ReadTxn as _,
    StateVector, Text as _, Transact as _, Update, any::Number, types::ToJson as _,
    updates::decoder::Decode as _,
};

use crate::{
    peer::Peer,
    traces::{End, Kind, Patch},
};

pub struct Yrs {
    pub doc: Doc,
    pub text: yrs::TextRef,
    map: yrs::MapRef,
    list: yrs::ArrayRef,
    records: bool,
    change: Vec<u8>,
}

impl Yrs {
    fn of(agent: usize) -> Self {
        let options = Options {
            offset_kind: OffsetKind::Utf16,
            ..Options::with_client_id(yrs::ClientID::new(agent as u64 + 1))
        };
        let doc = Doc::with_options(options);
        let (text, map) = (doc.get_or_insert_text("text"), doc.get_or_insert_map("map"));
        let list = doc.get_or_insert_array("list");
        Self { doc, text, map, list, records: false, change: Vec::new() }
    }

    /// Edits in one transaction.
    fn transact(&mut self, edit: impl FnOnce(&Self, &mut yrs::TransactionMut<'_>)) {
        let mut transaction = self.doc.transact_mut();
        edit(self, &mut transaction);
        if self.records {
            self.change = transaction.encode_update_v1();
        }
    }
}

impl Peer for Yrs {
    const NAME: &'static str = "yrs 0.28";
    const HAS: &'static [Kind] = &[Kind::Text, Kind::Map, Kind::Set, Kind::List];

    fn new(agent: usize) -> Self {
        Self::of(agent)
    }

    fn splice(&mut self, patches: &[Patch]) {
        self.transact(|own, transaction| {
            for patch in patches {
                if patch.removed > 0 {
                    own.text.remove_range(transaction, patch.at as u32, patch.removed as u32);
                }
                if !patch.text.is_empty() {
                    own.text.insert(transaction, patch.at as u32, &patch.text);
                }
            }
        });
    }

    fn record(&mut self, is_on: bool) {
        self.records = is_on;
    }

    fn change(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.change)
    }

    fn apply(&mut self, change: &[u8]) {
        let mut transaction = self.doc.transact_mut();
        transaction.apply_update(Update::decode_v1(change).expect("an update")).expect("it applies");
    }

    /// Uses a transaction for each 100 changes. At the end of a transaction, yrs joins appended
    /// items by copying, which takes quadratic memory.
    fn apply_all(&mut self, changes: &[Vec<u8>]) {
        for batch in changes.chunks(100) {
            let mut transaction = self.doc.transact_mut();
            for change in batch {
                transaction.apply_update(Update::decode_v1(change).expect("an update")).expect("it applies");
            }
        }
    }

    fn save(&mut self) -> Vec<u8> {
        self.doc.transact().encode_state_as_update_v2(&StateVector::default())
    }

    fn load(saved: &[u8]) -> Self {
        let loaded = Self::of(254);
        loaded
            .doc
            .transact_mut()
            .apply_update(Update::decode_v2(saved).expect("an update"))
            .expect("it applies");
        loaded
    }

    fn shown(&self) -> End {
        let transaction = self.doc.transact();
        let id = |item: &Any| match item {
            Any::Map(fields) => fields.get("id").and_then(number).expect("an ID"),
            item => number(item).expect("a number"),
        };
        let items = match self.list.to_json(&transaction) {
            Any::Array(items) => items.iter().map(id).collect(),
            _ => Vec::new(),
        };
        End { text: self.text.get_string(&transaction), items, tree: (0, 0) }
    }

    fn set(&mut self, key: &str, value: i64) {
        self.transact(|own, transaction| _ = own.map.insert(transaction, key, value));
    }

    fn member(&mut self, member: i64, is_in: bool) {
        if is_in {
            return self.set(&member.to_string(), 1);
        }
        self.transact(|own, transaction| drop(own.map.remove(transaction, &member.to_string())));
    }

    fn item(&mut self, at: usize, item: Option<i64>) {
        self.transact(|own, transaction| match item {
            Some(item) => drop(own.list.insert(transaction, at as u32, item)),
            None => own.list.remove(transaction, at as u32),
        });
    }

    fn object(&mut self, id: i64) {
        let fields = [("id", In::from(id)), ("done", false.into()), ("what", format!("item {id}").into())];
        self.transact(|own, transaction| _ = own.list.push_back(transaction, MapPrelim::from(fields)));
    }

    fn told(&self) -> (usize, i64, usize) {
        (self.map.len(&self.doc.transact()) as usize, 0, 0)
    }
}

fn number(value: &Any) -> Option<i64> {
    if let Any::Number(Number::Int(number)) = value { Some(*number) } else { None }
}

pub struct Loro {
    pub doc: LoroDoc,
    seen: VersionVector,
    nodes: Vec<TreeID>,
}

impl Peer for Loro {
    const NAME: &'static str = "loro 1.17";
    const HAS: &'static [Kind] = &[Kind::Text, Kind::Map, Kind::Counter, Kind::Set, Kind::List, Kind::Tree];

    fn new(agent: usize) -> Self {
        let doc = LoroDoc::new();
        doc.set_peer_id(agent as u64 + 1).expect("nothing is open");
        Self { doc, seen: VersionVector::default(), nodes: Vec::new() }
    }

    fn splice(&mut self, patches: &[Patch]) {
        let text = self.doc.get_text("text");
        for patch in patches {
            if patch.removed > 0 {
                text.delete(patch.at, patch.removed).expect("within");
            }
            if !patch.text.is_empty() {
                text.insert(patch.at, &patch.text).expect("within");
            }
        }
        self.doc.commit();
    }

    fn change(&mut self) -> Vec<u8> {
        let change = self.doc.export(ExportMode::updates(&self.seen)).expect("a change");
        self.seen = self.doc.oplog_vv();
        change
    }

    fn apply(&mut self, change: &[u8]) {
        self.doc.import(change).expect("a change");
        self.seen = self.doc.oplog_vv();
    }

    fn apply_all(&mut self, changes: &[Vec<u8>]) {
        self.doc.import_batch(changes).expect("changes");
        self.seen = self.doc.oplog_vv();
    }

    fn save(&mut self) -> Vec<u8> {
        self.doc.export(ExportMode::Snapshot).expect("a snapshot")
    }

    fn load(saved: &[u8]) -> Self {
        let mut loaded = Self::new(254);
        loaded.apply(saved);
        loaded
    }

    fn shown(&self) -> End {
        let id = |item: &LoroValue| match item {
            LoroValue::Map(fields) => fields.get("id").and_then(|id| id.as_i64().copied()).expect("an ID"),
            item => *item.as_i64().expect("a number"),
        };
        let items = match self.doc.get_list("list").get_deep_value() {
            LoroValue::List(items) => items.iter().map(id).collect(),
            _ => Vec::new(),
        };
        let tree = self.doc.get_tree("tree");
        let mut level = tree.roots();
        let (mut count, mut depths, mut depth) = (0, 0, 1);
        while !level.is_empty() {
            (count, depths, depth) = (count + level.len(), depths + depth * level.len(), depth + 1);
            level = level.into_iter().flat_map(|node| tree.children(node).unwrap_or_default()).collect();
        }
        End { text: self.doc.get_text("text").to_string(), items, tree: (count, depths) }
    }

    fn set(&mut self, key: &str, value: i64) {
        self.doc.get_map("map").insert(key, value).expect("a map");
        self.doc.commit();
    }

    fn increment(&mut self, by: i64) {
        self.doc.get_counter("counter").increment(by as f64).expect("a counter");
        self.doc.commit();
    }

    fn member(&mut self, member: i64, is_in: bool) {
        if is_in {
            return self.set(&member.to_string(), 1);
        }
        self.doc.get_map("map").delete(&member.to_string()).expect("a map");
        self.doc.commit();
    }

    fn item(&mut self, at: usize, item: Option<i64>) {
        let list = self.doc.get_list("list");
        match item {
            Some(item) => list.insert(at, item).expect("within"),
            None => list.delete(at, 1).expect("within"),
        }
        self.doc.commit();
    }

    fn object(&mut self, id: i64) {
        let map = self.doc.get_list("list").push_container(LoroMap::new()).expect("a list");
        map.insert("id", id).expect("a map");
        map.insert("done", false).expect("a map");
        map.insert("what", format!("item {id}")).expect("a map");
        self.doc.commit();
    }

    fn plant(&mut self, parent: Option<usize>, index: usize) {
        let parent = parent.map(|parent| self.nodes[parent]);
        self.nodes.push(self.doc.get_tree("tree").create_at(parent, index).expect("a node"));
        self.doc.commit();
    }

    fn graft(&mut self, node: usize, parent: usize, index: usize) {
        let (node, parent) = (self.nodes[node], self.nodes[parent]);
        self.doc.get_tree("tree").mov_to(node, parent, index).expect("no cycle");
        self.doc.commit();
    }

    fn told(&self) -> (usize, i64, usize) {
        (self.doc.get_map("map").len(), self.doc.get_counter("counter").get_value() as i64, 0)
    }
}

pub struct Automerge {
    doc: AutoCommit,
    text: automerge::ObjId,
    map: automerge::ObjId,
    list: automerge::ObjId,
}

impl Automerge {
    /// Returns the first change, which creates the containers. All replicas begin with it.
    fn first() -> AutoCommit {
        let mut doc = AutoCommit::new().with_actor([0u8; 16].as_slice().into());
        doc.put_object(automerge::ROOT, "text", automerge::ObjType::Text).expect("the root is a map");
        doc.put_object(automerge::ROOT, "map", automerge::ObjType::Map).expect("the root is a map");
        doc.put_object(automerge::ROOT, "list", automerge::ObjType::List).expect("the root is a map");
        doc.put(automerge::ROOT, "counter", ScalarValue::counter(0)).expect("the root is a map");
        doc.commit();
        doc
    }

    fn of(doc: AutoCommit) -> Self {
        let object = |key| doc.get(automerge::ROOT, key).expect("a key").expect("an object").1;
        let [text, map, list] = ["text", "map", "list"].map(object);
        Self { doc, text, map, list }
    }
}

impl Peer for Automerge {
    const NAME: &'static str = "automerge 0.12";
    const HAS: &'static [Kind] = &[Kind::Text, Kind::Map, Kind::Counter, Kind::Set, Kind::List];

    fn new(agent: usize) -> Self {
        Self::of(Self::first().with_actor([agent as u8 + 1; 16].as_slice().into()))
    }

    fn splice(&mut self, patches: &[Patch]) {
        for patch in patches {
            self.doc.splice_text(&self.text, patch.at, patch.removed as isize, &patch.text).expect("within");
        }
        self.doc.commit();
    }

    fn change(&mut self) -> Vec<u8> {
        let change = self.doc.get_last_local_change();
        change.map(|change| change.raw_bytes().to_vec()).unwrap_or_default()
    }

    fn apply(&mut self, change: &[u8]) {
        self.doc.load_incremental(change).expect("a change");
    }

    fn apply_all(&mut self, changes: &[Vec<u8>]) {
        self.doc.load_incremental(&changes.concat()).expect("changes");
    }

    fn save(&mut self) -> Vec<u8> {
        self.doc.save()
    }

    fn load(saved: &[u8]) -> Self {
        Self::of(AutoCommit::load(saved).expect("an own document"))
    }

    fn shown(&self) -> End {
        let id = |item: &hydrate::Value| match item {
            hydrate::Value::Map(fields) => fields.get("id").and_then(whole).expect("an ID"),
            item => whole(item).expect("a number"),
        };
        let items = match self.doc.hydrate(&self.list, None).expect("a list") {
            hydrate::Value::List(items) => items.iter().map(|item| id(&item.value)).collect(),
            _ => Vec::new(),
        };
        End { text: self.doc.text(&self.text).expect("a text"), items, tree: (0, 0) }
    }

    fn set(&mut self, key: &str, value: i64) {
        self.doc.put(&self.map, key, value).expect("a map");
        self.doc.commit();
    }

    fn increment(&mut self, by: i64) {
        self.doc.increment(automerge::ROOT, "counter", by).expect("a counter");
        self.doc.commit();
    }

    fn member(&mut self, member: i64, is_in: bool) {
        if is_in {
            return self.set(&member.to_string(), 1);
        }
        self.doc.delete(&self.map, member.to_string()).expect("a map");
        self.doc.commit();
    }

    fn item(&mut self, at: usize, item: Option<i64>) {
        match item {
            Some(item) => self.doc.insert(&self.list, at, item).expect("within"),
            None => self.doc.delete(&self.list, at).expect("within"),
        }
        self.doc.commit();
    }

    fn object(&mut self, id: i64) {
        let end = self.doc.length(&self.list);
        let object = self.doc.insert_object(&self.list, end, automerge::ObjType::Map).expect("a list");
        self.doc.put(&object, "id", id).expect("a map");
        self.doc.put(&object, "done", false).expect("a map");
        self.doc.put(&object, "what", format!("item {id}")).expect("a map");
        self.doc.commit();
    }

    fn told(&self) -> (usize, i64, usize) {
        let counter = self.doc.get(automerge::ROOT, "counter").ok().flatten();
        let counter = counter.and_then(|(value, _)| value.as_i64());
        (self.doc.length(&self.map), counter.unwrap_or_default(), 0)
    }
}

fn whole(value: &hydrate::Value) -> Option<i64> {
    if let hydrate::Value::Scalar(value) = value { value.as_i64() } else { None }
}

/// diamond-types, which has only text.
pub struct Diamond {
    list: ListCRDT,
    agent: String,
    seen: Vec<usize>,
}

impl Peer for Diamond {
    const NAME: &'static str = "diamond-types 1.0";
    const HAS: &'static [Kind] = &[Kind::Text];

    fn new(agent: usize) -> Self {
        Self { list: ListCRDT::new(), agent: format!("agent{agent}"), seen: Vec::new() }
    }

    fn splice(&mut self, patches: &[Patch]) {
        let agent = self.list.get_or_create_agent_id(&self.agent);
        for patch in patches {
            if patch.removed > 0 {
                self.list.delete_without_content(agent, patch.at..patch.at + patch.removed);
            }
            if !patch.text.is_empty() {
                self.list.insert(agent, patch.at, &patch.text);
            }
        }
    }

    fn change(&mut self) -> Vec<u8> {
        let change = self.list.oplog.encode_from(ENCODE_PATCH, &self.seen);
        self.seen = self.list.oplog.local_version_ref().to_vec();
        change
    }

    fn apply(&mut self, change: &[u8]) {
        self.list.merge_data_and_ff(change).expect("a change");
        self.seen = self.list.oplog.local_version_ref().to_vec();
    }

    fn apply_all(&mut self, changes: &[Vec<u8>]) {
        for change in changes {
            self.list.oplog.decode_and_add(change).expect("a change");
        }
        let tip = self.list.oplog.local_version();
        self.list.branch.merge(&self.list.oplog, &tip);
    }

    fn save(&mut self) -> Vec<u8> {
        self.list.oplog.encode(ENCODE_FULL)
    }

    fn load(saved: &[u8]) -> Self {
        Self { list: ListCRDT::load_from(saved).expect("an own document"), ..Self::new(254) }
    }

    fn shown(&self) -> End {
        End { text: self.list.branch.content().to_string(), ..End::default() }
    }

    fn told(&self) -> (usize, i64, usize) {
        (0, 0, 0)
    }
}
