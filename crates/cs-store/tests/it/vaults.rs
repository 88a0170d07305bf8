//! The vault of a keeper: compared with a model, with power cuts, and with damage (STORE-35,
//! STORE-36).

use cs_store::vault::{MAX_OBJECT, Vault, VaultError};
use cs_store::{Disk, MemDisk};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

type Model = BTreeMap<[u8; 32], Vec<u8>>;

/// Names for four disks. The first byte chooses the disk.
fn name(number: u8) -> [u8; 32] {
    let mut name = [number; 32];
    name[0] = number.wrapping_mul(37);
    name
}

fn content(seed: u8, length: usize) -> Vec<u8> {
    (0..length).map(|at| seed ^ at as u8).collect()
}

fn open(disks: &[MemDisk]) -> Vault<MemDisk> {
    Vault::on_disks(disks.to_vec(), u64::MAX).expect("sound disks")
}

/// All objects of a vault. Checks each read.
fn all(vault: &Vault<impl Disk>) -> Model {
    let listed: Vec<([u8; 32], u64)> = vault.inventory(None).map(Result::unwrap).collect();
    assert!(listed.is_sorted());
    let read = |(name, length): ([u8; 32], u64)| {
        let bytes = vault.get(&name).unwrap().expect("it is listed");
        assert_eq!(bytes.len() as u64, length);
        (name, bytes)
    };
    listed.into_iter().map(read).collect()
}

fn blocks(model: &Model) -> u64 {
    model.values().map(|bytes| (bytes.len() as u64 + 32).div_ceil(4096) * 4096).sum()
}

fn folder(test: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(test);
    let _ = fs::remove_dir_all(&folder);
    folder
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// STORE-36: after a power cut, each object is as it was last acknowledged, or as the
    /// interrupted call would have left it.
    #[test]
    fn acknowledged_objects_survive_a_power_cut(
        script in prop::collection::vec((0..10u8, any::<u8>(), 0..3000usize), 1..20), cut in 0..80u64, seed: u64,
    ) {
        let disks = vec![MemDisk::new(); 1];
        let mut vault = open(&disks);
        disks[0].cut_power_after(cut);
        let mut model = Model::new();
        let mut after = None;
        for (number, byte, length) in script {
            let mut next = model.clone();
            let done = if byte < 64 {
                next.remove(&name(number));
                vault.remove(&name(number)).map(drop)
            } else {
                next.insert(name(number), content(byte, length));
                vault.put(&name(number), &content(byte, length))
            };
            if done.is_err() {
                after = Some(next);
                break;
            }
            model = next;
        }
        drop(vault);
        let found = open(&[disks[0].crash(seed)]);
        let objects = all(&found);
        prop_assert!(objects == model || after.as_ref() == Some(&objects));
        prop_assert_eq!(found.used(), blocks(&objects));
    }

    /// STORE-36.
    #[test]
    fn a_vault_agrees_with_a_model_and_never_exceeds_its_room(
        script in prop::collection::vec((0..12u8, any::<u8>(), 0..9000usize), 1..60), page in 1..5usize,
    ) {
        let disks: Vec<MemDisk> = (0..4).map(|_| MemDisk::new()).collect();
        let mut vault = open(&disks);
        let room = 40 << 10;
        vault.set_room(room);
        let mut model = Model::new();
        for (number, byte, length) in script {
            if byte < 64 {
                let removed = vault.remove(&name(number)).unwrap();
                prop_assert_eq!(removed, model.remove(&name(number)).is_some());
            } else {
                let mut next = model.clone();
                next.insert(name(number), content(byte, length));
                let bytes = content(byte, length);
                let put = vault.put_parts(&name(number), &bytes.chunks(1000 * page).collect::<Vec<_>>());
                if blocks(&next) <= room {
                    prop_assert_eq!(put, Ok(()));
                    model = next;
                } else {
                    let needed = blocks(&next) - blocks(&model);
                    prop_assert_eq!(put, Err(VaultError::Full { needed, free: room - blocks(&model) }));
                }
            }
            prop_assert_eq!(vault.used(), blocks(&model));
        }
        prop_assert_eq!(&all(&vault), &model);
        let (mut paged, mut last) = (Vec::new(), None);
        while let Some(end) = {
            let names: Vec<_> = vault.inventory(last).take(page).map(|object| object.unwrap().0).collect();
            paged.extend_from_slice(&names);
            names.last().copied()
        } {
            last = Some(end);
        }
        prop_assert_eq!(paged, model.keys().copied().collect::<Vec<_>>());
        drop(vault);
        prop_assert_eq!(open(&disks).used(), blocks(&model));
    }

    /// STORE-35.
    #[test]
    fn damage_is_found_and_named(length in 0..5000usize, bit in any::<prop::sample::Index>()) {
        let disk = MemDisk::new();
        let mut vault = open(std::slice::from_ref(&disk));
        vault.put(&name(1), &content(1, length)).unwrap();
        vault.put(&name(2), b"sound").unwrap();
        let file = disk.names().unwrap().into_iter().find(|file| file.starts_with("25")).unwrap();
        prop_assert!(disk.flip_bit(&file, bit.index((length + 32) * 8) as u64));
        prop_assert_eq!(vault.get(&name(1)), Err(VaultError::Damaged(name(1))));
        prop_assert_eq!(vault.get(&name(2)).unwrap().unwrap(), b"sound");
        vault.put(&name(1), b"restored").unwrap();
        prop_assert_eq!(vault.get(&name(1)).unwrap().unwrap(), b"restored");
    }
}

/// STORE-35.
#[test]
fn a_file_that_is_cut_or_has_another_name_is_damaged() {
    let folder = folder("vault-damage");
    let mut vault = Vault::open(&folder, 1 << 20).unwrap();
    vault.put(&[7; 32], &[1; 100]).unwrap();
    let file = folder.join("07").join("07".repeat(32));
    fs::copy(&file, folder.join("09").join("09".repeat(32))).unwrap();
    assert_eq!(vault.get(&[9; 32]), Err(VaultError::Damaged([9; 32])));
    // The last file is a sparse file of 1 TiB. The vault must not allocate memory for it.
    for length in [131, 31, 0, 1 << 40] {
        fs::OpenOptions::new().write(true).open(&file).unwrap().set_len(length).unwrap();
        assert_eq!(vault.get(&[7; 32]), Err(VaultError::Damaged([7; 32])), "{length}");
    }
    let shown = VaultError::Damaged([7; 32]).to_string();
    assert_eq!(shown, format!("the object {} is damaged: restore it from others", "07".repeat(32)));
}

#[test]
fn a_vault_directory_is_durable_and_has_one_user() {
    let folder = folder("vault-directory");
    let mut vault = Vault::open(&folder, 1 << 20).unwrap();
    let objects: Model =
        (0..50).map(|number| (name(number), content(number, usize::from(number) * 99))).collect();
    objects.iter().for_each(|(name, bytes)| vault.put(name, bytes).unwrap());
    assert_eq!(Vault::open(&folder, 1 << 20).unwrap_err(), VaultError::Locked);
    drop(vault);

    // Other files are ignored, and so is an unfinished one.
    for stranger in ["notes.txt", "unfinished", &"0A".repeat(32), &"0b".repeat(32)] {
        fs::write(folder.join("0a").join(stranger), b"a stranger").unwrap();
    }
    let vault = Vault::open(&folder, 1 << 20).unwrap();
    assert_eq!(all(&vault), objects);
    assert_eq!(vault.used(), blocks(&objects));
    assert!(!folder.join("0a/unfinished").exists());
    assert_eq!(vault.get(&[1; 32]), Ok(None), "what is asked for and absent");
    assert!(!folder.join("01").join("01".repeat(32)).exists(), "asking must not make a file");
}

#[test]
fn a_range_must_be_within_the_object() {
    let mut vault = open(&[MemDisk::new()]);
    vault.put(&name(1), b"0123456789").unwrap();
    assert_eq!(vault.read(&name(1), 3, 4).unwrap().unwrap(), b"3456");
    assert_eq!(vault.read(&name(1), 10, 0).unwrap().unwrap(), b"");
    assert_eq!(vault.read(&name(1), 3, 8), Err(VaultError::OutOfRange), "the check is not content");
    assert_eq!(vault.read(&name(1), u32::MAX, u32::MAX), Err(VaultError::OutOfRange));
    assert_eq!(vault.read(&name(2), 0, 1), Ok(None));
}

/// STORE-35.
#[test]
fn the_longest_object_is_taken_and_a_longer_one_refused() {
    let mut vault = open(&[MemDisk::new()]);
    let mut bytes = vec![5; MAX_OBJECT];
    vault.put(&name(1), &bytes).unwrap();
    assert!(vault.get(&name(1)).unwrap().unwrap() == bytes);
    bytes.push(5);
    assert_eq!(vault.put(&name(1), &bytes), Err(VaultError::TooLong));
}

/// STORE-36.
#[test]
fn a_disk_that_fails_or_is_full_loses_nothing() {
    let disk = MemDisk::new();
    let mut vault = open(std::slice::from_ref(&disk));
    vault.put(&name(1), &[1; 5000]).unwrap();
    disk.set_capacity(Some(8000));
    assert_eq!(vault.put(&name(2), &[2; 5000]), Err(VaultError::DiskFull));
    disk.set_capacity(None);
    disk.fail_sync(true);
    assert!(matches!(vault.put(&name(1), &[3; 5000]), Err(VaultError::Failed(_))));
    disk.fail_sync(false);
    assert_eq!(all(&vault), Model::from([(name(1), vec![1; 5000])]));
    vault.put(&name(2), &[2; 5000]).unwrap();
    assert_eq!(vault.used(), 2 * 8192);
}

#[test]
fn a_vault_that_is_only_read_needs_no_lock_and_changes_nothing() {
    let (dir, missing) = (folder("read-only"), Some(VaultError::Failed(std::io::ErrorKind::NotFound)));
    fs::create_dir_all(dir.join("01")).unwrap();
    assert_eq!(Vault::open_read_only(&dir).err(), missing, "any disk may have a directory of that name");
    let mut vault = Vault::open(&dir, 0).unwrap();
    assert!(matches!(vault.put(&name(1), b"shard"), Err(VaultError::Full { .. })));
    vault.put_beyond_room(&name(1), b"page").unwrap();
    // A copy may lack the empty directories.
    fs::remove_dir(dir.join("ff")).unwrap();
    let mut reader = Vault::open_read_only(&dir).unwrap();
    assert!(reader.remove(&name(1)).is_err() && reader.put_beyond_room(&name(1), b"other").is_err());
    assert_eq!(reader.get(&name(1)), Ok(Some(b"page".to_vec())));
}
