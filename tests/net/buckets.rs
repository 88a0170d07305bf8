//! The client and the program with real S3 servers, and with a disk that is mounted (NODE-140, NODE-143).

use std::time::Duration;

use cs_objects::{Client, Credentials, Entry, Failure, Pace, Place, Reply, Request};
use cs_proto::build;
use cs_tests::internet::{Host, Internet};
use cs_tests::real::{S3Server, SmallDisk};

use crate::lab::{Lab, become_equal};
use crate::shell::{Shell, invitation_in};

const NOTES: &str =
    "mkdir notes && echo 'a boat' >notes/ideas.md && head -c 3000000 /dev/urandom >notes/film";

/// Carries out a request in the bucket `tests`.
fn ask(request: Request) -> Result<Reply, Failure> {
    ask_all(S3Server::KEYS[1].1, [request])
}

/// Returns the last reply, or the first failure.
fn ask_all(secret: &str, requests: impl IntoIterator<Item = Request>) -> Result<Reply, Failure> {
    let (endpoint, credentials) =
        (Some(S3Server::ENDPOINT.into()), Some(Credentials::new(S3Server::KEYS[0].1, secret)));
    let client = Client::new(&build!(Place {
        endpoint,
        credentials,
        plain_http: true,
        ..Place::new("s3://tests/a b+ü")
    }))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    requests
        .into_iter()
        .try_fold(Reply::Done, |_, request| runtime.block_on(client.run(request, &Pace::default())))
}

fn list(prefix: &str, versions: bool) -> Vec<Entry> {
    match ask(Request::List { prefix: prefix.into(), versions }) {
        Ok(Reply::List { entries, .. }) => entries,
        other => panic!("{other:?}"),
    }
}

fn stores_lists_and_deletes() {
    let put = |at: usize| Request::Put {
        name: format!("top/{}/{at:04}", at % 3),
        bytes: b"content".into(),
        lock: None,
    };
    let get = |range| ask(Request::Get { name: "top/0/0000".into(), version: None, range });
    ask_all(S3Server::KEYS[1].1, (0..1010).map(put)).unwrap();
    assert_eq!([false, true].map(|versions| list("top/", versions).len()), [1010; 2], "a page has 1,000");
    assert_eq!(get(3..99), Ok(Reply::Bytes(b"tent".into())));
    (0..2).for_each(|_| _ = ask(Request::Delete { name: "top/0/0000".into() }).unwrap());
    assert_eq!((get(0..1), list("top/0/000", true).len()), (Err(Failure::NotFound), 3));
    assert_eq!(ask_all("wrong", [Request::Folders]), Err(Failure::Credentials));
}

/// Overwrites and deletes all objects of the program, as a thief would.
fn destroy_backup() {
    let Ok(Reply::Folders(folders)) = ask(Request::Folders) else { panic!("no folders") };
    for Entry { name, version, .. } in list(&format!("{}/", folders[0]), true) {
        ask(Request::Lock { name: name.clone(), version, lock: Duration::from_secs(1) }).unwrap();
        ask(Request::Put {
            name: name.clone(),
            bytes: b"forged".into(),
            lock: Some(Duration::from_secs(600)),
        })
        .unwrap();
        assert_eq!(ask(Request::Delete { name }), Err(Failure::Locked));
    }
    assert_eq!(list(&format!("{}/", folders[0]), false), []);
}

fn recovery_key(shell: &Shell) -> String {
    shell.run("cosync device recovery-key 2>&1 | grep -o 'cosync-recovery:.*'").trim().to_owned()
}

/// Two devices take turns, and a third one recovers. `between` runs before that.
fn carries_changes_and_recovers(lab: &Lab, host: &Host, hold: &str, between: fn()) {
    let [laptop, desktop, spare] = ["laptop", "desktop", "spare"].map(|name| Shell::new(lab, name, host));
    std::fs::write(lab.path("keys"), S3Server::KEYS.map(|(name, it)| format!("{name}={it}\r\n")).concat())
        .unwrap();
    let bucket = format!("'s3://tests/a b+ü' --endpoint {} --credentials ../keys", S3Server::ENDPOINT);
    let shared = laptop.run(&format!("{NOTES} && mkdir notes/guests && cosync share notes --detach"));
    assert!(laptop.try_run(&format!("cosync attach {bucket}")).unwrap_err().contains("--plain-http"));
    laptop.until("cosync ls", "guests");
    laptop.run("cosync invite --path guests --write");
    laptop.run("echo /own >notes/.cosyncignore");
    laptop.until("cosync ls", ".cosyncignore");
    laptop.run("mkdir notes/own && echo mine >notes/own/diary && cosync share notes/own --no-wait");
    let mut said = laptop.run(&format!("cosync attach {bucket} --plain-http {hold}"));
    assert_eq!(said.matches(" keeps `").count(), 1, "guests must not get the credentials: {said}");
    assert!(said.contains("`guests` is kept as a part") && said.contains("does not keep `own`"), "{said}");
    laptop.run("cosync leave own && rm -r notes/own");
    laptop.run("cosync leave guests && rm -r notes/guests/.cosync");
    let key = recovery_key(&laptop);
    desktop.run(&format!("cosync join {} notes --detach", invitation_in(&shared).unwrap()));
    desktop.until("cosync status", "cosync attach");
    said += &desktop.run("cosync --json attach 's3://tests/a b+ü' && cosync down");
    for (writer, reader, text) in [(&laptop, &desktop, "a kite"), (&desktop, &laptop, "a tent")] {
        writer.run(&format!("echo {text} >>notes/ideas.md"));
        writer.until("cosync safe --backup --verify", "Is backed up: yes");
        said +=
            &writer.run("for it in status who logs doctor health; do cosync --json $it; done; cosync down");
        reader.run("cosync up --detach");
        reader.until("cat notes/ideas.md", text);
    }
    let again = "cosync attach 's3://tests/a b+ü' --credentials ../keys";
    assert!(
        laptop.run(&format!("mkdir more && cosync share more && {again}")).contains("does not keep `more`")
    );
    laptop.run("cosync down");
    assert!(S3Server::KEYS.iter().all(|(_, secret)| !said.contains(secret)));
    host.netns().enter(between);
    spare.run(&format!("cosync recover {key} notes --at now --from {bucket} --plain-http"));
    become_equal(&laptop.home.join("notes"), &spare.home.join("notes"));
}

#[test]
fn seaweedfs_keeps_a_backup_that_a_thief_cannot_destroy() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let host = internet.public("host", 1);
    let Some(_server) = S3Server::seaweedfs(host.netns(), &lab.folder("server", &[])) else { return };
    carries_changes_and_recovers(&lab, &host, "--hold 1d", destroy_backup);
    host.netns().enter(stores_lists_and_deletes);
}

#[test]
fn garage_keeps_a_backup_and_is_found_to_lock_nothing() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let host = internet.public("host", 1);
    let Some(_server) = S3Server::garage(host.netns(), &lab.folder("server", &[])) else { return };
    carries_changes_and_recovers(&lab, &host, "", || {
        assert_eq!(ask(Request::Prepare { folder: "top".into(), tries_lock: true }), Err(Failure::NoLock));
    });
    host.netns().enter(stores_lists_and_deletes);
}

#[test]
fn a_full_disk_is_named_and_an_empty_mount_point_is_never_written() {
    let (Some(internet), lab) = (Internet::new(), Lab::new()) else { return };
    let (host, disk) = (internet.public("host", 1), SmallDisk::new(lab.path("usb"), 8).unwrap().unwrap());
    // The node is outside the shell's mount namespace, so that it sees the disk go.
    let (laptop, _node) = (Shell::new(&lab, "laptop", &host), lab.setup("state").up().unwrap());
    let line = |rest: &str| format!("cosync --home ../state {rest}");
    let filler = disk.fill("filler", 2 << 20).unwrap();
    laptop.run(
        &[NOTES, &line("share notes"), &line("attach ../usb"), &line("device recovery-key")].join(" && "),
    );
    laptop.until(&line("status"), "full");
    std::fs::remove_file(filler).unwrap();
    laptop.until(&line("safe --backup"), "Is backed up: yes");
    drop(disk);
    laptop.run("echo later >notes/new");
    assert!(laptop.try_run(&line("safe --backup")).is_err());
    assert!(laptop.try_run(&line("attach ../usb")).unwrap_err().contains("may not be mounted"));
    assert_eq!(laptop.run("ls -A ../usb"), "");
}
