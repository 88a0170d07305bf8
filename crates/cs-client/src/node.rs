//! The connection to one node, and its spaces.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cs_daemon::{Handle, Home, http};
use cs_proto::api::{
    self, Call, Conditions, Create, Ours, Problem, ProblemCode, Reply, Request, Response, Status, Until,
};
use cs_proto::build;
use futures::future::join_all;

use crate::blobs::BLOBS;
use crate::embedded::{Builder, Running};
use crate::turns::Turns;
use crate::{Error, Query, Space, other_version};

/// How long [`Node::close`] waits for a connected device that takes nothing.
const FLUSH_LIMIT_S: u64 = 10;

/// A device: a key, and the spaces that it syncs. Cheap to clone.
///
/// A node that this program has opened works on threads of its own. It ends with [`Node::close`], or
/// when the last clone and the last of its spaces and documents are dropped.
#[derive(Clone, Debug)]
pub struct Node {
    line: Line,
    /// The state directory.
    dir: Arc<Path>,
    running: Option<Arc<Running>>,
    pub(crate) turns: Arc<Turns>,
}

#[derive(Clone, Debug)]
enum Line {
    Own(Handle),
    Socket(Arc<Path>),
}

impl Node {
    /// Opens a node with the default [`Builder`] on a state directory, which is created if it is
    /// missing.
    ///
    /// # Errors
    /// As for [`Builder::open`].
    pub async fn open(dir: impl Into<PathBuf>) -> Result<Self, Error> {
        Self::builder().open(dir).await
    }

    /// Returns a builder, for a node in memory or with other settings of the network.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Returns a client of the node that runs for a state directory, such as `cosync up`. Each request
    /// connects to its socket, and fails with `NotRunning` while there is no node.
    pub fn connect(home: &Home) -> Self {
        Self {
            line: Line::Socket(home.socket().into()),
            dir: home.path().into(),
            running: None,
            turns: Arc::default(),
        }
    }

    /// Returns a client of a [`Driver`](cs_daemon::Driver) that this program runs on `home`.
    pub fn of_driver(home: &Home, handle: Handle) -> Self {
        Self { line: Line::Own(handle), dir: home.path().into(), running: None, turns: Arc::default() }
    }

    pub(crate) fn embedded(dir: &Path, handle: Handle, running: Running) -> Self {
        Self {
            line: Line::Own(handle),
            dir: dir.into(),
            running: Some(Arc::new(running)),
            turns: Arc::default(),
        }
    }

    /// Whether the node runs in this program.
    pub fn is_embedded(&self) -> bool {
        matches!(self.line, Line::Own(_))
    }

    /// Creates a space for documents and blobs. It has no folder of yours: the node keeps it.
    ///
    /// # Errors
    /// `Usage` if this node has a space with that name.
    pub async fn create(&self, name: &str) -> Result<Space, Error> {
        let asked =
            build!(Create { name: name.to_owned(), folder: self.private_dir()?, only: vec![BLOBS.into()] });
        self.entered(Call::Create(asked)).await
    }

    /// Joins a space by an invitation or a short code. The space has no folder of yours. Its history
    /// follows: see [`Space::caught_up`].
    ///
    /// # Errors
    /// `BadInvitation`, or `Unreachable` if the inviting device is not found within 45 seconds.
    pub async fn join(&self, invitation: &str) -> Result<Space, Error> {
        let (ticket, folder, only) = (invitation.to_owned(), self.private_dir()?, vec![BLOBS.into()]);
        let join = Request::JoinWith { ticket, folder, limit_s: None, ours: Ours::Keep, only, listed: true };
        self.entered(join.into()).await
    }

    /// Returns the space with this name or ID, if this node has it.
    ///
    /// # Errors
    /// `NotRunning`.
    pub async fn space(&self, name: &str) -> Result<Option<Space>, Error> {
        let mut spaces = self.listed().await?.into_iter();
        Ok(spaces.find(|it| it.name == name || it.id == name).map(|it| self.space_named(Some(it.id))))
    }

    /// Returns all spaces, by their names on this node.
    ///
    /// # Errors
    /// `NotRunning`.
    pub async fn spaces(&self) -> Result<Vec<(String, Space)>, Error> {
        Ok(self.listed().await?.into_iter().map(|it| (it.name, self.space_named(Some(it.id)))).collect())
    }

    /// Returns a space without asking whether it exists: by its name, by the beginning of its ID, or
    /// with `None` the only one.
    pub fn space_named(&self, name: Option<String>) -> Space {
        Space::new(self.clone(), name)
    }

    /// Gives the connected devices what they lack. Then stops the node, if [`Builder`] has opened it.
    /// Its ports, threads and files are free afterwards.
    ///
    /// # Errors
    /// `Unreachable` if a connected device took nothing for ten seconds. The node has stopped all the
    /// same. With a state directory, it sends the rest after its next start.
    pub async fn close(self) -> Result<(), Error> {
        let flushed = async {
            let spaces = self.spaces().await?;
            let waits = spaces.iter().map(|(_, space)| space.wait(Until::Flushed, Some(FLUSH_LIMIT_S)));
            // A device without access has nothing to deliver.
            let is_fault =
                |it: &Result<_, Error>| !it.as_ref().is_err_and(|it| it.code() == ProblemCode::Forbidden);
            join_all(waits).await.into_iter().filter(is_fault).try_for_each(|waited| waited.map(drop))
        };
        let flushed = flushed.await;
        match &self.running {
            Some(running) => running.stop().await.and(flushed),
            None => flushed,
        }
    }

    /// Returns the ID of the device, its addresses, its peers, and the state of each space.
    ///
    /// # Errors
    /// `NotRunning`.
    pub async fn status(&self) -> Result<Status, Problem> {
        let Reply::Status(status) = self.ask(Request::Status).await? else { return Err(other_version()) };
        Ok(status)
    }

    /// Returns the status, and everything that is wrong or waits.
    ///
    /// # Errors
    /// `NotRunning`.
    pub async fn conditions(&self) -> Result<Conditions, Problem> {
        match self.call(Call::Conditions).await {
            Ok(Response::Conditions(conditions)) => Ok(conditions),
            Err(problem) if problem.code == ProblemCode::NotRunning => Err(problem),
            // An older node does not know the request.
            _ => self.status().await.map(Conditions::from),
        }
    }

    /// Sends any request. The command line can do nothing that these cannot.
    ///
    /// # Errors
    /// The [`Problem`] of the node.
    pub async fn ask(&self, request: Request) -> Result<Reply, Problem> {
        self.call(request.into()).await?.into_reply().ok_or_else(other_version)
    }

    /// The same as [`Self::ask`], also for the requests that [`Request`] does not have.
    ///
    /// # Errors
    /// The [`Problem`] of the node.
    pub async fn call(&self, call: Call) -> Result<Response, Problem> {
        match &self.line {
            Line::Own(handle) => handle.call(call).await,
            Line::Socket(path) => http::call(path, &call).await.map_err(|problem| {
                let is_unknown =
                    problem.code == ProblemCode::Usage && problem.message.contains("unknown variant");
                if is_unknown { other_version() } else { problem }
            }),
        }
    }

    #[doc(hidden)]
    pub async fn query<Q: Query>(&self, query: Q) -> Result<Q::Answer, Problem> {
        Q::answer(self.call(query.into_call()).await?).ok_or_else(other_version)
    }

    async fn entered(&self, call: Call) -> Result<Space, Error> {
        match self.call(call).await?.into_reply() {
            Some(Reply::Joined { space, .. }) => Ok(self.space_named(Some(space))),
            _ => Err(other_version().into()),
        }
    }

    /// Returns the spaces. Finds the blobs of those without a folder again, if the state directory has moved.
    pub(crate) async fn listed(&self) -> Result<Vec<api::Space>, Error> {
        let spaces = self.status().await?.spaces;
        for space in &spaces {
            let Some(before) = space.folder.as_deref().map(Path::new).filter(|it| api::is_private_folder(it))
            else {
                continue;
            };
            let now =
                api::private_folder(&self.dir, 0).with_file_name(before.file_name().unwrap_or_default());
            if now.is_dir() && now.canonicalize().ok() != before.canonicalize().ok() {
                self.ask(Request::Move { space: Some(space.id.clone()), folder: now.display().to_string() })
                    .await?;
            }
        }
        Ok(spaces)
    }

    fn private_dir(&self) -> Result<String, Error> {
        let dir = api::private_folder(&self.dir, random());
        let not_text = |dir| Error::new(ProblemCode::Usage, format!("The path {dir:?} is not UTF-8."));
        dir.into_os_string().into_string().map_err(not_text)
    }
}

pub(crate) fn random() -> u64 {
    getrandom::u64().expect("the operating system has random bytes")
}
