//! Creating a space, and adding files to it, for programs that do not write to a folder themselves.

use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The options of [`Call::Create`](super::Call::Create).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Create {
    /// The name of the space. No other space on this device may have it.
    pub name: String,
    /// Absolute path of a directory, created if it is missing.
    pub folder: String,
    /// The only paths that are written to the folder. Empty for all.
    #[serde(default)]
    pub only: Vec<String>,
}

/// Returns the folder of a space that has only documents and blobs, by a random number.
#[doc(hidden)]
pub fn private_folder(state_dir: &Path, number: u64) -> PathBuf {
    state_dir.join("spaces").join(format!("{number:016x}"))
}

/// Whether a path has the form of a [`private_folder`].
#[doc(hidden)]
pub fn is_private_folder(dir: &Path) -> bool {
    let number = dir.file_name().and_then(|name| u64::from_str_radix(name.to_str()?, 16).ok());
    number.is_some_and(|number| dir.ends_with(private_folder(Path::new(""), number)))
}

/// One piece of a new file, for [`Call::Upload`](super::Call::Upload).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Upload {
    /// The space, by its name or ID.
    pub space: Option<String>,
    /// A random number that all pieces of the file have.
    pub upload: u64,
    /// The length of all earlier pieces.
    pub offset: u64,
    /// The piece. In JSON it is Base64 (RFC 4648, section 4).
    #[serde(serialize_with = "write_base64", deserialize_with = "read_base64")]
    pub bytes: Vec<u8>,
    /// In the last piece, the path of the file. If a file is there already, it stays.
    pub path: Option<String>,
    /// Whether the new file replaces that one instead, if the disk can exchange files. Use it if the
    /// path follows from the content. A deletion that is still on its way to the folder then ends.
    #[serde(default)]
    pub replaces: bool,
    /// Set for a file of a person. Each piece then has the `path`, and an [`Uploaded`] answers it. If
    /// another file has that path, the new one gets a number in its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<UserFile>,
}

/// The file that the pieces of an [`Upload`] belong to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserFile {
    /// Its size in bytes.
    pub size: u64,
    /// Its time of modification.
    pub modified_unix_ms: u64,
}

/// How far the upload of a [`UserFile`] is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Uploaded {
    /// Where the next piece must begin. After the first piece, that is the end of an earlier attempt.
    pub offset: u64,
    /// The path of the file, once it is in the folder.
    pub path: Option<String>,
}

fn write_base64<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&BASE64.encode(bytes))
}

fn read_base64<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    BASE64.decode(String::deserialize(from)?.as_bytes()).map_err(de::Error::custom)
}
