//! What the node reports about itself.

use std::fmt;
use std::time::Duration;

use cs_identity::{NodeId, SpaceId};
use cs_proto::api::{self, ConditionKind};

use crate::base::text::{counted, span};

/// A report of the node about itself, for the log and for live displays.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A peer has connected.
    PeerUp(NodeId),
    /// A peer has disconnected.
    PeerDown(NodeId),
    /// A peer broke the protocol. The invalid part of its message was dropped.
    Fault {
        /// The peer that sent the message.
        peer: NodeId,
        /// The mistake in the message.
        what: &'static str,
    },
    /// A peer's gossip was invalid, or repeated the same changes, so it is ignored for ten minutes.
    /// Its changes still arrive by reconciliation.
    GossipIgnored {
        /// The peer whose gossip is ignored.
        peer: NodeId,
    },
    /// A device joined a space by an invitation made here.
    MemberJoined {
        /// The space that the device joined.
        space: SpaceId,
        /// The device that joined.
        member: NodeId,
    },
    /// A peer sent a wrong guess for an invitation code, so the code can no longer be used.
    CodeBurned {
        /// The peer that guessed wrongly.
        peer: NodeId,
    },
    /// A device asks to take over a space, and the user must decide (NODE-74).
    SuccessorAsks {
        /// The space.
        space: SpaceId,
        /// The device that would be its root.
        by: NodeId,
    },
    /// A peer was not admitted, since its version cannot sync a shortened history or a successor.
    TooOldToJoin {
        /// The peer that showed a valid invitation.
        peer: NodeId,
    },
    /// The store cannot be read any more, and the node stops.
    StoreBroken(cs_store::StoreError),
    /// The index of the store was damaged, and was rebuilt from the log. Nothing is lost.
    StoreRepaired,
    /// A space was not loaded at the start, because a newer version of cosync wrote its settings.
    SpaceUnreadable {
        /// The space that was not loaded.
        space: SpaceId,
    },
    /// The disk of the state directory is full. Changes wait until there is room.
    StoreFull,
    /// Many deletions by other devices wait for the user's consent.
    DeletionsHeld {
        /// The space in which files were deleted.
        space: SpaceId,
        /// The number of deletions in this space that wait.
        count: u64,
    },
    /// One device has overwritten many files. Their old versions stay for 30 days.
    MassOverwrite {
        /// The space of the files.
        space: SpaceId,
        /// The device that overwrote them.
        author: NodeId,
        /// The number of files so far.
        files: u64,
        /// The command that undoes it.
        undo: String,
    },
    /// The folder of a space cannot be used.
    FolderFailed {
        /// The space whose folder it is.
        space: SpaceId,
        /// The reason, for a person.
        why: String,
    },
    /// This machine has stopped to store a space for others, for example because its disk is missing.
    KeeperStopped {
        /// The space.
        space: SpaceId,
        /// The reason and what to do, for a person.
        why: String,
    },
    /// A disk or a bucket cannot be used. It is tried again.
    KeeperFailed {
        /// The space that it keeps.
        space: SpaceId,
        /// Its ID among the keepers.
        keeper: NodeId,
        /// The cause.
        why: cs_objects::Failure,
    },
    /// An indicator of `health` has been above its target for a minute.
    TargetMissed {
        /// The name of the indicator.
        name: &'static str,
        /// Its present value.
        value: u64,
        /// The highest value that is good.
        target: u64,
    },
    /// A trouble from the list of `doctor healing` is over.
    Healed {
        /// The space that it concerned, if it concerned one.
        space: Option<SpaceId>,
        /// The trouble, for a person.
        what: &'static str,
        /// The time since it was found.
        took: Duration,
    },
    /// The disk has changed files or old versions. `status` names them.
    FilesDamaged {
        /// The space whose folder it is.
        space: SpaceId,
        /// The number of files.
        count: u64,
    },
    /// The disk has changed the log in the state directory.
    LogDamaged,
    /// A kind of condition has begun or ended. The node looks each minute, and when its log is read.
    Condition {
        /// Its space, if it has one.
        space: Option<SpaceId>,
        /// Its kind.
        kind: ConditionKind,
        /// Whether it has ended.
        is_over: bool,
    },
}

impl Event {
    /// Returns how serious the event is.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            Self::PeerUp(_)
            | Self::PeerDown(_)
            | Self::GossipIgnored { .. }
            | Self::MemberJoined { .. }
            | Self::Healed { .. } => Severity::Info,
            Self::Condition { kind, is_over, .. } if *is_over || kind.severity() == api::Severity::Notice => {
                Severity::Info
            }
            Self::StoreBroken(_)
            | Self::SpaceUnreadable { .. }
            | Self::FolderFailed { .. }
            | Self::FilesDamaged { .. }
            | Self::LogDamaged
            | Self::KeeperStopped { .. } => Severity::Error,
            _ => Severity::Warn,
        }
    }

    /// Returns the space that the event is about, if it is about one.
    #[must_use]
    pub fn space(&self) -> Option<SpaceId> {
        match self {
            Self::MemberJoined { space, .. }
            | Self::SpaceUnreadable { space }
            | Self::SuccessorAsks { space, .. }
            | Self::DeletionsHeld { space, .. }
            | Self::KeeperStopped { space, .. }
            | Self::KeeperFailed { space, .. }
            | Self::MassOverwrite { space, .. }
            | Self::FolderFailed { space, .. }
            | Self::FilesDamaged { space, .. } => Some(*space),
            Self::Healed { space, .. } | Self::Condition { space, .. } => *space,
            _ => None,
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PeerUp(peer) => write!(f, "connected with {}", peer.short()),
            Self::PeerDown(peer) => write!(f, "disconnected from {}", peer.short()),
            Self::Fault { peer, what } => write!(f, "{} broke the protocol: {what}", peer.short()),
            Self::GossipIgnored { peer } => {
                write!(
                    f,
                    "{} sent invalid or repeated changes, so its announcements are ignored for ten minutes",
                    peer.short()
                )
            }
            Self::MemberJoined { member, .. } => write!(f, "{} joined", member.short()),
            Self::CodeBurned { peer } => {
                write!(f, "{} tried a wrong code, so the code no longer works", peer.short())
            }
            Self::SuccessorAsks { by, .. } => {
                write!(f, "{} asks to take over a space, and `cosync follow` shows more", by.short())
            }
            Self::TooOldToJoin { peer } => {
                write!(
                    f,
                    "{} needs a newer cosync to join, since the history was shortened or the space was taken over. \
                     An older guest needs `invite --history yes`, and then also reads what has left its directory. \
                     After a takeover, an older device can first run `cosync leave`, and then join a manager that has \
                     all files, with an invitation that gives the history",
                    peer.short()
                )
            }
            Self::StoreBroken(error) => write!(f, "the store cannot be read, so cosync stops: {error}"),
            Self::StoreRepaired => {
                f.write_str("the store's index was damaged and was made again from the log; nothing is lost")
            }
            Self::SpaceUnreadable { space } => {
                write!(f, "the space {space} is left out: a newer cosync wrote its settings; update this one")
            }
            Self::StoreFull => f.write_str("cannot write to the state directory: free space on its disk"),
            Self::DeletionsHeld { count, .. } => write!(f, "{count} deletions by others are held back"),
            Self::MassOverwrite { author, files, undo, .. } => {
                write!(f, "{} has overwritten {files} files; `{undo}` undoes that", author.short())
            }
            Self::FolderFailed { why, .. } => write!(f, "the folder cannot be used: {why}"),
            Self::FilesDamaged { count, .. } => {
                write!(f, "the disk has damaged {}", counted(*count, "file", "files"))
            }
            Self::LogDamaged => f.write_str("the disk has damaged the history in the state directory"),
            Self::Condition { kind, is_over: false, .. } => f.write_str(kind.summary()),
            Self::Condition { kind, .. } => write!(f, "no longer so: {}", kind.summary()),
            Self::KeeperStopped { why, .. } => f.write_str(why),
            Self::KeeperFailed { keeper, why, .. } => write!(f, "the keeper {} fails: {why}", keeper.short()),
            Self::TargetMissed { name, value, target } => {
                write!(f, "`{name}` is {value}, above its target of {target}: see `cosync health`")
            }
            Self::Healed { what, took, .. } => write!(f, "{what}. It was healed after {}", span(*took)),
        }
    }
}

/// The severity of an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// Normal operation.
    Info,
    /// Something is wrong, and a person may have to act.
    Warn,
    /// Something has stopped working.
    Error,
}

impl Severity {
    const ALL: [(Self, &'static str); 3] =
        [(Self::Info, "info"), (Self::Warn, "warn"), (Self::Error, "error")];

    /// Returns `info`, `warn` or `error`.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|(_, known)| known.eq_ignore_ascii_case(name))
            .map(|(severity, _)| severity)
    }

    /// Returns the severity with this number. An unknown number counts as an error.
    pub(crate) fn numbered(number: u8) -> Self {
        Self::ALL.get(usize::from(number)).map_or(Self::Error, |(severity, _)| *severity)
    }
}
