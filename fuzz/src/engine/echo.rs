//! Copies numbers, nonces and names from the node's questions into the answers of an input.
//!
//! The fuzzer cannot guess them. So an answer with zero in place of its number or name refers to the
//! last question of its kind. Other answers stay as they are, so that wrong ones arrive too.

use cs_crypto::holding::Holding;
use cs_proto::ticket::TicketWith;
use cs_proto::wire::{
    Census, Frame, Freeing, Introducing, Keeping, Key32, Message, Roll, Storing, Succession,
};

use super::device::{Device, OTHER_SPACE};
use crate::identity::node;

/// Stands for the name in the question.
pub(super) const ASKED: Key32 = Key32([0; 32]);

/// Completes the answer of a peer, which can prove that it has `content`. Returns `None` if the frame
/// refers to no question.
pub(super) fn echoed(device: &Device, from: u8, content: &[u8], bytes: &[u8]) -> Option<Vec<u8>> {
    let mut answer = Frame::from_bytes(bytes).ok()?;
    device.sent_to(from).find_map(|question| match (&mut answer, question) {
        (
            Frame::Message(Message::Freeing { what, .. }),
            Frame::Message(Message::Freeing { what: asked, .. }),
        ) => echo_freeing(what, asked, from, content),
        (
            Frame::Message(Message::Keeping { what, .. }),
            Frame::Message(Message::Keeping { what: asked, .. }),
        ) => echo_keeping(what, asked, stored_at(device, from)),
        (answer, question) => echo_other(answer, question),
    })?;
    Some(answer.to_bytes())
}

fn echo_freeing(answer: &mut Freeing, question: Freeing, from: u8, content: &[u8]) -> Option<()> {
    match (answer, question) {
        (
            Freeing::Proof { version, number: number @ 0, proof },
            Freeing::Prove { version: of, number: asked, nonce },
        ) => {
            (*version, *number) = (of, asked);
            if *proof == Some(ASKED) {
                let mut holding = Holding::new(&nonce.0);
                holding.update(content);
                *proof = Some(holding.prove(node(from).as_bytes()).into());
            }
        }
        (Freeing::Kept { version, number: number @ 0, .. }, Freeing::Keep { version: of, number: asked }) => {
            (*version, *number) = (of, asked);
        }
        _ => return None,
    }
    Some(())
}

/// A found chunk is in the segment that was `stored` last. An empty part gets the stored bytes.
fn echo_keeping(
    answer: &mut Keeping,
    question: Keeping,
    mut stored: impl Iterator<Item = (Key32, Vec<u8>)>,
) -> Option<()> {
    match (answer, question) {
        (Keeping::Found { number: number @ 0, chunks }, Keeping::Find { number: asked, names, .. }) => {
            *number = asked;
            let mut segment = stored.next().map_or(ASKED, |(object, _)| object);
            segment.0[31] = 0;
            for (chunk, name) in chunks.iter_mut().zip(names.as_chunks().0).filter(|(it, _)| it.name == ASKED)
            {
                (chunk.name, chunk.segment) = (Key32(*name), segment);
            }
        }
        (
            Keeping::Part { number: number @ 0, data, .. },
            Keeping::Read { number: asked, object, offset, length, .. },
        ) => {
            *number = asked;
            if let Some(data) = data.as_mut().filter(|data| data.is_empty())
                && let Some((_, bytes)) = stored.find(|(name, _)| *name == object)
            {
                let length = if length == 0 { bytes.len() } else { length as usize };
                data.extend(bytes.iter().skip(offset as usize).take(length));
            }
        }
        (Keeping::Stored { object, .. }, Keeping::Store { object: asked, .. }) if *object == ASKED => {
            *object = asked
        }
        _ => return None,
    }
    Some(())
}

fn echo_other(answer: &mut Frame, question: Frame) -> Option<()> {
    match (answer, question) {
        (Frame::Storing { what, .. }, Frame::Storing { what: asked, .. }) => match (what, asked) {
            (Storing::Reserved { number: it @ 0, .. }, Storing::Reserve { number, .. }) => *it = number,
            (Storing::Reviewed { number: it @ 0, .. }, Storing::Review { number }) => *it = number,
            _ => return None,
        },
        (Frame::Census { what, .. }, Frame::Census { what: Census::Below(roll) | Census::All(roll), .. }) => {
            match what {
                Census::Below(Roll { list, .. }) | Census::All(Roll { list, .. }) | Census::Hubs(list, _)
                    if *list == 0 =>
                {
                    *list = roll.list;
                }
                _ => return None,
            }
        }
        (
            Frame::Succession { what: Succession::Ask(era), .. },
            Frame::Succession { what: Succession::Announce(id), .. },
        ) if *era == ASKED => *era = id,
        (Frame::Introducing(Introducing::Declined(id)), Frame::Introducing(Introducing::Offers(offers)))
            if *id == [0; 16] =>
        {
            *id = offers.first()?.invitation.parse::<TicketWith>().ok()?.id();
        }
        (
            Frame::Introducing(Introducing::Withdraw(id)),
            Frame::Introducing(Introducing::Invitations(_, all)),
        ) if *id == [0; 16] => {
            *id = all.first()?.id;
        }
        (
            Frame::Message(Message::Welcome { space, statements, .. }),
            Frame::Message(Message::Redeem { .. }),
        ) if *space == ASKED => {
            *space = OTHER_SPACE.id;
            statements.splice(..0, OTHER_SPACE.statements.iter().cloned().map(Into::into));
        }
        _ => return None,
    }
    Some(())
}

/// Returns the objects that the node has sent to a keeper, the newest first.
fn stored_at(device: &Device, keeper: u8) -> impl Iterator<Item = (Key32, Vec<u8>)> {
    device.sent_to(keeper).filter_map(|frame| match frame {
        Frame::Message(Message::Keeping { what: Keeping::Store { object, offset: 0, data, .. }, .. }) => {
            Some((object, data.into()))
        }
        _ => None,
    })
}
