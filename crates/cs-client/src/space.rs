//! One space: its members, its documents, and waits for other devices.

use cs_proto::api::{
    Access, Arrival, Call, Entry, Layout, Member, Problem, RenameDocument, Reply, Request, Response, Until,
    Wait,
};
use cs_proto::build;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::edit::Tree;
use crate::{Changes, Doc, Error, Node, other_version};

/// How long an invitation works.
const INVITATION_S: u64 = 24 * 60 * 60;

/// Documents and blobs that some devices share, encrypted end to end. Cheap to clone.
///
/// The waits for other devices go on while data moves. They fail with `Unreachable` after a minute
/// without progress, and with `Forbidden` if this device was revoked. Nothing is lost then: the node
/// goes on syncing, and you can wait again.
#[derive(Clone, Debug)]
pub struct Space {
    pub(crate) node: Node,
    /// Its ID or name. `None` for the only space of the node.
    pub(crate) name: Option<String>,
}

impl Space {
    pub(crate) fn new(node: Node, name: Option<String>) -> Self {
        Self { node, name }
    }

    /// Returns the node that has this space.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns an invitation for [`Node::join`]. It works once, for a day, and while this node runs.
    ///
    /// # Errors
    /// `Forbidden` unless this device manages the space.
    pub async fn invite(&self, access: Access) -> Result<String, Error> {
        let invite = |space| Request::Invite { space, access, expires_s: INVITATION_S, history: None };
        let Reply::Invited(invited) = self.ask(invite).await? else { return Err(other_version().into()) };
        Ok(invited.invitation)
    }

    /// Returns the devices and keepers of the space, also this one.
    ///
    /// # Errors
    /// `NotRunning`.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        match self.ask(|space| Request::Who { space }).await? {
            Reply::Members { members } => Ok(members),
            _ => Err(other_version().into()),
        }
    }

    /// Ends the access of the device with this ID. It keeps what it has, and gets nothing new.
    ///
    /// # Errors
    /// `NotFound`. `Forbidden` unless this device manages the space.
    pub async fn revoke(&self, device: &str) -> Result<(), Error> {
        self.ask(|space| Request::Revoke { space, node: device.to_owned() }).await?;
        Ok(())
    }

    /// Removes the space from this device. Call [`Self::delivered`] first, or its last edits may be lost.
    ///
    /// # Errors
    /// `Forbidden` if this is the only manager, and there are other devices.
    pub async fn leave(self) -> Result<(), Error> {
        self.ask(|space| Request::Leave { space }).await?;
        Ok(())
    }

    /// Waits until this device has received what another one has, once since it started. Returns at
    /// once if it is the only member. Reads and edits also work before that, and offline.
    ///
    /// # Errors
    /// See [`Space`].
    pub async fn caught_up(&self) -> Result<(), Error> {
        self.wait(Until::CaughtUp, None).await.map(drop)
    }

    /// Waits until another device, and all that are connected, have the edits and blobs of this one.
    /// Returns their IDs.
    ///
    /// # Errors
    /// See [`Space`].
    pub async fn delivered(&self) -> Result<Vec<String>, Error> {
        self.wait(Until::Delivered, None).await
    }

    /// Returns the document at a path such as `lists/todo.json`. It need not exist.
    pub fn doc<T: Serialize + DeserializeOwned>(&self, path: &str) -> Doc<T> {
        Doc::new(self.clone(), path)
    }

    /// The same as [`Self::doc`], and writes `T::default()` unless the document exists. After a join,
    /// this waits until that is known. If several devices write the same default, it counts once.
    ///
    /// # Errors
    /// As for [`Doc::put_if_absent`].
    pub async fn doc_or_default<T>(&self, path: &str) -> Result<Doc<T>, Error>
    where
        T: Serialize + DeserializeOwned + Default,
    {
        let doc = self.doc(path);
        let default = Tree::of(&T::default());
        doc.put_default(default).await.map(|()| doc)
    }

    /// Lists the documents, files and directories whose paths begin with `prefix`.
    ///
    /// # Errors
    /// `Unreachable` if the history has not arrived after a join.
    pub async fn list(&self, prefix: &str) -> Result<Vec<Entry>, Error> {
        match self.ask(|space| Request::List { space, prefix: prefix.to_owned() }).await? {
            Reply::Entries { entries } => Ok(entries),
            _ => Err(other_version().into()),
        }
    }

    /// Deletes a document, a file or a directory on all devices.
    ///
    /// # Errors
    /// `NotFound`, `Forbidden`.
    pub async fn delete(&self, path: &str) -> Result<(), Error> {
        self.ask(|space| Request::Delete { space, paths: vec![path.to_owned()] }).await?;
        Ok(())
    }

    /// Gives a document another path, on all devices. If another device edits it at the same time, its value
    /// is a conflict of the renamed document. Earlier edits can no longer be undone.
    ///
    /// # Errors
    /// `NotFound`, `Forbidden`. `Usage` if something is at the new path, and `NeedsDecision` if it has a conflict.
    pub async fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let asked =
            build!(RenameDocument { space: self.name.clone(), path: from.to_owned(), to: to.to_owned() });
        self.node.call(Call::RenameDocument(asked)).await?;
        Ok(())
    }

    /// Returns the changes from now on, at and below a path. An empty path means all.
    ///
    /// # Errors
    /// `Usage` if that is not a path.
    pub async fn changes(&self, path: &str) -> Result<Changes, Error> {
        Changes::start(self.clone(), path).await
    }

    /// Returns the chunks of the present version of a file, for [`Self::content`].
    ///
    /// # Errors
    /// `NotFound`, or `Usage` if the path is not a file.
    pub async fn layout(&self, path: &str) -> Result<Layout, Error> {
        match self.ask(|space| Request::Layout { space, path: path.to_owned() }).await? {
            Reply::Layout(layout) => Ok(layout),
            _ => Err(other_version().into()),
        }
    }

    /// Returns how much of a path is on this device.
    ///
    /// # Errors
    /// `Usage` if that is not a path.
    pub async fn arrival(&self, path: &str) -> Result<Arrival, Error> {
        match self.ask(|space| Request::Arrival { space, path: path.to_owned() }).await? {
            Reply::Arrival(arrival) => Ok(arrival),
            _ => Err(other_version().into()),
        }
    }

    /// Sends any request about this space. `request` gets the value for the field `space`.
    ///
    /// # Errors
    /// The [`Problem`] of the node.
    pub async fn ask(&self, request: impl FnOnce(Option<String>) -> Request) -> Result<Reply, Problem> {
        self.node.ask(request(self.name.clone())).await
    }

    pub(crate) async fn wait(&self, until: Until, limit_s: Option<u64>) -> Result<Vec<String>, Error> {
        match self.node.call(Call::Wait(build!(Wait { space: self.name.clone(), until, limit_s }))).await? {
            Response::Reached { devices } => Ok(devices),
            _ => Err(other_version().into()),
        }
    }
}
