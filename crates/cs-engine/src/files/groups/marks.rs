//! What operations state about groups (NODE-58): a [`Mark`] on each version of a member, and a
//! [`Seal`] at the end of each change.
//!
//! Both are extensions of a file's version, which released nodes skip. A seal is the deletion of a
//! reserved path, so that they write nothing for it.

use std::collections::BTreeMap;

use cs_folder::{Content, Extension, FileVersion, RESERVED, RelPath};
use cs_identity::NodeId;
use minicbor::{Decode, Encode};

use crate::files::groups::kinds::{Kind, possible_roots};

const MARK: u16 = 6;
const SEAL: u16 = 7;

/// The most devices in one list of a seal. Four such lists fit in an extension.
const DEVICES_MAX: usize = 70;

/// How much an edit of a member changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(super) enum Weight {
    /// It edits a working file, and no seal follows.
    #[n(0)]
    Alone,
    /// It leaves the state as it is. A seal follows.
    #[n(1)]
    Minor,
    /// It is part of a change of the state. A seal follows.
    #[n(2)]
    Major,
}

/// States that a version belongs to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Mark {
    #[n(0)]
    pub(super) kind: Kind,
    #[n(1)]
    pub(super) weight: Weight,
    /// The position of the group's root in `kinds::possible_roots` of the path.
    #[n(2)]
    pub(super) root: u16,
}

/// The first four bytes of a device's ID.
pub(super) type Device = u32;

pub(super) fn device(id: &NodeId) -> Device {
    let [a, b, c, d, ..] = *id.as_bytes();
    u32::from_be_bytes([a, b, c, d])
}

/// A number for each device. It is 0 for devices that are not listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub(super) struct Vector(#[n(0)] BTreeMap<Device, u64>);

impl Vector {
    pub(super) fn of(&self, device: Device) -> u64 {
        self.0.get(&device).copied().unwrap_or(0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Device, u64)> {
        self.0.iter().map(|(device, number)| (*device, *number))
    }

    pub(super) fn raise(&mut self, device: Device, number: u64) {
        if number > self.of(device) {
            self.0.insert(device, number);
        }
    }

    pub(super) fn join(&mut self, other: &Self) {
        other.iter().for_each(|(device, number)| self.raise(device, number));
    }

    /// Whether no number of `other` is higher.
    pub(super) fn includes(&self, other: &Self) -> bool {
        other.iter().all(|(device, number)| self.of(device) >= number)
    }

    /// Drops the lowest numbers of a list that is too long.
    fn trim(&mut self) {
        let mut all: Vec<(Device, u64)> = self.iter().collect();
        all.sort_by_key(|(_, number)| std::cmp::Reverse(*number));
        self.0 = all.into_iter().take(DEVICES_MAX).collect();
    }
}

/// One state of a group, by the hybrid times of each device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct State {
    /// The last major change of each device that this state follows.
    #[n(0)]
    pub(super) changes: Vector,
    /// The last version of each device that the folder held at the last major change.
    #[n(1)]
    pub(super) versions: Vector,
    /// The last major change of each device that lost a conflict.
    #[n(2)]
    pub(super) overruled: Vector,
}

impl State {
    pub(super) fn join(&mut self, other: &Self) {
        self.changes.join(&other.changes);
        self.versions.join(&other.versions);
        self.overruled.join(&other.overruled);
    }
}

/// States that the members of a group fit together on the author's disk.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Seal {
    #[n(0)]
    pub(super) kind: Kind,
    #[n(1)]
    pub(super) state: State,
    /// How many marked versions of each device the author had.
    #[n(2)]
    pub(super) counts: Vector,
}

impl Mark {
    pub(super) fn of(version: &FileVersion) -> Option<Self> {
        read(version, MARK)
    }

    pub(super) fn put_on(self, version: FileVersion) -> FileVersion {
        with(version, MARK, &self)
    }
}

impl Seal {
    /// Returns the seal that a version is, with the root of its group.
    pub(super) fn of(version: &FileVersion) -> Option<(RelPath, Self)> {
        let seal = read(version, SEAL).filter(|_| version.path.name() == RESERVED.as_bytes())?;
        Some((version.path.parent()?, seal))
    }

    pub(super) fn into_version(mut self, path: RelPath) -> FileVersion {
        let State { changes, versions, overruled } = &mut self.state;
        [changes, versions, overruled, &mut self.counts].into_iter().for_each(Vector::trim);
        with(FileVersion::new(path, Content::Deleted), SEAL, &self)
    }
}

/// Returns the path at which the seals of a group are.
pub(crate) fn seals_path(root: &RelPath) -> Option<RelPath> {
    RelPath::under(Some(root), RESERVED.as_bytes()).ok()
}

/// Whether a version is a seal. Lists of changes leave those out.
pub(crate) fn is_seal(version: &FileVersion) -> bool {
    Seal::of(version).is_some()
}

/// Returns the root of the group that a version's mark or seal names.
pub(crate) fn root_stated_by(version: &FileVersion) -> Option<RelPath> {
    let marked = Mark::of(version).and_then(|mark| possible_roots(&version.path).nth(mark.root.into()));
    marked.or_else(|| Some(Seal::of(version)?.0))
}

fn read<'a, T: Decode<'a, ()>>(version: &'a FileVersion, kind: u16) -> Option<T> {
    minicbor::decode(&version.extensions.iter().find(|extension| extension.kind == kind)?.bytes).ok()
}

fn with(mut version: FileVersion, kind: u16, value: &impl Encode<()>) -> FileVersion {
    let bytes = minicbor::to_vec(value).expect("writing to a vector cannot fail");
    version.extensions.retain(|extension| extension.kind != kind);
    let at = version.extensions.partition_point(|extension| extension.kind < kind);
    version.extensions.insert(at, Extension { kind, bytes });
    version
}

#[cfg(test)]
mod tests {
    //! NODE-58.

    use super::*;

    #[test]
    fn a_seal_of_any_number_of_devices_fits_in_a_version() {
        let long = Vector((0..500).map(|n| (u32::MAX - n, u64::MAX - u64::from(n))).collect());
        let state = State { changes: long.clone(), versions: long.clone(), overruled: long.clone() };
        let root = RelPath::new("db").unwrap();
        let seal = Seal { kind: Kind::Sqlite, state, counts: long };
        let mut bytes = Vec::new();
        seal.into_version(seals_path(&root).unwrap()).encode(&mut bytes);
        let (read_root, read) = Seal::of(&FileVersion::from_bytes(&bytes).unwrap()).unwrap();
        assert_eq!((read_root, read.state.changes.of(u32::MAX)), (root, u64::MAX));
    }
}
