//! Steps of the second half: a crash, a revoked device, and the end.

use std::fs;
use std::path::Path;

use cs_proto::api::{Reply, Request, Space};
use serde_json::json;

use crate::commands::demo::actor::{Look, wait};
use crate::commands::demo::stage::Stage;
use crate::commands::demo::{Evidence, Unmet, check, tree};
use crate::text::words::size;

/// Size of the file that is being sent when the node is killed, in bytes.
const FILM: u64 = 128 << 20;

/// If a transfer ends before the kill, another file is tried, at most this often.
const TRIES: u64 = 4;

/// Kills Bob's cosync during a transfer, and starts it again.
pub(crate) async fn kill(stage: &mut Stage) -> Evidence {
    let mut killed = None;
    let mut film = String::new();
    for attempt in 1..=TRIES {
        film = format!("video/film {attempt}.bin");
        // A file that grows while it is read must rest, and on a slow machine for long.
        let draft = stage.alice.folder.with_file_name("film");
        tree::fill(&draft, 3000 + attempt, FILM)?;
        fs::rename(draft, stage.alice.folder.join(&film))?;
        killed = kill_during(stage, &film).await?;
        if killed.is_some() {
            break;
        }
        stage.bob.until_same_as(&stage.alice).await?;
    }
    let killed =
        killed.ok_or_else(|| Unmet(format!("{TRIES} transfers ended before they could be interrupted")))?;
    check(!stage.bob.folder.join(&film).exists(), || {
        format!("the incomplete file {film} is in Bob's folder")
    })?;
    let tmp = stage.bob.folder.join(".cosync/tmp");
    let there = tree::written(&tmp)?;
    check(there >= FILM / 16, || format!("only {there} bytes of {film} were on Bob's disk"))?;
    if stage.plants() {
        fs::remove_dir_all(&tmp)?;
    }
    fs::write(stage.alice.folder.join("meanwhile.txt"), "Bob's cosync was down")?;

    stage.bob.start(&[]).await?;
    let Stage { alice, bob, .. } = &*stage;
    bob.until_file("meanwhile.txt", Some("Bob's cosync was down")).await?;
    let after = bob.until_same_as(alice).await?;
    tree::compare(&alice.folder, &bob.folder).await?;
    // Files on disk take whole blocks, and the list of chunks is sent again.
    let most = FILM - there + FILM / 32;
    check(after.bytes_received <= most, || {
        format!(
            "{there} of {FILM} bytes were on the disk, but {} were sent after the crash, more than {most}",
            after.bytes_received
        )
    })?;
    let saved = json!({ "acknowledged": true });
    for actor in [alice, bob] {
        actor.until_document("saved.json", &saved).await?;
    }
    Ok(vec![
        format!(
            "killed after {} of {}; the folder has no incomplete file",
            size(killed.received),
            size(FILM)
        ),
        format!(
            "after the restart, {} were still on the disk, and only {} were sent; both folders are equal",
            size(there),
            size(after.bytes_received)
        ),
        "an edit that Bob's device had confirmed just before the crash has reached Alice".to_owned(),
    ])
}

/// Progress of the transfer when the node was killed.
struct Killed {
    received: u64,
}

/// Kills Bob's cosync after a part of a new file has arrived. `None` if all of it had arrived.
async fn kill_during(stage: &mut Stage, film: &str) -> Result<Option<Killed>, Unmet> {
    let Stage { bob, .. } = stage;
    let before = bob.space().await?.bytes_received;
    let over = |space: &Space, at: &Path| space.files_wanted == 0 && at.exists();
    let at = bob.folder.join(film);
    let received = wait("a transfer to Bob is under way", async || {
        let space = bob.space().await?;
        let received = space.bytes_received - before;
        if over(&space, &at) {
            return Ok(Look::Seen(None));
        }
        let under_way = received >= FILM / 8 && space.bytes_wanted > 0;
        Ok(if under_way {
            Look::Seen(Some(received))
        } else {
            Look::NotYet(format!("{received} bytes received"))
        })
    })
    .await?;
    let Some(received) = received else { return Ok(None) };
    bob.put("saved.json", &json!({ "acknowledged": true })).await?;
    let last = bob.space().await?;
    bob.kill()?;
    // The transfer may have ended just before the kill. Only the disk shows that.
    Ok((!at.exists()).then_some(Killed { received: received.max(last.bytes_received - before) }))
}

/// Revokes Carol's rights.
pub(crate) async fn revoke(stage: &mut Stage) -> Evidence {
    let Stage { alice, bob, carol, .. } = &*stage;
    let path = "secret.json";
    let (old, new) = (json!({ "for": "all" }), json!({ "for": "Alice and Bob" }));
    alice.put(path, &old).await?;
    for actor in [bob, carol] {
        actor.until_document(path, &old).await?;
    }
    if !stage.plants() {
        alice.ask(Request::Revoke { space: None, node: carol.id.clone() }).await?;
    }
    alice.put(path, &new).await?;
    bob.until_document(path, &new).await?;
    carol.until("the access is gone", |s| s.access == "none").await?;
    let has = carol.get(path).await?;
    check(has.as_ref().is_some_and(|(value, _)| *value == old), || format!("Carol reads {has:?}"))?;
    let operations = (alice.space().await?.operations, carol.space().await?.operations);
    check(operations.1 < operations.0, || {
        format!("Carol's cosync got the newest of {} operations", operations.0)
    })?;
    Ok(vec![format!("Alice's next edit reached Bob, but not Carol, whose device still has {old}")])
}

/// Compares the folders, and stops every node as `cosync down` does.
pub(crate) async fn finish(stage: &mut Stage) -> Evidence {
    {
        let Stage { alice, bob, .. } = &*stage;
        bob.until_same_as(alice).await?;
        if stage.plants() {
            tree::flip(&bob.folder.join("README.txt"))?;
        }
    }
    let same = tree::compare(&stage.alice.folder, &stage.bob.folder).await?;
    let Reply::Conflicts { conflicts } =
        stage.bob.ask(Request::Conflicts { space: None, path: None }).await?
    else {
        return Err(Unmet("no list of conflicts".to_owned()));
    };
    check(conflicts.is_empty(), || format!("conflicts are left: {conflicts:?}"))?;
    let Stage { alice, bob, carol, lighthouse, .. } = stage;
    for actor in [carol, bob, alice, lighthouse] {
        let status = actor.stop().await?;
        check(status.success(), || format!("{}'s cosync ended by {status}", actor.name))?;
    }
    Ok(vec![format!(
        "{} files with {} bytes are equal on both sides; all four devices stopped without an error",
        same.files, same.bytes
    )])
}
