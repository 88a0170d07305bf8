//! Counts worlds and findings, and prints their table.

use std::collections::BTreeSet;
use std::time::Duration;

use cs_sim::{Outcome, Script, Violation};

#[derive(Default)]
pub(crate) struct Report {
    worlds: usize,
    steps: usize,
    /// The names of the actions in all scripts, and of those that were possible.
    drawn: BTreeSet<String>,
    done: BTreeSet<String>,
    findings: Vec<Finding>,
}

/// The first of several failures that look alike.
struct Finding {
    violation: Violation,
    seed: u64,
    after: Duration,
    worlds: usize,
}

impl Report {
    /// Counts a world that ended at this time of the run. Returns whether it failed in a new way.
    pub(crate) fn add(
        &mut self,
        script: &Script,
        result: &Result<Outcome, Violation>,
        after: Duration,
    ) -> bool {
        self.worlds += 1;
        self.steps += script.steps.len();
        self.drawn.extend(script.steps.iter().map(|step| step.action.name()));
        let violation = match result {
            Ok(outcome) => {
                self.done.extend(outcome.done.iter().cloned());
                return false;
            }
            Err(violation) => violation.clone(),
        };
        let is_alike = |it: &&mut Finding| it.violation.is_like(&violation);
        if let Some(known) = self.findings.iter_mut().find(is_alike) {
            known.worlds += 1;
            return false;
        }
        self.findings.push(Finding { violation, seed: script.seed, after, worlds: 1 });
        true
    }

    pub(crate) fn failed(&self) -> usize {
        self.findings.iter().map(|it| it.worlds).sum()
    }

    pub(crate) fn print(&self, took: Duration) {
        if !self.findings.is_empty() {
            println!("\nworlds  minute  {:>14}  finding", "first seed");
        }
        for Finding { violation, seed, after, worlds } in &self.findings {
            let what = violation.to_string();
            println!("{worlds:6}  {:6.1}  {seed:14}  {what:.100}", after.as_secs_f64() / 60.0);
        }
        println!("\nworlds       {} in {:.0} s", self.worlds, took.as_secs_f64());
        println!("steps        {}", self.steps);
        if self.worlds > 1 {
            let actions = self.drawn.difference(&self.done).map(|name| format!("Action::{name}"));
            let unreached = Vec::from_iter(actions.chain(cs_engine::unreached_decisions()));
            println!("not reached  {}", if unreached.is_empty() { "-".into() } else { unreached.join(" ") });
        }
        println!("{} passed, {} failed", self.worlds - self.failed(), self.failed());
    }
}
