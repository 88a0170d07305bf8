//! The files that are synced or stored.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use cs_tests::bench::Failure;
use cs_tests::real::fill;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::cases::Bench;

#[derive(Clone, Copy)]
pub(crate) enum Input {
    /// One file with this many random bytes.
    Random(u64),
    /// The log of a web server, with this many bytes.
    Log(u64),
    /// Files of random bytes, in a hundred directories.
    Small { files: u64, bytes: u64 },
    /// The first files of the unpacked crates in cargo's registry.
    Crates { files: u64 },
}

impl Input {
    /// Writes the files to a new directory. Returns it, and the number of files.
    pub(crate) fn write(self, bench: &Bench) -> Result<(PathBuf, u64), Failure> {
        let dir = bench.fresh("from")?;
        match self {
            Self::Random(bytes) => fill(&dir.join("large.bin"), bytes, 1)?,
            Self::Log(bytes) => write_log(&dir.join("access.log"), bytes)?,
            Self::Small { files, bytes } => {
                for number in 0..files {
                    let dir = dir.join(format!("{:02}", number % 100));
                    fs::create_dir_all(&dir)?;
                    fill(&dir.join(format!("{number}.bin")), bytes, number)?;
                }
            }
            Self::Crates { files } => copy_crates(&dir, files)?,
        }
        let files = files_below(&dir)?.len() as u64;
        Ok((dir, files))
    }
}

/// Writes files of 1.8 kB on average, 12 in each directory of five levels. Three in five are text.
pub(crate) fn write_tree(top: &Path, files: u64) -> io::Result<Vec<PathBuf>> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut word = |length| String::from_iter((0..length).map(|_| rng.random_range('a'..='p')));
    let words = Vec::from_iter((0..4_000).map(|at| word(3 + at % 7)));
    let write = |number: usize| {
        let levels = [12_000, 1_200, 120, 12]
            .map(|size| format!("{}-{}", words[number / size % 4_000], number / size));
        let (dir, bytes) = (top.join(levels.join("/")), 2_f64.powf(rng.random_range(7.0..12.9)) as usize);
        let mut word = || words[rng.random_range(0..words.len())].as_str();
        let name = format!("{}_{}_{number}", word(), word());
        let (extension, content) = match number % 5 < 3 {
            true => ("md", Vec::from_iter((0..bytes / 7).map(|_| word())).join(" ").into_bytes()),
            false => ("jpg", (0..bytes).map(|_| rng.random()).collect()),
        };
        let path = dir.join(name).with_extension(extension);
        fs::create_dir_all(&dir).and_then(|()| fs::write(&path, content)).map(|()| path)
    };
    (0..files as usize).map(write).collect()
}

fn write_log(path: &Path, bytes: u64) -> io::Result<()> {
    let (mut file, mut rng) = (BufWriter::new(File::create(path)?), ChaCha8Rng::seed_from_u64(1));
    let mut written = 0;
    for minute in (0..60).cycle() {
        let [second, item, length] = [60, 9_999, 99_999].map(|end: u32| rng.random_range(0..end));
        let time = format!("2026-12-01T10:{minute:02}:{second:02}");
        let line = format!("{time} GET /shop/item/{item} 200 {length} cache=hit region=west\n");
        file.write_all(line.as_bytes())?;
        written += line.len() as u64;
        if written >= bytes {
            break;
        }
    }
    file.flush()
}

fn copy_crates(to: &Path, files: u64) -> Result<(), Failure> {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo")));
    let registry = home.unwrap_or_default().join("registry/src");
    let all = files_below(&registry).map_err(|_| Failure::new("cargo's registry has no unpacked crates"))?;
    // cosync leaves out some files by default, such as those of editors.
    let is_source = |file: &&PathBuf| {
        file.extension().is_some_and(|it| ["rs", "c", "h", "md", "toml"].map(AsRef::as_ref).contains(&it))
    };
    for file in all.iter().filter(is_source).take(files as usize) {
        let target = to.join(file);
        fs::create_dir_all(target.parent().unwrap_or(to))?;
        fs::copy(registry.join(file), target)?;
    }
    Ok(())
}

/// Returns the regular files below a directory as relative paths, sorted.
pub(crate) fn files_below(root: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut dirs, mut files) = (vec![PathBuf::new()], Vec::new());
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(root.join(&dir))? {
            let entry = entry?;
            match entry.file_type()? {
                kind if kind.is_dir() => dirs.push(dir.join(entry.file_name())),
                kind if kind.is_file() => files.push(dir.join(entry.file_name())),
                _ => {}
            }
        }
    }
    files.sort();
    Ok(files)
}
