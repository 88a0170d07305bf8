//! The options of a start: from the command line, then the configuration file, then the defaults.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use clap::Args as ClapArgs;
use cs_daemon::{Named, NamedKind, Options};
use cs_proto::api::{Problem, ProblemCode};
use cs_transport::net::{Relay, RelayCredentials, RelayTransport, TurnServer};

use crate::client::Client;
use crate::client::launch::problems;
use crate::system::place;
use crate::text::config::edit::{edit, replace};
use crate::text::config::{
    self, Bootstrap, Config, External, Listen, Over, RelayPlace, RelayUser, Role, TEMPLATE,
};
use crate::text::live;

/// Longest wait for a name server.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

/// Options for the start of cosync. Each changes the same setting of the configuration file.
#[derive(Debug, Default, ClapArgs)]
#[command(next_help_heading = "Options for starting cosync, which later starts keep")]
pub(crate) struct Node {
    /// Address to listen on, such as `0.0.0.0:4040` or `[::]:4040`; may be repeated [default: every
    /// interface, with a port that stays the same]
    #[arg(long, value_name = "ADDR")]
    pub(crate) listen: Vec<Listen>,
    /// A device that helps to find other devices; may be repeated
    #[arg(long, value_name = "ID@HOST:PORT")]
    pub(crate) bootstrap: Vec<Bootstrap>,
    /// A relay to try first: a hub or a TURN server. Append `/tcp` or `/tls` to use that transport.
    /// May be repeated
    #[arg(long, value_name = "ID@HOST:PORT|USER:PASSWORD@HOST:PORT")]
    pub(crate) relay: Vec<RelayPlace>,
    /// Public address of this machine if no network interface has it, as in most clouds; may be
    /// repeated [default: the address that other devices see]
    #[arg(long, value_name = "IP")]
    pub(crate) external: Vec<External>,
    /// Serve metrics for Prometheus on this TCP address, such as `127.0.0.1:9464`; may be repeated
    #[arg(long, value_name = "ADDR")]
    pub(crate) metrics: Vec<Listen>,
    /// Do not ask the router for a port
    #[arg(long, overrides_with = "port_mapping")]
    pub(crate) no_port_mapping: bool,
    /// Ask the router for a port, even if the configuration file forbids it
    #[arg(long, overrides_with = "no_port_mapping")]
    pub(crate) port_mapping: bool,
    /// Do not look for devices on the local network, and do not announce this device there
    #[arg(long, overrides_with = "lan")]
    pub(crate) no_lan: bool,
    /// Look for devices on the local network, even if the configuration file forbids it
    #[arg(long, overrides_with = "no_lan")]
    pub(crate) lan: bool,
    /// How this device helps others to connect
    #[arg(long, ignore_case = true)]
    pub(crate) role: Option<Role>,
    /// Start even if the store (the history in the state directory) is damaged. This sets the
    /// damaged part aside. Missing changes come back from other devices. Only for this start
    #[arg(long)]
    pub(crate) salvage: bool,
}

impl Node {
    /// Returns whether any of these options was given.
    pub(crate) fn is_given(&self) -> bool {
        !self.to_args().is_empty()
    }

    /// Returns whether the node asks the router for a port.
    pub(crate) fn asks_router(&self, file: &Config) -> bool {
        self.port_mapping || (file.port_mapping && !self.no_port_mapping)
    }

    /// Returns the settings that these options change, with their values.
    pub(crate) fn settings(&self) -> Vec<(&'static str, Vec<String>)> {
        fn texts<T: ToString>(values: impl IntoIterator<Item = T>) -> Vec<String> {
            values.into_iter().map(|value| value.to_string()).collect()
        }
        let truth = |yes: bool, no: bool| texts((yes || no).then_some(yes));
        let all = [
            ("node.listen", texts(&self.listen)),
            ("node.bootstrap", texts(&self.bootstrap)),
            ("node.relays", texts(&self.relay)),
            ("node.external", texts(self.external.iter().map(|ip| ip.0))),
            ("node.metrics", texts(&self.metrics)),
            ("node.role", texts(self.role)),
            ("node.lan", truth(self.lan, self.no_lan)),
            ("node.port-mapping", truth(self.port_mapping, self.no_port_mapping)),
        ];
        all.into_iter().filter(|(_, values)| !values.is_empty()).collect()
    }

    /// Returns the same options as arguments for another process.
    pub(crate) fn to_args(&self) -> Vec<String> {
        let option = |key: &str, value: &str| match (key.trim_start_matches("node."), value) {
            ("relays", _) => format!("--relay={value}"),
            (name, "true") => format!("--{name}"),
            (name, "false") => format!("--no-{name}"),
            (name, _) => format!("--{name}={value}"),
        };
        let settings = self.settings();
        let options = settings.iter().flat_map(|(key, values)| values.iter().map(|value| option(key, value)));
        options.chain(self.salvage.then(|| "--salvage".to_owned())).collect()
    }
}

/// Returns the options of the node, and looks their host names up.
pub(crate) async fn of(client: &Client, node: &Node) -> Result<Options, Problem> {
    let file = Config::read(&client.home.config())?;
    let listen = if node.listen.is_empty() { &file.listen } else { &node.listen };
    let mut bootstrap = Vec::new();
    for named in if node.bootstrap.is_empty() { &file.bootstrap } else { &node.bootstrap } {
        let found = patient_look_up(client, &named.host, named.port).await;
        match found {
            Ok(found) => bootstrap.extend(found.into_iter().map(|addr| (named.id, addr))),
            Err(problem) if !node.bootstrap.is_empty() => return Err(problem),
            // An offline device still starts, since it remembers other devices.
            Err(problem) => problems::warn(client, &format!("{} Continuing without it.", problem.message)),
        }
    }
    let mut relays = Vec::new();
    for named in relays_of(node, &file).iter().filter(|named| named.over != Over::Tls) {
        match patient_look_up(client, &named.host, named.port).await {
            Ok(found) => relays.extend(found.into_iter().map(|addr| relay(named, addr))),
            Err(problem) if !node.relay.is_empty() => return Err(problem),
            Err(problem) => problems::warn(client, &format!("{} Continuing without it.", problem.message)),
        }
    }
    let role = node.role.unwrap_or(file.role);
    Ok(Options {
        listen: listen.iter().map(|l| l.0).collect(),
        bootstrap,
        is_bootstrap: role == Role::Bootstrap,
        is_hub: role == Role::Hub,
        relays,
        no_port_mapping: !node.asks_router(&file),
        lan: node.lan || (file.lan && !node.no_lan),
        salvage: node.salvage,
    })
}

/// Returns the role of this device.
pub(crate) fn role(client: &Client, node: &Node) -> Result<Role, Problem> {
    Ok(node.role.unwrap_or(Config::read(&client.home.config())?.role))
}

/// Returns the host names that the node uses. Their addresses may change while it runs.
pub(crate) fn names(client: &Client, node: &Node) -> Result<Vec<Named>, Problem> {
    let file = Config::read(&client.home.config())?;
    let bootstrap = if node.bootstrap.is_empty() { &file.bootstrap } else { &node.bootstrap };
    let nodes = bootstrap.iter().map(|named| Named {
        host: named.host.clone(),
        port: named.port,
        what: NamedKind::Bootstrap(named.id),
    });
    let relays = relays_of(node, &file).iter().filter(|named| named.over != Over::Tls).map(|named| {
        let (transport, credentials) = access(named);
        let what = NamedKind::Relay { transport, credentials };
        Named { host: named.host.clone(), port: named.port, what }
    });
    Ok(nodes.chain(relays).collect())
}

/// Returns the relays that are used over TLS. The transport looks their names up itself, since it
/// checks them against the certificate.
pub(crate) fn turn_servers(client: &Client, node: &Node) -> Result<Vec<TurnServer>, Problem> {
    let file = Config::read(&client.home.config())?;
    let named = relays_of(node, &file).iter().filter(|named| named.over == Over::Tls);
    named.map(server).collect()
}

fn server(named: &RelayPlace) -> Result<TurnServer, Problem> {
    let (host, port) = (&named.host, named.port);
    let place = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let uri = format!("turns:{place}").parse().map_err(|fault| {
        let hint = "Use the host name that the server's certificate was issued for.";
        Problem::new(ProblemCode::Usage, format!("The relay `{place}/tls` cannot be used: {fault}."), hint)
    })?;
    Ok(TurnServer { uri, credentials: access(named).1 })
}

fn relays_of<'a>(node: &'a Node, file: &'a Config) -> &'a [RelayPlace] {
    if node.relay.is_empty() { &file.relays } else { &node.relay }
}

fn relay(named: &RelayPlace, addr: SocketAddr) -> Relay {
    let (transport, credentials) = access(named);
    Relay { addr, transport, credentials }
}

fn access(named: &RelayPlace) -> (RelayTransport, RelayCredentials) {
    let transport = if named.over == Over::Udp { RelayTransport::Udp } else { RelayTransport::Tcp };
    let credentials = match &named.who {
        RelayUser::Node(id) => RelayCredentials::Node(*id),
        RelayUser::Named { user, password } => {
            RelayCredentials::Password { username: user.clone(), password: password.clone().into() }
        }
    };
    (transport, credentials)
}

async fn patient_look_up(client: &Client, host: &str, port: u16) -> Result<Vec<SocketAddr>, Problem> {
    live::patiently(client.out, &format!("looking up {host}"), look_up(host, port)).await
}

async fn look_up(host: &str, port: u16) -> Result<Vec<SocketAddr>, Problem> {
    let failed = |why: String| {
        Problem::new(
            ProblemCode::Unreachable,
            format!("The host `{host}` cannot be looked up: {why}."),
            "Check the name and the network, or give its numeric address.",
        )
    };
    let lookup = cs_transport::net::look_up(host, port);
    let found =
        within(LOOKUP_LIMIT, lookup).await.ok_or_else(|| failed("no name server answered".to_owned()))?;
    let found = found.map_err(|error| failed(place::plain(&error)))?;
    if found.is_empty() { Err(failed("it has no address".to_owned())) } else { Ok(found) }
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(limit, work).await.ok()
}

/// Writes the options of a start into the file, so that later starts have them too.
pub(crate) fn remember(client: &Client, node: &Node) {
    let path = client.home.config();
    let write = || {
        let mut text = config::text_of(&path).ok()?.unwrap_or_else(|| TEMPLATE.to_owned());
        let before = Config::parse(&text).ok()?;
        for (key, values) in node.settings() {
            text = edit(&text, key, Some(&values)).ok()?;
        }
        let changes = Config::parse(&text).ok()?.changes_from(&before)?;
        Some(replace(&path, &text).map(|()| changes))
    };
    match write() {
        Some(Ok(changes)) => {
            client
                .out
                .note(&format!("note: later starts keep {changes}. `cosync config unset NAME` undoes that."));
        }
        Some(Err(error)) => {
            problems::warn(
                client,
                &format!("The options hold only for this start: {}: {error}.", path.display()),
            );
        }
        None => {}
    }
}
