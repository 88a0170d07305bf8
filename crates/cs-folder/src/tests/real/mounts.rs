//! Mounts in a folder that do not answer.

use std::path::PathBuf;
use std::process::Command;

use super::*;

const MAY_MOUNT: &str = "unshare -m true && test -w /dev/fuse";

/// A FUSE mount whose program has ended. Each call for it fails with `ENOTCONN`.
struct DeadMount(PathBuf);

impl DeadMount {
    fn at(real: &Real, place: &str) -> Self {
        let mode = if real.root().join(place).is_dir() { 40000 } else { 100000 };
        let options = format!("fd=3,rootmode={mode},user_id=0,group_id=0");
        real.sh(&format!("mount -i -t fuse -o {options} dead {place} 3<>/dev/fuse"));
        Self(real.root().join(place))
    }
}

impl Drop for DeadMount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

#[test]
fn a_dead_mount_is_a_problem_of_its_own_path_and_deletes_nothing() {
    if lacks(MAY_MOUNT) {
        return;
    }
    let (mut a, mut b) = (Real::new(), Real::new());
    a.sh("mkdir -p remote d/remote ignored; echo 1 >remote/hidden; echo 1 >d/gone; echo ignored/ >.cosyncignore");
    b.take(&a.scan(), &mut a);
    let mounts = ["remote", "d/remote", "ignored"].map(|place| DeadMount::at(&a, place));
    a.sh("echo 2 >new; echo 2 >d/new; rm d/gone");
    assert_eq!(names(&a.scan()), ["d/gone", "d/new", "new"]);
    let problems = ["d/remote", "remote"].map(|name| (path(name), Why::OtherFileSystem));
    assert_eq!(a.problems(), problems);
    a.folder.scan(Scope::Paths([path("remote")].into()), unix_ms(), &mut |it| panic!("{it:?}")).unwrap();
    assert_eq!(a.problems(), problems);
    drop(mounts);
    assert_eq!((a.scan(), a.problems()), (vec![], vec![]));
}

#[test]
fn an_ignore_file_without_a_stat_stops_the_sending_next_to_it() {
    if lacks(MAY_MOUNT) {
        return;
    }
    let mut a = Real::new();
    a.sh("mkdir d; echo secret >d/.cosyncignore; echo 1 >d/secret");
    let _mount = DeadMount::at(&a, "d/.cosyncignore");
    assert_eq!(names(&a.scan()), ["d"]);
    assert!(a.problems().contains(&(path("d/secret"), Why::UnusableRules)));
}
