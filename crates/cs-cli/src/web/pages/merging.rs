//! The merged text of a conflict, with a choice for each part that both sides changed.

use std::collections::{BTreeMap, BTreeSet};

use cs_crdt::three_way::{Keep, Merged, Place};
use cs_proto::api::{Conflict, Problem, ProblemCode, Request};
use maud::{Html, html};
use serde_json::json;

use crate::commands::sides::{Sides, author};
use crate::text::words::safe;
use crate::web::form::Form;
use crate::web::widgets::plain;
use crate::web::{Shared, lock};

/// The name of the form's request, which the server handles itself.
pub(crate) const REQUEST: &str = "merge-parts";

/// The name of the request for the merged text.
pub(crate) const PREVIEW: &str = "merge-preview";

/// A merged text with at most this many lines is shown whole.
const SHORT: usize = 20;

/// A conflict with more parts gets no form.
const PARTS: usize = 100;

/// The conflicts that have a form, by the IDs of their versions. `None` if they are not text.
pub(super) type Merges = BTreeMap<String, Option<(Sides, Merged)>>;

/// Most conflicts whose contents are compared. The others only have a list of their versions.
pub(super) const COMPARED: usize = 20;

/// Most lines that are shown of a version.
pub(super) const LINES: usize = 200;

/// Reads the sides of a conflict for its form.
pub(super) async fn prepare(node: &Shared, space: &str, conflict: &Conflict) {
    let [here, other] = conflict.versions.as_slice() else { return };
    if lock(&node.caches.merges).contains_key(&ids(conflict)) {
        return;
    }
    if let Ok(sides) =
        Sides::read(&node.home.socket(), Some(space.to_owned()), &conflict.path, [here, other]).await
    {
        let mut merges = lock(&node.caches.merges);
        if merges.len() >= 2 * COMPARED {
            merges.clear();
        }
        merges.insert(ids(conflict), sides.merged().map(|merged| (sides, merged)));
    }
}

fn ids(conflict: &Conflict) -> String {
    conflict.versions.iter().map(|version| version.id.as_str()).collect::<Vec<_>>().join(" ")
}

/// Returns the form for a conflict of two texts. `None` for other conflicts, and before
/// [`prepare`] has read them.
pub(super) fn form(node: &Shared, conflict: &Conflict) -> Option<Html> {
    let [here, other] = conflict.versions.as_slice() else { return None };
    let ids = ids(conflict);
    let merges = lock(&node.caches.merges);
    let (_, merged) = merges.get(&ids)?.as_ref().filter(|(_, merged)| merged.conflicts().count() <= PARTS)?;
    Some(html! {
        form data-request=(json!({ "request": REQUEST, "ids": ids })) {
            p { "Changed on two devices at the same time." }
            div.merged data-load=(Form::new(PREVIEW).with("ids", &*ids)) { p.faint { "Loading…" } }
            @for (number, part) in merged.conflicts().enumerate() {
                fieldset {
                    legend { "Both changed " (safe(&part.place.to_string())) }
                    div.versions {
                        div { (choice(number, "left", &author(here))) (text(&part.left)) }
                        div { (choice(number, "right", &author(other))) (text(&part.right)) }
                    }
                    @if matches!(part.place, Place::Lines { .. }) { (choice(number, "both", "Both")) }
                }
            }
            button.primary { "Keep the merged text" }
        }
    })
}

fn choice(part: usize, value: &str, label: &str) -> Html {
    html! { label.choice { input type="radio" name=(part) value=(value) required; " " (label) } }
}

fn text(text: &str) -> Html {
    html! {
        @if text.is_empty() { p.faint { "Nothing" } }
        @else { pre tabindex="0" { @for line in text.lines().take(LINES) { (plain(line)) "\n" } } }
    }
}

/// Shows the text that follows from the choices of a form. Its new lines are marked. Of a long text,
/// only these are shown, with their neighbours.
pub(in crate::web) fn preview(node: &Shared, form: &Form) -> Result<Html, Problem> {
    let parts = lock(&node.caches.merges)
        .get(form.text("ids"))
        .and_then(|it| Some(it.as_ref()?.1.conflicts().count()));
    if (0..parts.unwrap_or(0)).any(|part| form.text(&part.to_string()).is_empty()) {
        return Ok(
            html! { p.unchosen { "Choose what to keep of each part that both changed. The result appears here." } },
        );
    }
    let decode = |bytes: &[u8]| {
        cs_folder::text::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into())
    };
    let (base, text) = with_result(node, form, |sides, text| (decode(&sides.texts[0]), decode(text)))?;
    let (old, lines) = (BTreeSet::from_iter(base.lines()), Vec::from_iter(text.lines()));
    let is_new = |line: &&str| !old.contains(line);
    let is_whole = lines.len() <= SHORT || !lines.iter().any(is_new);
    let is_shown =
        |at: usize| is_whole || lines[at.saturating_sub(2)..lines.len().min(at + 3)].iter().any(is_new);
    let shown: Vec<usize> = (0..lines.len()).filter(|at| is_shown(*at)).take(LINES).collect();
    Ok(html! {
        pre tabindex="0" {
            @for &at in &shown {
                @if at > 0 && !is_shown(at - 1) { span.faint { "…\n" } }
                @if is_new(&lines[at]) { mark { (plain(lines[at])) } } @else { (plain(lines[at])) }
                "\n"
            }
            @if shown.last().is_some_and(|last| last + 1 < lines.len()) { span.faint { "…" } }
        }
    })
}

/// Returns the request that ends a conflict with the choices of a form.
pub(in crate::web) fn request(node: &Shared, form: &Form) -> Result<Request, Problem> {
    let request = with_result(node, form, Sides::settle);
    lock(&node.caches.merges).remove(form.text("ids"));
    request
}

/// Passes the text that follows from the choices of a form to `take`.
fn with_result<T>(node: &Shared, form: &Form, take: impl FnOnce(&Sides, &[u8]) -> T) -> Result<T, Problem> {
    let keep = |part: usize| match form.text(&part.to_string()) {
        "left" => Some(Keep::Left),
        "right" => Some(Keep::Right),
        "both" => Some(Keep::Both),
        _ => None,
    };
    let settle = || {
        let merges = lock(&node.caches.merges);
        let (sides, merged) = merges.get(form.text("ids"))?.as_ref()?;
        let mut kept: Vec<Keep> = (0..merged.conflicts().count()).rev().map(keep).collect::<Option<_>>()?;
        Some(take(sides, &merged.settle(|_| kept.pop().unwrap_or(Keep::Left)).ok()?))
    };
    settle().ok_or_else(|| Problem::new(ProblemCode::Usage, "The form is out of date.", "Choose again."))
}
