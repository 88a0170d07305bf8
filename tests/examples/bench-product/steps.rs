//! Two nodes on loopback, and what each step of some work costs them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cs_proto::api::{Access, Request, SpaceState};
use cs_tests::bench::Failure;
use cs_tests::real::{Node, Setup, Usage, until_every};

use crate::cases::Bench;

const LIMIT: Duration = Duration::from_secs(2 * 3_600);

/// How often memory and `status` are sampled during a step.
const SAMPLE_EVERY: Duration = Duration::from_millis(250);

/// A sender and a receiver.
pub(crate) struct Two {
    pub(crate) setups: [Setup; 2],
    pub(crate) folders: [PathBuf; 2],
    nodes: Vec<Node>,
}

/// The cost of a step. Memory is that of the node that has more, without the program's own file.
#[derive(Default)]
pub(crate) struct Cost {
    /// The seconds of processor time of both.
    pub(crate) cpu: f64,
    pub(crate) peak_mb: f64,
    pub(crate) rest_mb: f64,
    /// What each has written to disks, and what both have read from files.
    pub(crate) written_mb: [f64; 2],
    pub(crate) read_mb: f64,
    /// The longest wait for `status`.
    pub(crate) status_ms: f64,
}

impl Two {
    pub(crate) fn start(bench: &Bench) -> Result<Self, Failure> {
        let work = bench.fresh("work")?;
        let setups = ["a", "b"].map(|name| Setup::new(work.join(name)));
        let nodes = vec![setups[0].up()?, setups[1].up()?];
        Ok(Self { setups, folders: [bench.fresh("from")?, bench.fresh("to")?], nodes })
    }

    /// Syncs a directory of the folders as a space.
    pub(crate) fn share(&self, dir: &str) -> Result<(), Failure> {
        let [from, to] = self.folders.each_ref().map(|folder| folder.join(dir));
        fs::create_dir_all(&to)?;
        Ok(self.nodes[1].join(&self.nodes[0].share(&from, Access::Write)?.invitation, &to)?)
    }

    pub(crate) fn usages(&self) -> Result<[Usage; 2], Failure> {
        let both = self.nodes[0].usage().zip(self.nodes[1].usage());
        both.map(Into::into).ok_or_else(|| Failure::new("a node has ended"))
    }

    /// Measures some work, until both nodes have this many files and are idle.
    pub(crate) fn step(
        &self,
        files: u64,
        work: impl FnOnce() -> Result<(), Failure> + Send,
    ) -> Result<Cost, Failure> {
        self.since(self.usages()?, files, work)
    }

    /// Measures a start of the receiver.
    pub(crate) fn restart(&mut self, files: u64) -> Result<Cost, Failure> {
        let [sender, _] = self.usages()?;
        self.nodes.remove(1).stop()?;
        self.nodes.push(self.setups[1].up()?);
        let cost = self.since([sender, Usage::default()], files, || Ok(()))?;
        let [_, own] = self.usages()?;
        Ok(Cost { cpu: own.cpu.as_secs_f64(), rest_mb: mb(own.anonymous), ..cost })
    }

    /// Waits until the receiver has lost a path.
    pub(crate) fn until_gone(&self, path: impl AsRef<Path>) -> Result<(), Failure> {
        let gone = until_every(SAMPLE_EVERY, LIMIT, || (!self.folders[1].join(&path).exists()).then_some(()));
        gone.ok_or_else(|| Failure::new("a rename does not arrive"))
    }

    /// Has the sender scan its folder, and waits for that.
    pub(crate) fn scan(&self) -> Result<(), Failure> {
        Ok(self.nodes[0].ask(&Request::Scan { space: None }).map(drop)?)
    }

    fn since(
        &self,
        before: [Usage; 2],
        files: u64,
        work: impl FnOnce() -> Result<(), Failure> + Send,
    ) -> Result<Cost, Failure> {
        /// A step ends after this many samples, in each of which the nodes took at most this many seconds.
        const CALM: (u32, f64) = (12, 0.025);
        let (mut cost, mut calm, begun) = (Cost::default(), 0, Instant::now());
        std::thread::scope(|scope| {
            let mut working = Some(scope.spawn(work));
            while calm < CALM.0 {
                if begun.elapsed() > LIMIT {
                    return Err(Failure::new("not everything arrives"));
                }
                if let Some(ended) = working.take_if(|it| it.is_finished()) {
                    ended.join().expect("the work does not panic")?;
                }
                std::thread::sleep(SAMPLE_EVERY);
                let (cpu, complete) = (cost.cpu, self.nodes.iter().filter(|it| cost.ask(it, files)).count());
                cost.note(before, self.usages()?);
                calm =
                    if working.is_none() && complete == 2 && cost.cpu - cpu < CALM.1 { calm + 1 } else { 0 };
            }
            Ok(cost)
        })
    }
}

impl Cost {
    /// Returns whether a node is up to date with this many files.
    fn ask(&mut self, node: &Node, files: u64) -> bool {
        let begun = Instant::now();
        let spaces = node.status().map(|status| status.spaces).unwrap_or_default();
        self.status_ms = self.status_ms.max(begun.elapsed().as_secs_f64() * 1e3);
        spaces.iter().filter(|it| it.state == SpaceState::UpToDate).map(|it| it.files).sum::<u64>() == files
    }

    fn note(&mut self, before: [Usage; 2], now: [Usage; 2]) {
        self.cpu = (now[0].cpu + now[1].cpu - before[0].cpu - before[1].cpu).as_secs_f64();
        self.rest_mb = mb(now[0].anonymous.max(now[1].anonymous));
        self.peak_mb = self.peak_mb.max(self.rest_mb);
        self.written_mb = [0, 1].map(|at| mb(now[at].written - before[at].written));
        self.read_mb = mb(now[0].read + now[1].read - before[0].read - before[1].read);
    }
}

fn mb(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
