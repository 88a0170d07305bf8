//! Reads the workspace from `cargo metadata`.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::Failure;

/// The feature that adds the tests which are too slow without optimisation.
pub(crate) const LONG_TESTS: &str = "long-tests";

#[derive(Debug)]
pub(crate) struct Workspace {
    pub(crate) root: PathBuf,
    pub(crate) target: PathBuf,
    /// The members, by name.
    pub(crate) packages: Vec<Package>,
}

/// A member of the workspace.
#[derive(Debug, Default)]
pub(crate) struct Package {
    pub(crate) name: String,
    /// Whether it is published, so that other projects may depend on it.
    pub(crate) is_published: bool,
    /// The packages that it depends on.
    pub(crate) dependencies: Vec<Dependency>,
    /// Whether the feature `default` turns anything on.
    pub(crate) has_defaults: bool,
    /// Whether it has features beyond the default ones that turn on more of its code.
    pub(crate) has_optional: bool,
    /// Its integration tests, if it has the feature [`LONG_TESTS`].
    pub(crate) long_targets: Vec<String>,
}

/// A dependency of a package.
#[derive(Debug, Clone)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    pub(crate) kind: DependencyKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DependencyKind {
    Normal,
    Dev,
    Build,
}

impl Workspace {
    /// Reads the workspace. This needs neither a lock file nor the network.
    pub(crate) fn load() -> Result<Self, Failure> {
        let told = metadata(&["--no-deps"])?;
        let text = |name: &str| PathBuf::from(told[name].as_str().unwrap_or_default());
        let mut packages: Vec<Package> = list(&told["packages"]).map(Package::read).collect();
        packages.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(Self { root: text("workspace_root"), target: text("target_directory"), packages })
    }
}

impl Package {
    fn read(told: &Value) -> Self {
        let defaults: Vec<String> = list(&told["features"]["default"]).map(string).collect();
        let features = told["features"].as_object().into_iter().flatten();
        let mut optional = features.filter(|(name, _)| {
            !["default", LONG_TESTS].contains(&name.as_str()) && !defaults.contains(name)
        });
        let has_long_tests = told["features"].get(LONG_TESTS).is_some();
        let long_targets =
            list(&told["targets"]).filter(|target| has_long_tests && target["kind"][0] == "test");
        Self {
            name: string(&told["name"]),
            is_published: told["publish"].is_null(),
            dependencies: list(&told["dependencies"]).map(Dependency::read).collect(),
            long_targets: long_targets.map(|target| string(&target["name"])).collect(),
            has_defaults: !defaults.is_empty(),
            has_optional: optional.any(|(_, parts)| !only_forwards(parts)),
        }
    }
}

/// Whether a feature only turns on features of dependencies. `parts` is its list in Cargo.toml.
fn only_forwards(parts: &Value) -> bool {
    let mut parts = list(parts).peekable();
    parts.peek().is_some() && parts.all(|part| part.as_str().is_some_and(|part| part.contains('/')))
}

impl Dependency {
    fn read(told: &Value) -> Self {
        let kind = match told["kind"].as_str() {
            Some("dev") => DependencyKind::Dev,
            Some("build") => DependencyKind::Build,
            _ => DependencyKind::Normal,
        };
        Self { name: string(&told["name"]), kind }
    }
}

/// Runs `cargo metadata` with more arguments.
pub(crate) fn metadata(args: &[&str]) -> Result<Value, Failure> {
    let output = cargo()
        .args(["metadata", "--format-version", "1"])
        .args(args)
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| Failure::new(format!("cargo metadata did not start: {error}")))?;
    if !output.status.success() {
        return Err(Failure::new("cargo metadata failed; its output is above"));
    }
    serde_json::from_slice(&output.stdout)
        .map_err(|error| Failure::new(format!("cargo metadata printed no JSON: {error}")))
}

/// Returns the cargo that runs this task.
pub(crate) fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Returns the elements of a JSON array; nothing for other values.
pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns a JSON string; an empty one for other values.
pub(crate) fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_is_optional_if_it_turns_on_code_that_the_defaults_leave_out() {
        let read = |features: Value| Package::read(&serde_json::json!({ "name": "a", "features": features }));
        let forwards = read(serde_json::json!({ "default": ["std"], "std": [], "pure": ["blake3/pure"] }));
        assert!(forwards.has_defaults && !forwards.has_optional);
        let ring = read(serde_json::json!({ "ring": ["b/ring", "dep:ring"] }));
        assert!(!ring.has_defaults && ring.has_optional);
    }
}
