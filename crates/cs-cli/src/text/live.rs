//! Progress on the terminal: one line for each space, which is redrawn. Without a terminal, a line
//! is printed only when it changes.

use std::collections::BTreeMap;
use std::future::Future;
use std::io::{self, Write};
use std::pin::pin;
use std::time::{Duration, Instant};

use cs_proto::api::{Condition, ConditionKind, Conditions, Problem, Space, SpaceState, Status};
use indicatif::{ProgressBar, ProgressStyle};

use crate::text::output::Output;
use crate::text::show;
use crate::text::words::{count, safe, size, span};

/// After this time, a command that waits shows what it waits for.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// How often the state is read: `REDRAW` on a terminal, `REPEAT` without a terminal.
const REDRAW: Duration = Duration::from_millis(250);
const REPEAT: Duration = Duration::from_secs(1);

/// How often progress is printed if the output is not a terminal.
const PROGRESS: Duration = Duration::from_secs(5);

/// Weight of the newest sample in a rate.
const SMOOTHING: f64 = 0.3;

/// Waits for `work`, and shows `what` if that takes long.
pub(crate) async fn patiently<T>(out: Output, what: &str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    tokio::select! {
        done = &mut work => return done,
        () = tokio::time::sleep(PATIENCE) => {}
    }
    let mut live = Live::new(out);
    loop {
        live.show(what);
        tokio::select! {
            done = &mut work => {
                live.clear();
                return done;
            }
            () = tokio::time::sleep(live.interval()) => {}
        }
    }
}

/// Repeats `look`, which returns what it sees, and a measure of progress while there is something to
/// wait for. Returns the last sight, also if the measure has not changed for `patience`.
pub(crate) async fn wait<T, P: PartialEq>(
    patience: Duration,
    mut look: impl AsyncFnMut() -> Result<(T, Option<P>), Problem>,
) -> Result<T, Problem> {
    let begun = Instant::now();
    let (mut before, mut moved_at) = (None, begun);
    loop {
        let (sight, progress) = look().await?;
        if progress != before {
            (before, moved_at) = (progress, Instant::now());
        }
        if before.is_none() || moved_at.elapsed() > patience {
            return Ok(sight);
        }
        tokio::time::sleep((begun.elapsed() / 4).clamp(REDRAW / 10, REDRAW)).await;
    }
}

/// The lines at the bottom of the terminal.
#[derive(Debug)]
pub(crate) struct Live {
    out: Output,
    bar: Option<ProgressBar>,
    meters: BTreeMap<String, Meter>,
    /// The text that was last shown.
    said: String,
    /// Whether a scan or transfer is going on.
    busy: bool,
    progress_said_at: Option<Instant>,
}

impl Live {
    pub(crate) fn new(out: Output) -> Self {
        let bar = out.is_live().then(|| {
            let style = ProgressStyle::with_template("{spinner} {msg}")
                .unwrap_or_else(|_| ProgressStyle::default_spinner());
            ProgressBar::new_spinner().with_style(style)
        });
        Self { out, bar, meters: BTreeMap::new(), said: String::new(), busy: true, progress_said_at: None }
    }

    /// Returns how often the text should be updated.
    pub(crate) fn interval(&self) -> Duration {
        if self.bar.is_some() && self.busy { REDRAW } else { REPEAT }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.busy
    }

    /// Returns the progress bar, so that log lines can be printed above it.
    pub(crate) fn bar(&self) -> Option<ProgressBar> {
        self.bar.clone()
    }

    /// Prints a line that stays.
    pub(crate) fn say(&self, line: &str) {
        match &self.bar {
            Some(bar) => bar.suspend(|| self.out.note(line)),
            None => self.out.note(line),
        }
    }

    /// Shows a line that the next one replaces.
    pub(crate) fn show(&mut self, text: &str) {
        self.set(text, true);
    }

    /// Shows a text. Does not draw it again if it is the same and no scan or transfer runs.
    fn set(&mut self, text: &str, busy: bool) {
        let news = self.said != text;
        if news {
            text.clone_into(&mut self.said);
        }
        match &self.bar {
            Some(bar) if news || busy => {
                if bar.is_finished() {
                    bar.reset();
                }
                if news {
                    bar.set_message(text.to_owned());
                } else {
                    bar.tick();
                }
            }
            None if news => self.out.progress(text),
            _ => {}
        }
    }

    /// Shows the state of every space.
    pub(crate) fn status(&mut self, Conditions { status, conditions, .. }: &Conditions) {
        let now = Instant::now();
        let meters = &mut self.meters;
        meters.retain(|id, _| status.spaces.iter().any(|s| s.id == *id));
        let mut lines: Vec<String> = Vec::new();
        for space in &status.spaces {
            let meter = meters.entry(space.id.clone()).or_insert_with(|| Meter::new(space, now));
            meter.update(space, now);
            lines.push(if self.bar.is_some() {
                meter.line(space, conditions)
            } else {
                quiet_line(space, conditions)
            });
        }
        if lines.is_empty() {
            lines.push(format!(
                "running; {} connected",
                count(status.peers.len() as u64, "device", "devices")
            ));
        }
        self.busy =
            status.spaces.iter().any(|s| matches!(s.state, SpaceState::Scanning | SpaceState::Syncing));
        self.set(&lines.join("\n  "), self.busy);
        self.repeat_progress(status, conditions, now);
    }

    /// Prints the progress of long work now and then, if the output is not a terminal.
    fn repeat_progress(&mut self, status: &Status, conditions: &[Condition], now: Instant) {
        let is_working =
            |space: &&Space| space.bytes_wanted > 0 || show::progress(space, conditions).is_some();
        let working = || status.spaces.iter().filter(is_working);
        if self.bar.is_some() || working().next().is_none() {
            self.progress_said_at = None;
            return;
        }
        let last = *self.progress_said_at.get_or_insert(now);
        if now.duration_since(last) < PROGRESS {
            return;
        }
        self.progress_said_at = Some(now);
        for space in working() {
            if let Some(meter) = self.meters.get(&space.id) {
                self.out.progress(&meter.line(space, conditions));
            }
        }
    }

    /// Removes the redrawn lines. The next call shows them again.
    pub(crate) fn clear(&mut self) {
        self.said.clear();
        self.busy = true;
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Describes a space without numbers that change all the time.
fn quiet_line(space: &Space, conditions: &[Condition]) -> String {
    let state = match space.state {
        SpaceState::Syncing if space.files_wanted > 0 => "receiving".to_owned(),
        SpaceState::Scanning | SpaceState::Syncing => show::state(space, &[]),
        _ => show::state(space, conditions),
    };
    format!("{}: {state}{}{}", safe(&space.name), company(space, ", "), attention(space, conditions))
}

/// Describes the connected devices. Empty if there are none, since the state shows that.
fn company(space: &Space, separator: &str) -> String {
    if space.connected == 0 { String::new() } else { format!("{separator}{}", show::devices(space)) }
}

/// Lists conflicts, held deletions and problems.
fn attention(space: &Space, conditions: &[Condition]) -> String {
    let mut text = String::new();
    let mut problems = 0;
    for condition in conditions.iter().filter(|it| it.is_in(space) && it.needs_you()) {
        match condition.kind {
            ConditionKind::Conflicts => {
                text += &format!(", {}", count(condition.count, "conflict", "conflicts"))
            }
            ConditionKind::HeldDeletions => {
                text += &format!(", {} held back", count(condition.count, "deletion", "deletions"))
            }
            _ => problems += 1,
        }
    }
    if problems > 0 {
        text += &format!(", {} (`cosync doctor`)", count(problems, "problem", "problems"));
    }
    text
}

/// Transfer rates of a space.
#[derive(Debug)]
struct Meter {
    at: Instant,
    received: u64,
    sent: u64,
    /// Bytes that had been received when the present transfer began.
    begun: u64,
    receiving_rate: f64,
    sending_rate: f64,
}

impl Meter {
    fn new(space: &Space, at: Instant) -> Self {
        let received = space.bytes_received;
        Self { at, received, sent: space.bytes_sent, begun: received, receiving_rate: 0.0, sending_rate: 0.0 }
    }

    fn update(&mut self, space: &Space, now: Instant) {
        let seconds = now.duration_since(self.at).as_secs_f64();
        if seconds > 0.0 {
            let rate = |before: u64, after: u64, old: f64| {
                let new = after.saturating_sub(before) as f64 / seconds;
                if old == 0.0 { new } else { old + SMOOTHING * (new - old) }
            };
            self.receiving_rate = rate(self.received, space.bytes_received, self.receiving_rate);
            self.sending_rate = rate(self.sent, space.bytes_sent, self.sending_rate);
        }
        (self.at, self.received, self.sent) = (now, space.bytes_received, space.bytes_sent);
        if space.bytes_wanted == 0 {
            self.begun = space.bytes_received;
        }
    }

    fn line(&self, space: &Space, conditions: &[Condition]) -> String {
        let name = safe(&space.name);
        let mut text = if space.bytes_wanted > 0 {
            let done = space.bytes_received.saturating_sub(self.begun);
            let total = done + space.bytes_wanted;
            format!(
                "{name}  {}  {} of {}  {}  {}",
                gauge(done, total),
                size(done),
                size(total),
                rate(self.receiving_rate),
                left(space.bytes_wanted, self.receiving_rate),
            )
        } else {
            let files = count(space.files, "file", "files");
            format!("{name}  {}  {files}, {}", show::state(space, conditions), size(space.bytes))
        };
        text.push_str(&company(space, "  "));
        if self.sending_rate >= 1.0 {
            text.push_str(&format!("  sending {}", rate(self.sending_rate)));
        }
        text.push_str(&attention(space, conditions));
        text
    }
}

fn gauge(done: u64, total: u64) -> String {
    const WIDTH: u64 = 20;
    let share =
        |of: u64| u64::try_from(u128::from(done) * u128::from(of) / u128::from(total.max(1))).unwrap_or(of);
    let full = share(WIDTH) as usize;
    format!("[{}{}] {:>3} %", "#".repeat(full), ".".repeat(WIDTH as usize - full), share(100))
}

fn rate(bytes_per_second: f64) -> String {
    // A cast from float to integer saturates.
    format!("{}/s", size(bytes_per_second as u64))
}

fn left(bytes: u64, rate: f64) -> String {
    if rate < 1.0 {
        return "waiting".to_owned();
    }
    format!("{} left", span(Duration::from_secs((bytes as f64 / rate) as u64)))
}

/// Writes log lines above the redrawn lines.
pub(crate) struct Above(pub(crate) Option<ProgressBar>);

impl Write for Above {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let write = || io::stderr().write_all(bytes);
        self.0.as_ref().map_or_else(write, |bar| bar.suspend(write))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(received: u64, wanted: u64) -> Space {
        let json = serde_json::json!({
            "id": "s", "name": "notes", "folder": null, "access": "write", "state": "syncing", "files": 3, "bytes": 1000,
            "documents": 0, "conflicts": 0, "held_deletions": 0, "files_wanted": 1, "bytes_wanted": wanted,
            "bytes_received": received, "bytes_sent": 0, "operations": 3, "connected": 1, "in_sync_with": 0, "problems": [],
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn a_transfer_shows_its_share_its_rate_and_what_is_left() {
        let start = Instant::now();
        let mut meter = Meter::new(&space(500, 4000), start);
        meter.update(&space(1500, 3000), start + Duration::from_secs(1));
        let line = meter.line(&space(1500, 3000), &[]);
        assert_eq!(
            line,
            "notes  [#####...............]  25 %  1.0 kB of 4.0 kB  1.0 kB/s  3 s left  1 other device connected"
        );
    }

    #[test]
    fn a_second_transfer_begins_at_zero() {
        let start = Instant::now();
        let mut meter = Meter::new(&space(0, 100), start);
        meter.update(&space(100, 0), start + Duration::from_secs(1));
        meter.update(&space(100, 300), start + Duration::from_secs(2));
        assert!(meter.line(&space(100, 300), &[]).contains("0 B of 300 B"));
    }

    #[test]
    fn the_progress_bar_is_right_for_zero_and_for_the_largest_size() {
        assert_eq!(gauge(0, 0), "[....................]   0 %");
        assert_eq!(gauge(u64::MAX, u64::MAX), "[####################] 100 %");
    }
}
