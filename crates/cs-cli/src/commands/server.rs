//! `cosync serve` on one's own server, and `cosync attach` on the devices that use it.

use std::net::{Ipv6Addr, SocketAddr};
use std::time::Duration;

use cs_client::other_version;
use cs_proto::api::{
    AttachQuery, Call, Problem, ProblemCode, Recipient, Reply, Request, ServeQuery, ServerLine,
};
use cs_proto::build;
use cs_transport::mapping::is_global;
use cs_transport::net::RelayConfig;
use serde_json::json;

use crate::client::Client;
use crate::client::launch::options::Node;
use crate::client::launch::serving;
use crate::commands::args::{Attach, Serve};
use crate::commands::{keeping, offers, stores};
use crate::system::place;
use crate::text::config::{Config, Listen, Role};
use crate::text::input;
use crate::text::live::{self, Live};
use crate::text::words::{safe, size, table};

/// The port of a server, unless the user names one.
const PORT: u16 = 4040;

/// How often a server without a public IPv4 address looks whether its router has mapped a port, and the
/// time between two looks.
const MAPPING_LOOKS: (u32, Duration) = (15, Duration::from_millis(200));

pub(crate) async fn serve(client: &Client, mut serve: Serve) -> Result<(), Problem> {
    let dir = serve.terms.dir.as_deref().map(|dir| place::to_join(&client.home, dir)).transpose()?;
    let file = Config::read(&client.home.config())?;
    if client.is_running().await {
        check_role(client).await?;
    } else {
        be_server(&mut serve.node, &file);
    }
    let asks_router = serve.node.asks_router(&file);
    let query = build!(ServeQuery {
        room: serve.terms.room.0,
        dir,
        place: serve.terms.place,
        hold_s: serve.terms.hold,
        new_line: serve.new_line,
        host: serve.host,
        is_private: (serve.private || serve.public).then_some(serve.private)
    });
    serving::with_node(
        client,
        &serve.node,
        serve.wait.no_wait,
        async |line: &cs_client::Node, _: &mut Live| {
            let mut served = line.query(query.clone()).await?;
            for _ in 0..MAPPING_LOOKS.0 {
                if has_public_ipv4(&served) || !asks_router {
                    break;
                }
                tokio::time::sleep(MAPPING_LOOKS.1).await;
                served = line.query(build!(ServeQuery { room: query.room })).await?;
            }
            client.out.own("server-line", json!(served), &instructions(&served, &query, line))
        },
    )
    .await
}

/// Adds the options of a server: a role that serves, and a port that the user can open.
fn be_server(node: &mut Node, file: &Config) {
    node.role = node.role.filter(|role| *role == Role::Hub).or(Some(Role::Bootstrap));
    if node.listen.is_empty() && file.listen.is_empty() {
        node.listen.push(Listen((Ipv6Addr::UNSPECIFIED, PORT).into()));
    }
}

async fn check_role(client: &Client) -> Result<(), Problem> {
    if matches!(client.ask(Request::Net).await?, Reply::Net(net) if net.role == "hub") {
        return Ok(());
    }
    let hint = "Run `cosync down`, and then this command again. Its spaces stay.";
    Err(Problem::new(ProblemCode::NotRunning, "cosync is running already, and not as a hub.", hint))
}

/// Many networks have no IPv6, so a public address of that family is not enough.
fn has_public_ipv4(served: &ServerLine) -> bool {
    let mut addrs = served.addresses.iter().filter_map(|addr| addr.parse::<SocketAddr>().ok());
    addrs.any(|addr| addr.is_ipv4() && is_global(addr.ip()))
}

fn instructions(served: &ServerLine, query: &ServeQuery, line: &cs_client::Node) -> String {
    let first = served.addresses.first().and_then(|addr| addr.parse::<SocketAddr>().ok());
    let relayed = RelayConfig::default().ports;
    let ports = table(&[
        vec![format!("  UDP {}", first.map_or(PORT, |addr| addr.port())), "all devices connect here".into()],
        vec![
            format!("  UDP {}-{}", relayed.start(), relayed.end()),
            "relays between devices with no direct path".into(),
        ],
        vec!["  TCP 443".into(), "for networks that block UDP; needs root or the system service".into()],
    ]);
    let remedy = "In a cloud or behind a router, stop cosync (`cosync down`), and run this command with `--external \
                  PUBLIC_IP`.\n\n";
    let warning = match (has_public_ipv4(served), served.is_public) {
        (true, _) => String::new(),
        (false, true) => {
            format!("This machine has no public IPv4 address, so only devices with IPv6 reach it. {remedy}")
        }
        (false, false) => {
            format!(
                "This machine has no public address, so the token works only in its own network. {remedy}"
            )
        }
    };
    let whom = if served.is_private {
        "As a hub, it serves only attached devices and the members of its spaces."
    } else {
        "As a hub, it serves anybody who knows its address. `--private` limits that to your spaces."
    };
    let until = if line.is_embedded() { "It runs until Ctrl-C. After that, " } else { "" };
    format!(
        "This machine is a hub, a bootstrap node and a keeper, with {} for all spaces together.{}\n{whom}\n\
         {until}`cosync service install --system` starts it with the machine.\n\n\
         Open these ports in its firewall or router:\n\n{ports}\n{warning}\
         Run the command below on your device. Keep its token secret: it lets any device store spaces here.\n\n  \
         cosync attach {}\n",
        size(query.room),
        keeping::held(query.hold_s),
        served.line
    )
}

pub(crate) async fn attach(client: &Client, attach: Attach) -> Result<(), Problem> {
    if let Some(server) = attach.forget {
        let reply = client.call(Call::ForgetServer { server }).await?.into_reply();
        return client.out.reply(&reply.ok_or_else(other_version)?);
    }
    if stores::is_meant(&attach) {
        return stores::attach(client, attach).await;
    }
    let pasted = input::ticket::of_server(&attach.line);
    let query =
        build!(AttachQuery { line: pasted, is_for_all: !attach.hub_only, limit_s: attach.search.limit_s() });
    let search = &attach.search;
    serving::with_node(
        client,
        &search.node,
        search.wait.no_wait,
        async |line: &cs_client::Node, _: &mut Live| {
            let attached = live::patiently(client.out, "connecting to the server", line.query(query)).await?;
            let name = safe(&attached.server.name);
            let mut text = format!(
                "{name} is a server of this device now, with {} of disk space.\n",
                size(attached.room)
            );
            if !attached.hub_of.is_empty() {
                text += &format!(
                    "All devices of `{}` use it as their hub.\n",
                    safe(&attached.hub_of.join("`, `"))
                );
            }
            if attach.hub_only {
                text += &format!("`cosync share DIR --with {name}` has it keep a folder.\n");
            } else {
                text += &send_all(client, line, &attached.server).await?;
                text += "It also gets the folders that you share later.\n";
            }
            client.out.own("attached", json!(attached), &text)
        },
    )
    .await
}

/// Has a server keep all spaces that this device manages. Returns a line for each space.
async fn send_all(client: &Client, line: &cs_client::Node, server: &Recipient) -> Result<String, Problem> {
    let Reply::Status(status) = line.ask(Request::Status).await? else { return Ok(String::new()) };
    let mut text = String::new();
    for space in status.spaces.iter().filter(|space| space.keeps.is_none()) {
        if space.access != "manage" {
            text += &format!("Only a device that manages `{}` can send it there.\n", safe(&space.name));
            continue;
        }
        let invite = Request::InviteKeeper { space: Some(space.id.clone()), expires_s: offers::TO_SERVER_S };
        text += &offers::offer(client, line, (&space.id, &space.name), server, invite).await?;
    }
    Ok(text)
}
