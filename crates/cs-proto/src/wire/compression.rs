//! Compresses single messages with zstd (NODE-67).
//!
//! No state passes from one message to the next. So the length of a message depends only on its own
//! chunk, never on other files or spaces.

use std::borrow::Cow;
use std::fmt;

use minicbor::Decoder;

use super::DecodeError;

/// Ability of the sender of a `Hello`: it accepts messages that a [`Compressor`] made.
pub const ABILITY_COMPRESSION: u64 = 262_144;

/// Ability of the sender of a `Hello`: it reads chunks that were compressed before they were sealed
/// for keepers (NODE-69).
pub const ABILITY_PACKED_CHUNKS: u64 = 2_048;

/// The start of a compressed message in CBOR: a list of the number 80, and a list of two fields.
/// They are the length of the message, and its zstd frame.
const HEAD: [u8; 4] = [0x82, 0x18, 80, 0x82];

/// The longest message that may be compressed: the largest chunk with its fields. A peer cannot make
/// this node allocate more with a few bytes.
const MAX_LENGTH: usize = (256 << 10) + 256;

/// Fewer bytes save less than one packet, and take as long to compress as to send.
const MIN_LENGTH: usize = 512;

const LEVEL: i32 = 3;

/// A long message is compressed only if this many bytes from its middle shrink. So content that is
/// compressed already costs little time.
const SAMPLE: usize = 2 << 10;

/// Compresses messages. It keeps its memory from one to the next.
#[derive(Default)]
#[non_exhaustive]
pub struct Compressor(Option<zstd::bulk::Compressor<'static>>);

impl fmt::Debug for Compressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compressor").finish_non_exhaustive()
    }
}

impl Compressor {
    /// Returns the bytes to send for an encoded message: its compressed form if that is shorter,
    /// else the message. [`Frame::from_bytes`](super::Frame::from_bytes) decodes both.
    #[must_use]
    pub fn compress(&mut self, message: Vec<u8>) -> Vec<u8> {
        self.compressed(&message).filter(|shorter| shorter.len() < message.len()).unwrap_or(message)
    }

    fn compressed(&mut self, message: &[u8]) -> Option<Vec<u8>> {
        let frame = self.pack(message)?;
        let mut encoder = minicbor::Encoder::new(Vec::with_capacity(frame.len() + 16));
        encoder.writer_mut().extend(HEAD);
        encoder.u64(message.len() as u64).ok()?.bytes(&frame).ok()?;
        Some(encoder.into_writer())
    }

    /// Returns a chunk as a zstd frame, for [`unpack`]. `None` if it shrinks too little.
    #[must_use]
    pub fn pack(&mut self, chunk: &[u8]) -> Option<Vec<u8>> {
        if !(MIN_LENGTH..=MAX_LENGTH).contains(&chunk.len()) {
            return None;
        }
        if chunk.len() > 8 * SAMPLE {
            self.shrink(&chunk[chunk.len() / 2..][..SAMPLE])?;
        }
        self.shrink(chunk)
    }

    /// Returns a zstd frame, if it saves at least a sixteenth.
    fn shrink(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        if self.0.is_none() {
            self.0 = zstd::bulk::Compressor::new(LEVEL).ok();
        }
        self.0.as_mut()?.compress(bytes).ok().filter(|frame| frame.len() <= bytes.len() - bytes.len() / 16)
    }
}

/// Returns a chunk as a zstd frame that is not compressed (RFC 8878 section 3.1.1), for [`unpack`].
/// `None` from 64 KiB on.
#[must_use]
pub fn plain_frame(chunk: &[u8]) -> Option<Vec<u8>> {
    let length = u16::try_from(chunk.len()).ok()?;
    // A single segment with its length. Two bytes state that less 256.
    let header = match length.checked_sub(256) {
        Some(rest) => [&[0x60][..], &rest.to_le_bytes()].concat(),
        None => vec![0x20, length as u8],
    };
    let last_raw_block = (u32::from(length) << 3 | 1).to_le_bytes();
    Some([&0xFD2F_B528_u32.to_le_bytes()[..], &header, &last_raw_block[..3], chunk].concat())
}

/// Gives a zstd frame one of 32 lengths between two powers of two (NODE-124). The padding is a
/// skippable frame (RFC 8878 section 3.1.2), so every version that has [`unpack`] reads it.
#[must_use]
pub fn padded(mut frame: Vec<u8>) -> Vec<u8> {
    let least = frame.len() + 8;
    let length = least.next_multiple_of((1 << least.ilog2() >> 5).max(32));
    frame.extend([0x184D_2A50, (length - least) as u32].map(u32::to_le_bytes).as_flattened());
    frame.resize(length, 0);
    frame
}

/// Returns the chunk in a frame of [`Compressor::pack`]. `None` if the frame is damaged, or states
/// more bytes than a chunk can have.
#[must_use]
pub fn unpack(frame: &[u8]) -> Option<Vec<u8>> {
    let length = usize::try_from(zstd::zstd_safe::get_frame_content_size(frame).ok()??).ok()?;
    (length <= MAX_LENGTH).then(|| zstd::bulk::decompress(frame, length).ok())?
}

/// Returns the message that was compressed, or the same bytes if they are not compressed.
pub(super) fn decompress(bytes: &[u8]) -> Result<Cow<'_, [u8]>, DecodeError> {
    let Some(fields) = bytes.strip_prefix(&HEAD) else { return Ok(Cow::Borrowed(bytes)) };
    let mut decoder = Decoder::new(fields);
    let (Ok(length), Ok(frame)) = (decoder.u32(), decoder.bytes()) else {
        return Err(DecodeError::Malformed);
    };
    if decoder.position() != fields.len() {
        return Err(DecodeError::Leftover);
    }
    if length as usize > MAX_LENGTH {
        return Err(DecodeError::TooMany);
    }
    let message = zstd::bulk::decompress(frame, length as usize).ok();
    message.filter(|message| message.len() == length as usize).map(Cow::Owned).ok_or(DecodeError::Malformed)
}

#[cfg(test)]
mod tests {
    //! NODE-67.

    use super::*;
    use crate::wire::{Frame, Key32, Message};

    fn chunk(data: Vec<u8>) -> Message {
        Message::Chunk { space: Key32([1; 32]), id: Key32([2; 32]), data: Some(data), is_busy: None }
    }

    fn claiming(length: usize, content: &[u8]) -> Vec<u8> {
        let mut encoder = minicbor::Encoder::new(HEAD.to_vec());
        encoder.u64(length as u64).unwrap().bytes(&zstd::bulk::compress(content, 1).unwrap()).unwrap();
        encoder.into_writer()
    }

    #[test]
    fn the_largest_chunk_of_text_shrinks_and_noise_stays_as_it_is() {
        let text: String = (0..40_000).map(|line| format!("line {line}\n")).collect();
        let text = chunk(text.as_bytes()[..256 << 10].to_vec());
        let sent = Compressor::default().compress(text.to_bytes());
        assert!(sent.len() < 64 << 10, "{}", sent.len());
        assert_eq!(Frame::from_bytes(&sent), Ok(text.into()));

        let mut noise = vec![0; 100_000];
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        let noise = chunk(noise).to_bytes();
        assert_eq!(Compressor::default().compress(noise.clone()), noise);
    }

    /// NODE-69.
    #[test]
    fn a_packed_chunk_comes_back_and_a_longer_one_is_refused() {
        let largest = vec![7; 256 << 10];
        assert_eq!(unpack(&Compressor::default().pack(&largest).unwrap()), Some(largest));
        assert_eq!(unpack(&zstd::bulk::compress(&vec![7; MAX_LENGTH + 1], 1).unwrap()), None);
    }

    #[test]
    fn a_wrong_or_excessive_length_and_a_second_layer_are_refused() {
        let message = chunk(vec![0; 1_000]).to_bytes();
        let right = claiming(message.len(), &message);
        assert!(Frame::from_bytes(&right).is_ok());
        let large = chunk(vec![0; MAX_LENGTH]).to_bytes();
        for (bytes, error) in [
            (claiming(message.len() - 1, &message), DecodeError::Malformed),
            (claiming(message.len() + 1, &message), DecodeError::Malformed),
            (claiming(large.len(), &large), DecodeError::TooMany),
            (claiming(right.len(), &right), DecodeError::Malformed),
            ([&right[..], &[0]].concat(), DecodeError::Leftover),
        ] {
            assert_eq!(Frame::from_bytes(&bytes), Err(error));
        }
    }

    /// NODE-124.
    #[test]
    fn padded_frames_have_few_lengths_and_still_unpack() {
        let chunk = |length: usize| Vec::from_iter((0..length).map(|at| (at % 251) as u8));
        let mut lengths = std::collections::BTreeSet::new();
        for length in (1..4096).chain([65_535]) {
            let frame = padded(plain_frame(&chunk(length)).unwrap());
            assert!(frame.len() <= length + 18 + (length / 32).max(32), "{length}");
            assert_eq!(unpack(&frame), Some(chunk(length)));
            lengths.insert(frame.len());
        }
        assert_eq!(lengths.len(), 98);
        let largest = chunk(256 << 10);
        assert_eq!(unpack(&padded(Compressor::default().pack(&largest).unwrap())), Some(largest));
    }
}
