//! Random worlds. A failure prints its seed, and `cargo xtask sim` repeats it.

use cs_sim::sample_or_full;
use cs_sim::{
    Outcome, backups, losses, renames, restores, rewinds, run, stores, successions, swarm, systems,
};
use std::time::Duration;

/// Time limit for all members to become equal after the last fault.
const LIMIT: Duration = Duration::from_secs(600);

fn survives(seed: u64, nodes: usize, steps: usize) -> Outcome {
    match run(&swarm(seed, nodes, steps), LIMIT, false) {
        Ok(outcome) => outcome,
        Err(violation) => panic!(
            "{violation}\nreplay: cargo xtask sim --seed {seed} --nodes {nodes} --steps {steps} --trace"
        ),
    }
}

#[test]
fn equal_seeds_give_equal_worlds() {
    assert_eq!(survives(1, 4, 40), survives(1, 4, 40));
    assert_ne!(survives(1, 4, 40).summary.trace, survives(2, 4, 40).summary.trace);
}

#[test]
fn a_few_nodes_converge_after_random_faults() {
    for seed in 1..=12 {
        survives(seed, 5, 50);
    }
}

/// With so few nodes, many faults hit the same node and the same file.
#[test]
fn two_or_three_nodes_converge_after_many_random_faults() {
    for seed in 1..=sample_or_full(25, 100) {
        survives(seed, 2 + seed as usize % 2, 150);
    }
}

#[test]
fn thirty_nodes_in_three_spaces_converge_after_partitions_crashes_and_churn() {
    survives(1, 30, 200);
}

#[test]
fn machines_without_room_remove_only_replaced_versions_after_many_restores() {
    for seed in 1..=sample_or_full(8, 100) {
        let nodes = 2 + seed as usize % 2;
        if let Err(violation) = run(&restores(seed, nodes, 150), LIMIT, false) {
            let options = format!("--seed {seed} --nodes {nodes} --steps 150 --restores --trace");
            panic!("{violation}\nreplay: cargo xtask sim {options}");
        }
    }
}

#[test]
fn edits_that_follow_renames_among_random_faults_are_not_lost() {
    // In 1044, the deletion under the old name arrives before the copy under the new one.
    // In 163, it is applied while the copy still waits.
    for seed in (1..=sample_or_full(12, 100)).chain([163, 1044]) {
        if let Err(violation) = run(&renames(seed, 3, 120), LIMIT, false) {
            panic!(
                "{violation}\nreplay: cargo xtask sim --seed {seed} --nodes 3 --steps 120 --renames --trace"
            );
        }
    }
}

#[test]
fn members_keep_their_edits_through_successions_among_random_faults() {
    for seed in 1..=sample_or_full(6, 100) {
        if let Err(violation) = run(&successions(seed, 5, 60), LIMIT, false) {
            let options = format!("--seed {seed} --nodes 5 --steps 60 --successions --trace");
            panic!("{violation}\nreplay: cargo xtask sim {options}");
        }
    }
}

/// NODE-104, NODE-105.
#[test]
fn linux_windows_and_macos_converge_and_change_nothing_that_they_cannot_hold() {
    for seed in 1..=sample_or_full(8, 100) {
        if let Err(violation) = run(&systems(seed, 3, 80), LIMIT, false) {
            let options = format!("--seed {seed} --nodes 3 --steps 80 --systems --trace");
            panic!("{violation}\nreplay: cargo xtask sim {options}");
        }
    }
}

#[test]
fn nodes_converge_after_rewinds_among_random_faults() {
    for seed in 1..=sample_or_full(12, 100) {
        if let Err(violation) = run(&rewinds(seed, 3, 100), LIMIT, false) {
            panic!(
                "{violation}\nreplay: cargo xtask sim --seed {seed} --nodes 3 --steps 100 --rewinds --trace"
            );
        }
    }
}

#[test]
fn what_is_called_safe_comes_back_and_rewinds_give_their_moment_among_all_actions() {
    let (seeds, mut destroyed, mut returns) = (sample_or_full(16, 200), 0, 0);
    // In world 304, a device that is alone rewinds to content that it no longer has.
    for seed in (1..=seeds).chain([304]) {
        let outcome = run(&backups(seed, 8, 80), LIMIT, false).unwrap_or_else(|violation| {
            panic!(
                "{violation}\nreplay: cargo xtask sim --seed {seed} --nodes 8 --steps 80 --backups --trace"
            )
        });
        (destroyed, returns) = (destroyed + outcome.destroyed as u64, returns + outcome.returns as u64);
    }
    assert!(destroyed >= seeds / 3 && returns >= seeds / 3, "{destroyed} destroyed, {returns} rewinds");
}

/// NODE-123 to NODE-127.
#[test]
fn what_is_called_backed_up_can_be_read_among_damage_revocations_and_recoveries() {
    let (seeds, mut readings) = (sample_or_full(12, 200), 0);
    // In 157, two hosts pass on the same edit of a guest. In 200, two recoveries fork the key's log.
    // In 373, a revocation makes the epoch void that has sealed some chunks.
    // In 468, a conflict changes a guest's file on a host that stands by.
    for (seed, steps) in (1..=seeds).map(|seed| (seed, 80)).chain([157, 200, 373, 468].map(|seed| (seed, 50)))
    {
        let outcome = run(&losses(seed, 8, steps), LIMIT, false).unwrap_or_else(|violation| {
            panic!("{violation}\nreplay: cargo xtask sim --seed {seed} --nodes 8 --steps {steps} --losses --trace")
        });
        readings += outcome.readings as u64;
    }
    assert!(readings >= seeds / 6, "{readings} readings");
}

#[test]
fn safe_means_recoverable_with_stores_that_are_slow_fail_and_lose_objects() {
    let (seeds, mut readings) = (sample_or_full(12, 200), 0);
    for seed in 1..=seeds {
        let outcome = run(&stores(seed, 6, 60), LIMIT, false).unwrap_or_else(|violation| {
            panic!("{violation}\nreplay: cargo xtask sim --seed {seed} --nodes 6 --steps 60 --stores --trace")
        });
        readings += outcome.readings as u64;
    }
    assert!(readings >= seeds / 6, "{readings} readings");
}
