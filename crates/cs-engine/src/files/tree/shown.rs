//! Finds a path by the text that lists show for it, also if its name is not UTF-8.

use cs_folder::RelPath;
use cs_proto::api::{Problem, ProblemCode};

use crate::base::answer::rel_path;
use crate::base::text::show;
use crate::files::tree::Tree;

/// The most paths that are compared with a text.
const COMPARED: usize = 50_000;

impl Tree {
    /// Reads a path of a request. Fails if several paths look like it.
    pub(crate) fn path_shown_as(&self, text: String) -> Result<RelPath, Problem> {
        let shown = text.trim_matches('/');
        let Some((intact, _)) = shown.split_once(char::REPLACEMENT_CHARACTER) else { return rel_path(text) };
        if RelPath::new(shown).is_ok_and(|path| self.has(&path)) {
            return rel_path(text);
        }
        // A byte that is not UTF-8 is above 0x7f.
        let before = RelPath::new(format!("{intact}\x7f")).ok();
        let near =
            self.after(before.as_ref()).take_while(|(it, _)| it.as_bytes().starts_with(intact.as_bytes()));
        let (deleted, present): (Vec<_>, Vec<_>) =
            near.take(COMPARED).filter(|(path, _)| show(path) == shown).partition(|(_, node)| node.is_gone());
        match if present.is_empty() { &deleted[..] } else { &present[..] } {
            [] => rel_path(text),
            [(path, _)] => Ok(path.clone()),
            _ => Err(Problem::new(
                ProblemCode::Usage,
                format!("Several names look like `{shown}`, since they are not UTF-8."),
                "Rename them in the folder.",
            )),
        }
    }
}
