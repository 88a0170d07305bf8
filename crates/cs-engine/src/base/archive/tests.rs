//! Tests of the archive, and an operation for other tests.

use cs_identity::SecretKey;
use cs_store::{MemDisk, OpenOptions};

use super::*;

pub(crate) fn operation(clock: u64, deps: Vec<OpId>) -> Signed<Operation> {
    let (key, space) = (SecretKey::from_bytes([1; 32]), SpaceId::from_bytes([2; 32]));
    let operation = Operation {
        space,
        path: BlindPath::root(),
        document: [3; 16],
        author: key.node_id(),
        seq: 0,
        backlink: None,
        deps,
        clock,
        grant: space.genesis(),
        control_heads: vec![space.genesis()],
        epoch: 0,
        sealed: Vec::new(),
    };
    operation.sign(&key).unwrap()
}

#[test]
fn an_operation_is_found_from_a_location_that_a_compaction_has_outdated() {
    let mut archive = Archive::new(Store::open(MemDisk::new(), OpenOptions::default()).unwrap().0);
    let [obsolete, wanted, later] = [1, 2, 3].map(|clock| operation(clock, Vec::new()));
    [&obsolete, &wanted, &later].into_iter().for_each(|it| archive.stage_operation(it).unwrap());
    let location = archive.location(&wanted.id()).unwrap();
    assert!(archive.compact(&|_, id| *id == obsolete.id()));
    assert_eq!(archive.operation_last_at(&location).map(|it| it.id()), Some(wanted.id()));
    assert_eq!(archive.broken(), None);
}
