//! Two nodes in one program edit the same document at the same time.

use cs_node::{Access, Counter, Error, Node, Text};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
struct Note {
    text: Text,
    likes: Counter,
}

async fn node() -> Result<Node, Error> {
    Node::builder().lan(false).port_mapping(false).listen(([127, 0, 0, 1], 0).into()).open_in_memory().await
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let (laptop, phone) = (node().await?, node().await?);
    let ours = laptop.create("notes").await?;
    let note = ours.doc::<Note>("note.json");
    note.put(&Note { text: "milk".into(), ..Note::default() }).await?;
    let theirs = phone.join(&ours.invite(Access::Write).await?).await?;
    let copy = theirs.doc::<Note>("note.json");

    // Neither edit sees the other one.
    let (mut here, mut there) = (note.read().await?, copy.read().await?);
    here.text.splice(0..0, "oat ");
    there.text.push('!');
    here.likes += 1;
    there.likes += 1;
    note.save(here).await?;
    copy.save(there).await?;

    theirs.delivered().await?;
    let both = note.read().await?;
    println!("{} ({} likes)", both.text, both.likes);
    phone.close().await?;
    laptop.close().await
}
