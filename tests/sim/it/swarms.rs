//! Random worlds with fixed seeds, and the stored scripts. `cargo xtask sim` tries fresh seeds.

use std::fs;
use std::path::Path;
use std::time::Duration;

use cs_sim::{Feature, Generator, Outcome, Script, run, seeds};

/// Time limit for all members to become equal after the last fault.
const LIMIT: Duration = Duration::from_secs(600);

/// Runs worlds of a preset.
fn worlds(preset: &str, nodes: usize, steps: usize, seeds: impl Iterator<Item = u64>) -> Vec<Outcome> {
    let generator = Generator { features: Feature::preset(preset), nodes: Some(nodes), steps };
    assert!(generator.features.is_some(), "{preset} is not a preset");
    let outcome = |seed| {
        let replay =
            format!("cargo xtask sim --seed {seed} --nodes {nodes} --steps {steps} --{preset} --shrink");
        run(&generator.script(seed), LIMIT, false)
            .unwrap_or_else(|violation| panic!("{violation}\nreplay: {replay}"))
    };
    seeds.map(outcome).collect()
}

#[test]
fn a_printed_script_is_read_as_the_same_script() {
    for seed in 0..50 {
        let script = Generator { features: None, nodes: None, steps: 100 }.script(seed);
        assert_eq!(script.to_string().parse(), Ok(script));
    }
}

#[test]
fn a_script_may_be_saved_on_windows_and_its_mistakes_are_named() {
    assert_eq!("\u{feff}[1,2]\r\n[0,\"Rest\"]\r\n".parse::<Script>().unwrap().steps.len(), 1);
    for (action, why) in [
        (r#"{"Delete":{"node":0,"space":0,"path":"../f"}}"#, "`path` must be"),
        (r#"{"Delete":{"node":0,"space":0,"path":"f","all":true}}"#, "unknown field `all`"),
        (r#"{"Write":{"node":0,"space":0,"path":"f","len":9000000000}}"#, "`len` must be"),
        (r#"{"Ignore":{"node":0,"space":0,"path":"f","name":"*","is_listed":true}}"#, "`name` must be"),
    ] {
        let error = format!("[1,2]\n[0,{action}]").parse::<Script>().unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn equal_seeds_give_equal_worlds() {
    let outcomes = worlds("swarm", 4, 40, [1, 1, 2].into_iter());
    assert_eq!(outcomes[0], outcomes[1]);
    assert_ne!(outcomes[0].summary.trace, outcomes[2].summary.trace);
}

#[test]
#[cfg(feature = "long-tests")]
fn the_scripts_of_mended_faults_pass() {
    let mut failures = Vec::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts")).unwrap() {
        let file = entry.unwrap().path();
        let script: Script = fs::read_to_string(&file).unwrap().parse().unwrap();
        failures.extend(run(&script, LIMIT, false).err().map(|it| (file, it)));
    }
    assert_eq!(failures, []);
}

#[test]
#[cfg(feature = "long-tests")]
fn a_few_nodes_converge_after_random_faults() {
    worlds("swarm", 5, 50, seeds(12, 12));
}

/// With so few nodes, many faults hit the same node and the same file.
#[test]
#[cfg(feature = "long-tests")]
fn two_or_three_nodes_converge_after_many_random_faults() {
    worlds("swarm", 2, 150, seeds(12, 50));
    worlds("swarm", 3, 150, seeds(13, 50));
}

#[test]
#[cfg(feature = "long-tests")]
fn thirty_nodes_in_three_spaces_converge_after_partitions_crashes_and_churn() {
    worlds("swarm", 30, 200, seeds(1, 1));
}

/// NODE-39.
#[test]
#[cfg(feature = "long-tests")]
fn a_space_that_is_too_large_for_a_full_mesh_converges() {
    worlds("renames", 20, 30, seeds(1, 10));
}

#[test]
#[cfg(feature = "long-tests")]
fn machines_without_room_remove_only_replaced_versions_after_many_restores() {
    worlds("restores", 2, 150, seeds(4, 50));
    worlds("restores", 3, 150, seeds(4, 50));
}

#[test]
#[cfg(feature = "long-tests")]
fn edits_that_follow_renames_among_random_faults_are_not_lost() {
    worlds("renames", 3, 120, seeds(12, 100));
}

#[test]
#[cfg(feature = "long-tests")]
fn devices_that_rename_the_same_things_lose_none() {
    worlds("duels", 2, 0, seeds(200, 2_000));
    worlds("swaps", 2, 0, seeds(100, 2_000));
}

#[test]
#[cfg(feature = "long-tests")]
fn members_keep_their_edits_through_successions_among_random_faults() {
    worlds("successions", 5, 60, seeds(6, 100));
}

/// NODE-160 to NODE-162, NODE-164.
#[test]
#[cfg(feature = "long-tests")]
fn own_devices_share_later_folders_and_shut_one_out_among_random_faults() {
    let outcomes = worlds("own", 4, 50, seeds(6, 100));
    assert!(outcomes.iter().any(|it| it.done.contains("RevokeOwn")));
}

/// NODE-148 to NODE-150.
#[test]
#[cfg(feature = "long-tests")]
fn teams_keep_their_hubs_and_revocations_among_random_faults() {
    let outcomes = worlds("teams", 7, 50, seeds(10, 100));
    for action in ["AttachHub", "TakeOutHub", "InviteTeam"] {
        assert!(outcomes.iter().any(|it| it.done.contains(action)), "{action}");
    }
}

/// NODE-104, NODE-105.
#[test]
#[cfg(feature = "long-tests")]
fn linux_windows_and_macos_converge_and_change_nothing_that_they_cannot_hold() {
    worlds("systems", 3, 80, seeds(8, 100));
}

#[test]
#[cfg(feature = "long-tests")]
fn nodes_converge_after_rewinds_among_random_faults() {
    worlds("rewinds", 3, 100, seeds(12, 100));
}

#[test]
#[cfg(feature = "long-tests")]
fn what_is_called_safe_comes_back_and_rewinds_give_their_moment_among_all_actions() {
    let seeds = seeds(16, 200);
    let outcomes = worlds("backups", 8, 80, seeds.clone());
    let destroyed: usize = outcomes.iter().map(|it| it.destroyed).sum();
    let returns: usize = outcomes.iter().map(|it| it.returns).sum();
    assert!(destroyed.min(returns) >= seeds.count() / 3, "{destroyed} destroyed, {returns} rewinds");
}

/// NODE-123 to NODE-127.
#[test]
#[cfg(feature = "long-tests")]
fn what_is_called_backed_up_can_be_read_among_damage_revocations_and_recoveries() {
    backups_are_read("losses", 8, 80);
}

#[test]
#[cfg(feature = "long-tests")]
fn safe_means_recoverable_with_stores_that_are_slow_fail_and_lose_objects() {
    backups_are_read("stores", 6, 60);
}

fn backups_are_read(preset: &str, nodes: usize, steps: usize) {
    let seeds = seeds(12, 200);
    let readings: usize = worlds(preset, nodes, steps, seeds.clone()).iter().map(|it| it.readings).sum();
    assert!(readings >= seeds.count() / 6, "{readings} readings");
}

/// NODE-6.
#[test]
fn a_revoked_device_does_not_come_back_by_the_invitation_of_another_manager() {
    let script = r#"[1,3]
        [1500,{"Share":{"node":0,"space":0}}]
        [1500,{"Join":{"inviter":0,"node":1,"space":0,"means":"Invitation"}}]
        [1500,{"Join":{"inviter":0,"node":2,"space":0,"means":"Invitation"}}]
        [1500,"Rest"]
        [0,{"InviteTeam":{"node":1}}]
        [1500,{"Kill":{"node":1,"down_ms":20000}}]
        [1500,{"Revoke":{"node":0,"space":0,"who":2}}]
        [1500,{"ComeBack":{"node":2}}]"#;
    let outcome = run(&script.parse().unwrap(), LIMIT, false).unwrap();
    assert_eq!(outcome.skipped, []);
}
