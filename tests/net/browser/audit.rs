//! Checks a page with [axe-core](https://github.com/dequelabs/axe-core), and that it fits a phone.

use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use cs_sim::sample_or_full;
use cs_tests::real::skipped;
use serde_json::json;

use crate::chromium::Page;

const VERSION: &str = "4.14.2";

/// The BLAKE3 hash of `axe.min.js` in that version.
const HASH: &str = "8a0619f7659cc635099b0fbb951c041b368da7f3f1b5b16349700c3ef38a683a";

/// The rules whose result depends on the width or the colours.
const VISUAL: [&str; 4] =
    ["color-contrast", "link-in-text-block", "scrollable-region-focusable", "target-size"];

/// Checks all rules in a wide, light window, and the visual ones also in a narrow, dark one.
/// Without `COSYNC_FULL`, the latter are checked only once for each document.
pub(super) fn audit(page: &mut Page) {
    let title = page.value("document.title");
    let all = json!({ "preload": false, "rules": { "target-size": { "enabled": true } } });
    for (width, colours, options) in
        [(360, "dark", json!({ "preload": false, "runOnly": VISUAL })), (1200, "light", all)]
    {
        page.screen(width, colours);
        let excess =
            page.value("document.documentElement.scrollWidth - document.documentElement.clientWidth");
        assert_eq!(excess, 0, "{title} scrolls to the side at {width} px");
        let Some(source) = axe() else { continue };
        if page.value("window.axe === undefined") == true {
            page.value(&format!("{source}; null"));
        } else if colours == "dark" && sample_or_full(true, false) {
            continue;
        }
        let findings = page.value(&format!(
            "axe.run({{ ...{options}, resultTypes: ['violations'] }})
                .then((it) => it.violations.flatMap(({{ nodes }}) => nodes.map((it) => it.html + it.failureSummary)))"
        ));
        assert_eq!(findings, json!([]), "{title}, {width} px, {colours}");
    }
}

/// Returns the script, which npm fetches into the target directory once.
fn axe() -> Option<&'static str> {
    static SOURCE: OnceLock<Option<String>> = OnceLock::new();
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("axe-core-{VERSION}"));
    let read = || std::fs::read_to_string(dir.join("node_modules/axe-core/axe.min.js")).ok();
    let fetch = || {
        let options =
            ["--no-save", "--no-audit", "--ignore-scripts", "--fetch-retries=0", "--fetch-timeout=30000"];
        let mut npm = Command::new("npm");
        npm.args(["install", &format!("axe-core@{VERSION}")])
            .args(options)
            .arg("--prefix")
            .arg(&dir)
            .output()
            .ok()?;
        read()
    };
    let source = SOURCE.get_or_init(|| {
        let source = read().or_else(fetch);
        match &source {
            Some(source) => {
                assert_eq!(blake3::hash(source.as_bytes()).to_string(), HASH, "{}", dir.display())
            }
            None => skipped("npm cannot fetch axe-core, so its rules are not checked"),
        }
        source
    });
    source.as_deref()
}
