//! Settings, options of a space, the backup, and a lost device. These tests are long, and run only
//! with `COSYNC_FULL`.

use std::fs;

use cs_proto::api::Access;
use cs_sim::sample_or_full;
use cs_tests::real::until;
use serde_json::json;

use super::{audit, escape, go, go_to_tab, link, open, run, secret};
use crate::lab::{LIMIT, Lab, Pair, arrives, rests};

fn full_lab() -> Option<Lab> {
    sample_or_full(false, true).then(Lab::new)
}

#[test]
fn settings_rules_and_limits_change_and_the_device_frees_fetches_and_leaves() {
    let Some(lab) = full_lab() else { return };
    lab.folder("folder-a/films", &[("one", "film")]);
    let pair = Pair::in_sync(&lab, &[]);
    let (setup, folder) = (&pair.setups[0], &pair.folders[0]);
    let Some(mut page) = open(&lab, setup) else { return };
    go_to_tab(&mut page, "Options");
    page.fill("Pattern", "*.log");
    page.key("Enter");
    page.says("no longer syncs");
    arrives(&pair.folders[1].join(".cosyncignore"), "*.log\n");
    page.fill("Keepers (with 4+2, any 2 of 6 may fail)", "2+1");
    page.key("Enter");
    page.says("2+1");
    assert_eq!(run(&lab, setup, &["policy"])["policies"][0]["value"], "2+1");
    audit(&mut page);
    page.press("//button[.='Free up space']");
    page.says("Freed 1 file");
    assert!(!folder.join("films/one").exists());
    page.press("//button[.='Keep on this device']");
    page.says("on its way");
    arrives(&folder.join("films/one"), "film");

    go(&mut page, "//nav//a[.='Settings']", "Settings");
    page.fill("To this rate", "fast");
    page.key("Enter");
    page.says("a rate is a number and a unit");
    page.fill("To this rate", "2 MB/s");
    page.key("Enter");
    page.says("The limit is set.");
    assert_eq!(run(&lab, setup, &["limit"])["limits"][0]["rate"], 2_000_000);
    audit(&mut page);
    page.focus("//select[@name='node.role']");
    (0..2).for_each(|_| page.key("ArrowDown"));
    page.press("//button[.='Save settings']");
    page.says("apply after a restart");
    page.press("//button[.='Restart cosync']");
    page.says("cosync has restarted.");
    assert_eq!(run(&lab, setup, &["net"])["role"], "hub");

    // The other device may only write, so it must take over to shut the first one out.
    page.visit(&link(&lab, &pair.setups[1]));
    go(&mut page, "//nav//a[.='Devices']", "Devices");
    page.press("//a[.='Lost?']");
    rests(&pair.nodes[1]);
    page.press("//button[.='Take over without it…']");
    page.press("//dialog//button[.='Yes']");
    page.shows("get no more changes");
    escape(&mut page);
    go_to_tab(&mut page, "Options");
    page.fill("Place on the disk", "~/moved");
    page.press("//button[.='Move']");
    page.says("The space is in");
    page.press("//button[.='Leave']");
    page.press("//dialog//button[.='Leave']");
    page.shows("Welcome to cosync");
    assert!(pair.nodes[1].space().is_none() && lab.path("home/moved/films/one").exists());
    // A service manager would take a node with another process for stopped.
    let [mut node, _] = pair.nodes;
    assert!(!node.has_ended());
}

#[test]
fn a_server_and_a_keeper_are_added_and_the_backup_is_verified_with_a_recovery_key() {
    let Some(lab) = full_lab() else { return };
    let [device, server, keeper] = ["a", "server", "keeper"].map(|name| lab.setup(name));
    let nodes = [device.up().unwrap(), keeper.up().unwrap()];
    nodes[0].share(&lab.folder("notes", &[("plan.txt", "text")]), Access::Write).unwrap();
    let (_server, served) = server.start(&["--json", "serve", "--room", "1GB"]).unwrap();
    let served: serde_json::Value = serde_json::from_str(&served).unwrap();
    let Some(mut page) = open(&lab, &device) else { return };
    page.shows("1 file has no other copy yet");
    go(&mut page, "//nav//a[.='Backup']", "Backup");
    page.press("//button[.='Verify now']");
    page.shows("The backup is not complete");
    escape(&mut page);
    page.fill("The token of the server", served["line"].as_str().unwrap());
    page.key("Enter");
    page.says("is a server of this device now");

    page.press("//button[.='Make a recovery key']");
    let key = secret(&mut page);
    assert!(key.starts_with("cosync-recovery:"), "{key}");
    audit(&mut page);
    page.value("window.print = () => (window.isPrinted = true); null");
    page.press("//button[.='Print']");
    page.wait("window.isPrinted");
    page.call("Emulation.setEmulatedMedia", json!({ "media": "print" }));
    let is_shown = "['dialog .qr', 'dialog .secret code', 'main'].map((it) => document.querySelector(it).checkVisibility())";
    assert_eq!(page.value(is_shown), json!([true, true, false]));
    page.screen(1200, "light");
    escape(&mut page);

    page.shows("Also on the keepers.");
    audit(&mut page);
    page.press("//button[.='Verify now']");
    page.shows("The backup is verified");
    page.shows("has proved");
    escape(&mut page);

    page.press("//button[.='Invite a keeper']");
    let invitation = secret(&mut page);
    page.visit(&link(&lab, &keeper));
    go(&mut page, "//a[.='Store a backup']", "Store a backup");
    page.fill("Code or invitation", &invitation);
    page.fill("Disk space that it may use", "1 GB");
    page.fill("Store it in this folder", "~/vault");
    page.key("Enter");
    page.says("now stores the space");
    assert!(nodes[1].space().unwrap().keeps.is_some() && lab.path("home/vault").is_dir());

    // A new device finds the keepers by the addresses in the key.
    let spare = lab.setup("spare");
    let _spare = spare.up().unwrap();
    page.visit(&link(&lab, &spare));
    go(&mut page, "//a[.='Recover from a backup']", "Recover from a backup");
    page.fill("Recovery key", &key);
    page.fill("Put the files into this folder", "~/back");
    page.press("//button[.='Recover']");
    arrives(&lab.path("home/back/plan.txt"), "text");
}

#[test]
fn a_lost_creator_is_shut_out_with_the_device_that_it_admitted_and_another_one_follows() {
    let Some(lab) = full_lab() else { return };
    let names = ["lost", "owner", "stranger", "other"];
    let setups = names.map(|name| lab.setup(name));
    let [lost, owner, stranger, other] = setups.each_ref().map(|setup| setup.up().unwrap());
    let folder = lab.folder("notes", &[("x", "1")]);
    owner.join(&lost.share(&folder, Access::Manage).unwrap().invitation, &lab.path("1")).unwrap();
    stranger.join(&lost.share(&folder, Access::Write).unwrap().invitation, &lab.path("2")).unwrap();
    arrives(&lab.path("1/x"), "1");
    other.join(run(&lab, &setups[1], &["invite"])["invitation"].as_str().unwrap(), &lab.path("3")).unwrap();
    arrives(&lab.path("3/x"), "1");
    assert!(until(LIMIT, || owner.space().filter(|space| space.in_sync_with == 3)).is_some());
    let ids = [&lost, &stranger].map(|node| node.status().unwrap().node);
    run(&lab, &setups[1], &["name", &ids[0], "laptop"]);
    drop((lost, stranger));
    rests(&owner);

    let Some(mut page) = open(&lab, &setups[1]) else { return };
    go(&mut page, "//nav//a[.='Devices']", "Devices");
    audit(&mut page);
    go(&mut page, "//a[.='laptop']", "laptop");
    audit(&mut page);
    page.press("//button[.='Shut out']");
    page.press("//dialog//button[.='Shut out']");
    page.press("//dialog[contains(., 'has admitted')]//button[.='Yes']");
    page.press("//dialog[contains(., 'Take over?')]//button[.='Yes']");
    let code = page.wait("document.querySelector('dialog')?.innerText.match(/cosync follow (\\S+)/)?.[1]");
    let members = run(&lab, &setups[1], &["who"])["members"].take();
    let has_access = |it: &&serde_json::Value| it["access"] != "none";
    assert!(
        members
            .as_array()
            .unwrap()
            .iter()
            .filter(has_access)
            .all(|it| ids.iter().all(|id| it["node"] != **id)),
        "{members}"
    );

    page.visit(&link(&lab, &setups[3]));
    page.shows("asks to take over");
    page.fill("Code", code.as_str().unwrap());
    page.key("Enter");
    page.says("continues under");
    fs::write(lab.path("1/y"), "2").unwrap();
    arrives(&lab.path("3/y"), "2");
}
