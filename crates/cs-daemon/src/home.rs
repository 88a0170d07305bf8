//! The state directory of a node, with its key, store and socket.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cs_identity::SecretKey;
use zeroize::Zeroizing;

use crate::system;
use cs_folder::system::{create_private, write_private};

const KEY: &str = "identity.key";

/// The file with the ID that belongs to the key.
const NAMED: &str = "identity.id";

/// A file whose time of birth shows whether the directory is a copy.
const STAMP: &str = "stamp";

/// A state directory. One node at a time uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home(PathBuf);

impl Home {
    /// Returns the state directory: `given`, else `COSYNC_HOME`, else `cosync` in the usual place.
    /// That is the XDG state directory, `~/Library/Application Support` on macOS, and
    /// `%LOCALAPPDATA%` on Windows.
    ///
    /// # Errors
    /// `NotFound` if none is given and the user has no home directory.
    pub fn find(given: Option<PathBuf>) -> io::Result<Self> {
        let named =
            given.or_else(|| std::env::var_os("COSYNC_HOME").filter(|v| !v.is_empty()).map(PathBuf::from));
        if let Some(path) = named {
            return Ok(Self(std::path::absolute(path)?));
        }
        system::default_home().map(Self).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Returns the path of the state directory, which may not exist yet.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of the socket of the local API. On Windows, it stands for a named pipe, and
    /// the file has its name.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.0.join(system::SOCKET)
    }

    /// Returns the path of the configuration file.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.0.join("config.toml")
    }

    /// Returns the path of the log of a node in the background.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.0.join("cosync.log")
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.0.join("store")
    }

    /// Returns where a keeper stores a space, if no other directory was chosen.
    pub(crate) fn vault(&self, space: &str) -> PathBuf {
        self.0.join("vaults").join(space)
    }

    pub(crate) fn index(&self, space: &str) -> PathBuf {
        self.0.join("folders").join(format!("{space}.redb"))
    }

    /// Returns the file with the path of a space's folder. It outlives a `leave`.
    pub(crate) fn place(&self, space: &str) -> PathBuf {
        self.0.join("places").join(space)
    }

    /// Returns bytes that differ in any copy of the directory, and stay when only its owner or its
    /// permissions are set.
    pub(crate) fn stamp(&self) -> Vec<u8> {
        system::stamp(&self.0.join(STAMP)).unwrap_or_default()
    }

    /// Replaces the stamp by a new file, and returns it. So it differs from that of every backup,
    /// even if a program restores files in place.
    pub(crate) fn renew_stamp(&self) -> Vec<u8> {
        let fresh = self.0.join(format!("{STAMP}.new"));
        let _ = fs::remove_file(&fresh);
        // If this fails, the stamp stays as it is.
        let _ = write_private(&fresh, b"cosync notices by this file that it was restored.\n")
            .and_then(|()| fs::rename(&fresh, self.0.join(STAMP)))
            .and_then(|()| system::sync_name(&self.0.join(STAMP)));
        self.stamp()
    }

    /// Creates the directories. Only their owner can read them.
    ///
    /// # Errors
    /// Errors of the file system.
    pub fn create(&self) -> io::Result<()> {
        system::create_home(&self.0)?;
        create_private(&self.0.join("folders"))
    }

    /// Returns the node's key. The first call creates it.
    ///
    /// The file `identity.id` has the ID that belongs to the key, so a damaged or missing key is
    /// noticed. Without this check, the node would continue as another device.
    ///
    /// # Errors
    /// Errors of the file system; `InvalidData`, with the reason as text, if the key is damaged or
    /// missing.
    pub fn secret(&self) -> io::Result<SecretKey> {
        let known = Named::read(&self.0.join(NAMED));
        let secret = match fs::read(self.0.join(KEY)).map(Zeroizing::new) {
            Ok(bytes) => bytes.as_slice().try_into().ok().map(SecretKey::from_bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => match &known {
                Named::Device(id) => return Err(wrong_key(&format!("is missing; it is the key of {id}"))),
                _ => Some(self.new_secret()?),
            },
            Err(error) => return Err(error),
        };
        match (secret, known) {
            (None, Named::Device(id)) => Err(wrong_key(&format!("is damaged; it was the key of {id}"))),
            (None, _) => Err(wrong_key("is damaged")),
            (Some(secret), Named::Device(id)) if secret.node_id().to_string() != id => {
                Err(wrong_key(&format!("is damaged or of another device; it was the key of {id}")))
            }
            (Some(secret), Named::Device(_)) => Ok(secret),
            (Some(secret), Named::Nobody) => {
                // The node can start without this file, for example on a full disk. The next start
                // tries again.
                let _ =
                    write_private(&self.0.join(NAMED), Named::line(&secret.node_id().to_string()).as_bytes());
                Ok(secret)
            }
        }
    }

    fn new_secret(&self) -> io::Result<SecretKey> {
        let mut bytes = Zeroizing::new([0; 32]);
        getrandom::fill(&mut *bytes).map_err(io::Error::other)?;
        // Writes the whole key to another file first: a lost key cannot be replaced.
        let fresh = self.0.join(format!("{KEY}.new"));
        write_private(&fresh, &*bytes)?;
        fs::rename(&fresh, self.0.join(KEY))?;
        system::sync_name(&self.0.join(KEY))?;
        Ok(SecretKey::from_bytes(*bytes))
    }
}

/// Content of `identity.id`: an ID and its checksum, so that damage to this file does not look like
/// damage to the key.
enum Named {
    Device(String),
    /// The file is damaged, or missing because an older version created the key.
    Nobody,
}

impl Named {
    fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap_or_default();
        match text.split_once(' ') {
            Some((id, _)) if Self::line(id) == text => Self::Device(id.to_owned()),
            _ => Self::Nobody,
        }
    }

    fn line(id: &str) -> String {
        let check = blake3::hash(id.as_bytes()).to_hex();
        format!("{id} {}\n", check.get(..16).unwrap_or_default())
    }
}

fn wrong_key(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}
