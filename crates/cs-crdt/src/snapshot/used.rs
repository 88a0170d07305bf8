//! The dots that a snapshot uses. It may use each dot once.

use alloc::{vec, vec::Vec};

use crate::{actor::Dot, fault::LoadError, state::context::Context};

/// The check uses a bitmap if that needs at most this many bits for each run of dots. Otherwise
/// sorting the runs is faster.
const BITS_PER_STRETCH: u64 = 16;

/// Runs of dots: the first dot and the length of each.
#[derive(Default)]
pub(crate) struct Used(Vec<(Dot, u64)>);

impl Used {
    #[inline]
    pub(crate) fn push(&mut self, first: Dot, count: u64) {
        match self.0.last_mut() {
            Some((before, own)) if before.plus(*own) == first => *own += count,
            _ => self.0.push((first, count)),
        }
    }

    /// Refuses a dot that is in two runs. All runs must be within `context`.
    pub(crate) fn check(mut self, context: &Context) -> Result<(), LoadError> {
        let dots = context.iter().fold(0, |sum: u64, (_, last)| sum.saturating_add(last));
        if dots <= BITS_PER_STRETCH * self.0.len() as u64 {
            return self.tick_off(context, dots as usize);
        }
        self.0.sort_unstable();
        let overlap = |pair: &[(Dot, u64)]| match pair {
            [a, b] => a.0.actor == b.0.actor && a.0.plus(a.1) > b.0,
            _ => false,
        };
        if self.0.windows(2).any(overlap) { Err(LoadError::Inconsistent) } else { Ok(()) }
    }

    /// Does the same check with a bitmap of `dots` bits.
    fn tick_off(&self, context: &Context, dots: usize) -> Result<(), LoadError> {
        let mut starts = Vec::new();
        let mut sum = 0;
        for (actor, last) in context.iter() {
            starts.resize(actor as usize, 0);
            starts.push(sum);
            sum += last as usize;
        }
        let mut table = vec![0u64; dots / 64 + 1];
        let is_disjoint = self.0.iter().all(|(first, count)| {
            let Some(start) = starts.get(first.actor as usize) else { return false };
            let from = start + first.counter as usize - 1;
            (from..from + *count as usize).all(|at| {
                let Some(word) = table.get_mut(at / 64) else { return false };
                let bit = 1 << (at % 64);
                let is_new = *word & bit == 0;
                *word |= bit;
                is_new
            })
        });
        if is_disjoint { Ok(()) } else { Err(LoadError::Inconsistent) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    proptest! {
        #[test]
        fn a_dot_in_two_stretches_is_noticed(
            stretches in some((0u32..3, 1u64..40, 1u64..4), 0..20),
            beyond in prop_oneof![Just(0u64), Just(1_000)],
        ) {
            let (mut used, mut context) = (Used::default(), Context::default());
            let mut seen = alloc::collections::BTreeSet::new();
            let mut is_disjoint = true;
            for (actor, counter, count) in stretches {
                used.push(Dot::new(actor, counter), count);
                context.advance(actor, counter + count + beyond);
                is_disjoint &= (counter..counter + count).all(|counter| seen.insert((actor, counter)));
            }
            prop_assert_eq!(used.check(&context).is_ok(), is_disjoint);
        }
    }
}
