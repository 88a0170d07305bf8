//! `cosync mount`: a whole space as a file system, with content fetched as it is read.
//!
//! The file system is served by a process of its own, which asks the node for everything that the
//! folder does not have. It ends with the node, with Ctrl-C and with `umount`. If it is killed, its
//! [`guard`] unmounts the directory.
//!
//! | Module | What it does |
//! |---|---|
//! | `filesystem` | answers the kernel |
//! | `mounted` | finds files: in the folder, or in the lists of the node |
//! | `folder` | reads and changes the files in the folder |
//! | `inodes` | assigns inode numbers |
//! | `handles` | keeps what programs have open |
//! | `locks` | takes the locks of programs in the folder |
//! | `renaming` | renames, also content that is on other devices |
//! | `space` | asks the node |
//! | `content` | reads a file whose content is on other devices |
//! | `cache` | keeps the chunks that were read |

mod cache;
mod content;
mod filesystem;
mod folder;
mod guard;
mod handles;
mod inodes;
mod locks;
mod mounted;
mod renaming;
mod space;

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use cs_daemon::Home;
use cs_proto::api::{Absent, Problem, ProblemCode, Reply, Request};
use fuser::asynchronous::AsyncAdapter;
use fuser::{Config, MountOption, Session, SessionUnmounter};
use rustix::fs::Mode;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::client::Client;
use crate::client::launch::background;
use crate::client::launch::foreground::{Signals, Way};
use crate::commands::args::Mount;
use crate::system::place;
use crate::text::words::safe;
use cache::Cache;
use folder::Folder;
use guard::Guard;
use mounted::Mounted;
use space::Space;

/// The device of FUSE.
const DEVICE: &str = "/dev/fuse";

/// How long programs may still use the mount after it is asked to end. Then they get errors.
const END_LIMIT: Duration = Duration::from_secs(2);

/// The delay before connecting again, after the node has closed the connection.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// Mounts a space, and serves it until it is unmounted.
pub(crate) async fn run(client: &Client, mount: Mount) -> Result<(), Problem> {
    if mount.guard {
        guard::watch(&mount.dir);
        return Ok(());
    }
    let request = Request::Absent { space: mount.space.space.clone(), path: String::new() };
    let reply = client.ask(request).await?;
    let Reply::Absent(top) = reply else { return client.out.reply(&reply) };
    let dir = empty(client, &mount.dir).await?;
    if !Path::new(DEVICE).exists() {
        return Err(no_fuse());
    }
    if mount.detach {
        return detach(client, &top, &dir, mount.cache.0).await;
    }
    let mut signals = Signals::catch(if mount.detached { Way::Background } else { Way::Foreground })?;
    let guard = Guard::start(client, &dir)?;
    let (mut unmounter, mut ended) = match serve(client, &top, Path::new(&dir), mount.cache.0) {
        Ok(serving) => serving,
        Err(error) => {
            guard.end().await;
            return Err(not_mounted(&dir, &error));
        }
    };
    report(client, &top, &dir, "Ctrl-C ends it.")?;
    let why = tokio::select! {
        _ = &mut ended => {
            guard.end().await;
            client.out.note("It was unmounted.");
            return Ok(());
        }
        _ = signals.next() => "Unmounted.",
        () = until_gone(&client.home) => "cosync has ended, so its mount has too.",
    };
    let unmounted = tokio::task::spawn_blocking(move || unmounter.unmount()).await;
    // Programs that still use the mount get errors once this process has ended.
    let _ = timeout(END_LIMIT, ended).await;
    if matches!(unmounted, Ok(Ok(()))) {
        guard.end().await;
    }
    client.out.note(why);
    Ok(())
}

/// Mounts the space, and answers the kernel on a thread of its own. The returned receiver is
/// notified when the mount ends.
fn serve(
    client: &Client,
    top: &Absent,
    dir: &Path,
    cache: u64,
) -> io::Result<(SessionUnmounter, oneshot::Receiver<()>)> {
    // Clears our umask, since the kernel has already applied the umask of the calling program.
    let umask = rustix::process::umask(Mode::empty()).as_raw_mode();
    let folder = top.folder.as_ref().map(|folder| Folder::open(Path::new(folder), umask)).transpose()?;
    let space = Space::new(&client.line(), top.space.clone(), Cache::new(client.home.path(), cache)?);
    let mounted = Mounted::new(Arc::new(space), folder, umask);
    let kernel = Arc::clone(&mounted.kernel);
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName(top.name.clone()),
        MountOption::Subtype("cosync".to_owned()),
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
    ];
    let adapter = AsyncAdapter::with_runtime(mounted, tokio::runtime::Handle::current());
    let mut session = tokio::task::block_in_place(|| Session::new(adapter, dir, &config))?;
    kernel.get_or_init(|| session.notifier());
    let unmounter = session.unmount_callable();
    let (sender, ended) = oneshot::channel();
    std::thread::Builder::new().name("cosync-mount".into()).spawn(move || {
        // The kernel ends the session when the directory is unmounted.
        let _ = session.run();
        let _ = sender.send(());
    })?;
    Ok((unmounter, ended))
}

/// Waits until the node has ended.
async fn until_gone(home: &Home) {
    while let Ok(mut stream) = UnixStream::connect(home.socket()).await {
        // The node sends nothing without a request. It may close this connection to make room for
        // another client.
        let _ = stream.read_u8().await;
        sleep(RECONNECT_INTERVAL).await;
    }
}

/// Returns the absolute path of an empty directory that overlaps neither a shared folder nor the
/// state directory.
async fn empty(client: &Client, dir: &Path) -> Result<String, Problem> {
    // A mount remains if its process was killed together with its guard.
    guard::remove_dead(dir);
    let real = place::to_share(&client.home, dir)?;
    let unusable = |why: &str| {
        let what = format!("{} cannot be a mount point: {why}.", dir.display());
        Problem::new(ProblemCode::Folder, what, "Name an empty directory elsewhere, such as `~/mnt`.")
    };
    let reply = client.ask(Request::Status).await?;
    let spaces = if let Reply::Status(status) = reply { status.spaces } else { Vec::new() };
    let meets =
        |folder: &String| Path::new(&real).starts_with(folder) || Path::new(folder).starts_with(&real);
    if let Some(space) = spaces.iter().find(|space| space.folder.as_ref().is_some_and(meets)) {
        return Err(unusable(&format!("it is inside or around the folder of the space `{}`", space.name)));
    }
    if place::is_free(Path::new(&real)) { Ok(real) } else { Err(unusable("it is not empty")) }
}

/// Runs the mount in a process of its own, and returns when the directory is mounted.
async fn detach(client: &Client, top: &Absent, dir: &str, cache: u64) -> Result<(), Problem> {
    let failed = |error: io::Error| {
        let what = format!("The mount cannot run in the background: {error}.");
        Problem::new(ProblemCode::Failed, what, "Run it in the foreground, without `--detach`.")
    };
    let cache = format!("{} KB", cache.div_ceil(1000));
    let options = ["--json", "mount", dir, "--detached", "--space", &top.space, "--cache", &cache];
    let mut command = background::command(client, &options).map_err(failed)?;
    let mut child = command.stderr(Stdio::piped()).spawn().map_err(failed)?;
    let (mut line, mut problem) = (String::new(), String::new());
    if let Some(out) = child.stdout.take() {
        BufReader::new(out).read_line(&mut line).await.map_err(failed)?;
    }
    if !line.is_empty() {
        return report(client, top, dir, &format!("`umount {}` ends it.", safe(dir)));
    }
    if let Some(mut errors) = child.stderr.take() {
        errors.read_to_string(&mut problem).await.map_err(failed)?;
    }
    Err(serde_json::from_str(&problem).unwrap_or_else(|_| failed(io::ErrorKind::UnexpectedEof.into())))
}

fn report(client: &Client, top: &Absent, dir: &str, end: &str) -> Result<(), Problem> {
    let object = serde_json::json!({ "space": top.space, "name": top.name, "dir": dir });
    client.out.own("mounted", object, &format!("{} is mounted at {}. {end}\n", safe(&top.name), safe(dir)))
}

fn no_fuse() -> Problem {
    Problem::new(
        ProblemCode::Failed,
        format!("This system has no FUSE: {DEVICE} is missing."),
        "Run `modprobe fuse` as root. A container needs `--device /dev/fuse --cap-add SYS_ADMIN`.",
    )
}

fn not_mounted(dir: &str, error: &io::Error) -> Problem {
    let hint = match error.kind() {
        io::ErrorKind::NotFound => "Install the package `fuse3`. Only root can mount without it.",
        _ => "A container needs `--device /dev/fuse --cap-add SYS_ADMIN`.",
    };
    Problem::new(ProblemCode::Failed, format!("Nothing can be mounted at {}: {error}.", safe(dir)), hint)
}
