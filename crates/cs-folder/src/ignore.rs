//! The ignore file: `.cosyncignore` at the top of the folder, in the syntax of `.gitignore`.
//!
//! If the folder is inside another shared folder, the ignore file of the outer folder applies too.
//! Otherwise guests would get files that the outer folder excludes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::RelPath;
use super::vfs::{Stat, Vfs, VfsError, VfsFile};
use crate::text::decode;

/// The name of the ignore file. It is synced like any other file, so all members ignore the same
/// paths.
pub const IGNORE_FILE: &str = ".cosyncignore";
/// The private directory of a shared folder. It is never synced, wherever it is.
pub const RESERVED: &str = ".cosync";
/// Longest ignore file in bytes. The rest is not used, since each line costs time for each path.
const MAX_BYTES: usize = 256 * 1024;
/// The most characters of an invalid line that a message shows.
const SHOWN: usize = 80;

/// The present rules. Lines that are invalid or not UTF-8 are skipped and counted.
#[derive(Debug)]
pub struct IgnoreRules {
    rules: Gitignore,
    /// The rules of shared folders around this one, each with the path of this folder inside it.
    outer: Vec<(RelPath, Gitignore)>,
    read_from: Option<Stat>,
    /// The text of the ignore file. The paths and ignore files of outer folders follow, each after
    /// a NUL.
    pub(crate) text: Vec<u8>,
    /// Number of invalid lines.
    pub(crate) bad_lines: usize,
    /// The first invalid line, with its number.
    first_bad: Option<(usize, String)>,
}

impl IgnoreRules {
    pub(crate) fn none() -> Self {
        Self {
            rules: Gitignore::empty(),
            outer: Vec::new(),
            read_from: None,
            text: Vec::new(),
            bad_lines: 0,
            first_bad: None,
        }
    }

    /// Reads the file again if it has changed. Keeps the rules if it cannot be read. `outer` has
    /// the ignore files of the shared folders around this one, each with the path of this folder
    /// inside it.
    pub(crate) fn refresh(&mut self, vfs: &impl Vfs, outer: &[(RelPath, Vec<u8>)]) {
        let Ok(path) = RelPath::new(IGNORE_FILE) else { return };
        let known = self.text.split(|&byte| byte == 0).next().unwrap_or_default();
        let (own, read_from) = match vfs.stat(&path) {
            Ok(stat) if Some(stat) == self.read_from => (known.to_vec(), Some(stat)),
            Ok(stat) => match read(vfs, &path) {
                Ok(text) => (without_nul(&text), Some(stat)),
                Err(_) => (known.to_vec(), self.read_from),
            },
            Err(VfsError::NotFound) => (Vec::new(), None),
            Err(_) => (known.to_vec(), self.read_from),
        };
        let mut text = own;
        for (place, rules) in outer {
            text.extend(
                [&[0], place.as_bytes(), &[0], &without_nul(rules.get(..MAX_BYTES).unwrap_or(rules))]
                    .concat(),
            );
        }
        if text != self.text {
            *self = Self::parse(&text);
        }
        self.read_from = read_from;
    }

    /// Reads rules from a text as in `text`.
    pub fn parse(text: &[u8]) -> Self {
        let parts: Vec<&[u8]> = text.split(|&byte| byte == 0).collect();
        let (own, outer) = parts.split_first().map_or((text, &[][..]), |(own, outer)| (*own, outer));
        let outer = outer.as_chunks::<2>().0.iter();
        let outer =
            outer.filter_map(|[place, text]| Some((RelPath::new(*place).ok()?, Self::parse(text).rules)));
        Self { outer: outer.collect(), text: text.to_vec(), ..Self::parse_one(own) }
    }

    fn parse_one(text: &[u8]) -> Self {
        let mut builder = GitignoreBuilder::new("");
        let (mut bad_lines, mut first_bad) = (0, None);
        for (at, line) in text.split(|&byte| byte == b'\n').enumerate() {
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            let added = std::str::from_utf8(line).map(|line| builder.add_line(None, line).is_ok());
            if added != Ok(true) {
                bad_lines += 1;
                first_bad.get_or_insert_with(|| (at + 1, String::from_utf8_lossy(line).into_owned()));
            }
        }
        match builder.build() {
            Ok(rules) => Self { rules, bad_lines, first_bad, ..Self::none() },
            Err(_) => Self { bad_lines, first_bad, ..Self::none() },
        }
    }

    /// Returns a warning for the user that names the first invalid line.
    pub(crate) fn notice(&self) -> Option<String> {
        let (number, line) = self.first_bad.as_ref()?;
        let others = match self.bad_lines {
            1 => String::new(),
            2 => " Another line is not one either.".to_owned(),
            lines => format!(" {} other lines are not patterns either.", lines - 1),
        };
        let shown: String = line.chars().take(SHOWN).collect();
        Some(format!("Line {number} of {IGNORE_FILE} is not a pattern and has no effect: `{shown}`.{others}"))
    }

    /// Returns whether the rules name a path. Does not check the directories above it.
    pub(crate) fn ignores(&self, path: &RelPath, is_dir: bool) -> bool {
        let matches = |rules: &Gitignore, path: &[u8]| {
            !rules.is_empty() && rules.matched(Path::new(OsStr::from_bytes(path)), is_dir).is_ignore()
        };
        matches(&self.rules, path.as_bytes())
            || self
                .outer
                .iter()
                .any(|(place, rules)| matches(rules, &[place.as_bytes(), b"/", path.as_bytes()].concat()))
    }

    /// Returns whether a path or a directory above it is ignored.
    pub fn ignores_at_any_depth(&self, path: &RelPath, is_dir: bool) -> bool {
        !(self.rules.is_empty() && self.outer.is_empty())
            && (path.ancestors().any(|above| self.ignores(&above, true)) || self.ignores(path, is_dir))
    }
}

/// Returns whether a path is a `.cosync` directory, or inside one, at any depth. Another shared
/// folder may have been copied into this one.
pub fn is_reserved(path: &RelPath) -> bool {
    path.components().any(|name| name.eq_ignore_ascii_case(RESERVED.as_bytes()))
}

/// Replaces each NUL by the byte 1, since NUL is the separator in [`IgnoreRules::text`].
fn without_nul(text: &[u8]) -> Vec<u8> {
    text.iter().map(|&byte| if byte == 0 { 1 } else { byte }).collect()
}

fn read(vfs: &impl Vfs, path: &RelPath) -> Result<Vec<u8>, VfsError> {
    let mut text = vec![0; MAX_BYTES];
    let read = vfs.open(path)?.read_at(0, &mut text)?;
    text.truncate(read);
    // A text that cannot be decoded stays as it is, and its invalid lines are reported.
    Ok(decode(&text).map_or(text, String::into_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(bytes: &[u8]) -> RelPath {
        RelPath::new(bytes).expect("a path")
    }

    #[test]
    fn patterns_match_as_in_git() {
        let rules = IgnoreRules::parse(b"# build\n*.o\n/target/\n!keep.o\ndocs/**/tmp\n");
        assert!(rules.ignores(&path(b"src/a.o"), false));
        assert!(!rules.ignores(&path(b"src/keep.o"), false));
        assert!(rules.ignores(&path(b"target"), true));
        assert!(!rules.ignores(&path(b"target"), false));
        assert!(!rules.ignores(&path(b"src/target"), true));
        assert!(rules.ignores_at_any_depth(&path(b"target/debug/x"), false));
        assert!(rules.ignores(&path(b"docs/a/b/tmp"), false));
        assert_eq!(rules.bad_lines, 0);
    }

    #[test]
    fn the_encoding_of_the_file_changes_no_rule() {
        let text = "private.txt\r\n*.tmp\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe", &utf16[..]].concat(),
        ] {
            let (mut rules, vfs) = (IgnoreRules::none(), crate::MemVfs::new());
            vfs.put(&path(b".cosyncignore"), &saved);
            rules.refresh(&vfs, &[]);
            assert!(rules.ignores(&path(b"private.txt"), false) && rules.ignores(&path(b"a.tmp"), false));
            assert_eq!(rules.notice(), None);
        }
    }

    #[test]
    fn the_ignore_file_of_an_outer_folder_applies_inside_too() {
        let (mut rules, vfs) = (IgnoreRules::none(), crate::MemVfs::new());
        vfs.put(&path(b".cosyncignore"), b"own\n");
        let outer = [(path(b"photos/2026"), b"*.raw\n/photos/2026/drafts/\n/drafts\n".to_vec())];
        rules.refresh(&vfs, &outer);
        for rules in [&rules, &IgnoreRules::parse(&rules.text)] {
            assert!(rules.ignores(&path(b"own"), false) && rules.ignores(&path(b"a/b.raw"), false));
            assert!(rules.ignores_at_any_depth(&path(b"drafts/x"), false));
            assert!(!rules.ignores(&path(b"x"), false) && !rules.ignores(&path(b"a/drafts"), true));
        }
        rules.refresh(&vfs, &[]);
        assert!(rules.ignores(&path(b"own"), false) && !rules.ignores(&path(b"a/b.raw"), false));
    }

    #[test]
    fn names_and_lines_that_are_not_text_do_no_harm() {
        let rules = IgnoreRules::parse(b"*.tmp\n\xff\xfe\n[z-\n");
        assert!(rules.ignores(&path(b"\xff\xfe.tmp"), false));
        assert!(!rules.ignores(&path(b"\xff\xfe"), false));
        assert!(rules.bad_lines >= 1);
    }

    #[test]
    fn the_first_invalid_line_is_named_with_its_number() {
        let notice = |text: &[u8]| IgnoreRules::parse(text).notice();
        assert_eq!(notice(b"*.tmp\n\n# text\n"), None);
        let one = notice(b"*.tmp\r\na\\\r\n").expect("a notice");
        assert!(one.contains("Line 2 ") && one.ends_with("`a\\`."), "{one}");
        assert!(
            notice(b"a\\\nb\\\nc\\").expect("a notice").ends_with("2 other lines are not patterns either.")
        );
    }

    #[test]
    fn the_private_directory_of_any_shared_folder_is_reserved_in_any_case_of_its_letters() {
        assert!(is_reserved(&path(b".cosync")));
        assert!(is_reserved(&path(b".COSYNC/tmp/x")));
        assert!(!is_reserved(&path(b".cosyncignore")));
        assert!(is_reserved(&path(b"copy/.Cosync/kept")));
        assert!(!is_reserved(&path(b"a/cosync")));
    }
}
