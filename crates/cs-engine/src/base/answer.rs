//! Answers and problems that several layers give to a request.

use cs_folder::RelPath;
use cs_proto::api::{Problem, ProblemCode, Reply};

use crate::base::text::show;

pub(crate) type Answer = Result<Reply, Problem>;

pub(crate) fn done(message: String) -> Answer {
    Ok(Reply::Done { message })
}

pub(crate) fn not_found(message: String, hint: &str) -> Problem {
    Problem::new(ProblemCode::NotFound, message, hint)
}

/// Returns the problem for a choice that names no side of a conflict.
pub(crate) fn no_such_side(path: &RelPath, keep: &str) -> Problem {
    let (what, choices) = match keep {
        "mine" => ("no version of this device", "`newest`, `both`"),
        _ => ("no such version", "`mine`, `theirs`, `newest`, `both`"),
    };
    let hint = format!("Choose {choices} or an ID that `cosync conflicts show` lists.");
    not_found(format!("`{}` has {what}.", show(path)), &hint)
}

pub(crate) fn rel_path(path: String) -> Result<RelPath, Problem> {
    RelPath::new(path.trim_matches('/').as_bytes()).map_err(|_| {
        Problem::new(
            ProblemCode::Usage,
            format!("`{path}` is not a path inside a space."),
            "Use names separated by `/`, none of them empty, `.`, `..` or longer than 255 bytes.",
        )
    })
}

pub(crate) fn written(path: &str, changed: bool) -> Answer {
    done(if changed { format!("`{path}` is written.") } else { format!("`{path}` has this value already.") })
}
