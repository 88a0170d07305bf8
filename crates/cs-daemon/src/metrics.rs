//! Metrics of the node, for Prometheus.

use cs_proto::api::{DeviceHolding, Health, Indicator, Net, NetPath, Space, SpaceHealth, Status};
use cs_transport::net::RelayCounters;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::driver::unix_ms;

type Labels = Vec<(&'static str, String)>;

/// What the metrics are made from.
pub(crate) struct Figures {
    pub(crate) status: Status,
    /// The keepers, each after the ID of its space.
    pub(crate) keepers: Vec<(String, DeviceHolding)>,
    pub(crate) health: Health,
    pub(crate) totals: Vec<SpaceHealth>,
    pub(crate) net: Net,
    pub(crate) relay: RelayCounters,
}

/// A metric of each space: its name, its description, and the function that reads it.
type OfSpace = (&'static str, &'static str, fn(&Space) -> u64);

const GAUGES: [OfSpace; 9] = [
    ("files", "Files and links", |space| space.files),
    ("size_bytes", "Size of all files", |space| space.bytes),
    ("files_wanted", "Files that have not arrived yet", |space| space.files_wanted),
    ("wanted_bytes", "Bytes that have not arrived yet", |space| space.bytes_wanted),
    ("conflicts", "Conflicts that wait for a person", |space| space.conflicts),
    ("held_deletions", "Deletions that wait for a person", |space| space.held_deletions),
    ("problems", "Paths that cannot be synced", |space| space.problems.len() as u64),
    ("devices_connected", "Other devices that are connected", |space| space.connected),
    ("devices_complete", "Connected devices that have everything", |space| space.in_sync_with),
];

const COUNTERS: [OfSpace; 2] = [
    ("received_bytes", "File content received since the node started", |space| space.bytes_received),
    ("sent_bytes", "File content sent since the node started", |space| space.bytes_sent),
];

/// A metric of each other device of a space. It is left out while it is not known.
type OfDevice = (&'static str, &'static str, fn(&DeviceHolding) -> Option<u64>);

/// The metrics that keepers have too.
const OF_MEMBERS: [OfDevice; 2] = [
    ("device_up", "Whether it is connected, also through others", |it| {
        Some((it.connected || it.through_others).into())
    }),
    ("device_seen_timestamp_seconds", "When it was last connected", |it| Some(it.seen_unix_ms? / 1000)),
];

const OF_DEVICES: [OfDevice; 4] = [
    ("device_complete", "Whether it had everything that is known here", |it| Some(it.complete.into())),
    ("device_needs_help", "Whether a person must act there", |it| {
        Some((it.needs_help || it.holds_deletions).into())
    }),
    ("device_missing_files", "Files that it knows and does not have", |it| {
        Some(it.known?.saturating_sub(it.files?))
    }),
    ("device_lag_seconds", "For how long it has not had everything", |it| {
        Some(it.behind_unix_ms.map_or(0, |since| unix_ms().saturating_sub(since) / 1000))
    }),
];

/// Returns all metrics in the format of OpenMetrics. Spaces and devices have their IDs, since names may repeat.
pub(crate) fn text(figures: &Figures) -> String {
    let mut metrics = Metrics(Registry::with_prefix("cosync"));
    metrics.add_spaces(&figures.status.spaces);
    metrics.add_devices(&figures.status.spaces, &figures.keepers);
    metrics.add_health(&figures.health, &figures.totals);
    metrics.add_network(&figures.net, &figures.relay);
    let mut text = String::new();
    encode(&mut text, &metrics.0).expect("writing to a string cannot fail");
    text
}

/// Turns OpenMetrics into the text format of Prometheus, which describes a counter by the name of its samples.
pub(crate) fn classic(text: String) -> String {
    let counters = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"));
    let heads = counters.flat_map(|name| [format!("# HELP {name}"), format!("# TYPE {name}")]);
    heads.fold(text.clone(), |text, head| text.replace(&format!("\n{head} "), &format!("\n{head}_total ")))
}

struct Metrics(Registry);

impl Metrics {
    fn add_spaces(&mut self, spaces: &[Space]) {
        let of = |space: &Space| vec![("space", space.id.clone())];
        for (name, help, read) in GAUGES {
            self.gauge(name, help, spaces.iter().map(|space| (of(space), read(space))));
        }
        for (name, help, read) in COUNTERS {
            self.counter(name, help, spaces.iter().map(|space| (of(space), read(space))));
        }
        // A keeper is not a device of its spaces.
        let all = |space: &Space| space.devices.len() as u64 + u64::from(space.access != "relay");
        self.gauge("team_devices", "All devices", spaces.iter().map(|space| (of(space), all(space))));
        let names = spaces.iter().map(|space| ([of(space), vec![("name", space.name.clone())]].concat(), 1));
        self.gauge("space_names", "Name of each space on this device", names);
    }

    fn add_devices(&mut self, spaces: &[Space], keepers: &[(String, DeviceHolding)]) {
        let devices = spaces.iter().flat_map(|space| space.devices.iter().map(|device| (&space.id, device)));
        let with_keepers =
            Vec::from_iter(devices.clone().chain(keepers.iter().map(|(space, it)| (space, it))));
        let devices = Vec::from_iter(devices);
        for (metrics, members) in [(&OF_DEVICES[..], devices), (&OF_MEMBERS[..], with_keepers)] {
            for (name, help, read) in metrics {
                let values = members.iter().filter_map(|(space, member)| {
                    let called = member.name.clone().unwrap_or_default();
                    let labels =
                        vec![("space", space.to_string()), ("device", member.node.clone()), ("name", called)];
                    Some((labels, read(member)?))
                });
                self.gauge(name, help, values);
            }
        }
    }

    fn add_health(&mut self, health: &Health, totals: &[SpaceHealth]) {
        let named = |it: &Indicator| vec![("name", it.name.clone())];
        let values = health.indicators.iter().filter_map(|it| Some((named(it), it.value?)));
        self.gauge("indicator", "How well sync works here, as `cosync health` shows it", values);
        let targets = health.indicators.iter().map(|it| (named(it), it.target));
        self.gauge("indicator_target", "Highest good value of an indicator", targets);

        let of = |total: &SpaceHealth| vec![("space", total.space.clone())];
        self.gauge(
            "team_devices_counted",
            "Devices in the totals",
            totals.iter().map(|it| (of(it), it.covered)),
        );
        let all = totals
            .iter()
            .flat_map(|total| total.indicators.iter().map(move |it| ([of(total), named(it)].concat(), it)));
        let values = all.clone().filter_map(|(labels, it)| Some((labels, it.value?)));
        self.gauge("team_indicator", "How well sync works on all devices together", values);
        let targets = all.map(|(labels, it)| (labels, it.target));
        self.gauge("team_indicator_target", "Highest good value of a total", targets);
    }

    fn add_network(&mut self, net: &Net, relay: &RelayCounters) {
        let is_relayed = |paths: &[NetPath]| paths.iter().any(|path| path.in_use && path.relay.is_some());
        let relayed = net.sessions.iter().filter(|session| is_relayed(&session.paths)).count();
        let sessions = [("direct", net.sessions.len() - relayed), ("relayed", relayed)];
        let sessions = sessions.map(|(path, count)| (vec![("path", path.to_owned())], count as u64));
        self.gauge("sessions", "Connections with other nodes", sessions);
        let alone = |value: u64| [(Labels::new(), value)];
        let hubs = net.hubs.iter().filter(|hub| hub.connected).count();
        self.gauge("hubs_connected", "Hubs of this device that are connected", alone(hubs as u64));
        self.gauge(
            "relay_allocations",
            "Addresses that others hold on this relay",
            alone(relay.allocations as u64),
        );
        self.counter(
            "relayed_bytes",
            "Bytes relayed for others since the node started",
            alone(relay.relayed_bytes),
        );
        self.counter(
            "relay_dropped_datagrams",
            "Datagrams above the rate of this relay",
            alone(relay.too_fast),
        );
    }

    fn gauge(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, u64)>) {
        let family = Family::<Labels, Gauge>::default();
        for (labels, value) in values {
            family.get_or_create(&labels).set(i64::try_from(value).unwrap_or(i64::MAX));
        }
        self.0.register(name, help, family);
    }

    fn counter(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, u64)>) {
        let family = Family::<Labels, Counter>::default();
        for (labels, value) in values {
            family.get_or_create(&labels).inc_by(value);
        }
        self.0.register(name, help, family);
    }
}
