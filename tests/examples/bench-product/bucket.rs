//! A backup to a bucket of SeaweedFS and its restore, compared with restic on the same server.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use cs_proto::api::{Access, Reply, Request};
use cs_tests::bench::{Failure, Metric};
use cs_tests::internet::Internet;
use cs_tests::real::{S3Server, Setup, compare, until_every};

use crate::cases::Bench;
use crate::inputs::Input;

/// A backup that takes longer counts as failed.
const LIMIT: Duration = Duration::from_secs(900);

/// The seconds and the requests of a backup, and then those of its restore.
type Costs = [[f64; 2]; 2];

pub(crate) fn beside_restic(bench: &Bench) -> Result<(), Failure> {
    let Some(internet) = Internet::new() else { return Ok(()) };
    let large = ("one large file, bucket", Input::Random(bench.pick(1 << 30, 1 << 26)));
    let small = ("small files, bucket", Input::Small { files: bench.pick(10_000, 1_000), bytes: 4096 });
    let has_restic = !bench.is_alone && Command::new("restic").arg("version").output().is_ok();
    let host = internet.public("host", 1);
    for (row, input) in [large, small] {
        let once = |system: fn(&S3Server, &Path, &Path, u64) -> Result<Costs, Failure>| {
            let (work, (from, files)) = (bench.fresh("work")?, input.write(bench)?);
            let server = S3Server::seaweedfs(host.netns(), &bench.fresh("work/server")?);
            server.map(|server| host.netns().enter(|| system(&server, &work, &from, files))).transpose()
        };
        let Some(ours) = once(cosync)? else { return Ok(()) };
        let theirs = if has_restic { once(restic)? } else { None };
        for (step, name) in ["backup", "restore"].into_iter().enumerate() {
            for (at, (what, unit, times)) in
                [("time", "s", 1.0), ("requests", "", 1.5)].into_iter().enumerate()
            {
                let peer = theirs.map(|costs| ("restic", costs[step][at]));
                let goal = peer.and_then(|(_, theirs)| bench.goal(times * theirs));
                Metric { row, metric: &format!("{name}: {what}"), unit, goal }.print(ours[step][at], peer);
            }
        }
    }
    Ok(())
}

fn cosync(server: &S3Server, work: &Path, from: &Path, files: u64) -> Result<Costs, Failure> {
    let (setup, folder, copy) = (Setup::new(work.join("state")), work.join("folder"), work.join("copy"));
    let (node, bucket) = (setup.up()?, ["s3://bench", "--endpoint", S3Server::ENDPOINT, "--plain-http"]);
    fs::create_dir(&folder)?;
    node.share(&folder, Access::Write)?;
    run(setup.client(&["attach"]).args(bucket))?;
    let Reply::RecoveryKey { key, .. } = node.ask(&Request::RecoveryKey)? else {
        return Err(Failure::new("no recovery key"));
    };
    let until_kept = |files| {
        let has_all = || match node.ask(&Request::Safe { space: None, path: None }) {
            Ok(Reply::Safe(safety)) => (safety.files_kept == files && safety.is_backed_up()).then_some(()),
            _ => None,
        };
        until_every(Duration::from_millis(200), LIMIT, has_all)
            .ok_or_else(|| Failure::new("the bucket does not get everything"))
    };
    // A new SeaweedFS takes 15 s to store its first content. For restic, `init` waits for that.
    fs::write(folder.join("first"), "first")?;
    until_kept(1)?;
    let backup = measure(server, || {
        fs::rename(from, folder.join("content"))?;
        until_kept(1 + files)
    })?;
    node.stop()?;
    let mut recover = Setup::new(work.join("spare")).command(&["recover", &key, "--at", "now"]);
    let restore = measure(server, || run(recover.arg(&copy).arg("--from").args(bucket)))?;
    compare(&folder, &copy)?
        .map_or(Ok([backup, restore]), |it| Err(Failure::new(format!("the copy differs: {it:?}"))))
}

/// Restores without its cache, as on a new machine.
fn restic(server: &S3Server, work: &Path, from: &Path, _files: u64) -> Result<Costs, Failure> {
    let restic = |cache: &str| {
        let mut command = Command::new("restic");
        command.env("RESTIC_PASSWORD", "bench").env("RESTIC_CACHE_DIR", work.join(cache));
        command.args(["-r", &format!("s3:{}/bench", S3Server::ENDPOINT)]);
        command
    };
    run(restic("cache").arg("init"))?;
    let backup = measure(server, || run(restic("cache").arg("backup").arg(from)))?;
    Ok([
        backup,
        measure(server, || {
            run(restic("spare").args(["restore", "latest", "--target"]).arg(work.join("copy")))
        })?,
    ])
}

fn measure(server: &S3Server, work: impl FnOnce() -> Result<(), Failure>) -> Result<[f64; 2], Failure> {
    let (before, begun) = (server.requests()?, Instant::now());
    work()?;
    Ok([begun.elapsed().as_secs_f64(), server.requests()? - before])
}

fn run(command: &mut Command) -> Result<(), Failure> {
    let done = command.envs(S3Server::KEYS).output()?;
    if done.status.success() { Ok(()) } else { Err(Failure::new(String::from_utf8_lossy(&done.stderr))) }
}
