//! What an honest member does, as inputs of [`machine`](super::member::machine).

use cs_crdt::Document;
use cs_folder::{ChunkList, ChunkRef, Content, Extension, FileVersion, RESERVED, RelPath};
use cs_gossip::reconcile::{Config, Index, Output, Session};
use cs_identity::control::{Action, Draft, Statement};
use cs_identity::{Area, OpId, Rights, SpaceId};
use cs_proto::wire::{Frame, Freeing, Keeping, Key32, Message, Set};

use super::device::{MEMBER, STRANGER};
use super::member::{
    AWAITED_CHUNK, CHUNKS, EDIT, FIRST_CHUNK, FIRST_SIGNED, FRAME, LOOK, OPERATION, RESTART, SPACE,
    STATEMENT, STRANGERS_FRAME, WAIT, placeholder,
};
use super::user::NOTES;
use super::{answers, frames, keeping};
use crate::identity::{key, node, place};
use crate::laws::{bytes_of, join};

pub(super) type Steps = Vec<Vec<u8>>;

pub(super) fn machine_seeds() -> Vec<Vec<u8>> {
    let work = [reconciling(), new_file(), merge(), document(), repository(), keeper()];
    frames::seeds()
        .into_iter()
        .chain(work)
        .chain(answers::seeds())
        .chain(keeping::seeds())
        .map(join)
        .collect()
}

/// Returns the step before each input: a version whose chunk the node must fetch.
pub(super) fn awaited_file() -> Vec<u8> {
    version_of(file("awaited.txt", AWAITED_CHUNK))
}

/// The member sends [`NOTES`] with the first chunk.
pub(super) fn arrival() -> Steps {
    vec![version_of(file(NOTES, 0)), summary(), chunk(0)]
}

/// A file arrives, and the member reads it back.
fn new_file() -> Steps {
    let (space, version) = (space(), Key32(placeholder(FIRST_SIGNED)));
    let pairs = [version.0, placeholder(FIRST_CHUNK)].concat();
    let mut steps = arrival();
    steps.extend([
        frame(Message::WantChunks { space, pairs, has_others: None }),
        frame(Message::Freeing { space, what: Freeing::Prove { version, number: 1, nonce: version } }),
        frame(Message::Freeing { space, what: Freeing::Keep { version, number: 2 } }),
        frame(Message::Freeing { space, what: Freeing::Done { version } }),
        vec![LOOK, 2],
    ]);
    steps
}

/// The user and the member edit a file at the same time.
fn merge() -> Steps {
    let edit = [&[EDIT][..], b"1\ntwo\nthree\n"].concat();
    let theirs = version_of(file(NOTES, 1));
    vec![
        version_of(file(NOTES, 0)),
        summary(),
        chunk(0),
        edit,
        theirs,
        chunk(1),
        vec![WAIT, 14],
        chunk(1),
        vec![LOOK, 4],
    ]
}

/// A document is made and changed.
fn document() -> Steps {
    let mut document = Document::new(*node(MEMBER).as_bytes());
    let changes = [("a", 1), ("b", 2)].map(|(key, number)| {
        let change = document.edit(0, |it| it.set(key, number)).expect("it is a map").expect("it changes");
        [&[OPERATION, 0, 2, 6, 0][..], b"d.json", &change].concat()
    });
    changes.into_iter().chain([vec![LOOK, 3], vec![RESTART]]).collect()
}

/// A repository gets its `HEAD`, which waits for the seal of the group.
fn repository() -> Steps {
    let with = |mut version: FileVersion, kind, bytes: Vec<u8>| {
        version.extensions.push(Extension { kind, bytes });
        version_of(version)
    };
    // In CBOR: a major change of a repository whose root is the second that is possible.
    let head = with(file(".git/HEAD", 2), 6, vec![0x83, 0, 2, 1]);
    let of_member = |number: &[u8]| [&[0xa1, 0x1a], &node(MEMBER).as_bytes()[..4], number].concat();
    let time = of_member(&[&[0x1b][..], &(1_900_000_002_000_u64 << 16).to_be_bytes()].concat());
    let seal = [&[0x83, 0, 0x83][..], &time, &time, &[0xa0], &of_member(&[1])].concat();
    let path = RelPath::new(format!(".git/{RESERVED}")).expect("a path");
    vec![
        head,
        summary(),
        chunk(2),
        with(FileVersion::new(path, Content::Deleted), 7, seal),
        chunk(2),
        vec![LOOK, 0],
    ]
}

/// The member admits a keeper, which offers room, and revokes it.
fn keeper() -> Steps {
    let cut = Action::Cut {
        grant: OpId::from_bytes(placeholder(FIRST_SIGNED)),
        frontier: Vec::new(),
        cascade: true,
    };
    let of_keeper =
        |what| [vec![STRANGERS_FRAME], Message::Keeping { space: space(), what }.to_bytes()].concat();
    vec![
        grant(STRANGER, Rights::RELAY),
        of_keeper(Keeping::Offer { room: 1 << 30, free: 1 << 30, place: 1, losses: 0, number: Some(1) }),
        [&[EDIT][..], b"text"].concat(),
        vec![WAIT, 14],
        of_keeper(Keeping::Found { number: 1, chunks: Vec::new() }),
        statement(cut),
        vec![LOOK, 5],
    ]
}

/// The member narrows its interest, and begins to reconcile.
fn reconciling() -> Steps {
    let (space, set) = (space(), Set::Control);
    let interest = Some(bytes_of(|out| [1, 2].into_iter().for_each(|depth| place(depth).encode(out))).into());
    let mut session = Session::initiate(Config::default(), &Index::new(), [1; 32]);
    let Some(Output::Send(body)) = session.poll_output() else { panic!("an initiator sends first") };
    vec![
        frame(Message::Open { space, credentials: Vec::new(), interest }),
        summary(),
        frame(Message::Reconcile { space, set, session: 1, initiator: true, body }),
        frame(Message::Want { space, set, ids: placeholder(SPACE).to_vec() }),
        frame(Message::Gossip { space, body: crate::gossip::message_seeds().swap_remove(0) }),
    ]
}

pub(super) fn space() -> Key32 {
    Key32(placeholder(SPACE))
}

pub(super) fn frame(message: Message) -> Vec<u8> {
    [vec![FRAME], message.to_bytes()].concat()
}

pub(super) fn later(frame: Frame) -> Vec<u8> {
    [vec![FRAME], frame.to_bytes()].concat()
}

pub(super) fn of_stranger(frame: Frame) -> Vec<u8> {
    [vec![STRANGERS_FRAME], frame.to_bytes()].concat()
}

fn summary() -> Vec<u8> {
    let (control, operations) = ([1; 16], [2; 16]);
    frame(Message::Summary {
        space: space(),
        control,
        operations,
        pending: 0,
        scanning: false,
        holding: None,
        names: None,
    })
}

fn file(path: &str, chunk: u8) -> FileVersion {
    let len = CHUNKS[usize::from(chunk)].len() as u32;
    let chunks = ChunkList::Inline(vec![ChunkRef { id: placeholder(FIRST_CHUNK + chunk), len }]);
    let content = Content::File { size: len.into(), exec: false, mtime_ns: 0, chunks };
    FileVersion::new(RelPath::new(path).expect("a path"), content)
}

fn version_of(version: FileVersion) -> Vec<u8> {
    [vec![OPERATION, 0, 1], bytes_of(|out| version.encode(out))].concat()
}

pub(super) fn chunk(number: u8) -> Vec<u8> {
    let (id, data) = (Key32(placeholder(FIRST_CHUNK + number)), Some(CHUNKS[usize::from(number)].to_vec()));
    frame(Message::Chunk { space: space(), id, data, is_busy: None })
}

/// Returns the step that admits a key.
pub(super) fn grant(holder: u8, rights: Rights) -> Vec<u8> {
    let area = Area::new(place(0), 0, u64::MAX).expect("it is a range");
    let grant = Action::Grant { parent: None, holder: node(holder), area, rights, depth: 0 };
    statement(grant)
}

fn statement(action: Action) -> Vec<u8> {
    let (space, heads) = (Some(SpaceId::from_bytes([1; 32])), vec![OpId::from_bytes([1; 32])]);
    let draft = Draft { space, seq: 0, backlink: None, heads, unix_ms: 0, action };
    [&[STATEMENT], Statement::sign(&key(MEMBER), draft).expect("it is a statement").bytes()].concat()
}

#[cfg(test)]
mod tests {
    //! The seeds reach the code that accepts their steps. Otherwise the fuzzer would only test how
    //! the node drops frames.

    use cs_proto::api::Request;

    use super::super::member::{after, play};
    use super::*;

    #[test]
    fn a_file_arrives_and_concurrent_edits_merge() {
        assert_eq!(after(&new_file()).file(NOTES).as_deref(), Some(CHUNKS[0]));
        assert_eq!(after(&merge()).file(NOTES).as_deref(), Some(&b"1\ntwo\n3\n"[..]));
    }

    #[test]
    fn a_document_is_there_after_a_restart() {
        let reply = after(&document()).ask(Request::Get { space: None, path: "d.json".to_owned() });
        assert!(format!("{reply:?}").contains(r#""b": Number(2)"#), "{reply:?}");
    }

    #[test]
    fn a_marked_file_waits_for_its_seal() {
        assert_eq!(after(&repository()[..3]).file(".git/HEAD"), None);
        assert_eq!(after(&repository()).file(".git/HEAD").as_deref(), Some(CHUNKS[2]));
    }

    #[test]
    fn a_keeper_is_admitted_and_asked_for_chunks() {
        let is_question = |bytes: &Vec<u8>| {
            matches!(Message::from_bytes(bytes), Ok(Message::Keeping { what: Keeping::Find { .. }, .. }))
        };
        assert!(after(&keeper()[..4]).take_sent().iter().any(is_question));
    }

    #[test]
    fn an_interest_is_read() {
        let open = |interest: &[u8]| {
            let interest = Some(interest.to_vec().into());
            play(&join([frame(Message::Open { space: space(), credentials: Vec::new(), interest })])).1
        };
        assert!(open(&[0]) && !open(&[1]));
    }
}
