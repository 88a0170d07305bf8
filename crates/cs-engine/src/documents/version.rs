//! The name of a version of a document, which `get --json` prints and `put --base` takes.

use std::collections::BTreeSet;
use std::fmt;

use cs_identity::OpId;

/// A version of a document: its newest changes, and the changes that did not count at that time.
///
/// **Why the second set.** A change may begin to count later. For example, another writer endorses
/// a forked log (NODE-19), or a key arrives. The newest changes stay the same, but the document
/// then has more in it. An edit must be compared with what its author saw. Otherwise it would
/// remove what appeared in between.
///
/// A version is written as the IDs of the newest changes, joined by commas. The ID prefixes of the
/// hidden changes follow, each after a `-`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) heads: BTreeSet<OpId>,
    pub(crate) hidden: BTreeSet<OpId>,
}

impl Version {
    /// Parses a version. Changes may be named by ID prefixes. Returns `None` if a prefix matches
    /// none or several of `changes`.
    pub(crate) fn read(text: &str, changes: &[OpId]) -> Option<Self> {
        let change = |name: &str| {
            if let Ok(id) = name.parse::<OpId>() {
                return changes.contains(&id).then_some(id);
            }
            let fits = |id: &&OpId| !name.is_empty() && id.to_string().starts_with(name);
            let mut found = changes.iter().filter(fits);
            found.next().filter(|_| found.next().is_none()).copied()
        };
        let mut version = Self::default();
        // A document that is only a draft has a version without changes.
        for name in text.split(',').map(str::trim).filter(|_| !text.is_empty()) {
            match name.strip_prefix('-') {
                Some(hidden) => version.hidden.insert(change(hidden)?),
                None => version.heads.insert(change(name)?),
            };
        }
        Some(version)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heads = self.heads.iter().map(ToString::to_string);
        let hidden = self.hidden.iter().map(|id| format!("-{}", id.short()));
        f.write_str(&heads.chain(hidden).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_reads_back_equal_and_short_names_suffice() {
        let [old, new, hidden] = [1, 2, 3].map(|n| OpId::from_bytes([n; 32]));
        let changes = [old, new, hidden];
        let version = Version { heads: [old, new].into(), hidden: [hidden].into() };
        let text = version.to_string();
        assert_eq!(Version::read(&text, &changes), Some(version));
        let short = &new.to_string()[..5];
        assert_eq!(
            Version::read(short, &changes),
            Some(Version { heads: [new].into(), ..Version::default() })
        );
        assert_eq!(["", ","].map(|text| Version::read(text, &changes)), [Some(Version::default()), None]);
        assert_eq!(Version::read(&text, &changes[..2]), None, "a change is missing");
    }
}
