//! Where objects are, and the keys to them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A directory, or a prefix in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Place {
    /// An absolute path, or `s3://BUCKET/PREFIX`.
    pub address: String,
    /// The URL of the server. The default is that of Amazon S3 in the region.
    pub endpoint: Option<String>,
    /// The region of the bucket. Most servers name it if it is missing or wrong.
    pub region: Option<String>,
    /// Whether the endpoint may begin with `http://`.
    pub plain_http: bool,
    /// The path of a PEM file with more certificates to trust for this server. It may be missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_bundle: Option<String>,
    /// The keys of a bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
}

impl Place {
    /// Makes a place with nothing but its address.
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into(), ..Self::default() }
    }

    /// Returns the name of the bucket and the prefix. `None` for a directory.
    pub fn bucket(&self) -> Option<(&str, &str)> {
        let rest = self.address.strip_prefix("s3://")?.trim_end_matches('/');
        Some(rest.split_once('/').unwrap_or((rest, "")))
    }
}

/// The keys of a bucket. `Debug` shows none of them.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Credentials {
    /// The ID of the access key.
    pub key: String,
    /// The secret access key.
    pub secret: String,
    /// The session token of temporary keys.
    pub token: Option<String>,
}

impl Credentials {
    /// Makes credentials without a session token.
    pub fn new(key: impl Into<String>, secret: impl Into<String>) -> Self {
        Self { key: key.into(), secret: secret.into(), token: None }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}
