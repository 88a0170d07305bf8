//! Stand-ins for the public servers of `--internet`: nodes of libtorrent and of the crate `mainline`,
//! and coturn for STUN.

use std::io::{BufRead, BufReader};
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cs_tests::internet::{Host, Internet};
use cs_tests::real::{PYTHON, libtorrent_version, skipped, until};
use cs_transport::stun::binding_request;
use mainline::Dht;

use crate::lab::{LIMIT, Lab};

/// The servers. They end when this is dropped.
pub(crate) struct Public {
    children: Vec<Child>,
    host: Host,
    v6: Vec<Ipv6Addr>,
}

impl Public {
    /// Starts the servers. Returns `None` and reports a skipped test if a program is missing.
    pub(crate) fn start(internet: &Internet, lab: &Lab) -> Option<Self> {
        let has_coturn =
            Command::new("turnserver").arg("--version").output().is_ok_and(|it| it.status.success());
        if libtorrent_version().is_none() || !has_coturn {
            skipped("python3-libtorrent or coturn is not installed");
            return None;
        }
        let host = internet.public("public", 5);
        let mut public = Self { children: Vec::new(), v6: host.add_v6(5), host };
        let v6: Vec<String> = public.v6.iter().map(ToString::to_string).collect();
        let addresses: Vec<String> = public.host.v4().iter().map(ToString::to_string).collect();
        let dir = lab.folder("coturn", &[("conf", "")]);
        public.children = public.host.netns().enter(|| {
            let mut stun = Command::new("turnserver");
            stun.current_dir(dir).args([
                "-c",
                "./conf",
                "-L",
                &addresses[0],
                "-L",
                &addresses[1],
                "--stun-only",
            ]);
            stun.args([
                "--no-cli",
                "--no-tls",
                "--no-dtls",
                "--log-file",
                "stdout",
                "--pidfile",
                "pid",
                "--userdb",
                "db",
            ]);
            let stun = stun.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
            // Each family has nodes of its own, so no item passes from one DHT to the other.
            let dht = |addresses: &[String]| {
                let mut dht = Command::new(PYTHON);
                dht.args(["-c", include_str!("bittorrent.py")]).args(addresses);
                dht.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
            };
            vec![stun, dht(&addresses), dht(&v6)]
        });
        for output in public.children.iter_mut().filter_map(|child| child.stdout.take()) {
            assert_eq!(BufReader::new(output).lines().next().unwrap().unwrap(), "ready");
        }
        let socket = public.host.netns().enter(|| UdpSocket::bind("0.0.0.0:0").unwrap());
        socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        let stun = SocketAddr::from((public.host.v4()[1], 3478));
        let answers =
            || socket.send_to(&binding_request([1; 12]), stun).and_then(|_| socket.recv(&mut [0; 500])).ok();
        assert!(until(LIMIT, answers).is_some(), "coturn does not come up");
        Some(public)
    }

    /// Returns the commands that make a device use these servers.
    pub(crate) fn settings(&self) -> String {
        let [first, second, ..] = self.host.v4() else { unreachable!("it has five addresses") };
        format!(
            "cosync config set internet-bootstrap {first}:6881 '[{}]:6881' && \
             cosync config set stun-servers {first}:3478 {second}:3478",
            self.v6[0]
        )
    }
}

impl Drop for Public {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Starts a node of `mainline` at each address of a host. They end when they are dropped.
pub(crate) fn mainline_nodes(host: &Host) -> Vec<Dht> {
    let first = SocketAddr::from((host.v4()[0], 6881));
    let start = |ip| {
        let mut builder = Dht::builder();
        builder.server_mode().bind_address(ip).public_ip(ip).port(first.port());
        if first.ip() == ip {
            return builder.no_bootstrap().build().unwrap();
        }
        let node = builder.bootstrap(&[first]).build().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let has_joined = || runtime.block_on(node.clone().as_async().bootstrapped()).then_some(());
        assert!(until(LIMIT, has_joined).is_some(), "the nodes do not find each other");
        node
    };
    host.netns().enter(|| host.v4().iter().copied().map(start).collect())
}
