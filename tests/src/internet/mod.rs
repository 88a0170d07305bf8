//! A small internet of network namespaces: public hosts, and homes behind routers of all kinds (RFC
//! 4787), built with nftables. No packet leaves the machine. Several internets can exist at once,
//! and each is removed when it is dropped.
//!
//! It needs root, `ip` (iproute2) and `nft` (nftables). `upnp` homes also need `miniupnpd`.

mod home;
mod line;
mod netns;
mod rules;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU8, AtomicU32, Ordering};

pub use home::{Home, Kind};
pub use line::{Line, Quality};
pub use netns::Netns;

use crate::real::skipped;

/// The address of the *core*, the central router, on every link. It is the next hop of every *site*
/// (a home or a public host).
const CORE_V4: &str = "62.0.255.254";

/// The rules of the core. It routes between sites, and drops packets between addresses that were
/// cut.
const CORE_RULES: &str = "table inet core {
  set cut4 { type ipv4_addr . ipv4_addr; }
  set cut6 { type ipv6_addr . ipv6_addr; }
  chain loss { }
  chain forward {
    type filter hook forward priority 0;
    ip saddr . ip daddr @cut4 drop
    ip6 saddr . ip6 daddr @cut6 drop
    jump loss
  }
}";

/// The internet. Drop its homes and hosts before it.
#[derive(Debug)]
pub struct Internet {
    core: Netns,
    prefix: String,
    sites: AtomicU8,
    dir: tempfile::TempDir,
}

/// A machine with a network namespace of its own.
#[derive(Debug)]
pub struct Host {
    netns: Netns,
    v4: Vec<Ipv4Addr>,
    v6: Option<Ipv6Addr>,
}

impl Host {
    /// Returns its network.
    pub fn netns(&self) -> &Netns {
        &self.netns
    }

    /// Returns its IPv4 addresses: the inner ones behind a NAT, and none in a home with IPv6 only.
    pub fn v4(&self) -> &[Ipv4Addr] {
        &self.v4
    }

    /// Returns its IPv6 address.
    pub fn v6(&self) -> Option<Ipv6Addr> {
        self.v6
    }

    /// Gives a public host this many further IPv6 addresses, and returns them.
    pub fn add_v6(&self, count: u16) -> Vec<Ipv6Addr> {
        let more = |own| (0..count).map(move |at| with_end(own, 0, at + 2));
        let added: Vec<Ipv6Addr> = self.v6.into_iter().flat_map(more).collect();
        self.netns.ip(&added.iter().map(|ip| format!("addr add {ip}/128 dev wan nodad")).collect::<Vec<_>>());
        added
    }
}

impl Internet {
    /// Creates an internet. Returns `None` and reports a skipped test if creating namespaces is not
    /// allowed.
    pub fn new() -> Option<Self> {
        static BUILT: AtomicU32 = AtomicU32::new(0);
        netns::clean_up_after_the_dead();
        let number = BUILT.fetch_add(1, Ordering::Relaxed);
        let prefix = format!("{}{}-{number}", netns::PREFIX, std::process::id());
        let has_nft = Command::new("nft").arg("--version").output().is_ok();
        let Some(core) = Netns::add(&format!("{prefix}-core")).filter(|_| has_nft) else {
            skipped("only root, with iproute2 and nftables, can build the networks of this test");
            return None;
        };
        core.forward();
        core.nft(CORE_RULES);
        let dir = tempfile::tempdir().expect("there is a directory for temporary files");
        Some(Self { core, prefix, sites: AtomicU8::new(0), dir })
    }

    /// Adds a public host with this many IPv4 addresses and one IPv6 address.
    pub fn public(&self, name: &str, addresses: u8) -> Host {
        let site = self.site();
        let netns = self.netns(name);
        let v4: Vec<Ipv4Addr> = (1..=addresses).map(|last| Ipv4Addr::new(62, site, 0, last)).collect();
        attach(&netns, &self.core, &Uplink { name, v4: &v4, gateway: CORE_V4, v6: Some(prefix6(site)) });
        netns.settle();
        Host { netns, v4, v6: Some(host6(site, 0, 1)) }
    }

    /// Adds a home with this many hosts behind a router of this kind. Returns `None` and reports a
    /// skipped test if a `upnp` home has no `miniupnpd`.
    pub fn home(&self, kind: Kind, hosts: u8) -> Option<Home> {
        Home::build(self, kind, hosts)
    }

    /// Adds a line between two hosts, in addition to their other links. Their addresses on it are
    /// [`Line::ENDS`]. Each host can have one at a time.
    pub fn line(&self, hosts: [&Host; 2], quality: Quality) -> Line {
        Line::lay(self, hosts, quality)
    }

    /// Drops all packets between these two addresses from now on.
    pub fn cut(&self, a: IpAddr, b: IpAddr) {
        self.set_cut("add", a, b);
    }

    /// Ends the effect of [`Self::cut`].
    pub fn heal(&self, a: IpAddr, b: IpAddr) {
        self.set_cut("delete", a, b);
    }

    /// Drops this many of ten thousand packets in the core at random: 0 to 9,999.
    pub fn lose(&self, of_ten_thousand: u32) {
        let rule = match of_ten_thousand {
            0 => String::new(),
            share => format!("add rule inet core loss numgen random mod 10000 < {share} drop\n"),
        };
        self.core.nft(&format!("flush chain inet core loss\n{rule}"));
    }

    fn set_cut(&self, verb: &str, a: IpAddr, b: IpAddr) {
        let set = if a.is_ipv4() { "cut4" } else { "cut6" };
        self.core.nft(&format!("{verb} element inet core {set} {{ {a} . {b}, {b} . {a} }}\n"));
    }

    fn netns(&self, name: &str) -> Netns {
        Netns::add(&format!("{}-{name}", self.prefix)).expect("the core could be made too")
    }

    /// Returns the number of a new site. Each site has a /16 network of its own.
    fn site(&self) -> u8 {
        self.sites.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn path(&self, name: &str) -> PathBuf {
        Path::new(self.dir.path()).join(name)
    }
}

/// The uplink of a site.
struct Uplink<'a> {
    /// The name of the link at the upper end.
    name: &'a str,
    v4: &'a [Ipv4Addr],
    gateway: &'a str,
    /// A /48 network that is routed to the site.
    v6: Option<Ipv6Addr>,
}

/// Creates a point-to-point link. It is called `wan` in `netns`, and has the name of the site in
/// `up`.
fn attach(netns: &Netns, up: &Netns, uplink: &Uplink<'_>) {
    let Uplink { name, v4, gateway, v6 } = uplink;
    let (here, there) = (netns.name(), up.name());
    netns::ip(&[format!("link add wan netns {here} type veth peer name {name} netns {there}")]);
    let mut above = vec![format!("link set {name} up"), format!("addr add {gateway}/32 dev {name}")];
    above.extend(v4.iter().map(|addr| format!("route add {addr}/32 dev {name}")));
    let mut below = vec!["link set wan up".to_owned()];
    below.extend(v4.iter().map(|addr| format!("addr add {addr}/32 dev wan")));
    if let Some(first) = v4.first() {
        below.push(format!("route add {gateway}/32 dev wan"));
        below.push(format!("route add default via {gateway} dev wan src {first}"));
    }
    if let Some(prefix) = v6 {
        above.push(format!("addr add fe80::1/64 dev {name} nodad"));
        above.push(format!("route add {prefix}/48 via fe80::2 dev {name}"));
        below.push("addr add fe80::2/64 dev wan nodad".to_owned());
        below.push(format!("addr add {}/128 dev wan nodad", with_end(*prefix, 0, 1)));
        below.push("route add default via fe80::1 dev wan".to_owned());
    }
    up.ip(&above);
    netns.ip(&below);
}

fn prefix6(site: u8) -> Ipv6Addr {
    Ipv6Addr::new(0x2a0e, site.into(), 0, 0, 0, 0, 0, 0)
}

fn host6(site: u8, net: u16, end: u16) -> Ipv6Addr {
    with_end(prefix6(site), net, end)
}

fn with_end(prefix: Ipv6Addr, net: u16, end: u16) -> Ipv6Addr {
    let [a, b, c, ..] = prefix.segments();
    Ipv6Addr::new(a, b, c, net, 0, 0, 0, end)
}
