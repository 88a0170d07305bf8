//! Shows documents as versions, for `conflicts`, `cat` and `diff`, and chooses among them.
//!
//! Concurrent edits of a document merge. If two devices changed the same place, the document keeps
//! both values and shows the later one. A [`Side`] is the document as one of these devices would
//! have it: with its own value in each such place, and with the records that it edited while
//! others removed them.

use cs_crdt::wire::Change;
use cs_crdt::{Actor, Candidate, Conflict, Document, EditError, Explanation, Json, Kind, Path, Transaction};
use cs_folder::RelPath;
use cs_identity::{NodeId, OpId, Signed};
use cs_merge::json;
use cs_proto::api::{COMMON_VERSION, Problem, Version};
use cs_store::Operation;

use crate::base::answer::not_found;
use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::history::past;
use crate::documents::projection::text;
use crate::documents::removed_records::{Record, Removals, add_edits, hidden_edits};
use crate::documents::survival::Survivor;
use crate::documents::{Documents, version, whole, write};
use crate::files::merging::rules::Rule;
use crate::files::tree::Tree;
use crate::replica::{Body, Replica};

/// A document as one device would have it: with that device's value in each place that is in
/// conflict.
#[derive(Debug)]
pub(crate) struct Side {
    pub(crate) id: OpId,
    pub(crate) version: Version,
    pub(crate) value: Json,
    /// For each place in conflict, the value of this side.
    chosen: Vec<(Path, Candidate)>,
    /// The edits of all sides in removed records.
    hidden: Vec<Path>,
    /// The removed records that this side has.
    pub(super) records: Vec<Record>,
    /// The records that another side has replaced, and that their editor has not completed yet.
    survivors: Vec<Survivor>,
}

impl Side {
    /// Ends all conflicts of the document in favour of this side.
    pub(crate) fn decide(&self, tx: &mut Transaction<'_>) -> Result<(), EditError> {
        let is_dropped = |edit: &&Path| self.records.iter().all(|record| record.path != **edit);
        self.hidden.iter().filter(is_dropped).try_for_each(|edit| tx.remove(edit))?;
        self.chosen.iter().try_for_each(|(place, chosen)| tx.resolve(place.clone(), chosen))?;
        self.survivors.iter().try_for_each(|survivor| survivor.complete(tx))?;
        self.records.iter().try_for_each(|record| record.restore(tx))
    }

    pub(crate) fn text(&self) -> Vec<u8> {
        text::of_document(&[], &self.value)
    }
}

impl Documents {
    /// Whether a path is a document and not a file.
    pub(crate) fn is_document(&self, tree: &Tree, path: &RelPath) -> bool {
        self.entry_ever(path).is_some() && !tree.has(path)
    }

    /// Finds out whether places of a changed document are in conflict.
    pub(crate) fn note_conflict(&mut self, cx: &Context, replica: &Replica, path: &RelPath) {
        let may_be = self.entry(path).is_some_and(|entry| entry.was_forked);
        let has_conflict = |it: &mut Document| !it.conflicts().is_empty() || !hidden_edits(it).is_empty();
        if may_be && self.document(cx, replica, path).is_ok_and(has_conflict) {
            self.in_conflict.insert(path.clone());
        } else {
            self.in_conflict.remove(path);
            self.unmergeable.remove(path);
        }
    }

    /// Returns the sides of a document that is in conflict. The first one is in the folder.
    pub(crate) fn sides(&self, cx: &Context, replica: &Replica, path: &RelPath) -> Vec<Side> {
        let Ok((document, _)) = self.read_document(cx, replica, path) else { return Vec::new() };
        let explained = |conflict: Conflict| (document.explain(&conflict), conflict.path);
        let mut conflicts: Vec<_> = document.conflicts().into_iter().map(explained).collect();
        self.attribute(cx, replica, path, &mut conflicts);
        let mut authors: Vec<Actor> = Vec::new();
        for value in conflicts.iter().flat_map(|(values, _)| values) {
            // A device that has edited in a seed stands for it.
            let has_device = value.authors.iter().any(|author| !author.is_seed());
            for author in value.authors.iter().filter(|author| !(has_device && author.is_seed())) {
                if !authors.contains(author) {
                    authors.push(*author);
                }
            }
        }
        let changes = self.document_changes(cx, replica, path).unwrap_or_default();
        let edits = hidden_edits(&document);
        let device = |change: &Signed<Operation>| (change.id(), replica.members.device_of(&change.author));
        let devices: Vec<_> = changes.iter().map(device).collect();
        let at = |heads| {
            self.document_at(cx, replica, path, &version::Version { heads, ..Default::default() }).ok()
        };
        let removals = Removals { edits: &edits, changes: &devices, document_at: &at };
        for device in removals.devices() {
            if !authors.iter().any(|author| author.is_of(device)) {
                authors.push(device);
            }
        }
        let remnants = document.fragments();
        let survivors = match remnants.is_empty() {
            true => Vec::new(),
            false => self.survivors(cx, replica, path, remnants).unwrap_or_default(),
        };
        let mut completed = document.clone();
        if write(&mut completed, 0, |tx| survivors.iter().try_for_each(|it| it.complete(tx))).is_err() {
            completed = document.clone();
        }
        let ancestry = edits.first().and_then(|_| self.ancestry(cx, replica, path).ok());
        let replica_at = |heads| {
            self.replica_at(cx, replica, path, &version::Version { heads, ..Default::default() }).ok()
        };
        let mut sides: Vec<Side> = Vec::new();
        for author in authors {
            let mut records = removals.records_of(author);
            if let Some(all) = &ancestry {
                let is_editor = |device: NodeId| author.is_of(Actor(*device.as_bytes()));
                add_edits(&mut records, &edits, all, is_editor, replica_at);
            }
            let mut side = side(cx, replica, &changes, &completed, (&conflicts, records), author);
            side.survivors.clone_from(&survivors);
            side.hidden = edits.iter().map(|edit| edit.path.clone()).collect();
            side.version.what = side.value.to_string();
            if side.version.id.is_empty() || sides.iter().any(|known| known.id == side.id) {
                // One device has written several sides.
                side.id = OpId::from_bytes(blake3::hash(side.value.as_str().as_bytes()).into());
                side.version.id = side.id.to_string();
            }
            if sides.iter().all(|known| known.value != side.value) {
                sides.push(side);
            }
        }
        sides
    }

    /// Returns a version of a document with its text: the present one, a side of a conflict, or an
    /// earlier one.
    pub(crate) fn document_text(
        &self,
        cx: &Context,
        replica: &Replica,
        path: &RelPath,
        named: Option<&str>,
    ) -> Result<(Version, Vec<u8>), Problem> {
        if named == Some(COMMON_VERSION)
            && let Some(side) = self.common_side(cx, replica, path)
        {
            return Ok((side.version.clone(), side.text()));
        }
        let is_named =
            |side: &Side| named.is_some_and(|id| !id.is_empty() && side.version.id.starts_with(id));
        if named.is_some()
            && let Some(side) = self.sides(cx, replica, path).into_iter().find(is_named)
        {
            let text = side.text();
            return Ok((side.version, text));
        }
        let unknown = |name: &str| {
            let message = format!("`{}` has no version `{name}`.", show(path));
            not_found(message, "`cosync log PATH` lists its versions.")
        };
        let value = match named {
            None => whole(&self.read_document(cx, replica, path)?.0),
            Some(name) => {
                let changes = self.document_version(cx, replica, path, name).ok_or_else(|| unknown(name))?;
                self.value_at(cx, replica, path, &changes)?
            }
        };
        let changes = self.document_changes(cx, replica, path)?;
        let is_named = |id: &OpId| named.is_none_or(|name| id.to_string().starts_with(name));
        let change = changes.iter().rev().find(|change| is_named(&change.id()));
        let version = Version {
            id: change.map(|change| change.id().to_string()).unwrap_or_default(),
            author: change
                .map(|change| replica.members.device_of(&change.author).to_string())
                .unwrap_or_default(),
            by: change.and_then(|change| cx.name_of(&replica.members.device_of(&change.author))),
            mine: change.is_none_or(|change| replica.members.is_own(&change.author)),
            unix_ms: change.map_or(0, |change| change.clock >> 16),
            what: value.to_string(),
        };
        Ok((version, text::of_document(&[], &value)))
    }

    /// Returns the document with each place in conflict set to its value from before the conflict.
    fn common_side(&self, cx: &Context, replica: &Replica, path: &RelPath) -> Option<Side> {
        let mut sides = self.sides(cx, replica, path);
        let changes = self.document_changes(cx, replica, path).ok()?;
        let pasts = sides.iter().map(|side| past(&changes, [side.id].into()));
        let common = version::Version { heads: pasts.reduce(|a, b| &a & &b)?, ..Default::default() };
        let places: Vec<String> = sides.first()?.chosen.iter().map(|(place, _)| place.to_string()).collect();
        let at_places = |json: &Json| {
            let tree = text::tree(json);
            places.iter().map(|place| tree.pointer(place).cloned()).collect::<Vec<_>>()
        };
        let before = at_places(&self.value_at(cx, replica, path, &common).ok()?);
        let of_sides: Vec<_> = sides.iter().map(|side| at_places(&side.value)).collect();
        let now = whole(&self.read_document(cx, replica, path).ok()?.0);
        let mut value = text::tree(&now);
        for (at, (place, old)) in places.iter().zip(before).enumerate() {
            // If the base had the value of one side, a three-way merge would silently choose the
            // other side.
            let old = old.filter(|old| of_sides.iter().all(|side| side[at].as_ref() != Some(old)));
            if let Some(shown) = value.pointer_mut(place) {
                *shown = old.unwrap_or_else(|| "(in conflict)".into());
            }
        }
        for record in sides.iter().flat_map(|side| &side.records) {
            record.insert(&mut value, "(in conflict)".into());
        }
        Some(Side { value: text::compact(&value).ok()?, ..sides.pop()? })
    }

    /// Returns the conflicts for which people have set a rule, each with the side to keep. Only the
    /// author of the newest change decides them.
    pub(crate) fn ruled_conflicts(
        &self,
        replica: &Replica,
        rule: impl Fn(&RelPath) -> Rule,
    ) -> Vec<(RelPath, &'static str)> {
        let is_mine = |path: &&RelPath| {
            self.entry(path)
                .and_then(|entry| entry.author)
                .is_some_and(|author| replica.members.is_own(&author))
        };
        let choice = |path: &RelPath| match rule(path) {
            Rule::Newest => Some((path.clone(), "newest")),
            Rule::KeepBoth => Some((path.clone(), "both")),
            _ => None,
        };

        self.in_conflict.iter().filter(is_mine).filter_map(choice).collect()
    }
}

fn side(
    cx: &Context,
    replica: &Replica,
    changes: &[Signed<Operation>],
    document: &Document,
    (conflicts, mut records): (&[(Vec<Explanation>, Path)], Vec<Record>),
    author: Actor,
) -> Side {
    let mut value = text::tree(&whole(document));
    let mut chosen = Vec::new();
    let mut unix_ms = 0;
    for (values, place) in conflicts {
        let own = values.iter().find(|value| value.authors.contains(&author));
        let Some(side) = own.or_else(|| values.first()) else { continue };
        // A map or list is what the document shows already.
        let is_shown = matches!(side.candidate.kind, Kind::Map | Kind::List)
            && document.kind(place) == Some(side.candidate.kind);
        if let Some(shown) = value.pointer_mut(&place.to_string()).filter(|_| !is_shown) {
            *shown = json::from_document(&side.candidate.value);
        }
        unix_ms = unix_ms.max(own.and_then(|own| own.unix_ms).unwrap_or(0));
        chosen.push((place.clone(), side.candidate.clone()));
    }
    records.retain_mut(|it| {
        it.insert(&mut value, json::from_document(&it.value)).map(|at| it.index = at).is_some()
    });
    let value = text::compact(&value).unwrap_or_default();
    let Actor(actor) = author;
    let is_theirs = |change: &&Signed<Operation>| {
        if !author.is_seed() {
            return author.is_of(Actor(*replica.members.device_of(&change.author).as_bytes()));
        }
        let Some(Body::Json { change, .. }) = replica.open_body(change) else { return false };
        Change::from_bytes(&change).is_ok_and(|change| change.author() == author)
    };
    let newest = changes.iter().rev().find(is_theirs);
    let author = newest.map(|change| replica.members.device_of(&change.author));
    let version = Version {
        id: newest.map(|change| change.id().to_string()).unwrap_or_default(),
        author: author.map(|author| author.to_string()).unwrap_or_default(),
        by: author.and_then(|author| cx.name_of(&author)),
        mine: author == Some(cx.me),
        unix_ms: unix_ms.max(newest.or(changes.last()).map_or(0, |change| change.clock >> 16)),
        what: String::new(),
    };
    let id = newest.map_or(OpId::from_bytes(actor), |change| change.id());
    Side { id, version, value, chosen, hidden: Vec::new(), records, survivors: Vec::new() }
}

/// Returns the side that a word such as `mine`, or the beginning of an ID, names.
pub(crate) fn choose<'a>(sides: &'a [Side], keep: &str) -> Option<&'a Side> {
    let newest = |side: &&Side| side.version.unix_ms;
    match keep {
        "mine" => sides.iter().find(|side| side.version.mine),
        "theirs" => sides.iter().filter(|side| !side.version.mine).max_by_key(newest),
        "newest" => sides.iter().max_by_key(newest),
        "both" => sides.first(),
        id => sides.iter().find(|side| !id.is_empty() && side.version.id.starts_with(id)),
    }
}
