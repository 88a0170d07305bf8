//! Reports the backups of spaces, and names moments.

use cs_proto::api::{Backup, Backups, BackupsQuery, NameMoment, Problem, ProblemCode};
use cs_proto::build;

use crate::base::answer::{Answer, done, not_found, rel_path};
use crate::base::context::Context;
use crate::files::merging::rules;
use crate::history::retention::Schedule;
use crate::node::commands::past::end_of;
use crate::replica::prune_list::DAY;
use crate::space::Space;
use crate::space::spaces::Spaces;

/// The most named moments of a space, and the most bytes of a name.
const MOST_MOMENTS: usize = 1000;
const NAME_MAX: usize = 64;

pub(crate) fn list(cx: &Context, spaces: &mut Spaces, query: &BackupsQuery) -> Result<Backups, Problem> {
    let only = query.is_for_one.then(|| spaces.find(query.space.as_deref())).transpose()?;
    let path =
        query.path.clone().filter(|path| !path.trim_matches('/').is_empty()).map(rel_path).transpose()?;
    let mut backups = Vec::new();
    for space in
        spaces.values_mut().filter(|it| only.is_none_or(|id| id == it.id) && !it.replica.keys.is_empty())
    {
        space.read_rules(cx);
        let moments = space.merging.rules().moments.clone();
        let retention =
            Schedule::new(&space.replica, &moments).of(&space.replica.blind_or_root(path.as_ref())?);
        let lag = space.copies().lag(cx, &space.lag);
        let lost_until = if lag.is_some() {
            space.keepers.complete_since(cx, &space.id)
        } else {
            space.files.complete_since(cx)
        };
        let lost = space.keepers.stores.count_lost();
        let kept_since = cx.unix_ms().saturating_sub((DAY * retention.longest()).as_millis() as u64);
        backups.push(build!(Backup {
            space: space.id.to_string(),
            not_backed_up: lag.as_ref().map(|lag| lag.files),
            on_unplugged_disk: lag.as_ref().map_or(0, |lag| lag.on_unplugged_disk),
            unknown: lag.as_ref().map_or(0, |lag| lag.unknown),
            each: lag.as_ref().map(|lag| space.copies().single_backups(cx, lag)).unwrap_or_default(),
            why: lag.and_then(|lag| space.copies().why_not_backed_up(cx, &lag)),
            retention: retention.to_string(),
            complete_since_unix_ms: lost_until.max(created_ms(space)).max(kept_since),
            unread: (space.replica.sealed.len() + space.replica.waiting.len() + lost) as u64,
            moments,
        }));
    }
    Ok(build!(Backups { backups }))
}

pub(super) fn name(cx: &mut Context, spaces: &mut Spaces, asked: &NameMoment) -> Answer {
    let NameMoment { space, name, unix_ms, .. } = asked;
    let id = spaces.find(space.as_deref())?;
    let space = spaces.get_mut(&id).expect("find returns spaces that are here");
    space.read_rules(cx);
    let moments = &space.merging.rules().moments;
    let refuse = |what: String, hint| Err(Problem::new(ProblemCode::Usage, what, hint));
    match (unix_ms, moments.contains_key(name)) {
        (None, false) => {
            return Err(not_found(format!("No snapshot is called `{name}`."), "`cosync policy` lists them."));
        }
        (Some(_), true) => {
            return refuse(
                format!("A snapshot is called `{name}` already."),
                "Choose another name, or release that one.",
            );
        }
        (Some(_), _)
            if name.trim().is_empty() || name.len() > NAME_MAX || name.contains(char::is_control) =>
        {
            return refuse(format!("A name has 1 to {NAME_MAX} bytes on one line."), "Choose another name.");
        }
        (Some(_), _) if moments.len() >= MOST_MOMENTS => {
            return refuse(
                format!("A space has at most {MOST_MOMENTS} snapshots."),
                "Release some: `cosync policy release NAME`.",
            );
        }
        (Some(unix_ms), _) if *unix_ms < created_ms(space) => {
            return refuse(
                "The space did not exist at that time.".to_owned(),
                "`cosync log` shows the times of changes.",
            );
        }
        _ => {}
    }
    // The hybrid clock is past all changes that have arrived, also if another device's clock is ahead.
    let unix_ms = unix_ms.map(|unix_ms| unix_ms.min(cx.tick() >> 16));
    cx.tick_past(unix_ms.map_or(0, end_of));
    space.change_rules(cx, |value| rules::set_moment(value, name, unix_ms))?;
    space.keepers.renew_now(cx, &space.id);
    done(match unix_ms {
        Some(_) => {
            format!("The files of that snapshot stay until you release it. `--at` takes its name, `{name}`.")
        }
        None => format!("`{name}` is released. Keepers remove what only it has needed after 30 days."),
    })
}

fn created_ms(space: &Space) -> u64 {
    space.replica.members.graph.eras().next().map_or(0, |genesis| genesis.unix_ms)
}
