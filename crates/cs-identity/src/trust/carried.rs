//! Publishes attestations and person statements to the members of a space, in its control graph.

use alloc::vec::Vec;

use super::attestation::Attestation;
use super::web::WebOfTrust;
use crate::control::{Action, ControlGraph};
use crate::person::{PersonFault, PersonStatement};
use crate::signed::{Signable, Signed, Unverified};

/// The kind of extension whose body is a signed [`Attestation`] (rule ID-31).
pub const CARRIES_ATTESTATION: u8 = 128;
/// The kind of extension whose body is a signed [`PersonStatement`] (rule ID-31).
pub const CARRIES_PERSON: u8 = 129;

impl Signed<Attestation> {
    /// The control statement that carries this signed value to the members of a space.
    pub fn carried(&self) -> Action {
        Action::Extension { kind: CARRIES_ATTESTATION, body: self.bytes().to_vec() }
    }
}

impl Signed<PersonStatement> {
    /// The control statement that carries this signed value to the members of a space.
    pub fn carried(&self) -> Action {
        Action::Extension { kind: CARRIES_PERSON, body: self.bytes().to_vec() }
    }
}

impl WebOfTrust {
    /// Adds the attestations and person statements that members published in a space. It does not
    /// matter which member published one. Invalid ones are skipped. Returns how many were added.
    /// Costs half a signature check for each published value.
    pub fn gather(&mut self, graph: &ControlGraph) -> usize {
        let people: Vec<Signed<PersonStatement>> = verified(graph, CARRIES_PERSON);
        let attestations: Vec<Signed<Attestation>> = verified(graph, CARRIES_ATTESTATION);
        let taken = attestations.into_iter().filter(|one| self.insert(one.clone()).is_ok()).count();
        // Several members may have published parts of one log, in any order.
        let (mut open, mut before) = (people, usize::MAX);
        let all = open.len();
        while open.len() < before {
            before = open.len();
            open.retain(|one| matches!(self.insert_person(one.clone()), Err(PersonFault::Missing(_))));
        }
        taken + all - open.len()
    }
}

fn verified<T: Signable>(graph: &ControlGraph, kind: u8) -> Vec<Signed<T>> {
    let bodies = graph.statements().filter_map(|statement| match &statement.value().action {
        Action::Extension { kind: of, body } if *of == kind => Some(body),
        _ => None,
    });
    let batch: Vec<Unverified<T>> = bodies.filter_map(|body| Unverified::from_bytes(body).ok()).collect();
    Unverified::verify_all(batch).into_iter().filter_map(Result::ok).collect()
}
