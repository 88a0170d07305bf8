//! Opens the store in the state directory.

use cs_store::{DirDisk, OnDamage, OpenOptions, Recovery, Store};

use super::{StartError, random};
use crate::home::Home;

pub(crate) fn open_store(home: &Home, is_salvaged: bool) -> Result<(Store<DirDisk>, Recovery), StartError> {
    let shown = || home.path().display().to_string();
    let disk = DirDisk::new(home.store()).map_err(|error| StartError::Home(shown(), error))?;
    let mut options = OpenOptions::default();
    options.salt = random();
    options.checkpoint_percent = 30;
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
