//! Remembers slow peers, so that gets ask other holders (DHT-25).
//!
//! A peer is slow if its last answer took more than three times a usual round trip, plus 100 ms.
//! The usual round trip is the lower quartile of the routing table. That quartile stays low even if
//! half of the peers become slow. After 30 s, gets ask a slow peer again.
//!
//! A get needs seven answers for a signed record. So it cannot avoid any holder if there are only
//! seven. A store always goes to all holders.

use crate::routing::RoutingTable;
use crate::wire::Node;
use alloc::vec::Vec;
use core::time::Duration;

/// Smaller differences in round-trip time come from distance, and not from load.
const MARGIN: Duration = Duration::from_millis(100);
const FORGET_AFTER: Duration = Duration::from_secs(30);
/// Maximum number of slow peers. A new one replaces the oldest.
const SLOW_MAX: usize = 64;

/// Slow peers with the times of their answers, oldest first.
#[derive(Debug, Default)]
pub(crate) struct SlowPeers(Vec<(Node, Duration)>);

impl SlowPeers {
    /// Notes an answer that took `rtt`.
    pub(crate) fn answered(&mut self, now: Duration, from: Node, rtt: Duration, table: &RoutingTable) {
        self.0.retain(|(node, _)| node.id != from.id);
        let Some(limit) = rtt.checked_sub(MARGIN).map(|rest| rest / 3) else { return };
        let faster = table.entries().filter(|entry| entry.rtt() < limit).count();
        if faster * 4 > table.len() {
            if self.0.len() == SLOW_MAX {
                self.0.remove(0);
            }
            self.0.push((from, now));
        }
    }

    /// Forgets old answers, and frees their memory.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.0.retain(|(_, at)| now < *at + FORGET_AFTER);
        self.0.shrink_to_fit();
    }

    pub(crate) fn current(&mut self, now: Duration) -> Vec<Node> {
        self.expire(now);
        self.0.iter().map(|(node, _)| *node).collect()
    }
}
