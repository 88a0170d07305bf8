//! What an administrator sees of a team, also through Debian's Prometheus.

use std::process::Command;

use cs_tests::internet::{Internet, Kind};
use cs_tests::real::skipped;

use crate::lab::Lab;
use crate::shell::{Shell, invitation_in};

const GUIDE: &str = include_str!("../../crates/cs-node/manual/team.md");

const METRICS: &str = "curl --silent --unix-socket .local/state/cosync/api.sock localhost/metrics";

/// Series on which each rule must fire after two hours, and healthy ones on which it must not.
const SERIES: [(&str, &str, &str); 7] = [
    ("cosync_device_seen_timestamp_seconds", "-700000+0x120", "0+60x120"),
    ("cosync_device_up", "1+0x120", "0+0x120"),
    ("cosync_device_lag_seconds", "0+60x120", "0+60x120"),
    ("cosync_device_needs_help", "1+0x120", "0+0x120"),
    ("cosync_team_indicator", "2+0x120", "1+0x120"),
    ("cosync_team_indicator_target", "1+0x120", "1+0x120"),
    ("cosync_relay_dropped_datagrams_total", "0+6000x120", "5+0x120"),
];

fn rules() -> &'static str {
    GUIDE.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap()
}

/// Returns a test for `promtool` in which each rule fires for the bad series alone.
fn test_of_rules() -> String {
    let series = SERIES.iter().flat_map(|(name, bad, good)| {
        [("bad", bad), ("good", good)].map(|(case, values)| {
            format!("  - {{series: '{name}{{case=\"{case}\"}}', values: '{values}'}}\n")
        })
    });
    let alerts = rules().lines().filter_map(|line| line.strip_prefix("  - alert: ")).map(|name| {
        format!("  - {{eval_time: 2h, alertname: {name}, exp_alerts: [{{exp_labels: {{case: bad}}}}]}}\n")
    });
    let (series, alerts) = (String::from_iter(series), String::from_iter(alerts));
    format!(
        "rule_files: [rules.yml]\ntests:\n- interval: 1m\n  input_series:\n{series}  alert_rule_test:\n{alerts}"
    )
}

#[test]
fn prometheus_reads_the_state_of_each_device_and_the_rules_of_the_guide_fire() {
    if ["prometheus", "promtool", "curl"].iter().any(|it| Command::new(it).arg("--version").output().is_err())
    {
        return skipped("prometheus or curl is not installed");
    }
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let rented = internet.public("server", 1);
    let server = Shell::new(&lab, "server", &rented);
    let homes = [("lead", Kind::Sym), ("ann", Kind::Block)]
        .map(|(name, kind)| (name, internet.home(kind, 1).unwrap()));
    let [lead, ann] = homes.each_ref().map(|(name, home)| Shell::new(&lab, name, &home.hosts()[0]));
    let served = server.run("cosync serve --room 1G --detach");
    lead.run("mkdir notes && echo text >notes/a && cosync share notes --detach --metrics 127.0.0.1:9464");
    lead.run(&format!("cosync attach {}", invitation_in(&served).unwrap()));
    ann.run(&format!("cosync join {} notes --detach", invitation_in(&lead.run("cosync invite")).unwrap()));
    lead.until(&format!("{METRICS} | grep ^cosync_device_complete"), "name=\"ann\"} 1");
    for shell in [&lead, &server] {
        shell.until(&format!("{METRICS} | grep '^cosync_team_devices{{'"), "} 2");
        shell.until(&format!("{METRICS} | grep ^cosync_team_devices_counted"), "} 2");
        shell.run(&format!("{METRICS} | grep '^cosync_team_indicator{{'"));
    }
    lead.until(&format!("{METRICS} | grep ^cosync_device_up"), "name=\"server\"} 1");
    lead.until(&format!("{METRICS} | grep ^cosync_device_seen_timestamp_seconds"), "name=\"server\"}");
    server.until(&format!("{METRICS} | grep ^cosync_device_complete"), "name=\"ann\"} 1");
    server.run(&format!("{METRICS} | grep '^cosync_relayed_bytes_total.* [1-9]'"));
    for shell in [&lead, &server] {
        shell.run(&format!("{METRICS} | promtool check metrics"));
    }
    let all = lead.run(METRICS);
    let names = Vec::from_iter(all.lines().filter_map(|line| line.split(['{', ' ']).next()));
    assert_eq!(SERIES.iter().find(|(name, ..)| !names.contains(name)), None, "{all}");

    let config = "global: {scrape_interval: 1s}\nrule_files: [rules.yml]\n\
                  scrape_configs: [{job_name: cosync, static_configs: [{targets: ['127.0.0.1:9464']}]}]\n";
    lab.folder("lead", &[("rules.yml", rules()), ("test.yml", &test_of_rules()), ("config.yml", config)]);
    lead.run("promtool test rules test.yml");
    lead.run(
        "timeout 60 prometheus --config.file config.yml --storage.tsdb.path data \
         --web.listen-address 127.0.0.1:9090 >log 2>&1 & echo $! >pid",
    );
    lead.until("promtool query instant http://127.0.0.1:9090 'cosync_device_up{name=\"ann\"}'", "=> 1");
    lead.run("kill $(cat pid)");
}

/// NODE-29.
#[test]
fn the_logs_of_all_name_the_full_disk_of_a_colleague() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let home = internet.home(Kind::Port, 2).unwrap();
    let [lead, ann] = [("lead", 0), ("ann", 1)].map(|(name, at)| Shell::new(&lab, name, &home.hosts()[at]));
    let invited =
        lead.run("mkdir notes && head -c 3000000 /dev/urandom >notes/a && cosync share notes --detach");
    let small = "mkdir disk && mount -t tmpfs -o size=1M none disk";
    ann.run(&format!("{small} && cosync join {} disk/notes --detach", invitation_in(&invited).unwrap()));
    lead.until("cosync logs --all | grep -w ann", "The disk of the folder is full.");
}
