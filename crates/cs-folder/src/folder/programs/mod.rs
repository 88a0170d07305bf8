//! Keeps out the files by which another device could make git run a program ("Security" in git(1)).
//!
//! Git takes any directory with a `HEAD` for a repository. So a file is judged when it enters such a
//! directory, and a directory when it gets its `HEAD`.

pub(crate) mod config;
pub(crate) mod interim;

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::Vfs;
use crate::disk::vfs::{read_whole, visit_below};
use crate::folder::programs::config::risky_git_settings;
use crate::values::names::{GIT_CONTROLS, folded};
use crate::values::path::is_within;
use crate::values::{Content, Kind, RelPath, Stat, VfsError, is_reserved};

/// The largest file of settings that is read. A larger one counts as risky.
const CONFIG_MAX: u64 = 1 << 20;

/// Stands for all paths among the named ones.
const EVERYTHING: &str = "/";

/// The paths whose next content must be judged.
#[derive(Debug, Default)]
pub(crate) struct Programs {
    untrusted: BTreeSet<RelPath>,
    /// For some directories, the paths that the repository there runs or includes, in folded spelling.
    named: BTreeMap<Option<RelPath>, Vec<String>>,
    /// The directories of hooks that any repository of the folder names, once that was needed.
    hook_dirs: Option<Vec<String>>,
    /// The git directory whose files are being placed together. Its `HEAD` may not be there yet.
    pub(crate) placing: Option<RelPath>,
}

impl Programs {
    /// Notes whether the content that is being applied to a path must be judged.
    pub(crate) fn expect(&mut self, path: &RelPath, is_untrusted: bool) {
        if is_untrusted {
            self.untrusted.insert(path.clone());
        } else {
            self.untrusted.remove(path);
        }
    }

    /// Has the settings of repositories read again.
    pub(crate) fn forget_settings(&mut self) {
        self.named.clear();
        self.hook_dirs = None;
    }

    /// Whether the file or link `new` must not take the place of `path`.
    pub(crate) fn refuses(&mut self, vfs: &impl Vfs, path: &RelPath, new: &RelPath) -> bool {
        self.untrusted.contains(path) && self.would_run(vfs, path, new)
    }

    /// Whether the file at `path` must not get the executable bit when it changes from one content to another.
    pub(crate) fn refuses_bit(&mut self, vfs: &impl Vfs, path: &RelPath, change: [&Content; 2]) -> bool {
        self.untrusted.contains(path) && self.would_switch_on(vfs, path, change)
    }

    /// Whether git could begin to run the file at `path` by such a change. A disk without the bit passes it on.
    pub(crate) fn would_switch_on(&mut self, vfs: &impl Vfs, path: &RelPath, change: [&Content; 2]) -> bool {
        let [was_on, is_on] = change.map(|it| matches!(it, Content::File { exec: true, .. }));
        let is_off = |stat: Stat| if vfs.traits().has_modes { !stat.exec() } else { !was_on };
        is_on && vfs.stat(path).is_ok_and(is_off) && self.would_run(vfs, path, path)
    }

    /// Whether git could run something new if the file or link `new` were at `path`.
    pub(crate) fn would_run(&mut self, vfs: &impl Vfs, path: &RelPath, new: &RelPath) -> bool {
        let dir = path.parent();
        if folded(path.name()) == "head" && !is_git_dir(vfs, dir.as_ref()) {
            return GIT_CONTROLS
                .iter()
                .filter_map(|name| RelPath::under(dir.as_ref(), name.as_bytes()).ok())
                .any(|control| {
                    let entries = vfs.list(Some(&control)).into_iter().flatten();
                    let inner = entries.filter_map(|(name, _)| RelPath::under(Some(&control), &name).ok());
                    inner.chain([control.clone()]).any(|file| !risks(vfs, &control, &file, &file).is_empty())
                });
        }
        let is_control = |it: &RelPath| {
            let dir = it.parent();
            GIT_CONTROLS.contains(&&*folded(it.name()))
                && (dir.is_some() && dir == self.placing || is_git_dir(vfs, dir.as_ref()))
        };
        let adds_risk = |control: RelPath| {
            let known = if new == path { Vec::new() } else { risks(vfs, &control, path, path) };
            risks(vfs, &control, path, new).iter().any(|risk| !known.contains(risk))
        };
        path.ancestors().chain([path.clone()]).filter(is_control).any(adds_risk)
            || self.is_named(vfs, path)
            || self.may_be_hook(vfs, path)
    }

    /// Whether a path may be the hook of any repository: in a linked working tree, or outside the repository.
    fn may_be_hook(&mut self, vfs: &impl Vfs, path: &RelPath) -> bool {
        let Some(dir) = path.parent().filter(|_| is_hook_name(&folded(path.name()))) else { return false };
        let dir = format!("/{}/", folded(dir.as_bytes()));
        let hook_dirs = self.hook_dirs.get_or_insert_with(|| hook_dirs(vfs));
        hook_dirs.iter().any(|named| named.ends_with(&dir) || dir.ends_with(named))
    }

    /// Whether the settings or hooks of a repository around a path lead to it.
    fn is_named(&mut self, vfs: &impl Vfs, path: &RelPath) -> bool {
        path.ancestors().map(Some).chain([None]).any(|top| {
            let inner = &path.as_bytes()[top.as_ref().map_or(0, |top| top.as_bytes().len() + 1)..];
            let named = self.named.entry(top).or_insert_with_key(|top| match top {
                Some(top) => named_paths(vfs, Some(top)),
                None => [named_paths(vfs, None), named_from_around(vfs)].concat(),
            });
            named.iter().any(|name| {
                let inner = folded(inner);
                let inner = inner.trim_start_matches(".git/");
                // A link can take the place of a directory above it.
                is_within(name.as_bytes(), inner.as_bytes())
                    || name.ends_with('/') && inner.starts_with(name)
                    || name == EVERYTHING
            })
        })
    }
}

/// Whether git runs a file of this name in its directory of hooks (githooks(5)).
fn is_hook_name(name: &str) -> bool {
    const OTHERS: &str = "applypatch-msg commit-msg fsmonitor-watchman prepare-commit-msg proc-receive push-to-checkout \
                          reference-transaction sendemail-validate update";
    let has_prefix = ["pre-", "post-", "p4-"].iter().any(|prefix| name.starts_with(prefix));
    has_prefix && !name.contains('.') || OTHERS.split(' ').any(|other| other == name)
}

/// Searches the whole folder for repositories, and returns their directories of hooks between slashes.
fn hook_dirs(vfs: &impl Vfs) -> Vec<String> {
    let mut tops = vec![None];
    for (name, _) in vfs.list(None).unwrap_or_default() {
        let Some(dir) = RelPath::new(name).ok().filter(|dir| !is_reserved(dir)) else { continue };
        visit_below(vfs, &dir, &mut |path, _| tops.extend((path.name() == b".git").then(|| path.parent())));
    }
    let named = tops.iter().flat_map(|top| named_paths(vfs, top.as_ref()));
    named.filter(|name| name.ends_with('/')).map(|dir| format!("/{dir}")).collect()
}

/// Returns the paths of the folder that a repository around it names, as with the directory of guests.
fn named_from_around(vfs: &impl Vfs) -> Vec<String> {
    let Some((around, place)) = vfs.around_with(".git") else { return Vec::new() };
    let place = format!("{}/", folded(place.as_bytes()));
    let inside = |name: String| match name.ends_with('/') && place.starts_with(&name) {
        true => Some(EVERYTHING.to_owned()),
        false => name.strip_prefix(&place).map(str::to_owned),
    };
    named_paths(&around, None).into_iter().filter_map(inside).collect()
}

/// Returns the relative paths in the risky settings and linked hooks of a working tree. That of a directory
/// of hooks ends with a slash.
fn named_paths(vfs: &impl Vfs, top: Option<&RelPath>) -> Vec<String> {
    let [Ok(config), Ok(hooks)] = [".git/config", ".git/hooks"].map(|it| RelPath::under(top, it.as_bytes()))
    else {
        return Vec::new();
    };
    let Some(text) = read_whole(vfs, &config, CONFIG_MAX) else { return Vec::new() };
    let mut names = Vec::new();
    for setting in risky_git_settings(&text, 0) {
        let setting = folded(setting.as_bytes()).replace(['"', '!'], "");
        match setting.split_once('=') {
            // The hooks of husky are in `_`, and run the files next to that.
            Some((key, dir)) if key.contains("hookspath") => {
                names.push(format!("{}/", dir.trim().trim_end_matches(['/', '_'])))
            }
            Some((_, words)) => names.extend(words.split_whitespace().map(str::to_owned)),
            None => {}
        }
    }
    names.extend(vfs.read_link(&hooks).map(|dir| format!("{}/", folded(&dir).trim_end_matches('/'))));
    for (name, _) in
        vfs.list(Some(&hooks)).into_iter().flatten().filter(|(_, stat)| stat.kind == Kind::Symlink)
    {
        names.extend(
            RelPath::under(Some(&hooks), &name)
                .ok()
                .and_then(|link| vfs.read_link(&link).ok())
                .map(|it| folded(&it)),
        );
    }
    names
        .iter()
        .map(|it| {
            it.trim_start_matches("./").trim_start_matches("../").trim_start_matches(".git/").to_owned()
        })
        .collect()
}

/// Whether git may read the settings and hooks of a directory. That of a submodule gets its `HEAD` last.
fn is_git_dir(vfs: &impl Vfs, dir: Option<&RelPath>) -> bool {
    let has_head = || RelPath::under(dir, b"HEAD").is_ok_and(|it| vfs.stat(&it).is_ok());
    dir.is_some_and(is_in_dot_git) || has_head()
}

/// Returns whether a path is a `.git`, or inside one and not among its refs, which can have any name. A folder judges
/// the hooks and settings there even before their directory has a `HEAD`.
#[must_use]
pub fn is_in_dot_git(path: &RelPath) -> bool {
    let mut inner = path.components().map(folded).skip_while(|name| name != ".git").peekable();
    inner.peek().is_some() && inner.all(|name| name != "refs")
}

/// Returns what could run if `file` were at `path`, which is at or below the entry `control` of a git directory.
fn risks(vfs: &impl Vfs, control: &RelPath, path: &RelPath, file: &RelPath) -> Vec<String> {
    if let Ok(Stat { kind: Kind::Dir, .. }) | Err(VfsError::NotFound | VfsError::NotDirectory) =
        vfs.stat(file)
    {
        return Vec::new();
    }
    // A link, or a file that cannot be read, equals no other.
    let Some(text) = read_whole(vfs, file, CONFIG_MAX) else { return vec![file.to_string()] };
    risks_of_text(control, path, &text, &|dir| is_git_dir(vfs, dir))
}

/// Returns whether git could run a program because of a file in the git directory `root`. Without the `text`,
/// returns whether that depends on it.
#[must_use]
pub fn git_may_run(root: &RelPath, path: &RelPath, text: Option<&[u8]>) -> bool {
    let inner =
        Vec::from_iter(path.ancestors().chain([path.clone()]).filter(|it| it != root && root.holds(it)));
    let is_ref = inner.first().is_some_and(|top| matches!(top.name(), b"refs" | b"logs"));
    let is_inside = |dir: Option<&RelPath>| dir.is_some_and(|dir| root.holds(dir));
    let is_risky =
        |control| text.is_none_or(|text| !risks_of_text(control, path, text, &is_inside).is_empty());
    !is_ref && inner.iter().filter(|it| GIT_CONTROLS.contains(&&*folded(it.name()))).any(is_risky)
}

fn risks_of_text(
    control: &RelPath,
    path: &RelPath,
    text: &[u8],
    is_git_dir: &dyn Fn(Option<&RelPath>) -> bool,
) -> Vec<String> {
    let lines = || text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let name = folded(path.name());
    let is_risky = match (&*folded(control.name()), &*name) {
        ("hooks", _) => path != control && !name.ends_with(".sample"),
        ("rebase-merge", "git-rebase-todo") => {
            lines().any(|line| line.starts_with(b"x") || line.starts_with(b"exec"))
        }
        ("rebase-merge", name) => name == "strategy" && text.contains(&b'/'),
        _ if path != control => false,
        ("commondir", _) => {
            let main = path.parent().and_then(|it| it.parent()).map(|it| it.parent());
            text.trim_ascii_end() != b"../.." || !main.is_some_and(|main| is_git_dir(main.as_ref()))
        }
        _ => return risky_git_settings(text, path.ancestors().count()),
    };
    Vec::from_iter(is_risky.then(|| text.escape_ascii().to_string()))
}
