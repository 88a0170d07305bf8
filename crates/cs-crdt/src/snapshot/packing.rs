//! Canonical Huffman codes (Huffman 1952) of at most [`BITS_MAX`] bits.
//!
//! Each input has one encoding. The code depends only on how often each byte occurs, so every
//! version of this crate packs the same bytes on every machine:
//!
//! 1. The two rarest nodes are joined until one is left. At first, each byte that occurs is a node.
//!    Of equally rare nodes, bytes are taken before joined ones, lower bytes first, and joined ones
//!    in the order in which they were made.
//! 2. The length of a byte's code is the number of joins above it. A single byte has the length 1.
//! 3. If a length exceeds [`BITS_MAX`], all counts are halved, rounded up, and the procedure starts
//!    again.
//! 4. Codes ascend by length, then by byte.
//!
//! A byte takes at least one bit, so unpacking allocates at most eight times the size of its input.

use alloc::{borrow::Cow, vec, vec::Vec};

use crate::{
    fault::DecodeError,
    wire::{Reader, put_u64},
};

/// Bits of the longest code: a table of all codes fits the first-level cache.
const BITS_MAX: u32 = 12;
/// Fewer bytes than this are stored as they are, since the table of codes would cost more.
const PACKED_MIN: usize = 64;
/// How many codes are looked up after each read of 57 bits. These hold four of the longest codes.
const STEPS_AT_ONCE: usize = 4;
/// The half byte that ends the table of lengths.
const END: u8 = 15;

/// Appends the length. If it is not 0, the shorter of these follows: 0 and the bytes, or 1, the
/// table of code lengths and the codes.
pub(crate) fn pack(bytes: &[u8], out: &mut Vec<u8>) {
    put_u64(bytes.len() as u64, out);
    if bytes.is_empty() {
        return;
    }
    match Code::of(bytes) {
        Some(code) => {
            out.push(1);
            code.write(bytes, out);
        }
        None => {
            out.push(0);
            out.extend_from_slice(bytes);
        }
    }
}

/// Reads what [`pack`] wrote, and refuses all other bytes.
pub(crate) fn unpack<'a>(from: &mut Reader<'a>) -> Result<Cow<'a, [u8]>, DecodeError> {
    let count = usize::try_from(from.u64()?).map_err(|_| DecodeError::TooLarge)?;
    if count == 0 {
        return Ok(Cow::default());
    }
    let (bytes, is_own) = match from.u8()? {
        0 => {
            let bytes = from.take(count)?;
            (bytes.into(), Code::of(bytes).is_none())
        }
        1 if count / 8 <= from.rest().len() => {
            let start = from.rest();
            let lengths = read_lengths(from)?;
            let table = start.get(..start.len() - from.rest().len()).unwrap_or_default();
            let bytes = read_codes(from, &lengths, count)?;
            let is_own = Code::of(&bytes).is_some_and(|code| code.table == table);
            (bytes.into(), is_own)
        }
        1 => return Err(DecodeError::Truncated),
        _ => return Err(DecodeError::Invalid),
    };
    if is_own { Ok(bytes) } else { Err(DecodeError::NotCanonical) }
}

/// The code for some bytes.
struct Code {
    lengths: [u8; 256],
    /// The lengths as they are written.
    table: Vec<u8>,
}

impl Code {
    /// `None` if the code would not make the bytes shorter.
    fn of(bytes: &[u8]) -> Option<Self> {
        if bytes.len() < PACKED_MIN {
            return None;
        }
        let counts = counts(bytes);
        let lengths = code_lengths(counts);
        let table = write_lengths(&lengths);
        let bits: u64 = counts.iter().zip(lengths).map(|(count, length)| count * u64::from(length)).sum();
        let size = table.len() as u64 + bits.div_ceil(8);
        (size < bytes.len() as u64).then_some(Self { lengths, table })
    }

    fn write(&self, bytes: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(&self.table);
        let codes = codes(&self.lengths);
        let (mut open, mut bits) = (0u64, 0u32);
        for byte in bytes {
            let (code, length) = codes.get(usize::from(*byte)).copied().unwrap_or_default();
            open = open << length | u64::from(code);
            bits += length;
            while bits >= 8 {
                bits -= 8;
                out.push((open >> bits) as u8);
            }
        }
        if bits > 0 {
            out.push((open << (8 - bits)) as u8);
        }
    }
}

/// How often each byte occurs. Uses four tables in turn. With a single table, the processor could
/// not count equal bytes in a row in parallel.
fn counts(bytes: &[u8]) -> [u64; 256] {
    let mut lanes = [[0u64; 256]; 4];
    for neighbours in bytes.chunks(4) {
        for (lane, byte) in lanes.iter_mut().zip(neighbours) {
            lane.iter_mut().skip(usize::from(*byte)).take(1).for_each(|count| *count += 1);
        }
    }
    let [mut counts, others @ ..] = lanes;
    for lane in others {
        counts.iter_mut().zip(lane).for_each(|(count, more)| *count += more);
    }
    counts
}

/// The length of each byte's code, 0 for bytes that do not occur. Counts are halved until no code
/// is too long.
fn code_lengths(mut counts: [u64; 256]) -> [u8; 256] {
    loop {
        let lengths = unlimited_lengths(&counts);
        if lengths.iter().all(|length| u32::from(*length) <= BITS_MAX) {
            return lengths;
        }
        counts.iter_mut().for_each(|count| *count = count.div_ceil(2));
    }
}

/// The lengths without a limit: steps 1 and 2 of the module's description.
fn unlimited_lengths(counts: &[u64; 256]) -> [u8; 256] {
    let mut lengths = [0u8; 256];
    let used = counts.iter().enumerate().filter(|(_, count)| **count > 0);
    let mut leaves: Vec<(u64, usize)> = used.map(|(byte, count)| (*count, byte)).collect();
    leaves.sort_unstable();
    if let [(_, byte)] = *leaves {
        lengths.iter_mut().skip(byte).take(1).for_each(|length| *length = 1);
        return lengths;
    }
    // Node n joins two earlier ones; leaves come first, in order of count, and so do joined nodes
    // after them.
    let mut weights: Vec<u64> = leaves.iter().map(|leaf| leaf.0).collect();
    let mut parents = vec![0usize; leaves.len().saturating_mul(2).saturating_sub(1)];
    let (mut leaf, mut joined) = (0, leaves.len());
    while weights.len() < parents.len() {
        let node = weights.len();
        let mut sum = 0;
        for _ in 0..2 {
            let weight =
                |at: usize, end: usize| weights.get(at).filter(|_| at < end).copied().unwrap_or(u64::MAX);
            let next =
                if weight(leaf, leaves.len()) <= weight(joined, node) { &mut leaf } else { &mut joined };
            sum += weights.get(*next).copied().unwrap_or_default();
            parents.iter_mut().skip(*next).take(1).for_each(|parent| *parent = node);
            *next += 1;
        }
        weights.push(sum);
    }
    let mut depths = vec![0u8; parents.len()];
    for at in (0..parents.len().saturating_sub(1)).rev() {
        let above = parents.get(at).and_then(|parent| depths.get(*parent)).copied().unwrap_or_default();
        depths.iter_mut().skip(at).take(1).for_each(|depth| *depth = above.saturating_add(1));
    }
    for ((_, byte), depth) in leaves.iter().zip(depths) {
        lengths.iter_mut().skip(*byte).take(1).for_each(|length| *length = depth);
    }
    lengths
}

/// Codes of equal length count up in order of their bytes, shorter ones first.
fn codes(lengths: &[u8; 256]) -> Vec<(u32, u32)> {
    let mut codes = vec![(0, 0); 256];
    let mut next = 0u32;
    for length in 1..=BITS_MAX {
        for (entry, own) in codes.iter_mut().zip(lengths) {
            if u32::from(*own) == length {
                *entry = (next, length);
                next += 1;
            }
        }
        next <<= 1;
    }
    codes
}

/// Writes the lengths as half bytes (CRDT-9), the upper half first.
fn write_lengths(lengths: &[u8; 256]) -> Vec<u8> {
    let last = lengths.iter().rposition(|length| *length > 0).map_or(0, |last| last + 1);
    let mut halves: Vec<u8> = Vec::new();
    for run in lengths.get(..last).unwrap_or_default().chunk_by(|a, b| *a == 0 && *b == 0) {
        match run {
            [0, ..] => {
                for part in run.chunks(16) {
                    halves.extend([0, part.len() as u8 - 1]);
                }
            }
            lengths => halves.extend(lengths),
        }
    }
    halves.push(END);
    halves
        .chunks(2)
        .map(|pair| pair.iter().fold(0, |byte, half| byte << 4 | half) << (8 - 4 * pair.len()))
        .collect()
}

fn read_lengths(from: &mut Reader<'_>) -> Result<[u8; 256], DecodeError> {
    let mut lengths = [0; 256];
    let mut at = 0usize;
    let mut is_run = false;
    loop {
        let byte = from.u8()?;
        for half in [byte >> 4, byte & 15] {
            if is_run {
                at += usize::from(half) + 1;
                is_run = false;
            } else if half == END {
                return Ok(lengths);
            } else if half == 0 {
                is_run = true;
            } else {
                *lengths.get_mut(at).ok_or(DecodeError::Invalid)? = half;
                at += 1;
            }
        }
    }
}

fn read_codes(from: &mut Reader<'_>, lengths: &[u8; 256], count: usize) -> Result<Vec<u8>, DecodeError> {
    let steps = steps(lengths)?;
    let unused = 64 - steps.len().ilog2();
    let codes = from.rest();
    let mut out = vec![0; count];
    let (mut at, mut bit) = (0, 0);
    while let Some(window) = out.get_mut(at..).and_then(<[u8]>::first_chunk_mut::<{ 2 * STEPS_AT_ONCE }>) {
        let mut open = bits_from(codes, bit);
        let mut done = 0;
        for _ in 0..STEPS_AT_ONCE {
            let step = steps.get((open >> unused) as usize).ok_or(DecodeError::Invalid)?;
            if let Some(next) = window.get_mut(done..done + 2) {
                next.copy_from_slice(&step.bytes);
            }
            done += usize::from(step.count);
            open <<= step.bits;
            bit += usize::from(step.bits);
        }
        if done < STEPS_AT_ONCE {
            return Err(DecodeError::Invalid);
        }
        at += done;
    }
    for byte in out.iter_mut().skip(at) {
        let step = steps.get((bits_from(codes, bit) >> unused) as usize).filter(|step| step.count > 0);
        *byte = step.ok_or(DecodeError::Invalid)?.bytes[0];
        bit += lengths.get(usize::from(*byte)).copied().map_or(0, usize::from);
    }
    from.take(bit.div_ceil(8))?;
    let padding = if bit % 8 == 0 { 0 } else { bits_from(codes, bit) >> (56 + bit % 8) };
    if padding == 0 { Ok(out) } else { Err(DecodeError::NotCanonical) }
}

/// At least 57 bits from the bit `at` on, in the upper bits. Bits beyond the end are 0.
fn bits_from(bytes: &[u8], at: usize) -> u64 {
    let rest = bytes.get(at / 8..).unwrap_or_default();
    let next = rest.first_chunk().copied().unwrap_or_else(|| {
        let mut next = [0; 8];
        next.iter_mut().zip(rest).for_each(|(next, byte)| *next = *byte);
        next
    });
    u64::from_be_bytes(next) << (at % 8)
}

/// The first code in some bits, or the first two if both fit.
#[derive(Clone, Copy, Default)]
struct Step {
    bytes: [u8; 2],
    /// How many codes; 0 if there is none.
    count: u8,
    /// How many bits they have.
    bits: u8,
}

/// Builds the decoding table. Its index is the next bits of the input, as many as the longest code
/// has.
fn steps(lengths: &[u8; 256]) -> Result<Vec<Step>, DecodeError> {
    let longest = lengths.iter().copied().max().unwrap_or_default();
    if !(1..=BITS_MAX).contains(&longest.into()) {
        return Err(DecodeError::Invalid);
    }
    let size = 1usize << longest;
    let mut steps = Vec::with_capacity(size);
    for bits in 1..=longest {
        for (byte, _) in lengths.iter().enumerate().filter(|(_, own)| **own == bits) {
            let width = 1usize << (longest - bits);
            if steps.len() + width > size {
                return Err(DecodeError::Invalid);
            }
            steps.resize(steps.len() + width, Step { bytes: [byte as u8, 0], count: 1, bits });
        }
    }
    steps.resize(size, Step::default());
    let single = steps.clone();
    for (at, step) in steps.iter_mut().enumerate() {
        let next = single.get((at << step.bits) & (size - 1)).filter(|next| next.count > 0);
        if let Some(next) = next.filter(|next| step.count > 0 && step.bits + next.bits <= longest) {
            *step = Step { bytes: [step.bytes[0], next.bytes[0]], count: 2, bits: step.bits + next.bits };
        }
    }
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec as some, prelude::*};

    fn there_and_back(bytes: &[u8]) -> usize {
        let mut packed = Vec::new();
        pack(bytes, &mut packed);
        let size = packed.len();
        packed.extend([7, 8, 9]);
        let mut from = Reader::new(&packed);
        assert_eq!(unpack(&mut from).unwrap(), bytes);
        assert_eq!(from.rest(), [7, 8, 9], "what follows is left alone");
        size
    }

    #[test]
    fn text_takes_five_eighths_and_one_repeated_byte_an_eighth() {
        let text = "the quick brown fox jumps over the lazy dog, and then it does so once more. ".repeat(40);
        assert!(there_and_back(text.as_bytes()) < text.len() * 5 / 8);
        assert!(there_and_back(&[3; 8000]) < 1020);
    }

    /// Counts as in Fibonacci's sequence give the longest codes.
    #[test]
    fn no_code_is_too_long() {
        let (mut a, mut b) = (1usize, 1usize);
        let mut bytes = Vec::new();
        for byte in 0..22u8 {
            bytes.extend(vec![byte; a]);
            (a, b) = (b, a + b);
        }
        there_and_back(&bytes);
    }

    proptest! {
        #[test]
        fn packed_bytes_unpack_to_the_same_bytes(bytes in some(any::<u8>(), 0..300), few in some(0u8..5, 0..3000)) {
            there_and_back(&bytes);
            there_and_back(&few);
        }

        #[test]
        fn any_input_unpacks_to_a_bounded_size_or_is_refused(
            bytes in some(any::<u8>(), 0..200),
            few in some(0u8..9, 64..400),
            damage in some((any::<usize>(), any::<u8>()), 20),
        ) {
            let mut packed = Vec::new();
            pack(&few, &mut packed);
            let damaged = damage.into_iter().map(|(at, byte)| {
                let mut packed = packed.clone();
                let at = at % packed.len();
                packed[at] = byte;
                packed
            });
            for bytes in damaged.chain([bytes]) {
                let mut from = Reader::new(&bytes);
                if let Ok(out) = unpack(&mut from) {
                    prop_assert!(out.len() <= 8 * bytes.len());
                    let mut again = Vec::new();
                    pack(&out, &mut again);
                    prop_assert_eq!(&*again, &bytes[..bytes.len() - from.rest().len()], "one encoding");
                }
            }
        }
    }
}
