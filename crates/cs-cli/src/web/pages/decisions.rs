//! The page with everything that needs a decision: conflicts, deletions that were held back, and
//! paths that cannot be synced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cs_client::other_version;
use cs_proto::api::{
    Condition, ConditionKind, Conditions, Conflict, Difference, HeldPage, HeldQuery, Problem, Reply, Request,
    Space, Version,
};
use cs_proto::build;
use maud::{Html, html};
use serde_json::json;
use tokio::time::timeout;

use crate::commands::sides::author;
use crate::text::words::{self, count, now_ms, safe, size, when};
use crate::web::form::Form;
use crate::web::pages::merging::{self, COMPARED, LINES};
use crate::web::pages::notices;
use crate::web::widgets::{button, careful, plain, prose};
use crate::web::{Shared, content, lock};

/// Most conflicts of a space that are listed.
const LISTED: usize = 100;

/// How long the page waits for the contents of the conflicts of a space.
const PATIENCE: Duration = Duration::from_millis(500);

/// Differences between two versions, by their IDs. They never change, so each is requested only
/// once.
pub(super) type Differences = BTreeMap<(String, String), Arc<Difference>>;

pub(super) async fn page(node: &Arc<Shared>) -> Result<Html, Problem> {
    let Conditions { status, conditions, .. } = node.line().conditions().await?;
    let mut parts = notices::all(node, &conditions).await;
    for space in &status.spaces {
        let named = || Some(space.id.clone());
        if let Ok(Reply::Conflicts { conflicts }) =
            node.ask(Request::Conflicts { space: named(), path: None }).await
        {
            let first = conflicts.iter().take(COMPARED).cloned().collect();
            // The task goes on after this time, and a later view shows its results.
            let _ = timeout(PATIENCE, tokio::spawn(compare(Arc::clone(node), space.id.clone(), first))).await;
            parts.extend(conflicts.iter().take(LISTED).map(|one| conflict(node, space, one)));
            let more = conflicts.len().saturating_sub(LISTED) as u64;
            parts.extend((more > 0).then(|| {
                html! {
                    p.faint { (count(more, "more conflict follows", "more conflicts follow")) " these." }
                }
            }));
        }
        if let Ok(page) = node.line().query(build!(HeldQuery { space: named() })).await
            && !page.deletions.is_empty()
        {
            parts.push(held(space, &page));
        }
    }
    parts.extend(conditions.iter().filter(|it| it.needs_you()).filter_map(card));
    Ok(html! {
        h1 { @if parts.is_empty() { "Nothing needs you" } @else { "What needs you" } }
        @if parts.is_empty() {
            p.faint { "Changes that cannot be merged, and large deletions by others, wait here for you." }
        }
        @for part in parts { (part) }
    })
}

/// Reads the contents of conflicts, and remembers how they differ. A content may come slowly or not
/// at all, so the page does not wait for it.
async fn compare(node: Arc<Shared>, space: String, conflicts: Vec<Conflict>) {
    if !lock(&node.caches.comparing).insert(space.clone()) {
        return;
    }
    for conflict in &conflicts {
        let mut is_read = true;
        for ids in pairs(conflict) {
            is_read &= difference(&node, &space, &conflict.path, ids).await.is_ok();
        }
        if is_read {
            merging::prepare(&node, &space, conflict).await;
        }
    }
    lock(&node.caches.comparing).remove(&space);
}

/// Returns pairs of IDs: the first version of a conflict with each of the others.
fn pairs(conflict: &Conflict) -> Vec<(String, String)> {
    let Some((here, others)) = conflict.versions.split_first() else { return Vec::new() };
    others.iter().map(|other| (here.id.clone(), other.id.clone())).collect()
}

/// Returns the difference of two versions, given by their IDs.
pub(super) async fn difference(
    node: &Shared,
    space: &str,
    path: &str,
    ids: (String, String),
) -> Result<Arc<Difference>, Problem> {
    if let Some(known) = lock(&node.caches.differences).get(&ids) {
        return Ok(Arc::clone(known));
    }
    let (from, to) = (Some(ids.0.clone()), Some(ids.1.clone()));
    let request = Request::Difference { space: Some(space.to_owned()), path: path.to_owned(), from, to };
    let Reply::Difference(difference) = node.ask(request).await? else { return Err(other_version()) };
    let (difference, mut known) = (Arc::new(*difference), lock(&node.caches.differences));
    if known.len() >= 10 * COMPARED {
        known.clear();
    }
    known.insert(ids, Arc::clone(&difference));
    Ok(difference)
}

fn conflict(node: &Shared, space: &Space, conflict: &Conflict) -> Html {
    let differences: Vec<_> =
        pairs(conflict).iter().map(|ids| lock(&node.caches.differences).get(ids).cloned()).collect();
    let seen: Vec<&str> = conflict.versions.iter().map(|version| version.id.as_str()).collect();
    let (id, path) = (&space.id, &conflict.path);
    let keep = |it: &str| json!({ "request": "decide", "space": id, "path": path, "keep": it, "seen": seen });

    // The first version is shown with its differences from the second one.
    let sides = differences.first().map(|first| (first, '-')).into_iter();
    let mut sides = sides.chain(differences.iter().map(|difference| (difference, '+')));
    let versions = html! {
        div.versions { @for version in &conflict.versions {
            @let file = |request| Form::new(request).with("space", &**id).with("path", &**path).with("version", &*version.id);
            div {
                (caption(version))
                @if file_size(version).is_some() && content::picture_type(path).is_some() {
                    div.preview data-load=(file("preview")) { p.faint { "Loading…" } }
                } @else if let Some((Some(difference), own)) = sides.next() { (side(difference, own)) }
                (button("Keep this one", &keep(&version.id)))
                @if file_size(version).is_some() { (button("Download", &file("download"))) }
            }
        } }
        (button("Keep both", &keep("both")))
    };
    html! {
        section.card data-key=(seen.join(" ")) {
            h2 { (safe(&space.name)) ": " (safe(&conflict.path)) }
            @if let Some(form) = merging::form(node, conflict).filter(|_| content::picture_type(path).is_none()) {
                (form)
                details { summary { "Keep one whole version, or both" } (versions) }
            } @else {
                p {
                    "Changed on two devices at the same time. "
                    "The first version is in the folder; the others are kept."
                }
                (versions)
            }
        }
    }
}

/// Returns how many things need a person.
pub(super) fn waiting(conditions: &[Condition]) -> u64 {
    conditions.iter().filter(|it| it.needs_you()).map(|it| it.count).sum()
}

/// Shows a condition, unless it has a card with buttons.
fn card(condition: &Condition) -> Option<Html> {
    use ConditionKind::{Conflicts, HeldDeletions, MassOverwrite, NewMember, Offer};
    if matches!(condition.kind, Conflicts | HeldDeletions | MassOverwrite | NewMember | Offer) {
        return None;
    }
    Some(html! { section.card {
        h2 { (safe(&condition.name)) @if let Some(path) = condition.path() { ": " (safe(path)) } }
        p { (prose(&condition.to_string())) }
    } })
}

/// Returns the bytes of a version, if it is a file.
fn file_size(version: &Version) -> Option<u64> {
    version.what.trim_start_matches("executable ").strip_prefix("file, ")?.split(' ').next()?.parse().ok()
}

/// Shows who wrote a version, when, and what it is.
pub(super) fn caption(version: &Version) -> Html {
    let what = file_size(version).map_or_else(|| crate::text::show::side(&version.what), size);
    html! { p { (author(version)) ", " (when(version.unix_ms, now_ms())) br; span.faint { (what) } } }
}

/// Shows one side of a difference. `own` is the sign of its lines in the unified diff: `-` or `+`.
pub(super) fn side(difference: &Difference, own: char) -> Html {
    let text = difference.text.as_deref().filter(|_| difference.places.is_empty()).unwrap_or_default();
    let lines = text.lines().filter_map(|line| {
        let kind = line.chars().next()?;
        let rest = line.get(1..).unwrap_or_default();
        match kind {
            ' ' => Some(html! { (plain(rest)) "\n" }),
            '@' if line.starts_with("@@ -1,") || line.starts_with("@@ -1 ") => None,
            '@' => Some(html! { span.faint { "…\n" } }),
            _ if kind == own => Some(html! { mark { (plain(rest)) } "\n" }),
            _ => None,
        }
    });
    let value = |from: &str, to: &str| safe(if own == '-' { from } else { to });
    html! {
        @if !difference.places.is_empty() || !text.is_empty() {
            pre tabindex="0" {
                @for place in difference.places.iter().take(LINES) {
                    (safe(&place.place)) " " mark { (value(&place.from, &place.to)) } "\n"
                }
                @for line in lines.take(LINES) { (line) }
            }
        }
    }
}

fn held(space: &Space, HeldPage { deletions, next, .. }: &HeldPage) -> Html {
    let all = space.held_deletions.max(deletions.len() as u64);
    let these =
        if next.is_some() { format!("the first {} paths", deletions.len()) } else { "these files".into() };
    let decide = |accept: bool| json!({ "request": "deletions", "space": space.id, "accept": accept });
    let files = deletions.iter().filter(|it| it.size > 0);
    let (kept, files) = (files.clone().filter(|it| it.is_kept).count(), files.count());
    html! {
        section.card {
            h2 {
                (safe(&space.name)) ": " (count(all, "deletion", "deletions")) " by others"
            }
            p {
                "They are held back because they may be a mistake. "
                @if kept == 0 { "No keeper is known to have " (these) "." }
                @else {
                    "The keepers have " @if kept < files { (kept) " of " } (these) ", for as long as old versions stay."
                }
            }
            ul { @for one in deletions.iter().take(20) {
                li {
                    (safe(&one.path)) " "
                    span.faint { (size(one.size)) ", by " (words::called(one.by.as_deref(), &one.author)) }
                }
            } }
            @if all > 20 { p.faint { "and " (all - 20) " more" } }
            div.buttons.start {
                (button("Bring them back everywhere", &decide(false)))
                (careful("Delete them here too", "Delete these files on this device?", &decide(true)))
            }
        }
    }
}
