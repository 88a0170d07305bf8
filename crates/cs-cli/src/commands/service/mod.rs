//! `cosync service`: lets the system start cosync on one state directory.

mod system;

use cs_proto::api::{Problem, Reply};

use crate::client::Client;
use crate::commands::args::ServiceCommand;
use crate::text::config::Config;
use system::Scope;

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
