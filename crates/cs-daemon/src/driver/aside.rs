//! Runs long work on a thread of its own, so that the caller's runtime stays free.
//!
//! The blocking pool of tokio would keep the thread for ten seconds after the node has ended.

use std::sync::mpsc;
use std::thread::Builder;
use std::time::Duration;

use tokio::sync::oneshot;

/// How long a caller that gives up waits for the thread. So the state directory is usually free again
/// after a task was aborted.
const DROP_LIMIT: Duration = Duration::from_secs(1);

/// Becomes ready when the future of [`aside`] is dropped.
pub(crate) type Dropped = oneshot::Receiver<()>;

/// Runs `work`, and returns when its thread has ended. A panic continues in the caller.
pub(crate) async fn aside<T: Send + 'static>(
    name: &str,
    work: impl FnOnce(Dropped) -> T + Send + 'static,
) -> T {
    let ((wanted, dropped), (done, is_done)) = (oneshot::channel(), oneshot::channel::<()>());
    let (runs, ended) = mpsc::channel::<()>();
    let thread = Builder::new().name(name.into()).spawn(move || {
        let _until_the_end = (done, runs);
        work(dropped)
    });
    let thread = thread.expect("the system can start a thread");
    let _caller = Caller { wanted: Some(wanted), ended };
    let _ = is_done.await;
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

struct Caller {
    wanted: Option<oneshot::Sender<()>>,
    ended: mpsc::Receiver<()>,
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.wanted = None;
        let _ = self.ended.recv_timeout(DROP_LIMIT);
    }
}
