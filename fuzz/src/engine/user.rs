//! The requests of the node's user.

use cs_proto::api::{
    Access, AttachQuery, Call, CheckQuery, Follow, HandOverQuery, OfferQuery, OwnQuery, Reply, Request,
    Response, ServeQuery, Succeed,
};
use cs_proto::build;
use cs_proto::ticket::{Ticket, TicketWith, proof_of};
use cs_proto::wire::{Frame, Introducing};

use super::device::{Device, EXPORTER, MEMBER, STRANGER, address};
use crate::identity::node;

/// The file that the user edits and frees.
pub(super) const NOTES: &str = "notes.txt";

/// The numbers of commands. This one frees [`NOTES`].
pub(super) const FREE: u8 = 0;
/// Has the other members prove all content, or continues that check.
pub(super) const VERIFY: u8 = 1;
/// Has the stranger hand over its shards, or continues that handover.
pub(super) const HAND_OVER: u8 = 2;
/// Attaches the node to the stranger as its server.
pub(super) const ATTACH: u8 = 3;
/// Offers an invitation to the member.
pub(super) const OFFER: u8 = 4;
pub(super) const LIST_OFFERS: u8 = 5;
/// Makes the node the root of a new era.
pub(super) const SUCCEED: u8 = 6;
/// Follows the last successor that has asked.
pub(super) const FOLLOW: u8 = 7;
/// Calls the member an own device.
pub(super) const CLAIM: u8 = 8;
/// Makes the node a private server, to which the member attaches.
pub(super) const SERVE: u8 = 9;

/// Gives a command that needs the frames of a peer. Returns `None` if it cannot be given.
pub(super) fn command(device: &mut Device, number: u8) -> Option<()> {
    let space = None;
    let call = match number {
        FREE => Call::Request(Request::Free { space, paths: vec![NOTES.to_owned()], copies: 1 }),
        VERIFY => match device.responses.last() {
            Some(Ok(Response::Check(check))) if check.safety.is_none() => {
                Call::ContinueCheck(check.ticket.clone())
            }
            _ => Call::Check(build!(CheckQuery { sample_ppm: CheckQuery::ALL })),
        },
        HAND_OVER => Call::HandOver(build!(HandOverQuery { node: node(STRANGER).to_string(), number: 1 })),
        ATTACH => {
            let line = build!(TicketWith { is_server: true, ..ticket_of(STRANGER) });
            Call::Attach(build!(AttachQuery { line: line.to_string() }))
        }
        OFFER => {
            let invite = Request::Invite { space, access: Access::Manage, expires_s: 60, history: None };
            let Reply::Invited(invited) = device.ask(invite)? else { return None };
            Call::Offer(build!(OfferQuery {
                device: node(MEMBER).to_string(),
                invitation: Some(invited.invitation)
            }))
        }
        LIST_OFFERS => Call::Offers,
        CLAIM => Call::Own(build!(OwnQuery { device: Some(node(MEMBER).to_string()) })),
        SUCCEED => Call::Succeed(build!(Succeed { confirmed: true })),
        FOLLOW => {
            device.call(Call::Follow(Follow::default()));
            let Some(Ok(Response::Successors(all))) = device.responses.last() else { return None };
            Call::Follow(build!(Follow { code: Some(all.successors.last()?.code.clone()) }))
        }
        SERVE => return serve(device),
        _ => return None,
    };
    device.call(call);
    Some(())
}

fn serve(device: &mut Device) -> Option<()> {
    device.call(Call::Serve(build!(ServeQuery { room: 1 << 30, is_private: Some(true) })));
    let Some(Ok(Response::ServerLine(server))) = device.responses.last() else { return None };
    let secret = server.line.parse::<TicketWith>().ok()?.secret;
    let proof = proof_of(&secret, &EXPORTER, &node(MEMBER));
    device.receive(MEMBER, &Frame::Introducing(Introducing::Attach(proof.into())).to_bytes())
}

/// Returns an invitation of a peer.
pub(super) fn ticket_of(peer: u8) -> TicketWith {
    Ticket { inviter: node(peer), secret: [1; 16], addrs: vec![address(peer)], bootstrap: Vec::new() }.into()
}

/// Returns a request that reads what the member has sent.
pub(super) fn look(number: u8) -> Request {
    let space = None;
    match number % 8 {
        0 => Request::Status,
        1 => Request::Doctor { subject: None },
        2 => Request::List { space, prefix: String::new() },
        3 => Request::Log { space, path: None, limit: 10 },
        4 => Request::Conflicts { space, path: None },
        5 => Request::Who { space },
        6 => Request::HealthOfAll,
        _ => Request::Logs { all: true, device: None, since_s: None, level: None },
    }
}
