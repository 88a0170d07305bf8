//! A page in headless Chromium, driven by the [DevTools protocol].
//!
//! Chromium reads commands from file descriptor 3 and writes answers and events to 4, as JSON with
//! a zero byte after each.
//!
//! [DevTools protocol]: https://chromedevtools.github.io/devtools-protocol/

use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Instant;

use cs_tests::real::{skipped, until};
use serde_json::{Value, json};

use crate::lab::{LIMIT, Lab};

/// With these options, Chromium contacts no service by itself, and resolves only the local host.
const OPTIONS: [&str; 12] = [
    "--headless",
    "--remote-debugging-pipe",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-default-apps",
    "--disable-dev-shm-usage",
    "--disable-features=MediaRouter",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

/// A page. Its browser ends when this is dropped.
pub(crate) struct Page {
    browser: Child,
    commands: ChildStdin,
    messages: Receiver<Value>,
    /// The session of the page; null before there is one.
    session: Value,
    /// The number of the last command.
    sent: u64,
    events: Vec<Value>,
}

impl Page {
    /// Opens an address. `None` if Chromium is not installed.
    pub(crate) fn open(lab: &Lab, url: &str) -> Option<Self> {
        let paths = std::env::var_os("PATH").unwrap_or_default();
        if !std::env::split_paths(&paths).any(|dir| dir.join("chromium").exists()) {
            skipped("chromium is not installed");
            return None;
        }
        let mut command = Command::new("sh");
        command.args(["-c", "exec chromium \"$@\" 3<&0 4>&1 </dev/null >/dev/null", "sh"]).args(OPTIONS);
        command.arg(format!("--user-data-dir={}", lab.path("chromium").display()));
        // Chromium refuses to start with its sandbox as root.
        if Path::new("/proc/self").metadata().unwrap().uid() == 0 {
            command.arg("--no-sandbox");
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut browser = command.spawn().unwrap();
        let (commands, answers) = (browser.stdin.take().unwrap(), browser.stdout.take().unwrap());
        let (sender, messages) = mpsc::channel();
        std::thread::spawn(move || {
            for message in BufReader::new(answers).split(0).map_while(Result::ok) {
                let _ = sender.send(serde_json::from_slice(&message).expect("Chromium writes JSON"));
            }
        });
        let (session, events) = (Value::Null, Vec::new());
        let mut page = Self { browser, commands, messages, session, sent: 0, events };
        let target = page.call("Target.createTarget", json!({ "url": "about:blank" }));
        let target = json!({ "targetId": target["targetId"], "flatten": true });
        page.session = page.call("Target.attachToTarget", target)["sessionId"].take();
        for domain in ["Page", "Network", "Runtime", "Log"] {
            page.call(&format!("{domain}.enable"), json!({}));
        }
        page.call("Page.navigate", json!({ "url": url }));
        Some(page)
    }

    /// Sends a command and returns its result.
    pub(crate) fn call(&mut self, method: &str, params: Value) -> Value {
        self.sent += 1;
        let mut command = json!({ "id": self.sent, "method": method, "params": params });
        if !self.session.is_null() {
            command["sessionId"] = self.session.clone();
        }
        self.commands.write_all(format!("{command}\0").as_bytes()).expect("Chromium runs");
        let deadline = Instant::now() + LIMIT;
        loop {
            let message = self.messages.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            let mut message = message.unwrap_or_else(|error| panic!("no answer to {method}: {error}"));
            if message["id"] != self.sent {
                // The dialog would stop the page.
                assert!(message["method"] != "Page.javascriptDialogOpening", "a script ran: {message}");
                self.events.push(message);
                continue;
            }
            assert!(message["error"].is_null(), "{method}: {message}");
            return message["result"].take();
        }
    }

    /// Returns the parameters of all events of this kind so far.
    pub(crate) fn events(&self, method: &str) -> Vec<&Value> {
        self.events.iter().filter(|event| event["method"] == method).map(|event| &event["params"]).collect()
    }

    /// Returns the value of a JavaScript expression.
    pub(crate) fn value(&mut self, expression: &str) -> Value {
        let params = json!({ "expression": expression, "returnByValue": true });
        let mut answer = self.call("Runtime.evaluate", params);
        assert!(answer["exceptionDetails"].is_null(), "{expression}: {answer}");
        answer["result"]["value"].take()
    }

    /// Waits until a JavaScript expression is neither false nor null, and returns its value.
    pub(crate) fn wait(&mut self, expression: &str) -> Value {
        let found =
            until(LIMIT, || Some(self.value(expression)).filter(|value| !value.is_null() && *value != false));
        found.unwrap_or_else(|| {
            panic!("{expression} stays false. The page shows: {}", self.value("document.body.innerText"))
        })
    }

    /// Waits until the page shows a text.
    pub(crate) fn shows(&mut self, text: &str) {
        self.wait(&format!("document.body.innerText.includes({})", json!(text)));
    }

    /// Waits for an element by its XPath, and clicks the centre of its first line with the mouse.
    pub(crate) fn click(&mut self, element: &str) {
        let centre = self.wait(&format!(
            "(() => {{
                const found = document.evaluate({}, document, null, 9).singleNodeValue;
                found?.scrollIntoView({{ block: 'center' }});
                const box = found?.getClientRects()[0];
                const at = box && [box.x + box.width / 2, box.y + box.height / 2];
                return at && found.contains(document.elementFromPoint(...at)) ? at : null;
            }})()",
            json!(element)
        ));
        for kind in ["mousePressed", "mouseReleased"] {
            let (x, y) = (&centre[0], &centre[1]);
            let params = json!({ "type": kind, "x": x, "y": y, "button": "left", "clickCount": 1 });
            self.call("Input.dispatchMouseEvent", params);
        }
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        let _ = self.browser.kill();
        let _ = self.browser.wait();
    }
}
