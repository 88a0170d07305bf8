//! Gives a folder a thread only while it has work. An idle folder waits in its mailbox.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use cs_folder::Event;
use cs_identity::SpaceId;

use super::Task;
use crate::driver::reports::{Report, ReportSender};

/// Works on a task, and on those that follow it. Returns when the folder must get [`Task::Look`],
/// or `None` if it is closed.
pub(crate) type Work = Box<dyn FnMut(Task, &Receiver<Task>) -> Option<Duration> + Send>;

pub(crate) struct Mailbox {
    space: SpaceId,
    news: ReportSender,
    sender: Sender<Task>,
    state: Mutex<State>,
}

struct State {
    /// The folder, unless a thread has it or it is closed.
    idle: Option<(Work, Receiver<Task>)>,
    is_idle: bool,
    thread: Option<JoinHandle<()>>,
}

impl Mailbox {
    /// Returns the mailbox of an idle folder.
    pub(super) fn new(
        space: SpaceId,
        news: ReportSender,
        work: impl FnOnce(Weak<Self>) -> Work,
    ) -> Arc<Self> {
        let (sender, tasks) = channel();
        Arc::new_cyclic(|own| {
            let state = State { idle: Some((work(own.clone()), tasks)), is_idle: true, thread: None };
            Self { space, news, sender, state: state.into() }
        })
    }

    /// Queues a task. If no thread can be started for it, the next task tries again.
    pub(super) fn send(self: &Arc<Self>, task: Task) -> io::Result<()> {
        // A closed folder has no receiver.
        let _ = self.sender.send(task);
        let mut state = self.state();
        if state.is_idle {
            let own = Arc::clone(self);
            state.thread = Some(Builder::new().name("cosync-folder".into()).spawn(move || own.run())?);
            state.is_idle = false;
        }
        Ok(())
    }

    /// Waits for the end of a folder that has got [`Task::Close`].
    pub(super) fn join(&self) {
        let thread = self.state().thread.take();
        thread.map(JoinHandle::join);
    }

    fn run(&self) {
        let mut state = self.state();
        let Some((mut work, tasks)) = state.idle.take() else { return };
        // The lock is held from the last look at the queue on, so no task stays behind.
        while let Ok(task) = tasks.try_recv() {
            drop(state);
            match catch_unwind(AssertUnwindSafe(|| work(task, &tasks))) {
                Ok(Some(wait)) => self.report(Report::Idle { until: Instant::now() + wait }),
                Ok(None) => return,
                // The core opens the folder again, as after any other failure.
                Err(_) => {
                    let why =
                        "cosync had an internal error, and tries again. Please report what its log says.";
                    return self.report(Report::Event(Event::Failed { why: why.to_owned() }));
                }
            }
            state = self.state();
        }
        (state.idle, state.is_idle) = (Some((work, tasks)), true);
    }

    fn report(&self, report: Report) {
        // There is no receiver when the node ends.
        let _ = self.news.blocking_send((self.space, report));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_thread_of_an_idle_folder_ends_and_no_task_is_lost() {
        let ((news, _), (done, is_done)) = (tokio::sync::mpsc::channel(1), channel());
        let work: Work =
            Box::new(move |_, _| done.send(std::thread::current().id()).ok().map(|()| Duration::ZERO));
        let mailbox = Mailbox::new(SpaceId::from_bytes([1; 32]), news, |_| work);
        let look = || {
            mailbox.send(Task::Look).expect("a thread");
            is_done.recv_timeout(Duration::from_secs(30)).expect("the task is done")
        };
        let last = (0..500).fold(look(), |_, _| look());
        mailbox.join();
        assert_ne!(look(), last);
    }
}
