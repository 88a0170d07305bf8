//! Disks and buckets as keepers (NODE-140 to NODE-145).

use std::collections::BTreeSet;
use std::time::Duration;

use cs_proto::api::{
    Access, AttachStore, BackupsQuery, Call, CheckQuery, Place, ProblemCode, RecoverWith, Reply, Request,
    Response, VersionQuery,
};
use cs_proto::build;
use cs_sim::scene::{file, path, put, world_of};
use cs_sim::{BUCKET, DISK, StoreFault, World};

use crate::freeing::free;
use crate::keeper_faults::add_machine;
use crate::keeping::{content, keep, safety, until_kept};
use crate::reading::cat;
use crate::succession::{paper_key, revoke, succeed};
use crate::verifying::check;

const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

pub(crate) const SIZE: usize = 300_000;

/// A space with the file `work` in a store. The other devices have not agreed to that store.
pub(crate) struct Backup {
    pub(crate) world: World,
    space: String,
    key: String,
    pub(crate) address: &'static str,
}

impl Backup {
    pub(crate) fn new(seed: u64, address: &'static str, others: &[Access]) -> Self {
        let (mut world, space) = world_of(seed, others);
        attach(&mut world, 0, address, None).unwrap();
        put(&mut world, 0, "work", &work());
        until_kept(&mut world, "work");
        let key = paper_key(&mut world, 0);
        world.run_for(10 * SECOND).unwrap();
        Self { world, space, key, address }
    }

    /// Destroys all machines, and returns a file as a new one gets it from the store.
    pub(crate) fn recovered(&mut self, name: &str) -> Option<Vec<u8>> {
        (0..self.world.len()).for_each(|node| self.world.destroy(node));
        let (node, stores) = (add_machine(&mut self.world), vec![self.world.place_of(self.address)]);
        let asked = build!(RecoverWith {
            key: self.key.clone(),
            space: self.space.clone(),
            folder: Some("/d".into()),
            stores
        });
        self.world.call(node, Call::RecoverWith(asked)).unwrap().unwrap();
        self.world.run_for(MINUTE).unwrap();
        file(&self.world, node, name)
    }

    /// Runs a reader of all stores on machine 1, without device 0.
    fn read<T>(&mut self, look: impl FnOnce(&mut World) -> T) -> T {
        self.world.kill(0);
        if self.world.len() == 1 {
            add_machine(&mut self.world);
        }
        let seen = self.world.read_backup(1, &self.key, &[], |world| Ok(look(world)));
        seen.unwrap().unwrap()
    }
}

fn work() -> Vec<u8> {
    content(1, SIZE)
}

pub(crate) fn attach(
    world: &mut World,
    node: usize,
    address: &str,
    hold: Option<Duration>,
) -> Result<Response, ProblemCode> {
    let asked = build!(AttachStore { place: world.place_of(address), hold_s: hold.map(|it| it.as_secs()) });
    world.call(node, Call::AttachStore(asked.into())).unwrap().map_err(|problem| problem.code)
}

/// Attaches the bucket without typing credentials.
pub(crate) fn agree(world: &mut World, node: usize) -> Result<Response, ProblemCode> {
    let asked = build!(AttachStore { place: Place::new(BUCKET) });
    world.call(node, Call::AttachStore(asked.into())).unwrap().map_err(|problem| problem.code)
}

pub(crate) fn notices(world: &mut World, node: usize) -> String {
    world.spaces(node).remove(0).problems.into_iter().map(|problem| problem.why).collect()
}

pub(crate) fn days_later(world: &mut World, days: u32) {
    world.advance_clocks(days * DAY);
    world.run_for(65 * MINUTE).unwrap();
}

/// Runs only one of the devices 0 and 1.
pub(crate) fn switch_to(world: &mut World, node: usize) {
    world.kill(1 - node);
    world.start_after(node, SECOND);
    world.run_for(MINUTE).unwrap();
}

/// Returns the names of the pages, without the number of a copy.
fn pages(world: &mut World, address: &str) -> BTreeSet<String> {
    let copies = world.store(address).objects.keys().filter(|name| name.contains("/log/"));
    copies.map(|name| name[..name.len() - 1].to_owned()).collect()
}

/// Returns how many changes a node knows to lack. `recover` fails unless that is 0.
fn unread(world: &mut World, node: usize) -> u64 {
    match world.call(node, Call::Backups(BackupsQuery::default())).unwrap() {
        Ok(Response::Backups(all)) => all.backups[0].unread,
        other => panic!("{other:?}"),
    }
}

/// Writes a file that has its name as content.
pub(crate) fn save(world: &mut World, name: &str) {
    put(world, 0, name, name.as_bytes());
    world.run_for(20 * SECOND).unwrap();
}

#[test]
#[cfg(feature = "long-tests")]
fn a_store_sees_no_name_and_no_content_and_gives_all_back() {
    for address in [DISK, BUCKET] {
        let mut backup = Backup::new(7501, address, &[]);
        assert!(safety(&mut backup.world, None).is_backed_up());
        for secret in [&work()[..16], b"first", b"hello", address.as_bytes()] {
            let mut objects = backup.world.store(address).objects.values();
            assert!(objects.all(|object| object.bytes.windows(secret.len()).all(|part| part != secret)));
        }
        assert!(backup.recovered("work") == Some(work()));
    }
}

#[test]
#[cfg(feature = "long-tests")]
fn devices_that_are_never_on_together_stay_in_sync() {
    for address in [DISK, BUCKET] {
        let world = &mut Backup::new(7502, address, &[Access::Write]).world;
        attach(world, 1, address, None).unwrap();
        let mut last = work();
        for round in 0..4 {
            switch_to(world, round % 2);
            assert!(file(world, round % 2, "work") == Some(last), "{address}, round {round}");
            last = content(2 + round as u8, SIZE);
            put(world, round % 2, "work", &last);
            world.run_for(10 * SECOND).unwrap();
        }
    }
}

/// NODE-141.
#[test]
#[cfg(feature = "long-tests")]
fn two_writers_merge_pages_at_once_and_lose_nothing() {
    let mut backup = Backup::new(7503, BUCKET, &[Access::Write]);
    let world = &mut backup.world;
    agree(world, 1).unwrap();
    world.partition(|node| node == 0);
    world.store(BUCKET).fault = StoreFault::Slow;
    for round in 0..60 {
        (0..2).for_each(|node| put(world, node, &format!("{node}-{round}"), &[round, node as u8]));
        world.run_for(20 * SECOND).unwrap();
    }
    world.store(BUCKET).fault = StoreFault::None;
    world.run_for(MINUTE).unwrap();
    assert!((0..120).all(|at| file(world, 1 - at % 2, &format!("{}-{}", at % 2, at / 2)).is_some()));
    assert!(pages(world, BUCKET).len() < 40);
    assert_eq!(backup.recovered("1-7"), Some(vec![7, 1]));
}

#[test]
#[cfg(feature = "long-tests")]
fn idle_devices_with_a_keeper_and_a_bucket_let_their_disks_sleep() {
    let world = &mut Backup::new(7520, BUCKET, &[]).world;
    let keeper = add_machine(world);
    keep(world, keeper);
    let mut log_after_hours = |hours: u32| {
        world.run_for(hours * 60 * MINUTE).unwrap();
        [0, keeper].map(|node| world.disk(node).content("log-00000000").unwrap())
    };
    let added = log_after_hours(7).into_iter().zip(log_after_hours(7));
    let added = Vec::from_iter(added.map(|(before, after)| after[before.len()..].escape_ascii().to_string()));
    assert_eq!(added, ["", ""]);
}

#[test]
#[cfg(feature = "long-tests")]
fn two_idle_devices_make_few_requests() {
    let world = &mut Backup::new(7504, BUCKET, &[Access::Write]).world;
    agree(world, 1).unwrap();
    world.run_for(70 * MINUTE).unwrap();
    world.store(BUCKET).requests = 0;
    world.run_for(DAY / 2).unwrap();
    let monthly = 60 * world.store(BUCKET).requests;
    assert!((25_000..35_000).contains(&monthly), "the manual says about 30,000, and it is {monthly}");
}

/// NODE-142. Device 1 brings back deleted content in each phase of its removal, and device 0 misses that.
#[test]
#[cfg(feature = "long-tests")]
fn freeing_room_never_removes_what_another_writer_relies_on() {
    let mut was_freed = Vec::new();
    for weeks in 4..8 {
        let mut backup = Backup::new(7505, BUCKET, &[Access::Write]);
        let world = &mut backup.world;
        agree(world, 1).unwrap();
        world.edit(0, "/d", &["work", "a"], |vfs| {
            ["work", "a"].iter().for_each(|it| vfs.remove_all(&path(it)))
        });
        world.run_for(MINUTE).unwrap();
        (0..weeks).for_each(|_| days_later(world, 7));
        was_freed.push(world.store(BUCKET).used() < SIZE);
        switch_to(world, 1);
        let before = Vec::from_iter(world.store(BUCKET).objects.keys().cloned());
        put(world, 1, "again", &work());
        world.run_for(MINUTE).unwrap();
        world.kill(1);
        let late =
            Vec::from_iter(world.store(BUCKET).objects.extract_if(.., |name, _| !before.contains(name)));
        world.advance_clocks(7 * DAY);
        switch_to(world, 0);
        days_later(world, 0);
        world.store(BUCKET).objects.extend(late);
        (0..3).for_each(|_| days_later(world, 7));
        assert!(backup.recovered("again") == Some(work()), "after {weeks} weeks");
    }
    assert!(was_freed.starts_with(&[false; 2]) && was_freed.ends_with(&[true]), "{was_freed:?}");
}

#[test]
fn a_purge_removes_the_content_when_the_disk_is_back() {
    let mut backup = Backup::new(7506, DISK, &[]);
    let world = &mut backup.world;
    world.store(DISK).fault = StoreFault::Away;
    world.ask(0, Request::Purge { space: None, path: "work".into() }).unwrap().unwrap();
    for (fault, is_done) in [(StoreFault::Away, false), (StoreFault::None, true)] {
        world.store(DISK).fault = fault;
        world.run_for(5 * MINUTE).unwrap();
        let Ok(Reply::Purges { purges }) = world.ask(0, Request::Purges { space: None }).unwrap() else {
            panic!()
        };
        assert_eq!(purges[0].members.iter().all(|it| it.state == "confirmed"), is_done, "{purges:?}");
        assert_eq!(world.store(DISK).used() < SIZE, is_done);
    }
    assert_eq!(backup.recovered("a/first").unwrap(), b"hello");
}

/// NODE-143.
#[test]
#[cfg(feature = "long-tests")]
fn locks_are_renewed_and_a_recovery_looks_behind_delete_markers() {
    let mut backup = Backup::new(7507, BUCKET, &[]);
    let world = &mut backup.world;
    attach(world, 0, BUCKET, Some(14 * DAY)).unwrap();
    (0..6).for_each(|_| days_later(world, 10));
    world.kill(0);
    days_later(world, 13);
    let unix_ms = world.unix_ms(0);
    world.store(BUCKET).wipe(unix_ms);
    assert!(backup.recovered("work") == Some(work()));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_check_finds_what_is_lost_or_damaged_and_it_is_written_again() {
    for (kind, is_lost) in [("/log/", true), ("/log/", false), ("/data/", true), ("/data/", false)] {
        let mut backup = Backup::new(7508, BUCKET, &[]);
        let world = &mut backup.world;
        world.store(BUCKET).objects.retain(|name, object| {
            let middle = object.bytes.len() / 2;
            object.bytes[middle] ^= u8::from(name.contains(kind));
            !(is_lost && name.contains(kind))
        });
        world.store(BUCKET).fault = StoreFault::Full;
        assert!(
            !check(world, None, if is_lost { 0 } else { CheckQuery::ALL }).is_backed_up(),
            "{kind} {is_lost}"
        );
        world.store(BUCKET).fault = StoreFault::None;
        world.run_for(10 * MINUTE).unwrap();
        assert!(backup.recovered("work") == Some(work()), "{kind} {is_lost}");
    }
}

/// NODE-144.
#[test]
#[cfg(feature = "long-tests")]
fn only_a_manager_adds_a_store_and_other_people_agree_to_it() {
    let world = &mut Backup::new(7509, BUCKET, &[Access::Write, Access::Read]).world;
    assert_eq!(attach(world, 1, DISK, None).err(), Some(ProblemCode::Forbidden));
    world.kill(0);
    world.run_for(SECOND).unwrap();
    world.store(BUCKET).requests = 0;
    world.run_for(10 * MINUTE).unwrap();
    assert_eq!(world.store(BUCKET).requests, 0);
    assert!(notices(world, 1).contains(&format!("cosync attach {BUCKET}")));
    assert_eq!([1, 2].map(|node| agree(world, node).err()), [None, Some(ProblemCode::Forbidden)]);
}

#[test]
#[cfg(feature = "long-tests")]
fn one_command_changes_the_credentials_on_all_devices() {
    let world = &mut Backup::new(7510, BUCKET, &[Access::Write, Access::Write]).world;
    agree(world, 1).unwrap();
    let revoked = world.ask(0, Request::Revoke { space: None, node: world.id(2).to_string() }).unwrap();
    assert!(format!("{revoked:?}").contains("must be changed"), "{revoked:?}");
    world.store(BUCKET).secret = "new secret".into();
    world.run_for(5 * MINUTE).unwrap();
    assert!(notices(world, 1).contains("the credentials are missing, wrong or expired"));
    let attached = attach(world, 0, BUCKET, None).unwrap();
    assert!(!String::from_utf8(attached.to_json()).unwrap().contains("new secret"));
    world.run_for(MINUTE).unwrap();
    assert_eq!(notices(world, 0) + &notices(world, 1), "");
    assert!(agree(world, 2).is_err());
}

/// NODE-145.
#[test]
#[cfg(feature = "long-tests")]
fn a_disk_that_was_away_raises_a_notice_and_then_gets_freed_files_too() {
    let mut backup = Backup::new(7511, DISK, &[]);
    let world = &mut backup.world;
    world.store(DISK).fault = StoreFault::Away;
    attach(world, 0, BUCKET, None).unwrap();
    world.run_for(MINUTE).unwrap();
    put(world, 0, "film", &content(2, SIZE));
    world.run_for(5 * MINUTE).unwrap();
    assert_eq!(free(world, 0, "film", 1).files, 1);
    for is_long in [false, true] {
        days_later(world, 4);
        assert_eq!(notices(world, 0).contains("/usb has been away"), is_long);
    }
    world.store(DISK).fault = StoreFault::None;
    world.run_for(MINUTE).unwrap();
    assert_eq!(notices(world, 0), "");
    world.store(BUCKET).fault = StoreFault::Away;
    assert!(backup.recovered("film") == Some(content(2, SIZE)));
}

#[test]
fn a_check_waits_for_a_disk_that_was_just_plugged_in() {
    let world = &mut Backup::new(7512, DISK, &[]).world;
    // A check that reads content counts no earlier confirmation.
    for (sample_ppm, on_disk) in [(0, 2), (CheckQuery::ALL, 0)] {
        world.store(DISK).fault = StoreFault::Away;
        put(world, 0, "new", &sample_ppm.to_le_bytes());
        world.run_for(MINUTE).unwrap();
        let away = check(world, None, sample_ppm);
        assert_eq!((away.not_backed_up, away.on_unplugged_disk), (Some(3), on_disk));
        world.store(DISK).fault = StoreFault::None;
        assert!(check(world, None, sample_ppm).is_backed_up());
    }
}

#[test]
fn a_bucket_that_cannot_be_reached_is_logged_once_and_raises_a_notice_after_an_hour() {
    let world = &mut Backup::new(7513, BUCKET, &[]).world;
    world.store(BUCKET).fault = StoreFault::Away;
    for is_long in [false, true] {
        world.run_for(35 * MINUTE).unwrap();
        assert_eq!(notices(world, 0).contains("cannot be reached"), is_long);
    }
    assert_eq!(
        world.take_events().iter().filter(|(.., it)| it.to_string().contains("cannot be reached")).count(),
        1
    );
}

#[test]
#[cfg(feature = "long-tests")]
fn a_locked_bucket_gives_back_what_a_thief_has_purged_and_revoked() {
    let mut backup = Backup::new(7514, BUCKET, &[]);
    let world = &mut backup.world;
    attach(world, 0, BUCKET, Some(14 * DAY)).unwrap();
    world.run_for(MINUTE).unwrap();
    world.ask(0, Request::Purge { space: None, path: "work".into() }).unwrap().unwrap();
    world.run_for(5 * MINUTE).unwrap();
    revoke(world, 0, BUCKET.into());
    assert_eq!(backup.recovered("work"), None);
    let (world, owner) = (&mut backup.world, 1);
    succeed(world, owner, &[0]);
    attach(world, owner, BUCKET, None).unwrap();
    world.run_for(MINUTE).unwrap();
    world.ask(owner, Request::Restore { space: None, path: "work".into(), version: None }).unwrap().unwrap();
    world.run_for(MINUTE).unwrap();
    assert!(file(world, owner, "work") == Some(work()));
    backup.key = paper_key(world, owner);
    (0..6).for_each(|_| days_later(world, 10));
    assert!(backup.recovered("work") == Some(work()));
}

#[test]
#[cfg(feature = "long-tests")]
fn a_disk_stays_a_whole_backup_next_to_machines_that_share_shards() {
    for fault in [StoreFault::None, StoreFault::Away] {
        let mut backup = Backup::new(7513, DISK, &[]);
        let world = &mut backup.world;
        for _ in 0..3 {
            let node = add_machine(world);
            keep(world, node);
        }
        world.store(DISK).fault = fault;
        world.run_for(MINUTE).unwrap();
        put(world, 0, "film", &content(2, SIZE));
        world.run_for(MINUTE).unwrap();
        world.store(DISK).fault = StoreFault::None;
        world.run_for(MINUTE).unwrap();
        assert!(backup.recovered("film") == Some(content(2, SIZE)));
    }
}

/// NODE-141.
#[test]
#[cfg(feature = "long-tests")]
fn each_lost_or_damaged_object_costs_at_most_its_own_file() {
    const FILES: [&str; 2] = ["one", "two"];
    let mut backup = Backup::new(7521, BUCKET, &[]);
    FILES.iter().for_each(|name| save(&mut backup.world, name));
    let (whole, files) = (backup.world.store(BUCKET).objects.clone(), backup.world.spaces(0)[0].files);
    for (name, is_lost) in whole.keys().flat_map(|name| [(name, true), (name, false)]) {
        let mut objects = whole.clone();
        objects.get_mut(name).unwrap().bytes[whole[name].bytes.len() / 2] ^= 1;
        objects.retain(|other, _| !is_lost || other != name);
        backup.world.store(BUCKET).objects = objects;
        backup.read(|world| {
            assert_eq!((world.spaces(1)[0].files, unread(world, 1)), (files, 0), "{name} {is_lost}");
            let lost = FILES.iter().filter(|it| cat(world, 1, it, None).as_deref() != Some(it.as_bytes()));
            assert!(lost.count() <= usize::from(name.contains("/data/")), "{name} {is_lost}");
        });
    }
}

/// A repair writes a second object for a shard. Its name may be before or after that of the damaged one.
#[test]
fn a_reader_finds_the_repaired_object_beside_the_damaged_one() {
    let mut backup = Backup::new(7540, BUCKET, &[]);
    let whole = backup.world.store(BUCKET).objects.clone();
    for nonce in ["0", "f"].map(|digit| digit.repeat(16)) {
        let mut objects = whole.clone();
        for (name, mut damaged) in whole.clone().into_iter().filter(|(_, it)| it.bytes.len() > SIZE) {
            damaged.bytes[SIZE / 2] ^= 1;
            objects.insert(format!("{}{nonce}", &name[..name.len() - 16]), damaged);
        }
        assert!(objects.len() > whole.len());
        backup.world.store(BUCKET).objects = objects;
        assert!(backup.read(|world| cat(world, 1, "work", None)) == Some(work()), "{nonce}");
    }
}

#[test]
fn a_recovery_reports_lost_pages_and_gives_the_rest() {
    let mut backup = Backup::new(7522, BUCKET, &[]);
    let world = &mut backup.world;
    let before = pages(world, BUCKET);
    save(world, "taxes");
    let lost = &pages(world, BUCKET) - &before;
    save(world, "later");
    world.store(BUCKET).objects.retain(|name, _| !lost.iter().any(|page| name.starts_with(page)));
    backup.read(|world| {
        assert!(notices(world, 1).contains("history in s3://bucket/backup is lost"));
        assert_eq!((unread(world, 1), cat(world, 1, "later", None)), (1, Some(b"later".into())));
    });
    assert_eq!(backup.recovered("later").unwrap(), b"later");
    assert_eq!(unread(&mut backup.world, 2), 1);
}

/// Reads the first chunk of a file as `recover` and `restore --to` do, while the bucket is away for some time.
fn outlasts(world: &mut World, node: usize, name: &str, outage: Duration) -> bool {
    let query = build!(VersionQuery { path: name.into() });
    let Ok(Response::Stored(entry)) = world.call(node, Call::Version(query)).unwrap() else { panic!() };
    let (version, chunk) = (entry.layout.version.clone(), entry.layout.chunks[0].clone());
    world.store(BUCKET).fault = StoreFault::Away;
    let command = world.command(node, Request::Chunk { space: None, version, chunk }).unwrap();
    world.run_for(outage).unwrap();
    world.store(BUCKET).fault = StoreFault::None;
    world.answer(node, command).unwrap().is_ok()
}

#[test]
fn reads_wait_through_an_outage_but_not_for_ever() {
    let mut backup = Backup::new(7523, BUCKET, &[]);
    let world = &mut backup.world;
    assert_eq!(free(world, 0, "work", 1).files, 1);
    world.run_for(MINUTE).unwrap();
    assert!(outlasts(world, 0, "work", 15 * SECOND));
    backup.read(|world| {
        assert!(outlasts(world, 1, "work", 4 * MINUTE));
        assert!(!outlasts(world, 1, "a/first", 6 * MINUTE));
        assert!(notices(world, 1).contains("cannot be reached"));
    });
}

/// NODE-126. The disk has the first chunks of the file, and gets its operation.
#[test]
fn a_check_fails_while_one_store_in_reach_is_behind() {
    let mut backup = Backup::new(7524, DISK, &[]);
    let world = &mut backup.world;
    attach(world, 0, BUCKET, None).unwrap();
    world.run_for(MINUTE).unwrap();
    world.store(DISK).fault = StoreFault::Away;
    let longer = [work(), content(2, 1000)].concat();
    ["one", "two", "three", "four"].iter().for_each(|name| save(world, name));
    put(world, 0, "work", &longer);
    world.run_for(MINUTE).unwrap();
    assert!(check(world, None, 0).is_backed_up());
    [DISK, BUCKET].iter().for_each(|address| world.store(address).fault = StoreFault::Slow);
    let why = check(world, None, 0).why_not_backed_up;
    assert!(why.as_ref().is_some_and(|why| why.starts_with("/usb lacks")), "{why:?}");
    assert!((0..20).any(|_| check(world, None, 0).is_backed_up()));
    world.store(BUCKET).fault = StoreFault::Away;
    world.store(DISK).fault = StoreFault::None;
    assert!(backup.recovered("work") == Some(longer));
}
