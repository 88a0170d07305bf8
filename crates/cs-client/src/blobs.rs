//! Blobs: bytes that are named by their hash. Each is an ordinary file of the space, so keepers back it
//! up, and a device with a folder sees it in `blobs`.

use std::fmt;
use std::str::FromStr;

use cs_proto::api::{Call, ProblemCode, Reply, Request, Until, Upload};
use cs_proto::build;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::node::random;
use crate::{Content, Error, Space};

/// The directory of the blobs in a space.
pub(crate) const BLOBS: &str = "blobs";
/// The most bytes of one call.
const PIECE: u64 = 1 << 20;

/// The name of a blob: the BLAKE3 hash of its bytes. As text and in a document, it has 64 hexadecimal
/// digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BlobId(blake3::Hash);

impl BlobId {
    /// Returns the path of the blob in its space, for [`Space::delete`]. That frees its room on each device
    /// without a folder, unless a policy keeps old versions.
    pub fn path(&self) -> String {
        format!("{BLOBS}/{self}")
    }
}

impl Space {
    /// Stores the bytes of a reader, and syncs them to the other devices.
    ///
    /// # Errors
    /// `Failed` for an error of the reader, `Forbidden` if this device may only read, `Disk`.
    pub async fn add_blob(&self, reader: impl AsyncRead) -> Result<BlobId, Error> {
        let unread = |error| Error::new(ProblemCode::Failed, format!("The blob cannot be read: {error}."));
        let (mut reader, mut hasher, upload) = (std::pin::pin!(reader), blake3::Hasher::new(), random());
        let mut unfinished = Unfinished(Some((self.clone(), upload)));
        loop {
            let (offset, mut bytes) = (hasher.count(), Vec::new());
            let length = reader.as_mut().take(PIECE).read_to_end(&mut bytes).await.map_err(unread)?;
            hasher.update(&bytes);
            let id = ((length as u64) < PIECE).then(|| BlobId(hasher.finalize()));
            let path = id.as_ref().map(BlobId::path);
            self.node
                .call(Call::Upload(build!(Upload {
                    space: self.name.clone(),
                    upload,
                    offset,
                    bytes,
                    path,
                    replaces: true
                })))
                .await?;
            if let Some(id) = id {
                unfinished.0 = None;
                return self.wait(Until::Arrived(id.path()), None).await.map(|_| id);
            }
        }
    }

    /// Waits until a blob has arrived, and returns its bytes. They are checked against its name.
    ///
    /// # Errors
    /// See [`Space`]. `NotFound` if it was deleted.
    pub async fn blob(&self, id: BlobId) -> Result<Content, Error> {
        let log = self.ask(|space| Request::Log { space, path: Some(id.path()), limit: 1 }).await;
        if matches!(log, Ok(Reply::Log { entries }) if !entries.is_empty()) {
            // A blob with a history is not on its way, so this fails at once if it is deleted.
            self.layout(&id.path()).await?;
        }
        self.wait(Until::Arrived(id.path()), None).await?;
        Ok(self.content(&self.layout(&id.path()).await?).await?.verified(id.0))
    }
}

/// Frees the room of an upload that has failed, or was cancelled.
struct Unfinished(Option<(Space, u64)>);

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let (Some((space, upload)), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            // An empty first piece drops the others. Otherwise the next start does.
            let empty = Call::Upload(build!(Upload { space: space.name, upload }));
            runtime.spawn(async move { space.node.call(empty).await });
        }
    }
}

impl fmt::Display for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for BlobId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let wrong =
            |_| Error::new(ProblemCode::Usage, "The name of a blob has 64 hexadecimal digits.".into());
        text.parse().map(Self).map_err(wrong)
    }
}

impl Serialize for BlobId {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for BlobId {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?.parse().map_err(de::Error::custom)
    }
}
