//! Opens the store in the state directory, and connects a core to that directory.

use std::path::Path;

use cs_store::vault::Vault;
use cs_store::{DirDisk, OnDamage, OpenOptions, Recovery, Store};

use super::{StartError, random};
use crate::home::Home;
use cs_engine::NodeCore;

/// For a person who finds the disk of a keeper years later.
const README: &str = "\
This directory is an encrypted backup, written by `cosync keep`. Do not change its files.

To get the files back, you need the recovery key that `cosync device recovery-key` printed:

    cosync recover KEY NEW_FOLDER --from THIS_DIRECTORY

If the backup was spread over several keepers, name each of their directories with a `--from`.
";

pub(crate) fn open_store(home: &Home, is_salvaged: bool) -> Result<(Store<DirDisk>, Recovery), StartError> {
    let shown = || home.path().display().to_string();
    let disk = DirDisk::new(home.store()).map_err(|error| StartError::Home(shown(), error))?;
    let mut options = OpenOptions::default();
    options.salt = random();
    if is_salvaged {
        options.on_damage = OnDamage::Salvage;
        // An intact index would hide the damage in the log. Rebuilding it reports the damage.
        options.rebuild_index = true;
    }
    let (mut store, recovery) = Store::open(disk, options).map_err(|error| match error {
        cs_store::OpenError::Locked => StartError::Locked(shown()),
        other => StartError::Store(other),
    })?;
    // Two builds of one version differ in the length or the time of their file.
    let program = std::env::current_exe().and_then(std::fs::metadata).ok();
    let name = format!("{:?}", program.map(|file| (file.len(), file.modified().ok())));
    cs_engine::name_program(&mut store, &name).expect("a short fact fits into an empty batch");
    Ok((store, recovery))
}

/// Tells a new core about its state directory.
pub(crate) fn settle_in(core: &mut NodeCore<DirDisk>, home: &Home) -> Result<(), StartError> {
    let own = home.clone();
    core.set_vault_reader(|dir| Vault::open_read_only(dir));
    core.set_vaults(move |space, dir, room| {
        let vault = Vault::open(dir.map_or_else(|| own.vault(&space.to_string()), Path::to_owned), room)?;
        if let Some(note) = dir.map(|dir| dir.join("README.txt")).filter(|note| !note.exists()) {
            // The keeper works without it.
            let _ = std::fs::write(note, README);
        }
        Ok(vault)
    });
    if let Some(error) = core.broken() {
        return Err(StartError::Broken(error));
    }
    core.check_stamp(&home.stamp());
    core.keep_stamp(|| home.renew_stamp());
    Ok(())
}
