//! What users and faults do to disks and buckets.

use cs_proto::api::{AttachStore, Call, Response};
use cs_proto::build;

use super::Stage;
use crate::{DISK, StoreFault, Violation};

impl Stage {
    pub(super) fn attach(&mut self, node: usize, space: usize, store: &str) -> Result<bool, Violation> {
        self.attach_with(node, space, build!(AttachStore { place: self.world.place_of(store) }))
    }

    fn attach_with(&mut self, node: usize, space: usize, asked: AttachStore) -> Result<bool, Violation> {
        let runs =
            self.world.is_up(node) && self.world.machines[node].process.iter().all(|it| !it.is_leaving);
        let Some(id) = self.space_of(node, space).filter(|_| runs && !self.world.machines[node].disk_is_full)
        else {
            return Ok(false);
        };
        let asked = build!(AttachStore { space: Some(id), ..asked });
        Ok(self.world.call(node, Call::AttachStore(asked.into()))?.is_ok())
    }

    pub(super) fn copy_disk(&mut self, node: usize) -> Result<bool, Violation> {
        self.attach_copy(node, build!(AttachStore { is_new: true }))
    }

    pub(super) fn move_disk(&mut self, node: usize) -> Result<bool, Violation> {
        let is_moved = self.attach_copy(node, build!(AttachStore { is_move: true }))?;
        if is_moved {
            self.world.stores.remove(DISK);
        }
        Ok(is_moved)
    }

    fn attach_copy(&mut self, node: usize, how: AttachStore) -> Result<bool, Violation> {
        const COPY: &str = "/copy";
        let copy = self.world.store(DISK).clone();
        if copy.objects.is_empty() || self.world.stores.contains_key(COPY) {
            return Ok(false);
        }
        *self.world.store(COPY) = copy;
        self.world.store(COPY).fault = StoreFault::None;
        let asked = build!(AttachStore { place: self.world.place_of(COPY), ..how });
        let is_attached = self.has_agreed(node, DISK) && self.attach_with(node, 0, asked)?;
        if !is_attached {
            self.world.stores.remove(COPY);
        }
        Ok(is_attached)
    }

    /// Has each user agree to the stores that managers have added. Returns whether any had not yet.
    pub(super) fn agree_to_stores(&mut self) -> Result<bool, Violation> {
        let mut has_any = false;
        for address in self.world.places().into_iter().map(|place| place.address) {
            for node in 0..self.world.len() {
                has_any |= !self.has_agreed(node, &address) && self.attach(node, 0, &address)?;
            }
        }
        Ok(has_any)
    }

    pub(super) fn has_agreed(&mut self, node: usize, address: &str) -> bool {
        let Some(Ok(Response::Stores { stores })) = self.world.call_now(node, Call::Stores) else {
            return false;
        };
        stores.iter().any(|it| it.is_agreed && it.place.address == address)
    }

    pub(super) fn damage_store(&mut self, store: &str, object: usize, bit: Option<usize>) -> bool {
        let objects = &mut self.world.store(store).objects;
        let at = object % objects.len().max(1);
        let Some((name, object)) = objects.iter_mut().nth(at).map(|(name, it)| (name.clone(), it)) else {
            return false;
        };
        match bit.map(|bit| bit % (8 * object.bytes.len())) {
            Some(bit) => object.bytes[bit / 8] ^= 1 << (bit % 8),
            None => _ = objects.remove(&name),
        }
        self.world.tell(|| format!("{name} is damaged"));
        self.world.ledger.damages += 1;
        true
    }
}
