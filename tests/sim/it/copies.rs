//! Whenever `safe` says yes, the device can be destroyed, and every byte comes back.

use std::collections::BTreeMap;
use std::time::Duration;

use cs_proto::api::{Access, Reply, Request, Safety};
use cs_sim::scene::{conflicts, file, join, path, put, share};
use cs_sim::{Chance, Weather, World};

use crate::keeper_faults::add_machine;

/// The device that is asked and destroyed. Machine 0 is only the bootstrap node.
const OWNER: usize = 1;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// A space, and a model of what its owner has written.
struct Run {
    world: World,
    chance: Chance,
    space: String,
    devices: Vec<usize>,
    keepers: Vec<usize>,
    key: Option<String>,
    files: BTreeMap<String, Vec<u8>>,
    /// The keys of the document `list.json`.
    entries: Vec<String>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut world = World::new(seed, 2, Weather::default());
        world.run_for(3 * SECOND).unwrap();
        put(&mut world, OWNER, "f0", b"first");
        let space = share(&mut world, OWNER).space;
        world.run_for(3 * SECOND).unwrap();
        let (chance, files) = (Chance::new(seed, "copies"), [("f0".into(), b"first".into())].into());
        Self { world, chance, space, devices: vec![], keepers: vec![], key: None, files, entries: vec![] }
    }

    fn ask(&mut self, request: Request) -> Option<Reply> {
        self.world.ask(OWNER, request).unwrap().ok()
    }

    fn safety(&mut self) -> Safety {
        let Some(Reply::Safe(safety)) = self.ask(Request::Safe { space: None, path: None }) else {
            panic!("no report")
        };
        safety
    }

    fn admit(&mut self, invite: Request, enter: fn(String) -> Request) -> usize {
        let node = add_machine(&mut self.world);
        let Some(Reply::Invited(invited)) = self.ask(invite) else { panic!("no invitation") };
        self.world.ask(node, enter(invited.invitation)).unwrap().unwrap();
        self.world.run_for(10 * SECOND).unwrap();
        node
    }

    fn add_device(&mut self, history: bool) -> usize {
        let invite =
            Request::Invite { space: None, access: Access::Write, expires_s: 600, history: Some(history) };
        let node = self.admit(invite, join);
        self.devices.push(node);
        node
    }

    fn add_keeper(&mut self) -> usize {
        let keep = |ticket| Request::Keep { ticket, room: 1 << 30, dir: None, place: None, limit_s: None };
        let node = self.admit(Request::InviteKeeper { space: None, expires_s: 600 }, keep);
        self.keepers.push(node);
        node
    }

    fn make_key(&mut self) {
        if let Some(Reply::RecoveryKey { key, .. }) = self.ask(Request::RecoveryKey) {
            self.key = Some(key);
        }
    }

    fn write(&mut self, name: &str, len: usize) {
        let bytes = self.chance.noise(len);
        put(&mut self.world, OWNER, name, &bytes);
        self.files.insert(name.to_owned(), bytes);
    }

    fn free(&mut self, node: usize, name: &str) {
        if self.world.is_up(node) {
            // A refusal is a valid outcome.
            let _ = self
                .world
                .ask(node, Request::Free { space: None, paths: vec![name.into()], copies: 1 })
                .unwrap();
        }
    }

    /// Stops a machine, and waits until its sessions have ended. Keepers never come back.
    fn stop(&mut self, node: usize) {
        self.world.kill(node);
        self.world.run_for(MINUTE).unwrap();
    }

    /// Revokes and destroys a member. Returns the message of `revoke`.
    fn revoke(&mut self, node: usize) -> String {
        let revoke = Request::Revoke { space: None, node: self.world.id(node).to_string() };
        let Some(Reply::Done { message }) = self.ask(revoke) else { panic!("not revoked") };
        self.world.kill(node);
        self.devices.retain(|device| *device != node);
        self.keepers.retain(|keeper| *keeper != node);
        message
    }

    fn random_step(&mut self) {
        let name = format!("f{}", self.chance.below(3));
        let [device, keeper] =
            [&self.devices, &self.keepers].map(|all| all.get(self.chance.index(all.len())).copied());
        match (self.chance.below(16), device, keeper) {
            (step @ 0..=1, ..) => _ = self.add_device(step == 0),
            (2, ..) => _ = self.add_keeper(),
            (3..=4, _, Some(_)) => self.make_key(),
            (5..=6, Some(_), _) => self.free(OWNER, &name),
            (7, Some(device), _) => self.free(device, &name),
            (8, Some(node), _) | (9..=10, _, Some(node)) => self.stop(node),
            (11, Some(node), _) | (12, _, Some(node)) => _ = self.revoke(node),
            (13, ..) => {
                let entry = format!("entry {}.", self.entries.len());
                assert!(self.world.put_key(OWNER, &self.space, "list.json", &entry));
                self.entries.push(entry);
            }
            (step, ..) => self.write(&name, if step == 14 { 0 } else { 9_000 }),
        }
        self.world.run_for(SECOND + self.chance.span(10 * SECOND)).unwrap();
    }

    /// Destroys the owner, and recovers with all that is left. Returns what no folder has then.
    fn losses(mut self) -> Vec<String> {
        self.world.kill(OWNER);
        self.devices.iter().for_each(|device| self.world.start_after(*device, SECOND));
        if let Some(key) = self.key {
            let node = add_machine(&mut self.world);
            let recover = Request::Recover { key, space: self.space, folder: "/d".into(), limit_s: None };
            self.devices.extend(self.world.ask(node, recover).unwrap().ok().map(|_| node));
        }
        self.world.run_for(MINUTE).unwrap();
        for device in &self.devices {
            for name in self.files.keys() {
                self.world.command(*device, Request::Want { space: None, paths: vec![name.clone()] });
            }
        }
        self.world.run_for(MINUTE).unwrap();
        let found = |name: &str| {
            Vec::from_iter(self.devices.iter().filter_map(|node| file(&self.world, *node, name)))
        };
        let lists = String::from_utf8(found("list.json").concat()).unwrap();
        self.files.retain(|name, bytes| !found(name).contains(bytes));
        self.entries.retain(|entry| !lists.contains(entry));
        self.files.into_keys().chain(self.entries).collect()
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn whatever_is_called_safe_survives_the_loss_of_the_device() {
    const SEEDS: u64 = 60;
    let (mut yeses, mut by_keepers) = (0, 0);
    for seed in 0..SEEDS {
        let mut run = Run::new(seed);
        (0..seed % 4).for_each(|_| _ = run.add_keeper());
        (0..3 + seed % 11).for_each(|_| run.random_step());
        let yes = (0..4).find_map(|_| {
            run.random_step();
            Some(run.safety()).filter(Safety::is_safe)
        });
        if let Some(safety) = yes {
            yeses += 1;
            by_keepers += u64::from(safety.whole_on.is_empty());
            assert_eq!(run.losses(), [""; 0], "seed {seed}: {safety:?}");
        }
    }
    assert!(yeses >= SEEDS / 3 && by_keepers >= SEEDS / 10, "{yeses} yeses, {by_keepers} by keepers");
}

#[test]
fn a_device_without_history_counts_only_for_what_it_can_read() {
    let mut run = Run::new(1);
    assert!(run.world.put_key(OWNER, &run.space, "list.json", "old"));
    run.add_keeper();
    run.add_device(false);
    assert!(run.world.put_key(OWNER, &run.space, "list.json", "new"));
    run.write("new", 100);
    run.world.run_for(MINUTE).unwrap();
    let safety = run.safety();
    assert_eq!(safety.examples, ["f0", "list.json"]);
    assert_eq!((safety.devices, safety.holdings[0].complete), (0, false));
    assert!(run.ask(Request::LeaveEmpty { space: None }).is_none());
    assert_eq!(run.losses(), ["f0"]);
}

#[test]
#[cfg(feature = "long-tests")]
fn keepers_count_while_enough_of_those_with_pieces_are_connected() {
    let mut run = Run::new(2);
    let keepers = [(); 3].map(|()| run.add_keeper());
    assert!(!run.safety().is_safe(), "nobody else has a key");
    run.make_key();
    run.stop(keepers[2]);
    run.write("f0", 9_000);
    run.world.run_for(MINUTE).unwrap();
    assert!(run.safety().is_safe(), "the keeper that is away has no piece");
    run.stop(keepers[0]);
    run.stop(keepers[1]);
    assert!(run.safety().warning.is_some_and(|it| it.starts_with("Too few keepers")));
}

#[test]
fn a_device_that_is_away_counts_for_a_week_and_not_for_a_new_link() {
    let mut run = Run::new(3);
    let device = run.add_device(true);
    run.stop(device);
    run.world
        .edit(OWNER, "/d", &["link"], |vfs| cs_folder::Vfs::make_link(vfs, &path("link"), b"f0").unwrap());
    for (days, lost) in [(6, &["link"][..]), (8, &["f0", "link"])] {
        run.world.skew_clock(OWNER, days * 24 * 60 * 60 * 1000);
        run.world.run_for(2 * MINUTE).unwrap();
        assert_eq!(run.safety().examples, lost);
    }
}

#[test]
fn revoke_names_the_files_of_the_last_holder_only() {
    let mut run = Run::new(4);
    let devices = [(); 2].map(|()| run.add_device(true));
    run.free(OWNER, "f0");
    let warns = devices.map(|device| run.revoke(device).contains("the only copy of 1 file, such as f0"));
    assert_eq!(warns, [false, true]);
}

#[test]
fn writing_to_a_freed_name_is_a_conflict() {
    let mut run = Run::new(5);
    let device = run.add_device(true);
    run.free(OWNER, "f0");
    run.write("f0", 100);
    run.world.run_for(MINUTE).unwrap();
    assert_eq!(conflicts(&mut run.world, device).len(), 1);
}
