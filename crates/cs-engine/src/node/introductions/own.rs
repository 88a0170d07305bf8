//! Makes two devices those of one person, once the user has said so on both (NODE-160 to NODE-162).
//!
//! Each side stores a *claim* on the other. When both claims meet, one device consents, and the one that
//! speaks for the person certifies it. A device sends its whole [`Owning`] state in each session and after
//! each change, so no order of messages and no restart loses a step.

use std::collections::{BTreeMap, BTreeSet};

use cs_identity::person::{Consent, PersonState};
use cs_identity::{NodeId, Rights, Signature};
use cs_proto::api::{Access, OwnDevices, OwnQuery, Problem, ProblemCode, Reply};
use cs_proto::build;
use cs_proto::wire::{ABILITY_OWN_DEVICES, Claim, Introducing, Key32, MAX_INTRODUCED, Owning};

use super::{recipient, reserve, send, untold};
use crate::base::answer::not_found;
use crate::base::context::Context;
use crate::base::ports::SessionId;
use crate::node::Node;
use crate::node::commands::Terms;
use crate::node::joining::invitations::{Invitation, Invitations};
use crate::node::people::{devices, losses, trust, vouching};
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The key prefix of all records of this module, and of those about own devices in `people::devices`.
const RECORDS: &[u8] = b"own/";

/// The key prefix of this device's claims. The record has the end of the claim, and whether it is an answer.
const CLAIM: &[u8] = b"own/claim/";

/// The key prefix of the consents that wait for the device which speaks for the person.
const CONSENT: &[u8] = b"own/consent/";

/// A claim that the other device has not confirmed ends after this time.
const CLAIM_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// The last states that were received and sent, each with its session.
#[derive(Default)]
pub(crate) struct Own {
    heard: BTreeMap<NodeId, (SessionId, Owning)>,
    sent: BTreeMap<NodeId, (SessionId, Owning)>,
}

impl Own {
    /// Notes that the user calls a device their own.
    pub(crate) fn claim(&self, cx: &mut Context, device: &NodeId) {
        devices::forget_removal(cx, device);
        losses::set(cx, device, false);
        let is_answer = self.claim_by(device).is_some();
        let record = minicbor::to_vec((cx.unix_ms() + CLAIM_MS, is_answer));
        cx.store.put_local(&key(CLAIM, device), &record.expect("writing to a vector cannot fail"));
    }

    /// Takes the state of a member, or of a device that is about to welcome this one.
    pub(super) fn hear(&mut self, from: NodeId, session: SessionId, state: Owning) {
        self.heard.insert(from, (session, state));
    }

    fn claim_by(&self, device: &NodeId) -> Option<&Claim> {
        self.heard.get(device)?.1.claim.as_ref()
    }
}

/// Answers [`Call::Own`](cs_proto::api::Call::Own).
pub(super) fn answer(node: &mut Node, query: &OwnQuery) -> Result<OwnDevices, Problem> {
    if let Some(text) = &query.invitation
        && !node.invitations.mark_as_own(&mut node.cx, text)
    {
        let what = "This is not an open invitation for one device that may manage.";
        return Err(not_found(what.to_owned(), "`cosync invite --own` makes one."));
    }
    if let Some(text) = &query.plain_invitation
        && !node.invitations.mark_as_plain(&mut node.cx, text)
    {
        return Err(not_found("This is not an open invitation.".to_owned(), "`cosync invite` makes one."));
    }
    if let Some(typed) = &query.lost {
        note_loss(node, typed)?;
    }
    if let Some(typed) = &query.device {
        let device = trust::find_device(&node.cx, &node.spaces, None, typed, &node.cx.petnames())?;
        check_claim(node, &device)?;
        node.introductions.own.claim(&mut node.cx, &device);
        node.introductions.changed(node.cx.now);
        review(node);
    }
    let Node { cx, spaces, introductions, .. } = &*node;
    let joined = query.space.as_deref().map(|named| spaces.find(Some(named))).transpose()?;
    let own = in_use(cx, spaces);
    let waiting = claims(cx);
    let is_asking = |id: &&NodeId| {
        // Any member can send a claim, and choose its own name.
        let is_entitled = match &joined {
            Some(space) => vouching::has_invited_me(cx, space, id),
            None => has_right(cx, spaces, id, Rights::MANAGE),
        };
        is_entitled
            && introductions.own.claim_by(id).is_some()
            && !own.contains(id)
            && !losses::is_lost(cx, id)
            && !waiting.contains_key(id)
    };
    let shown = |id: &NodeId| recipient(node, id);
    Ok(build!(OwnDevices {
        devices: own.iter().map(shown).collect(),
        asking: introductions.own.heard.keys().filter(is_asking).map(shown).collect(),
        waiting: waiting.keys().map(shown).collect(),
    }))
}

/// Notes that the user has revoked an own device, and tells the other ones.
fn note_loss(node: &mut Node, typed: &str) -> Result<(), Problem> {
    let Node { cx, spaces, invitations, statements_seen, .. } = node;
    let device = trust::find_device(cx, spaces, None, typed, &cx.petnames())?;
    if device == cx.me {
        let what = "This is the device itself.";
        return Err(Problem::new(ProblemCode::Usage, what, "`cosync leave` leaves a space."));
    }
    losses::set(cx, &device, true);
    on_list(cx, spaces).iter().for_each(|other| untold::add(cx, &device, other));
    // They are among the wanted peers.
    *statements_seen = usize::MAX;
    end_open_steps(cx, invitations, &device);
    review(node);
    Ok(())
}

/// Ends the claim on a device, its consent, the offers to it, and the wait for its confirmations.
fn end_open_steps(cx: &mut Context, invitations: &mut Invitations, device: &NodeId) {
    cx.store.remove_local(&key(CLAIM, device));
    cx.store.remove_local(&key(CONSENT, device));
    invitations.withdraw_offers(cx, |_, to| to == device);
    untold::settle(cx, |_, _, other| other == device);
}

fn check_claim(Node { cx, spaces, peers, introductions, .. }: &Node, device: &NodeId) -> Result<(), Problem> {
    let name = cx.called(device);
    let refuse = |what: String, hint| Err(Problem::new(ProblemCode::Usage, what, hint));
    let mine = devices::own_state(cx, spaces).map(|state| Key32(*state.person.as_bytes()));
    let theirs = introductions.own.claim_by(device).and_then(|claim| claim.person);
    if *device == cx.me || !has_right(cx, spaces, device, Rights::READ) {
        refuse(
            format!("{name} is not another device that this one syncs with."),
            "`cosync invite --own` prints a code for a new device of yours.",
        )
    } else if peers.get(device).is_some_and(|peer| peer.abilities & ABILITY_OWN_DEVICES == 0) {
        refuse(
            format!("{name} runs an older cosync."),
            "Upgrade it, or begin with `cosync device consent` there.",
        )
    } else if mine.zip(theirs).is_some_and(|(mine, theirs)| mine != theirs) {
        refuse(
            format!(
                "{name} and this device each have a list of own devices, and two lists cannot be joined."
            ),
            "They still sync. `cosync share DIR --with DEVICE` offers it further folders.",
        )
    } else {
        Ok(())
    }
}

/// Takes a device off the user's list, and ends what was open for it. For `device remove` and `revoke`.
pub(crate) fn remove(node: &mut Node, typed: &str) -> Result<Reply, Problem> {
    let Node { cx, spaces, invitations, introductions, .. } = node;
    introductions.changed(cx.now);
    let named = trust::find_device(cx, spaces, None, typed, &cx.petnames()).ok();
    let claimed = named.filter(|device| claims(cx).contains_key(device));
    let device = devices::find_own(cx, spaces, typed, named).or_else(|problem| claimed.ok_or(problem))?;
    end_open_steps(cx, invitations, &device);
    devices::remove_device(cx, spaces, device)
}

/// Takes each step that has become possible, and sends the states that have changed.
pub(super) fn review(node: &mut Node) {
    let Node { cx, spaces, introductions, .. } = node;
    let servers = introductions.servers.for_all(cx);
    let is_quiet = introductions.own.heard.is_empty() && introductions.own.sent.is_empty();
    if is_quiet && servers.is_empty() && cx.store.local_prefix(RECORDS).is_empty() {
        return;
    }
    for (device, (until_unix_ms, _)) in claims(cx) {
        if until_unix_ms <= cx.unix_ms() || !has_right(cx, spaces, &device, Rights::READ) {
            cx.store.remove_local(&key(CLAIM, &device));
        }
    }
    take_confirmations(node);
    take_losses(node);
    take_heard(node);
    certify_consents(&mut node.cx, &mut node.spaces);
    devices::tend(&mut node.cx, &mut node.spaces);
    let own = in_use(&node.cx, &node.spaces);
    for device in claims(&node.cx).into_keys().filter(|device| own.contains(device)) {
        node.cx.store.remove_local(&key(CLAIM, &device));
        offer_earlier_folders(node, device);
    }
    send_states(node, &own);
}

/// Notes which own devices know of a loss: they send the same count.
fn take_confirmations(Node { cx, introductions, statements_seen, .. }: &mut Node) {
    let is_settled = |cx: &Context, lost: &NodeId, other: &NodeId| {
        let mut theirs = introductions.own.heard.get(other).into_iter().flat_map(|(_, state)| &state.losses);
        theirs.any(|it| *it == (key_of(lost), losses::count(cx, lost)))
    };
    if untold::settle(cx, is_settled) {
        *statements_seen = usize::MAX;
    }
}

/// Shuts out the devices that the user has revoked on another one (NODE-164).
fn take_losses(node: &mut Node) {
    let Node { cx, spaces, invitations, introductions, .. } = node;
    let own = on_list(cx, spaces);
    for (from, (_, state)) in &introductions.own.heard {
        let is_manager = has_right(cx, spaces, from, Rights::MANAGE);
        if !own.contains(from) || losses::is_lost(cx, from) || !is_manager && has_had_space(spaces, from) {
            continue;
        }
        // Without a common space, a device can report a loss, but cannot take one back.
        for &(device, count) in state.losses.iter().filter(|(_, count)| is_manager || count % 2 == 1) {
            // A stolen device must neither raise its own count, nor fill the list with invented devices.
            let is_known = |id: &NodeId| own.contains(id) || has_had_space(spaces, id);
            let Some(device) = id_of(&device).filter(|id| id != from && *id != cx.me && is_known(id)) else {
                continue;
            };
            if losses::raise(cx, &device, count) && losses::is_lost(cx, &device) {
                end_open_steps(cx, invitations, &device);
                introductions.due.add(cx, spaces, device, from);
                devices::remove_for_other(cx, spaces, device);
            }
        }
    }
}

/// Takes the consents of claimed devices, and what own devices have sent.
fn take_heard(node: &mut Node) {
    let Node { cx, spaces, peers, joins, introductions, statements_seen, .. } = node;
    let own = in_use(cx, spaces);
    let claimed = claims(cx);
    let listed = on_list(cx, spaces);
    introductions.own.heard.retain(|from, (session, _)| {
        let is_known = listed.contains(from) || has_right(cx, spaces, from, Rights::READ);
        // An empty state is not sent, so a new session ends the last one.
        peers.get(from).is_none_or(|peer| peer.session == *session)
            && (is_known || joins.iter().any(|join| join.concerns(from)))
    });
    for (from, (_, state)) in &mut introductions.own.heard {
        if let Some(consent) = state.consent.take_if(|_| claimed.contains_key(from)) {
            cx.store.put_local(&key(CONSENT, from), &*consent);
        }
        if !own.contains(from) {
            continue;
        }
        for (device, consent) in std::mem::take(&mut state.added) {
            // This fails unless this device speaks for the person. The sender asks again in its next session.
            let _ = id_of(&device).map(|device| devices::adopt(cx, spaces, device, consent_of(*consent)));
        }
        for device in std::mem::take(&mut state.removed).iter().filter_map(id_of) {
            devices::remove_for_other(cx, spaces, device);
        }
        state.key.iter().for_each(|key| devices::take_key(cx, spaces, key.0));
        for server in std::mem::take(&mut state.servers) {
            if introductions.servers.adopt(cx, server) {
                // Servers are among the wanted peers.
                *statements_seen = usize::MAX;
            }
        }
    }
}

/// Certifies the stored consents, if this device may. Otherwise they stay until another one has.
fn certify_consents(cx: &mut Context, spaces: &mut Spaces) {
    for (device, consent) in consents(cx) {
        let state = devices::own_state(cx, spaces);
        let is_certified = state.as_ref().is_some_and(|state| devices::is_in(state, &device));
        let is_over = is_certified || !has_right(cx, spaces, &device, Rights::READ);
        let speaks = state.is_none_or(|state| state.primary == cx.me);
        if speaks && !is_over {
            // A consent that does not verify is dropped.
            let _ = devices::adopt(cx, spaces, device, consent_of(consent));
        }
        if speaks || is_over {
            cx.store.remove_local(&key(CONSENT, &device));
        }
    }
}

/// Offers a new own device the folders that the user's devices have created, and that it never had.
fn offer_earlier_folders(node: &mut Node, device: NodeId) {
    let (_, own) = devices::own_devices(&node.cx, &node.spaces);
    let is_lacking = |space: &&Space| {
        let members = &space.replica.members;
        space.files.dir.as_deref().is_some_and(|dir| !cs_proto::api::is_private_folder(dir))
            && space.guest_share.place().is_none()
            && members.graph.root().is_some_and(|root| own.contains(&root))
            && !members.ever_had(&device, Rights::NONE)
    };
    let terms =
        Terms { access: Some(Access::Manage), expires_s: OwnDevices::OFFER_S, history: None, until: None };
    for space in Vec::from_iter(node.spaces.listed().filter(is_lacking).map(|space| space.id)) {
        // This fails where this device may not invite.
        if let Ok(Reply::Invited(invited)) = node.invite(space, terms) {
            let _ = reserve(node, &invited.invitation, device);
        }
    }
}

fn send_states(node: &mut Node, own: &BTreeSet<NodeId>) {
    let Node { cx, spaces, peers, introductions, .. } = node;
    let person = devices::own_state(cx, spaces);
    let claimed = claims(cx);
    let listed = on_list(cx, spaces);
    introductions.own.sent.retain(|id, (session, _)| peers.get(id).is_some_and(|it| it.session == *session));
    for (id, peer) in peers.iter().filter(|(_, peer)| peer.abilities & ABILITY_OWN_DEVICES != 0) {
        let mut state = Owning::default();
        if let Some((_, is_answer)) = claimed.get(id) {
            let mine =
                build!(Claim { person: person.as_ref().map(|it| key_of(&it.person)), is_answer: *is_answer });
            let host = introductions
                .own
                .claim_by(id)
                .and_then(|theirs| person_to_join((cx.me, &mine), (*id, theirs)));
            state.consent = host.map(|host| (*cx.key.consent(&host).signature().as_bytes()).into());
            state.claim = Some(mine);
        } else if let Some(person) = person.as_ref().filter(|_| own.contains(id)) {
            state = for_own_device(cx, person, id);
            state.servers = introductions.servers.for_all(cx);
        }
        if listed.contains(id) {
            let counts = losses::counts(cx).into_iter().take(Owning::MAX_LOSSES);
            state.losses = counts.map(|(device, count)| (key_of(&device), count)).collect();
        }
        if introductions.own.sent.get(id).map_or(&Owning::default(), |(_, sent)| sent) != &state {
            send(cx, peer, Introducing::Own(state.clone().into()));
            introductions.own.sent.insert(*id, (peer.session, state));
        }
    }
}

/// Returns the person that this device must consent to, after both have claimed. If neither has a person
/// yet, the device that claimed first begins one.
fn person_to_join((me, mine): (NodeId, &Claim), (other, theirs): (NodeId, &Claim)) -> Option<NodeId> {
    match (&mine.person, &theirs.person) {
        (Some(_), _) => None,
        (None, Some(person)) => id_of(person),
        (None, None) => ((theirs.is_answer, other) < (mine.is_answer, me)).then_some(other),
    }
}

/// The device that speaks for the person hands out its key, and gets the changes that only it can sign.
fn for_own_device(cx: &Context, person: &PersonState, to: &NodeId) -> Owning {
    let mut state = Owning::default();
    if person.primary == cx.me {
        state.key = devices::shared_key(cx, person).map(Key32);
    } else if person.primary == *to {
        let added = consents(cx).into_iter().map(|(device, consent)| (key_of(&device), consent.into()));
        state.added = added.take(MAX_INTRODUCED).collect();
        state.removed = devices::being_removed(cx).iter().map(key_of).take(MAX_INTRODUCED).collect();
    }
    state
}

/// Claims a device that has redeemed an invitation for an own one. It learns that before its welcome.
pub(crate) fn before_welcome(node: &mut Node, device: &NodeId, invitation: &Invitation) {
    // A device keeps its used invitation, which must not undo what the user has decided since.
    if !invitation.is_used_by(device) {
        losses::set(&mut node.cx, device, false);
        if invitation.is_for_own_device() {
            node.introductions.own.claim(&mut node.cx, device);
        }
    }
    if invitation.is_for_own_device() {
        review(node);
    }
}

/// Returns the user's other devices that still have a space in common with this one. So a revoked device
/// gets nothing, whatever the person's log says.
fn in_use(cx: &Context, spaces: &Spaces) -> BTreeSet<NodeId> {
    on_list(cx, spaces).into_iter().filter(|device| has_right(cx, spaces, device, Rights::READ)).collect()
}

/// Returns the user's other devices, also those without a common space.
fn on_list(cx: &Context, spaces: &Spaces) -> BTreeSet<NodeId> {
    let (_, mut own) = devices::own_devices(cx, spaces);
    if own.remove(&cx.me) { own } else { BTreeSet::new() }
}

fn has_had_space(spaces: &Spaces, device: &NodeId) -> bool {
    spaces.values().any(|space| space.replica.members.ever_had(device, Rights::NONE))
}

fn has_right(cx: &Context, spaces: &Spaces, device: &NodeId, right: Rights) -> bool {
    spaces.values().any(|space| space.replica.members.rights_of(cx, device).contains(right))
}

fn claims(cx: &Context) -> BTreeMap<NodeId, (u64, bool)> {
    let records = devices::by_device(cx, CLAIM).into_iter();
    records.filter_map(|(device, bytes)| Some((device, minicbor::decode(&bytes).ok()?))).collect()
}

fn consents(cx: &Context) -> Vec<(NodeId, [u8; Signature::LEN])> {
    let records = devices::by_device(cx, CONSENT).into_iter();
    records.filter_map(|(device, bytes)| Some((device, bytes.try_into().ok()?))).collect()
}

fn consent_of(bytes: [u8; Signature::LEN]) -> Consent {
    Consent::from_signature(Signature::from_bytes(bytes))
}

fn key(prefix: &[u8], device: &NodeId) -> Vec<u8> {
    [prefix, device.as_bytes()].concat()
}

fn key_of(device: &NodeId) -> Key32 {
    Key32(*device.as_bytes())
}

fn id_of(key: &Key32) -> Option<NodeId> {
    NodeId::from_bytes(&key.0).ok()
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::*;

    /// NODE-160.
    #[test]
    fn exactly_one_of_two_devices_consents_unless_both_have_a_person() {
        let [a, b, person] = [1, 2, 3].map(|seed| SecretKey::from_bytes([seed; 32]).node_id());
        let claims = [None, Some(key_of(&person))]
            .into_iter()
            .flat_map(|person| [false, true].map(|is_answer| build!(Claim { person, is_answer })));
        for (of_a, of_b) in
            claims.clone().flat_map(|one| claims.clone().map(move |other| (one.clone(), other)))
        {
            let joined = [person_to_join((a, &of_a), (b, &of_b)), person_to_join((b, &of_b), (a, &of_a))];
            let expected = match (of_a.person, of_b.person) {
                (Some(_), Some(_)) => [None, None],
                (Some(_), None) => [None, Some(person)],
                (None, Some(_)) => [Some(person), None],
                _ if of_a.is_answer == of_b.is_answer && a < b || of_b.is_answer && !of_a.is_answer => {
                    [None, Some(a)]
                }
                _ => [Some(b), None],
            };
            assert_eq!(joined, expected, "{of_a:?} {of_b:?}");
        }
    }
}
