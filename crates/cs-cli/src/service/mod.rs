//! `cosync service`: a systemd unit that runs cosync on one state directory.

mod unit;

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use cs_proto::api::{Problem, ProblemCode, Reply};
use etcetera::BaseStrategy;
use tokio::process::Command;

use crate::client::Client;
use crate::config::Config;
use crate::{background, live, place, start};

/// The subcommands of `cosync service`.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Start cosync now and whenever the machine starts, with the settings that it has
    Install {
        /// Install a unit of the system, as for a server; needs root. cosync runs as the owner of the
        /// state directory, and may use port 443
        #[arg(long)]
        system: bool,
        /// Run only while you are logged in, as an encrypted home directory requires
        #[arg(long, conflicts_with = "system")]
        at_login: bool,
    },
    /// Stop cosync, and do not start it any more
    Remove {
        /// Remove a unit of the system; needs root
        #[arg(long)]
        system: bool,
    },
}

/// The unit of a state directory, which may not exist yet.
struct Unit {
    name: String,
    path: PathBuf,
    is_system: bool,
}

pub(crate) async fn run(client: &Client, command: ServiceCommand) -> Result<(), Problem> {
    let message = match command {
        ServiceCommand::Install { system, at_login } => install(client, system, at_login).await,
        ServiceCommand::Remove { system } => remove(client, system).await,
    }?;
    client.out.reply(&Reply::Done { message })
}

async fn install(client: &Client, is_system: bool, at_login: bool) -> Result<String, Problem> {
    let home = client.home.path();
    let settings = Config::read(&client.home.config())?.of_network();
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
    // Only one node can use a state directory. The running node is stopped only after systemd has
    // accepted the unit.
    if client.is_running().await {
        background::stop(client).await?;
    }
    // After an earlier `install`, the unit may still count as running. `start` would then do nothing.
    let verb = if is_new { "start" } else { "restart" };
    live::patiently(client.out, "waiting for cosync to start", unit.systemctl(&[verb, &unit.name])).await?;
    let when = match at_login {
        true => "at each login.",
        false if is_system || execute("loginctl", &["--no-ask-password", "enable-linger"]).await.is_ok() => {
            "with the machine."
        }
        false => {
            "at each login. It ends when you log out, until you run `sudo loginctl enable-linger $USER`."
        }
    };
    let kept = settings.map(|settings| format!(" It keeps these settings: {settings}.")).unwrap_or_default();
    Ok(format!("cosync runs now, and {} starts it {when}{kept}", unit.path.display()))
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
    created.and_then(|()| Ok(home.metadata()?.uid())).map_err(|error| start::home_problem(client, &error))
}

async fn remove(client: &Client, is_system: bool) -> Result<String, Problem> {
    let (home, exists) = (client.home.path(), |unit: &Unit| unit.path.exists());
    let Some(unit) = Some(Unit::of(home, is_system)?).filter(exists) else {
        let hint = match Unit::of(home, !is_system).ok().filter(exists) {
            Some(other) => format!("`{}` removes {}.", other.removal(), other.path.display()),
            None => "If cosync was started in another way, `cosync down` stops it.".to_owned(),
        };
        let what = format!("There is no such service for the state directory {}.", home.display());
        return Err(Problem::new(ProblemCode::NotFound, what, hint));
    };
    unit.systemctl(&["disable", "--now", &unit.name]).await?;
    fs::remove_file(&unit.path).map_err(|error| unit.unwritten(home, &error))?;
    unit.systemctl(&["daemon-reload"]).await?;
    Ok("cosync is stopped, and systemd does not start it any more.".to_owned())
}

impl Unit {
    /// Returns the unit of a state directory. The first one is `cosync.service`. Others have a hash
    /// of their directory in their name.
    fn of(home: &Path, is_system: bool) -> Result<Self, Problem> {
        let dir = match is_system {
            true => PathBuf::from("/etc/systemd/system"),
            false => etcetera::choose_base_strategy()
                .map_err(|_| {
                    Problem::new(
                        ProblemCode::Usage,
                        "This user has no home directory.",
                        "Set the variable HOME.",
                    )
                })?
                .config_dir()
                .join("systemd/user"),
        };
        let named = |name: String| Self { path: dir.join(&name), name, is_system };
        let hash = blake3::hash(home.as_os_str().as_bytes()).to_hex();
        let (first, further) =
            (named("cosync.service".to_owned()), named(format!("cosync-{}.service", &hash[..8])));
        let is_taken =
            fs::read_to_string(&first.path).is_ok_and(|text| !text.contains(&unit::arguments(home)));
        Ok(if is_taken || further.path.exists() { further } else { first })
    }

    fn removal(&self) -> &'static str {
        if self.is_system { "cosync service remove --system" } else { "cosync service remove" }
    }

    fn unwritten(&self, home: &Path, error: &io::Error) -> Problem {
        let what = format!("{} cannot be written: {}.", self.path.display(), place::plain(error));
        if !self.is_system || error.kind() != io::ErrorKind::PermissionDenied {
            let hint = "Make it writable, or let another program run `cosync up --detach` at each start.";
            return Problem::new(ProblemCode::Disk, what, hint);
        }
        let quoted = |path: &Path| format!("'{}'", path.display().to_string().replace('\'', r"'\''"));
        let program = quoted(&std::env::current_exe().unwrap_or_else(|_| "cosync".into()));
        let hint =
            format!("It needs root. Begin the same command with `sudo {program} --home {}`.", quoted(home));
        Problem::new(ProblemCode::Forbidden, what, hint)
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

/// Runs a program. If it fails, returns what it printed.
async fn execute(program: &str, arguments: &[&str]) -> Result<(), String> {
    match Command::new(program).args(arguments).output().await {
        Ok(done) if done.status.success() => Ok(()),
        Ok(done) => Err(String::from_utf8_lossy(&done.stderr).trim().to_owned()),
        Err(error) => Err(error.to_string()),
    }
}
