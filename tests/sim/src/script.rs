//! Scripts: the actions in a world, as a value that can be repeated and shortened.

use crate::Action;
use crate::Violation;
use crate::generator::PRIVATE_NAMES;
use crate::stage::Stage;
use crate::world::{Summary, World};
use cs_folder::RelPath;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// The longest file that a script may write. All disks are in memory.
const LEN_MAX: u64 = 1 << 28;

/// A list of actions with their times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Decides everything that the steps do not.
    pub seed: u64,
    /// Number of machines.
    pub nodes: usize,
    /// The steps in their order.
    pub steps: Vec<Step>,
}

/// One step of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Virtual time since the previous step, in milliseconds.
    pub after_ms: u64,
    /// The action.
    pub action: Action,
}

/// The result of a successful script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The summary of the whole run.
    pub summary: Summary,
    /// Time from the end of the faults until all members were equal.
    pub converged_after: Duration,
    /// The names of the actions that were possible.
    pub done: BTreeSet<String>,
    /// The actions that were not possible, such as the rename of a missing file.
    pub skipped: Vec<Action>,
    /// Number of devices that were destroyed after `safe` said yes.
    pub destroyed: usize,
    /// Number of rewinds that were compared with their moment.
    pub returns: usize,
    /// Number of backups that a reader has compared with a destroyed device.
    pub readings: usize,
}

/// A script as text: a line with the seed and the number of machines, and then one for each step.
/// Each line is JSON, or a comment that begins with `#`.
impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "[{},{}]", self.seed, self.nodes)?;
        for Step { after_ms, action } in &self.steps {
            writeln!(f, "{}", serde_json::to_string(&(after_ms, action)).map_err(|_| fmt::Error)?)?;
        }
        Ok(())
    }
}

impl std::str::FromStr for Script {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let first = lines.next().unwrap_or_default();
        let (seed, nodes) =
            serde_json::from_str(first).map_err(|_| format!("`{first}` is not [SEED,MACHINES]"))?;
        let nodes = std::num::NonZero::get(nodes);
        let step = |line| parse_step(line).map_err(|why| format!("`{line}` is not a step: {why}"));
        Ok(Self { seed, nodes, steps: lines.map(step).collect::<Result<_, _>>()? })
    }
}

fn parse_step(line: &str) -> Result<Step, Box<dyn std::error::Error>> {
    let (after_ms, action): (u32, Action) = serde_json::from_str(line)?;
    let value = serde_json::to_value(&action)?;
    for (field, value) in value[action.name()].as_object().into_iter().flatten() {
        let is_path = |value: &Value| value.as_str().is_some_and(|text| RelPath::new(text).is_ok());
        let why = match (field.as_str(), value) {
            ("path" | "from" | "to", Value::String(_)) if !is_path(value) => {
                "a path such as `d/f`".to_owned()
            }
            ("paths", Value::Array(all)) if !all.iter().all(is_path) => "paths such as `d/f`".to_owned(),
            ("name", Value::String(name)) if !PRIVATE_NAMES.contains(&&**name) => {
                format!("one of {PRIVATE_NAMES:?}")
            }
            ("len", _) if value.as_u64() > Some(LEN_MAX) => format!("at most {LEN_MAX}"),
            _ => continue,
        };
        return Err(format!("`{field}` must be {why}").into());
    }
    Ok(Step { after_ms: after_ms.into(), action })
}

/// Runs a script, and then waits at most `limit` until all members are equal.
///
/// # Errors
/// The condition that does not hold. This can be a panic of the simulated program.
pub fn run(script: &Script, limit: Duration, tells: bool) -> Result<Outcome, Violation> {
    run_with_plant(script, limit, tells, |_| {})
}

/// The same as [`run`]. After the last step, `plant` changes the world behind the back of the model.
pub fn run_with_plant(
    script: &Script,
    limit: Duration,
    tells: bool,
    plant: fn(&mut World),
) -> Result<Outcome, Violation> {
    let played = catch_unwind(AssertUnwindSafe(|| {
        let mut stage = Stage::new(script, limit, tells);
        for step in &script.steps {
            stage.world.run_for(Duration::from_millis(step.after_ms))?;
            stage.take(&step.action)?;
        }
        plant(&mut stage.world);
        stage.end()
    }));
    cs_folder::simulation::set_small_limits(false);
    played.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|t| (*t).to_owned()));
        Err(Violation::Panic(text.unwrap_or_default()))
    })
}

/// Removes steps as long as the script still fails in the same way. Calls `fails` for each attempt,
/// at most `tries` times.
pub fn shrink(script: &Script, mut tries: usize, mut fails: impl FnMut(&Script) -> bool) -> Script {
    let mut least = script.clone();
    let mut part = least.steps.len().div_ceil(2);
    while part > 0 && tries > 0 {
        let mut from = 0;
        let mut left_out = false;
        while from < least.steps.len() && tries > 0 {
            let mut less = least.clone();
            let left_out_ms: u64 =
                less.steps.drain(from..(from + part).min(less.steps.len())).map(|it| it.after_ms).sum();
            // The other steps keep their times, on which many failures depend.
            if let Some(next) = less.steps.get_mut(from) {
                next.after_ms += left_out_ms;
            }
            tries -= 1;
            if fails(&less) {
                least = less;
                left_out = true;
            } else {
                from += part;
            }
        }
        if !left_out {
            part /= 2;
        }
    }
    least
}
