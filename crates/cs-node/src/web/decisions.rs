//! The page with everything that needs a decision: conflicts, deletions that were held back, and
//! paths that cannot be synced.

use std::collections::BTreeMap;
use std::sync::Arc;

use cs_node::api::{Conflict, Difference, HeldDeletion, Problem, Reply, Request, Space};
use maud::{Markup, html};
use serde_json::json;

use crate::cli::show;
use crate::cli::sides::author;
use crate::cli::words::{brief, count, now_ms, safe, size, when};
use crate::web::pages::{button, careful, status};
use crate::web::{Shared, lock, merging};

/// Most conflicts whose contents are compared. The others only have a list of their versions.
pub(crate) const COMPARED: usize = 20;

/// Most lines of a version.
pub(crate) const LINES: usize = 200;

/// Differences between two versions, by their IDs. They never change, so that they are asked for
/// only once.
pub(crate) type Differences = BTreeMap<(String, String), Arc<Difference>>;

pub(crate) async fn page(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let mut parts = Vec::new();
    for space in &status.spaces {
        let named = || Some(space.id.clone());
        if let Ok(Reply::Conflicts { conflicts }) =
            node.ask(Request::Conflicts { space: named(), path: None }).await
        {
            for (at, conflict) in conflicts.iter().enumerate() {
                let differences =
                    if at < COMPARED { differences(node, space, conflict).await } else { Vec::new() };
                let is_read = matches!(differences[..], [Some(_)]);
                let form = if is_read { merging::form(node, space, conflict).await } else { None };
                parts.push(self::conflict(space, conflict, &differences, form));
            }
        }
        if let Ok(Reply::Deletions { deletions }) = node.ask(Request::HeldDeletions { space: named() }).await
            && !deletions.is_empty()
        {
            parts.push(held(space, &deletions));
        }
        parts.extend(space.problems.iter().map(|problem| {
            html! { section.card { h2 { (safe(&space.name)) ": " (safe(&problem.path)) } p.bad { (safe(&problem.why)) } } }
        }));
    }
    Ok(html! {
        h1 { @if parts.is_empty() { "Nothing needs you" } @else { "What needs you" } }
        @for part in parts { (part) }
    })
}

/// Compares the first version of a conflict with each of the others. `None` if that is not
/// possible, for example since a content is on no connected device.
async fn differences(node: &Shared, space: &Space, conflict: &Conflict) -> Vec<Option<Arc<Difference>>> {
    let Some((here, others)) = conflict.versions.split_first() else { return Vec::new() };
    let mut found = Vec::new();
    for other in others {
        let ids = (here.id.clone(), other.id.clone());
        let known = lock(&node.differences).get(&ids).cloned();
        if known.is_some() {
            found.push(known);
            continue;
        }
        let (from, to) = (Some(ids.0.clone()), Some(ids.1.clone()));
        let request =
            Request::Difference { space: Some(space.id.clone()), path: conflict.path.clone(), from, to };
        let answer = match node.ask(request).await {
            Ok(Reply::Difference(difference)) => Some(Arc::new(*difference)),
            _ => None,
        };
        if let Some(difference) = &answer {
            let mut differences = lock(&node.differences);
            if differences.len() >= 10 * COMPARED {
                differences.clear();
            }
            differences.insert(ids, Arc::clone(difference));
        }
        found.push(answer);
    }
    found
}

fn conflict(
    space: &Space,
    conflict: &Conflict,
    differences: &[Option<Arc<Difference>>],
    form: Option<Markup>,
) -> Markup {
    let seen: Vec<&str> = conflict.versions.iter().map(|version| version.id.as_str()).collect();
    let keep = |keep: &str| json!({ "request": "decide", "space": space.id, "path": conflict.path, "keep": keep, "seen": seen });

    // The first version is shown as it differs from the second one.
    let sides = differences.first().map(|first| (first, '-')).into_iter();
    let mut sides = sides.chain(differences.iter().map(|difference| (difference, '+')));
    html! {
        section.card {
            h2 { (safe(&space.name)) ": " (safe(&conflict.path)) }
            p { "Changed on two devices at the same time. The first version is in the folder; the others are kept." }
            div.versions { @for version in &conflict.versions {
                div {
                    p { (author(version)) ", " (when(version.unix_ms, now_ms())) br; span.faint { (brief(&version.what)) } }
                    @if let Some((Some(difference), own)) = sides.next() { (side(difference, own)) }
                    (button("Keep this one", &keep(&version.id)))
                }
            } }
            (button("Keep both", &keep("both")))
            @if let Some(form) = form { (form) }
        }
    }
}

/// Shows one side of a difference. `own` marks its lines in the unified diff.
fn side(difference: &Difference, own: char) -> Markup {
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

/// Escapes control characters except tabs.
pub(crate) fn plain(line: &str) -> String {
    line.split('\t').map(safe).collect::<Vec<_>>().join("\t")
}

fn held(space: &Space, deletions: &[HeldDeletion]) -> Markup {
    let decide = |accept: bool| json!({ "request": "deletions", "space": space.id, "accept": accept });
    html! {
        section.card {
            h2 { (safe(&space.name)) ": " (count(deletions.len() as u64, "deletion", "deletions")) " by others" }
            p { "They are held back because they are many, and no other copy of these files exists." }
            ul { @for one in deletions.iter().take(20) {
                li {
                    (safe(&one.path)) " "
                    span.faint { (size(one.size)) ", by " (show::called(one.by.as_deref(), &one.author)) }
                }
            } }
            @if deletions.len() > 20 { p.faint { "and " (deletions.len() - 20) " more" } }
            (button("Bring them back everywhere", &decide(false))) " "
            (careful("Delete them here too", "Delete these files on this device?", &decide(true)))
        }
    }
}
