//! The directory and the four nodes of the demo. Dropping them cleans up.

use std::path::{Path, PathBuf};

use cs_proto::api::{Problem, ProblemCode};
use cs_store::{DirDisk, Disk};

use crate::commands::demo::actor::Actor;
use crate::system;
use crate::text::words;

/// Free disk space that the demo needs, in bytes: for two folders with their large files, and for
/// replaced versions.
const ROOM: u64 = 1 << 30;

/// The nodes and their folders. Dropping it kills the nodes and removes the directory.
#[derive(Debug)]
pub(crate) struct Stage {
    // The order of the fields is the order of dropping: first the nodes, then their directory.
    pub(crate) alice: Actor,
    pub(crate) bob: Actor,
    pub(crate) carol: Actor,
    pub(crate) lighthouse: Actor,
    /// The present step, from 1.
    pub(crate) step: u8,
    plant: Option<u8>,
    /// The invitation for Bob, after step 2.
    pub(crate) invitation: String,
    root: Root,
}

impl Stage {
    /// Creates the directory. No node runs yet.
    pub(crate) fn set_up(plant: Option<u8>, keep: bool) -> Result<Self, Problem> {
        let root = Root::make(keep)?;
        let actor = |name| Actor::new(name, &root.path);
        Ok(Self {
            alice: actor("alice"),
            bob: actor("bob"),
            carol: actor("carol"),
            lighthouse: actor("lighthouse"),
            step: 0,
            plant,
            invitation: String::new(),
            root,
        })
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root.path
    }

    /// Returns whether the directory is kept.
    pub(crate) fn keeps(&self) -> bool {
        self.root.keep
    }

    /// Returns whether this step has to cause a fault, which its check must find.
    pub(crate) fn plants(&self) -> bool {
        self.plant == Some(self.step)
    }

    /// Returns the name of the device with this ID.
    pub(crate) fn name_of(&self, id: &str) -> &'static str {
        let actors = [&self.alice, &self.bob, &self.carol, &self.lighthouse];
        actors.into_iter().find(|actor| actor.id == id).map_or("a stranger", |actor| actor.name)
    }

    /// Describes the nodes that ended unexpectedly.
    pub(crate) fn obituaries(&mut self) -> String {
        [&mut self.lighthouse, &mut self.alice, &mut self.bob, &mut self.carol]
            .into_iter()
            .filter_map(Actor::obituary)
            .collect()
    }
}

/// A directory that only this user can read. It is removed when dropped.
#[derive(Debug)]
struct Root {
    path: PathBuf,
    keep: bool,
}

impl Root {
    fn make(keep: bool) -> Result<Self, Problem> {
        let base = std::env::temp_dir();
        let refused = |why: String| {
            let what = format!("The demo cannot use {}: {why}.", base.display());
            Problem::new(
                ProblemCode::Disk,
                what,
                format!("Set the variable {} to another directory.", system::TEMP_VARIABLE),
            )
        };
        // Nodes report paths with symbolic links resolved, and `/tmp` is such a link on some
        // systems.
        let base = system::canonical(&base).map_err(|error| refused(error.to_string()))?;
        let space = DirDisk::new(&base).ok().and_then(|disk| disk.free_and_total());
        if let Some((free @ ..ROOM, _)) = space {
            return Err(refused(format!("{} are free, it needs {}", words::size(free), words::size(ROOM))));
        }
        let path = base.join(format!("cosync-demo-{}", std::process::id()));
        system::create_dir(&path, 0o700).map_err(|error| refused(error.to_string()))?;
        Ok(Self { path, keep })
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        if !self.keep {
            // If this fails, the system removes the temporary files later.
            let _ = std::fs::remove_dir_all(&self.path);
        }
    }
}
