//! Manages the devices that belong to one person (cs-identity, ID-18 to ID-20).
//!
//! A person is represented by a log of signed statements, which the person's first device begins.
//! That device speaks for the person: it certifies other devices that have consented. If it is
//! lost, a recovery key lets another device speak for the person. The spaces of the devices carry
//! the log to other members.
//!
//! If the log began with an answer and not with `device add`, nobody has written the recovery key down.
//! Then all devices of the person have it, and it changes whenever one of them is removed (NODE-161).

use std::collections::BTreeSet;

use cs_identity::person::{
    Certificate, Commitment, Consent, PersonAction, PersonDraft, PersonLog, PersonState, PersonStatement,
};
use cs_identity::wire::{put_bytes, take_bytes};
use cs_identity::{NodeId, SecretKey, Signable, Signature, Signed};
use cs_proto::api::{Device, Problem, ProblemCode, Reply};
use data_encoding::HEXLOWER;

use crate::base::answer::{Answer, done};
use crate::base::context::Context;
use crate::base::key::Key;
use crate::node::people::{losses, trust};
use crate::node::restored;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The key in the store for the log of this device's person.
const PERSON: &[u8] = b"person";

/// The key in the store for the recovery key that the person's devices share.
const SHARED_KEY: &[u8] = b"own/key";

/// The key prefix of the devices that the user has removed here, and that the log still has.
const BEING_REMOVED: &[u8] = b"own/removed/";

/// The key prefix of the labels of devices that were removed here.
const FORMER: &[u8] = b"former-own/";

/// The time at which certificates are read. They have no end, and must count at once on a device whose clock is behind.
const LATEST_MS: u64 = u64::MAX - 1;

/// Returns the devices of the person that this device belongs to, for `device`.
pub(crate) fn devices(cx: &Context, spaces: &Spaces) -> Answer {
    let (person, state) = own_person(cx, spaces);
    let is_frozen = state.as_ref().is_some_and(|state| state.is_frozen);
    Ok(Reply::Devices { person: person.to_string(), is_frozen, devices: listed(cx, state.as_ref()) })
}

/// Returns the person that this device belongs to, and all devices of that person.
pub(crate) fn own_devices(cx: &Context, spaces: &Spaces) -> (NodeId, BTreeSet<NodeId>) {
    let (person, state) = own_person(cx, spaces);
    let state = state.iter().filter(|state| !state.is_frozen);
    let devices =
        state.flat_map(|state| state.certificates().map(|(one, _)| one.device).chain([state.primary]));
    let removed = being_removed(cx);
    (person, devices.filter(|device| !removed.contains(device) && !losses::is_lost(cx, device)).collect())
}

/// Returns the state of the person that this device belongs to. `None` if it belongs to none.
pub(crate) fn own_state(cx: &Context, spaces: &Spaces) -> Option<PersonState> {
    own_person(cx, spaces).1.filter(|state| is_in(state, &cx.me))
}

/// Whether the log has a device.
pub(crate) fn is_in(state: &PersonState, device: &NodeId) -> bool {
    state.has(device, LATEST_MS)
}

pub(crate) fn being_removed(cx: &Context) -> Vec<NodeId> {
    by_device(cx, BEING_REMOVED).into_iter().map(|(device, _)| device).collect()
}

/// Returns the records whose keys are a prefix and the ID of a device.
pub(crate) fn by_device(cx: &Context, prefix: &[u8]) -> Vec<(NodeId, Vec<u8>)> {
    let records = cx.store.local_prefix(prefix).into_iter();
    records.filter_map(|(key, bytes)| Some((NodeId::from_bytes(key.last_chunk()?).ok()?, bytes))).collect()
}

/// Returns the device that speaks for a person.
pub(crate) fn speaker_of(cx: &Context, spaces: &Spaces, person: NodeId) -> NodeId {
    log_of(cx, spaces, &person).map_or(person, |log| log.state().primary)
}

fn own_person(cx: &Context, spaces: &Spaces) -> (NodeId, Option<PersonState>) {
    let person = trust::web_of_trust(cx, spaces).people().speaks_for(&cx.me, LATEST_MS);
    let person = person.unwrap_or(cx.me);
    (person, log_of(cx, spaces, &person).map(|log| log.state()))
}

/// Returns the log of this device's person, to add a statement. `None` if there is no log yet.
fn own_log(cx: &Context, spaces: &Spaces) -> Result<Option<PersonLog>, Problem> {
    let (person, state) = own_person(cx, spaces);
    match state.filter(|state| state.primary != cx.me) {
        Some(state) => Err(wrong(
            &format!("Only {} can add and remove your devices.", cx.called(&state.primary)),
            "Run the command there. If that device is lost, run `cosync device recover` here.",
        )),
        None => Ok(log_of(cx, spaces, &person)),
    }
}

fn listed(cx: &Context, state: Option<&PersonState>) -> Vec<Device> {
    let device = |node: NodeId, label: &str, speaks| Device {
        node: node.to_string(),
        label: if label.is_empty() { cx.name_of(&node).unwrap_or_default() } else { label.to_owned() },
        me: node == cx.me,
        speaks,
    };
    let Some(state) = state else { return vec![device(cx.me, "", true)] };
    let certified = state.certificates().map(|(one, _)| device(one.device, &one.label, false));
    let lost = losses::counts(cx).into_keys().filter(|device| losses::is_lost(cx, device));
    let removed = Vec::from_iter(being_removed(cx).into_iter().chain(lost).map(|device| device.to_string()));
    let all = std::iter::once(device(state.primary, "", true)).chain(certified);
    all.filter(|one| !removed.contains(&one.node)).collect()
}

/// Signs this device's consent to belong to a person, for `device consent`.
pub(crate) fn consent(cx: &Context, person: &str) -> Answer {
    let person: NodeId = parse(person)?;
    let consent = cx.key.consent(&person);
    Ok(Reply::Consent { consent: HEXLOWER.encode(consent.signature().as_bytes()) })
}

/// Certifies a device that has consented, for `device add`. The first call creates the person's
/// log, and also returns a recovery key.
pub(crate) fn add_device(
    cx: &mut Context,
    spaces: &mut Spaces,
    node: &str,
    label: String,
    consent: &str,
) -> Answer {
    let device: NodeId = parse(node)?;
    let bytes = HEXLOWER.decode(consent.trim().as_bytes()).ok();
    let bytes: Option<[u8; Signature::LEN]> = bytes.and_then(|bytes| bytes.try_into().ok());
    let Some(bytes) = bytes else { return Err(wrong("This consent is not valid.", CONSENT_HINT)) };
    let consent = Consent::from_signature(Signature::from_bytes(bytes));
    let (log, seed) = certify(cx, spaces, device, label, consent)?;
    losses::set(cx, &device, false);
    keep_and_tell(cx, spaces, &log)?;
    let recovery = seed.map(|seed| HEXLOWER.encode(&seed));
    Ok(Reply::Recovery { message: format!("{} is a device of yours.", cx.called(&device)), recovery })
}

/// Certifies a device for which the user has only answered. A new log gets a shared recovery key.
pub(crate) fn adopt(
    cx: &mut Context,
    spaces: &mut Spaces,
    device: NodeId,
    consent: Consent,
) -> Result<(), Problem> {
    if losses::is_lost(cx, &device) || own_state(cx, spaces).is_some_and(|state| is_in(&state, &device)) {
        return Ok(());
    }
    restored::check_none_restored(spaces)?;
    let label = cx.own_name_of(&device).filter(|name| cs_identity::is_name(name));
    let label = label.unwrap_or_else(|| device.short().to_string());
    let (log, seed) = certify(cx, spaces, device, label, consent)?;
    seed.iter().for_each(|seed| cx.store.put_local(SHARED_KEY, seed));
    keep_and_tell(cx, spaces, &log)
}

/// Returns the log with a new certificate, and its recovery key if the log is new.
fn certify(
    cx: &mut Context,
    spaces: &Spaces,
    device: NodeId,
    label: String,
    consent: Consent,
) -> Result<(PersonLog, Option<[u8; 32]>), Problem> {
    let (mut log, seed) = match own_log(cx, spaces)? {
        Some(log) => (log, None),
        None => found(cx)?,
    };
    let action = PersonAction::Certify(Certificate { device, label, until_ms: u64::MAX, consent });
    let draft = log.next_draft(action, cx.unix_ms());
    say(cx, &mut log, draft)?;
    forget_removal(cx, &device);
    Ok((log, seed))
}

pub(crate) fn forget_removal(cx: &mut Context, device: &NodeId) {
    cx.store.remove_local(&[BEING_REMOVED, device.as_bytes()].concat());
}

/// Returns the other own device with this label or beginning of an ID, or else the `named` one. It may have been
/// removed already, since `revoke` does that too.
pub(crate) fn find_own(
    cx: &Context,
    spaces: &Spaces,
    typed: &str,
    named: Option<NodeId>,
) -> Result<NodeId, Problem> {
    let present = listed(cx, own_state(cx, spaces).as_ref()).into_iter().filter(|one| !one.me);
    let present =
        Vec::from_iter(present.filter_map(|one| Some((one.node.parse().ok()?, one.label.into_bytes()))));
    let only = |all: &[(NodeId, Vec<u8>)]| {
        let fits =
            |(id, label): &&(NodeId, Vec<u8>)| id.to_string().starts_with(typed) || label == typed.as_bytes();
        match Vec::from_iter(all.iter().filter(fits))[..] {
            [(device, _)] => Some(*device),
            [] => named.filter(|named| all.iter().any(|(id, _)| id == named)),
            _ => None,
        }
    };
    let found = only(&present).or_else(|| only(&by_device(cx, FORMER)));
    found.ok_or_else(|| wrong("That is not one of your devices.", LIST_HINT))
}

/// Returns the other own devices with this label, or with this beginning of an ID.
pub(crate) fn own_called(cx: &Context, spaces: &Spaces, typed: &str) -> Vec<NodeId> {
    let fits = |one: &Device| !typed.is_empty() && (one.node.starts_with(typed) || one.label == typed);
    let all = listed(cx, own_state(cx, spaces).as_ref());
    all.iter().filter(|one| !one.me && fits(one)).filter_map(|one| one.node.parse().ok()).collect()
}

/// Takes a device off the list. That counts here at once, and elsewhere as soon as the log has it.
pub(crate) fn remove_device(cx: &mut Context, spaces: &mut Spaces, device: NodeId) -> Answer {
    let mut message = format!("{} is no longer your device.", cx.called(&device));
    let Some(state) = own_state(cx, spaces).filter(|state| is_in(state, &device)) else {
        return done(message);
    };
    let label = state.certificates().find(|(one, _)| one.device == device).map(|(one, _)| one.label.clone());
    let label = label.unwrap_or_else(|| cx.called(&device));
    cx.store.put_local(&[FORMER, device.as_bytes()].concat(), label.as_bytes());
    cx.store.put_local(&[BEING_REMOVED, device.as_bytes()].concat(), &[1]);
    let has_key = shared_key(cx, &state).is_some();
    if state.primary == cx.me || state.primary == device && has_key {
        withdraw(cx, spaces, &state, device)?;
    } else if state.primary == device {
        message += " It kept the list of your devices: `cosync device recover` lets this one do that.";
    } else {
        message +=
            &format!(" Your other devices learn that when {} is connected.", cx.called(&state.primary));
    }
    done(message)
}

/// Removes a device at the wish of another own one, if this device speaks for the person.
pub(crate) fn remove_for_other(cx: &mut Context, spaces: &mut Spaces, device: NodeId) {
    if device != cx.me && own_state(cx, spaces).is_some_and(|state| state.primary == cx.me) {
        // The other device asks again in its next session.
        let _ = remove_device(cx, spaces, device);
    }
}

/// Takes a device out of the log, and replaces the shared key, which it knows.
fn withdraw(
    cx: &mut Context,
    spaces: &mut Spaces,
    state: &PersonState,
    device: NodeId,
) -> Result<(), Problem> {
    // A restored device may lack its last statements, and would fork the log.
    restored::check_none_restored(spaces)?;
    let mut log = log_of(cx, spaces, &state.person).expect("the state is that of a log");
    if state.primary == cx.me {
        let draft = log.next_draft(PersonAction::Withdraw { device }, cx.unix_ms());
        say(cx, &mut log, draft)?;
    }
    if let Some(seed) = shared_key(cx, state) {
        let seed = succeed(cx, &mut log, seed)?;
        cx.store.put_local(SHARED_KEY, &seed);
    }
    forget_removal(cx, &device);
    keep_and_tell(cx, spaces, &log)
}

/// Returns the shared recovery key, if this device has the present one.
pub(crate) fn shared_key(cx: &Context, state: &PersonState) -> Option<[u8; 32]> {
    cx.store.local(SHARED_KEY)?.try_into().ok().filter(|seed| state.next == Some(commitment(*seed)))
}

/// Stores a recovery key that another own device has sent, if it is the present one.
pub(crate) fn take_key(cx: &mut Context, spaces: &Spaces, seed: [u8; 32]) {
    let is_known = cx.store.local(SHARED_KEY).is_some_and(|known| known == seed);
    if !is_known && own_state(cx, spaces).is_some_and(|state| state.next == Some(commitment(seed))) {
        cx.store.put_local(SHARED_KEY, &seed);
    }
}

/// Ends the removals that the log has, or can get now. A shared log is also kept here and in later spaces,
/// since any space may end.
pub(crate) fn tend(cx: &mut Context, spaces: &mut Spaces) {
    for device in being_removed(cx) {
        match own_state(cx, spaces).filter(|state| is_in(state, &device)) {
            Some(state) if state.primary == cx.me => _ = withdraw(cx, spaces, &state, device),
            Some(_) => {}
            None => forget_removal(cx, &device),
        }
    }
    let shared = cx.store.local(SHARED_KEY).and_then(|_| own_state(cx, spaces));
    let Some(log) = shared.and_then(|state| log_of(cx, spaces, &state.person)) else { return };
    keep(cx, &log);
    for space in spaces.values_mut() {
        let members = &space.replica.members;
        let is_open = !space.paused && !space.replica.eras.halts(&members.graph);
        if is_open && space.guest_share.place().is_none() && members.may_invite(cx).is_ok() {
            // A device that may not sign yet tries again after the next change.
            let _ = tell(cx, space, &log);
        }
    }
}

/// Makes this device speak for a person, for `device recover`. The device that did so before
/// can no longer do it.
pub(crate) fn recover(cx: &mut Context, spaces: &mut Spaces, person: &str, key: &str) -> Answer {
    let person: NodeId = parse(person)?;
    let seed = HEXLOWER.decode(key.trim().as_bytes()).ok();
    let seed: Option<[u8; 32]> = seed.and_then(|bytes| bytes.try_into().ok());
    let (Some(seed), Some(mut log)) = (seed, log_of(cx, spaces, &person)) else {
        return Err(wrong("No person known here has this key.", "First join a space of that person."));
    };
    let seed = succeed(cx, &mut log, seed)?;
    keep_and_tell(cx, spaces, &log)?;
    let message = format!("This device now adds and removes the devices of the person {}.", person.short());
    Ok(Reply::Recovery { message, recovery: Some(HEXLOWER.encode(&seed)) })
}

/// Lets this device speak for the person, by the recovery key. Returns the next such key.
fn succeed(cx: &mut Context, log: &mut PersonLog, seed: [u8; 32]) -> Result<[u8; 32], Problem> {
    let kept = Key::new(SecretKey::from_bytes(seed));
    // The recovery key takes over first. Then it hands over to this device, which names the
    // hash of a new recovery key in its statement.
    let over = log.succession(kept.node_id(), Some(Commitment::to(&cx.me)), None);
    let draft = log.next_draft(over, cx.unix_ms());
    sign_into(log, &kept, draft)?;
    let seed = cx.random();
    let on = log.succession(cx.me, Some(commitment(seed)), None);
    let draft = log.next_draft(on, cx.unix_ms());
    say(cx, log, draft).map(|()| seed)
}

fn commitment(seed: [u8; 32]) -> Commitment {
    Commitment::to(&SecretKey::from_bytes(seed).node_id())
}

fn found(cx: &mut Context) -> Result<(PersonLog, Option<[u8; 32]>), Problem> {
    let seed = cx.random();
    let draft = PersonDraft::founding(Some(commitment(seed)), cx.unix_ms());
    let founding = cx.key.sign_for_person(draft).ok_or_else(refused)?;
    let log = PersonLog::new(founding).map_err(|_| refused())?;
    Ok((log, Some(seed)))
}

fn say(cx: &Context, log: &mut PersonLog, draft: PersonDraft) -> Result<(), Problem> {
    sign_into(log, &cx.key, draft)
}

/// Returns the log of a person, as far as this node or its spaces have it.
fn log_of(cx: &Context, spaces: &Spaces, person: &NodeId) -> Option<PersonLog> {
    let web = trust::web_of_trust(cx, spaces);
    let mut log = web.people().log(person).cloned();
    for statement in kept_statements(cx) {
        match &mut log {
            Some(log) => drop(log.insert(statement)),
            None => log = PersonLog::new(statement).ok().filter(|log| log.person() == *person),
        }
    }
    log
}

pub(crate) fn kept_statements(cx: &Context) -> Vec<Signed<PersonStatement>> {
    let kept = cx.store.local(PERSON).unwrap_or_default();
    let (mut rest, mut statements) = (&kept[..], Vec::new());
    while let Ok(bytes) = take_bytes(&mut rest, PersonStatement::MAX_LEN + Signature::LEN) {
        statements.extend(Signed::from_bytes(bytes));
    }
    statements
}

/// Stores the log, and publishes in each space the statements that the space lacks.
fn keep_and_tell(cx: &mut Context, spaces: &mut Spaces, log: &PersonLog) -> Result<(), Problem> {
    keep(cx, log);
    spaces.values_mut().try_for_each(|space| tell(cx, space, log))
}

fn keep(cx: &mut Context, log: &PersonLog) {
    let mut bytes = Vec::new();
    log.statements().for_each(|statement| put_bytes(&mut bytes, statement.bytes()));
    cx.store.put_local(PERSON, &bytes);
}

fn tell(cx: &mut Context, space: &mut Space, log: &PersonLog) -> Result<(), Problem> {
    for statement in log.statements() {
        let action = statement.carried();
        let is_there = space.replica.members.graph.statements().any(|known| known.value().action == action);
        // This device can publish only in spaces of which it is a member.
        if !is_there && space.replica.members.graph.members().iter().any(|(member, _)| *member == cx.me) {
            space.state(cx, action)?;
        }
    }
    Ok(())
}

fn sign_into(log: &mut PersonLog, key: &Key, draft: PersonDraft) -> Result<(), Problem> {
    let statement = key.sign_for_person(draft).ok_or_else(refused)?;
    log.insert(statement).map_err(|fault| wrong(&format!("Refused: {fault}."), CONSENT_HINT))?;
    Ok(())
}

const CONSENT_HINT: &str = "On the device to add, run `cosync device consent ID` with the ID of this one.";
const LIST_HINT: &str = "`cosync device` lists your devices.";

fn parse(node: &str) -> Result<NodeId, Problem> {
    node.parse()
        .map_err(|_| wrong(&format!("`{node}` is not an ID."), "`cosync id` prints a device's ID in full."))
}

fn wrong(what: &str, hint: &str) -> Problem {
    Problem::new(ProblemCode::Usage, what, hint)
}

fn refused() -> Problem {
    wrong("The label is invalid.", "A label has 1 to 64 bytes, without control characters or doubled blanks.")
}
