//! Checks that the seeds of a machine make it act on each kind of message.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs;

use crate::laws::{join, split};

/// Names of kinds, such as `Ask::Ping`.
pub(crate) type Kinds = BTreeSet<String>;

/// Returns a source file, by its path below `crates`.
pub(crate) fn source(file: &str) -> String {
    let path = format!("{}/../crates/{file}", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Reads the variants of an enum from its source. A `match` would miss a new variant, since most
/// messages are `non_exhaustive`.
pub(crate) fn declared(file: &str, name: &str) -> Kinds {
    let source = source(file);
    let head = format!("pub enum {name} {{");
    let body = source.lines().skip_while(|line| *line != head).take_while(|line| *line != "}");
    let kinds: Kinds = body
        .filter_map(|line| line.strip_prefix("    "))
        .filter(|line| line.starts_with(char::is_uppercase))
        .map(|line| format!("{name}::{}", first_word(line)))
        .collect();
    assert!(!kinds.is_empty(), "{file} does not declare {name}");
    kinds
}

/// Returns the kind of a value of an enum.
pub(crate) fn kind_of<T: Debug>(value: &T) -> String {
    let name = std::any::type_name::<T>().rsplit("::").next().unwrap();
    format!("{name}::{}", first_word(&format!("{value:?}")))
}

/// Returns the kinds on which a machine acts. A step counts if the `effects` of its seed change
/// when it is replaced. `dropped` returns the replacement: a step that the machine drops.
pub(crate) fn acted_on<T: PartialEq>(
    seeds: &[Vec<u8>],
    kind: impl Fn(&[u8]) -> Option<String>,
    dropped: impl Fn(&[u8]) -> Vec<u8>,
    effects: impl Fn(&[u8]) -> T,
) -> Kinds {
    let mut kinds = Kinds::new();
    for seed in seeds {
        let whole = effects(seed);
        assert!(whole == effects(seed), "equal inputs have different effects");
        for (at, step) in split(seed).into_iter().enumerate() {
            let Some(kind) = kind(step).filter(|kind| !kinds.contains(kind)) else { continue };
            let replacement = dropped(step);
            let mut steps = split(seed);
            steps[at] = &replacement;
            if effects(&join(steps)) != whole {
                kinds.insert(kind);
            }
        }
    }
    kinds
}

/// Fails with the kinds that are in only one of the sets.
#[track_caller]
pub(crate) fn assert_same(acted_on: &Kinds, expected: &Kinds) {
    let missing = expected - acted_on;
    let extra = acted_on - expected;
    assert!(acted_on == expected, "no seed has an effect with {missing:?}; not expected: {extra:?}");
}

fn first_word(text: &str) -> String {
    text.chars().take_while(char::is_ascii_alphanumeric).collect()
}

#[test]
fn a_step_without_an_effect_does_not_count() {
    let kind = |step: &[u8]| String::from_utf8(step.to_vec()).ok();
    let effects = |input: &[u8]| input.contains(&b'b');
    let kinds = acted_on(&[join(["a", "b", "c"])], kind, |_| Vec::new(), effects);
    assert_eq!(kinds, Kinds::from(["b".to_owned()]));
}
