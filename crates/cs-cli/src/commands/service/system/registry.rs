//! A value in the user's `Run` key, whose command Windows runs at each login ("Run and RunOnce
//! Registry Keys"). It needs no administrator.
//!
//! The command is `cosync up --detach`, so its console window closes as soon as the node runs.

use std::io;
use std::path::Path;

use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode};
use winreg::RegKey;
use winreg::enums::{HKEY_CURRENT_USER, KEY_SET_VALUE};

use super::{STARTED_OTHERWISE, Scope, for_user_only, missing, name_for};
use crate::client::Client;
use crate::client::launch::options::Node;
use crate::client::launch::{background, problems};
use crate::system::place;

const RUN: &str = r"Software\Microsoft\Windows\CurrentVersion\Run";

/// Here Windows notes the values of [`RUN`] that the user has turned off in its settings.
const APPROVED: &str = r"Software\Microsoft\Windows\CurrentVersion\Explorer\StartupApproved\Run";

/// Most characters in a command of [`RUN`].
const MAX_COMMAND: usize = 260;

pub(crate) async fn install(client: &Client, scope: Scope) -> Result<String, Problem> {
    for_user_only(scope)?;
    register(client)?;
    // A node that runs may belong to a console window, and would end with it.
    if client.is_running().await {
        background::stop(client).await?;
    }
    background::start(client, &Node::default()).await?;
    Ok("cosync runs now, and Windows starts it at each login.".to_owned())
}

pub(crate) async fn remove(client: &Client, scope: Scope) -> Result<String, Problem> {
    for_user_only(scope)?;
    disable(client).await?;
    if client.is_running().await {
        background::stop(client).await?;
    }
    Ok("cosync is stopped, and Windows does not start it any more.".to_owned())
}

/// Whether the value exists, its program is still there, and the user has not turned it off.
pub(crate) async fn is_on(home: &Home) -> bool {
    let name = name_for(&place::real(home.path()));
    let user = RegKey::predef(HKEY_CURRENT_USER);
    let command: String = user.open_subkey(RUN).and_then(|run| run.get_value(&name)).unwrap_or_default();
    let note = user.open_subkey(APPROVED).and_then(|approved| approved.get_raw_value(&name));
    // An odd first byte means off.
    let is_off = note.is_ok_and(|note| note.bytes.first().is_some_and(|byte| byte & 1 == 1));
    !is_off && command.split('"').nth(1).is_some_and(|program| Path::new(program).is_file())
}

fn register(client: &Client) -> Result<(), Problem> {
    client.home.create().map_err(|error| problems::home_problem(client, &error))?;
    let home = place::real(client.home.path());
    let (name, command) = (name_for(&home), command(&std::env::current_exe().map_err(refused)?, &home)?);
    let (run, _) = RegKey::predef(HKEY_CURRENT_USER).create_subkey(RUN).map_err(refused)?;
    run.set_value(&name, &command).map_err(refused)?;
    // Usually there is no such note.
    let _ = delete(APPROVED, &name);
    Ok(())
}

pub(crate) async fn disable(client: &Client) -> Result<(), Problem> {
    delete(RUN, &name_for(&place::real(client.home.path()))).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => missing(client.home.path(), STARTED_OTHERWISE),
        _ => refused(error),
    })
}

/// Returns the command line. A path cannot contain a quotation mark, but a backslash at its end
/// would escape the closing one.
fn command(program: &Path, home: &Path) -> Result<String, Problem> {
    let home = home.display().to_string();
    let end = if home.ends_with('\\') { "\\" } else { "" };
    let command = format!("\"{}\" up --detach --home \"{home}{end}\"", program.display());
    if command.encode_utf16().count() > MAX_COMMAND {
        let what =
            format!("Windows runs only commands of up to {MAX_COMMAND} characters at login: {command}");
        let hint = "Move cosync.exe or the state directory to a shorter path.";
        return Err(Problem::new(ProblemCode::Usage, what, hint));
    }
    Ok(command)
}

fn delete(key: &str, name: &str) -> io::Result<()> {
    RegKey::predef(HKEY_CURRENT_USER).open_subkey_with_flags(key, KEY_SET_VALUE)?.delete_value(name)
}

fn refused(error: io::Error) -> Problem {
    let what = format!("The programs that start at login cannot be changed: {}.", place::plain(&error));
    let hint = "Put a shortcut to `cosync up --detach` into the folder `shell:startup` instead.";
    Problem::new(ProblemCode::Failed, what, hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_quotes_its_paths_and_has_a_limit() {
        let with = |home: &str| command(Path::new(r"C:\a b\cosync.exe"), Path::new(home));
        assert_eq!(with(r"D:\").unwrap(), r#""C:\a b\cosync.exe" up --detach --home "D:\\""#);
        assert_eq!(with(&"x".repeat(MAX_COMMAND)).unwrap_err().code, ProblemCode::Usage);
    }
}
