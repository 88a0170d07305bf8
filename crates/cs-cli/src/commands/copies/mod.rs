//! The commands that ask about copies: `cosync safe` and `cosync revoke`.

mod revoke;

use std::time::{Duration, Instant};

use cs_proto::api::{
    Call, CheckProgress, CheckQuery, Checked, CopiesQuery, Problem, ProblemCode, Reply, Request, Response,
    Safety, Space,
};
use cs_proto::build;

pub(crate) use revoke::{Haste, check_copies};

use crate::client::{Client, spaces};
use crate::commands::args::Safe;
use crate::text::live::{self, Live};
use crate::text::words::{self, count, size};

/// Runs `cosync safe`.
pub(crate) async fn safe(client: &Client, asked: Safe) -> Result<(), Problem> {
    let (space, path) = (asked.space.space, asked.path.filter(|path| !path.is_empty()));
    let scan = Request::Scan { space: space.clone() };
    // The next request reports what is wrong with the space or its folder.
    let _ = live::patiently(client.out, "scanning the folder", client.line().ask(scan)).await;
    let within_s = asked.within.map(|within| within.as_secs());
    let copies = build!(CopiesQuery {
        space: space.clone(),
        path: path.clone(),
        each: asked.each,
        within_s,
        keepers_only: asked.backup
    });
    let sample_ppm = asked.sample.or(asked.verify.then_some(CheckQuery::ALL)).unwrap_or(0);
    let safety = check(client, build!(CheckQuery { copies, sample_ppm })).await?;
    if let (Safety { files: 0, unchecked: None, .. }, Some(path)) = (&safety, path) {
        return Err(Problem::new(
            ProblemCode::NotFound,
            format!("There is no file at `{path}`."),
            "`cosync ls` lists what there is.",
        ));
    }
    super::status::note_risks(client, space.as_deref(), &safety).await;
    let verdict = if asked.backup { backup_verdict(&safety) } else { Ok(()) }
        .and_then(|()| verdict(&safety, sample_ppm > 0));
    if safety.files == 0
        && !client.out.is_json()
        && let Ok(Space { keeps: Some(keeps), .. }) = spaces::find_space(client, space.as_deref()).await
    {
        client.out.text(&format!(
            "This machine is a keeper. It stores {} of this space, and may use {}.\n\
             It cannot read the files. To check them, run `cosync safe --backup` on a device.\n",
            size(keeps.used),
            size(keeps.room)
        ))?;
    } else {
        client.out.reply(&Reply::Safe(safety))?;
    }
    verdict
}

/// Runs a check to its end, and returns its report.
async fn check(client: &Client, query: CheckQuery) -> Result<Safety, Problem> {
    let mut answer = client.call(Call::Check(query.clone())).await;
    if let (Err(Problem { code: ProblemCode::Usage, .. }), 0, None) =
        (&answer, query.sample_ppm, query.copies.within_s)
    {
        // A node of an older version knows only these two.
        let CopiesQuery { space, path, each, .. } = query.copies;
        let request = if each { Request::SafeEach { space, path } } else { Request::Safe { space, path } };
        answer = client.call(request.into()).await;
    }
    let mut waiting = Waiting::new(client);
    loop {
        match answer? {
            Response::Check(CheckProgress { safety: Some(safety), .. }) => return Ok(*safety),
            Response::Check(CheckProgress { ticket, members, .. }) => {
                waiting.pause(&progress(&members)).await;
                answer = client.call(Call::ContinueCheck(ticket)).await;
            }
            other => {
                let Some(Reply::Safe(safety)) = other.into_reply() else {
                    let hint = "Restart cosync, and try again.";
                    return Err(Problem::new(ProblemCode::Failed, "cosync sent no report.", hint));
                };
                return Ok(safety);
            }
        }
    }
}

fn progress(members: &[Checked]) -> String {
    let member = |it: &Checked| format!("{} {}%", words::called(it.name.as_deref(), &it.node), it.percent);
    let open: Vec<String> = members.iter().filter(|it| it.percent < 100).map(member).collect();
    match members.iter().map(|it| it.bytes).sum() {
        _ if open.is_empty() => "waiting for the keepers to confirm the files".to_owned(),
        0 => format!("checking {}", open.join(", ")),
        bytes => format!("checking {}; {} proved", open.join(", "), size(bytes)),
    }
}

/// The pauses between the questions about long work, and the line that shows its progress.
struct Waiting {
    live: Live,
    began: Instant,
    show_at: Duration,
}

impl Waiting {
    fn new(client: &Client) -> Self {
        Self { live: Live::new(client.out), began: Instant::now(), show_at: Duration::from_secs(1) }
    }

    /// Waits a tenth of the time so far, so that short work ends without a delay.
    async fn pause(&mut self, progress: &str) {
        let waited = self.began.elapsed();
        if waited >= self.show_at {
            self.live.show(progress);
            // Without a terminal, each text takes a line.
            self.show_at = if self.live.bar().is_some() { waited } else { waited + Duration::from_secs(5) };
        }
        tokio::time::sleep((waited / 10).clamp(Duration::from_millis(5), Duration::from_millis(250))).await;
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.live.clear();
    }
}

fn old_versions_verdict(safety: &Safety) -> Result<(), Problem> {
    let lacking = safety.backups.iter().find_map(|it| Some((it, it.lacking_example.as_ref()?)));
    let Some((backup, path)) = lacking else { return Ok(()) };
    let versions = count(backup.lacking_versions, "old version", "old versions");
    Err(Problem::new(
        ProblemCode::Failed,
        format!("{} lacks {versions}, such as one of `{path}`. It has all present files.", backup.name),
        "Connect the other backups and devices, which send what they have, and check again in a few minutes. \
         What none of them has fails each check until its retention ends: see `cosync policy`.",
    ))
}

fn backup_verdict(safety: &Safety) -> Result<(), Problem> {
    let why = safety.why_not_backed_up.clone().unwrap_or_default();
    let (what, hint) = match safety.not_backed_up {
        Some(0) if !why.is_empty() => ("One of the backups cannot be used.".to_owned(), why),
        Some(files @ 1..) if files == safety.backup_unknown => ("No backup is in reach.".to_owned(), why),
        Some(0) => {
            let Some((name, path)) = safety.incomplete_moments.first_key_value() else {
                return old_versions_verdict(safety);
            };
            let hint = "Connect all backups at once, so that they fill each other. Or run this on a device that \
                        has that version. If none has it, `cosync policy release` gives the snapshot up.";
            (format!("The keepers lack `{path}` as it is in the snapshot `{name}`."), hint.to_owned())
        }
        Some(files) => (format!("{} not backed up.", count(files, "file is", "files are")), why),
        None if safety.keepers.is_empty() => (
            "This space has no backup.".to_owned(),
            "`cosync attach` adds a disk or a bucket, and `cosync invite --keeper` adds a keeper.".to_owned(),
        ),
        None => return Err(cs_client::other_version()),
    };
    Err(Problem::new(ProblemCode::Failed, what, hint))
}

/// Returns why the command fails, if it does.
fn verdict(safety: &Safety, is_verified: bool) -> Result<(), Problem> {
    let (what, hint) = if let Some(why) = &safety.unchecked {
        (
            format!("The folder could not be checked for new files. {why}"),
            "`cosync status` shows when it works again.",
        )
    } else if safety.only_here > 0 {
        let are_keepers_ready = safety.keepers.iter().any(|it| it.connected && !it.distrusted && !it.full);
        let hint = if safety.warning.is_some() || safety.no_room.is_some() {
            "The report says why other copies do not count, and what to do."
        } else if are_keepers_ready {
            "Keepers may still be getting them, so try again soon. Solve what `cosync status` reports."
        } else {
            "Solve what `cosync status` reports. Connect another device, or add a keeper: `cosync invite --keeper`."
        };
        (format!("{} may be only on this device.", count(safety.only_here, "file", "files")), hint)
    } else if !safety.is_safe() {
        (
            format!("No device is known to have {}.", count(safety.unaccounted, "file", "files")),
            "`cosync ls` marks what is not here or in conflict. Connect a device that has it.",
        )
    } else if safety.old_versions_lacking > 0 && safety.checked.iter().any(|it| it.damaged && it.is_keeper) {
        (
            format!(
                "The backup was damaged, and lacks {}.",
                count(safety.old_versions_lacking, "old version", "old versions")
            ),
            "Check the disks that the report names. A device that still has these versions sends them again.",
        )
    } else if is_verified && safety.checked.iter().any(|member| member.damaged) {
        (
            "Some copies were damaged or missing. Each file has another copy that counts.".to_owned(),
            "Check the disks that the report names. Run this again in a few minutes, to see the repair.",
        )
    } else {
        return Ok(());
    };
    Err(Problem::new(ProblemCode::Failed, what, hint))
}
