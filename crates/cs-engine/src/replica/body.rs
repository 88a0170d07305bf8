//! The content of an operation after decryption: a version of a file, or a change of a document.

use cs_crdt::wire::Change;
use cs_folder::{FileVersion, RelPath};

use crate::base::changes::Span;

pub(crate) const KIND_FILE: u8 = 1;
pub(crate) const KIND_JSON: u8 = 2;

/// The plaintext of an operation.
#[derive(Debug)]
pub(crate) enum Body {
    /// A version of a file, directory or link.
    File(FileVersion),
    /// A change of a JSON document.
    Json {
        path: RelPath,
        /// The change, as the CRDT encodes it.
        change: Vec<u8>,
    },
}

/// Whether a change of a document deletes the document. Nodes of the first release show an
/// empty document instead.
pub(crate) fn deletes(change: &[u8]) -> bool {
    Change::from_bytes(change).is_ok_and(|change| change.removes_all())
}

impl Body {
    /// Returns the position of a change of a document. `None` for a file.
    pub(crate) fn span(&self) -> Option<Span> {
        let Self::Json { change, .. } = self else { return None };
        let change = Change::from_bytes(change).ok()?;
        Some(Span::new(change.author(), change.unix_ms(), change.counters()))
    }

    pub(crate) fn kind(&self) -> u8 {
        match self {
            Self::File(_) => KIND_FILE,
            Self::Json { .. } => KIND_JSON,
        }
    }

    pub(crate) fn path(&self) -> &RelPath {
        match self {
            Self::File(file) => &file.path,
            Self::Json { path, .. } => path,
        }
    }

    /// Encodes the kind (1 byte) and the content. For a file, the content is its version. For a
    /// document, it is the length of the path (2 bytes, little-endian), the path and the change.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = vec![self.kind()];
        match self {
            Self::File(file) => file.encode(&mut out),
            Self::Json { path, change } => {
                let path = path.as_bytes();
                out.extend_from_slice(&(path.len() as u16).to_le_bytes());
                out.extend_from_slice(path);
                out.extend_from_slice(change);
            }
        }
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        match *kind {
            KIND_FILE => FileVersion::from_bytes(rest).ok().map(Self::File),
            KIND_JSON => {
                let (len, rest) = rest.split_first_chunk::<2>()?;
                let (path, change) = rest.split_at_checked(usize::from(u16::from_le_bytes(*len)))?;
                Some(Self::Json { path: RelPath::new(path).ok()?, change: change.to_vec() })
            }
            _ => None,
        }
    }
}
