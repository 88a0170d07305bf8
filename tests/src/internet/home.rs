//! A home: hosts on a local network, with a router of some kind, and perhaps a carrier's NAT behind
//! it.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::rules::{Filtering, Mapping, Router, SIX_ONLY};
use super::{CORE_V4, Host, Internet, Netns, Uplink, attach, host6, prefix6};
use crate::real::{skipped, until};

/// The kind of router between a home and the internet. *Mapping* (how it chooses the outer port)
/// and *filtering* (which hosts may answer) are the terms of RFC 4787.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Mapping and filtering independent of the endpoint ("full cone").
    Full,
    /// Mapping independent, filtering by address ("restricted cone").
    Addr,
    /// Mapping independent, filtering by address and port ("port-restricted cone").
    Port,
    /// Plain Linux masquerading.
    Linux,
    /// A random port for each remote endpoint ("symmetric").
    Sym,
    /// The next port for each remote endpoint ("symmetric", and predictable).
    Seq,
    /// `Port` behind a carrier's NAT of the same kind.
    Cgn,
    /// `Port` behind a carrier's symmetric NAT.
    CgnSym,
    /// `Full`, and the outer address works from inside too.
    Hair,
    /// Nothing but TCP to port 443.
    Block,
    /// `Port` for IPv4, and IPv6 behind a firewall.
    Dual,
    /// IPv6 alone, behind a firewall.
    Six,
    /// `Port` with IGD, NAT-PMP and PCP.
    Upnp,
    /// `Upnp` behind a carrier's NAT.
    UpnpCgn,
    /// `Dual` with IGD, NAT-PMP and PCP.
    UpnpDual,
}

impl Kind {
    /// All kinds that differ without port mapping. `UpnpDual` is like `Dual` until its router is
    /// asked for a port.
    pub const ALL: [Self; 14] = [
        Self::Full,
        Self::Addr,
        Self::Port,
        Self::Linux,
        Self::Sym,
        Self::Seq,
        Self::Cgn,
        Self::CgnSym,
        Self::Hair,
        Self::Block,
        Self::Dual,
        Self::Six,
        Self::Upnp,
        Self::UpnpCgn,
    ];

    /// Returns the name in lowercase.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Returns whether its hosts have IPv4.
    pub fn has_v4(self) -> bool {
        self != Self::Six
    }

    /// Returns whether its hosts have IPv6.
    pub fn has_v6(self) -> bool {
        matches!(self, Self::Dual | Self::Six | Self::UpnpDual)
    }

    /// Returns whether its router maps ports on request.
    pub fn has_upnp(self) -> bool {
        matches!(self, Self::Upnp | Self::UpnpCgn | Self::UpnpDual)
    }

    fn hascarrier(self) -> bool {
        matches!(self, Self::Cgn | Self::CgnSym | Self::UpnpCgn)
    }

    fn router(self) -> Router {
        let mapping = match self {
            Self::Linux => Mapping::Masquerade,
            Self::Sym => Mapping::Random,
            Self::Seq => Mapping::Sequential,
            _ => Mapping::EndpointIndependent,
        };
        let filtering = match self {
            Self::Full | Self::Hair => Filtering::EndpointIndependent,
            Self::Addr => Filtering::Address,
            _ => Filtering::AddressAndPort,
        };
        let (hairpin, web_only) = (self == Self::Hair, self == Self::Block);
        Router { mapping, filtering, hairpin, web_only, upnp: self.has_upnp() }
    }

    fn carrier(self) -> Router {
        let mapping = if self == Self::CgnSym { Mapping::Random } else { Mapping::EndpointIndependent };
        let filtering = Filtering::AddressAndPort;
        Router { mapping, filtering, hairpin: false, web_only: false, upnp: false }
    }
}

/// Hosts on one local network, behind a router.
#[derive(Debug)]
pub struct Home {
    kind: Kind,
    /// Declared before the namespaces, so that it is dropped before its network is.
    daemon: Mutex<Option<Daemon>>,
    hosts: Vec<Host>,
    router: Netns,
    carrier: Option<Netns>,
    outer: Option<Ipv4Addr>,
    site: u8,
}

/// The carrier's own network (RFC 6598).
const CARRIER: (&str, Ipv4Addr) = ("100.64.0.1", Ipv4Addr::new(100, 64, 0, 2));

impl Home {
    pub(crate) fn build(internet: &Internet, kind: Kind, hosts: u8) -> Option<Self> {
        if kind.has_upnp() && Command::new("miniupnpd").arg("--version").output().is_err() {
            skipped("miniupnpd is not installed");
            return None;
        }
        let site = internet.site();
        let (name, outer) = (format!("{}{site}", kind.name()), Ipv4Addr::new(62, site, 0, 1));
        let router = internet.netns(&name);
        router.forward();
        let v6 = kind.has_v6().then(|| prefix6(site));
        let v4: &[Ipv4Addr] = if kind.has_v4() { &[outer] } else { &[] };
        let carrier = kind.hascarrier().then(|| {
            let carrier = internet.netns(&format!("isp{site}"));
            carrier.forward();
            attach(&carrier, &internet.core, &Uplink { name: &name, v4, gateway: CORE_V4, v6 });
            carrier.nft(&kind.carrier().rules(outer));
            attach(
                &router,
                &carrier,
                &Uplink { name: "lan", v4: &[CARRIER.1], gateway: CARRIER.0, v6: None },
            );
            carrier
        });
        let own = if carrier.is_some() { CARRIER.1 } else { outer };
        if carrier.is_none() {
            attach(&router, &internet.core, &Uplink { name: &name, v4, gateway: CORE_V4, v6 });
        }
        router.nft(&if kind.has_v4() { kind.router().rules(own) } else { SIX_ONLY.to_owned() });
        let mut home = Self {
            kind,
            daemon: Mutex::new(None),
            hosts: Vec::new(),
            router,
            carrier,
            outer: kind.has_v4().then_some(outer),
            site,
        };
        home.make_lan();
        home.hosts = (1..=hosts).map(|number| home.make_host(internet, &name, number)).collect();
        let inner = home.hosts.iter().map(Host::netns).chain(&home.carrier);
        inner.chain([&home.router]).for_each(Netns::settle);
        if kind.has_upnp() {
            home.daemon = Mutex::new(Some(Daemon::start(internet, &home, true)));
        }
        Some(home)
    }

    /// Returns the kind of its router.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns its hosts.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Returns its outer IPv4 address; `None` in a home with IPv6 only.
    pub fn outer(&self) -> Option<Ipv4Addr> {
        self.outer
    }

    /// Returns the outer addresses of its first host, of IPv4 and IPv6.
    pub fn seen_as(&self) -> Vec<IpAddr> {
        let v6 = self.hosts.first().and_then(Host::v6).map(IpAddr::V6);
        self.outer.map(IpAddr::V4).into_iter().chain(v6).collect()
    }

    /// Makes the router forget all mappings and get another outer address. Only for homes with
    /// Linux masquerading, whose other rules have no state.
    ///
    /// # Panics
    /// For homes of other kinds.
    pub fn renumber(&mut self, internet: &Internet) {
        assert_eq!(self.kind, Kind::Linux, "others do not forget");
        let (Some(old), name) = (self.outer, format!("{}{}", self.kind.name(), self.site)) else { return };
        let [a, b, c, d] = old.octets();
        let new = Ipv4Addr::new(a, b, c + 1, d);
        internet
            .core
            .ip(&[format!("route add {new}/32 dev {name}"), format!("route del {old}/32 dev {name}")]);
        self.router.ip(&[
            format!("addr add {new}/32 dev wan"),
            format!("route replace default via {CORE_V4} dev wan src {new}"),
            format!("addr del {old}/32 dev wan"),
        ]);
        self.outer = Some(new);
    }

    /// Restarts the router's service for port mapping without its state. `natpmp` sets whether it
    /// then supports PCP and NAT-PMP too.
    ///
    /// # Panics
    /// If there is no such service.
    pub fn restart_upnp(&self, internet: &Internet, natpmp: bool) {
        let mut daemon = self.daemon.lock().unwrap_or_else(PoisonError::into_inner);
        assert!(daemon.take().is_some(), "there is such a service");
        self.router.nft("flush chain inet home upnp_pre\nflush chain inet home upnp_forward\n");
        *daemon = Some(Daemon::start(internet, self, natpmp));
    }

    /// Forwards all ports of the router to the first host, as clouds do for their machines.
    pub fn expose(&self) {
        let host = self.hosts()[0].v4()[0];
        self.router()
            .nft(&format!("insert rule inet home pre iifname wan meta nfproto ipv4 dnat ip to {host}"));
    }

    /// Forwards one TCP port of the router to the same port of a host.
    pub fn forward(&self, port: u16, host: Ipv4Addr) {
        let rule = format!("iifname wan meta nfproto ipv4 tcp dport {port} dnat ip to {host}");
        self.router.nft(&format!("insert rule inet home pre {rule}"));
    }

    /// Limits what the home sends to this many bytes a second. A packet that would wait for more
    /// than 100 ms is lost.
    pub fn limit_upload(&self, rate: u64) {
        self.router.tc(&format!("qdisc replace dev wan root tbf rate {rate}bps burst 64k latency 100ms\n"));
    }

    /// Returns the number of entries in the router's table of connections.
    pub fn connections(&self) -> Option<u64> {
        let count = self.router.enter(|| fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count"));
        count.ok()?.trim().parse().ok()
    }

    /// Returns its router, for a test that runs a service there.
    pub fn router(&self) -> &Netns {
        &self.router
    }

    /// Returns the inner address of the router.
    pub fn gateway(&self) -> Ipv4Addr {
        Ipv4Addr::new(192, 168, self.site, 1)
    }

    fn make_lan(&self) {
        let mut lines = vec!["link add lan type bridge".to_owned(), "link set lan up".to_owned()];
        if self.kind.has_v4() {
            lines.push(format!("addr add {}/24 dev lan", self.gateway()));
        }
        if self.kind.has_v6() {
            lines.push(format!("addr add {}/64 dev lan nodad", host6(self.site, 1, 1)));
        }
        self.router.ip(&lines);
    }

    fn make_host(&self, internet: &Internet, name: &str, number: u8) -> Host {
        let netns = internet.netns(&format!("{name}h{number}"));
        let (here, router, port) = (netns.name(), self.router.name(), format!("port{number}"));
        super::netns::ip(&[format!("link add eth0 netns {here} type veth peer name {port} netns {router}")]);
        self.router.ip(&[format!("link set {port} master lan up")]);
        let v4 = self.kind.has_v4().then(|| Ipv4Addr::new(192, 168, self.site, number + 1));
        let v6 = self.kind.has_v6().then(|| host6(self.site, 1, u16::from(number) + 1));
        let mut lines = vec!["link set eth0 up".to_owned()];
        if let Some(v4) = v4 {
            lines.push(format!("addr add {v4}/24 dev eth0"));
            lines.push(format!("route add default via {}", self.gateway()));
        }
        if let Some(v6) = v6 {
            lines.push(format!("addr add {v6}/64 dev eth0 nodad"));
            lines.push(format!("route add default via {}", host6(self.site, 1, 1)));
        }
        netns.ip(&lines);
        Host { netns, v4: v4.into_iter().collect(), v6 }
    }
}

/// A real `miniupnpd` on the router, with IGD, NAT-PMP and PCP.
#[derive(Debug)]
struct Daemon(Child);

impl Daemon {
    fn start(internet: &Internet, home: &Home, natpmp: bool) -> Self {
        let name = home.router.name();
        let path = |suffix: &str| internet.path(&format!("{name}.{suffix}"));
        let natpmp = if natpmp { "yes" } else { "no" };
        let lan = format!("192.168.{}.0/24", home.site);
        let config = format!(
            "ext_ifname=wan\nlistening_ip=lan\nhttp_port=0\nenable_natpmp={natpmp}\nenable_upnp=yes\nsecure_mode=yes\n\
             system_uptime=yes\nnotify_interval=30\nmin_lifetime=2\nmax_lifetime=86400\n\
             uuid=00000000-0000-4000-8000-{:012x}\n\
             upnp_table_name=home\nupnp_nat_table_name=home\nupnp_forward_chain=upnp_forward\n\
             upnp_nat_chain=upnp_pre\nupnp_nat_postrouting_chain=upnp_post\n\
             allow 1024-65535 {lan} 1024-65535\ndeny 0-65535 0.0.0.0/0 0-65535\n",
            home.site
        );
        fs::write(path("conf"), config).expect("the directory is there");
        let log = fs::File::create(path("log")).expect("the directory is there");
        let (errors, log) = (log.try_clone().expect("it was opened just now"), log);
        let child = home.router.enter(|| {
            let mut command = Command::new("miniupnpd");
            command.arg("-d").arg("-f").arg(path("conf")).arg("-P").arg(path("pid"));
            command.stdin(Stdio::null()).stdout(log).stderr(errors).spawn().expect("it is installed")
        });
        let told = || fs::read_to_string(path("log")).ok().filter(|log| log.contains("HTTP listening"));
        let ready = until(Duration::from_secs(20), told);
        assert!(ready.is_some(), "miniupnpd: {}", fs::read_to_string(path("log")).unwrap_or_default());
        Self(child)
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // Fails only if it has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
