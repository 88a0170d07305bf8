//! The commands about an earlier time: `restore --at`, `ls --at`, `ls --deleted` and `cat --at`.

mod content;
pub(crate) mod copy;
pub(crate) mod moments;
mod rewind;

use cs_client::Space;
use cs_proto::api::{
    Entry, FileContent, MassOverwrite, Obstacle, PastEntry, PastQuery, PastSelection, Problem, ProblemCode,
    Reply,
};
use cs_proto::build;
use serde_json::{Value, json};

use crate::client::Client;
use crate::commands::args::Restore;
use crate::commands::listing::Printer;
use crate::text::input::moment::{At, local};
use crate::text::words::{count, safe};
pub(crate) use content::read;
pub(crate) use rewind::Manner;

/// The largest file that `cat --json` holds in memory, in bytes.
const MAX_JSON: u64 = 4 << 20;

/// Runs `restore --at` and `restore --revoked`.
pub(crate) async fn restore(client: &Client, asked: Restore) -> Result<(), Problem> {
    let Restore { space, at, decline: declines, yes, dry_run, to, mut paths, .. } = asked;
    if paths.len() > 1 {
        let hint = "Name a directory, or run the command for each path. A time with a blank needs quotes.";
        let option = if at.is_some() { "--at" } else { "--revoked" };
        return Err(Problem::new(
            ProblemCode::Usage,
            format!("`restore {option}` takes one path at most."),
            hint,
        ));
    }
    let space = space.space;
    let (unix_ms, select) = match (&at, &to) {
        (Some(at), Some(dir)) => {
            return copy::run(client, &copy::Order { space, paths: &paths, at, dir }).await;
        }
        (Some(at), None) => {
            (moments::resolve(client, &space, paths.first(), at).await?, PastSelection::Changed)
        }
        (None, _) => (0, PastSelection::Revoked),
    };
    rewind::run(client, Pages::new(space, paths.pop(), unix_ms, select), Manner { yes, dry_run, declines })
        .await
}

/// Puts back the files of a mass overwrite.
pub(crate) async fn undo(client: &Client, mass: &MassOverwrite, manner: Manner) -> Result<(), Problem> {
    let pages = Pages::new(Some(mass.space.clone()), None, mass.before_unix_ms, PastSelection::Overwritten);
    rewind::run(client, pages, manner).await
}

/// Fails unless all content can be had that a `restore` of a path would write.
pub(crate) async fn check_content(
    client: &Client,
    space: Option<String>,
    path: &str,
    version: Option<String>,
) -> Result<(), Problem> {
    let mut pages = Pages::new(space, Some(path.to_owned()), 0, PastSelection::Restored);
    pages.query.version = version;
    // An older node does not know this question, and `restore` itself reports a wrong path.
    while let Ok(Some(page)) = pages.next(client).await {
        let source = pages.source(client);
        content::in_order(&source, page, rewind::checked, |entry| {
            let Some(why) = entry.obstacle.filter(|why| *why != Obstacle::NotKept) else { return Ok(()) };
            let (whole, part) = (safe(entry.group.as_deref().unwrap_or(path)), safe(&entry.path));
            let part = if part == whole { "that version".to_owned() } else { format!("`{part}`") };
            let what = format!("`{whole}` stays as it is, since {part} cannot come back: {why}.");
            let code =
                if why == Obstacle::Unavailable { ProblemCode::Unreachable } else { ProblemCode::Failed };
            let hint = "Solve that, or choose another version: `cosync log PATH` lists them. \
                        `cosync restore --at TIME PATH` brings back all that can be had.";
            Err(Problem::new(code, what, hint))
        })
        .await?;
    }
    Ok(())
}

/// Lists the paths of a time, or the deleted ones if there is no time.
pub(crate) async fn ls(
    client: &Client,
    space: Option<String>,
    path: Option<String>,
    at: Option<At>,
) -> Result<(), Problem> {
    let at = match at {
        Some(at) => Some(moments::resolve(client, &space, path.as_ref(), &at).await?),
        None => None,
    };
    let select = if at.is_some() { PastSelection::Existing } else { PastSelection::Deleted };
    let (mut pages, mut entries) =
        (Pages::new(space, path, at.unwrap_or(0), select), Printer::new(client.out));
    while let Some(page) = pages.next(client).await? {
        for PastEntry { path, kind, layout, changed_unix_ms, author, by, obstacle, .. } in page {
            if let Some(why) = obstacle {
                client.out.note(&format!("note: {} is not listed: {why}.", safe(&path)));
            }
            let (size, conflict, pending, elsewhere) = (layout.size, false, false, false);
            entries.add(kind.map(|kind| Entry {
                path,
                kind,
                size,
                changed_unix_ms,
                author,
                by,
                conflict,
                pending,
                elsewhere,
            }))?;
        }
    }
    match at {
        Some(_) if entries.is_empty() => Err(pages.nothing()),
        None if entries.is_empty() && !client.out.is_json() => client.out.text("Nothing is deleted.\n"),
        _ => entries.finish(),
    }
}

pub(crate) async fn cat(client: &Client, space: Option<String>, path: String, at: At) -> Result<(), Problem> {
    let at = moments::resolve(client, &space, Some(&path), &at).await?;
    let mut pages = Pages::new(space, Some(path.clone()), at, PastSelection::Existing);
    let entry = pages.next(client).await?.into_iter().flatten().next().ok_or_else(|| pages.nothing())?;
    let refuse = |code, why: &str| {
        let hint =
            "`cosync ls --at TIME` lists what there was, and `cosync restore --at TIME --to DIR` copies it.";
        Err(Problem::new(code, format!("`{path}` of {} cannot be printed: {why}.", local(at)), hint))
    };
    if entry.path != path.trim_matches('/') || matches!(entry.kind.as_deref(), Some("directory" | "link")) {
        return refuse(ProblemCode::Usage, "it was not a file");
    }
    if let Some(why) = entry.obstacle {
        return refuse(ProblemCode::NotFound, &why.to_string());
    }
    let source = pages.source(client);
    if !client.out.is_json() {
        return read(&source, &entry, |bytes| client.out.bytes(bytes)).await;
    }
    if entry.layout.size > MAX_JSON {
        return refuse(ProblemCode::Usage, "it is larger than the 4 MiB that `--json` allows");
    }
    let mut bytes = Vec::new();
    read(&source, &entry, content::append_to(&mut bytes)).await?;
    client.out.reply(&Reply::Content(FileContent::new(entry.path, entry.layout.version, &bytes)))
}

/// Goes through the pages of a query.
struct Pages {
    query: PastQuery,
    is_done: bool,
    has_history: bool,
    /// No change of the pages so far is dated later.
    now_unix_ms: u64,
}

impl Pages {
    fn new(space: Option<String>, path: Option<String>, at_unix_ms: u64, select: PastSelection) -> Self {
        let path = path.filter(|path| !path.trim_matches('/').is_empty());
        let query = build!(PastQuery { space, path, at_unix_ms, select });
        Self { query, is_done: false, has_history: false, now_unix_ms: 0 }
    }

    async fn next(&mut self, client: &Client) -> Result<Option<Vec<PastEntry>>, Problem> {
        if self.is_done {
            return Ok(None);
        }
        let page = client.query(self.query.clone()).await?;
        self.is_done = page.next.is_none();
        self.query.after = page.next;
        self.has_history |= page.has_history;
        self.now_unix_ms = self.now_unix_ms.max(page.now_unix_ms);
        Ok(Some(page.entries))
    }

    fn source(&self, client: &Client) -> Space {
        client.space(self.query.space.clone())
    }

    fn nothing(&self) -> Problem {
        let place = self.query.path.as_ref().map_or("in the space".to_owned(), |path| format!("at `{path}`"));
        let what = match self.query.at_unix_ms {
            moments::NEWEST => format!("There is nothing {place}."),
            unix_ms => format!("There was nothing {place} on {}.", local(unix_ms)),
        };
        Problem::new(ProblemCode::NotFound, what, "`cosync log` shows the paths and times of changes.")
    }
}

/// The paths that could not be put back or copied.
#[derive(Default)]
struct Skipped(Vec<(String, Obstacle)>);

impl Skipped {
    fn note(&mut self, entries: &[PastEntry]) {
        self.0.extend(entries.iter().filter_map(|it| Some((it.path.clone(), it.obstacle?))));
    }

    fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(path, why)| format!("skip     {}: {why}\n", safe(path)))
    }

    fn to_json(&self) -> Value {
        self.0.iter().map(|(path, why)| json!({ "path": path, "why": why })).collect()
    }

    /// Fails unless nothing was skipped.
    fn check(&self) -> Result<(), Problem> {
        if self.0.is_empty() {
            return Ok(());
        }
        let what = format!("{} cannot be restored.", count(self.0.len() as u64, "path", "paths"));
        Err(if self.0.iter().any(|(_, why)| *why == Obstacle::Unavailable) {
            Problem::new(
                ProblemCode::Unreachable,
                what,
                "No source in reach has intact content. Unless it was purged, connect another device or backup, \
                 and try again.",
            )
        } else {
            Problem::new(ProblemCode::Failed, what, "The list gives the reason for each.")
        })
    }
}
