//! The journal: a file with a line for each event. The report of a loss quotes the events before
//! it.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

struct Event {
    at: Duration,
    what: String,
    is_fault: bool,
}

/// The events of a run. Times count from its start.
pub(crate) struct Journal {
    begun: Instant,
    told: Mutex<Told>,
}

struct Told {
    file: File,
    events: Vec<Event>,
    complaints: Vec<String>,
}

impl Journal {
    pub(crate) fn new(path: &Path) -> io::Result<Self> {
        let told = Told { file: File::create(path)?, events: Vec::new(), complaints: Vec::new() };
        Ok(Self { begun: Instant::now(), told: Mutex::new(told) })
    }

    pub(crate) fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Adds an action of a person.
    pub(crate) fn note(&self, what: impl Into<String>) {
        self.add(what.into(), false);
    }

    /// Adds the beginning or end of a fault.
    pub(crate) fn fault(&self, what: impl Into<String>) {
        self.add(what.into(), true);
    }

    fn add(&self, what: String, is_fault: bool) {
        let at = self.now();
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        // The file is for people who watch the run. The report does not need it.
        let _ = writeln!(told.file, "{} {what}", clock(at));
        told.events.push(Event { at, what, is_fault });
    }

    /// Adds an error of a node that no fault excuses.
    pub(crate) fn complain(&self, what: impl Into<String>) {
        let what = what.into();
        self.fault(format!("WRONG: {what}"));
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        told.complaints.push(format!("{} {what}", clock(self.now())));
    }

    pub(crate) fn complaints(&self) -> Vec<String> {
        self.told.lock().unwrap_or_else(PoisonError::into_inner).complaints.clone()
    }

    /// Returns the last faults before a time, and related actions of people, the oldest first.
    pub(crate) fn before(
        &self,
        until: Duration,
        most: usize,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        let told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        let is_shown = |event: &&Event| event.at <= until && (event.is_fault || is_wanted(&event.what));
        let shown = told.events.iter().rev().filter(is_shown).take(most);
        let mut lines: Vec<String> =
            shown.map(|event| format!("{} {}", clock(event.at), event.what)).collect();
        lines.reverse();
        lines
    }
}

/// Formats a time of the run: hours, minutes, seconds and milliseconds.
pub(crate) fn clock(at: Duration) -> String {
    let s = at.as_secs();
    format!("{}:{:02}:{:02}.{:03}", s / 3600, s / 60 % 60, s % 60, at.subsec_millis())
}
