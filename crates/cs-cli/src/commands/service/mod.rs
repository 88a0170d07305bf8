//! `cosync service`: lets the system start cosync on one state directory.

mod system;

use std::cell::Cell;

use cs_proto::api::{Problem, Reply, Request};

use crate::client::Client;
use crate::client::launch::options::Node;
use crate::client::launch::{background, serving};
use crate::commands::args::ServiceCommand;
use crate::text::config::Config;
use crate::text::input::question;
use crate::text::live::Live;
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

/// Ends the start with the machine, and leaves the node running.
pub(crate) async fn turn_off(client: &Client) -> Result<&'static str, Problem> {
    system::disable(client).await?;
    Ok("cosync keeps running now, but will not start with this machine.")
}

/// Does the same as `service install`, but leaves a node running even if that fails.
pub(crate) async fn turn_on(client: &Client) -> Result<String, Problem> {
    let installed = system::install(client, Scope::User).await;
    if !client.is_running().await {
        background::start(client, &Node::default()).await?;
    }
    installed
}

/// The offer to start cosync with the machine, which the command that gives a node its first space makes.
#[derive(Default)]
pub(crate) struct Offer {
    /// Whether the user has accepted, and the service waits until the node in this process has ended.
    is_due: Cell<bool>,
}

impl Offer {
    /// Does the same as [`serving::with_node`]. If the offer is accepted meanwhile, the service takes the node over.
    pub(crate) async fn with_node<F>(
        &self,
        client: &Client,
        node: &Node,
        no_wait: bool,
        work: F,
    ) -> Result<(), Problem>
    where
        F: AsyncFnOnce(&cs_client::Node, &mut Live) -> Result<(), Problem>,
    {
        serving::with_node(client, node, no_wait, async |line: &cs_client::Node, live: &mut Live| {
            work(line, live).await?;
            if self.is_due.get() {
                // The node may end before it answers.
                let _ = line.ask(Request::Stop).await;
            }
            Ok(())
        })
        .await?;
        if self.is_due.get() {
            install(client).await;
        }
        Ok(())
    }

    pub(crate) async fn make(&self, client: &Client, line: &cs_client::Node) {
        if client.out.is_json() || is_on(&client.home).await {
            return;
        }
        match question::offer(client.out, "Start cosync with this machine, so that sync goes on?", true).await
        {
            true if line.is_embedded() => self.is_due.set(true),
            true => install(client).await,
            false => client.out.note(OFF),
        }
    }

    /// Whether the node runs only as long as this command.
    pub(crate) fn ends_with_terminal(&self, line: &cs_client::Node) -> bool {
        line.is_embedded() && !self.is_due.get()
    }
}

/// A failure is only reported, since it does not undo the command's work.
async fn install(client: &Client) {
    let said = turn_on(client).await.unwrap_or_else(|it| format!("note: {} {}", it.message, it.hint));
    client.out.note(&safe(&said));
}
