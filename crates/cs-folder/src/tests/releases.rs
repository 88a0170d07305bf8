//! A worker removes an old version only after its release.

use super::harness::*;
use crate::*;

const YEAR_MS: u64 = 365 * 24 * 3600 * 1000;

/// Does all work, and returns the old versions that were reported.
fn run(worker: &mut Worker<MemVfs>) -> Vec<KeptId> {
    let mut kept = Vec::new();
    let mut note = |event| {
        if let Event::Kept { versions } = event {
            kept.extend(versions.iter().map(KeptVersion::id));
        }
    };
    while worker.step(YEAR_MS, &mut note) {}
    kept
}

fn write(worker: &mut Worker<MemVfs>, n: u8) -> Vec<KeptId> {
    let ((content, chunks), from) = (file(&[n]), cs_identity::SecretKey::from_bytes([1; 32]).node_id());
    worker.command(Command::apply(vec![(path("a"), content, vec![version(n)])]));
    worker.command(Command::WriteChunks {
        chunks: chunks.into_iter().map(|(id, it)| (from, id, it)).collect(),
    });
    run(worker)
}

/// Returns a worker without room, and its one old version.
fn with_old_version() -> (Worker<MemVfs>, Vec<KeptId>) {
    let mut folder = Peer::new(0).folder.take().expect("open");
    folder.set_kept_limit(KeptLimit::Bytes(0));
    let mut worker = Worker::new(folder, &mut drop);
    let kept = [1, 2].map(|n| write(&mut worker, n)).concat();
    assert_eq!(kept.len(), 1);
    (worker, kept)
}

fn bytes_after_years(worker: &mut Worker<MemVfs>) -> u64 {
    worker.expire(100 * YEAR_MS);
    worker.folder().kept_bytes()
}

#[test]
fn an_old_version_outlasts_all_limits_until_it_is_released() {
    let (mut worker, versions) = with_old_version();
    assert_eq!(bytes_after_years(&mut worker), 1);
    worker.command(Command::Release { versions });
    assert_eq!(bytes_after_years(&mut worker), 0);
}

#[test]
fn a_version_that_is_retained_needs_a_new_release() {
    for contents in [None, Some(vec![file(&[1]).0])] {
        let (mut worker, versions) = with_old_version();
        worker.command(Command::Release { versions: versions.clone() });
        worker.command(Command::Retain { contents });
        assert_eq!((bytes_after_years(&mut worker), run(&mut worker)), (1, versions));
    }
}

#[test]
fn released_versions_do_not_pile_up_between_two_expiries() {
    let (mut worker, mut versions) = with_old_version();
    for n in 3..20 {
        worker.command(Command::Release { versions });
        versions = write(&mut worker, n);
        assert_eq!(worker.folder().kept_bytes(), 2, "the new one, and the one that has a warning");
    }
}

/// Returns a worker that has started with 99 old versions, and how many of them it has reported.
fn restarted(stop: fn(Worker<MemVfs>, &MemVfs)) -> (Worker<MemVfs>, usize) {
    let mut peer = Peer::new(0);
    let mut worker = Worker::new(peer.folder.take().expect("open"), &mut drop);
    for n in 0..100 {
        let versions = write(&mut worker, n);
        worker.command(Command::Release { versions });
    }
    run(&mut worker);
    stop(worker, &peer.vfs);
    peer.restart();
    let mut worker = Worker::new(peer.folder.take().expect("open"), &mut drop);
    let reported = run(&mut worker).len();
    (worker, reported)
}

#[test]
fn a_start_reads_many_old_versions_only_after_a_kill_or_a_change() {
    assert_eq!(restarted(|worker, _| worker.close()).1, 0);
    assert_eq!(restarted(|worker, _| drop(worker)).1, 99);
    let lose_list = |worker: Worker<MemVfs>, vfs: &MemVfs| {
        worker.close();
        vfs.remove_all(&kept::list::kept_list());
    };
    assert_eq!(restarted(lose_list).1, 99);
}

#[test]
fn dormant_versions_wake_when_they_must_go_and_need_a_new_release() {
    let (mut worker, _) = restarted(|worker, _| worker.close());
    assert_eq!(bytes_after_years(&mut worker), 99);
    let versions = run(&mut worker);
    assert_eq!(versions.len(), 99);
    worker.command(Command::Release { versions });
    assert_eq!(bytes_after_years(&mut worker), 0);
}
