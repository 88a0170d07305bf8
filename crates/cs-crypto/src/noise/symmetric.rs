//! The keys and the transcript hash that each step of a handshake updates: Noise's CipherState and
//! SymmetricState (revision 34, sections 5.1 and 5.2).

use alloc::vec::Vec;

use blake2::Blake2s256;
use hmac::{KeyInit, Mac, SimpleHmac};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::pattern::{Hash, Protocol};
use crate::aead::{Forged, Key};

pub(crate) type Secret = Zeroizing<[u8; 32]>;

/// The current key and transcript of one handshake. A key is wiped when it is replaced, and on
/// drop.
pub(crate) struct SymmetricState {
    hash: Hash,
    chaining_key: Secret,
    transcript: [u8; 32],
    key: Option<Secret>,
    nonce: u64,
}

impl SymmetricState {
    pub(crate) fn new(protocol: Protocol) -> Self {
        let name = protocol.name();
        let mut transcript = [0; 32];
        match transcript.get_mut(..name.len()) {
            Some(short) => short.copy_from_slice(name.as_bytes()),
            None => transcript = digest(protocol.hash, &[name.as_bytes()]),
        }
        Self {
            hash: protocol.hash,
            chaining_key: Zeroizing::new(transcript),
            transcript,
            key: None,
            nonce: 0,
        }
    }

    pub(crate) fn mix_key(&mut self, material: &[u8]) {
        let [chaining_key, key, _] = hkdf(self.hash, &self.chaining_key, material);
        self.chaining_key = chaining_key;
        self.set_key(key);
    }

    pub(crate) fn mix_hash(&mut self, data: &[u8]) {
        self.transcript = digest(self.hash, &[&self.transcript, data]);
    }

    pub(crate) fn mix_key_and_hash(&mut self, psk: &[u8; 32]) {
        let [chaining_key, hashed, key] = hkdf(self.hash, &self.chaining_key, psk);
        self.chaining_key = chaining_key;
        self.mix_hash(&*hashed);
        self.set_key(key);
    }

    pub(crate) fn has_key(&self) -> bool {
        self.key.is_some()
    }

    pub(crate) fn transcript(&self) -> &[u8; 32] {
        &self.transcript
    }

    /// EncryptAndHash: appends the result to `message`.
    pub(crate) fn encrypt_and_hash(&mut self, plaintext: &[u8], message: &mut Vec<u8>) {
        let mut sealed = Vec::with_capacity(plaintext.len() + 16);
        sealed.extend_from_slice(plaintext);
        if let Some(key) = &self.key {
            Key::new(key).seal_in_place(&nonce_bytes(self.nonce), &self.transcript, &mut sealed);
            self.nonce += 1;
        }
        self.mix_hash(&sealed);
        message.append(&mut sealed);
    }

    /// DecryptAndHash of section 5.2.
    pub(crate) fn decrypt_and_hash(&mut self, sealed: &[u8]) -> Result<Vec<u8>, Forged> {
        let mut plaintext = sealed.to_vec();
        if let Some(key) = &self.key {
            Key::new(key).open_in_place(&nonce_bytes(self.nonce), &self.transcript, &mut plaintext)?;
            self.nonce += 1;
        }
        self.mix_hash(sealed);
        Ok(plaintext)
    }

    /// Split: returns the sending keys of initiator and responder.
    pub(crate) fn split(&self) -> (Secret, Secret) {
        let [initiator, responder, _] = hkdf(self.hash, &self.chaining_key, &[]);
        (initiator, responder)
    }

    /// Derives a secret for exported keys, which is independent of the transport keys (CRYPTO-13).
    ///
    /// The hashed material is longer than any DH result or pre-shared key. So no step of the
    /// handshake hashes the same input.
    pub(crate) fn exporter(&self) -> Secret {
        let mut material = [0; 64];
        let (label, transcript) = material.split_at_mut(32);
        label.copy_from_slice(b"cosmic-sync noise exporter key 1");
        transcript.copy_from_slice(&self.transcript);
        let [exporter, _, _] = hkdf(self.hash, &self.chaining_key, &material);
        exporter
    }

    fn set_key(&mut self, key: Secret) {
        self.key = Some(key);
        self.nonce = 0;
    }
}

/// The 96-bit nonce of ChaChaPoly (section 12.3): 32 zero bits, then the counter, little-endian.
pub(crate) fn nonce_bytes(counter: u64) -> [u8; 12] {
    let mut nonce = [0; 12];
    if let Some(low) = nonce.last_chunk_mut() {
        *low = counter.to_le_bytes();
    }
    nonce
}

/// Derives the key for `label` from an exporter secret.
pub(crate) fn export(hash: Hash, exporter: &Secret, label: &[u8], context: &[u8]) -> Secret {
    let length = (label.len() as u64).to_le_bytes();
    hmac(hash, exporter, &[&length, label, context])
}

fn digest(hash: Hash, pieces: &[&[u8]]) -> [u8; 32] {
    match hash {
        Hash::Sha256 => digest_with::<Sha256>(pieces),
        Hash::Blake2s => digest_with::<Blake2s256>(pieces),
    }
}

fn digest_with<D: Digest<OutputSize = hmac::digest::consts::U32>>(pieces: &[&[u8]]) -> [u8; 32] {
    let mut hasher = D::new();
    for piece in pieces {
        hasher.update(piece);
    }
    hasher.finalize().into()
}

/// HKDF of section 4.3 with three outputs. Callers that need two ignore the third.
fn hkdf(hash: Hash, chaining_key: &Secret, material: &[u8]) -> [Secret; 3] {
    let temp = hmac(hash, chaining_key, &[material]);
    let first = hmac(hash, &temp, &[&[1]]);
    let second = hmac(hash, &temp, &[&*first, &[2]]);
    let third = hmac(hash, &temp, &[&*second, &[3]]);
    [first, second, third]
}

fn hmac(hash: Hash, key: &Secret, pieces: &[&[u8]]) -> Secret {
    match hash {
        Hash::Sha256 => mac_with::<SimpleHmac<Sha256>>(key, pieces),
        Hash::Blake2s => mac_with::<SimpleHmac<Blake2s256>>(key, pieces),
    }
}

fn mac_with<M: Mac<OutputSize = hmac::digest::consts::U32> + KeyInit>(
    key: &Secret,
    pieces: &[&[u8]],
) -> Secret {
    let mut mac = <M as KeyInit>::new_from_slice(&**key).expect("HMAC takes keys of any length");
    for piece in pieces {
        mac.update(piece);
    }
    Zeroizing::new(mac.finalize().into_bytes().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 4231, sections 4.2, 4.3 and 4.5. HMAC pads short keys with zeros, so these fit into 32
    /// bytes.
    // CRYPTO-4
    #[test]
    fn hmac_agrees_with_rfc_4231() {
        let increasing: [u8; 25] = core::array::from_fn(|at| at as u8 + 1);
        let cases: [(&[u8], &[u8], [u8; 4]); 3] = [
            (&[0x0b; 20], b"Hi There", [0xb0, 0x34, 0x4c, 0x61]),
            (b"Jefe", b"what do ya want for nothing?", [0x5b, 0xdc, 0xc1, 0x46]),
            (&increasing, &[0xcd; 50], [0x82, 0x55, 0x8a, 0x38]),
        ];
        for (key, message, tag) in cases {
            let mut padded = Zeroizing::new([0; 32]);
            padded[..key.len()].copy_from_slice(key);
            let (head, tail) = message.split_at(3);
            assert_eq!(hmac(Hash::Sha256, &padded, &[head, tail])[..4], tag);
        }
    }
}
