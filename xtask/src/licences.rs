//! Checks dependencies against `deny.toml` without cargo-deny: licences, banned crates, duplicates
//! and sources. The data comes from `cargo metadata`.
//!
//! cargo-deny checks more, and is used if it is installed. This check is for other machines, and
//! takes a second.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use spdx::{Expression, Licensee, ParseMode};

use crate::Failure;
use crate::report::{Finding, Findings};
use crate::workspace::{list, metadata, string};

const LISTS: &str = "deny.toml";

/// Checks every package that is used on the platforms in deny.toml.
pub(crate) fn check(deny: &str) -> Result<Findings, Failure> {
    let platforms = strings(deny, "graph", "targets");
    let mut args = vec!["--locked"];
    args.extend(platforms.iter().flat_map(|platform| ["--filter-platform", platform.as_str()]));
    Ok(hold(deny, &metadata(&args)?))
}

/// Checks the packages that cargo has resolved against the lists.
fn hold(deny: &str, told: &Value) -> Findings {
    let allowed = licensees(deny);
    let banned = strings(deny, "bans", "deny");
    let registries = strings(deny, "sources", "allow-registry");
    let used: BTreeSet<String> = list(&told["resolve"]["nodes"]).map(|node| string(&node["id"])).collect();
    let mut findings = Findings::default();
    let mut versions: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for package in list(&told["packages"]).filter(|package| used.contains(&string(&package["id"]))) {
        findings.checked += 1;
        let (name, version) = (string(&package["name"]), string(&package["version"]));
        let mut refuse =
            |what: String| findings.all.push(Finding::refused(LISTS, 0, format!("{name} {version}: {what}")));
        let licence = string(&package["license"]);
        if !is_allowed(&licence, &allowed) {
            refuse(format!("the licence \"{licence}\" is not allowed"));
        }
        if banned.contains(&name) {
            refuse("is banned".to_owned());
        }
        if let Some(source) = package["source"].as_str()
            && !registries.iter().any(|registry| source == format!("registry+{registry}"))
        {
            refuse(format!("comes from {source}"));
        }
        versions.entry(name).or_default().insert(version);
    }
    for (name, versions) in versions.into_iter().filter(|(_, versions)| versions.len() > 1) {
        let versions: Vec<String> = versions.into_iter().collect();
        findings.all.push(Finding::warned(
            LISTS,
            0,
            format!("{name} has several versions: {}", versions.join(" and ")),
        ));
    }
    findings
}

/// Returns the licences of the list `allow`.
fn licensees(deny: &str) -> Vec<Licensee> {
    strings(deny, "licenses", "allow").iter().filter_map(|name| Licensee::parse(name).ok()).collect()
}

/// Returns the strings in the list `key` of `[section]`. Reads only the part of TOML that deny.toml
/// uses: lists of strings.
fn strings(toml: &str, section: &str, key: &str) -> Vec<String> {
    let lines = toml.lines().map(|line| line.split_once('#').map_or(line, |(before, _)| before).trim());
    let body: String = lines
        .skip_while(|line| *line != format!("[{section}]"))
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .flat_map(|line| [line, "\n"])
        .collect();
    let Some((_, after)) =
        format!("\n{body}").split_once(&format!("\n{key} = [")).map(|(a, b)| (a.len(), b.to_owned()))
    else {
        return Vec::new();
    };
    let inside = after.split(']').next().unwrap_or_default();
    inside.split('"').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Returns whether the list allows a licence expression. It must allow every licence of at least
/// one alternative. Text that is not an expression is not allowed.
fn is_allowed(expression: &str, allowed: &[Licensee]) -> bool {
    let parsed = Expression::parse_mode(expression, ParseMode::LAX);
    parsed.is_ok_and(|parsed| {
        parsed.evaluate(|requirement| allowed.iter().any(|licence| licence.satisfies(requirement)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENY: &str = "[licenses]\nallow = [\n  \"MIT\", # as \"we\"\n  \"Apache-2.0\",\n]\n[bans]\ndeny = [\"openssl\"]\n\
        [sources]\nallow-registry = [\"https://example.org/index\"]\n";

    fn refusals(packages: Value) -> Vec<String> {
        let ids: Vec<Value> =
            list(&packages).map(|package| serde_json::json!({"id": package["id"]})).collect();
        let told = serde_json::json!({"packages": packages, "resolve": {"nodes": ids}});
        hold(DENY, &told).all.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn lists_are_read_whatever_their_layout() {
        assert_eq!(strings(DENY, "licenses", "allow"), ["MIT", "Apache-2.0"]);
        assert_eq!(strings(DENY, "bans", "deny"), ["openssl"]);
        assert_eq!(strings(DENY, "bans", "allow"), [""; 0]);
        assert_eq!(strings(DENY, "graph", "targets"), [""; 0]);
    }

    #[test]
    fn an_expression_is_allowed_if_one_alternative_is_allowed_in_full() {
        for expression in
            ["MIT", "MIT OR GPL-3.0", "GPL-3.0/MIT", "MIT AND Apache-2.0", "(GPL-3.0 OR MIT) AND Apache-2.0"]
        {
            assert!(is_allowed(expression, &licensees(DENY)), "{expression}");
        }
        for expression in
            ["", "GPL-3.0", "MIT AND GPL-3.0", "Apache-2.0 WITH x", "MIT GPL-3.0", "(MIT", "MIT OR", "MIT)"]
        {
            assert!(!is_allowed(expression, &licensees(DENY)), "{expression}");
        }
    }

    #[test]
    fn banned_crates_unlisted_licences_and_unknown_sources_are_refused() {
        let home = "registry+https://example.org/index";
        let packages = serde_json::json!([
            {"id": "a", "name": "a", "version": "1.0.0", "license": "MIT", "source": home},
            {"id": "b", "name": "openssl", "version": "1.0.0", "license": "MIT", "source": null},
            {"id": "c", "name": "c", "version": "1.0.0", "license": null, "source": home},
            {"id": "d", "name": "d", "version": "1.0.0", "license": "MIT", "source": "git+https://example.org/d"},
            {"id": "e", "name": "a", "version": "2.0.0", "license": "MIT", "source": home},
        ]);
        assert_eq!(
            refusals(packages),
            [
                "error: deny.toml: openssl 1.0.0: is banned",
                "error: deny.toml: c 1.0.0: the licence \"\" is not allowed",
                "error: deny.toml: d 1.0.0: comes from git+https://example.org/d",
                "warning: deny.toml: a has several versions: 1.0.0 and 2.0.0",
            ]
        );
    }
}
