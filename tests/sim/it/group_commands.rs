//! Each command that takes a path takes each kind of group whole (NODE-120).

use std::collections::BTreeSet;
use std::time::Duration;

use cs_folder::Vfs;
use cs_proto::api::{Access, Call, Obstacle, RecoverWith, Reply, Request};
use cs_proto::build;
use cs_sim::World;
use cs_sim::scene::{invite, path, put};
use serde_json::{Value, json};

use crate::groups::{Device, MAIN, converge, devices};
use crate::keeper_faults::add_machine;
use crate::keeping::{keep, until_kept};

const SECOND: Duration = Duration::from_secs(1);

/// Requests that change no file, or only one that is in no group: a document, or a file in a conflict of its own.
const HARMLESS: &str = "safe safe-each get read put put-each merge set log arrival conflicts settle content absent \
                        layout difference set-policy invite-with";

/// Requests that `groups` has tests for.
const TESTED_ELSEWHERE: &str = "resolve decide revert decide-deletions";

/// A kind of group.
struct Kind {
    root: &'static str,
    /// A file that is of no use alone.
    part: &'static str,
    /// Gives the group a state with this number.
    change: fn(&mut Device<'_>, u64),
    /// Returns the number of the state under a root. Panics unless it is whole.
    state: fn(&Device<'_>, &str) -> u64,
}

const KINDS: [Kind; 2] = [
    Kind {
        root: "db",
        part: "db-wal",
        change: |device, number| {
            device.checkpoint(number);
            device.log(number);
        },
        state: |device, root| device.database(root).1.expect("the log is missing"),
    },
    Kind {
        root: "p/.git",
        part: MAIN,
        change: |device, number| device.commit(number),
        state: |device, root| {
            assert!(device.text(&format!("{root}/HEAD")).is_some());
            *device.reachable(&format!("{root}/refs")).last().unwrap()
        },
    },
];

/// Two devices whose group has had the states 2 and 3.
struct Scene {
    world: World,
    kind: &'static Kind,
    /// A time at which the state was 2.
    earlier_ms: u64,
}

type Story = fn(&mut Scene);

/// Each request, with a story that uses it.
const COMMANDS: [(&str, Story); 9] = [
    ("restore", |it| {
        assert!(it.ask(1, json!({ "request": "restore", "path": it.kind.root })));
        assert_eq!(it.states(), [Some(2); 2]);
        let log = Request::Log { space: None, path: Some(it.kind.part.into()), limit: 2 };
        let Some(Ok(Reply::Log { entries })) = it.world.ask_now(1, log) else { panic!("no log") };
        let third = entries.iter().find(|entry| entry.author == it.world.id(0).to_string()).unwrap();
        assert!(it.ask(1, json!({ "request": "restore", "path": it.kind.part, "version": third.id })));
        assert_eq!(it.states(), [Some(3); 2]);
    }),
    ("rewind", |it| {
        let mut preview = it.world.preview(1, None, it.earlier_ms).unwrap().unwrap();
        let mut entries = preview.entries.clone();
        entries
            .iter_mut()
            .filter(|entry| entry.path == it.kind.part)
            .for_each(|it| it.obstacle = Some(Obstacle::Unavailable));
        let steps = cs_proto::api::Rewind::plan(&mut entries);
        let all = std::mem::replace(&mut preview.rewind.steps, steps);
        it.world.rewind(1, &preview).unwrap();
        assert_eq!(it.states(), [Some(3); 2], "without one part, nothing changes");
        preview.rewind.steps =
            all.into_iter().filter(|step| step.path() == it.kind.part.as_bytes()).collect();
        it.world.rewind(1, &preview).unwrap();
        assert_eq!(it.states(), [Some(2); 2], "one step puts all of it back");
    }),
    ("free", |it| {
        assert!(it.ask(1, json!({ "request": "free", "paths": [it.kind.part], "copies": 1 })));
        it.change(4);
        assert_eq!(it.states(), [Some(4), None]);
        // A program makes a new one where it finds none.
        (it.kind.change)(&mut Device(&mut it.world, 1), 9);
        assert_eq!(it.state(0), Some(4));
        assert!(it.world.spaces(1)[0].problems.iter().any(|it| it.why.contains("rename or remove this one")));
    }),
    ("want", |it| {
        assert!(it.ask(1, json!({ "request": "free", "paths": [it.kind.root], "copies": 1 })));
        assert!(it.ask(1, json!({ "request": "want", "paths": [it.kind.part] })));
        assert_eq!(it.states(), [Some(3); 2]);
    }),
    ("skip", |it| {
        assert!(it.ask(1, json!({ "request": "skip", "paths": ["p", "db"] })));
        Device(&mut it.world, 0).checkpoint(4);
        it.change(5);
        assert_eq!(it.states(), [Some(5); 2]);
    }),
    ("delete", |it| {
        assert!(!it.ask(1, json!({ "request": "delete", "paths": [it.kind.part] })));
        assert!(it.ask(1, json!({ "request": "delete", "paths": [it.kind.root] })));
        assert_eq!(it.states(), [None; 2]);
        assert!(it.ask(0, json!({ "request": "restore", "path": it.kind.root })));
        assert_eq!(it.states(), [Some(3); 2]);
    }),
    ("purge", |it| {
        assert!(!it.ask(0, json!({ "request": "purge", "path": it.kind.part })));
        assert!(it.ask(0, json!({ "request": "purge", "path": it.kind.root })));
        assert_eq!(it.states(), [None; 2]);
        assert!(!it.ask(1, json!({ "request": "restore", "path": it.kind.part })));
    }),
    ("relocate", |it| {
        assert!(it.ask(1, json!({ "request": "free", "paths": [it.kind.root], "copies": 1 })));
        assert!(!it.ask(1, json!({ "request": "relocate", "from": it.kind.part, "to": "new.git" })));
        assert!(it.ask(1, json!({ "request": "relocate", "from": it.kind.root, "to": "new.git" })));
        assert_eq!(it.states(), [None; 2]);
        assert_eq!((it.kind.state)(&Device(&mut it.world, 0), "new.git"), 3);
    }),
    ("join-with", |it| {
        let (node, ticket) = (add_machine(&mut it.world), invite(&mut it.world, 0, Access::Write).invitation);
        let only = vec![it.kind.part.to_owned()];
        let join = Request::JoinWith {
            ticket,
            folder: "/d".into(),
            limit_s: None,
            ours: Default::default(),
            only,
            listed: true,
        };
        it.world.ask(node, join).unwrap().unwrap();
        assert_eq!(it.state(node), Some(3));
    }),
];

impl Scene {
    fn new(seed: u64, kind: &'static Kind) -> Self {
        let mut scene = Self { world: devices(seed, &[Access::Write]), kind, earlier_ms: 0 };
        scene.change(2);
        scene.earlier_ms = scene.world.unix_ms(0);
        scene.world.run_for(5 * SECOND).unwrap();
        scene.change(3);
        converge(&mut scene.world);
        scene
    }

    fn change(&mut self, number: u64) {
        self.world.run_for(10 * SECOND).unwrap();
        (self.kind.change)(&mut Device(&mut self.world, 0), number);
        self.world.run_for(10 * SECOND).unwrap();
    }

    /// Returns whether a request succeeded.
    fn ask(&mut self, node: usize, request: Value) -> bool {
        self.world.ask(node, serde_json::from_value(request).unwrap()).unwrap().is_ok()
    }

    /// Returns the state in a folder at rest. `None` if it has no file of the group.
    fn state(&mut self, node: usize) -> Option<u64> {
        self.world.run_for(20 * SECOND).unwrap();
        self.world.ask_now(node, Request::Deletions { space: None, accept: true });
        self.world.run_for(10 * SECOND).unwrap();
        let (folder, root) = (self.world.directory(node, "/d").unwrap(), self.kind.root);
        let has_file =
            |name: &&str| folder.stat(&path(name)).is_ok_and(|it| it.kind == cs_folder::Kind::File);
        let has_some = [root, self.kind.part, &format!("{root}/HEAD")].iter().any(has_file);
        has_some.then(|| (self.kind.state)(&Device(&mut self.world, node), root))
    }

    fn states(&mut self) -> [Option<u64>; 2] {
        [0, 1].map(|node| self.state(node))
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn each_command_takes_each_kind_of_group_whole() {
    for (seed, (name, story)) in (1..).zip(COMMANDS) {
        for kind in &KINDS {
            println!("{name} {}", kind.root);
            story(&mut Scene::new(seed, kind));
        }
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn a_recovery_of_one_part_brings_its_group() {
    for kind in &KINDS {
        let mut scene = Scene::new(20, kind);
        let world = &mut scene.world;
        let keeper = add_machine(world);
        keep(world, keeper);
        let Ok(Reply::RecoveryKey { key, .. }) = world.ask(0, Request::RecoveryKey).unwrap() else {
            panic!("no key")
        };
        until_kept(world, kind.part);
        world.run_for(60 * SECOND).unwrap();
        let space = world.spaces(0).remove(0).id;
        (0..2).for_each(|node| world.kill(node));
        let (node, only) = (add_machine(world), vec![kind.part.to_owned()]);
        let asked = build!(RecoverWith { key, space, folder: Some("/d".into()), only });
        world.call(node, Call::RecoverWith(asked)).unwrap().unwrap();
        assert_eq!(scene.state(node), Some(3));
    }
}

/// The device has met no member since its start, so it writes drafts and no seal.
#[test]
#[cfg(feature = "long-tests")]
fn deletions_that_are_rejected_after_a_restart_bring_a_group_back_without_a_conflict() {
    for kind in &KINDS {
        let mut scene = Scene::new(21, kind);
        let world = &mut scene.world;
        (0..30).for_each(|number| put(world, 0, &format!("note{number}"), &[number]));
        converge(world);
        let all =
            Vec::from_iter(world.directory(0, "/d").unwrap().contents().into_keys().map(|it| it.to_string()));
        let all = Vec::from_iter(all.iter().map(String::as_str));
        world.edit(0, "/d", &all, |vfs| all.iter().for_each(|name| vfs.remove_all(&path(name))));
        world.run_for(30 * SECOND).unwrap();
        (0..2).for_each(|node| world.kill(node));
        world.start_after(1, Duration::ZERO);
        world.run_for(10 * SECOND).unwrap();
        assert!(scene.ask(1, json!({ "request": "deletions", "accept": false })));
        scene.world.start_after(0, 5 * SECOND);
        assert_eq!(scene.states(), [Some(3); 2], "{}", kind.root);
    }
}

#[test]
fn each_request_that_takes_a_path_is_listed() {
    let error = |request: Value| {
        serde_json::from_value::<Request>(request).err().map(|it| it.to_string()).unwrap_or_default()
    };
    // The error for an unknown request names all others.
    let all = error(json!({ "request": "?" }));
    let has = |name: &str, field: &str| {
        error(json!({ "request": name, field: {} })).starts_with("invalid type: map")
    };
    let takes_path = |name: &&str| ["path", "paths", "from", "only"].iter().any(|field| has(name, field));
    let names: BTreeSet<&str> = all.split('`').skip(3).step_by(2).filter(takes_path).collect();
    let listed = COMMANDS.iter().map(|(name, _)| *name).filter(|name| *name != "rewind");
    assert_eq!(
        names,
        listed.chain([HARMLESS, TESTED_ELSEWHERE].into_iter().flat_map(str::split_whitespace)).collect()
    );
}

#[test]
fn a_group_that_has_just_changed_is_freed_whole_or_not_at_all() {
    type Use = fn(&mut Device<'_>);
    let uses: [(&Kind, Use); 3] = [
        (&KINDS[0], |device| device.log(9)),
        (&KINDS[1], |device| device.commit(9)),
        (&KINDS[1], |device| put(device.0, device.1, "p/.git/index.lock", b"")),
    ];
    for (seed, (kind, used)) in (40..).zip(uses) {
        for delay_ms in [0, 200, 400] {
            let mut scene = Scene::new(seed, kind);
            used(&mut Device(&mut scene.world, 1));
            scene.world.run_for(Duration::from_millis(delay_ms)).unwrap();
            let top = kind.root.trim_end_matches("/.git");
            let free = Request::Free { space: None, paths: vec![top.into()], copies: 1 };
            let Ok(Reply::Freed(freed)) = scene.world.ask(1, free).unwrap() else { panic!("no answer") };
            let left = scene.world.directory(1, "/d").unwrap().contents().into_iter();
            let left = left
                .filter(|(name, (it, ..))| *it == cs_folder::Kind::File && name.to_string().starts_with(top));
            assert!(freed.files == 0 || left.count() == 0, "{seed} {delay_ms}: {freed:?}");
        }
    }
}
