//! Which members hold each partition, for members with any type of ID.

use crate::config::{Config, ConfigError};
use crate::failure_domains::{Domains, FINE, replicas};
use crate::member::{MemberId, Subnet, Weight, Zone};
use crate::place::{VACANT, place};
use crate::wire::MAX_MEMBERS;

/// The data of a member that placement needs.
pub(crate) trait Located: Clone {
    type Id: MemberId;
    fn id(&self) -> &Self::Id;
    fn weight(&self) -> Weight;
    fn zone(&self) -> Zone;
    fn subnet(&self) -> Subnet;
}

/// The common part of [`PartitionMap`](crate::PartitionMap) and [`Placement`](crate::Placement).
#[derive(Clone, Eq, PartialEq)]
pub(crate) struct Table<M> {
    pub(crate) epoch: u64,
    pub(crate) config: Config,
    /// Ascending by ID.
    pub(crate) members: Vec<M>,
    /// Replicas of each partition: the configured number, or the number of members with a weight
    /// above 0 if that is less.
    pub(crate) replicas: usize,
    /// For each partition `replicas` indices into the members, the primary first.
    pub(crate) slots: Vec<u16>,
}

/// One replica that a member must copy, and the members that have it.
pub(crate) struct Step<Id> {
    pub(crate) partition: u32,
    pub(crate) to: Id,
    pub(crate) sources: Vec<Id>,
}

/// Replicas to copy, and partitions that former holders may delete afterwards.
type Steps<Id> = (Vec<Step<Id>>, Vec<(u32, Id)>);

impl<M: Located> Table<M> {
    /// Makes the table of epoch 1.
    pub(crate) fn new(config: Config, members: &[M]) -> Result<Self, ConfigError> {
        config.check()?;
        let members = sorted(members)?;
        let replicas = replicas(&members, &config);
        let slots = fill(&members, &config, vec![VACANT; config.partitions as usize * replicas]);
        Ok(Self { epoch: 1, config, members, replicas, slots })
    }

    /// Makes the table of the next epoch. Members keep their replicas where the rules allow it
    /// (SHARD-6).
    pub(crate) fn next(&self, members: &[M]) -> Result<Self, ConfigError> {
        let members = sorted(members)?;
        let replicas = replicas(&members, &self.config);
        let new_index = |member: &M| match position(&members, member.id()) {
            Some(index) if !members[index].weight().is_zero() => index as u16,
            _ => VACANT,
        };
        let moved: Vec<u16> = self.members.iter().map(new_index).collect();
        let mut slots = Vec::with_capacity(self.config.partitions as usize * replicas);
        for holders in self.slots.chunks_exact(self.replicas) {
            let stay = holders.iter().map(|node| moved[usize::from(*node)]);
            if replicas == self.replicas {
                slots.extend(stay);
            } else {
                let stay = stay.filter(|node| *node != VACANT).chain(std::iter::repeat(VACANT));
                slots.extend(stay.take(replicas));
            }
        }
        let slots = fill(&members, &self.config, slots);
        Ok(Self { epoch: self.epoch + 1, config: self.config, members, replicas, slots })
    }

    /// The holders of a partition. Empty if there is no partition of this number.
    pub(crate) fn replicas(&self, partition: u32) -> impl ExactSizeIterator<Item = &M> {
        let start = (partition as usize).saturating_mul(self.replicas);
        let holders = self.slots.get(start..start.saturating_add(self.replicas)).unwrap_or_default();
        holders.iter().map(|node| &self.members[usize::from(*node)])
    }

    /// The replicas and the fair share of each member (SHARD-5).
    pub(crate) fn loads(&self) -> impl Iterator<Item = (&M, u32, f64)> {
        let mut counts = vec![0; self.members.len()];
        self.slots.iter().for_each(|node| counts[usize::from(*node)] += 1);
        let mut shares = Domains::new(&taking(&self.members), &self.config).share.into_iter();
        self.members.iter().zip(counts).map(move |(member, count)| {
            let share = if member.weight().is_zero() { 0 } else { shares.next().unwrap_or_default() };
            (member, count, share as f64 / FINE as f64)
        })
    }

    /// Returns the replicas to copy for the next epoch, those with the fewest sources first. Also
    /// returns the replicas that may be deleted afterwards (SHARD-7).
    pub(crate) fn steps_to(&self, next: &Self) -> Steps<M::Id> {
        let (mut steps, mut releases) = (Vec::new(), Vec::new());
        for partition in 0..self.config.partitions.min(next.config.partitions) {
            let had: Vec<&M::Id> = self.replicas(partition).map(Located::id).collect();
            let has: Vec<&M::Id> = next.replicas(partition).map(Located::id).collect();
            let alive = had.iter().copied().filter(|id| position(&next.members, id).is_some());
            let (keep, give): (Vec<&M::Id>, Vec<&M::Id>) = alive.partition(|id| has.contains(id));
            releases.extend(give.iter().map(|id| (partition, (*id).clone())));
            for to in has.into_iter().filter(|id| !had.contains(id)) {
                let sources = keep.iter().chain(&give).map(|id| (*id).clone()).collect();
                steps.push(Step { partition, to: to.clone(), sources });
            }
        }
        steps.sort_by(|a, b| {
            (a.sources.len(), a.partition, &a.to).cmp(&(b.sources.len(), b.partition, &b.to))
        });
        releases.sort_unstable();
        (steps, releases)
    }
}

impl<M> Table<M> {
    /// The partition of a key: its highest bits.
    pub(crate) fn partition_of(&self, key: &[u8; 32]) -> u32 {
        let head = u32::from_be_bytes([key[0], key[1], key[2], key[3]]);
        // Multiplying and shifting takes the highest bits without computing their number.
        ((u64::from(head) * u64::from(self.config.partitions)) >> 32) as u32
    }

    /// The holders of a key, as indices into the members.
    pub(crate) fn slots(&self, key: &[u8; 32]) -> &[u16] {
        let start = self.partition_of(key) as usize * self.replicas;
        self.slots.get(start..start + self.replicas).unwrap_or_default()
    }
}

/// Places all replicas. Members of weight 0 are left out, and the others are renumbered during
/// placement.
fn fill<M: Located>(members: &[M], config: &Config, mut slots: Vec<u16>) -> Vec<u16> {
    let takers = taking(members);
    if takers.len() == members.len() {
        return place(members, config, slots);
    }
    let places = (0..).zip(members).filter(|(_, member)| !member.weight().is_zero());
    let places: Vec<u16> = places.map(|(index, _)| index).collect();
    for slot in slots.iter_mut().filter(|slot| **slot != VACANT) {
        *slot = places.binary_search(slot).map_or(VACANT, |index| index as u16);
    }
    place(&takers, config, slots).into_iter().map(|node| places[usize::from(node)]).collect()
}

fn taking<M: Located>(members: &[M]) -> Vec<M> {
    members.iter().filter(|member| !member.weight().is_zero()).cloned().collect()
}

fn position<M: Located>(members: &[M], id: &M::Id) -> Option<usize> {
    members.binary_search_by(|member| member.id().cmp(id)).ok()
}

fn sorted<M: Located>(members: &[M]) -> Result<Vec<M>, ConfigError> {
    if members.iter().all(|member| member.weight().is_zero()) {
        return Err(ConfigError::NoMembers);
    }
    if members.len() > MAX_MEMBERS {
        return Err(ConfigError::TooManyMembers);
    }
    let mut members = members.to_vec();
    members.sort_unstable_by(|a, b| a.id().cmp(b.id()));
    if members.windows(2).any(|pair| pair[0].id() == pair[1].id()) {
        return Err(ConfigError::DuplicateMember);
    }
    Ok(members)
}
