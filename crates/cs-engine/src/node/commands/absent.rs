//! Requests of programs that read content which is only on other devices: `Absent`, `Layout`,
//! `Chunk` and `Relocate`.

use cs_folder::{ChunkList, ChunkRef, Content};
use cs_identity::OpId;
use cs_proto::api::{Absent, Layout, Problem, ProblemCode, Reply};
use cs_proto::build;
use data_encoding::BASE64;

use crate::base::answer::{Answer, done, rel_path};
use crate::base::context::Context;
use crate::base::text::show;
use crate::files::merging::chunk_reads::Asker;
use crate::files::merging::present_version;
use crate::files::tree::Head;
use crate::space::spaces::Spaces;

pub(crate) fn absent(cx: &Context, spaces: &Spaces, named: Option<&str>, path: String) -> Answer {
    let id = spaces.find(named)?;
    let dir = if path.trim_matches('/').is_empty() { None } else { Some(rel_path(path)?) };
    let space = &spaces[&id];
    Ok(Reply::Absent(build!(Absent {
        space: id.to_string(),
        name: space.name.clone(),
        folder: space.files.dir.as_ref().map(|dir| dir.display().to_string()),
        entries: space.absent().children(cx, dir.as_ref()),
    })))
}

pub(crate) fn layout(spaces: &Spaces, named: Option<&str>, path: String) -> Answer {
    let (id, path) = spaces.locate(named, path)?;
    let present = present_version(&spaces[&id].tree, &path)?;
    layout_of(&present).map(Reply::Layout).ok_or_else(|| {
        Problem::new(ProblemCode::Usage, format!("`{path}` is not a file."), "`cosync ls` shows what it is.")
    })
}

/// Returns the chunks of a version, if it is a file.
pub(super) fn layout_of(version: &Head) -> Option<Layout> {
    let Content::File { size, chunks, .. } = &version.content else { return None };
    Some(build!(Layout {
        version: version.id.to_string(),
        size: *size,
        is_list: matches!(chunks, ChunkList::Indirect(_)),
        chunks: chunks.refs().iter().map(written).collect(),
    }))
}

pub(crate) fn relocate(
    cx: &mut Context,
    spaces: &mut Spaces,
    named: Option<&str>,
    from: String,
    to: String,
) -> Answer {
    let ((id, from), to) = (spaces.locate(named, from)?, rel_path(to)?);
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    let refused = |code, what: String, hint| Err(Problem::new(code, what, hint));
    let is_taken = space.tree.has(&to) || space.documents.within(&to).any(|(_, entry)| !entry.is_gone());
    if to.holds(&from) || from.holds(&to) || is_taken {
        let what = format!("`{}` cannot be renamed to `{}`.", show(&from), show(&to));
        return refused(ProblemCode::Usage, what, "Choose a path at which nothing is.");
    }
    space.files.groups.named_whole(std::slice::from_ref(&from))?;
    if space.absent().has_conflict_in(&from) {
        let what = format!("There is a conflict in `{}`.", show(&from));
        return refused(ProblemCode::NeedsDecision, what, "Decide it first: `cosync conflicts`.");
    }
    let tops = space.files.groups.widened(std::slice::from_ref(&from));
    let is_in_flux =
        |top| space.tree.below(top).any(|(path, node)| space.files.groups.is_in_flux(path, node));
    if tops.iter().any(is_in_flux) {
        let what = format!("Only a part of a change in `{}` has arrived.", show(&from));
        return refused(ProblemCode::Failed, what, "Connect the device that made it, and try again.");
    }
    if !space.copies().survives_rename(cx, &from) {
        let what = format!("No device is known to keep `{}` under a new name.", show(&from));
        return refused(ProblemCode::Failed, what, "Run `cosync fetch` first, and rename it in the folder.");
    }
    match space.relocate(cx, &from, &to)? {
        0 => refused(
            ProblemCode::NotFound,
            format!("Nothing in `{}` is only on other devices.", show(&from)),
            "Rename it in the folder.",
        ),
        _ => done(format!("`{}` is `{}` now, on all devices.", show(&from), show(&to))),
    }
}

/// Handles the request `Chunk`, and answers it now or later.
pub(crate) fn chunk(
    cx: &mut Context,
    spaces: &mut Spaces,
    asker: Asker,
    named: Option<&str>,
    version: &str,
    chunk: &str,
) {
    let asked = spaces.find(named).and_then(|id| {
        let (Ok(version), Some(chunk)) = (version.parse::<OpId>(), read(chunk)) else {
            return Err(Problem::new(
                ProblemCode::Usage,
                "This is not a chunk of a version.",
                "Copy both from the answer to `layout`.",
            ));
        };
        let space = spaces.get_mut(&id).expect("find returns spaces that are here");
        space.questions.chunks.push(cx.now, asker, version, chunk);
        space.read_for_questions(cx, vec![chunk.id]);
        Ok(())
    });
    asked.unwrap_or_else(|problem| asker.answer(cx, Err(problem)));
}

fn written(chunk: &ChunkRef) -> String {
    let mut bytes = Vec::new();
    chunk.encode(&mut bytes);
    BASE64.encode(&bytes)
}

fn read(text: &str) -> Option<ChunkRef> {
    let bytes = BASE64.decode(text.as_bytes()).ok()?;
    let mut rest = bytes.as_slice();
    ChunkRef::decode(&mut rest).ok().filter(|_| rest.is_empty())
}
