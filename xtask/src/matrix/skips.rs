//! The reasons for which CI may skip a test or a row. Any other skip is a failure there.

/// What `.ci/run` cannot install from Debian's packages.
const LISTED: [&str; 6] = [
    "no IPv6 on this machine",
    "multicast does not pass on this machine",
    "needs root, btrfs-progs and a kernel with Btrfs",
    "what needs a mount, since /dev/fuse cannot be opened",
    "npm cannot fetch axe-core, so its rules are not checked",
    // Debian 12 has 2.39.
    "needs git 2.46",
];

/// Which skips a run accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Skips {
    Any,
    Listed,
}

impl Skips {
    pub(super) fn of_this_run() -> Self {
        if std::env::var_os("CI").is_some() { Self::Listed } else { Self::Any }
    }

    pub(super) fn allow(self, reason: &str) -> bool {
        self == Self::Any || LISTED.contains(&reason)
    }
}
