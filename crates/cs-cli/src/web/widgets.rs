//! The small parts that pages are made of. `maud` escapes all texts.

use std::fmt::Display;

use cs_proto::api::Problem;
use maud::{Html, html};

use crate::text::input::moment::{exact, local};
use crate::text::words::{now_ms, number, safe, when};

/// The page that does the work of a command which a message names.
const PAGES: [(&str, &str); 13] = [
    ("status", "#/"),
    ("resume", "#/"),
    ("ls", "#/files"),
    ("log", "#/files"),
    ("fetch", "#/files"),
    ("conflicts", "#/decide"),
    ("deletions", "#/decide"),
    ("invite --keeper", "#/backup"),
    ("device recovery-key", "#/backup"),
    ("safe", "#/backup"),
    ("invite", "#/devices"),
    ("who", "#/devices"),
    ("doctor", "#/health"),
];

/// How good a state is. Its colour never stands alone, but next to a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tone {
    Good,
    Busy,
    Quiet,
    Warn,
    Bad,
}

impl Tone {
    /// Returns its class in the style sheet, and its icon.
    pub(super) fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Good => ("good", "safe"),
            Self::Busy => ("busy", "sync"),
            Self::Quiet => ("quiet", "wait"),
            Self::Warn => ("warn", "alert"),
            Self::Bad => ("bad", "alert"),
        }
    }
}

/// Returns one of the icons of `index.html`.
pub(super) fn icon(name: &str) -> Html {
    html! { svg.icon aria-hidden="true" { use href=(format!("#i-{name}")) {} } }
}

/// Shows a state with a coloured dot.
pub(super) fn state(tone: Tone, text: &str) -> Html {
    html! { span class=(format!("state {}", tone.names().0)) { span.sentence { (text) } } }
}

/// Shows a verdict with its icon.
pub(super) fn mark(tone: Tone, text: &str) -> Html {
    let (class, name) = tone.names();
    html! { span class=(format!("mark {class}")) { (icon(name)) (text) } }
}

/// Returns a button that sends a request.
pub(super) fn button(label: &str, request: &dyn Display) -> Html {
    html! { form data-request=(request.to_string()) { button { (label) } } }
}

/// Returns a button that asks for confirmation, for actions that are hard to undo.
pub(super) fn careful(label: &str, sure: &str, request: &dyn Display) -> Html {
    html! { form data-request=(request.to_string()) data-sure=(sure) { button.danger { (label) } } }
}

/// Returns the buttons that answer a question. Among several choices, the default has the focus.
pub(super) fn answers(choices: crate::text::dialogue::Choices) -> Html {
    let are_several = choices.len() > 1;
    html! {
        div.buttons {
            button data-close="no" { @if are_several { "Cancel" } @else { "No" } }
            @for (at, (word, label)) in choices.iter().enumerate().rev() {
                button.primary[at == 0] autofocus[at == 0 && are_several] data-close=(word) { (label) }
            }
        }
    }
}

/// Returns a field for a directory, with a button that opens the picker.
pub(super) fn folder_field(label: &str, name: &str, value: &str) -> Html {
    html! {
        div.folder {
            label {
                (label) input name=(name) value=(value) placeholder="~/notes" spellcheck="false" required;
            }
            button type="button" data-pick { "Browse…" }
        }
    }
}

/// Returns a list of choices, each with its value and its text. It also has the present value.
pub(super) fn choice(name: &str, choices: &[(&str, &str)], chosen: &str) -> Html {
    html! {
        select name=(name) {
            @for (value, text) in choices { option value=(value) selected[*value == chosen] { (text) } }
            @if choices.iter().all(|(value, _)| *value != chosen) { option selected { (safe(chosen)) } }
        }
    }
}

/// Returns links to sibling pages, each with its text, its target, and whether it is shown.
pub(super) fn tabs(label: &str, links: &[(&str, String, bool)]) -> Html {
    html! {
        nav.tabs aria-label=(label) {
            @for (text, target, is_here) in links {
                a href=(target) aria-current=[is_here.then_some("page")] { (text) }
            }
        }
    }
}

/// Returns the heading of a column with buttons, for screen readers.
pub(super) fn actions_heading() -> Html {
    html! { th { span.unseen { "Actions" } } }
}

/// Shows a time in the zone of the browser, which the script applies.
pub(super) fn moment(unix_ms: u64) -> Html {
    html! { time datetime=(exact(unix_ms)) { (local(unix_ms)) } }
}

pub(super) fn ago(unix_ms: u64) -> String {
    when(unix_ms, now_ms())
}

/// Formats a number that may be large, with its noun.
pub(super) fn counted(count: u64, one: &str, many: &str) -> String {
    format!("{} {}", number(count), if count == 1 { one } else { many })
}

pub(super) fn problem(problem: &Problem) -> Html {
    html! { (prose(&problem.message)) " " (prose(&problem.hint)) }
}

/// Shows each line of a message as a paragraph.
pub(super) fn paragraphs(text: &str) -> Html {
    html! { @for line in text.lines().filter(|line| !line.trim().is_empty()) { p { (prose(line)) } } }
}

/// Shows a message. Text between backticks is code, and a command links to the page for it.
pub(super) fn prose(text: &str) -> Html {
    let text = safe(text);
    let page = |code: &str| {
        let words = format!("{} ", code.strip_prefix("cosync ")?);
        PAGES.iter().find(|(command, _)| words.starts_with(&format!("{command} "))).map(|(_, page)| *page)
    };
    // A name may have a backtick of its own.
    if !text.matches('`').count().is_multiple_of(2) {
        return html! { (text) };
    }
    let parts: Vec<&str> = text.split('`').collect();
    // A command that is only named as the place to look gives way to its page.
    let is_place = |at: usize| {
        parts[at - 1].ends_with("see ")
            || [" shows", " lists", " says", " names"].iter().any(|it| parts[at + 1].starts_with(it))
    };
    html! {
        @for (place, part) in parts.iter().copied().enumerate() {
            @if place % 2 == 0 { (part) }
            @else if let Some(page) = page(part).filter(|_| is_place(place)) { a href=(page) { (title(page)) } }
            @else if let Some(page) = page(part) { a href=(page) { code { (part) } } }
            @else { code { (part) } }
        }
    }
}

/// Returns the name that the menu has for a page.
fn title(page: &str) -> String {
    let name = page.trim_start_matches("#/").split_at_checked(1);
    name.map_or("Overview".to_owned(), |(first, rest)| first.to_uppercase() + rest)
}

/// Returns the last part of a path.
pub(super) fn last_name(path: &str) -> String {
    safe(path.rsplit('/').next().unwrap_or(path))
}

/// Escapes control characters except tabs.
pub(super) fn plain(line: &str) -> String {
    line.split('\t').map(safe).collect::<Vec<_>>().join("\t")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_stays_text_and_its_commands_become_links() {
        assert_eq!(
            prose("`<img>` is full: `cosync invite --keeper`.").into_string(),
            "<code>&lt;img&gt;</code> is full: <a href=\"#/backup\"><code>cosync invite --keeper</code></a>."
        );
        assert_eq!(prose("`cosync status` shows it.").into_string(), "<a href=\"#/\">Overview</a> shows it.");
        assert_eq!(prose("a`b <i>").into_string(), "a`b &lt;i&gt;");
    }
}
