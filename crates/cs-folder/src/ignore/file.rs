//! One ignore file: its patterns, or why they cannot be used.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::disk::{DirVfs, Vfs, VfsFile};
use crate::ignore::Patterns;
use crate::ignore::patterns::{STARS_MAX, alternatives, content, has_alternatives, has_too_many_stars};
use crate::index::Index;
use crate::values::text::decode;
use crate::values::{IGNORE_FILE, LOCAL_IGNORE_FILE, MARKER, RESERVED, RelPath, Stat, VfsError};

/// The longest ignore file in bytes. Each line costs time for each path.
pub(super) const MAX_BYTES: usize = 256 * 1024;

/// The most characters of a line that a message shows.
const SHOWN: usize = 80;

/// Stands for an ignore file of an outer folder that cannot be read. It is not a valid text.
const UNREADABLE: &[u8] = b"\0";

/// Stands before the place of an outer ignore file that only this device has.
pub(super) const OF_DEVICE: &[u8] = b".cosync/";

/// Why the rules of an ignore file are not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error("it cannot be read ({0}). Let cosync read it")]
    Disk(VfsError),
    #[error("it cannot be read. Let cosync read it")]
    Unreadable,
    #[error("it is a link or a directory. Replace it by a text file")]
    NotFile,
    #[error("it is larger than {} KiB. Remove some lines", MAX_BYTES >> 10)]
    TooLarge,
    #[error("line {0} is not UTF-8 text. Save the file as UTF-8")]
    NotText(usize),
    #[error("line {0} has more than {STARS_MAX} `*`. Write a simpler pattern")]
    TooManyStars(usize),
    #[error("its bytes have changed and its time has not, so it may be damaged. Check it, and save it again")]
    Damaged,
}

impl From<VfsError> for Fault {
    fn from(error: VfsError) -> Self {
        if error == VfsError::NotFile { Self::NotFile } else { Self::Disk(error) }
    }
}

/// An ignore file. With a fault, it has the last rules that could be read.
#[derive(Clone, Debug, Default)]
pub(super) struct File {
    pub(super) text: Arc<str>,
    pub(super) patterns: Arc<Patterns>,
    pub(super) fault: Option<Fault>,
    pub(super) read_from: Option<Stat>,
    /// The number of lines that are not patterns.
    pub(super) bad_lines: usize,
    /// The first such line, or else the first with `{a,b}`, and its number.
    doubted: Option<(usize, String)>,
}

impl File {
    /// Parses a text. In the lines of `braced`, `{a,b}` also stands for `a` or `b`.
    pub(super) fn parse(text: &str, braced: &BTreeSet<String>) -> Self {
        let expand = |line: &str| {
            let more = braced.contains(line).then(|| alternatives(line)).flatten();
            more.into_iter().flatten().chain([line.to_owned()])
        };
        let numbered = || (1..).zip(text.lines());
        let mut bad = numbered().filter(|(_, line)| !Patterns::is_valid(line)).peekable();
        let doubted = bad.peek().copied().or_else(|| numbered().find(|(_, line)| has_alternatives(line)));
        Self {
            text: text.into(),
            patterns: Arc::new(Patterns::parse(text.lines().flat_map(expand))),
            bad_lines: bad.count(),
            doubted: doubted.map(|(number, line)| (number, line.chars().take(SHOWN).collect())),
            ..Self::default()
        }
    }

    /// Takes the result of a read. Returns whether the rules or the fault have changed.
    pub(super) fn update(&mut self, read: Result<String, Fault>, braced: &BTreeSet<String>) -> bool {
        let fault = read.as_ref().err().copied();
        let is_other = fault != self.fault || read.as_ref().is_ok_and(|text| **text != *self.text);
        if is_other && let Ok(text) = read {
            *self = Self::parse(&text, braced);
        }
        self.fault = fault;
        is_other
    }

    /// Returns a warning for the user about the file with this name.
    pub(super) fn notice(&self, name: &str) -> Option<String> {
        if let Some(fault) = self.fault {
            return Some(format!("Changes are not sent, because {name} cannot be used: {fault}."));
        }
        let (number, line) = self.doubted.as_ref()?;
        let others = match self.bad_lines {
            0 => {
                return Some(format!(
                    "Line {number} of {name} has braces, which do not list alternatives: `{line}`. \
                     Write one line for each, or `\\{{` for a brace in a name."
                ));
            }
            1 => String::new(),
            2 => " Another line is not one either.".to_owned(),
            lines => format!(" {} other lines are not patterns either.", lines - 1),
        };
        Some(format!("Line {number} of {name} is not a pattern and has no effect: `{line}`.{others}"))
    }
}

/// Reads a file, up to one byte beyond the limit.
pub(super) fn read(vfs: &impl Vfs, path: &RelPath) -> Result<Vec<u8>, VfsError> {
    let mut bytes = vec![0; MAX_BYTES + 1];
    let len = vfs.open(path)?.read_at(0, &mut bytes)?;
    bytes.truncate(len);
    Ok(bytes)
}

/// Refuses a text if the file had another one with the same size and time. Otherwise notes it for the next read.
pub(super) fn undamaged(
    index: &mut Index,
    path: &RelPath,
    stat: &Stat,
    text: String,
) -> Result<String, Fault> {
    let stamp = [stat.size, stat.inode, stat.mtime_ns.cast_unsigned()].map(u64::to_le_bytes);
    let seen = [stamp.as_flattened(), blake3::hash(text.as_bytes()).as_bytes()].concat();
    // A broken index fails the scan that follows.
    match index.meta(&seen_key(path)).ok().flatten() {
        Some(noted) if noted == seen => {}
        Some(noted) if noted.starts_with(stamp.as_flattened()) => return Err(Fault::Damaged),
        _ => _ = index.put_meta(&seen_key(path), &seen),
    }
    Ok(text)
}

/// Returns the key in the index of what [`undamaged`] has noted.
pub(super) fn seen_key(path: &RelPath) -> String {
    format!("seen {path}")
}

/// Decodes an ignore file, and checks its limits. A comment may have any encoding.
pub(super) fn text_of(bytes: &[u8]) -> Result<String, Fault> {
    if bytes.len() > MAX_BYTES {
        return Err(Fault::TooLarge);
    } else if bytes == UNREADABLE {
        return Err(Fault::Unreadable);
    }
    let decoded = decode(bytes);
    let is_whole = decoded.is_ok();
    let text = decoded
        .or_else(|_| decode(String::from_utf8_lossy(bytes).as_bytes()))
        .map_err(|place| Fault::NotText(place.line))?;
    for (number, line) in (1..).zip(text.lines()) {
        let pattern = content(line).unwrap_or_default();
        if line.contains('\0') || !is_whole && pattern.contains(char::REPLACEMENT_CHARACTER) {
            return Err(Fault::NotText(number));
        } else if has_too_many_stars(pattern) {
            return Err(Fault::TooManyStars(number));
        }
    }
    Ok(text)
}

/// Reads the ignore files that shared folders around a directory have above it, for
/// [`Folder::set_outer_rules`](crate::Folder::set_outer_rules).
pub fn outer_rules(dir: &Path) -> Vec<(RelPath, Vec<u8>)> {
    let marker = Path::new(RESERVED).join(String::from_utf8_lossy(MARKER).as_ref());
    let above: Vec<&Path> = dir.ancestors().skip(1).collect();
    let shared = above.into_iter().rev().skip_while(|above| !above.join(&marker).exists());
    let rules = |above: &Path| {
        let place = RelPath::inside(above, dir)?;
        Some(match DirVfs::open(above) {
            Ok(vfs) => rules_above(&vfs, place),
            Err(_) => vec![(place, UNREADABLE.to_vec())],
        })
    };
    shared.filter_map(rules).flatten().collect()
}

/// Returns the two ignore files of a directory, for the folder at `place` in it. A missing one is empty.
#[doc(hidden)]
pub fn rules_above(vfs: &impl Vfs, place: RelPath) -> Vec<(RelPath, Vec<u8>)> {
    let text = |name| match read(vfs, &RelPath::new(name).expect("a plain name")) {
        Err(VfsError::NotFound) => Vec::new(),
        bytes => bytes.unwrap_or_else(|_| UNREADABLE.to_vec()),
    };
    let local = RelPath::new([OF_DEVICE, place.as_bytes()].concat()).map(|it| (it, text(LOCAL_IGNORE_FILE)));
    [(place, text(IGNORE_FILE))].into_iter().chain(local).collect()
}
