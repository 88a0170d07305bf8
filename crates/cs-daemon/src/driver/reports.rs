//! The reports that the threads of folders send to the core.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant;

use cs_identity::SpaceId;

use crate::driver::Answer;
use cs_folder::{Event, Vfs, Worker};

/// The channel on which the threads of folders send their reports.
pub(crate) type ReportSender = tokio::sync::mpsc::Sender<(SpaceId, Report)>;

/// The other end of [`ReportSender`].
pub(crate) type Received = tokio::sync::mpsc::Receiver<(SpaceId, Report)>;

/// While a folder has more commands, it sends this many events together. The core then wakes up
/// less often, and asks a peer for many chunks in one message.
const BURST: usize = 16;

/// An event with this many paths is large. A scan is faster than the core, so such events would
/// otherwise fill the queue, and take dozens of megabytes.
const LARGE: usize = 128;

/// A report of a folder.
#[derive(Debug)]
pub(crate) enum Report {
    /// An event for the core.
    Event(Event),
    /// Follows a large event. Dropping it lets the folder send the next large one.
    Receipt(Sender<()>),
    /// The scan that a client waits for has ended. Its changes were reported before.
    Scanned(Answer),
    /// A warning for the user, and whether the system reports changes in the folder.
    Notice { text: Option<String>, is_watched: bool },
    /// The folder has no work before this time.
    Idle { until: Instant },
}

/// Sends reports of a folder to the core, in bursts.
pub(crate) struct Reporter {
    space: SpaceId,
    news: ReportSender,
    held: Vec<Event>,
    /// The clients that wait for the end of a scan.
    pub(crate) clients: Vec<Answer>,
    /// Closes when the core has taken the last large event.
    receipt: Option<Receiver<()>>,
}

impl Reporter {
    pub(crate) fn new(space: SpaceId, news: ReportSender) -> Self {
        Self { space, news, held: Vec::new(), clients: Vec::new(), receipt: None }
    }

    pub(crate) fn report(&mut self, event: Event) {
        let is_large = is_large(&event);
        self.held.push(event);
        if is_large || self.held.len() >= BURST {
            self.send_held();
        }
    }

    fn send_held(&mut self) {
        std::mem::take(&mut self.held).into_iter().for_each(|event| self.send(Report::Event(event)));
    }

    /// Sends the events that wait, and answers the clients whose scan has ended.
    pub(crate) fn flush(&mut self, worker: &Worker<impl Vfs>) {
        self.send_held();
        while !worker.is_scanning()
            && let Some(client) = self.clients.pop()
        {
            self.send(Report::Scanned(client));
        }
    }

    pub(crate) fn send(&mut self, news: Report) {
        let is_large = matches!(&news, Report::Event(event) if is_large(event));
        // There is no receiver when the node ends. Its queue is dropped then, with all receipts.
        let _ = self.news.blocking_send((self.space, news));
        if is_large {
            let (taken, receipt) = channel();
            let _ = self.news.blocking_send((self.space, Report::Receipt(taken)));
            // Waits for the event before this one, so that the core always has work.
            self.receipt.replace(receipt).inspect(|earlier| _ = earlier.recv());
        }
    }
}

fn is_large(event: &Event) -> bool {
    match event {
        Event::Changed { changes, .. } => changes.len() >= LARGE,
        Event::Holds { paths } => paths.len() >= LARGE,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stays_at_most_two_large_events_ahead_of_the_core() {
        let (sender, mut news) = tokio::sync::mpsc::channel(1000);
        let paths = vec![(cs_folder::RelPath::new("a").expect("a path"), Vec::new()); LARGE];
        let folder = std::thread::spawn(move || {
            let mut reporter = Reporter::new(SpaceId::from_bytes([1; 32]), sender);
            (0..50).for_each(|_| reporter.report(Event::Holds { paths: paths.clone() }));
        });
        // Each event is followed by its receipt.
        let mut taken: Vec<_> = (0..2).filter_map(|_| news.blocking_recv()).collect();
        while let Some(event) = news.blocking_recv() {
            let next = [event].into_iter().chain(news.blocking_recv()).collect();
            assert!(news.is_empty(), "the folder did not wait for the receipt that is held here");
            drop(std::mem::replace(&mut taken, next));
        }
        folder.join().expect("the folder does not panic");
    }
}
