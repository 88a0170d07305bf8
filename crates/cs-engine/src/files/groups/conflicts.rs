//! Lists the conflicts of groups, and turns a person's decision into versions (NODE-60).

use cs_folder::RelPath;
use cs_identity::Rights;
use cs_proto::api::{self, Problem, ProblemCode};

use crate::base::answer::no_such_side;
use crate::base::context::Context;
use crate::base::text::show;
use crate::files::View;
use crate::files::groups::kinds::{Kind, Role};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::review::{Action, Sealing};
use crate::files::groups::{Groups, Members};
use crate::files::tree::Totals;

impl Groups {
    /// Returns the roots of the groups in conflict.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = &RelPath> {
        self.active.iter().filter(|root| self.is_in_conflict(root))
    }

    fn is_in_conflict(&self, root: &RelPath) -> bool {
        // Only a device whose folder is ready finds out whether the sides are equal.
        self.progress.get(root).is_some_and(|it| it.is_contested || it.here().is_none())
            && self.ledgers.get(root).is_some_and(|ledger| ledger.tips().len() > 1)
    }

    /// Returns the root of the group in conflict that has a path as a member.
    pub(crate) fn conflict_at(&self, path: &RelPath) -> Option<&RelPath> {
        self.roots.find(path).map(|(root, ..)| root).filter(|root| self.is_in_conflict(root))
    }

    /// Whether the conflict of a single path is not shown, since its group is about to end it.
    pub(crate) fn hides_conflict(&self, path: &RelPath) -> bool {
        self.roots.find(path).is_some_and(|(root, _, (role, _))| match role {
            Role::Working | Role::Setting => self.progress.get(root).is_some_and(|it| it.holds_working),
            _ => self.active.contains(root),
        })
    }

    /// Returns how many paths do not change until a person has decided, and how many of those would
    /// get a file.
    pub(crate) fn count_undecided(&self, view: View<'_>) -> (usize, u64) {
        let (mut paths, mut files) = (0, 0);
        for members in self.conflicts().filter_map(|root| self.members(view, root)) {
            for (_, node, _) in members.unsettled() {
                paths += 1;
                files += node.winner().map_or(0, |head| Totals::of(&head.content).files);
            }
        }
        (paths, files)
    }

    /// Returns the conflict of a group, with one version for each side.
    pub(crate) fn conflict(&self, cx: &Context, view: View<'_>, root: &RelPath) -> Option<api::Conflict> {
        let members = self.members(view, root)?;
        let version = |side: &Sealed| api::Version {
            id: side.id.to_string(),
            author: side.author.to_string(),
            by: None,
            mine: side.author == cx.me,
            unix_ms: changed_ms(side),
            what: members.kind.noun().to_owned(),
        };
        Some(api::Conflict {
            path: show(root),
            versions: self.sides(members).into_iter().map(version).collect(),
        })
    }

    /// Returns the sides of a conflict. The first one is the nearest to what the folder holds.
    fn sides<'a>(&self, members: Members<'a>) -> Vec<&'a Sealed> {
        let here = self.progress.get(members.root).and_then(|it| it.here());
        let mut sides = members.ledger.tips();
        sides.sort_by_key(|side| {
            let follows = here.is_some_and(|here| side.state().changes.includes(&here.changes));
            std::cmp::Reverse((follows, changed_ms(side), side.id))
        });
        sides
    }

    /// Returns the work that ends a conflict, and a text for the person who decided. `seen` has the
    /// IDs of the sides that were shown to that person.
    pub(crate) fn decide(
        &self,
        cx: &Context,
        view: View<'_>,
        root: &RelPath,
        (keep, seen): (&str, Option<&[String]>),
    ) -> Result<(Vec<Action>, String), Problem> {
        let members = self.members(view, root).ok_or_else(|| no_such_side(root, keep))?;
        let sides = self.sides(members);
        let is_unseen = |side: &&Sealed| seen.is_some_and(|seen| !seen.contains(&side.id.to_string()));
        let may_write = |author| view.replica.members.rights_of(cx, author).contains(Rights::WRITE);
        if members.ledger.open().any(|(author, _)| may_write(author)) || sides.iter().any(is_unseen) {
            return Err(Problem::new(
                ProblemCode::Failed,
                format!("`{}` is still changing on one of the devices.", show(root)),
                "Close the programs that write to it, let the devices sync, and decide again.",
            ));
        }
        let kept = match keep {
            "mine" | "both" => sides.first(),
            "theirs" => sides.get(1),
            "newest" => sides.iter().max_by_key(|side| (changed_ms(side), side.id)),
            prefix => sides.iter().find(|side| !prefix.is_empty() && side.id.to_string().starts_with(prefix)),
        };
        let kept = *kept.ok_or_else(|| no_such_side(root, keep))?;
        let (mut actions, mut names) = (Vec::new(), Vec::new());
        for side in sides.iter().filter(|side| side.id != kept.id) {
            let copy = members.copy_of(cx, side);
            names.extend(copy.first().map(|(version, _)| format!("`{}`", show(&version.path))));
            actions.extend(copy.into_iter().map(Action::Write));
        }
        let (writes, state) = members.decide(cx, &sides, kept);
        actions.extend(writes.into_iter().map(Action::Write));
        let here = self.progress.get(root).and_then(|it| it.here());
        let is_here = here.is_some_and(|here| here.changes == kept.state().changes);
        actions.push(Action::Seal(Sealing { root: root.clone(), state, is_major: true, is_here }));
        let others = match members.kind {
            Kind::Git => {
                " The other side's branches stay below `refs/cosync/`: `git log --all` shows them.".into()
            }
            Kind::Sqlite if names.is_empty() => String::new(),
            Kind::Sqlite => format!(" The other side is in {} now.", names.join(" and ")),
        };
        Ok((actions, format!("`{}` gets version {} on all devices.{others}", show(root), kept.id.short())))
    }
}

/// Returns when the state of a side was last changed, in Unix milliseconds.
fn changed_ms(side: &Sealed) -> u64 {
    side.state().changes.iter().map(|(_, clock)| clock >> 16).max().unwrap_or(0)
}
