//! [`NodeCore`]: the engine as its driver sees it.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cs_identity::{NodeId, SecretKey, SpaceId};
use cs_proto::api::{Call, Problem};
use cs_store::vault::{Vault, VaultError};
use cs_store::{Disk, IndexState, Store, StoreError};
use cs_transport::net::Rates;

use crate::base::archive::Archive;
use crate::base::config::Config;
use crate::base::context::Entropy;
use crate::base::ports::{CommandId, Effect, Input, Moved};
use crate::base::troubles::{Of, Trouble};
use crate::base::work::Worked;
use crate::node::compat::Unknown;
use crate::node::introductions::{self, InternetNews};
use crate::node::{Node, restored};

/// A peer broke the protocol. The invalid part of its message was dropped. The driver may ignore
/// the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct PeerFault {
    /// The peer that sent the message.
    pub peer: NodeId,
    /// The mistake in its message.
    pub what: &'static str,
}

/// A node whose store is on a disk of type `D`.
pub struct NodeCore<D: Disk> {
    pub(crate) node: Node,
    pub(crate) unknown: Unknown,
    disk: PhantomData<D>,
}

impl<D: Disk> std::fmt::Debug for NodeCore<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeCore").field("me", &self.id()).finish_non_exhaustive()
    }
}

impl<D: Disk> NodeCore<D> {
    /// Starts a node from the state in its store. All keys and nonces are made from `entropy`.
    pub fn new(config: Config, secret: SecretKey, store: Store<D>, now: Duration, entropy: Entropy) -> Self {
        Self::with_store(config, secret, store, now, entropy)
    }

    /// The same as [`Self::new`], for a store on another kind of disk than that of the vaults.
    pub fn with_store<S: Disk>(
        config: Config,
        secret: SecretKey,
        store: Store<S>,
        now: Duration,
        entropy: Entropy,
    ) -> Self {
        let node = Node::new(config, secret, Archive::new(store), now, entropy);
        Self { node, unknown: Unknown::default(), disk: PhantomData }
    }

    /// Returns this node's ID.
    pub fn id(&self) -> NodeId {
        self.node.id()
    }

    /// Handles one thing that happened outside.
    ///
    /// # Errors
    /// [`PeerFault`] blames the sender of a message. If the message has several items, the valid
    /// ones were kept.
    pub fn handle_input(&mut self, now: Duration, input: Input<'_>) -> Result<(), PeerFault> {
        self.unknown.note(&self.node, &input);
        self.node.handle_input(now, input)
    }

    /// Handles a request on the local API. It gets one answer: an
    /// [`Answer`](crate::Output::Answer), or an [`Effect::Response`]. A [`Call::Request`]
    /// always gets the former.
    pub fn handle_call(&mut self, now: Duration, id: CommandId, call: Call) {
        self.node.handle_call(now, id, call);
    }

    /// Handles an event of the [`Worker`](cs_folder::Worker) of a folder.
    pub fn handle_folder(&mut self, now: Duration, space: SpaceId, event: cs_folder::Event) {
        self.node.handle_folder(now, space, event);
    }

    /// Handles the result of an [`Effect::Work`].
    pub fn handle_worked(&mut self, now: Duration, worked: Worked) {
        self.node.handle_worked(now, worked);
    }

    /// Handles the result of an [`Effect::Store`].
    pub fn handle_store(
        &mut self,
        now: Duration,
        number: u64,
        result: Result<cs_objects::Reply, cs_objects::Failure>,
    ) {
        self.node.cx.now = self.node.cx.now.max(now);
        super::stores::on_reply(&mut self.node, number, result);
        self.node.after();
    }

    /// Handles the result of an [`Effect::Internet`].
    pub fn handle_internet(&mut self, now: Duration, meeting: u64, news: InternetNews) {
        introductions::on_news(&mut self.node, now, meeting, news);
    }

    /// Sets whether the driver carries out [`Effect::Internet`]. The default is `false`.
    pub fn set_internet(&mut self, is_available: bool) {
        self.node.introductions.set_internet(self.node.cx.now, is_available);
    }

    /// Handles a session that came in from another network, at a public or mapped IPv4 address of this node,
    /// without a dial of this node or the help of a hub. It shows that no firewall is in the way.
    pub fn handle_visit(&mut self, now: Duration) {
        let node = &mut self.node;
        node.cx.now = node.cx.now.max(now);
        node.discovery.visited(&mut node.cx, &node.network);
        node.mind_role();
        node.after();
    }

    /// Handles a host name that now resolves to other addresses.
    pub fn handle_moved(&mut self, now: Duration, moved: Moved) {
        self.node.handle_moved(now, moved);
    }

    /// Sets the hosts of the bootstrap nodes that the user chose, as the user wrote them. This node then names
    /// them as hubs in the spaces that it manages.
    pub fn set_bootstrap_hosts(&mut self, hosts: Vec<(NodeId, String)>) {
        self.node.introductions.hubs.set_settings(hosts);
        self.node.introductions.changed(self.node.cx.now);
    }

    /// Returns the other hubs that have a host name, each with that name and its port, if they changed since
    /// the last call. Pass their addresses to [`Self::handle_moved`].
    pub fn take_hub_hosts(&mut self) -> Option<Vec<(NodeId, String, u16)>> {
        self.node.introductions.hubs.take_hosts()
    }

    /// Notes that nobody waits for the answer to a command any more, for example after Ctrl-C. If
    /// the command removes files from this device, it stops. Other commands continue.
    pub fn give_up(&mut self, now: Duration, command: CommandId) {
        self.node.give_up(now, command);
    }

    /// Runs what is due. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Duration) {
        self.node.handle_timeout(now);
    }

    /// Returns the next thing to do outside, oldest first. All changes that it depends on are
    /// durable.
    ///
    /// While the disk refuses writes, most outputs wait, and a crash loses them. Only these are
    /// returned: events, answers to read-only requests, refusals of commands, and the end of a
    /// session or of the node.
    #[must_use]
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.node.poll_effect()
    }

    /// Returns the next deadline. After `handle_timeout(now)` it is later than `now`, so a timer
    /// cannot fire in a loop.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Duration> {
        self.node.poll_timeout()
    }

    /// Whether the next input may take long, because a space has large documents or many files.
    #[must_use]
    pub fn may_take_long(&self) -> bool {
        crate::node::overview::has_large_space(&self.node.spaces)
    }

    /// Returns the answers that a driver can give to the calls of `cosync status` while the next
    /// input takes long. No space is called up to date in them.
    pub fn interim_answers(&mut self) -> Vec<(Call, cs_proto::api::Response)> {
        crate::node::overview::interim_answers(&mut self.node)
    }

    /// Returns the answer to [`Call::Conditions`].
    #[doc(hidden)]
    pub fn conditions(&self) -> cs_proto::api::Conditions {
        crate::node::conditions::report(&self.node)
    }

    /// Returns a number that grows with each path that is read and each group that is reviewed.
    /// Tests measure the cost of an event by it.
    #[doc(hidden)]
    #[must_use]
    pub fn steps(&self) -> u64 {
        self.node.spaces.values().map(|space| space.tree.reads() + space.files.groups.looks()).sum()
    }

    /// Returns the error if the store cannot be read. The node then stops.
    #[must_use]
    pub fn broken(&self) -> Option<StoreError> {
        self.node.cx.store.broken()
    }

    /// Writes out the index of the store, so that the next start is quick.
    pub fn close(self) {
        self.node.close();
    }

    /// Sets a notice about a space's folder, for a problem that does not stop the sync, such as
    /// late detection of changes. The notice should include advice. `status` and `doctor` show it
    /// until it is set to `None`. Pass `is_watched` as false while the operating system does not
    /// report changes in the folder.
    pub fn set_folder_notice(&mut self, space: &SpaceId, notice: Option<String>, is_watched: bool) {
        self.node.set_folder_notice(space, notice, is_watched);
    }

    /// Returns the directory of a space, for programs that embed a node.
    pub fn folder_of(&self, id: &SpaceId) -> Option<&PathBuf> {
        self.node.spaces.folder_of(id)
    }

    /// Whether the folder of a space has been open before, so that another directory must not take its place.
    #[doc(hidden)]
    pub fn has_joined_folder(&self, id: &SpaceId) -> bool {
        self.node.spaces.get(id).is_some_and(|space| space.files.joining.ours().is_none())
    }

    /// Sets the name that members see until the user gives this device one: usually its host name.
    /// Control characters and everything after 64 bytes are left out.
    pub fn set_name(&mut self, name: &str) {
        self.node.set_name(name);
    }

    /// Sets the version of the program that members see in `cosync who`. Control characters and
    /// everything after 64 bytes are left out. Call this before the first session.
    pub fn set_build(&mut self, name: &str) {
        self.node.cx.build = Some(crate::node::people::builds::fitting(name));
    }

    /// Sets whether this node is a hub for the members of its spaces whenever it is publicly
    /// reachable. The default is `false`.
    pub fn serve_members(&mut self, is_willing: bool) {
        self.node.serve_members(is_willing);
    }

    /// Returns the peers for which the transport may relay, if they changed since the last call.
    pub fn take_served(&mut self) -> Option<BTreeSet<NodeId>> {
        self.node.take_served()
    }

    /// Whether the transport may relay for every node, whatever [`Self::take_served`] returns.
    #[must_use]
    pub fn serves_all(&self) -> bool {
        self.node.serves_all()
    }

    /// Sets how to open a vault, the storage that this node uses as a keeper of a space. `open`
    /// gets the space, a directory or `None` for the default one, and the room in bytes. Without
    /// this call the node stores nothing for others.
    pub fn set_vaults(
        &mut self,
        mut open: impl FnMut(&SpaceId, Option<&Path>, u64) -> Result<Vault<D>, VaultError> + Send + 'static,
    ) {
        let shared = self.node.introductions.server_side.room.clone();
        self.node.set_vaults(Box::new(move |space, dir, room| {
            let mut vault = open(space, dir, room)?;
            vault.share_room(&shared);
            Ok(Box::new(vault))
        }));
    }

    /// Sets how to open the vault in a directory only for reading. `read` must be quick, and fail
    /// with `NotFound` if no vault is there. With it, a keeper notices a missing disk, and a recovery
    /// can read the disks of keepers. Call it before [`Self::set_vaults`].
    pub fn set_vault_reader(
        &mut self,
        mut read: impl FnMut(&Path) -> Result<Vault<D>, VaultError> + Send + 'static,
    ) {
        self.node.cx.read_vault = Some(Box::new(move |dir| Ok(Box::new(read(dir)?))));
    }

    /// Makes this node a reader of backups. Its own key must be the secret of a recovery key, and its store
    /// empty. Listing the spaces of that key then opens them, without a folder. The node signs and joins
    /// nothing, changes nothing on other nodes, and ignores its clock.
    pub fn only_read(&mut self) {
        self.node.cx.is_reader = true;
    }

    /// Sets how the index of the store was opened, so that `doctor` reports a rebuilt one.
    pub fn set_index_state(&mut self, state: IndexState) {
        if state == IndexState::Rebuilt {
            self.node.cx.trouble(Trouble::Index, Of::Me);
            self.node.cx.healed(Trouble::Index, Of::Me);
        }
    }

    /// Checks whether the state directory is a copy. `found` is its stamp at the start: bytes that
    /// differ in any copy. A copy signs no statement before it has met a member (NODE-43).
    pub fn check_stamp(&mut self, found: &[u8]) {
        restored::check_stamp(&mut self.node.cx, &mut self.node.spaces, found);
    }

    /// Whether [`NodeCore::keep_stamp`] should be called before the next output. A backup that
    /// lacks a statement of this device then has an older stamp.
    #[must_use]
    pub fn is_stamp_due(&self) -> bool {
        self.node.cx.is_stamp_due
    }

    /// Gives the state directory a new stamp by `renew`, and stores it.
    pub fn keep_stamp(&mut self, renew: impl FnOnce() -> Vec<u8>) {
        restored::keep_stamp(&mut self.node.cx, renew);
    }

    /// Sets how many seconds local time is ahead of UTC. Rate limits for certain times of the day
    /// use local time. The default is UTC.
    pub fn set_utc_offset(&mut self, seconds: i32) {
        self.node.limits.set_utc_offset(&mut self.node.cx, &mut self.node.spaces, seconds);
    }

    /// Returns the space with this name, if its folder works.
    pub fn find_ready(&self, named: Option<&str>) -> Option<SpaceId> {
        self.node.spaces.find_ready(named).ok()
    }

    /// Returns the space with this name, if this device may add a file to its folder.
    ///
    /// # Errors
    /// The problem for a client.
    pub fn find_writable(&self, named: Option<&str>) -> Result<SpaceId, Problem> {
        self.node.spaces.find_writable(&self.node.cx, named)
    }

    /// Returns the space into whose folder a driver may write a piece of an upload.
    ///
    /// # Errors
    /// Those of [`Self::find_writable`], or why the file that it would replace must stay for now.
    pub fn permit_upload(&self, piece: &cs_proto::api::Upload) -> Result<SpaceId, Problem> {
        self.node.spaces.permit_upload(&self.node.cx, piece)
    }

    /// Sets how many idle sessions the transport has parked to save memory, for `doctor`.
    pub fn set_parked(&mut self, sessions: usize) {
        self.node.parked = sessions;
    }

    /// Sets what the driver has found about its sockets, for `doctor`.
    pub fn set_socket_findings(&mut self, findings: Vec<cs_proto::api::Finding>) {
        self.node.socket_findings = findings;
    }

    /// Sets whether the driver announces this node in the local network. The default is `true`.
    pub fn set_on_lan(&mut self, is_on_lan: bool) {
        self.node.discovery.is_on_lan = is_on_lan;
    }

    /// Sets whether content may travel compressed, to and from this node. The default is `true`.
    /// Call this before the first session.
    pub fn set_compression(&mut self, is_allowed: bool) {
        self.node.cx.compresses = is_allowed;
    }

    /// Sets whether the network is metered. Content then waits, unless the user allows it on such
    /// networks. By default the network is not metered.
    pub fn set_metered(&mut self, is_metered: bool) {
        self.node.set_metered(is_metered);
    }

    /// Sets whether the machine runs on a battery. It is then no hub for members. The default is `false`.
    pub fn set_on_battery(&mut self, is_on_battery: bool) {
        self.node.set_on_battery(is_on_battery);
    }

    /// Returns the rate limits for sending content and for receiving it, if they changed since the
    /// last call.
    pub fn take_rates(&mut self) -> Option<(Rates, Rates)> {
        self.node.limits.take_rates(&mut self.node.cx)
    }

    /// Returns the peers for which the driver reports each connection attempt.
    pub fn peers_of_interest(&self) -> BTreeSet<NodeId> {
        self.node.peers_of_interest()
    }
}
