//! Records which decisions of the planner a process has seen, so that a simulator can name its blind
//! spots. A release build records nothing, and no decision reads this.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::files::reasons::{Intent, Wait};

static INTENTS: [AtomicBool; Intent::ALL.len()] = [const { AtomicBool::new(false) }; _];
static WAITS: [AtomicBool; Wait::ALL.len()] = [const { AtomicBool::new(false) }; _];

pub(super) fn note(intent: Intent, wait: Option<Wait>) {
    if cfg!(debug_assertions) {
        wait.map_or(&INTENTS[intent as usize], |wait| &WAITS[wait as usize]).store(true, Relaxed);
    }
}

/// Names each intent that never went ahead in this process, and each reason for which nothing waited.
pub fn unreached_decisions() -> Vec<String> {
    let intents = Intent::ALL.into_iter().filter(|intent| !INTENTS[*intent as usize].load(Relaxed));
    let waits = Wait::ALL.into_iter().filter(|wait| !WAITS[*wait as usize].load(Relaxed));
    intents
        .map(|intent| format!("Intent::{intent:?}"))
        .chain(waits.map(|wait| format!("Wait::{wait:?}")))
        .collect()
}
