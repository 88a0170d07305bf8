//! Gives each message about a space to the method that handles it.
//!
//! A peer can send such messages only after both sides have opened the space (NODE-3). This module
//! does not check the rights of the peer. A handler that needs them checks them itself.

use cs_identity::NodeId;

use crate::context::Context;
use crate::fault::Fault;
use crate::people::trust::hear_names;
use crate::replication::Summary;
use crate::selective_sync::interest::Interest;
use crate::space::Space;
use cs_proto::wire::Message;

impl Space {
    pub(crate) fn take_message(
        &mut self,
        cx: &mut Context,
        peer: NodeId,
        message: Message,
    ) -> Result<(), Fault> {
        match message {
            Message::Open { credentials, interest, .. } => {
                let interest =
                    interest.map_or(Some(Interest::default()), |bytes| Interest::from_bytes(&bytes));
                let interest = interest.ok_or(Fault::Malformed)?;
                self.links.entry(peer).and_modify(|link| link.interest = interest);
                self.take_statements(cx, &credentials).1?;
                self.review_link(cx, peer);
                self.changed(cx.now);
                self.seek_statements(cx, peer);
                let (purging, view) = self.purging();
                purging.greet(cx, &view, peer);
            }
            Message::Summary { control, operations, pending, scanning, holding, names, .. } => {
                let is_member = self.links.get(&peer).is_some_and(|link| !link.rights.is_empty());
                hear_names(cx, &self.replica.members, names.filter(|_| is_member).unwrap_or_default());
                self.on_summary(cx, peer, Summary { control, operations, pending, scanning, holding });
            }
            Message::Reconcile { set, session, initiator, body, .. } => {
                self.on_reconcile(cx, peer, set, session, initiator, &body)?;
            }
            Message::Want { set, ids, .. } => self.on_want(cx, peer, set, &ids),
            Message::Answer { set, items, done, .. } => self.on_answer(cx, peer, set, &items, done)?,
            Message::Gossip { body, .. } => self.on_gossip(cx, peer, &body)?,
            Message::WantChunks { pairs, has_others, .. } => {
                self.on_want_chunks(cx, peer, &pairs, has_others == Some(true))?;
            }
            Message::Chunk { id, data: None, is_busy: Some(true), .. } => self.on_busy(cx, peer, &id.0),
            Message::Chunk { id, data, .. } => self.on_chunk(cx, peer, id.0, data),
            Message::Keeping { what, .. } => self.on_keeping(cx, peer, what)?,
            Message::Purging { notes, .. } => {
                let (purging, view) = self.purging();
                purging.take_notes(cx, &view, peer, &notes)?;
            }
            Message::SpareKey { key, .. } => self.on_spare_key(cx, peer, key.0)?,
            Message::Freeing { what, .. } => self.on_freeing(cx, peer, what)?,
            // The other messages are not about a space.
            _ => {}
        }
        Ok(())
    }
}
