//! Lists all that is at and below a path, page by page, for `ls`.
//!
//! A listing is sorted by the bytes of whole paths, so `a.txt` comes before `a/b`. The tree has `a/b` first. So a
//! listing is a stack of ranges of the tree, and a range is split at each directory that has such neighbours.

use cs_folder::RelPath;
use cs_proto::api::{Entry, ListPage, ListQuery, Problem};
use cs_proto::build;
use data_encoding::BASE64;

use crate::base::context::Context;
use crate::node::commands::past::decoded;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The number of paths that are read at once, and how often that is done for a page.
const BATCH: usize = 64;
const BATCHES: usize = 32;

/// The first path of a range, and the one after its last. `None` is no bound.
type Range = [Option<RelPath>; 2];

pub(super) fn page(cx: &Context, spaces: &Spaces, query: &ListQuery) -> Result<ListPage, Problem> {
    let mut walk = Walk::new(&spaces[&spaces.find(query.space.as_deref())?], &query.path);
    if let Some(after) = &query.after {
        let bounds = after.split(' ').map(|bound| (!bound.is_empty()).then(|| decoded(bound)).transpose());
        walk.ranges = bounds.collect::<Result<Vec<_>, _>>()?.as_chunks().0.to_vec();
    }
    let (mut entries, mut name) = (Vec::from_iter(walk.by_ref().take(BATCHES).flatten()), cx.namer());
    entries.iter_mut().for_each(|entry| name(&entry.author, &mut entry.by));
    let encoded = |bound: &Option<RelPath>| BASE64.encode(bound.as_ref().map_or(&[], RelPath::as_bytes));
    let bounds = Vec::from_iter(walk.ranges.iter().flatten().map(encoded));
    Ok(build!(ListPage { entries, next: (!bounds.is_empty()).then(|| bounds.join(" ")) }))
}

/// Returns the entries of all pages.
pub(super) fn all(space: &Space, path: &str) -> Vec<Entry> {
    Walk::new(space, path).flatten().collect()
}

struct Walk<'a> {
    space: &'a Space,
    top: Option<RelPath>,
    /// What is left to list. The last range comes next.
    ranges: Vec<Range>,
}

impl<'a> Walk<'a> {
    fn new(space: &'a Space, path: &str) -> Self {
        let path = path.trim_matches('/');
        let top = RelPath::new(path).ok();
        let all = (top.is_some() || path.is_empty()).then(|| [top.clone(), None]);
        Self { space, top, ranges: Vec::from_iter(all) }
    }

    /// Returns the first paths of a range. Its lower bound is among them, whether it exists or not.
    fn paths(&self, [from, to]: &Range, most: usize) -> Vec<RelPath> {
        let is_inside = |path: &RelPath| {
            to.as_ref().is_none_or(|to| path < to) && self.top.as_ref().is_none_or(|top| top.holds(path))
        };
        let later = self.space.past().paths(None, from.as_ref(), most);
        from.iter().cloned().chain(later).take_while(is_inside).collect()
    }

    /// Returns the range of the names that continue the name of a directory with a byte below `/`.
    /// `None` if there is no such name before `to`.
    fn neighbours(&self, dir: &RelPath, to: Option<&RelPath>) -> Option<Range> {
        let range = [1, b'/' + 1].map(|byte| RelPath::new([dir.as_bytes(), &[byte]].concat()).ok());
        let first = range[0].as_ref().filter(|first| to.is_none_or(|to| *first < to))?;
        let is_used = |path: &RelPath| path != first || self.space.listing().entry_at(path).is_some();
        self.paths(&range, 1).iter().any(is_used).then_some(range)
    }
}

impl Iterator for Walk<'_> {
    type Item = Vec<Entry>;

    fn next(&mut self) -> Option<Vec<Entry>> {
        let range = self.ranges.pop()?;
        let (paths, [_, to]) = (self.paths(&range, BATCH + 1), range);
        let (listing, mut entries) = (self.space.listing(), Vec::new());
        for (at, path) in paths.iter().enumerate() {
            let is_entered =
                |dir: &RelPath| paths[..at].last().is_none_or(|last| last == dir || !dir.holds(last));
            let mut entered = path.ancestors().filter(is_entered);
            if let Some([first, end]) = entered.find_map(|dir| self.neighbours(&dir, to.as_ref())) {
                self.ranges.extend([[end.clone(), to], [Some(path.clone()), first.clone()], [first, end]]);
                break;
            } else if at == BATCH {
                self.ranges.push([Some(path.clone()), to]);
                break;
            }
            entries.extend(listing.entries_at(path));
        }
        Some(entries)
    }
}
