//! A unit of systemd that runs cosync on one state directory.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode};
use etcetera::BaseStrategy;
use tokio::time::timeout;

use super::{STARTED_OTHERWISE, Scope, execute, homeless, missing, name_for, unit, unwritten};
use crate::client::Client;
use crate::client::launch::{background, problems};
use crate::system::is_program;
use crate::text::live;

/// The unit of a state directory, which may not exist yet.
struct Unit {
    name: String,
    path: PathBuf,
    is_system: bool,
}

/// The longest wait for systemd to say whether a unit is enabled.
const ASK_LIMIT: Duration = Duration::from_secs(5);

/// Whether systemd has the unit enabled, and its program is still there.
pub(crate) async fn is_on(home: &Home) -> bool {
    for unit in [false, true].into_iter().flat_map(|is_system| Unit::of(home.path(), is_system)) {
        let program = fs::read_to_string(&unit.path).ok().and_then(|text| unit::program(&text));
        // systemd looks for a bare name by itself.
        if program.is_some_and(|program| program.is_relative() || is_program(&program))
            && timeout(ASK_LIMIT, unit.systemctl(&["is-enabled", &unit.name]))
                .await
                .is_ok_and(|it| it.is_ok())
        {
            return true;
        }
    }
    false
}

pub(crate) async fn install(client: &Client, scope: Scope) -> Result<String, Problem> {
    let (unit, is_new) = register(client, scope).await?;
    // Only one node can use a state directory. The running node is stopped only after systemd has
    // accepted the unit.
    if client.is_running().await {
        background::stop(client).await?;
    }
    // After an earlier `install`, the unit may still count as running. `start` would then do nothing.
    let verb = if is_new { "start" } else { "restart" };
    live::patiently(client.out, "waiting for cosync to start", unit.systemctl(&[verb, &unit.name])).await?;
    Ok(format!("cosync runs now, and {} starts it {}", unit.path.display(), linger(scope).await))
}

/// Writes and enables the unit. Returns it, and whether it is new.
async fn register(client: &Client, scope: Scope) -> Result<(Unit, bool), Problem> {
    let (home, is_system) = (client.home.path(), scope == Scope::System);
    let unit = Unit::of(home, is_system)?;
    if let Some(other) = Unit::of(home, !is_system).ok().filter(|other| other.path.exists()) {
        let what = format!("{} runs this state directory already.", other.path.display());
        return Err(Problem::new(
            ProblemCode::Usage,
            what,
            format!("Remove it first: `{}`.", other.removal()),
        ));
    }
    let user = if is_system { Some(owner(client)?) } else { None };
    let program = std::env::current_exe().map_err(|error| unit.unwritten(home, &error))?;
    let is_new = !unit.path.exists();
    let written = fs::create_dir_all(unit.path.parent().unwrap_or(&unit.path))
        .and_then(|()| fs::write(&unit.path, unit::text(&program, home, user)));
    written.map_err(|error| unit.unwritten(home, &error))?;
    let enabled = async {
        unit.systemctl(&["daemon-reload"]).await?;
        unit.systemctl(&["enable", &unit.name]).await
    };
    if let Err(problem) = enabled.await {
        if is_new {
            // If this fails, the file does no harm: nothing starts it.
            let _ = fs::remove_file(&unit.path);
        }
        return Err(problem);
    }
    Ok((unit, is_new))
}

/// Lets the unit of a user run without a login, if that is wanted and allowed. Returns when it starts.
async fn linger(scope: Scope) -> &'static str {
    match scope {
        Scope::Login => "at each login.",
        Scope::User if execute("loginctl", &["--no-ask-password", "enable-linger"]).await.is_err() => {
            "at each login. It ends when you log out, until you run `sudo loginctl enable-linger $USER`."
        }
        Scope::User | Scope::System => "with the machine.",
    }
}

/// Returns the user ID of the owner of the state directory.
fn owner(client: &Client) -> Result<u32, Problem> {
    let home = client.home.path();
    if !home.exists() && std::env::var_os("SUDO_USER").is_some() {
        let what = format!(
            "There is no state directory {}. With sudo, the default is that of root.",
            home.display()
        );
        return Err(Problem::new(
            ProblemCode::Usage,
            what,
            "Run this command without sudo. It prints the right one.",
        ));
    }
    let created = if home.exists() { Ok(()) } else { client.home.create() };
    created.and_then(|()| Ok(home.metadata()?.uid())).map_err(|error| problems::home_problem(client, &error))
}

pub(crate) async fn remove(client: &Client, scope: Scope) -> Result<String, Problem> {
    unregister(client, scope == Scope::System, &["disable", "--now"]).await?;
    Ok("cosync is stopped, and systemd does not start it any more.".to_owned())
}

pub(crate) async fn disable(client: &Client) -> Result<(), Problem> {
    unregister(client, false, &["disable"]).await
}

async fn unregister(client: &Client, is_system: bool, command: &[&str]) -> Result<(), Problem> {
    let (home, exists) = (client.home.path(), |unit: &Unit| unit.path.exists());
    let Some(unit) = Some(Unit::of(home, is_system)?).filter(exists) else {
        let hint = match Unit::of(home, !is_system).ok().filter(exists) {
            Some(other) => format!("`{}` removes {}.", other.removal(), other.path.display()),
            None => STARTED_OTHERWISE.to_owned(),
        };
        return Err(missing(home, &hint));
    };
    unit.systemctl(&[command, &[&unit.name]].concat()).await?;
    fs::remove_file(&unit.path).map_err(|error| unit.unwritten(home, &error))?;
    unit.systemctl(&["daemon-reload"]).await
}

impl Unit {
    /// Returns the unit of a state directory. The first one is `cosync.service`. Others have a hash
    /// of their directory in their name.
    fn of(home: &Path, is_system: bool) -> Result<Self, Problem> {
        let dir = match is_system {
            true => PathBuf::from("/etc/systemd/system"),
            false => {
                etcetera::choose_base_strategy().map_err(|_| homeless())?.config_dir().join("systemd/user")
            }
        };
        let named = |name: String| Self { path: dir.join(&name), name, is_system };
        let (first, further) =
            (named("cosync.service".to_owned()), named(format!("{}.service", name_for(home))));
        let is_taken =
            fs::read_to_string(&first.path).is_ok_and(|text| !text.contains(&unit::arguments(home)));
        Ok(if is_taken || further.path.exists() { further } else { first })
    }

    fn removal(&self) -> &'static str {
        if self.is_system { "cosync service remove --system" } else { "cosync service remove" }
    }

    fn unwritten(&self, home: &Path, error: &io::Error) -> Problem {
        let problem = unwritten(&self.path, error);
        if !self.is_system || error.kind() != io::ErrorKind::PermissionDenied {
            return problem;
        }
        let quoted = |path: &Path| format!("'{}'", path.display().to_string().replace('\'', r"'\''"));
        let program = quoted(&std::env::current_exe().unwrap_or_else(|_| "cosync".into()));
        let hint =
            format!("It needs root. Begin the same command with `sudo {program} --home {}`.", quoted(home));
        Problem::new(ProblemCode::Forbidden, problem.message, hint)
    }

    async fn systemctl(&self, arguments: &[&str]) -> Result<(), Problem> {
        let scope: &[&str] = if self.is_system { &[] } else { &["--user"] };
        let arguments = [scope, arguments].concat();
        execute("systemctl", &arguments).await.map_err(|why| {
            let hint = "On a server, try `cosync service install --system`. Without systemd, have your system run \
                        `cosync up --detach` at each start.";
            Problem::new(ProblemCode::Failed, format!("`systemctl {}` failed: {why}.", arguments.join(" ")), hint)
        })
    }
}
