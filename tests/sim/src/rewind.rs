//! Rewinds a space by the calls that `cosync restore --at` makes.

use cs_proto::api::{Call, Obstacle, PastEntry, PastQuery, PastSelection, Request, Response, Rewind};
use cs_proto::build;

use crate::Violation;
use crate::world::World;

/// A rewind that a user has seen, and not confirmed yet.
#[derive(Debug)]
pub struct Preview {
    /// The changed paths.
    pub entries: Vec<PastEntry>,
    /// The call with all steps.
    pub rewind: Rewind,
}

impl World {
    /// Returns the time that a machine's wall clock shows.
    #[must_use]
    pub fn unix_ms(&self, node: usize) -> u64 {
        self.machines[node].unix_ms(self.now())
    }

    /// Plans a rewind of a whole space. `None` if the node refuses, or the space had no history yet.
    ///
    /// # Errors
    /// The first violation that the world's checks find while the old content is read.
    pub fn preview(
        &mut self,
        node: usize,
        space: Option<String>,
        at_unix_ms: u64,
    ) -> Result<Option<Preview>, Violation> {
        self.check_past(node, build!(PastQuery { space, at_unix_ms, select: PastSelection::Changed }))
    }

    /// Undoes the last change of a database or repository, if all its earlier content can be read.
    ///
    /// # Errors
    /// As for [`World::preview`].
    pub fn restore_group(&mut self, node: usize, path: &str) -> Result<(), Violation> {
        let query = build!(PastQuery { path: Some(path.into()), select: PastSelection::Restored });
        if self
            .check_past(node, query)?
            .is_some_and(|it| it.entries.iter().all(|entry| entry.obstacle.is_none()))
        {
            self.ask_now(node, Request::Restore { space: None, path: path.into(), version: None });
        }
        Ok(())
    }

    /// Lists paths and reads their old content. `None` if the node refuses.
    ///
    /// # Errors
    /// As for [`World::preview`].
    pub fn check_past(&mut self, node: usize, mut query: PastQuery) -> Result<Option<Preview>, Violation> {
        let (space, at_unix_ms) = (query.space.clone(), query.at_unix_ms);
        let (mut entries, mut undo_unix_ms, mut has_history) = (Vec::new(), 0, false);
        loop {
            let Some(Ok(Response::Past(page))) = self.call_now(node, Call::Past(query.clone())) else {
                return Ok(None);
            };
            entries.extend(page.entries);
            undo_unix_ms = undo_unix_ms.max(page.now_unix_ms);
            has_history |= page.has_history || query.select == PastSelection::Restored;
            query.after = page.next;
            if query.after.is_none() {
                break;
            }
        }
        for PastEntry { layout, obstacle, .. } in &mut entries {
            match self.read_layout(node, &space, layout) {
                Ok(Some(_)) => {}
                Ok(None) => _ = obstacle.get_or_insert(Obstacle::Unavailable),
                // The node was stopped meanwhile.
                Err(Violation::Down { .. } | Violation::NoAnswer { .. }) => return Ok(None),
                Err(violation) => return Err(violation),
            }
        }
        let accepts = (query.select == PastSelection::Revoked).then_some(true);
        let rewind =
            build!(Rewind { space, at_unix_ms, undo_unix_ms, accepts, steps: Rewind::plan(&mut entries) });
        Ok(has_history.then_some(Preview { entries, rewind }))
    }

    /// Carries out a rewind. Returns all paths that it skipped, or `None` if the node refuses.
    pub fn rewind(&mut self, node: usize, preview: &Preview) -> Option<Vec<(String, Obstacle)>> {
        let mut skipped = Vec::new();
        for entry in &preview.entries {
            match entry.obstacle {
                Some(why) => skipped.push((entry.path.clone(), why)),
                None => self.ledger.note_rewound(&entry.path),
            }
        }
        for batch in preview.rewind.steps.chunks(Rewind::MAX_STEPS) {
            let call = Call::Rewind(build!(Rewind { steps: batch.to_vec(), ..preview.rewind.clone() }));
            let Ok(Response::Rewound(done)) = self.call_now(node, call)? else { return None };
            skipped.extend(done.skipped);
        }
        Some(skipped)
    }
}
