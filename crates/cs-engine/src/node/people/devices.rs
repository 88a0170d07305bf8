//! Manages the devices that belong to one person (cs-identity, ID-18 to ID-20).
//!
//! A person is represented by a log of signed statements, which the person's first device begins.
//! That device speaks for the person: it certifies other devices that have consented. If it is
//! lost, a recovery key lets another device speak for the person. The spaces of the devices carry
//! the log to other members.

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
use crate::node::people::trust;
use crate::space::spaces::Spaces;

/// The key in the store for the log of this device's person.
const PERSON: &[u8] = b"person";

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
    (person, devices.collect())
}

/// Returns the device that speaks for a person.
pub(crate) fn speaker_of(cx: &Context, spaces: &Spaces, person: NodeId) -> NodeId {
    log_of(cx, spaces, &person).map_or(person, |log| log.state().primary)
}

fn own_person(cx: &Context, spaces: &Spaces) -> (NodeId, Option<PersonState>) {
    let person = trust::web_of_trust(cx, spaces).people().speaks_for(&cx.me, cx.unix_ms());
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
    std::iter::once(device(state.primary, "", true)).chain(certified).collect()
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
    let (mut log, recovery) = match own_log(cx, spaces)? {
        Some(log) => (log, None),
        None => found(cx)?,
    };
    let until_ms = u64::MAX;
    let action = PersonAction::Certify(Certificate { device, label, until_ms, consent });
    let draft = log.next_draft(action, cx.unix_ms());
    say(cx, &mut log, draft)?;
    keep_and_tell(cx, spaces, &log)?;
    Ok(Reply::Recovery { message: format!("{} is a device of yours.", cx.called(&device)), recovery })
}

/// Withdraws the certificate of a device, for `device remove`.
pub(crate) fn remove_device(cx: &mut Context, spaces: &mut Spaces, node: &str) -> Answer {
    let Some(mut log) = own_log(cx, spaces)? else {
        return Err(wrong("This device cannot remove others: none was added here.", LIST_HINT));
    };
    let fits = |one: &&Certificate| one.device.to_string().starts_with(node) || one.label == node;
    let state = log.state();
    let mut found = state.certificates().map(|(one, _)| one).filter(fits);
    let (Some(one), None) = (found.next(), found.next()) else {
        return Err(wrong("That is not one of your devices.", LIST_HINT));
    };
    let draft = log.next_draft(PersonAction::Withdraw { device: one.device }, cx.unix_ms());
    say(cx, &mut log, draft)?;
    keep_and_tell(cx, spaces, &log)?;
    done(format!("{} is no longer your device.", cx.called(&one.device)))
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
    let kept = Key::new(SecretKey::from_bytes(seed));
    // The recovery key takes over first. Then it hands over to this device, which names the
    // hash of a new recovery key in its statement.
    let over = log.succession(kept.node_id(), Some(Commitment::to(&cx.me)), None);
    let draft = log.next_draft(over, cx.unix_ms());
    sign_into(&mut log, &kept, draft)?;
    let seed = cx.random();
    let next = Commitment::to(&SecretKey::from_bytes(seed).node_id());
    let on = log.succession(cx.me, Some(next), None);
    let draft = log.next_draft(on, cx.unix_ms());
    say(cx, &mut log, draft)?;
    keep_and_tell(cx, spaces, &log)?;
    let message = format!("This device now adds and removes the devices of the person {}.", person.short());
    Ok(Reply::Recovery { message, recovery: Some(HEXLOWER.encode(&seed)) })
}

fn found(cx: &mut Context) -> Result<(PersonLog, Option<String>), Problem> {
    let seed = cx.random();
    let next = Commitment::to(&SecretKey::from_bytes(seed).node_id());
    let draft = PersonDraft::founding(Some(next), cx.unix_ms());
    let founding = cx.key.sign_for_person(draft).ok_or_else(refused)?;
    let log = PersonLog::new(founding).map_err(|_| refused())?;
    Ok((log, Some(HEXLOWER.encode(&seed))))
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
    let mut bytes = Vec::new();
    log.statements().for_each(|statement| put_bytes(&mut bytes, statement.bytes()));
    cx.store.put_local(PERSON, &bytes);
    for space in spaces.values_mut() {
        for statement in log.statements() {
            let action = statement.carried();
            let is_there =
                space.replica.members.graph.statements().any(|known| known.value().action == action);
            // This device can publish only in spaces of which it is a member.
            if !is_there && space.replica.members.graph.members().iter().any(|(member, _)| *member == cx.me) {
                space.state(cx, action)?;
            }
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
