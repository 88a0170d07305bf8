//! Undo and redo. The author of a text types 1,000 keystrokes at many places, undoes them one by
//! one, and redoes them. Automerge and diamond-types have no undo.
//!
//! cs-crdt always encodes the change for other replicas. The others do so only in the second row.

use cs_peers::{Better, Row};
use loro::UndoManager;

use crate::{
    SLOW_SECONDS, made,
    ours::Ours,
    peer::Peer,
    peers::{Loro, Yrs},
    seconds,
};

pub const ROW: &str = "undo, 1k keystrokes";

const ROW_SENT: &str = "undo, 1k keystrokes, sent";

/// Names of the measurements, each in microseconds for one keystroke.
const METRICS: [&str; 3] = ["type", "undo", "redo"];
const ROUNDS: usize = 25;

/// A library that undoes the edits of one replica.
trait Undoes: Peer {
    /// The library's undo state, if it is not part of the document.
    type Stack;

    /// From now on, keeps each transaction as a step of its own.
    fn keep_undo(&mut self) -> Self::Stack;
    /// From now on, encodes each transaction for other replicas.
    fn send(&mut self);
    fn undo(&mut self, stack: &mut Self::Stack);
    fn redo(&mut self, stack: &mut Self::Stack);
}

pub fn compare() {
    for (row, sends) in [(ROW, false), (ROW_SENT, true)] {
        beside::<Yrs>(row, sends);
        beside::<Loro>(row, sends);
    }
}

/// The two libraries take turns, so that a change in the machine's speed affects both.
fn beside<P: Undoes>(row: &str, sends: bool) {
    let both = || [round::<Ours>(true), round::<P>(sends)];
    let (first, took) = seconds(both);
    let count = if took > SLOW_SECONDS { 1 } else { ROUNDS };
    let rounds: Vec<_> = (1..count).map(|_| both()).chain([first]).collect();
    for (at, metric) in METRICS.into_iter().enumerate() {
        let [ours, theirs] = [0, 1].map(|side| {
            let mut numbers: Vec<f64> = rounds.iter().map(|round| round[side][at]).collect();
            numbers.sort_by(f64::total_cmp);
            numbers[numbers.len() / 2]
        });
        Row { peer: Some((P::NAME, theirs)), ..Row::new(row, metric, "us", Better::Less, ours) }.print();
    }
}

fn round<P: Undoes>(sends: bool) -> [f64; METRICS.len()] {
    let (edits, end) = made::page(166);
    let mut author = P::new(1);
    author.splice(&[made::paste()]);
    let mut stack = author.keep_undo();
    if sends {
        author.send();
    }
    let typed = seconds(|| edits.iter().for_each(|edit| author.splice(std::slice::from_ref(edit)))).1;
    assert_eq!(author.shown().text, end, "{}", P::NAME);
    let undone = seconds(|| edits.iter().for_each(|_| author.undo(&mut stack))).1;
    assert_eq!(author.shown().text, made::paste().text, "{}, after undo", P::NAME);
    let redone = seconds(|| edits.iter().for_each(|_| author.redo(&mut stack))).1;
    assert_eq!(author.shown().text, end, "{}, after redo", P::NAME);
    [typed, undone, redone].map(|seconds| seconds * 1e6 / edits.len() as f64)
}

impl Undoes for Ours {
    type Stack = ();

    fn send(&mut self) {}

    fn keep_undo(&mut self) {
        self.document.keep_undo();
    }

    fn undo(&mut self, (): &mut ()) {
        self.document.undo(0).expect("it fits").expect("a step");
    }

    fn redo(&mut self, (): &mut ()) {
        self.document.redo(0).expect("it fits").expect("a step");
    }
}

impl Undoes for Yrs {
    type Stack = yrs::undo::UndoManager<()>;

    fn send(&mut self) {
        self.doc.observe_update_v1("sent", |_, _| ()).expect("no transaction is open");
    }

    fn keep_undo(&mut self) -> Self::Stack {
        let options = yrs::undo::Options { capture_timeout_millis: 0, ..Default::default() };
        let mut stack = yrs::undo::UndoManager::with_options(options);
        stack.expand_scope(&self.doc, &self.text);
        stack
    }

    fn undo(&mut self, stack: &mut Self::Stack) {
        assert!(stack.undo_blocking(), "a step");
    }

    fn redo(&mut self, stack: &mut Self::Stack) {
        assert!(stack.redo_blocking(), "a step");
    }
}

impl Undoes for Loro {
    type Stack = UndoManager;

    fn send(&mut self) {
        self.doc.subscribe_local_update(Box::new(|_| true)).detach();
    }

    fn keep_undo(&mut self) -> UndoManager {
        let mut stack = UndoManager::new(&self.doc);
        stack.set_max_undo_steps(1_000);
        stack
    }

    fn undo(&mut self, stack: &mut UndoManager) {
        assert!(stack.undo().expect("it fits"), "a step");
    }

    fn redo(&mut self, stack: &mut UndoManager) {
        assert!(stack.redo().expect("it fits"), "a step");
    }
}
