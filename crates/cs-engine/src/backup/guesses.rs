//! Chooses the secrets under which keepers are first asked for a chunk (NODE-97).
//!
//! Each revocation begins another secret, and a chunk has another name under each. So a device first
//! asks for a few likely names, and for all only if that was not enough.

use cs_crypto::sealed::StorageSecret;
use cs_folder::ChunkId;

/// The most names in the first question about a chunk.
const FIRST_NAMES: usize = 4;

/// What this device has learned about the secrets that are in use.
#[derive(Default)]
pub(super) struct Guesses {
    /// The ID of the secret that a second question has last found. A keeper that came late has all
    /// older files under one secret.
    found: Option<[u8; 32]>,
}

impl Guesses {
    /// Shortens a list of secrets that begins with the likeliest. Returns whether it left any out.
    pub(super) fn shorten(&self, secrets: &mut Vec<StorageSecret>) -> bool {
        if secrets.len() <= FIRST_NAMES {
            return false;
        }
        let mut rest = secrets.split_off(FIRST_NAMES - 1).into_iter();
        secrets.extend(self.found.and_then(|id| rest.find(|secret| secret.packed_id() == id)));
        true
    }

    /// Notes under which of these secrets a keeper has a chunk, after the first question has failed.
    pub(super) fn note<'a>(
        &mut self,
        secrets: impl IntoIterator<Item = &'a StorageSecret>,
        chunk: &ChunkId,
        name: &[u8; 32],
    ) {
        let found = secrets.into_iter().find(|secret| secret.name(chunk) == *name);
        self.found = found.map(StorageSecret::packed_id).or(self.found);
    }
}
