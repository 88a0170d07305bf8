//! Sealed chunks, and proofs that a device holds a file or chunk.

use cs_crypto::Forged;
use cs_crypto::epoch::ChunkKey;
use cs_crypto::holding::Holding;
use cs_crypto::sealed::{CHUNK_OVERHEAD, StorageSecret};
use proptest::prelude::*;

use crate::golden::hex;
use crate::properties::{alter, bytes};

// CRYPTO-24: the values come from an independent implementation in Python.
#[test]
fn sealed_chunks_do_not_change() {
    let (chunk_key, secret) = (ChunkKey::from_bytes(&[3; 32]), StorageSecret::from_bytes(&[4; 32]));
    assert_eq!(hex(&secret.id()), "d1631b9a10fe9958df53d93165a012f67f611e7dac0e1165618ca32454984988");
    let sealed = secret.seal(&chunk_key, b"chunk");
    assert_eq!(hex(&sealed.name), "7ce77281d2c2d049852165d7b25d5233f09567c42b1f631d985ca18cfc6a6d38");
    assert_eq!(hex(&sealed.bytes), "e3d84bca0e9ddeace379ead93a152190704af700fe");
    let drawn = StorageSecret::generate([5; 32]).to_bytes();
    assert_eq!(hex(&*drawn), "2448f384b962cf979c163aecfc8744842b50b11a65a1d2dad8f043cd49e179ae");
}

// CRYPTO-25: the values come from the same implementation in Python.
#[test]
fn proofs_do_not_change() {
    let mut holding = Holding::new(&[1; 32]);
    holding.update(b"content");
    assert_eq!(
        hex(&holding.prove(&[2; 32])),
        "b06069b3885e8d838333e5739c9015130f653bcb187dd8ad889e06056c276244"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    // CRYPTO-24
    #[test]
    fn a_chunk_opens_only_with_its_id_and_secret(
        content in bytes(300), other in bytes(300), seeds in any::<[[u8; 32]; 3]>(), how in any::<usize>(),
    ) {
        let chunk_key = ChunkKey::generate(seeds[0]);
        let [secret, next] = [1, 2].map(|at| StorageSecret::generate(seeds[at]));
        prop_assume!(secret != next && content != other);
        let (id, other_id) = (chunk_key.id(&content), chunk_key.id(&other));
        let sealed = secret.seal(&chunk_key, &content);
        prop_assert_eq!(&secret.seal(&chunk_key, &content), &sealed, "members seal one chunk differently");
        prop_assert_eq!(sealed.name, secret.name(&id));
        prop_assert_eq!(sealed.bytes.len(), content.len() + CHUNK_OVERHEAD);
        prop_assert_eq!(secret.open(&chunk_key, &id, &sealed.bytes), Ok(content));

        prop_assert_eq!(secret.open(&chunk_key, &id, &alter(&sealed.bytes, how)), Err(Forged));
        prop_assert_eq!(secret.open(&chunk_key, &other_id, &sealed.bytes), Err(Forged));
        prop_assert_eq!(next.open(&chunk_key, &id, &sealed.bytes), Err(Forged));
        let names = [sealed.name, secret.name(&other_id), next.name(&id), id, secret.id(), next.id()];
        for (at, name) in names.iter().enumerate() {
            prop_assert!(!names[..at].contains(name), "two names are equal");
        }
    }

    // CRYPTO-25
    #[test]
    fn a_proof_is_valid_only_for_its_nonce_holder_and_content(
        content in bytes(5000), nonces in any::<[[u8; 32]; 2]>(), holders in any::<[[u8; 32]; 2]>(),
        cut in any::<prop::sample::Index>(), how in any::<usize>(),
    ) {
        prop_assume!(nonces[0] != nonces[1] && holders[0] != holders[1] && !content.is_empty());
        let read = |nonce, content: &[u8]| {
            let mut holding = Holding::new(nonce);
            let (head, rest) = content.split_at(cut.index(content.len() + 1));
            holding.update(head);
            holding.update(rest);
            holding
        };
        let mut whole = Holding::new(&nonces[0]);
        whole.update(&content);
        let proof = whole.prove(&holders[0]);
        prop_assert!(read(&nonces[0], &content).verify(&holders[0], &proof));
        prop_assert!(!whole.verify(&holders[1], &proof));
        prop_assert!(!read(&nonces[1], &content).verify(&holders[0], &proof));
        let mut altered = Holding::new(&nonces[0]);
        altered.update(&alter(&content, how));
        prop_assert!(!altered.verify(&holders[0], &proof));
    }
}
