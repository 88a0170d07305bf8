//! The spaces of this device, and how a request finds the one that it means.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use cs_folder::RelPath;
use cs_identity::{Rights, SpaceId};
use cs_proto::api::{Candidate, ConditionKind, Problem, ProblemCode, Upload, choose_space};
use cs_proto::wire::MAX_SPACES;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::text::show;
use crate::files::FolderState;
use crate::files::reasons::Intent;
use crate::space::{Space, guests};

/// The spaces of this device, by their IDs.
#[derive(Default)]
pub(crate) struct Spaces(BTreeMap<SpaceId, Space>);

impl Spaces {
    /// Returns the directory of a space.
    pub(crate) fn folder_of(&self, id: &SpaceId) -> Option<&PathBuf> {
        self.get(id)?.files.dir.as_ref()
    }

    /// Returns the space with this name, or with this ID prefix. Without a name, returns the only
    /// space that is not a part of another.
    pub(crate) fn find(&self, named: Option<&str>) -> Result<SpaceId, Problem> {
        let candidates = self.values().map(|space| Candidate {
            id: space.id,
            name: &space.name,
            is_inner: guests::outer_of(self, space).is_some(),
            is_listed: !space.guest_share.is_hidden(),
        });
        choose_space(candidates, named)
    }

    pub(crate) fn locate(&self, named: Option<&str>, path: String) -> Result<(SpaceId, RelPath), Problem> {
        let id = self.find(named)?;
        Ok((id, self[&id].tree.path_shown_as(path)?))
    }

    /// Returns the space with this name, if its folder works.
    pub(crate) fn find_ready(&self, named: Option<&str>) -> Result<SpaceId, Problem> {
        let id = self.find(named)?;
        self[&id].files.check_ready().map(|()| id)
    }

    /// Returns the space with this name, if this device may add a file to its folder.
    pub(crate) fn find_writable(&self, cx: &Context, named: Option<&str>) -> Result<SpaceId, Problem> {
        let space = &self[&self.find(named)?];
        if let FolderState::Failed(why) = &space.files.state {
            return Err(Problem::new(ProblemCode::Folder, ConditionKind::FolderFailed.summary(), why));
        }
        if space.files.dir.is_none() {
            space.files.check_ready()?;
        }
        let may_write = space.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE);
        if may_write { Ok(space.id) } else { Err(Fault::Forbidden.into()) }
    }

    /// The same for a piece of an upload. One that replaces a file waits for what any other write waits for.
    pub(crate) fn permit_upload(&self, cx: &Context, piece: &Upload) -> Result<SpaceId, Problem> {
        let space = &self[&self.find_writable(cx, piece.space.as_deref())?];
        let path = piece.path.as_deref().and_then(|path| RelPath::new(path).ok());
        if let Some(path) = path.filter(|_| piece.replaces && space.files.is_open())
            && let Some(wait) = space.files.foresee(&space.tree, Intent::Write, &path)
        {
            let what = format!("`{}` cannot be replaced now: {wait}.", show(&path));
            return Err(Problem::new(
                ProblemCode::Folder,
                what,
                "Try again. `cosync status` names what waits.",
            ));
        }
        Ok(space.id)
    }

    pub(crate) fn named_or_all(&self, named: Option<&str>) -> Result<Vec<SpaceId>, Problem> {
        match named {
            Some(_) => Ok(vec![self.find(named)?]),
            None => Ok(self.keys().copied().collect()),
        }
    }

    pub(crate) fn space_in(&self, dir: &Path) -> Option<SpaceId> {
        self.values().find(|space| space.files.dir.as_deref() == Some(dir)).map(|space| space.id)
    }

    pub(crate) fn free_name(&self, dir: &Path) -> String {
        let base = dir.file_name().map_or_else(|| "space".to_owned(), |n| n.to_string_lossy().into_owned());
        let taken = |name: &str| self.values().any(|s| s.name == name);
        let numbered = (2..).map(|n| format!("{base}-{n}"));
        std::iter::once(base.clone()).chain(numbered).find(|n| !taken(n)).unwrap_or(base)
    }

    /// Refuses one more space if a hello could not name it.
    pub(crate) fn check_room(&self) -> Result<(), Problem> {
        if self.len() < MAX_SPACES {
            return Ok(());
        }
        let what = format!("This device has {MAX_SPACES} spaces, which is the limit.");
        Err(Problem::new(ProblemCode::Usage, what, "Leave one first: `cosync leave --space NAME`."))
    }

    /// Returns the spaces that the user sees.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &Space> {
        self.values().filter(|space| !space.guest_share.is_hidden())
    }

    /// Returns the spaces of which this device is not a keeper.
    pub(crate) fn readable(&self) -> Vec<&Space> {
        self.listed().filter(|space| !space.keepers.is_keeper()).collect()
    }
}

impl Deref for Spaces {
    type Target = BTreeMap<SpaceId, Space>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Spaces {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
