//! The numbers of data and parity shards of a segment, and which of them are allowed.

use super::{MAX_SHARDS, Unfit};

/// How a segment is distributed to keepers: as copies, or with an erasure code (STORE-31).
///
/// Shards are numbered from 0: first the data shards, then the local parities, then the global
/// ones. If there are only copies, each shard is the whole segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Coding {
    data: u8,
    locals: u8,
    globals: u8,
}

impl Coding {
    /// Gives the whole segment to `copies` keepers.
    ///
    /// # Errors
    /// [`Unfit::Coding`] below 2 copies, which would not be redundant, and above [`MAX_SHARDS`].
    pub fn copies(copies: usize) -> Result<Self, Unfit> {
        Self::new(1, 0, copies.checked_sub(1).ok_or(Unfit::Coding)?)
    }

    /// Uses `data` shards of content and `globals` parities over all of them. A local
    /// reconstruction code also has `locals` parities, each over one group of data shards. For a
    /// Reed-Solomon code, `locals` is 0.
    ///
    /// # Errors
    /// [`Unfit::Coding`] if there is no such code.
    pub fn new(data: usize, locals: usize, globals: usize) -> Result<Self, Unfit> {
        let total = data.saturating_add(locals).saturating_add(globals);
        let is_code = data > 0 && globals > 0 && (locals == 0 || data > 1 && locals <= data);
        if total > MAX_SHARDS || !is_code {
            return Err(Unfit::Coding);
        }
        Ok(Self { data: data as u8, locals: locals as u8, globals: globals as u8 })
    }

    /// Returns the number of data shards; 1 for copies.
    #[must_use]
    pub fn data(self) -> usize {
        usize::from(self.data)
    }

    /// Returns the number of parities over one group of data shards; 0 without a local code.
    #[must_use]
    pub fn locals(self) -> usize {
        usize::from(self.locals)
    }

    /// Returns the number of parities over all data shards. For copies, the number of extra ones.
    #[must_use]
    pub fn globals(self) -> usize {
        usize::from(self.globals)
    }

    /// Returns the number of all shards, and so of keepers.
    #[must_use]
    pub fn total(self) -> usize {
        self.data() + self.locals() + self.globals()
    }

    /// Returns whether every shard is the whole segment.
    #[must_use]
    pub fn is_copies(self) -> bool {
        self.data == 1
    }
}
