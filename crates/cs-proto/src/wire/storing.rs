//! Messages with which devices and keepers see to it that content is stored once (NODE-46, NODE-47).

use minicbor::bytes::{ByteArray, ByteVec};
use minicbor::{Decode, Encode};

use super::{Key32, MAX_NAMES};

/// Ability of the sender of a `Hello`: it answers [`Storing::Review`].
pub const ABILITY_REVIEW: u64 = 1 << 29;

/// Ability of the sender of a `Hello`: it understands [`Storing::Report`].
pub const ABILITY_BACKUP_REPORTS: u64 = 1 << 30;

/// A message between a device and a keeper. Lists have up to [`MAX_NAMES`] names of 32 bytes.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
#[non_exhaustive]
pub enum Storing {
    /// Asks that no other device send these chunks. Without names, it only prolongs the round, and
    /// gets no answer.
    #[n(0)]
    Reserve {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// The reservations of one round end together.
        #[n(1)]
        round: u64,
        /// Names of sealed chunks.
        #[n(2)]
        names: ByteVec,
    },
    /// Answers [`Storing::Reserve`].
    #[n(1)]
    Reserved {
        /// Number of the question.
        #[n(0)]
        number: u32,
        /// The chunks that were reserved already. The others are reserved now.
        #[n(1)]
        taken: ByteVec,
    },
    /// Removes a segment at once, since better ones have all its chunks. The sender manages the space.
    #[n(2)]
    Discard {
        /// The name of the segment.
        #[n(0)]
        segment: Key32,
        /// The names of the better segments.
        #[n(1)]
        better: ByteVec,
    },
    /// Has a keeper read the history on its disk, as a recovery would (NODE-50). It needs
    /// [`ABILITY_REVIEW`].
    #[n(3)]
    Review {
        /// Number of the question.
        #[n(0)]
        number: u64,
    },
    /// Answers [`Storing::Review`].
    #[n(4)]
    Reviewed {
        /// Number of the question.
        #[n(0)]
        number: u64,
        /// Whether a page was damaged or missing. The keeper then writes it again.
        #[n(1)]
        was_damaged: bool,
    },
    /// Informs another device about one backup (NODE-146). It needs [`ABILITY_BACKUP_REPORTS`].
    #[n(5)]
    Report {
        /// The disk or bucket. `None` for the keeper machines.
        #[n(0)]
        store: Option<Key32>,
        /// What is known of it.
        #[n(1)]
        report: BackupReport,
    },
}

/// What a device found when it last reached a backup. Times are in Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct BackupReport {
    /// When that was.
    #[n(0)]
    pub seen_unix_ms: u64,
    /// The fingerprint of that device's operations, if the backup had every file.
    #[n(1)]
    pub operations: Option<ByteArray<16>>,
    /// When it last had every file.
    #[n(2)]
    pub complete_unix_ms: Option<u64>,
    /// The recovery keys that open it, the newest first.
    #[n(3)]
    pub keys: Vec<Key32>,
    /// When a check last read it, and how many millionths of it. 0 means that old versions are lost.
    #[n(4)]
    pub verified: Option<(u64, u32)>,
    /// When it last moved, or a check found damage. Earlier checks no longer count.
    #[n(5)]
    pub doubted_unix_ms: Option<u64>,
    /// The short IDs of some old versions that the last check found lost.
    #[n(6)]
    pub lost: Option<Vec<u64>>,
    /// How many old versions it lacked in the last check, and is not known to have had.
    #[n(7)]
    pub without: Option<u64>,
}

impl BackupReport {
    /// The most keys in a report.
    pub const MAX_KEYS: usize = 16;

    /// The most lost versions in a report. One is enough to fail a check.
    pub const MAX_LOST: usize = 256;

    /// Returns whether the last check could not read old versions.
    #[must_use]
    pub fn has_lost_versions(&self) -> bool {
        matches!(self.verified, Some((_, 0)))
    }
}

impl Storing {
    pub(crate) fn is_within_limits(&self) -> bool {
        match self {
            Self::Reserve { names, .. }
            | Self::Reserved { taken: names, .. }
            | Self::Discard { better: names, .. } => names.len() % 32 == 0 && names.len() <= 32 * MAX_NAMES,
            Self::Report { report, .. } => {
                report.keys.len() <= BackupReport::MAX_KEYS
                    && report.lost.as_ref().is_none_or(|lost| lost.len() <= BackupReport::MAX_LOST)
            }
            Self::Review { .. } | Self::Reviewed { .. } => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{DecodeError, Frame};

    #[test]
    fn a_list_must_have_whole_names_and_nothing_may_follow_it() {
        let frame = |bytes| {
            let what = Storing::Reserved { number: 1, taken: vec![2; bytes].into() };
            Frame::Storing { space: Key32([3; 32]), what }
        };
        let bytes = frame(64).to_bytes();
        assert_eq!((&bytes[..3], Frame::from_bytes(&bytes)), (&[0x82, 0x18, 64][..], Ok(frame(64))));
        assert_eq!(Frame::from_bytes(&[&bytes[..], &[0]].concat()), Err(DecodeError::Leftover));
        for wrong in [33, 32 * (MAX_NAMES + 1)] {
            assert_eq!(Frame::from_bytes(&frame(wrong).to_bytes()), Err(DecodeError::TooMany));
        }
    }
}
