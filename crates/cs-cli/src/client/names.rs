//! Finds what a name such as `notes.txt` means: in which directory, and in which space.

use std::path::Path;

use cs_proto::api::{Known, KnownQuery, Problem, ProblemCode, Reply, Request, Space};
use cs_proto::build;

use crate::client::Client;
use crate::client::locate::{Effect, Subject};
use crate::text::input::question;

/// The most changes that are searched for a similar name.
const CHANGES: usize = 10_000;

/// The current directory, if it is below the top of a folder.
pub(super) struct Subdirectory<'a> {
    pub(super) space: &'a Space,
    /// Its path in the space.
    pub(super) dir: String,
    /// Whether `--space` names the space.
    pub(super) is_named: bool,
}

impl Subdirectory<'_> {
    /// Turns those paths that are names into paths from the top.
    pub(super) async fn read(
        &self,
        client: &Client,
        subject: &mut Subject<'_>,
        are_names: &[bool],
    ) -> Result<(), Problem> {
        let below = |name: &str| format!("{}/{name}", self.dir);
        let all = subject.paths.iter().flat_map(|name| [below(name), name.to_string()]);
        let existing = Existing::ask(client, all, subject.effect).await;
        let version_at = (subject.may_have_version && subject.paths.len() == 2).then_some(1);
        for (at, name) in subject.paths.iter_mut().enumerate().filter(|(at, _)| are_names[*at]) {
            match (existing.has(self.space, &below(name)), existing.has(self.space, name)) {
                (false, false) if self.is_named || version_at == Some(at) => {}
                (_, false) => **name = below(name),
                (false, true) if self.may_be_from_top(name, subject.effect) => {}
                (is_here, true) => return Err(self.ambiguous(name, is_here)),
            }
        }
        Ok(())
    }

    /// Whether a name that exists only at the top is taken from there, as scripts expect.
    fn may_be_from_top(&self, name: &str, effect: Effect) -> bool {
        let is_script = !question::is_at_terminal();
        effect <= Effect::Reads
            || name.strip_prefix(&format!("{}/", self.dir)).is_some_and(|rest| !rest.is_empty())
            || is_script && (effect == Effect::Changes || self.is_named)
    }

    fn ambiguous(&self, name: &str, is_here: bool) -> Problem {
        let (dir, up) = (&self.dir, "../".repeat(self.dir.split('/').count()));
        let what = match is_here {
            true => format!("`{name}` can mean `{dir}/{name}` here, or `{name}` at the top of the folder."),
            false => format!("There is no `{dir}/{name}`, but there is `{name}` at the top of the folder."),
        };
        Problem::new(
            ProblemCode::Usage,
            what,
            format!("Write `./{name}` for here, or `{up}{name}` for the top."),
        )
    }
}

/// Sets the space of a command that runs outside of all folders, if only one has its paths. For a listing,
/// returns all that have them.
pub(super) async fn among(
    client: &Client,
    mut spaces: Vec<Space>,
    subject: &mut Subject<'_>,
) -> Result<Vec<Space>, Problem> {
    let first = subject.paths.first().filter(|path| !path.trim_matches('/').is_empty());
    if let Some(path) = first.filter(|_| subject.effect < Effect::Final) {
        let existing = Existing::ask(client, [path.to_string()].into_iter(), subject.effect).await;
        spaces.retain(|space| existing.has(space, path));
        if let [only] = &spaces[..] {
            *subject.space = Some(only.id.clone());
        } else if spaces.is_empty() && subject.effect <= Effect::Reads {
            let what = format!("No space of this device has anything at `{path}`.");
            return Err(Problem::new(ProblemCode::NotFound, what, "`cosync ls` lists what there is."));
        }
    }
    Ok(if subject.effect == Effect::Lists && spaces.len() > 1 { spaces } else { Vec::new() })
}

/// Returns the problem for a path that a space never had, with a similar one.
pub(crate) async fn unknown(client: &Client, space: Option<String>, path: &str) -> Problem {
    let recent = match client.ask(Request::Log { space, path: None, limit: CHANGES }).await {
        Ok(Reply::Log { entries }) => entries,
        _ => Vec::new(),
    };
    let name = |path: &str| path.rsplit('/').next().unwrap_or_default().to_lowercase();
    let distances = recent.iter().map(|it| {
        (strsim::osa_distance(&name(path), &name(&it.path)), strsim::osa_distance(path, &it.path), &it.path)
    });
    let hint = match distances.min().filter(|(slips, ..)| *slips <= (name(path).len() / 4).min(2)) {
        Some((.., similar)) => format!("Did you mean `{similar}`?"),
        None => "`cosync ls` lists the files, and `cosync ls --deleted` the deleted ones.".to_owned(),
    };
    Problem::new(ProblemCode::NotFound, format!("There is no such file: `{path}`."), hint)
}

/// Which of some paths exist: on the disk, on other devices, or in the history.
struct Existing {
    known: Known,
    effect: Effect,
}

impl Existing {
    async fn ask(client: &Client, paths: impl Iterator<Item = String>, effect: Effect) -> Self {
        let paths =
            paths.flat_map(|path| Vec::from_iter(readings(&path, effect).map(str::to_owned))).collect();
        // An older node does not know this request. Then the disk alone decides.
        Self { known: client.query(build!(KnownQuery { paths })).await.unwrap_or_default(), effect }
    }

    fn has(&self, space: &Space, path: &str) -> bool {
        readings(path, self.effect).any(|path| {
            let is_in =
                |folder| Path::new(folder).join(path.trim_start_matches('/')).symlink_metadata().is_ok();
            self.known.paths.get(&space.id).is_some_and(|known| known.contains(path))
                || space.folder.as_ref().is_some_and(is_in)
        })
    }
}

/// Returns a path, and for a command that reads also the `PATH` of `PATH@VERSION`.
fn readings(path: &str, effect: Effect) -> impl Iterator<Item = &str> {
    let split = path.rsplit_once('@').filter(|(file, version)| {
        effect == Effect::Reads
            && !file.is_empty()
            && !file.ends_with('/')
            && version.chars().all(char::is_alphanumeric)
    });
    std::iter::once(path).chain(split.map(|(file, _)| file))
}
