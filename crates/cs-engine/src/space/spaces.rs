//! The spaces of this device, and how a request finds the one that it means.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use cs_folder::RelPath;
use cs_identity::SpaceId;
use cs_proto::api::{Problem, ProblemCode};
use cs_proto::wire::MAX_SPACES;

use crate::base::answer::{not_found, rel_path};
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
        let is_name = self.values().any(|space| Some(space.name.as_str()) == named);
        let fits = |space: &&Space| match named {
            None => guests::outer_of(self, space).is_none(),
            Some(name) if is_name => space.name == name,
            Some(start) => space.id.to_string().starts_with(start),
        };
        let mut found = self.values().filter(fits);
        match (found.next(), found.next(), named) {
            (Some(space), None, _) => Ok(space.id),
            (None, _, Some(name)) => Err(not_found(
                format!("There is no space called `{name}`."),
                "`cosync status` lists the spaces of this device.",
            )),
            (None, _, None) => Err(not_found(
                "This device has no space yet.".to_owned(),
                "`cosync share DIR` makes one, `cosync join CODE DIR` joins one.",
            )),
            (Some(_), Some(_), Some(name)) => Err(Problem::new(
                ProblemCode::Usage,
                format!("`{name}` means more than one space."),
                "Name it by more characters of its ID: `cosync status --json` shows them.",
            )),
            (Some(_), Some(_), None) => {
                let mut names: Vec<&str> = self.listed().map(|space| space.name.as_str()).collect();
                names.sort_unstable();
                Err(Problem::new(
                    ProblemCode::Usage,
                    format!("This device has more than one space: {}.", names.join(", ")),
                    "Choose one with `--space NAME`, or go to its folder.",
                ))
            }
        }
    }

    pub(crate) fn locate(&self, named: Option<&str>, path: String) -> Result<(SpaceId, RelPath), Problem> {
        Ok((self.find(named)?, rel_path(path)?))
    }

    /// Returns the space with this name, if its folder works.
    pub(crate) fn find_ready(&self, named: Option<&str>) -> Result<SpaceId, Problem> {
        let id = self.find(named)?;
        self[&id].files.check_ready().map(|()| id)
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
