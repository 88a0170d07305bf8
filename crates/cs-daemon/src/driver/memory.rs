//! A node whose key, store and folders are in memory. It leaves nothing on a disk.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use cs_engine::{Event, NodeCore};
use cs_folder::{ChunkKey, Folder, Index, MemVfs, Retention, Worker};
use cs_identity::{SecretKey, SpaceId};
use cs_store::vault::Vault;
use cs_store::{MemDisk, OpenOptions, Store};

use super::folders::{Folders, Job, LINGER, Task, Work, take_task};
use super::reports::Report;
use super::start::Parts;
use super::{Driver, Handle, Options, StartError, random, unix_ms};

/// How often a folder without work removes its old versions.
const EXPIRE_INTERVAL: Duration = Duration::from_secs(10 * 60);

impl Driver {
    /// Opens a node with a new key that keeps everything in memory, also the folders of its spaces.
    /// `log` receives all events.
    ///
    /// # Errors
    /// [`StartError::Bind`].
    pub async fn in_memory(
        options: Options,
        log: Box<dyn FnMut(&Event) + Send>,
    ) -> Result<(Self, Handle), StartError> {
        Self::with_key(SecretKey::from_bytes(random()), options, log).await
    }

    /// Opens a node in memory that only [reads](NodeCore::only_read) the backups of a recovery key.
    ///
    /// # Errors
    /// [`StartError::Bind`].
    pub async fn for_reading(secret: SecretKey, options: Options) -> Result<(Self, Handle), StartError> {
        let (mut driver, handle) = Self::with_key(secret, options, Box::new(|_| {})).await?;
        driver.core.only_read();
        driver.core.set_vault_reader(|dir| Vault::open_read_only(dir));
        Ok((driver, handle))
    }

    async fn with_key(
        secret: SecretKey,
        options: Options,
        log: Box<dyn FnMut(&Event) + Send>,
    ) -> Result<(Self, Handle), StartError> {
        let (store, recovery) =
            Store::open(MemDisk::new(), OpenOptions::default()).map_err(StartError::Store)?;
        let (parts, handle) = Parts::bind(&secret, options, None).await?;
        let (config, clock, router) = parts.prepare(&recovery);
        let core = NodeCore::with_store(config, secret, store, clock.now(), Box::new(random));
        let disks = Mutex::new(BTreeMap::<SpaceId, MemVfs>::new());
        let folders = Folders::served_by(move |job| {
            let vfs = disks
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .entry(job.opening.space)
                .or_default()
                .clone();
            start(vfs, job)
        });
        Ok((parts.into_driver((core, clock, router), None, folders, log), handle))
    }
}

/// Opens a folder that only this node writes to, and that so needs no watcher.
fn start(vfs: MemVfs, Job { opening, mut reporter, .. }: Job) -> Option<Work> {
    let chunk_key = ChunkKey::new(opening.chunk_key);
    let options = cs_folder::Options { chunk_key, marker: [0; 16], retention: Retention::default() };
    vfs.set_clock(unix_ms());
    let opened =
        Index::in_memory().map_err(Into::into).and_then(|index| Folder::adopt(vfs.clone(), index, options));
    let mut worker = match opened.and_then(|mut folder| folder.keep_bases().map(|()| folder)) {
        Ok(folder) => Worker::new(folder, &mut |event| reporter.report(event)),
        Err(error) => {
            reporter.send(Report::Event(cs_folder::Event::Failed { why: error.to_string() }));
            return None;
        }
    };
    Some(Box::new(move |first, tasks| {
        let (mut next, mut has_worked) = (Some(first), false);
        while has_worked || next.is_some() {
            vfs.set_clock(unix_ms());
            if matches!(next, Some(Task::Look)) {
                worker.expire(unix_ms());
            }
            next.into_iter().try_for_each(|task| take_task(&mut worker, &mut reporter, task))?;
            has_worked = worker.step(unix_ms(), &mut |event| reporter.report(event));
            reporter.flush(&worker);
            next = tasks.recv_timeout(if has_worked { Duration::ZERO } else { LINGER }).ok();
        }
        Some(worker.rests_for(unix_ms(), EXPIRE_INTERVAL))
    }))
}
