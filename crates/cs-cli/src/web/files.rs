//! The pages of files: a directory, the versions of a file, and what a version changed.

use cs_proto::api::{Entry, LogEntry, Problem, Reply, Request};
use maud::{Markup, html};
use serde_json::json;

use crate::show;
use crate::web::pages::{button, encoded, status};
use crate::web::{Shared, decisions};
use crate::words::{count, now_ms, safe, short, size, when};

/// Most versions of a file in the list.
const VERSIONS: usize = 50;

/// Most changes in the list below the files of a directory.
const CHANGES: usize = 20;

pub(crate) async fn spaces(node: &Shared) -> Result<Markup, Problem> {
    let status = status(node).await?;
    Ok(html! {
        h1 { "Files" }
        @for space in &status.spaces {
            section.card {
                h2 { a href=(format!("#/files/{}", space.id)) { (safe(&space.name)) } }
                p { (count(space.files, "file", "files")) ", " (size(space.bytes)) }
            }
        }
    })
}

pub(crate) async fn directory(node: &Shared, space: String, dir: &str) -> Result<Markup, Problem> {
    let request = Request::List { space: Some(space.clone()), prefix: dir.to_owned() };
    let Reply::Entries { entries } = node.ask(request).await? else { return Ok(html! {}) };
    let path = Some(dir.to_owned()).filter(|dir| !dir.is_empty());
    let request = Request::Log { space: Some(space.clone()), path, limit: CHANGES };
    let Reply::Log { entries: changes } = node.ask(request).await? else { return Ok(html! {}) };
    let below = |entry: &&Entry| {
        let rest = if dir.is_empty() { Some(entry.path.as_str()) } else { entry.path.strip_prefix(dir) };
        let rest = rest.map(|rest| rest.trim_start_matches('/'));
        rest.is_some_and(|rest| !rest.is_empty() && !rest.contains('/'))
    };
    let at = |path: &str| format!("#/files/{space}/{}", encoded(path));
    let want = |entry: &Entry| json!({ "request": "want", "space": space, "paths": [entry.path] });
    Ok(html! {
        h1 { (trail(node, &space, dir).await?) }
        (copies(node, &space, dir).await)
        table {
            tr { th { "Name" } th.number { "Size" } th.wide { "Changed" } th { "State" } }
            @for entry in entries.iter().filter(below) {
                tr data-key=(entry.path) {
                    td {
                        @if entry.kind == "directory" { a href=(at(&entry.path)) { (name(&entry.path)) "/" } }
                        @else { a href=(format!("#/versions/{space}/{}", encoded(&entry.path))) { (name(&entry.path)) } }
                    }
                    td.number { @if entry.kind == "file" { (size(entry.size)) } }
                    td.wide { (when(entry.changed_unix_ms, now_ms())) }
                    td {
                        @if entry.conflict { a.bad href="#/decide" { "conflict" } }
                        @else if entry.pending { span.faint { "on its way" } }
                        @else if entry.elsewhere { (button("Fetch it", &want(entry))) }
                        @else { "here" }
                    }
                }
            }
        }
        h2 { "Last changes" }
        table {
            tr { th { "When" } th { "What" } th.wide { "By" } }
            @for change in &changes {
                tr {
                    td.time { (when(change.unix_ms, now_ms())) }
                    td.long {
                        (change.what) " "
                        a href=(format!("#/versions/{space}/{}", encoded(&change.path))) { (safe(&change.path)) }
                    }
                    td.wide { (show::called(change.by.as_deref(), &change.author)) }
                }
            }
        }
    })
}

/// Shows which other machines have the files at and below a path.
async fn copies(node: &Shared, space: &str, path: &str) -> Markup {
    let path = Some(path.to_owned()).filter(|path| !path.is_empty());
    let Ok(Reply::Safe(safety)) = node.ask(Request::Safe { space: Some(space.to_owned()), path }).await
    else {
        return html! {};
    };
    let holders = safety.holdings.iter().filter(|device| safety.whole_on.contains(&device.node));
    let mut holders: Vec<String> =
        holders.map(|device| show::called(device.name.as_deref(), &device.node)).collect();
    holders.extend((safety.is_safe() && safety.files_kept == safety.files).then(|| "the keepers".to_owned()));
    html! {
        @if safety.files == 0 {}
        @else if !holders.is_empty() { p.good { "Also on " (holders.join(", ")) "." } }
        @else if safety.only_here > 0 { p.bad { (count(safety.only_here, "file", "files")) " may be only on this device." } }
        @else if safety.unaccounted > 0 {
            p.bad { "No device is known to have " (count(safety.unaccounted, "file", "files")) "." }
        }
    }
}

/// Returns a path with links to its directories.
async fn trail(node: &Shared, space: &str, path: &str) -> Result<Markup, Problem> {
    let status = status(node).await?;
    let called = status.spaces.iter().find(|one| one.id == space).map_or(space, |one| &one.name);
    let above = path.match_indices('/').map(|(slash, _)| &path[..slash]);
    Ok(html! {
        a href=(format!("#/files/{space}")) { (safe(called)) }
        @for dir in above { " / " a href=(format!("#/files/{space}/{}", encoded(dir))) { (name(dir)) } }
        @if !path.is_empty() { " / " (name(path)) }
    })
}

/// Returns the last part of a path.
fn name(path: &str) -> String {
    safe(path.rsplit('/').next().unwrap_or(path))
}

pub(crate) async fn versions(node: &Shared, space: String, path: String) -> Result<Markup, Problem> {
    let request = Request::Log { space: Some(space.clone()), path: Some(path.clone()), limit: VERSIONS };
    let Reply::Log { entries } = node.ask(request).await? else { return Ok(html! {}) };
    let about =
        |kind, it: &LogEntry| json!({ "request": kind, "space": space, "path": path, "version": it.id });
    let has_content = |entry: &&LogEntry| entry.what != "deleted";
    Ok(html! {
        h1 { (trail(node, &space, &path).await?) }
        (copies(node, &space, &path).await)
        @for (place, entry) in entries.iter().enumerate() {
            section.card data-key=(entry.id) {
                p.sentence {
                    (when(entry.unix_ms, now_ms())) ", by "
                    (show::called(entry.by.as_deref(), &entry.author)) ": " (entry.what) ". "
                    span.faint { code { (short(&entry.id)) } @if place == 0 { ", the newest version" } }
                }
                @if has_content(&entry) { div.actions {
                    @if place > 0 { (button("Restore this version", &about("restore", entry))) }
                    form data-request=(about("content", entry)) data-save=(name(&path)) { button { "Download" } }
                    @if let Some(before) = entries[place + 1..].iter().find(has_content) {
                        a href=(format!("#/changes/{space}/{}/{}/{}", before.id, entry.id, encoded(&path))) { "What changed" }
                    }
                } }
            }
        }
    })
}

/// Shows two versions side by side. `place` is `FROM/TO/PATH`.
pub(crate) async fn changes(node: &Shared, space: String, place: &str) -> Result<Markup, Problem> {
    let [from, to, path] = place.splitn(3, '/').collect::<Vec<_>>()[..] else { return Ok(html! {}) };
    let difference = decisions::difference(node, &space, path, (from.to_owned(), to.to_owned())).await?;
    Ok(html! {
        h1 { "Changes of " a href=(format!("#/versions/{space}/{}", encoded(path))) { (safe(path)) } }
        div.versions { @for (version, own) in [(&difference.from, '-'), (&difference.to, '+')] {
            div { (decisions::caption(version)) (decisions::side(&difference, own)) }
        } }
    })
}
