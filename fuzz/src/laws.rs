//! Checks that apply to every decoder, and the format of an input with several messages.

use std::fmt::Debug;

/// Checks a format with one encoding for each value. Accepted bytes must be the encoding of their
/// value, and no strict prefix of them may be accepted. Returns whether `bytes` were accepted.
pub fn one_encoding<'a, T: PartialEq + Debug, E: Debug>(
    bytes: &'a [u8],
    decode: impl Fn(&'a [u8]) -> Result<T, E>,
    encode: impl Fn(&T) -> Vec<u8>,
) -> bool {
    let Ok(value) = decode(bytes) else { return false };
    assert_eq!(encode(&value), bytes, "{value:?} has two encodings");
    for cut in [0, bytes.len() / 2, bytes.len().saturating_sub(1)] {
        assert!(cut == bytes.len() || decode(&bytes[..cut]).is_err(), "a prefix of {cut} bytes is accepted");
    }
    true
}

/// Checks a format in which a value can have several encodings. The encoder's output must decode to
/// the same value.
pub fn same_value<T: PartialEq + Debug, E: Debug>(
    value: &T,
    decode: impl Fn(&[u8]) -> Result<T, E>,
    encode: impl Fn(&T) -> Vec<u8>,
) {
    assert_eq!(
        decode(&encode(value)).as_ref().ok(),
        Some(value),
        "the encoder's output is refused or differs"
    );
}

/// Splits an input into messages, as [`join`] writes them. Any bytes are a valid list of messages.
pub fn split(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut messages = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk::<2>() {
        let length = usize::from(u16::from_be_bytes(*length)).min(rest.len());
        let (message, after) = rest.split_at(length);
        messages.push(message);
        bytes = after;
    }
    messages
}

/// Joins messages to one input, each after its length in two bytes.
pub fn join<M: AsRef<[u8]>>(messages: impl IntoIterator<Item = M>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for message in messages {
        let length = u16::try_from(message.as_ref().len()).expect("seeds are short");
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(message.as_ref());
    }
    bytes
}

/// Returns the bytes that an encoder appends.
pub fn bytes_of(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(&mut bytes);
    bytes
}
