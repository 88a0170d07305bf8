//! The encoding of a map (SHARD-8).

use cs_identity::NodeId;

use super::{DecodeError, whole};
use crate::config::Config;
use crate::failure_domains::replicas;
use crate::map::PartitionMap;
use crate::member::{Member, Subnet, Weight, Zone};
use crate::table::Table;

/// Maximum number of members of a map. Their indices have 16 bits, and one value means "no member".
pub const MAX_MEMBERS: usize = 65_535;

const VERSION: u8 = 1;
const MEMBER_BYTES: usize = 32 + 2 + 8 + 8;

impl PartitionMap {
    /// Appends the encoding of the map.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let Table { epoch, config, members, slots, .. } = &self.table;
        out.push(VERSION);
        out.extend_from_slice(&epoch.to_le_bytes());
        out.push(config.partitions.ilog2() as u8);
        out.push(config.replicas);
        out.push(config.slack_percent);
        out.extend_from_slice(&config.tokens.to_le_bytes());
        out.extend_from_slice(&(members.len() as u16).to_le_bytes());
        for member in members {
            out.extend_from_slice(member.id.as_bytes());
            out.extend_from_slice(&member.weight.hundredths().to_le_bytes());
            out.extend_from_slice(&member.zone.0.to_le_bytes());
            out.extend_from_slice(&member.subnet.0.to_le_bytes());
        }
        for node in slots {
            out.extend_from_slice(&node.to_le_bytes());
        }
    }

    /// Decodes all of `bytes` as a map.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        whole(bytes, Self::decode)
    }

    /// Reads a map from the start of `bytes`, and removes it from there. It checks only the format,
    /// not whether the placement is good. So accept maps only from nodes that you trust to make
    /// them. Cost: one Ed25519 point decompression for each member, to check its ID.
    pub fn decode(bytes: &mut &[u8]) -> Result<Self, DecodeError> {
        let [version] = take(bytes)?;
        if version != VERSION {
            return Err(DecodeError::Version);
        }
        let epoch = u64::from_le_bytes(take(bytes)?);
        let [log, replicas_wanted, slack_percent] = take(bytes)?;
        let partitions = 1u32.checked_shl(u32::from(log)).ok_or(DecodeError::Range)?;
        let tokens = u16::from_le_bytes(take(bytes)?);
        let config = Config { partitions, replicas: replicas_wanted, slack_percent, tokens };
        if epoch == 0 || config.check().is_err() {
            return Err(DecodeError::Range);
        }
        let members = members(bytes)?;
        let replicas = replicas(&members, &config);
        let slots = slots(bytes, &members, replicas, partitions as usize)?;
        Ok(Self { table: Table { epoch, config, members, replicas, slots } })
    }
}

fn members(bytes: &mut &[u8]) -> Result<Vec<Member>, DecodeError> {
    let count = usize::from(u16::from_le_bytes(take(bytes)?));
    if count == 0 {
        return Err(DecodeError::Range);
    }
    if bytes.len() < count * MEMBER_BYTES {
        return Err(DecodeError::Truncated);
    }
    let mut members: Vec<Member> = Vec::with_capacity(count);
    for _ in 0..count {
        let id = NodeId::from_bytes(&take(bytes)?).map_err(|_| DecodeError::Member)?;
        let weight =
            Weight::from_hundredths(u16::from_le_bytes(take(bytes)?)).map_err(|_| DecodeError::Range)?;
        let zone = Zone(u64::from_le_bytes(take(bytes)?));
        let subnet = Subnet(u64::from_le_bytes(take(bytes)?));
        if members.last().is_some_and(|last| last.id >= id) {
            return Err(DecodeError::Member);
        }
        members.push(Member { id, weight, zone, subnet });
    }
    if members.iter().all(|member| member.weight.is_zero()) {
        return Err(DecodeError::Range);
    }
    Ok(members)
}

fn slots(
    bytes: &mut &[u8],
    members: &[Member],
    replicas: usize,
    partitions: usize,
) -> Result<Vec<u16>, DecodeError> {
    let (taken, rest) = bytes.split_at_checked(partitions * replicas * 2).ok_or(DecodeError::Truncated)?;
    *bytes = rest;
    let slots: Vec<u16> = taken.as_chunks().0.iter().map(|pair| u16::from_le_bytes(*pair)).collect();
    for holders in slots.chunks_exact(replicas) {
        for (i, node) in holders.iter().enumerate() {
            let is_holder = members.get(usize::from(*node)).is_some_and(|member| !member.weight.is_zero());
            if !is_holder || holders.iter().take(i).any(|other| other == node) {
                return Err(DecodeError::Holder);
            }
        }
    }
    Ok(slots)
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], DecodeError> {
    let (head, rest) = bytes.split_first_chunk().ok_or(DecodeError::Truncated)?;
    *bytes = rest;
    Ok(*head)
}
