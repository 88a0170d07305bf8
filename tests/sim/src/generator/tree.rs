//! The paths that the steps of a script name.
//!
//! It follows the renames as if each reached all devices at once. So most steps find their file, and
//! some meet a name that is gone or used again.

use crate::Chance;

/// The first name of the directory that guests get. Each rename adds this letter once more.
pub(crate) const GUEST_DIR: &str = "g";

/// Returns the first part of a path, if that is one of these names.
pub(crate) fn guest_dir_of(path: &str) -> Option<&str> {
    path.split('/').next().filter(|top| top.starts_with(GUEST_DIR))
}

/// The names that ignore files list.
pub(crate) const PRIVATE_NAMES: [&str; 3] = [".env", "secret", "diary"];

/// The files that are written under these names.
pub(super) const PRIVATE_FILES: [&str; 3] = [".env", "secret", "diary/day"];

/// The name to which users move an ignored file.
pub(crate) const MOVED_OUT: &str = "moved";

/// The kind of a path. Its name shows it, and no rename changes it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Dir,
    File,
    Text,
    Document,
    Repository,
    Database,
}

impl Kind {
    pub(super) fn name(self, number: usize) -> String {
        match self {
            Self::Dir => format!("d{number}"),
            Self::File => format!("f{number}"),
            Self::Text => format!("t{number}.txt"),
            Self::Document => format!("doc{number}"),
            Self::Repository => format!("r{number}"),
            Self::Database => format!("b{number}.db"),
        }
    }
}

/// What a close-up can be about.
pub(super) const SUBJECTS: [Kind; 5] =
    [Kind::File, Kind::Text, Kind::Document, Kind::Repository, Kind::Database];

pub(super) struct Tree {
    chance: Chance,
    /// In a close-up, the steps that could name a directory name this kind too, and no other.
    pub(super) subject: Option<Kind>,
    /// Each kind has this many names.
    names: usize,
    /// The names that the directory of guests has had.
    guest_dirs: Vec<String>,
    /// The paths that probably exist, the last used one last.
    paths: Vec<(Kind, String)>,
}

impl Tree {
    pub(super) fn new(mut chance: Chance, has_guests: bool, subject: Option<Kind>) -> Self {
        let names = if subject.is_some() { 1 } else { chance.pick(&[2, 5, 12]) };
        let guest_dirs = Vec::from_iter(has_guests.then(|| GUEST_DIR.to_owned()));
        let mut tree = Self { chance, subject, names, guest_dirs, paths: Vec::new() };
        for kind in [Kind::Dir; 2].into_iter().chain(std::iter::repeat_n(Kind::File, names)) {
            let path = tree.any_path(kind);
            tree.note(kind, &path);
        }
        if has_guests {
            tree.note(Kind::File, &format!("{GUEST_DIR}/f0"));
        }
        tree
    }

    pub(super) fn files(&self) -> Vec<String> {
        self.of(Kind::File)
    }

    fn of(&self, kind: Kind) -> Vec<String> {
        self.paths.iter().filter(|it| it.0 == kind).map(|it| it.1.clone()).collect()
    }

    fn kind(&mut self, kinds: &[Kind]) -> Kind {
        match self.subject.filter(|_| kinds.len() > 1 && kinds.contains(&Kind::Dir)) {
            Some(subject) => self.chance.pick(&[subject, subject, Kind::Dir]),
            None => self.chance.pick(kinds),
        }
    }

    /// Returns a path of one of these kinds: often the last one, and sometimes a new one.
    pub(super) fn path(&mut self, kinds: &[Kind]) -> String {
        let kind = self.kind(kinds);
        let known = self.of(kind);
        let path = match (known.last(), self.chance.below(8)) {
            (None, _) | (_, 0) => self.any_path(kind),
            (Some(last), 1..3) => last.clone(),
            _ => self.chance.pick(&known),
        };
        self.note(kind, &path);
        path
    }

    /// Returns the old and the new path of a rename.
    pub(super) fn rename(&mut self, kinds: &[Kind], is_over_another: bool) -> (String, String) {
        let kind = self.kind(kinds);
        let from = self.path(&[kind]);
        let known = self.of(kind);
        let to = if is_over_another { self.chance.pick(&known) } else { self.any_path(kind) };
        if !known.contains(&to) && !to.starts_with(&from) {
            self.note_rename(&from, &to);
        }
        (from, to)
    }

    /// The same for the directory of guests.
    pub(super) fn rename_guest_dir(&mut self) -> (String, String) {
        let from = self.guest_dirs.last().map_or(GUEST_DIR, String::as_str).to_owned();
        let to = format!("{from}{GUEST_DIR}");
        self.note_rename(&from, &to);
        self.guest_dirs.push(to.clone());
        (from, to)
    }

    /// Returns a rename for a device that lacks the last one of the directory of guests: of that directory to
    /// another name, or of another directory to its new name.
    pub(super) fn cross_guest_rename(&mut self) -> (String, String) {
        match self.guest_dirs.clone().as_slice() {
            [.., before, last] if self.chance.one_in(2) => (before.clone(), format!("{last}{GUEST_DIR}")),
            [_, .., last] => (self.path(&[Kind::Dir]), last.clone()),
            _ => self.rename_guest_dir(),
        }
    }

    fn note_rename(&mut self, from: &str, to: &str) {
        for (_, path) in &mut self.paths {
            if cs_folder::is_within(path.as_bytes(), from.as_bytes()) {
                path.replace_range(..from.len(), to);
            }
        }
    }

    /// Returns the path of a name in some directory, or at the top.
    pub(super) fn somewhere(&mut self, name: &str) -> String {
        let mut dirs = self.of(Kind::Dir);
        dirs.extend(self.guest_dirs.iter().cloned());
        match self.chance.one_in(2) || dirs.is_empty() {
            true => name.to_owned(),
            false => format!("{}/{name}", self.chance.pick(&dirs)),
        }
    }

    fn any_path(&mut self, kind: Kind) -> String {
        let number = self.chance.index(2 * self.names);
        match kind {
            Kind::Dir => self.somewhere(&kind.name(number % 4)),
            Kind::File | Kind::Text => self.somewhere(&kind.name(number)),
            Kind::Repository | Kind::Database => self.somewhere(&kind.name(number % 3)),
            Kind::Document => kind.name(number % 4),
        }
    }

    fn note(&mut self, kind: Kind, path: &str) {
        self.paths.retain(|(_, known)| known != path);
        self.paths.push((kind, path.to_owned()));
    }
}
