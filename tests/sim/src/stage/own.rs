//! Users call devices their own, share further folders with them, and shut one out of everything.
//!
//! The actions send the requests that the command line sends. They also check the third promise: a folder is
//! offered only where both sides have confirmed, and one `revoke` ends all that own devices manage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cs_proto::api::{
    Access, AccessQuery, Call, ConditionKind, OfferQuery, Offers, OwnDevices, OwnQuery, ProblemCode, Reply,
    Request, Response, Subject,
};
use cs_proto::build;

use super::members::{Role, Then};
use super::{Stage, dir};
use crate::{Breach, Violation};

/// The time in which all own devices must have heard of a revocation, once the faults have ended.
const HEARD_AFTER: Duration = Duration::from_secs(120);

/// What users have said about their devices.
#[derive(Default)]
pub(super) struct Claims {
    /// The user of the first machine has called the second their own.
    made: BTreeSet<(usize, usize)>,
    /// The spaces that were shared with own devices.
    later: BTreeSet<usize>,
    /// The invitations that were offered to each machine, each with its space. A thief keeps them.
    offered: BTreeMap<usize, BTreeSet<(usize, String)>>,
}

impl Claims {
    /// Whether a chain of devices leads from one to the other, in which both sides have confirmed each link.
    pub(super) fn are_linked(&self, from: usize, to: usize) -> bool {
        let mut reached = BTreeSet::new();
        let mut next = vec![from];
        while let Some(node) = next.pop() {
            if reached.insert(node) {
                let links = self.made.iter().filter(|(a, b)| *a == node && self.made.contains(&(*b, *a)));
                next.extend(links.map(|(_, other)| *other));
            }
        }
        reached.contains(&to)
    }
}

impl Stage {
    pub(super) fn call_own(&mut self, node: usize, other: usize) -> bool {
        // That would admit it again, and the model takes each revocation for final.
        if self.model.revocations.iter().any(|((by, _), revoked)| *by == node && revoked.contains(&other)) {
            return false;
        }
        let query = build!(OwnQuery { device: Some(self.world.id(other).to_string()) });
        // A node with a full disk acts on a request, and says that this is not saved yet.
        let answer = self.world.call_now(node, Call::Own(query));
        let is_refused = matches!(answer, Some(Err(problem)) if problem.code != ProblemCode::Disk);
        if !is_refused {
            self.claims.made.insert((node, other));
        }
        !is_refused
    }

    pub(super) fn disown(&mut self, node: usize, who: usize) -> bool {
        let request = Request::DeviceRemove { node: self.world.id(who).to_string() };
        matches!(self.world.ask_now(node, request), Some(Ok(_)))
    }

    pub(super) fn share_with_own(&mut self, node: usize, space: usize) -> Result<bool, Violation> {
        if self.world.machines[node].disk_is_full || !self.is_member(node, 0) || !self.share(node, space) {
            return Ok(false);
        }
        self.claims.later.insert(space);
        self.world.run_for(Duration::from_secs(1))?;
        self.collect();
        let Some(id) = self.space_of(node, space) else { return Ok(true) };
        for other in self.own_devices(node) {
            let (space, expires_s) = (Some(id.clone()), OwnDevices::OFFER_S);
            let invite = Request::Invite { space, access: Access::Manage, expires_s, history: None };
            if let Some(Ok(Reply::Invited(invited))) = self.world.ask_now(node, invite) {
                let device = self.world.id(other).to_string();
                let query = build!(OfferQuery { device, invitation: Some(invited.invitation) });
                self.world.call_now(node, Call::Offer(query));
            }
        }
        Ok(true)
    }

    pub(super) fn accept_offer(&mut self, node: usize, space: usize) -> bool {
        let Some(id) = self.spaces.get(&space).cloned() else { return false };
        let offer = self.offers(node).received.into_iter().find(|offer| offer.space == id);
        let is_new = !self.roles.contains_key(&(node, space));
        offer.is_some_and(|offer| is_new && self.redeem(node, space, offer.invitation))
    }

    fn redeem(&mut self, node: usize, space: usize, ticket: String) -> bool {
        let request = Request::Join { ticket, folder: Some(dir(space)), limit_s: None };
        let Some(id) = self.world.command(node, request) else { return false };
        self.pending.push((node, id, Then::Joined { space, role: Role::Device }));
        true
    }

    /// Checks that each open offer is between devices that their users have linked.
    pub(super) fn observe_offers(&mut self) -> Result<(), Violation> {
        if self.claims.made.is_empty() && self.claims.later.is_empty() {
            return Ok(());
        }
        for node in 0..self.world.len() {
            for offer in self.offers(node).sent {
                let Some(to) = self.machine_of(&offer.node) else { continue };
                if !self.claims.are_linked(node, to) {
                    return Err(Breach::StrangerGotOffer.at(to, &format!("{} of n{node}", offer.name)));
                }
                let space = self.spaces.iter().find(|(_, id)| **id == offer.space).map(|(space, _)| *space);
                self.claims.offered.entry(to).or_default().extend(space.map(|it| (it, offer.invitation)));
            }
        }
        Ok(())
    }

    /// Revokes an own device once, and checks that it then has no space that an own device manages.
    pub(super) fn revoke_own(&mut self, node: usize, who: usize, is_apart: bool) -> Result<bool, Violation> {
        if !self.own_devices(node).contains(&who) {
            return Ok(false);
        }
        // No content is only on the lost device then.
        self.rest()?;
        let own = self.own_devices(node);
        if !own.contains(&who) || self.is_root_anywhere(who) {
            return Ok(false);
        }
        let listed = self.listed_by(node);
        if is_apart {
            self.world.partition(|other| other == node);
        }
        let lost = self.world.id(who).to_string();
        for id in self.spaces.clone().into_values() {
            self.world.ask_now(node, Request::Revoke { space: Some(id), node: lost.clone() });
        }
        self.disown(node, who);
        self.world.call_now(node, Call::Own(build!(OwnQuery { lost: Some(lost) })));
        if is_apart {
            // Devices that have not heard of the revocation may still admit it.
            self.redeem_all(who)?;
        }
        self.end_faults()?;
        self.world.run_for(HEARD_AFTER)?;
        self.check_told_or_named(node, who, &listed)?;
        self.redeem_all(who)?;
        self.end_faults()?;
        // A device hears of it only from one that manages a common space.
        let mut informed = own;
        informed.retain(|other| *other != who && self.manage_together(node, *other));
        informed.push(node);
        self.check_shut_out(who, &informed).map(|()| true)
    }

    /// Checks that the revoker names each own device which still takes the lost one for its own.
    fn check_told_or_named(&mut self, node: usize, who: usize, listed: &[usize]) -> Result<(), Violation> {
        let Some(Ok(Response::Conditions(report))) = self.world.call_now(node, Call::Conditions) else {
            return Ok(());
        };
        let still_listed = self.listed_by(node);
        for &other in listed.iter().filter(|other| still_listed.contains(other)) {
            let subject = Subject::Device(self.world.id(other).to_string());
            let is_named = report
                .conditions
                .iter()
                .any(|it| it.kind == ConditionKind::LeftOpen && it.subject == subject);
            if !is_named && self.own_devices(other).contains(&who) {
                return Err(Breach::RevokedStays.at(who, &format!("own on n{other}, and n{node} is silent")));
            }
        }
        Ok(())
    }

    /// Returns the other devices on a machine's list, also those without a common space.
    fn listed_by(&mut self, node: usize) -> Vec<usize> {
        match self.world.ask_now(node, Request::Devices) {
            Some(Ok(Reply::Devices { devices, is_frozen: false, .. })) => {
                devices.iter().filter(|it| !it.me).filter_map(|it| self.machine_of(&it.node)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn redeem_all(&mut self, node: usize) -> Result<(), Violation> {
        for (space, ticket) in self.claims.offered.get(&node).cloned().unwrap_or_default() {
            self.redeem(node, space, ticket);
            self.world.run_for(Duration::from_secs(5))?;
        }
        Ok(())
    }

    /// Also notes the revocations, so that the model finds each later file on the device.
    fn check_shut_out(&mut self, who: usize, informed: &[usize]) -> Result<(), Violation> {
        for (space, id) in self.spaces.clone() {
            for manager in (0..self.world.len()).filter(|it| *it != who) {
                if !self.managed_by(manager).contains(&id) {
                    continue;
                }
                let answer = self.world.ask_now(manager, Request::Who { space: Some(id.clone()) });
                let Some(Ok(Reply::Members { members })) = answer else { continue };
                let lost = self.world.id(who).to_string();
                if members.iter().all(|it| it.node != lost || it.access == "none") {
                    self.note_gone(&id, space, who);
                    self.model.revocations.entry((manager, space)).or_default().insert(who);
                } else if informed.contains(&manager) {
                    return Err(Breach::RevokedStays.at(who, &format!("s{space} on n{manager}")));
                }
            }
        }
        Ok(())
    }

    fn is_root_anywhere(&mut self, who: usize) -> bool {
        let query = build!(AccessQuery { all_spaces: true, node: self.world.id(who).to_string() });
        (0..self.world.len()).any(|node| match self.world.call_now(node, Call::Access(query.clone())) {
            Some(Ok(Response::Access(report))) => report.spaces.iter().any(|it| it.is_root),
            _ => false,
        })
    }

    fn manage_together(&mut self, a: usize, b: usize) -> bool {
        !self.managed_by(a).is_disjoint(&self.managed_by(b)) && self.own_devices(b).contains(&a)
    }

    fn managed_by(&mut self, node: usize) -> BTreeSet<String> {
        self.world.spaces(node).into_iter().filter(|it| it.access == "manage").map(|it| it.id).collect()
    }

    fn own_devices(&mut self, node: usize) -> Vec<usize> {
        match self.world.call_now(node, Call::Own(OwnQuery::default())) {
            Some(Ok(Response::Own(own))) => {
                own.devices.iter().filter_map(|it| self.machine_of(&it.node)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn offers(&mut self, node: usize) -> Offers {
        match self.world.call_now(node, Call::Offers) {
            Some(Ok(Response::Offers(offers))) => offers,
            _ => Offers::default(),
        }
    }

    fn machine_of(&self, id: &str) -> Option<usize> {
        (0..self.world.len()).find(|node| self.world.id(*node).to_string() == id)
    }
}
