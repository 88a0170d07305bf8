//! The page of a file, with its preview and its versions, and the page of what a version changed.

use cs_client::other_version;
use cs_proto::api::{BrowseView, LogEntry, Problem, Reply, Request};
use maud::{Html, html};

use crate::text::input::moment::moment;
use crate::text::words::{self, safe, size};
use crate::web::form::Form;
use crate::web::pages::{decisions, files, safety};
use crate::web::route::Route;
use crate::web::widgets::{self, button};
use crate::web::{Shared, editing};

/// The versions that are listed at first, and with each further step.
const VERSIONS: usize = 50;

pub(super) async fn page(node: &Shared, route: &Route) -> Result<Html, Problem> {
    let space = node.space(&route.id).await?;
    let limit = route.value("versions").parse().unwrap_or(VERSIONS);
    let request = Request::Log { space: Some(space.id.clone()), path: Some(route.path.clone()), limit };
    let Reply::Log { mut entries } = node.ask(request).await? else { return Err(other_version()) };
    let has_more = entries.len() == limit;
    entries.retain(|entry| entry.path == route.path);
    let present = files::browse(node, &route.to("files", &route.path), BrowseView::Present).await?.top;
    let safety = safety::of_path(node, &space, &route.path).await.filter(|it| it.files > 0);

    // The preview shows the version that the address names, or else the present or the last one.
    let (at, chosen) =
        (moment(route.value("at")).ok(), Some(route.value("version")).filter(|id| !id.is_empty()));
    let last = entries
        .iter()
        .find(|it| has_content(it))
        .map(|it| &*it.id)
        .filter(|_| present.is_none() && at.is_none());
    let shown = |request| content(route, request).with("at", at).with("version", chosen.or(last));
    let then = at.or_else(|| entries.iter().find(|it| Some(&*it.id) == chosen.or(last)).map(|it| it.unix_ms));
    Ok(html! {
        (files::trail(&space, route, if at.is_some() { "timeline" } else { "files" }))
        div.tools {
            p.facts {
                @match &present {
                    Some(entry) => {
                        (files::presence(entry))
                        @if entry.kind == "file" { " " span.faint { (size(entry.size)) } }
                    },
                    None => (widgets::state(widgets::Tone::Quiet, "deleted")),
                }
                @if let Some(safety) = &safety {
                    " " (safety::verdict(Some(safety))) " " span.faint { (safety::reason(safety)) }
                }
            }
            @if let Some(entry) = present.as_ref().filter(|entry| entry.kind == "file") {
                (files::keeping_buttons(&space, &route.path, entry.elsewhere, !entry.elsewhere))
            }
            (button("Download", &shown("download")))
            @if present.is_some() && then.is_none() { (editing::buttons(&space, &route.path)) }
        }
        h2 {
            @match then { Some(unix_ms) => { "As it was on " (widgets::moment(unix_ms)) }, None => "Preview" }
        }
        // The newest change is part of the request, so that the script loads a new preview after an edit.
        div.card.preview data-load=(shown("preview").with("newest", entries.first().map(|it| &*it.id))) {
            p.faint { "Loading…" }
        }
        h2 { "Versions" }
        ol.card.versions-list { @for (place, entry) in entries.iter().enumerate() {
            (version(route, entry, place == 0, entries[place + 1..].iter().find(|it| has_content(it))))
        } }
        @if has_more {
            a.button href=(route.with("versions", &(limit + VERSIONS).to_string())) { "Older versions" }
        }
    })
}

fn content(route: &Route, request: &str) -> Form {
    Form::new(request).with("space", &*route.id).with("path", &*route.path)
}

/// Whether a change left something at its path. The texts are the fixed values of [`LogEntry::what`].
fn has_content(entry: &LogEntry) -> bool {
    !matches!(&*entry.what, "deleted" | "deleted document" | "made directory")
}

fn version(route: &Route, entry: &LogEntry, is_newest: bool, before: Option<&LogEntry>) -> Html {
    let restore = Form::in_space(&route.id, "restore").with("1", &*route.path).with("2", &*entry.id);
    let restore = restore.says_with_time(&format!("{} is back as it was on", route.path), entry.unix_ms);
    html! {
        li data-key=(entry.id) {
            div {
                (widgets::moment(entry.unix_ms))
                small {
                    (words::called(entry.by.as_deref(), &entry.author)) ": " (entry.what)
                    @if is_newest { ", the newest version" }
                }
            }
            @if has_content(entry) { div.buttons {
                a href=(Route::new("versions", &route.id, &route.path).with("version", &entry.id)) { "Show" }
                @if let Some(before) = before {
                    @let place = format!("{}/{}/{}", before.id, entry.id, route.path);
                    a href=(Route::new("changes", &route.id, &place)) { "What changed" }
                }
                (button("Download", &content(route, "download").with("version", &*entry.id)))
                @if !is_newest { (button("Restore this version", &restore)) }
            } }
        }
    }
}

/// Shows two versions side by side. The path of the address is `FROM/TO/PATH`.
pub(super) async fn changes(node: &Shared, route: &Route) -> Result<Html, Problem> {
    let [from, to, path] = route.path.splitn(3, '/').collect::<Vec<_>>()[..] else { return Ok(html! {}) };
    let difference = decisions::difference(node, &route.id, path, (from.to_owned(), to.to_owned())).await?;
    Ok(html! {
        h1.trail { "Changes of " a href=(route.to("versions", path)) { (safe(path)) } }
        div.card.versions { @for (version, own) in [(&difference.from, '-'), (&difference.to, '+')] {
            div { (decisions::caption(version)) (decisions::side(&difference, own)) }
        } }
    })
}
