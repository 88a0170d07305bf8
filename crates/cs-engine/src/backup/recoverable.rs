//! Finds out whether a recovery key would bring back what the keepers store (NODE-22).

use cs_identity::NodeId;

use crate::base::context::Context;
use crate::replica::Replica;

/// The key prefix of the keepers that the newest recovery key names. The ID of a space follows, or
/// the ID of the key's maker for the spaces that it will create. An empty list means that the key
/// does not lead to the space.
pub(crate) const NAMED: &[u8] = b"recovery-keepers/";

/// Returns why nobody could read what keepers store if this device were lost.
pub(crate) fn recovery_warning(cx: &Context, replica: &Replica, is_keeper: bool) -> Option<String> {
    let keepers = replica.members.all_keepers();
    if keepers.is_empty() || is_keeper || replica.members.other_devices().next().is_some() {
        return None;
    }
    why_unusable(cx, replica, &keepers)
}

/// Returns why no recovery key leads to one of these keepers.
pub(crate) fn why_unusable(cx: &Context, replica: &Replica, keepers: &[NodeId]) -> Option<String> {
    let names_one = |named: &[u8]| named.chunks(32).any(|id| keepers.iter().any(|it| it.as_bytes() == id));
    let alone = "Only the devices of this space can read what the keepers store";
    let (what, why) = match cx.store.local(&[NAMED, replica.id.as_bytes()].concat()) {
        _ if replica.members.valid_recovery_keys().is_empty() => (alone, "there is no recovery key for it"),
        Some(named) if named.is_empty() => (alone, "the recovery key is older than this space"),
        Some(named) if !names_one(&named) && !keepers.iter().any(|it| replica.members.is_store(it)) => {
            ("A recovery may not find the keepers", "the recovery key names none of them")
        }
        _ => return None,
    };
    Some(format!("{what}: {why}. Run `cosync device recovery-key`, and keep its output in another place."))
}

/// Returns a notice if the recovery key that admitted this device opens more than the device.
pub(crate) fn partial_recovery_notice(replica: &Replica) -> Option<String> {
    let granters = replica.members.granters_of(&replica.members.me).into_iter();
    let granters = Vec::from_iter(granters.map(|key| replica.members.paper_of(key)));
    let key = replica.members.valid_recovery_keys().into_iter().find(|key| granters.contains(key))?;
    replica
        .members
        .graph
        .statements()
        .any(|statement| replica.keys.lacks_epoch_of(&key, &statement.action))
        .then(|| {
            "The recovery is not complete: a keeper that was away has newer changes. Run `cosync recover` \
             again to read them."
                .to_owned()
        })
}
