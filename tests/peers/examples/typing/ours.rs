//! Nodes with state directories.

use cs_client::{Access, Changes, Doc, Node, Patch, Place, Space, Text};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{BODY, Outcome, Pair};

pub struct Devices {
    spaces: Vec<Space>,
    pub docs: Vec<Doc<Value>>,
    pub changes: Vec<Changes>,
    bodies: Vec<Place<Text>>,
    _dir: TempDir,
}

impl Devices {
    /// Starts devices that all have a document, with a text at `place`.
    pub async fn with(count: usize, value: Value, place: &str, age: usize) -> Outcome<Self> {
        let dir = tempfile::tempdir()?;
        let local = || Node::builder().lan(false).port_mapping(false).listen(([127, 0, 0, 1], 0).into());
        let mut spaces = vec![local().open(dir.path().join("0")).await?.create("app").await?];
        let (doc, kinds) = (spaces[0].doc::<Value>("doc"), serde_json::from_value(json!({ place: "text" }))?);
        doc.apply("", [Patch::Set { place: String::new(), value, kinds }]).await?;
        let body = doc.at::<Text>(place).await?;
        for first in (0..age).step_by(50) {
            try_join_all((0..50).map(|_| body.splice(first / 2..first / 2, "x"))).await?;
        }
        for number in 1..count {
            let node = local().open(dir.path().join(number.to_string())).await?;
            spaces.push(node.join(&spaces[0].invite(Access::Write).await?).await?);
            spaces[number].caught_up().await?;
        }
        let docs = Vec::from_iter(spaces.iter().map(|space| space.doc("doc")));
        let changes = try_join_all(docs.iter().map(Doc::changes)).await?;
        let bodies = try_join_all(docs.iter().map(|doc| doc.at(place))).await?;
        Ok(Self { spaces, docs, changes, bodies, _dir: dir })
    }
}

impl Pair for Devices {
    async fn open(notes: usize, age: usize) -> Outcome<Self> {
        Self::with(2, (0..notes).map(|id| json!({ "id": id, "body": BODY })).collect(), "/0/body", age).await
    }

    async fn key(&mut self, typists: usize, index: usize) -> Outcome<()> {
        try_join_all(self.bodies[..typists].iter().map(|body| body.splice(index..index, "x"))).await?;
        for changes in &mut self.changes[2 - typists..] {
            for _ in 0..typists {
                changes.recv().await?;
            }
        }
        Ok(())
    }

    async fn close(self) -> Outcome<()> {
        for space in &self.spaces {
            space.node().clone().close().await?;
        }
        Ok(())
    }
}
