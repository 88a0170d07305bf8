//! Keeps all sides of a conflict, by giving each its own file.

use cs_identity::OpId;

use crate::context::Context;
use crate::space::files::tree::Head;
use crate::space::report::show;
use crate::space::{Fault, Space};
use cs_folder::{Content, FileVersion, RelPath};

impl Space {
    /// Gives a file of its own to each side of a conflict that differs from `chosen`. Returns the
    /// names of these files.
    ///
    /// Two devices that do this at the same time make the same files.
    pub(crate) fn keep_others(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        chosen: &Content,
    ) -> Result<Vec<String>, Fault> {
        let mut others: Vec<Head> = Vec::new();
        for head in self.tree.node(path).into_iter().flat_map(|node| node.heads()) {
            let is_known = |content: &Content| content.same_data(&head.content);
            let has_bytes = !matches!(head.content, Content::Dir | Content::Deleted);
            if has_bytes && !is_known(chosen) && !others.iter().any(|other| is_known(&other.content)) {
                others.push(head.clone());
            }
        }
        let mut names = Vec::with_capacity(others.len());
        for other in others {
            let beside = self.keep_beside(cx, path, &other.id, other.content)?;
            names.push(format!("`{}`", show(&beside)));
        }
        Ok(names)
    }

    /// Writes a content to a new file next to `path`, named after its version. Returns the new
    /// path.
    pub(crate) fn keep_beside(
        &mut self,
        cx: &mut Context,
        path: &RelPath,
        version: &OpId,
        content: Content,
    ) -> Result<RelPath, Fault> {
        let beside = beside(path, version)?;
        let node = self.tree.node(&beside);
        let deps = node.map(|node| node.winning()).unwrap_or_default();
        if !node.is_some_and(|node| node.shows(&content)) {
            self.write(cx, FileVersion::new(beside.clone(), content), deps)?;
        }
        Ok(beside)
    }
}

/// Returns the path of the file for one side: `notes/plan.md` gives
/// `notes/plan (version 1a2b3c4d5e).md`.
pub(crate) fn beside(path: &RelPath, version: &OpId) -> Result<RelPath, Fault> {
    path.labelled(&format!("version {}", version.short())).map_err(|_| Fault::TooLarge)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_for_another_side_keeps_its_extension() {
        let version = OpId::from_bytes([7; 32]);
        let name = |path: &str| {
            let beside = beside(&RelPath::new(path).expect("a path"), &version).expect("it is short");
            show(&beside).replace(&version.short().to_string(), "ID")
        };
        let names = ["notes/plan.md", "a.tar.gz", ".profile", "README"].map(name);
        assert_eq!(
            names,
            [
                "notes/plan (version ID).md",
                "a.tar (version ID).gz",
                ".profile (version ID)",
                "README (version ID)"
            ]
        );
    }
}
