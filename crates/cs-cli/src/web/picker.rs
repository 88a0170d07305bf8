//! The dialog that chooses a directory on the machine of the node, which may not be the browser's.

use std::path::{Path, PathBuf};

use cs_proto::api::{Problem, ProblemCode};
use maud::{Html, html};

use crate::system::place;
use crate::text::input::values::at_home;
use crate::text::words::{number, safe};
use crate::web::form::Form;
use crate::web::widgets::icon;

/// The most directories that are listed.
const SHOWN: usize = 300;

/// Shows the directory in the field `at`, or the nearest one above it that exists. The field `new`
/// names a directory to create in it first.
pub(super) async fn dialog(form: &Form) -> Result<Html, Problem> {
    let (at, new) = (form.text("at").to_owned(), form.text("new").to_owned());
    // A disk may be slow, or asleep.
    tokio::task::spawn_blocking(move || {
        let typed = std::path::absolute(at_home(Path::new(if at.is_empty() { "~" } else { &at })));
        let typed = typed.unwrap_or_default();
        let mut dir = typed.ancestors().find(|dir| dir.is_dir()).unwrap_or(Path::new("/")).to_owned();
        if !new.is_empty() {
            dir.push(place::folder_name(&new));
            std::fs::create_dir_all(&dir).map_err(|error| {
                let what = format!("{} cannot be created: {}.", dir.display(), place::plain(&error));
                Problem::new(ProblemCode::Folder, what, "Choose another name or place.")
            })?;
        }
        Ok(listing(&dir))
    })
    .await
    .expect("listing a directory does not panic")
}

fn listing(dir: &Path) -> Html {
    let entries = std::fs::read_dir(dir);
    let unreadable = entries.as_ref().err().map(place::plain);
    let mut names: Vec<String> = (entries.into_iter().flatten().flatten())
        .filter(|it| {
            it.file_type().is_ok_and(|kind| kind.is_dir() || kind.is_symlink() && it.path().is_dir())
        })
        .filter_map(|it| it.file_name().into_string().ok())
        .filter(|name| !name.starts_with('.'))
        .collect();
    names.sort_by_cached_key(|name| name.to_lowercase());
    let go = |to: &Path, label: Html| html! { button name="at" value=(text(to)) { (label) } };
    html! {
        h2 { "Choose a folder" }
        form.picker data-request=(Form::new("pick")) {
            div.buttons.start {
                (go(&at_home(Path::new("~")), html! { "Home" }))
                @for root in roots() { (go(&root, html! { (root.display()) })) }
                @if let Some(parent) = dir.parent() { (go(parent, html! { (icon("up")) "Up" })) }
            }
            p { code { (safe(&dir.to_string_lossy())) } }
            ul {
                @for name in names.iter().take(SHOWN) {
                    li { (go(&dir.join(name), html! { (icon("folder")) (safe(name)) })) }
                }
                @if names.len() > SHOWN {
                    li.faint {
                        (number((names.len() - SHOWN) as u64))
                        " more are not listed. You can type their path."
                    }
                }
                @if let Some(why) = unreadable { li.bad { "It cannot be read: " (why) "." } }
                @else if names.is_empty() { li.faint { "There are no folders in it." } }
            }
        }
        form.line data-request=(Form::new("pick").with("at", text(dir))) {
            label { "New folder in it" input name="new" required; }
            button { "Create" }
        }
        div.buttons {
            button data-close { "Cancel" } button.primary data-close=(text(dir)) { "Choose this folder" }
        }
    }
}

/// Returns the tops of the file system: `/`, or the drives that exist.
fn roots() -> Vec<PathBuf> {
    let drives = ('C'..='Z').map(|letter| format!("{letter}:\\"));
    drives
        .chain(["/".to_owned()])
        .map(PathBuf::from)
        .filter(|root| root.is_absolute() && root.is_dir())
        .collect()
}

/// Returns a path for a field. The script removes blanks at the end, so a separator protects them.
fn text(dir: &Path) -> String {
    let text = dir.to_string_lossy();
    if text.ends_with(char::is_whitespace) {
        dir.join("").to_string_lossy().into_owned()
    } else {
        text.into_owned()
    }
}
