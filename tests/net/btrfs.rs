//! Folders on Btrfs, which has subvolumes and can clone files.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::process::Command;

use cs_proto::api::{Access, Request};
use cs_tests::real::{SmallDisk, fill, skipped};

use crate::lab::{Lab, arrives, become_equal};

#[test]
fn files_in_a_subvolume_are_created_replaced_deleted_and_restored() {
    let lab = Lab::new();
    let Some(disk) = SmallDisk::btrfs(lab.path("btrfs")).unwrap() else {
        return skipped("needs root, btrfs-progs and a kernel with Btrfs");
    };
    let (on_btrfs, other) = (disk.path(), lab.folder("other", &[]));
    assert!(
        Command::new("btrfs")
            .args(["-q", "subvolume", "create"])
            .arg(on_btrfs.join("sub"))
            .status()
            .unwrap()
            .success()
    );
    fill(&on_btrfs.join("sub/large"), 9 << 20, 1).unwrap();
    let (a, b) = (lab.setup("a").up().unwrap(), lab.setup("b").up().unwrap());
    b.join(&a.share(on_btrfs, Access::Write).unwrap().invitation, &other).unwrap();
    become_equal(on_btrfs, &other);

    // The new version begins as a clone of the old one. Neither old bytes nor its length may stay.
    let large = File::options().write(true).open(other.join("sub/large")).unwrap();
    large.write_all_at(&vec![0; 500_000], 1 << 20).and_then(|()| large.set_len(8 << 20)).unwrap();
    fs::write(other.join("sub/new"), "\0new").unwrap();
    symlink("new", other.join("sub/link")).unwrap();
    become_equal(on_btrfs, &other);

    fs::remove_file(other.join("sub/new")).unwrap();
    become_equal(on_btrfs, &other);
    b.ask(&Request::Restore { space: None, path: "sub/new".into(), version: None }).unwrap();
    arrives(&other.join("sub/new"), "\0new");
    become_equal(on_btrfs, &other);
    assert_eq!(a.space().unwrap().conflicts, 0);
}
