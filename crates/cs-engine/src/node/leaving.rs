//! Stops the node. Before that, the node transfers the DHT records that it holds to other nodes,
//! and then leaves the gossip of its spaces. Also removes a space that this device has left.

use std::time::Duration;

use cs_identity::SpaceId;
use cs_proto::api::Reply;

use crate::base::answer::done;
use crate::base::text::counted;
use crate::node::Node;
use crate::space::{Space, checkpoint, settings};

/// The time for transferring the records. A few round trips are enough on a good network. A user
/// who pressed Ctrl-C does not wait longer than this.
const LEAVE_LIMIT: Duration = Duration::from_secs(1);

impl Node {
    /// Begins to stop the node. It stops when the DHT has transferred its records, or after
    /// [`LEAVE_LIMIT`]. Until then everything works as before.
    pub(crate) fn leave(&mut self) -> Reply {
        if self.leave_until.is_none() && !self.stopped {
            self.leave_until = Some(self.cx.now + LEAVE_LIMIT);
            self.discovery.leave(&mut self.cx);
        }
        Reply::Done { message: "cosync stops.".to_owned() }
    }

    /// Stops the node, if it was asked to stop and has not stopped yet.
    pub(crate) fn end_leaving(&mut self) {
        if self.leave_until.take().is_none() || self.stopped {
            return;
        }
        self.stopped = true;
        for space in self.spaces.values_mut() {
            space.broadcast.leave(&mut self.cx, &space.links, &space.neighbours);
        }
        self.cx.outbox.stop();
    }

    /// Removes the spaces that this device has left.
    pub(crate) fn end_spaces(&mut self) {
        let is_over = |space: &&Space| space.ends_at.is_some_and(|at| at <= self.cx.now);
        let over: Vec<SpaceId> = self.spaces.values().filter(is_over).map(|space| space.id).collect();
        over.into_iter().for_each(|id| self.end_space(id));
    }

    /// Removes a space that this device has left, and answers the commands that wait for that.
    pub(crate) fn end_space(&mut self, id: SpaceId) {
        let Some(mut space) = self.spaces.remove(&id) else { return };
        space.retain_links(&mut self.cx, |_| false);
        self.cx.outbox.close_folder(id);
        settings::forget_settings(&mut self.cx, id);
        self.spaces_changed();
        // Makes `after` compute the wanted peers again.
        self.statements_seen = usize::MAX;
        let mut message = format!("This device has left `{}`. Its files stay where they are.", space.name);
        if space.only_here_at_goodbye > 0 {
            let files = counted(space.only_here_at_goodbye, "file", "files");
            message += &format!(" The other devices may lack {files}: do not delete this folder yet.");
        }
        let members = &space.replica.members;
        if members.graph.root() == Some(self.cx.me) && members.other_devices().next().is_some() {
            message += " Its key keeps all rights until you run `cosync succeed` on another device.";
        }
        checkpoint::remove(&space, &mut self.cx);
        for command in space.leavers {
            self.cx.outbox.answer(command, done(message.clone()));
        }
    }
}
