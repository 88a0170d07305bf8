//! Runs random worlds on all cores, or one stored script. `README.md` explains the options.

mod options;
mod report;

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cs_sim::{Script, Violation, run, shrink};
use options::Options;
use report::Report;

/// The virtual time in which all members must become equal after the last fault.
const LIMIT: Duration = Duration::from_secs(600);

/// The most runs that shrinking one script takes.
const SHRINK_TRIES: usize = 300;

fn main() -> ExitCode {
    let options = match options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(why) => {
            eprintln!("{why}\n{}", options::usage());
            return ExitCode::from(2);
        }
    };
    // Traces of several worlds would mix.
    let threads = if options.traces { 1 } else { thread::available_parallelism().map_or(1, usize::from) };
    let search =
        Search { options, began: Instant::now(), begun: AtomicU64::new(0), report: Mutex::default() };
    thread::scope(|scope| (0..threads).for_each(|_| _ = scope.spawn(|| search.work())));
    let report = search.report.into_inner().expect("no thread panics with the lock");
    report.print(search.began.elapsed());
    if report.failed() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

struct Search {
    options: Options,
    began: Instant,
    /// The number of worlds that threads have taken.
    begun: AtomicU64,
    report: Mutex<Report>,
}

impl Search {
    fn work(&self) {
        let Options { generator, first_seed, seeds, script, .. } = &self.options;
        loop {
            let number = self.begun.fetch_add(1, Ordering::Relaxed);
            if number >= *seeds || self.is_over() {
                return;
            }
            self.try_world(
                &script.clone().unwrap_or_else(|| generator.script(first_seed.wrapping_add(number))),
            );
        }
    }

    fn is_over(&self) -> bool {
        self.began.elapsed() > self.options.time
    }

    fn try_world(&self, script: &Script) {
        let Options { generator, typed, shrinks, traces, .. } = &self.options;
        let seed = script.seed;
        let result = run(script, LIMIT, *traces && !shrinks);
        let is_new = self.report.lock().expect("no thread panics with the lock").add(
            script,
            &result,
            self.began.elapsed(),
        );
        let violation = match result {
            Ok(outcome) => {
                for action in outcome.skipped.iter().filter(|_| self.options.script.is_some()) {
                    println!("not possible: {action:?}");
                }
                let seconds = outcome.converged_after.as_secs_f64();
                return println!(
                    "seed {seed}: ok, {} events, in sync {seconds:.1} s after the last fault",
                    outcome.summary.happened
                );
            }
            Err(violation) => violation,
        };
        let mut text = format!("seed {seed}: FAILED: {violation}\n");
        if self.options.script.is_none() {
            text += &format!("  features: {:?}\n", generator.features(seed));
            text += &format!("  replay: cargo xtask sim --seed {seed}{typed} --shrink --trace\n");
        }
        print!("{text}");
        if *shrinks && is_new {
            self.print_shrunk(script, &violation);
        }
    }

    fn print_shrunk(&self, script: &Script, violation: &Violation) {
        let fails_alike =
            |less: &Script| !self.is_over() && run(less, LIMIT, false).is_err_and(|it| it.is_like(violation));
        let least = shrink(script, SHRINK_TRIES, fails_alike);
        let violation =
            run(&least, LIMIT, self.options.traces).expect_err("a script always ends in the same way");
        println!("\n# {}\n{least}", violation.to_string().replace('\n', " "));
    }
}
