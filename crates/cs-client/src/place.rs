//! One place of a document, and its value at one time.

use std::fmt;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut, Range};

use cs_proto::api::{
    Call, Edit, Patch, Patches, PlaceQuery, ProblemCode, Reply, Request, Response, ValueAt, Write,
};
use cs_proto::build;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::edit::{self, Tree};
use crate::{Error, Space, Text, other_version};

/// A part of a document, with the type `T`. See [`Doc::at`](crate::Doc::at). Cheap to clone.
pub struct Place<T> {
    pub(crate) space: Space,
    pub(crate) path: String,
    /// A JSON pointer, with IDs for the items of lists.
    pointer: String,
    kind: PhantomData<fn() -> T>,
}

/// The value of a document or place at one time. Change it, and pass it to [`Doc::save`](crate::Doc::save).
#[derive(Clone, Debug)]
pub struct Snapshot<T> {
    value: T,
    stored: ValueAt,
    /// The value as it was read.
    known: Tree,
    is_file: bool,
}

impl<T: Serialize + DeserializeOwned> Place<T> {
    /// Returns the present value.
    ///
    /// # Errors
    /// As for [`Doc::read`](crate::Doc::read). `NotFound` also if the place was removed.
    pub async fn read(&self) -> Result<Snapshot<T>, Error> {
        let (stored, is_file) = match self.stored().await? {
            Some(stored) => (stored, false),
            None => (self.stored_file().await?, true),
        };
        Ok(Snapshot { is_file, ..Snapshot::new(stored).map_err(|error| self.unfit(&error))? })
    }

    /// Does the same as [`Doc::edit`](crate::Doc::edit), and reads only this place.
    ///
    /// # Errors
    /// As for [`Self::read`] and [`Self::save`].
    pub async fn edit<R>(&self, edit: impl FnOnce(&mut T) -> R) -> Result<R, Error> {
        let _turn = self.space.node.turns.take((self.space.name.clone(), self.path.clone())).await;
        let mut snapshot = self.read().await?;
        let result = edit(&mut snapshot);
        self.save(snapshot).await.map(|()| result)
    }

    /// Does the same as [`Doc::save`](crate::Doc::save).
    ///
    /// # Errors
    /// As for [`Doc::put`](crate::Doc::put). `NotFound` if the document was deleted.
    pub async fn save(&self, snapshot: Snapshot<T>) -> Result<(), Error> {
        let patches = snapshot.patches().map_err(|error| self.unfit(&error))?;
        let Snapshot { stored: ValueAt { mut value, at, .. }, is_file, .. } = snapshot;
        let mut write =
            build!(Write { space: self.space.name.clone(), path: self.path.clone(), base: Some(at) });
        if !is_file {
            match self.apply(write.base.take(), patches.clone()).await {
                // A save brings back a document that was deleted since it was read.
                Err(error) if error.code() == ProblemCode::NotFound && self.is_deleted().await => {}
                result => return result.map(drop),
            }
        }
        patches.iter().for_each(|patch| _ = patch.apply(&mut value));
        (write.schema, write.value) = (crate::schema_of::<T>(&value).ok(), value);
        self.space.node.call(Call::Write(Box::new(write))).await?;
        Ok(())
    }
}

impl Place<Text> {
    /// Replaces a range of characters of the present text, without reading it. If others type too, the range may
    /// have moved since you saw it: use [`Doc::apply`](crate::Doc::apply) or [`Self::save`] then.
    ///
    /// # Errors
    /// As for [`Doc::apply`](crate::Doc::apply).
    pub async fn splice(&self, range: Range<usize>, text: &str) -> Result<(), Error> {
        let splice = Patch::Splice {
            place: self.pointer.clone(),
            index: range.start,
            count: range.len(),
            text: text.to_owned(),
        };
        self.apply(None, vec![splice]).await.map(drop)
    }
}

impl<T> Place<T> {
    pub(crate) fn new(space: Space, path: &str, pointer: &str) -> Self {
        Self { space, path: path.to_owned(), pointer: pointer.to_owned(), kind: PhantomData }
    }

    pub(crate) fn query(&self) -> PlaceQuery {
        build!(PlaceQuery {
            space: self.space.name.clone(),
            path: self.path.clone(),
            place: self.pointer.clone()
        })
    }

    /// `None` if the whole value is asked for, and the path is a file.
    pub(crate) async fn stored(&self) -> Result<Option<ValueAt>, Error> {
        match self.space.node.call(Call::Value(self.query())).await? {
            Response::Value(stored) => Ok(Some(stored)),
            Response::File if self.pointer.is_empty() => Ok(None),
            _ => {
                Err(Error::new(ProblemCode::Usage, format!("`{}` is a file, and not a document.", self.path)))
            }
        }
    }

    async fn stored_file(&self) -> Result<ValueAt, Error> {
        match self.space.ask(|space| Request::Read { space, path: self.path.clone() }).await? {
            Reply::Version { value, at, conflicts, .. } => Ok(build!(ValueAt { value, at, conflicts })),
            _ => Err(other_version().into()),
        }
    }

    async fn is_deleted(&self) -> bool {
        self.pointer.is_empty()
            && self.stored().await.is_err_and(|error| error.code() == ProblemCode::NotFound)
    }

    pub(crate) async fn apply(&self, base: Option<String>, patches: Vec<Patch>) -> Result<Patches, Error> {
        self.patches(Call::Edit(build!(Edit {
            space: self.space.name.clone(),
            path: self.path.clone(),
            base,
            patches
        })))
        .await
    }

    pub(crate) async fn patches(&self, call: Call) -> Result<Patches, Error> {
        let Response::Patches(patches) = self.space.node.call(call).await? else {
            return Err(other_version().into());
        };
        Ok(patches)
    }

    pub(crate) fn unfit(&self, error: &serde_json::Error) -> Error {
        Error::new(
            ProblemCode::Usage,
            format!("The value of `{}` does not fit its type: {error}.", self.path),
        )
    }
}

impl<T: Serialize + DeserializeOwned> Snapshot<T> {
    /// Reads the answer of a node, for a program that makes the calls itself.
    ///
    /// # Errors
    /// If the value is not a `T`.
    pub fn new(stored: ValueAt) -> Result<Self, serde_json::Error> {
        let value = T::deserialize(&stored.value)?;
        Ok(Self { known: Tree::of(&value)?, value, stored, is_file: false })
    }

    /// Returns what you have changed since it was read, as patches for its version.
    ///
    /// # Errors
    /// If the value has no JSON, or its JSON is not a `T`. If it is not clear which items of a list keep the
    /// members that `T` does not know.
    pub fn patches(&self) -> Result<Vec<Patch>, serde_json::Error> {
        let reread = |json: &Value| serde_json::to_value(T::deserialize(json).ok()?).ok();
        edit::patches(&self.stored.place, &self.stored.value, &self.known, &Tree::of(&self.value)?, reread)
    }
}

impl<T> Snapshot<T> {
    /// Returns the name of this version. It has the IDs of the newest changes.
    pub fn version(&self) -> &str {
        &self.stored.at
    }

    /// Returns the places at which devices wrote different values at the same time, as JSON pointers.
    /// [`Doc::conflicts`](crate::Doc::conflicts) has their values.
    pub fn conflicts(&self) -> &[String] {
        &self.stored.conflicts
    }

    /// Returns the value.
    pub fn into_inner(self) -> T {
        self.value
    }
}

impl<T> Deref for Snapshot<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Snapshot<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

impl<T> Clone for Place<T> {
    fn clone(&self) -> Self {
        Self::new(self.space.clone(), &self.path, &self.pointer)
    }
}

impl<T> fmt::Debug for Place<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Place")
            .field("path", &self.path)
            .field("pointer", &self.pointer)
            .finish_non_exhaustive()
    }
}
