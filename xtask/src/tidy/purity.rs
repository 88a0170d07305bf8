//! Checks that protocol code is *pure*: it reads no clock, draws no randomness, opens no socket and
//! prints nothing.
//!
//! Clippy checks whole crates, with `xtask/clippy/clippy.toml`. It cannot check single modules. So
//! this module searches for the same names in the pure parts of crates that also have drivers.

use crate::report::Finding;
use crate::tree::RustFile;

/// Crates whose whole shipped code is pure. Clippy checks them.
pub(crate) const PURE_CRATES: &[&str] =
    &["cs-identity", "cs-crypto", "cs-dht", "cs-gossip", "cs-crdt", "cs-erasure", "cs-shard", "cs-merge"];

/// Pure parts of the node, and of crates that also have drivers.
const PURE_PARTS: &[&str] = &[
    "crates/cs-engine/src/",
    "crates/cs-keeper/src/",
    "crates/cs-proto/src/",
    "crates/cs-transport/src/arbiter.rs",
    "crates/cs-transport/src/registry/",
    "crates/cs-transport/src/rpc/",
    "crates/cs-transport/src/stun/",
    "crates/cs-transport/src/wire/",
];

/// Paths and macros that pure code may not use.
const BANNED: &[&str] = &[
    "Instant",
    "SystemTime",
    "std::fs",
    "std::env",
    "std::thread",
    "std::process",
    "UdpSocket",
    "TcpStream",
    "TcpListener",
    "rand::rng",
    "rand::random",
    "thread_rng",
    "OsRng",
    "SysRng",
    "getrandom",
    "HashMap",
    "HashSet",
    "RandomState",
    "print!",
    "println!",
    "eprint!",
    "eprintln!",
    "tokio",
    "tracing",
    "log::",
];

pub(crate) fn check(file: &RustFile<'_>, findings: &mut Vec<Finding>) {
    if !PURE_PARTS.iter().any(|part| file.path.starts_with(part)) {
        return;
    }
    for line in file.lines.iter().filter(|line| !line.is_test) {
        for banned in BANNED.iter().filter(|banned| names(&line.code, banned)) {
            findings.push(Finding::refused(file.path, line.number, format!("`{banned}` in pure code")));
        }
    }
}

/// Returns whether code uses a path. Longer words that contain it do not count.
fn names(code: &str, path: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    code.match_indices(path).any(|(at, found)| {
        let before = code[..at].chars().next_back();
        let after = code[at + found.len()..].chars().next();
        !(before.is_some_and(is_word) || after.is_some_and(is_word) && found.ends_with(is_word))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::Tree;

    fn said_of(path: &str, text: &str) -> Vec<String> {
        let tree = Tree::of(&[(path, text)]);
        let mut findings = Vec::new();
        for file in tree.rust() {
            check(&file, &mut findings);
        }
        findings.into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn every_banned_name_is_refused_in_every_pure_part() {
        for banned in BANNED {
            let text = format!("fn a() {{ {banned} }}\n");
            for part in PURE_PARTS {
                let said =
                    said_of(&format!("{part}{}", if part.ends_with('/') { "a.rs" } else { "" }), &text);
                assert!(said.contains(&format!("`{banned}` in pure code")), "{part}: {said:?}");
            }
        }
    }

    #[test]
    fn words_that_contain_a_banned_one_pass() {
        let text = "struct Instantly;\nfn log(my_tokio: u8) {}\n// Instant\n";
        assert_eq!(said_of("crates/cs-engine/src/a.rs", text), [""; 0]);
    }

    #[test]
    fn tests_drivers_and_crates_that_clippy_checks_are_left_alone() {
        let text = "fn a() { Instant::now() }\n";
        for path in
            ["crates/cs-dht/src/a.rs", "crates/cs-node/tests/it/a.rs", "crates/cs-transport/src/net/a.rs"]
        {
            assert_eq!(said_of(path, text), [""; 0]);
        }
        let tests = "#[cfg(test)]\nmod tests {\n    use std::fs;\n}\n";
        assert_eq!(said_of("crates/cs-engine/src/a.rs", tests), [""; 0]);
    }
}
