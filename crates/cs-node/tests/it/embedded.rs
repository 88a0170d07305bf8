//! The typed client, with nodes in this process and with a running `cosync`.

use std::time::Duration;

use cs_node::api::ProblemCode;
use cs_node::{Access, BlobId, Builder, Counter, Cursor, Error, Home, Node, Space, Text};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use crate::harness::{Lab, until, until_file};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct List {
    notes: Text,
    likes: Counter,
    picture: Option<BlobId>,
}

pub(crate) fn local() -> Builder {
    Node::builder().lan(false).port_mapping(false).listen(([127, 0, 0, 1], 0).into())
}

pub(crate) async fn in_time<T>(work: impl Future<Output = Result<T, Error>>) -> T {
    tokio::time::timeout(Duration::from_secs(120), work).await.expect("it ends").unwrap()
}

async fn bytes(space: &Space, id: BlobId) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    space.blob(id).await?.read_to_end(&mut bytes).await.expect("it can be read");
    Ok(bytes)
}

/// Uses each method, with `first` as the device that creates the space.
async fn share_a_list(first: &Node) -> Result<(), Error> {
    let second = local().open_in_memory().await?;
    let ours = first.create("todo").await?;
    let list = ours.doc_or_default::<List>("list.json").await?;
    // This is more than two pieces, and has a list of chunks.
    let mut picture = vec![0; 9 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut picture);
    let id = ours.add_blob(&picture[..]).await?;
    list.edit(|it| (it.notes, it.picture) = ("milk".into(), Some(id))).await?;

    let theirs = second.join(&ours.invite(Access::Write).await?).await?;
    let copy = theirs.doc_or_default::<List>("list.json").await?;
    theirs.caught_up().await?;
    assert!(bytes(&theirs, copy.read().await?.picture.expect("it was not replaced")).await? == picture);
    let empty = theirs.add_blob(&b""[..]).await?;
    assert_eq!(bytes(&ours, empty).await?, b"");
    for _ in 0..5 {
        theirs.delete(&empty.path()).await?;
        theirs.add_blob(&b""[..]).await?;
    }

    let (mut changes, mut stale) = (list.changes().await?, list.read().await?);
    copy.edit(|it| it.notes.splice(0..0, "oat ")).await?;
    let change = changes.recv().await?;
    assert_eq!((&*change.path, &change.author), ("list.json", &second.status().await?.node));
    assert_eq!(change.version, list.read().await?.version());
    stale.notes.push('!');
    stale.likes += 2;
    list.save(stale).await?;
    assert_eq!(ours.delivered().await?, [change.author.as_str()]);
    assert_eq!(*copy.read().await?, List { notes: "oat milk!".into(), likes: 2.into(), picture: Some(id) });

    let (mut seen, mut shown) = (list.presence::<String>(), copy.presence::<String>());
    assert_eq!(seen.recv().await?, []);
    shown.show(&"Ben".to_owned(), &[Cursor::new("/notes", 4)]).await?;
    let ben = seen.recv().await?.remove(0);
    assert_eq!((&*ben.state, ben.device, ben.cursors[0].index), ("Ben", change.author, 4));
    let mut again = copy.presence::<String>();
    again.show(&"Benjamin".to_owned(), &[]).await?;
    // A presence is not stored, so `delivered` does not wait for it.
    while seen.recv().await?.iter().all(|it| it.state != "Benjamin") {}
    drop(shown);
    // The end of the first handle reaches the node before this edit does.
    copy.edit(|it| it.likes += 0).await?;
    theirs.delivered().await?;
    assert_eq!(list.presence::<String>().recv().await?.pop().map(|it| it.state).as_deref(), Some("Benjamin"));
    drop(again);
    while !seen.recv().await?.is_empty() {}

    copy.edit(|it| it.likes += 1).await?;
    second.close().await?;
    assert_eq!(list.read().await?.likes.value(), 3, "a close delivers");
    assert_eq!(copy.read().await.unwrap_err().code(), ProblemCode::NotRunning);
    Ok(())
}

#[tokio::test]
async fn a_node_in_this_program_shares_documents_and_blobs_and_keeps_them() {
    let lab = Lab::new();
    in_time(async {
        let node = local().open(lab.path("state")).await?;
        share_a_list(&node).await?;
        assert!(local().open(lab.path("state")).await.unwrap_err().to_string().contains("another node"));
        node.close().await?;

        std::fs::rename(lab.path("state"), lab.path("moved")).unwrap();
        let node = local().open(lab.path("moved")).await?;
        let space = node.space("todo").await?.expect("it is stored");
        let list = space.doc::<List>("list.json");
        assert_eq!(list.edit(|it| it.notes.pop()).await?, Some('!'));
        let read = list.read().await?;
        assert_eq!(
            (read.notes.as_str(), bytes(&space, read.picture.unwrap()).await?.len()),
            ("oat milk", 9 << 20)
        );
        node.close().await
    })
    .await;
}

#[tokio::test]
async fn a_program_lists_members_revokes_one_and_leaves() {
    in_time(async {
        let (first, second) = (local().open_in_memory().await?, local().open_in_memory().await?);
        let ours = first.create("todo").await?;
        second.join(&ours.invite(Access::Write).await?).await?.caught_up().await?;
        let id = second.status().await?.node;
        let may_write = async || {
            Ok::<_, Error>(ours.members().await?.iter().any(|it| it.node == id && it.access == "write"))
        };
        assert!(may_write().await?);
        assert_eq!(ours.clone().leave().await.unwrap_err().code(), ProblemCode::Forbidden);
        ours.revoke(&id).await?;
        assert!(!may_write().await?);
        ours.leave().await?;
        assert!(first.spaces().await?.is_empty());
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn the_same_types_work_with_a_running_cosync() {
    let lab = Lab::new();
    let cosync = lab.node("a");
    cosync.up(&[]);
    let node = Node::connect(&Home::find(Some(cosync.home.clone())).unwrap());
    in_time(share_a_list(&node)).await;
    assert_eq!(cosync.json(&["get", "list.json"])["value"]["notes"], "oat milk!");
    assert_eq!(cosync.json(&["put", "list.json", "1", "--if-absent"])["reply"], "exists");
    let schema = r#"{"rules": [{"path": "/at", "kind": "whole"}]}"#;
    cosync.json(&["put", "new.json", r#"{"at": [1, 2]}"#, "--if-absent", "--schema", schema]);
    assert_eq!(cosync.json(&["get", "new.json"])["value"], json!({"at": [1, 2]}));
    assert_eq!(cosync.problem(&["put", "new.json", "1", "--schema", "{}"])["code"], "usage");
}

#[tokio::test]
async fn an_application_keeps_members_that_it_does_not_know_and_its_errors_name_no_command() {
    let lab = Lab::new();
    let (cosync, folder) = (lab.node("a"), lab.folder("notes", &[]));
    let invited = cosync.share(&folder, &[]);
    cosync.json(&["put", "list.json", r#"{"notes": "a", "likes": 1, "picture": null, "newer": [1]}"#]);
    in_time(async {
        let node = local().open_in_memory().await?;
        let space = node.join(invited["invitation"].as_str().unwrap()).await?;
        space.doc::<List>("list.json").edit(|it| it.likes += 1).await?;
        let value = space.doc::<Value>("list.json").read().await?.into_inner();
        assert_eq!(value, json!({"notes": "a", "likes": 2, "picture": null, "newer": [1]}));
        until_file(&folder.join(space.add_blob(&b"hello"[..]).await?.path()), "hello");

        let errors = [
            space.doc::<List>("missing").read().await.err(),
            space.doc::<u8>("list.json").read().await.err(),
            space.doc("large").put(&u64::MAX).await.err(),
            space.invite(Access::Write).await.err(),
            space.delete("missing").await.err(),
            node.create("notes").await.err(),
            node.join("nonsense").await.err(),
            node.space_named(Some("other".into())).caught_up().await.err(),
            node.clone().close().await.and(space.caught_up().await).err(),
        ];
        for text in errors.map(|error| error.expect("it fails").to_string()) {
            assert!(text.len() > 20 && !text.contains("cosync ") && !text.contains("--"), "{text}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn edits_through_separate_handles_see_each_other() -> Result<(), Error> {
    let space = local().open_in_memory().await?.create("shop").await?;
    let orders = space.doc_or_default::<u32>("orders.json").await?;
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let handle = space.doc::<u32>("orders.json");
        tasks.spawn(async move { in_time(handle.edit(|count| *count += 1)).await });
    }
    tasks.join_all().await;
    assert_eq!(*orders.read().await?, 20);
    Ok(())
}

/// Returns the size of all files below a directory.
fn size(dir: &std::path::Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter_map(|it| {
            Some(if it.file_type().ok()?.is_dir() { size(&it.path()) } else { it.metadata().ok()?.len() })
        })
        .sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_blobs_and_cancelled_uploads_free_their_room_and_ask_nobody() -> Result<(), Error> {
    const BLOB: usize = 100_000;
    let lab = Lab::new();
    let ours = local().open(lab.path("a")).await?.create("photos").await?;
    let theirs = local().open(lab.path("b")).await?.join(&ours.invite(Access::Write).await?).await?;
    let is_small = |state: &str| (size(&lab.path(state).join("spaces")) < BLOB as u64).then_some(());
    let (mut noise, mut ids) = (vec![0; 40 * BLOB], Vec::new());
    blake3::Hasher::new().finalize_xof().fill(&mut noise);
    for blob in noise.chunks(BLOB) {
        ids.push(ours.add_blob(blob).await?);
    }
    ours.delivered().await?;
    assert_eq!(is_small("b"), None);
    ours.delete("blobs").await?;
    until("the room is free", || is_small("a").and(is_small("b")));
    assert_eq!(theirs.blob(ids[0]).await.err().map(|it| it.code()), Some(ProblemCode::NotFound));

    let ((_writer, silent), space) = (tokio::io::duplex(1), ours.clone());
    let upload = tokio::spawn(async move { space.add_blob(noise.as_slice().chain(silent)).await });
    until("a piece is written", || is_small("a").is_none().then_some(()));
    upload.abort();
    until("the pieces are gone", || is_small("a"));
    Ok(())
}
