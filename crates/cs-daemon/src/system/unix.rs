//! Linux, macOS and the BSDs.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use etcetera::base_strategy::{Apple, BaseStrategy, Xdg};
use tokio::net::UnixListener;
pub use tokio::net::UnixListener as Listener;
pub(crate) use tokio::net::UnixStream as Stream;

pub(crate) use cs_folder::system::create_private as create_home;

pub(crate) use super::battery::is_on_battery;
use super::metered;
use crate::Handle;

/// The name of the socket in the state directory.
pub(crate) const SOCKET: &str = "api.sock";

/// Listens on the socket. Replaces a socket that exists already: the node holds the lock of its
/// state directory, so no other node uses it.
///
/// The socket gets its name only after its permissions are set, so that nobody else can open it.
///
/// # Errors
/// Errors of the file system; `InvalidInput` for a path that is too long for a socket (107 bytes on
/// Linux, 103 on macOS).
pub fn listen(path: &Path) -> io::Result<UnixListener> {
    // Checks the length of the final path, since the temporary name is shorter. A path that is too
    // long must fail here, not when a client connects.
    std::os::unix::net::SocketAddr::from_pathname(path)?;
    let fresh = path.with_extension("new");
    match fs::remove_file(&fresh) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&fresh)?;
    fs::set_permissions(&fresh, fs::Permissions::from_mode(0o600))?;
    fs::rename(&fresh, path)?;
    Ok(listener)
}

/// Serves the API until the task is dropped.
pub async fn serve(listener: UnixListener, node: Handle) {
    crate::http::serve_on(listener, node).await;
}

/// Waits for the next client.
pub(crate) async fn accept(listener: &mut Listener) -> io::Result<Stream> {
    Ok(listener.accept().await?.0)
}

/// Connects to a node. Fails with `PermissionDenied` if it is that of another user.
pub(crate) async fn connect(path: &Path) -> io::Result<Stream> {
    Stream::connect(path).await
}

/// Returns the usual place of the state directory.
pub(crate) fn default_home() -> Option<PathBuf> {
    let xdg = Xdg::new().ok()?.state_dir()?.join("cosync");
    // Earlier versions used the XDG directory on macOS too.
    if cfg!(target_os = "macos") && !xdg.exists() {
        return Some(Apple::new().ok()?.data_dir().join("cosync"));
    }
    Some(xdg)
}

/// Returns bytes that differ in any copy of a file, and stay when only its owner or its permissions
/// are set.
pub(crate) fn stamp(path: &Path) -> io::Result<Vec<u8>> {
    let file = fs::metadata(path)?;
    let changed = [file.ctime(), file.ctime_nsec()].map(i64::to_be_bytes).concat();
    if file.len() == 0 {
        // An earlier version wrote this stamp, and stored its ctime.
        return Ok(changed);
    }
    // On Linux, no program can set either time. Some file systems have no time of birth.
    let born = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let time =
        born.filter(|born| !born.is_zero()).map_or(changed, |born| born.as_nanos().to_be_bytes().into());
    // On macOS, a copy by the Finder or by Time Machine keeps the time of birth.
    let place = if cfg!(target_os = "macos") { Some(file.ino()) } else { subvolume(path) };
    Ok(time.into_iter().chain(place.into_iter().flat_map(u64::to_be_bytes)).collect())
}

/// Returns a number for the Btrfs subvolume of a file. A snapshot keeps all times of its files, but
/// is another subvolume. Other file systems are left out: on XFS, `f_fsid` is the number of the
/// device, which can change at each boot.
fn subvolume(path: &Path) -> Option<u64> {
    const BTRFS: u32 = 0x9123_683e;
    let is_btrfs = rustix::fs::statfs(path).ok()?.f_type as u32 == BTRFS;
    rustix::fs::statvfs(path).ok().filter(|_| is_btrfs).map(|found| found.f_fsid)
}

/// Makes the name of a file durable, after a rename.
pub(crate) fn sync_name(file: &Path) -> io::Result<()> {
    fs::File::open(file.parent().unwrap_or(file))?.sync_all()
}

/// Returns the name of this machine.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns whether the system reports that the network is metered.
pub(crate) async fn is_metered() -> bool {
    cfg!(target_os = "linux") && metered::is_metered(metered::BUSCTL).await
}
