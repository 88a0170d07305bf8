//! Gives each request to the kind of its place.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, oneshot};

use crate::bucket::Bucket;
use crate::http::{Resolver, SYSTEM_RESOLVER};
use crate::{Failure, Pace, Place, Reply, Request, directory};

/// The longest wait for a disk. It covers a slow stick, and a drive that has to spin up.
const DISK_LIMIT: Duration = Duration::from_secs(120);

/// The most threads that wait for one disk. A call to a disk that hangs cannot be ended.
const DISK_THREADS: usize = 4;

/// Carries out requests at one place. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Client(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Directory(Arc<Path>, Arc<Semaphore>),
    Bucket(Arc<Bucket>),
}

// Only the pool of connections lacks these, and a panic leaves no request half done in it.
impl std::panic::UnwindSafe for Kind {}
impl std::panic::RefUnwindSafe for Kind {}

impl Client {
    /// Checks how a place is written. It touches neither disk nor network.
    ///
    /// # Errors
    /// [`Failure::Address`], [`Failure::PlainHttp`], or [`Failure::Credentials`] if a bucket has none.
    pub fn new(place: &Place) -> Result<Self, Failure> {
        Self::with_resolver(place, SYSTEM_RESOLVER)
    }

    /// Makes a client that looks up hosts with this function.
    ///
    /// # Errors
    /// As [`Client::new`].
    pub fn with_resolver(place: &Place, resolver: Resolver) -> Result<Self, Failure> {
        let dir = Path::new(&place.address);
        match place.bucket() {
            Some(_) => Ok(Self(Kind::Bucket(Arc::new(Bucket::new(place, resolver)?)))),
            None if dir.is_absolute() => {
                Ok(Self(Kind::Directory(dir.into(), Semaphore::new(DISK_THREADS).into())))
            }
            None => Err(Failure::Address),
        }
    }

    /// Carries out a request. It always ends, and never blocks the runtime.
    ///
    /// # Errors
    /// The [`Failure`] of the last attempt.
    pub async fn run(&self, request: Request, pace: &Pace) -> Result<Reply, Failure> {
        check_name(&request)?;
        match self.0.clone() {
            Kind::Bucket(bucket) => bucket.run(request, pace).await,
            Kind::Directory(root, threads) => {
                let work = async {
                    let permit = threads.acquire_owned().await;
                    aside(move || (directory::run(&root, request), permit).0).await?
                };
                tokio::time::timeout(DISK_LIMIT, work).await.unwrap_or(Err(Failure::TimedOut))
            }
        }
    }
}

/// Refuses a name that leaves the place, or that some disk would change.
fn check_name(request: &Request) -> Result<(), Failure> {
    let name = match request {
        Request::Folders => return Ok(()),
        Request::List { prefix, .. } => prefix.strip_suffix('/').unwrap_or(prefix),
        Request::Prepare { folder: name, .. }
        | Request::Put { name, .. }
        | Request::Get { name, .. }
        | Request::Delete { name }
        | Request::Lock { name, .. } => name,
    };
    let is_plain = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    let fits = |part: &str| !part.is_empty() && !part.ends_with('.') && part.bytes().all(is_plain);
    if name.split('/').all(fits) { Ok(()) } else { Err(Failure::Address) }
}

/// Runs blocking work on a thread of its own. The pool of tokio would keep the program from ending.
pub(crate) async fn aside<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().name("objects".into()).spawn(move || drop(sender.send(work())));
    thread.map_err(|error| Failure::Disk(error.kind()))?;
    result.await.map_err(|_| Failure::Cut)
}
