//! The files of cs-folder that users and crashes can change: ignore rules, the list and the packs
//! of old versions, and the refs and index of a git repository. Also the versions that peers send.

use cs_folder::ignore::{LOCAL_IGNORE_FILE, Patterns, read_git_index, take_over_stignore};
use cs_folder::{
    ChunkKey, ChunkList, ChunkRef, Content, FileVersion, Folder, Index, MemVfs, Options, RelPath, Retention,
    Scope, Version, Vfs, count_old_files, harmless_git_settings, is_pack, packed_refs, risky_git_settings,
    version_of_document,
};
use data_encoding::HEXLOWER;

use crate::Target;
use crate::laws::{bytes_of, one_encoding};

pub(crate) const TARGETS: &[Target] = &[
    Target::new("folder_file_version", file_version, file_version_seeds),
    Target::new("folder_git_config", git_config, git_config_seeds),
    Target::new("folder_git_index", git_index, git_index_seeds),
    Target::new("folder_ignore", ignore, ignore_seeds),
    Target::new("folder_kept_list", kept_list, kept_list_seeds),
    Target::new("folder_lists", lists, lists_seeds),
    Target::new("folder_pack", pack, pack_seeds),
    Target::new("folder_packed_refs", git_refs, git_refs_seeds),
];

/// Judges the settings of a repository. No text hides a program that follows it, or has one in its harmless part.
pub fn git_config(bytes: &[u8]) -> bool {
    assert!(!risky_git_settings(&[bytes, b"\n[core]\npager = x\n"].concat(), 3).is_empty());
    assert!(risky_git_settings(harmless_git_settings(bytes, 3).as_bytes(), 3).is_empty());
    risky_git_settings(bytes, 3).is_empty()
}

/// The settings of a submodule.
pub fn git_config_seeds() -> Vec<Vec<u8>> {
    vec![b"[core]\n\tbare = false\n\tworktree = ../../../a\n# b\n[remote \"c\"]\n\turl = d:e\n".to_vec()]
}

/// Reads the index of a repository, whole or not at all.
pub fn git_index(bytes: &[u8]) -> bool {
    let mut paths = 0;
    let is_read = read_git_index(bytes, &mut |path, _| paths += path.len()).is_some();
    assert!(paths <= if is_read { 16 * bytes.len() } else { 0 });
    is_read
}

/// An index of version 2 and one of version 4, each with the path `a` and a shared index.
pub fn git_index_seeds() -> Vec<Vec<u8>> {
    let index = |version: u8, path: &[u8]| {
        let entry = [&[1; 60][..], &[0, 1], path].concat();
        [b"DIRC\0\0\0", &[version, 0, 0, 0, 1][..], &entry, b"link\0\0\0\x14", &[2; 40]].concat()
    };
    vec![index(2, b"a\0"), index(4, b"\0a\0")]
}

/// Reads rules in the syntax of git and of Syncthing. Accepts them if they can be taken over.
pub fn ignore(bytes: &[u8]) -> bool {
    let path = |name: &str| RelPath::new(name).expect("a plain name");
    let text = String::from_utf8_lossy(bytes);
    for patterns in [Patterns::parse(text.lines()), Patterns::with_alternatives(&text)] {
        patterns.covers(&path("a/b/\u{e9}.txt"), false);
    }
    let vfs = MemVfs::new();
    assert!(vfs.put(&path(".stignore"), bytes) && vfs.put(&path("a/b/c"), b"c"));
    let is_taken = take_over_stignore(&vfs).is_ok();
    let rules = vfs.get(&path(LOCAL_IGNORE_FILE));
    assert_eq!(rules.is_some(), is_taken, "a refusal writes nothing");
    assert_eq!(take_over_stignore(&vfs).is_ok(), is_taken);
    assert_eq!(vfs.get(&path(LOCAL_IGNORE_FILE)), rules, "the same rules are added once");
    is_taken
}

/// Lines with each prefix and each wildcard.
pub fn ignore_seeds() -> Vec<Vec<u8>> {
    vec![b"// c\n#include a/b/c\n(?d)(?i)!b?\n!/a/b\n*.{x,y}\na**[!c-e]/\n\\[\n*\n".to_vec()]
}

/// Reads a list next to one kept file. Accepts it if it names that file as the text of a document.
pub fn kept_list(bytes: &[u8]) -> bool {
    let vfs = MemVfs::new();
    let put = |name: &str, bytes: &[u8]| {
        assert!(vfs.put(&RelPath::new(format!(".cosync/kept/{name}")).expect("a plain name"), bytes))
    };
    put("000000000000002a", b"old");
    put("list", &[bytes, b"\n000000000000002a 1 - file\n"].concat());
    assert_eq!(count_old_files(&vfs), 1, "earlier lines spoil the last one");
    put("list", bytes);
    count_old_files(&vfs) == 0
}

/// Opens a folder with these bytes as its lists of private, damaged and ignored files. Accepts them if a file stays
/// private.
pub fn lists(bytes: &[u8]) -> bool {
    let vfs = MemVfs::new();
    let lists = [".cosync/private", ".cosync/damage", ".cosync/ignored"].map(|name| (name, bytes));
    for (name, bytes) in lists.into_iter().chain([("a", &b"text"[..])]) {
        assert!(vfs.put(&RelPath::new(name).expect("a plain name"), bytes));
    }
    let options =
        Options { chunk_key: ChunkKey::new([1; 32]), marker: [2; 16], retention: Retention::default() };
    let index = Index::in_memory().expect("it needs no disk");
    let mut folder = Folder::adopt(vfs, index, options).expect("no list keeps a folder closed");
    let changed = folder.scan(Scope::All, 0, &mut drop).expect("no list stops a scan").changed;
    assert_eq!(changed == 0, folder.private_paths().any(|path| path.as_bytes() == b"a"));
    changed == 0
}

/// A private path, which is also the key of a record of damage, and each kind of row of the ignored paths.
pub fn lists_seeds() -> Vec<Vec<u8>> {
    let mut seed = b"pa\0\x01".to_vec();
    Content::Dir.encode(&mut seed);
    vec![seed, b"pa\0m0\0fb\0dc\0i7 9 b".to_vec()]
}

/// Reads a pack of old versions. No prefix of a pack is one.
pub fn pack(bytes: &[u8]) -> bool {
    let is_accepted = is_pack(bytes);
    assert!(!is_accepted || !is_pack(&bytes[..bytes.len() / 2]), "half of a pack is accepted");
    is_accepted
}

/// The pack with the bases of two texts.
pub fn pack_seeds() -> Vec<Vec<u8>> {
    let (vfs, path) = (MemVfs::new(), |name: &str| RelPath::new(name).expect("a plain name"));
    assert!(vfs.put(&path("a"), b"one\n") && vfs.put(&path("b"), &[b'x'; 5000]));
    let options =
        Options { chunk_key: ChunkKey::new([1; 32]), marker: [2; 16], retention: Retention::default() };
    let make = || {
        let (mut folder, mut edits) = (Folder::open(vfs.clone(), Index::in_memory()?, options)?, Vec::new());
        folder.keep_bases()?;
        folder.scan(Scope::All, 0, &mut |edit| edits.push(edit))?;
        for edit in edits {
            folder.confirm(&edit.path, &edit.content, &[Version::from_bytes([3; 32])])?;
        }
        folder.copy_bases(0)
    };
    assert_eq!(make(), Ok(true));
    let dir = path(".cosync/kept/packs");
    let names = vfs.list(Some(&dir)).expect("it has a pack");
    names.iter().filter_map(|(name, _)| vfs.get(&RelPath::under(Some(&dir), name).ok()?)).collect()
}

/// A line without versions, and one with two versions and an escaped path.
pub fn kept_list_seeds() -> Vec<Vec<u8>> {
    let id = HEXLOWER.encode(version_of_document([1; 32]).as_bytes());
    vec![
        format!("0000000000000001 5 - a\n000000000000002a 1790000000000 {id},{id} b/100%25 c\n").into_bytes(),
    ]
}

/// Reads the `packed-refs` of a repository. Each name becomes a path, which must stay below `refs`.
pub fn git_refs(bytes: &[u8]) -> bool {
    let (refs, top) = (packed_refs(bytes), RelPath::new("refs").expect("a plain name"));
    assert!(refs.keys().all(|name| RelPath::new(name.as_slice()).is_ok_and(|path| top.holds(&path))));
    !refs.is_empty()
}

/// A header, and a tag with its target.
pub fn git_refs_seeds() -> Vec<Vec<u8>> {
    let id = "1f".repeat(20);
    vec![format!("# pack-refs with: peeled\n{id} refs/tags/a/b\n^{id}\n").into_bytes()]
}

/// Decodes a version of a file or directory, as a sealed operation contains it.
pub fn file_version(bytes: &[u8]) -> bool {
    if let Ok(version) = FileVersion::from_bytes(bytes) {
        if let Some((what, to)) = version.departure() {
            assert_eq!(version.clone().with_departure(what, &to), version);
        }
        if let Some(origin) = version.origin() {
            assert_eq!(version.clone().with_origin(&origin), version);
        }
    }
    one_encoding(bytes, FileVersion::from_bytes, |version| bytes_of(|out| version.encode(out)))
}

/// A file, a directory, a link and a removal.
pub fn file_version_seeds() -> Vec<Vec<u8>> {
    let path = || RelPath::new(b"notes/todo.md".to_vec()).expect("a path");
    let chunks =
        ChunkList::Inline(vec![ChunkRef { id: [1; 32], len: 10 }, ChunkRef { id: [2; 32], len: 20 }]);
    let contents = [
        Content::File { size: 30, exec: true, mtime_ns: -5, chunks },
        Content::File { size: 0, exec: false, mtime_ns: 5, chunks: ChunkList::Inline(Vec::new()) },
        Content::Dir,
        Content::Symlink { target: b"../elsewhere".to_vec() },
        Content::Deleted,
    ];
    contents.map(|content| bytes_of(|out| FileVersion::new(path(), content).encode(out))).to_vec()
}
