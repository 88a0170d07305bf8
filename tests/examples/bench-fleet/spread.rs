//! Measures how a new file gets from a home with a slow uplink to all other devices.

use std::fs;
use std::time::{Duration, Instant};

use cs_tests::bench::Failure;
use cs_tests::internet::Home;
use cs_tests::real::{Traffic, fill};

use crate::network::{Device, Devices};
use crate::progress;
use crate::rows::{Figures, Row};

pub(crate) const LARGE_FILE: &str = "film.bin";

/// The bytes of the file.
const SIZE: u64 = 20_000_000;

/// Sets the rows `copies`, `time` and `office`. `rate` is the author's uplink in bytes a second.
pub(crate) fn measure(devices: &Devices<'_>, rate: u64, figures: &mut Figures) -> Result<(), Failure> {
    let upload_s = SIZE as f64 / rate as f64;
    let (author, office) = (devices.author(), devices.inviter().site);
    // The author's own interface would also count the packets that its router drops.
    let read = || Ok::<_, Failure>([uplink(author.site)?.sent, uplink(office)?.received]);
    author.site.limit_upload(rate);
    let draft = author.folder.with_extension("new");
    fill(&draft, SIZE, 1)?;
    let content = fs::read(&draft)?;
    progress::report("spreading a file");
    let (before, begun) = (read()?, Instant::now());
    fs::rename(draft, author.folder.join(LARGE_FILE))?;
    wait_for_all(&devices.all, upload_s)?;
    let (elapsed_s, after) = (begun.elapsed().as_secs_f64(), read()?);
    for device in &devices.all {
        if fs::read(device.folder.join(LARGE_FILE))? != content {
            return Err(Failure::new(format!("device {} has a wrong {LARGE_FILE}", device.number)));
        }
    }
    let [uploaded, downloaded] = [0, 1].map(|at| (after[at] - before[at]) as f64 / SIZE as f64);
    figures.set(Row::Copies, uploaded);
    figures.set(Row::Time, elapsed_s / upload_s);
    figures.set(Row::Office, downloaded);
    Ok(())
}

fn uplink(site: &Home) -> Result<Traffic, Failure> {
    site.router().traffic("wan").ok_or_else(|| Failure::new("a router has no uplink"))
}

/// Waits at most twice as long as the author needs to upload a copy for each device.
fn wait_for_all(devices: &[Device<'_>], upload_s: f64) -> Result<(), Failure> {
    let limit = Duration::from_secs_f64(2.0 * upload_s * devices.len() as f64);
    progress::wait(limit, || {
        let lacking = devices.iter().filter(|device| !device.folder.join(LARGE_FILE).exists()).count();
        (lacking > 0).then(|| format!("{lacking} devices lack {LARGE_FILE}"))
    })
}
