//! Follows the advice of `status` that changes a folder, so that the model must know of it.

use std::time::Duration;

use cs_proto::api::{Entry, Request, WithheldAction};

use super::{Stage, dir};
use crate::generator::{GUEST_DIR, GUEST_SPACE, guest_dir_of};
use crate::{Onto, Violation};

/// The file with which a user makes a new directory for guests.
pub(super) const FOR_GUESTS: &str = "g/again";

impl Stage {
    /// Returns whether there was any advice.
    pub(super) fn mend_folders(&mut self) -> Result<bool, Violation> {
        self.observe()?;
        Ok(self.judge_altered()
            || self.remove_strays()
            || self.share_files_saved_elsewhere()
            || self.give_guests_a_directory()?)
    }

    /// Answers the question whether a file is damaged, or was edited by a program that keeps times. Only a device
    /// without an index may ask that, or one whose new file has the size and the time of another.
    pub(super) fn judge_altered(&mut self) -> bool {
        let mut has_any = false;
        for (node, space) in Vec::from_iter(self.roles.keys().copied()) {
            let mut asked = self.let_pass(node, space, None, WithheldAction::List).altered;
            asked.retain(|path| self.model.without_index.contains(&node) || self.model.twins.contains(path));
            for path in asked {
                let mut listing = self.model.listings.get(&(node, space)).into_iter().flatten();
                let is_damage = |mark| self.model.saves.get(mark).is_some_and(|save| save.is_damage);
                has_any |= if listing.any(|(mark, there)| *there == path && is_damage(mark)) {
                    let revert = Request::Revert { space: self.space_of(node, space), path };
                    matches!(self.world.ask_now(node, revert), Some(Ok(_)))
                } else {
                    !self.let_pass(node, space, Some(path), WithheldAction::Allow).altered.is_empty()
                };
            }
        }
        has_any
    }

    /// Removes the groups that users have made in the place of one that they had freed, or that was coming back
    /// after a lost index or a salvage.
    fn remove_strays(&mut self) -> bool {
        let mut has_any = false;
        for node in &(&self.world.ledger.freeing | &self.model.without_index) | &self.model.salvaged {
            for (space, id) in self.spaces.clone() {
                let problems =
                    self.world.spaces(node).into_iter().filter(|it| it.id == id).flat_map(|it| it.problems);
                for stray in problems.filter(|it| it.why.ends_with("rename or remove this one")) {
                    has_any |= self.delete((node, space), &stray.path);
                    self.model.removed_commits.extend(crate::programs::commit_at(&stray.path));
                }
            }
        }
        has_any
    }

    /// Gives up the versions that no member has. Without an index, a device cannot know that its user has deleted or
    /// overwritten them, and damage may take the only copy. No device can know that a member was destroyed, so a restore
    /// waits for it. The model still misses each save that no user has replaced.
    pub(super) fn give_up_lost_versions(&mut self) -> bool {
        let mut has_any = false;
        for (id, members) in self.world.members() {
            let has_fault =
                self.world.ledger.damages > 0 || self.destroyed > 0 && self.done.contains("Restore");
            // The content may have stayed in the directory that guests had before.
            let has_moved = self.moves_for_guests > 0 && self.spaces.get(&GUEST_SPACE) == Some(&id);
            let may_lose = |node| has_fault || has_moved || self.model.without_index.contains(node);
            let Some(&(node, _)) = members.iter().find(|(node, _)| may_lose(node)) else { continue };
            let mut lost = self.world.entries(node, &id);
            lost.retain(|it| it.pending);
            // A keeper lists no files.
            for (member, _) in members.iter().filter(|(_, it)| it.keeps.is_none()) {
                let entries = self.world.entries(*member, &id);
                lost.retain(|lost| {
                    entries.iter().any(|it| it.path == lost.path && (it.pending || it.elsewhere))
                });
            }
            for Entry { path, conflict, .. } in lost {
                let space = Some(id.clone());
                if conflict && members.len() > 1 {
                    // The sides of the others go.
                    self.world.ledger.decided.insert(path.clone());
                }
                let request = match conflict {
                    true => Request::Resolve { space, path, keep: "mine".into() },
                    // A part of a repository goes only with the whole.
                    false => Request::Delete {
                        space,
                        paths: path.split_inclusive("/.git").take(1).map(Into::into).collect(),
                    },
                };
                has_any |= matches!(self.world.ask(node, request), Ok(Ok(_)));
            }
        }
        has_any
    }

    /// Saves the files again that guests do not get, since they are from another directory of the same name.
    fn share_files_saved_elsewhere(&mut self) -> bool {
        let Some(id) = self.spaces.get(&GUEST_SPACE).cloned() else { return false };
        for (node, part) in self.world.members().remove(&id).unwrap_or_default() {
            let notice =
                part.problems.iter().find_map(|it| it.why.split_once("another directory of that name: "));
            let names = notice.and_then(|(_, names)| names.split(". ").next()?.split(" and ").next());
            let top = part.folder.as_deref().and_then(|folder| folder.strip_prefix(&format!("{}/", dir(0))));
            if let Some((top, names)) = top.zip(names) {
                // Nobody saves a repository or a directory again, so those move out.
                let mut has_any = false;
                for name in names.split([',', ' ']).filter(|it| !it.is_empty()) {
                    has_any |= match name.split_once("/.git") {
                        Some((repository, _)) => {
                            self.rename((node, 0), &format!("{top}/{repository}"), "r9", Onto::FreeName)
                        }
                        None if names.contains(&format!("{name}/")) => {
                            self.rename((node, 0), &format!("{top}/{name}"), "d9", Onto::FreeName)
                        }
                        None if name.ends_with(".cosyncignore") => {
                            self.ignore((node, 0), &format!("{top}/{name}"), "unused", true)
                        }
                        None => self.write((node, 0), &format!("{top}/{name}"), 100),
                    };
                }
                return has_any;
            }
        }
        false
    }

    /// Runs `cosync move` for guests whose directory a user has deleted.
    fn give_guests_a_directory(&mut self) -> Result<bool, Violation> {
        let is_rewound = self.world.ledger.rewound.iter().any(|path| guest_dir_of(path) == Some(path));
        let Some(id) = self.spaces.get(&GUEST_SPACE).cloned() else { return Ok(false) };
        let hosts = self.world.members().remove(&id).unwrap_or_default();
        let asks = |why: &str| why.contains("`cosync move") || why.contains("this is not the shared folder");
        let asking = hosts.iter().find(|(_, it)| it.problems.iter().any(|it| asks(&it.why)));
        let Some(&(node, _)) = asking.filter(|_| self.model.may_have_lost_guest_dir || is_rewound) else {
            return Ok(false);
        };
        self.moves_for_guests += 1;
        self.model.vacated.clear();
        self.model.saves.values_mut().for_each(|save| save.is_beside_guests = false);
        self.write((node, 0), FOR_GUESTS, 100);
        self.world.run_for(Duration::from_secs(10))?;
        let request = Request::Move { space: Some(id), folder: format!("{}/{GUEST_DIR}", dir(0)) };
        Ok(self.world.ask(node, request)?.is_ok())
    }
}
