//! Measures how costs grow: with the files of a folder, its past, its repositories, and the number of spaces.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use cs_tests::bench::{Failure, Metric};
use cs_tests::real::{Usage, fill};

use crate::cases::Bench;
use crate::inputs::{files_below, write_tree};
use crate::keepers::room;
use crate::pair::save;
use crate::steps::{Cost, Two};

/// Measures a tenth of the files, and then all.
pub(crate) fn tree(bench: &Bench) -> Result<(), Failure> {
    let files = bench.size(100_000, 5_000);
    let [tenth, all] = [tree_of(bench, files / 10)?, tree_of(bench, files)?];
    let metric = "CPU of the first sync for each file, against a tenth";
    Metric { row: &format!("{files} files"), metric, unit: "", goal: bench.goal(1.15) }
        .print(all / tenth / 10.0, None);
    Ok(())
}

/// Returns the processor time of the first sync.
fn tree_of(bench: &Bench, files: u64) -> Result<f64, Failure> {
    let (mut two, row) = (Two::start(bench)?, &format!("{files} files"));
    let print = |metric: &str, unit, goal: Option<f64>, ours| {
        Metric { row, metric, unit, goal: goal.and_then(|goal| bench.goal(goal)) }.print(ours, None);
    };
    let print_step = |name: &str, cpu_goal, cost: &Cost| {
        print(&format!("{name}: CPU"), "s", cpu_goal, cost.cpu);
        print(&format!("{name}: peak memory"), "MB", Some(250.0), cost.peak_mb);
        print(&format!("{name}: memory afterwards"), "MB", Some(100.0), cost.rest_mb);
        print(&format!("{name}: longest status"), "ms", Some(200.0), cost.status_ms);
    };
    let folder = two.folders[0].clone();
    write_tree(&folder.join("data"), files)?;
    let first = two.step(files, || two.share(""))?;
    print_step("first sync", None, &first);
    print("written by the receiver for each file", "kB", Some(7.0), first.written_mb[1] * 1e3 / files as f64);
    print("state for each file", "kB", Some(1.2), room(two.setups[1].home())? as f64 / 1e3 / files as f64);
    print_step("start", None, &two.restart(files)?);
    print_step("ls", None, &two.step(files, || run(&mut two.setups[0].client(&["ls"])))?);
    let rename = || {
        fs::rename(folder.join("data"), folder.join("archive"))?;
        two.until_gone("data")
    };
    print_step("rename of all", Some(first.cpu), &two.step(files, rename)?);
    Ok(first.cpu)
}

/// Compares a start after many edits with that of a fresh folder.
pub(crate) fn history(bench: &Bench) -> Result<(), Failure> {
    const FILES: u64 = 1_000;
    let (mut two, edits) = (Two::start(bench)?, bench.size(100_000, 5_000));
    let paths = write_tree(&two.folders[0], FILES)?;
    two.step(FILES, || two.share(""))?;
    let fresh = two.restart(FILES)?;
    for round in 0..edits / FILES {
        two.step(FILES, || {
            paths
                .iter()
                .try_for_each(|path| writeln!(File::options().append(true).open(path)?, "{round}"))?;
            two.scan()
        })?;
    }
    let (old, row) = (two.restart(FILES)?, &format!("1000 files after {edits} edits"));
    for (metric, unit, old, fresh) in
        [("CPU of a start", "s", old.cpu, fresh.cpu), ("memory", "MB", old.rest_mb, fresh.rest_mb)]
    {
        Metric { row, metric, unit, goal: bench.goal(1.5 * fresh) }.print(old, Some(("fresh", fresh)));
    }
    Ok(())
}

/// Compares the first sync of small repositories with that of the same files in plain directories.
pub(crate) fn repositories(bench: &Bench) -> Result<(), Failure> {
    let (one, count) = (bench.fresh("one")?, bench.size(200, 20));
    write_tree(&one, 10)?;
    for line in [
        "init",
        "add .",
        "-c user.name=u -c user.email=u@example.org -c maintenance.auto=false commit -m one",
    ] {
        run(Command::new("git")
            .args(line.split(' '))
            .current_dir(&one)
            .env("GIT_CONFIG_GLOBAL", "/dev/null"))?;
    }
    let cpu = || {
        let two = Two::start(bench)?;
        (0..count).try_for_each(|at| {
            run(Command::new("cp").arg("-r").args([&one, &two.folders[0].join(format!("r{at}"))]))
        })?;
        two.step(count * files_below(&one)?.len() as u64, || two.share("")).map(|cost| cost.cpu)
    };
    let ours = cpu()?;
    fs::rename(one.join(".git/HEAD"), one.join(".git/head"))?;
    fs::rename(one.join(".git"), one.join("plain"))?;
    let (plain, row) = (cpu()?, &format!("{count} repositories"));
    Metric { row, metric: "CPU", unit: "s", goal: bench.goal(2.0 * plain) }
        .print(ours, Some(("plain files", plain)));
    Ok(())
}

/// Saves notes while a large file syncs, and then moves its directory.
pub(crate) fn large_file(bench: &Bench) -> Result<(), Failure> {
    let (two, mib, outside) = (Two::start(bench)?, bench.size(1024, 64), bench.fresh("outside")?);
    let both = |name: &str| -> [PathBuf; 2] { two.folders.each_ref().map(|folder| folder.join(name)) };
    let (note, films, mut longest) = (both("note"), both("films"), 0_f64);
    fs::write(&note[0], "")?;
    two.step(1, || two.share(""))?;
    fill(&outside.join("large"), mib << 20, 1)?;
    two.step(2, || {
        fs::rename(&outside, &films[0])?;
        for number in (0..600).take_while(|_| !films[1].join("large").exists()) {
            // A file that changes without a pause is read less often.
            std::thread::sleep(Duration::from_secs(2));
            longest = longest.max(save(&note[0], &note[1], &number.to_string())?);
        }
        Ok(())
    })?;
    let moved = two.step(2, || {
        fs::rename(&films[0], &both("seen")[0])?;
        two.until_gone("films")
    })?;
    let row = &format!("a file of {mib} MiB");
    let print =
        |metric, unit, goal, ours| Metric { row, metric, unit, goal: bench.goal(goal) }.print(ours, None);
    print("slowest note meanwhile", "s", 0.5, longest);
    print(
        "read and written for a move",
        "MB",
        mib as f64 / 100.0,
        moved.read_mb + moved.written_mb.iter().sum::<f64>(),
    );
    Ok(())
}

/// Compares many idle spaces with one.
pub(crate) fn idle_spaces(bench: &Bench) -> Result<(), Failure> {
    let (count, seconds) = (bench.size(50, 5), bench.pick(120, 10));
    let idle = |count: u64| {
        let two = Two::start(bench)?;
        let share = |name: String| {
            write_tree(&two.folders[0].join(&name), 20)?;
            two.share(&name)
        };
        two.step(20 * count, || (0..count).map(|at| format!("s{at}")).try_for_each(share))?;
        let later = || -> Result<Usage, Failure> {
            std::thread::sleep(Duration::from_secs(seconds));
            Ok(two.usages()?[1])
        };
        let (before, after) = (later()?, later()?);
        let rate = |of: fn(&Usage) -> u64| of(&after).saturating_sub(of(&before)) as f64 / seconds as f64;
        Ok::<_, Failure>([after.thread_count as f64, rate(|it| it.wake_ups), rate(|it| it.written)])
    };
    let (row, metrics) =
        (&format!("{count} idle spaces"), [("threads", ""), ("wake-ups", "/s"), ("written", "B/s")]);
    for ((metric, unit), (one, many)) in metrics.into_iter().zip(idle(1)?.into_iter().zip(idle(count)?)) {
        Metric { row, metric, unit, goal: bench.goal(1.5 * one) }.print(many, Some(("one space", one)));
    }
    Ok(())
}

fn run(command: &mut Command) -> Result<(), Failure> {
    let done = command.stdout(Stdio::null()).output()?;
    done.status.success().then_some(()).ok_or_else(|| Failure::new(String::from_utf8_lossy(&done.stderr)))
}
