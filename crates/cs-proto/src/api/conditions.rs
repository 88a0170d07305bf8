//! Conditions: what is wrong on a device, or waits there.
//!
//! A node keeps one list of them. `status`, `doctor`, `health`, the web interface, events,
//! notifications and the log are all made from that list.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ConditionKind, DeviceHolding, Severity, Space, Status};

/// The state of a node, with its conditions at the same moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Conditions {
    /// The reply to [`Request::Status`](super::Request::Status).
    pub status: Status,
    /// At most 100 paths of a space are named as failing, the urgent ones first.
    pub conditions: Vec<Condition>,
}

/// Something that is wrong, or waits. `Display` writes its text and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Condition {
    /// What it is, for programs.
    pub kind: ConditionKind,
    /// Whether it needs a person.
    pub severity: Severity,
    /// The ID of its space. `None` if it is about no space of this device.
    pub space: Option<String>,
    /// The name of that space, or else of what it is about.
    pub name: String,
    /// The path or device that it is about.
    pub subject: Subject,
    /// The number of conflicts, deletions or changes that it stands for. Otherwise 1.
    pub count: u64,
    /// What it is, for people. If there is a `remedy`, this text names no command.
    pub text: String,
    /// What to do on the command line. `None` if nothing helps, or if `text` says it.
    pub remedy: Option<String>,
}

/// What a [`Condition`] is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Subject {
    /// The whole space, or this device.
    Whole,
    /// A path, lossily as UTF-8.
    Path(String),
    /// A device or keeper, by its ID.
    Device(String),
}

impl Condition {
    /// Whether a person has to act or decide.
    pub fn needs_you(&self) -> bool {
        self.severity != Severity::Notice
    }

    /// Whether it belongs to this space.
    pub fn is_in(&self, space: &Space) -> bool {
        self.space.as_ref() == Some(&space.id)
    }

    /// Returns its path, if it is about one.
    pub fn path(&self) -> Option<&str> {
        if let Subject::Path(path) = &self.subject { Some(path) } else { None }
    }

    /// Returns a sentence that names no command.
    pub fn summary(&self) -> &str {
        if self.remedy.is_some() { &self.text } else { self.kind.summary() }
    }
}

/// For the node, which makes the conditions.
#[doc(hidden)]
impl Condition {
    pub fn new(kind: ConditionKind, text: impl Into<String>) -> Self {
        Self {
            kind,
            severity: kind.severity(),
            space: None,
            name: String::new(),
            subject: Subject::Whole,
            count: 1,
            text: text.into(),
            remedy: None,
        }
    }

    pub fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }

    pub fn about(self, subject: Subject) -> Self {
        Self { subject, ..self }
    }

    pub fn in_space(self, id: &impl ToString, name: &str) -> Self {
        Self { space: Some(id.to_string()), name: name.to_owned(), ..self }
    }

    pub fn conflicts(count: u64) -> Option<Self> {
        let text = format!("Files that were changed on two devices at once: {count}.");
        let one = Self::new(ConditionKind::Conflicts, text).with_remedy("`cosync conflicts` lists them.");
        (count > 0).then_some(Self { count, ..one })
    }

    pub fn held_deletions(count: u64) -> Option<Self> {
        let what = if count == 1 { "deletion by others is" } else { "deletions by others are" };
        let text =
            format!("{count} {what} held back: this may be a mistake, and the content has no other copy.");
        let remedy = "`cosync deletions list` names them; `cosync deletions accept` deletes here too, \
                      `cosync deletions restore` brings them back everywhere.";
        (count > 0)
            .then(|| Self { count, ..Self::new(ConditionKind::HeldDeletions, text).with_remedy(remedy) })
    }

    /// Returns what another device needs. Its deletions wait until those that are held here are decided.
    pub fn of_device(device: &DeviceHolding, held_here: u64) -> Option<Self> {
        let name = device.name.clone().unwrap_or_else(|| format!("{:.10}", device.node));
        let condition = if device.needs_help {
            let trouble = device.trouble.as_deref().unwrap_or("in trouble");
            Self::new(ConditionKind::DeviceTrouble, format!("{name} does not sync: {trouble}."))
                .with_remedy("`cosync doctor` on that device says what to do.")
        } else if device.holds_deletions && held_here == 0 {
            let text = format!("{name} holds back the deletion of many files.");
            Self::new(ConditionKind::DeviceHoldsDeletions, text)
                .with_remedy("Decide there: `cosync deletions`.")
        } else {
            return None;
        };
        Some(condition.about(Subject::Device(device.node.clone())))
    }

    /// Returns the conditions that the fields of a status show, for a node that has no list.
    pub fn shown_by(space: &Space) -> Vec<Self> {
        let mut all = Vec::from_iter(Self::conflicts(space.conflicts));
        all.extend(Self::held_deletions(space.held_deletions));
        for problem in &space.problems {
            let subject =
                if problem.path.is_empty() { Subject::Whole } else { Subject::Path(problem.path.clone()) };
            all.push(Self::new(ConditionKind::Other, &problem.why).about(subject));
        }
        for device in &space.devices {
            all.extend(Self::of_device(device, space.held_deletions));
            let new =
                |text| Self::new(ConditionKind::NewMember, text).about(Subject::Device(device.node.clone()));
            all.extend(device.unvouched.as_ref().map(new));
        }
        all.into_iter().map(|it| it.in_space(&space.id, &space.name)).collect()
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        self.remedy.iter().try_for_each(|remedy| write!(f, " {remedy}"))
    }
}

impl Conditions {
    #[doc(hidden)]
    pub fn new(status: Status, conditions: Vec<Condition>) -> Self {
        Self { status, conditions }
    }
}

/// For an older node, which only has a status. Its problems get the kind [`ConditionKind::Other`].
impl From<Status> for Conditions {
    fn from(status: Status) -> Self {
        Self { conditions: status.spaces.iter().flat_map(Condition::shown_by).collect(), status }
    }
}
