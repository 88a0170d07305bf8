//! Measures real nodes with real folders from outside, and Syncthing, rsync and restic if installed.
//!
//! Prints one JSON object for each row on standard output, and progress on standard error.
//! Everything runs on loopback or in network namespaces. Files are in a directory on a real disk,
//! which is removed at the end.

mod bucket;
mod cases;
mod cosync;
mod documents;
mod growth;
mod hub;
mod inputs;
mod keepers;
mod pair;
mod rsync;
mod scale;
mod sources;
mod steps;
mod syncthing;
mod transfers;

use std::process::ExitCode;

use cases::{Bench, CASES};
use cs_tests::bench::Failure;

/// The command line.
#[derive(Debug, Default)]
struct Args {
    is_quick: bool,
    only: Option<String>,
    is_alone: bool,
    runs: Option<u64>,
    size: Option<u64>,
}

fn parse(mut args: impl Iterator<Item = String>) -> Option<Args> {
    let mut parsed = Args::default();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => parsed.is_quick = true,
            "--only" => parsed.only = Some(args.next()?),
            "--alone" => parsed.is_alone = true,
            "--runs" => parsed.runs = Some(args.next()?.parse().ok().filter(|runs| *runs > 0)?),
            "--size" => parsed.size = Some(args.next()?.parse().ok().filter(|size| *size >= 10)?),
            _ => return None,
        }
    }
    Some(parsed)
}

fn main() -> ExitCode {
    let Some(args) = parse(std::env::args().skip(1)) else {
        eprintln!("usage: bench-product [--quick] [--alone] [--runs N] [--size N] [--only NAME]");
        eprintln!("  --quick   small folders; their rows have no goal");
        eprintln!("  --alone   without Syncthing, rsync and restic");
        eprintln!("  --runs    how often each transfer is repeated");
        eprintln!("  --size    the files, edits, repositories, MiB or spaces of the last five cases");
        eprintln!("  --only    one of: {}", CASES.map(|(name, _)| name).join(", "));
        return ExitCode::from(2);
    };
    match run(&args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("bench-product: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> Result<(), Failure> {
    // Builds the binary now, so that the time does not count.
    eprintln!("{}", cs_tests::real::cosync().display());
    let bench = Bench::new(args.is_quick, args.is_alone, args.runs, args.size)?;
    let chosen = |name: &str| args.only.as_ref().is_none_or(|only| only == name);
    let cases: Vec<_> = CASES.iter().filter(|(name, _)| chosen(name)).collect();
    if cases.is_empty() {
        return Err(Failure::new("no case has this name; --help lists them"));
    }
    for (name, case) in cases {
        eprintln!("{name}");
        case(&bench)?;
    }
    Ok(())
}
