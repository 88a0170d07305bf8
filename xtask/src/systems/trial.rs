//! The trial of a packaged program: it syncs with a native node through edits, renames, a kill and
//! a conflict. After each step, both folders must hold exactly the expected files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use super::device::{Device, LONG_PATIENCE, PATIENCE, Program, UP, until};
use super::{emptied, failure, write};
use crate::workspace::{cargo, string};
use crate::{Failure, process};

/// The places in `Trial::devices`.
const NATIVE: usize = 0;
const PACKAGED: usize = 1;

/// Content by path, with `/`.
type Files = BTreeMap<String, Vec<u8>>;

type Step<'a> = (&'static str, fn(&mut Trial<'a>) -> Result<(), Failure>);

struct Trial<'a> {
    devices: [Device<'a>; 2],
    expected: Files,
}

/// Runs the trial in `dir`, which it empties first.
pub(super) fn sync(
    dir: &Path,
    native: &Program,
    packaged: &Program,
    with_large_file: bool,
) -> Result<(), Failure> {
    emptied(dir)?;
    let devices = [Device::new(native, dir.join("native"))?, Device::new(packaged, dir.join("packaged"))?];
    let mut trial = Trial { devices, expected: Files::new() };
    let mut steps: Vec<Step<'_>> = vec![
        ("joining", Trial::join),
        ("edits and deletions", Trial::edit),
        ("renames", Trial::rename_both_ways),
        ("a kill and a conflict", Trial::kill_and_conflict),
    ];
    if with_large_file {
        steps.push(("a sparse file above 4 GiB", Trial::large_file));
    }
    for (what, step) in steps {
        let began = Instant::now();
        let done = step(&mut trial).and_then(|()| trial.settle());
        done.map_err(|why| Failure::new(format!("the trial failed at {what}: {why}")))?;
        println!("trial: {what}: ok in {:.0} s", began.elapsed().as_secs_f64());
    }
    trial.devices.iter_mut().try_for_each(Device::stop)
}

/// Ends a node by Ctrl-C. Then starts it in the background, and fetches its page. `with_login` also
/// installs and removes the start at login, which must not change this machine: under Wine.
pub(super) fn background(dir: &Path, packaged: &Program, with_login: bool) -> Result<(), Failure> {
    let mut device = Device::new(packaged, dir.join("background"))?;
    device.start()?;
    device.interrupt()?;
    device.ask(&[&UP[..], &["--detach"]].concat())?;
    let used = device.ask(&["web"]).and_then(|web| fetch_page(&string(&web["url"]))).and_then(|()| {
        let commands: &[&[&str]] = if with_login { &[&["service", "install"], &["status"]] } else { &[] };
        commands.iter().try_for_each(|command| device.ask(command).map(drop))
    });
    let stopped = device.ask(if with_login && used.is_ok() { &["service", "remove"] } else { &["down"] });
    used.and(stopped)?;
    println!("trial: Ctrl-C, the background and the page: ok");
    Ok(())
}

fn fetch_page(url: &str) -> Result<(), Failure> {
    let (host, mut page) = (url.split('/').nth(2).unwrap_or_default(), String::new());
    let fetched = TcpStream::connect(host).and_then(|mut stream| {
        stream.set_read_timeout(Some(PATIENCE))?;
        write!(stream, "GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")?;
        stream.read_to_string(&mut page)
    });
    match fetched.is_ok() && page.starts_with("HTTP/1.1 200") && page.contains("<html") {
        true => Ok(()),
        false => Err(Failure::new(format!("{host} does not serve the page: {fetched:?}\n{page}"))),
    }
}

/// Runs `cosync demo`.
pub(super) fn demo(dir: &Path, packaged: &Program) -> Result<(), Failure> {
    Device::new(packaged, dir.join("demo"))?.ask_within(LONG_PATIENCE, &["demo"])?;
    println!("trial: demo: ok");
    Ok(())
}

/// Runs the test that imitates Android with this program. Without root, it reports that it is skipped.
pub(super) fn android(packaged: &Program) -> Result<(), Failure> {
    let test = ["test", "--workspace", "--test", "net", "under_the_limits_of_android"];
    process::must(cargo().args(test).env("COSYNC_BIN", &packaged.path))
}

impl Trial<'_> {
    fn join(&mut self) -> Result<(), Failure> {
        for name in ["first.txt", "second.txt", "third.txt", "fourth.txt", "Grüße 日本/deep/note.txt"] {
            self.write(NATIVE, name, format!("{name}\n"))?;
        }
        self.write(NATIVE, "photos/one.raw", noise(1, 1 << 20))?;
        self.write(NATIVE, "empty", "")?;
        self.devices.iter_mut().try_for_each(Device::start)?;
        let invited = self.devices[NATIVE].ask(&["share", Device::FOLDER, "--no-wait"])?;
        let invitation = string(&invited["invitation"]);
        let limit = format!("--timeout={}s", PATIENCE.as_secs() - 20);
        self.devices[PACKAGED].ask(&["join", &invitation, Device::FOLDER, "--no-wait", &limit]).map(drop)
    }

    fn edit(&mut self) -> Result<(), Failure> {
        self.write(NATIVE, "first.txt", "edited on the native device\n")?;
        self.write(PACKAGED, "second.txt", "edited on the packaged device\r\n")?;
        self.write(PACKAGED, "new/two.raw", noise(2, 1 << 20))?;
        self.remove(NATIVE, "third.txt")?;
        self.remove(PACKAGED, "fourth.txt")
    }

    fn rename_both_ways(&mut self) -> Result<(), Failure> {
        self.rename(NATIVE, "second.txt", "2.txt")?;
        self.rename(NATIVE, "new", "newer")?;
        self.rename(PACKAGED, "first.txt", "1.txt")?;
        self.rename(PACKAGED, "photos", "pictures")
    }

    /// Kills the packaged node once a transfer to it has begun. Both change one line before it
    /// starts again, and it decides the conflict.
    fn kill_and_conflict(&mut self) -> Result<(), Failure> {
        let sent = self.devices[NATIVE].space()?["bytes_sent"].as_u64();
        self.write(NATIVE, "film.raw", noise(3, 16 << 20))?;
        self.wait_for_count(NATIVE, "bytes_sent", |now| Some(now) > sent)?;
        self.devices[PACKAGED].kill();
        self.write(NATIVE, "1.txt", "this line loses\n")?;
        self.write(PACKAGED, "1.txt", "this line is kept\n")?;
        self.write(PACKAGED, "Grüße 日本/deep/note.txt", "edited while no node ran\n")?;
        self.devices[PACKAGED].start()?;
        for device in [NATIVE, PACKAGED] {
            self.wait_for_count(device, "conflicts", |count| count == 1)?;
        }
        self.devices[PACKAGED].ask(&["conflicts", "resolve", "--all", "--keep", "mine"])?;
        self.wait_for_count(NATIVE, "conflicts", |count| count == 0)
    }

    /// Sends a large file to the packaged device, which then appends to it. Marks around 2 and 4 GiB
    /// show an offset that was cut to 32 bits.
    fn large_file(&mut self) -> Result<(), Failure> {
        const MARK_BYTES: usize = 100_000;
        let paths = self.devices.each_ref().map(|device| device.folder().join("disk.img"));
        let mark = |path: &Path, offset: u64| {
            let mut file = File::options().create(true).truncate(false).write(true).open(path)?;
            file.seek(SeekFrom::Start(offset))?;
            file.write_all(&noise(offset, MARK_BYTES))
        };
        // It is written outside the folder, so that only one version is sent.
        let draft = self.devices[NATIVE].folder().with_extension("img");
        let offsets = [0, (1 << 31) - 1000, (1 << 32) - 1000, (1 << 32) + (1 << 20)];
        offsets.into_iter().try_for_each(|offset| mark(&draft, offset)).map_err(failure(&draft))?;
        fs::rename(&draft, &paths[NATIVE]).map_err(failure(&draft))?;
        arrives(&paths[NATIVE], &paths[PACKAGED])?;
        mark(&paths[PACKAGED], (1 << 32) + (2 << 20)).map_err(failure(&paths[PACKAGED]))?;
        arrives(&paths[PACKAGED], &paths[NATIVE])?;
        paths.iter().try_for_each(|path| fs::remove_file(path).map_err(failure(path)))
    }

    fn write(&mut self, device: usize, path: &str, content: impl Into<Vec<u8>>) -> Result<(), Failure> {
        let content = content.into();
        write(&self.devices[device].folder().join(path), &content)?;
        self.expected.insert(path.to_owned(), content);
        Ok(())
    }

    fn remove(&mut self, device: usize, path: &str) -> Result<(), Failure> {
        self.expected.remove(path);
        let path = self.devices[device].folder().join(path);
        fs::remove_file(&path).map_err(failure(&path))
    }

    /// Renames a file or a directory.
    fn rename(&mut self, device: usize, from: &str, to: &str) -> Result<(), Failure> {
        let moved =
            |path: String| if Path::new(&path).starts_with(from) { path.replacen(from, to, 1) } else { path };
        self.expected =
            std::mem::take(&mut self.expected).into_iter().map(|(path, it)| (moved(path), it)).collect();
        let folder = self.devices[device].folder();
        fs::rename(folder.join(from), folder.join(to)).map_err(failure(&folder))
    }

    /// Waits until a number that `status` reports about the space meets a condition.
    fn wait_for_count(
        &self,
        device: usize,
        field: &str,
        is_met: impl Fn(u64) -> bool,
    ) -> Result<(), Failure> {
        until(PATIENCE, || match self.devices[device].space() {
            Ok(space) if space[field].as_u64().is_some_and(&is_met) => Ok(Ok(())),
            Ok(space) => Err(format!("`{field}` is not as expected in {space}")),
            Err(failure) => Ok(Err(failure)),
        })?
    }

    /// Waits until both folders hold the expected files, and no others.
    fn settle(&self) -> Result<(), Failure> {
        until(PATIENCE, || self.devices.iter().try_for_each(|device| holds(&device.folder(), &self.expected)))
    }
}

/// Fails with the first difference between a folder and the expected files.
fn holds(folder: &Path, expected: &Files) -> Result<(), String> {
    let mut found = Files::new();
    read_files(folder, "", &mut found).map_err(|error| format!("{}: {error}", folder.display()))?;
    let Some(path) = expected.keys().chain(found.keys()).find(|path| expected.get(*path) != found.get(*path))
    else {
        return Ok(());
    };
    let what = match (expected.contains_key(path), found.contains_key(path)) {
        (true, true) => "has other content",
        (true, false) => "is missing",
        (false, _) => "should not exist",
    };
    Err(format!("{} {what}", folder.join(path).display()))
}

fn read_files(dir: &Path, prefix: &str, found: &mut Files) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let path = format!("{prefix}{}", entry.file_name().display());
        if !entry.file_type()?.is_dir() {
            found.insert(path, fs::read(entry.path())?);
        } else if path != ".cosync" {
            read_files(&entry.path(), &format!("{path}/"), found)?;
        }
    }
    Ok(())
}

/// Waits until a large file has the size of its source, and then compares them. A node puts only
/// complete files in place.
fn arrives(from: &Path, to: &Path) -> Result<(), Failure> {
    let size = from.metadata().map_err(failure(from))?.len();
    until(LONG_PATIENCE, || match to.metadata() {
        Ok(found) if found.len() == size => Ok(()),
        _ => Err(format!("{} does not have {size} bytes", to.display())),
    })?;
    process::must(Command::new("cmp").arg(from).arg(to))
}

/// Returns bytes that do not compress. Equal seeds give equal bytes.
fn noise(seed: u64, count: usize) -> Vec<u8> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(next(&seed), next).map(|state| (state >> 56) as u8).take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_difference_from_the_expected_files_is_named() {
        let folder = std::env::temp_dir().join(format!("cs-trial-{}", std::process::id()));
        emptied(&folder).unwrap();
        write(&folder.join("dir/file"), "one").unwrap();
        write(&folder.join(".cosync/index"), "").unwrap();
        let found = |expected: &[(&str, &str)]| {
            let expected = expected.iter().map(|&(path, text)| (path.to_owned(), text.into())).collect();
            holds(&folder, &expected).map_err(|why| why.replace(&folder.display().to_string(), ""))
        };
        assert_eq!(found(&[("dir/file", "one")]), Ok(()));
        assert_eq!(found(&[("dir/file", "two")]), Err("/dir/file has other content".into()));
        assert_eq!(found(&[("dir/file", "one"), ("more", "")]), Err("/more is missing".into()));
        assert_eq!(found(&[]), Err("/dir/file should not exist".into()));
        fs::remove_dir_all(&folder).unwrap();
    }
}
