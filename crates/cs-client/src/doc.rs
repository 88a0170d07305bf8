//! One document, as a value of the application's type.

use std::fmt;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};

use cs_proto::api::{Call, ProblemCode, Reply, Request, Response, Write};
use cs_proto::build;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::versions::{leave_unknown, united};
use crate::{Changes, Error, Presence, Space, other_version, schema_of};

/// A JSON document with the type `T`. Cheap to clone.
///
/// An edit is saved on this device when its method returns, and reaches the others when they are
/// connected. Concurrent edits merge by the type, so that the result is always a `T`:
///
/// | Type | Concurrent edits |
/// |---|---|
/// | struct | merge field by field |
/// | map | merge key by key; a value in it that one device edits and another removes stays whole |
/// | `Vec`, set | all insertions and removals count; give items an `id` field that never changes |
/// | [`Text`](crate::Text) | merge by character; a change is found by comparing lines, and then words |
/// | [`Counter`](crate::Counter) | add up |
/// | `String` | merge if they are in different lines, and are otherwise as below |
/// | enum, `Option`, tuple, array, number, [`Whole`](crate::Whole) | the latest is shown; see [`Snapshot::conflicts`] |
///
/// A struct with an enum in a flattened field is one value too. So is each struct or collection in such
/// a field.
///
/// In an edit, members that `T` does not know stay. So an older version of an application loses nothing
/// of a newer one. Give each new field `#[serde(default)]`.
pub struct Doc<T> {
    space: Space,
    path: String,
    kind: PhantomData<fn() -> T>,
}

/// The value of a document at one time. Change it, and pass it to [`Doc::save`].
#[derive(Clone, Debug)]
pub struct Snapshot<T> {
    value: T,
    stored: Value,
    /// The JSON of `value` as it was read, if that differs from `stored`.
    known: Option<Value>,
    version: String,
    conflicts: Vec<String>,
}

impl<T: Serialize + DeserializeOwned> Doc<T> {
    pub(crate) fn new(space: Space, path: &str) -> Self {
        Self { space, path: path.to_owned(), kind: PhantomData }
    }

    /// Returns the present value. Right after a join, it waits for the document.
    ///
    /// # Errors
    /// `NotFound`. `Unreachable` if it is not known yet whether the document exists. `Usage` if another
    /// program has written a value that is not a `T`.
    pub async fn read(&self) -> Result<Snapshot<T>, Error> {
        let (stored, version, conflicts) = read_json(&self.space, &self.path).await?;
        let value = T::deserialize(&stored).map_err(|error| unfit(&self.path, &error))?;
        let known = Some(self.json_of(&value)?).filter(|known| *known != stored);
        Ok(Snapshot { value, stored, known, version, conflicts })
    }

    /// Reads the value, lets `edit` change it, and saves that. Returns what `edit` returns. Each edit
    /// through one [`Node`](crate::Node) and its clones sees the edits before it.
    ///
    /// # Errors
    /// As for [`Self::read`] and [`Self::save`].
    pub async fn edit<R>(&self, edit: impl FnOnce(&mut T) -> R) -> Result<R, Error> {
        let _turn = self.space.node.turns.take((self.space.name.clone(), self.path.clone())).await;
        let mut snapshot = self.read().await?;
        let result = edit(&mut snapshot);
        self.save(snapshot).await.map(|()| result)
    }

    /// Saves what you changed in a snapshot. Edits that were made since it was read stay. So an editor
    /// can apply a keystroke to the text that it shows.
    ///
    /// # Errors
    /// As for [`Self::put`].
    pub async fn save(&self, snapshot: Snapshot<T>) -> Result<(), Error> {
        let Snapshot { value, mut stored, known, version, .. } = snapshot;
        let mut write = self.write_of(&value)?;
        // A field that is stored under its former name must not get the new one as well.
        if let Some(known) = known.filter(|known| T::deserialize(&united(&stored, known)).is_ok()) {
            leave_unknown(&mut stored, &known, &mut write.value);
        }
        self.send(build!(Write { base: Some(version), base_value: Some(stored), ..write })).await.map(drop)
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

    /// Creates the document, unless it exists. Returns whether it did. If two connected devices do that at
    /// the same moment, or two that have lost each other, both values count: texts and lists are joined,
    /// and counters add up. So begin with empty ones.
    ///
    /// # Errors
    /// As for [`Self::put`]. `Unreachable` if it is not known yet whether the document exists.
    pub async fn put_if_absent(&self, value: &T) -> Result<bool, Error> {
        self.send(build!(Write { if_absent: true, ..self.write_of(value)? })).await
    }

    /// Returns the changes from now on, by this device and by others.
    ///
    /// # Errors
    /// `Usage` if the path is not valid.
    pub async fn changes(&self) -> Result<Changes, Error> {
        self.space.changes(&self.path).await
    }

    /// Returns the devices that have this document open, each with a state of the type `S`. Needs a tokio runtime.
    pub fn presence<S: Serialize + DeserializeOwned>(&self) -> Presence<S> {
        Presence::new(self.space.clone(), self.path.clone())
    }

    fn json_of(&self, value: &T) -> Result<Value, Error> {
        serde_json::to_value(value).map_err(|error| unfit(&self.path, &error))
    }

    fn write_of(&self, value: &T) -> Result<Write, Error> {
        let value = self.json_of(value)?;
        let schema = Some(schema_of::<T>(&value).map_err(|error| unfit(&self.path, &error))?);
        Ok(build!(Write { space: self.space.name.clone(), path: self.path.clone(), value, schema }))
    }

    /// Returns `false` if the document had to be absent, and is not.
    async fn send(&self, write: Write) -> Result<bool, Error> {
        Ok(self.space.node.call(Call::Write(Box::new(write))).await? != Response::Exists)
    }
}

async fn read_json(space: &Space, path: &str) -> Result<(Value, String, Vec<String>), Error> {
    match space.ask(|space| Request::Read { space, path: path.to_owned() }).await? {
        Reply::Version { value, at, conflicts, .. } => Ok((value, at, conflicts)),
        _ => Err(other_version().into()),
    }
}

fn unfit(path: &str, error: &serde_json::Error) -> Error {
    Error::new(ProblemCode::Usage, format!("The value of `{path}` does not fit its type: {error}."))
}

impl<T> Snapshot<T> {
    /// Returns the name of this version. It has the IDs of the newest changes.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the places at which devices wrote different values at the same time, as JSON pointers.
    pub fn conflicts(&self) -> &[String] {
        &self.conflicts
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

impl<T> Clone for Doc<T> {
    fn clone(&self) -> Self {
        Self { space: self.space.clone(), path: self.path.clone(), kind: PhantomData }
    }
}

impl<T> fmt::Debug for Doc<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Doc").field("space", &self.space.name).field("path", &self.path).finish()
    }
}
