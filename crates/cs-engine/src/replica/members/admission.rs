//! Computes the statements that admit and revoke members. The caller signs them in their order.
//!
//! Rights are given by control statements. A grant names the grant by which its author may give it.
//! The device that created the space needs none. A revocation (`Cut`) ends a device's grants, and
//! states which of its operations still count.
//!
//! Everything is encrypted with keys of epochs. After a revocation a new epoch begins, and the
//! revoked device gets no key of it. A newcomer gets the keys of all epochs, or only of a new one
//! if it may not read older content. It then sees a file only after the next change of that file,
//! and cannot open earlier documents.

use cs_identity::control::{Action, DataFrontier, Frontier, MAX_FRONTIER_DOCUMENTS, Statement};
use cs_identity::{Area, BlindPath, NodeId, Rights, SpaceId};
use cs_proto::api::Access;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::key::Key;
use crate::replica::Replica;
use crate::replica::keys::Keyring;

/// The terms on which somebody becomes a member. The default admits a keeper.
#[derive(Clone, Copy, Default)]
pub(crate) struct Admission {
    /// `None` for a keeper.
    pub(crate) access: Option<Access>,
    pub(crate) history: Option<bool>,
    /// Whether it gets the present versions, if it does not get the history.
    pub(crate) gets_present: bool,
    pub(crate) until: Option<u64>,
    /// Whether it used an invitation for several devices.
    pub(crate) is_by_shared_invitation: bool,
}

impl Admission {
    /// A manager that gets the history.
    pub(crate) const MANAGER: Self = Self {
        access: Some(Access::Manage),
        history: Some(true),
        gets_present: false,
        until: None,
        is_by_shared_invitation: false,
    };
}

/// Gives a device access and keys. With `history` it gets the keys of all epochs, otherwise
/// those of an epoch that begins now. `None` means that the policy of the space decides
/// (NODE-15). The access ends at `until`, in Unix milliseconds, if that is given.
///
/// # Errors
/// [`Fault::Forbidden`] if this device may not grant it.
pub(crate) fn admit_device(
    cx: &mut Context,
    replica: &Replica,
    who: NodeId,
    access: Access,
    history: Option<bool>,
    until: Option<u64>,
) -> Result<Vec<Action>, Fault> {
    // A manager joins again to get a grant that can be passed on more often.
    let offered = replica.members.depth_of(&cx.me).and_then(|own| own.checked_sub(1));
    let is_renewal = access == Access::Manage && replica.members.depth_of(&who) < offered;
    // A root that has left needs no grant, but only a grant shows that it is back.
    let is_back = replica.members.graph.root() == Some(who) && replica.members.has_root_left();
    if !is_renewal
        && !is_back
        && replica.members.rights_of(cx, &who).contains(access.rights())
        && replica.members.has_until(&who, access.rights(), until)
    {
        return Ok(Vec::new());
    }
    let grant = match access {
        Access::Manage => replica.members.grant_of_manager(&cx.me, who)?,
        _ => {
            let parent = replica.members.managing_grant(cx)?;
            let area = Area::new(BlindPath::root(), 0, until.unwrap_or(u64::MAX));
            let (area, rights) = (area.map_err(|_| Fault::Forbidden)?, access.rights());
            Action::Grant { parent, holder: who, area, rights, depth: 0 }
        }
    };
    let mut readers = replica.members.staying_readers();
    if !history.unwrap_or_else(|| replica.members.gives_history()) {
        if readers.contains(&who) {
            return Ok(vec![grant]);
        }
        // The epoch comes before the grant. So every device that knows the newcomer also knows
        // the epoch, and gives the newcomer no older key.
        readers.push(who);
        let epoch = replica.keys.next_epoch(cx, replica.id, &readers);
        return Ok(vec![epoch, grant]);
    }
    let keys = replica.keys.hand_over(cx, replica.id, &replica.epochs.bundles, who);
    Ok(std::iter::once(grant).chain(keys).collect())
}

/// Admits a machine that stores the space for others. It takes part in the sync, and gets no
/// key.
///
/// # Errors
/// [`Fault::Forbidden`] if this device may not grant it.
pub(crate) fn admit_keeper(cx: &Context, replica: &Replica, who: NodeId) -> Result<Vec<Action>, Fault> {
    if replica.members.rights_of(cx, &who).contains(Rights::RELAY) {
        return Ok(Vec::new());
    }
    let parent = replica.members.managing_grant(cx)?;
    let (area, rights) = (Area::everything(), Rights::RELAY);
    Ok(vec![Action::Grant { parent, holder: who, area, rights, depth: 0 }])
}

/// Admits this device with a grant that `signer` signs: a recovery key or its reserve. The device gets the epoch keys
/// that it lacks and the recovery key has.
///
/// # Errors
/// [`Fault::Forbidden`] if the key no longer manages the space.
pub(crate) fn admit_by_recovery_key(
    cx: &mut Context,
    replica: &Replica,
    key: &Key,
    signer: &NodeId,
) -> Result<Vec<Action>, Fault> {
    let mut keys = Keyring::default();
    for statement in replica.members.graph.statements() {
        keys.take(key, replica.id, &statement.action);
    }
    keys.take_bundles(key, replica.id, &replica.epochs.bundles);
    let grant = replica.members.grant_of_manager(signer, cx.me)?;
    let is_manager = replica.members.rights_of(cx, &cx.me).contains(Rights::MANAGE);
    let mut actions = Vec::from_iter((!is_manager).then_some(grant));
    if !is_manager || !replica.keys.has_all_of(&keys) {
        actions.extend(keys.hand_over(cx, replica.id, &replica.epochs.bundles, cx.me));
    }
    Ok(actions)
}

/// Sets whether newcomers may read what was written before they came. `None` if nothing changes.
pub(crate) fn history_policy(replica: &Replica, given: bool) -> Option<Action> {
    if replica.members.gives_history() == given {
        return None;
    }
    let prefix = BlindPath::root();
    let mut policy = replica.members.graph.policy_at(&prefix);
    policy.history_for_newcomers = Some(given);
    let mut body = Vec::new();
    policy.encode(&mut body);
    Some(Action::Policy { prefix, body })
}

/// Revokes the grants of a device and of its spare keys.
pub(crate) fn revoke(cx: &Context, replica: &Replica, who: NodeId) -> Result<Vec<Action>, Fault> {
    replica.members.managing_grant(cx)?;
    if replica.members.graph.root() == Some(who) {
        return Err(Fault::Forbidden);
    }
    let mut cuts = Vec::new();
    for key in std::iter::once(who).chain(replica.members.spare_keys_of(&who)) {
        let frontier = frontier_of(cx, replica, &key);
        for grant in replica.members.unrevoked_grants_of(&key) {
            cuts.push(Action::Cut { grant, frontier: frontier.clone(), cascade: false });
        }
    }
    Ok(cuts)
}

/// Returns which operations of a device still count after its revocation: all that this node
/// has now. If their list is too long or incomplete, a cut-off time is given instead (NODE-41).
fn frontier_of(cx: &Context, replica: &Replica, who: &NodeId) -> Vec<(NodeId, Frontier)> {
    let ends = replica.log_ends(cx, *who);
    let is_complete = ends.is_some() && replica.scope.known.is_whole();
    let ends = ends.unwrap_or_default();
    let data = if ends.len() <= MAX_FRONTIER_DOCUMENTS && is_complete {
        DataFrontier::Listed(ends)
    } else {
        // The device's clock may be ahead of this one.
        let last = ends.iter().filter_map(|(_, end)| replica.stored_operation(cx, &end.id));
        let times = last.filter(|last| !cx.is_future(last.clock)).map(|last| last.unix_ms());
        DataFrontier::ClaimedBefore(times.fold(cx.unix_ms(), u64::max) + 1)
    };
    vec![(*who, replica.members.graph.frontier_of(who, data))]
}

/// The key prefix of the times at which this device learned of members, in Unix milliseconds. The
/// IDs of the space and of the member follow. A grant's own date could be false.
pub(crate) const NEW: &[u8] = b"new-member/";

/// Notes the reader that a statement admits, in a space that this device had already joined.
pub(crate) fn note_new_member(cx: &mut Context, space: &SpaceId, statement: &Statement) {
    let grant = statement.action.as_grant().filter(|it| it.rights.contains(Rights::READ));
    if let Some(grant) = grant.filter(|it| ![statement.author, it.holder].contains(&cx.me)) {
        cx.store.put_local(
            &[NEW, space.as_bytes(), grant.holder.as_bytes()].concat(),
            &cx.unix_ms().to_le_bytes(),
        );
    }
}
