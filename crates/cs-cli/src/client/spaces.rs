//! Finds the space that a command means.

use std::path::{Path, PathBuf};

use cs_proto::api::{Problem, ProblemCode, Space};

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

pub(crate) fn one_of(spaces: Vec<Space>, named: Option<&str>) -> Result<Space, Problem> {
    let folders: Vec<String> = spaces.iter().filter_map(|space| space.folder.clone()).collect();
    let is_inner =
        |dir: &String| folders.iter().any(|outer| outer != dir && Path::new(dir).starts_with(outer));
    let is_meant = |space: &Space| match named {
        Some(named) => space.name == named || space.id.starts_with(named),
        None => !space.folder.as_ref().is_some_and(is_inner),
    };
    let mut meant = spaces.into_iter().filter(is_meant);
    match (meant.next(), meant.next()) {
        (Some(space), None) => Ok(space),
        (None, _) => Err(Problem::new(
            ProblemCode::NotFound,
            "There is no such space.",
            "`cosync status` lists the spaces of this device.",
        )),
        (Some(one), Some(other)) => {
            let names: Vec<String> = [one, other].into_iter().chain(meant).map(|space| space.name).collect();
            Err(Problem::new(
                ProblemCode::Usage,
                format!("This device has more than one space: {}.", names.join(", ")),
                "Choose one with `--space NAME`, or go to its folder.",
            ))
        }
    }
}
