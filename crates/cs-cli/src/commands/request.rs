//! Turns commands into requests to the running node.

use cs_proto::api::{Problem, ProblemCode, Reply, Request, Trust};

use crate::commands::args::{Command, ConflictsCommand, DeletionsCommand, DeviceCommand};
use crate::commands::{dht, limits, pausing};
use crate::text::input::json;
use crate::text::input::ticket::tidy;

/// Returns the request for a command that needs only one request.
pub(crate) fn of(command: Command) -> Result<Request, Problem> {
    Ok(match command {
        Command::Status { .. } => Request::Status,
        Command::Put { space, path, value, base, .. } => put(space.space, path, &value, base)?,
        Command::Set { space, path, key, value } => {
            Request::Set { space: space.space, path, key, value: json::of_argument(&value)? }
        }
        Command::Log { space, path, limit } => {
            Request::Log { space: space.space, path: below_top(path), limit }
        }
        Command::Revert { space, path } => Request::Revert { space: space.space, path },
        Command::Conflicts { space, command } => conflicts(space.space, command),
        Command::Diff { space, path, from, to } => Request::Difference { space: space.space, path, from, to },
        Command::Deletions { space, command } => deletions(space.space, command),
        Command::Invitations { withdraw: Some(code), .. } => Request::Withdraw { code: tidy(&code) },

        Command::Want { space, paths, .. } => Request::Want { space: space.space, paths },
        Command::Skip { space, paths, .. } => Request::Skip { space: space.space, paths },
        Command::Rm { space, paths } => Request::Delete { space: space.space, paths },
        Command::Rename { space, name } => Request::Rename { space: space.named.space, name },
        Command::Name { node, name } => Request::Name { node, name },
        Command::Trust { space, node, marginal, withdraw, suggest } => {
            Request::Trust { space: space.space, node, trust: trust(marginal, withdraw), name: suggest }
        }
        Command::Device { command } => device(command.unwrap_or(DeviceCommand::List)),
        Command::Pause { space, time } => pausing::pause(space.space, &time)?,
        Command::Limit { command } => limits::request(command)?,
        Command::Resume { space } => Request::Resume { space: space.space },
        Command::Doctor { subject } => Request::Doctor { subject },
        Command::Health { all: true, .. } => Request::HealthOfAll,
        Command::Health { .. } => Request::Health,
        Command::Logs { all, since, level, device } => {
            Request::Logs { all, device, since_s: since.map(|since| since.as_secs()), level }
        }
        Command::Net => Request::Net,
        Command::Dht { command } => Request::Dht(dht::question(command)?),
        Command::Share(_)
        | Command::Join(_)
        | Command::Keep(_)
        | Command::Safe(_)
        | Command::Revoke(_)
        | Command::Ls { .. }
        | Command::Move { .. }
        | Command::Leave { .. }
        | Command::Web(_)
        | Command::Watch(_)
        | Command::Ignore { .. }
        | Command::Service { .. }
        | Command::Recover(_)
        | Command::Invite(_)
        | Command::Invitations { .. }
        | Command::Restore(_)
        | Command::Fetch { .. }
        | Command::Free { .. }
        | Command::Mount(_)
        | Command::Purge { .. }
        | Command::Cat { .. }
        | Command::Get { .. }
        | Command::Up(_)
        | Command::Down
        | Command::Id
        | Command::Config { .. }
        | Command::Demo(_)
        | Command::Man { .. }
        | Command::Who { .. }
        | Command::Overwrites { .. }
        | Command::Policy { .. }
        | Command::Succeed(_)
        | Command::Follow(_)
        | Command::Accept(_)
        | Command::Internet { .. }
        | Command::Serve(_)
        | Command::Attach(_)
        | Command::Completions { .. } => unreachable!("these do more than ask, and are taken before"),
    })
}

fn trust(is_marginal: bool, is_withdrawn: bool) -> Trust {
    match (is_marginal, is_withdrawn) {
        (true, _) => Trust::Marginal,
        (_, true) => Trust::Withdrawn,
        _ => Trust::Full,
    }
}

fn put(space: Option<String>, path: String, value: &str, base: Option<String>) -> Result<Request, Problem> {
    let value = json::of_argument(value)?;
    Ok(match base {
        None => Request::Put { space, path, value },
        Some(base) => Request::Merge { space, path, base, value },
    })
}

/// Turns the empty path (the top of the space) into `None`, which means everything.
fn below_top(path: Option<String>) -> Option<String> {
    path.filter(|path| !path.is_empty())
}

fn conflicts(space: Option<String>, command: Option<ConflictsCommand>) -> Request {
    match command {
        None | Some(ConflictsCommand::List { .. }) => Request::Conflicts { space, path: None },
        Some(
            ConflictsCommand::Show { .. } | ConflictsCommand::Resolve { .. } | ConflictsCommand::Allow { .. },
        ) => {
            unreachable!("these do more than ask, and are taken before")
        }
    }
}

fn deletions(space: Option<String>, command: Option<DeletionsCommand>) -> Request {
    let (accept, paths) = match command {
        None | Some(DeletionsCommand::List) => return Request::HeldDeletions { space },
        Some(DeletionsCommand::Accept { paths }) => (true, paths),
        Some(DeletionsCommand::Restore { paths }) => (false, paths),
    };
    if paths.is_empty() {
        Request::Deletions { space, accept }
    } else {
        Request::DecideDeletions { space, accept, paths }
    }
}

fn device(command: DeviceCommand) -> Request {
    match command {
        DeviceCommand::List => Request::Devices,
        DeviceCommand::Consent { person } => Request::DeviceConsent { person },
        DeviceCommand::Add { node, consent: Some(consent), label } => {
            Request::DeviceAdd { node, label, consent }
        }
        DeviceCommand::TakeOver => Request::TakeOver,
        DeviceCommand::Add { .. }
        | DeviceCommand::RecoveryKey
        | DeviceCommand::Remove { .. }
        | DeviceCommand::Recover { .. } => {
            unreachable!("these do more than ask, and are taken before")
        }
    }
}

/// Returns the path that a request names, if there is one.
pub(crate) fn named(request: &Request) -> Option<&str> {
    match request {
        Request::Conflicts { path, .. } => path.as_deref(),
        _ => None,
    }
}

/// Returns an error if the user named a path and the reply lists nothing.
pub(crate) fn refuse_nothing(reply: &Reply, named: Option<String>) -> Result<(), Problem> {
    let Some(path) = named else { return Ok(()) };
    match reply {
        Reply::Conflicts { conflicts } if conflicts.is_empty() => Err(Problem::new(
            ProblemCode::NotFound,
            format!("`{path}` is not in conflict."),
            "`cosync conflicts` lists all conflicts.",
        )),
        _ => Ok(()),
    }
}
