//! The calls `Browse` and `Version`. The work for a page does not grow with the size of the space.

use cs_folder::{Content, RelPath};
use cs_proto::api::{
    BrowsePage, BrowseQuery, BrowseView, Entry, Obstacle, PastEntry, Problem, ProblemCode, VersionQuery,
};
use cs_proto::build;
use data_encoding::BASE64;
use unicode_normalization::UnicodeNormalization;

use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::State;
use crate::files::merging::{View, present_version};
use crate::files::tree::Head;
use crate::node::commands::absent::layout_of;
use crate::node::commands::past::{decoded, end_of};
use crate::space::Space;
use crate::space::spaces::Spaces;

/// A page ends after this much work. Reading a name counts 1, and looking up its versions [`LOOKUP`].
const WORK: usize = 20_000;
const LOOKUP: usize = 20;

/// The number of paths that are read at once.
const BATCH: usize = 128;

/// A page also ends when its paths have this many bytes for each entry of its limit.
const BYTES_PER_ENTRY: usize = 120;

pub(super) fn browse(cx: &Context, spaces: &Spaces, query: &BrowseQuery) -> Result<BrowsePage, Problem> {
    let space = &spaces[&spaces.find(query.space.as_deref())?];
    let top = Some(query.path.clone()).filter(|path| !path.trim_matches('/').is_empty());
    let limit = Some(query.limit).filter(|limit| (1..BrowseQuery::MAX_ENTRIES).contains(limit));
    let mut walk = Walk {
        cx,
        space,
        view: query.view,
        top: top.map(|it| space.tree.path_shown_as(it)).transpose()?,
        words: folded(query.search.as_bytes()).split_whitespace().map(str::to_owned).collect(),
        page: BrowsePage::default(),
        work: 0,
    };
    let after = query.after.as_deref().map(decoded).transpose()?;
    let next = walk.fill(after, limit.unwrap_or(BrowseQuery::MAX_ENTRIES));
    let mut page = build!(BrowsePage {
        next: next.map(|path| BASE64.encode(path.as_bytes())),
        top: walk.top.as_ref().and_then(|top| present(space, top)),
        is_kept_whole: walk.top.as_ref().is_some_and(|top| space.tree.selection().keeps_all(top)),
        ..walk.page
    });
    let mut name = cx.namer();
    page.entries.iter_mut().chain(&mut page.top).for_each(|entry| name(&entry.author, &mut entry.by));
    Ok(page)
}

/// Returns the chunks of a file's version, or the text of a document's.
pub(super) fn version(cx: &Context, spaces: &Spaces, query: VersionQuery) -> Result<PastEntry, Problem> {
    let (id, path) = spaces.locate(query.space.as_deref(), query.path)?;
    let Space { replica, tree, documents, .. } = &spaces[&id];
    let entry = |kind: &str| build!(PastEntry { path: show(&path), kind: Some(kind.to_owned()) });
    let named = query.version.as_ref().map(|name| View { replica, tree }.version_named(cx, &path, name));
    // A file may have had the name before the document.
    if documents.is_document(tree, &path) && !matches!(named, Some(Ok(_))) {
        let (_, text) = documents.document_text(cx, replica, &path, query.version.as_deref())?;
        return Ok(build!(PastEntry { base64: BASE64.encode(&text), ..entry("document") }));
    }
    let head = named.unwrap_or_else(|| present_version(tree, &path))?;
    let layout = layout_of(&head).ok_or_else(|| {
        let what = format!("This version of `{}` is not a file.", show(&path));
        Problem::new(ProblemCode::Usage, what, "`cosync log PATH` lists its versions.")
    })?;
    Ok(build!(PastEntry { layout, ..entry("file") }))
}

/// The walk through the paths of one page.
struct Walk<'a> {
    cx: &'a Context,
    space: &'a Space,
    view: BrowseView,
    top: Option<RelPath>,
    words: Vec<String>,
    page: BrowsePage,
    work: usize,
}

impl Walk<'_> {
    /// Lists paths until the page ends. Returns the path after which the next page begins.
    fn fill(&mut self, mut after: Option<RelPath>, limit: usize) -> Option<RelPath> {
        let (past, mut bytes) = (self.space.past(), 0);
        loop {
            let batch = past.paths(self.top.as_ref(), after.as_ref(), BATCH);
            if batch.is_empty() {
                return None;
            }
            for path in batch {
                if after.as_ref().is_some_and(|after| path <= *after) {
                    continue;
                }
                let Some((entry, last)) = self.row(&path) else {
                    if self.work >= WORK {
                        return Some(path);
                    }
                    after = Some(path);
                    continue;
                };
                if self.page.entries.len() == limit || bytes >= limit * BYTES_PER_ENTRY {
                    return after;
                }
                bytes += entry.path.len();
                self.page.entries.push(entry);
                after = Some(last);
            }
        }
    }

    /// Returns the entry that stands for a path, and the last path that it stands for.
    fn row(&mut self, path: &RelPath) -> Option<(Entry, RelPath)> {
        self.work += 1;
        let name = if self.words.is_empty() { String::new() } else { folded(path.name()) };
        if Some(path) == self.top.as_ref() || !self.words.iter().all(|word| name.contains(word)) {
            return None;
        }
        self.work += LOOKUP;
        let entry = self.entry(path).inspect_err(|_| self.page.unknown += 1).ok()??;
        if !self.words.is_empty() || self.view == BrowseView::Deleted {
            return Some((entry, path.clone()));
        }
        let depth = self.top.as_ref().map_or(0, |top| top.components().count());
        let child = RelPath::under(self.top.as_ref(), path.components().nth(depth)?).ok()?;
        // A directory may have no version of its own, such as one with documents only.
        let entry = if child == *path { entry } else { directory(self.space, &child, entry) };
        let last = RelPath::under(Some(&child), &[0xff; RelPath::MAX_COMPONENT]).unwrap_or(child);
        Some((entry, last.max(path.clone())))
    }

    /// Describes a path, if the view has it.
    fn entry(&self, path: &RelPath) -> Result<Option<Entry>, Obstacle> {
        let (cx, past) = (self.cx, self.space.past());
        let (state, origin) = match self.view {
            BrowseView::At(unix_ms) => {
                let state = past.state_at(cx, path, end_of(unix_ms))?;
                let origin = state.origin();
                (state, origin)
            }
            BrowseView::Deleted if past.exists(path) => return Ok(None),
            BrowseView::Deleted => {
                (past.before_deletion(cx, path).unwrap_or(State::Unused), past.last_change(path))
            }
            _ => return Ok(present(self.space, path)),
        };
        Ok(state.kind().zip(origin).map(|(kind, (clock, author))| Entry {
            path: show(path),
            kind: kind.to_owned(),
            size: match &state {
                State::File(Head { content: Content::File { size, .. }, .. }) => *size,
                _ => 0,
            },
            changed_unix_ms: clock >> 16,
            author: past.replica.members.device_of(&author).to_string(),
            by: None,
            conflict: false,
            pending: false,
            elsewhere: false,
        }))
    }
}

fn present(space: &Space, path: &RelPath) -> Option<Entry> {
    let entry = space.listing().entry_at(path)?;
    let is_dir = space.tree.node(path).is_some_and(|node| node.is_dir());
    Some(if is_dir { Entry { conflict: entry.conflict, ..directory(space, path, entry) } } else { entry })
}

/// Describes a directory, with the time and the author of another entry.
fn directory(space: &Space, path: &RelPath, dated: Entry) -> Entry {
    let (kind, elsewhere) = ("directory".to_owned(), !space.tree.selection().keeps(path));
    Entry { path: show(path), kind, size: 0, conflict: false, pending: false, elsewhere, ..dated }
}

/// Returns a name in the form in which it is searched.
fn folded(name: &[u8]) -> String {
    let lower = String::from_utf8_lossy(name).to_lowercase();
    if lower.is_ascii() { lower } else { lower.nfc().collect() }
}
