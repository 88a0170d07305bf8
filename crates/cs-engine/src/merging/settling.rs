//! Ends conflicts whose versions cannot be merged, if no person has to choose.
//!
//! People can set a rule for that: `newest` or `keep-both`. Two cases need no rule. If a directory
//! and a file have the same name, the file is renamed. If one version changed only the time or
//! mode, the version with new data wins.

use crate::context::Context;
use crate::merging::rules::Rule;
use crate::space::Space;
use cs_folder::{Content, FileVersion, RelPath};

/// The end of a conflict.
struct Settled {
    /// What the path holds from then on.
    content: Content,
    /// Whether the other versions get files of their own.
    keeps_others: bool,
}

impl Space {
    /// Whether a conflict that does not merge can end without a person.
    pub(crate) fn settles_itself(&self, cx: &Context, path: &RelPath) -> bool {
        self.settled(cx, path).is_some()
    }

    fn settled(&self, cx: &Context, path: &RelPath) -> Option<Settled> {
        let node = self.tree.node(path)?;
        if let Some(content) = self.only_change(cx, path) {
            return Some(Settled { content, keeps_others: false });
        }
        let (content, keeps_others) = match self.merging.rule(path) {
            _ if node.heads().iter().any(|head| head.content == Content::Dir) => (Content::Dir, true),
            Rule::Newest => (node.edited_last()?.content.clone(), false),
            Rule::KeepBoth => (node.winner()?.content.clone(), true),
            _ => return None,
        };
        Some(Settled { content, keeps_others })
    }

    /// Ends a conflict after all attempts to merge it. The conflict remains if a person has to
    /// choose.
    pub(crate) fn settle_or_leave(&mut self, cx: &mut Context, path: &RelPath) {
        let Some(Settled { content, keeps_others }) = self.settled(cx, path) else {
            return self.leave_conflict(cx.now, path);
        };
        if self.merging.cases.get_mut(path).is_some_and(|case| case.waits_for_turn(cx.now)) {
            return;
        }
        if keeps_others && self.keep_others(cx, path, &content).is_err() {
            return self.leave_conflict(cx.now, path);
        }
        let heads = self.tree.node(path).into_iter().flat_map(|node| node.heads());
        let mut deps: Vec<_> = heads.map(|head| head.id).collect();
        deps.sort_unstable();
        self.write_merge(cx, FileVersion::new(path.clone(), content).into_choice(), deps);
    }
}
