//! What an editor needs, with real nodes: the example, the script of the manual, and the methods of `Doc`.

#[expect(dead_code, reason = "its terminal is not used here")]
#[path = "../../examples/editor.rs"]
mod editor;

use std::process::Command;

use cs_node::api::{ProblemCode, Request};
use cs_node::{Access, Error, Home, Node, Patch, Space, Text};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};

use crate::embedded::{in_time, local};
use crate::harness::{Done, Lab, until};

struct Terminal {
    keys: mpsc::Sender<char>,
    screen: watch::Receiver<String>,
}

impl Terminal {
    fn open(space: &Space) -> Self {
        let ((keys, typed), (shown, screen)) = (mpsc::channel(64), watch::channel(String::new()));
        tokio::spawn(editor::edit(space.clone(), typed, move |screen| _ = shown.send(screen)));
        Self { keys, screen }
    }

    /// Types, and waits for a screen. It may have cursors of others that `wanted` lacks.
    async fn types(&mut self, keys: &str, wanted: &str) {
        keys.chars().for_each(|key| self.keys.try_send(key).unwrap());
        println!("waits for {wanted}");
        self.screen.wait_for(|it| it == wanted || it.replace('┆', "") == wanted).await.unwrap();
    }
}

#[tokio::test]
async fn two_editors_type_across_a_partition_and_each_undoes_its_own_keys() {
    in_time(async {
        let ours = local().open_in_memory().await?.create("editor").await?;
        let theirs = local().open_in_memory().await?.join(&ours.invite(Access::Write).await?).await?;
        let [mut a, mut b] = [&ours, &theirs].map(Terminal::open);
        a.types("milk", "milk▏").await;
        b.types("", "▏milk┆").await;
        theirs.ask(|space| Request::Pause { space }).await?;
        a.types("→\x7f é!", "milk é!▏").await;
        b.types("oat ", "oat ▏milk").await;
        theirs.ask(|space| Request::Resume { space }).await?;
        a.types("", "oat milk é!▏").await;
        b.types("\x06", "oat m▏ilk é!").await;
        a.types("\x1a\x1a\x1a\x19", "oat m┆ilk ▏").await;
        b.types("\x1a", "oat▏milk ").await;
        Ok(())
    })
    .await;
}

#[test]
fn the_editor_tells_arrow_keys_from_arrows_and_esc_takes_no_key() {
    let (keys, mut read) = mpsc::channel(64);
    editor::read_keys("\x1ba→\x1b\x1b[C".as_bytes(), &keys);
    assert_eq!(String::from_iter(std::iter::from_fn(|| read.try_recv().ok())), "a→\x06");
}

#[test]
fn the_script_of_the_manual_prints_what_the_manual_says() {
    let lab = Lab::new();
    let node = lab.node("a");
    node.share(&lab.folder("notes", &[]), &[]);
    let page = include_str!("../../manual/documents.md");
    let block = |start: &str| page.split_once(start).unwrap().1.split_once("```").unwrap().0;
    let python =
        Command::new("python3").args(["-c", block("```python\n")]).arg(node.home.join("api.sock")).output();
    let done = Done::of(python.expect("Python is installed"));
    assert_eq!((&*done.err, &*done.out), ("", block("```text\n")));
}

#[tokio::test]
async fn a_place_stays_with_its_item_and_patches_lead_to_the_value() -> Result<(), Error> {
    let space = local().open_in_memory().await?.create("app").await?;
    let doc = space.doc::<Vec<Text>>("list.json");
    doc.put(&vec!["a".into(), "b".into()]).await?;
    let (mut changes, second) = (doc.changes().await?, doc.at::<Text>("/1").await?);
    doc.edit(|list| list.insert(0, "new".into())).await?;
    second.splice(1..1, "c").await?;
    second.edit(|text| text.push('d')).await?;
    let mut mirror = json!(["a", "b"]);
    for _ in 0..3 {
        assert!(changes.recv().await?.patches.iter().all(|patch| patch.apply(&mut mirror)));
    }
    assert_eq!(mirror, json!(["new", "a", "bcd"]));

    let patches = [0, 3].map(|index| Patch::Delete { place: String::new(), index, count: 1 });
    let refused = doc.apply(doc.read().await?.version(), patches).await.unwrap_err();
    assert_eq!(refused.to_string(), "Patch 2 does not fit: its index is past the end.");
    doc.edit(Vec::pop).await?;
    assert_eq!(second.splice(0..0, "x").await.unwrap_err().code(), ProblemCode::NotFound);
    assert_eq!([doc.redo().await?, doc.undo().await?], [false, true]);
    space.rename("list.json", "other.json").await?;
    assert_eq!(*space.doc::<Value>("other.json").read().await?, mirror);
    assert_eq!(doc.read().await.unwrap_err().code(), ProblemCode::NotFound);
    Ok(())
}

#[tokio::test]
async fn a_json_file_is_edited_like_a_document() -> Result<(), Error> {
    let lab = Lab::new();
    let (cosync, folder) = (lab.node("a"), lab.folder("notes", &[("a.json", "[1]")]));
    cosync.share(&folder, &[]);
    let space = Node::connect(&Home::find(Some(cosync.home.clone())).unwrap()).space_named(None);
    space.doc_or_default::<Vec<u8>>("a.json").await?.edit(|list| list.push(2)).await?;
    let read = || serde_json::from_slice::<Vec<u8>>(&std::fs::read(folder.join("a.json")).ok()?).ok();
    until("the file has the edit", || read().filter(|list| *list == [1, 2]));
    Ok(())
}
