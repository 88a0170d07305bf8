//! Finds the settings of git that may run a program.
//!
//! Only the plain syntax that git itself writes is read. Git could read any other text in another way,
//! so all of such a file counts as one risky setting.

/// The settings that name no program and no file with further settings, by section (git-config(1)).
#[rustfmt::skip]
const HARMLESS: [(&str, &str); 24] = [
    ("branch", "remote pushremote merge rebase description sort autosetupmerge autosetuprebase vscode-merge-base"),
    ("checkout", "defaultremote guess"),
    ("color", "ui branch diff status"),
    ("commit", "gpgsign verbose cleanup"),
    ("core", "repositoryformatversion filemode bare logallrefupdates ignorecase precomposeunicode symlinks autocrlf \
              eol safecrlf quotepath longpaths abbrev compression commitgraph multipackindex splitindex \
              untrackedcache sparsecheckout sparsecheckoutcone trustctime checkstat whitespace"),
    ("diff", "algorithm renames renamelimit colormoved"),
    ("extensions", "objectformat refstorage worktreeconfig partialclone relativeworktrees"),
    ("feature", "manyfiles"),
    ("fetch", "prune prunetags writecommitgraph"),
    ("gc", "auto autodetach autopacklimit"),
    ("gui", "geometry wmstate"),
    ("index", "version sparse skiphash"),
    ("init", "defaultbranch"),
    ("lfs", "repositoryformatversion access locksverify"),
    ("maintenance", "auto strategy"),
    ("merge", "ff conflictstyle"),
    ("pull", "ff rebase"),
    ("push", "default autosetupremote followtags"),
    ("rebase", "autostash autosquash updaterefs"),
    ("remote", "url pushurl fetch push mirror prune tagopt promisor partialclonefilter pushdefault gh-resolved"),
    ("rerere", "enabled autoupdate"),
    ("submodule", "url active branch recurse"),
    ("tag", "gpgsign sort"),
    ("user", "name email signingkey"),
];

/// Returns the settings in a file of git that are not known to be harmless, each after its section.
/// `depth` is the number of directories above that file in the folder.
#[must_use]
pub fn risky_git_settings(text: &[u8], depth: usize) -> Vec<String> {
    read_plain(text, depth).unwrap_or_else(|| vec![text.escape_ascii().to_string()])
}

/// Returns the sections of a file with their harmless settings. Lines that are not plain are left out.
#[must_use]
pub fn harmless_git_settings(text: &[u8], depth: usize) -> String {
    let (mut part, mut header, mut is_continued) = (String::new(), String::new(), false);
    for line in String::from_utf8_lossy(text).lines().map(str::trim_ascii) {
        if std::mem::replace(&mut is_continued, line.ends_with('\\')) {
            continue;
        }
        let is_header = line.starts_with('[');
        if is_header {
            header = format!("{line}\n");
        }
        let setting = if is_header { String::new() } else { format!("\t{line}\n") };
        if risky_git_settings([&*header, &setting].concat().as_bytes(), depth).is_empty() {
            part.push_str(if is_header { &header } else { &setting });
        }
    }
    debug_assert_eq!(risky_git_settings(part.as_bytes(), depth), [""; 0]);
    part
}

fn read_plain(text: &[u8], depth: usize) -> Option<Vec<String>> {
    let mut risky = Vec::new();
    let mut header = "";
    for line in str::from_utf8(text).ok()?.lines().map(str::trim_ascii) {
        if line.ends_with('\\') || line.contains(|it: char| it.is_control() && it != '\t') {
            return None;
        } else if let Some(rest) = line.strip_prefix('[') {
            header = rest.strip_suffix(']').filter(|it| !it.contains(['[', ']', '\\']))?;
        } else if !line.is_empty() && !line.starts_with(['#', ';']) && !is_harmless(header, line, depth) {
            risky.push(format!("[{header}] {line}"));
        }
    }
    Some(risky)
}

fn is_harmless(header: &str, line: &str, depth: usize) -> bool {
    let section = header.split(' ').next().unwrap_or_default().to_ascii_lowercase();
    let (key, value) = line.split_once('=').unwrap_or((line, ""));
    let key = key.trim_ascii().to_ascii_lowercase();
    let value = value.replace('"', "");
    let value = value.trim_ascii();
    if (&*section, &*key) == ("core", "worktree") {
        // Submodules have it. A checkout must not write outside the folder, or into a git directory.
        let down = value.trim_start_matches("../");
        let is_plain =
            |name: &str| !name.is_empty() && !name.starts_with(['.', '~']) && !name.contains([':', '\\']);
        return (1..=depth).contains(&((value.len() - down.len()) / 3)) && down.split('/').all(is_plain);
    }
    // An address such as `ext::COMMAND` names a helper program (gitremote-helpers(7)).
    !value.contains("::")
        && HARMLESS.iter().any(|(name, keys)| *name == section && keys.split(' ').any(|known| known == key))
}
