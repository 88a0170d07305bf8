//! The secret of a recovery key in a form that can be written down (NODE-122).
//!
//! It has eight groups of six characters. The last character of a group checks the other five, and so
//! locates a slip. The eighth group is the XOR of the others, and so replaces any one of them.

use std::fmt;

use cs_identity::SecretKey;
use zeroize::Zeroizing;

use super::RecoveryKey;

/// Crockford's base32. It has no I, L, O or U.
const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/// The characters of a group with its check, and the number of groups.
const WIDTH: usize = 6;
const GROUPS: usize = 8;

/// The random bytes of a secret. They fill 32 characters, and 3 more are from their hash.
const SEED: usize = 20;

/// Five numbers of five bits.
type Group = [u8; WIDTH - 1];

/// The secret of a recovery key. `Display` writes its groups with dashes between them.
#[derive(Clone)]
#[non_exhaustive]
pub struct PaperKey(Zeroizing<[u8; SEED]>);

/// A typed recovery key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TypedKey {
    /// The key. If only the secret was typed, it names no space and no keeper.
    pub key: RecoveryKey,
    /// Where a slip was corrected, such as `group 3`.
    pub corrected: Option<String>,
}

/// Why a text is not a recovery key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// It has this many letters and digits, which fits neither form.
    #[error("it has {0} letters and digits, and a key has 48 or begins with `cosync-recovery:`")]
    Length(usize),
    /// The groups with these numbers are wrong.
    #[error("there are slips in the groups {}", Vec::from_iter(.0.iter().map(usize::to_string)).join(", "))]
    Groups(Vec<usize>),
    /// Several characters are wrong, and their places are not known.
    #[error("several characters of it were altered, lost or added")]
    Damaged,
    /// A later version has made it.
    #[error("a newer version of cosync has made it")]
    Newer,
}

impl PaperKey {
    /// Makes a secret from random bytes of the operating system.
    #[must_use]
    pub fn generate(entropy: [u8; 32]) -> Self {
        Self(Zeroizing::new(std::array::from_fn(|at| entropy[at])))
    }

    /// Returns the short form of a key. `None` for keys of earlier versions, which have none.
    #[must_use]
    pub fn of(secret: &SecretKey) -> Option<Self> {
        Some(Self::generate(*secret.to_bytes())).filter(|it| it.secret().node_id() == secret.node_id())
    }

    /// Returns the key: the random bytes, and then their hash.
    #[must_use]
    pub fn secret(&self) -> SecretKey {
        let hash = blake3::derive_key("cosync 2026 paper key", &*self.0);
        SecretKey::from_bytes(std::array::from_fn(|at| self.0.get(at).copied().unwrap_or(hash[at])))
    }

    /// Returns the eight groups.
    #[must_use]
    pub fn groups(&self) -> Vec<String> {
        let text = |(at, group): (usize, &Group)| {
            let values = group.iter().copied().chain([check(at, group)]);
            values.map(|value| char::from(ALPHABET[usize::from(value)])).collect()
        };
        self.values().iter().enumerate().map(text).collect()
    }

    fn values(&self) -> [Group; GROUPS] {
        let bytes = self.secret().to_bytes();
        let value =
            |first: usize| (first..first + 5).fold(0, |sum, at| sum << 1 | bytes[at / 8] >> (7 - at % 8) & 1);
        let mut groups = std::array::from_fn(|group| std::array::from_fn(|at| value(25 * group + 5 * at)));
        rebuild(&mut groups, GROUPS - 1);
        groups
    }

    /// Reads eight groups, of which one may be wrong. Also returns the position of that one.
    fn from_groups(typed: &[&[u8]]) -> Result<(Self, Option<usize>), KeyError> {
        let read: [Option<Group>; GROUPS] = std::array::from_fn(|at| read_group(at, typed.get(at)?));
        let wrong = Vec::from_iter((0..GROUPS).filter(|at| read[*at].is_none()));
        let without = |suspect: usize| {
            let mut groups = read.map(Option::unwrap_or_default);
            rebuild(&mut groups, suspect);
            let bit = |at: usize| groups[at / 25][at % 25 / 5] >> (4 - at % 5) & 1;
            let key = Self::generate(std::array::from_fn(|at| {
                (8 * at..8 * at + 8).filter(|_| at < SEED).fold(0, |sum, at| sum << 1 | bit(at))
            }));
            (key.values() == groups)
                .then(|| (key, (read[suspect] != Some(groups[suspect])).then_some(suspect)))
        };
        match wrong[..] {
            // A wrong group passes its check once in 32 times.
            [] => (0..GROUPS).find_map(without).ok_or(KeyError::Damaged),
            [suspect] => without(suspect).ok_or(KeyError::Damaged),
            _ => Err(KeyError::Groups(wrong.iter().map(|at| at + 1).collect())),
        }
    }

    /// Reads the words of a secret. Without separators, one group may be longer or shorter.
    fn from_words(words: &[&str]) -> Result<(Self, Option<usize>), KeyError> {
        if words.len() == GROUPS {
            return Self::from_groups(&Vec::from_iter(words.iter().map(|word| word.as_bytes())));
        }
        let all = Zeroizing::new(words.concat().into_bytes());
        let others = WIDTH * (GROUPS - 1);
        let odd = all
            .len()
            .checked_sub(others)
            .filter(|odd| *odd <= 2 * WIDTH)
            .ok_or(KeyError::Length(all.len()))?;
        let with_odd = |at: usize| {
            let (before, rest) = all.split_at(WIDTH * at);
            let (group, after) = rest.split_at(odd);
            Self::from_groups(&Vec::from_iter(before.chunks(WIDTH).chain([group]).chain(after.chunks(WIDTH))))
        };
        match odd {
            WIDTH => with_odd(0),
            _ => (0..GROUPS).find_map(|at| with_odd(at).ok()).ok_or(KeyError::Length(all.len())),
        }
    }
}

/// Replaces a group by the XOR of the others.
fn rebuild(groups: &mut [Group; GROUPS], lost: usize) {
    groups[lost] = Group::default();
    groups[lost] = std::array::from_fn(|at| groups.iter().fold(0, |sum, group| sum ^ group[at]));
}

/// Evaluates the position and the values of a group as a polynomial over GF(32). So any one wrong
/// character changes the result, and so do two swapped ones, and another position.
fn check(position: usize, group: &Group) -> u8 {
    let twice = |value: u8| if value < 16 { value << 1 } else { value << 1 ^ 0b10_0101 };
    twice(group.iter().fold(position as u8, |sum, value| twice(sum) ^ value))
}

fn read_group(position: usize, typed: &[u8]) -> Option<Group> {
    let value = |typed: &u8| {
        let meant = match typed.to_ascii_uppercase() {
            b'O' => b'0',
            b'I' | b'L' => b'1',
            b'U' => b'V',
            other => other,
        };
        ALPHABET.iter().position(|it| *it == meant).map(|at| at as u8)
    };
    let values: Vec<u8> = typed.iter().map(value).collect::<Option<_>>()?;
    let (last, group) = values.split_last()?;
    group.try_into().ok().filter(|group| check(position, group) == *last)
}

impl fmt::Display for PaperKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.groups().join("-"))
    }
}

impl fmt::Debug for PaperKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PaperKey").finish_non_exhaustive()
    }
}

impl std::str::FromStr for TypedKey {
    type Err = KeyError;

    /// Reads the secret or the whole key, in any case, with any separators, and with the numbers of groups.
    fn from_str(typed: &str) -> Result<Self, KeyError> {
        let words =
            Vec::from_iter(typed.split(|c: char| !c.is_ascii_alphanumeric()).filter(|it| !it.is_empty()));
        let all = Zeroizing::new(words.concat().to_ascii_lowercase());
        let long = (all.len() > 2 * WIDTH * GROUPS).then(|| all.strip_prefix("cosync").unwrap_or(&all));
        if let Some(body) = all.strip_prefix("cosyncrecovery").or(long) {
            let (key, at) = RecoveryKey::from_copy(body)?;
            return Ok(Self { key, corrected: at.map(|at| format!("character {}", at + 1)) });
        }
        let is_number = |word: &str| word.len() == 1 && words.len() > GROUPS + 2;
        let (paper, at) =
            PaperKey::from_words(&Vec::from_iter(words.iter().copied().filter(|it| !is_number(it))))?;
        let (spaces, keepers, bootstrap, maker) = Default::default();
        let key = RecoveryKey { secret: paper.secret(), spaces, keepers, bootstrap, maker };
        Ok(Self { key, corrected: at.map(|at| format!("group {}", at + 1)) })
    }
}

#[cfg(test)]
mod tests {
    //! NODE-122.

    use proptest::prelude::*;

    use super::*;

    fn read(typed: &str) -> Result<(String, Option<String>), KeyError> {
        let TypedKey { key, corrected } = typed.parse()?;
        Ok((PaperKey::of(&key.secret).unwrap().to_string(), corrected))
    }

    #[test]
    fn a_secret_is_read_however_it_was_copied() {
        let key = PaperKey::generate([7; 32]);
        let text = key.to_string();
        assert_eq!(text, "0W3GEX-1R70WP-3GE1RR-70W3GQ-E1R70C-W3GE1T-R7V1V0-FH5T0J");
        let numbered: String = (1..).zip(key.groups()).map(|(at, it)| format!("{at}. {it}\r\n")).collect();
        let by_hand = text.to_lowercase().replace('0', "o").replace('1', "l").replace('-', " – ");
        for typed in [&text, &numbered, &by_hand, &text.replace('-', ""), &format!("\u{feff}“{text}”.")] {
            assert_eq!(read(typed), Ok((text.clone(), None)), "{typed}");
        }
        assert!(PaperKey::of(&SecretKey::from_bytes([7; 32])).is_none());
        assert_eq!(read("ABCDE-12345"), Err(KeyError::Length(10)));
    }

    proptest! {
        #[test]
        fn any_one_group_is_corrected(seed: [u8; 32], at in 0..GROUPS, wrong in "[A-Z0-9]{0,8}", gap in "-?") {
            let key = PaperKey::generate(seed);
            let mut groups = key.groups();
            groups[at] = wrong;
            prop_assert_eq!(read(&groups.join(&gap)).map(|(key, _)| key), Ok(key.to_string()));
        }

        #[test]
        fn slips_in_two_groups_are_located(seed: [u8; 32], first in 0..4usize, second in 4..GROUPS, at in 0..WIDTH) {
            let mut groups = PaperKey::generate(seed).groups();
            for group in [first, second] {
                let other = if &groups[group][at..=at] == "A" { "B" } else { "A" };
                groups[group].replace_range(at..=at, other);
            }
            prop_assert_eq!(read(&groups.join(" ")), Err(KeyError::Groups(vec![first + 1, second + 1])));
        }
    }
}
