//! Windows 10 and later. `unix.rs` describes what each item is for.

mod pipe;

use std::fs::{self, File};
use std::io;
use std::os::windows::fs::MetadataExt;
use std::path::{Path, PathBuf};

use cs_folder::system::{User, create_private};
use etcetera::base_strategy::{BaseStrategy, Windows};
use winapi_util::sysinfo::{ComputerNameKind, get_computer_name};
use windows_sys::Win32::Networking::WinSock::{
    NL_NETWORK_CONNECTIVITY_HINT, NetworkConnectivityCostHintFixed, NetworkConnectivityCostHintVariable,
};
use windows_sys::Win32::System::LibraryLoader::{GetModuleHandleW, GetProcAddress};
use windows_sys::Win32::System::Power::{GetSystemPowerStatus, SYSTEM_POWER_STATUS};
use windows_sys::w;

pub use pipe::{Listener, listen, serve};
pub(crate) use pipe::{SOCKET, Stream, accept, connect};

/// Returns a directory in `%LOCALAPPDATA%`. In `%APPDATA%`, a roaming profile would copy the key of
/// this device to other machines.
pub(crate) fn default_home() -> Option<PathBuf> {
    Some(Windows::new().ok()?.cache_dir().join("cosync"))
}

/// Creates a directory that only this user can open. An empty one gets these rights too, since the
/// files in it inherit theirs.
pub(crate) fn create_home(path: &Path) -> io::Result<()> {
    create_private(path)?;
    if fs::read_dir(path)?.next().is_none() {
        // FAT has no rights, as on a stick.
        let _ = User::current()?.reserve(path);
    }
    Ok(())
}

/// Returns the ID of the file and its time of creation. A backup program can set only the time.
pub(crate) fn stamp(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let id = winapi_util::file::information(&file)?.file_index();
    Ok([id, file.metadata()?.creation_time()].map(u64::to_be_bytes).concat())
}

/// Flushes the file, which also writes the journal of NTFS with its rename.
pub(crate) fn sync_name(file: &Path) -> io::Result<()> {
    File::options().write(true).open(file)?.sync_all()
}

/// Returns the name of this machine.
#[must_use]
pub fn host_name() -> String {
    get_computer_name(ComputerNameKind::PhysicalDnsHostname)
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

pub(crate) async fn is_metered() -> bool {
    let hint = tokio::task::spawn_blocking(connectivity).await.ok().flatten();
    let metered = [NetworkConnectivityCostHintFixed, NetworkConnectivityCostHintVariable];
    hint.is_some_and(|hint| metered.contains(&hint.ConnectivityCost))
}

#[allow(unsafe_code, reason = "the libraries for batteries are larger than this call")]
pub(crate) async fn is_on_battery() -> bool {
    /// The value of `ACLineStatus` without mains power. 255 is "unknown".
    const OFFLINE: u8 = 0;
    let mut status = SYSTEM_POWER_STATUS::default();
    // SAFETY: the function only writes `status`.
    let is_known = unsafe { GetSystemPowerStatus(&raw mut status) } != 0;
    is_known && status.ACLineStatus == OFFLINE
}

/// Calls `GetNetworkConnectivityHint`. It is looked up by name, since Windows has it only from
/// version 2004 on.
#[allow(unsafe_code, reason = "no library has this call without requiring that version")]
fn connectivity() -> Option<NL_NETWORK_CONNECTIVITY_HINT> {
    let mut hint = NL_NETWORK_CONNECTIVITY_HINT::default();
    // SAFETY: both names end with a zero. The transport links this library, so it stays loaded.
    // `Ask` is the documented signature, and the function only writes `hint`.
    let status = unsafe {
        type Any = unsafe extern "system" fn() -> isize;
        type Ask = unsafe extern "system" fn(*mut NL_NETWORK_CONNECTIVITY_HINT) -> u32;
        let found = GetProcAddress(
            GetModuleHandleW(w!("iphlpapi.dll")),
            c"GetNetworkConnectivityHint".as_ptr().cast(),
        );
        std::mem::transmute::<Any, Ask>(found?)(&raw mut hint)
    };
    (status == 0).then_some(hint)
}
