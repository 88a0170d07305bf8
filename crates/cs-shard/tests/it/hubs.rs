//! Hubs and leaves: a few nodes step by step, and simulations of several hundred.

use std::time::Duration;

use cs_shard::wire::{Attach, DecodeError, Hint, Probe, Reply, RolesMessage};
use cs_shard::{
    Facts, Role, Roles, RolesConfig, RolesConfigError, RolesEvent, RolesFault, RolesInput, RolesOutput,
    Subnet, Zone,
};
use proptest::prelude::*;

use crate::id;
use crate::sim::roles::World;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// SHARD-21 to SHARD-24, SHARD-26: several hundred nodes that stay online for about four hours
/// choose hubs near them, and few nodes change their role. When half of the hubs fail at once, no
/// leaf is without a hub for longer than a probe interval.
#[test]
#[cfg(feature = "long-tests")]
fn hundreds_of_nodes_keep_their_hubs_and_recover_when_half_of_the_hubs_fail() {
    let mut world = World::new(400, 4.0, 1);
    world.pass(MINUTE * 20);
    let seen = world.watch(MINUTE * 15);
    assert!(seen.stranded_s[1] <= 30.0, "{seen:?}");
    assert!(seen.flips_per_node_hour < 0.5 && seen.rtt_ratio[0] < 1.5, "{seen:?}");
    assert_eq!((seen.roots, seen.closed), (1, 0), "{seen:?}");
    assert!(world.kill_half_of_the_hubs() > 0);
    let seen = world.watch(MINUTE * 3);
    assert!(seen.stranded > 0 && seen.stranded_s[1] <= 30.0, "{seen:?}");
    let [none, ..] = world.attachments();
    assert_eq!(none, 0);
}

/// SHARD-22: a hub probes another hub that sent it a probe, and names it only after an answer.
#[test]
fn a_hub_that_probes_another_is_probed_back_and_then_named() {
    let mut few = Few::new(1, |_| ());
    few.pass(MINUTE);
    let probe = |nonce, level, wants_hubs| {
        let zone = Zone(9);
        let (attach, is_needy, is_eligible) = (Attach::None, false, false);
        RolesMessage::Probe(Probe { nonce, attach, level, is_needy, wants_hubs, is_eligible, zone })
    };
    let said = |few: &mut Few, from: usize, message: RolesMessage| {
        few.hand(0, from, &message).unwrap();
        let outputs = std::iter::from_fn(|| few.nodes[0].poll_output());
        let sent = outputs.filter_map(|output| match output {
            RolesOutput::Send { to, bytes } => Some((to, RolesMessage::from_bytes(&bytes).unwrap())),
            RolesOutput::Event(_) => None,
        });
        sent.collect::<Vec<_>>()
    };
    let names = |sent: &[(cs_identity::NodeId, RolesMessage)]| match &sent[0].1 {
        RolesMessage::Reply(reply) => reply.hubs.iter().map(|hint| hint.id).collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    assert_eq!(said(&mut few, 3, probe(1, 0, true)).len(), 1, "a leaf is not probed back");
    let sent = said(&mut few, 5, probe(2, 1, false));
    let [(_, RolesMessage::Reply(_)), (to, RolesMessage::Probe(back))] = &sent[..] else {
        panic!("{sent:?}")
    };
    assert_eq!(*to, id(5));
    assert_eq!(said(&mut few, 5, probe(3, 1, false)).len(), 1, "a hub is probed back only once");
    assert_eq!(names(&said(&mut few, 3, probe(4, 0, true))), []);
    let hubs = Vec::new();
    let (nonce, zone, lead, root) = (back.nonce, Zone(9), None, None);
    let reply = Reply { nonce, level: 1, is_accepted: false, leaves: 0, zone, hubs, lead, root };
    said(&mut few, 5, RolesMessage::Reply(reply));
    assert_eq!(names(&said(&mut few, 3, probe(5, 0, true))), [id(5)]);
}

/// Hub 0 and its leaves, with a clock.
struct Few {
    nodes: Vec<Roles>,
    now: Duration,
    events: Vec<(usize, RolesEvent)>,
    /// All messages and their senders.
    said: Vec<(usize, RolesMessage)>,
}

const FIT: Facts = Facts {
    uptime: Duration::from_secs(86_400),
    bandwidth_p10: 4 << 20,
    headroom_percent: 90,
    errors_permille: 0,
};

impl Few {
    fn new(leaves: usize, change: impl Fn(&mut RolesConfig)) -> Self {
        let build = |number: usize| {
            let initial = if number == 0 { Role::Hub } else { Role::Leaf };
            let mut config = RolesConfig { initial, zone: Zone(number as u64), ..RolesConfig::default() };
            change(&mut config);
            let mut roles = Roles::new(config, id(number), Duration::ZERO, [number as u8; 32]).unwrap();
            roles.set_facts(Duration::ZERO, FIT);
            if number > 0 {
                roles.learn(Duration::ZERO, &[id(0)]);
            }
            roles
        };
        Self {
            nodes: (0..=leaves).map(build).collect(),
            now: Duration::ZERO,
            events: Vec::new(),
            said: Vec::new(),
        }
    }

    /// Lets time pass. Each message arrives 20 ms after it was sent.
    fn pass(&mut self, span: Duration) {
        let end = self.now + span;
        while self.now < end {
            let mut sent = Vec::new();
            for from in 0..self.nodes.len() {
                while let Some(output) = self.nodes[from].poll_output() {
                    match output {
                        RolesOutput::Send { to, bytes } => {
                            self.said.push((from, RolesMessage::from_bytes(&bytes).unwrap()));
                            sent.push((from, to, bytes));
                        }
                        RolesOutput::Event(event) => self.events.push((from, event)),
                    }
                }
            }
            let next = self.nodes.iter().filter_map(Roles::poll_timeout).min().unwrap_or(end);
            self.now = if sent.is_empty() { next.clamp(self.now, end) } else { self.now + SECOND / 50 };
            for (from, to, bytes) in sent {
                let to = (0..self.nodes.len()).find(|number| id(*number) == to);
                let Some(to) = to else { continue };
                let input =
                    RolesInput::Message { from: id(from), subnet: Subnet(from as u64), bytes: &bytes };
                self.nodes[to].handle_input(self.now, input).unwrap();
            }
            for node in &mut self.nodes {
                if node.poll_timeout().is_some_and(|at| at <= self.now) {
                    node.handle_timeout(self.now);
                }
            }
        }
    }

    fn hand(&mut self, to: usize, from: usize, message: &RolesMessage) -> Result<(), RolesFault> {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        let input = RolesInput::Message { from: id(from), subnet: Subnet(from as u64), bytes: &bytes };
        self.nodes[to].handle_input(self.now, input)
    }
}

/// SHARD-23: a full hub accepts only leaves without another hub, until it reaches
/// `emergency_capacity`.
#[test]
fn a_full_hub_accepts_only_leaves_without_another() {
    let mut few = Few::new(6, |config| {
        (config.merge_at, config.split_at, config.capacity, config.emergency_capacity) = (1, 2, 2, 4);
    });
    few.pass(MINUTE);
    assert_eq!(few.nodes[0].leaves(), 4);
    let held = |few: &Few| few.nodes[1..].iter().filter(|leaf| leaf.home() == Some(id(0))).count();
    assert_eq!(held(&few), 4);
    assert!(
        few.events.iter().any(|(_, event)| *event == RolesEvent::Isolated),
        "two leaves find no hub, and report it"
    );
    let children = few
        .events
        .iter()
        .filter(|(node, event)| *node == 0 && matches!(event, RolesEvent::Child { level: 0, .. }));
    assert_eq!(children.count(), 4);
}

/// SHARD-23: a hub with too many leaves refuses those that have two other hubs, but keeps its
/// children in the tree.
#[test]
fn an_overfull_hub_keeps_its_children_and_the_leaves_that_need_it() {
    let mut few = Few::new(0, |config| {
        (config.merge_at, config.split_at, config.capacity, config.emergency_capacity) = (1, 2, 2, 4);
    });
    let mut asks = |from: usize, attach: Attach, is_needy: bool| {
        let (wants_hubs, is_eligible, zone) = (false, false, Zone(1));
        let probe = Probe { nonce: 1, attach, level: 0, is_needy, wants_hubs, is_eligible, zone };
        few.hand(0, from, &RolesMessage::Probe(probe)).unwrap();
        let outputs: Vec<_> = std::iter::from_fn(|| few.nodes[0].poll_output()).collect();
        outputs.into_iter().any(|output| match output {
            RolesOutput::Send { bytes, .. } => matches!(
                RolesMessage::from_bytes(&bytes),
                Ok(RolesMessage::Reply(Reply { is_accepted: true, .. }))
            ),
            RolesOutput::Event(_) => false,
        })
    };
    assert_eq!([1, 2, 3, 4, 5].map(|from| asks(from, Attach::Backup, true)), [true, true, true, true, false]);
    assert!(!asks(1, Attach::Backup, false), "it has two others");
    assert!(asks(2, Attach::Home, false) && asks(3, Attach::Backup, true));
    assert!(!asks(4, Attach::Backup, false));
    assert!(asks(3, Attach::Backup, false), "there is room again");
}

/// SHARD-24: a router lets in packets from nodes that the leaf has contacted. So only other nodes
/// prove that the leaf can be reached.
#[test]
fn nodes_that_a_leaf_wrote_to_do_not_prove_that_it_can_be_reached() {
    let mut few = Few::new(1, |_| ());
    few.pass(MINUTE);
    let asked = |(from, message): &(usize, RolesMessage)| match message {
        RolesMessage::DialMe { nonce } if *from == 1 => Some(*nonce),
        _ => None,
    };
    let nonce = few.said.iter().find_map(asked).unwrap();
    for number in 5..8 {
        few.hand(1, 0, &RolesMessage::Dial { candidate: id(number), nonce: 9 }).unwrap();
        few.pass(SECOND * 6);
    }
    let mut is_eligible_by = |vouchers: std::ops::Range<usize>| {
        vouchers.for_each(|number| few.hand(1, number, &RolesMessage::Vouch { nonce }).unwrap());
        few.pass(MINUTE * 21);
        let told = |(from, message): &(usize, RolesMessage)| match message {
            RolesMessage::Probe(probe) if *from == 1 => Some(probe.is_eligible),
            _ => None,
        };
        few.said.iter().rev().find_map(told).unwrap()
    };
    assert!(!is_eligible_by(5..8));
    assert!(is_eligible_by(8..11));
}

/// SHARD-24: the router of a former hub still lets in its former leaves.
#[test]
fn a_former_hub_waits_before_it_asks_to_be_dialled() {
    let mut few = Few::new(8, |config| (config.merge_at, config.split_at, config.capacity) = (1, 6, 100));
    few.pass(MINUTE * 49);
    few.nodes[0].set_facts(few.now, Facts::default());
    few.pass(MINUTE * 6);
    assert_eq!(few.nodes[0].role(), Role::Leaf);
    few.nodes[0].set_facts(few.now, FIT);
    let mut asks_within = |span: Duration| {
        few.said.clear();
        few.pass(span);
        few.said.iter().any(|(from, message)| *from == 0 && matches!(message, RolesMessage::DialMe { .. }))
    };
    assert!(!asks_within(MINUTE * 8));
    assert!(asks_within(MINUTE * 10));
}

/// SHARD-20, SHARD-24: a hub with too many leaves invites only an eligible leaf. That leaf has a
/// high score, was attached for long enough, and was reached by strangers.
#[test]
fn a_hub_with_too_many_leaves_invites_an_eligible_leaf() {
    let crowded =
        |config: &mut RolesConfig| (config.merge_at, config.split_at, config.capacity) = (1, 6, 100);
    let mut few = Few::new(8, crowded);
    few.pass(MINUTE * 19);
    assert!(few.nodes[1..].iter().all(|leaf| leaf.role() == Role::Leaf), "not attached for 20 min yet");
    few.pass(MINUTE * 30);
    let hubs = few.nodes.iter().filter(|node| node.role() == Role::Hub).count();
    assert!((2..=4).contains(&hubs), "{hubs}");
    assert!(few.nodes[0].counters().invited >= 1);
    let mut weak = Few::new(8, crowded);
    weak.nodes.iter_mut().skip(1).for_each(|leaf| {
        leaf.set_facts(Duration::ZERO, Facts { uptime: MINUTE, bandwidth_p10: 1 << 20, ..FIT })
    });
    weak.pass(MINUTE * 50);
    assert!(weak.nodes[1..].iter().all(|leaf| leaf.role() == Role::Leaf), "no leaf is fit");
}

/// SHARD-24: a hub whose score is too low gives up after five minutes. A hub that goes to sleep
/// gives up at once.
#[test]
fn hubs_give_up_when_they_are_unfit_for_long_or_go_to_sleep() {
    let mut few = Few::new(3, |config| config.merge_at = 0);
    few.pass(MINUTE);
    few.nodes[0].set_facts(MINUTE, Facts::default());
    few.pass(MINUTE * 4);
    assert_eq!(few.nodes[0].role(), Role::Hub);
    few.pass(MINUTE * 3);
    assert_eq!((few.nodes[0].role(), few.nodes[1].home()), (Role::Leaf, None));

    let mut few = Few::new(3, |config| config.merge_at = 0);
    few.pass(MINUTE);
    assert_eq!(few.nodes[1].home(), Some(id(0)));
    few.nodes[0].suspend(few.now);
    few.pass(SECOND);
    assert_eq!((few.nodes[1].home(), few.nodes[0].place()), (None, (0, None)));
}

/// SHARD-21.
#[test]
fn a_leaf_with_longer_intervals_sends_less_and_stays_attached() {
    let mut few = Few::new(2, |_| ());
    assert_eq!(few.nodes[2].set_intervals(SECOND / 2, MINUTE), Err(RolesConfigError::Intervals));
    few.nodes[2].set_intervals(MINUTE, MINUTE * 10).unwrap();
    few.pass(MINUTE * 6);
    few.said.clear();
    few.pass(MINUTE * 12);
    let [usual, slow] = [1, 2].map(|leaf| few.said.iter().filter(|(from, _)| *from == leaf).count());
    assert!(slow * 3 < usual * 2, "{slow} against {usual}");
    assert!(!few.events.iter().any(|(_, event)| matches!(event, RolesEvent::ChildGone { .. })));
}

/// SHARD-21: a leaf gives up a silent hub within a probe interval, or at once if the transport
/// reports it as unreachable.
#[test]
fn a_silent_hub_is_given_up_within_a_probe_interval() {
    let mut few = Few::new(1, |_| ());
    few.pass(MINUTE);
    assert_eq!(few.nodes[1].place(), (0, Some(id(0))));
    few.nodes.truncate(1);
    let mut few = Few { nodes: vec![few.nodes.remove(0)], ..few };
    assert_eq!(few.nodes[0].leaves(), 1);
    few.pass(MINUTE * 2);
    assert_eq!(few.nodes[0].leaves(), 0, "forgotten after 2.5 intervals");

    let mut alone = Few::new(1, |_| ());
    alone.pass(MINUTE);
    let began = alone.now;
    let mut leaf = alone.nodes.remove(1);
    while leaf.home().is_some() {
        let at = leaf.poll_timeout().unwrap();
        assert!(at <= began + SECOND * 30, "still attached to a dead hub");
        leaf.handle_timeout(at);
    }

    let mut told = Few::new(1, |_| ());
    told.pass(MINUTE);
    let gone = RolesInput::Unreachable { peer: id(0) };
    told.nodes[1].handle_input(told.now, gone).unwrap();
    assert_eq!(told.nodes[1].home(), None);
}

/// SHARD-21.
#[test]
fn the_only_hub_gets_no_more_probes_than_one_of_several() {
    let mut few = Few::new(1, |_| ());
    few.pass(MINUTE * 10);
    few.said.clear();
    few.pass(MINUTE * 10);
    let probes =
        few.said.iter().filter(|(from, message)| *from == 1 && matches!(message, RolesMessage::Probe(_)));
    assert!((20..=30).contains(&probes.count()));
}

/// SHARD-25: messages from nodes that may not send them are refused.
#[test]
fn each_message_from_the_wrong_sender_is_refused() {
    let mut few = Few::new(2, |_| ());
    few.pass(MINUTE);
    let reply = Reply {
        nonce: 1,
        level: 1,
        is_accepted: true,
        leaves: 0,
        zone: Zone(1),
        hubs: Vec::new(),
        lead: None,
        root: None,
    };
    assert_eq!(few.hand(1, 0, &RolesMessage::Reply(reply)), Err(RolesFault::Unasked));
    assert_eq!(few.hand(1, 0, &RolesMessage::Vouch { nonce: 1 }), Err(RolesFault::Unasked));
    assert_eq!(few.hand(1, 2, &RolesMessage::Leaving { hubs: Vec::new() }), Err(RolesFault::NotMyHub));
    assert_eq!(few.hand(1, 2, &RolesMessage::Invite), Err(RolesFault::NotMyHub));
    assert_eq!(few.hand(1, 2, &RolesMessage::Dial { candidate: id(5), nonce: 1 }), Err(RolesFault::NotMyHub));
    assert_eq!(few.hand(0, 9, &RolesMessage::DialMe { nonce: 1 }), Err(RolesFault::NotMyLeaf));
    assert_eq!(few.hand(1, 0, &RolesMessage::Invite), Ok(()));
    assert_eq!(few.nodes[1].role(), Role::Leaf, "it is not fit yet");
}

/// SHARD-22: a leaf keeps its hub after it learns the names of 300 hubs that do not exist.
#[test]
fn named_hubs_do_not_displace_hubs_that_were_reached() {
    let mut few = Few::new(1, |_| ());
    few.pass(MINUTE);
    let names: Vec<_> = (100..400).map(id).collect();
    few.nodes[1].learn(few.now, &names);
    few.pass(MINUTE * 5);
    assert_eq!(few.nodes[1].home(), Some(id(0)));
}

/// SHARD-20, SHARD-21, SHARD-23: each wrong setting has its own error.
#[test]
fn wrong_settings_of_roles_are_refused() {
    let refused = |change: fn(&mut RolesConfig)| {
        let mut config = RolesConfig::default();
        change(&mut config);
        Roles::new(config, id(0), SECOND, [0; 32]).err()
    };
    assert_eq!(refused(|_| ()), None);
    assert_eq!(refused(|config| config.explore_interval = SECOND / 2), Some(RolesConfigError::Intervals));
    assert_eq!(refused(|config| config.probe_limit = SECOND * 4), Some(RolesConfigError::ProbeLimit));
    assert_eq!(refused(|config| config.attachments = 4), Some(RolesConfigError::Attachments));
    assert_eq!(refused(|config| config.merge_at = 100), Some(RolesConfigError::Capacities));
    assert_eq!(refused(|config| config.threshold = 980), Some(RolesConfigError::Threshold));
}

fn hints() -> impl Strategy<Value = Vec<Hint>> {
    prop::collection::btree_map(0usize..40, any::<u64>(), 0..=6).prop_map(|hubs| {
        let mut hints: Vec<Hint> =
            hubs.into_iter().map(|(number, zone)| Hint { id: id(number), zone: Zone(zone) }).collect();
        hints.sort_by_key(|hint| hint.id);
        hints
    })
}

fn message() -> impl Strategy<Value = RolesMessage> {
    let attach = prop_oneof![Just(Attach::None), Just(Attach::Backup), Just(Attach::Home)];
    let probe = (any::<u32>(), attach, 0u8..4, any::<[bool; 3]>(), any::<u64>()).prop_map(
        |(nonce, attach, level, flags, zone)| {
            let [is_needy, wants_hubs, is_eligible] = flags;
            RolesMessage::Probe(Probe {
                nonce,
                attach,
                level,
                is_needy,
                wants_hubs,
                is_eligible,
                zone: Zone(zone),
            })
        },
    );
    let named = prop::option::of((0usize..40).prop_map(id));
    let reply = (any::<u32>(), 0u8..4, any::<bool>(), any::<u16>(), hints(), named.clone(), named);
    let reply = reply.prop_map(|(nonce, level, is_accepted, leaves, hubs, lead, root)| {
        let zone = Zone(u64::from(leaves));
        RolesMessage::Reply(Reply { nonce, level, is_accepted, leaves, zone, hubs, lead, root })
    });
    prop_oneof![
        probe,
        reply,
        hints().prop_map(|hubs| RolesMessage::Leaving { hubs }),
        Just(RolesMessage::Detach),
        Just(RolesMessage::Invite),
        any::<u64>().prop_map(|nonce| RolesMessage::DialMe { nonce }),
        any::<u64>().prop_map(|nonce| RolesMessage::Dial { candidate: id(3), nonce }),
        any::<u64>().prop_map(|nonce| RolesMessage::Vouch { nonce }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// SHARD-25: encoded messages decode to the same value. Shortened ones are refused.
    #[test]
    fn a_message_about_roles_has_one_encoding(
        message in message(), cut in any::<prop::sample::Index>(), at in any::<prop::sample::Index>(), flip in 1u8..,
    ) {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        prop_assert!(bytes.len() <= 350);
        prop_assert_eq!(RolesMessage::from_bytes(&bytes), Ok(message));
        prop_assert_eq!(RolesMessage::from_bytes(&bytes[..cut.index(bytes.len())]), Err(DecodeError::Truncated));
        let mut altered = bytes.clone();
        altered[at.index(bytes.len())] ^= flip;
        if let Ok(other) = RolesMessage::from_bytes(&altered) {
            let mut again = Vec::new();
            other.encode(&mut again);
            prop_assert_eq!(again, altered);
        }
        bytes.push(0);
        prop_assert_eq!(RolesMessage::from_bytes(&bytes), Err(DecodeError::Trailing));
    }
}
