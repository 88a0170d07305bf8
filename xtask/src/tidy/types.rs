//! The size of types. Small files that all extend one type would hide a large one.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::Finding;
use crate::tidy::functions::function;
use crate::tree::{RustFile, crate_and_rest};

const MAX_METHODS: usize = 200;

/// Measures the types of shipped code. Implementations of traits count too, so an extension trait
/// hides nothing. Namesakes in one crate are told apart by the top-level modules that define them.
pub(crate) fn check(files: &[RustFile<'_>], findings: &mut Vec<Finding>) {
    let defined = definitions(files);
    let mut methods: BTreeMap<(&str, &str, Option<&str>), usize> = BTreeMap::new();
    for file in files {
        let Some((home, module)) = crate_and_module(file.path) else { continue };
        let mut open = None;
        for line in file.lines.iter().filter(|line| !line.is_test) {
            open = implemented(&line.code).or(open);
            let Some(name) = open else { continue };
            let is_namesake =
                defined.get(&(home, name)).is_some_and(|all| all.len() > 1 && all.contains(module));
            *methods.entry((home, name, is_namesake.then_some(module))).or_default() +=
                usize::from(function(&line.code).is_some());
            // rustfmt indents everything inside the block.
            if !line.code.starts_with(' ') && line.code.trim_end().ends_with('}') {
                open = None;
            }
        }
    }
    for ((home, name, _), count) in methods.into_iter().filter(|(_, count)| *count > MAX_METHODS) {
        let what = format!("`{name}` has {count} methods, more than {MAX_METHODS}");
        findings.push(Finding::refused(&format!("crates/{home}"), 0, what));
    }
}

/// Returns the top-level modules that define a struct, by its crate and name.
fn definitions<'a>(files: &'a [RustFile<'_>]) -> BTreeMap<(&'a str, &'a str), BTreeSet<&'a str>> {
    let mut defined = BTreeMap::<_, BTreeSet<_>>::new();
    for file in files {
        let Some((home, module)) = crate_and_module(file.path) else { continue };
        let lines = file.lines.iter().filter(|line| !line.is_test);
        for name in
            lines.filter_map(|line| line.code.split_once("struct ")?.1.split([' ', '<', '(', ';']).next())
        {
            defined.entry((home, name)).or_default().insert(module);
        }
    }
    defined
}

fn crate_and_module(path: &str) -> Option<(&str, &str)> {
    let (home, rest) = crate_and_rest(path)?;
    Some((home, rest.split('/').nth(1)?))
}

/// Returns the name of the type if a line begins an `impl` block.
pub(crate) fn implemented(code: &str) -> Option<&str> {
    let header = code.strip_prefix("impl").filter(|rest| rest.starts_with([' ', '<']))?;
    let mut depth = 0;
    let (_, after_generics) = header.split_once(|c| {
        depth += i32::from(c == '<') - i32::from(c == '>');
        c == ' ' && depth <= 0
    })?;
    let path = after_generics.rsplit(" for ").next()?.split([' ', '<']).next()?;
    path.rsplit("::").next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::Tree;

    /// Returns the findings for a crate with this many files of the same text.
    fn said_of(files: usize, text: &str) -> Vec<String> {
        let files = (0..files).map(|number| (format!("crates/cs-dht/src/f{number}.rs"), text.to_owned()));
        let mut findings = Vec::new();
        check(&Tree { files: files.collect() }.rust(), &mut findings);
        findings.into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn methods_are_added_up_over_files() {
        let block = |methods| format!("impl A {{\n{}}}\nfn free() {{}}\n", "    fn a() {}\n".repeat(methods));
        assert_eq!(said_of(2, &block(100)), [""; 0]);
        assert_eq!(said_of(3, &block(67)), ["`A` has 201 methods, more than 200"]);
    }

    #[test]
    fn namesakes_in_different_modules_are_different_types() {
        assert_eq!(said_of(201, "struct A;\nimpl A {\n    fn a() {}\n}\n"), [""; 0]);
    }

    #[test]
    fn every_form_of_impl_counts_for_its_type() {
        for header in ["impl A", "impl<T: Into<u8>> A<T>", "impl<T> More<T> for crate::A"] {
            let text = format!(
                "{header} {{
    fn a() {{}}
}}
"
            );
            assert_eq!(said_of(200, &text), [""; 0]);
            assert_eq!(said_of(201, &text), ["`A` has 201 methods, more than 200"]);
        }
    }
}
