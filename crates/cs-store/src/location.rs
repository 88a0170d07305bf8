//! [`Location`]: lets a caller read an operation without a look-up in the index.

use cs_identity::OpId;

use crate::format::Place;

/// Where an operation is in the log. Valid until [`Store::compact`](crate::Store::compact) or
/// [`Store::discard`](crate::Store::discard). After that, a read may fail, but never returns another operation.
#[derive(Debug, Clone, Copy)]
pub struct Location(pub(crate) OpId, pub(crate) Place);

impl Location {
    /// Returns the ID of the operation.
    #[must_use]
    pub fn id(&self) -> OpId {
        self.0
    }

    /// Returns a number that is higher for an operation that was stored later.
    #[must_use]
    pub fn position(&self) -> u64 {
        u64::from(self.1.segment) << 32 | u64::from(self.1.offset)
    }

    /// Returns the location as bytes, for lists that do not fit in memory.
    #[must_use]
    pub fn to_bytes(&self) -> [u8; 44] {
        let (Self(id, Place { segment, offset, length }), mut bytes) = (*self, [0; 44]);
        bytes[..32].copy_from_slice(id.as_bytes());
        bytes[32..].copy_from_slice([segment, offset, length].map(u32::to_le_bytes).as_flattened());
        bytes
    }

    /// Returns the location that [`Location::to_bytes`] has written.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; 44]) -> Self {
        let [segment, offset, length] = [8, 9, 10].map(|word| u32::from_le_bytes(bytes.as_chunks().0[word]));
        Self(OpId::from_bytes(bytes.as_chunks().0[0]), Place { segment, offset, length })
    }
}
