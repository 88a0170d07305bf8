//! Rows of the table, and errors that end the benchmark.

use std::fmt;

use serde_json::json;

/// An error that ends the benchmark, as text.
#[derive(Debug)]
pub struct Failure(String);

impl Failure {
    /// Creates one from what failed.
    pub fn new(what: impl Into<String>) -> Self {
        Self(what.into())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Failure {}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<cs_proto::api::Problem> for Failure {
    fn from(problem: cs_proto::api::Problem) -> Self {
        Self(format!("{} {}", problem.message, problem.hint))
    }
}

/// A measured number. Lower is better.
#[derive(Clone, Copy, Debug)]
pub struct Metric<'a> {
    /// The input, size or setting.
    pub row: &'a str,
    /// The measured property.
    pub metric: &'a str,
    /// The unit of all numbers of the row.
    pub unit: &'a str,
    /// The number that it must not exceed.
    pub goal: Option<f64>,
}

impl Metric<'_> {
    /// Prints the row as one line of JSON. NaN is printed as null, and meets no goal.
    pub fn print(self, ours: f64, peer: Option<(&str, f64)>) {
        let rounded = |value: f64| (value * 1000.0).round() / 1000.0;
        let row = json!({
            "row": self.row,
            "metric": self.metric,
            "unit": self.unit,
            "ours": rounded(ours),
            "peer": peer.map(|(name, _)| name),
            "peer_value": peer.map(|(_, value)| rounded(value)),
            "limit": null,
            "goal": self.goal.map(|goal| format!("<= {}", rounded(goal))),
            "met": self.goal.map(|goal| ours <= goal),
        });
        println!("{row}");
    }
}

/// Returns the median; NaN if there are no numbers.
pub fn median(numbers: impl IntoIterator<Item = f64>) -> f64 {
    let mut numbers: Vec<f64> = numbers.into_iter().collect();
    numbers.sort_by(f64::total_cmp);
    let Some(last) = numbers.len().checked_sub(1) else { return f64::NAN };
    f64::midpoint(numbers[last / 2], numbers[numbers.len() / 2])
}
