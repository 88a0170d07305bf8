//! Collects what `doctor` reports: the state of spaces, connections, clocks and the DHT, and why it
//! is so.

use cs_identity::{NodeId, Rights};
use cs_proto::api::{Finding, Level, Reply};

use crate::base::answer::{Answer, not_found};
use crate::network::relays;
use crate::node::health::healing;
use crate::node::{Node, clocks, conditions};

/// The most conditions of one kind in a row.
const SHOWN: usize = 20;

impl Node {
    pub(crate) fn doctor(&self, subject: Option<&str>) -> Answer {
        let mut findings: Vec<Finding> = Vec::new();
        let asked = |name: &str| subject.is_none_or(|s| name.starts_with(s));
        for space in
            self.spaces.listed().filter(|s| asked(&s.name) || asked(&s.id.to_string()) || asked("folder"))
        {
            let all = conditions::of_space(self, space);
            let shown = all.chunk_by(|a, b| a.kind == b.kind).flat_map(|run| run.iter().take(SHOWN));
            findings.extend(shown.map(conditions::finding));
            findings.extend(space.report().findings(&self.cx, &all));
        }
        let is_asked = |peer: &&NodeId| {
            let is_called = |name: String| subject.is_some_and(|asked| name.eq_ignore_ascii_case(asked));
            asked(&peer.to_string()) || self.cx.name_of(peer).is_some_and(is_called)
        };
        let mut peers = self.peers_of_interest();
        peers.retain(|peer| subject.is_some() || self.peers.contains_key(peer) || !self.is_shut_out(peer));
        peers.extend(self.discovery.distant().iter().filter(|_| subject.is_some()));
        for peer in peers.iter().filter(is_asked) {
            findings.extend(self.ways_to(peer, subject.is_some()));
        }
        let sought = self.introductions.internet.findings(&self.cx).into_iter();
        findings
            .extend(sought.filter(|(peer, _)| asked("net") || is_asked(&peer)).map(|(_, finding)| finding));
        if asked("net") {
            findings.push(self.network_finding());
            findings.extend(self.socket_findings.iter().cloned());
            findings.extend(relays::findings(&self.network.nat.relays, self.discovery.hubs.known()));
            findings.extend(self.limits.metered_finding());
            findings.extend(self.parked_finding());
            findings.extend(self.spaces.listed().filter_map(|space| self.place_finding(space)));
        }
        if asked("clock") {
            findings.extend(clocks::clock_findings(&self.cx, &self.peers));
        }
        findings.extend(conditions::of_device(self).iter().map(conditions::finding));
        if asked("dht") {
            // Without a subject, only findings that need a person are shown.
            let findings_of_dht = self.discovery.findings().into_iter();
            findings.extend(findings_of_dht.filter(|one| subject.is_some() || one.level != Level::Fine));
        }
        if subject.is_none() && !peers.is_empty() && peers.iter().all(|peer| self.peers.contains_key(peer)) {
            // While all devices are connected, it is no fault that none was set up for other networks.
            let is_local = self.discovery.bootstrap_nodes().is_empty();
            let reach = self.network_finding();
            let is_moot = |it: &Finding| it.level == Level::Waiting && (it.subject == "dht" || *it == reach);
            findings.retain(|it| !(is_local && is_moot(it)));
        }
        if subject == Some("healing") {
            findings.extend(healing::list());
        }
        findings.extend(
            healing::healing_findings(&self.cx, &self.spaces)
                .into_iter()
                .filter(|finding| asked(&finding.subject)),
        );
        if findings.is_empty() {
            return Err(not_found(
                format!("Nothing here is called `{}`.", subject.unwrap_or_default()),
                "Name a space, a device, `dht`, `net`, `folder` or `healing`.",
            ));
        }
        findings.sort_by_key(|f| f.level);
        Ok(Reply::Findings { findings })
    }

    /// Whether a device was a member of a space, and now is a member of none.
    fn is_shut_out(&self, device: &NodeId) -> bool {
        let all = || self.spaces.values().map(|space| &space.replica.members);
        !all().any(|it| it.is_member(device)) && all().any(|it| it.ever_had(device, Rights::NONE))
    }
}
