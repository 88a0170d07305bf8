//! Runs a random script in a simulated world, and repeats it exactly:
//! `sim --seed N --nodes N --steps N [--restores | --rewinds | --backups | --renames |
//! --losses | --stores | --successions | --systems] [--trace]`.
//! `--seeds N` runs that many scripts, with one seed after the other.

use cs_sim::{
    Script, backups, losses, renames, restores, rewinds, run, shrink, stores, successions, swarm, systems,
};
use data_encoding::HEXLOWER;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Makes a script from a seed and the numbers of nodes and steps.
type Maker = fn(u64, usize, usize) -> Script;

struct Args {
    seed: u64,
    seeds: u64,
    nodes: usize,
    steps: usize,
    /// The maker of the script, and the option that chose it.
    kind: (Maker, &'static str),
    trace: bool,
    shrink: bool,
}

fn parse(mut args: impl Iterator<Item = String>) -> Option<Args> {
    let mut parsed =
        Args { seed: 1, seeds: 1, nodes: 30, steps: 200, kind: (swarm, ""), trace: false, shrink: false };
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--seed" => parsed.seed = args.next()?.parse().ok()?,
            "--seeds" => parsed.seeds = args.next()?.parse().ok()?,
            "--nodes" => parsed.nodes = args.next()?.parse().ok()?,
            "--steps" => parsed.steps = args.next()?.parse().ok()?,
            "--restores" => parsed.kind = (restores, " --restores"),
            "--losses" => parsed.kind = (losses, " --losses"),
            "--stores" => parsed.kind = (stores, " --stores"),
            "--successions" => parsed.kind = (successions, " --successions"),
            "--systems" => parsed.kind = (systems, " --systems"),
            "--rewinds" => parsed.kind = (rewinds, " --rewinds"),
            "--backups" => parsed.kind = (backups, " --backups"),
            "--renames" => parsed.kind = (renames, " --renames"),
            "--trace" => parsed.trace = true,
            "--shrink" => parsed.shrink = true,
            _ => return None,
        }
    }
    (parsed.nodes > 0).then_some(parsed)
}

/// Time limit for all members to become equal after the last fault.
const LIMIT: Duration = Duration::from_secs(600);

fn main() -> ExitCode {
    let Some(args) = parse(std::env::args().skip(1)) else {
        eprintln!(
            "usage: sim [--seed N] [--seeds N] [--nodes N] [--steps N] [--restores | --rewinds | --backups | \
                 --losses | --stores | --successions | --systems | \
             --renames] [--trace] [--shrink]"
        );
        return ExitCode::from(2);
    };
    let failed = (args.seed..args.seed + args.seeds).filter(|seed| !passes(&args, *seed)).count() as u64;
    println!("{} passed, {failed} failed", args.seeds - failed);
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn passes(args: &Args, seed: u64) -> bool {
    let (kind, option) = args.kind;
    let script = kind(seed, args.nodes, args.steps);
    println!("seed {seed} nodes {} steps {}", args.nodes, args.steps);
    let begun = Instant::now();
    match run(&script, LIMIT, args.trace && !args.shrink) {
        Ok(outcome) => {
            let (virtually, really) = (outcome.summary.virtual_time, begun.elapsed());
            println!(
                "{} of {} actions carried out, {} events",
                outcome.done,
                script.steps.len(),
                outcome.summary.happened
            );
            if outcome.destroyed + outcome.returns > 0 {
                println!(
                    "{} safe devices destroyed, {} rewinds compared",
                    outcome.destroyed, outcome.returns
                );
            }
            println!("converged {:.1} s after the last fault", outcome.converged_after.as_secs_f64());
            let ratio = virtually.as_secs_f64() / really.as_secs_f64();
            println!(
                "{:.0} s of virtual time in {:.1} s: {ratio:.0} times real time",
                virtually.as_secs_f64(),
                really.as_secs_f64()
            );
            println!("trace {}", HEXLOWER.encode(&outcome.summary.trace));
            true
        }
        Err(violation) => {
            println!("FAILED: {violation}");
            if args.shrink {
                let fails_alike =
                    |less: &Script| run(less, LIMIT, false).is_err_and(|it| it.is_like(&violation));
                report(&shrink(&script, 400, fails_alike), args.trace);
            }
            println!(
                "replay: cargo xtask sim --seed {seed} --nodes {} --steps {}{option} --trace",
                args.nodes, args.steps
            );
            false
        }
    }
}

fn report(least: &Script, trace: bool) {
    println!("{} steps suffice:", least.steps.len());
    for step in &least.steps {
        println!("  {step}");
    }
    if let Err(violation) = run(least, LIMIT, trace) {
        println!("  {violation}");
    }
}
