//! The list of old versions of cs-folder, which users and crashes can change.

use cs_folder::{MemVfs, RelPath, count_old_files, version_of_document};
use data_encoding::HEXLOWER;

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

/// A line without versions, and one with two versions and an escaped path.
pub fn kept_list_seeds() -> Vec<Vec<u8>> {
    let id = HEXLOWER.encode(version_of_document([1; 32]).as_bytes());
    vec![
        format!("0000000000000001 5 - a\n000000000000002a 1790000000000 {id},{id} b/100%25 c\n").into_bytes(),
    ]
}
