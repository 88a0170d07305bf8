//! The mark of a version that a device made by merging others, without an edit by a person.

use super::content::{Extension, FileVersion};

/// The extension with this mark.
const KIND: u16 = 2;

impl FileVersion {
    /// Marks the version as an automatic merge of the versions that its operation replaces.
    #[must_use]
    pub fn as_merge(mut self) -> Self {
        self.extensions.retain(|extension| extension.kind != KIND);
        let at = self.extensions.partition_point(|extension| extension.kind < KIND);
        self.extensions.insert(at, Extension { kind: KIND, bytes: Vec::new() });
        self
    }

    /// Returns whether the version is an automatic merge, without an edit of its own.
    #[must_use]
    pub fn is_merge(&self) -> bool {
        self.extensions.iter().any(|extension| extension.kind == KIND)
    }
}

#[cfg(test)]
mod tests {
    use crate::folder::{Access, Content, FileVersion, RelPath};

    #[test]
    fn the_mark_survives_encoding_next_to_other_extensions() {
        let plain = FileVersion::new(RelPath::new("x").expect("a path"), Content::Dir);
        let marked = plain.clone().as_merge().with_access(Access::Owner).as_merge();
        let mut bytes = Vec::new();
        marked.encode(&mut bytes);
        let read = FileVersion::from_bytes(&bytes).expect("it was encoded");
        assert_eq!((read.is_merge(), read.access(), plain.is_merge()), (true, Some(Access::Owner), false));
    }
}
