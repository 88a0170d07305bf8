//! Finds and decrypts the operations and drafts of a replica.

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::control::Verdict;
use cs_identity::{BlindPath, OpId, Signed, SpaceId};
use cs_proto::wire::Fate;
use cs_store::Operation;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::replica::body::KIND_FILE;
use crate::replica::drafts::{Draft, Edit, past_of};
use crate::replica::keys::document_id;
use crate::replica::{Body, Replica, tag_of};

impl Replica {
    /// Whether an operation is here, or was removed from the history (NODE-44).
    pub(crate) fn knows(&self, id: &OpId) -> bool {
        self.operations.contains(id.as_bytes()) || self.prune_list.removed.contains(id)
    }

    pub(crate) fn count_operations(&self) -> usize {
        self.operations.len()
    }

    /// Whether this device has read the whole space: nothing is left out, unreadable, waiting or
    /// unsigned.
    pub(crate) fn has_opened_all(&self) -> bool {
        self.scope.known.is_whole()
            && self.sealed.is_empty()
            && self.waiting.len() == 0
            && self.drafts.len() == 0
    }

    /// Returns an operation of this space from the store.
    pub(crate) fn stored_operation(&self, cx: &Context, id: &OpId) -> Option<Signed<Operation>> {
        cx.store.operation(id).filter(|operation| operation.space == self.id)
    }

    /// Decrypts an operation. `None` if no key here opens it, or if the path in its content is not
    /// the blinded path that others see.
    pub(crate) fn open_body(&self, operation: &Operation) -> Option<Body> {
        let plain = self.keys.open(operation.epoch, &operation.aad(), &operation.sealed);
        let body = Body::decode(&plain.or_else(|| self.unread.open(operation))?)?;
        let path = self.keys.blind(body.path())?.ok()?;
        let fits = path == operation.path && document_id(body.kind(), &path) == operation.document;
        fits.then_some(body)
    }

    /// Returns the highest hybrid clock among these operations.
    pub(crate) fn latest(&self, cx: &Context, operations: &[OpId]) -> Option<u64> {
        operations.iter().filter_map(|id| self.stored_operation(cx, id)).map(|one| one.clock).max()
    }

    /// Returns what a path held in a version, which may be a draft.
    pub(crate) fn content_of(&self, cx: &Context, version: &OpId) -> Option<Content> {
        self.version(cx, version).map(|file| file.content)
    }

    /// Returns a version of a file, whether or not it is signed.
    pub(crate) fn version(&self, cx: &Context, version: &OpId) -> Option<FileVersion> {
        if let Some(Draft { edit: Edit::File(file), .. }) = self.drafts.get(version) {
            return Some(file.clone());
        }
        // A folder that was closed while a draft was signed still names the draft.
        self.stored_version(cx, self.drafts.resolve(&[*version]).first()?)
    }

    /// Reads a signed version of a file from the store.
    pub(crate) fn stored_version(&self, cx: &Context, version: &OpId) -> Option<FileVersion> {
        match self.open_body(&*self.stored_operation(cx, version)?)? {
            Body::File(file) => Some(file),
            Body::Json { .. } => None,
        }
    }

    /// Returns the newest version of a path that has this content and follows all of `seen`. The
    /// versions in `seen`, and those before them, are skipped.
    pub(crate) fn version_with(
        &self,
        cx: &Context,
        path: &RelPath,
        content: &Content,
        seen: &[OpId],
    ) -> Option<OpId> {
        let blind = self.keys.blind(path)?.ok()?;
        let versions = cx.store.document(&self.id, &document_id(KIND_FILE, &blind));
        let old = past_of(&versions, seen);
        let is_same = |version: &&Signed<Operation>| {
            let body = self.open_body(version);
            matches!(body, Some(Body::File(file)) if file.content.same_data(content))
        };
        let new = versions.iter().rev().filter(|version| !old.contains(&version.id()));
        let verdicts = self.verdicts(cx, &versions);
        let counts = |version: &&Signed<Operation>| verdicts.get(&version.id()) == Some(&Verdict::Valid);
        let mut equal = new.filter(counts).filter(is_same);
        let version = equal.find(|version| {
            let past = past_of(&versions, &[version.id()]);
            seen.iter().all(|id| past.contains(id))
        });
        version.map(|version| version.id())
    }

    /// Returns the drafts of a path, oldest first. Documents are left out, since their change is
    /// not computed yet.
    pub(crate) fn drafts_of(&self, kind: u8, path: &RelPath) -> Vec<(OpId, Body)> {
        let body = |(id, draft): (&OpId, &Draft)| match &draft.edit {
            Edit::File(file) if kind == KIND_FILE => Some((*id, Body::File(file.clone()))),
            _ => None,
        };
        self.drafts.of(path).into_iter().filter_map(body).collect()
    }

    /// Whether versions before this one were removed.
    pub(crate) fn is_first_left(&self, id: &OpId) -> bool {
        self.prune_list.of(id) == Some(Fate::First)
    }

    /// Whether a version is older than versions that were removed. It is then not the version
    /// before the next one that is stored.
    pub(crate) fn is_log_end(&self, id: &OpId) -> bool {
        self.prune_list.of(id) == Some(Fate::LogEnd)
    }

    pub(crate) fn is_known_version(&self, id: &OpId) -> bool {
        self.operations.contains(id.as_bytes()) || self.drafts.get(id).is_some()
    }

    /// Returns the blinded path, or the root if this device cannot compute it.
    pub(crate) fn prefix_of(&self, path: &RelPath) -> BlindPath {
        self.keys.blind(path).and_then(Result::ok).unwrap_or_default()
    }

    /// Whether this device has the versions of a path.
    pub(crate) fn is_in_scope(&self, path: &RelPath) -> bool {
        let known = &self.scope.known;
        known.is_whole() || known.holds(&self.prefix_of(path)) || known.is_below(&self.prefix_of(path))
    }

    pub(crate) fn blind_or_root(&self, path: Option<&RelPath>) -> Result<BlindPath, Fault> {
        match path {
            None => Ok(BlindPath::root()),
            Some(path) => self.keys.blind(path).ok_or(Fault::NoKey)?.map_err(|_| Fault::TooLarge),
        }
    }

    /// Returns the tag of the space in its present era. `None` while it must not sync (NODE-74).
    pub(crate) fn tag(&self, exporter: &[u8; 32]) -> Option<[u8; 16]> {
        let era = self.eras.followed().map_or(self.id, SpaceId::from);
        (!self.eras.halts(&self.members.graph)).then(|| tag_of(&era, exporter))
    }
}
