//! ChannelData, and messages on a stream (RFC 8656 sections 12.4 and 12.5). Rule TP-22.

use bytes::{Buf, Bytes, BytesMut};

use super::CHANNELS_TAKEN;
use crate::stun::HEADER;
use crate::wire::{DecodeError, take, take_array};

/// Bytes of the header before a channel's data.
pub const CHANNEL_HEADER: usize = 4;
/// Most bytes of a message on a stream, with its padding. An indication with an Ethernet-sized
/// datagram fits.
pub const MAX_FRAME: usize = 2048;

/// A datagram on a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelData<'a> {
    /// The channel number, from `0x4000` to `0x7fff`.
    pub channel: u16,
    /// The datagram to or from the peer.
    pub bytes: &'a [u8],
}

impl<'a> ChannelData<'a> {
    /// Reads a whole datagram or frame. Up to three bytes of padding are skipped, which datagrams
    /// may have too.
    ///
    /// # Errors
    /// [`DecodeError`] for another number, or a wrong length.
    pub fn from_bytes(datagram: &'a [u8]) -> Result<Self, DecodeError> {
        let mut input = datagram;
        let channel = u16::from_be_bytes(take_array(&mut input)?);
        let length = usize::from(u16::from_be_bytes(take_array(&mut input)?));
        if !CHANNELS_TAKEN.contains(&channel) {
            return Err(DecodeError::UnknownKind);
        }
        let bytes = take(&mut input, length)?;
        if input.len() > 3 {
            return Err(DecodeError::Leftover);
        }
        Ok(Self { channel, bytes })
    }

    /// Returns the header for `length` bytes of data, or `None` if the length exceeds 16 bits.
    #[must_use]
    pub fn header(channel: u16, length: usize) -> Option<[u8; CHANNEL_HEADER]> {
        let [a, b] = channel.to_be_bytes();
        let [c, d] = u16::try_from(length).ok()?.to_be_bytes();
        Some([a, b, c, d])
    }
}

/// Returns the length of the first message of a stream, with its padding. Returns `None` if the
/// length has not arrived yet.
///
/// # Errors
/// [`DecodeError`] if it is neither STUN nor channel data, or longer than [`MAX_FRAME`]. The rest
/// of the stream is unreadable.
pub fn frame_len(stream: &[u8]) -> Result<Option<usize>, DecodeError> {
    match message_len(stream)? {
        Some(length) if length > MAX_FRAME => Err(DecodeError::TooLong),
        length => Ok(length),
    }
}

/// Does the same as [`frame_len`], without a limit.
fn message_len(stream: &[u8]) -> Result<Option<usize>, DecodeError> {
    let mut input = stream;
    let Ok([first, _, high, low]) = take_array(&mut input) else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes([high, low]));
    let whole = match first {
        0x00..=0x3f if length.is_multiple_of(4) => HEADER + length,
        0x40..=0x7f => (CHANNEL_HEADER + length).next_multiple_of(4),
        0x00..=0x3f => return Err(DecodeError::NotCanonical),
        _ => return Err(DecodeError::UnknownKind),
    };
    Ok(Some(whole))
}

/// Splits a stream into messages. Those above [`MAX_FRAME`] are skipped, because a server may
/// forward datagrams that are larger than an Ethernet frame. Take all messages before the next
/// push. Then it holds at most one message and one push.
#[derive(Debug, Default)]
pub struct Frames {
    bytes: BytesMut,
    /// Remaining bytes of a message that is skipped.
    skip: usize,
}

impl Frames {
    /// Creates an empty buffer.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends bytes of the stream.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Takes the next complete message, with its padding. Returns `None` if there is none.
    ///
    /// # Errors
    /// [`DecodeError`] if it is neither STUN nor channel data. All later calls then fail too.
    pub fn take(&mut self) -> Result<Option<Bytes>, DecodeError> {
        loop {
            let skipped = self.skip.min(self.bytes.len());
            self.bytes.advance(skipped);
            self.skip -= skipped;
            match message_len(&self.bytes)? {
                Some(length) if length > MAX_FRAME => self.skip = length,
                Some(length) if length <= self.bytes.len() => {
                    return Ok(Some(self.bytes.split_to(length).freeze()));
                }
                _ => return Ok(None),
            }
        }
    }

    /// Returns the number of buffered bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether the buffer is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tp_22_a_stream_in_pieces_of_any_size_is_split_into_its_messages() {
        let stun = crate::stun::binding_request([1; 12]);
        let channel = [0x40, 0, 0, 5, 1, 2, 3, 4, 5, 0, 0, 0];
        let stream = [&stun[..], &channel, &stun].concat();
        for piece in 1..stream.len() {
            let (mut frames, mut taken) = (Frames::new(), Vec::new());
            for bytes in stream.chunks(piece) {
                frames.push(bytes);
                while let Some(frame) = frames.take().expect("it is well formed") {
                    taken.push(frame.to_vec());
                }
            }
            assert_eq!(taken, [stun.clone(), channel.to_vec(), stun.clone()]);
            assert!(frames.is_empty());
        }
        assert_eq!(
            ChannelData::from_bytes(&channel),
            Ok(ChannelData { channel: 0x4000, bytes: &[1, 2, 3, 4, 5] })
        );
    }

    #[test]
    fn tp_22_a_message_above_the_limit_is_skipped() {
        let stun = crate::stun::binding_request([1; 12]);
        let long = [&[0x40, 0, 0xff, 0xff][..], &[0x16; 65_536]].concat();
        let stream = [&stun[..], &long, &stun].concat();
        for piece in [1, 999, 4096, stream.len()] {
            let (mut frames, mut taken) = (Frames::new(), 0);
            for bytes in stream.chunks(piece) {
                frames.push(bytes);
                while let Some(frame) = frames.take().expect("it is well formed") {
                    assert_eq!(frame, stun);
                    taken += 1;
                }
                assert!(frames.len() <= MAX_FRAME, "none of it is kept");
            }
            assert_eq!(taken, 2);
        }
    }

    #[test]
    fn tp_22_the_length_of_a_message_is_read_from_its_first_bytes() {
        assert_eq!(frame_len(&[0x40, 0, 0x07, 0xfc]), Ok(Some(MAX_FRAME)));
        assert_eq!(frame_len(&[0x40, 0, 0x07, 0xfd]), Err(DecodeError::TooLong));
        assert_eq!(frame_len(&[0, 1, 0x07, 0xf0]), Err(DecodeError::TooLong));
        assert_eq!(frame_len(&[0, 1, 0, 2]), Err(DecodeError::NotCanonical));
        assert_eq!(frame_len(&[0x16, 3, 1]), Ok(None));
        assert_eq!(frame_len(&[0x80, 0, 0, 0]), Err(DecodeError::UnknownKind));
    }
}
