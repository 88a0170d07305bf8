//! Requests to purge a path, and to list what was purged.

use cs_proto::api::{Problem, ProblemCode, Reply};

use crate::base::answer::{Answer, not_found, rel_path};
use crate::base::context::Context;
use crate::base::text::show;
use crate::history::purging::NAMED_MAX;
use crate::space::guests;
use crate::space::spaces::Spaces;

pub(crate) fn purge(cx: &mut Context, spaces: &mut Spaces, named: Option<&str>, path: String) -> Answer {
    let id = spaces.find(named)?;
    let path = rel_path(path)?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    if let Some((document, _)) = space.documents.within(&path).next() {
        return Err(Problem::new(
            ProblemCode::Usage,
            format!(
                "`{}` is a document. Its values are in the signed history, and cannot be removed from it.",
                show(document)
            ),
            "`cosync rm` deletes it, but other devices can still read its history.",
        ));
    }
    if space.tree.below(&path).next().is_none() {
        let what = format!("There never was anything at `{}`.", show(&path));
        return Err(not_found(what, "`cosync log` lists what was changed."));
    }
    let mut tops = space.files.groups.named_whole(std::slice::from_ref(&path))?;
    tops.retain(|top| space.tree.below(top).next().is_some());
    tops.iter().try_for_each(|top| space.order_purge(cx, top))?;
    let mut unreached =
        Vec::from_iter(tops.iter().flat_map(|top| guests::purges::purge_elsewhere(cx, spaces, id, top)));
    unreached.dedup();
    let mut purges = guests::purges::list_purges(cx, spaces, id);
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    if let Some(purge) = purges.iter_mut().find(|purge| purge.path == show(&path)) {
        purge.unreached = unreached;
        let (purging, view) = space.purging();
        purge.also_at = purging.other_places(cx, &view, &path).iter().take(NAMED_MAX).map(show).collect();
    }
    Ok(Reply::Purges { purges })
}

pub(crate) fn purges(cx: &Context, spaces: &Spaces, named: Option<&str>) -> Answer {
    Ok(Reply::Purges { purges: guests::purges::list_purges(cx, spaces, spaces.find(named)?) })
}
