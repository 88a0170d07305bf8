//! Runs benchmarks, which print one JSON object for each row, and prints their tables.

use std::process::Command;

use serde_json::Value;

use crate::workspace::{Workspace, cargo};
use crate::{Failure, process, table};

struct Bench {
    name: &'static str,
    home: Home,
    about: &'static str,
}

/// The package that contains the benchmark. It is built in the release profile.
#[derive(Clone, Copy)]
enum Home {
    /// The example `bench-NAME` of `cs-tests`.
    Tests,
    /// The example `NAME` of `cs-peers`, with the feature of the same name. That package is not
    /// part of the workspace.
    Peers,
}

/// The manifest of `cs-peers`.
pub(crate) const PEERS: &str = "tests/peers/Cargo.toml";

const BENCHES: &[Bench] = &[
    Bench {
        name: "product",
        home: Home::Tests,
        about: "real nodes on real folders, compared with Syncthing, rsync and restic if installed",
    },
    Bench {
        name: "fleet",
        home: Home::Tests,
        about: "2, 12 and 40 real devices behind routers, compared with Syncthing and libtorrent; needs root",
    },
    Bench {
        name: "line",
        home: Home::Tests,
        about: "a session compared with TCP, with delayed and lost packets; needs root",
    },
    Bench {
        name: "crdt",
        home: Home::Peers,
        about: "text, lists, trees, maps and undo, compared with automerge, yrs, loro and diamond-types",
    },
    Bench {
        name: "typing",
        home: Home::Peers,
        about: "keystrokes between real nodes that store and send, compared with automerge and samod",
    },
    Bench {
        name: "identity",
        home: Home::Peers,
        about: "capabilities, compared with biscuit and UCAN; the web of trust under attack by sybils",
    },
    Bench {
        name: "crypto",
        home: Home::Peers,
        about: "cipher and handshakes, compared with ring, RustCrypto and snow",
    },
    Bench {
        name: "gossip",
        home: Home::Peers,
        about: "membership and broadcast in a virtual network of 10,000 nodes, compared with iroh-gossip",
    },
    Bench {
        name: "dht",
        home: Home::Peers,
        about: "lookups among up to 100,000 nodes, some dead or hostile; compared with mainline and rust-libp2p",
    },
    Bench {
        name: "reconcile",
        home: Home::Peers,
        about: "set reconciliation, compared with negentropy, a rateless IBLT, Bloom filters and sending all IDs",
    },
    Bench {
        name: "shard",
        home: Home::Peers,
        about: "placement, compared with rings, rendezvous and jump hashing; simulated hubs, tree and routing",
    },
    Bench {
        name: "transport",
        home: Home::Peers,
        about: "sessions and sealed requests, compared with quinn and rustls; idle peers and floods of packets",
    },
    Bench {
        name: "net",
        home: Home::Peers,
        about: "connecting, a stream and a broadcast on real sockets, compared with iroh and iroh-gossip",
    },
    Bench {
        name: "erasure",
        home: Home::Peers,
        about: "encoding and repair, compared with reed-solomon-simd, reed-solomon-erasure and ISA-L",
    },
];

/// The fields of a row, in the order of the table. `README.md` explains them.
const FIELDS: [&str; 10] =
    ["bench", "row", "metric", "unit", "ours", "peer", "peer_value", "limit", "goal", "met"];

/// The indexes of the columns with numbers.
const NUMBERS: [usize; 3] = [4, 6, 7];

/// `cargo xtask bench [NAME] [--json] [-- ARGUMENTS]`. Without a name, it lists the benchmarks. The
/// benchmark gets ARGUMENTS.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<(), Failure> {
    let own = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    let (arguments, passed) = arguments.split_at(own);
    let is_json = arguments.iter().any(|argument| argument == "--json");
    let names: Vec<&String> = arguments.iter().filter(|argument| *argument != "--json").collect();
    let [name] = names[..] else {
        BENCHES.iter().for_each(|bench| println!("{:<12} {}", bench.name, bench.about));
        return if names.is_empty() {
            Ok(())
        } else {
            Err(Failure::new("expected one name, and perhaps --json"))
        };
    };
    let bench = BENCHES.iter().find(|bench| bench.name == name.as_str());
    let bench = bench.ok_or_else(|| {
        Failure::new(format!("there is no benchmark `{name}`; `cargo xtask bench` lists them"))
    })?;
    let mut rows = Vec::new();
    let is_success =
        process::each_line(bench.command(workspace).args(passed), |line| match row(bench.name, line) {
            Some(row) if is_json => println!("{row}"),
            Some(row) => rows.push(row),
            None => eprint!("{line}"),
        })?;
    if !rows.is_empty() {
        let cells: Vec<Vec<String>> = rows.iter().map(cells).collect();
        table::render(&FIELDS, &NUMBERS, &cells).iter().for_each(|line| println!("{line}"));
    }
    if is_success { Ok(()) } else { Err(Failure::new("the benchmark failed; its output is above")) }
}

impl Bench {
    fn command(&self, workspace: &Workspace) -> Command {
        let mut command = cargo();
        command.args(["run", "--release", "--quiet"]);
        match self.home {
            Home::Tests => command.args([
                "--package",
                "cs-tests",
                "--features=bench",
                "--example",
                &format!("bench-{}", self.name),
            ]),
            Home::Peers => command.arg("--manifest-path").arg(workspace.root.join(PEERS)).args([
                "--features",
                self.name,
                "--example",
                self.name,
            ]),
        };
        command
    }
}

/// Reads a line of output as a row, with all fields in order. `None` if it is not a JSON object
/// with a metric.
fn row(bench: &str, line: &str) -> Option<Value> {
    let told: Value = serde_json::from_str(line.trim()).ok()?;
    if !told.get("metric")?.is_string() {
        return None;
    }
    let mut row = serde_json::Map::new();
    for field in FIELDS {
        row.insert(field.to_owned(), told.get(field).cloned().unwrap_or(Value::Null));
    }
    row.insert("bench".to_owned(), bench.into());
    Some(Value::Object(row))
}

fn cells(row: &Value) -> Vec<String> {
    let cell = |field: &&str| match &row[*field] {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Bool(is_met) => if *is_met { "yes" } else { "NO" }.to_owned(),
        other => other.to_string(),
    };
    FIELDS.iter().map(cell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_every_field_whatever_the_bench_left_out() {
        let row =
            row("product", "{\"metric\": \"first sync\", \"ours\": 2.5, \"met\": true}\n").expect("a row");
        assert_eq!(row.as_object().map(serde_json::Map::len), Some(FIELDS.len()));
        assert_eq!(cells(&row), ["product", "-", "first sync", "-", "2.5", "-", "-", "-", "-", "yes"]);
    }

    #[test]
    fn lines_that_are_not_rows_count_as_progress() {
        for line in ["syncing 10 of 20", "{\"row\": 1}", "{\"metric\": 3}", "[1]", ""] {
            assert_eq!(row("product", line), None, "{line}");
        }
    }
}
