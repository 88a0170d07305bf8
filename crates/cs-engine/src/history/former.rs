//! Gives a file, directory or group the past that it had under a former name.

use std::collections::BTreeSet;

use cs_folder::RelPath;
use cs_proto::api::{Problem, ProblemCode};

use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::State;
use crate::files::renames::former_names;
use crate::files::{View, guest_dirs};
use crate::history::restore::Past;

/// The present name of something, and the one that it had at an earlier time.
pub(crate) struct Names {
    now: RelPath,
    then: RelPath,
}

impl Names {
    /// Returns the earlier name of a path that belongs to it.
    pub(crate) fn then(&self, path: &RelPath) -> RelPath {
        with_start(path, &self.now, &self.then)
    }

    /// Returns the present name of such an earlier path.
    pub(crate) fn now(&self, path: &RelPath) -> RelPath {
        with_start(path, &self.then, &self.now)
    }
}

/// Replaces the beginning of a path. That is a directory above it, or the database of a journal.
pub(super) fn with_start(path: &RelPath, from: &RelPath, to: &RelPath) -> RelPath {
    let rest = path.as_bytes().strip_prefix(from.as_bytes());
    rest.and_then(|rest| RelPath::new([to.as_bytes(), rest].concat()).ok()).unwrap_or_else(|| path.clone())
}

impl Past<'_> {
    /// Returns the names of a path or its group, if a rename has brought that to a name which was free at a hybrid time.
    pub(crate) fn renamed_since(&self, cx: &Context, path: &RelPath, until: u64) -> Option<Names> {
        let now = self.groups.whole(path).map_or_else(|| path.clone(), |it| it.root);
        self.state_at(cx, &now, until).ok().filter(|it| it.kind().is_none())?;
        // A file names where it came from. A directory only names where it went.
        let of_file = former_names(cx, self.replica, &now).map(|(name, _)| name);
        let was_dir = self.tree.node(&now).is_some_and(|node| node.is_dir() || node.is_gone());
        let of_dirs = was_dir.then(|| self.renamed_dirs.old_names()).into_iter().flatten();
        let view = View::new(self.tree, self.replica);
        let was_it = |name: &RelPath| {
            view.last_name(cx, name, until).is_some_and(|last| last.path == now)
                && matches!(self.state_at(cx, name, until), Ok(State::File(_)))
        };
        let then = of_file.chain(of_dirs).find(was_it)?;
        Some(Names { now, then })
    }

    /// Fails if the past under a former name would go to guests whose directory it was not in.
    pub(crate) fn check_for_guests(&self, cx: &Context, names: &Names, until: u64) -> Result<(), Problem> {
        let view = View::new(self.tree, self.replica);
        let name_now = |dir: RelPath| view.last_name(cx, &dir, until).map_or(dir, |last| last.path);
        for guests in guest_dirs::parts_in(self.replica).into_values().map(|name| name.path) {
            let shared = match (guests.holds(&names.now), names.now.holds(&guests)) {
                (true, _) => &names.now,
                (false, true) => &guests,
                (false, false) => continue,
            };
            let then = names.then(shared);
            if !then.ancestors().chain([then.clone()]).any(|dir| name_now(dir) == guests) {
                let what = format!(
                    "Guests get `{}`, and would get the past of `{}`, which was not for them.",
                    show(shared),
                    show(&then)
                );
                let hint = "Nothing was changed. `--to DIR` writes a copy, from which you can take what they may see.";
                return Err(Problem::new(ProblemCode::Forbidden, what, hint));
            }
        }
        Ok(())
    }

    /// Does the same as [`Self::paths_in`], and adds the paths that the tops had only under their former names.
    pub(crate) fn paths_under_both(
        &self,
        names: &Names,
        tops: &[RelPath],
        after: Option<&RelPath>,
        most: usize,
    ) -> Vec<RelPath> {
        let former_tops = Vec::from_iter(tops.iter().map(|top| names.then(top)));
        let former = self.paths_in(&former_tops, after.map(|it| names.then(it)).as_ref(), most);
        let all = self.paths_in(tops, after, most).into_iter().chain(former.iter().map(|it| names.now(it)));
        BTreeSet::from_iter(all).into_iter().take(most).collect()
    }
}
