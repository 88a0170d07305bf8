//! What a sign-in may do (NODE-111). For a phone, all is closed that is not listed here.

use cs_proto::api::{Problem, ProblemCode};

use crate::web::form::Form;

const ROUTES: [&str; 3] = ["/view", "/do", "/upload"];

const PAGES: [&str; 4] = ["files", "deleted", "versions", "changes"];

/// A job can be named only by the browser that began it, since its ID is a secret.
const REQUESTS: [&str; 7] =
    ["download", "preview", "zip", "job", "new-directory", "rename-path", "delete-path"];

/// The fields of the form that restores one path. Its options could write anywhere.
const RESTORE_FIELDS: [&str; 7] = ["request", "words", "--space", "1", "2", "says", "then"];

const ONLY_FILES: &str = "This browser is signed in only for files.";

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

    pub(super) fn check_form(self, form: &Form) -> Result<(), Problem> {
        let is_restore = form.text("request") == "command"
            && form.text("words") == "restore"
            && form.0.keys().all(|field| RESTORE_FIELDS.contains(&field.as_str()));
        if is_restore {
            self.check_path(form.text("1"))?;
        }
        self.check(is_restore || REQUESTS.contains(&form.text("request")), ONLY_FILES)
    }

    /// Hidden files are settings: one in `.git` can run a program, and a `.cosyncignore` can share private files.
    pub(super) fn check_path(self, path: &str) -> Result<(), Problem> {
        let is_hidden = path.split('/').any(|name| name.starts_with('.'));
        self.check(!is_hidden, "This browser may not change a name that begins with a dot.")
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
