//! The list by which a manager shortens the history of files (NODE-44). It is the body of a control
//! statement.

use cs_identity::OpId;
use cs_identity::control::Action;

/// The kind of extension statement whose body is a list of [`Listed`] versions.
pub const SHORTENING: u8 = 133;

/// The most entries in one statement, whose body has at most 65,536 bytes.
pub const MAX_LISTED: usize = 65_536 / ENTRY;

const ENTRY: usize = 9;

/// What becomes of an old version. If lists disagree, the greatest value holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// The version replaced all earlier ones. It counts for ever, since they cannot come back.
    First = 0,
    /// The version was replaced. It is still stored, since its author's log continues from it.
    LogEnd = 1,
    /// The version was replaced, and is no longer stored or sent.
    Removed = 2,
}

/// An entry of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The version, as [`Listed::short`] names it.
    pub version: u64,
    /// What becomes of it.
    pub fate: Fate,
}

impl Listed {
    /// Returns the first 8 bytes of an operation's ID. Nobody can choose the IDs of another's
    /// operations, and so make them equal to a listed one.
    #[must_use]
    pub fn short(id: &OpId) -> u64 {
        u64::from_le_bytes(std::array::from_fn(|i| id.as_bytes()[i]))
    }

    /// Encodes a list.
    #[must_use]
    pub fn encode_all(list: &[Self]) -> Vec<u8> {
        list.iter().flat_map(|it| [it.fate as u8].into_iter().chain(it.version.to_le_bytes())).collect()
    }

    /// Decodes a list. Returns `None` if it is cut short, too long, or has an unknown fate.
    #[must_use]
    pub fn decode_all(bytes: &[u8]) -> Option<Vec<Self>> {
        let (entries, rest) = bytes.as_chunks::<ENTRY>();
        if !rest.is_empty() || entries.len() > MAX_LISTED {
            return None;
        }
        let entry = |[fate, version @ ..]: &[u8; ENTRY]| {
            let fate = *[Fate::First, Fate::LogEnd, Fate::Removed].get(usize::from(*fate))?;
            Some(Self { version: u64::from_le_bytes(*version), fate })
        };
        entries.iter().map(entry).collect()
    }

    /// Returns the list in a statement. `None` for other statements.
    pub fn in_action(action: &Action) -> Option<Vec<Self>> {
        match action {
            Action::Extension { kind: SHORTENING, body } => Self::decode_all(body),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_nine_bytes_an_entry_and_a_damaged_one_is_refused() {
        let list =
            [Listed { version: 0x0102, fate: Fate::Removed }, Listed { version: 3, fate: Fate::First }];
        let bytes = Listed::encode_all(&list);
        assert_eq!(bytes, [2, 2, 1, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(Listed::decode_all(&bytes).as_deref(), Some(&list[..]));
        for wrong in [&bytes[1..], &[3; ENTRY], &[0; ENTRY * (MAX_LISTED + 1)]] {
            assert_eq!(Listed::decode_all(wrong), None);
        }
    }
}
