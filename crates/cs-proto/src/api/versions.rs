//! Content of file versions, and their differences.

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

use super::Version;

/// Names the last version that the sides of a conflict have in common. No ID begins like this.
pub const COMMON_VERSION: &str = "common version";

/// The content of a version of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileContent {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// The ID of the version.
    pub at: String,
    /// The bytes in Base64 (RFC 4648, section 4).
    pub base64: String,
}

impl FileContent {
    /// Encodes the bytes of the version `at` for JSON.
    pub fn new(path: String, at: String, bytes: &[u8]) -> Self {
        Self { path, at, base64: BASE64.encode(bytes) }
    }

    /// Decodes the content; `None` if it is not valid Base64.
    #[must_use]
    pub fn bytes(&self) -> Option<Vec<u8>> {
        BASE64.decode(self.base64.as_bytes()).ok()
    }
}

/// The difference between two versions of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Difference {
    /// The path, lossily as UTF-8.
    pub path: String,
    /// The first version.
    pub from: Version,
    /// The second version.
    pub to: Version,
    /// A unified diff without its header; `None` if one version is not text.
    pub text: Option<String>,
    /// The places in which two versions of a JSON file or document differ.
    pub places: Vec<DifferentPlace>,
}

impl Difference {
    /// Begins a comparison of two versions, with no difference yet.
    pub fn new(path: String, from: Version, to: Version) -> Self {
        Self { path, from, to, text: None, places: Vec::new() }
    }
}

/// A place that differs in two versions of a JSON file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DifferentPlace {
    /// A JSON pointer (RFC 6901); empty for the whole value.
    pub place: String,
    /// The JSON text in the first version; empty if there is none.
    pub from: String,
    /// The JSON text in the second version; empty if there is none.
    pub to: String,
}

impl DifferentPlace {
    /// Describes a place by its value in each version.
    pub fn new(place: String, from: String, to: String) -> Self {
        Self { place, from, to }
    }
}
