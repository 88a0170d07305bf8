//! NODE-59.

use std::collections::BTreeMap;

use cs_identity::{OpId, SecretKey};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::files::groups::kinds::Role;
use crate::files::groups::marks::{Seal, device};
use crate::files::reasons::Intent;

/// What a device does in a group.
#[derive(Clone, Copy, Debug)]
enum Act {
    /// It writes this many versions, and seals them.
    Change { by: usize, versions: usize, is_major: bool },
    /// It gets all operations of another device, and applies them if it may.
    Sync { by: usize, from: usize },
}

#[derive(Clone, Debug)]
enum Operation {
    Mark(NodeId, u64, Weight),
    Seal(Sealed),
}

/// A device of the model. It knows the major changes in its folder as a set.
#[derive(Clone, Default)]
struct Device {
    has: BTreeSet<usize>,
    state: State,
    majors: BTreeSet<usize>,
}

/// All operations, and for each seal what its author really had.
#[derive(Default)]
struct History {
    operations: Vec<Operation>,
    sealers: BTreeMap<u64, Device>,
}

fn id(n: usize) -> NodeId {
    SecretKey::from_bytes([n as u8 + 1; 32]).node_id()
}

fn facts() -> Facts<'static> {
    Facts { me: id(9), is_behind: &|| false, may_write: &|_| true, has_all_from: &|_| false }
}

impl History {
    fn of(acts: &[Act]) -> Self {
        let (mut history, mut devices) = (Self::default(), vec![Device::default(); 3]);
        for act in acts {
            match *act {
                Act::Change { by, versions, is_major } => {
                    history.change(by, &mut devices[by], versions, is_major)
                }
                Act::Sync { by, from } => {
                    let theirs = devices[from].has.clone();
                    devices[by].has.extend(theirs);
                    if let Plan::Apply(Some(tip)) = plan(&history.ledger(&devices[by].has), facts()) {
                        devices[by].state = tip.state().clone();
                        devices[by].majors = history.sealers[&tip.clock].majors.clone();
                    }
                }
            }
        }
        history
    }

    fn change(&mut self, by: usize, author: &mut Device, versions: usize, is_major: bool) {
        let weight = if is_major { Weight::Major } else { Weight::Minor };
        for _ in 0..versions {
            author.has.insert(self.operations.len());
            self.operations.push(Operation::Mark(id(by), self.operations.len() as u64 + 1, weight));
        }
        let (at, counts) = (self.operations.len(), self.ledger(&author.has).counts());
        let clock = at as u64 + 1;
        if is_major {
            author.state.changes.raise(device(&id(by)), clock);
            author.majors.insert(at);
        }
        author.has.insert(at);
        let seal = Seal { kind: Kind::Git, state: author.state.clone(), counts };
        let sealed = Sealed { id: OpId::from_bytes([at as u8; 32]), author: id(by), clock, seal };
        self.operations.push(Operation::Seal(sealed));
        self.sealers.insert(clock, author.clone());
    }

    fn ledger<'a>(&self, arrived: impl IntoIterator<Item = &'a usize>) -> Ledger {
        let mut ledger = Ledger::default();
        for at in arrived {
            match self.operations[*at].clone() {
                Operation::Mark(author, clock, weight) => {
                    ledger.note_mark(author, clock, weight, Role::State)
                }
                Operation::Seal(sealed) => ledger.note_seal(sealed),
            }
        }
        ledger
    }
}

/// Returns a script, and an order in which its operations arrive.
fn arrivals() -> impl Strategy<Value = (Vec<Act>, Vec<usize>)> {
    let change = (0..3usize, 1..3usize, any::<bool>());
    let change = change.prop_map(|(by, versions, is_major)| Act::Change { by, versions, is_major });
    let sync = (0..3usize, 0..3usize).prop_map(|(by, from)| Act::Sync { by, from });
    vec(prop_oneof![1 => change, 2 => sync], 0..12).prop_flat_map(|acts| {
        let all: Vec<usize> = (0..History::of(&acts).operations.len()).collect();
        (Just(acts), Just(all).prop_shuffle())
    })
}

fn path(text: &str) -> RelPath {
    RelPath::new(text).unwrap()
}

/// Returns the paths of a group in the order of their changes. A `-` marks a deletion.
fn ordered(kind: Kind, root: &str, changes: &[&str]) -> Vec<String> {
    let change = |text: &&str| {
        let path = path(text.trim_start_matches('-'));
        let (_, step) = kind.part(&self::path(root), &path).unwrap();
        let content =
            if text.starts_with('-') { Content::Deleted } else { Content::Symlink { target: vec![1] } };
        Change {
            permit: Permit::for_test(Intent::Member, path, content),
            step,
            replaces_journal: step == Step::Journal,
        }
    };
    let show = |permit: Permit| {
        let sign = if *permit.content() == Content::Deleted { "-" } else { "" };
        format!("{sign}{}", crate::base::text::show(permit.path()))
    };
    order(changes.iter().map(change).collect()).into_iter().map(show).collect()
}

const REPOSITORY: [&str; 17] = [
    "-x/inner",
    ".git/objects/pack/new.pack",
    ".git/objects/pack/new.idx",
    ".git/objects/info/commit-graph",
    "x",
    ".git/packed-refs",
    ".git/refs/heads/new",
    ".git/HEAD",
    ".git/index",
    "-.git/refs/heads/old",
    "-page",
    "-.git/objects/pack/old.idx",
    "-.git/objects/pack/old.pack",
    "-.git/modules/lib/objects/1",
    "-.git/modules/lib/objects",
    "-.git/modules/lib",
    "-.git/modules",
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn a_state_is_applied_only_with_all_its_versions_and_no_later_ones((acts, arrivals) in arrivals()) {
        let history = History::of(&acts);
        for count in 0..=arrivals.len() {
            let (arrived, ledger) = (&arrivals[..count], history.ledger(&arrivals[..count]));
            let Plan::Apply(tip) = plan(&ledger, facts()) else { continue };
            let is_mark = |at: &&usize| matches!(history.operations[**at], Operation::Mark(..));
            let needed = tip.iter().flat_map(|tip| &history.sealers[&tip.clock].has);
            prop_assert!(needed.filter(is_mark).all(|at| arrived.contains(at)));
            for at in arrived {
                if let Operation::Mark(author, clock, _) = &history.operations[*at] {
                    prop_assert!(ledger.last_seal(author).is_some_and(|seal| seal.clock > *clock));
                }
            }
        }
    }

    #[test]
    fn there_is_a_conflict_exactly_if_no_folder_had_all_major_changes((acts, arrivals) in arrivals()) {
        let history = History::of(&acts);
        let all: BTreeSet<usize> = history.sealers.values().flat_map(|it| it.majors.clone()).collect();
        let is_agreed = all.is_empty() || history.sealers.values().any(|it| it.majors == all);
        let (shuffled, sorted) = (history.ledger(&arrivals), history.ledger(&BTreeSet::from_iter(arrivals)));
        prop_assert_eq!(plan(&shuffled, facts()), plan(&sorted, facts()));
        match plan(&shuffled, facts()) {
            Plan::Apply(_) => prop_assert!(is_agreed),
            Plan::Diverged(_) => prop_assert!(!is_agreed),
            Plan::Wait(hold) => prop_assert!(false, "everything is here, but {hold}"),
        }
    }

    #[test]
    fn a_repository_gets_objects_then_refs_then_deletions(changes in Just(REPOSITORY.to_vec()).prop_shuffle()) {
        prop_assert_eq!(ordered(Kind::Git, ".git", &changes), REPOSITORY);
    }
}

#[test]
fn a_database_is_never_next_to_the_journal_of_another_state() {
    assert_eq!(ordered(Kind::Sqlite, "db", &["db-wal", "db"]), ["-db-wal", "db", "db-wal"]);
    assert_eq!(ordered(Kind::Sqlite, "db", &["db", "-db-journal"]), ["-db-journal", "db"]);
    assert_eq!(ordered(Kind::Sqlite, "db", &["db-wal"]), ["db-wal"]);
}

#[test]
fn nobody_waits_for_the_change_of_a_revoked_device() {
    let mut ledger = Ledger::default();
    ledger.note_mark(id(0), 1, Weight::Major, Role::State);
    let revoked = Facts { may_write: &|_| false, ..facts() };
    assert_eq!(
        (plan(&ledger, facts()), plan(&ledger, revoked)),
        (Plan::Wait(GroupWait::Rest), Plan::Apply(None))
    );
    let holds = |facts| holds_working_files(&ledger, &State::default(), facts);
    assert_eq!((holds(facts()), holds(revoked)), (true, false));
}
