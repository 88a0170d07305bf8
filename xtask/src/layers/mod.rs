//! Checks every dependency between crates against the list of layers.

pub(crate) mod features;
pub(crate) mod folders;

use crate::report::{Finding, Findings};
use crate::workspace::{DependencyKind, Package};

/// Each crate with the workspace crates that it may depend on, also for tests. The lowest layer is
/// first. No other dependency is allowed. `crates/README.md` shows the same list.
const LAYERS: &[(&str, &[&str])] = &[
    ("cs-identity", &[]),
    ("cs-crypto", &[]),
    ("cs-transport", &["cs-identity", "cs-crypto"]),
    ("cs-dht", &["cs-identity"]),
    ("cs-gossip", &["cs-identity"]),
    ("cs-net", &["cs-identity", "cs-crypto", "cs-transport", "cs-dht", "cs-gossip"]),
    ("cs-crdt", &[]),
    ("cs-store", &["cs-identity"]),
    ("cs-erasure", &[]),
    ("cs-shard", &["cs-identity"]),
    ("cs-merge", &["cs-crdt"]),
    ("cs-folder", &["cs-identity", "cs-crypto"]),
    ("cs-objects", &[]),
    ("cs-proto", &["cs-identity", "cs-store", "cs-objects"]),
    ("cs-keeper", &["cs-identity", "cs-store", "cs-erasure", "cs-shard", "cs-objects", "cs-proto"]),
    (
        "cs-engine",
        &[
            "cs-identity",
            "cs-crypto",
            "cs-transport",
            "cs-dht",
            "cs-gossip",
            "cs-crdt",
            "cs-store",
            "cs-erasure",
            "cs-shard",
            "cs-merge",
            "cs-folder",
            "cs-objects",
            "cs-proto",
            "cs-keeper",
        ],
    ),
    (
        "cs-daemon",
        &[
            "cs-identity",
            "cs-crypto",
            "cs-transport",
            "cs-dht",
            "cs-store",
            "cs-folder",
            "cs-objects",
            "cs-proto",
            "cs-engine",
        ],
    ),
    ("cs-client", &["cs-identity", "cs-crdt", "cs-folder", "cs-proto", "cs-daemon"]),
    (
        "cs-cli",
        &[
            "cs-identity",
            "cs-transport",
            "cs-crdt",
            "cs-merge",
            "cs-store",
            "cs-folder",
            "cs-objects",
            "cs-proto",
            "cs-keeper",
            "cs-engine",
            "cs-daemon",
            "cs-client",
        ],
    ),
    ("cs-node", &["cs-crypto", "cs-folder", "cs-proto", "cs-engine", "cs-daemon", "cs-client", "cs-cli"]),
];

/// The crates that cs-node is made of. They share its PROTOCOL.md, and its integration tests.
pub(crate) const NODE_PARTS: &[&str] =
    &["cs-merge", "cs-folder", "cs-proto", "cs-keeper", "cs-engine", "cs-daemon", "cs-client", "cs-cli"];

/// Packages that only the command needs. A program that embeds a node must not compile them.
const ONLY_FOR_CLI: &[&str] = &["clap", "maud", "fuser"];

/// Packages outside of the layers. They may depend on every crate, and no crate may depend on them.
const BESIDE: &[&str] = &["cs-fuzz", "cs-sim", "cs-tests", "xtask"];

/// Checks every dependency between workspace crates.
pub(crate) fn check(packages: &[Package]) -> Findings {
    let mut findings = Findings::default();
    for package in packages.iter().filter(|package| !BESIDE.contains(&package.name.as_str())) {
        let manifest = format!("crates/{}/Cargo.toml", package.name);
        let Some((_, allowed)) = LAYERS.iter().find(|(name, _)| *name == package.name) else {
            findings.all.push(Finding::refused(&manifest, 0, "this crate is missing in the list of layers"));
            continue;
        };
        for dependency in &package.dependencies {
            let is_member = packages.iter().any(|other| other.name == dependency.name);
            let is_layer = LAYERS.iter().any(|(name, _)| *name == dependency.name);
            let is_misplaced = package.name != "cs-cli" && ONLY_FOR_CLI.contains(&dependency.name.as_str());
            if !is_member && !is_layer && !is_misplaced {
                continue;
            }
            findings.checked += 1;
            if !allowed.contains(&dependency.name.as_str()) {
                findings.all.push(Finding::refused(
                    &manifest,
                    0,
                    format!(
                        "{} may not depend on {}{}",
                        package.name,
                        dependency.name,
                        table_of(dependency.kind)
                    ),
                ));
            }
        }
    }
    findings
}

fn table_of(kind: DependencyKind) -> &'static str {
    match kind {
        DependencyKind::Normal => "",
        DependencyKind::Dev => ", not even in tests",
        DependencyKind::Build => ", not even at build time",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace::Dependency;

    fn package(name: &str, dependencies: &[(&str, DependencyKind)]) -> Package {
        let dependencies =
            dependencies.iter().map(|&(name, kind)| Dependency { name: name.to_owned(), kind }).collect();
        Package { name: name.to_owned(), dependencies, ..Package::default() }
    }

    fn refusals(packages: &[Package]) -> Vec<String> {
        check(packages).all.into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn the_list_of_layers_is_complete_and_ordered_lowest_first() {
        for (place, (name, allowed)) in LAYERS.iter().enumerate() {
            for below in *allowed {
                assert!(LAYERS[..place].iter().any(|(other, _)| other == below), "{name} -> {below}");
            }
        }
    }

    #[test]
    fn a_dependency_in_the_list_is_allowed_and_counted() {
        let packages =
            [package("cs-dht", &[("cs-identity", DependencyKind::Normal)]), package("cs-identity", &[])];
        let findings = check(&packages);
        assert_eq!((findings.checked, findings.refused()), (1, 0));
    }

    #[test]
    fn a_dependency_that_is_not_in_the_list_is_refused() {
        let packages =
            [package("cs-dht", &[("cs-transport", DependencyKind::Normal)]), package("cs-transport", &[])];
        assert_eq!(refusals(&packages), ["cs-dht may not depend on cs-transport"]);
    }

    #[test]
    fn a_dependency_of_tests_counts_too() {
        let packages =
            [package("cs-crdt", &[("cs-identity", DependencyKind::Dev)]), package("cs-identity", &[])];
        assert_eq!(refusals(&packages), ["cs-crdt may not depend on cs-identity, not even in tests"]);
    }

    #[test]
    fn test_packages_may_depend_on_any_crate_and_no_crate_on_them() {
        let edge = |name| (name, DependencyKind::Normal);
        let packages = [package("cs-tests", &[edge("cs-node")]), package("cs-node", &[edge("cs-tests")])];
        assert_eq!(refusals(&packages), ["cs-node may not depend on cs-tests"]);
    }

    #[test]
    fn a_crate_that_is_not_in_the_list_is_refused() {
        assert_eq!(refusals(&[package("cs-extra", &[])]), ["this crate is missing in the list of layers"]);
    }

    #[test]
    fn only_the_command_line_may_use_its_heavy_packages() {
        let packages = ["cs-cli", "cs-daemon"].map(|name| package(name, &[("clap", DependencyKind::Normal)]));
        assert_eq!(refusals(&packages), ["cs-daemon may not depend on clap"]);
    }

    #[test]
    fn a_build_dependency_counts_too() {
        assert_eq!(
            refusals(&[package("cs-gossip", &[("cs-crypto", DependencyKind::Build)])]),
            ["cs-gossip may not depend on cs-crypto, not even at build time"]
        );
    }
}
