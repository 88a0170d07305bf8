//! Gives each command to the module that runs it.

use cs_proto::api::{Indicator, Problem, ProblemCode, Reply, Request, Write};
use cs_proto::build;

use crate::client::Client;
use crate::client::launch::page;
use crate::commands::args::{
    Command, ConflictsCommand, DeletionsCommand, DeviceCommand, InSpace, PolicyCommand,
};
use crate::commands::{
    copies, demo, documents, each, ignoring, internet, invited, keeping, listing, lost, moving, overwrites,
    own, past, purging, recovery, request, resolving, restore, selection, server, service, settings, start,
    status, succession, versions, watch, who, withheld,
};
use crate::text::input::json;
use crate::text::words;

/// Runs a command whose space and paths are known. The program itself runs `web`, `mount`, `man` and
/// `completions`.
pub(crate) async fn dispatch(command: Command, client: &Client) -> Result<(), Problem> {
    match command {
        Command::Share(share) => start::share(client, share).await,
        Command::Join(join) => start::join(client, join).await,
        Command::Accept(accept) => start::accept(client, accept).await,
        Command::Internet { space, is_on } => internet::run(client, space.space, is_on).await,
        Command::Serve(serve) => server::serve(client, serve).await,
        Command::Attach(attach) => server::attach(client, attach).await,
        Command::Recover(recover) => recovery::recover(client, recover).await,
        Command::Service { command } => service::run(client, command).await,
        Command::Ignore { space, release: Some(paths), .. } => {
            withheld::release(client, space.space, paths).await
        }
        Command::Ignore { space, patterns, remove, release: None } => {
            ignoring::run(client, space.space, patterns, remove).await
        }
        Command::Watch(watch) => watch::run(client, watch).await,
        Command::Move { space, dir } => moving::relocate(client, space.named.space, &dir).await,
        Command::Leave { space, delete_files, .. } => {
            moving::leave(client, space.named.space, delete_files).await
        }
        Command::Succeed(asked) if asked.all_spaces => lost::succeed(client, asked).await,
        Command::Succeed(asked) => succession::succeed(client, asked).await,
        Command::Follow(asked) => succession::follow(client, asked).await,
        Command::Keep(keep) => keeping::keep(client, keep).await,
        Command::Status { space } => status::run(client, space.space).await,
        Command::Ls { tree: true, space, path, .. } => selection::tree(client, space.space, path).await,
        Command::Ls { space, path, at, deleted, .. } if deleted || at.is_some() => {
            past::ls(client, space.space, path, at).await
        }
        Command::Ls { space, path, .. } => listing::ls(client, space.space, path).await,
        Command::Deletions { space, command: None | Some(DeletionsCommand::List) } => {
            listing::held(client, space.space).await
        }
        Command::Deletions { space: InSpace { space: None }, command } => {
            let space = InSpace { space: listing::only_with_held(client).await };
            ask(client, Command::Deletions { space, command }).await
        }
        Command::Doctor { subject: None } => {
            ask(client, Command::Doctor { subject: None }).await?;
            page::openness(&client.home).iter().for_each(|line| client.out.note(line));
            Ok(())
        }
        Command::Free { space, copies, paths } => selection::free(client, space.space, copies, paths).await,
        Command::Fetch { space, paths } => selection::fetch(client, space.space, paths).await,
        Command::Safe(asked) => copies::safe(client, asked).await,
        Command::Revoke(asked) => lost::revoke(client, asked).await,
        Command::Device { command: Some(DeviceCommand::Add { node, consent: None, .. }) } => {
            own::add(client, &node).await
        }
        Command::Device { command: Some(DeviceCommand::Remove { node, end }) } => {
            lost::remove(client, node, end).await
        }
        Command::Device { command: Some(DeviceCommand::Recover { person, key, end }) } => {
            lost::recover(client, person, key, end).await
        }
        Command::Device { command: Some(DeviceCommand::RecoveryKey) } => recovery::make_key(client).await,
        Command::Who { space } => who::run(client, space.space).await,
        Command::Up(up) => start::up(client, up).await,
        Command::Down => start::down(client).await,
        Command::Id => settings::id(client),
        Command::Config { command } => settings::run(client, command).await,
        Command::Demo(demo) => demo::run(client.out, demo).await,
        Command::Invite(invite) => invited::invite(client, invite).await,
        Command::Invitations { space, withdraw: None } => invited::list(client, space.space).await,
        Command::Overwrites { space, command } => overwrites::run(client, space.space, command).await,
        Command::Policy { space, command } => policy(client, space.space, command).await,
        Command::Purge { space, yes, path } => purging::run(client, space.space, path, yes).await,
        Command::Restore(asked) if asked.at.is_some() || asked.revoked => past::restore(client, asked).await,
        Command::Restore(asked) => restore::run(client, asked.space.space, asked.paths).await,
        Command::Put { space, path, value, each: true, .. } => {
            each::put(client, space.space, path, &value).await
        }
        Command::Put { space, path, value, base, if_absent, schema, .. } if if_absent || schema.is_some() => {
            let (value, schema) =
                (json::of_argument(&value)?, schema.as_deref().map(json::of_argument).transpose()?);
            documents::put(client, build!(Write { space: space.space, path, value, base, schema, if_absent }))
                .await
        }
        Command::Get { space, path } => documents::get(client, space.space, path).await,
        Command::Cat { space, path, at: Some(at) } => past::cat(client, space.space, path, at).await,
        Command::Cat { space, path, at: None } => versions::cat(client, space.space, path).await,
        Command::Conflicts { space, command: Some(ConflictsCommand::Show { path }) } => {
            versions::show_conflict(client, space.space, path).await
        }
        Command::Conflicts { space, command: Some(ConflictsCommand::Resolve { paths, keep, .. }) } => {
            resolving::resolve(client, space.space, paths, keep).await
        }
        Command::Conflicts { space, command: Some(ConflictsCommand::Allow { path, always }) } => {
            withheld::allow(client, space.space, path, always).await
        }
        other => ask(client, other).await,
    }
}

async fn policy(
    client: &Client,
    space: Option<String>,
    command: Option<PolicyCommand>,
) -> Result<(), Problem> {
    match command.unwrap_or(PolicyCommand::List) {
        PolicyCommand::List => client.out.reply(&client.ask(Request::Policies { space }).await?),
        PolicyCommand::Keep { name, at } => past::moments::name(client, space, name, Some(at)).await,
        PolicyCommand::Release { name } => past::moments::name(client, space, name, None).await,
        PolicyCommand::Set { name, value, path } => {
            client.out.reply(&client.ask(Request::SetPolicy { space, name, value, path }).await?)
        }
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
    request::refuse_nothing(&reply, named)?;
    client.out.reply(&reply)?;
    match &reply {
        Reply::Health(health) if is_test => targets_met(&health.indicators),
        Reply::HealthOfAll { spaces } if is_test => {
            spaces.iter().try_for_each(|space| targets_met(&space.indicators))
        }
        _ if is_asked => decisions_wait(&reply),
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
