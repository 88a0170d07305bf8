//! A server with a public address, and devices behind routers (NODE-90, NODE-91).

use cs_tests::internet::{Internet, Kind};
use cs_tests::real::skipped;

use crate::lab::Lab;
use crate::shell::{Shell, follow, invitation_in};

const GUIDE: &str = include_str!("../../crates/cs-node/manual/own-server.md");

#[test]
fn the_guide_sets_up_a_server_that_an_earlier_device_finds_too() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    if !std::path::Path::new("/etc/systemd/system").is_dir() {
        return skipped("systemd is not installed");
    }
    let (rented, home) = (internet.public("server", 1), internet.home(Kind::Sym, 2).unwrap());
    let server = Shell::new(&lab, "server", &rented);
    let [laptop, desktop] =
        [("laptop", 0), ("desktop", 1)].map(|(name, at)| Shell::new(&lab, name, &home.hosts()[at]));
    let shared = laptop.run(
        "mkdir notes photos && echo text >notes/a && echo picture >photos/b && cosync share notes --detach",
    );
    desktop.run(&format!("cosync join {} notes --detach", invitation_in(&shared).unwrap()));

    let outputs = follow(GUIDE, &[&server, &laptop, &desktop], |command| {
        // A later invitation would name the server too.
        if command.starts_with("cosync share") {
            desktop.until("cosync doctor net", "through 1 hub");
        }
        if command.starts_with("cosync accept") {
            desktop.until("cosync status", "laptop offers `photos`");
        }
    });
    assert!(outputs[0].contains("UDP 4040") && outputs[0].contains("TCP 443"), "{}", outputs[0]);
    assert!(server.run("cat units/cosync.service").contains("WantedBy=multi-user.target"));
    server.run("! command -v systemd-analyze || systemd-analyze verify units/cosync.service");
    desktop.until("cat photos/b", "picture");
    for space in ["notes", "photos"] {
        laptop.until(&format!("cosync safe -s {space} --json"), "\"files_kept\":1");
    }
}

/// TP-25: the NAT of the cloud does not send the server's datagrams back to it.
#[test]
fn servers_are_reached_from_a_network_that_blocks_udp_also_behind_the_nat_of_a_cloud() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let (rented, cloud) = (internet.public("server", 1), internet.home(Kind::Linux, 1).unwrap());
    cloud.expose();
    let office = internet.home(Kind::Block, 2).unwrap();
    let behind_nat = (&cloud.hosts()[0], format!("--external {}", cloud.outer().unwrap()));
    for (at, (host, option)) in [(&rented, String::new()), behind_nat].into_iter().enumerate() {
        let server = Shell::new(&lab, &format!("server{at}"), host);
        let work = Shell::new(&lab, &format!("work{at}"), &office.hosts()[at]);
        let served = server.run(&format!("cosync serve --room 1G --detach {option}"));
        work.run("mkdir notes && echo text >notes/a && cosync share notes --detach");
        work.run(&format!("cosync attach {} && cosync device recovery-key", invitation_in(&served).unwrap()));
        work.until("cosync safe --json", "\"files_kept\":1");
    }
}

#[test]
fn a_server_in_a_cloud_needs_its_public_address_and_is_passed_on() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let (cloud, home) = (internet.home(Kind::Dual, 1).unwrap(), internet.home(Kind::Port, 2).unwrap());
    cloud.expose();
    let server = Shell::new(&lab, "server", &cloud.hosts()[0]);
    let [laptop, desktop] =
        [("laptop", 0), ("desktop", 1)].map(|(name, at)| Shell::new(&lab, name, &home.hosts()[at]));
    let shared = laptop.run("mkdir notes && cosync share notes --detach");
    desktop.run(&format!("cosync join {} notes --detach", invitation_in(&shared).unwrap()));

    let served = server.run("cosync serve --room 1G --detach --no-port-mapping && cosync down");
    assert!(served.contains("no public IPv4 address") && served.contains("--external"), "{served}");
    let served =
        server.run(&format!("cosync serve --room 1G --detach --external {}", cloud.outer().unwrap()));
    let attached = laptop.run(&format!("cosync attach {}", invitation_in(&served).unwrap()));
    assert!(attached.contains("server keeps `notes`"), "{attached}");
    let id = server.run("cosync id");
    desktop.until("cosync net --json | sed 's/.*\"sessions\"//'", id.trim());
}

#[test]
fn keep_names_the_router_as_the_cause_and_works_by_a_code_once_the_server_is_a_hub() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let (rented, home) = (internet.public("server", 1), internet.home(Kind::Port, 1).unwrap());
    let (server, laptop) =
        (Shell::new(&lab, "server", &rented), Shell::new(&lab, "laptop", &home.hosts()[0]));
    let invited =
        laptop.run("mkdir notes && cosync share notes --detach >/dev/null && cosync invite --keeper");
    let keep = format!("cosync keep {} --room 1G --detach --timeout 1s", invitation_in(&invited).unwrap());
    let said = server.try_run(&keep).unwrap_err();
    assert!(said.contains("no public IPv4 address") && said.contains("cosync serve"), "{said}");

    let id = server.run("cosync up --detach --listen :4040 --role member >/dev/null 2>&1 && cosync id");
    laptop.run(&format!(
        "cosync down && cosync up --detach --bootstrap {}@{}:4040",
        id.trim(),
        rented.v4()[0]
    ));
    laptop.until("cosync doctor net", "does not serve as a hub");

    server.run("cosync down && cosync up --detach --role hub");
    laptop.run("cosync down && cosync up --detach");
    laptop.until("cosync doctor net", "through 1 hub");
    let invited = laptop.run("cosync invite --keeper");
    let code = invited.split_whitespace().skip_while(|word| *word != "keep").nth(1).unwrap();
    assert_eq!(code.len(), 11, "{invited}");
    server.run(&format!("cosync keep {code} --room 1G"));
}

#[test]
fn a_device_with_only_ipv6_joins_through_the_server_and_its_own_hub_stays_its_own() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = ["team", "other"].map(|name| (name, internet.public(name, 1)));
    let [team, other] = rented.each_ref().map(|(name, host)| Shell::new(&lab, name, host));
    let homes = [("lead", Kind::Port), ("reader", Kind::Six)]
        .map(|(name, kind)| (name, internet.home(kind, 1).unwrap()));
    let [lead, reader] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let attach = |server: &Shell| {
        format!("cosync attach {}", invitation_in(&server.run("cosync serve --room 1G --detach")).unwrap())
    };
    lead.run("mkdir notes && cosync share notes --detach");
    lead.run(&attach(&team));
    let invited = lead.run("cosync invite --read-only");
    reader.run(&format!("cosync join {} notes --detach", invitation_in(&invited).unwrap()));

    reader.run(&format!("{} --hub-only", attach(&other)));
    lead.run("echo later >notes/a");
    reader.until("cat notes/a", "later");
    let used = lead.run("cosync net");
    assert!(!used.contains(&other.run("cosync id")[..8]), "{used}");
}

/// NODE-148. The colleague never attaches, and knows the server only from the space.
#[test]
fn a_colleague_follows_the_host_name_of_the_server_starts_without_udp_and_loses_the_hub_with_the_space() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 2);
    let server = Shell::new(&lab, "server", &rented);
    let homes = ["lead", "ann"].map(|name| (name, internet.home(Kind::Port, 1).unwrap()));
    let [lead, ann] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let hosts = lab.folder("dns", &[]).join("hosts");
    let serve = |at: usize| {
        let address = rented.v4()[at];
        std::fs::write(&hosts, format!("{address} hub.test\n")).unwrap();
        server.run(&format!("cosync serve --room 1G --detach --host hub.test --listen {address}:4040"))
    };
    let up = format!("mount --bind {} /etc/hosts && cosync up --detach", hosts.display());
    let served = serve(0);
    lead.run(&format!("{up} && mkdir notes && cosync share notes"));
    let attached = lead.run(&format!("cosync attach {} --hub-only", invitation_in(&served).unwrap()));
    assert!(attached.contains("All devices of `notes` use it"), "{attached}");
    let invited = lead.run("cosync invite");
    ann.run(&format!("{up} && cosync join {} notes && cosync down", invitation_in(&invited).unwrap()));

    server.run("cosync down");
    serve(1);
    let chain = "add table inet f; add chain inet f out { type filter hook output priority 0; }";
    ann.run(&format!("nft '{chain}; add rule inet f out meta l4proto udp drop' && {up}"));
    lead.run("echo later >notes/a");
    ann.until("cat notes/a", "later");

    let refused =
        ann.try_run(&format!("cosync attach --forget {}", server.run("cosync id").trim())).unwrap_err();
    assert!(refused.contains("does not manage"), "{refused}");
    ann.run("nft flush ruleset");
    ann.until("cosync doctor lead", "directly");
    lead.run("cosync attach --forget server");
    ann.until("cosync net --json", "\"hubs\":[]");
}

/// NODE-12.
#[test]
fn the_configuration_of_a_server_reaches_a_device_that_only_joined_and_so_does_its_next_one() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = ["server", "spare"].map(|name| (name, internet.public(name, 1)));
    let [server, spare] = rented.each_ref().map(|(name, host)| Shell::new(&lab, name, host));
    let home = internet.home(Kind::Port, 2).unwrap();
    let [lead, ann] = [("lead", 0), ("ann", 1)].map(|(name, at)| Shell::new(&lab, name, &home.hosts()[at]));
    let id = spare.run("cosync up --detach --role hub --listen :4040 >/dev/null 2>&1 && cosync id");
    let relay = format!("{}@{}:4040", id.trim(), rented[1].1.v4()[0]);
    let served = server.run(&format!("cosync serve --room 1G --detach --relay {relay}"));
    lead.run(&format!(
        "mkdir notes && cosync share notes --detach && cosync attach {}",
        invitation_in(&served).unwrap()
    ));
    ann.run(&format!("cosync join {} notes --detach", invitation_in(&lead.run("cosync invite")).unwrap()));
    let uses_spare = format!("cosync net --json | grep -o '\"hubs\":[^]]*' | grep -c {} || true", id.trim());
    ann.until(&uses_spare, "1");

    server.run("cosync down && cosync config unset relays && cosync up --detach");
    ann.until(&uses_spare, "0");
}

/// NODE-151.
#[test]
fn a_private_server_admits_by_invitation_and_serves_a_stranger_only_once_it_is_public() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 1);
    let server = Shell::new(&lab, "server", &rented);
    let homes = ["lead", "ann", "stranger"].map(|name| (name, internet.home(Kind::Port, 1).unwrap()));
    let [lead, ann, stranger] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let served = server.run("cosync serve --room 1G --detach --private");
    assert!(served.contains("serves only attached devices"), "{served}");
    lead.run("mkdir notes && cosync share notes --detach");
    lead.run(&format!("cosync attach {}", invitation_in(&served).unwrap()));
    ann.run(&format!("cosync join {} notes --detach", invitation_in(&lead.run("cosync invite")).unwrap()));
    ann.until("cosync net --json", "\"allocated\"");

    let find = format!("cosync dht find {}", lead.run("cosync id").trim());
    let address = homes[0].1.outer().unwrap().to_string();
    ann.until(&find, &address);
    let id = server.run("cosync id");
    let up = format!("cosync up --detach --bootstrap {}@{}:4040", id.trim(), rented.v4()[0]);
    stranger.run(&up);
    stranger.until("cosync net --json", "\"refused\"");
    stranger.until("cosync doctor net || true", "does not serve this device");
    let found = stranger.run(&format!("{find} || true"));
    assert!(!found.contains(&address), "{found}");

    assert!(server.run("cosync serve --room 1G --public").contains("serves anybody"));
    stranger.run(&format!("cosync down && {up}"));
    stranger.until("cosync net --json", "\"allocated\"");
    stranger.until(&find, &address);
}

/// NODE-151.
#[test]
fn a_private_server_that_keeps_nothing_serves_the_members_and_guests_of_its_owner() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 1);
    let server = Shell::new(&lab, "server", &rented);
    let homes = ["lead", "ann", "guest"].map(|name| (name, internet.home(Kind::Port, 1).unwrap()));
    let [lead, ann, guest] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let served = server.run("cosync serve --room 1G --detach --private");
    lead.run("mkdir -p notes/open && echo text >notes/open/a && cosync share notes --detach");
    lead.run(&format!("cosync attach {} --hub-only", invitation_in(&served).unwrap()));
    for (shell, invite) in [(&ann, "cosync invite"), (&guest, "cosync invite --path open")] {
        shell.run(&format!("cosync join {} notes --detach", invitation_in(&lead.run(invite)).unwrap()));
        shell.until("cosync net --json", "\"allocated\"");
    }

    lead.run("cosync down");
    server.run("cosync down && cosync up --detach");
    guest.run("cosync down && cosync up --detach");
    guest.until("cosync net --json", "\"allocated\"");
}

/// NODE-152.
#[test]
fn a_member_with_a_public_address_is_a_hub_only_without_a_firewall_and_keeps_the_server() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let hosts = ["server", "open", "walled"].map(|name| (name, internet.public(name, 1)));
    let [server, open, walled] = hosts.each_ref().map(|(name, host)| Shell::new(&lab, name, host));
    let chain = "add table inet f; add chain inet f in { type filter hook input priority 0; }";
    walled.run(&format!("nft '{chain}; add rule inet f in iif != lo ct state new meta l4proto udp drop'"));
    let served = server.run("cosync serve --room 1G --detach");
    open.run("mkdir notes && cosync share notes --detach");
    open.run(&format!("cosync attach {} --hub-only", invitation_in(&served).unwrap()));
    walled.run(&format!("cosync join {} notes --detach", invitation_in(&open.run("cosync invite")).unwrap()));

    open.until("cosync net --json", "\"role\":\"hub-for-members\"");
    open.until("cosync net --json | grep -o '\"hubs\":[^]]*'", server.run("cosync id").trim());
    walled.until("cosync net --json", "\"filtering\":\"address-and-port-dependent\"");
    let net = walled.run("cosync net --json");
    assert!(net.contains("\"reachable\":false") && net.contains("\"role\":\"member\""), "{net}");
}

/// NODE-148, NODE-150.
#[test]
fn a_keeper_that_is_taken_out_is_no_hub_any_more_and_loses_its_session_when_it_is_revoked() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 1);
    let server = Shell::new(&lab, "server", &rented);
    let home = internet.home(Kind::Port, 1).unwrap();
    let lead = Shell::new(&lab, "lead", &home.hosts()[0]);
    let served = server.run("cosync serve --room 1G --detach");
    lead.run("mkdir notes && cosync share notes --detach");
    lead.run(&format!("cosync attach {}", invitation_in(&served).unwrap()));
    lead.until("cosync net --json", "\"why\":\"device\"");
    lead.run("cosync attach --forget server");
    lead.until("cosync net --json", "\"hubs\":[]");
    lead.run("cosync revoke server --yes --now");
    lead.until("cosync net --json", "\"sessions\":[]");
}
