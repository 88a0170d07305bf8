//! The user's own devices, their later folders, and one revocation for all (NODE-160 to NODE-164).

use std::time::Duration;

use cs_proto::api::{
    Access, Call, ConditionKind, Invited, OfferQuery, OwnQuery, Reply, Request, Response, Subject,
};
use cs_proto::build;
use cs_sim::scene::{invite, join, world_of};
use cs_sim::{Breach, Violation, World, run, run_with_plant};

const LIMIT: Duration = Duration::from_secs(600);
const A_WHILE: Duration = Duration::from_secs(20);

/// Three devices share a folder.
const THREE: &str = r#"[1,3]
[3000,{"Share":{"node":0,"space":0}}]
[3000,{"Join":{"node":1,"space":0,"inviter":0,"means":"Invitation"}}]
[3000,{"Join":{"node":2,"space":0,"inviter":0,"means":"Invitation"}}]
[3000,"Rest"]
"#;

fn claim(world: &mut World, node: usize, other: usize) {
    let query = build!(OwnQuery { device: Some(world.id(other).to_string()) });
    world.call(node, Call::Own(query)).unwrap().unwrap();
}

/// Returns three managers of a space that are one person's.
fn three_own() -> (World, String) {
    let (mut world, space) = world_of(1, &[Access::Manage; 2]);
    for other in [1, 2] {
        claim(&mut world, 0, other);
        claim(&mut world, other, 0);
        world.run_for(A_WHILE).unwrap();
    }
    (world, space)
}

fn count_own(world: &mut World, node: usize) -> usize {
    let Some(Ok(Response::Own(own))) = world.call_now(node, Call::Own(OwnQuery::default())) else {
        panic!("no answer")
    };
    own.devices.len()
}

fn share_second_folder(world: &mut World, node: usize) -> Invited {
    world.edit(node, "/e", &[], |_| {});
    let (folder, access) = ("/e".to_owned(), Access::Manage);
    let request = Request::Share { folder, name: None, access, expires_s: 3_600, history: None };
    let Ok(Reply::Invited(invited)) = world.ask(node, request).unwrap() else { panic!("no invitation") };
    invited
}

/// Shares a second folder, and offers it to one device.
fn offer_folder(world: &mut World, node: usize, to: usize) -> Invited {
    let invited = share_second_folder(world, node);
    offer(world, node, to, &invited);
    invited
}

fn offer(world: &mut World, node: usize, to: usize, invited: &Invited) {
    let device = world.id(to).to_string();
    let query = build!(OfferQuery { device, invitation: Some(invited.invitation.clone()) });
    world.call(node, Call::Offer(query)).unwrap().unwrap();
}

fn accept(world: &mut World, node: usize, invited: &Invited) -> bool {
    let request =
        Request::Join { ticket: invited.invitation.clone(), folder: Some("/e".into()), limit_s: None };
    let is_in = world.ask(node, request).unwrap().is_ok();
    world.run_for(A_WHILE).unwrap();
    is_in
}

fn revoke(world: &mut World, node: usize, space: &str, who: usize) {
    let request = Request::Revoke { space: Some(space.to_owned()), node: world.id(who).to_string() };
    world.ask(node, request).unwrap().unwrap();
}

fn disown(world: &mut World, node: usize, who: usize) {
    world.ask(node, Request::DeviceRemove { node: world.id(who).to_string() }).unwrap().unwrap();
    world.run_for(A_WHILE).unwrap();
}

fn access(world: &mut World, node: usize, space: &str) -> String {
    world.spaces(node).into_iter().find(|it| it.id == space).unwrap().access
}

#[test]
fn one_revocation_ends_the_folders_and_offers_that_the_revoker_lacks() {
    for is_apart in [false, true] {
        let script = format!(
            r#"{THREE}[0,{{"CallOwn":{{"node":0,"other":1}}}}]
            [0,{{"CallOwn":{{"node":1,"other":0}}}}]
            [5000,{{"CallOwn":{{"node":1,"other":2}}}}]
            [0,{{"CallOwn":{{"node":2,"other":1}}}}]
            [5000,{{"ShareWithOwn":{{"node":1,"space":1}}}}]
            [0,{{"ShareWithOwn":{{"node":1,"space":2}}}}]
            [5000,{{"AcceptOffer":{{"node":2,"space":1}}}}]
            [5000,{{"RevokeOwn":{{"node":0,"who":2,"is_apart":{is_apart}}}}}]
            [0,{{"Write":{{"node":1,"space":1,"path":"f","len":9}}}}]
            [0,{{"Write":{{"node":1,"space":2,"path":"f","len":9}}}}]"#
        );
        assert_eq!(run(&script.parse().unwrap(), LIMIT, false).unwrap().skipped, []);
    }
}

#[test]
fn a_planted_offer_after_a_claim_of_one_side_is_found() {
    let steps = r#"[0,{"CallOwn":{"node":0,"other":1}}]
        [5000,{"ShareWithOwn":{"node":0,"space":1}}]"#;
    let script = format!("{THREE}{steps}").parse().unwrap();
    assert_eq!(run(&script, LIMIT, false).unwrap().skipped, []);
    let found = run_with_plant(&script, LIMIT, false, |world| _ = offer_folder(world, 0, 1));
    assert!(matches!(found, Err(Violation::Promise(Breach::StrangerGotOffer, _))), "{found:?}");
}

#[test]
fn a_folder_of_the_lost_device_is_reported_where_it_stays_open() {
    let (mut world, space) = three_own();
    let invited = offer_folder(&mut world, 2, 1);
    assert!(accept(&mut world, 1, &invited));
    revoke(&mut world, 0, &space, 2);
    world.call(0, Call::Own(build!(OwnQuery { lost: Some(world.id(2).to_string()) }))).unwrap().unwrap();
    world.run_for(A_WHILE).unwrap();
    let Ok(Response::Conditions(report)) = world.call(1, Call::Conditions).unwrap() else {
        panic!("no answer")
    };
    let open = report.conditions.iter().find(|it| it.kind == ConditionKind::LeftOpen).unwrap();
    assert!(open.text.contains("still has access to `e`"), "{open:?}");
    assert_eq!(count_own(&mut world, 1), 1);
}

#[test]
fn an_own_device_without_a_common_space_is_named_until_it_has_heard_of_a_loss() {
    let (mut world, space) = world_of(1, &[Access::Manage]);
    let far = world.add_machine();
    claim(&mut world, 0, 1);
    claim(&mut world, 1, 0);
    world.run_for(A_WHILE).unwrap();
    let invited = share_second_folder(&mut world, 1);
    assert!(accept(&mut world, far, &invited));
    claim(&mut world, 1, far);
    claim(&mut world, far, 1);
    world.run_for(A_WHILE).unwrap();
    assert_eq!(count_own(&mut world, far), 1);
    let subject = Subject::Device(world.id(far).to_string());
    let is_named = |world: &mut World| {
        let Ok(Response::Conditions(report)) = world.call(0, Call::Conditions).unwrap() else {
            panic!("no answer")
        };
        report.conditions.iter().any(|it| it.kind == ConditionKind::LeftOpen && it.subject == subject)
    };

    revoke(&mut world, 0, &space, 1);
    world.call_now(0, Call::Own(build!(OwnQuery { lost: Some(world.id(1).to_string()) }))).unwrap().unwrap();
    assert!(is_named(&mut world));
    world.run_for(LIMIT).unwrap();
    assert_eq!(count_own(&mut world, far), 0);
    assert!(!is_named(&mut world));
}

#[test]
fn a_device_that_is_found_again_can_become_an_own_one_again() {
    let (mut world, space) = three_own();
    revoke(&mut world, 0, &space, 2);
    disown(&mut world, 0, 2);
    world.call(0, Call::Own(build!(OwnQuery { lost: Some(world.id(2).to_string()) }))).unwrap().unwrap();
    world.run_for(A_WHILE).unwrap();
    let invited = invite(&mut world, 1, Access::Manage);
    world.ask(2, join(invited.invitation)).unwrap().unwrap();
    world.run_for(A_WHILE).unwrap();
    claim(&mut world, 1, 2);
    claim(&mut world, 2, 1);
    world.run_for(A_WHILE).unwrap();
    assert_eq!([0, 1, 2].map(|node| count_own(&mut world, node)), [2; 3]);
}

#[test]
fn a_removal_ends_the_offers_of_all_own_devices() {
    let (mut world, _) = three_own();
    let invited = offer_folder(&mut world, 1, 2);
    disown(&mut world, 0, 2);
    assert!(!accept(&mut world, 2, &invited));
}

#[test]
fn a_second_offer_does_not_undo_a_revocation_in_its_space() {
    let (mut world, _) = three_own();
    let first = offer_folder(&mut world, 0, 1);
    assert!(accept(&mut world, 1, &first));
    let [used, open] = [0, 1].map(|node| {
        let space = Some(first.space.clone());
        let request = Request::Invite { space, access: Access::Write, expires_s: 3_600, history: None };
        let Ok(Reply::Invited(invited)) = world.ask(node, request).unwrap() else { panic!("no invitation") };
        offer(&mut world, node, 2, &invited);
        invited
    });
    assert!(accept(&mut world, 2, &used));
    revoke(&mut world, 0, &first.space, 2);
    world.run_for(A_WHILE).unwrap();
    assert!(!accept(&mut world, 2, &open));
}

#[test]
fn a_used_invitation_brings_back_neither_a_place_in_the_list_nor_rights() {
    let (mut world, space) = world_of(1, &[]);
    let other = world.add_machine();
    world.run_for(A_WHILE).unwrap();
    let first = invite(&mut world, 0, Access::Manage).invitation;
    world.call(0, Call::Own(build!(OwnQuery { invitation: Some(first.clone()) }))).unwrap().unwrap();
    world.ask(other, join(first.clone())).unwrap().unwrap();
    world.run_for(A_WHILE).unwrap();
    claim(&mut world, other, 0);
    world.run_for(A_WHILE).unwrap();
    assert_eq!(count_own(&mut world, 0), 1);

    disown(&mut world, 0, other);
    world.ask(other, join(first.clone())).unwrap().unwrap();
    claim(&mut world, other, 0);
    world.run_for(A_WHILE).unwrap();
    assert_eq!(count_own(&mut world, 0), 0);

    revoke(&mut world, 0, &space, other);
    let second = invite(&mut world, 0, Access::Read).invitation;
    world.ask(other, join(second)).unwrap().unwrap();
    assert!(world.ask(other, join(first)).unwrap().is_err());
    world.run_for(A_WHILE).unwrap();
    assert_eq!(access(&mut world, other, &space), "read");
}

#[test]
fn a_device_that_accepts_a_replaced_offer_gets_the_new_one() {
    for is_withdrawn in [false, true] {
        let (mut world, _) = world_of(9, &[Access::Manage]);
        let first = offer_folder(&mut world, 0, 1);
        let space = Some(first.space.clone());
        let request = Request::Invite { space, access: Access::Read, expires_s: 3_600, history: None };
        let Ok(Reply::Invited(second)) = world.ask(0, request).unwrap() else { panic!("no invitation") };
        offer(&mut world, 0, 1, &second);
        if is_withdrawn {
            world.ask(0, Request::Withdraw { code: second.invitation }).unwrap().unwrap();
        }
        assert_eq!(accept(&mut world, 1, &first), !is_withdrawn);
        if !is_withdrawn {
            assert_eq!(access(&mut world, 1, &first.space), "read");
        }
    }
}
