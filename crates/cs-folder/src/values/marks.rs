//! Marks that show how a version came about: by a merge, or by the return of an earlier version.

use crate::values::names::controls_git;
use crate::values::{Content, Extension, FileVersion};

/// The extensions with these marks.
const MERGE: u16 = 2;
const ROLLBACK: u16 = 3;
const CHOICE: u16 = 4;
const NOTICED: u16 = 11;
const FOUND: u16 = 12;
const RESTORED: u16 = 13;
const PASSED_ON: u16 = 15;

impl FileVersion {
    /// Marks the version as an automatic merge of the versions that its operation replaces.
    #[must_use]
    pub fn as_merge(self) -> Self {
        self.marked(MERGE)
    }

    /// Returns whether the version is an automatic merge, without an edit of its own.
    #[must_use]
    pub fn is_merge(&self) -> bool {
        self.has_mark(MERGE)
    }

    /// Marks a merge that has the content of one side, and nothing of the others.
    pub fn into_choice(self) -> Self {
        self.marked(CHOICE)
    }

    /// Whether the version has the mark of [`Self::into_choice`].
    pub fn is_choice(&self) -> bool {
        self.has_mark(CHOICE)
    }

    /// Marks the version as an earlier one that was found in the folder again.
    pub fn into_rollback(self) -> Self {
        self.marked(ROLLBACK)
    }

    /// Whether the version has the mark of [`Self::into_rollback`].
    pub fn is_rollback(&self) -> bool {
        self.has_mark(ROLLBACK)
    }

    /// Notes when a version was found, if its operation has the earlier time of the edit.
    #[must_use]
    pub fn noticed_at(self, unix_ms: u64) -> Self {
        self.with_extension(NOTICED, unix_ms.to_le_bytes().to_vec())
    }

    /// Returns the time of [`Self::noticed_at`], in Unix milliseconds.
    #[must_use]
    pub fn noticed_unix_ms(&self) -> Option<u64> {
        Some(u64::from_le_bytes(self.extension(NOTICED)?.try_into().ok()?))
    }

    /// Notes that the author has found the version in its own folder, and has not copied it from another
    /// version. Only the files that control git get this mark.
    #[must_use]
    pub fn as_found(self) -> Self {
        if controls_git(&self.path) { self.marked(FOUND) } else { self }
    }

    /// Whether the version controls git, and lacks the mark of [`Self::as_found`].
    #[must_use]
    pub fn may_be_copied(&self) -> bool {
        controls_git(&self.path) && !self.has_mark(FOUND)
    }

    /// Notes that a directory is the one that was deleted, and not a new one of its name. Files get no mark.
    #[must_use]
    pub fn as_restored(self) -> Self {
        if self.content == Content::Dir { self.marked(RESTORED) } else { self }
    }

    /// Whether the version has the mark of [`Self::as_restored`].
    #[must_use]
    pub fn is_restored(&self) -> bool {
        self.has_mark(RESTORED)
    }

    /// Notes that the author has found the version in a directory that is also in another shared folder.
    #[doc(hidden)]
    #[must_use]
    pub fn as_passed_on(self) -> Self {
        self.marked(PASSED_ON)
    }

    /// Whether the version has the mark of [`Self::as_passed_on`].
    #[doc(hidden)]
    #[must_use]
    pub fn is_passed_on(&self) -> bool {
        self.has_mark(PASSED_ON)
    }

    fn marked(self, kind: u16) -> Self {
        self.with_extension(kind, Vec::new())
    }

    fn has_mark(&self, kind: u16) -> bool {
        self.extension(kind).is_some()
    }

    /// Adds an extension, or replaces the one of its kind.
    pub(crate) fn with_extension(mut self, kind: u16, bytes: Vec<u8>) -> Self {
        self.extensions.retain(|extension| extension.kind != kind);
        let at = self.extensions.partition_point(|extension| extension.kind < kind);
        self.extensions.insert(at, Extension { kind, bytes });
        self
    }

    pub(crate) fn extension(&self, kind: u16) -> Option<&[u8]> {
        self.extensions.iter().find(|extension| extension.kind == kind).map(|it| it.bytes.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use crate::values::{Access, Content, FileVersion, RelPath};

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
