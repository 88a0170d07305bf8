//! The list of limits that the user set.

use std::collections::BTreeMap;

use cs_identity::NodeId;
use cs_proto::api::{DAY, Direction, Times};
use cs_transport::net::Rates;
use minicbor::{Decode, Encode};

/// The most limits. Each change of the list writes all of them.
pub(crate) const MAX_RULES: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Rule {
    #[n(0)]
    is_up: bool,
    /// Bytes per second. `None` means that there is no limit at these times.
    #[n(1)]
    pub(crate) rate: Option<u64>,
    /// The minutes of the day between which the limit holds. `None` for always.
    #[n(2)]
    times: Option<[u16; 2]>,
    /// The device to which the limit applies. `None` for the total of all devices.
    #[n(3)]
    #[cbor(with = "minicbor::bytes")]
    device: Option<[u8; 32]>,
}

impl Rule {
    pub(crate) fn new(
        direction: Direction,
        rate: Option<u64>,
        times: Option<Times>,
        device: Option<NodeId>,
    ) -> Self {
        let device = device.map(|device| *device.as_bytes());
        Self { is_up: direction == Direction::Up, rate, times: times.map(Times::ends), device }
    }

    pub(crate) fn direction(&self) -> Direction {
        if self.is_up { Direction::Up } else { Direction::Down }
    }

    pub(crate) fn times(&self) -> Option<Times> {
        self.times.and_then(|[from, to]| Times::new(from, to))
    }

    pub(crate) fn device(&self) -> Option<NodeId> {
        self.device.and_then(|device| NodeId::from_bytes(&device).ok())
    }

    /// Whether both limits are for the same direction and device.
    fn competes_with(&self, other: &Self) -> bool {
        (self.is_up, self.device) == (other.is_up, other.device)
    }

    fn holds_at(&self, minute: u16) -> bool {
        self.times().is_none_or(|times| times.contains(minute))
    }
}

/// All limits, the newest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Rules {
    #[n(0)]
    rules: Vec<Rule>,
    /// Whether content is also exchanged on metered networks.
    #[n(1)]
    pub(crate) uses_metered: Option<bool>,
}

impl Rules {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter()
    }

    /// Adds a limit, which replaces the one for the same direction, device and times.
    ///
    /// A limit with neither a rate nor times only removes other limits. It removes those for its
    /// direction and device, or all for its direction if it has no device.
    ///
    /// Returns `false` if there are too many, and then changes nothing.
    pub(crate) fn set(&mut self, rule: Rule) -> bool {
        let mut rules = self.rules.clone();
        let is_end = rule.rate.is_none() && rule.times.is_none();
        rules.retain(|old| match is_end {
            true => old.is_up != rule.is_up || (rule.device.is_some() && old.device != rule.device),
            false => !old.competes_with(&rule) || old.times != rule.times,
        });
        // A rule without a rate is an exception to another limit. It is kept only if there is such
        // a limit.
        if rule.rate.is_some() || rules.iter().any(|old| old.competes_with(&rule) && old.rate.is_some()) {
            rules.push(rule);
        }
        let fits = rules.len() <= MAX_RULES;
        if fits {
            self.rules = rules;
        }
        fits
    }

    /// Whether a limit is in force at this minute of the day. Several limits for the same direction
    /// and device may cover that minute. Then a limit with times wins over one without, and a newer
    /// one over an older one.
    pub(crate) fn is_active(&self, rule: &Rule, minute: u16) -> bool {
        let rank = |(at, rule): &(usize, &Rule)| (rule.times.is_some(), *at);
        let rivals = self.rules.iter().enumerate();
        let best = rivals.filter(|(_, other)| other.competes_with(rule) && other.holds_at(minute));
        best.max_by_key(rank).is_some_and(|(_, best)| best == rule)
    }

    /// Returns the rates that hold at this minute of the day.
    pub(crate) fn rates(&self, direction: Direction, minute: u16) -> Rates {
        let is_active = |rule: &&Rule| rule.direction() == direction && self.is_active(rule, minute);
        let mut rates = Rates { all: None, peers: BTreeMap::new() };
        for rule in self.rules.iter().filter(is_active) {
            if rule.device.is_none() {
                rates.all = rule.rate;
            } else if let (Some(device), Some(rate)) = (rule.device(), rule.rate) {
                rates.peers.insert(device, rate);
            }
        }
        rates
    }

    /// Returns the milliseconds from `ms_of_day` until a limit next begins or ends. `None` if no
    /// limit has times.
    pub(crate) fn changes_in(&self, ms_of_day: u64) -> Option<u64> {
        const DAY_MS: u64 = DAY as u64 * 60_000;
        let ends = self.rules.iter().filter_map(|rule| rule.times).flatten();
        let left = |minute: u16| (DAY_MS + u64::from(minute) * 60_000 - ms_of_day) % DAY_MS;
        ends.map(|minute| Some(left(minute)).filter(|left| *left > 0).unwrap_or(DAY_MS)).min()
    }
}

#[cfg(test)]
mod tests {
    use cs_identity::SecretKey;

    use super::*;

    const NOON: u16 = 12 * 60;
    const NIGHT: u16 = 23 * 60;

    fn up(rate: Option<u64>, times: &str) -> Rule {
        Rule::new(Direction::Up, rate, times.parse().ok(), None)
    }

    #[test]
    fn a_limit_with_times_goes_before_one_without_and_the_newer_one_wins() {
        let mut rules = Rules::default();
        assert!(rules.set(up(Some(2), "8:00-18:00")) && rules.set(up(Some(1), "")));
        let rate = |rules: &Rules, minute| rules.rates(Direction::Up, minute).all;
        assert_eq!((rate(&rules, NOON), rate(&rules, NIGHT)), (Some(2), Some(1)));
        assert!(rules.set(up(Some(3), "11:00-13:00")));
        assert_eq!((rate(&rules, NOON), rate(&rules, 9 * 60)), (Some(3), Some(2)));
        assert!(rules.set(up(None, "22:00-6:00")), "an exception");
        assert_eq!((rate(&rules, NIGHT), rate(&rules, 20 * 60)), (None, Some(1)));
        assert!(rules.set(up(Some(5), "8:00-18:00")), "replaces the one with the same times");
        assert_eq!((rate(&rules, NOON), rules.iter().count()), (Some(5), 4));
        assert_eq!(rules.rates(Direction::Down, NOON), Rates::default());
        assert!(rules.set(up(None, "")));
        assert_eq!(rules, Rules::default());
    }

    #[test]
    fn a_device_has_a_limit_of_its_own() {
        let device = SecretKey::from_bytes([1; 32]).node_id();
        let own = |rate| Rule::new(Direction::Down, rate, None, Some(device));
        let mut rules = Rules::default();
        assert!(rules.set(Rule::new(Direction::Down, Some(9), None, None)) && rules.set(own(Some(4))));
        let expected = Rates { all: Some(9), peers: BTreeMap::from([(device, 4)]) };
        assert_eq!(rules.rates(Direction::Down, NOON), expected);
        assert!(rules.set(own(None)));
        assert_eq!(rules.rates(Direction::Down, NOON), Rates { all: Some(9), peers: BTreeMap::new() });
        assert!(rules.set(own(Some(4))) && rules.set(up(Some(7), "")));
        assert!(rules.set(Rule::new(Direction::Down, None, None, None)), "ends all in this direction");
        let left: Vec<&Rule> = rules.iter().collect();
        assert_eq!(left, [&up(Some(7), "")]);
    }

    #[test]
    fn the_list_is_bounded_and_an_exception_needs_a_limit() {
        let mut rules = Rules::default();
        assert!(rules.set(up(None, "8-9")));
        assert_eq!(rules.iter().count(), 0);
        let times = |from: usize| Times::new(from as u16, from as u16 + 1);
        let rule = |from| Rule::new(Direction::Up, Some(1), times(from), None);
        assert!((0..MAX_RULES).all(|from| rules.set(rule(from))));
        let before = rules.clone();
        assert!(!rules.set(rule(MAX_RULES)) && rules == before);
    }

    #[test]
    fn the_next_change_of_limits_is_always_in_the_future() {
        let mut rules = Rules::default();
        assert_eq!(rules.changes_in(0), None);
        assert!(rules.set(up(Some(1), "8:00-18:00")));
        let hour = 3_600_000;
        for (now, left) in [(0, 8 * hour), (8 * hour - 1, 1), (8 * hour, 10 * hour), (18 * hour, 14 * hour)] {
            assert_eq!(rules.changes_in(now), Some(left));
        }
        let bytes = minicbor::to_vec(&rules).unwrap();
        assert_eq!(minicbor::decode::<Rules>(&bytes).unwrap(), rules);
    }
}
