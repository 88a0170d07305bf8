//! Small work overtakes the work on a large file.

use super::harness::*;
use crate::*;

/// A worker whose changes are confirmed at once.
struct Desk {
    vfs: MemVfs,
    worker: Worker<MemVfs>,
    now_ms: u64,
    /// The changed and the applied paths, and the ends of scans and surveys.
    log: Vec<String>,
    needs: Vec<ChunkRef>,
}

impl Desk {
    /// Returns a worker that has scanned these files.
    fn with(files: &[(&str, &[u8])]) -> Self {
        let mut peer = Peer::new(0);
        let worker = Worker::new(peer.folder.take().unwrap(), &mut drop);
        let mut desk =
            Self { vfs: peer.vfs, worker, now_ms: peer.now_ms + 1000, log: Vec::new(), needs: Vec::new() };
        files.iter().for_each(|(name, bytes)| desk.save(name, bytes));
        desk.finish();
        desk
    }

    fn save(&mut self, name: &str, bytes: &[u8]) {
        self.vfs.put(&path(name), bytes);
        self.worker.command(Command::Scan { scope: Some(path(name)) });
    }

    fn apply(&mut self, name: &str, content: &Content) {
        self.worker.command(Command::apply(vec![(path(name), content.clone(), vec![version(2)])]));
    }

    fn give(&mut self, chunks: &[(ChunkId, Vec<u8>)]) {
        let needed = chunks.iter().filter(|(id, _)| self.needs.iter().any(|it| it.id == *id));
        let chunks = needed.map(|(id, bytes)| (peer_id(), *id, bytes.clone())).collect();
        self.needs.clear();
        self.worker.command(Command::WriteChunks { chunks });
    }

    fn step(&mut self) -> bool {
        let mut events = Vec::new();
        let has_worked = self.worker.step(self.now_ms, &mut |event| events.push(event));
        for event in events {
            match event {
                Event::Changed { changes, .. } => {
                    self.log.extend(changes.iter().map(|it| it.path.to_string()));
                    let changes =
                        changes.into_iter().map(|it| (it.path, it.content, vec![version(1)])).collect();
                    self.worker.command(Command::Confirm { changes });
                }
                Event::Applied { path, .. } => self.log.push(path.to_string()),
                Event::Needs { chunks, .. } => self.needs.extend(chunks),
                Event::Scanned => self.log.push("end".into()),
                Event::Surveyed { ticket } => self.log.push(format!("survey{ticket}")),
                _ => {}
            }
        }
        has_worked
    }

    fn finish(&mut self) -> String {
        while self.step() {}
        std::mem::take(&mut self.log).join(" ")
    }
}

fn peer_id() -> cs_identity::NodeId {
    cs_identity::SecretKey::from_bytes([1; 32]).node_id()
}

#[test]
fn edits_deletions_surveys_and_smaller_files_overtake_a_file_that_is_hashed() {
    let mut desk = Desk::with(&[("gone", b"old")]);
    desk.save("film", &vec![1; 40 << 20]);
    desk.step();
    desk.worker.command(Command::Scan { scope: None });
    desk.save("clip", &vec![2; 17 << 20]);
    desk.save("note", b"new");
    desk.vfs.remove_all(&path("gone"));
    for (ticket, name) in [(1, "gone"), (2, "film")] {
        desk.worker.command(Command::Survey { ticket, scopes: vec![Some(path(name))] });
    }
    assert_eq!(desk.finish(), "note gone survey1 clip film end end survey2");
}

#[test]
fn a_file_that_moves_while_it_is_hashed_is_reported_only_under_its_new_name() {
    let mut desk = Desk::with(&[("a/note", b"old")]);
    desk.save("a/film", &vec![1; 20 << 20]);
    desk.step();
    desk.vfs.rename(&path("a"), &path("b"), Rename::NoReplace).unwrap();
    ["a", "b"].into_iter().for_each(|name| desk.worker.command(Command::Scan { scope: Some(path(name)) }));
    assert_eq!(desk.finish(), "b b/note a/note b/film a end");
}

#[test]
fn a_note_overtakes_a_file_that_is_copied_and_only_lacking_chunks_are_fetched() {
    let mut bytes = noise(1, 40 << 20);
    let mut desk = Desk::with(&[("film", &bytes), ("note", b"old")]);
    bytes[30 << 20] ^= 1;
    let (content, chunks) = file(&bytes);
    desk.apply("film", &content);
    desk.finish();
    desk.give(&chunks);
    desk.apply("copy", &file(b"old").0);
    while desk.log.is_empty() && desk.step() {}
    assert_eq!(desk.needs, [], "the search has not ended");
    assert_eq!((desk.finish(), desk.needs.len()), ("copy".into(), 1));
    desk.give(&chunks);
    assert_eq!(desk.finish(), "film");
    assert!(desk.vfs.get(&path("film")) == Some(bytes));
}

#[test]
fn a_copy_that_is_no_longer_wanted_ends() {
    let bytes = noise(1, 24 << 20);
    let mut desk = Desk::with(&[("film", &bytes)]);
    desk.apply("copy", &file(&bytes).0);
    desk.apply("copy", &Content::Deleted);
    assert_eq!(desk.finish(), "copy");
    assert_eq!(
        (desk.vfs.list(Some(&own(&[TMP]))), desk.worker.folder.downloads.reserved()),
        (Ok(Vec::new()), 0)
    );
}

#[test]
fn a_note_overtakes_the_chunks_that_peers_wait_for() {
    let bytes = noise(1, 16 << 10);
    let mut desk = Desk::with(&[("piece", &bytes)]);
    let read = Command::read(peer_id(), file(&bytes).1[0].0);
    (0..2000).for_each(|_| desk.worker.command(read.clone()));
    desk.save("note", b"new");
    (0..1500).for_each(|_| _ = desk.step());
    assert_eq!(desk.log, ["note", "end"]);
}

#[test]
fn a_file_is_served_without_a_second_hash_only_while_it_is_fresh_and_unchanged() {
    let bytes = vec![1; 17 << 20];
    let (mut desk, id) = (Desk::with(&[]), file(&bytes[..1 << 20]).1[0].0);
    let mut is_served_after = |change: &dyn Fn(&mut Desk)| {
        desk.worker.folder.options.chunk_key = ChunkKey::new(KEY);
        desk.save("film", &bytes);
        change(&mut desk);
        // With another key, each chunk that is hashed seems to be wrong.
        desk.worker.folder.options.chunk_key = ChunkKey::new([0; 32]);
        desk.worker.folder.read_for_peer(&id, desk.now_ms).unwrap().is_some()
    };
    assert!(is_served_after(&|desk| drop(desk.finish())));
    assert!(!is_served_after(&|_| {}), "it was written again");
    assert!(!is_served_after(&|desk| {
        desk.finish();
        desk.now_ms += 3600 * 1000;
    }));
    assert!(!is_served_after(&|desk| {
        desk.vfs.hold_open(&path("film"), true);
        desk.finish();
    }));
}

#[test]
fn a_note_is_found_while_many_paths_wait_to_be_applied() {
    let mut desk = Desk::with(&[]);
    (0..2000).for_each(|n| desk.apply(&format!("{n}"), &Content::Dir));
    desk.save("note", b"new");
    let log = desk.finish();
    assert!(log.find("note").unwrap() < log.find("1999").unwrap());
}

#[test]
fn a_released_version_of_a_large_file_shrinks_to_its_changes_and_stays_readable() {
    let mut bytes = noise(1, 24 << 20);
    let (old, old_chunks) = file(&bytes);
    assert!(matches!(old, Content::File { chunks: ChunkList::Indirect(_), .. }));
    let mut desk = Desk::with(&[("disk", &bytes)]);
    desk.worker.folder.keep_bases().unwrap();
    [1, 9, 20].into_iter().for_each(|mib| bytes[mib << 20] ^= 1);
    let (content, chunks) = file(&bytes);
    desk.apply("disk", &content);
    while desk.finish() != "disk" {
        desk.give(&chunks);
    }
    let kept_mib_after = |desk: &mut Desk, days: u64| {
        desk.now_ms += days * 24 * 3600 * 1000;
        desk.finish();
        desk.worker.folder.kept_bytes() >> 20
    };
    assert_eq!(kept_mib_after(&mut desk, 2), 24, "it may be the side of a conflict");
    let versions = desk.worker.folder.kept().unwrap().iter().map(KeptVersion::id).collect();
    desk.worker.command(Command::Release { versions });
    assert_eq!(kept_mib_after(&mut desk, 3), 0, "it is more than twice as old");

    // The packs alone are enough for a new index, also after an edit of the header.
    bytes[0] ^= 1;
    desk.vfs.put(&path("disk"), &bytes);
    let options = desk.worker.folder.options.clone();
    let mut folder = Folder::open(desk.vfs.clone(), Index::in_memory().unwrap(), options).unwrap();
    folder.scan(Scope::All, desk.now_ms, &mut drop).unwrap();
    let edit = folder.unconfirmed().unwrap().remove(0);
    folder.confirm(&edit.path, &edit.content, &[version(3)]).unwrap();
    let is_whole = |folder: &mut Folder<MemVfs>| {
        old_chunks.iter().all(|(id, bytes)| folder.read_chunk(id).unwrap().as_ref() == Some(bytes))
    };
    assert!(is_whole(&mut folder) && folder.kept().unwrap().is_empty() && count_old_files(&desk.vfs) == 0);
    assert_eq!(folder.free(&path("disk"), &[version(3)], desk.now_ms), Ok(Placed::Done));
    folder.flush(desk.now_ms).and_then(|_| folder.finish_freeing()).unwrap();
    assert!(is_whole(&mut folder), "the freed file had most of its chunks");
    folder.purge(&path("disk")).unwrap();
    assert!(!is_whole(&mut folder) && folder.kept_bytes() == 0);
}
