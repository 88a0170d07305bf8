//! Lists the changes of a space, newest first, for `cosync log`.

use std::collections::{BTreeMap, BTreeSet};

use cs_folder::{Content, RelPath};
use cs_identity::{BlindPath, NodeId, OpId, Signed};
use cs_proto::api;
use cs_store::Operation;

use crate::base::changes::Span;
use crate::base::context::Context;
use crate::base::text::show;
use crate::files::groups::is_seal;
use crate::files::renames::{former_names, versions_until};
use crate::files::tree::{Head, Tree};
use crate::replica::body::deletes;
use crate::replica::drafts::{Draft, Edit};
use crate::replica::{Body, Replica};

/// A line and its hybrid clock. For a change of a document, also its position within an edit.
type Line = (u64, api::LogEntry, Option<Span>);

/// Returns the newest edits that can be read here, also those that are not signed yet. `only`
/// limits them to a path and everything below it, or to a file with its former names.
pub(crate) fn newest(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    only: Option<&RelPath>,
    limit: usize,
) -> Vec<api::LogEntry> {
    let is_wanted = |path: &RelPath| only.is_none_or(|only| only.holds(path));
    let signed = signed_lines(cx, replica, tree, only, limit).into_iter();
    let drafts = replica.drafts.iter().filter(|(_, draft)| is_wanted(draft.path()));
    let drafts = drafts.map(|(id, draft)| (draft.clock, draft_entry(replica, id, draft), None));
    let orphans = tree.orphans.paths().filter(|path| is_wanted(path));
    let orphans = orphans.flat_map(|path| tree.orphans.of(replica, path).map(move |orphan| (path, orphan)));
    let orphans = orphans.map(|(path, Head { id, author, clock, content })| {
        (*clock, line(id, author, path, verb(content).to_owned(), content.fingerprint()), None)
    });
    let mut lines: Vec<Line> = signed.chain(drafts).chain(orphans).collect();
    lines.sort_by(|a, b| b.0.cmp(&a.0).then_with(|| a.1.id.cmp(&b.1.id)));
    let dated = |(clock, entry, _)| api::LogEntry { unix_ms: clock >> 16, ..entry };
    lines.into_iter().take(limit).map(dated).collect()
}

/// Returns the lines of the newest operations. Reads all operations only if the recent ones are
/// too few.
fn signed_lines(
    cx: &Context,
    replica: &Replica,
    tree: &Tree,
    only: Option<&RelPath>,
    limit: usize,
) -> Vec<Line> {
    let line = |operation: Signed<Operation>| {
        operation_entry(replica, &operation, None)
            .map(|(entry, span)| (tree.noticed(&operation.id(), operation.clock), entry, span))
    };
    if only.is_none() {
        let recent = replica.recent.newest_first().filter_map(|id| cx.store.operation(id));
        let lines: Vec<Line> = whole_edits(recent.filter_map(line)).take(limit).collect();
        if lines.len() == limit {
            return lines;
        }
    }
    let prefix = only.map_or(Some(BlindPath::root()), |path| replica.keys.blind(path)?.ok());
    let all = prefix.iter().flat_map(|prefix| cx.store.operations_under(&replica.id, prefix));
    let former = only
        .into_iter()
        .flat_map(|path| former_names(cx, replica, path).filter(move |(name, _)| name != path));
    let former = former.flat_map(|(name, until)| versions_until(cx, replica, &name, until).into_iter().rev());
    let mut listed = BTreeSet::new();
    let all = all.rev().chain(former).filter(|it| listed.insert(it.id()));
    whole_edits(all.filter_map(line)).take(limit).collect()
}

/// Returns the log entry of an operation, without its time, and its position within an edit of
/// a document. `None` if this device cannot decrypt it, or if it is the seal of a group.
pub(crate) fn operation_entry(
    replica: &Replica,
    operation: &Signed<Operation>,
    body: Option<&Body>,
) -> Option<(api::LogEntry, Option<Span>)> {
    let opened = if body.is_none() { replica.open_body(operation) } else { None };
    let body = body.or(opened.as_ref()).filter(|body| !matches!(body, Body::File(it) if is_seal(it)))?;
    let author = replica.members.device_of(&operation.author);
    Some((entry(&operation.id(), &author, body, &operation.deps), body.span()))
}

/// Returns the log entry of a draft, without its time.
pub(crate) fn draft_entry(replica: &Replica, id: &OpId, draft: &Draft) -> api::LogEntry {
    let (what, content) = match &draft.edit {
        Edit::File(file) => (verb(&file.content), file.content.fingerprint()),
        edit => (if edit.deletes_document() { DELETED } else { EDITED }, String::new()),
    };
    let entry = line(id, &replica.members.me, draft.path(), what.to_owned(), content);
    api::LogEntry { is_draft: true, ..entry }
}

/// Keeps only the last operation of each edit that was split into several operations.
fn whole_edits(lines: impl Iterator<Item = Line>) -> impl Iterator<Item = Line> {
    let mut later: BTreeMap<String, Span> = BTreeMap::new();
    lines.filter(move |(_, entry, span)| {
        let Some(span) = span else { return true };
        let next = later.insert(entry.path.clone(), span.clone());
        !next.is_some_and(|next| next.continues(span))
    })
}

const EDITED: &str = "edited document";
const DELETED: &str = "deleted document";

fn entry(id: &OpId, author: &NodeId, body: &Body, deps: &[OpId]) -> api::LogEntry {
    let (what, content) = match body {
        Body::Json { change, .. } if deletes(change) => (DELETED.to_owned(), String::new()),
        Body::Json { .. } => (EDITED.to_owned(), String::new()),
        Body::File(file) if file.is_choice() => (ended("chose between", deps), file.content.fingerprint()),
        Body::File(file) if file.is_merge() => (ended("merged", deps), file.content.fingerprint()),
        Body::File(file) => (verb(&file.content).to_owned(), file.content.fingerprint()),
    };
    line(id, author, body.path(), what, content)
}

/// Makes a line without its time.
fn line(id: &OpId, author: &NodeId, path: &RelPath, what: String, content: String) -> api::LogEntry {
    api::LogEntry {
        id: id.to_string(),
        unix_ms: 0,
        author: author.to_string(),
        by: None,
        path: show(path),
        what,
        content,
        is_draft: false,
    }
}

fn verb(content: &Content) -> &'static str {
    match content {
        Content::File { .. } => "wrote",
        Content::Dir => "made directory",
        Content::Symlink { .. } => "linked",
        Content::Deleted => "deleted",
    }
}

/// Describes how a conflict of these versions ended.
fn ended(verb: &str, versions: &[OpId]) -> String {
    let versions: Vec<String> = versions.iter().map(|version| version.short().to_string()).collect();
    format!("{verb} {}", versions.join(" and "))
}
