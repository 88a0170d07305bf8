//! Stores the shards that a device sends, each in one object with its info.

use std::collections::{BTreeMap, VecDeque};

use cs_identity::Signed;
use cs_objects::Failure;
use cs_proto::wire::Outcome;
use cs_store::segment::{SegmentInfo, object_name, parse_name};

use super::layout::ShardName;
use super::shelf::accepted_info;
use super::site::Change;
use super::{Device, State};
use crate::segments::shard_name;

/// The most infos that wait for their shards.
const MOST_WAITING: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Writing {
    waiting: VecDeque<Signed<SegmentInfo>>,
    /// The infos of the objects that are being written.
    open: BTreeMap<String, Signed<SegmentInfo>>,
}

impl Writing {
    /// Takes an info or a shard. Returns the outcome, unless that follows after a request.
    pub(super) fn take(
        &mut self,
        device: &mut dyn Device,
        state: &mut State,
        object: [u8; 32],
        parts: &[Vec<u8>],
    ) -> Option<Outcome> {
        let (State { site, shelf, .. }, segment) = (state, shard_name(&object, 0));
        if !site.may(device.now(), Change::Shard) {
            return Some(Outcome::Failed);
        }
        let Some((_, shard)) = parse_name(&object).filter(|_| !shelf.is_leaving(device, &segment)) else {
            return Some(Outcome::Refused);
        };
        let Some(shard) = shard else {
            let Some(info) = accepted_info(device, site, &segment, &parts.concat()) else {
                return Some(Outcome::Refused);
            };
            self.waiting.push_front(info);
            self.waiting.truncate(MOST_WAITING);
            return Some(Outcome::Kept);
        };
        let at = self.waiting.iter().position(|info| object_name(&info.id(), Some(0)) == segment);
        let Some(info) = at.and_then(|at| self.waiting.remove(at)) else { return Some(Outcome::Refused) };
        let bytes =
            Vec::from_iter([info.bytes()].into_iter().chain(parts.iter().map(Vec::as_slice))).concat();
        let rest = &bytes[info.bytes().len()..];
        if rest.len() != info.shard_length() as usize || !info.is_intact(shard, 0, rest) {
            return Some(Outcome::Refused);
        }
        let nonce = *device.random().first_chunk().expect("32 bytes");
        let name = ShardName { segment, shard, info_length: info.bytes().len() as u64 }.with(nonce);
        site.put(device, Change::Shard, name.clone(), bytes);
        self.open.insert(name, info);
        None
    }

    /// Takes the result of a write, and returns its outcome.
    pub(super) fn written(
        &mut self,
        device: &mut dyn Device,
        state: &mut State,
        name: &str,
        failure: Option<Failure>,
    ) -> Outcome {
        match (self.open.remove(name), failure) {
            (Some(info), None) => {
                state.shelf.add(device, &state.site, &info);
                Outcome::Kept
            }
            (_, Some(Failure::Full)) => Outcome::Full,
            _ => Outcome::Failed,
        }
    }
}
