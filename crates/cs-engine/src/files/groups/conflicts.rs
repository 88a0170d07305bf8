//! Lists the conflicts of groups, and turns a person's decision into versions (NODE-60).

use std::collections::BTreeSet;

use cs_folder::{Content, RelPath};
use cs_identity::Rights;
use cs_merge::git::Repository;
use cs_proto::api::{self, Problem, ProblemCode};

use crate::base::answer::no_such_side;
use crate::base::context::Context;
use crate::base::text::{NAMED, named, show};
use crate::files::View;
use crate::files::groups::diverging::ids;
use crate::files::groups::kinds::{Kind, Role};
use crate::files::groups::ledger::Sealed;
use crate::files::groups::marks::{Weight, seals_path};
use crate::files::groups::progress::Progress;
use crate::files::groups::refs::{GitSides, Outcome, Refs};
use crate::files::groups::review::{Action, Sealing};
use crate::files::groups::sides::{content, data_of, has_same_data, joined};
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

    /// Returns the path whose next version may end the change or the divergence of a path's group.
    pub(crate) fn awaited_seal(&self, path: &RelPath) -> Option<RelPath> {
        let (root, ..) = self.roots.find(path)?;
        let ledger = self.ledgers.get(root)?;
        let is_open = ledger.open().any(|(_, weight)| weight == Weight::Major);
        seals_path(root).filter(|_| is_open || ledger.tips().len() > 1)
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
        let at_rest =
            self.conflicts().filter(|root| self.progress.get(root).is_none_or(|it| !it.first_side.is_due()));
        for members in at_rest.filter_map(|root| self.members(view, root)) {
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
        let tips = members.ledger.tips();
        let refs = self.refs(root, &tips).and_then(|it| {
            let git = GitSides::new(cx, members, &tips)?;
            let read = git.read(&it.texts)?;
            Some((read.merge(git.is_bare()).err().unwrap_or_default(), read))
        });
        let version = |side: &Sealed| {
            let detail = match (&refs, tips.iter().position(|tip| tip.id == side.id)) {
                (Some((disputed, read)), Some(at)) => describe(&read.sides()[at], disputed),
                _ if members.exists_on(cx, side) => String::new(),
                _ => members
                    .new_root(cx, side)
                    .map_or(", deleted".into(), |to| format!(", renamed to {}", show(&to))),
            };
            api::Version {
                id: side.id.to_string(),
                author: side.author.to_string(),
                by: None,
                mine: side.author == cx.me,
                unix_ms: side.changed_ms(),
                what: format!("{}{detail}", members.kind.noun()),
            }
        };
        Some(api::Conflict {
            path: show(root),
            versions: self.sides(members).into_iter().map(version).collect(),
        })
    }

    fn refs(&self, root: &RelPath, tips: &[&Sealed]) -> Option<&Refs> {
        self.progress.get(root)?.refs_of(tips)
    }

    /// Returns the sides of a conflict. The first one is the nearest to what the folder holds.
    fn sides<'a>(&self, members: Members<'a>) -> Vec<&'a Sealed> {
        let here = self.progress.get(members.root).and_then(|it| it.here());
        let mut sides = members.ledger.tips();
        sides.sort_by_key(|side| {
            let follows = here.is_some_and(|here| side.state().changes.includes(&here.changes));
            std::cmp::Reverse((follows, side.changed_ms(), side.id))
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
        let (tips, is_open) =
            (members.ledger.tips(), members.ledger.open().any(|(author, _)| may_write(author)));
        let refs = self.refs(root, &tips);
        if is_open
            || sides.iter().any(is_unseen)
            || refs.is_none() && self.readings.is_reading(root, &ids(&tips))
        {
            return Err(Problem::new(
                ProblemCode::Failed,
                format!("`{}` is still changing on one of the devices.", show(root)),
                "Close the programs that write to it, let the devices sync, and decide again.",
            ));
        }
        let kept = match keep {
            "mine" | "both" => sides.first(),
            "theirs" => sides.get(1),
            "newest" => sides.iter().max_by_key(|side| (side.changed_ms(), side.id)),
            prefix => sides.iter().find(|side| !prefix.is_empty() && side.id.to_string().starts_with(prefix)),
        };
        let kept = *kept.ok_or_else(|| no_such_side(root, keep))?;
        let at = tips.iter().position(|tip| tip.id == kept.id).unwrap_or_default();
        let actions = members
            .keep(cx, &tips, at, self.progress.get(root).unwrap_or(&Progress::default()))
            .ok_or_else(|| {
                let what = format!(
                    "The branches of a side of `{}` could not be read, and would be lost.",
                    show(root)
                );
                Problem::new(
                    ProblemCode::Unreachable,
                    what,
                    "Connect the device that has it. If that is lost, revoke it.",
                )
            })?;
        let text = format!(
            "`{}` gets version {} on all devices.{}",
            show(root),
            kept.id.short(),
            members.effects(cx, &tips, at, &actions)
        );
        Ok((actions, text))
    }
}

impl Members<'_> {
    /// Returns the actions of a decision for one side. `None` if it would lose refs that may still be read.
    pub(super) fn keep(
        &self,
        cx: &Context,
        sides: &[&Sealed],
        kept: usize,
        progress: &Progress,
    ) -> Option<Vec<Action>> {
        let git = progress.refs_of(sides).zip(GitSides::new(cx, *self, sides));
        let outcome = git
            .as_ref()
            .and_then(|(refs, git)| git.combine(&refs.texts, &git.read(&refs.texts)?, Some(kept)));
        let (others, mut state) = (sides.iter().filter(|side| side.id != sides[kept].id), joined(sides));
        let has_reftable =
            RelPath::under(Some(self.root), b"reftable").is_ok_and(|it| self.view.tree.has(&it));
        let may_write =
            |side: &&Sealed| self.view.replica.members.rights_of(cx, &side.author).contains(Rights::WRITE);
        let is_copied = self.is_copied(cx, sides[kept]);
        if outcome.is_none()
            && has_reftable
            && !is_copied
            && others.clone().any(|it| may_write(it) && self.exists_on(cx, it))
        {
            return None;
        }
        for (device, clock) in sides.iter().flat_map(|side| side.state().changes.iter()) {
            if clock > sides[kept].state().changes.of(device) && self.exists_on(cx, sides[kept]) {
                state.overruled.raise(device, clock);
            }
        }
        let copies = Vec::from_iter(others.filter(|_| is_copied).filter_map(|side| self.copy_of(cx, side)));
        let new_root = copies.first().and_then(|(name, _)| self.root.moved(&self.whole_name(), name));
        let Outcome { contents, made } = outcome.unwrap_or_default();
        let is_kept = |(path, content): (&RelPath, &Content)| {
            let own = self.view.tree.node(path).and_then(|node| self.version_of(cx, sides[kept], path, node));
            !matches!(self.part(path), Some((Role::State, _)))
                || has_same_data(own.as_ref().map(|it| &it.content), Some(content))
        };
        let is_here = progress.here().is_some_and(|it| it.changes == sides[kept].state().changes)
            && contents.iter().all(is_kept);
        let combined = self.left_for(self.combined(cx, sides, Some(kept), contents), new_root.as_ref());
        let writes = copies.into_iter().flat_map(|(_, writes)| writes).chain(combined);
        let seal = Action::Seal(Sealing { root: self.root.clone(), state, is_major: true, is_here });
        Some([Action::Keep(made)].into_iter().chain(writes.map(Action::Write)).chain([seal]).collect())
    }

    /// Whether the other sides get names of their own, since the kept one has no room for them.
    fn is_copied(&self, cx: &Context, kept: &Sealed) -> bool {
        self.kind == Kind::Sqlite || !self.exists_on(cx, kept)
    }

    /// Returns what a decision does to the other sides and to the working files, for the person who made it.
    fn effects(&self, cx: &Context, sides: &[&Sealed], kept: usize, actions: &[Action]) -> String {
        let others = sides.iter().filter(|side| side.id != sides[kept].id);
        if self.is_copied(cx, sides[kept]) {
            let names = others.filter_map(|side| self.copy_of(cx, side)).map(|(name, _)| show(&name));
            return names.map(|name| format!(" The other side is in `{name}` now.")).collect();
        }
        let mut changes: [Vec<RelPath>; 3] = Default::default();
        let written: BTreeSet<&RelPath> = actions
            .iter()
            .filter_map(|it| if let Action::Write((it, _)) = it { Some(&it.path) } else { None })
            .collect();
        self.visit(self.whole(), |path, node, role| {
            if role == Role::Working && (written.contains(&path) || node.needs_change()) && !node.is_dir() {
                let of = |side: &&Sealed| data_of(content(&self.version_of(cx, side, &path, node)));
                let own = of(&sides[kept]);
                let other = others.clone().map(of).find(|other| *other != own);
                let at = other
                    .map(|other| [own, other].iter().position(|it| *it == Content::Deleted).unwrap_or(2));
                at.into_iter().for_each(|at| changes[at].push(path.clone()));
            }
        });
        let listed = changes
            .iter()
            .zip(["loses", "gets", "gets the kept version of"])
            .filter(|(it, _)| !it.is_empty());
        let listed =
            Vec::from_iter(listed.map(|(paths, verb)| format!("{verb} {}", named(&Vec::from_iter(paths)))));
        let files = format!(" Its working tree {}. Files that it has not committed stay.", listed.join("; "));
        let commits = "The other side's commits stay, on their branches or below `refs/cosync/`: `git log --all` shows them.";
        format!(" {commits}{}", if listed.is_empty() { "" } else { &files })
    }
}

/// Returns the checkout of a side, and its values of the refs that are in dispute.
fn describe(side: &Repository, disputed: &[Vec<u8>]) -> String {
    let head = side.describe(b"HEAD");
    let is_other = |name: &&Vec<u8>| {
        let branch =
            name.strip_prefix(b"refs/heads/").map(|it| format!("{} at ", String::from_utf8_lossy(it)));
        *name != b"HEAD" && branch.is_none_or(|branch| !head.starts_with(&branch))
    };
    let others = disputed.iter().filter(is_other).take(NAMED);
    let others = others.map(|name| format!("; {}: {}", String::from_utf8_lossy(name), side.describe(name)));
    format!(", {head}{}", others.collect::<String>())
}
