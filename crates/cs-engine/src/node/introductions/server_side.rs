//! This machine as a server: it keeps the spaces that its *owners* offer. These are the devices
//! that have shown its line (NODE-91).

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{KeepWith, Problem, ProblemCode, ServeQuery, ServerLine};
use cs_proto::build;
use cs_proto::ticket::{MAX_ADDRS, Ticket, TicketWith, proof_of};
use cs_proto::wire::{Introducing, Key32, NamedHub};
use cs_store::vault::SharedRoom;
use cs_transport::mapping::is_global;
use minicbor::{Decode, Encode};
use subtle::ConstantTimeEq;

use crate::backup::KeeperTerms;
use crate::base::context::Context;
use crate::node::people::trust;
use crate::space::Space;
use crate::space::spaces::Spaces;

const TERMS: &[u8] = b"server_side";

/// The key prefix of the IDs of those who use this server through an owner. The ID of the owner follows.
const USERS: &[u8] = b"server-users/";

/// The most owners. A further one replaces the oldest.
const OWNERS_MAX: usize = 256;

/// What this machine offers as a server.
#[derive(Default)]
pub(crate) struct ServerSide {
    /// `None` until `serve` was run.
    terms: Option<Terms>,
    /// The room of all vaults together.
    pub(crate) room: SharedRoom,
    /// The owners, and the members and guests of their spaces.
    users: BTreeSet<NodeId>,
}

#[derive(Default, Encode, Decode)]
struct Terms {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    secret: [u8; 16],
    #[n(1)]
    owners: Vec<Key32>,
    #[n(2)]
    room: u64,
    #[n(3)]
    dir: Option<String>,
    #[n(4)]
    place: Option<String>,
    #[n(5)]
    hold_s: Option<u64>,
    #[n(6)]
    host: Option<String>,
    #[n(7)]
    is_private: Option<bool>,
}

impl ServerSide {
    pub(super) fn load(cx: &Context) -> Self {
        let terms: Option<Terms> = cx.store.local(TERMS).and_then(|bytes| minicbor::decode(&bytes).ok());
        let room = SharedRoom::default();
        terms.iter().for_each(|terms| room.set_limit(terms.room));
        let mut side = Self { terms, room, users: BTreeSet::new() };
        side.read_users(cx);
        side
    }

    /// Sets the terms, and returns the line with these addresses, for `serve`.
    pub(super) fn serve(
        &mut self,
        cx: &mut Context,
        spaces: &mut Spaces,
        addrs: &[SocketAddr],
        query: ServeQuery,
    ) -> Result<ServerLine, Problem> {
        if let Some(host) = query.host.as_ref().filter(|host| !host.is_empty() && !NamedHub::is_host(host)) {
            let hint =
                "Give a name such as `hub.example.org`, without a port. For an address, use `--external`.";
            return Err(Problem::new(ProblemCode::Usage, format!("`{host}` is not a host name."), hint));
        }
        let hold_s = query.hold_s.map(|hold_s| hold_s.min(KeepWith::MAX_HOLD_S));
        for space in spaces.values_mut() {
            change_terms(cx, space, query.place.as_deref(), hold_s);
        }
        let needs_secret = query.new_line || self.terms.is_none();
        let terms = self.terms.get_or_insert_default();
        if needs_secret {
            terms.secret.copy_from_slice(&cx.random()[..16]);
            terms.owners.clear();
        }
        (terms.dir, terms.place) = (query.dir.or(terms.dir.take()), query.place.or(terms.place.take()));
        terms.hold_s = hold_s.or(terms.hold_s);
        terms.host = query.host.or(terms.host.take()).filter(|host| !host.is_empty());
        terms.is_private = query.is_private.or(terms.is_private);
        terms.room = query.room;
        terms.save(cx);
        self.room.set_limit(query.room);

        let mut addrs = addrs.to_vec();
        addrs.sort_by_key(|addr| (!is_global(addr.ip()), addr.is_ipv6()));
        addrs.truncate(MAX_ADDRS);
        let is_public = addrs.iter().any(|addr| is_global(addr.ip()));
        let addresses = addrs.iter().map(ToString::to_string).collect();
        let mut line =
            TicketWith::from(Ticket { inviter: cx.me, secret: terms.secret, addrs, bootstrap: Vec::new() });
        line.is_server = true;
        line.hosts.extend(terms.host.clone().map(|host| (cx.me, host)));
        let is_private = terms.is_private == Some(true);
        self.read_users(cx);
        Ok(build!(ServerLine { line: line.to_string(), addresses, is_public, is_private }))
    }

    /// Returns the owners and those who use this server through them, if it is private.
    pub(crate) fn private_users(&self) -> Option<&BTreeSet<NodeId>> {
        self.terms.as_ref().filter(|terms| terms.is_private == Some(true)).map(|_| &self.users)
    }

    /// Stores who uses this server through a peer, if that is an owner.
    pub(super) fn take_users(&mut self, cx: &mut Context, peer: NodeId, users: &[Key32]) {
        let is_owner =
            self.terms.as_ref().is_some_and(|terms| terms.owners.contains(&Key32(*peer.as_bytes())));
        let key = [USERS, peer.as_bytes()].concat();
        let list = Vec::from_iter(users.iter().flat_map(|user| user.0));
        if is_owner && cx.store.local(&key).unwrap_or_default() != list {
            cx.store.put_local(&key, &list);
            self.read_users(cx);
        }
    }

    fn read_users(&mut self, cx: &Context) {
        self.users.clear();
        for owner in self.terms.iter().flat_map(|terms| &terms.owners) {
            let list = cx.store.local(&[USERS, &owner.0].concat()).unwrap_or_default();
            let ids = list.as_chunks::<32>().0.iter().chain([&owner.0]);
            self.users.extend(ids.filter_map(|id| NodeId::from_bytes(id).ok()));
        }
    }

    /// Makes a peer an owner if it proves that it has the line. Returns the answer.
    pub(super) fn on_attach(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        exporter: &[u8; 32],
        proof: &Key32,
    ) -> Introducing {
        let is_proven =
            |terms: &&mut Terms| bool::from(proof_of(&terms.secret, exporter, &peer).ct_eq(&proof.0));
        let Some(terms) = self.terms.as_mut().filter(is_proven) else { return Introducing::NotAttached };
        let owner = Key32(*peer.as_bytes());
        if !terms.owners.contains(&owner) {
            terms.owners.truncate(OWNERS_MAX - 1);
            terms.owners.insert(0, owner);
            terms.save(cx);
        }
        let room = terms.room;
        self.read_users(cx);
        Introducing::Attached { name: cx.name.clone().unwrap_or_default(), room }
    }

    /// Whether a peer is an owner, or a member that belongs to the same person as an owner.
    pub(super) fn serves(&self, cx: &Context, spaces: &Spaces, peer: &NodeId) -> bool {
        let Some(Terms { owners, .. }) = &self.terms else { return false };
        let is_same_person = || {
            let web = trust::web_of_trust(cx, spaces);
            let person = |device: &NodeId| web.people().principal(device, cx.unix_ms());
            let mut owners = owners.iter().filter_map(|owner| NodeId::from_bytes(&owner.0).ok());
            owners.any(|owner| person(&owner) == person(peer))
        };
        owners.contains(&Key32(*peer.as_bytes()))
            || (spaces.values().any(|space| space.replica.members.is_member(peer)) && is_same_person())
    }

    /// Returns the terms for a space. Only the room of all spaces together limits it. A space that
    /// is here already stays in its directory.
    pub(super) fn terms_for(&self, spaces: &Spaces, space: SpaceId) -> KeeperTerms {
        let dir =
            self.terms.as_ref().and_then(|terms| terms.dir.as_ref()).filter(|_| !spaces.contains_key(&space));
        let dir = dir.map(|dir| format!("{dir}/{space}").into_bytes()).unwrap_or_default();
        let place = self.terms.as_ref().and_then(|terms| terms.place.clone()).unwrap_or_default();
        KeeperTerms { room: u64::MAX, dir, place, hold_s: self.terms.as_ref().and_then(|terms| terms.hold_s) }
    }
}

/// Gives a space that is kept here this place and hold. `None` changes nothing.
fn change_terms(cx: &mut Context, space: &mut Space, place: Option<&str>, hold_s: Option<u64>) {
    let Some(former) = space.keepers.terms() else { return };
    let place = place.unwrap_or(&former.place).to_owned();
    let terms = KeeperTerms { place, hold_s: hold_s.or(former.hold_s), ..former.clone() };
    if terms == *former {
        return;
    }
    if space.keepers.stop_notice().is_some() {
        // Its disk may be missing, so no directory must be created in its place.
        space.keepers.set_terms(terms);
        space.keepers.review_hold(cx, &mut space.replica);
    } else {
        // If the vault does not open again, `status` reports that.
        let _ = space.become_keeper(cx, terms);
    }
    space.keep_settings(cx);
}

impl Terms {
    fn save(&self, cx: &mut Context) {
        cx.store.put_local(TERMS, &minicbor::to_vec(self).expect("writing to a vector cannot fail"));
    }
}
