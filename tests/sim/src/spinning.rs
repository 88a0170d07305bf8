//! Finds a core that gives its folder one command again and again. Time passes meanwhile, so no other check ends that.

use std::time::Duration;

use cs_folder::Command;

/// A repetition after this time is a retry.
const PAUSE: Duration = Duration::from_millis(15);
const REPETITIONS_MAX: u32 = 1_000;

/// The last command of a machine to a folder.
#[derive(Debug, Default)]
pub(crate) struct LastCommand {
    text: String,
    at: Duration,
    repetitions: u32,
}

impl LastCommand {
    /// Notes a command. Returns its text if it was repeated too often without a pause.
    pub(crate) fn note(&mut self, now: Duration, command: &Command) -> Option<&str> {
        if matches!(command, Command::WriteChunks { .. }) {
            return None;
        }
        let text = format!("{command:?}");
        let is_repeated = text == self.text && now < self.at + PAUSE;
        *self = Self { text, at: now, repetitions: if is_repeated { self.repetitions + 1 } else { 0 } };
        (self.repetitions > REPETITIONS_MAX).then_some(&self.text)
    }
}
