//! Successions (rules ID-40 and ID-41).

use cs_identity::control::{
    Action, ControlGraph, DataFrontier, InsertError, Mark, Reason, Statement, StatementFault, Verdict,
};
use cs_identity::{BlindPath, OpId, Rights};

use crate::world::{World, key};

const OTHER_ERA: Result<OpId, InsertError> = Err(InsertError::Fault(StatementFault::OtherEra));

/// Lets device 1 succeed the root, with a succession of `parts` further statements.
fn succeed(world: &mut World, parts: u64) -> OpId {
    let draft = world.devices[1].graph.succession_draft(vec![world.id(0)], parts, 3000);
    assert_eq!(world.publish(1, draft), OTHER_ERA, "no graph follows by itself");
    let id = world.statements.last().unwrap().id();
    follow(world, 1, id);
    id
}

fn follow(world: &mut World, device: usize, succession: OpId) {
    let space = world.statements[0].space();
    world.devices[device].graph = ControlGraph::in_era(space, Some(succession), world.statements.clone());
    assert_eq!(world.devices[device].graph.root(), Some(world.id(1)));
}

fn rights(world: &World, device: usize, of: usize) -> Rights {
    world.devices[device].graph.rights(&world.id(of), &BlindPath::root(), 5000)
}

#[test]
fn a_former_root_can_neither_cut_nor_fork_nor_use_its_guardians() {
    let mut world = World::new(4);
    world.grant(0, None, 1, &[], Rights::ALL, 1).unwrap();
    let guardians = Action::Guardians { threshold: 1, guardians: vec![world.id(3)] };
    let guardians = world.say(0, 2000, guardians).unwrap();
    let grant = world.grant(0, None, 2, &[], Rights::WRITE, 0).unwrap();
    world.sync_all();
    let succession = succeed(&mut world, 0);

    let mut fork = world.devices[0].graph.next_draft(world.id(0), Action::Endorse { operation: grant }, 2000);
    (fork.seq, fork.backlink) = (1, Some(world.genesis()));
    let fork = Statement::sign(&key(0), fork).unwrap();
    world.statements.push(fork.clone());
    world.say(0, 4000, Action::Cut { grant, frontier: vec![], cascade: false }).unwrap();
    assert_eq!(world.devices[1].graph.insert(fork).map(|_| grant), OTHER_ERA);
    for device in [0, 2, 3] {
        follow(&mut world, device, succession);
    }
    assert_eq!([0, 1, 2].map(|of| rights(&world, 2, of)), [Rights::NONE, Rights::ALL, Rights::WRITE]);
    assert_eq!(world.grant(0, None, 3, &[], Rights::ALL, 0), Err(StatementFault::NoAuthority.into()));
    let recovery = world.recovery(3, guardians, &[], world.id(0));
    assert_eq!(world.publish(3, recovery), Err(StatementFault::NotGuardians.into()));
}

#[test]
fn operations_of_a_former_root_count_if_one_of_the_lists_has_them() {
    let mut world = World::new(2);
    let genesis = world.genesis();
    let (mut listed, mut lists) = (Vec::new(), Vec::new());
    for document in [1, 2] {
        listed.push(world.write(0, genesis, document, &[], 2000));
        let (author, mut frontier) = world.frontier(1, 0);
        frontier.control = None;
        frontier.data =
            DataFrontier::Listed(vec![([document; 16], Mark { seq: 0, id: listed.last().unwrap().id })]);
        lists.push(Action::Cut { grant: genesis, frontier: vec![(author, frontier)], cascade: false });
    }
    let succession = succeed(&mut world, 2);
    for list in lists {
        assert!(!world.devices[1].graph.is_succession_complete());
        world.say(1, 3000, list).unwrap();
    }
    let backdated = [1, 3].map(|document| world.write(0, genesis, document, &[], 2000));
    let new = world.write(1, succession, 1, &[], 4000);
    let graph = &world.devices[1].graph;
    assert!(graph.is_succession_complete());
    assert!(listed.iter().chain([&new]).all(|op| graph.verdict(op) == Verdict::Valid));
    assert_eq!(backdated.map(|op| graph.verdict(&op)), [Verdict::Quarantined(Reason::Revoked); 2]);
}

#[test]
fn a_fork_and_the_count_of_statements_end_with_their_era() {
    let mut world = World::new(3);
    let own = world.grant(0, None, 1, &[], Rights::ALL, 1).unwrap();
    world.sync_all();
    let void = world.grant(1, Some(own), 2, &[], Rights::READ, 0).unwrap();
    world.say_instead(1, 2000, Action::Endorse { operation: own }).unwrap();
    succeed(&mut world, 0);
    let graph = &world.devices[1].graph;
    assert_eq!((graph.forks().count(), graph.len(), graph.len_of_era()), (0, 5, 1));
    assert_eq!(Vec::from_iter(graph.grants_void_by_fork().map(|grant| grant.id())), [void]);
    assert_eq!(rights(&world, 1, 2), Rights::NONE);
    world.grant(1, None, 2, &[], Rights::READ, 0).unwrap();
    assert_eq!(rights(&world, 1, 2), Rights::READ);
}
