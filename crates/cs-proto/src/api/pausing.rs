//! Pauses that end by themselves.

use serde::{Deserialize, Serialize};

/// A space whose pause ends by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pause {
    /// The ID of the space.
    pub space: String,
    /// Its name on this device.
    pub name: String,
    /// Unix time in milliseconds at which syncing continues.
    pub until_unix_ms: u64,
}

impl Pause {
    /// Describes the pause of the space with this ID and name.
    pub fn new(space: String, name: String, until_unix_ms: u64) -> Self {
        Self { space, name, until_unix_ms }
    }
}
