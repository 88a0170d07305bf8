//! `cosync overwrites`: lists mass overwrites, undoes them, and gives up the versions before them.

use cs_proto::api::{MassOverwrite, OverwritesQuery, Problem, ProblemCode, Space};
use cs_proto::build;

use crate::client::Client;
use crate::commands::args::OverwritesCommand;
use crate::commands::past::{self, Manner};
use crate::text::words::{count, now_ms, safe, when};

/// `status` names this many overwrites of a space, the newest ones.
const LINES_MAX: usize = 3;

pub(crate) async fn run(
    client: &Client,
    space: Option<String>,
    command: Option<OverwritesCommand>,
) -> Result<(), Problem> {
    let accept = command == Some(OverwritesCommand::Accept);
    let overwrites = client.query(build!(OverwritesQuery { space, accept })).await?.overwrites;
    if let Some(OverwritesCommand::Undo { time, yes, dry_run }) = command {
        let distance = |mass: &&MassOverwrite| mass.before_unix_ms.abs_diff(time.unwrap_or(u64::MAX));
        let mass = overwrites.iter().min_by_key(distance).ok_or_else(|| {
            let hint = "`cosync restore --at TIME` puts any path back.";
            Problem::new(ProblemCode::NotFound, "This device knows of no mass overwrite.", hint)
        })?;
        return past::undo(client, mass, Manner { yes, dry_run, declines: false }).await;
    }
    let text = if overwrites.is_empty() {
        "This device keeps no versions from before a mass overwrite.\n".to_owned()
    } else if accept {
        let accepted = count(overwrites.len() as u64, "overwrite is", "overwrites are");
        format!("{accepted} accepted. The earlier versions are removed when their disk space is needed.\n")
    } else {
        let end = "The earlier versions stay for 30 days. `cosync overwrites accept` allows removing them earlier.\n";
        overwrites.iter().map(describe).chain([end.to_owned()]).collect()
    };
    client.out.own("overwrites", serde_json::json!({ "overwrites": overwrites }), &text)
}

fn describe(mass: &MassOverwrite) -> String {
    let more = if mass.files > mass.paths.len() as u64 { ", ..." } else { "" };
    let (time, paths) = (when(mass.before_unix_ms, now_ms()), safe(&mass.paths.join(", ")));
    format!("{time}: {}\n  {paths}{more}\n", safe(&mass.to_string()))
}

/// Adds the recent overwrites to the text and the JSON object of a status.
pub(crate) async fn add_to_status(
    client: &Client,
    spaces: &[Space],
    (text, object): (&mut String, &mut serde_json::Value),
) {
    // An older node does not know this request.
    let all = client.query(OverwritesQuery::default()).await.map(|it| it.overwrites).unwrap_or_default();
    for (at, space) in spaces.iter().enumerate() {
        let news: Vec<_> = all.iter().filter(|mass| mass.is_news && mass.space == space.id).collect();
        for mass in news.iter().skip(news.len().saturating_sub(LINES_MAX)) {
            let time = when(mass.before_unix_ms, now_ms());
            text.push_str(&safe(&format!("{}, {time}: {mass}", space.name)));
            text.push('\n');
        }
        if !news.is_empty() {
            object["spaces"][at]["overwrites"] = serde_json::json!(news);
        }
    }
}
