//! The settings of a node.

use crate::fault::ConfigError;
use alloc::vec::Vec;
use core::time::Duration;
use cs_identity::NodeId;

/// Bucket size, number of replicas, and most nodes in a reply (Kademlia's k). It is part of the
/// protocol: nodes with different values would disagree about who holds a record.
pub const K: usize = 20;

/// Maximum number of authorities that may sign the network's configuration.
pub const MAX_AUTHORITIES: usize = 8;

/// Whether a node answers requests (DHT-19).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Only sends requests, and is in no routing table. For nodes that others cannot reach.
    Client,
    /// Sends and answers requests.
    Server,
}

/// The settings of one [`Dht`](crate::Dht).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The wall clock when `Dht::new` is called, in milliseconds since 1970. The node checks the
    /// expiry of signed records against this clock.
    pub unix_ms: u64,
    /// Use [`Mode::Server`] once others can reach the node. Default: client.
    pub mode: Mode,
    /// Requests in flight for each lookup. More make it faster and cost more messages. 1 to 20,
    /// default 6.
    pub alpha: usize,
    /// A get of an immutable value ends when this many of the closest peers have answered. 1 to 20,
    /// default 3. Gets of signed records need at least 7.
    pub beta: usize,
    /// Number of lookup paths that share no peer, for stores, joins, `find_node` and gets that try
    /// again (Baumgart and Mies, *S/Kademlia*, 2007). 1 to 8, default 4.
    pub disjoint_paths: usize,
    /// Whether peers at private and loopback addresses are accepted. The routing table does not
    /// limit their number in a subnet, since a home often has many nodes in one. Default true, so
    /// that sync works without an internet connection.
    pub private_networks: bool,
    /// The shortest time after which a lookup continues without an answer. Default 80 ms.
    pub rto_min: Duration,
    /// The longest time after which a lookup continues without an answer. Default 2 s.
    pub rto_max: Duration,
    /// The time after which an answer does not count any more. Default 5 s.
    pub answer_limit: Duration,
    /// The time between two refreshes of the routing table's buckets. Default 1 h.
    pub refresh_interval: Duration,
    /// The time after which a silent table entry is probed. Default 15 min.
    pub probe_interval: Duration,
    /// The interval at which this node's records are stored again. Default 40 min. If the median
    /// peer stays for an hour, more than half of the holders are then still online.
    pub republish_interval: Duration,
    /// The time after which a record held for others is stored again, if no peer did so. Default 1
    /// h.
    pub replicate_interval: Duration,
    /// Maximum number of records held for others. Default 4,096.
    pub records_max: usize,
    /// Maximum bytes of records held for others. Default 2 MiB.
    pub record_bytes_max: usize,
    /// Maximum number of records held for one publisher. Default 64.
    pub records_per_publisher_max: usize,
    /// Maximum number of records from one subnet, or from one subnet and port in private networks.
    /// Default 256.
    pub records_per_subnet_max: usize,
    /// Maximum number of requests answered for each source and second. Others are dropped. Default
    /// 64.
    pub requests_per_second_max: u8,
    /// Maximum number of lookups at a time, including refreshes. Default 64.
    pub lookups_max: usize,
    /// Maximum number of records that this node publishes. Default 4,096.
    pub publications_max: usize,
    /// Whether [`Event::Traced`](crate::Event::Traced) reports the steps of each lookup. Default
    /// false.
    pub is_traced: bool,
    /// The keys that may sign the configuration of this network, at most 8. Default none, so that
    /// no configuration is requested.
    pub authorities: Vec<NodeId>,
}

impl Config {
    /// The defaults, with the current wall clock in milliseconds since 1970.
    #[must_use]
    pub const fn new(unix_ms: u64) -> Self {
        Self {
            unix_ms,
            mode: Mode::Client,
            alpha: 6,
            beta: 3,
            disjoint_paths: 4,
            private_networks: true,
            rto_min: Duration::from_millis(80),
            rto_max: Duration::from_secs(2),
            answer_limit: Duration::from_secs(5),
            refresh_interval: Duration::from_secs(3_600),
            probe_interval: Duration::from_secs(900),
            republish_interval: Duration::from_secs(2_400),
            replicate_interval: Duration::from_secs(3_600),
            records_max: 4_096,
            record_bytes_max: 2 << 20,
            records_per_publisher_max: 64,
            records_per_subnet_max: 256,
            requests_per_second_max: 64,
            lookups_max: 64,
            publications_max: 4_096,
            is_traced: false,
            authorities: Vec::new(),
        }
    }

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let second = Duration::from_secs(1);
        let intervals =
            [self.refresh_interval, self.probe_interval, self.republish_interval, self.replicate_interval];
        let limits = [
            self.records_max,
            self.record_bytes_max,
            self.records_per_publisher_max,
            self.records_per_subnet_max,
            self.lookups_max,
            self.publications_max,
            usize::from(self.requests_per_second_max),
        ];
        if !(1..=K).contains(&self.alpha) {
            return Err(ConfigError::Alpha);
        }
        if !(1..=K).contains(&self.beta) {
            return Err(ConfigError::Beta);
        }
        if !(1..=8).contains(&self.disjoint_paths) {
            return Err(ConfigError::DisjointPaths);
        }
        if self.rto_min.is_zero() || self.rto_min > self.rto_max || self.rto_max > self.answer_limit {
            return Err(ConfigError::Timeouts);
        }
        if intervals.iter().any(|interval| *interval < second) {
            return Err(ConfigError::Intervals);
        }
        if limits.contains(&0) {
            return Err(ConfigError::Limits);
        }
        if self.authorities.len() > MAX_AUTHORITIES {
            return Err(ConfigError::Authorities);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_accepted() {
        assert_eq!(Config::new(0).check(), Ok(()));
    }

    #[test]
    fn each_wrong_setting_has_its_own_error() {
        let refused = |change: fn(&mut Config)| {
            let mut config = Config::new(0);
            change(&mut config);
            config.check()
        };
        assert_eq!(refused(|c| c.alpha = 0), Err(ConfigError::Alpha));
        assert_eq!(refused(|c| c.beta = 21), Err(ConfigError::Beta));
        assert_eq!(refused(|c| c.disjoint_paths = 9), Err(ConfigError::DisjointPaths));
        assert_eq!(refused(|c| c.rto_min = Duration::ZERO), Err(ConfigError::Timeouts));
        assert_eq!(refused(|c| c.answer_limit = Duration::from_secs(1)), Err(ConfigError::Timeouts));
        assert_eq!(refused(|c| c.probe_interval = Duration::ZERO), Err(ConfigError::Intervals));
        assert_eq!(refused(|c| c.records_max = 0), Err(ConfigError::Limits));
        assert_eq!(
            refused(|c| c.authorities = alloc::vec![crate::testing::node(1); 9]),
            Err(ConfigError::Authorities)
        );
    }
}
