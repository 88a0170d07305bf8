//! A node that only reads backups (NODE-127). Its own key is the recovery key, which keepers know as a member.
//!
//! It never counts as caught up, so it signs no statement and no operation. It passes nothing on, and its
//! clock dates nothing. All its effects pass [`only_reading`], so no other module can break that.

use cs_objects::Request;
use cs_proto::wire::{Frame, Keeping, Message};

use crate::base::ports::{Effect, Output};

/// Returns what is left of an effect that changes nothing on a peer.
pub(super) fn only_reading(effect: Effect) -> Option<Effect> {
    let (session, lane, bytes) = match effect {
        Effect::Output(Output::Send { session, lane, bytes }) => (session, lane, bytes),
        Effect::SendCompressible { .. } | Effect::Folder { .. } => return None,
        Effect::Store(asked)
            if !matches!(asked.request, Request::Folders | Request::List { .. } | Request::Get { .. }) =>
        {
            return None;
        }
        other => return Some(other),
    };
    let Ok(Frame::Message(mut message)) = Frame::from_bytes(&bytes) else { return None };
    match &mut message {
        Message::Hello { claim, heard, unix_ms, name, serves, .. } => {
            (*claim, *heard, *unix_ms, *name, *serves) = Default::default()
        }
        Message::Open { credentials, .. } => credentials.clear(),
        Message::Answer { items, done, .. } => (*items, *done) = (Vec::new(), true),
        Message::Recover { .. }
        | Message::Summary { .. }
        | Message::Reconcile { .. }
        | Message::Want { .. }
        | Message::WantChunks { .. }
        | Message::Keeping { what: Keeping::Find { .. } | Keeping::Read { .. }, .. } => {}
        _ => return None,
    }
    Some(Effect::Output(Output::Send { session, lane, bytes: message.to_bytes() }))
}
