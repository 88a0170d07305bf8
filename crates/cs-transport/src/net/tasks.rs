//! Owns the tasks of an endpoint, so that all of them end with it.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinHandle};

/// Starts tasks that belong to a [`Running`]. It takes no lock, so callers may hold theirs.
#[derive(Clone, Debug)]
pub(crate) struct Tasks(mpsc::UnboundedSender<JoinHandle<()>>);

/// The tasks that have not ended yet.
#[derive(Debug)]
pub(crate) struct Running {
    started: mpsc::UnboundedReceiver<JoinHandle<()>>,
    tasks: FuturesUnordered<JoinHandle<()>>,
}

impl Tasks {
    pub(crate) fn new() -> (Self, Running) {
        let (sender, started) = mpsc::unbounded_channel();
        (Self(sender), Running { started, tasks: FuturesUnordered::new() })
    }

    /// Returns tasks that run until the runtime ends.
    #[cfg(test)]
    pub(crate) fn detached() -> Self {
        let (tasks, running) = Self::new();
        core::mem::forget(running);
        tasks
    }

    /// Starts a task. After [`Running::stop`], it is aborted at once. Must run inside a tokio
    /// runtime.
    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        let task = tokio::spawn(future);
        let handle = task.abort_handle();
        if self.0.send(task).is_err() {
            handle.abort();
        }
        handle
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.0.is_closed()
    }
}

impl Running {
    /// Frees the memory of tasks as they end, until `until` is ready.
    pub(crate) async fn reap(&mut self, until: impl Future<Output = ()>) {
        let mut until = core::pin::pin!(until);
        loop {
            tokio::select! {
                () = &mut until => return,
                Some(task) = self.started.recv() => self.tasks.push(task),
                Some(_) = self.tasks.next() => {}
            }
        }
    }

    /// Aborts all tasks, and waits until they have ended.
    pub(crate) async fn stop(mut self) {
        // A task can start another one before it notices the abort. The channel is closed only
        // after that, so that this waits for those too.
        self.abort_all().await;
        self.started.close();
        self.abort_all().await;
    }

    async fn abort_all(&mut self) {
        self.tasks.extend(core::iter::from_fn(|| self.started.try_recv().ok()));
        self.tasks.iter().for_each(JoinHandle::abort);
        while self.tasks.next().await.is_some() {}
    }
}
