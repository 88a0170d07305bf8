//! The page at the width of a phone: uploads, zips, and pictures in conflict.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::Command;

use cs_tests::real::{fill, skipped, until};
use serde_json::json;

use super::{audit, disagree, go, go_to_tab, open};
use crate::chromium::Page;
use crate::lab::{LIMIT, Lab, Pair, arrives};

const WIDTH: u64 = 360;

/// Notes the offsets of the pieces. Those from `lostFrom` on do not reach the server.
const NETWORK: &str = "window.offsets = []; const real = fetch;
    window.fetch = (path, options) => {
        const offset = options.headers['x-cosync-piece']?.split('offset=')[1] / 2 ** 20;
        if (offset >= window.lostFrom) return Promise.reject();
        if (offset >= 0) offsets.push(offset);
        return real(path, options);
    }; null";

fn choose(page: &mut Page, files: &[PathBuf]) {
    page.wait("document.querySelector('input[accept]')?.checkVisibility()");
    let field =
        page.call("Runtime.evaluate", json!({ "expression": "document.querySelector('input[accept]')" }));
    page.call("DOM.setFileInputFiles", json!({ "files": files, "objectId": field["result"]["objectId"] }));
}

#[test]
fn uploads_go_on_after_a_break_replace_nothing_and_come_back_in_a_zip() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[("image.jpg", "old")]);
    let photos = [("image.jpg", "new"), ("empty", ""), ("<i>ä 50%?&#.jpg", "odd")];
    let roll = lab.folder("roll", &photos);
    fill(&roll.join("film"), 3 << 20, 1).unwrap();
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    page.screen(WIDTH, "light");
    go_to_tab(&mut page, "Files");
    choose(&mut page, &photos.map(|(name, _)| roll.join(name)));
    page.says("Uploaded 3 files.image.jpg is called image (2).jpg");

    page.value(&format!("window.lostFrom = 2; {NETWORK}"));
    choose(&mut page, &[roll.join("film")]);
    page.shows("waits for the connection");
    page.click("//button[.='Stop']");
    page.says("Uploaded 0 of 1 file");
    assert!(!pair.folders[0].join("film").exists());
    choose(&mut page, &[roll.join("film")]);
    page.shows("waits for the connection");
    page.value("window.lostFrom = 9");
    page.says("Uploaded 1 file");
    assert_eq!(page.value("offsets"), json!([0, 1, 0, 2]));
    pair.become_equal();
    audit(&mut page);

    let downloads = lab.folder("downloads", &[]);
    page.call("Page.setDownloadBehavior", json!({ "behavior": "allow", "downloadPath": downloads }));
    page.press("//button[.='Download as zip']");
    let zip = downloads.join("folder-a.zip");
    assert!(until(LIMIT, || zip.metadata().ok().filter(|it| it.len() > 0)).is_some());
    let unzip = Command::new("unzip").arg(zip).env("LC_ALL", "C.UTF-8").current_dir(&downloads).output();
    let Ok(unzip) = unzip else { return skipped("unzip is not installed") };
    assert!(unzip.status.success(), "{unzip:?}");
    for (name, text) in [("image.jpg", "old"), ("image (2).jpg", "new"), photos[1], photos[2]] {
        assert_eq!(fs::read_to_string(downloads.join(name)).unwrap(), text);
    }
    assert!(fs::read(downloads.join("film")).unwrap() == fs::read(roll.join("film")).unwrap());
}

#[test]
fn pictures_in_conflict_are_shown_and_each_kept_one_gets_a_readable_name() {
    let picture =
        |width: u32| format!("<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='9'/>");
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[("a.svg", &picture(1))]);
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    page.screen(WIDTH, "light");
    for [one, other] in [[20, 30], [400, 500]] {
        disagree(&pair, "a.svg", [&picture(one), &picture(other)]);
        page.press("//nav//a[.='Overview']");
        go(&mut page, "//td/a[.='1 conflict']", "What needs you");
        assert_eq!(page.value("document.querySelector('[data-count]').dataset.count"), "1");
        page.wait(&format!(
            "[...document.images].map((it) => it.naturalWidth).sort().join() === '{one},{other}'"
        ));
        page.press("//button[.='Keep both']");
        page.shows("Nothing needs you");
        pair.become_equal();
    }
    let count = || {
        let names = fs::read_dir(&pair.folders[1]).unwrap().map(|it| it.unwrap().file_name());
        names.filter(|name| name.as_bytes().starts_with(b"a (version from ")).count()
    };
    assert!(until(LIMIT, || (count() == 2).then_some(())).is_some());
}

#[test]
fn a_name_that_is_not_utf_8_opens_unless_another_looks_the_same() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[]);
    let add = |name: &[u8]| {
        fs::write(pair.folders[0].join(OsStr::from_bytes(name)), "its text").unwrap();
        arrives(&pair.folders[1].join(OsStr::from_bytes(name)), "its text");
    };
    add(b"bad\xff.txt");
    let Some(mut page) = open(&lab, &pair.setups[0]) else { return };
    go_to_tab(&mut page, "Files");
    page.press("//a[.='bad\u{fffd}.txt']");
    page.shows("its text");
    add(b"bad\xfe.txt");
    page.shows("Several names look like");
}

/// Signs in by the link of the QR code, in the place of the browser's sign-in, and opens the first folder.
fn as_phone(lab: &Lab, pair: &Pair) -> Option<Page> {
    let mut page = open(lab, &pair.setups[0])?;
    go(&mut page, "//nav//a[.='Devices']", "Devices");
    page.press("//button[.='Sign in a phone or another browser']");
    page.click("//dialog//summary");
    let link = super::secret(&mut page);
    page.value("localStorage.clear(); null");
    page.new_tab();
    page.screen(WIDTH, "light");
    page.visit(&link);
    page.press("//a[strong='folder-a']");
    Some(page)
}

/// Presses a button, and sends a name in its dialog.
fn name(page: &mut Page, button: &str, name: &str) {
    page.click(&format!("//main//button[.='{button}']"));
    page.fill("Name", name);
    page.key("Enter");
}

/// NODE-163.
#[test]
fn a_phone_sees_pictures_and_makes_renames_and_deletes_without_losing_a_file() {
    const PICTURE: &str = "<svg xmlns='http://www.w3.org/2000/svg' width='8' height='4'><path d='M0 0h8v4H0z' fill='red'/></svg>";
    let lab = Lab::new();
    let pair = Pair::in_sync(
        &lab,
        &[("a.svg", PICTURE), ("taken", "other"), (".cosyncignore", "*.log\n/trip/diary\n")],
    );
    let Some(mut page) = as_phone(&lab, &pair) else { return };
    let colour =
        "document.querySelector('.thumbnail canvas')?.getContext('2d').getImageData(9, 9, 1, 1).data.join()";
    assert_eq!(page.wait(colour), "255,0,0,255");
    assert_eq!(page.value("document.querySelector('tbody').getBoundingClientRect().top < 400"), true);
    choose(&mut page, &[lab.folder("roll", &[("a.log", "")]).join("a.log")]);
    page.says("An ignore rule matches");

    name(&mut page, "New folder", "trip");
    page.says("Created trip.");
    page.click("//a[.='a.svg']");
    for (wrong, refusal) in
        [("taken", "is taken"), (".git", "a dot"), ("trip/a", "not allowed"), ("a.log", "ignore rule")]
    {
        name(&mut page, "Rename", wrong);
        page.says(refusal);
    }
    name(&mut page, "Rename", "<b>.svg");
    page.says("a.svg is called <b>.svg now.");
    arrives(&pair.folders[1].join("<b>.svg"), PICTURE);

    page.click("//a[.='<b>.svg']");
    page.click("//main//button[.='Delete']");
    page.click("//dialog//button[.='Delete']");
    page.says("is deleted.");
    assert!(
        until(LIMIT, || pair.folders.iter().all(|it| !it.join("<b>.svg").exists()).then_some(())).is_some()
    );
    page.click("//nav/a[.='Deleted']");
    page.click("//tr[contains(., '<b>.svg')]//button[.='Restore']");
    arrives(&pair.folders[1].join("<b>.svg"), PICTURE);

    fs::write(pair.folders[0].join("trip/diary"), "private").unwrap();
    page.click("//main//nav/a[.='Files']");
    page.click("//a[.='trip']");
    name(&mut page, "Rename", "tour");
    page.says("It has ignored files");
    fs::remove_file(pair.folders[0].join("trip/diary")).unwrap();
    name(&mut page, "Rename", "tour");
    assert!(until(LIMIT, || pair.folders[1].join("tour").is_dir().then_some(())).is_some());
}

#[test]
fn the_qr_code_gives_files_and_nothing_else() {
    let lab = Lab::new();
    let pair = Pair::in_sync(&lab, &[("note.txt", "its text")]);
    let Some(mut page) = as_phone(&lab, &pair) else { return };
    choose(&mut page, &[lab.folder("roll", &[("photo", "new")]).join("photo")]);
    arrives(&pair.folders[1].join("photo"), "new");
    let shown = "[...document.querySelectorAll('nav a')].filter((it) => it.checkVisibility()).map((it) => it.text).join()";
    assert_eq!(page.value(shown), "Files,Files,Deleted");
    page.press("//a[.='note.txt']");
    page.shows("its text");
    page.value("location.hash = '#/settings'");
    page.shows("signed in only for files");
}
