//! The page that shows a directory at any past moment, and rewinds to that moment.

use cs_client::other_version;
use cs_proto::api::{BrowseView, LogEntry, Problem, ProblemCode, Reply, Request};
use maud::{Html, html};

use crate::text::input::moment::{exact, moment};
use crate::text::words::{self, number};
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::pages::files;
use crate::web::route::Route;
use crate::web::widgets::{self, last_name};

/// The changes that are read. The node has this many at hand, without a look at its whole history.
const CHANGES: usize = 200;

/// The most moments that are listed.
const MOMENTS: usize = 30;

/// Changes of one device belong to one moment, unless there is a longer pause between them.
const PAUSE_MS: u64 = 2000;

pub(super) async fn page(node: &Shared, route: &Route) -> Result<Html, Problem> {
    let space = node.space(&route.id).await?;
    let at = Some(route.value("at")).filter(|at| !at.is_empty()).map(moment).transpose();
    let at = at.map_err(|why| {
        Problem::new(ProblemCode::Usage, format!("The time cannot be used: {why}."), "Go back.")
    })?;
    let request = Request::Log { space: Some(space.id.clone()), path: None, limit: CHANGES };
    let Reply::Log { entries } = node.ask(request).await? else { return Err(other_version()) };
    let listed = files::browse(node, route, at.map_or(BrowseView::Present, BrowseView::At)).await?;
    let here = Route::new("timeline", &route.id, &route.path);
    let rewind =
        |at| Form::in_space(&space.id, "restore").with("--at", exact(at).to_string()).with("1", &*route.path);
    Ok(html! {
        (files::header(&space, route))
        div.timeline {
            div {
                form.line data-go=(here) {
                    label {
                        "Any moment"
                        input type="datetime-local" name="at" step="1" data-time=[at.map(exact)] required;
                    }
                    button { "Show" }
                }
                (moments(&here, &entries, at))
            }
            div {
                div.heading {
                    h2 {
                        @match at {
                            Some(at) => { "As it was on " (widgets::moment(at)) }, None => "As it is now"
                        }
                    }
                    @if let Some(at) = at {
                        form data-request=(rewind(at)) { button.primary { "Rewind to this moment…" } }
                    }
                }
                div.tools { (files::search(route)) }
                (files::table(route, &listed, "Changed", html! {}, |_| html! {}))
            }
        }
    })
}

/// Lists the moments after the newest changes in the directory, and the one before all these.
fn moments(here: &Route, changes: &[LogEntry], at: Option<u64>) -> Html {
    let is_inside = |it: &&LogEntry| cs_folder::is_within(it.path.as_bytes(), here.path.as_bytes());
    let inside: Vec<&LogEntry> = changes.iter().filter(is_inside).collect();
    let together = |later: &&LogEntry, it: &&LogEntry| {
        later.author == it.author && later.unix_ms - it.unix_ms <= PAUSE_MS
    };
    let groups: Vec<&[&LogEntry]> = inside.chunk_by(together).take(MOMENTS).collect();
    let has_older = changes.len() == CHANGES || groups.len() == MOMENTS;
    let before = groups
        .last()
        .and_then(|group| group.last())
        .filter(|_| has_older)
        .map(|it| it.unix_ms.saturating_sub(1));
    let link = |time: Option<u64>, label: Html| {
        let target = here.with("at", &time.map(|time| exact(time).to_string()).unwrap_or_default());
        html! { li { a href=(target) aria-current=[(time == at).then_some("time")] { (label) } } }
    };
    html! {
        ol.moments aria-label="Moments" {
            (link(None, html! { "Now" }))
            @for group in &groups {
                @let last = group[0];
                (link(Some(last.unix_ms), html! {
                    (widgets::moment(last.unix_ms))
                    small {
                        (words::called(last.by.as_deref(), &last.author)) " " (last.what) " "
                        (last_name(&last.path))
                        @if group.len() > 1 { ", and " (number(group.len() as u64 - 1)) " more" }
                    }
                }))
            }
            @if before.is_some() { (link(before, html! { "Before these changes" })) }
        }
    }
}
