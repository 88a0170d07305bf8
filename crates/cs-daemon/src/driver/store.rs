//! Opens the store in the state directory, and connects a core to that directory.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cs_store::vault::{Vault, VaultError};
use cs_store::{DirDisk, OnDamage, OpenOptions, Recovery, Store};

use super::{StartError, random, utc_offset_s};
use crate::home::Home;
use cs_engine::NodeCore;

pub(crate) fn open_store(home: &Home, is_salvaged: bool) -> Result<(Store<DirDisk>, Recovery), StartError> {
    let shown = || home.path().display().to_string();
    let disk = DirDisk::new(home.store()).map_err(|error| StartError::Home(shown(), error))?;
    let mut options = OpenOptions::default();
    options.salt = random();
    options.checkpoint_percent = 20;
    if is_salvaged {
        options.on_damage = OnDamage::Salvage;
        // An intact index would hide the damage in the log. Rebuilding it reports the damage.
        options.rebuild_index = true;
    }
    Store::open(disk, options).map_err(|error| match error {
        cs_store::OpenError::Locked => StartError::Locked(shown()),
        other => StartError::Store(other),
    })
}

/// Tells a new core about its machine and its state directory.
pub(crate) fn settle_in(core: &mut NodeCore<DirDisk>, home: &Home) -> Result<(), StartError> {
    core.set_name(&rustix::system::uname().nodename().to_string_lossy());
    core.set_utc_offset(utc_offset_s());
    let own = home.clone();
    let has_started = Arc::new(AtomicBool::new(false));
    let may_create = Arc::clone(&has_started);
    core.set_vaults(move |space, dir, room| {
        // Only `keep` creates a vault in a chosen directory. At a start, its disk may not be mounted.
        let is_missing =
            |dir: &Path| dir.read_dir().map_or_else(|_| !dir.exists(), |mut it| it.next().is_none());
        if !may_create.load(Ordering::Relaxed) && dir.is_some_and(is_missing) {
            return Err(VaultError::Failed(ErrorKind::NotFound));
        }
        Vault::open(dir.map_or_else(|| own.vault(&space.to_string()), Path::to_owned), room)
    });
    has_started.store(true, Ordering::Relaxed);
    if let Some(error) = core.broken() {
        return Err(StartError::Broken(error));
    }
    core.check_stamp(&home.stamp());
    core.keep_stamp(|| home.renew_stamp());
    Ok(())
}
