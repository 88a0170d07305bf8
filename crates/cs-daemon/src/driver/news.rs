//! The reports that the threads of folders send to the core.

use std::sync::mpsc::{Receiver, Sender, channel};

use cs_identity::SpaceId;

use crate::driver::Answer;
use cs_folder::Agent;
use cs_folder::{Access, DirVfs, FolderEvent, RelPath};

/// The channel on which the threads of folders send their reports.
pub(crate) type NewsSender = tokio::sync::mpsc::Sender<(SpaceId, News)>;

/// The other end of [`NewsSender`].
pub(crate) type Received = tokio::sync::mpsc::Receiver<(SpaceId, News)>;

/// While a folder has more commands, it sends this many events together. The core then wakes up
/// less often, and asks a peer for many chunks in one message.
const BURST: usize = 16;

/// An event with this many paths is large. A scan is faster than the core, so such events would
/// otherwise fill the queue, and take dozens of megabytes.
const LARGE: usize = 128;

/// A report of a folder.
#[derive(Debug)]
pub(crate) enum News {
    /// All old versions were reported. None is removed before `Folders::end_hold`.
    KeptTold,
    /// An event for the core, with the read permissions that a user has set on edited files.
    Event(FolderEvent, Vec<(RelPath, Access)>),
    /// Paths whose old versions were removed.
    Purged(Vec<RelPath>),
    /// Follows a large event. Dropping it lets the folder send the next large one.
    Receipt(Sender<()>),
    /// The scan that a client waits for has ended. Its changes were reported before.
    Scanned(Answer),
    /// A warning for the user, and whether the system reports changes in the folder.
    Notice { text: Option<String>, is_watched: bool },
}

/// Sends reports of a folder to the core, in bursts. An event with edits waits until the read
/// permissions of its files are known. Later events wait behind it.
pub(crate) struct Reporter<'a> {
    space: SpaceId,
    news: &'a NewsSender,
    held: Vec<FolderEvent>,
    /// The clients that wait for the end of a scan.
    pub(crate) clients: Vec<Answer>,
    has_told_kept: bool,
    /// Closes when the core has taken the last large event.
    receipt: Option<Receiver<()>>,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(space: SpaceId, news: &'a NewsSender) -> Self {
        Self { space, news, held: Vec::new(), clients: Vec::new(), has_told_kept: false, receipt: None }
    }

    pub(crate) fn report(&mut self, event: FolderEvent) {
        let is_large = is_large(&event);
        self.held.push(event);
        let has_edits = || self.held.iter().any(|event| matches!(event, FolderEvent::Changed { .. }));
        if (is_large || self.held.len() >= BURST) && !has_edits() {
            std::mem::take(&mut self.held).into_iter().for_each(|it| self.send(News::Event(it, Vec::new())));
        }
    }

    pub(crate) fn release(&mut self, agent: &mut Agent<DirVfs>) {
        for event in std::mem::take(&mut self.held) {
            let chosen = agent.chosen_access(&event);
            self.send(News::Event(event, chosen));
        }

        if agent.has_told_kept() && !std::mem::replace(&mut self.has_told_kept, true) {
            self.send(News::KeptTold);
        }

        let purged = agent.take_purged();
        if !purged.is_empty() {
            self.send(News::Purged(purged));
        }

        while !agent.is_scanning()
            && let Some(client) = self.clients.pop()
        {
            self.send(News::Scanned(client));
        }
    }

    pub(crate) fn send(&mut self, news: News) {
        let is_large = matches!(&news, News::Event(event, _) if is_large(event));
        // There is no receiver when the node ends. Its queue is dropped then, with all receipts.
        let _ = self.news.blocking_send((self.space, news));
        if is_large {
            let (taken, receipt) = channel();
            let _ = self.news.blocking_send((self.space, News::Receipt(taken)));
            // Waits for the event before this one, so that the core always has work.
            self.receipt.replace(receipt).inspect(|earlier| _ = earlier.recv());
        }
    }
}

fn is_large(event: &FolderEvent) -> bool {
    match event {
        FolderEvent::Changed { changes } => changes.len() >= LARGE,
        FolderEvent::Holds { paths } => paths.len() >= LARGE,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stays_at_most_two_large_events_ahead_of_the_core() {
        let (sender, mut news) = tokio::sync::mpsc::channel(1000);
        let paths = vec![(RelPath::new("a").expect("a path"), Vec::new()); LARGE];
        let folder = std::thread::spawn(move || {
            let mut reporter = Reporter::new(SpaceId::from_bytes([1; 32]), &sender);
            (0..50).for_each(|_| reporter.report(FolderEvent::Holds { paths: paths.clone() }));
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
