//! Lists, accepts and declines the changes that a revocation has left behind (NODE-125).

use std::collections::BTreeSet;

use cs_folder::{Content, FileVersion, RelPath};
use cs_identity::control::Action;
use cs_proto::api::{Obstacle, PastEntry, PastPage, Problem, ProblemCode};
use cs_proto::build;
use data_encoding::BASE64;

use crate::base::context::Context;
use crate::base::text::show;
use crate::documents::State;
use crate::files::left_behind::{Left, declining};
use crate::files::tree::Head;
use crate::node::commands::past::{PAGE_PATHS, describe};
use crate::replica::members::room::{MAX_ENDORSEMENTS, endorsements};
use crate::space::Space;

/// Lists the paths at and below `top`, and the rest of their groups.
pub(super) fn list(cx: &Context, space: &Space, top: Option<&RelPath>, after: Option<&RelPath>) -> PastPage {
    let (past, waiting) = (space.past(), || space.tree.left_behind.waiting(&space.tree));
    let is_named = |path: &RelPath| top.is_none_or(|top| top.holds(path));
    let groups =
        BTreeSet::from_iter(waiting().filter(|(path, _)| is_named(path)).map(|(_, left)| &left.group));
    let chosen = waiting()
        .filter(|(path, left)| is_named(path) || left.group.is_some() && groups.contains(&left.group));
    let page = Vec::from_iter(chosen.filter(|(path, _)| Some(*path) > after).take(PAGE_PATHS));
    let entry = |(path, left): &(&RelPath, &Left)| {
        let Left { author, clock, .. } = **left;
        let last = left.versions.last().filter(|(_, version)| version.content != Content::Deleted);
        let head =
            last.map(|(id, version)| Head { id: *id, author, clock, content: version.content.clone() });
        let entry = describe(
            &past,
            &space.projection,
            path,
            &head.map_or(State::Deleted, State::File),
            Some((clock, author)),
        );
        let kind = left.versions.is_empty().then(|| "document".to_owned()).or(entry.kind.clone());
        build!(PastEntry {
            kind,
            kind_now: past.state_at(cx, path, u64::MAX).ok().and_then(|now| now.kind()).map(str::to_owned),
            obstacle: space.purging.covers(&space.replica.prefix_of(path), clock).then_some(Obstacle::Purged),
            by: cx.name_of(&author),
            group: left.group.as_ref().map(show),
            ..entry
        })
    };
    build!(PastPage {
        entries: page.iter().map(entry).collect(),
        next: page.get(PAGE_PATHS - 1).map(|(path, _)| BASE64.encode(path.as_bytes())),
        has_history: true,
        now_unix_ms: cx.unix_ms(),
    })
}

/// Decides about the changes of some paths. A file is written again, as an edit that follows the revoked
/// one. The changes of documents and groups depend on each other, so they are endorsed as they are.
pub(super) fn decide(
    cx: &mut Context,
    space: &mut Space,
    paths: &[&RelPath],
    accepts: bool,
) -> Result<(), Problem> {
    space.signer.check_not_restored()?;
    let all: Vec<Left> = paths.iter().flat_map(|path| space.tree.left_behind.take(path)).collect();
    let decided = match accepts {
        true => accept(cx, space, &all),
        false => space.state_all(cx, &cx.key.clone(), declining(&all).into_iter()).map_err(Problem::from),
    };
    if decided.is_err() || accepts && all.iter().any(|left| !left.chain.is_empty()) {
        space.rebuild(cx);
    }
    decided
}

fn accept(cx: &mut Context, space: &mut Space, all: &[Left]) -> Result<(), Problem> {
    let chains = Vec::from_iter(all.iter().flat_map(|left| &left.chain));
    if endorsements(&space.replica) + chains.len() > MAX_ENDORSEMENTS {
        let what = format!(
            "The space has no capacity left to accept {} changes of documents and repositories.",
            chains.len()
        );
        return Err(Problem::new(
            ProblemCode::Failed,
            what,
            "Name fewer paths. `cosync succeed` renews the capacity.",
        ));
    }
    space.state_all(cx, &cx.key.clone(), chains.into_iter().map(|id| Action::Endorse { operation: *id }))?;
    for left in all {
        for (id, version) in left.versions.iter().filter(|(id, _)| !left.chain.contains(id)) {
            let access = version.access().unwrap_or_else(|| space.tree.inherited_access(&[*id]));
            let again = FileVersion::new(version.path.clone(), version.content.clone()).with_access(access);
            space.write(cx, again, vec![*id])?;
        }
    }
    Ok(())
}
