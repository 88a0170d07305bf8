//! Names of devices, and whom the user trusts.
//!
//! A *petname* is a name that the user gave to a device, and stays on this device. An *attestation*
//! is a signed statement by which one device vouches for another. The spaces carry attestations to
//! their members. From all of them, [`WebOfTrust`] computes whether this user can trust a member.

use cs_identity::control::ControlGraph;
use cs_identity::trust::{Attestation, Attested, PetnameError, Petnames, Policy, WebOfTrust};
use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{DeviceHolding, Keeper, Member, Problem, ProblemCode, RECOVERY_KEY, Reply, Trust};

use crate::base::answer::{Answer, done, not_found};
use crate::base::context::{Context, PETNAMES};
use crate::base::text::show;
use crate::node::people::claims::Claims;
use crate::node::people::devices;
use crate::node::people::vouching::{Trusted, UNCONFIRMED};
use crate::space::guests;
use crate::space::spaces::Spaces;

/// The most people and attestations that are considered at once. This is enough for several spaces.
const MAX_PEOPLE: usize = 10_000;
const MAX_ATTESTATIONS: usize = 100_000;

/// Returns the members of a space with their names, and whether they are trusted, for `who`.
pub(crate) fn who(cx: &Context, spaces: &Spaces, claims: &Claims, named: Option<&str>) -> Answer {
    let id = spaces.find(named)?;
    let (names, mut trusted) = (cx.petnames(), Trusted::new(cx, spaces));
    let mut members = spaces[&id].copies().members(cx);
    members.retain(|it| it.node.parse().is_ok_and(|node| spaces[&id].replica.members.paper_of(node) == node));
    members.extend(guests_of(cx, spaces, id));
    let (warnings, keys) = (claims.warnings(), spaces[&id].replica.members.recovery_keys());
    for member in &mut members {
        if let Ok(node) = member.node.parse() {
            describe(cx, member, &node, &names, &mut trusted);
            let granters = spaces[&id].replica.members.granters_of(&node);
            if let Some(by) = granters.iter().find(|by| **by != cx.me && trusted.web.is_trusted(by)) {
                member.why = member
                    .why
                    .replace(UNCONFIRMED, &format!("admitted by {}, whom you trust", cx.called(by)));
            }
            if spaces[&id].replica.members.is_store(&node) {
                // It signs nothing, so it needs no trust.
                member.why.clear();
            }
            let is_key = keys.contains(&node);
            member.called = cx.name_of(&node).or_else(|| is_key.then(|| RECOVERY_KEY.to_owned()));
            let warning = warnings.get(&node).map(|&warning| warning.to_owned());
            member.warning = member.warning.take().or(warning);
        }
    }
    name_devices(cx, members.iter_mut().filter_map(|member| member.has.as_mut()));
    Ok(Reply::Members { members })
}

/// Adds the names of authors to a reply.
pub(crate) fn name_authors(cx: &Context, reply: &mut Reply) {
    let mut name = cx.namer();
    match reply {
        Reply::Entries { entries } => entries.iter_mut().for_each(|one| name(&one.author, &mut one.by)),
        Reply::Log { entries } => entries.iter_mut().for_each(|one| name(&one.author, &mut one.by)),
        Reply::Deletions { deletions } => deletions.iter_mut().for_each(|one| name(&one.author, &mut one.by)),
        Reply::Conflicts { conflicts } => {
            let versions = conflicts.iter_mut().flat_map(|conflict| &mut conflict.versions);
            versions.for_each(|one| name(&one.author, &mut one.by));
        }
        Reply::Status(status) => status.peers.iter_mut().for_each(|one| name(&one.node, &mut one.name)),
        _ => {}
    }
}

/// Adds the names of devices.
pub(crate) fn name_devices<'a>(cx: &Context, devices: impl Iterator<Item = &'a mut DeviceHolding>) {
    let mut name = cx.namer();
    devices.for_each(|device| name(&device.node, &mut device.name));
}

pub(crate) fn name_keepers(cx: &Context, keepers: &mut [Keeper]) {
    let mut name = cx.namer();
    keepers.iter_mut().for_each(|keeper| name(&keeper.node, &mut keeper.name));
}

/// Gives a device a name that only this device uses, or removes it. For `name`.
pub(crate) fn set_petname(cx: &mut Context, spaces: &Spaces, node: &str, name: Option<&str>) -> Answer {
    let mut names = cx.petnames();
    let who = find_device(cx, spaces, None, node, &names)?;
    let (before, given) = (cx.called(&who), names.name(&who).map(str::to_owned));
    match name {
        Some(name) => names.set(who, name).map_err(|error| refusal(name, error))?,
        None => drop(names.remove(&who)),
    }
    let mut bytes = Vec::new();
    names.encode(&mut bytes);
    cx.store.put_local(PETNAMES, &bytes);
    done(match name {
        Some(name) => format!("{before} is called {name} on this device."),
        None => match given {
            Some(given) => {
                let own = cx.called(&who);
                format!("`{given}` is called {own} again. `cosync name {own} {given}` undoes this.")
            }
            None => format!("{before} has no name from you: `cosync name {before} NAME` gives it one."),
        },
    })
}

/// Vouches for a device, for `trust`. The members of all common spaces learn it.
pub(crate) fn attest(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    node: &str,
    trust: Trust,
    name: Option<String>,
) -> Answer {
    let subject = find_device(cx, spaces, named, node, &cx.petnames())?;
    if subject == cx.me {
        return Err(Problem::new(
            ProblemCode::Usage,
            "This device cannot vouch for itself.",
            "Run the command on another device of yours.",
        ));
    }
    let web = web_of_trust(cx, spaces);
    let said = web.said_by(&cx.me).filter(|one| one.subject == subject).last();
    let attestation = Attestation {
        issuer: cx.me,
        subject,
        claim: Attested::Person,
        level: trust.into(),
        seq: said.map_or(0, |said| said.seq + 1),
        unix_ms: cx.unix_ms(),
        until_ms: u64::MAX,
        name,
    };
    let signed = cx.key.attest(attestation).ok_or_else(|| {
        let hint = "A name has 1 to 64 bytes, without control characters or doubled blanks.";
        Problem::new(ProblemCode::Usage, "The confirmation cannot be signed.", hint)
    })?;
    let shared: Vec<SpaceId> = match named {
        Some(_) => vec![spaces.find(named)?],
        None => {
            spaces.values().filter(|s| is_member(&s.replica.members.graph, &subject)).map(|s| s.id).collect()
        }
    };
    let mut told = 0;
    for id in shared {
        if let Some(space) = spaces.get_mut(&id) {
            space.state(cx, signed.carried())?;
            told += 1;
        }
    }
    let what = if trust == Trust::Withdrawn { "No longer vouched for" } else { "Vouched for" };
    done(format!(
        "{what} {} in {}.",
        cx.called(&subject),
        if told == 1 { "one space".to_owned() } else { format!("{told} spaces") }
    ))
}

/// Computes trust from all attestations in the spaces of this node. This device is the root.
pub(crate) fn web_of_trust(cx: &Context, spaces: &Spaces) -> WebOfTrust {
    let mut web = WebOfTrust::new(Policy::flow(), MAX_PEOPLE, MAX_ATTESTATIONS);
    web.set_time(cx.unix_ms());
    web.set_root(cx.me, true);
    for statement in devices::kept_statements(cx) {
        // The spaces may hold the same statements. They are added below.
        let _ = web.insert_person(statement);
    }
    for space in spaces.values() {
        web.gather(&space.replica.members.graph);
    }
    web
}

/// Returns the device that a name, an ID, or the beginning of a member's ID stands for.
pub(crate) fn find_device(
    cx: &Context,
    spaces: &Spaces,
    named: Option<&str>,
    node: &str,
    names: &Petnames,
) -> Result<NodeId, Problem> {
    if let Some(who) = names.find(node).or_else(|| node.parse().ok()) {
        return Ok(who);
    }
    let only = named.map(|_| spaces.find(named)).transpose()?;
    let meant = only.map_or_else(|| spaces.values().collect(), |id| guests::with_parts(spaces, id));
    let fits = |who: &NodeId| !node.is_empty() && who.to_string().starts_with(node);
    let all = meant.iter().flat_map(|space| space.replica.members.graph.members()).map(|(who, _)| who);
    let (called, others): (Vec<NodeId>, Vec<NodeId>) =
        all.partition(|who| cx.names_of(who).any(|name| name.eq_ignore_ascii_case(node)));
    let mut members = if called.is_empty() { others.into_iter().filter(fits).collect() } else { called };
    if members.is_empty() && only.is_none() {
        // An own device may have no space in common with this one.
        members.extend(devices::own_called(cx, spaces, node));
    }
    members.sort_unstable();
    members.dedup();
    match members[..] {
        [who] => Ok(who),
        [] => Err(not_found(
            format!("No device here has the name or ID `{node}`."),
            "`cosync who` lists the devices.",
        )),
        _ => Err(Problem::new(
            ProblemCode::Usage,
            format!("`{node}` means more than one device."),
            "Give the beginning of its ID, which `cosync who` shows.",
        )),
    }
}

fn describe(cx: &Context, member: &mut Member, node: &NodeId, names: &Petnames, trusted: &mut Trusted) {
    let principal = trusted.web.people().principal(node, u64::MAX);
    member.name = names.name(node).map(str::to_owned);
    member.person = (principal != *node).then(|| principal.to_string());
    let (is_trusted, why) = trusted.explain(cx, node);
    (member.trusted, member.why) = (is_trusted, std::mem::take(&mut member.why) + &why);
}

/// Returns the guests of a space's parts. `why` begins with their access.
fn guests_of(cx: &Context, spaces: &Spaces, id: SpaceId) -> Vec<Member> {
    let mut guests = Vec::new();
    for part in guests::with_parts(spaces, id).into_iter().skip(1) {
        let (keys, dir) =
            (part.replica.members.recovery_keys(), part.guest_share.place().and_then(|it| it.dir()));
        let place =
            dir.map_or("the whole folder, with an older cosync".to_owned(), |dir| format!("`{}`", show(dir)));
        let maker = part.replica.members.graph.root().filter(|_| part.guest_share.is_bridge());
        let is_guest = |node: NodeId| {
            node != cx.me && Some(node) != maker && !guests::is_host(part, &node) && !keys.contains(&node)
        };
        let is_listed =
            |it: &Member| it.node.parse().is_ok_and(is_guest) && !["none", "relay"].contains(&&*it.access);
        guests.extend(part.copies().members(cx).into_iter().filter(is_listed).map(|member| {
            let why = format!("may {} in {place}; ", member.access);
            Member { access: "guest".to_owned(), why, ..member }
        }));
    }
    guests
}

fn is_member(graph: &ControlGraph, who: &NodeId) -> bool {
    graph.members().iter().any(|(member, _)| member == who)
}

fn refusal(name: &str, error: PetnameError) -> Problem {
    let hint = "`cosync who` lists the names given so far.";
    Problem::new(ProblemCode::Usage, format!("`{name}` cannot be given: {error}."), hint)
}
