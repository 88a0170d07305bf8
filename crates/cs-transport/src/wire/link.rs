//! The messages on the streams of a session (TP-6, TP-7, TP-8).

use super::{DecodeError, all_read, take_array};

/// Most bytes of a message on a lane: 1 MiB. An incomplete message is held in memory.
pub const MAX_MESSAGE: usize = 1 << 20;
/// Most bytes of a message on the link stream.
pub const MAX_LINK_MESSAGE: usize = 64;

/// The priority of a message. Each lane except `Bulk` keeps the order. A lane is sent before those
/// listed after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Lane {
    /// For membership, capabilities, and anything that other messages depend on.
    Control = 0,
    /// For small, interactive messages.
    Urgent = 1,
    /// For ordinary synchronisation.
    Normal = 2,
    /// For file content. It uses several streams, so messages can change their order.
    Bulk = 3,
}

impl Lane {
    /// All lanes, most urgent first.
    pub const ALL: [Self; 4] = [Self::Control, Self::Urgent, Self::Normal, Self::Bulk];
}

/// The content of a stream, which its first byte names. Rule TP-6.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// [`LinkMessage`]s, which decide which connection is the session.
    Link,
    /// [`SignalMessage`](super::SignalMessage)s for this node, or to forward.
    Signal,
    /// Messages of one lane.
    Lane(Lane),
}

impl StreamKind {
    /// Returns the first byte of the stream.
    #[must_use]
    pub fn to_byte(self) -> u8 {
        match self {
            Self::Link => 0,
            Self::Signal => 1,
            Self::Lane(lane) => 0x10 + lane as u8,
        }
    }

    /// Returns `None` for an unknown kind. The stream is then stopped, and the session goes on.
    #[must_use]
    pub fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Link),
            1 => Some(Self::Signal),
            0x10 => Some(Self::Lane(Lane::Control)),
            0x11 => Some(Self::Lane(Lane::Urgent)),
            0x12 => Some(Self::Lane(Lane::Normal)),
            0x13 => Some(Self::Lane(Lane::Bulk)),
            _ => None,
        }
    }
}

/// A message about the session itself, of at most [`MAX_LINK_MESSAGE`] bytes. Rule TP-7 says when
/// to send each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkMessage {
    /// The node with the higher ID offers a connection that it dialled.
    Offer {
        /// The number of the last `Decide` from the receiver's current incarnation, or 0.
        seen: u64,
    },
    /// The node with the lower ID decides that this connection is the session.
    Decide {
        /// Counts the sender's decisions, from 1.
        number: u64,
    },
}

impl LinkMessage {
    /// Reads one message.
    ///
    /// # Errors
    /// [`DecodeError`], with `input` unchanged.
    pub fn decode(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let mut rest = *input;
        let message = match take_array::<1>(&mut rest)? {
            [1] => Self::Offer { seen: u64::from_be_bytes(take_array(&mut rest)?) },
            [2] => match u64::from_be_bytes(take_array(&mut rest)?) {
                0 => return Err(DecodeError::OutOfRange),
                number => Self::Decide { number },
            },
            _ => return Err(DecodeError::UnknownKind),
        };
        *input = rest;
        Ok(message)
    }

    /// Reads exactly one message.
    ///
    /// # Errors
    /// [`DecodeError`], also if bytes are left.
    pub fn from_bytes(mut input: &[u8]) -> Result<Self, DecodeError> {
        let message = Self::decode(&mut input)?;
        all_read(message, input)
    }

    /// Appends the message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let (kind, field) = match *self {
            Self::Offer { seen } => (1, seen),
            Self::Decide { number } => (2, number),
        };
        out.push(kind);
        out.extend_from_slice(&field.to_be_bytes());
    }
}

/// Encodes the length before a message as a big-endian `u32`. Rule TP-8.
#[must_use]
pub fn encode_length(message: usize) -> [u8; 4] {
    u32::try_from(message).unwrap_or(u32::MAX).to_be_bytes()
}

/// Joins the messages of one stream from pieces of any size. It holds at most one incomplete
/// message, and allocates only for bytes that have arrived. Rule TP-8.
#[derive(Debug)]
pub struct LaneBuffer {
    limit: usize,
    length: [u8; 4],
    length_read: usize,
    body: Vec<u8>,
    /// The length of the longest complete message.
    longest: usize,
}

impl LaneBuffer {
    /// `limit`: most bytes of a message.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self { limit, length: [0; 4], length_read: 0, body: Vec::new(), longest: 0 }
    }

    /// Reads from `input` until a message is complete, and returns it. The rest stays in `input`.
    /// Returns `None` if the input ends first.
    ///
    /// # Errors
    /// [`DecodeError::TooLong`] as soon as a length exceeds the limit. The rest of the stream is
    /// unreadable.
    pub fn read(&mut self, input: &mut &[u8]) -> Result<Option<Vec<u8>>, DecodeError> {
        while let Some(slot) = self.length.get_mut(self.length_read) {
            let Some((first, rest)) = input.split_first() else { return Ok(None) };
            *slot = *first;
            *input = rest;
            self.length_read += 1;
        }
        let length = usize::try_from(u32::from_be_bytes(self.length)).unwrap_or(usize::MAX);
        if length > self.limit {
            return Err(DecodeError::TooLong);
        }
        let missing = length.saturating_sub(self.body.len());
        let (now, rest) = input.split_at(missing.min(input.len()));
        if self.body.capacity() < self.body.len() + now.len() {
            // The buffer doubles, up to the length of the message. So it grows with the received
            // bytes, and not with the announced length. Growing copies the bytes, so it starts with
            // a length that the peer has really sent before.
            self.body.reserve_exact(missing.min(now.len().max(self.body.len()).max(self.longest)));
        }
        self.body.extend_from_slice(now);
        *input = rest;
        if self.body.len() < length {
            return Ok(None);
        }
        self.length_read = 0;
        self.longest = self.longest.max(length);
        Ok(Some(core::mem::take(&mut self.body)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tp_8_a_length_above_the_limit_is_refused_before_any_body_is_kept() {
        let mut buffer = LaneBuffer::new(MAX_MESSAGE);
        let mut input: &[u8] = &[0, 0x10, 0, 1];
        assert_eq!(buffer.read(&mut input), Err(DecodeError::TooLong));
        assert_eq!(buffer.body.capacity(), 0);
    }

    #[test]
    fn tp_8_a_buffer_starts_with_the_length_of_an_earlier_message() {
        let mut buffer = LaneBuffer::new(MAX_MESSAGE);
        let stream = [&encode_length(500)[..], &[0; 500], &encode_length(MAX_MESSAGE), &[0]].concat();
        let mut input = &stream[..];
        assert_eq!([buffer.read(&mut input), buffer.read(&mut input)], [Ok(Some(vec![0; 500])), Ok(None)]);
        assert_eq!(buffer.body.capacity(), 500);
    }

    /// TP-6.
    #[test]
    fn tp_6_only_the_six_known_kinds_open_a_stream() {
        let known = (0..=u8::MAX).filter_map(StreamKind::from_byte).collect::<Vec<_>>();
        assert_eq!(known.len(), 6);
        for kind in known {
            assert_eq!(StreamKind::from_byte(kind.to_byte()), Some(kind));
        }
    }

    #[test]
    fn tp_7_a_decision_numbered_zero_is_refused() {
        let mut bytes = vec![2];
        bytes.extend_from_slice(&[0; 8]);
        assert_eq!(LinkMessage::from_bytes(&bytes), Err(DecodeError::OutOfRange));
    }
}
