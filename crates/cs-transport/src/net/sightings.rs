//! Decides which of this host's observed outside addresses is certain (TP-47).

use core::net::IpAddr;
use std::collections::VecDeque;

use crate::mapping::is_global;

/// Networks whose report is remembered.
const NETWORKS_MAX: usize = 16;

/// The last address that each network on the internet reported, newest first.
///
/// One peer alone may lie. So an address is certain only if two networks report it, or a relay that
/// this node uses.
#[derive(Debug, Default)]
pub(crate) struct Sightings(VecDeque<Sighting>);

#[derive(Clone, Copy, Debug)]
struct Sighting {
    by: IpAddr,
    seen: IpAddr,
    is_trusted: bool,
}

impl Sightings {
    /// Notes that `by` sees this host at `seen`. Reports from private addresses are ignored,
    /// because those hosts do not see this one from outside.
    pub(crate) fn note(&mut self, by: IpAddr, seen: IpAddr, is_trusted: bool) {
        let (by, seen) = (network(by), seen.to_canonical());
        if !is_global(by) || !is_global(seen) {
            return;
        }
        self.0.retain(|other| (other.by, other.seen.is_ipv4()) != (by, seen.is_ipv4()));
        self.0.push_front(Sighting { by, seen, is_trusted });
        self.0.truncate(NETWORKS_MAX);
    }

    /// Returns the newest certain address of a family.
    pub(crate) fn certain(&self, is_ipv4: bool) -> Option<IpAddr> {
        let is_certain = |one: &&Sighting| {
            one.is_trusted || self.0.iter().any(|two| two.by != one.by && two.seen == one.seen)
        };
        self.of(is_ipv4).find(is_certain).map(|one| one.seen)
    }

    /// Returns the certain address, or else the newest that anybody reported. Use it where a wrong
    /// address is no worse than no address.
    pub(crate) fn likely(&self, is_ipv4: bool) -> Option<IpAddr> {
        self.certain(is_ipv4).or_else(|| self.of(is_ipv4).next().map(|one| one.seen))
    }

    fn of(&self, is_ipv4: bool) -> impl Iterator<Item = &Sighting> {
        self.0.iter().filter(move |one| one.seen.is_ipv4() == is_ipv4)
    }
}

/// Returns the /24 of an IPv4 address or the /56 of an IPv6 one. An attacker with one address there
/// usually has more.
fn network(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V4(v4) => IpAddr::V4((v4.to_bits() & !0xff).into()),
        IpAddr::V6(v6) => IpAddr::V6((v6.to_bits() & !(u128::MAX >> 56)).into()),
    }
}

#[cfg(test)]
mod tests {
    //! TP-47.

    use super::*;

    const OLD: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(62, 0, 9, 1));
    const NEW: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(62, 0, 9, 2));

    fn of(network: u8, host: u8) -> IpAddr {
        IpAddr::from([62, 1, network, host])
    }

    #[test]
    fn tp_47_an_address_that_only_one_network_reports_is_not_certain() {
        let mut sightings = Sightings::default();
        (1..9).for_each(|host| sightings.note(of(1, host), OLD, false));
        assert_eq!((sightings.certain(true), sightings.likely(true)), (None, Some(OLD)));
        sightings.note(of(2, 1), OLD, false);
        assert_eq!(sightings.certain(true), Some(OLD));
        sightings.note(of(3, 1), NEW, false);
        assert_eq!((sightings.certain(true), sightings.likely(true)), (Some(OLD), Some(OLD)));
    }

    #[test]
    fn tp_47_a_new_address_is_certain_once_two_networks_or_a_relay_see_it() {
        let mut sightings = Sightings::default();
        (1..4).for_each(|network| sightings.note(of(network, 1), OLD, false));
        sightings.note(of(1, 1), NEW, false);
        assert_eq!(sightings.certain(true), Some(OLD));
        sightings.note(of(2, 1), NEW, false);
        assert_eq!(sightings.certain(true), Some(NEW));
        sightings.note(of(9, 1), OLD, true);
        assert_eq!(sightings.certain(true), Some(OLD));
        assert_eq!(sightings.certain(false), None);
    }

    #[test]
    fn tp_47_private_addresses_are_ignored_and_the_memory_is_bounded() {
        let mut sightings = Sightings::default();
        sightings.note([10, 0, 0, 1].into(), OLD, true);
        sightings.note(of(1, 1), [10, 0, 0, 2].into(), true);
        assert_eq!(sightings.likely(true), None);
        (0..200).for_each(|network| sightings.note(of(network, 1), OLD, false));
        assert_eq!(sightings.0.len(), NETWORKS_MAX);
    }
}
