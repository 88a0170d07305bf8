//! The two sides of a conflict, for a person who merges them in an editor or on the page.

use std::path::Path;

use cs_daemon::http;
use cs_merge::Merged;
use cs_proto::api::{COMMON_VERSION, Problem, Reply, Request, Version};
use data_encoding::BASE64;

use crate::text::words;

/// The contents of a conflict.
pub(crate) struct Sides {
    space: Option<String>,
    path: String,
    /// The common version, and the two sides.
    pub(crate) texts: [Vec<u8>; 3],
    is_json: bool,
    /// A result replaces only these versions, and none that arrives later.
    seen: Vec<String>,
}

impl Sides {
    /// Asks the node for the contents of two versions, and of the last one that they have in
    /// common.
    pub(crate) async fn read(
        socket: &Path,
        space: Option<String>,
        path: &str,
        [here, other]: [&Version; 2],
    ) -> Result<Self, Problem> {
        let (seen, is_json) = (vec![here.id.clone(), other.id.clone()], path.ends_with(".json"));
        let mut sides =
            Self { space: space.clone(), path: path.to_owned(), texts: Default::default(), is_json, seen };
        let value = http::ask(socket, &Request::Read { space, path: path.to_owned() }).await;
        // Only a document has places in conflict.
        if let Ok(Reply::Version { at, conflicts, .. }) = value
            && !conflicts.is_empty()
        {
            (sides.seen, sides.is_json) = (vec![at], true);
        }
        // Without a common version, everything differs.
        let base = sides.content(socket, COMMON_VERSION).await.unwrap_or_default();
        sides.texts = [base, sides.content(socket, &here.id).await?, sides.content(socket, &other.id).await?];
        Ok(sides)
    }

    async fn content(&self, socket: &Path, version: &str) -> Result<Vec<u8>, Problem> {
        let (space, path, version) = (self.space.clone(), self.path.clone(), Some(version.to_owned()));
        Ok(match http::ask(socket, &Request::Content { space, path, version }).await? {
            Reply::Content(content) => content.bytes().unwrap_or_default(),
            _ => Vec::new(),
        })
    }

    /// Merges everything that only one side has changed. `None` if the sides are not text.
    pub(crate) fn merged(&self) -> Option<Merged> {
        let [base, here, other] = &self.texts;
        cs_merge::propose(&self.path, base, here, other).ok()
    }

    /// Returns why a result is not JSON, if both sides are.
    pub(crate) fn broken_json(&self, result: &[u8]) -> Option<serde_json::Error> {
        let mistake = |text: &[u8]| serde_json::from_slice::<serde::de::IgnoredAny>(text).err();
        let [_, here, other] = &self.texts;
        mistake(result).filter(|_| self.is_json && mistake(here).is_none() && mistake(other).is_none())
    }

    /// Returns the request that ends the conflict with this content.
    pub(crate) fn settle(&self, content: &[u8]) -> Request {
        let (space, path, seen) = (self.space.clone(), self.path.clone(), Some(self.seen.clone()));
        Request::Settle { space, path, base64: BASE64.encode(content), seen }
    }
}

/// Returns the name of the device that wrote a side.
pub(crate) fn author(version: &Version) -> String {
    match version.mine {
        true => "This device".to_owned(),
        false => words::called(version.by.as_deref(), &version.author),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_of_two_json_files_must_be_json() {
        let sides = |other: &str| Sides {
            space: None,
            path: "a.json".to_owned(),
            texts: ["", "[1]", other].map(Vec::from),
            is_json: true,
            seen: Vec::new(),
        };
        assert!(
            sides("[2]").broken_json(b"[1 2]").is_some() && sides("[2]").broken_json(b"[1, 2]").is_none()
        );
        assert!(sides("[2] // two").broken_json(b"[1, 2] // two").is_none());
    }
}
