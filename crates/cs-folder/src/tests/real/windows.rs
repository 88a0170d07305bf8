//! Names, attributes and open files of Windows.

use std::os::windows::fs::{MetadataExt, OpenOptionsExt};
use std::os::windows::process::CommandExt;

use windows_sys::Win32::Storage::FileSystem::FILE_SHARE_READ;

use super::*;

const IN_USE: Why = Why::Disk(VfsError::InUse);

fn write(real: &Real, at: &str, text: &str) {
    fs::write(real.root().join(at), text).expect("a disk");
}

fn read(real: &Real, at: &str) -> String {
    fs::read_to_string(real.root().join(at)).expect("it is there")
}

/// Applies an empty file, and returns why it was refused.
fn refusal(real: &mut Real, at: &str) -> Option<Why> {
    let content = Content::File { size: 0, exec: false, mtime_ns: 0, chunks: ChunkList::Inline(Vec::new()) };
    real.folder.apply(&path(at), &content, &[Version::from_bytes([1; 32])], unix_ms()).expect("a disk");
    real.folder.flush(unix_ms()).expect("a disk");
    real.folder.problems().find(|(other, _)| **other == path(at)).map(|(_, why)| why)
}

#[test]
fn a_tree_arrives_through_edits_renames_and_deletions() {
    let (mut a, mut b) = (Real::new(), Real::new());
    fs::create_dir_all(a.root().join("dir/empty")).expect("a disk");
    fs::write(a.root().join("dir/large"), noise(1, 1 << 20)).expect("a disk");
    ["日本 é", "edited", "lower"].iter().for_each(|name| write(&a, name, name));
    b.take(&a.scan(), &mut a);
    assert_same(&a, &b);
    let mtime = |real: &Real| fs::metadata(real.root().join("dir/large")).expect("there").last_write_time();
    assert_eq!(mtime(&a), mtime(&b));
    assert_eq!((a.scan(), b.scan()), (Vec::new(), Vec::new()));

    write(&a, "edited", "again");
    for (from, to) in [("dir", "moved"), ("lower", "aside"), ("aside", "LOWER")] {
        fs::rename(a.root().join(from), a.root().join(to)).expect("a disk");
    }
    a.folder.renames.begin_scan(&mut a.folder.index, false, unix_ms()).expect("an index");
    let mut changes = a.scan();
    let renames = a.folder.renames.take(&a.folder.vfs, &mut a.folder.index).expect("an index");
    assert!(renames.iter().any(|it| (&it.from, &it.to) == (&path("lower"), &path("LOWER"))), "{renames:?}");
    changes.sort_by_key(|change| change.content != Content::Deleted);
    b.take(&changes, &mut a);
    assert_same(&a, &b);
    assert!(b.folder.vfs().free_bytes().is_some_and(|free| free > 0));
}

#[test]
fn no_name_of_a_peer_leads_out_of_the_folder_or_to_a_device() {
    let mut a = Real::new();
    let outside = format!(r"{}\out", a.dir.path().display());
    for name in
        [r"..\out", &outside, r".cosync\in", ".cosync./in", ".cosync::$INDEX_ALLOCATION/in", "nul", "a "]
    {
        assert_eq!(refusal(&mut a, name), Some(Why::Disk(VfsError::NameRefused)), "{name}");
        let place = path(name).place_in(&a.root());
        assert_eq!(RelPath::inside(&a.root(), &place).map(|it| Traits::WINDOWS.allows(&it)), Some(true));
    }
    assert_eq!(refusal(&mut a, ".COSYNC/in"), Some(Why::Reserved));
    assert!(!a.dir.path().join("out").exists() && !a.root().join(".cosync/in").exists());
    assert_eq!(a.scan(), []);
}

#[test]
fn a_short_name_does_not_find_the_directory_that_has_it() {
    let mut a = Real::new();
    let mut ask = std::process::Command::new("cmd");
    let said = ask.raw_arg("/c dir /x /a").current_dir(a.root()).output().expect("Windows has it").stdout;
    let said = String::from_utf8_lossy(&said);
    let line = said.lines().find(|line| line.ends_with(RESERVED)).expect("it is listed");
    // A volume may be set to make no short names.
    if let Some(short) = line.split_whitespace().find(|word| word.contains('~')) {
        assert!(a.root().join(short).join("folder").exists(), "{said}");
        let marker = format!("{short}/folder");
        assert_eq!(a.folder.vfs().stat(&path(&marker)), Err(VfsError::NotFound));
        for name in [short, &marker] {
            assert_eq!(refusal(&mut a, name), Some(Why::Disk(VfsError::NameRefused)), "{name}");
        }
    }
    assert_eq!(refusal(&mut a, "OLD~1/NOTES~1.TXT"), None);
    assert_eq!(refusal(&mut a, "old~1/other"), Some(Why::NameCollision));
    assert_eq!(a.scan(), []);
}

#[test]
fn a_read_only_file_is_replaced_and_removed_and_keeps_its_attribute() {
    let (mut a, mut b) = (Real::new(), Real::new());
    write(&a, "x", "one");
    b.take(&a.scan(), &mut a);
    let file = b.root().join("x");
    let mut rights = fs::metadata(&file).expect("there").permissions();
    rights.set_readonly(true);
    fs::set_permissions(&file, rights).expect("a disk");
    assert_eq!(b.scan(), []);
    write(&a, "x", "two");
    b.take(&a.scan(), &mut a);
    assert_eq!(read(&b, "x"), "two");
    assert!(fs::metadata(&file).expect("there").permissions().readonly());
    assert_eq!(b.folder.vfs().remove_file(&path("x")), Ok(()));
    assert!(!file.exists());
}

#[test]
fn a_file_that_a_program_holds_open_is_reported_and_synced_afterwards() {
    let (mut a, mut b) = (Real::new(), Real::new());
    let hold = |real: &Real, share| {
        fs::File::options().read(true).share_mode(share).open(real.root().join("x")).expect("it is there")
    };
    write(&a, "x", "one");
    let held = hold(&a, 0);
    assert_eq!(a.scan(), []);
    assert_eq!(a.folder.problems().collect::<Vec<_>>(), [(&path("x"), IN_USE)]);
    drop(held);
    b.take(&a.scan(), &mut a);

    let held = hold(&b, FILE_SHARE_READ);
    write(&a, "x", "two");
    b.take(&a.scan(), &mut a);
    assert_eq!(b.folder.problems().collect::<Vec<_>>(), [(&path("x"), IN_USE)]);
    assert!(b.folder.vfs().is_in_use(&path("x")) && read(&b, "x") == "one");
    drop(held);
    assert_eq!(b.scan(), []);
    assert!(!b.folder.vfs().is_in_use(&path("x")) && read(&b, "x") == "two");
    assert_eq!(b.folder.problems().count(), 0);
}

#[test]
fn a_private_directory_can_be_used_by_its_user() {
    let temp = tempfile::tempdir().expect("a temporary directory");
    let dir = temp.path().join("state").join("keys");
    system::create_private(&dir).and_then(|()| system::create_private(&dir)).expect("a disk");
    system::write_private(&dir.join("key"), b"secret").expect("a disk");
    assert_eq!(fs::read(dir.join("key")).expect("it is there"), b"secret");
}
