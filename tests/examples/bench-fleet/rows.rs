//! The rows with their goals, and the figures of one program.

use std::collections::BTreeMap;

use cs_tests::bench::Metric;

use crate::plan::{PAIR, Plan};
use crate::progress;

/// A row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Row {
    Copies,
    Time,
    Office,
    Idle,
    Off,
    Router,
    Sessions,
}

impl Row {
    pub(crate) const ALL: [Self; 7] =
        [Self::Copies, Self::Time, Self::Office, Self::Idle, Self::Off, Self::Router, Self::Sessions];

    /// Returns its name for `--only`.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Returns its metric and unit.
    fn label(self) -> (&'static str, &'static str) {
        match self {
            Self::Copies => ("the author uploads", "copies"),
            Self::Time => ("time until all have the file", "x one upload"),
            Self::Office => ("the office downloads", "copies"),
            Self::Idle => ("an idle member, in and out", "MB a day"),
            Self::Off => ("the same with three quarters off", "MB a day"),
            Self::Router => ("the office's router, one laptop behind random ports", "entries"),
            Self::Sessions => ("sessions of the manager", "sessions"),
        }
    }

    fn goal(self, devices: usize, ours: &Figures) -> Option<f64> {
        match self {
            Self::Copies => Some(1.3),
            Self::Time => Some(2.0),
            Self::Office => Some(1.5),
            Self::Idle => Some(if devices == PAIR { 4.0 } else { 15.0 }),
            Self::Off => ours.values.get(&Self::Idle).copied(),
            Self::Router => Some(1500.0),
            Self::Sessions => ours.most_sessions,
        }
    }
}

/// The results of one program at one size.
pub(crate) struct Figures {
    program: String,
    /// The chosen rows whose work the program can do.
    pub(crate) rows: Vec<Row>,
    values: BTreeMap<Row, f64>,
    /// The sessions of the median member.
    pub(crate) median_sessions: Option<f64>,
    /// The sessions of the member that has most.
    pub(crate) most_sessions: Option<f64>,
    pub(crate) is_complete: bool,
}

impl Figures {
    pub(crate) fn new(program: &str, rows: Vec<Row>) -> Self {
        let (program, values) = (program.to_owned(), BTreeMap::new());
        Self { program, rows, values, median_sessions: None, most_sessions: None, is_complete: true }
    }

    /// Returns whether any of these rows is chosen.
    pub(crate) fn wants(&self, rows: &[Row]) -> bool {
        rows.iter().any(|row| self.rows.contains(row))
    }

    pub(crate) fn set(&mut self, row: Row, value: f64) {
        let (metric, unit) = row.label();
        progress::report(format_args!("{metric}: {value:.2} {unit}"));
        self.values.insert(row, value);
    }

    /// Returns NaN for a row whose measurement failed.
    fn value(&self, row: Row) -> f64 {
        self.values.get(&row).copied().unwrap_or(f64::NAN)
    }
}

/// Prints each chosen row once for each peer that has it, or else once without a peer.
pub(crate) fn print(plan: &Plan, devices: usize, ours: &Figures, peers: &[Figures]) {
    let size = format!("{devices} devices");
    for row in Row::ALL.into_iter().filter(|row| ours.wants(&[*row])) {
        let (metric, unit) = row.label();
        let metric =
            Metric { row: &size, metric, unit, goal: row.goal(devices, ours).filter(|_| !plan.is_quick) };
        let peers = peers.iter().filter(|peer| peer.wants(&[row]));
        let mut others: Vec<_> = peers.map(|peer| (peer.program.as_str(), peer.value(row))).collect();
        if row == Row::Sessions {
            others.extend(ours.median_sessions.map(|sessions| ("the median member", sessions)));
        }
        if others.is_empty() {
            metric.print(ours.value(row), None);
        }
        others.into_iter().for_each(|other| metric.print(ours.value(row), Some(other)));
    }
}
