//! The page of `cosync web` in a real browser. Most tests use the keyboard alone.

mod access;
mod audit;
mod files;
mod joining;
mod managing;
mod phone;
mod stores;

use std::fs;

use cs_proto::api::Request;
use cs_tests::real::{Setup, until};
use serde_json::{Value, json};

use crate::chromium::Page;
use crate::lab::{LIMIT, Lab, Pair, arrives};
use audit::audit;

/// A file name that runs a script if it gets into the page as HTML.
const SCRIPT: &str = "<img src=x onerror=alert(1)>";

/// Runs a command with the directory `home` of the lab as the user's, and returns its JSON.
fn run(lab: &Lab, setup: &Setup, arguments: &[&str]) -> Value {
    let output = setup.client(arguments).arg("--json").env("HOME", lab.folder("home", &[])).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// Runs `cosync web`, and returns the link that it prints.
fn link(lab: &Lab, setup: &Setup) -> String {
    run(lab, setup, &["web"])["url"].as_str().unwrap().to_owned()
}

/// Opens the page of a device. `None` without a browser.
fn open(lab: &Lab, setup: &Setup) -> Option<Page> {
    let mut page = Page::start(lab)?;
    page.visit(&link(lab, setup));
    Some(page)
}

/// Follows a link, and waits for the page with this heading.
fn go(page: &mut Page, link: &str, heading: &str) {
    page.press(link);
    page.wait(&format!("document.title.startsWith({})", json!(format!("{heading} – cosync on "))));
}

/// Opens Decide, and waits for the merged text. It loads last, and moves what is below it.
fn go_to_merged_text(page: &mut Page) {
    go(page, "//nav//a[.='Decide']", "What needs you");
    page.wait("document.querySelector('.merged :is(mark, .unchosen)') !== null");
}

/// Opens the first space, and then one of its tabs.
fn go_to_tab(page: &mut Page, tab: &str) {
    go(page, "//header//a[.='Files']", "Files");
    page.press("//a[@class='card']");
    page.press(&format!("//main//nav/a[.='{tab}']"));
    page.wait(&format!("document.querySelector('main nav [aria-current]')?.textContent === '{tab}'"));
}

/// Closes the open dialog.
fn escape(page: &mut Page) {
    page.key("Escape");
    page.wait("!document.querySelector('dialog')");
}

/// Waits for a dialog with an invitation, a key or a link, and returns that.
fn secret(page: &mut Page) -> String {
    page.wait("document.querySelector('dialog .secret code')?.textContent").as_str().unwrap().to_owned()
}

/// Puts a file into conflict, and waits until both nodes know.
fn disagree(pair: &Pair, file: &str, texts: [&str; 2]) {
    for node in &pair.nodes {
        node.ask(&Request::Pause { space: None }).unwrap();
    }
    for (folder, text) in pair.folders.iter().zip(texts) {
        fs::write(folder.join(file), text).unwrap();
    }
    for node in &pair.nodes {
        node.ask(&Request::Resume { space: None }).unwrap();
    }
    for node in &pair.nodes {
        let known = until(LIMIT, || node.space().filter(|space| space.conflicts == 1));
        assert!(known.is_some(), "no conflict: {:?}", node.space());
    }
}

#[test]
fn a_click_settles_a_conflict_on_both_devices() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[("plan.txt", "before")]);
    disagree(&pair, "plan.txt", ["from a", "from b"]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    go_to_merged_text(&mut page);
    page.click("//summary");
    // The version of the other device.
    page.click("//p[not(contains(., 'This device'))]/following-sibling::form/button[.='Keep this one']");
    page.shows("Nothing needs you");
    for folder in &pair.folders {
        arrives(&folder.join("plan.txt"), "from b");
    }
    let settled = until(LIMIT, || pair.nodes[1].space().filter(|space| space.conflicts == 0));
    assert!(settled.is_some(), "{:?}", pair.nodes[1].space());
}

#[test]
fn clicks_choose_a_side_for_each_part_of_a_conflict() {
    let lab = Lab::new();
    let plan = |[day, food, place]: [&str; 3]| {
        format!("{day}\nwe\nwill\nall\neat\n{food}\nand\nthen\ngo\nto\n{place}\n")
    };
    let pair = Pair::in_sync(&lab, &[("plan.txt", &plan(["Monday", "soup", "town"]))]);
    disagree(&pair, "plan.txt", [&plan(["Friday", "rice", "town"]), &plan(["Sunday", "fish", "bed"])]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    go_to_merged_text(&mut page);
    assert_eq!(page.value("document.querySelectorAll('fieldset :checked').length"), 0);
    for word in ["Friday", "fish"] {
        page.click(&format!("//fieldset//pre[contains(., '{word}')]/preceding-sibling::label"));
    }
    page.wait("[...document.querySelectorAll('.merged mark')].map((it) => it.innerText).join() === 'Friday,fish,bed'");
    page.click("//button[.='Keep the merged text']");
    page.shows("Nothing needs you");
    for folder in &pair.folders {
        arrives(&folder.join("plan.txt"), &plan(["Friday", "fish", "bed"]));
    }
}

/// Stops a node that the page has started.
struct Started(Setup);

impl Drop for Started {
    fn drop(&mut self) {
        let _ = self.0.client(&["down"]).output();
    }
}

#[test]
fn a_first_visit_starts_the_node_and_leads_through_sharing_and_joining() {
    let lab = Lab::new();
    let (first, second) = (Started(lab.setup("a")), lab.setup("b"));
    for (name, value) in [("listen", "127.0.0.1:0"), ("lan", "false"), ("port-mapping", "false")] {
        run(&lab, &first.0, &["config", "set", name, value]);
    }
    lab.folder("home/my notes", &[("hello.txt", "hello")]);
    let Some(mut page) = open(&lab, &first.0) else { return };
    audit(&mut page);
    go(&mut page, "//a[strong='Share a folder']", "Share a folder");
    page.fill("Folder", "~/missing");
    page.key("Enter");
    page.says("there is no such directory");
    page.press("//button[.='Browse…']");
    page.press("//dialog//button[.='my notes']");
    page.shows("There are no folders in it.");
    audit(&mut page);
    page.press("//button[.='Choose this folder']");
    page.wait("document.querySelector('.folder input').value.endsWith('my notes')");
    page.press("//button[.='Share']");
    let invitation = secret(&mut page);
    // Without a local network or a DHT, no device could find a short code.
    page.wait("!document.querySelector('dialog .code')");
    audit(&mut page);

    let _node = second.up().unwrap();
    page.visit(&link(&lab, &second));
    go(&mut page, "//a[strong='Join a folder']", "Join a folder");
    audit(&mut page);
    page.fill("Code or invitation", &format!(" {invitation} "));
    page.fill("Put it into this folder", "~/copy");
    page.key("Enter");
    arrives(&lab.path("home/copy/hello.txt"), "hello");
    page.shows("Everything is safe");
    let rows = "[...document.querySelectorAll('tbody tr')].map((row) => row.innerText.replace(/\\s+/g, ' '))";
    page.wait(&format!("/Up to date 1 file, 5 B .* now Safe/.test({rows}[0])"));
    page.wait(&format!("/Up to date Has everything .* now/.test({rows}[1])"));
    audit(&mut page);
}

#[test]
fn one_offered_folder_is_declined_and_another_accepted() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[]);
    let Some(mut page) = open(&lab, &pair.setups[1]) else { return };
    let device = pair.nodes[1].status().unwrap().node;
    let offer = |page: &mut Page, name: &str| {
        let folder = lab.folder(name, &[("cat", "picture")]);
        let share = pair.setups[0].client(&["share", folder.to_str().unwrap(), "--with", &device]).output();
        assert!(share.as_ref().unwrap().status.success(), "{share:?}");
        page.shows(&format!("offers {name}"));
    };
    offer(&mut page, "junk");
    audit(&mut page);
    page.press("//button[.='Decline']");
    page.wait("!document.body.innerText.includes('offers junk')");
    offer(&mut page, "photos");
    let copy = lab.path("copy");
    page.fill("Put it into this folder", copy.to_str().unwrap());
    page.press("//button[.='Accept']");
    arrives(&copy.join("cat"), "picture");
    assert_eq!(pair.nodes[1].status().unwrap().spaces.len(), 2);
}

#[test]
fn pages_ask_no_other_host_and_show_names_as_text() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[(SCRIPT, "before")]);
    disagree(&pair, SCRIPT, ["from a", SCRIPT]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    let (file, versions) = (format!("//a[.='{SCRIPT}']"), format!("folder-a / {SCRIPT}"));
    // Each link, the heading of its page, and a text that the page must show.
    let pages = [
        ("//nav//a[.='Files']", "Files", "folder-a"),
        ("//a[strong='folder-a']", "folder-a", SCRIPT),
        (&file, &versions, "Restore this version"),
        ("//nav//a[.='Decide']", "What needs you", SCRIPT),
        ("//summary", "What needs you", "Keep both"),
        ("//nav//a[.='Health']", "Health", "Logs"),
        ("//nav//a[.='Network']", "Network", "Addresses of this device"),
        ("//nav//a[.='Overview']", "1 thing needs you", "Share a folder"),
    ];
    for (link, heading, text) in pages {
        go(&mut page, link, heading);
        page.shows(text);
        audit(&mut page);
        assert_eq!(page.value("document.images.length"), 0, "a name became HTML on `{heading}`");
    }
    let own = page.value("location.origin + '/'");
    let own = own.as_str().unwrap();
    let asked = page.events("Network.requestWillBeSent");
    let asked: Vec<&str> = asked.iter().filter_map(|event| event["request"]["url"].as_str()).collect();
    assert!(asked.len() > pages.len() && asked.iter().all(|asked| asked.starts_with(own)), "{asked:?}");
    let errors = page.events("Log.entryAdded");
    assert!(errors.is_empty(), "{errors:?}");
}
