//! `restore --at`, `restore --revoked` and `overwrites undo`: show what would change, ask, and change it.

use std::time::Duration;

use cs_client::Space;
use cs_proto::api::{
    Layout, Obstacle, PastEntry, PastQuery, PastSelection, Problem, ProblemCode, Request, Rewind, RewindStep,
    Rewound,
};
use cs_proto::build;
use serde_json::{Value, json};

use crate::client::Client;

use crate::commands::past::content::{in_order, obstacle_of, read};
use crate::commands::past::moments::NEWEST;
use crate::commands::past::{Pages, Skipped};
use crate::text::dialogue;
use crate::text::input::confirm;
use crate::text::input::moment::{exact, local};
use crate::text::live::{Live, patiently};
use crate::text::words::{count, now_ms, number, safe, size};

/// The most changes that are shown before the question.
const SHOWN: usize = 20;

/// The command ends after this time without progress. The node continues.
const PATIENCE: Duration = Duration::from_secs(30);

/// How a command makes its changes.
#[derive(Clone, Copy)]
pub(crate) struct Manner {
    pub(crate) yes: bool,
    pub(crate) dry_run: bool,
    /// Whether the changes of revoked devices are declined.
    pub(crate) declines: bool,
}

/// The words for the changes of a command.
struct Words {
    nothing: String,
    heading: String,
    question: &'static str,
    done: String,
}

impl Words {
    fn of(query: &PastQuery, declines: bool) -> Self {
        let at = local(if query.at_unix_ms == NEWEST { now_ms() } else { query.at_unix_ms });
        let question =
            if declines { "Decline these changes for good?" } else { "Make these changes on all devices?" };
        let (nothing, heading, done) = match query.select {
            PastSelection::Revoked => (
                "No change of a revoked device waits for a decision".to_owned(),
                "Left by revoked devices".to_owned(),
                if declines { "declined" } else { "accepted" }.to_owned(),
            ),
            _ => (
                format!("Everything is already as it was on {at}"),
                format!("Back to {at}"),
                format!("back as of {at}"),
            ),
        };
        Self { nothing, heading, question, done }
    }
}

pub(super) async fn run(client: &Client, mut pages: Pages, manner: Manner) -> Result<(), Problem> {
    // Edits become versions first, so that the undo brings them back.
    scan(client, &pages.query).await;
    let mut changed = read_changed(client, &mut pages, !manner.declines).await?;
    let (steps, mut skipped) = (Rewind::plan(&mut changed), Skipped::default());
    skipped.note(&changed);
    changed.retain(|entry| entry.obstacle.is_none());
    let say = |text: &str| if client.out.is_json() { Ok(()) } else { client.out.text(text) };
    let (query, words) = (&pages.query, Words::of(&pages.query, manner.declines));
    say(&preview(&changed, &skipped, &words, if manner.dry_run { usize::MAX } else { SHOWN }))?;
    if manner.dry_run || steps.is_empty() {
        return report(client, &changed, &skipped, None).and_then(|()| check(query, skipped));
    }
    dialogue::record(|it| it.object = object(&changed, &skipped));
    if !manner.yes && confirm(words.question) != Some(true) {
        let copy =
            if query.select == PastSelection::Changed { " `--to DIR` writes a copy instead." } else { "" };
        let hint = format!("`--yes` makes the changes without a question.{copy}");
        return Err(Problem::new(ProblemCode::Usage, "Nothing was changed.", hint));
    }
    scan(client, query).await;
    let undo_unix_ms = pages.now_unix_ms.max(now_ms());
    let accepts = (query.select == PastSelection::Revoked).then_some(!manner.declines);
    let undo = accepts.is_none().then(|| (undo_command(query, undo_unix_ms), undo_unix_ms));
    // It is printed first, since it also undoes a rewind that was interrupted.
    undo.iter().try_for_each(|(command, _)| say(&format!("To undo this: {}\n", safe(command))))?;
    let rewind =
        build!(Rewind { space: query.space.clone(), at_unix_ms: query.at_unix_ms, undo_unix_ms, accepts });
    let known = skipped.0.len();
    let done = patiently(client.out, "restoring", carry_out(client, &rewind, &steps, &mut skipped)).await;
    say(&skipped.lines().skip(known).collect::<String>())?;
    report(client, &changed, &skipped, undo)?;
    done?;
    patiently(client.out, "writing the files", wait(client, &rewind, &steps)).await?;
    // The folder answers after it has written the files of documents.
    scan(client, query).await;
    let restored = count((steps.len() + known - skipped.0.len()) as u64, "path is", "paths are");
    say(&format!("{restored} {}.\n", words.done))?;
    // A rename removes as many paths as it adds.
    let [removed, added] =
        ["remove", "add"].map(|verb| changed.iter().filter(|it| action(it) == verb).count());
    if !manner.declines && removed > added + 1 {
        client
            .out
            .note("note: other devices hold back a large deletion until `cosync deletions accept` there.");
    }
    check(query, skipped)
}

/// Fails if a path was skipped. An undo is meant to leave later work as it is.
fn check(query: &PastQuery, mut skipped: Skipped) -> Result<(), Problem> {
    let is_later = |why: &Obstacle| matches!(why, Obstacle::Changed | Obstacle::Incomplete);
    skipped.0.retain(|(_, why)| query.select != PastSelection::Overwritten || !is_later(why));
    skipped.check()
}

/// Waits for a scan. If the folder does not work, the next call reports that.
async fn scan(client: &Client, query: &PastQuery) {
    let request = Request::Scan { space: query.space.clone() };
    let _ = patiently(client.out, "scanning the folder", client.line().ask(request)).await;
}

/// Lists the paths that have changed, and reads their old content to see that all of it exists.
async fn read_changed(client: &Client, pages: &mut Pages, reads: bool) -> Result<Vec<PastEntry>, Problem> {
    let (source, mut live) = (pages.source(client), Live::new(client.out));
    let (mut changed, mut bytes) = (Vec::new(), 0);
    while let Some(page) = pages.next(client).await? {
        if !reads {
            changed.extend(page.into_iter().map(|entry| build!(PastEntry { obstacle: None, ..entry })));
            continue;
        }
        in_order(&source, page, checked, |entry| {
            bytes += entry.layout.size;
            // Text without a terminal would get a line for each path.
            if client.out.is_live() || client.out.is_json() {
                live.show(&format!("checking the old content: {}", size(bytes)));
            }
            changed.push(build!(PastEntry { layout: Layout::default(), base64: String::new(), ..entry }));
            Ok(())
        })
        .await?;
    }
    live.clear();
    // A time before the first version is a mistake, and would remove everything.
    if pages.has_history { Ok(changed) } else { Err(pages.nothing()) }
}

pub(super) async fn checked(source: Space, mut entry: PastEntry) -> Result<PastEntry, Problem> {
    if entry.obstacle.is_none() {
        entry.obstacle = obstacle_of(read(&source, &entry, |_| Ok(())).await)?;
    }
    Ok(entry)
}

fn action(entry: &PastEntry) -> &'static str {
    match (&entry.kind, &entry.kind_now) {
        (None, _) => "remove",
        (_, None) => "add",
        _ => "replace",
    }
}

fn preview(changed: &[PastEntry], skipped: &Skipped, words: &Words, most: usize) -> String {
    if changed.is_empty() && skipped.0.is_empty() {
        return format!("{}.\n", words.nothing);
    }
    let lines = changed.iter().take(most).map(|it| format!("{:<8} {}\n", action(it), safe(&it.path)));
    let more = changed.len().saturating_sub(most) as u64;
    let more = (more > 0).then(|| format!("and {} more, which `--dry-run` lists\n", number(more)));
    let sum =
        |verb| format!("{} to {verb}", number(changed.iter().filter(|it| action(it) == verb).count() as u64));
    let sums = format!("{}: {}.\n", words.heading, ["add", "replace", "remove"].map(sum).join(", "));
    lines.chain(more).chain(skipped.lines()).chain([sums]).collect()
}

/// Prints the result for programs. `undo` has a command, and the time that it goes back to.
fn report(
    client: &Client,
    changed: &[PastEntry],
    skipped: &Skipped,
    undo: Option<(String, u64)>,
) -> Result<(), Problem> {
    if !client.out.is_json() {
        return Ok(());
    }
    let mut object = object(changed, skipped);
    let (command, at) = undo.map(|(command, unix_ms)| (command, exact(unix_ms).to_string())).unzip();
    (object["undo"], object["undo_at"]) = (command.into(), at.into());
    client.out.own("rewind", object, "")
}

fn object(changed: &[PastEntry], skipped: &Skipped) -> Value {
    let planned: Value = changed.iter().map(|it| json!({ "path": it.path, "action": action(it) })).collect();
    json!({ "planned": planned, "skipped": skipped.to_json() })
}

fn undo_command(query: &PastQuery, unix_ms: u64) -> String {
    let quoted = |word: &str| match word.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    };
    let space = query.space.iter().map(|space| format!(" --space {}", quoted(space)));
    let path = query.path.iter().map(|path| format!(" -- {}", quoted(path)));
    format!("cosync restore --at {}{}", exact(unix_ms), space.chain(path).collect::<String>())
}

async fn carry_out(
    client: &Client,
    rewind: &Rewind,
    steps: &[RewindStep],
    skipped: &mut Skipped,
) -> Result<(), Problem> {
    for batch in steps.chunks(Rewind::MAX_STEPS) {
        skipped.0.extend(send(client, rewind, batch.to_vec()).await?.skipped);
    }
    Ok(())
}

/// Waits until the folder has changed at all paths, or makes no more progress.
async fn wait(client: &Client, rewind: &Rewind, steps: &[RewindStep]) -> Result<(), Problem> {
    for batch in steps.chunks(Rewind::MAX_STEPS) {
        let batch: Vec<_> =
            batch.iter().map(|step| build!(RewindStep { seen: None, ..step.clone() })).collect();
        let pending = crate::text::live::wait(PATIENCE, async || {
            let pending = send(client, rewind, batch.clone()).await?.pending;
            let progress =
                if pending.is_empty() { None } else { Some((pending.len(), bytes_wanted(client).await?)) };
            Ok((pending, progress))
        });
        if let Some(first) = pending.await?.first() {
            let what = format!("The space is restored, but the folder has not changed at `{first}` yet.");
            return Err(Problem::new(ProblemCode::Folder, what, "`cosync status` shows what it waits for."));
        }
    }
    Ok(())
}

/// Returns a number that changes while a large file arrives.
async fn bytes_wanted(client: &Client) -> Result<u64, Problem> {
    let status = client.status().await?;
    Ok(status.spaces.iter().map(|space| space.bytes_wanted).sum())
}

async fn send(client: &Client, rewind: &Rewind, steps: Vec<RewindStep>) -> Result<Rewound, Problem> {
    client.query(build!(Rewind { steps, ..rewind.clone() })).await
}
