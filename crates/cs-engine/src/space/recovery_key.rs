//! Signs the statements that admit a recovery key, and those by which it admits this device.

use cs_identity::control::Action;
use cs_identity::{NodeId, Rights};

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::key::Key;
use crate::replica::members::admission::Admission;
use crate::replica::members::{KEY_LABEL, RECOVERY_KEY, admission};
use crate::replica::signer::spare_keys;
use crate::space::Space;

/// Marks a key as a recovery key, stores its sealed `label`, and admits it as a manager (NODE-22).
pub(crate) fn add(
    space: &mut Space,
    cx: &mut Context,
    key: NodeId,
    label: Option<Vec<u8>>,
) -> Result<(), Fault> {
    space.state(cx, Action::Extension { kind: RECOVERY_KEY, body: key.as_bytes().to_vec() })?;
    label.into_iter().try_for_each(|body| space.state(cx, Action::Extension { kind: KEY_LABEL, body }))?;
    space.admit(cx, key, Admission::MANAGER)
}

/// Admits this device by a recovery key. Two recoveries that do not know of each other fork the log of
/// the key that signs. So that key first admits its *reserve*, by statements that are the same in both.
pub(crate) fn admit_by(space: &mut Space, cx: &mut Context, paper: &Key) -> Result<(), Fault> {
    let members = &space.replica.members;
    let all = std::iter::successors(Some(paper.clone()), |key| Some(key.reserve(space.id)));
    let mut admitted = all.take_while(|key| members.is_member(&key.node_id()));
    let key =
        admitted.find(|key| members.managing_grant_of(&key.node_id()).is_ok()).ok_or(Fault::Forbidden)?;
    let (id, reserve) = (key.node_id(), key.reserve(space.id).node_id());
    let (parent, depth) = members.managing_grant_of(&id)?;
    if depth > 1 && !members.ever_had(&reserve, Rights::MANAGE) {
        let mark = Action::Extension { kind: RECOVERY_KEY, body: reserve.as_bytes().to_vec() };
        for action in [mark, members.grant_of_manager(&id, reserve)?] {
            let draft = spare_keys::repeatable(id, &space.replica, parent, action);
            space.sign_statement(cx, &key, draft)?;
        }
    }
    let actions = admission::admit_by_recovery_key(cx, &space.replica, paper, &id)?;
    actions.into_iter().try_for_each(|action| space.state_by(cx, &key, action))
}
