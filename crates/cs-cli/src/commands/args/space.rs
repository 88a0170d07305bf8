//! The arguments that name a space, and the space and paths that each command is about.

use clap::{Arg, Args as ClapArgs};

use super::{
    Command, ConflictsCommand, DeletionsCommand, Follow, Invite, Mount, PolicyCommand, Restore, Revoke, Safe,
    Succeed,
};
use crate::client::locate::{Effect, Subject};
use crate::commands::args::complete;

#[derive(Debug, ClapArgs)]
pub(crate) struct InSpace {
    /// Name of the space, or the beginning of its ID
    #[arg(short, long, global = true, value_name = "NAME", add = complete::names_of_spaces())]
    pub(crate) space: Option<String>,
}

/// Describes `--space` for a command that does not look at the current directory.
pub(super) fn or_all(space: Arg) -> Arg {
    space.help("Name of the space, or the beginning of its ID [default: all, also inside a folder]")
}

/// The space of a command that changes the space as a whole. It may also be the first argument.
#[derive(Debug, ClapArgs)]
pub(crate) struct SpaceFirst {
    /// The same as `--space SPACE`
    #[arg(value_name = "SPACE", conflicts_with = "space", add = complete::names_of_spaces())]
    first: Option<String>,
    #[command(flatten)]
    pub(crate) named: InSpace,
}

impl SpaceFirst {
    fn merged(&mut self) -> &mut InSpace {
        self.named.space = self.first.take().or(self.named.space.take());
        &mut self.named
    }
}

impl Command {
    /// Returns the space and paths that the command is about; `None` if it is not about a space.
    pub(crate) fn subject(&mut self) -> Option<Subject<'_>> {
        let (effect, may_have_version) = (self.effect(), matches!(self, Self::Restore(_)));
        let (space, paths) = match self {
            Self::Ls { space, path, .. }
            | Self::Safe(Safe { space, path, .. })
            | Self::Log { space, path, .. }
            | Self::Purge { space, path, .. } => (space, path.iter_mut().collect()),
            Self::Get { space, path }
            | Self::Put { space, path, .. }
            | Self::Set { space, path, .. }
            | Self::Revert { space, path }
            | Self::Cat { space, path, .. }
            | Self::Diff { space, path, .. } => (space, vec![path]),
            Self::Want { space, paths, .. }
            | Self::Skip { space, paths, .. }
            | Self::Free { space, paths, .. }
            | Self::Fetch { space, paths }
            | Self::Restore(Restore { space, paths, .. })
            | Self::Rm { space, paths } => (space, paths.iter_mut().collect()),
            Self::Conflicts { space, command } => {
                (space, command.as_mut().map(ConflictsCommand::paths).unwrap_or_default())
            }
            Self::Deletions { space, command } => {
                (space, command.as_mut().map(DeletionsCommand::paths).unwrap_or_default())
            }
            Self::Policy { space, command } => {
                (space, command.as_mut().and_then(PolicyCommand::path).into_iter().collect())
            }
            Self::Ignore { space, release, .. } => (space, release.iter_mut().flatten().collect()),
            Self::Invite(Invite { space, path, .. }) => (space, path.iter_mut().collect()),
            Self::Mount(Mount { space, guard: false, .. })
            | Self::Invitations { space, .. }
            | Self::Overwrites { space, .. }
            | Self::Who { space }
            | Self::Internet { space, .. }
            | Self::Status { space }
            | Self::Trust { space, .. }
            | Self::Revoke(Revoke { space, .. })
            | Self::Succeed(Succeed { space, .. })
            | Self::Follow(Follow { space, .. })
            | Self::Pause { space, .. }
            | Self::Resume { space } => (space, Vec::new()),
            Self::Rename { space, .. } | Self::Move { space, .. } | Self::Leave { space, .. } => {
                (space.merged(), Vec::new())
            }
            _ => return None,
        };
        Some(Subject { space: &mut space.space, paths, effect, may_have_version })
    }

    fn effect(&self) -> Effect {
        match self {
            Self::Status { .. }
            | Self::Internet { is_on: None, .. }
            | Self::Invitations { .. }
            | Self::Trust { .. }
            | Self::Follow(_)
            | Self::Revoke(_)
            | Self::Pause { .. }
            | Self::Resume { .. } => Effect::Global,
            Self::Ls { .. }
            | Self::Log { .. }
            | Self::Who { .. }
            | Self::Safe(_)
            | Self::Purge { path: None, .. }
            | Self::Conflicts { command: None | Some(ConflictsCommand::List { .. }), .. }
            | Self::Deletions { command: None | Some(DeletionsCommand::List), .. }
            | Self::Policy { command: None | Some(PolicyCommand::List), .. } => Effect::Lists,
            Self::Ignore { release: Some(_), .. } => Effect::Final,
            Self::Ignore { patterns, .. } if patterns.is_empty() => Effect::Lists,
            Self::Get { .. }
            | Self::Cat { .. }
            | Self::Diff { .. }
            | Self::Conflicts { command: Some(ConflictsCommand::Show { .. }), .. } => Effect::Reads,
            Self::Restore(_)
            | Self::Revert { .. }
            | Self::Free { .. }
            | Self::Conflicts { .. }
            | Self::Deletions { .. } => Effect::Replaces,
            Self::Rm { .. } | Self::Purge { .. } | Self::Invite(_) => Effect::Final,
            _ => Effect::Changes,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::commands::args::Args;

    fn space_of(line: &str) -> Result<Option<String>, clap::Error> {
        let mut args = Args::try_parse_from(["cosync"].into_iter().chain(line.split(' ')))?;
        Ok(args.command.subject().unwrap().space.clone())
    }

    #[test]
    fn a_space_may_be_named_anywhere_in_the_line() {
        let lines = ["-s notes conflicts list", "conflicts -s notes list", "conflicts list --space notes"];
        let as_first = ["rename notes new", "move notes dir", "leave notes", "leave notes --keep-files"];
        for line in lines.into_iter().chain(as_first).chain(["rename -s notes new", "move dir -s notes"]) {
            assert_eq!(space_of(line).unwrap().as_deref(), Some("notes"), "{line}");
        }
        for line in ["rename new", "move dir", "leave"] {
            assert_eq!(space_of(line).unwrap(), None, "{line}");
        }
        assert!(space_of("leave notes -s photos").is_err());
    }
}
