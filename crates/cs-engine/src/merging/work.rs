//! The computation of a merge. It may take seconds, so the driver runs it next to the core.

use std::fmt;

use cs_folder::{ChunkKey, RelPath};
use cs_identity::SpaceId;

use crate::files::made::Made;
use crate::merging::plan::Plan;
use crate::merging::reading::Reading;
use crate::merging::rules::Rule;

/// A computation that may take long. It needs nothing of the core, and any thread may run it.
pub struct Work {
    pub(super) ticket: Ticket,
    pub(super) plan: Plan,
    pub(super) rule: Rule,
    pub(super) reading: Reading,
    pub(super) key: ChunkKey,
}

/// The result of a [`Work`], for [`NodeCore::handle_worked`](crate::NodeCore::handle_worked).
pub struct Worked {
    pub(crate) ticket: Ticket,
    /// The merged file. `None` if people have to choose.
    pub(super) made: Option<Made>,
}

/// Names one attempt to merge a path.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) space: SpaceId,
    pub(super) path: RelPath,
    pub(super) number: u64,
}

impl Work {
    /// Does the computation. The result depends only on `self`.
    #[must_use]
    pub fn run(self) -> Worked {
        let Self { ticket, plan, rule, reading, key } = self;
        let made = plan.merge(&ticket.path, rule, &reading).and_then(|bytes| plan.file(&key, &bytes));
        Worked { ticket, made }
    }
}

impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Work").field(&self.ticket).finish()
    }
}

impl fmt::Debug for Worked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Worked").field(&self.ticket).finish()
    }
}
