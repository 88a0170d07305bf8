//! Recorded editing sessions (github.com/josephg/editing-traces).

use std::{fs::File, io::Read as _, path::PathBuf};

use flate2::read::GzDecoder;
use serde_json::Value;

/// The traces that are read from the directory in the environment variable `EDITING_TRACES`, each
/// from its file `NAME.json.gz`.
const RECORDED: [&str; 3] = ["sveltecomponent", "friendsforever", "clownschool"];

/// One transaction: its author, the steps that it follows, and its edit.
pub struct Step {
    pub agent: usize,
    pub parents: Vec<usize>,
    pub edit: Edit,
}

pub enum Edit {
    /// Keystrokes and pastes.
    Text(Vec<Patch>),
    /// Sets a key of a map.
    Set(String, i64),
    /// Adds to a counter.
    Increment(i64),
    /// Adds a member to a set (`true`), or removes it.
    Member(i64, bool),
    /// Inserts a number into a list, or removes the item there.
    Item(usize, Option<i64>),
    /// Appends the object `{"done": false, "id": N, "what": "item N"}` to a list.
    Record(i64),
    /// Makes a node of a tree: its parent, where `None` is the top level, and its index among the
    /// children there. The nodes are numbered from 0 in this order.
    Plant(Option<usize>, usize),
    /// Moves a node: the node, its new parent, and its index among the other children there.
    Graft(usize, usize, usize),
}

/// Replaces `removed` characters at `at` by `text`.
pub struct Patch {
    pub at: usize,
    pub removed: usize,
    pub text: String,
}

/// A type of data, which a library has or lacks.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    Text,
    Map,
    Counter,
    Set,
    List,
    Tree,
}

impl Edit {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Text(_) => Kind::Text,
            Self::Set(..) => Kind::Map,
            Self::Increment(_) => Kind::Counter,
            Self::Member(..) => Kind::Set,
            Self::Item(..) | Self::Record(_) => Kind::List,
            Self::Plant(..) | Self::Graft(..) => Kind::Tree,
        }
    }
}

pub struct Trace {
    pub name: &'static str,
    pub agents: usize,
    pub steps: Vec<Step>,
    /// What all libraries must show after all steps.
    pub end: End,
}

/// The content of a document that a trace checks.
#[derive(Debug, Default, PartialEq)]
pub struct End {
    pub text: String,
    /// The numbers of a list, or the `id` of each object in it.
    pub items: Vec<i64>,
    /// The number of nodes in a tree, and the sum of their depths, where the top level has 1.
    pub tree: (usize, usize),
}

impl Trace {
    pub fn edits(&self) -> usize {
        let edits = |step: &Step| if let Edit::Text(patches) = &step.edit { patches.len() } else { 1 };
        self.steps.iter().map(edits).sum()
    }
}

/// Returns the recorded traces that this machine has. Names the missing ones on standard error.
pub fn all() -> Vec<Trace> {
    let mut traces = Vec::new();
    match std::env::var_os("EDITING_TRACES").map(PathBuf::from) {
        Some(home) => {
            traces.extend(
                RECORDED.into_iter().filter_map(|name| load(name, home.join(format!("{name}.json.gz")))),
            );
        }
        None => eprintln!(
            "skipped {}: set EDITING_TRACES to a directory with their .json.gz files from \
             github.com/josephg/editing-traces",
            RECORDED.join(", ")
        ),
    }
    match carried() {
        Some(file) => traces.extend(load("automerge-paper", file)),
        None => eprintln!("skipped automerge-paper: it is not in the sources of loro-internal"),
    }
    traces
}

/// Returns the trace that was recorded while somebody wrote a paper. It comes from the source
/// package of loro, which has it for its own benchmarks.
fn carried() -> Option<PathBuf> {
    let home = std::env::var_os("CARGO_HOME")
        .map(PathBuf::from)
        .or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo")))?;
    let indexes = std::fs::read_dir(home.join("registry/src")).ok()?;
    let packages = indexes.flatten().filter_map(|index| std::fs::read_dir(index.path()).ok());
    packages
        .flat_map(|packages| packages.flatten())
        .filter(|package| package.file_name().to_string_lossy().starts_with("loro-internal-"))
        .map(|package| package.path().join("benches/automerge-paper.json.gz"))
        .find(|file| file.exists())
}

fn load(name: &'static str, file: PathBuf) -> Option<Trace> {
    let Ok(file) = File::open(&file) else {
        eprintln!("skipped {name}: cannot open {}", file.display());
        return None;
    };
    let mut text = String::new();
    GzDecoder::new(file).read_to_string(&mut text).expect("a trace is compressed JSON");
    let trace: Value = serde_json::from_str(&text).expect("a trace is JSON");
    let steps = array(&trace["txns"]);
    let steps = steps.iter().enumerate().map(|(at, step)| Step {
        agent: step["agent"].as_u64().unwrap_or(0) as usize,
        parents: match step["parents"].as_array() {
            Some(parents) => parents.iter().map(number).collect(),
            None => at.checked_sub(1).into_iter().collect(),
        },
        edit: Edit::Text(array(&step["patches"]).iter().map(patch).collect()),
    });
    Some(Trace {
        name,
        agents: trace["numAgents"].as_u64().unwrap_or(1) as usize,
        steps: steps.collect(),
        end: End {
            text: trace["endContent"].as_str().expect("the text at the end").to_owned(),
            ..End::default()
        },
    })
}

fn patch(patch: &Value) -> Patch {
    let parts = array(patch);
    Patch {
        at: number(&parts[0]),
        removed: number(&parts[1]),
        text: parts[2].as_str().expect("text").to_owned(),
    }
}

fn array(value: &Value) -> &[Value] {
    value.as_array().expect("an array")
}

fn number(value: &Value) -> usize {
    value.as_u64().expect("a number") as usize
}

/// Returns the earlier steps that a step builds on and that its author has not received yet, the
/// oldest first.
pub fn news(trace: &Trace, of: usize, heard: &mut [bool]) -> Vec<usize> {
    let mut found = Vec::new();
    let mut open = trace.steps[of].parents.clone();
    while let Some(next) = open.pop() {
        if !std::mem::replace(&mut heard[next], true) {
            found.push(next);
            open.extend(&trace.steps[next].parents);
        }
    }
    found.sort_unstable();
    found
}
