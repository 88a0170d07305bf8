//! Binary values: bytes as text in base64 (RFC 4648, section 4), as JSON programs write them.

use alloc::{string::String, vec::Vec};

use crate::value::Value;

const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const PAD: u8 = b'=';

impl Value {
    /// A string that holds `bytes` as base64, with padding. It takes 4 bytes for each 3.
    ///
    /// ```
    /// use cs_crdt::{Document, Value};
    /// let mut document = Document::new([1; 32]);
    /// document.edit(0, |tx| tx.set("thumbnail", Value::from_bytes(&[0x89, b'P', b'N', b'G'])))?;
    /// let bytes = document.value("thumbnail").and_then(|value| value.to_bytes());
    /// assert_eq!(bytes, Some(b"\x89PNG".to_vec()));
    /// # Ok::<(), cs_crdt::EditError>(())
    /// ```
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
        for group in bytes.chunks(3) {
            let bits = (0..3).fold(0, |bits, at| bits << 8 | u32::from(group.get(at).copied().unwrap_or(0)));
            for at in 0..4 {
                let digit = DIGITS.get((bits >> (18 - 6 * at) & 63) as usize).copied();
                text.push(char::from(digit.filter(|_| at <= group.len()).unwrap_or(PAD)));
            }
        }
        text.into()
    }

    /// The bytes of a string in base64, with its padding. `None` for anything else.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        let text = self.as_str()?.as_bytes();
        let mut bytes = Vec::with_capacity(text.len() / 4 * 3);
        for (at, group) in text.chunks(4).enumerate() {
            let is_last = (at + 1) * 4 == text.len();
            let padding = group.iter().rev().take_while(|digit| **digit == PAD).count();
            if group.len() != 4 || padding > if is_last { 2 } else { 0 } {
                return None;
            }
            let mut bits = 0;
            for digit in group.iter().take(4 - padding) {
                bits = bits << 6 | number_of(*digit)?;
            }
            bits <<= 6 * padding;
            let [_, decoded @ ..] = bits.to_be_bytes();
            let (own, rest) = decoded.split_at_checked(3 - padding)?;
            // Other digits would be a second way to write the same bytes.
            if rest.iter().any(|byte| *byte != 0) {
                return None;
            }
            bytes.extend_from_slice(own);
        }
        Some(bytes)
    }
}

fn number_of(digit: u8) -> Option<u32> {
    let number = match digit {
        b'A'..=b'Z' => digit - b'A',
        b'a'..=b'z' => digit - b'a' + 26,
        b'0'..=b'9' => digit - b'0' + 52,
        b'+' => 62,
        b'/' => 63,
        _ => return None,
    };
    Some(number.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn bytes_are_written_as_in_rfc_4648() {
        let pairs = [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg==")];
        for (bytes, text) in pairs {
            assert_eq!(Value::from_bytes(bytes.as_bytes()), Value::from(text));
            assert_eq!(Value::from(text).to_bytes().as_deref(), Some(bytes.as_bytes()));
        }
        for text in ["Zg=", "Zg", "Zh==", "Zg==Zg==", "Z===", "====", "Zm9 ", "Zm8é"] {
            assert_eq!(Value::from(text).to_bytes(), None, "{text}");
        }
        assert_eq!(Value::from(1).to_bytes(), None);
    }

    proptest! {
        #[test]
        fn base64_decodes_to_the_same_bytes(
            bytes in proptest::collection::vec(any::<u8>(), 0..40),
            text in "[A-Za-z0-9+/=]{0,12}",
        ) {
            prop_assert_eq!(Value::from_bytes(&bytes).to_bytes(), Some(bytes));
            let value = Value::from(&*text);
            prop_assert!(value.to_bytes().is_none_or(|bytes| Value::from_bytes(&bytes) == value));
        }
    }
}
