//! Reads a version of a file, from this device, from other devices or from keepers.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use cs_folder::ChunkRef;
use cs_folder::wire::decode_list;
use cs_proto::api::{Call, Layout, ProblemCode, Reply, Response};
use data_encoding::BASE64;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tokio::io::{AsyncRead, ReadBuf};

use crate::{Error, Space, other_version};

/// The most chunks of one file that are read at once.
const AT_ONCE: usize = 16;

/// The bytes of a blob or file, as an [`AsyncRead`]. It holds only a few chunks in memory.
pub struct Content {
    size: u64,
    chunks: BoxStream<'static, Result<Vec<u8>, Error>>,
    /// The chunk that is being read.
    chunk: io::Cursor<Vec<u8>>,
}

impl Space {
    /// Returns the bytes of a version of a file.
    ///
    /// # Errors
    /// As for [`Self::chunk`].
    pub async fn content(&self, layout: &Layout) -> Result<Content, Error> {
        self.content_ahead(layout, AT_ONCE).await
    }

    /// The same as [`Self::content`], with this many chunks under way.
    #[doc(hidden)]
    pub async fn content_ahead(&self, layout: &Layout, at_once: usize) -> Result<Content, Error> {
        let chunks = self.read(&layout.version, self.chunks(layout).await?, at_once);
        Ok(Content { size: layout.size, chunks, chunk: io::Cursor::default() })
    }

    /// Returns all chunks of a version, in order. For a large file, that reads the chunks of its list.
    ///
    /// # Errors
    /// As for [`Self::chunk`].
    pub async fn chunks(&self, layout: &Layout) -> Result<Vec<ChunkRef>, Error> {
        let decode =
            |text: &String| ChunkRef::decode(&mut BASE64.decode(text.as_bytes()).ok()?.as_slice()).ok();
        let named = layout.chunks.iter().map(decode).collect::<Option<_>>().ok_or_else(other_version)?;
        if !layout.is_list {
            return Ok(named);
        }
        let list: Vec<u8> = self.read(&layout.version, named, AT_ONCE).try_concat().await?;
        decode_list(&list, layout.size)
            .map_err(|_| Error::new(ProblemCode::Unreachable, "This version is damaged.".into()))
    }

    /// Returns one chunk of a version.
    ///
    /// # Errors
    /// `Unreachable` if no connected device has it.
    pub async fn chunk(&self, version: &str, chunk: ChunkRef) -> Result<Vec<u8>, Error> {
        let mut encoded = Vec::new();
        chunk.encode(&mut encoded);
        let call = Call::Chunk {
            space: self.name.clone(),
            version: version.to_owned(),
            chunk: BASE64.encode(&encoded),
        };
        let bytes = match self.node.call(call).await? {
            Response::Bytes(bytes) => Some(bytes),
            other => match other.into_reply() {
                Some(Reply::Chunk { base64 }) => BASE64.decode(base64.as_bytes()).ok(),
                _ => None,
            },
        };
        Ok(bytes.filter(|bytes| bytes.len() == chunk.len as usize).ok_or_else(other_version)?)
    }

    fn read(
        &self,
        version: &str,
        chunks: Vec<ChunkRef>,
        at_once: usize,
    ) -> BoxStream<'static, Result<Vec<u8>, Error>> {
        let (space, version) = (self.clone(), version.to_owned());
        let read = move |chunk| {
            let (space, version) = (space.clone(), version.clone());
            async move { space.chunk(&version, chunk).await }
        };
        stream::iter(chunks).map(read).buffered(at_once.max(1)).boxed()
    }
}

impl Content {
    /// Returns the number of all bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the next bytes, or `None` at the end.
    ///
    /// # Errors
    /// As for [`Space::chunk`].
    pub async fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let (read, mut rest) = (self.chunk.position() as usize, std::mem::take(&mut self.chunk).into_inner());
        if read < rest.len() { Ok(Some(rest.split_off(read))) } else { self.chunks.try_next().await }
    }

    /// Makes the end of the bytes an error unless they have this hash.
    pub(crate) fn verified(self, hash: blake3::Hash) -> Self {
        let checked = stream::try_unfold(
            (self.chunks, blake3::Hasher::new()),
            move |(mut chunks, mut hasher)| async move {
                match chunks.try_next().await? {
                    Some(chunk) => {
                        hasher.update(&chunk);
                        Ok(Some((chunk, (chunks, hasher))))
                    }
                    None if hasher.finalize() == hash => Ok(None),
                    None => Err(Error::new(
                        ProblemCode::Corrupt,
                        "The file of this blob was replaced by other bytes.".into(),
                    )),
                }
            },
        );
        Self { chunks: checked.boxed(), ..self }
    }
}

impl AsyncRead for Content {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let Some(chunk) = ready!(self.chunks.poll_next_unpin(cx)) else { return Poll::Ready(Ok(())) };
            self.chunk = io::Cursor::new(chunk.map_err(io::Error::other)?);
        }
        Pin::new(&mut self.chunk).poll_read(cx, buf)
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Content").field("size", &self.size).finish_non_exhaustive()
    }
}
