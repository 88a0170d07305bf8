//! Obstacles: the reason why an edit was refused as `WrongKind`.

use core::fmt;

use crate::{
    change::Kind,
    document::Document,
    path::{Path, Step},
};

/// A place that holds another kind of value than an edit needs there. Prints as a sentence that
/// says what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Obstacle {
    /// The path of the obstacle: the place of the edit, or a place above it.
    pub path: Path,
    /// The kind that is there.
    pub found: Kind,
    /// The kind that the edit needs there.
    pub wanted: Kind,
}

impl Document {
    /// Finds out why an edit at `path` returns
    /// [`EditError::WrongKind`](crate::EditError::WrongKind). `wanted` is the kind of value that
    /// the edit needs: [`Kind::Text`] for a splice, [`Kind::Counter`] for an increment. It is
    /// `None` for an edit that takes any kind, such as [`set`](crate::Transaction::set). Returns
    /// `None` if every place on the way has a suitable kind.
    pub fn obstacle(&self, path: impl Into<Path>, wanted: impl Into<Option<Kind>>) -> Option<Obstacle> {
        let path = path.into();
        let mut place = Path::root();
        for step in &path.0 {
            let found = self.kind(&place)?;
            let wanted = match step {
                Step::Key(_) => Kind::Map,
                Step::Node(_) if found == Kind::Tree => found,
                Step::Index(_) | Step::Node(_) => Kind::List,
            };
            if found != wanted {
                return Some(Obstacle { path: place, found, wanted });
            }
            place.0.push(step.clone());
        }
        let (found, wanted) = (self.kind(&place)?, wanted.into()?);
        (found != wanted).then_some(Obstacle { path: place, found, wanted })
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, found, wanted } = self;
        let place = if path.0.is_empty() { "the root" } else { "" };
        write!(f, "{place}{path} is a {found} and not a {wanted}: remove it or set it to a {wanted} first")
    }
}

/// Prints one word, such as `map`, `minimum`.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Register => "scalar",
            Self::Whole => "whole value",
            Self::Map => "map",
            Self::List => "list",
            Self::Text => "text",
            Self::Set => "set",
            Self::Counter => "counter",
            Self::Flag => "flag",
            Self::Tree => "tree",
            Self::Min => "minimum",
            Self::Max => "maximum",
            Self::Sum => "sum",
            Self::Union => "union",
            Self::Record => "record",
        })
    }
}
