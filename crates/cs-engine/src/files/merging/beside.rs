//! Keeps all sides of a conflict, by giving each its own file.

use std::time::{Duration, UNIX_EPOCH};

use cs_folder::{Content, RelPath};
use cs_identity::OpId;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::files::tree::{Head, Tree};

/// Returns one side of a conflict for each content that differs from `chosen`.
pub(crate) fn other_sides(tree: &Tree, path: &RelPath, chosen: &Content) -> Vec<Head> {
    let mut others: Vec<Head> = Vec::new();
    for head in tree.node(path).into_iter().flat_map(|node| node.heads()) {
        let is_known = |content: &Content| content.same_data(&head.content);
        let has_bytes = !matches!(head.content, Content::Dir | Content::Deleted);
        if has_bytes && !is_known(chosen) && !others.iter().any(|other| is_known(&other.content)) {
            others.push(head.clone());
        }
    }
    others
}

/// Returns the path of the file for one side: `notes/plan.md` gives
/// `notes/plan (version 1a2b3c4d5e).md`.
pub(crate) fn beside(path: &RelPath, version: &OpId) -> Result<RelPath, Fault> {
    path.labelled(&format!("version {}", version.short())).map_err(|_| Fault::TooLarge)
}

/// How the file for a side gets its name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    /// As by [`beside`]. Rules need this: all devices apply them, and must make the same files.
    ById,
    /// `plan (version from laptop, 2026-12-30).md`, for the decision of a person.
    ByDevice,
}

impl Naming {
    /// Returns a path with the device and the day of a side. `None` means that [`beside`] names it.
    pub(crate) fn readable(
        self,
        cx: &Context,
        path: &RelPath,
        (device, unix_ms): (&str, u64),
        is_free: impl Fn(&RelPath) -> bool,
    ) -> Option<RelPath> {
        if self == Self::ById {
            return None;
        }
        // Every system must allow the name.
        let device: String =
            device.chars().take(32).map(|c| if c.is_alphanumeric() { c } else { '-' }).collect();
        let local_s = (unix_ms.min(cx.unix_ms()) / 1000).saturating_add_signed(cx.utc_offset_s.into());
        let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(local_s)).to_string();
        let label = format!("version from {device}, {time:.10}");
        let labels = [label.clone()].into_iter().chain((2..100).map(|number| format!("{label}, {number}")));
        labels.map_while(|label| path.labelled(&label).ok()).find(is_free)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::show;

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

    proptest::proptest! {
        #[test]
        fn each_name_has_room_for_its_label(name in "[aé語.]{1,120}", padding in 0_usize..255) {
            let Ok(path) = RelPath::new("x".repeat(padding) + &name) else { return Ok(()) };
            let version = OpId::from_bytes([7; 32]);
            let beside = beside(&path, &version).expect("it is shortened");
            let text = std::str::from_utf8(beside.as_bytes()).expect("no character is cut");
            proptest::prop_assert!(text.contains(&version.short().to_string()));
        }
    }
}
