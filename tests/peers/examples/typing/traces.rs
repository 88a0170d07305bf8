//! Replays recorded sessions (github.com/josephg/editing-traces), with a node for each author.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use cs_client::Patch;
use flate2::read::GzDecoder;
use serde_json::{Value, from_value, json};

use crate::ours::Devices;
use crate::{Outcome, Pair};

pub const NAMES: [&str; 3] = ["sveltecomponent", "friendsforever", "clownschool"];

pub fn load(name: &str) -> Outcome<Option<Value>> {
    let Some(dir) = std::env::var_os("EDITING_TRACES") else {
        eprintln!("skipped {name}: set EDITING_TRACES to a directory with its .json.gz file");
        return Ok(None);
    };
    let file = File::open(Path::new(&dir).join(format!("{name}.json.gz")))?;
    Ok(serde_json::from_reader(BufReader::new(GzDecoder::new(file)))?)
}

/// Makes each edit on the version that its author had. Checks the final texts, and returns the number of edits.
pub async fn replay(trace: &Value) -> Outcome<usize> {
    let count = trace["numAgents"].as_u64().unwrap_or(2) as usize;
    let mut devices = Devices::with(count, json!(""), "", 0).await?;
    let first = devices.docs[0].read().await?.version().to_owned();
    let mut versions = Vec::<String>::new();
    for step in trace["txns"].as_array().ok_or("no edits")? {
        let parents = from_value(step["parents"].clone())
            .unwrap_or_else(|_| Vec::from_iter(versions.len().checked_sub(1)));
        let heads = Vec::from_iter(BTreeSet::from_iter(parents.into_iter().map(|parent| &*versions[parent])));
        let base = if heads.is_empty() { first.clone() } else { heads.join(",") };
        let splice = |(index, count, text)| Patch::Splice { place: String::new(), index, count, text };
        let patches =
            from_value::<Vec<(usize, usize, String)>>(step["patches"].clone())?.into_iter().map(splice);
        let own = devices.docs[step["agent"].as_u64().unwrap_or(0) as usize].apply(&base, patches).await?.own;
        for changes in devices.changes.iter_mut().filter(|_| own.is_some()) {
            changes.recv().await?;
        }
        versions.push(own.unwrap_or(base));
    }
    for doc in &devices.docs {
        assert!(*doc.read().await? == trace["endContent"], "the final text differs");
    }
    devices.close().await?;
    Ok(versions.len())
}
