//! An index of the first format. The release 641e367d wrote the store in `tests/data`.

use crate::make::small;
use cs_identity::BlindPath;
use cs_store::{Disk, DiskFile, IndexState, MemDisk, OpenError, Store};

const LOG: &str = "log-00000000";

fn released() -> MemDisk {
    let disk = MemDisk::new();
    let files: [(&str, &[u8]); 2] =
        [("index", include_bytes!("../data/index")), (LOG, include_bytes!("../data/log"))];
    for (name, bytes) in files {
        let file = disk.open(name).unwrap();
        file.write_at(0, bytes).and_then(|()| file.sync()).unwrap();
    }
    disk.sync_names().unwrap();
    disk.guard_open_files();
    disk
}

/// Returns the answers to all kinds of questions.
fn answers(store: &Store<MemDisk>) -> Vec<String> {
    let mut all = vec![format!("{:?}", store.local_prefix(b"").unwrap())];
    for space in store.spaces() {
        all.extend(store.statements(&space).unwrap().map(|it| format!("{:?}", it.unwrap())));
        all.extend(
            store.operations(&space).unwrap().map(|id| format!("{:?}", store.operation(&id.unwrap()))),
        );
        for (_, document) in store.documents(&space, &BlindPath::root()).unwrap() {
            all.push(format!(
                "{:?}",
                (store.heads(&space, &document), store.document_locations(&space, &document))
            ));
        }
    }
    all
}

#[test]
fn a_converted_index_equals_a_rebuilt_one_after_a_power_cut_at_any_point() {
    let (mut store, recovery) = Store::open(released(), small()).unwrap();
    assert_eq!((recovery.index, recovery.replayed), (IndexState::Opened, 0));
    let converted = answers(&store);
    store.rebuild_index().unwrap();
    assert!(converted.len() > 20 && converted == answers(&store));
    for calls in 0.. {
        let disk = released();
        disk.cut_power_after(calls);
        let is_done = Store::open(disk.clone(), small()).is_ok();
        let disk = disk.crash(calls);
        assert!(answers(&Store::open(disk.clone(), small()).unwrap().0) == converted, "{calls}");
        assert_eq!(disk.length("new-index").unwrap(), None);
        if is_done {
            break;
        }
    }
}

#[test]
fn an_old_index_still_shows_that_the_log_is_lost() {
    let disk = released();
    disk.remove(LOG).unwrap();
    assert!(matches!(Store::open(disk, small()), Err(OpenError::Corrupt(_))));
}
