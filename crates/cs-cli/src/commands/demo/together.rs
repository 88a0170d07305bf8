//! Steps of the first half: the devices meet, and work at the same time.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::time::Instant;

use cs_proto::api::{Access, Reply, Request, SpaceState};

use crate::commands::demo::actor::{Look, wait};
use crate::commands::demo::stage::Stage;
use crate::commands::demo::tree::{self, LARGE};
use crate::commands::demo::{Evidence, Unmet, check};
use crate::text::words::{short, size};

/// Lifetime of the invitations, in seconds.
const EXPIRES_S: u64 = 600;

/// Starts the node `lighthouse` first. It is the bootstrap node through which the others find each
/// other.
pub(crate) async fn start(stage: &mut Stage) -> Evidence {
    let lighthouse = stage.lighthouse.start(&["--role", "bootstrap"]).await?;
    let address = lighthouse
        .listen
        .first()
        .ok_or_else(|| Unmet("the lighthouse has no address to listen on".to_owned()))?;
    let bootstrap = format!("{}@{address}", lighthouse.node);
    for actor in [&mut stage.alice, &mut stage.bob, &mut stage.carol] {
        actor.start(&["--bootstrap", &bootstrap]).await?;
    }
    if stage.plants() {
        stage.carol.kill()?;
    }
    let actors = [&stage.lighthouse, &stage.alice, &stage.bob, &stage.carol];
    for actor in actors {
        // Each node was given one address at most, and learned the others from the node at that
        // address.
        wait(&format!("{} knows the three others", actor.name), async || {
            let known = actor.status().await?.dht_contacts;
            Ok(if known == 3 { Look::Seen(()) } else { Look::NotYet(format!("it knows {known}")) })
        })
        .await?;
    }
    let distinct: BTreeSet<_> = actors.iter().map(|a| (a.pid(), &a.id)).collect();
    check(distinct.len() == 4, || format!("these are not four devices: {distinct:?}"))?;
    let who = actors.map(|a| format!("{} (process {})", a.name, a.pid())).join(", ");
    Ok(vec![who, "each has found the three others, by the address of the lighthouse alone".to_owned()])
}

pub(crate) async fn share(stage: &mut Stage) -> Evidence {
    let alice = &stage.alice;
    fs::create_dir(&alice.folder)?;
    tree::make(&alice.folder)?;
    let made = tree::compare(&alice.folder, &alice.folder).await?;
    if stage.plants() {
        fs::write(alice.folder.join("uncounted"), "nobody told the demo of this")?;
    }
    let request = Request::Share {
        folder: alice.folder.display().to_string(),
        name: None,
        access: Access::Write,
        expires_s: EXPIRES_S,
        history: None,
    };
    let Reply::Invited(invited) = alice.ask(request).await? else {
        return Err(Unmet("the reply is not an invitation".to_owned()));
    };
    let entries = made.files + made.dirs + made.links;
    let so = alice
        .until(&format!("{entries} entries are shared"), |s| {
            s.operations >= entries && s.state != SpaceState::Scanning
        })
        .await?;
    check((so.files, so.bytes) == (made.files + made.links, made.bytes), || {
        format!(
            "the demo created {made:?}; the node counts {} files and links of {} bytes",
            so.files, so.bytes
        )
    })?;
    stage.invitation = invited.invitation;
    let links = made.links;
    Ok(vec![format!(
        "{} files in {} directories and {links} links, {}, the largest {}; cosync reports the same numbers",
        made.files,
        made.dirs,
        size(made.bytes),
        size(LARGE.1)
    )])
}

pub(crate) async fn join(stage: &mut Stage) -> Evidence {
    let Stage { alice, bob, invitation, .. } = &*stage;
    let began = Instant::now();
    let request = Request::Join {
        ticket: invitation.clone(),
        folder: Some(bob.folder.display().to_string()),
        limit_s: None,
    };
    bob.ask(request).await?;
    let space = bob.until_same_as(alice).await?;
    let took = began.elapsed().as_secs_f64();
    if stage.plants() {
        tree::flip(&bob.folder.join("README.txt"))?;
    }
    let same = tree::compare(&alice.folder, &bob.folder).await?;
    Ok(vec![
        format!("Bob's device received {} in {took:.1} s, all of it encrypted", size(space.bytes_received)),
        format!(
            "both folders are equal: {} files, {} directories, {} links, executable bits and all {} bytes",
            same.files, same.dirs, same.links, same.bytes
        ),
    ])
}

/// Joins by a code, which contains no address. Carol finds Alice through the lighthouse.
pub(crate) async fn join_by_code(stage: &mut Stage) -> Evidence {
    let Stage { alice, carol, .. } = &*stage;
    let access = if stage.plants() { Access::Write } else { Access::Read };
    let Reply::Invited(invited) =
        alice.ask(Request::Invite { space: None, access, expires_s: EXPIRES_S, history: None }).await?
    else {
        return Err(Unmet("the reply is not an invitation".to_owned()));
    };
    let request = |folder| Request::Join { ticket: invited.code.clone(), folder, limit_s: None };
    carol.ask(request(None)).await?;
    let space = carol.until("the rights are known", |s| s.access != "none").await?;
    check(space.access == "read", || format!("Carol may {}, but was invited to read only", space.access))?;
    check(space.id == invited.space, || format!("Carol joined {}, which is another space", space.id))?;
    let Reply::Members { members } = alice.ask(Request::Who { space: None }).await? else {
        return Err(Unmet("no list of members".to_owned()));
    };
    let listed = members.iter().map(|m| format!("{} may {}", stage.name_of(&m.node), m.access));
    let mut listed: Vec<String> = listed.collect();
    listed.sort();
    check(listed.len() == 3, || format!("the members are {listed:?}"))?;
    Ok(vec![
        format!(
            "the code {} has no address, but led to {}…; it works only once",
            invited.code,
            short(&alice.id)
        ),
        format!("Alice's device lists the devices of the space: {}", listed.join(", ")),
    ])
}

/// Alice writes, renames and deletes; Bob changes a few bytes in the middle of the large file.
pub(crate) async fn edit(stage: &mut Stage) -> Evidence {
    let Stage { alice, bob, .. } = &*stage;
    let before = (alice.space().await?.bytes_received, bob.space().await?.bytes_received);
    let (middle, mark) = (LARGE.1 / 2, "Bob was here");
    let large = bob.folder.join(LARGE.0);
    if stage.plants() {
        tree::fill(&large, 2000, LARGE.1)?;
    }
    open_at(File::options().write(true), &large, middle)?.write_all(mark.as_bytes())?;
    fs::rename(alice.folder.join("photos"), alice.folder.join("pictures"))?;
    fs::remove_file(alice.folder.join("old.txt"))?;
    let began = Instant::now();
    fs::write(alice.folder.join("notes/new.txt"), "Alice was here")?;
    bob.until_file("notes/new.txt", Some("Alice was here")).await?;
    let edit_ms = began.elapsed().as_millis();
    bob.until_file("old.txt", None).await?;
    let at_alice = alice.folder.join(LARGE.0);
    wait("Bob's change is in Alice's large file", async || {
        let mut found = vec![0; mark.len()];
        match open_at(File::options().read(true), &at_alice, middle) {
            // A disk that cannot swap two files lacks this one for a moment while it is replaced.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Look::NotYet("no such file".to_owned()));
            }
            opened => opened?.read_exact(&mut found)?,
        }
        let seen = found == mark.as_bytes();
        Ok(if seen { Look::Seen(()) } else { Look::NotYet("the bytes from before".to_owned()) })
    })
    .await?;
    alice.until_same_as(bob).await?;
    // The deletion of a directory arrives after those of its files, so this has to wait.
    wait("both folders are equal", async || {
        let compared = tree::compare(&alice.folder, &bob.folder).await;
        Ok(compared.map_or_else(|unmet| Look::NotYet(unmet.0), |_| Look::Seen(())))
    })
    .await?;
    let to_alice = alice.space().await?.bytes_received - before.0;
    let to_bob = bob.space().await?.bytes_received - before.1;
    // A change of a few bytes sends one or two chunks of at most 256 kB, and the file's list of
    // chunks. A rename sends no content.
    check(to_alice <= LARGE.1 / 16, || {
        format!("a change of {} bytes sent {to_alice} bytes of chunks", mark.len())
    })?;
    check(to_bob <= 100_000, || {
        format!("a rename, a deletion and a short file sent {to_bob} bytes of chunks")
    })?;
    Ok(vec![
        format!(
            "Alice's new file was in Bob's folder after {edit_ms} ms; her rename of 12 pictures sent {to_bob} bytes"
        ),
        format!(
            "Bob changed {} bytes in a file of {}, and {} were sent; both folders are equal",
            mark.len(),
            size(LARGE.1),
            size(to_alice)
        ),
    ])
}

fn open_at(options: &OpenOptions, path: &Path, offset: u64) -> io::Result<File> {
    let mut file = options.open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    Ok(file)
}
