//! The refs of one git directory, and the files that hold them.

use std::collections::BTreeMap;

use crate::git::{Files, reftable};

const PACKED: &[u8] = b"packed-refs";
const TABLES: &[u8] = b"reftable/tables.list";

/// For each ref, what its loose file would have without the newline: an object or `ref: NAME`.
pub(super) type Refs = BTreeMap<Vec<u8>, Vec<u8>>;

/// For each ref, the entries of its reflog in the format of the store, the oldest first.
pub(super) type Logs = BTreeMap<Vec<u8>, Vec<Vec<u8>>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) refs: Refs,
    pub(super) logs: Logs,
    /// The object that each annotated tag in a reftable leads to.
    pub(super) peeled: Refs,
    /// The header of a reftable, if the refs are in that format.
    pub(super) header: Option<reftable::Header>,
    pub(super) files: Files,
}

impl Store {
    pub(super) fn read(files: Files) -> Option<Self> {
        let mut store = Self::default();
        if let Some(list) = files.get(TABLES) {
            let names = list.split(|byte| *byte == b'\n').filter(|name| !name.is_empty());
            let tables = names.map(|name| Some(files.get(&[b"reftable/", name].concat())?.as_slice()));
            store = reftable::read(&tables.collect::<Option<Vec<_>>>()?)?;
        } else {
            let packed = files.get(PACKED).map(Vec::as_slice).unwrap_or_default();
            store
                .refs
                .extend(lines(packed).filter_map(packed_ref).map(|(name, it)| (name.into(), it.into())));
            for (path, bytes) in files.iter().filter(|(path, _)| *path != PACKED) {
                match path.strip_prefix(b"logs/") {
                    Some(name) => _ = store.logs.insert(name.into(), lines(bytes).map(Vec::from).collect()),
                    None => _ = store.refs.insert(path.clone(), bytes.trim_ascii().into()),
                }
            }
        }
        Some(Self { files, ..store })
    }

    pub(super) fn is_reftable(&self) -> bool {
        self.files.contains_key(TABLES)
    }

    /// Returns the message of the newest entry in a reflog.
    pub(super) fn last_note(&self, name: &[u8]) -> Option<String> {
        let entry = self.logs.get(name)?.last()?;
        let note = match self.header {
            Some(header) => reftable::message(header, entry)?,
            None => entry.splitn(2, |byte| *byte == b'\t').nth(1)?,
        };
        Some(String::from_utf8_lossy(note.trim_ascii()).chars().take(72).collect())
    }

    /// Returns files that hold the refs and logs of this store, and are as close to its `files` as
    /// possible. A ref stays loose if it `is_loose`. `None` if a reftable would be too large.
    pub(super) fn write(&self, is_loose: impl Fn(&[u8]) -> bool) -> Option<Files> {
        if self.is_reftable() {
            let mut files = self.files.clone();
            files.retain(|path, _| !path.starts_with(b"reftable/"));
            let (name, table) = reftable::write(self)?;
            files.insert(TABLES.into(), format!("{name}\n").into());
            files.insert(format!("reftable/{name}").into(), table);
            return Some(files);
        }
        let (mut files, mut packed, mut stays) = (Files::new(), BTreeMap::new(), true);
        if let Some(before) = self.files.get(PACKED) {
            // The line with the target of a tag goes with the line before it.
            let left = lines(before).filter(|line| {
                if let Some((name, object)) = packed_ref(line) {
                    stays = self.refs.contains_key(name);
                    packed.insert(name, object);
                }
                stays
            });
            files.insert(PACKED.into(), left.collect::<Vec<_>>().concat());
        }
        for (name, value) in &self.refs {
            if packed.get(name.as_slice()) != Some(&value.as_slice()) || is_loose(name) {
                files.insert(name.clone(), [value, &b"\n"[..]].concat());
            }
        }
        files.extend(self.logs.iter().map(|(name, log)| ([b"logs/", &name[..]].concat(), log.concat())));
        Some(files)
    }
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split_inclusive(|byte| *byte == b'\n')
}

/// Returns the name and the object in a line of `packed-refs`.
fn packed_ref(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let (object, name) = line.split_at(line.iter().position(|byte| *byte == b' ')?);
    let name = name.trim_ascii();
    (name.starts_with(b"refs/") && object.iter().all(u8::is_ascii_hexdigit)).then_some((name, object))
}
