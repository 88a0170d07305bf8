//! `cosync service`: lets the system start cosync on one state directory.

mod system;

use cs_proto::api::{Problem, Reply};

use crate::client::Client;
use crate::commands::args::ServiceCommand;
use crate::text::config::Config;
use crate::text::input::question;
use crate::text::words::safe;
use system::Scope;
pub(crate) use system::is_on;

pub(crate) const OFF: &str = "Sync ends at a restart. To start with the machine: `cosync service install`";

pub(crate) async fn run(client: &Client, command: ServiceCommand) -> Result<(), Problem> {
    let scope = |system, at_login| match (system, at_login) {
        (true, _) => Scope::System,
        (false, true) => Scope::Login,
        (false, false) => Scope::User,
    };
    let message = match command {
        ServiceCommand::Install { system, at_login } => {
            let settings = Config::read(&client.home.config())?.of_network();
            let kept = settings.map(|settings| format!(" It keeps these settings: {settings}."));
            system::install(client, scope(system, at_login)).await? + &kept.unwrap_or_default()
        }
        ServiceCommand::Remove { system } => system::remove(client, scope(system, false)).await?,
    };
    client.out.reply(&Reply::Done { message })
}

/// Sets whether the system starts cosync from now on, and returns a message. A node that runs is left alone.
pub(crate) async fn switch(client: &Client, is_on: bool) -> Result<String, Problem> {
    if is_on {
        return Ok(format!("From now on, cosync starts {}", system::enable(client).await?));
    }
    system::disable(client).await?;
    Ok("cosync keeps running now, but will not start with this machine.".to_owned())
}

/// Whether the node has no space yet. The command that gives it the first one makes the [`offer`].
pub(crate) async fn is_first(line: &cs_client::Node) -> bool {
    line.status().await.is_ok_and(|status| status.spaces.is_empty())
}

/// Offers to start cosync with the machine. A failure is only reported, since the command has done its work.
pub(crate) async fn offer(client: &Client) {
    if client.out.is_json() || is_on(&client.home) {
        return;
    }
    let message = match question::offer(
        client.out,
        "Start cosync with this machine, so that sync goes on?",
        true,
    )
    .await
    {
        true => switch(client, true).await.unwrap_or_else(|it| format!("note: {} {}", it.message, it.hint)),
        false => OFF.to_owned(),
    };
    client.out.note(&safe(&message));
}
