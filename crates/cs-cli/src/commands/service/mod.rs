//! `cosync service`: lets the system start cosync on one state directory.

mod system;

use clap::Subcommand;
use cs_proto::api::{Problem, Reply};

use crate::client::Client;
use crate::text::config::Config;

/// The subcommands of `cosync service`.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Start cosync now and whenever the machine starts, with the settings that it has. On Windows
    /// and macOS, it starts when you log in
    Install {
        /// Install a unit of the system, as for a server; needs Linux and root. cosync runs as the
        /// owner of the state directory, and may use port 443
        #[arg(long)]
        system: bool,
        /// Run only while you are logged in, as an encrypted home directory requires
        #[arg(long, conflicts_with = "system")]
        at_login: bool,
    },
    /// Stop cosync, and do not start it any more
    #[command(alias = "uninstall")]
    Remove {
        /// Remove a unit of the system; needs root
        #[arg(long)]
        system: bool,
    },
}

/// When a service starts, and for whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// With the machine, as a service of the system.
    System,
    /// For this user, as early as the system allows.
    User,
    /// Only while this user is logged in.
    Login,
}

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
