//! The page of `cosync web` in a real browser, used by clicks alone.

use std::fs;

use cs_proto::api::Request;
use cs_tests::real::{Setup, until};
use serde_json::{Value, json};

use crate::chromium::Page;
use crate::lab::{LIMIT, Lab, Pair, arrives, become_equal};

/// A file name that runs a script if it gets into the page as HTML.
const SCRIPT: &str = "<img src=x onerror=alert(1)>";

/// Runs `cosync web`, and opens the address that it prints. `None` without a browser.
fn open(lab: &Lab, setup: &Setup) -> Option<Page> {
    let output = setup.client(&["--json", "web"]).output().unwrap();
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut page = Page::open(lab, printed["url"].as_str().unwrap_or_else(|| panic!("{output:?}")))?;
    // Until the heading appears, the page has no access key, and its layout still changes.
    page.wait("document.querySelector('main h1') !== null");
    Some(page)
}

/// Clicks a link, and waits for the page with this heading.
fn go(page: &mut Page, link: &str, heading: &str) {
    page.click(link);
    page.wait(&format!("document.title === {}", json!(format!("{heading} – cosync"))));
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
    go(&mut page, "//nav//a[.='Decide']", "What needs you");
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
    go(&mut page, "//nav//a[.='Decide']", "What needs you");
    page.click("//summary[.='Choose for each part']");
    for word in ["Friday", "fish"] {
        page.click(&format!("//fieldset//pre[contains(., '{word}')]/preceding-sibling::label"));
    }
    page.click("//button[.='Merge']");
    page.shows("Nothing needs you");
    for folder in &pair.folders {
        arrives(&folder.join("plan.txt"), &plan(["Friday", "fish", "bed"]));
    }
}

#[test]
fn a_device_joins_with_the_code_that_the_page_shows() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[("hello.txt", "hello")]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    go(&mut page, "//nav//a[.='Devices']", "Devices");
    page.click("//button[.='Invite']");
    let code = page.wait("document.querySelector('#said svg ~ code')?.innerText");
    // Without a local network or a DHT, no device could find a short code.
    page.wait("document.querySelector('#said .code') === null");
    let (third, folder) = (lab.setup("c"), lab.folder("folder-c", &[]));
    let join = ["--json", "join", code.as_str().unwrap(), folder.to_str().unwrap()];
    let (_joined, _) = third.start(&join).unwrap();
    become_equal(&pair.folders[0], &folder);
}

#[test]
fn clicks_decline_one_offered_folder_and_accept_another() {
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
    page.click("//button[.='Decline']");
    page.wait("!document.body.innerText.includes('offers junk')");
    offer(&mut page, "photos");
    let copy = lab.path("copy");
    page.value(&format!("document.querySelector('[data-key^=offer] input').value = {}", json!(copy)));
    page.click("//button[.='Accept']");
    arrives(&copy.join("cat"), "picture");
    assert_eq!(pair.nodes[1].status().unwrap().spaces.len(), 2);
}

#[test]
fn a_click_restores_an_earlier_version() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[("letter.txt", "first")]);
    fs::write(pair.folders[0].join("letter.txt"), "second").unwrap();
    arrives(&pair.folders[1].join("letter.txt"), "second");
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    go(&mut page, "//main//a[.='folder-a']", "folder-a");
    go(&mut page, "//a[.='letter.txt']", "folder-a / letter.txt");
    page.shows("Also on");
    go(&mut page, "//a[.='What changed']", "Changes of letter.txt");
    page.wait(
        "[...document.querySelectorAll('mark')].map((mark) => mark.innerText).join() === 'first,second'",
    );
    go(&mut page, "//h1/a", "folder-a / letter.txt");
    let downloads = lab.folder("downloads", &[]);
    page.call("Page.setDownloadBehavior", json!({ "behavior": "allow", "downloadPath": downloads }));
    page.click("//section[2]//button[.='Download']");
    arrives(&downloads.join("letter.txt"), "first");
    page.click("//button[.='Restore this version']");
    for folder in &pair.folders {
        arrives(&folder.join("letter.txt"), "first");
    }
}

#[test]
fn every_page_fits_a_phone_asks_no_other_host_and_shows_names_as_text() {
    const WIDTH: u64 = 360;
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[(SCRIPT, "before")]);
    disagree(&pair, SCRIPT, ["from a", SCRIPT]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    let screen = json!({ "width": WIDTH, "height": 740, "deviceScaleFactor": 1, "mobile": true });
    page.call("Emulation.setDeviceMetricsOverride", screen);
    let (file, versions) = (format!("//a[.='{SCRIPT}']"), format!("folder-a / {SCRIPT}"));
    // Each link, the heading of its page, and a text that the page must show.
    let pages = [
        ("//nav//a[.='Overview']", "1 thing needs you", "Share a folder"),
        ("//nav//a[.='Files']", "Files", "folder-a"),
        ("//main//a[.='folder-a']", "folder-a", SCRIPT),
        (&file, &versions, SCRIPT),
        ("//nav//a[.='Decide']", "What needs you", SCRIPT),
        ("//summary", "What needs you", "Both"),
        ("//nav//a[.='Health']", "Health", "Logs"),
        ("//nav//a[.='Network']", "Network", "Addresses of this device"),
        ("//nav//a[.='Devices']", "Devices", "Invite a keeper"),
        // The invitation appears at the top of the same page.
        ("//button[.='Invite']", "Devices", "works once"),
    ];
    for (link, heading, text) in pages {
        go(&mut page, link, heading);
        page.shows(text);
        let width = page.value("document.documentElement.scrollWidth");
        assert_eq!(width, WIDTH, "`{heading}` scrolls to the side");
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
