//! Follows the advice that nodes give when only a person can end a wait.

use cs_folder::{RelPath, Rename, Vfs};
use cs_proto::api::{Reply, Request, Space};

use crate::model::may_be_ignored;
use crate::scene::path;
use crate::world::World;

impl World {
    /// Makes the choices that are open on one member of each space. Returns whether there were any.
    pub(crate) fn follow_advice(&mut self) -> bool {
        let mut has_chosen = false;
        for members in self.members().into_values() {
            if let [(last, space)] = &members[..]
                && space.problems.iter().any(|it| it.why.contains("`cosync device take-over`"))
            {
                has_chosen |= matches!(self.ask_now(*last, Request::TakeOver), Some(Ok(_)));
            }
            has_chosen |= members.iter().any(|(node, space)| self.restore_groups(*node, space))
                || members.iter().any(|(node, space)| self.delete_missing(*node, space));
            has_chosen |=
                members.first().is_some_and(|(node, space)| self.make_way_for_documents(*node, space));
        }
        has_chosen
    }

    /// Decides the conflicts of repositories and databases. Until then, each folder keeps its own state.
    pub(crate) fn decide_groups(&mut self) {
        for (id, members) in self.members() {
            let Some(&(node, _)) = members.iter().find(|(_, space)| space.conflicts > 0) else { continue };
            let listed = self.ask_now(node, Request::Conflicts { space: Some(id.clone()), path: None });
            let Some(Ok(Reply::Conflicts { conflicts })) = listed else { continue };
            for path in conflicts
                .into_iter()
                .map(|it| it.path)
                .filter(|it| it.ends_with(".git") || it.ends_with(".db"))
            {
                self.ledger.decided.insert(path.clone());
                self.ask_now(node, Request::Resolve { space: Some(id.clone()), path, keep: "newest".into() });
            }
        }
    }

    /// Goes back to the repositories and databases in a folder, if `status` says that a restored disk has taken their
    /// last changes.
    fn restore_groups(&mut self, node: usize, space: &Space) -> bool {
        let Some(dir) = space.folder.as_ref().filter(|_| !self.ledger.set_back.is_empty()) else {
            return false;
        };
        let notice = space.problems.iter().find_map(|it| it.why.split_once("is on no connected device: "));
        let names = notice.into_iter().flat_map(|(_, names)| names.split([',', ' ']));
        let mut has_any = false;
        for root in names.map(|it| it.trim_end_matches('.')) {
            let anchor = match root.rsplit_once('.') {
                Some((_, "git")) => format!("{root}/HEAD"),
                Some((_, "db")) => root.to_owned(),
                _ => continue,
            };
            if self.directory(node, dir).is_some_and(|vfs| vfs.stat(&path(&anchor)).is_ok()) {
                self.ledger.decided.insert(root.to_owned());
                let request =
                    Request::Restore { space: Some(space.id.clone()), path: root.into(), version: None };
                has_any |= matches!(self.ask_now(node, request), Some(Ok(_)));
            }
        }
        has_any
    }

    /// Deletes missing files whose only copy may be gone. Either their author was restored or
    /// revoked, or a user chose a side of a conflict that another user had just overwritten. Or
    /// the file is ignored where its content was.
    fn delete_missing(&mut self, node: usize, space: &Space) -> bool {
        let revoked = self.ledger.revoked.iter().map(|(_, node)| node);
        let gone: Vec<String> =
            revoked.chain(&self.ledger.set_back).map(|author| self.id(*author).to_string()).collect();
        let entries = self.entries(node, &space.id);
        // What is left of a deleted repository goes only as a whole, and so does one that has never arrived.
        let named = |path: &String| match path.split_once(".git/") {
            Some((top, _)) if entries.iter().all(|it| it.pending || it.path != format!("{top}.git/HEAD")) => {
                format!("{top}.git")
            }
            _ => path.clone(),
        };
        let is_chosen = |path: &String| self.ledger.decided.contains(path) || path.contains(" (version ");
        let is_ignored = |path: &str| self.ledger.has_ignore_files && may_be_ignored(path);
        let missing = entries.iter().filter(|it| {
            it.pending && (gone.contains(&it.author) || is_chosen(&it.path) || is_ignored(&it.path))
        });
        let paths: Vec<String> = missing.map(|entry| named(&entry.path)).collect();
        if let Some(stamps) = &mut self.ledger.stamps {
            paths.iter().for_each(|path| stamps.decided(path));
        }
        self.ledger.decided.extend(paths.iter().cloned());
        let space = Some(space.id.clone());
        !paths.is_empty() && matches!(self.ask_now(node, Request::Delete { space, paths }), Some(Ok(_)))
    }

    /// Renames files that have the name of a document. A restored machine shares the text of a
    /// document as a file if nobody has told it of the document in time. So does a machine whose user
    /// renames and edits that text before a scan.
    fn make_way_for_documents(&mut self, node: usize, space: &Space) -> bool {
        let Some(dir) = &space.folder else { return false };
        let mut has_renamed = false;
        for problem in space.problems.iter().filter(|it| it.why.starts_with("a document and a file")) {
            if self.ledger.set_back.is_empty() && self.ledger.arrived.get(&problem.path) != Some(&true) {
                continue;
            }
            let names =
                [problem.path.as_str(), &format!("{} as a file {}", problem.path, self.now().as_secs())];
            let [Ok(from), Ok(to)] = names.map(RelPath::new) else { continue };
            self.edit(node, dir, &names, |vfs| {
                has_renamed |= vfs.rename(&from, &to, Rename::NoReplace).is_ok()
            });
        }
        has_renamed
    }
}
