//! The newest events of this device, as lines of text in its store.

use std::collections::VecDeque;

use cs_identity::SpaceId;

use crate::base::archive::Archive;
use crate::base::event::{Event, Severity};

/// The number of lines that a device keeps.
pub(crate) const KEPT: usize = 2_000;

/// The key prefix of the lines in the store. The number of the line modulo [`KEPT`] follows.
const JOURNAL: &[u8] = b"journal/";

/// The longest line, in bytes.
const MAX_TEXT: usize = 300;

/// The newest lines of this device.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    lines: VecDeque<Line>,
    /// The numbers of the next line, and of the first line that the store lacks.
    next: u64,
    saved: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) unix_ms: u64,
    pub(crate) severity: Severity,
    pub(crate) space: Option<SpaceId>,
    pub(crate) text: String,
}

/// A line in the store: its number, time, severity, space and text.
type Row = (u64, u64, u8, Option<[u8; 32]>, String);

impl Journal {
    pub(crate) fn load(store: &Archive) -> Self {
        let rows = store.local_prefix(JOURNAL).into_iter();
        let mut rows: Vec<Row> = rows.filter_map(|(_, row)| minicbor::decode(&row).ok()).collect();
        rows.sort_unstable();
        let next = rows.last().map_or(0, |(number, ..)| number + 1);
        let line = |(_, unix_ms, severity, space, text): Row| Line {
            unix_ms,
            severity: Severity::numbered(severity),
            space: space.map(SpaceId::from_bytes),
            text,
        };
        Self { lines: rows.into_iter().map(line).collect(), next, saved: next }
    }

    /// Stores the lines that the store lacks.
    pub(crate) fn save(&mut self, store: &mut Archive) {
        for (number, line) in (self.saved..self.next).rev().zip(self.lines.iter().rev()) {
            let space = line.space.map(|id| *id.as_bytes());
            let row: Row = (number, line.unix_ms, line.severity as u8, space, line.text.clone());
            let key = [JOURNAL, &((number % KEPT as u64) as u16).to_be_bytes()].concat();
            store.put_local(&key, &minicbor::to_vec(row).expect("writing to a vector cannot fail"));
        }
        self.saved = self.next;
    }

    pub(crate) fn note(&mut self, unix_ms: u64, event: &Event) {
        if self.lines.len() == KEPT {
            self.lines.pop_front();
        }
        self.next += 1;
        let mut text = event.to_string();
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        self.lines.push_back(Line { unix_ms, severity: event.severity(), space: event.space(), text });
    }

    pub(crate) fn since(&self, unix_ms: u64, severity: Severity) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(move |line| line.unix_ms >= unix_ms && line.severity >= severity)
    }
}
