//! The devices that have a document open, and where their cursors are.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cs_proto::api::{Call, Cursor, Present, ProblemCode, Response, Show, ShowStep, Watch};
use cs_proto::build;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::node::random;
use crate::{Error, Space, other_version};

/// The others forget a state after 30 seconds, so that a program that crashes disappears.
const RENEW_INTERVAL: Duration = Duration::from_secs(10);

/// The devices that have a document open, as a stream: each item lists all the others. The first item
/// comes at once. Nothing of this is stored, and it reaches only devices that are connected.
///
/// This device is listed by the others from [`Presence::show`] until this is dropped. It has one state
/// in each document: the one that was shown last.
pub struct Presence<S> {
    space: Space,
    path: String,
    others: BoxStream<'static, Result<Vec<Present>, Error>>,
    /// Ends the task that renews this device's state.
    shown: Option<oneshot::Sender<()>>,
    caller: u64,
    state: PhantomData<fn() -> S>,
}

/// Another device that has the document open.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Participant<S> {
    /// The ID of the device, which has signed its state.
    pub device: String,
    /// The value that it shows, such as the name of its user.
    pub state: S,
    /// Its positions in this device's present version of the document.
    pub cursors: Vec<Cursor>,
}

impl<S: Serialize + DeserializeOwned> Presence<S> {
    pub(crate) fn new(space: Space, path: String) -> Self {
        let watch = build!(Watch { space: space.name.clone(), path: path.clone() });
        let others =
            stream::try_unfold((space.clone(), watch, None), |(space, mut watch, known)| async move {
                loop {
                    let Response::Present { last, devices } =
                        space.node.call(Call::Present(watch.clone())).await?
                    else {
                        return Err(other_version().into());
                    };
                    watch.after = Some(last);
                    if known.as_ref() != Some(&devices) {
                        return Ok(Some((devices.clone(), (space, watch, Some(devices)))));
                    }
                }
            });
        Self { space, path, others: others.boxed(), shown: None, caller: random(), state: PhantomData }
    }

    /// Shows a state to the others, with positions in texts or lists. Each position stays at its
    /// character while the document is edited.
    ///
    /// # Errors
    /// `NotFound` if the document has no such position. `Usage` above 4 KiB, in which a cursor takes about
    /// 100 bytes.
    pub async fn show(&mut self, state: &S, cursors: &[Cursor]) -> Result<(), Error> {
        let not_json = |error| Error::new(ProblemCode::Usage, format!("The state is not JSON: {error}."));
        let (state, cursors) = (serde_json::to_value(state).map_err(not_json)?, cursors.to_vec());
        let empty =
            build!(Show { space: self.space.name.clone(), path: self.path.clone(), caller: self.caller });
        self.space.node.call(Call::Show(build!(Show { state, cursors, ..empty.clone() }))).await?;
        if self.shown.is_none() {
            let (shown, dropped) = oneshot::channel();
            tokio::spawn(renew(self.space.clone(), empty, dropped));
            self.shown = Some(shown);
        }
        Ok(())
    }

    /// Waits until the list of the others differs from the last one.
    ///
    /// # Errors
    /// `NotRunning` if the node has ended.
    pub async fn recv(&mut self) -> Result<Vec<Participant<S>>, Error> {
        self.next().await.unwrap_or_else(|| Err(Error::ended()))
    }
}

async fn renew(space: Space, show: Show, mut dropped: oneshot::Receiver<()>) {
    loop {
        let has_left = timeout(RENEW_INTERVAL, &mut dropped).await.is_ok();
        let step = if has_left { ShowStep::Leave } else { ShowStep::Renew };
        // Without a node, the state ends by itself.
        let _ = space.node.call(Call::Show(build!(Show { step, ..show.clone() }))).await;
        if has_left {
            return;
        }
    }
}

impl<S: DeserializeOwned> Stream for Presence<S> {
    type Item = Result<Vec<Participant<S>>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        // A device whose state has another type runs another application.
        let participant = |it: Present| {
            Some(Participant {
                device: it.node,
                state: serde_json::from_value(it.state).ok()?,
                cursors: it.cursors,
            })
        };
        let others = ready!(self.others.poll_next_unpin(cx));
        Poll::Ready(others.map(|others| Ok(others?.into_iter().filter_map(participant).collect())))
    }
}

impl<S> fmt::Debug for Presence<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Presence").field("path", &self.path).finish_non_exhaustive()
    }
}
