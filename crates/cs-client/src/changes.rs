//! The changes of a space as a stream. The node answers each call when it has news.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use cs_proto::api::{Call, Event, Patch, PatchedChange, PatchesQuery, Reply, Response, Watch};
use cs_proto::build;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};

use crate::{Error, Space, other_version};

/// One change of a document, a blob or a file. A read returns it, or a later one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The path that was written or deleted. Empty if changes were missed, since the stream was not read
    /// for a minute or for 1,024 changes. Read everything again then.
    pub path: String,
    /// The ID of the change.
    pub version: String,
    /// The ID of the device that made it.
    pub author: String,
    /// What it did to the JSON, in the stream of a [`Doc`](crate::Doc). After missed changes, one patch sets the
    /// whole value.
    pub patches: Vec<Patch>,
}

/// Changes as they happen. The stream ends after an error, such as the end of the node.
pub struct Changes(BoxStream<'static, Result<Change, Error>>);

impl Changes {
    pub(crate) async fn start(space: Space, path: &str) -> Result<Self, Error> {
        let watch = build!(Watch { space: space.name.clone(), path: path.to_owned() });
        let (_, watch) = news(&space, watch).await?;
        let batches = stream::try_unfold((space, watch), |(space, watch)| async {
            let (events, watch) = news(&space, watch).await?;
            Ok::<_, Error>(Some((stream::iter(events).map(change).map(Ok), (space, watch))))
        });
        Ok(Self(batches.try_flatten().boxed()))
    }

    pub(crate) async fn of_document(space: Space, query: PatchesQuery) -> Result<Self, Error> {
        match space.node.call(Call::Patches(query.clone())).await? {
            Response::Patches(now) => {
                Ok(Self::after(space, build!(PatchesQuery { after: Some(now.at), ..query })))
            }
            _ => Self::start(space, &query.path).await,
        }
    }

    pub(crate) fn after(space: Space, query: PatchesQuery) -> Self {
        let batches = stream::try_unfold((space, query), |(space, mut query)| async {
            let path = query.path.clone();
            let Response::Patches(news) = space.node.call(Call::Patches(query.clone())).await? else {
                // The path has become a file, whose changes have no patches.
                let later = Self::start(space.clone(), &path).await?;
                return Ok(Some((
                    stream::iter([Ok(Change { path, ..Change::default() })]).chain(later).boxed(),
                    (space, query),
                )));
            };
            let change = move |PatchedChange { version, author, patches, .. }| {
                Ok(Change {
                    path: if version.is_empty() { String::new() } else { path.clone() },
                    version,
                    author,
                    patches,
                })
            };
            query.after = Some(news.at);
            Ok::<_, Error>(Some((stream::iter(news.changes).map(change).boxed(), (space, query))))
        });
        Self(batches.try_flatten().boxed())
    }

    /// Waits for the next change. No change is lost if the future is dropped.
    ///
    /// # Errors
    /// `NotRunning` if the node has ended.
    pub async fn recv(&mut self) -> Result<Change, Error> {
        self.0.next().await.unwrap_or_else(|| Err(Error::ended()))
    }
}

/// Returns the events after a call, and the next call.
async fn news(space: &Space, watch: Watch) -> Result<(Vec<Event>, Watch), Error> {
    match space.node.call(Call::Watch(watch.clone())).await?.into_reply() {
        Some(Reply::Changes { last, events }) => Ok((events, build!(Watch { after: Some(last), ..watch }))),
        _ => Err(other_version().into()),
    }
}

fn change(event: Event) -> Change {
    let [path, version, author] = [event.path, event.version, event.author].map(Option::unwrap_or_default);
    Change { path, version, author, patches: Vec::new() }
}

impl Stream for Changes {
    type Item = Result<Change, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Changes").finish_non_exhaustive()
    }
}
