//! Reads a backup by the calls that `cosync recover --at` makes.

use std::time::Duration;

use cs_proto::api::{Call, Problem, RecoverWith, Request, SpaceState};
use cs_proto::build;
use cs_proto::ticket::TypedKey;
use cs_store::MemDisk;

use crate::Violation;
use crate::world::World;

const SECOND: Duration = Duration::from_secs(1);

impl World {
    /// Runs a reader in place of the node of a machine, and calls `look` when it has read the history.
    /// It reads the disks of these keepers and all stores, and asks those that run.
    ///
    /// # Errors
    /// The first violation that the world's checks find. The inner error is that of the reader.
    pub fn read_backup<T>(
        &mut self,
        node: usize,
        key: &str,
        keepers: &[usize],
        look: impl FnOnce(&mut Self) -> Result<T, Violation>,
    ) -> Result<Result<T, Problem>, Violation> {
        self.read_from(node, key, keepers, self.places(), look)
    }

    /// Does the same as [`World::read_backup`], with only these stores.
    pub(crate) fn read_from<T>(
        &mut self,
        node: usize,
        key: &str,
        keepers: &[usize],
        stores: Vec<cs_objects::Place>,
        look: impl FnOnce(&mut Self) -> Result<T, Violation>,
    ) -> Result<Result<T, Problem>, Violation> {
        let secret = key.parse::<TypedKey>().expect("a recovery key").key.secret;
        let disks = Vec::from_iter(keepers.iter().flat_map(|keeper| self.vaults(*keeper)));
        let from = Vec::from_iter((0..disks.len()).map(|at| format!("/{at}")));
        let own = self.run_as(node, (secret, MemDisk::new()), Some(disks))?;
        let list = match from.is_empty() && stores.is_empty() {
            true => Request::Recoverable { key: key.to_owned(), limit_s: None }.into(),
            false => {
                Call::RecoverWith(build!(RecoverWith { key: key.to_owned(), from, stores, limit_s: Some(3) }))
            }
        };
        let listed = self.call(node, list)?;
        let end = self.now() + 120 * SECOND;
        while self.now() < end && self.spaces(node).iter().any(|space| space.state != SpaceState::UpToDate) {
            self.run_for(SECOND / 4)?;
        }
        let seen = match listed {
            Ok(_) => Ok(look(self)?),
            Err(problem) => Err(problem),
        };
        self.run_as(node, own, None).map(|_| seen)
    }

    /// Starts a machine again with another key and state. Returns those that it had.
    fn run_as(
        &mut self,
        node: usize,
        (secret, disk): (cs_identity::SecretKey, MemDisk),
        reads: Option<Vec<MemDisk>>,
    ) -> Result<(cs_identity::SecretKey, MemDisk), Violation> {
        self.kill(node);
        let machine = &mut self.machines[node];
        (machine.id, machine.reads) = (secret.node_id(), reads);
        let own =
            (std::mem::replace(&mut machine.secret, secret), std::mem::replace(&mut machine.disk, disk));
        self.start_after(node, Duration::ZERO);
        self.run_for(SECOND).map(|()| own)
    }
}
