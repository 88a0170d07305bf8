//! The questions and news of the page while a device joins.

use std::os::unix::fs::symlink;

use super::{Page, audit, go, open, run, secret};
use crate::lab::{Lab, Pair, arrives};

#[test]
fn a_join_into_a_folder_with_files_asks_and_prefers_a_new_subfolder() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[]);
    let Some(mut page) = open(&lab, &pair.setups[1]) else { return };
    let (recipes, mine) = (lab.folder("recipes", &[("soup", "hot")]), lab.folder("mine", &[("<b>tax", "1")]));
    let invited = run(&lab, &pair.setups[0], &["share", recipes.to_str().unwrap()]);
    for (key, result) in [("Escape", "Nothing was sent"), ("Enter", "Its folder is")] {
        go(&mut page, "//a[.='Join a folder']", "Join a folder");
        page.fill("Code or invitation", invited["invitation"].as_str().unwrap());
        page.fill("Put it into this folder", mine.to_str().unwrap());
        page.key("Enter");
        page.shows("<b>tax");
        audit(&mut page);
        page.key(key);
        page.says(result);
    }
    arrives(&mine.join("recipes/soup"), "hot");
    assert!(!mine.join(".cosync").exists());
}

#[test]
fn an_own_device_may_manage_and_the_dialog_says_that_it_has_joined() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    go(&mut page, "//a[.='Share a folder']", "Share a folder");
    page.fill("Folder", lab.folder("photos", &[]).to_str().unwrap());
    page.click("//label[contains(., 'My own')]");
    page.press("//button[.='Share']");
    let invitation = secret(&mut page);
    page.shows("behind another router");
    run(&lab, &pair.setups[1], &["join", &invitation, lab.path("copy").to_str().unwrap()]);
    page.shows("has joined.");
    page.wait("!document.querySelector('dialog .secret')");
    assert_eq!(run(&lab, &pair.setups[1], &["status", "-s", "photos"])["spaces"][0]["access"], "manage");
}

#[test]
fn the_start_with_the_machine_is_switched_and_leaves_cosync_running() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[]);
    let Some(mut page) = Page::start(&lab) else { return };
    let home = lab.folder("home", &[]);
    ["systemctl", "loginctl"].iter().for_each(|tool| symlink("/bin/true", home.join(tool)).unwrap());
    let mut web = pair.setups[0].client(&["web", "--no-browser"]);
    let link = web.env("PATH", &home).env("XDG_CONFIG_HOME", &home).output().unwrap().stdout;
    page.visit(String::from_utf8(link).unwrap().trim());
    let unit = home.join("systemd/user/cosync.service");
    page.press("//button[.='Start with this machine']");
    page.says("cosync runs now");
    assert!(unit.exists());
    go(&mut page, "//nav//a[.='Settings']", "Settings");
    page.press("//button[.='Do not start with this machine']");
    page.shows("sync ends at a restart");
    assert!(!unit.exists());
    assert_eq!(run(&lab, &pair.setups[0], &["down"])["reply"], "done");
}
