//! `cosync ls` and `cosync deletions`: print each page as it arrives, so that no process holds all of them.

use cs_client::other_version;
use cs_proto::api::{API_VERSION, Entry, HeldQuery, ListQuery, Problem, ProblemCode, Reply, Request};
use cs_proto::build;

use crate::client::Client;
use crate::text::output::Output;
use crate::text::show;
use crate::text::words::{Table, now_ms};

pub(super) async fn ls(client: &Client, space: Option<String>, path: Option<String>) -> Result<(), Problem> {
    let mut printer = Printer::new(client.out);
    each_page(client, space, path, |entries| printer.add(entries)).await?;
    printer.finish()
}

/// Lists the deletions that are held back.
pub(super) async fn held(client: &Client, space: Option<String>) -> Result<(), Problem> {
    let (mut query, mut deletions, mut table) = (build!(HeldQuery { space }), Vec::new(), Table::default());
    loop {
        let page = match client.query(query.clone()).await {
            Err(problem) if problem == other_version() => {
                return client.out.reply(&client.ask(Request::HeldDeletions { space: query.space }).await?);
            }
            page => page?,
        };
        if client.out.is_json() {
            deletions.extend(page.deletions);
        } else {
            let ends = [query.after.is_none(), page.next.is_none()];
            client.out.text(&show::deletions(&mut table, &page.deletions, ends, now_ms()))?;
        }
        query.after = page.next;
        if query.after.is_none() {
            return if client.out.is_json() {
                client.out.reply(&Reply::Deletions { deletions })
            } else {
                Ok(())
            };
        }
    }
}

/// Passes on the entries at and below a path. Fails if a path is named, and has nothing.
pub(super) async fn each_page(
    client: &Client,
    space: Option<String>,
    path: Option<String>,
    mut take: impl FnMut(Vec<Entry>) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let (mut query, mut is_empty) = (build!(ListQuery { space, path: path.unwrap_or_default() }), true);
    loop {
        let entries;
        (entries, query.after) = match client.query(query.clone()).await {
            // A node that was not restarted after an upgrade does not know pages.
            Err(problem) if problem == other_version() => {
                let all = Request::List { space: query.space.clone(), prefix: query.path.clone() };
                let Reply::Entries { entries } = client.ask(all).await? else { return Err(problem) };
                (entries, None)
            }
            page => page.map(|page| (page.entries, page.next))?,
        };
        is_empty &= entries.is_empty();
        take(entries)?;
        if query.after.is_none() {
            break;
        }
    }
    if is_empty && !query.path.trim_matches('/').is_empty() {
        let hint = "`cosync ls` lists what there is. After `join --only`, run `cosync want --listed` first.";
        return Err(Problem::new(
            ProblemCode::NotFound,
            format!("There is nothing at `{}`.", query.path),
            hint,
        ));
    }
    Ok(())
}

/// Prints many entries as one table, or as one JSON object.
pub(super) struct Printer {
    out: Output,
    waiting: Vec<Entry>,
    /// `None` until something was printed.
    table: Option<Table>,
}

impl Printer {
    /// This many entries decide how wide the columns are at first.
    const AT_ONCE: usize = 1000;

    pub(super) fn new(out: Output) -> Self {
        Self { out, waiting: Vec::new(), table: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.table.is_none() && self.waiting.is_empty()
    }

    pub(super) fn add(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<(), Problem> {
        self.waiting.extend(entries);
        if self.waiting.len() < Self::AT_ONCE { Ok(()) } else { self.print() }
    }

    pub(super) fn finish(mut self) -> Result<(), Problem> {
        if self.table.is_none() {
            return self.out.reply(&Reply::Entries { entries: self.waiting });
        }
        self.print()?;
        let end = format!("],\"reply\":\"entries\",\"version\":{API_VERSION}}}\n");
        self.out.text(if self.out.is_json() { &end } else { "" })
    }

    fn print(&mut self) -> Result<(), Problem> {
        let (is_first, entries) = (self.table.is_none(), std::mem::take(&mut self.waiting));
        let table = self.table.get_or_insert_default();
        if !self.out.is_json() {
            return self.out.text(&table.lines(&show::entry_rows(&entries, now_ms())));
        }
        let before = |at| if is_first && at == 0 { "{\"entries\":[" } else { "," };
        let items =
            entries.iter().enumerate().map(|(at, it)| format!("{}{}", before(at), serde_json::json!(it)));
        self.out.text(&items.collect::<String>())
    }
}

/// Returns the only space that holds deletions back, if there is exactly one.
pub(super) async fn only_with_held(client: &Client) -> Option<String> {
    let mut holding = client.status().await.ok()?.spaces.into_iter().filter(|space| space.held_deletions > 0);
    holding.next().filter(|_| holding.next().is_none()).map(|space| space.id)
}
