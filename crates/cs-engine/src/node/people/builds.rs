//! Which build of cosync each member runs, for `cosync who` (NODE-2).

use cs_identity::NodeId;
use cs_proto::api::{Builds, Problem};
use cs_proto::build;
use cs_proto::wire::{ABILITY_BUILD, Frame, MAX_NAME};
use cs_transport::wire::Lane;

use crate::base::context::Context;
use crate::node::peers::Peer;
use crate::space::spaces::Spaces;

/// The key prefix of the build that a member named last. The member's ID follows.
const BUILD: &[u8] = b"build/";

/// Returns a name without control characters, cut to the length that a message allows.
pub(crate) fn fitting(name: &str) -> String {
    let mut name: String = name.chars().filter(|c| !c.is_control()).collect();
    name.truncate(name.floor_char_boundary(MAX_NAME));
    name
}

/// Names this build to a peer that has a space in common with this device.
pub(crate) fn announce(cx: &mut Context, peer: &Peer) {
    if let Some(name) = cx.build.clone().filter(|_| peer.abilities & ABILITY_BUILD != 0) {
        let bytes = Frame::Build { name }.to_bytes();
        cx.outbox.send(peer.session, Lane::Control, bytes);
    }
}

/// Stores the build that a member named. Other peers cannot cause a write.
pub(crate) fn note(cx: &mut Context, spaces: &Spaces, peer: &NodeId, name: &str) {
    let name = fitting(name);
    let is_member = spaces.values().any(|space| space.replica.members.is_member(peer));
    if is_member && stored(cx, peer).as_ref() != Some(&name) {
        cx.store.put_local(&[BUILD, peer.as_bytes()].concat(), name.as_bytes());
    }
}

/// Returns the builds of this device, and of the members of a space that it has been connected to.
pub(crate) fn list(cx: &Context, spaces: &Spaces, named: Option<&str>) -> Result<Builds, Problem> {
    let space = &spaces[&spaces.find(named)?];
    let build_of = |member: &NodeId| match space.seen.of(member)?.abilities? {
        _ if space.replica.members.is_store(member) => None,

        // Releases that do not name their build differ in their abilities.
        0 => Some("400f26a".to_owned()),
        abilities if abilities & ABILITY_BUILD == 0 => Some("6e7381d or later".to_owned()),
        _ => stored(cx, member),
    };
    let members = space.replica.members.members_without_spare_keys().map(|(id, _)| (id, build_of(&id)));
    let known = members.chain([(cx.me, cx.build.clone())]);
    Ok(build!(Builds { devices: known.filter_map(|(id, name)| Some((id.to_string(), name?))).collect() }))
}

fn stored(cx: &Context, member: &NodeId) -> Option<String> {
    String::from_utf8(cx.store.local(&[BUILD, member.as_bytes()].concat())?).ok()
}
