//! Ends conflicts whose versions cannot be merged, if no person has to choose.
//!
//! People can set a rule for that: `newest` or `keep-both`. Two cases need no rule. If a directory
//! and a file have the same name, the file is renamed. If one version changed only the time or
//! mode, the version with new bytes wins, and gets the new executable bit.

use cs_folder::{Content, FileVersion, RelPath};

use crate::base::context::Context;
use crate::files::merging::rules::Rule;
use crate::files::merging::{Action, Merging, View, sorted_heads};

/// The end of a conflict.
pub(super) struct Settled {
    /// What the path holds from then on.
    content: Content,
    /// Whether the other versions get files of their own.
    keeps_others: bool,
}

impl Merging {
    /// Returns the end of a conflict that does not merge. `None` if a person has to choose.
    pub(super) fn settled(&self, cx: &Context, view: &View<'_>, path: &RelPath) -> Option<Settled> {
        let node = view.tree.node(path)?;
        if let Some(content) = view.only_change(cx, path, self.rules.merging(path)) {
            return Some(Settled { content, keeps_others: false });
        }
        let (content, keeps_others) = match self.rule(path) {
            _ if node.heads().iter().any(|head| head.content == Content::Dir) => (Content::Dir, true),
            Rule::Newest => (node.edited_last()?.content.clone(), false),
            Rule::KeepBoth => (node.winner()?.content.clone(), true),
            _ => return None,
        };
        Some(Settled { content, keeps_others })
    }

    /// Ends a conflict after all attempts to merge it. The conflict remains if a person has to
    /// choose.
    pub(super) fn settle_or_leave(
        &mut self,
        cx: &Context,
        view: &View<'_>,
        path: &RelPath,
    ) -> Option<Action> {
        let Some(Settled { content, keeps_others }) = self.settled(cx, view, path) else {
            self.leave_conflict(cx.now, path);
            return None;
        };
        if self.cases.get_mut(path)?.waits_for_turn(cx.now) {
            return None;
        }
        let deps = sorted_heads(view.tree.node(path)?);
        let version = FileVersion::new(path.clone(), content).into_choice();
        Some(Action::Write { version, deps, keeps_others })
    }
}
