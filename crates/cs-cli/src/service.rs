//! `cosync service`: a systemd unit for this user that runs cosync from login to logout.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use cs_proto::api::{Problem, ProblemCode, Reply};
use etcetera::BaseStrategy;
use tokio::process::Command;

use crate::background;
use crate::client::Client;

const UNIT: &str = "cosync.service";

/// The subcommands of `cosync service`.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Start cosync now and at each login
    Install,
    /// Stop cosync, and do not start it at logins any more
    Remove,
}

pub(crate) async fn run(client: &Client, command: ServiceCommand) -> Result<(), Problem> {
    let message = match command {
        ServiceCommand::Install => install(client).await,
        ServiceCommand::Remove => remove().await,
    }?;
    client.out.reply(&Reply::Done { message })
}

async fn install(client: &Client) -> Result<String, Problem> {
    let (path, program) =
        (place()?, std::env::current_exe().map_err(|error| unwritten(Path::new(UNIT), &error))?);
    let write = || {
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        fs::write(&path, unit(&program, client.home.path())?)
    };
    let is_new = !path.exists();
    write().map_err(|error| unwritten(&path, &error))?;
    let enabled = async {
        systemctl(&["daemon-reload"]).await?;
        systemctl(&["enable", UNIT]).await
    };
    if let Err(problem) = enabled.await {
        if is_new {
            // If this fails, the file does no harm: nothing starts it.
            let _ = fs::remove_file(&path);
        }
        return Err(problem);
    }
    // Only one node can use a state directory. The running node is stopped only after systemd has
    // accepted the unit.
    if client.is_running().await {
        background::stop(client).await?;
    }
    systemctl(&["start", UNIT]).await?;
    Ok(format!(
        "cosync runs now, and {} starts it at each login. On a machine without logins, \
         `loginctl enable-linger` lets it start with the system.",
        path.display()
    ))
}

async fn remove() -> Result<String, Problem> {
    let path = place()?;
    if !path.exists() {
        return Err(Problem::new(
            ProblemCode::NotFound,
            format!("There is no service: {} does not exist.", path.display()),
            "If cosync was started in another way, `cosync down` stops it.",
        ));
    }
    systemctl(&["disable", "--now", UNIT]).await?;
    fs::remove_file(&path).map_err(|error| unwritten(&path, &error))?;
    systemctl(&["daemon-reload"]).await?;
    Ok("cosync is stopped, and is not started at logins any more.".to_owned())
}

fn place() -> Result<PathBuf, Problem> {
    let base = etcetera::choose_base_strategy().map_err(|_| {
        Problem::new(ProblemCode::Usage, "This user has no home directory.", "Set the variable HOME.")
    })?;
    Ok(base.config_dir().join("systemd/user").join(UNIT))
}

fn unwritten(path: &Path, error: &io::Error) -> Problem {
    Problem::new(
        ProblemCode::Disk,
        format!("{} cannot be written: {error}.", path.display()),
        "Make it writable, or let another program run `cosync up --detach` at each login.",
    )
}

/// Returns the text of the unit (systemd.service(5)).
fn unit(program: &Path, home: &Path) -> io::Result<String> {
    Ok(format!(
        "[Unit]\n\
         Description=Folders in sync between devices (cosync)\n\
         \n\
         [Service]\n\
         Type=notify\n\
         ExecStart={} up --home {}\n\
         Restart=on-failure\n\
         RestartSec=5\n\
         \n\
         [Install]\n\
         WantedBy=default.target\n",
        quoted(program)?,
        quoted(home)?
    ))
}

/// Quotes a path as one word of a command line in a unit. Characters that systemd would replace are
/// doubled.
fn quoted(path: &Path) -> io::Result<String> {
    let text = path.to_str().filter(|text| !text.chars().any(char::is_control));
    let text =
        text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "its path is not plain text"))?;
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%").replace('$', "$$");
    Ok(format!("\"{escaped}\""))
}

async fn systemctl(arguments: &[&str]) -> Result<(), Problem> {
    let shown = format!("systemctl --user {}", arguments.join(" "));
    let done = Command::new("systemctl").arg("--user").args(arguments).output().await;
    let why = match done {
        Ok(done) if done.status.success() => return Ok(()),
        Ok(done) => String::from_utf8_lossy(&done.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Problem::new(
        ProblemCode::Failed,
        format!("`{shown}` failed: {why}."),
        "Without systemd, have your system run `cosync up --detach` at each login.",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_quoted_for_systemd() {
        let unit = unit(Path::new("/opt/100% \"me\"/cosync"), Path::new("/srv/a b/$x\\y")).unwrap();
        let line = r#"ExecStart="/opt/100%% \"me\"/cosync" up --home "/srv/a b/$$x\\y""#;
        assert!(unit.lines().any(|other| other == line), "{unit}");
        assert!(quoted(Path::new("/a\nExecStart=/bin/false")).is_err());
    }
}
