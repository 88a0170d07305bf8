//! Metrics of the node in the format of OpenMetrics, for Prometheus.

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use cs_proto::api::{Health, Space, Status};

type Labels = [(&'static str, String); 1];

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

/// Returns all metrics. Spaces are identified by their IDs, since names may repeat.
pub(crate) fn text(status: &Status, health: &Health) -> String {
    let mut registry = Registry::with_prefix("cosync");
    let label = |space: &Space| -> Labels { [("space", space.id.clone())] };
    for (name, help, read) in GAUGES {
        let family = Family::<Labels, Gauge>::default();
        for space in &status.spaces {
            family.get_or_create(&label(space)).set(number(read(space)));
        }
        registry.register(name, help, family);
    }
    for (name, help, read) in COUNTERS {
        let family = Family::<Labels, Counter>::default();
        for space in &status.spaces {
            family.get_or_create(&label(space)).inc_by(read(space));
        }
        registry.register(name, help, family);
    }
    let names = Family::<[(&'static str, String); 2], Gauge>::default();
    for space in &status.spaces {
        names.get_or_create(&[("space", space.id.clone()), ("name", space.name.clone())]).set(1);
    }
    registry.register("space_names", "Name of each space on this device", names);
    let (values, targets) = (Family::<Labels, Gauge>::default(), Family::<Labels, Gauge>::default());
    for indicator in &health.indicators {
        let label: Labels = [("name", indicator.name.clone())];
        if let Some(value) = indicator.value {
            values.get_or_create(&label).set(number(value));
        }
        targets.get_or_create(&label).set(number(indicator.target));
    }
    registry.register("indicator", "How well sync works here, as `cosync health` shows it", values);
    registry.register("indicator_target", "Highest good value of an indicator", targets);
    let mut text = String::new();
    encode(&mut text, &registry).expect("writing to a string cannot fail");
    text
}

fn number(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
