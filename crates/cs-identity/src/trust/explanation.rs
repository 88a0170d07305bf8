//! The reasons why a key is trusted or not, as data and as text for the user.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use super::attestation::Level;
use super::petname::Petnames;
use crate::id::OpId;
use crate::node_id::NodeId;

/// Why a key is trusted, or why not.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Explanation {
    /// The user trusts it directly. Such a key is a *root* of the web of trust.
    Root,
    /// A path of attestations leads from a root to the key.
    Flow {
        /// The attestations from a root to the key; at least one.
        steps: Vec<Step>,
    },
    /// These people introduce it: one fully, or several marginally.
    Introducers {
        /// The attestations of the introducers; at least one.
        by: Vec<Step>,
        /// The number of attestations between a root and the key.
        depth: u8,
    },
    /// It is not trusted.
    Not(NotTrusted),
}

/// Why a key is not trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NotTrusted {
    /// The user blocked it.
    Blocked,
    /// A succession replaced the key, or two people claim it.
    SpeaksForNobody,
    /// No known key attests it.
    Unattested,
    /// Only untrusted keys attest it.
    OutOfReach {
        /// The number of keys that attest it.
        attested_by: usize,
    },
    /// Trusted people attest it, but other keys have used up the trust that passes through them.
    NoneLeft {
        /// The number of trusted people that attest the key.
        attested_by: usize,
    },
    /// Trusted people attest it, but they are too few or too far from a root, or their attestations
    /// are too weak.
    TooFew {
        /// The number of trusted people that attest the key.
        attested_by: usize,
    },
}

/// One attestation in an explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The person or key that attests.
    pub issuer: NodeId,
    /// The person or key that the attestation is about.
    pub subject: NodeId,
    /// The ID of the signed attestation.
    pub attestation: OpId,
    /// How sure the issuer is.
    pub level: Level,
    /// The issuer's name for the subject.
    pub name: Option<String>,
}

impl Explanation {
    /// Whether the key is trusted.
    pub const fn is_trusted(&self) -> bool {
        !matches!(self, Self::Not(_))
    }

    /// Formats the explanation as text, with the user's petnames.
    pub fn tell<'a>(&'a self, names: &'a Petnames) -> impl fmt::Display + 'a {
        Told { explanation: self, names }
    }
}

struct Told<'a> {
    explanation: &'a Explanation,
    names: &'a Petnames,
}

impl Told<'_> {
    fn name(&self, key: &NodeId) -> String {
        self.names.name(key).map_or_else(|| key.short().to_string(), ToString::to_string)
    }

    /// Returns the subject's petname or key. Adds the issuer's name for the subject if that
    /// differs.
    fn subject(&self, step: &Step) -> String {
        let own = self.name(&step.subject);
        match &step.name {
            Some(name) if self.names.name(&step.subject) != Some(name) => {
                alloc::format!("{own} (whom they call \u{201c}{name}\u{201d})")
            }
            _ => own,
        }
    }
}

impl fmt::Display for Told<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.explanation {
            Explanation::Root => f.write_str("trusted because you said so"),
            Explanation::Flow { steps } => {
                let first = steps.first().map(|step| self.name(&step.issuer)).unwrap_or_default();
                write!(f, "trusted because you trust {first}")?;
                steps
                    .iter()
                    .try_for_each(|step| write!(f, ", who attests {} ({})", self.subject(step), step.level))
            }
            Explanation::Introducers { by, depth } => {
                f.write_str("trusted because it is attested by ")?;
                for (n, step) in by.iter().enumerate() {
                    let comma = if n == 0 { "" } else { ", " };
                    write!(f, "{comma}{} ({})", self.name(&step.issuer), step.level)?;
                }
                write!(f, ", {depth} {} from you", if *depth == 1 { "step" } else { "steps" })
            }
            Explanation::Not(why) => write!(f, "not trusted: {why}"),
        }
    }
}

impl fmt::Display for NotTrusted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Blocked => f.write_str("you blocked it"),
            Self::SpeaksForNobody => f.write_str("its owner uses another key now, or two people claim it"),
            Self::Unattested => f.write_str("nobody you know of attests it"),
            Self::OutOfReach { attested_by } => {
                write!(f, "attested only by keys that are not trusted ({attested_by})")
            }
            Self::NoneLeft { attested_by } => write!(
                f,
                "attested by {attested_by} whom you trust, but others have used up the trust that passes through them"
            ),
            Self::TooFew { attested_by } => {
                write!(
                    f,
                    "attested by {attested_by} whom you trust, but too few, too weakly or too far from you"
                )
            }
        }
    }
}
