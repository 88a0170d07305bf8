//! Ends the access of a device, and reports whom it has admitted (NODE-80).

use cs_identity::{NodeId, Rights, SpaceId};
use cs_proto::api::{AccessQuery, AccessReport, Admitted, AdmittedKind, Problem, ProblemCode, SpaceAccess};
use cs_proto::build;

use crate::backup::stores;
use crate::base::answer::{Answer, done, not_found};
use crate::base::context::Context;
use crate::node::Node;
use crate::node::introductions::{hubs, managers};
use crate::node::people::{devices, trust};
use crate::space::spaces::Spaces;
use crate::space::{Space, guests};

/// Reports where a device has access, and whom it has admitted.
pub(super) fn access(cx: &Context, spaces: &Spaces, query: &AccessQuery) -> Result<AccessReport, Problem> {
    let only = (!query.all_spaces).then(|| spaces.find(query.space.as_deref())).transpose()?;
    let named = only.map(|id| id.to_string());
    let who = trust::find_device(cx, spaces, named.as_deref(), &query.node, &cx.petnames())?;
    let who = if query.is_person { devices::speaker_of(cx, spaces, who) } else { who };
    check_not_me(cx, who)?;
    let mut meant = match only {
        Some(id) => guests::with_parts(spaces, id),
        None => spaces.values().collect(),
    };
    meant.sort_by_key(|space| (guests::outer_of(spaces, space).is_some(), &space.name));
    let row = |space: &&Space| {
        let members = &space.replica.members;
        let (is_managed_here, is_root) = (members.may_invite(cx).is_ok(), members.graph.root() == Some(who));
        let has_access = members.is_member(&who)
            || members.has_void_grant(&who)
            || !members.recovery_keys_of(&who).is_empty();
        // The guests of a bridge could not follow a successor, so its hosts give it up instead.
        (has_access && !(is_root && space.guest_share.is_bridge()))
            .then(|| build!(SpaceAccess { space: space.name.clone(), is_managed_here, is_root }))
    };
    Ok(build!(AccessReport {
        node: who.to_string(),
        name: cx.called(&who),
        spaces: meant.iter().filter_map(row).collect(),
        admitted: meant.iter().flat_map(|space| admitted(cx, spaces, space, who)).collect(),
    }))
}

fn admitted(cx: &Context, spaces: &Spaces, space: &Space, by: NodeId) -> Vec<Admitted> {
    let (members, outer) = (&space.replica.members, guests::outer_of(spaces, space));
    let (keys, own_keys) = (members.valid_recovery_keys(), members.recovery_keys_of(&by));
    let keepers = members.all_keepers();
    let row = |who: NodeId| {
        let kind = match outer {
            // Its access comes from the outer space, and is listed there.
            Some(outer) if outer.replica.members.rights_of(cx, &who).contains(Rights::MANAGE) => return None,
            _ if keys.contains(&who) => AdmittedKind::RecoveryKey,
            _ if keepers.contains(&who) => AdmittedKind::Keeper,
            Some(_) => AdmittedKind::Guest,
            None => AdmittedKind::Device,
        };
        Some(build!(Admitted {
            node: who.to_string(),
            name: cx.name_of(&who),
            space: space.name.clone(),
            kind,
            is_revoked_with_it: own_keys.contains(&who),
        }))
    };
    members.admitted_by(cx, by).into_iter().filter_map(row).collect()
}

/// Revokes a member of a space, or a guest of one of its directories.
pub(super) fn revoke(node: &mut Node, named: Option<&str>, device: &str) -> Answer {
    let Node { cx, spaces, peers, .. } = node;
    let id = spaces.find(named)?;
    let who = trust::find_device(cx, spaces, Some(&id.to_string()), device, &cx.petnames())?;
    check_not_me(cx, who)?;
    let all = guests::with_parts(spaces, id);
    let knows = |space: &&&Space| space.replica.members.ever_had(&who, Rights::NONE);
    let found = all.iter().find(|space| space.replica.members.is_member(&who)).or(all.iter().find(knows));
    let Some(found): Option<SpaceId> = found.map(|space| space.id) else {
        let (name, space) = (cx.called(&who), &spaces[&id].name);
        return Err(not_found(
            format!("{name} is not known here as a member of `{space}`, so nothing was revoked."),
            "`cosync who` lists the members. If another device has just invited it, revoke it there, or wait \
             until this device is up to date.",
        ));
    };
    let was_reader = spaces[&found].replica.members.ever_had(&who, Rights::READ);
    let mut message = end_access(cx, spaces.get_mut(&found).expect("it was just found"), who)?;
    message += &hubs::after_revocation(cx, &spaces[&found], &who);
    if !was_reader {
        return done(message);
    }
    message += &managers::after_revocation(cx, &spaces[&found], peers, &who);
    // This also holds for a device that had left by itself.
    let read = guests::with_parts(spaces, found).into_iter();
    let read = read.filter(|space| space.replica.members.ever_had(&who, Rights::READ));
    let codes = Vec::from_iter(read.flat_map(|space| node.invitations.end_shared(cx, space.id)));
    if !codes.is_empty() {
        node.announce_codes();
    }
    for code in codes {
        message += &format!(" It may know the invitation {code} for several devices, so that has ended too.");
    }
    done(message)
}

fn check_not_me(cx: &Context, who: NodeId) -> Result<(), Problem> {
    if who != cx.me {
        return Ok(());
    }
    Err(Problem::new(
        ProblemCode::Usage,
        "This is the device itself, and it cannot revoke its own rights.",
        "`cosync leave` leaves the space.",
    ))
}

/// Revokes a member together with the recovery keys that it made.
pub(crate) fn end_access(cx: &mut Context, space: &mut Space, who: NodeId) -> Result<String, Problem> {
    if space.replica.members.graph.root() == Some(who) {
        return Err(Problem::new(
            ProblemCode::Forbidden,
            format!(
                "{} created `{}`, or has taken it over, so no device can revoke it.",
                cx.called(&who),
                space.name
            ),
            "`cosync succeed --without DEVICE` lets this device take over, and shuts that one out.",
        ));
    }
    let loss = space.copies().last_copies_on(cx, who);
    space.revoke(cx, who)?;
    let mut message = format!(
        "{} ({}) no longer has access to `{}`. It keeps the files that it has, and gets no changes from now on.",
        cx.called(&who),
        who.short(),
        space.name
    );
    let (keys, reserves): (Vec<NodeId>, _) = space
        .replica
        .members
        .recovery_keys_of(&who)
        .into_iter()
        .partition(|key| space.replica.members.paper_of(*key) == *key);
    reserves.into_iter().try_for_each(|key| space.revoke(cx, key))?;
    for key in &keys {
        space.revoke(cx, *key)?;
        message += &format!(" Its recovery key no longer opens the space ({}).", key.short());
    }
    if !keys.is_empty() {
        message += " If that was yours, make a new one: `cosync device recovery-key`.";
    }
    message += &stores::credentials_notice(cx, &space.replica, &who);
    if let Some(loss) = loss {
        message += &format!(" {loss} Do not erase it yet: it can be invited again.");
    }
    Ok(message)
}
