//! Prints the files of a directory, and then each edit as it happens.
//!
//! Run it with `cargo run -p cs-folder --example changes -- DIR`. It creates `DIR/.cosync`.

use std::error::Error;
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::UNIX_EPOCH;

use cs_folder::{
    Budget, ChunkKey, Content, Debounce, DirVfs, Dirty, Folder, Index, LocalChange, Options, RESERVED,
    Retention, Scope, Step, Version, Watcher,
};

fn main() -> Result<(), Box<dyn Error>> {
    let dir = PathBuf::from(std::env::args_os().nth(1).ok_or("name the directory to watch")?);
    if dir.join(RESERVED).join(cs_folder::SPACE_FILE).exists() {
        return Err("cosync syncs this directory: name another one".into());
    }
    let options =
        Options { chunk_key: ChunkKey::new([0; 32]), marker: [1; 16], retention: Retention::default() };
    let mut folder = Folder::open(DirVfs::open(&dir)?, Index::in_memory()?, options)?;
    let (sender, seen) = mpsc::channel();
    let _watcher = Watcher::start(&dir, Debounce::default(), move |dirty| _ = sender.send(dirty))?;
    for dirty in [Dirty::Everything].into_iter().chain(seen) {
        let scope = match dirty {
            Dirty::Everything => Scope::All,
            Dirty::Paths(paths) => Scope::Paths(paths),
        };
        let now = UNIX_EPOCH.elapsed()?.as_millis().try_into()?;
        let (mut scan, mut edits) = (folder.begin_scan(scope)?, Vec::new());
        while let Step::More(_) =
            folder.scan_step(&mut scan, now, Budget::default(), &mut |it| edits.push(it))?
        {}
        folder.flush(now)?;
        for LocalChange { path, content, .. } in edits {
            match &content {
                Content::File { size, .. } => {
                    println!("{path}: {size} bytes, content {}", content.fingerprint())
                }
                other => println!("{path}: {other:?}"),
            }
            // A sync program would pass the ID under which it has stored the edit.
            folder.confirm(&path, &content, &[Version::from_bytes([1; 32])])?;
        }
    }
    Ok(())
}
