//! A cache of repair plans, by the set of lost shards.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::code::{Code, count};
use crate::fault::Refused;
use crate::repair::Repair;

/// Keeps the plans for the last `capacity` sets of losses, so that each plan is made once. The
/// search is linear, since a cluster has few different sets of losses at a time.
#[derive(Clone, Debug)]
pub struct Plans<'c> {
    code: &'c Code,
    capacity: usize,
    /// The last used plan is at the end.
    plans: Vec<(Vec<bool>, bool, Arc<Repair>)>,
}

impl<'c> Plans<'c> {
    /// Creates a cache for `capacity` plans, at least one.
    pub fn new(code: &'c Code, capacity: usize) -> Self {
        Self { code, capacity: capacity.max(1), plans: Vec::new() }
    }

    /// Does the same as [`Code::reconstruct`].
    pub fn reconstruct<S: AsRef<[u8]> + AsMut<[u8]>>(
        &mut self,
        shards: &mut [S],
        present: &[bool],
    ) -> Result<(), Refused> {
        self.plan(present, false)?.run_in_place(shards)
    }

    /// Does the same as [`Code::reconstruct_data`].
    pub fn reconstruct_data<S: AsRef<[u8]> + AsMut<[u8]>>(
        &mut self,
        shards: &mut [S],
        present: &[bool],
    ) -> Result<(), Refused> {
        self.plan(present, true)?.run_in_place(shards)
    }

    /// The plan that rebuilds every shard that is `false` in `present`. With `data_only`, it only
    /// rebuilds data shards.
    pub fn plan(&mut self, present: &[bool], data_only: bool) -> Result<Arc<Repair>, Refused> {
        let is_it = |(pattern, only, _): &(Vec<bool>, bool, Arc<Repair>)| {
            *only == data_only && pattern[..] == *present
        };
        if let Some(position) = self.plans.iter().position(is_it) {
            self.plans[position..].rotate_left(1);
        } else {
            count(present.len(), self.code.total_shards())?;
            let available: Vec<usize> = (0..present.len()).filter(|i| present[*i]).collect();
            let below = if data_only { self.code.data_shards() } else { present.len() };
            let wanted: Vec<usize> = (0..below).filter(|i| !present[*i]).collect();
            let plan = Arc::new(self.code.repair(&available, &wanted)?);
            if self.plans.len() == self.capacity {
                self.plans.remove(0);
            }
            self.plans.push((present.to_vec(), data_only, plan));
        }
        let (_, _, plan) = self.plans.last().expect("a plan was found or pushed");
        Ok(plan.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_are_cached_and_the_oldest_is_dropped() {
        let code = Code::new(2, 2).expect("a geometry");
        let mut plans = Plans::new(&code, 2);
        let patterns = [[true, false, true, true], [false, true, true, true], [true, true, false, true]];
        let first = plans.plan(&patterns[0], false).expect("enough shards");
        plans.plan(&patterns[1], false).expect("enough shards");
        assert!(Arc::ptr_eq(&first, &plans.plan(&patterns[0], false).expect("enough shards")));
        plans.plan(&patterns[2], false).expect("enough shards");
        assert!(Arc::ptr_eq(&first, &plans.plan(&patterns[0], false).expect("enough shards")));
        plans.plan(&patterns[1], false).expect("enough shards");
        plans.plan(&patterns[2], false).expect("enough shards");
        assert!(!Arc::ptr_eq(&first, &plans.plan(&patterns[0], false).expect("enough shards")));
        assert_eq!(plans.plans.len(), 2);
    }
}
