//! A secret key behind the few things that the engine does with one.

use cs_crypto::epoch::EpochSecrets;
use cs_identity::control::{Draft, Statement};
use cs_identity::person::{Consent, PersonDraft, PersonStatement};
use cs_identity::trust::Attestation;
use cs_identity::{NodeId, SecretKey, Signable, Signed, SpaceId, StateClaim};
use cs_store::Operation;
use zeroize::Zeroizing;

use crate::base::fault::Fault;

/// Signs and decrypts. No method returns the secret, so only this file sees that of the device.
#[derive(Clone, Debug)]
pub(crate) struct Key(SecretKey);

impl Key {
    pub(crate) fn new(secret: SecretKey) -> Self {
        Self(secret)
    }

    pub(crate) fn node_id(&self) -> NodeId {
        self.0.node_id()
    }

    pub(crate) fn sign<T: Signable>(&self, value: T) -> Signed<T> {
        Signed::sign(&self.0, value)
    }

    pub(crate) fn sign_statement(&self, draft: Draft) -> Result<Signed<Statement>, Fault> {
        Statement::sign(&self.0, draft).map_err(|_| Fault::TooLarge)
    }

    pub(crate) fn sign_operation(&self, operation: &Operation) -> Result<Signed<Operation>, Fault> {
        operation.sign(&self.0).map_err(|_| Fault::TooLarge)
    }

    /// Signs a statement for the log of a person. `None` if the draft is invalid.
    pub(crate) fn sign_for_person(&self, draft: PersonDraft) -> Option<Signed<PersonStatement>> {
        PersonStatement::sign(&self.0, draft).ok()
    }

    /// Signs an attestation. `None` if it is invalid.
    pub(crate) fn attest(&self, attestation: Attestation) -> Option<Signed<Attestation>> {
        Attestation::sign(&self.0, attestation).ok()
    }

    /// Signs that this device agrees to belong to a person.
    pub(crate) fn consent(&self, person: &NodeId) -> Consent {
        Consent::sign(&self.0, person)
    }

    /// Signs the claim about this device's state that follows `last`.
    pub(crate) fn claim(
        &self,
        last: Option<&Signed<StateClaim>>,
        unix_ms: u64,
        state: [u8; 32],
    ) -> Signed<StateClaim> {
        StateClaim::next(&self.0, last, unix_ms, state)
    }

    /// Decrypts the secrets of an epoch. `None` if they were not sealed for this key.
    pub(crate) fn open_epoch(
        &self,
        space: SpaceId,
        number: u64,
        commitment: &[u8; 32],
        sealed: &[u8],
    ) -> Option<EpochSecrets> {
        EpochSecrets::open(&self.0.to_x25519(), space.as_bytes(), number, commitment, sealed).ok()
    }

    /// Returns a secret that only this key and that of `peer` can compute.
    pub(crate) fn shared_with(&self, peer: &NodeId) -> Option<Zeroizing<[u8; 32]>> {
        cs_crypto::dh::shared_secret(&self.0.to_x25519(), &peer.to_x25519()).ok()
    }

    /// Derives the key that replaces this recovery key in a space if its log forks (NODE-22).
    pub(crate) fn reserve(&self, space: SpaceId) -> Self {
        let mut seed = blake3::Hasher::new_derive_key("cosync 2026 reserve of a recovery key");
        seed.update(&*self.0.to_bytes()).update(space.as_bytes());
        Self(SecretKey::from_bytes(seed.finalize().into()))
    }

    /// Derives one of this manager's issuers in a space (NODE-28).
    pub(crate) fn issuer(&self, space: SpaceId, number: u8) -> Self {
        let mut seed = blake3::Hasher::new_derive_key("cosync 2026 issuer of spare keys");
        seed.update(&*self.0.to_bytes()).update(space.as_bytes()).update(&[number]);
        Self(SecretKey::from_bytes(seed.finalize().into()))
    }
}
