//! [`Code`]: the Reed-Solomon code. It checks the caller's buffers, and passes the arithmetic to
//! `transform`, `linear` and `repair`.

use alloc::vec;
use alloc::vec::Vec;

use crate::fault::{ConfigError, Refused};
use crate::kernel::Kernel;
use crate::matrix::Shape;
use crate::repair::Repair;
use crate::{MAX_SHARDS, linear, matrix, transform};

/// Bytes of each shard that [`Code::verify`] computes at a time.
const VERIFY_STRIP: usize = 4096;

/// A Reed-Solomon code with `k` data shards and `m` parity shards. Any `k` of them are enough to
/// rebuild the others. The data shards contain the data unchanged.
///
/// Shards are numbered from 0, data first. A *stripe* is `k + m` shards that are coded together.
/// They have the same length, which must be even if there are more than 256 shards. Byte `i` of the
/// parity only depends on byte `i` of the data (or on its pair of bytes, for more than 256 shards).
/// So a shard can be coded in pieces.
///
/// A `Code` is immutable, so use the same value for all objects with the same numbers of shards.
/// The rules ERA-1 to ERA-3, ERA-7 and ERA-8 define the parity bytes, so later versions of this
/// crate can read them.
///
/// ```
/// let code = cs_erasure::Code::new(2, 1).unwrap();
/// let mut parity = [[0; 4]];
/// code.encode(&[*b"left", *b"over"], &mut parity).unwrap();
///
/// let mut shards = [[0; 4], *b"over", parity[0]]; // shard 0 is lost
/// code.reconstruct(&mut shards, &[false, true, true]).unwrap();
/// assert_eq!(&shards[0], b"left");
/// ```
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Code {
    shape: Shape,
    /// One row of coefficients for each parity shard. `None` if a transform computes the parity.
    rows: Option<Vec<u16>>,
}

impl Code {
    /// Creates a code of `data` (k) and `parity` (m) shards. Both are at least 1, and together at
    /// most [`MAX_SHARDS`] (ERA-4). Costs nothing, or `k * m` multiplications for the few codes
    /// that cannot use a transform (see [`encode`](Self::encode)).
    pub fn new(data: usize, parity: usize) -> Result<Self, ConfigError> {
        if data == 0 {
            return Err(ConfigError::NoData);
        }
        if parity == 0 {
            return Err(ConfigError::NoParity);
        }
        if data.saturating_add(parity) > MAX_SHARDS {
            return Err(ConfigError::TooManyShards);
        }
        let shape = Shape::new(data, parity);
        let rows = (!shape.base.is_power_of_two()).then(|| matrix::generator(shape));
        Ok(Self { shape, rows })
    }

    /// The number of data shards, k.
    pub fn data_shards(&self) -> usize {
        self.shape.data
    }

    /// The number of parity shards, m, which is also the number of losses that the code survives.
    pub fn parity_shards(&self) -> usize {
        self.shape.parity
    }

    /// The number of all shards, k + m.
    pub fn total_shards(&self) -> usize {
        self.shape.data + self.shape.parity
    }

    /// Bytes of a field element: 1 for up to 256 shards, and 2 for more (ERA-8). The length of a
    /// shard is a multiple of it.
    pub fn element_bytes(&self) -> usize {
        if self.shape.is_wide() { 2 } else { 1 }
    }

    /// The length of each shard if an object of `object_bytes` is coded as one stripe. Pad the
    /// object with zeros to fill the data shards, and store its length with the shards.
    ///
    /// ```
    /// let code = cs_erasure::Code::new(4, 2)?;
    /// let object = b"an object of 23 bytes..";
    /// let len = code.shard_bytes(object.len());
    /// let mut shards = vec![vec![0; len]; code.total_shards()];
    /// for (shard, part) in shards.iter_mut().zip(object.chunks(len)) {
    ///     shard[..part.len()].copy_from_slice(part);
    /// }
    /// let (data, parity) = shards.split_at_mut(code.data_shards());
    /// code.encode(data, parity)?;
    /// # assert_eq!(len, 6);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn shard_bytes(&self, object_bytes: usize) -> usize {
        object_bytes.div_ceil(self.data_shards()).max(1).next_multiple_of(self.element_bytes())
    }

    pub(crate) fn shape(&self) -> Shape {
        self.shape
    }

    /// The factor of data shard `column` in parity shard `row`.
    pub(crate) fn coefficient(&self, row: usize, column: usize) -> u16 {
        match &self.rows {
            Some(rows) => rows[row * self.shape.data + column],
            None => self.shape.coefficient(row, column),
        }
    }

    /// Writes all parity shards. The old contents of the buffers are ignored.
    ///
    /// **Cost**, for each byte of a shard: about `(k + m) * log2(min(k, m)) / 2` multiplications,
    /// by a transform (an additive FFT). Some codes of 129 to 256 shards need `k * m` instead.
    /// These are the codes with `min(k, m).next_power_of_two() + max(k, m) > 256`. Allocates a few
    /// words for each shard. If `k` and `m` are both 17 or more, it also uses up to 560 KiB. With
    /// more than 4096 shards, it uses 256 bytes for each shard instead.
    pub fn encode<D: AsRef<[u8]>, P: AsMut<[u8]>>(
        &self,
        data: &[D],
        parity: &mut [P],
    ) -> Result<(), Refused> {
        let (sources, mut targets) = self.slices(data, parity)?;
        self.encode_with(Kernel::detect(), &sources, &mut targets);
        Ok(())
    }

    /// Encodes without checks. The number and length of the shards must fit the code.
    pub(crate) fn encode_with(&self, kernel: Kernel, sources: &[&[u8]], targets: &mut [&mut [u8]]) {
        match &self.rows {
            Some(rows) => linear::combine(kernel, rows, sources, targets),
            None => transform::encode(kernel, self.shape, sources, targets),
        }
    }

    /// Adds one data shard to parities that do not contain it yet. Begin with parities of zeros,
    /// and add all `k` data shards in any order. The result is that of [`encode`](Self::encode).
    /// Use it if data arrives shard by shard.
    pub fn accumulate<P: AsMut<[u8]>>(
        &self,
        index: usize,
        shard: &[u8],
        parity: &mut [P],
    ) -> Result<(), Refused> {
        self.update(index, &[shard], parity)
    }

    /// Updates the parities after data shard `index` changed from `old` to `new`. This reads no
    /// other shard. The parities must have been made from `old`.
    pub fn update_parity<P: AsMut<[u8]>>(
        &self,
        index: usize,
        old: &[u8],
        new: &[u8],
        parity: &mut [P],
    ) -> Result<(), Refused> {
        if old.len() != new.len() {
            return Err(Refused::ShardLength { index });
        }
        self.update(index, &[old, new], parity)
    }

    fn update<P: AsMut<[u8]>>(&self, index: usize, terms: &[&[u8]], parity: &mut [P]) -> Result<(), Refused> {
        if index >= self.data_shards() {
            return Err(Refused::NoSuchShard { index });
        }
        let mut targets: Vec<&mut [u8]> = parity.iter_mut().map(AsMut::as_mut).collect();
        count(targets.len(), self.parity_shards())?;
        let len = terms.first().map_or(0, |term| term.len());
        same_length(targets.iter().map(|target| target.len()), len)?;
        whole_elements(len, self.shape.is_wide())?;
        let factors: Vec<u16> = (0..targets.len())
            .flat_map(|row| core::iter::repeat_n(self.coefficient(row, index), terms.len()))
            .collect();
        linear::accumulate(Kernel::detect(), &factors, self.shape.is_wide(), terms, &mut targets);
        Ok(())
    }

    /// Whether the parity shards match the data shards. `false` does not show which shard is wrong;
    /// [`reconstruct_checked`](Self::reconstruct_checked) does. Allocates at most 4 KiB for each
    /// parity shard.
    pub fn verify<D: AsRef<[u8]>, P: AsRef<[u8]>>(&self, data: &[D], parity: &[P]) -> Result<bool, Refused> {
        count(data.len(), self.data_shards())?;
        count(parity.len(), self.parity_shards())?;
        let len = data[0].as_ref().len();
        same_length(data.iter().map(|shard| shard.as_ref().len()), len)?;
        same_length(parity.iter().map(|shard| shard.as_ref().len()), len)?;
        whole_elements(len, self.shape.is_wide())?;
        let mut expected = vec![vec![0; len.min(VERIFY_STRIP)]; self.parity_shards()];
        for start in (0..len).step_by(VERIFY_STRIP) {
            let strip = start..len.min(start + VERIFY_STRIP);
            let sources: Vec<&[u8]> = data.iter().map(|shard| &shard.as_ref()[strip.clone()]).collect();
            expected.iter_mut().for_each(|row| row.truncate(strip.len()));
            self.encode(&sources, &mut expected)?;
            if expected.iter().zip(parity).any(|(row, shard)| row[..] != shard.as_ref()[strip.clone()]) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Rebuilds in place every shard that is `false` in `present`. All `k + m` buffers must have
    /// the length of a shard, and at least `k` shards must be present.
    pub fn reconstruct<S: AsRef<[u8]> + AsMut<[u8]>>(
        &self,
        shards: &mut [S],
        present: &[bool],
    ) -> Result<(), Refused> {
        self.rebuild(shards, present, self.total_shards())
    }

    /// Does the same as [`reconstruct`](Self::reconstruct), for data shards only. Missing parity
    /// stays missing.
    pub fn reconstruct_data<S: AsRef<[u8]> + AsMut<[u8]>>(
        &self,
        shards: &mut [S],
        present: &[bool],
    ) -> Result<(), Refused> {
        self.rebuild(shards, present, self.data_shards())
    }

    fn rebuild<S: AsRef<[u8]> + AsMut<[u8]>>(
        &self,
        shards: &mut [S],
        present: &[bool],
        below: usize,
    ) -> Result<(), Refused> {
        count(shards.len(), self.total_shards())?;
        count(present.len(), self.total_shards())?;
        let available: Vec<usize> = (0..present.len()).filter(|i| present[*i]).collect();
        let wanted: Vec<usize> = (0..below).filter(|i| !present[*i]).collect();
        let len = shards[available.first().copied().unwrap_or(0)].as_ref().len();
        same_length(shards.iter().map(|shard| shard.as_ref().len()), len)?;
        self.repair(&available, &wanted)?.run_in_place(shards)
    }

    /// Does the same as [`reconstruct`](Self::reconstruct), but only uses shards for which `sound`
    /// is true (ERA-5). Wrong shards are rebuilt like missing ones. Returns their numbers,
    /// ascending.
    ///
    /// `sound(index, bytes)` usually compares a stored keyed checksum. It is called for each
    /// present shard, and then for each rebuilt one. If a rebuilt shard fails the check, a checksum
    /// or another input was wrong, and the result is [`Refused::Unsound`].
    pub fn reconstruct_checked<S: AsRef<[u8]> + AsMut<[u8]>>(
        &self,
        shards: &mut [S],
        present: &[bool],
        mut sound: impl FnMut(usize, &[u8]) -> bool,
    ) -> Result<Vec<usize>, Refused> {
        count(shards.len(), self.total_shards())?;
        count(present.len(), self.total_shards())?;
        let mut trusted = present.to_vec();
        let mut lying = Vec::new();
        for (index, shard) in shards.iter().enumerate() {
            if trusted[index] && !sound(index, shard.as_ref()) {
                trusted[index] = false;
                lying.push(index);
            }
        }
        self.reconstruct(shards, &trusted)?;
        for (index, shard) in shards.iter().enumerate() {
            if !trusted[index] && !sound(index, shard.as_ref()) {
                return Err(Refused::Unsound { index });
            }
        }
        Ok(lying)
    }

    /// Makes a plan to rebuild the shards `wanted` from those `available`. It can be used for all
    /// stripes with the same losses. Both lists may be in any order. No shard may appear twice in a
    /// list, or in both lists. See [`Repair`].
    pub fn repair(&self, available: &[usize], wanted: &[usize]) -> Result<Repair, Refused> {
        Repair::plan(self, available, wanted)
    }

    /// Checks that the data and parity fit this code, and returns them as [`slices`].
    pub(crate) fn slices<'s, 't, D: AsRef<[u8]>, P: AsMut<[u8]>>(
        &self,
        data: &'s [D],
        parity: &'t mut [P],
    ) -> Result<Slices<'s, 't>, Refused> {
        slices(data, parity, (self.data_shards(), self.parity_shards()), self.shape.is_wide())
    }
}

/// The shards that are read, and those that are written.
pub(crate) type Slices<'s, 't> = (Vec<&'s [u8]>, Vec<&'t mut [u8]>);

/// Checks that there are as many sources and targets as needed, all of one valid length (ERA-4,
/// ERA-8).
pub(crate) fn slices<'s, 't, S: AsRef<[u8]>, T: AsMut<[u8]>>(
    sources: &'s [S],
    targets: &'t mut [T],
    (from, to): (usize, usize),
    is_wide: bool,
) -> Result<Slices<'s, 't>, Refused> {
    count(sources.len(), from)?;
    count(targets.len(), to)?;
    let sources: Vec<&[u8]> = sources.iter().map(AsRef::as_ref).collect();
    let targets: Vec<&mut [u8]> = targets.iter_mut().map(AsMut::as_mut).collect();
    let len = sources.first().map_or(0, |source| source.len());
    same_length(sources.iter().map(|source| source.len()), len)?;
    same_length(targets.iter().map(|target| target.len()), len)?;
    whole_elements(len, is_wide)?;
    Ok((sources, targets))
}

pub(crate) fn count(given: usize, needed: usize) -> Result<(), Refused> {
    if given == needed { Ok(()) } else { Err(Refused::ShardCount { given, needed }) }
}

pub(crate) fn same_length(lengths: impl Iterator<Item = usize>, len: usize) -> Result<(), Refused> {
    match lengths.enumerate().find(|(_, other)| *other != len) {
        Some((index, _)) => Err(Refused::ShardLength { index }),
        None => Ok(()),
    }
}

/// Checks that the length is even if elements are two bytes (ERA-8).
pub(crate) fn whole_elements(len: usize, is_wide: bool) -> Result<(), Refused> {
    if is_wide && !len.is_multiple_of(2) { Err(Refused::OddLength { len }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    extern crate std;

    use proptest::prelude::*;

    use super::*;
    use crate::compare_kernels;

    fn bytes(len: usize, seed: u64) -> Vec<u8> {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let mut next = || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            (state >> 32) as u8
        };
        (0..len).map(|_| next()).collect()
    }

    /// Compares the kernels on random shards, with random losses.
    fn compare(data: usize, parity: usize, len: usize, shift: usize, seed: u64) {
        let code = Code::new(data, parity).expect("in range");
        let len = if code.shape.is_wide() { len & !1 } else { len };
        let shards: Vec<Vec<u8>> = (0..data).map(|i| bytes(len, seed + i as u64)).collect();
        let mut numbers: Vec<usize> = (0..data + parity).collect();
        numbers.sort_by_key(|i| bytes(8, seed ^ *i as u64));
        let (available, lost) = numbers.split_at(data);
        let repair = code.repair(available, &lost[..1 + seed as usize % parity]).expect("enough shards");
        compare_kernels(&code, &repair, &shards, shift);
    }

    /// With `--nocapture`, this shows which kernels of this processor the other tests compare.
    #[test]
    fn every_processor_has_the_portable_kernel_as_the_last_one() {
        let kernels: Vec<Kernel> = Kernel::available().collect();
        std::println!("kernels here: {kernels:?}");
        assert_eq!(kernels.first(), Some(&Kernel::detect()));
        assert!(kernels.last().is_some_and(|kernel| alloc::format!("{kernel:?}").contains("Portable")));
    }

    /// ERA-2, ERA-3, ERA-8: the transforms give the same bytes as the matrix.
    #[test]
    fn transforms_and_the_matrix_give_the_same_parity() {
        let geometries = [
            (1, 1),
            (1, 5),
            (5, 1),
            (2, 2),
            (3, 2),
            (9, 3),
            (3, 9),
            (4, 4),
            (10, 4),
            (5, 8),
            (20, 10),
            (16, 16),
            (17, 17),
            (10, 20),
            (31, 33),
            (64, 64),
            (40, 70),
            (100, 28),
            (128, 128),
            (127, 129),
            (129, 127),
            (200, 50),
            (255, 1),
            (256, 1),
            (300, 2),
            (2, 300),
            (250, 7),
            (7, 260),
            (300, 20),
            (20, 300),
            (260, 40),
            (40, 300),
            (10, 1000),
            (600, 200),
        ];
        for (i, (data, parity)) in geometries.into_iter().enumerate() {
            compare(data, parity, [2, 64, 66, 130][i % 4], i % 3, i as u64);
            compare(data, parity, [130, 66, 64, 2][i % 4], i % 3, !0 >> (i + 1));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(96))]

        /// Random codes, lengths, alignments and losses for every kernel of this processor.
        #[test]
        fn all_kernels_give_the_same_parity_and_rebuild_lost_shards(
            (data, parity) in (1usize..60, 1usize..60), len in 0usize..700, shift in 0usize..64, seed: u64,
            more in prop::sample::select(vec![0usize, 0, 0, 220]), swap: bool,
        ) {
            let (data, parity) = if swap { (data + more, parity) } else { (data, parity + more) };
            compare(data, parity, len.min(200_000 / (data * parity)), shift, seed >> 1);
        }
    }
}
