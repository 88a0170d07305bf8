//! The group and the access list that a directory passes on to new files.

use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

use super::*;

const HAS_LISTS: &str = "setfacl --version && test $(id -u) = 0";

/// Returns the owner, the group and the access list of a path.
fn rights(real: &Real, at: &str) -> String {
    real.sh(&format!("getfacl -n {at} | tail -n +2"))
}

/// Checks that the paths that arrive in `dir` get the rights of those that a program creates there.
fn assert_like_local(a: &mut Real, b: &mut Real, dir: &str) {
    a.sh(&format!("cd {dir}; mkdir sub; echo 1 >new; echo 1 >sub/new"));
    b.take(&a.scan(), a);
    b.sh(&format!("cd {dir}; mkdir local-sub; echo 1 >local; echo 1 >local-sub/new"));
    for (arrived, local) in [("new", "local"), ("sub", "local-sub"), ("sub/new", "local-sub/new")] {
        let [arrived, local] = [arrived, local].map(|name| rights(b, &format!("{dir}/{name}")));
        assert_eq!(arrived, local, "{dir}");
    }
    b.sh(&format!("rm -r {dir}/local*"));
    let time = format!("stat -c %y {dir}/new; cat {dir}/new");
    assert_eq!((b.sh(&time), b.scan()), (a.sh(&time), vec![]));
}

/// Returns two folders with a directory `d`. `setup` then changes the second one.
fn pair(setup: &str) -> (Real, Real) {
    let (mut a, mut b) = (Real::new(), Real::new());
    a.sh("mkdir d; echo 1 >d/old");
    b.take(&a.scan(), &mut a);
    b.sh(setup);
    (a, b)
}

#[test]
fn a_new_file_gets_the_list_and_the_group_of_its_directory() {
    if lacks(HAS_LISTS) {
        return;
    }
    for setup in [
        "setfacl -d -m u:4242:--- d",
        "setfacl -d -m g:4242:rwx,o::--- d",
        "setfacl -d -m g::---,o::--- d",
        "chgrp 4242 d; chmod g+s d",
        "setfacl -d -m u:4242:rwx,o::--- . .cosync/tmp; chgrp 4242 .cosync/tmp; chmod g+s .cosync/tmp",
    ] {
        let (mut a, mut b) = pair(setup);
        assert_like_local(&mut a, &mut b, "d");
    }
}

#[test]
fn a_new_file_gets_a_group_that_its_user_may_not_choose() {
    if lacks(HAS_LISTS) {
        return;
    }
    let (mut a, mut b) = pair("chgrp 4242 d; chmod g+s d; setfacl -d -m u:4243:r d");
    // Each thread has capabilities of its own (capabilities(7)).
    let test = move || {
        let mut sets = capabilities(None).expect("Linux has them");
        sets.effective.remove(CapabilitySet::CHOWN);
        set_capabilities(None, sets).expect("anybody may drop one");
        assert_like_local(&mut a, &mut b, "d");
    };
    std::thread::spawn(test).join().expect("the rights are equal");
}

#[test]
fn a_private_script_stays_private_and_executable_in_a_directory_with_a_list() {
    if lacks(HAS_LISTS) {
        return;
    }
    let (mut a, mut b) = pair("setfacl -d -m u:4242:rwx d");
    a.sh("echo 1 >d/key; chmod 700 d/key");
    b.take(&a.scan(), &mut a);
    assert_eq!(b.sh("stat -c %a d/key; getfacl -nE d/key | grep 4242"), "700\nuser:4242:rwx");
}

#[test]
fn a_replaced_file_gets_no_list_that_it_did_not_have() {
    if lacks(HAS_LISTS) {
        return;
    }
    let (mut a, mut b) = pair("setfacl -d -m u:4242:rwx d .cosync/tmp");
    let before = rights(&b, "d/old");
    a.sh("echo other >d/old");
    b.take(&a.scan(), &mut a);
    assert_eq!((rights(&b, "d/old"), b.sh("cat d/old")), (before, "other".to_owned()));
}
