//! Reads the arguments, and gives each command to the module that runs it.

use std::process::ExitCode;

use clap::{CommandFactory, Parser};
use cs_daemon::Home;
use cs_proto::api::{Indicator, Problem, ProblemCode, Reply};

use crate::client::launch::background;
use crate::client::{Client, locate};
use crate::commands::args::{
    Args, Command, ConflictsCommand, DeviceCommand, InSpace, OverwritesCommand, complete,
};
use crate::commands::{
    copies, demo, each, ignoring, internet, invited, keeping, lost, moving, offers, overwrites, past,
    pausing, purging, recovery, request, resolving, restore, selection, server, service, settings, start,
    succession, versions, watch, who,
};
use crate::program::{habits, overview, reference};
use crate::text::input::values::with_units;
use crate::text::output::Output;
use crate::text::words;
use crate::{system, web};

/// Runs the command that the arguments of this process name. Returns the exit code of
/// [`ProblemCode::exit_code`].
pub fn run() -> ExitCode {
    system::with_large_stack(run_here)
}

fn run_here() -> ExitCode {
    complete::answer();
    if std::env::args_os().len() < 2 {
        // Goes to standard error with code 2, as for every other incomplete command line.
        eprint!("{}", overview::OVERVIEW);
        return ExitCode::from(ProblemCode::Usage.exit_code());
    }
    let args = match Args::try_parse_from(recovery::with_either_command(with_units(std::env::args_os()))) {
        Ok(args) => args,
        Err(error) => return refuse_arguments(error),
    };
    let out = Output::new(args.json);
    match carry_out(args, out) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            out.problem(&problem);
            ExitCode::from(problem.code.exit_code())
        }
    }
}

/// Prints what is wrong with the arguments, as JSON if `--json` is among them. Also prints the help
/// and the version, which clap returns as errors.
fn refuse_arguments(mut error: clap::Error) -> ExitCode {
    habits::without_harm(&mut error);
    let is_json = std::env::args_os().any(|arg| arg == "--json");
    if let Some(problem) = habits::advice(&error) {
        Output::new(is_json).problem(&problem);
    } else if error.use_stderr() && is_json {
        let what = first_line(&error);
        let problem =
            Problem::new(ProblemCode::Usage, what, "`cosync help` lists the commands and their options.");
        Output::new(true).problem(&problem);
    } else {
        // A closed pipe is no reason to fail.
        let _ = error.print();
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
}

/// Returns what is wrong with a command line, without the usage.
pub(crate) fn first_line(error: &clap::Error) -> String {
    error.render().to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

fn carry_out(args: Args, out: Output) -> Result<(), Problem> {
    if let Command::Completions { shell } = args.command {
        return out.bytes(&complete::script(shell));
    }
    if let Command::Man { dir } = &args.command {
        let Some(dir) = dir else { return out.text(&reference::page()) };
        return clap_mangen::generate_to(Args::command(), dir).map_err(|error| {
            let what = format!("No manual pages can be written to {}: {error}.", dir.display());
            Problem::new(ProblemCode::Disk, what, "Name an existing directory that you can write to.")
        });
    }
    let home = Home::find(args.home).map_err(|error| {
        Problem::new(
            ProblemCode::Usage,
            format!("There is no place for the state directory: {error}."),
            "Name one by `--home DIR` or the variable COSYNC_HOME.",
        )
    })?;
    // Two threads: the node's own work and its sockets. Folders have threads of their own.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|error| {
        Problem::new(
            ProblemCode::Failed,
            format!("cosync cannot start a thread: {error}."),
            "Free some memory or processes.",
        )
    })?;
    let result = runtime.block_on(act(args.command, args.space, &Client::new(home, out)));
    // A name lookup may still hang. It must not delay the end of the process.
    runtime.shutdown_background();
    result
}

async fn act(mut command: Command, mut space: Option<String>, client: &Client) -> Result<(), Problem> {
    if let Command::Doctor { subject: subject @ None } = &mut command {
        *subject = space.take();
    }
    match command.subject() {
        Some(subject) => locate::locate(client, subject).await?,
        None if space.is_some() => {
            return Err(Problem::new(
                ProblemCode::Usage,
                "This command is not about one space.",
                "Leave `--space` out.",
            ));
        }
        None => {}
    }
    dispatch(command, client).await
}

/// Runs a command whose space and paths are known.
pub(crate) async fn dispatch(command: Command, client: &Client) -> Result<(), Problem> {
    match command {
        Command::Share(share) => start::share(client, share).await,
        Command::Join(join) => start::join(client, join).await,
        Command::Accept(accept) => offers::accept(client, accept).await,
        Command::Internet { space, is_on } => internet::run(client, space.space, is_on).await,
        Command::Serve(serve) => server::serve(client, serve).await,
        Command::Attach(attach) => server::attach(client, attach).await,
        Command::Recover(recover) => recovery::recover(client, recover).await,
        Command::Web(page) => web::command::run(client, page).await,
        Command::Service { command } => service::run(client, command).await,
        Command::Ignore { space, patterns, remove } => {
            ignoring::run(client, space.space, patterns, remove).await
        }
        Command::Watch(watch) => watch::run(client, watch).await,
        Command::Move { space, dir } => moving::relocate(client, space.named.space, &dir).await,
        Command::Leave { space, delete_files, .. } => {
            moving::leave(client, space.named.space, delete_files).await
        }
        Command::Succeed(asked) => succession::succeed(client, asked).await,
        Command::Follow(asked) => succession::follow(client, asked).await,
        Command::Keep(keep) => keeping::keep(client, keep).await,
        Command::Status { space: InSpace { space: Some(named) } } => moving::status(client, &named).await,
        Command::Ls { tree: true, .. } => selection::tree(client, command).await,
        Command::Ls { space, path, at, deleted, .. } if deleted || at.is_some() => {
            past::ls(client, space.space, path, at).await
        }
        Command::Free { space, copies, paths } => selection::free(client, space.space, copies, paths).await,
        Command::Mount(mount) => system::mount(client, mount).await,
        Command::Fetch { space, paths } => selection::fetch(client, space.space, paths).await,
        Command::Safe(asked) => copies::safe(client, asked).await,
        Command::Revoke(asked) => lost::revoke(client, asked).await,
        Command::Device { command: Some(DeviceCommand::Remove { node, end }) } => {
            lost::remove(client, node, end).await
        }
        Command::Device { command: Some(DeviceCommand::Recover { person, key, end }) } => {
            lost::recover(client, person, key, end).await
        }
        Command::Who { space } => who::run(client, space.space).await,
        Command::Status { .. } => pausing::status(client).await,
        Command::Up(up) => start::up(client, up).await,
        Command::Down => background::down(client).await,
        Command::Id => settings::id(client),
        Command::Config { command } => settings::run(client, command).await,
        Command::Demo(demo) => demo::run(client.out, demo).await,
        Command::Invite(invite) => invited::invite(client, invite).await,
        Command::Overwrites { space, command } => {
            overwrites::run(client, space.space, command == Some(OverwritesCommand::Accept)).await
        }
        Command::Purge { space, yes, path } => purging::run(client, space.space, path, yes).await,
        Command::Restore(asked) => match asked.at {
            Some(at) => past::restore(client, asked, at).await,
            None => restore::run(client, asked.space.space, asked.paths).await,
        },
        Command::Put { space, path, value, each: true, .. } => {
            each::put(client, space.space, path, &value).await
        }
        Command::Cat { space, path, at: Some(at) } => past::cat(client, space.space, path, at).await,
        Command::Cat { space, path, at: None } => versions::cat(client, space.space, path).await,
        Command::Conflicts { space, command: Some(ConflictsCommand::Show { path }) } => {
            versions::show_conflict(client, space.space, path).await
        }
        Command::Conflicts { space, command: Some(ConflictsCommand::Resolve { paths, keep, .. }) } => {
            resolving::resolve(client, space.space, paths, keep).await
        }
        other => ask(client, other).await,
    }
}

/// Runs a command that is one request to a running node.
async fn ask(client: &Client, command: Command) -> Result<(), Problem> {
    let listed = |command: &_| matches!(command, Some(ConflictsCommand::List { exit_code: true }));
    let is_asked = matches!(&command, Command::Conflicts { command, .. } if listed(command));
    let is_test = matches!(&command, Command::Health { exit_code: true, .. });
    let request = request::of(command)?;
    let named = request::named(&request).map(str::to_owned);
    let reply = client.ask(request).await?;
    refuse_nothing(&reply, named)?;
    let Reply::Version { path, value, conflicts, at } = &reply else {
        client.out.reply(&reply)?;
        return match &reply {
            Reply::Health(health) if is_test => targets_met(&health.indicators),
            Reply::HealthOfAll { spaces } if is_test => {
                spaces.iter().try_for_each(|space| targets_met(&space.indicators))
            }
            _ if is_asked => decisions_wait(&reply),
            _ => Ok(()),
        };
    };
    let object = serde_json::json!({ "path": path, "value": value, "conflicts": conflicts, "at": at });
    client.out.own("document", object, &format!("{value:#}\n"))?;
    if !conflicts.is_empty() {
        let places = words::safe(&conflicts.join(", "));
        client.out.note(&format!(
            "note: concurrent edits could not be merged at {places}. One of the values is shown."
        ));
    }
    Ok(())
}

/// Returns an error if the user named a path and the reply lists nothing.
pub(crate) fn refuse_nothing(reply: &Reply, named: Option<String>) -> Result<(), Problem> {
    let Some(path) = named else { return Ok(()) };
    match reply {
        Reply::Entries { entries } if entries.is_empty() => Err(Problem::new(
            ProblemCode::NotFound,
            format!("There is nothing at `{path}`."),
            "`cosync ls` lists what there is. After `join --only`, run `cosync want --listed` first.",
        )),
        Reply::Conflicts { conflicts } if conflicts.is_empty() => Err(Problem::new(
            ProblemCode::NotFound,
            format!("`{path}` is not in conflict."),
            "`cosync conflicts` lists all conflicts.",
        )),
        _ => Ok(()),
    }
}

fn targets_met(indicators: &[Indicator]) -> Result<(), Problem> {
    let missed: Vec<&str> =
        indicators.iter().filter(|one| !one.is_met).map(|one| one.text.as_str()).collect();
    if missed.is_empty() {
        return Ok(());
    }
    let what = format!("Targets are missed: {}.", missed.join("; "));
    Err(Problem::new(ProblemCode::Failed, what, "`cosync doctor` explains why, and what to do."))
}

fn decisions_wait(reply: &Reply) -> Result<(), Problem> {
    match reply {
        Reply::Conflicts { conflicts } if !conflicts.is_empty() => Err(Problem::new(
            ProblemCode::NeedsDecision,
            format!(
                "{} waiting for a decision.",
                words::count(conflicts.len() as u64, "conflict is", "conflicts are")
            ),
            "`cosync conflicts show PATH` compares the versions, `cosync conflicts resolve PATH --keep mine|theirs|ID` decides.",
        )),
        _ => Ok(()),
    }
}
