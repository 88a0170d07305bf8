//! The form with a choice for each part of a conflict, and the request that follows from it.

use std::collections::BTreeMap;

use cs_crdt::three_way::{Keep, Merged, Place};
use cs_proto::api::{Conflict, Problem, ProblemCode, Request};
use maud::{Markup, html};
use serde_json::json;

use crate::commands::sides::{Sides, author};
use crate::text::words::safe;
use crate::web::form::Form;
use crate::web::widgets::plain;
use crate::web::{Shared, lock};

/// The name of the form's request, which the server handles itself.
pub(crate) const REQUEST: &str = "merge-parts";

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
pub(super) fn form(node: &Shared, conflict: &Conflict) -> Option<Markup> {
    let [here, other] = conflict.versions.as_slice() else { return None };
    let ids = ids(conflict);
    let merges = lock(&node.caches.merges);
    let (_, merged) = merges.get(&ids)?.as_ref().filter(|(_, merged)| merged.conflicts().count() <= PARTS)?;
    Some(html! {
        details {
            summary { "Choose for each part" }
            form data-request=(json!({ "request": REQUEST, "ids": ids })) {
                p.faint { "Everything that only one device changed is taken as it is." }
                @for (number, part) in merged.conflicts().enumerate() {
                    fieldset {
                        legend.sentence { (safe(&part.place.to_string())) }
                        div.versions {
                            div { (choice(number, "left", &author(here))) (text(&part.left)) }
                            div { (choice(number, "right", &author(other))) (text(&part.right)) }
                        }
                        @if matches!(part.place, Place::Lines { .. }) { (choice(number, "both", "Both")) }
                    }
                }
                button { "Merge" }
            }
        }
    })
}

fn choice(part: usize, value: &str, label: &str) -> Markup {
    html! { label.choice { input type="radio" name=(part) value=(value) required; " " (label) } }
}

fn text(text: &str) -> Markup {
    html! {
        @if text.is_empty() { p.faint { "Nothing" } }
        @else { pre tabindex="0" { @for line in text.lines().take(LINES) { (plain(line)) "\n" } } }
    }
}

/// Returns the request that ends a conflict with the choices of a form.
pub(in crate::web) fn request(node: &Shared, form: &Form) -> Result<Request, Problem> {
    let keep = |part: usize| match form.text(&part.to_string()) {
        "left" => Some(Keep::Left),
        "right" => Some(Keep::Right),
        "both" => Some(Keep::Both),
        _ => None,
    };
    let settle = || {
        let (sides, merged) = lock(&node.caches.merges).remove(form.text("ids"))??;
        let mut kept: Vec<Keep> = (0..merged.conflicts().count()).rev().map(keep).collect::<Option<_>>()?;
        Some(sides.settle(&merged.settle(|_| kept.pop().unwrap_or(Keep::Left)).ok()?))
    };
    settle().ok_or_else(|| Problem::new(ProblemCode::Usage, "The form is out of date.", "Choose again."))
}
