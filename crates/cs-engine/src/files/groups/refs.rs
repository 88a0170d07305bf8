//! Combines the git directories of several sides (NODE-119). [`cs_merge::git`] merges the refs. Each other file
//! comes from the side that has changed it, or else from the side of its checkout.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{ChunkId, ChunkList, ChunkRef, Content, RelPath};
use cs_identity::{OpId, SpaceId};
use cs_merge::git::{Combined, Files, Repository, Sides, holds_refs, locate};

use crate::base::context::Context;
use crate::base::work::Made;
use crate::files::groups::Members;
use crate::files::groups::kinds::{DOT_GIT, Kind, Role};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::sides::{Versions, content, data_of};
use crate::files::merging::Texts;

/// The key prefix in the store for chunks of files that a merge has made. They are in no folder when their
/// versions are written. The ID of the space and of the chunk follow. A row begins with its Unix time.
const MADE: &[u8] = b"made/";
const MADE_FOR_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// With more sides, a person decides. Each pair needs a base.
const SIDES_MAX: usize = 8;

/// What was read of the sides of a repository.
#[derive(Debug)]
pub(super) struct Refs {
    pub(super) sides: Vec<OpId>,
    pub(super) texts: Texts,
    /// Whether they merge. `None` until a review has tried.
    pub(super) merge: Option<bool>,
    /// Whether a missing content may have appeared.
    pub(super) is_stale: bool,
}

impl Refs {
    pub(super) fn new(sides: Vec<OpId>, texts: Texts) -> Self {
        Self { sides, texts, merge: None, is_stale: false }
    }
}

/// The contents that some members get, and the chunks of those that are new.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) contents: BTreeMap<RelPath, Content>,
    pub(super) made: Vec<(ChunkRef, Vec<u8>)>,
}

/// The states and notes of a git directory on each side, by their paths inside it.
pub(super) struct GitSides<'a> {
    members: Members<'a>,
    sides: &'a [&'a Sealed],
    files: BTreeMap<Vec<u8>, (Role, Versions)>,
}

impl<'a> GitSides<'a> {
    /// `None` unless each side has a repository.
    pub(super) fn new(cx: &Context, members: Members<'a>, sides: &'a [&'a Sealed]) -> Option<Self> {
        if members.kind != Kind::Git
            || sides.len() > SIDES_MAX
            || !sides.iter().all(|it| members.exists_on(cx, it))
        {
            return None;
        }
        let mut files = BTreeMap::new();
        members.visit(members.kind.inner(members.root), |path, node, role| {
            let inner = path.as_bytes().get(members.root.as_bytes().len() + 1..).unwrap_or_default();
            if matches!(role, Role::State | Role::Note) || holds_refs(inner) {
                files.insert(inner.to_vec(), (role, members.compare(cx, sides, &path, node)));
            }
        });
        Some(Self { members, sides, files })
    }

    /// Returns the versions whose bytes a merge needs.
    pub(super) fn wanted(&self) -> Vec<(OpId, Content)> {
        let mut wanted = Vec::new();
        for (inner, (_, versions)) in self.files.iter().filter(|(inner, (_, it))| is_read(inner, it)) {
            let pairs = (0..self.sides.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
            let bases = pairs.filter(|_| holds_refs(inner)).map(|(one, other)| versions.base(one, other));
            let heads = versions.sides().iter().chain(bases).flatten();
            let small =
                heads.filter(|it| matches!(it.content, Content::File { chunks: ChunkList::Inline(_), .. }));
            wanted.extend(small.map(|head| (head.id, head.content.clone())));
        }
        wanted
    }

    /// Returns the refs of each side. `None` if a content of one is missing. A base may lack some: its
    /// refs then differ from those of all sides.
    pub(super) fn read(&self, texts: &Texts) -> Option<Sides<Repository>> {
        let is_missing = |(inner, (_, it)): (&Vec<u8>, &(Role, Versions))| {
            holds_refs(inner) && is_read(inner, it) && !has_texts(it, texts)
        };
        if self.files.iter().any(is_missing) {
            return None;
        }
        let given = self.files.iter().filter(|(inner, (_, it))| is_given(inner, it, texts));
        let state = |of: &dyn Fn(&Versions) -> &Content| {
            let files =
                given.clone().filter_map(|(inner, (_, it))| Some((inner.clone(), bytes(of(it), texts)?)));
            Repository::read(files.collect::<Files>())
        };
        let sides = (0..self.sides.len()).map(|side| state(&|it| content(&it.sides()[side])));
        let base = |one, other| state(&|it| content(it.base(one, other))).unwrap_or_default();
        Some(Sides::new(sides.collect::<Option<_>>()?, base))
    }

    pub(super) fn is_bare(&self) -> bool {
        self.members.root.name() != DOT_GIT
    }

    /// Returns what the git directory gets. A person has `kept` one side, or else `None` means that one has to.
    pub(super) fn combine(
        &self,
        texts: &Texts,
        refs: &Sides<Repository>,
        kept: Option<usize>,
    ) -> Option<Outcome> {
        let Combined { mut files, checkouts, .. } = match kept {
            None => refs.merge(self.is_bare()).ok()?,
            Some(kept) => {
                let labels = Vec::from_iter(self.sides.iter().map(|side| side.label()));
                refs.decide(self.is_bare(), kept, &labels)?
            }
        };
        let (mut outcome, root) = (Outcome::default(), self.members.root);
        let key = self.members.view.replica.keys.cutting()?;
        let mtime_ns =
            self.sides.iter().map(|side| side.changed_ms() as i64).max()?.saturating_mul(1_000_000);
        let mut make = |bytes: &[u8]| {
            let Made { content, pieces } = Made::new(key, bytes, false, mtime_ns);
            outcome.made.extend(pieces);
            content
        };
        for (inner, (role, versions)) in &self.files {
            let own = || versions.sides().iter().map(content);
            let chosen = match files.remove(inner) {
                Some(text) => Some(
                    own()
                        .find(|it| bytes(it, texts).as_ref() == Some(&text))
                        .cloned()
                        .unwrap_or_else(|| make(&text)),
                ),
                None => {
                    let checkout = checkouts.get(locate(inner).0).copied();
                    let chosen = choose((inner, *role), versions, checkout, kept)?;
                    let is_dropped =
                        |it: &Content| bytes(it, texts).is_some() && is_given(inner, versions, texts);
                    chosen.map(|it| if is_dropped(it) { Content::Deleted } else { it.clone() })
                }
            };
            let changes = |chosen: &Content| own().any(|it| data_of(it) != data_of(chosen));
            outcome.contents.extend(RelPath::under(Some(root), inner).ok().zip(chosen.filter(changes)));
        }
        for (inner, text) in files {
            outcome.contents.insert(RelPath::under(Some(root), &inner).ok()?, make(&text));
        }
        let present = outcome.contents.iter().filter(|(_, content)| **content != Content::Deleted);
        let dirs: BTreeSet<RelPath> =
            present.flat_map(|(path, _)| path.ancestors()).filter(|it| root.holds(it)).collect();
        outcome.contents.extend(dirs.into_iter().map(|dir| (dir, Content::Dir)));
        Some(outcome)
    }
}

/// Chooses the content of a path that is not among the merged refs. `Some(None)` leaves that to
/// [`Members::choice`], and `None` to a person.
fn choose<'a>(
    (inner, role): (&[u8], Role),
    versions: &'a Versions,
    checkout: Option<usize>,
    kept: Option<usize>,
) -> Option<Option<&'a Content>> {
    let (rest, of) = (locate(inner).1, |side: usize| content(&versions.sides()[side]));
    let current: Vec<&Content> = versions.current(|it| data_of(content(it))).into_iter().map(of).collect();
    let is_shared = holds_refs(inner)
        || [&b"logs"[..], b"objects", b"refs", b"shallow"].iter().any(|top| cs_folder::is_within(rest, top))
        || role == Role::Note && versions.sides().iter().any(|it| *content(it) == Content::Dir);
    let is_state = role == Role::State && !is_shared;
    Some(match (kept.filter(|_| !is_shared), checkout.map(of), &current[..]) {
        (Some(kept), own, _) => Some(own.unwrap_or(of(kept))),
        // A merge or rebase under way fits only its own checkout.
        (None, Some(own), [only]) if is_state && data_of(own) != data_of(only) => return None,
        (None, _, [only]) => Some(only),
        _ if kept.is_none() && role == Role::State && (is_state || rest == b"shallow") => return None,
        (None, Some(own), _) if !is_shared => Some(own),
        _ if is_shared => current.into_iter().max(),
        _ => None,
    })
}

/// Whether the bytes of a file are needed. Of a tag that no side has changed, it is enough to know that.
fn is_read(inner: &[u8], versions: &Versions) -> bool {
    let (rest, sides) = (locate(inner).1, versions.sides());
    if !holds_refs(inner) {
        return inner == b"logs/HEAD"
            || rest.starts_with(b"logs/") && versions.current(|it| content(it).refs()).len() > 1;
    }
    !rest.starts_with(b"refs/")
        || rest.starts_with(b"refs/heads")
        || sides.iter().any(|it| content(it).refs() != content(&sides[0]).refs())
}

/// Whether a file takes part in the merge of refs.
fn is_given(inner: &[u8], versions: &Versions, texts: &Texts) -> bool {
    holds_refs(inner) || is_read(inner, versions) && has_texts(versions, texts)
}

fn has_texts(versions: &Versions, texts: &Texts) -> bool {
    versions.sides().iter().map(content).all(|it| it.size() == 0 || texts.contains_key(it.refs()))
}

/// Returns the bytes of a file. If they were not read, a line stands for them that no other content has.
fn bytes(content: &Content, texts: &Texts) -> Option<Vec<u8>> {
    let Content::File { chunks, .. } = content else { return None };
    let name = || {
        chunks.refs().iter().flat_map(|it| format!("{}\n", blake3::Hash::from(it.id)).into_bytes()).collect()
    };
    Some(texts.get(chunks.refs()).cloned().unwrap_or_else(name))
}

/// Stores the chunks that a merge has made, and removes those of much earlier ones.
pub(crate) fn keep_made(cx: &mut Context, space: &SpaceId, made: &[(ChunkRef, Vec<u8>)]) {
    let (prefix, now_ms) = ([MADE, space.as_bytes()].concat(), cx.unix_ms());
    for (key, row) in cx.store.local_prefix(&prefix) {
        if row.first_chunk().is_none_or(|at| u64::from_be_bytes(*at).abs_diff(now_ms) > MADE_FOR_MS) {
            cx.store.remove_local(&key);
        }
    }
    for (chunk, bytes) in made {
        cx.store.put_local(&[&prefix[..], &chunk.id].concat(), &[&now_ms.to_be_bytes()[..], bytes].concat());
    }
}

/// Returns a chunk that [`keep_made`] has stored.
pub(crate) fn made(cx: &Context, space: &SpaceId, id: &ChunkId) -> Option<Vec<u8>> {
    Some(cx.store.local(&[MADE, space.as_bytes(), id].concat())?.get(8..)?.to_vec())
}
