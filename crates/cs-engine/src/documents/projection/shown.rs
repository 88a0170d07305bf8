//! Remembers which value the file of each document has.
//!
//! The folder knows a file by the IDs of its versions. The IDs of a document's changes do not
//! suffice for that, since a file may show only some of the changes, or drafts too. So each text
//! that is placed or read gets an ID of its own. A row in the store records what the ID stands for.
//! The row is on disk before the folder learns the ID.

use cs_crdt::Json;
use cs_folder::{Content, LocalChange, RelPath, shows_document, version_of_document};
use cs_identity::{OpId, SpaceId};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use crate::base::context::Context;
use crate::documents::projection::{Action, Job, Projection, View, is_void};
use crate::documents::version::Version;
use crate::files;
use crate::files::tree::Tree;

/// The key prefix of the rows. The space's ID, a hash of the path, and the ID of the text follow.
const SHOWN: &[u8] = b"shown/";

/// The file of a document, as the folder holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Shown {
    /// The ID by which the folder knows the file.
    pub(super) id: OpId,
    pub(super) content: Content,
    /// The [`Version`] of the document when the file was written, in ascending lists. Its sets
    /// would take 400 bytes for each document.
    pub(super) heads: Box<[OpId]>,
    pub(super) hidden: Box<[OpId]>,
    /// The value of the file. `None` if it is the value of the document at this version.
    pub(super) value: Option<Box<Json>>,
    /// The ID of the text before this one. If a crash undid the last steps of the folder, the
    /// folder still knows the file by that ID.
    pub(super) before: Option<OpId>,
}

#[derive(Encode, Decode)]
struct Row {
    #[n(0)]
    heads: ByteVec,
    #[n(1)]
    content: ByteVec,
    #[n(2)]
    value: Option<String>,
    #[n(3)]
    before: Option<ByteVec>,
    #[n(4)]
    hidden: Option<ByteVec>,
}

impl Shown {
    /// Whether the file has the value of the document at this version. Compares the versions, not
    /// the values.
    pub(super) fn says(&self, version: &Version) -> bool {
        self.value.is_none() && self.heads.iter().eq(&version.heads) && self.hidden.iter().eq(&version.hidden)
    }

    /// Returns the newest changes of the document when the file was written.
    pub(super) fn seen(&self) -> &[OpId] {
        &self.heads
    }

    fn version(&self) -> Version {
        let set = |ids: &[OpId]| ids.iter().copied().collect();
        Version { heads: set(&self.heads), hidden: set(&self.hidden) }
    }

    fn to_row(&self) -> Vec<u8> {
        let mut content = Vec::new();
        self.content.encode(&mut content);
        let ids =
            |ids: &[OpId]| ByteVec::from(ids.iter().map(|id| *id.as_bytes()).collect::<Vec<_>>().concat());
        let row = Row {
            heads: ids(&self.heads),
            content: content.into(),
            value: self.value.as_ref().map(ToString::to_string),
            before: self.before.map(|id| id.as_bytes().to_vec().into()),
            hidden: (!self.hidden.is_empty()).then(|| ids(&self.hidden)),
        };
        minicbor::to_vec(row).expect("writing to a vector cannot fail")
    }

    fn from_row(id: OpId, bytes: &[u8]) -> Option<Self> {
        let row: Row = minicbor::decode(bytes).ok()?;
        let ids = |bytes: &[u8]| -> Box<[OpId]> {
            bytes.as_chunks::<32>().0.iter().map(|id| OpId::from_bytes(*id)).collect()
        };
        Some(Self {
            id,
            content: Content::decode(&mut row.content.as_slice()).ok()?,
            heads: ids(&row.heads),
            hidden: row.hidden.map(|hidden| ids(&hidden)).unwrap_or_default(),
            value: row.value.and_then(|text| Json::parse(&text).ok().map(Box::new)),
            before: row.before.and_then(|id| ids(&id).first().copied()),
        })
    }
}

fn key(space: &SpaceId, path: &RelPath) -> Vec<u8> {
    let path = blake3::derive_key("cosync 2026 file of a document", path.as_bytes());
    [SHOWN, space.as_bytes(), &path].concat()
}

impl Projection {
    /// Makes an ID for a text with the value `value`, and stores what the ID stands for. The folder
    /// gets the text afterwards. `is_current` is whether the document has this value now.
    pub(super) fn describe(
        &self,
        cx: &mut Context,
        view: &View<'_>,
        path: &RelPath,
        (value, is_current): (&Json, bool),
        content: Content,
    ) -> Shown {
        let (version, is_said) = (
            view.documents.version_now(view.replica, path),
            is_current && view.replica.drafts.last_of(path).is_none(),
        );
        let mut shown = Shown {
            id: OpId::from_bytes([0; 32]),
            content,
            heads: version.heads.into_iter().collect(),
            hidden: version.hidden.into_iter().collect(),
            value: (!is_said).then(|| Box::new(value.clone())),
            before: self.shown.get(path).map(|shown| shown.id),
        };
        let (key, mut row) = (key(&view.replica.id, path), shown.to_row());
        if row.len() > cs_store::MAX_LOCAL_VALUE {
            // Without the value, the next edit is compared with the value at this version.
            shown.value = None;
            row = shown.to_row();
        }
        let name = [key.as_slice(), &row].concat();
        shown.id = version_of_document(blake3::derive_key("cosync 2026 text of a document", &name));
        cx.store.put_local(&[key.as_slice(), shown.id.as_bytes()].concat(), &row);
        shown
    }

    /// Notes that the folder holds this text now.
    pub(super) fn note_shown(&mut self, cx: &mut Context, view: &View<'_>, path: &RelPath, shown: Shown) {
        self.forget_unknown_text(view, path);
        let id = shown.id;
        let before = self.shown.replace(path, Some(shown));
        if let Some(oldest) = before.filter(|before| before.id != id).and_then(|before| before.before) {
            cx.store.remove_local(&[key(&view.replica.id, path).as_slice(), oldest.as_bytes()].concat());
        }
    }

    /// Notes that the folder no longer holds a file of this document.
    pub(super) fn forget_shown(&mut self, cx: &mut Context, view: &View<'_>, path: &RelPath) {
        self.forget_unknown_text(view, path);
        if self.shown.replace(path, None).is_none() {
            return;
        }
        let placing = match self.jobs.get(path) {
            Some(Job::Placing { shown, .. }) => Some(shown.id),
            _ => None,
        };
        for (key, _) in cx.store.local_prefix(&key(&view.replica.id, path)) {
            if placing.is_none_or(|id| !key.ends_with(id.as_bytes())) {
                cx.store.remove_local(&key);
            }
        }
    }

    pub(super) fn forget_unknown_text(&mut self, view: &View<'_>, path: &RelPath) {
        if view.has_unknown_text(path) {
            self.act(Action::ClearOnDisk(path.clone()));
        }
    }

    /// Makes an unknown text of a file, since the log has lost a change that it may show.
    pub(crate) fn doubt_text(&mut self, tree: &mut Tree, path: &RelPath) {
        if let Some(shown) = self.shown.replace(path, None) {
            tree.set_on_disk(path, vec![shown.id]);
            self.due.insert(path.clone());
        }
    }

    /// Takes a file that the folder reports. Returns `true` if it is the file of a document.
    pub(super) fn find_shown(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        path: &RelPath,
        versions: &[OpId],
    ) -> bool {
        let ([id], true) = (versions, shows_document(versions)) else { return false };
        let row = cx.store.local(&[key(&view.replica.id, path).as_slice(), id.as_bytes()].concat());
        let shown = row.and_then(|row| Shown::from_row(*id, &row));
        let shown = shown.filter(|shown| {
            view.documents.entry_ever(path).is_some()
                && !files::View::new(view.tree, view.replica).has_lost(shown.seen())
                || is_void(cx, view.replica, view.tree, shown)
        });
        shown.map(|shown| self.shown.replace(path, Some(shown))).is_some()
    }
}

/// Makes an unknown text of each that shows more than the changes which it names. Call this after a salvage, which
/// may have lost the draft with the rest.
pub(crate) fn doubt_unsigned_texts(cx: &mut Context) {
    for (key, row) in cx.store.local_prefix(SHOWN) {
        if minicbor::decode::<Row>(&row).is_ok_and(|row| row.value.is_some()) {
            cx.store.remove_local(&key);
        }
    }
}

/// Finds a text that this device had placed or taken before a crash, and that the folder now
/// reports as an edit.
pub(super) fn shown_before_crash(cx: &Context, view: &View<'_>, change: &LocalChange) -> Option<Shown> {
    let base = change.base.first()?;
    let rows = cx.store.local_prefix(&key(&view.replica.id, &change.path));
    let shown = rows.iter().filter_map(|(key, row)| {
        let id = key.last_chunk::<32>().map(|id| OpId::from_bytes(*id))?;
        Shown::from_row(id, row)
    });
    let shown =
        shown.into_iter().find(|it| it.before == Some(*base) && it.content.same_bytes(&change.content))?;
    Some(Shown { content: change.content.clone(), ..shown })
}

/// Returns the value in the file of a document.
pub(super) fn shown_value(cx: &Context, view: &mut View<'_>, path: &RelPath, shown: &Shown) -> Option<Json> {
    if let Some(value) = &shown.value {
        return Some(Json::clone(value));
    }
    if view.replica.drafts.last_of(path).is_none()
        && view.documents.entry(path).is_some()
        && shown.says(&view.documents.version_now(view.replica, path))
    {
        return Some(view.documents.value(cx, view.replica, path).ok()?.unwrap_or_default());
    }
    view.documents.value_at(cx, view.replica, path, &shown.version()).ok()
}
