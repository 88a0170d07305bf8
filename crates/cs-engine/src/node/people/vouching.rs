//! What follows from trust: verified devices, suggested names, and notices of new members (NODE-86).

use std::collections::BTreeMap;

use cs_identity::trust::{Explanation, Level, NotTrusted, WebOfTrust};
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{Condition, ConditionKind, Subject};

use crate::base::context::{Context, SUGGESTED};
use crate::node::people::trust::web_of_trust;
use crate::replica::members::admission::NEW;
use crate::space::spaces::Spaces;
use crate::space::{Space, guests};

/// For this long, a member is new.
const NEW_FOR_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// The key prefix of the [`Code`] between this device and a member. The IDs of the space and of the
/// member follow. A grant would prove nothing, since a thief can give one to this device unasked.
const CODE: &[u8] = b"code-with/";

/// The part that this device had in a join.
#[derive(Clone, Copy)]
pub(crate) enum Code {
    Given,
    Used,
}

/// Notes that a peer has proved a code or an invitation to this device.
pub(crate) fn note_code(cx: &mut Context, space: &SpaceId, peer: &NodeId, code: Code) {
    cx.store.put_local(&code_key(space, peer), &[code as u8]);
}

/// Whether this device has joined a space with a code or an invitation of that peer.
pub(crate) fn has_invited_me(cx: &Context, space: &SpaceId, peer: &NodeId) -> bool {
    cx.store.local(&code_key(space, peer)).is_some_and(|side| side == [Code::Used as u8])
}

fn code_key(space: &SpaceId, peer: &NodeId) -> Vec<u8> {
    [CODE, space.as_bytes(), peer.as_bytes()].concat()
}

pub(super) const UNCONFIRMED: &str = "not trusted: nobody whom you trust has confirmed it";

/// Whom the user of this device trusts.
pub(crate) struct Trusted {
    pub(super) web: WebOfTrust,
    /// The devices that have exchanged a code with this one, with the reason for people.
    verified: BTreeMap<NodeId, &'static str>,
}

impl Trusted {
    pub(crate) fn new(cx: &Context, spaces: &Spaces) -> Self {
        let (mut web, mut verified) = (web_of_trust(cx, spaces), BTreeMap::new());
        for space in spaces.values() {
            for (who, _) in space.replica.members.members_without_spare_keys() {
                match cx.store.local(&code_key(&space.id, &who)).as_deref() {
                    Some([side]) if *side == Code::Given as u8 => {
                        verified.insert(who, "verified: you admitted it")
                    }
                    Some(_) => verified.insert(who, "verified: you joined with its code"),
                    None => None,
                };
            }
        }
        let withdrawn = web.said_by(&cx.me).filter(|it| it.level == Level::Withdrawn);
        withdrawn.for_each(|it| _ = verified.remove(&it.subject));
        verified.keys().for_each(|who| web.set_root(*who, true));
        Self { web, verified }
    }

    /// Returns whether a device is trusted, and the reason. The reason is empty for the user's
    /// own devices, and for others of a verified person.
    pub(super) fn explain(&mut self, cx: &Context, node: &NodeId) -> (bool, String) {
        let explanation = self.web.explain(node);
        let who = |id: &NodeId| if *id == cx.me { "you".to_owned() } else { cx.called(id) };
        let why = match &explanation {
            _ if *node == cx.me => String::new(),
            Explanation::Root => self.verified.get(node).copied().unwrap_or_default().to_owned(),
            // The usual case of a new device, so it is explained without the terms of the web of trust.
            Explanation::Not(NotTrusted::Unattested) => UNCONFIRMED.to_owned(),
            Explanation::Flow { steps } if !steps.is_empty() => {
                let issuers: Vec<String> = steps.iter().rev().map(|step| who(&step.issuer)).collect();
                format!("trusted because it is confirmed by {}", issuers.join(", which is confirmed by "))
            }
            told => told.tell(&cx.petnames()).to_string(),
        };
        match self.suggestion(cx, node).filter(|_| cx.petnames().name(node).is_none()) {
            Some((by, _)) if *node != cx.me => {
                (explanation.is_trusted(), format!("{why}; named by {}", who(&by)))
            }
            _ => (explanation.is_trusted(), why),
        }
    }

    /// Returns the newest name that a trusted device suggests for another, after that device.
    fn suggestion(&mut self, cx: &Context, node: &NodeId) -> Option<(NodeId, String)> {
        let said = self.web.said_of(node).filter(|it| it.holds_at(cx.unix_ms().max(it.unix_ms)));
        let named: Vec<_> = said.filter_map(|it| Some((it.unix_ms, it.issuer, it.name.clone()?))).collect();
        let trusted = named.into_iter().filter(|(_, by, _)| self.web.is_trusted(by));
        trusted.max().map(|(_, by, name)| (by, name))
    }
}

/// Stores the names that trusted devices suggest. Call it after the statements have changed.
pub(crate) fn keep_suggested_names(cx: &mut Context, spaces: &Spaces) {
    let mut trusted = Trusted::new(cx, spaces);
    let mut names: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
    for (who, _) in spaces.values().flat_map(|space| space.replica.members.graph.members()) {
        // Others do not rename a device for its own user.
        let name = trusted.suggestion(cx, &who).filter(|_| who != cx.me);
        names.extend(name.map(|(_, name)| ([SUGGESTED, who.as_bytes()].concat(), name.into_bytes())));
    }
    for (key, stored) in cx.store.local_prefix(SUGGESTED) {
        match names.get(&key) {
            None => cx.store.remove_local(&key),
            Some(name) if *name == stored => _ = names.remove(&key),
            Some(_) => {}
        }
    }
    names.iter().for_each(|(key, name)| cx.store.put_local(key, name));
}

/// Returns a notice for each new member of a space whom nobody trusted has admitted or vouches for.
pub(crate) fn notices(cx: &Context, spaces: &Spaces, space: &Space) -> Vec<Condition> {
    let members = &space.replica.members;
    let is_new = |who: &NodeId| {
        let since = cx.store.count(&[NEW, space.id.as_bytes(), who.as_bytes()].concat());
        cx.unix_ms() < since + NEW_FOR_MS && !guests::is_host(space, who) && members.paper_of(*who) == *who
    };
    let mut trusted = None;
    let mut is_trusted =
        |who: &NodeId| trusted.get_or_insert_with(|| Trusted::new(cx, spaces)).web.is_trusted(who);
    let notice = |who: NodeId| {
        let by = members.granters_of(&who).last().map(|by| format!(", admitted by {}", cx.called(by)));
        let (name, id) = (cx.called(&who), who.short());
        let text = format!(
            "{name} is a new member{}, and nobody whom you trust vouches for it.",
            by.unwrap_or_default()
        );
        let remedy = format!(
            "If you know it, run `cosync trust {id}`. Otherwise `cosync revoke {id}` on a manager ends its access."
        );
        Condition::new(ConditionKind::NewMember, text)
            .with_remedy(remedy)
            .about(Subject::Device(who.to_string()))
    };
    let is_unvouched =
        |who: &NodeId| !is_trusted(who) && !members.granters_of(who).iter().any(&mut is_trusted);
    members.readers().into_iter().filter(is_new).filter(is_unvouched).map(notice).collect()
}
