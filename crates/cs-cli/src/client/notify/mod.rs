//! Sends the alerts of a node to the desktop, to a command and to an address.

mod post;

use std::io;
use std::process::Stdio;
use std::time::Duration;

use cs_client::Node;
use cs_daemon::Home;
use cs_proto::api::{ConditionKind, Event, Problem, ProblemCode, Reply, Request};
use hyper::Uri;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::client::Client;
use crate::client::launch::{background, trace};
use crate::system;
use crate::system::desktop::Desktop;
use crate::text::config::Config;
use crate::text::config::notify::Notify;
use crate::text::output::Output;
use crate::text::words::{now_ms, safe};

/// How long one attempt may take.
const LIMIT: Duration = Duration::from_secs(30);

/// The pauses between attempts, in seconds.
const PAUSES: [u64; 4] = [10, 60, 600, 3600];

/// A service may run long before the login. So a desktop is tried this often more, every ten minutes for a week.
const LOGIN_PAUSES: usize = 7 * 24 * 6;

/// For this long, a click on a notification opens the page.
const CLICK_LIMIT: Duration = Duration::from_hours(24);

/// The most characters of a text. ntfy makes a file of more than 4,096 bytes.
const TEXT_CHARS: usize = 1000;

/// The most files that the notification of a conflict names.
const NAMED: usize = 3;

/// Returns the function that sends each alert. It reads the settings each time.
pub(crate) fn sender(home: Home) -> impl FnMut(Event) + Send {
    let runtime = tokio::runtime::Handle::current();
    move |mut event| {
        let home = home.clone();
        runtime.spawn(async move {
            let node = Node::connect(&home);
            name_conflicts(&node, &mut event).await;
            let notice = Notice::new(&node, event).await;
            let config = Config::read(&home.config());
            let config = config.inspect_err(|it| tracing::warn!(target: trace::TARGET, "{}", it.message));
            for way in Way::all(config.unwrap_or_default().notify) {
                tokio::spawn(way.deliver(home.clone(), notice.clone()));
            }
        });
    }
}

/// Sends a test in each way that is set. Returns their names.
pub(crate) async fn test(home: &Home) -> Result<Vec<&'static str>, Problem> {
    let event = Event::new(now_ms(), "test", false, "This is a test. Nothing needs you.");
    let (notice, mut failures) = (Notice::new(&Node::connect(home), event).await, Vec::new());
    let ways = Way::all(Config::read(&home.config())?.notify);
    for way in &ways {
        failures.extend(way.send(home, &notice).await.err());
    }
    failures.extend(ways.is_empty().then(|| "There is no desktop, command or address to notify.".to_owned()));
    match failures.is_empty() {
        true => Ok(ways.iter().map(Way::name).collect()),
        false => {
            Err(Problem::new(ProblemCode::Failed, failures.join(" "), "Check the settings, and save them."))
        }
    }
}

/// Returns the name of this device.
pub(crate) async fn device_name(node: &Node) -> String {
    let own = match node.ask(Request::Devices).await {
        Ok(Reply::Devices { devices, .. }) => devices.into_iter().find(|device| device.me),
        _ => None,
    };
    safe(&own.map_or_else(cs_daemon::host_name, |device| device.label))
}

/// Adds the newest files to the event of a conflict.
async fn name_conflicts(node: &Node, event: &mut Event) {
    let request = Request::Conflicts { space: event.space.clone(), path: None };
    if event.condition == Some(ConditionKind::Conflicts)
        && let Ok(Reply::Conflicts { mut conflicts }) = node.ask(request).await
        && !conflicts.is_empty()
    {
        conflicts.sort_by_key(|conflict| conflict.versions.iter().map(|it| it.unix_ms).max());
        let names = Vec::from_iter(conflicts.iter().rev().take(NAMED).map(|it| &*it.path)).join(", ");
        let more = if conflicts.len() > NAMED { " and others" } else { "" };
        for text in event.summary.iter_mut().chain([&mut event.text]) {
            *text = format!("{names}{more} changed on two devices. {text}");
        }
    }
}

/// An event in the words of a notification.
#[derive(Clone)]
pub(crate) struct Notice {
    event: Event,
    title: String,
    text: String,
}

impl Notice {
    pub(crate) async fn new(node: &Node, event: Event) -> Self {
        let space = event.space.as_ref().map(|space| format!("{space}: ")).unwrap_or_default();
        let is_on_page = event.needs_you && event.condition.is_some();
        let page = if is_on_page { " Open cosync, and choose Decide." } else { "" };
        let text = safe(&format!("{space}{}{page}", event.summary.as_ref().unwrap_or(&event.text)));
        // Another device chooses the name of a space, and a program must not take it for an option.
        let text = text.trim_start_matches('-').chars().take(TEXT_CHARS).collect();
        Self { title: format!("cosync on {}", device_name(node).await), text, event }
    }

    /// Whether the node has no condition of its kind any more.
    async fn is_over(&self, home: &Home) -> bool {
        let Some(kind) = self.event.condition else { return false };
        Node::connect(home)
            .conditions()
            .await
            .is_ok_and(|now| now.conditions.iter().all(|it| it.kind != kind))
    }

    fn variables(&self) -> [(&'static str, String); 2] {
        [
            ("COSYNC_TITLE", system::fit_variable(&self.title)),
            ("COSYNC_TEXT", system::fit_variable(&self.text)),
        ]
    }

    /// Runs a program with the event as JSON on its standard input, and with the words in variables.
    /// The outer error is that of its start.
    pub(crate) async fn run(&self, mut command: Command) -> io::Result<io::Result<()>> {
        command.envs(self.variables()).stdin(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true);
        let mut child = command.spawn()?;
        let json = serde_json::to_string(&self.event)? + "\n";
        let ended = in_time(async {
            if let Some(mut input) = child.stdin.take() {
                // The program may end without reading.
                let _ = input.write_all(json.as_bytes()).await;
            }
            let status = child.wait().await?;
            status.success().then_some(()).ok_or_else(|| io::Error::other(status.to_string()))
        });
        Ok(ended.await)
    }
}

/// A way to reach a person.
enum Way {
    Desktop(Desktop),
    Command(String),
    Url(Uri),
}

impl Way {
    fn all(Notify { desktop, command, url }: Notify) -> Vec<Self> {
        let desktop = Desktop::find().filter(|_| desktop).map(Self::Desktop);
        let command = Some(command.0).filter(|line| !line.is_empty()).map(Self::Command);
        [desktop, command, url.0.map(Self::Url)].into_iter().flatten().collect()
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Desktop(_) => "the desktop",
            Self::Command(_) => "the command",
            Self::Url(_) => "the address",
        }
    }

    /// Sends a notice, and tries again if that fails.
    async fn deliver(self, home: Home, notice: Notice) {
        let Err(why) = self.send(&home, &notice).await else { return };
        tracing::warn!(target: trace::TARGET, "{why}");
        let until_login = if matches!(self, Self::Desktop(_)) { LOGIN_PAUSES } else { 0 };
        for pause in PAUSES.into_iter().chain(std::iter::repeat_n(PAUSES[2], until_login)) {
            sleep(Duration::from_secs(pause)).await;
            if notice.is_over(&home).await {
                return;
            }
            let is_ready = match &self {
                // It may have done a part of its work.
                Self::Command(_) => return,
                Self::Desktop(desktop) => timeout(LIMIT, desktop.is_ready()).await == Ok(true),
                Self::Url(_) => true,
            };
            if is_ready && self.send(&home, &notice).await.is_ok() {
                return;
            }
        }
    }

    async fn send(&self, home: &Home, notice: &Notice) -> Result<(), String> {
        let sent = match self {
            Self::Desktop(desktop) => in_time(show(desktop, home, notice)).await,
            Self::Url(url) => in_time(post::send(url, &notice.title, &notice.text)).await,
            Self::Command(line) => {
                let variables = notice.variables().map(|(name, value)| (name, value.into()));
                notice.run(system::shell_with(line, &variables).into()).await.flatten()
            }
        };
        sent.map_err(|error| {
            format!("A notification did not reach {}: {}.", self.name(), safe(&error.to_string()))
        })
    }
}

/// Shows a notice on the desktop. Where that allows it, a click opens the page Decide.
async fn show(desktop: &Desktop, home: &Home, notice: &Notice) -> io::Result<()> {
    let Some(is_clicked) = desktop.show_with_action(&notice.title, &notice.text).await else {
        return desktop.show(&notice.title, &notice.text).await;
    };
    let mut open = background::command(&Client::new(home.clone(), Output::new(false)), &["web", "--decide"])?;
    tokio::spawn(async move {
        if timeout(CLICK_LIMIT, is_clicked).await == Ok(true) {
            // Its output has a link that signs in, and must not reach the log.
            let _ =
                open.envs(Desktop::screen().await).stdout(Stdio::null()).stderr(Stdio::null()).status().await;
        }
    });
    Ok(())
}

async fn in_time(work: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    timeout(LIMIT, work)
        .await
        .map_err(|_| io::Error::other(format!("it took more than {} s", LIMIT.as_secs())))?
}
