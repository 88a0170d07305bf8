//! Vectors of the RFCs, inputs that must be refused, and comparisons with `ring`.

use cs_crypto::aead::{HeaderKey, Key, TAG_LENGTH, xopen_in_place, xseal_in_place};
use cs_crypto::dh::{LowOrderPoint, public_key, shared_secret};
use cs_crypto::kdf;
use data_encoding::HEXLOWER;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const SUNSCREEN: &[u8] =
    b"Ladies and Gentlemen of the class of '99: If I could offer you only one tip for the future, \
    sunscreen would be it.";

pub(crate) fn unhex(text: &str) -> Vec<u8> {
    HEXLOWER.decode(text.as_bytes()).expect("hex")
}

fn array<const N: usize>(text: &str) -> [u8; N] {
    unhex(text).try_into().expect("a value of fixed length")
}

/// RFC 7748, section 5.2: the two products, and the first two results of the iteration.
// CRYPTO-1
#[test]
fn x25519_agrees_with_rfc_7748() {
    let products = [
        [
            "a546e36bf0527c9d3b16154b82465edd62144c0ac1fc5a18506a2244ba449ac4",
            "e6db6867583030db3594c1a424b15f7c726624ec26b3353b10a903a6d0ab1c4c",
            "c3da55379de9c6908e94ea4df28d084f32eccf03491c71f754b4075577a28552",
        ],
        [
            "4b66e9d4d1b4673c5ad22691957d6af5c11b6421e0ea01d42ca4169e7918ba0d",
            "e5210f12786811d3f4b7959d0538ae2c31dbe7106fc03c3efc4cd549c715a493",
            "95cbde9476e8907d7aade45cb4b873f88b595a68799fa152e6f8f7647aac7957",
        ],
    ];
    for [scalar, point, product] in products {
        assert_eq!(*shared_secret(&array(scalar), &array(point)).unwrap(), array(product));
    }
    let (mut scalar, mut point) = (public_nine(), public_nine());
    for _ in 0..1000 {
        (scalar, point) = (*shared_secret(&scalar, &point).unwrap(), scalar);
    }
    assert_eq!(scalar, array("684cf59ba83309552800ef566f2f4d3c1c3887c49360e3875f2eb94d99532c51"));
}

fn public_nine() -> [u8; 32] {
    let mut nine = [0; 32];
    nine[0] = 9;
    nine
}

/// RFC 7748, section 6.1.
// CRYPTO-1
#[test]
fn a_key_agreement_agrees_with_rfc_7748() {
    let alice = array("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a");
    let bob = array("5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb");
    let alices = array("8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a");
    let bobs = array("de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f");
    let shared = array("4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742");
    assert_eq!((public_key(&alice), public_key(&bob)), (alices, bobs));
    assert_eq!(*shared_secret(&alice, &bobs).unwrap(), shared);
    assert_eq!(*shared_secret(&bob, &alices).unwrap(), shared);
}

/// Points of small order give zero with every secret, also in their non-canonical encodings above
/// the prime (CRYPTO-1).
#[test]
fn points_of_small_order_are_refused_in_every_encoding() {
    let prime_and = |more: u8| {
        let mut bytes = [0xff; 32];
        (bytes[0], bytes[31]) = (0xed_u8.wrapping_add(more), 0x7f);
        bytes
    };
    let mut one = [0; 32];
    one[0] = 1;
    let points = [
        [0; 32],
        one,
        array("e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800"),
        array("5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157"),
        prime_and(255),
        prime_and(0),
        prime_and(1),
    ];
    for point in points {
        let mut top_bit = point;
        top_bit[31] |= 0x80;
        for secret in [[0; 32], [7; 32], [0xff; 32]] {
            assert_eq!(shared_secret(&secret, &point), Err(LowOrderPoint), "{point:x?}");
            assert_eq!(shared_secret(&secret, &top_bit), Err(LowOrderPoint), "{point:x?}");
        }
    }
}

/// RFC 7748, section 5: the top bit is ignored, and values above the prime are reduced.
// CRYPTO-1
#[test]
fn non_canonical_encodings_of_a_point_give_the_same_secret() {
    let mut above = [0xff; 32];
    (above[0], above[31]) = (0xed + 9, 0x7f);
    let mut top_bit = public_nine();
    top_bit[31] = 0x80;
    let expected = shared_secret(&[5; 32], &public_nine());
    assert!(expected.is_ok());
    assert_eq!(shared_secret(&[5; 32], &above), expected);
    assert_eq!(shared_secret(&[5; 32], &top_bit), expected);
}

/// RFC 8439, section 2.8.2.
// CRYPTO-3
#[test]
fn chacha20_poly1305_agrees_with_rfc_8439() {
    let key: Vec<u8> = (0x80..=0x9f).collect();
    let (nonce, aad) = (array("070000004041424344454647"), unhex("50515253c0c1c2c3c4c5c6c7"));
    let key = Key::new(&key.try_into().unwrap());
    let mut buffer = SUNSCREEN.to_vec();
    key.seal_in_place(&nonce, &aad, &mut buffer);
    let sealed = concat!(
        "d31a8d34648e60db7b86afbc53ef7ec2a4aded51296e08fea9e2b5a736ee62d63dbea45e8ca9671282fafb69da92728b",
        "1a71de0a9e060b2905d6a5b67ecd3b3692ddbd7f2d778b8c9803aee328091b58fab324e4fad675945585808b4831d7bc",
        "3ff4def08e4b7a9de576d26586cec64b61161ae10b594f09e26a7e902ecbd0600691",
    );
    assert_eq!(buffer, unhex(sealed));
    key.open_in_place(&nonce, &aad, &mut buffer).unwrap();
    assert_eq!(buffer, SUNSCREEN);
}

/// RFC 8439, appendix A.5.
// CRYPTO-3
#[test]
fn a_message_of_rfc_8439_is_opened() {
    let key = array("1c9240a5eb55d38af333888604f6b5f0473917c1402b80099dca5cbc207075c0");
    let (nonce, aad) = (array("000000000102030405060708"), unhex("f33388860000000000004e91"));
    let sealed = concat!(
        "64a0861575861af460f062c79be643bd5e805cfd345cf389f108670ac76c8cb24c6cfc18755d43eea09ee94e382d26b0",
        "bdb7b73c321b0100d4f03b7f355894cf332f830e710b97ce98c8a84abd0b948114ad176e008d33bd60f982b1ff37c855",
        "9797a06ef4f0ef61c186324e2b3506383606907b6a7c02b0f9f6157b53c867e4b9166c767b804d46a59b5216cde7a4e9",
        "9040c5a40433225ee282a1b0a06c523eaf4534d7f83fa1155b0047718cbc546a0d072b04b3564eea1b422273f548271a",
        "0bb2316053fa76991955ebd63159434ecebb4e466dae5a1073a6727627097a1049e617d91d361094fa68f0ff77987130",
        "305beaba2eda04df997b714d6c6f2c29a6ad5cb4022b02709beead9d67890cbb22392336fea1851f38",
    );
    let mut buffer = unhex(sealed);
    Key::new(&key).open_in_place(&nonce, &aad, &mut buffer).unwrap();
    let text = String::from_utf8(buffer).unwrap();
    assert!(text.starts_with("Internet-Drafts are draft documents valid for a maximum of six months"));
    assert!(text.ends_with("/\u{201c}work in progress./\u{201d}"));
}

/// draft-irtf-cfrg-xchacha-03, appendix A.3.1.
// CRYPTO-3
#[test]
fn xchacha20_poly1305_agrees_with_its_draft() {
    let key: Vec<u8> = (0x80..=0x9f).collect();
    let key = key.try_into().unwrap();
    let nonce: Vec<u8> = (0x40..=0x57).collect();
    let (nonce, aad) = (nonce.try_into().unwrap(), unhex("50515253c0c1c2c3c4c5c6c7"));
    let mut buffer = SUNSCREEN.to_vec();
    xseal_in_place(&key, &nonce, &aad, &mut buffer);
    let sealed = concat!(
        "bd6d179d3e83d43b9576579493c0e939572a1700252bfaccbed2902c21396cbb731c7f1b0b4aa6440bf3a82f4eda7e39",
        "ae64c6708c54c216cb96b72e1213b4522f8c9ba40db5d945b11b69b982c1bb9e3f3fac2bc369488f76b2383565d3fff9",
        "21f9664c97637da9768812f615c68b13b52ec0875924c1c7987947deafd8780acf49",
    );
    assert_eq!(buffer, unhex(sealed));
    xopen_in_place(&key, &nonce, &aad, &mut buffer).unwrap();
    assert_eq!(buffer, SUNSCREEN);
}

/// Tests each bit of the tag, each shorter message, and another nonce and associated data.
// CRYPTO-3
#[test]
fn altered_and_shortened_messages_are_refused_and_leave_no_plaintext() {
    let (key, nonce, aad) = (Key::new(&[1; 32]), [2; 12], b"aad");
    let mut sealed = b"a message".to_vec();
    key.seal_in_place(&nonce, aad, &mut sealed);
    let refused = |mut bytes: Vec<u8>, nonce: &[u8; 12], aad: &[u8]| {
        key.open_in_place(nonce, aad, &mut bytes).is_err() && bytes.is_empty()
    };
    for bit in 0..sealed.len() * 8 {
        let mut changed = sealed.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(refused(changed, &nonce, aad), "bit {bit}");
    }
    for len in 0..sealed.len() {
        assert!(refused(sealed[..len].to_vec(), &nonce, aad), "the first {len} bytes");
        assert!(refused(sealed[sealed.len() - len..].to_vec(), &nonce, aad), "the last {len} bytes");
    }
    assert!(refused([&sealed[..], &[0]].concat(), &nonce, aad));
    assert!(refused(sealed.clone(), &[3; 12], aad));
    assert!(refused(sealed.clone(), &nonce, b"aae"));
    assert!(!refused(sealed, &nonce, aad), "the message itself is good");
}

/// RFC 5869, appendices A.1 to A.3.
#[test]
fn hkdf_agrees_with_rfc_5869() {
    let range = |from: u8, to: u8| -> Vec<u8> { (from..=to).collect() };
    let cases = [
        (
            vec![0x0b; 22],
            range(0x00, 0x0c),
            range(0xf0, 0xf9),
            "077709362c2e32df0ddc3f0dc47bba6390b6c73bb50f9c3122ec844ad7c2b3e5",
            "3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf34007208d5b887185865",
        ),
        (
            range(0x00, 0x4f),
            range(0x60, 0xaf),
            range(0xb0, 0xff),
            "06a6b88c5853361a06104c9ceb35b45cef760014904671014a193f40c15fc244",
            concat!(
                "b11e398dc80327a1c8e7f78c596a49344f012eda2d4efad8a050cc4c19afa97c59045a99cac7827271cb",
                "41c65e590e09da3275600c2f09b8367793a9aca3db71cc30c58179ec3e87c14c01d5c1f3434f1d87",
            ),
        ),
        (
            vec![0x0b; 22],
            vec![],
            vec![],
            "19ef24a32c717b167f33a91d6f648bdf96596776afdb6377ac434c1c293ccb04",
            "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8",
        ),
    ];
    for (secret, salt, info, prk, okm) in cases {
        let extracted = kdf::extract(&salt, &secret);
        assert_eq!(extracted.to_vec(), unhex(prk));
        let mut output = vec![0; okm.len() / 2];
        kdf::expand(&extracted, &[&info], &mut output).unwrap();
        assert_eq!(output, unhex(okm));
    }
}

/// Chunk IDs are BLAKE3's keyed hash. These are the vectors of its authors, by length of the input.
// CRYPTO-9
#[test]
fn chunk_ids_agree_with_blake3s_keyed_vectors() {
    let cases = [
        (0, "92b2b75604ed3c761f9d6f62392c8a9227ad0ea3f09573e783f1498a4ed60d26"),
        (1, "6d7878dfff2f485635d39013278ae14f1454b8c0a3a2d34bc1ab38228a80c95b"),
        (64, "ba8ced36f327700d213f120b1a207a3b8c04330528586f414d09f2f7d9ccb7e6"),
        (1024, "75c46f6f3d9eb4f55ecaaee480db732e6c2105546f1e675003687c31719c7ba4"),
        (1025, "357dc55de0c7e382c900fd6e320acc04146be01db6a8ce7210b7189bd664ea69"),
        (2049, "9f29700902f7c86e514ddc4df1e3049f258b2472b6dd5267f61bf13983b78dd5"),
        (102_400, "1c35d1a5811083fd7119f5d5d1ba027b4d01c0c6c49fb6ff2cf75393ea5db4a7"),
    ];
    for (length, hash) in cases {
        let input: Vec<u8> = (0..length).map(|at: u32| (at % 251) as u8).collect();
        let id = cs_crypto::epoch::chunk_id(b"whats the Elvish word for friend", &input);
        assert_eq!(id.as_slice(), unhex(hash), "{length}");
    }
}

/// RFC 9001, appendix A.5: ChaCha20 header protection.
// CRYPTO-3
#[test]
fn header_protection_agrees_with_rfc_9001() {
    let key = array("25a282b9e82f06f21f488917a4fc8f1b73573685608597d0efcb076b0ab7a7a4");
    let sample = array("5e5cd55c41f69080575d7999c25a5bfb");
    assert_eq!(HeaderKey::new(&key).mask(&sample).to_vec(), unhex("aefefe7d03"));
}

/// RFC 9001, appendix A.5: a whole packet.
// CRYPTO-3
#[test]
fn packet_protection_agrees_with_rfc_9001() {
    let key = array("c6d98ff3441c3fe1b2182094f69caa2ed4b716b65488960a7a984979fb23e1c8");
    let nonce = array("e0459b3474bdd0e46d417eb0");
    let mut packet = vec![1];
    Key::new(&key).seal_in_place(&nonce, &unhex("4200bff4"), &mut packet);
    assert_eq!(packet, unhex("655e5cd55c41f69080575d7999c25a5bfb"));
}

/// `ring` computes in C and assembly, and shares no code with this crate's default backend.
// CRYPTO-3
#[test]
fn ring_opens_what_is_sealed_here_and_derives_the_same_keys() {
    let mut rng = ChaCha20Rng::from_seed([8; 32]);
    for length in (0..300).step_by(7) {
        let (mut key, mut nonce, mut text) = ([0; 32], [0; 12], vec![0; length]);
        rng.fill_bytes(&mut key);
        rng.fill_bytes(&mut nonce);
        rng.fill_bytes(&mut text);
        let mut sealed = text.clone();
        Key::new(&key).seal_in_place(&nonce, &key, &mut sealed);
        let theirs = ring::aead::UnboundKey::new(&ring::aead::CHACHA20_POLY1305, &key).unwrap();
        let nonce = ring::aead::Nonce::assume_unique_for_key(nonce);
        let aad = ring::aead::Aad::from(key);
        let opened = ring::aead::LessSafeKey::new(theirs).open_in_place(nonce, aad, &mut sealed);
        assert_eq!(opened.unwrap(), text);
        assert_eq!(sealed.len(), length + TAG_LENGTH);

        let salt = ring::hkdf::Salt::new(ring::hkdf::HKDF_SHA256, &key);
        let mut expected = [0; 32];
        let prk = salt.extract(&text);
        prk.expand(&[b"info"], ring::hkdf::HKDF_SHA256).unwrap().fill(&mut expected).unwrap();
        assert_eq!(*kdf::expand_key(&kdf::extract(&key, &text), &[b"info"]), expected);
    }
}

/// An agreement in which one side is `ring`'s, which makes its own keys.
// CRYPTO-1
#[test]
fn ring_agrees_on_the_same_secret() {
    use ring::agreement::{EphemeralPrivateKey, UnparsedPublicKey, X25519, agree_ephemeral};
    for secret in 0..16 {
        let random = ring::rand::SystemRandom::new();
        let theirs = EphemeralPrivateKey::generate(&X25519, &random).unwrap();
        let public = theirs.compute_public_key().unwrap().as_ref().try_into().unwrap();
        let ours = UnparsedPublicKey::new(&X25519, public_key(&[secret; 32]));
        let expected = agree_ephemeral(theirs, &ours, <[u8]>::to_vec).unwrap();
        assert_eq!(shared_secret(&[secret; 32], &public).unwrap().to_vec(), expected, "{public:x?}");
    }
}
