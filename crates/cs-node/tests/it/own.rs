//! One answer on each of two devices makes them the user's own (NODE-160 to NODE-162).

use crate::harness::{LOCAL, Lab, Node, until, until_file};
use crate::web::Browser;

fn id(node: &Node) -> String {
    node.json(&["id"])["node"].as_str().unwrap().to_owned()
}

/// Waits until `device list` has exactly these devices.
fn until_own(node: &Node, expected: &[&Node]) {
    let mut expected = Vec::from_iter(expected.iter().map(|it| id(it)));
    expected.sort();
    until("the list of own devices", || {
        let listed = node.json(&["device", "list"]);
        let mut listed =
            Vec::from_iter(listed["devices"].as_array()?.iter().filter_map(|it| it["node"].as_str()));
        listed.sort_unstable();
        (listed == expected).then_some(())
    });
}

/// Lets `new` join `notes` as an own device of `inviter`.
fn pair(lab: &Lab, inviter: &Node, new: &Node, dir: &str) {
    let invited = inviter.json(&["invite", "-s", "notes", "--own"]);
    let dir = lab.path(dir);
    let join = ["join", invited["invitation"].as_str().unwrap(), dir.to_str().unwrap(), "--own", "--detach"];
    new.json(&[&join[..], &LOCAL].concat());
}

fn until_offer(node: &Node, name: &str) {
    until(name, || {
        node.json(&["status"])["offers"].as_array()?.iter().any(|it| it["name"] == name).then_some(())
    });
}

fn accept(lab: &Lab, node: &Node, name: &str) {
    until_offer(node, name);
    node.json(&["accept", name, lab.path(&format!("{name}-2")).to_str().unwrap()]);
    until_file(&lab.path(&format!("{name}-2/x")), name);
}

fn has_member(node: &Node, space: &str, member: &Node) -> bool {
    let member = id(member);
    node.json(&["who", "-s", space])["members"].as_array().unwrap().iter().any(|it| it["node"] == *member)
}

#[test]
fn three_folders_and_a_disk_take_one_code_and_one_revoke_ends_all() {
    let lab = Lab::new();
    let [laptop, desktop] = ["laptop", "desktop"].map(|name| lab.node(name));
    let folder = |name: &str| lab.folder(name, &[("x", name)]);
    laptop.share(&folder("notes"), &[]);
    laptop.share(&folder("music"), &[]);
    laptop.json(&["attach", lab.folder("usb", &[]).join("backup").to_str().unwrap()]);
    pair(&lab, &laptop, &desktop, "notes-2");
    until_own(&laptop, &[&laptop, &desktop]);
    until_own(&desktop, &[&laptop, &desktop]);

    accept(&lab, &desktop, "music");
    let code = laptop.share(&folder("photos"), &[]);
    until_offer(&desktop, "photos");
    desktop.join(&code["invitation"], &lab.path("photos-2"));
    assert_eq!(desktop.json(&["status", "-s", "photos"])["spaces"][0]["access"], "manage");
    let said = desktop.run(&["share", folder("work").to_str().unwrap()]).out;
    assert!(said.contains("gets a backup of `work`") && said.contains("gets the offer"), "{said}");
    until_offer(&laptop, "work");

    laptop.share(&folder("diary"), &[]);
    until_offer(&desktop, "diary");
    laptop.json(&["revoke", &id(&desktop), "--yes"]);
    assert_eq!(["notes", "music", "photos"].map(|space| has_member(&laptop, space, &desktop)), [false; 3]);
    assert!(laptop.json(&["status"])["offered"].as_array().is_none_or(Vec::is_empty));
    until_own(&laptop, &[&laptop]);
    laptop.json(&["device", "remove", &id(&desktop)]);
}

#[test]
fn a_code_with_chosen_rights_gives_those_also_to_an_own_device() {
    let lab = Lab::new();
    let [laptop, desktop] = ["laptop", "desktop"].map(|name| lab.node(name));
    laptop.share(&lab.folder("notes", &[]), &[]);
    laptop.share(&lab.folder("music", &[]), &[]);
    pair(&lab, &laptop, &desktop, "notes-2");
    until_offer(&desktop, "music");
    desktop.join(&laptop.json(&["invite", "-s", "music", "--write"])["invitation"], &lab.path("music-2"));
    assert_eq!(desktop.json(&["status", "-s", "music"])["spaces"][0]["access"], "write");
    assert!(laptop.json(&["status"])["offered"].as_array().is_none_or(Vec::is_empty));
}

#[test]
fn an_answer_on_one_device_alone_changes_nothing() {
    let lab = Lab::new();
    let [laptop, desktop] = ["laptop", "desktop"].map(|name| lab.node(name));
    desktop.join(&laptop.share(&lab.folder("notes", &[]), &["--own"])["invitation"], &lab.path("notes-2"));
    let command = format!("cosync device add {}", &id(&laptop)[..10]);
    until("the question", || desktop.run(&["status"]).out.contains(&command).then_some(()));
    assert!(
        !laptop
            .run(&["share", lab.folder("photos", &[("x", "photos")]).to_str().unwrap()])
            .out
            .contains("offer")
    );

    // The laptop takes its answer back, so that of the desktop is alone too.
    laptop.json(&["device", "remove", &id(&desktop)]);
    until("the end of the question", || (!desktop.run(&["status"]).out.contains(&command)).then_some(()));
    assert!(desktop.run(&["device", "add", &id(&laptop)]).out.contains("To confirm it"));
    let command = format!("cosync device add {}", &id(&desktop)[..10]);
    until("the other question", || laptop.run(&["status"]).out.contains(&command).then_some(()));
    until_own(&laptop, &[&laptop]);

    laptop.json(&["device", "add", &id(&desktop)]);
    until_own(&desktop, &[&laptop, &desktop]);
    accept(&lab, &desktop, "photos");
}

#[test]
fn any_own_device_adds_another_uses_the_server_and_shuts_out_the_first() {
    let lab = Lab::new();
    let [laptop, desktop, nas, server] = ["laptop", "desktop", "nas", "server"].map(|name| lab.node(name));
    laptop.share(&lab.folder("notes", &[("x", "notes")]), &[]);
    let served = server.json(&[&["serve", "--detach", "--room", "1GB"][..], &LOCAL].concat());
    laptop.json(&["attach", served["line"].as_str().unwrap()]);
    pair(&lab, &laptop, &desktop, "notes-2");
    until_own(&desktop, &[&laptop, &desktop]);
    pair(&lab, &desktop, &nas, "notes-3");
    for node in [&laptop, &desktop, &nas] {
        until_own(node, &[&laptop, &desktop, &nas]);
    }
    until("the server", || (desktop.json(&["status"])["servers"][0]["connected"] == true).then_some(()));
    desktop.share(&lab.folder("work", &[("x", "work")]), &[]);
    until("both folders on the server", || server.json(&["status"])["spaces"].get(1).map(drop));
    accept(&lab, &nas, "work");
    nas.share(&lab.folder("films", &[("x", "films")]), &[]);
    accept(&lab, &laptop, "films");

    laptop.json(&["down"]);
    let said = desktop.json(&["revoke", &id(&laptop), "--yes"]);
    assert!(said["message"].as_str().unwrap().contains(&id(&nas)[..10]), "{said}");
    until("the end of a folder that the desktop lacks", || {
        (!has_member(&nas, "films", &laptop)).then_some(())
    });
    assert!(!has_member(&desktop, "notes", &laptop));
    until_own(&nas, &[&desktop, &nas]);
    assert_eq!(nas.json(&["device", "list"])["is_frozen"], false);
}

/// NODE-164.
#[test]
fn the_web_interface_shuts_out_an_own_device_and_names_one_that_has_not_heard_of_it() {
    let lab = Lab::new();
    let [laptop, desktop, lost] = ["laptop", "desktop", "lost"].map(|name| lab.node(name));
    laptop.share(&lab.folder("notes", &[]), &[]);
    pair(&lab, &laptop, &desktop, "notes-2");
    pair(&lab, &laptop, &lost, "notes-3");
    until_own(&desktop, &[&laptop, &desktop, &lost]);
    desktop.json(&["down"]);

    let browser = Browser::of(&laptop);
    let page = browser.view("/devices").replace("&quot;", "\"");
    let forms = page.split("data-request=\"").filter_map(|rest| rest.split_inclusive('}').next());
    let button = forms.filter(|form| form.contains("revoke")).find(|form| form.contains(&id(&lost)));
    let said = browser.act(&serde_json::from_str(button.unwrap()).unwrap());
    until_own(&laptop, &[&laptop, &desktop]);
    let untold = format!("{:.10} has not confirmed", id(&desktop));
    assert!(said.contains(&untold) && laptop.run(&["status"]).out.contains(&untold), "{said}");

    desktop.up(&[]);
    until("the confirmation", || (!laptop.run(&["status"]).out.contains(&untold)).then_some(()));
    until_own(&desktop, &[&laptop, &desktop]);
    assert!(
        laptop.run(&["revoke", &id(&desktop), "-s", "notes", "--yes"]).out.contains("still your own device")
    );
}

#[test]
fn a_new_key_and_its_recovery_say_that_the_disk_has_a_folder_of_the_lost_device() {
    let lab = Lab::new();
    let [laptop, desktop, new] = ["laptop", "desktop", "new"].map(|name| lab.node(name));
    laptop.share(&lab.folder("notes", &[("x", "notes")]), &[]);
    laptop.share(&lab.folder("taxes", &[("x", "taxes")]), &[]);
    let disk = lab.folder("usb", &[]).join("backup");
    laptop.json(&["attach", disk.to_str().unwrap()]);
    assert!(!laptop.run(&["device", "recovery-key"]).err.contains("further folder"));
    pair(&lab, &laptop, &desktop, "notes-2");
    until_offer(&desktop, "taxes");
    until("the backup", || (desktop.run(&["safe", "--backup"]).code == 0).then_some(()));
    laptop.json(&["down"]);

    let said = desktop.run(&["revoke", &id(&laptop), "--yes"]).out;
    assert!(said.contains("`taxes`, which this device lacks"), "{said}");
    assert!(!said.contains("cosync follow") && !said.contains("upgrade"), "{said}");
    let made = desktop.run(&["device", "recovery-key"]);
    assert!(made.err.contains("1 further folder that this key does not open"), "{}", made.err);
    until("the new backup", || (desktop.run(&["safe", "--backup"]).code == 0).then_some(()));
    let key = made.out.split_whitespace().find(|word| word.starts_with("cosync-recovery:")).unwrap();
    let back = lab.path("back");
    let recover = ["recover", key, back.to_str().unwrap(), "--at", "now", "--from", disk.to_str().unwrap()];
    let said = new.run(&[&recover[..], &LOCAL].concat()).err;
    assert!(said.contains("1 further folder that this key does not open"), "{said}");
}

#[test]
fn a_disk_that_one_device_has_revoked_gets_no_later_folder_of_another() {
    let lab = Lab::new();
    let [laptop, desktop] = ["laptop", "desktop"].map(|name| lab.node(name));
    laptop.share(&lab.folder("notes", &[]), &[]);
    let disk = lab.folder("usb", &[]).join("backup");
    let store = laptop.json(&["attach", disk.to_str().unwrap()])["stores"][0]["node"].take();
    pair(&lab, &laptop, &desktop, "notes-2");
    until_own(&desktop, &[&laptop, &desktop]);
    let has_disk = || {
        let members = desktop.json(&["who", "-s", "notes"])["members"].take();
        members.as_array().unwrap().iter().any(|it| it["node"] == store && it["connected"] == true)
    };
    until("the disk", || has_disk().then_some(()));
    let share = |name| desktop.run(&["share", lab.folder(name, &[]).to_str().unwrap()]).out;
    assert!(share("work").contains("gets a backup"));

    let said = laptop.run(&["revoke", store.as_str().unwrap(), "--yes", "--now"]).out;
    assert!(said.contains("only your other devices have"), "{said}");
    until("the revocation", || {
        (!desktop.json(&["who", "-s", "notes"]).to_string().contains("\"relay\"")).then_some(())
    });
    assert!(share("later").contains("`later` has no backup"));
}
