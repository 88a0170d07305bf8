//! Seeds with the frames that the work in [`seeds`](super::seeds) does not need.

use cs_identity::{Rights, Signable, Signed, SpaceId};
use cs_proto::wire::{
    Census, Frame, HandOver, Hold, Inquiry, Introducing, Keeping, Key32, Keys, Message, Noted, Place,
    Presence, PurgeNote, PurgeSays, PurgedSegments, Refusal, Roll, Storing, Succession, Swarm,
};

use super::device::{MEMBER, STRANGER, address};
use super::member::{
    AS_KEEPER, AWAITED_CHUNK, AWAITED_VERSION, COMMAND, FIRST_CHUNK, GROW, JOIN, LOOK, WAIT, hello,
    placeholder,
};
use super::seeds::{Steps, frame, grant, later, of_stranger, space};
use super::user::SERVE;
use crate::identity::{key, node, place};

pub(super) fn seeds() -> Vec<Steps> {
    let mut seeds =
        vec![requests(), admissions(), orders(), node_frames(), health(), census(), forwarded(), to_keeper()];
    seeds.extend(joining());
    seeds.extend(swarming());
    seeds.push(serving());
    seeds
}

fn requests() -> Steps {
    let space = space();
    let lines = vec![Noted { unix_ms: 1, severity: 1, text: "a line".to_owned() }];
    vec![
        frame(Message::AskLogs { space, since_ms: 0, severity: 0 }),
        vec![LOOK, 7],
        frame(Message::Logs { space, lines }),
        frame(Message::Gossip { space, body: cs_gossip::wire::Message::Ping { token: 1 }.to_bytes() }),
    ]
}

/// Attempts to enter without the secret. The node answers each with a refusal.
fn admissions() -> Steps {
    vec![
        frame(Message::Redeem { invitation: [1; 16], proof: [2; 32], purpose: None }),
        frame(Message::Code { rendezvous: [1; 32], hello: vec![2; 32] }),
        frame(Message::CodeProof { proof: vec![1; 32], purpose: None }),
        frame(Message::Recover { space: None, proof: vec![1; 32].into() }),
        later(Frame::Introducing(Introducing::Attach(Key32([1; 32])))),
    ]
}

/// The owner of a private server names its users.
fn serving() -> Steps {
    let users = Introducing::Users(vec![Key32(*node(STRANGER).as_bytes())]);
    vec![vec![COMMAND, SERVE], later(Frame::Introducing(users))]
}

fn orders() -> Steps {
    let space = space();
    let says = PurgeSays::Order { path: place(1), until: 1 };
    let note = PurgeNote { space: SpaceId::from_bytes(space.0), signer: node(MEMBER), says };
    let list = PurgedSegments::new(note.space, node(MEMBER), vec![[1; 32]]);
    vec![
        frame(Message::SpareKey { space, key: Key32(*node(4).as_bytes()) }),
        frame(Message::Purging { space, notes: vec![signed(note).into()] }),
        later(Frame::PurgedSegments { space, list: signed(list).into() }),
    ]
}

fn node_frames() -> Steps {
    let space = space();
    let hub = Place::new(Key32(*node(STRANGER).as_bytes()), vec![address(STRANGER)], true);
    let statements = Succession::Statements { statements: Vec::new(), has_more: false };
    vec![
        frame(hello(MEMBER, Some(1_900_000_002_000))),
        later(Frame::Time { unix_ms: None }),
        grant(STRANGER, Rights::RELAY),
        later(Frame::Introducing(Introducing::Places(vec![hub]))),
        later(Frame::Build { name: "1.0".to_owned() }),
        later(Frame::Succession { space, what: Succession::Announce(Key32([5; 32])) }),
        later(Frame::Succession { space, what: statements }),
    ]
}

/// The member reports its health.
fn health() -> Steps {
    let space = space();
    // In the tree of cs-shard: an unchanged report of a child, and the question of a parent.
    let reports = [vec![1, 1, 1, 1, 0], vec![1, 3]];
    let mut steps = vec![vec![WAIT, 14]];
    steps.extend(reports.map(|report| frame(Message::Health { space, report: report.into() })));
    steps
}

/// The member joins and leaves the census of a large space.
fn census() -> Steps {
    let step = |what| later(Frame::Census { space: space(), what });
    let root = Census::Root(Some(Key32(*node(MEMBER).as_bytes())));
    let below = Census::Below(Roll::default());
    vec![
        vec![GROW],
        step(below),
        vec![WAIT, 11],
        step(Census::Left),
        step(root),
        vec![WAIT, 12],
        step(Census::Guest(true)),
    ]
}

/// The node forwards frames between the member and a reader.
fn forwarded() -> Steps {
    let space = space();
    let member = Key32(*node(MEMBER).as_bytes());
    let reader = Key32(*node(STRANGER).as_bytes());
    let presence = Presence::new(SpaceId::from_bytes(space.0), node(MEMBER), 1, b"a".to_vec(), b"1".to_vec());
    let pairs = [placeholder(AWAITED_VERSION), placeholder(FIRST_CHUNK)].concat().into();
    let ask = Inquiry::Ask { number: 1, asker: reader, only: None, since_ms: 0, severity: 0 };
    let answer = Inquiry::Answer { number: 1, device: member, sealed: vec![1; 32].into() };
    vec![
        grant(STRANGER, Rights::RELAY | Rights::READ),
        of_stranger(Frame::Inquiry { space, what: ask }),
        later(Frame::Inquiry { space, what: answer }),
        later(Frame::Keys {
            space,
            what: Keys::Want([placeholder(AWAITED_VERSION), [0; 32]].concat().into()),
        }),
        later(Frame::Keys {
            space,
            what: Keys::Answer([placeholder(AWAITED_VERSION), [1; 32]].concat().into()),
        }),
        later(Frame::Presence { space, signed: signed(presence).into(), reached: Vec::new() }),
        later(Frame::Swarm { space, what: Swarm::Seek { number: 1, seeker: member, pairs } }),
        of_stranger(Frame::Swarm { space, what: Swarm::Found { number: 1, holder: reader } }),
    ]
}

fn to_keeper() -> Steps {
    let space = space();
    let object = Key32([3; 32]);
    let names = || object.0.to_vec().into();
    let keeping = |what| frame(Message::Keeping { space, what });
    vec![
        vec![AS_KEEPER],
        keeping(Keeping::Store { object, offset: 0, length: 32, data: names() }),
        keeping(Keeping::Find { number: 1, names: names(), doubted: None }),
        keeping(Keeping::Read { number: 2, object, offset: 0, length: 0, has_others: None }),
        keeping(Keeping::Renew { segments: names(), is_last: true }),
        keeping(Keeping::Purge { segments: names() }),
        later(Frame::Storing { space, what: Storing::Reserve { number: 1, round: 2, names: names() } }),
        later(Frame::Storing { space, what: Storing::Review { number: 3 } }),
        later(Frame::HandOver { space, what: HandOver::Ask { number: 4, others: 1 } }),
    ]
}

/// The answers that end the user's attempt to join another space.
fn joining() -> Vec<Steps> {
    let space = Key32([6; 32]);
    let name = "other".to_owned();
    let welcome = Message::Welcome { space, name, statements: Vec::new(), proof: Vec::new(), has_more: None };
    let refused = Message::Refused { why: Refusal::Expired, has_other_purpose: None };
    vec![
        vec![vec![JOIN, 0], frame(welcome)],
        vec![vec![JOIN, 0], frame(refused.clone())],
        vec![vec![JOIN, 0], later(Frame::Succession { space, what: Succession::Required })],
        vec![vec![JOIN, 1], frame(Message::CodeAnswer { answer: vec![1; 32] }), frame(refused)],
    ]
}

/// News of the chunk that the node waits for, and the terms of a keeper.
fn swarming() -> Vec<Steps> {
    let space = space();
    let ids = placeholder(FIRST_CHUNK + AWAITED_CHUNK).to_vec();
    let swarm = |what| later(Frame::Swarm { space, what });
    let mut hold = Hold::default();
    hold.length_s = 60;
    vec![
        vec![swarm(Swarm::Later(ids.clone().into())), swarm(Swarm::Here(ids.clone().into()))],
        vec![swarm(Swarm::PassedOn(ids.clone().into())), swarm(Swarm::Here(ids.into()))],
        vec![grant(STRANGER, Rights::RELAY), of_stranger(Frame::Hold { space, hold })],
    ]
}

fn signed(value: impl Signable) -> Vec<u8> {
    Signed::sign(&key(MEMBER), value).bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use cs_proto::wire::Set;

    use super::super::member::{FRAME, OPERATION, STRANGERS_FRAME, play};
    use super::super::seeds::machine_seeds;
    use super::*;
    use crate::kinds::{Kinds, acted_on, assert_same, declared, kind_of};
    use crate::laws::join;

    /// The enums of frames, each with its module in `cs_proto::wire`.
    const ENUMS: [(&str, &str); 11] = [
        ("frame", "Frame"),
        ("mod", "Message"),
        ("census", "Census"),
        ("census", "Inquiry"),
        ("freeing", "Freeing"),
        ("introducing", "Introducing"),
        ("keeping", "Keeping"),
        ("retiring", "HandOver"),
        ("storing", "Storing"),
        ("succession", "Succession"),
        ("swarm", "Swarm"),
    ];

    fn kind(step: &[u8]) -> Option<String> {
        if step[0] == OPERATION {
            return Some("Message::Answer".to_owned());
        }
        let [FRAME | STRANGERS_FRAME, bytes @ ..] = step else { return None };
        Some(match Frame::from_bytes(bytes).unwrap() {
            Frame::Message(Message::Keeping { what, .. }) => kind_of(&what),
            Frame::Message(Message::Freeing { what, .. }) => kind_of(&what),
            Frame::Message(message) => kind_of(&message),
            Frame::Census { what, .. } => kind_of(&what),
            Frame::HandOver { what, .. } => kind_of(&what),
            Frame::Inquiry { what, .. } => kind_of(&what),
            Frame::Introducing(what) => kind_of(&what),
            Frame::Storing { what, .. } => kind_of(&what),
            Frame::Succession { what, .. } => kind_of(&what),
            Frame::Swarm { what, .. } => kind_of(&what),
            frame => kind_of(&frame),
        })
    }

    fn kinds_with_effect(seeds: &[Vec<u8>]) -> Kinds {
        let of_no_space = Message::Want { space: Key32([0; 32]), set: Set::Control, ids: Vec::new() };
        let dropped = |step: &[u8]| [vec![step[0]], of_no_space.to_bytes()].concat();
        acted_on(seeds, kind, dropped, |input| play(input).0.into_effects())
    }

    #[test]
    fn the_node_acts_on_each_kind() {
        let is_wrapper = |kind: &str| ENUMS.iter().any(|(_, name)| kind.ends_with(&format!("::{name}")));
        let expected = ENUMS
            .iter()
            .flat_map(|(module, name)| declared(&format!("cs-proto/src/wire/{module}.rs"), name))
            .filter(|kind| !is_wrapper(kind));
        assert_same(&kinds_with_effect(&machine_seeds()), &expected.collect());
    }

    #[test]
    fn frames_for_a_keeper_have_no_effect_on_a_device() {
        assert_eq!(kinds_with_effect(&[join(&to_keeper()[1..3])]), Kinds::new());
    }
}
