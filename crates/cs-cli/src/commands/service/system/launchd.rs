//! An agent of launchd, which macOS starts at each login (launchd.plist(5), launchctl(1)).

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode, Request, Space, SpaceState};
use quick_xml::escape::{escape, unescape};
use tokio::time::{Instant, sleep, timeout};

use super::{STARTED_OTHERWISE, Scope, execute, for_user_only, homeless, missing, name_for, unwritten};
use crate::client::Client;
use crate::client::launch::{background, problems};
use crate::system::{is_program, place};
use crate::text::live;

/// Longest wait until launchd has unloaded an agent, or until a new node opens its socket.
const LIMIT: Duration = Duration::from_secs(30);

const POLL: Duration = Duration::from_millis(100);

/// Whether the agent exists, its program is still there, and launchd has not disabled it.
pub(crate) async fn is_on(home: &Home) -> bool {
    let Ok(agent) = Agent::of(home, Scope::User) else { return false };
    let text = fs::read_to_string(&agent.path).unwrap_or_default();
    let program = text.split_once("<array>").and_then(|(_, arguments)| arguments.split(['>', '<']).nth(2));
    if !program.and_then(|it| unescape(it).ok()).is_some_and(|it| is_program(Path::new(&*it))) {
        return false;
    }
    let mut ask = tokio::process::Command::new(&agent.launchctl);
    let listed = timeout(LIMIT, ask.args(["print-disabled", &agent.domain]).output()).await;
    let listed = listed.ok().and_then(Result::ok).map(|done| done.stdout).unwrap_or_default();
    // Older systems print `true`.
    let is_listed =
        |state: &&str| String::from_utf8_lossy(&listed).contains(&format!("\"{}\" => {state}", agent.label));
    !["disabled", "true"].iter().any(is_listed)
}

pub(crate) async fn disable(client: &Client) -> Result<(), Problem> {
    let agent = Agent::of(&client.home, Scope::User)?;
    fs::remove_file(&agent.path).map_err(|error| unwritten(&agent.path, &error))
}

pub(crate) async fn install(client: &Client, scope: Scope) -> Result<String, Problem> {
    let agent = Agent::of(&client.home, scope)?;
    let program = std::env::current_exe().map_err(|error| unwritten(&agent.path, &error))?;
    agent.load(client, &program).await?;
    // launchd does not report whether the program has started.
    let has_socket = async {
        while !client.is_running().await {
            sleep(POLL).await;
        }
    };
    if live::patiently(client.out, "waiting for cosync to start", timeout(LIMIT, has_socket)).await.is_err() {
        let hint = format!("Its log says why: {}", client.home.log().display());
        return Err(Problem::new(
            ProblemCode::Failed,
            "The agent is installed, but cosync does not run.",
            hint,
        ));
    }
    let spaces =
        live::patiently(client.out, "checking that cosync may read its folders", opened(client)).await?;
    let warnings: String = spaces.iter().filter_map(warning).collect();
    Ok(format!("cosync runs now, and {} starts it at each login.{warnings}", agent.path.display()))
}

/// Returns the spaces once the node has tried each folder, or after [`LIMIT`]. An agent does not
/// have the permissions of the terminal, so only the node can find out what it may read.
async fn opened(client: &Client) -> Result<Vec<Space>, Problem> {
    // This waits for the start. Until then, `status` has the figures of the last run.
    client.ask(Request::Net).await?;
    let began = Instant::now();
    loop {
        let spaces = client.status().await?.spaces;
        if spaces.iter().all(|space| space.state != SpaceState::Scanning) || began.elapsed() > LIMIT {
            return Ok(spaces);
        }
        sleep(POLL).await;
    }
}

/// Returns a line about a folder that the node has not read.
fn warning(space: &Space) -> Option<String> {
    let folder = space.folder.as_ref()?;
    match space.state {
        SpaceState::Stopped => Some(format!("\n{folder} is not synced: {}", space.problems.first()?.why)),
        SpaceState::Scanning => {
            Some(format!("\n{folder} is not read yet. If macOS asks, allow cosync to read it."))
        }
        _ => None,
    }
}

pub(crate) async fn remove(client: &Client, scope: Scope) -> Result<String, Problem> {
    Agent::of(&client.home, scope)?.remove(client).await?;
    Ok("cosync is stopped, and launchd does not start it any more.".to_owned())
}

/// The agent of a state directory, which may not exist yet.
struct Agent {
    label: String,
    path: PathBuf,
    /// The session of the user at the screen.
    domain: String,
    launchctl: PathBuf,
}

impl Agent {
    fn of(home: &Home, scope: Scope) -> Result<Self, Problem> {
        for_user_only(scope)?;
        let label = format!("local.{}", name_for(&place::real(home.path())));
        let agents = etcetera::home_dir().map_err(|_| homeless())?.join("Library/LaunchAgents");
        let domain = format!("gui/{}", rustix::process::getuid().as_raw());
        Ok(Self { path: agents.join(format!("{label}.plist")), label, domain, launchctl: "launchctl".into() })
    }

    fn target(&self) -> String {
        format!("{}/{}", self.domain, self.label)
    }

    /// Writes the file, and lets launchd run it in place of the running node.
    async fn load(&self, client: &Client, program: &Path) -> Result<(), Problem> {
        self.write(client, program).await?;
        self.unload(client).await?;
        self.launchctl(&["bootstrap", &self.domain, &self.path.to_string_lossy()]).await
    }

    /// Writes the file, which launchd reads at the next login.
    async fn write(&self, client: &Client, program: &Path) -> Result<(), Problem> {
        let text = plist(&self.label, program, &client.home)?;
        // Undoes `launchctl disable`. It fails without a session, before anything has changed.
        self.launchctl(&["enable", &self.target()]).await?;
        // launchd creates no directory, and would let everybody read the log.
        background::open_log(client).map_err(|error| problems::home_problem(client, &error))?;
        let written = fs::create_dir_all(self.path.parent().unwrap_or(&self.path))
            .and_then(|()| fs::write(&self.path, text))
            // launchd refuses a file that others may write.
            .and_then(|()| fs::set_permissions(&self.path, fs::Permissions::from_mode(0o644)));
        written.map_err(|error| unwritten(&self.path, &error))
    }

    async fn remove(&self, client: &Client) -> Result<(), Problem> {
        if !self.path.exists() {
            return Err(missing(client.home.path(), STARTED_OTHERWISE));
        }
        self.unload(client).await?;
        fs::remove_file(&self.path).map_err(|error| unwritten(&self.path, &error))
    }

    /// Stops the node, also if launchd did not start it. Then unloads the agent.
    async fn unload(&self, client: &Client) -> Result<(), Problem> {
        if client.is_running().await {
            background::stop(client).await?;
        }
        let target = self.target();
        // This fails if the agent is not loaded. It can return before the agent is gone.
        let _ = self.launchctl(&["bootout", &target]).await;
        let is_gone = async {
            while self.launchctl(&["print", &target]).await.is_ok() {
                sleep(POLL).await;
            }
        };
        timeout(LIMIT, is_gone).await.map_err(|_| {
            let what = format!("launchd does not unload {target}.");
            Problem::new(ProblemCode::Failed, what, "Log out and in, and try again.")
        })
    }

    async fn launchctl(&self, arguments: &[&str]) -> Result<(), Problem> {
        execute(&self.launchctl, arguments).await.map_err(|why| {
            let what = format!("`launchctl {}` failed: {why}.", arguments.join(" "));
            let hint = "Run this without sudo, while you are logged in at the screen of this Mac. Until then, \
                        `cosync up --detach` runs cosync.";
            Problem::new(ProblemCode::Failed, what, hint)
        })
    }
}

/// Returns the property list of an agent.
///
/// launchd starts the node again after a failure, but not after `cosync down`.
/// With any other `ProcessType`, it would throttle the processor and the disk. The node opens no
/// placeholder of the user, but needs its own files back if iCloud has taken them from `.cosync`.
fn plist(label: &str, program: &Path, home: &Home) -> Result<String, Problem> {
    let (program, log, home) = (text_of(program)?, text_of(&home.log())?, text_of(home.path())?);
    Ok(format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
  <key>Label</key><string>{label}</string>
  <key>ProgramArguments</key>
  <array>
    <string>{program}</string>
    <string>--json</string>
    <string>up</string>
    <string>--detached</string>
    <string>--home</string>
    <string>{home}</string>
  </array>
  <key>RunAtLoad</key><true/>
  <key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
  <key>ProcessType</key><string>Interactive</string>
  <key>MaterializeDatalessFiles</key><true/>
  <key>ThrottleInterval</key><integer>30</integer>
  <key>StandardErrorPath</key><string>{log}</string>
</dict>
</plist>
"#
    ))
}

/// Escapes a path for XML, which holds only Unicode without control characters.
fn text_of(path: &Path) -> Result<String, Problem> {
    let is_unfit = |c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}');
    let text = path.to_str().filter(|text| !text.contains(is_unfit));
    text.map(|text| escape(text).into_owned()).ok_or_else(|| {
        let what = format!("The path {} has characters that launchd cannot read.", path.display());
        Problem::new(ProblemCode::Usage, what, "Move it to a place with an ordinary name.")
    })
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;

    use super::*;
    use crate::text::output::Output;

    #[test]
    fn odd_paths_stay_text_in_the_property_list_or_are_refused() {
        let with = |home: &[u8]| {
            let home = Home::find(Some(OsStr::from_bytes(home).into())).unwrap();
            plist("local.cosync", Path::new("/R&D/cosync"), &home)
        };
        let text = with("/Ü b/</string>]]>".as_bytes()).unwrap();
        for line in [
            "<string>/R&amp;D/cosync</string>\n",
            "<string>/Ü b/&lt;/string&gt;]]&gt;</string>\n",
            "<string>/Ü b/&lt;/string&gt;]]&gt;/cosync.log</string>\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
        for unfit in [&b"/a\rb"[..], b"/a\x01", b"/a\xff"] {
            assert_eq!(with(unfit).unwrap_err().code, ProblemCode::Usage);
        }
    }

    #[tokio::test]
    async fn an_agent_is_loaded_and_removed_and_a_refusal_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let client = Client::new(Home::find(Some(dir.path().join("state"))).unwrap(), Output::new(true));
        let (path, script) = (dir.path().join("agents/a.plist"), dir.path().join("launchctl"));
        let agent =
            |launchctl| Agent { label: "a".into(), path: path.clone(), domain: "gui/7".into(), launchctl };
        assert!(agent("false".into()).load(&client, Path::new("/cosync")).await.is_err());
        assert!(!path.exists());

        // A shell writes the script: a file that this process has open for writing cannot be run.
        let text = "#!/bin/sh\necho \"$*\" >> \"$0.calls\"; [ $1 != print ]";
        let write = ["-c", "printf %s \"$1\" > \"$0\"; chmod +x \"$0\"", script.to_str().unwrap(), text];
        execute("sh", &write).await.unwrap();
        let agent = agent(script.clone());
        agent.load(&client, Path::new("/cosync")).await.unwrap();
        assert!(path.exists() && client.home.log().exists());
        agent.remove(&client).await.unwrap();
        assert_eq!(agent.remove(&client).await.unwrap_err().code, ProblemCode::NotFound);
        let unload = "bootout gui/7/a\nprint gui/7/a\n";
        assert_eq!(
            fs::read_to_string(script.with_extension("calls")).unwrap(),
            format!("enable gui/7/a\n{unload}bootstrap gui/7 {}\n{unload}", path.display())
        );
    }
}
