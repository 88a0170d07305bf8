//! Finds the space that a command means.

use std::path::{Path, PathBuf};

use cs_proto::api::{Candidate, Problem, ProblemCode, Space, choose_space};

use crate::client::Client;

/// Returns the space that the user means, with its folder.
pub(crate) async fn find(client: &Client, named: Option<&str>) -> Result<(Space, PathBuf), Problem> {
    let space = find_space(client, named).await?;
    match space.folder.clone() {
        Some(folder) => Ok((space, folder.into())),
        None => Err(Problem::new(
            ProblemCode::Folder,
            format!("`{}` has no folder on this device.", space.name),
            "`cosync move DIR` gives it one.",
        )),
    }
}

/// Returns the space that the user means.
pub(crate) async fn find_space(client: &Client, named: Option<&str>) -> Result<Space, Problem> {
    let status = client.status().await?;
    one_of(status.spaces, named)
}

/// Chooses among the spaces of a status, by the rule of the node.
pub(crate) fn one_of(mut spaces: Vec<Space>, named: Option<&str>) -> Result<Space, Problem> {
    let folders = || spaces.iter().filter_map(|space| space.folder.as_ref());
    let is_inner = |dir: &String| folders().any(|outer| outer != dir && Path::new(dir).starts_with(outer));
    let candidates = spaces.iter().map(|space| Candidate {
        id: &space.id,
        name: &space.name,
        is_inner: space.folder.as_ref().is_some_and(is_inner),
        is_listed: true,
    });
    let id = choose_space(candidates, named)?;
    let at = spaces.iter().position(|space| space.id == *id).expect("it is one of the candidates");
    Ok(spaces.swap_remove(at))
}
