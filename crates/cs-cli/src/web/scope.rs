//! What a sign-in may do (NODE-111). For a phone, all is closed that is not listed here.

use std::path::Path;

use cs_proto::api::{PastQuery, PastSelection, Problem, ProblemCode};
use cs_proto::build;

use crate::commands::past::moments::NEWEST;
use crate::web::Shared;
use crate::web::form::Form;

const ROUTES: [&str; 3] = ["/view", "/do", "/upload"];

const PAGES: [&str; 4] = ["files", "deleted", "versions", "changes"];

/// A job can be named only by the browser that began it, since its ID is a secret.
const REQUESTS: [&str; 7] =
    ["download", "preview", "zip", "job", "new-directory", "rename-path", "delete-path"];

/// The fields of the form that restores one path. Its options could write anywhere.
const RESTORE_FIELDS: [&str; 7] = ["request", "words", "--space", "1", "2", "says", "then"];

const ONLY_FILES: &str = "This browser is signed in only for files.";
const NO_DOT: &str = "This browser may not use a name that begins with a dot.";
const NO_DOT_INSIDE: &str = "This browser may not change a folder that has a name which begins with a dot.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// It reads, adds, renames, deletes and restores files. Each QR code gives this.
    Files,
    /// It does all that a terminal can.
    Everything,
}

impl Scope {
    pub(super) const ALL: [Self; 2] = [Self::Files, Self::Everything];

    pub(super) fn check_route(self, route: &str) -> Result<(), Problem> {
        self.check(ROUTES.contains(&route), ONLY_FILES)
    }

    pub(super) fn check_page(self, page: &str) -> Result<(), Problem> {
        self.check(PAGES.contains(&page), ONLY_FILES)
    }

    pub(super) async fn check_form(self, node: &Shared, form: &Form) -> Result<(), Problem> {
        if self == Self::Everything {
            return Ok(());
        }
        // The command also takes places on the disk, which the checks below would not find in the space.
        let is_place = |path: &str| Path::new(path).has_root() || path.split(['/', '\\']).next() == Some("~");
        let is_restore = form.text("request") == "command"
            && form.text("words") == "restore"
            && form.0.keys().all(|field| RESTORE_FIELDS.contains(&field.as_str()))
            && !["1", "2"].iter().any(|field| is_place(form.text(field)));
        self.check(is_restore || REQUESTS.contains(&form.text("request")), ONLY_FILES)?;
        ["path", "name", "1", "2"].iter().try_for_each(|field| self.check_path(form.text(field)))?;
        for query in changed_by(form) {
            self.check_all(node, query).await?;
        }
        Ok(())
    }

    /// Whether a path exists for this sign-in. Hidden files are settings and secrets: one in `.git` can have a token
    /// or run a program, and a `.cosyncignore` can share private files.
    pub(super) fn has(self, path: &str) -> bool {
        self == Self::Everything || !path.split(['/', '\\']).any(|name| name.starts_with('.'))
    }

    pub(super) fn check_path(self, path: &str) -> Result<(), Problem> {
        self.check(self.has(path), NO_DOT)
    }

    /// Checks each path that a query lists.
    async fn check_all(self, node: &Shared, mut query: PastQuery) -> Result<(), Problem> {
        loop {
            let page = match node.line().query(query.clone()).await {
                // The request itself reports a wrong path or version.
                Err(problem) if matches!(problem.code, ProblemCode::NotFound | ProblemCode::Usage) => {
                    return Ok(());
                }
                page => page?,
            };
            self.check(page.entries.iter().all(|entry| self.has(&entry.path)), NO_DOT_INSIDE)?;
            query.after = page.next;
            if query.after.is_none() {
                return Ok(());
            }
        }
    }

    fn check(self, is_about_files: bool, refusal: &str) -> Result<(), Problem> {
        if self == Self::Everything || is_about_files {
            return Ok(());
        }
        Err(Problem::new(
            ProblemCode::Forbidden,
            refusal,
            "For more, open the link that `cosync web` prints.",
        ))
    }
}

/// Returns the queries that list all that a form would change.
fn changed_by(form: &Form) -> Vec<PastQuery> {
    let given = |field: &str| Some(form.text(field).to_owned()).filter(|text| !text.is_empty());
    let restored = |path, version| {
        build!(PastQuery { space: given("--space"), path, select: PastSelection::Restored, version })
    };
    let mut queries = match form.text("request") {
        "rename-path" | "delete-path" => {
            vec![build!(PastQuery { space: given("space"), path: given("path"), at_unix_ms: NEWEST })]
        }
        // The second argument is a version of the first, or a further path.
        "command" => {
            vec![restored(given("1"), None), restored(given("1"), given("2")), restored(given("2"), None)]
        }
        _ => Vec::new(),
    };
    queries.retain(|query| query.path.is_some());
    queries
}
