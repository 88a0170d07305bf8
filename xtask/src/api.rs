//! Checks that programs which were written against a release still compile.
//!
//! The API of a crate is a set of lines, and each line of the release must still be there. The crate
//! `public-api` makes one for each item. cargo-semver-checks would not notice a changed type.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::report::{Finding, Findings};
use crate::workspace::{Workspace, cargo, list, string};
use crate::{Failure, process};

/// The commit of the last release.
const RELEASE: &str = "0324d308";

/// A crate, and one line of its API.
type Line = (String, String);

/// `cargo xtask api`.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let release = match arguments {
        [] => RELEASE,
        [commit] => commit,
        _ => return Err(Failure::new("takes at most one commit")),
    };
    let sources = check_out(workspace, release)?;
    process::must(cargo().args(["build", "--package", "xtask", "--features", "api", "--example", "api"]))?;
    let released = api(workspace, &sources)?;
    let present = api(workspace, &workspace.root)?;
    let mut findings = Findings { checked: released.len(), ..Findings::default() };
    for (name, line) in released.difference(&present) {
        let what = format!("changed or gone since {release}: {line}");
        findings.all.push(Finding::refused(&format!("crates/{name}"), 0, what));
    }
    findings.print("api: items");
    findings.verdict()
}

/// Writes the files of a commit into a directory of their own, and returns that.
fn check_out(workspace: &Workspace, commit: &str) -> Result<PathBuf, Failure> {
    let git = || {
        let mut git = Command::new("git");
        git.current_dir(&workspace.root);
        git
    };
    let hash =
        process::output(git().args(["rev-parse", "--quiet", "--verify", &format!("{commit}^{{commit}}")]))
            .map_err(|_| {
                Failure::new(format!(
                    "there is no commit {commit}; a shallow clone needs `git fetch --unshallow`"
                ))
            })?;
    let dir = workspace.target.join("api").join(hash.trim());
    let archive = dir.with_extension("tar");
    fs::create_dir_all(&dir).map_err(|error| failure(&dir, error))?;
    process::must(git().args(["archive", hash.trim(), "--output"]).arg(&archive))?;
    process::must(Command::new("tar").arg("-xf").arg(&archive).current_dir(&dir))?;
    Ok(dir)
}

/// Returns the API of all crates in a checkout, with all features.
fn api(workspace: &Workspace, sources: &Path) -> Result<BTreeSet<Line>, Failure> {
    let entries = fs::read_dir(sources.join("crates")).map_err(|error| failure(sources, error))?;
    let dirs = entries.flatten().filter(|entry| entry.path().is_dir());
    let names: Vec<String> = dirs.map(|dir| dir.file_name().to_string_lossy().into_owned()).collect();
    let packages = || names.iter().flat_map(|name| ["--package", name]);
    let target = workspace.target.join("api");
    let cargo = |args: &[&str]| {
        let mut command = cargo();
        command.args(args).args(packages()).current_dir(sources).env("CARGO_TARGET_DIR", &target);
        // Only so does a stable rustdoc write JSON.
        command.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", "-Z unstable-options --output-format json");
        process::must(command.env("CARGO_INCREMENTAL", "0"))
    };
    // Both checkouts share the build of the dependencies. Cargo must not take one's crates for the other's.
    cargo(&["clean"])?;
    cargo(&["doc", "--no-deps", "--lib", "--all-features"])?;
    let mut lines = BTreeSet::new();
    for name in &names {
        let file = target.join(format!("doc/{}.json", name.replace('-', "_")));
        let items = process::output(Command::new(workspace.target.join("debug/examples/api")).arg(&file))?;
        let json = fs::read(&file).map_err(|error| failure(&file, error))?;
        let docs: Value = serde_json::from_slice(&json).map_err(|error| failure(&file, error))?;
        fs::remove_file(&file).map_err(|error| failure(&file, error))?;
        let own = items.lines().map(|item| without_foreign_modules(item, &name.replace('-', "_")));
        lines.extend(own.chain(closed_types(&docs["index"])).map(|line| (name.clone(), line)));
    }
    Ok(lines)
}

/// Shortens `other::private::Type` to `other::Type`. A type may move between private modules.
fn without_foreign_modules(item: &str, own_crate: &str) -> String {
    let words = item.split_inclusive(|it: char| !it.is_alphanumeric() && it != '_' && it != ':');
    let shorten = |word: &str| {
        let Some((first, rest)) = word.split_once("::").filter(|(first, _)| *first != own_crate) else {
            return word.to_owned();
        };
        format!("{first}::{}", &rest[rest.find(char::is_uppercase).unwrap_or(0)..])
    };
    words.map(shorten).collect()
}

/// Returns a line with the members of each type that programs can match, construct or implement in
/// full. A further member would break them.
fn closed_types(index: &Value) -> impl Iterator<Item = String> {
    index.as_object().into_iter().flatten().filter_map(move |(_, item)| {
        let (kind, inner) = item["inner"].as_object()?.iter().next()?;
        let fields = |shape: &str| {
            let shape = &inner["kind"][shape];
            (shape["has_stripped_fields"] == false).then_some(&shape["fields"])
        };
        let ids = match kind.as_str() {
            _ if list(&item["attrs"]).any(|attribute| attribute == "non_exhaustive") => return None,
            "enum" => &inner["variants"],
            "trait" => &inner["items"],
            "struct" => fields("plain")?,
            "variant" => fields("struct")?,
            _ => return None,
        };
        let members = list(ids).map(|id| &index[id.to_string()]);
        let required = members.filter(|member| member["inner"]["function"]["has_body"] != true);
        let names: BTreeSet<String> = required.map(|member| string(&member["name"])).collect();
        Some(format!("{kind} {} has exactly {names:?}", string(&item["name"])))
    })
}

fn failure(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::new(format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_modules_of_other_crates_are_left_out() {
        assert_eq!(
            without_foreign_modules(
                "pub fn a::wire::Frame::of(b::path::Path) -> core::option::Option<u8>",
                "a"
            ),
            "pub fn a::wire::Frame::of(b::Path) -> core::Option<u8>"
        );
    }

    #[test]
    fn only_closed_types_list_their_members() {
        let plain = |has_private: bool| {
            let shape = serde_json::json!({"fields": [1], "has_stripped_fields": has_private});
            serde_json::json!({"struct": {"kind": {"plain": shape}}})
        };
        let index = serde_json::json!({
            "1": {"name": "member"},
            "2": {"name": "provided", "inner": {"function": {"has_body": true}}},
            "3": {"name": "Closed", "inner": {"enum": {"variants": [1]}}},
            "4": {"name": "Open", "attrs": ["non_exhaustive"], "inner": {"enum": {"variants": [1]}}},
            "5": {"name": "Plain", "inner": plain(false)},
            "6": {"name": "Opaque", "inner": plain(true)},
            "7": {"name": "Disk", "inner": {"trait": {"items": [1, 2]}}},
        });
        let expected = ["enum Closed", "struct Plain", "trait Disk"]
            .map(|it| format!(r#"{it} has exactly {{"member"}}"#));
        assert_eq!(Vec::from_iter(closed_types(&index)), expected);
    }
}
