//! The payloads and sizes of sealed RPC (TP-10, TP-11).

use super::{DecodeError, take, take_array};

/// Most bytes of a datagram of sealed RPC. It fits the smallest link of IPv6 (1280 - 40 - 8).
pub const MAX_DATAGRAM: usize = 1232;
/// Bytes of a request besides its body: kind 1, Noise ephemeral key 32, static key 48, tag 16, and
/// fields 11.
pub const REQUEST_OVERHEAD: usize = 1 + 32 + 48 + 16 + Request::FIELDS;
/// Bytes of an answer besides its body: kind 1, call 8, Noise ephemeral key 32, tag 16, kind and
/// length 3.
pub const ANSWER_OVERHEAD: usize = 1 + 8 + 32 + 16 + Answer::FIELDS;
/// Most bytes of the body of a request or an answer.
pub const MAX_RPC: usize = MAX_DATAGRAM - REQUEST_OVERHEAD;

const SIZE_STEP: usize = 64;

/// Returns the size of a request with `body` bytes, for an answer of up to `answer` bytes. The
/// answer is never larger than the request. Sizes are multiples of 64, so that they reveal little.
/// Rule TP-10.
#[must_use]
pub fn request_len(body: usize, answer: usize) -> usize {
    let needed = (body + REQUEST_OVERHEAD).max(answer_len(answer));
    needed.next_multiple_of(SIZE_STEP).min(MAX_DATAGRAM)
}

/// Returns the size of an answer with `body` bytes.
#[must_use]
pub fn answer_len(body: usize) -> usize {
    body + ANSWER_OVERHEAD
}

/// The encrypted payload of a request: `unix_ms u64 | sign u8 | length u16 | body | zeros`. Rule
/// TP-10.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request<'a> {
    /// The sender's clock when it sealed the request.
    pub unix_ms: u64,
    /// The sign of the sender's Edwards point, which its X25519 key lacks. Both together give the
    /// sender's `NodeId`.
    pub sign: bool,
    /// The question, at most `MAX_RPC` bytes.
    pub body: &'a [u8],
}

impl<'a> Request<'a> {
    /// Bytes before the body: time, sign and length.
    pub(crate) const FIELDS: usize = 8 + 1 + 2;

    /// Reads a whole payload.
    ///
    /// # Errors
    /// [`DecodeError`] if the padding is not zero, the sign is not 0 or 1, or the body is cut.
    pub fn from_bytes(mut input: &'a [u8]) -> Result<Self, DecodeError> {
        let unix_ms = u64::from_be_bytes(take_array(&mut input)?);
        let sign = match take_array::<1>(&mut input)? {
            [0] => false,
            [1] => true,
            _ => return Err(DecodeError::OutOfRange),
        };
        let length = usize::from(u16::from_be_bytes(take_array(&mut input)?));
        let body = take(&mut input, length)?;
        if input.iter().any(|byte| *byte != 0) {
            return Err(DecodeError::NotCanonical);
        }
        Ok(Self { unix_ms, sign, body })
    }

    /// Appends the payload, padded with zeros to `padded` bytes.
    pub fn encode(&self, padded: usize, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&self.unix_ms.to_be_bytes());
        out.push(u8::from(self.sign));
        let length = u16::try_from(self.body.len()).unwrap_or(u16::MAX);
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(self.body);
        out.resize((start + padded).max(out.len()), 0);
    }
}

/// The encrypted payload of an answer: `kind u8 | length u16 | body`. Rule TP-11.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer<'a> {
    /// The answer to the question.
    Body(&'a [u8]),
    /// The request's time is outside the window. The sender can use the responder's clock, and ask
    /// again.
    ClockSkew {
        /// The responder's clock.
        unix_ms: u64,
    },
}

impl<'a> Answer<'a> {
    /// Bytes before the body: kind and length.
    pub(crate) const FIELDS: usize = 1 + 2;

    /// Reads a whole payload.
    ///
    /// # Errors
    /// [`DecodeError`].
    pub fn from_bytes(mut input: &'a [u8]) -> Result<Self, DecodeError> {
        let [kind] = take_array(&mut input)?;
        let length = usize::from(u16::from_be_bytes(take_array(&mut input)?));
        let mut body = take(&mut input, length)?;
        if !input.is_empty() {
            return Err(DecodeError::Leftover);
        }
        match kind {
            0 => Ok(Self::Body(body)),
            1 => {
                let unix_ms = u64::from_be_bytes(take_array(&mut body)?);
                super::all_read(Self::ClockSkew { unix_ms }, body)
            }
            _ => Err(DecodeError::UnknownKind),
        }
    }

    /// Appends the payload.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let skew;
        let (kind, body): (u8, &[u8]) = match self {
            Self::Body(body) => (0, body),
            Self::ClockSkew { unix_ms } => {
                skew = unix_ms.to_be_bytes();
                (1, &skew)
            }
        };
        out.push(kind);
        let length = u16::try_from(body.len()).unwrap_or(u16::MAX);
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(body);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tp_10_no_answer_is_larger_than_its_request() {
        for body in 0..=MAX_RPC {
            for answer in [0, 1, 63, 64, 500, MAX_RPC] {
                let request = request_len(body, answer);
                assert!(request <= MAX_DATAGRAM, "{body} {answer}");
                assert!(answer_len(answer) <= request, "{body} {answer}");
                assert!(body + REQUEST_OVERHEAD <= request, "{body} {answer}");
            }
        }
    }

    #[test]
    fn tp_10_a_message_of_1100_bytes_fits() {
        assert_eq!(MAX_RPC, 1124);
    }

    #[test]
    fn tp_10_padding_that_is_not_zero_is_refused() {
        let mut bytes = Vec::new();
        Request { unix_ms: 1, sign: true, body: b"x" }.encode(64, &mut bytes);
        bytes[63] = 1;
        assert_eq!(Request::from_bytes(&bytes), Err(DecodeError::NotCanonical));
    }
}
