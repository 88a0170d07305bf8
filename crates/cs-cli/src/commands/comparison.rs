//! `cosync join` with a folder that holds files: shows what happens to them, and asks about files
//! that differ.

use std::io::{BufRead, Write};
use std::path::Path;
use std::time::Duration;

use cs_client::Node;
use cs_proto::api::{Comparison, Ours, Problem, ProblemCode, Reply, Request};

use crate::client::Client;
use crate::commands::args::Choice;
use crate::system::Signals;
use crate::text::input::question;
use crate::text::live::Live;
use crate::text::show::comparison::summary;

/// How often the command asks how much of the folder has been compared.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// Decides about files that differ: by `--keep`, by a question if a person is at the terminal, or
/// by keeping both.
pub(crate) fn ours(choice: Option<Choice>, yes: bool) -> Ours {
    match choice {
        Some(Choice::Theirs) => Ours::Theirs,
        Some(Choice::Mine) => Ours::Mine,
        None if !yes && question::is_at_terminal() => Ours::Ask,
        None => Ours::Keep,
    }
}

pub(crate) fn holds_files(folder: &Path) -> bool {
    std::fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some())
}

/// Returns what happens to files that differ.
pub(crate) fn outcome(ours: Ours) -> &'static str {
    match ours {
        Ours::Theirs => "The space's versions replace them. Yours stay among the old versions for a while.",
        Ours::Mine => "Your versions replace the space's, on all devices.",
        _ => "Both versions are kept: `cosync conflicts` lists them.",
    }
}

/// Waits until the folder is compared, and shows what happens to its files. Files that differ are
/// decided by `ours`, or by the user.
pub(crate) async fn settle(
    client: &Client,
    live: &mut Live,
    line: &Node,
    space: &str,
    ours: Ours,
) -> Result<(), Problem> {
    let named = || Some(space.to_owned());
    let comparison = loop {
        let Reply::Comparison(comparison) = line.ask(Request::Comparison { space: named() }).await? else {
            return Ok(());
        };
        if comparison.is_complete {
            break comparison;
        }
        live.show("comparing the files that are here with those of the space");
        tokio::time::sleep(LOOK_INTERVAL).await;
    };
    live.clear();
    let answer = if comparison.differ > 0 && ours == Ours::Ask {
        answer(line, comparison).await
    } else {
        let what = if comparison.differ == 0 { "" } else { outcome(ours) };
        let text = summary(&comparison) + what;
        if !text.is_empty() {
            client.out.note(text.trim_end());
        }
        Some(if ours == Ours::Ask { Ours::Keep } else { ours })
    };
    // Without an answer, keeping both loses nothing.
    let ours = answer.unwrap_or(Ours::Keep);
    line.ask(Request::SettleComparison { space: named(), ours }).await?;
    answer.map(drop).ok_or_else(|| {
        Problem::new(
            ProblemCode::Failed,
            "There was no answer, so both versions of the files that differ are kept. You have joined the space.",
            "`cosync conflicts` lists them, and `cosync conflicts resolve --all --keep mine|theirs` decides.",
        )
    })
}

/// Asks the user. Returns `None` if a signal ends the command first.
async fn answer(line: &Node, comparison: Comparison) -> Option<Ours> {
    let mut signals = Signals::catch().ok()?;
    // Reading from the terminal blocks its thread, which ends with the process.
    let asked = tokio::task::spawn_blocking(move || ask(&comparison));
    let ours = tokio::select! {
        ours = asked => ours.ok(),
        _ = signals.next() => return None,
    };
    if !line.is_embedded() {
        // The handlers above have disabled the default action of the signals, so this task must end
        // the process. If the node runs in this process, it handles the signals itself.
        tokio::spawn(async move {
            signals.next().await;
            std::process::exit(130)
        });
    }
    ours
}

fn ask(comparison: &Comparison) -> Ours {
    eprint!("{}", summary(comparison));
    loop {
        eprint!(
            "Keep [b]oth (the space's in the folder, yours as a conflict), [t]heirs alone, or [m]ine? [b] "
        );
        let _ = std::io::stderr().flush();
        let mut answer = String::new();
        // If nobody answers, keeping both loses nothing.
        if std::io::stdin().lock().read_line(&mut answer).unwrap_or(0) == 0 {
            eprintln!();
            return Ours::Keep;
        }
        match answer.trim().to_lowercase().as_str() {
            "" | "b" | "both" => return Ours::Keep,
            "t" | "theirs" => return Ours::Theirs,
            "m" | "mine" => return Ours::Mine,
            _ => eprintln!("Type b, t or m."),
        }
    }
}
