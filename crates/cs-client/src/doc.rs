//! One document, as a value of the application's type.

use std::fmt;

use cs_proto::api::{Call, Choose, Patch, Patches, PatchesQuery, ProblemCode, Response, Rivals, Write};
use cs_proto::build;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::edit::Tree;
use crate::{Changes, Error, Place, Presence, Snapshot, Space, other_version, schema_of};

/// A JSON document with the type `T`. Cheap to clone.
///
/// An edit is saved on this device when its method returns, and reaches the others when they are
/// connected. Concurrent edits merge by the type, so that the result is always a `T`:
///
/// | Type | Concurrent edits |
/// |---|---|
/// | struct | merge field by field |
/// | map | merge key by key; a value in it that one device edits and another removes stays whole |
/// | `Vec`, set | all insertions, removals and moves count; give items an `id` field that never changes |
/// | [`Text`](crate::Text) | merge by character |
/// | [`Counter`](crate::Counter) | add up |
/// | `String` | merge if they are in different lines, and are otherwise as below |
/// | number, [`Whole`](crate::Whole) | the latest is shown, and [`Doc::conflicts`] has all |
/// | enum, `Option`, tuple, array | as above; with a `Text` or `Counter` inside, they merge while the variant stays |
///
/// An edit in an item is a conflict if another device has removed the item, or has put it into another list. For
/// cards that change columns, use one list and a field `column`.
///
/// An edit writes only what you have changed. Members that `T` does not know stay, so an older version of an
/// application loses nothing of a newer one. Give each new field `#[serde(default)]`. If items without an `id` have
/// such members, an edit that leaves open which item is which fails, and changes nothing. An example is an edit that
/// changes one item and removes its neighbour.
///
/// [`Doc::edit`] reads the whole value. To type into a large document, use [`Doc::at`] or [`Doc::apply`].
pub struct Doc<T> {
    root: Place<T>,
}

impl<T: Serialize + DeserializeOwned> Doc<T> {
    pub(crate) fn new(space: Space, path: &str) -> Self {
        Self { root: Place::new(space, path, "") }
    }

    /// Returns the present value. Right after a join, it waits for the document.
    ///
    /// # Errors
    /// `NotFound`. `Unreachable` if it is not known yet whether the document exists. `Usage` if another
    /// program has written a value that is not a `T`.
    pub async fn read(&self) -> Result<Snapshot<T>, Error> {
        self.root.read().await
    }

    /// Reads the value, lets `edit` change it, and saves that. Returns what `edit` returns. Each edit
    /// through one [`Node`](crate::Node) and its clones sees the edits before it.
    ///
    /// # Errors
    /// As for [`Self::read`] and [`Self::save`].
    pub async fn edit<R>(&self, edit: impl FnOnce(&mut T) -> R) -> Result<R, Error> {
        self.root.edit(edit).await
    }

    /// Saves what you changed in a snapshot. Edits that were made since it was read stay. So an editor
    /// can apply a keystroke to the text that it shows.
    ///
    /// # Errors
    /// As for [`Self::put`].
    pub async fn save(&self, snapshot: Snapshot<T>) -> Result<(), Error> {
        self.root.save(snapshot).await
    }

    /// Returns the part at a JSON pointer, such as `/notes/7/body`. It stays with its item when the list changes.
    /// Reading and editing it costs the same however large the rest is.
    ///
    /// # Errors
    /// `NotFound` if nothing is stored there.
    pub async fn at<U: Serialize + DeserializeOwned>(&self, pointer: &str) -> Result<Place<U>, Error> {
        let place = |pointer: &str| Place::new(self.root.space.clone(), &self.root.path, pointer);
        Ok(place(&place(pointer).stored().await?.unwrap_or_default().place))
    }

    /// Applies patches to the `version` that you show, and reads nothing. Returns the changes since that version,
    /// with this one. Without patches, it only returns them. Nothing checks that the result is a `T`.
    ///
    /// # Errors
    /// As for [`Self::put`]. `NotFound` or `Usage` if a patch does not fit, and then none is applied.
    pub async fn apply(
        &self,
        version: &str,
        patches: impl IntoIterator<Item = Patch>,
    ) -> Result<Patches, Error> {
        self.root.apply(Some(version.to_owned()), patches.into_iter().collect()).await
    }

    /// Reverses the last edit, save or `apply` on this node. Returns `false` if there is nothing to undo.
    ///
    /// It keeps default values, and all that other devices wrote, also their sides of a conflict.
    ///
    /// A node remembers 1,000 edits for each of the last 64 documents. It forgets them at a rename and when it
    /// ends, and may when members or keys change, or when very old edits arrive.
    ///
    /// # Errors
    /// As for [`Self::put`]. `NotFound`.
    pub async fn undo(&self) -> Result<bool, Error> {
        Ok(!self.root.patches(Call::Undo(self.query())).await?.changes.is_empty())
    }

    /// Reverses the last [`Self::undo`]. Returns `false` if there is none since the last edit.
    ///
    /// # Errors
    /// As for [`Self::undo`].
    pub async fn redo(&self) -> Result<bool, Error> {
        Ok(!self.root.patches(Call::Redo(self.query())).await?.changes.is_empty())
    }

    /// Returns the places that devices have changed in different ways at the same time, with their values.
    ///
    /// # Errors
    /// `NotFound`.
    pub async fn conflicts(&self) -> Result<Vec<Rivals>, Error> {
        match self.root.space.node.call(Call::Rivals(self.root.query())).await? {
            Response::Rivals { conflicts } => Ok(conflicts),
            _ => Err(other_version().into()),
        }
    }

    /// Ends the conflict at a place with one of its values.
    ///
    /// # Errors
    /// As for [`Self::put`]. `NotFound` if there is no such conflict any more.
    pub async fn resolve(&self, place: &str, value: &Value) -> Result<(), Error> {
        let PatchesQuery { space, path, .. } = self.query();
        self.root
            .space
            .node
            .call(Call::Choose(build!(Choose { space, path, place: place.to_owned(), value: value.clone() })))
            .await?;
        Ok(())
    }

    /// Makes the document equal to `value` by the smallest edits, or creates it. Members that `T` does not
    /// know are removed.
    ///
    /// # Errors
    /// `Forbidden` if this device may only read. `Usage` if the value is past a limit, such as 16 MiB or
    /// integers of 64 bits with a sign. `Disk`.
    pub async fn put(&self, value: &T) -> Result<(), Error> {
        self.send(self.write_of(value)?).await.map(drop)
    }

    /// Creates the document, unless it exists. Returns whether it did. If two devices do that at the same
    /// time, both values count: texts and lists are joined, counters add up, and the rest may be in conflict.
    /// For a value that all devices begin with, use [`Space::doc_or_default`].
    ///
    /// # Errors
    /// As for [`Self::put`]. `Unreachable` if it is not known yet whether the document exists.
    pub async fn put_if_absent(&self, value: &T) -> Result<bool, Error> {
        self.send(build!(Write { if_absent: true, ..self.write_of(value)? })).await
    }

    /// Returns the changes from now on, by this device and by others, with their patches.
    ///
    /// # Errors
    /// `Usage` if the path is not valid.
    pub async fn changes(&self) -> Result<Changes, Error> {
        Changes::of_document(self.root.space.clone(), self.query()).await
    }

    /// Returns the changes after a version, such as [`Snapshot::version`]. Their patches lead from its value to the
    /// present one.
    pub fn changes_after(&self, version: &str) -> Changes {
        Changes::after(
            self.root.space.clone(),
            build!(PatchesQuery { after: Some(version.to_owned()), ..self.query() }),
        )
    }

    /// Returns the devices that have this document open, each with a state of the type `S`. Needs a tokio runtime.
    pub fn presence<S: Serialize + DeserializeOwned>(&self) -> Presence<S> {
        Presence::new(self.root.space.clone(), self.root.path.clone())
    }

    /// Creates the document unless it exists, with a value that competes with no other.
    pub(crate) async fn put_default(&self, default: Result<Tree, serde_json::Error>) -> Result<(), Error> {
        match self.root.stored().await {
            Err(error) if error.code() == ProblemCode::NotFound => {
                let default = default.map_err(|error| self.root.unfit(&error))?;
                let patch =
                    Patch::Default { place: String::new(), value: default.json(), kinds: default.kinds() };
                self.root.apply(None, vec![patch]).await.map(drop)
            }
            other => other.map(drop),
        }
    }

    fn query(&self) -> PatchesQuery {
        build!(PatchesQuery { space: self.root.space.name.clone(), path: self.root.path.clone() })
    }

    fn write_of(&self, value: &T) -> Result<Write, Error> {
        let value = serde_json::to_value(value).map_err(|error| self.root.unfit(&error))?;
        let schema = Some(schema_of::<T>(&value).map_err(|error| self.root.unfit(&error))?);
        Ok(build!(Write { space: self.root.space.name.clone(), path: self.root.path.clone(), value, schema }))
    }

    /// Returns `false` if the document had to be absent, and is not.
    async fn send(&self, write: Write) -> Result<bool, Error> {
        Ok(self.root.space.node.call(Call::Write(Box::new(write))).await? != Response::Exists)
    }
}

impl<T> Clone for Doc<T> {
    fn clone(&self) -> Self {
        Self { root: self.root.clone() }
    }
}

impl<T> fmt::Debug for Doc<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Doc").field("space", &self.root.space.name).field("path", &self.root.path).finish()
    }
}
