//! Connects core and folder: as the driver does, or as a driver for the first interface would.

use crate::world::World;
use cs_engine::{Input, NodeCore};
use cs_folder::{Agent, Command, Event, Folder, FolderCommand, FolderEvent, MemVfs, RelPath, Worker};
use cs_identity::SpaceId;
use cs_store::MemDisk;
use std::time::Duration;

/// Runs an open folder.
#[derive(Debug)]
pub(crate) enum Runner {
    Worker(Worker<MemVfs>),
    /// The first interface, with the number of events that have not reached the core.
    Agent(Agent<MemVfs>, usize),
}

impl Runner {
    pub(crate) fn new(mut folder: Folder<MemVfs>, is_first: bool, events: &mut Vec<Event>) -> Self {
        if !is_first {
            let mut worker = Worker::new(folder, &mut |event| events.push(event));
            worker.pace_versions();
            return Self::Worker(worker);
        }
        folder.hold_old_versions(true);
        Self::Agent(Agent::new(folder, &mut |event| events.push(event.into())), events.len())
    }

    pub(crate) fn command(&mut self, core: &NodeCore<MemDisk>, space: &SpaceId, command: Command) {
        let agent = match self {
            Self::Worker(worker) => return worker.command(command),
            Self::Agent(agent, _) => agent,
        };
        let command = FolderCommand::try_from(command).expect("`poll_output` returned it");
        if matches!(command, FolderCommand::Apply { .. }) {
            agent.protect(core.open_sides(space));
        }
        agent.expect_freed(core.freed_by(space, &command));
        agent.purge(core.purged_by(space, &command));
        agent.expect_access(core.access_of(space, &command));
        agent.command(command);
    }

    /// Does a part of the folder's work. Returns `false` if there was none.
    pub(crate) fn step(
        &mut self,
        unix_ms: u64,
        outer: Vec<(RelPath, Vec<u8>)>,
        events: &mut Vec<Event>,
    ) -> bool {
        match self {
            Self::Worker(worker) => {
                worker.set_outer_rules(outer);
                worker.step(unix_ms, &mut |event| events.push(event))
            }
            Self::Agent(agent, in_flight) => {
                agent.set_outer_rules(outer);
                let has_worked = agent.step(unix_ms, &mut |event| events.push(event.into()));
                events.extend(agent.take_purged().into_iter().map(|path| Event::Purged { path }));
                *in_flight += events.len();
                has_worked
            }
        }
    }

    /// Passes an event to the core.
    pub(crate) fn deliver(
        &mut self,
        core: &mut NodeCore<MemDisk>,
        now: Duration,
        space: SpaceId,
        event: Event,
    ) {
        let Self::Agent(agent, in_flight) = self else { return core.handle_folder(now, space, event) };
        if let Event::Purged { path } = event {
            core.note_purged(now, &space, &[path]);
        } else {
            let event = FolderEvent::try_from(event).expect("the agent reported it");
            core.note_access(&space, agent.chosen_access(&event));
            core.handle_input(now, Input::Folder { space, event }).expect("no peer is concerned");
        }
        *in_flight = in_flight.saturating_sub(1);
        if *in_flight == 0 && agent.has_told_kept() {
            agent.protect(core.open_sides(&space));
            agent.end_hold();
        }
    }

    pub(crate) fn expire(&mut self, unix_ms: u64) {
        match self {
            Self::Worker(worker) => worker.expire(unix_ms),
            Self::Agent(agent, _) => agent.expire(unix_ms),
        }
    }

    pub(crate) fn close(self) {
        if let Self::Worker(worker) = self {
            worker.close();
        }
    }

    pub(crate) fn vfs(&self) -> &MemVfs {
        match self {
            Self::Worker(worker) => worker.folder().vfs(),
            Self::Agent(agent, _) => agent.folder().vfs(),
        }
    }
}

impl World {
    /// Drives all folders by `Agent` and the frozen messages. Call this before a folder is shared.
    pub fn use_first_driver(&mut self) {
        self.has_first_driver = true;
    }

    /// Returns how many versions such a driver must protect on a machine.
    #[must_use]
    pub fn protected(&self, node: usize) -> usize {
        let Some(process) = &self.machines[node].process else { return 0 };
        process.folders.keys().map(|space| process.core.open_sides(space).len()).sum()
    }
}
