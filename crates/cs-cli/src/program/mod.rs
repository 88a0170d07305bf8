//! The program: reads the arguments, runs the command, and turns its result into an exit code.
//!
//! It also has the texts about all commands: the overview, the reference, and advice on a wrong name.

mod habits;
mod overview;
mod reference;
mod system;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches};
use cs_daemon::Home;
use cs_proto::api::{Problem, ProblemCode};

use crate::client::{Client, locate};
use crate::commands::args::{self, Args, Command, complete};
use crate::commands::dispatch::dispatch;
use crate::commands::{every_space, recovery};
use crate::system::with_large_stack;
use crate::text::input::values::with_units;
use crate::text::output::Output;
use crate::web;

/// Runs the command that the arguments of this process name. Returns the exit code of
/// [`ProblemCode::exit_code`].
pub fn run() -> ExitCode {
    with_large_stack(run_here)
}

fn run_here() -> ExitCode {
    complete::answer();
    if std::env::args_os().len() < 2 {
        // Goes to standard error with code 2, as for every other incomplete command line.
        eprint!("{}", overview::OVERVIEW);
        return ExitCode::from(ProblemCode::Usage.exit_code());
    }
    let args = match arguments() {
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

/// Reads the arguments of this process.
fn arguments() -> Result<Args, clap::Error> {
    let words = recovery::with_either_command(with_units(std::env::args_os()));
    let is_all = |pair: &[std::ffi::OsString]| pair[0] == "help" && (pair[1] == "--all" || pair[1] == "all");
    let matches = match Args::command().override_help(overview::HELP).try_get_matches_from(&words) {
        Err(_) if words.windows(2).any(is_all) => Args::command().try_get_matches_from(["cosync", "--help"]),
        matches => matches,
    };
    Args::from_arg_matches(&matches?)
}

/// Prints what is wrong with the arguments, as JSON if `--json` is among them. Also prints the help
/// and the version, which clap returns as errors.
fn refuse_arguments(mut error: clap::Error) -> ExitCode {
    habits::without_harm(&mut error);
    let is_json = std::env::args_os().any(|arg| arg == "--json");
    if let Some(problem) = habits::advice(&error) {
        Output::new(is_json).problem(&problem);
    } else if error.use_stderr() && is_json {
        let what = args::first_line(&error);
        let problem =
            Problem::new(ProblemCode::Usage, what, "`cosync help` lists the commands and their options.");
        Output::new(true).problem(&problem);
    } else {
        // A closed pipe is no reason to fail.
        let _ = error.print();
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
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
    } else if let Command::Attach(attach) = &mut command {
        // The current directory chooses no space for it.
        attach.store.space = space.take();
    }
    let several = match command.subject() {
        Some(subject) => locate::locate(client, subject).await?,
        None if space.is_some() => {
            return Err(Problem::new(
                ProblemCode::Usage,
                "This command is not about one space.",
                "Leave `--space` out.",
            ));
        }
        None => Vec::new(),
    };
    if !several.is_empty() {
        return every_space::run(client, several, || arguments().expect("they were read before").command)
            .await;
    }
    match command {
        Command::Web(page) => web::command::run(client, page).await,
        Command::Mount(mount) => system::mount(client, mount).await,
        other => dispatch(other, client).await,
    }
}
