//! `cosync config` and `cosync id`, which need no running node.

use std::io;
use std::path::Path;

use cs_proto::api::{Problem, ProblemCode};
use serde_json::json;

use crate::client::Client;
use crate::client::launch::problems;
use crate::commands::args::ConfigCommand;
use crate::text::config::edit::{Refused, edit, replace, without_unreadable};
use crate::text::config::{self, Config, KEYS, TEMPLATE};

/// Prints the ID of this device. The first call creates the key.
pub(crate) fn id(client: &Client) -> Result<(), Problem> {
    let unusable = |error: io::Error| {
        let shown = client.home.path().display().to_string();
        problems::problem_of(client, &cs_daemon::StartError::Home(shown, error))
    };
    client.home.create().map_err(unusable)?;
    let id = client.home.secret().map_err(unusable)?.node_id().to_string();
    client.out.own("id", json!({ "node": id }), &format!("{id}\n"))
}

pub(crate) async fn run(client: &Client, command: ConfigCommand) -> Result<(), Problem> {
    let path = client.home.config();
    match command {
        ConfigCommand::Path => {
            let text = format!("{}\n", path.display());
            client.out.own("config-path", json!({ "path": path }), &text)
        }
        ConfigCommand::Get { key } => get(client, &path, key.as_deref()),
        ConfigCommand::Set { key, values } => change(client, &path, &key, Some(&values)).await,
        ConfigCommand::Unset { key } => change(client, &path, &key, None).await,
    }
}

fn get(client: &Client, path: &Path, key: Option<&str>) -> Result<(), Problem> {
    let config = Config::read(path)?;
    let asked: Vec<&str> = match key {
        Some(key) => vec![config::key(key).ok_or_else(|| unknown(key))?],
        None => KEYS.to_vec(),
    };
    let settings: serde_json::Map<String, serde_json::Value> =
        asked.iter().filter_map(|key| Some(((*key).to_owned(), config.get(key)?))).collect();
    let text: String = match (key, settings.values().next()) {
        (Some(_), Some(value)) => format!("{}\n", plain(value)),
        _ => settings.iter().map(|(key, value)| format!("{key} = {value}\n")).collect(),
    };
    client.out.own("config", json!({ "path": path, "settings": settings }), &text)
}

/// Formats a value for scripts: strings without quotes, lists with one item a line.
fn plain(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => text.clone(),
        serde_json::Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join("\n"),
        other => other.to_string(),
    }
}

async fn change(client: &Client, path: &Path, key: &str, values: Option<&[String]>) -> Result<(), Problem> {
    let key = config::key(key).ok_or_else(|| unknown(key))?;
    let text = config::text_of(path)?.unwrap_or_else(|| TEMPLATE.to_owned());
    let text = without_unreadable(text, key);
    let changed = edit(&text, key, values).map_err(|refused| match refused {
        // `Config::parse` gives an error that names the line.
        Refused::NotToml => match Config::parse(&text) {
            Err(invalid) => invalid.problem(path),
            Ok(_) => unfit("the file is not TOML"),
        },
        Refused::Unfit(what) => unfit(what),
    })?;
    Config::parse(&changed).map_err(|invalid| match Config::parse(&text) {
        // The file was valid before, so the new value is wrong.
        Ok(_) => unfit(&invalid.what),
        Err(before) => before.problem(path),
    })?;
    client
        .home
        .create()
        .and_then(|()| replace(path, &changed))
        .map_err(|error| problems::home_problem(client, &error))?;
    let done = if !key.starts_with("node.notify-") && client.is_running().await {
        "It applies after a restart: `cosync down`, then `cosync up`."
    } else {
        ""
    };
    let message = format!("{} is {}. {done}", key, if values.is_some() { "set" } else { "unset" });
    client.out.own("done", json!({ "message": message.trim_end() }), &format!("{}\n", message.trim_end()))
}

fn unknown(key: &str) -> Problem {
    let hint = format!("The settings are {}.", KEYS.join(", "));
    Problem::new(ProblemCode::Usage, format!("There is no setting called `{key}`."), hint)
}

fn unfit(what: &str) -> Problem {
    Problem::new(
        ProblemCode::Usage,
        format!("The setting was not changed: {what}."),
        "`cosync config get` shows what is set.",
    )
}
