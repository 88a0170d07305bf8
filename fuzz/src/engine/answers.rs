//! Seeds in which a device or a server answers the node. [`echo`](super::echo) fills in their zeros.

use cs_identity::Rights;
use cs_proto::build;
use cs_proto::wire::{
    Census, Claim, Frame, Freeing, Introducing, Key32, Message, Offered, OpenInvitation, Owning, Promise,
    Roll, Succession,
};

use super::device::{MEMBER, STRANGER};
use super::echo::ASKED;
use super::member::{COMMAND, FIRST_SIGNED, GROW, JOIN, SUCCESSION, WAIT, placeholder};
use super::seeds::{Steps, arrival, frame, grant, later, of_stranger, space};
use super::user::{ATTACH, CLAIM, FOLLOW, FREE, LIST_OFFERS, OFFER, SUCCEED, ticket_of};

pub(super) fn seeds() -> Vec<Steps> {
    vec![
        freeing(),
        parent(),
        attaching(),
        offers(),
        claiming(),
        invitations(),
        welcome(),
        own_succession(),
        members_succession(),
    ]
}

/// The user frees a file. Without the member's `Reading`, its proof would be too late.
fn freeing() -> Steps {
    let step = |what| frame(Message::Freeing { space: space(), what });
    let mut steps = arrival();
    steps.extend([
        vec![COMMAND, FREE],
        vec![WAIT, 14],
        step(Freeing::Reading),
        vec![WAIT, 13],
        step(Freeing::Proof { version: ASKED, number: 0, proof: Some(ASKED) }),
        step(Freeing::Kept { version: ASKED, number: 0, promise: Promise::Given }),
    ]);
    steps
}

/// In a large space, the node takes the member as its parent, and forwards its news to a child.
fn parent() -> Steps {
    let census = |what| Frame::Census { space: space(), what };
    vec![
        grant(STRANGER, Rights::RELAY | Rights::READ),
        vec![GROW],
        of_stranger(census(Census::Below(Roll::default()))),
        vec![WAIT, 13],
        vec![WAIT, 13],
        later(census(Census::All(build!(Roll { hubs: vec![1].into() })))),
        vec![WAIT, 11],
        later(census(Census::Hubs(0, vec![2].into()))),
        vec![WAIT, 11],
    ]
}

/// A server refuses the node, and accepts its second attempt.
fn attaching() -> Steps {
    let answers =
        [Introducing::NotAttached, Introducing::Attached { name: "server".to_owned(), room: 1 << 30 }];
    answers
        .into_iter()
        .flat_map(|what| [vec![COMMAND, ATTACH], of_stranger(Frame::Introducing(what))])
        .collect()
}

/// The member declines an offer, and makes its own.
fn offers() -> Steps {
    let (invitation, access) = (ticket_of(MEMBER).to_string(), Some("read".to_owned()));
    let offer = build!(Offered { invitation, access, name: "other".to_owned(), expires_unix_ms: u64::MAX });
    vec![
        vec![COMMAND, OFFER],
        later(Frame::Introducing(Introducing::Declined([0; 16]))),
        later(Frame::Introducing(Introducing::Offers(vec![offer]))),
        vec![COMMAND, LIST_OFFERS],
    ]
}

/// The member calls the node its own, and the user agrees.
fn claiming() -> Steps {
    let state = build!(Owning { claim: Some(Claim::default()) });
    vec![later(Frame::Introducing(Introducing::Own(state.into()))), vec![COMMAND, CLAIM], vec![WAIT, 11]]
}

/// The member lists an invitation of its own, and withdraws one of the node.
fn invitations() -> Steps {
    let own = build!(OpenInvitation { expires_unix_ms: u64::MAX, uses: (1, 9) });
    vec![
        vec![COMMAND, OFFER],
        later(Frame::Introducing(Introducing::Invitations(space(), vec![own]))),
        later(Frame::Introducing(Introducing::Withdraw([0; 16]))),
    ]
}

/// The user joins a space whose members meet through the BitTorrent DHT.
fn welcome() -> Steps {
    let (space, name) = (ASKED, "other".to_owned());
    let welcome = Message::Welcome { space, name, statements: Vec::new(), proof: Vec::new(), has_more: None };
    vec![vec![JOIN, 0], later(Frame::Introducing(Introducing::Internet)), frame(welcome)]
}

/// The user takes over the space, and the member asks for the statements.
fn own_succession() -> Steps {
    vec![vec![COMMAND, SUCCEED], succession(Succession::Ask(ASKED))]
}

/// The member takes over the space, and the user follows it.
fn members_succession() -> Steps {
    let statements =
        succession(Succession::Statements { statements: vec![Vec::new().into()], has_more: false });
    let announce = succession(Succession::Announce(Key32(placeholder(FIRST_SIGNED))));
    vec![vec![SUCCESSION, 0], announce, statements.clone(), vec![COMMAND, FOLLOW], statements]
}

fn succession(what: Succession) -> Vec<u8> {
    later(Frame::Succession { space: space(), what })
}

#[cfg(test)]
mod tests {
    //! A refused answer can have an effect too. These tests show that the work succeeds.

    use cs_engine::Output;
    use cs_proto::api::{Call, Follow, InternetQuery, Reply, Response, SuccessorState};

    use super::super::member::after;
    use super::super::user::NOTES;
    use super::*;

    #[test]
    fn a_file_is_freed_only_with_each_answer() {
        assert_eq!(after(&freeing()).file(NOTES), None);
        for answer in [5, 7, 8] {
            let mut steps = freeing();
            steps.remove(answer);
            assert!(after(&steps).file(NOTES).is_some(), "without step {answer}");
        }
    }

    #[test]
    fn the_child_gets_the_hubs_of_the_parent() {
        let hubs = |steps| {
            after(steps).sent_to(STRANGER).find_map(|frame| match frame {
                Frame::Census { what: Census::All(roll), .. } => Some(Vec::from_iter(roll.hubs.iter())),
                _ => None,
            })
        };
        let steps = parent();
        assert_eq!([hubs(&steps[..7]), hubs(&steps[..])], [Some(vec![1]), Some(vec![2])]);
    }

    #[test]
    fn the_second_attempt_attaches() {
        let responses = after(&attaching()).responses;
        assert!(matches!(responses[..], [Err(_), Ok(Response::Attached(_))]), "{responses:?}");
    }

    #[test]
    fn both_offers_are_listed() {
        let responses = after(&offers()).responses;
        let Some(Ok(Response::Offers(all))) = responses.last() else { panic!("{responses:?}") };
        assert!(all.sent[0].is_declined && all.received[0].name == "other", "{all:?}");
    }

    #[test]
    fn the_joined_space_uses_the_internet() {
        let mut device = after(&welcome());
        assert!(
            device
                .outputs
                .iter()
                .any(|it| matches!(it, Output::Answer { result: Ok(Reply::Joined { .. }), .. }))
        );
        device.call(Call::Internet(InternetQuery::default()));
        assert!(matches!(&device.responses[..], [Ok(Response::Internet(used))] if used.spaces.len() == 1));
    }

    #[test]
    fn a_refused_welcome_does_not_put_another_space_on_the_internet() {
        let statements = vec![vec![0].into()];
        let refused = Message::Welcome {
            space: space(),
            name: String::new(),
            statements,
            proof: Vec::new(),
            has_more: None,
        };
        let mut device = after(&[&welcome()[..2], &[frame(refused)]].concat());
        device.call(Call::Internet(InternetQuery::default()));
        assert!(matches!(&device.responses[..], [Ok(Response::Internet(used))] if used.spaces.is_empty()));
    }

    #[test]
    fn both_successions_are_followed() {
        for steps in [own_succession(), members_succession()] {
            let mut device = after(&steps);
            device.call(Call::Follow(Follow::default()));
            let Some(Ok(Response::Successors(all))) = device.responses.last() else { panic!("no list") };
            assert_eq!(all.successors[0].state, SuccessorState::Followed);
        }
    }
}
