//! Explains to the user why a file is not freed: which devices have it, and why they do not count.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::{NodeId, Rights};

use crate::context::Context;
use crate::selective_sync::freeing::Holder;
use crate::space::Space;
use cs_proto::wire::ABILITY_FREEING;

impl Space {
    /// Returns the explanation for a file that fewer than `copies` other devices have proved to
    /// have and promised to keep.
    pub(crate) fn who_lacks(
        &self,
        cx: &Context,
        copies: usize,
        holders: &BTreeMap<NodeId, Holder>,
    ) -> String {
        let complete = self.devices_with_everything();
        let (mut counted, mut away, mut doubts) = (Vec::new(), Vec::new(), Vec::new());
        // Two devices may have the same name.
        let mut missed = BTreeSet::new();
        let mut devices = 0;
        for device in self.neighbours.devices_in_sight(&self.replica, &self.links) {
            devices += 1;
            let name = cx.called(&device);
            match (holders.get(&device), self.links.get(&device)) {
                (_, None) if complete.contains(&device) => away.push(name),
                (_, None) => {
                    missed.insert(name);
                }
                (Some(Holder::Busy), _) => doubts.push(format!("{name} frees it at the same moment")),
                (Some(Holder::Silent), _) => doubts.push(format!("{name} did not answer in time")),
                (Some(Holder::Absent), _) => {}
                (Some(_), _) => counted.push(name),
                (None, Some(link)) if !link.can(ABILITY_FREEING) => doubts
                    .push(format!("{name} runs an older version of cosync, which cannot prove what it has")),
                // Too few devices could be asked, so none was asked.
                (None, Some(link)) if link.rights.contains(Rights::READ) => counted.push(name),
                _ => {}
            }
        }
        doubts.extend(missed.into_iter().map(|name| format!("{name} is away")));
        let has = |names: &[String]| if names.len() == 1 { "has it" } else { "have it" };
        let only = if doubts.is_empty() && counted.is_empty() { "only " } else { "" };
        if !away.is_empty() {
            let are = if away.len() == 1 { "it is" } else { "they are" };
            doubts.insert(0, format!("{only}{} {}, and {are} away", away.join(" and "), has(&away)));
        }
        if !counted.is_empty() {
            let who = counted.join(" and ");
            doubts.insert(0, format!("only {who} may have it, and {copies} copies are wanted"));
        }
        if devices < self.replica.members.other_devices().count() {
            doubts.push("more devices are being dialled, so try again in 10 s".to_owned());
        }

        match devices {
            0 => "no other device is in this space".to_owned(),
            _ if doubts.is_empty() => "no other device has it".to_owned(),
            _ => doubts.join("; "),
        }
    }
}
