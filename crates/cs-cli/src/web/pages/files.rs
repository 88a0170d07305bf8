//! The pages that list a directory: its files, and those that were deleted.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use cs_proto::api::{BrowsePage, BrowseQuery, BrowseView, Entry, Problem, Space};
use cs_proto::build;
use maud::{Html, html};

use crate::text::words::{self, safe, size};
use crate::web::form::Form;
use crate::web::pages::safety;
use crate::web::route::Route;
use crate::web::scope::Scope;
use crate::web::widgets::{self, Tone, actions_heading, ago, button, counted, icon, last_name, state};
use crate::web::{Shared, content, editing, uploads};

/// The most rows of a page.
const ROWS: usize = 100;

/// The browser loads the whole picture for a row, so a larger one keeps its icon.
const THUMBNAIL_BYTES: u64 = 16 << 20;

/// A search shows what it has found after this time, with a link to go on.
const PATIENCE: Duration = Duration::from_secs(3);

/// In a larger space, the copies of a directory are not counted at each view.
const COUNTED_FILES: u64 = 2000;

pub(super) async fn spaces(node: &Shared) -> Result<Html, Problem> {
    let mut spaces = node.status().await?.spaces;
    spaces.retain(|space| space.keeps.is_none());
    Ok(html! {
        h1 { "Files" }
        @if spaces.is_empty() {
            p.faint {
                "This device has no folder yet. " a href="#/share" { "Share one" }
                ", or " a href="#/join" { "join one" } "."
            }
        }
        div.ways { @for space in &spaces {
            a.card href=(Route::new("files", &space.id, "")) {
                (icon("folder")) strong { (safe(&space.name)) }
                span { (counted(space.files, "file", "files")) ", " (size(space.bytes)) }
            }
        } }
    })
}

pub(super) async fn directory(node: &Shared, route: &Route, scope: Scope) -> Result<Html, Problem> {
    let space = node.space(&route.id).await?;
    let mut page = browse(node, route, BrowseView::Present).await?;
    page.entries.retain(|entry| scope.has(&entry.path));
    let safety =
        if space.files <= COUNTED_FILES { safety::of_path(node, &space, &route.path).await } else { None };
    Ok(html! {
        (header(&space, route))
        div.tools {
            (search(route))
            (uploads::buttons(&space, &route.path))
            (editing::new_directory_button(&space, &route.path))
            (button("Download as zip", &Form::new("zip").with("space", &*space.id).with("path", &*route.path)))
            (editing::buttons(&space, &route.path))
            @if !route.path.is_empty() { (keeping(&space, &route.path, &page)) }
        }
        (table(route, &page, "Changed", html! { th { "State" } }, presence))
        @if let Some(safety) = safety.filter(|it| it.files > 0) {
            p.facts { (safety::verdict(Some(&safety))) span.faint { (safety::reason(&safety)) } }
        }
    })
}

pub(super) async fn deleted(node: &Shared, route: &Route, scope: Scope) -> Result<Html, Problem> {
    let space = node.space(&route.id).await?;
    let mut page = browse(node, route, BrowseView::Deleted).await?;
    page.entries.retain(|entry| scope.has(&entry.path));
    let restore = |entry: &Entry| {
        let form = Form::in_space(&space.id, "restore").with("1", &*entry.path);
        button("Restore", &form.says(&format!("{} is back.", last_name(&entry.path))))
    };
    Ok(html! {
        (header(&space, route))
        div.tools { (search(route)) }
        (table(route, &page, "Deleted", actions_heading(), restore))
    })
}

/// Asks the node for the rows of a page.
pub(super) async fn browse(node: &Shared, route: &Route, view: BrowseView) -> Result<BrowsePage, Problem> {
    let (space, path, search) =
        (Some(route.id.clone()), route.path.clone(), route.value("search").to_owned());
    let after = Some(route.value("after").to_owned()).filter(|after| !after.is_empty());
    let mut query = build!(BrowseQuery { space, path, view, search, after });
    let (mut all, begun) = (BrowsePage::default(), Instant::now());
    loop {
        query.limit = ROWS - all.entries.len();
        let mut page = node.line().query(query.clone()).await?;
        all.entries.append(&mut page.entries);
        page.unknown += all.unknown;
        all = build!(BrowsePage { entries: all.entries, ..page });
        // Long names end a page of the node early, and must end this one too.
        let bytes: usize = all.entries.iter().map(|entry| entry.path.len()).sum();
        if all.next.is_none() || all.entries.len() == ROWS || bytes > 100 * ROWS || begun.elapsed() > PATIENCE
        {
            break;
        }
        query.after.clone_from(&all.next);
    }
    // Several pages keep the order of the node, which needs no look at all entries.
    match view {
        _ if all.next.is_some() || !route.value("after").is_empty() => {}
        BrowseView::Deleted => all.entries.sort_by_key(|it| Reverse(it.changed_unix_ms / 1000)),
        _ => all.entries.sort_by_cached_key(|it| (it.kind != "directory", it.path.to_lowercase())),
    }
    Ok(all)
}

/// Returns the heading of a space's pages, with links to the directories above and to other views.
pub(super) fn header(space: &Space, route: &Route) -> Html {
    let link = |text, page: &str| {
        (
            text,
            Route::new(page, &space.id, if page == "options" { "" } else { &route.path }).to_string(),
            page == route.page,
        )
    };
    let links = [
        link("Files", "files"),
        link("Deleted", "deleted"),
        link("Timeline", "timeline"),
        link("Options", "options"),
    ];
    html! { (trail(space, route, &route.page)) @if space.keeps.is_none() { (widgets::tabs("Folder", &links)) } }
}

/// Returns a path as a heading. Its directories link to `page`.
pub(super) fn trail(space: &Space, route: &Route, page: &str) -> Html {
    let above = route.path.match_indices('/').map(|(slash, _)| &route.path[..slash]);
    html! {
        h1.trail {
            @if route.path.is_empty() { (safe(&space.name)) }
            @else {
                a href=(route.to(page, "")) { (safe(&space.name)) }
                @for dir in above { " / " a href=(route.to(page, dir)) { (last_name(dir)) } }
                " / " (last_name(&route.path))
            }
        }
    }
}

pub(super) fn search(route: &Route) -> Html {
    html! {
        form.search role="search" data-go=(route.to(&route.page, &route.path)) {
            (icon("search"))
            input type="search" name="search" value=(route.value("search")) aria-label="Search names"
                placeholder="Search names";
        }
    }
}

/// Returns the buttons that choose whether this device has the content of a path.
fn keeping(space: &Space, path: &str, page: &BrowsePage) -> Html {
    keeping_buttons(space, path, !page.is_kept_whole, !page.top.as_ref().is_some_and(|top| top.elsewhere))
}

pub(super) fn keeping_buttons(space: &Space, path: &str, may_want: bool, may_free: bool) -> Html {
    let form = |command| Form::in_space(&space.id, command).with("1", path);
    html! {
        div.buttons.keeping {
            @if may_want { (button("Keep on this device", &form("want"))) }
            @if may_free { (button("Free up space", &form("free"))) }
        }
    }
}

pub(super) fn presence(entry: &Entry) -> Html {
    html! {
        @if entry.conflict { a href="#/decide" { (state(Tone::Bad, "conflict")) } }
        @else if entry.pending { (state(Tone::Busy, "on its way")) }
        @else if entry.elsewhere { (state(Tone::Quiet, "remote")) }
        @else { (state(Tone::Good, "here")) }
    }
}

/// Lists a page of entries. `time` names their time, and `last` is the heading of `cell`.
pub(super) fn table(
    route: &Route,
    page: &BrowsePage,
    time: &str,
    last: Html,
    cell: impl Fn(&Entry) -> Html,
) -> Html {
    let (is_search, is_later) = (!route.value("search").is_empty(), !route.value("after").is_empty());
    html! {
        @if page.entries.is_empty() {
            p.card.faint {
                @if page.next.is_some() { "Nothing was found so far. The next page goes on." }
                @else if is_search { "No name has these words." }
                @else if route.page == "deleted" { "Nothing is deleted here." }
                @else { "This folder is empty." }
            }
        } @else {
            table.card.files {
                thead { tr { th { "Name" } th.number { "Size" } th.wide { (time) } th.wide { "By" } (last) } }
                tbody { @for entry in &page.entries { (row(route, entry, cell(entry))) } }
            }
        }
        @if page.unknown > 0 {
            p.faint {
                "This device lacks the history of " (counted(page.unknown, "more path", "more paths")) "."
            }
        }
        @if is_later || page.next.is_some() {
            nav.buttons aria-label="More entries" {
                @if is_later { a.button rel="prev" href=(route.with("after", "")) { "Back" } }
                @if let Some(next) = &page.next {
                    a.button rel="next" href=(route.with("after", next)) { "Next" }
                }
            }
        }
    }
}

/// Returns the request for the picture of a row. Content that is elsewhere is not fetched for a list.
fn thumbnail(route: &Route, entry: &Entry) -> Option<Form> {
    let is_here = route.page == "files" && entry.kind == "file" && !entry.elsewhere && !entry.pending;
    let is_shown = is_here && entry.size <= THUMBNAIL_BYTES && content::picture_type(&entry.path).is_some();
    let request = Form::new("preview").with("space", &*route.id).with("path", &*entry.path);
    // With the time, the script loads the picture again after an edit.
    is_shown.then(|| request.with("changed", entry.changed_unix_ms))
}

fn row(route: &Route, entry: &Entry, cell: Html) -> Html {
    let is_dir = entry.kind == "directory";
    let below = entry.path.strip_prefix(&route.path).unwrap_or(&entry.path).trim_start_matches('/');
    html! {
        tr {
            td.name {
                @match thumbnail(route, entry) {
                    Some(request) => span.thumbnail data-thumbnail=(request) { (icon("file")) },
                    None => (icon(if is_dir { "folder" } else { "file" })),
                }
                div {
                    a href=(route.to(if is_dir { &route.page } else { "versions" }, &entry.path)) {
                        (last_name(below))
                    }
                    @if let Some((dir, _)) = below.rsplit_once('/') { small { "in " (safe(dir)) } }
                }
            }
            td.number { @if entry.kind == "file" { (size(entry.size)) } }
            td.wide.time { (ago(entry.changed_unix_ms)) }
            td.wide { (words::called(entry.by.as_deref(), &entry.author)) }
            @if !cell.clone().into_string().is_empty() { td.time { (cell) } }
        }
    }
}
