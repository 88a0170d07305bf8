//! Parts of a place that take memory only while they hold something.

use alloc::boxed::Box;
use core::ops::{Deref, DerefMut};

/// A value that is usually empty.
pub(crate) trait Empty: Default + 'static {
    /// The value that holds nothing.
    const EMPTY: &'static Self;

    fn is_empty(&self) -> bool;
}

/// A value that takes 8 bytes while it is empty. Writing to it allocates, and
/// [`prune`](Self::prune) frees the memory again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Boxed<T>(Option<Box<T>>);

impl<T: Empty> Boxed<T> {
    /// Returns the value if it is allocated. Use it for edits that would not change an empty value.
    pub(crate) fn filled(&mut self) -> Option<&mut T> {
        self.0.as_deref_mut()
    }

    pub(crate) fn prune(&mut self) {
        self.0.take_if(|value| value.is_empty());
    }

    pub(crate) fn into_inner(self) -> T {
        self.0.map(|value| *value).unwrap_or_default()
    }
}

impl<T: Empty> From<T> for Boxed<T> {
    fn from(value: T) -> Self {
        Self((!value.is_empty()).then(|| Box::new(value)))
    }
}

impl<T: Empty> Deref for Boxed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::EMPTY)
    }
}

impl<T: Empty> DerefMut for Boxed<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_default()
    }
}

impl<T: Empty + PartialEq> PartialEq for Boxed<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}
