//! Runs cosync with its default settings, and three public hubs that are not members.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_proto::api::{Access, Net, Reply, Request};
use cs_tests::bench::Failure;
use cs_tests::internet::Host;
use cs_tests::real::{Node, Setup};

use crate::network::{Device, Devices, Network};
use crate::plan::PAIR;
use crate::program::{FIRST_FILE, Fleet, Program};
use crate::progress;
use crate::rows::Row;

/// The roles of the hubs. The first introduces the others. The manager names all three.
const HUBS: [&str; 3] = ["bootstrap", "hub", "hub"];

/// Time limit for the manager to connect to a hub.
const HUB_LIMIT: Duration = Duration::from_secs(60);

/// The binary of this workspace, or the one in `COSYNC_BIN`.
pub(crate) struct Cosync;

impl Program for Cosync {
    fn name(&self) -> &str {
        "cosync"
    }

    fn rows(&self) -> &[Row] {
        &Row::ALL
    }

    fn fleet<'a>(
        &'a self,
        network: &'a Network,
        devices: &'a Devices<'a>,
    ) -> Result<Box<dyn Fleet + 'a>, Failure> {
        let mut hubs = Vec::new();
        let mut contacts: Vec<String> = Vec::new();
        for (number, role) in HUBS.into_iter().filter(|_| devices.all.len() != PAIR).enumerate() {
            let name = format!("hub{number}");
            let host = network.internet.public(&name, 1);
            let address = format!("{}:4040", host.v4()[0]);
            let mut options = vec!["--role", role, "--listen", &address];
            options.extend(contacts.iter().take(1).flat_map(|contact| ["--bootstrap", contact]));
            let node = up(&Setup::within(host.netns().name(), network.dir().join(name)).with(&options))?;
            contacts.push(format!("{}@{address}", node.status()?.node));
            hubs.push((node, host));
        }
        Ok(Box::new(Nodes { manager: devices.inviter(), contacts, running: BTreeMap::new(), hubs }))
    }
}

struct Nodes<'a> {
    manager: &'a Device<'a>,
    /// The ID and address of each hub. A pair has none.
    contacts: Vec<String>,
    running: BTreeMap<usize, Node>,
    hubs: Vec<(Node, Host)>,
}

impl Fleet for Nodes<'_> {
    fn start(&mut self, device: &Device<'_>) -> Result<(), Failure> {
        let setup = Setup::within(device.netns.name(), &device.state);
        let node = if device.number == self.manager.number {
            self.share(setup)?
        } else {
            self.join(&setup, device)?
        };
        self.running.insert(device.number, node);
        device.wait_for(FIRST_FILE)
    }

    fn stop(&mut self, device: &Device<'_>) -> Result<(), Failure> {
        self.running.remove(&device.number).map(Node::stop).transpose()?;
        Ok(())
    }

    fn pids(&self) -> Vec<u32> {
        self.running.values().chain(self.hubs.iter().map(|(node, _)| node)).map(Node::pid).collect()
    }

    fn sessions(&self, device: &Device<'_>) -> Result<usize, Failure> {
        Ok(net(&self.running[&device.number])?.sessions.len())
    }
}

impl Nodes<'_> {
    fn share(&self, setup: Setup) -> Result<Node, Failure> {
        let options = Vec::from_iter(self.contacts.iter().flat_map(|contact| ["--bootstrap", contact]));
        let node = up(&setup.with(&options))?;
        // Devices outside the office learn of the hubs from their invitations.
        let has_hub =
            || self.hubs.is_empty() || net(&node).is_ok_and(|net| net.hubs.iter().any(|hub| hub.connected));
        progress::wait(HUB_LIMIT, || (!has_hub()).then(|| "the manager has no hub".to_owned()))?;
        node.share(&self.manager.folder, Access::Write)?;
        Ok(node)
    }

    fn join(&self, setup: &Setup, device: &Device<'_>) -> Result<Node, Failure> {
        let node = up(setup)?;
        let invite = Request::Invite { space: None, access: Access::Write, expires_s: 3600, history: None };
        let Reply::Invited(invited) = self.running[&self.manager.number].ask(&invite)? else {
            return Err(Failure::new("the manager made no invitation"));
        };
        node.join(&invited.invitation, &device.folder)?;
        Ok(node)
    }
}

fn up(setup: &Setup) -> Result<Node, Failure> {
    setup.up().map_err(|output| Failure::new(format!("a node did not start. {output}")))
}

fn net(node: &Node) -> Result<Net, Failure> {
    match node.ask(&Request::Net)? {
        Reply::Net(net) => Ok(*net),
        _ => Err(Failure::new("a node did not describe its network")),
    }
}
