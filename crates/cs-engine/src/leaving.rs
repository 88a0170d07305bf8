//! Stops the node. Before that, the node transfers the DHT records that it holds to other nodes,
//! and then leaves the gossip of its spaces.

use std::time::Duration;

use crate::node::Node;
use crate::ports::Output;
use cs_proto::api::Reply;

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
            space.leave(&mut self.cx);
        }
        self.cx.push(Output::Stop);
    }
}
