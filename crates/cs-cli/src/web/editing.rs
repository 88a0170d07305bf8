//! Makes directories, renames and deletes for a browser (NODE-163).
//!
//! Nothing here replaces a file. A deletion goes through the node, which keeps the old version.

use std::path::Path;
use std::time::Duration;

use cs_folder::ignore::{DEFAULT_LIST, Patterns, ignores_any};
use cs_folder::{DirVfs, RelPath, Rename, Vfs, VfsError, is_reserved};
use cs_proto::api::{BrowsePage, BrowseQuery, Problem, ProblemCode, Request, Space, SpaceState};
use cs_proto::build;
use maud::{Html, html};

use crate::system::walk;
use crate::web::Shared;
use crate::web::form::Form;
use crate::web::route::Route;
use crate::web::widgets::{button, careful, last_name};

/// How long an answer waits until the node has seen a change, so that the next list has it.
const SCAN_LIMIT: Duration = Duration::from_secs(5);

/// Whether this device can change a path. A request cannot spell a name that is not UTF-8.
pub(super) fn is_possible(space: &Space, path: &str) -> bool {
    matches!(&*space.access, "write" | "manage")
        && space.folder.is_some()
        && !path.contains(char::REPLACEMENT_CHARACTER)
}

pub(super) fn new_directory_button(space: &Space, dir: &str) -> Html {
    html! { @if is_possible(space, dir) { (button("New folder", &about("new-directory", space, dir))) } }
}

/// Returns the buttons that rename and delete a path.
pub(super) fn buttons(space: &Space, path: &str) -> Html {
    let sure = format!("Delete {} on all devices? Under Deleted, you can bring it back.", last_name(path));
    html! {
        @if is_possible(space, path) && !path.is_empty() {
            (button("Rename", &about("rename-path", space, path)))
            div data-then=(above(&space.id, path)) { (careful("Delete", &sure, &about("delete-path", space, path))) }
        }
    }
}

fn about(request: &str, space: &Space, path: &str) -> Form {
    Form::new(request).with("space", &*space.id).with("path", path)
}

/// Returns the page of the directory that has a path.
fn above(space: &str, path: &str) -> Route {
    Route::new("files", space, parent(path))
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}

/// Makes a directory. A form without a name gets the dialog that asks for one.
pub(super) async fn new_directory(node: &Shared, form: &Form) -> Result<Html, Problem> {
    if form.value("name").is_null() {
        return Ok(dialog("New folder", "Create", "", form, None));
    }
    let folder = Folder::open(node, form).await?;
    let path = folder.free_name(form.text("path"), form.text("name"), true).await?;
    // This device may keep nothing of the directories above.
    let parents: Vec<RelPath> = std::iter::successors(path.parent(), RelPath::parent).collect();
    parents.iter().rev().for_each(|dir| _ = folder.vfs.make_dir(dir));
    folder.vfs.make_dir(&path).map_err(unwritten)?;
    folder.scan().await;
    Ok(html! { "Created " (last_name(form.text("name"))) "." })
}

/// Gives a path another name in its directory. A form without a name gets the dialog that asks for one.
pub(super) async fn rename(node: &Shared, form: &Form) -> Result<Html, Problem> {
    let path = form.text("path");
    let old = path.rsplit('/').next().unwrap_or(path);
    if form.value("name").is_null() {
        return Ok(dialog("Rename", "Rename", old, form, Some(above(form.text("space"), path))));
    }
    let from = inner_path(path)?;
    let folder = Folder::open(node, form).await?;
    let page = folder.look_up(path).await?;
    let Some(entry) = &page.top else {
        return Err(Problem::new(
            ProblemCode::NotFound,
            "This is not there any more.",
            "Go back to the list.",
        ));
    };
    let is_dir = entry.kind == "directory";
    let to = folder.free_name(parent(path), form.text("name"), is_dir).await?;
    let is_partly_here = is_dir && !page.is_kept_whole && folder.space.files_elsewhere > 0;
    if entry.elsewhere {
        let space = Some(folder.space.id.clone());
        node.ask(Request::Relocate { space, from: path.to_owned(), to: text(&to) }).await?;
    } else if entry.pending || entry.conflict || is_partly_here {
        let what = "This device does not have all of it, or it has a conflict.";
        return Err(Problem::new(ProblemCode::Folder, what, "Rename it when it is all here."));
    } else if folder.has_ignored_in(&from) {
        let what = "It has ignored files, which would be shared under another name.";
        return Err(Problem::new(
            ProblemCode::Folder,
            what,
            "Rename it on the computer, and check its ignore rules.",
        ));
    } else {
        folder.vfs.rename(&from, &to, Rename::NoReplace).map_err(unwritten)?;
        folder.scan().await;
    }
    Ok(html! { (last_name(old)) " is called " (last_name(form.text("name"))) " now." })
}

pub(super) async fn delete(node: &Shared, form: &Form) -> Result<Html, Problem> {
    let path = text(&inner_path(form.text("path"))?);
    node.ask(Request::Delete { space: Some(form.text("space").to_owned()), paths: vec![path.clone()] })
        .await?;
    let deleted = Route::new("deleted", form.text("space"), "");
    Ok(html! { (last_name(&path)) " is deleted. " a href=(deleted) { "Deleted" } " brings it back." })
}

/// Refuses a new path that would be neither listed nor synced.
pub(super) fn check_synced(space: &Space, path: &RelPath, is_dir: bool) -> Result<(), Problem> {
    let is_ignored = |folder: &String| ignores_any(Path::new(folder), &[(path.clone(), is_dir)]);
    // A stopped folder has its own problem.
    if space.state == SpaceState::Stopped || !space.folder.as_ref().is_some_and(is_ignored) {
        return Ok(());
    }
    let what = "An ignore rule matches this name, so it would not be synced.";
    Err(Problem::new(ProblemCode::Usage, what, "Choose another name, or change the rule."))
}

fn dialog(title: &str, verb: &str, name: &str, form: &Form, then: Option<Route>) -> Html {
    html! {
        h2 { (title) }
        form.fields data-request=(form) data-then=[then] {
            label { "Name" input name="name" value=(name) autocomplete="off" spellcheck="false" required; }
            div.buttons { button type="button" data-close { "Cancel" } button.primary { (verb) } }
        }
    }
}

/// The folder of a space that this device may change.
struct Folder<'a> {
    node: &'a Shared,
    space: Space,
    vfs: DirVfs,
}

impl<'a> Folder<'a> {
    async fn open(node: &'a Shared, form: &Form) -> Result<Self, Problem> {
        let space = node.space(form.text("space")).await?;
        let is_usable = is_possible(&space, form.text("path")) && space.state != SpaceState::Stopped;
        let Some(dir) = space.folder.as_ref().filter(|_| is_usable) else {
            let hint = "It may only read it, or the folder has stopped. `cosync status` says which.";
            return Err(Problem::new(ProblemCode::Forbidden, "This device cannot change this folder.", hint));
        };
        let vfs = DirVfs::open(Path::new(dir)).map_err(unwritten)?;
        Ok(Self { node, space, vfs })
    }

    async fn look_up(&self, path: &str) -> Result<BrowsePage, Problem> {
        let query =
            build!(BrowseQuery { space: Some(self.space.id.clone()), path: path.to_owned(), limit: 1 });
        self.node.line().query(query).await
    }

    /// Returns the path of a new name in a directory, if no device has something there.
    async fn free_name(&self, dir: &str, name: &str, is_dir: bool) -> Result<RelPath, Problem> {
        let path = inner_path(format!("{dir}/{name}").trim_start_matches('/'))?;
        if path.name() != name.as_bytes() || !self.vfs.traits().allows(&path) {
            return Err(invalid_name());
        }
        check_synced(&self.space, &path, is_dir)?;
        match self.look_up(&text(&path)).await?.top {
            Some(_) => Err(unwritten(VfsError::Exists)),
            None => Ok(path),
        }
    }

    /// Whether the user's rules leave out something below a path. They may depend on its name.
    fn has_ignored_in(&self, path: &RelPath) -> bool {
        let folder = Path::new(self.space.folder.as_deref().unwrap_or_default());
        let by_default = Patterns::parse(DEFAULT_LIST.lines());
        let top = folder.join(text(path));
        let below = walk::below(&top)
            .filter_map(|(_, entry)| Some((RelPath::inside(folder, &entry.path())?, walk::is_dir(&entry))));
        let below = Vec::from_iter(below.filter(|(path, is_dir)| !by_default.covers(path, *is_dir)));
        ignores_any(folder, &below)
    }

    async fn scan(&self) {
        // The node also finds the change by itself.
        let scan = self.node.ask(Request::Scan { space: Some(self.space.id.clone()) });
        let _ = tokio::time::timeout(SCAN_LIMIT, scan).await;
    }
}

fn inner_path(path: &str) -> Result<RelPath, Problem> {
    RelPath::new(path).ok().filter(|path| !is_reserved(path)).ok_or_else(invalid_name)
}

fn text(path: &RelPath) -> String {
    String::from_utf8_lossy(path.as_bytes()).into_owned()
}

fn invalid_name() -> Problem {
    Problem::new(ProblemCode::Usage, "This name is not allowed here.", "Choose a shorter one, without `/`.")
}

fn unwritten(error: VfsError) -> Problem {
    match error {
        VfsError::Exists => Problem::new(ProblemCode::Usage, "This name is taken.", "Choose another one."),
        _ => Problem::new(
            ProblemCode::Folder,
            format!("The folder cannot be changed: {error}."),
            "Check its disk.",
        ),
    }
}
