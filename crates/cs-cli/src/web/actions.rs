//! Reads the JSON object that a form sends, and does what it asks for.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cs_proto::api::{Problem, ProblemCode, Reply, Request};
use maud::{Markup, html};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::commands::versions;
use crate::system::place;
use crate::text::input::values::at_home;
use crate::web::jobs::{self, Work};
use crate::web::pages::{merging, settings};
use crate::web::{Shared, content, picker, results};

/// The commands that a form may name. Others would need a terminal, or never end.
const COMMANDS: &str = "accept attach device follow free ignore internet invite join keep leave limit move \
                        overwrites policy recover restore revoke safe share skip succeed want";

/// After this time, a page gets the progress of a job instead of its result.
const PATIENCE: Duration = Duration::from_millis(700);

/// What came of a form.
pub(super) enum Outcome {
    Done(Markup),
    Failed(Markup),
    /// A job shows its progress, or asks a question.
    Open {
        job: String,
        markup: Markup,
    },
    Bytes(Vec<u8>),
}

/// The fields of a form. The field `request` names what it asks for.
///
/// For `command`, the fields are a command line. It begins with `words`. Each field `flag…` is a
/// further word, and each field `--NAME` an option. The fields `1` to `9` are the arguments. An
/// empty field is left out.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Form(Map<String, Value>);

impl Form {
    pub(super) fn new(request: &str) -> Self {
        Self::default().with("request", request)
    }

    /// Begins a command line. `words` has no text of a user.
    pub(super) fn command(words: &str) -> Self {
        Self::new("command").with("words", words)
    }

    /// Begins a command line about one space.
    pub(super) fn in_space(space: &str, words: &str) -> Self {
        Self::command(words).with("--space", space)
    }

    pub(super) fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.0.insert(field.to_owned(), value.into());
        self
    }

    /// Sets the sentence that reports success, in the place of the command's own.
    pub(super) fn says(self, sentence: &str) -> Self {
        self.with("says", sentence)
    }

    pub(super) fn value(&self, field: &str) -> &Value {
        self.0.get(field).unwrap_or(&Value::Null)
    }

    pub(super) fn text(&self, field: &str) -> &str {
        self.value(field).as_str().unwrap_or_default()
    }

    pub(super) fn words(&self) -> Vec<String> {
        let mut names: Vec<&String> = self.0.keys().filter(|name| !self.text(name).is_empty()).collect();
        names.sort();
        let named = |fits: fn(&str) -> bool| names.iter().filter(move |name| fits(name));
        let value = |name: &&String| self.text(name).to_owned();
        let mut words: Vec<String> = self.text("words").split(' ').map(str::to_owned).collect();
        words.extend(named(|name| name.starts_with("flag")).map(value));
        words.extend(named(|name| name.starts_with("--")).map(|name| format!("{name}={}", self.text(name))));
        words.push("--".to_owned());
        words.extend(named(|name| name.parse::<u8>().is_ok()).map(value));
        words
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        json!(self).fmt(f)
    }
}

/// Does what a form asks for. Unless `is_async`, this waits until a job ends or asks a question.
pub(super) async fn carry_out(node: &Arc<Shared>, body: &str, is_async: bool) -> Result<Outcome, Problem> {
    let form: Form = serde_json::from_str(body).map_err(invalid)?;
    let limit = if is_async { PATIENCE } else { Duration::MAX };
    let work = match form.text("request") {
        "command" => {
            let words = form.words();
            if COMMANDS.split(' ').all(|name| name != words[0]) {
                return Err(invalid(format!("it cannot run `{}`", words[0])));
            }
            Work::Commands(vec![jobs::parse(&words)?])
        }
        "settings" => {
            Work::Commands(settings::changes(&form).map(|it| jobs::parse(&it)).collect::<Result<_, _>>()?)
        }
        "restart" => Work::Restart,
        "job" => return follow(node, form.text("job").to_owned(), &form, limit).await,
        "pick" => return picker::dialog(&form).await.map(Outcome::Done),
        "download" => return content::download(node, &form).await.map(Outcome::Done),
        "preview" => return content::preview(node, &form).await.map(Outcome::Done),
        "sign-in-link" => {
            let token = node.sign_ins.new_token().map_err(unstored)?;
            return Ok(Outcome::Done(results::sign_in_link(&format!("{}#{token}", form.text("page")))));
        }
        "sign-out" => {
            match form.text("id") {
                "" => node.sign_ins.end_all(),
                id => node.sign_ins.end(id),
            }
            .map_err(unstored)?;
            node.downloads.clear();
            return Ok(Outcome::Done(html! { "Signed out." }));
        }
        merging::REQUEST => return ask(node, merging::request(node, &form)?).await,
        _ => return ask(node, request(node, form)?).await,
    };
    follow(node, node.jobs.start(&node.home, form, work)?, &Form::default(), limit).await
}

/// Passes on the answer or the stop that a form has for a job, and reports how far the job is.
async fn follow(node: &Shared, id: String, form: &Form, limit: Duration) -> Result<Outcome, Problem> {
    let job = node.jobs.find(&id)?;
    if *form.value("stop") == true {
        job.stop();
        return Ok(Outcome::Done(html! {}));
    }
    if let Some(is_yes) = form.value("answer").as_bool() {
        job.answer(is_yes);
    }
    let transcript = job.wait(limit).await;
    if transcript.end.is_none() {
        return Ok(Outcome::Open { job: id, markup: results::open(&job.form, &transcript) });
    }
    node.jobs.forget(&id);
    Ok(results::ended(node, &job.form, &transcript).await)
}

async fn ask(node: &Shared, request: Request) -> Result<Outcome, Problem> {
    let is_for_keeper = matches!(request, Request::InviteKeeper { .. });
    match node.ask(request).await? {
        Reply::Content(content) => versions::bytes(&content).map(Outcome::Bytes),
        reply => Ok(Outcome::Done(results::reply(node, &reply, is_for_keeper).await)),
    }
}

/// Reads a request to the node. An empty field counts as missing, and a place on disk is read as
/// on the command line.
fn request(node: &Shared, mut form: Form) -> Result<Request, Problem> {
    let check = if form.text("request") == "share" { place::to_share } else { place::to_join };
    for (name, value) in &mut form.0 {
        match value.as_str() {
            Some("") => *value = Value::Null,
            Some(typed) if name == "folder" || name == "dir" => {
                *value = check(&node.home, &at_home(Path::new(typed)))?.into();
            }
            _ => {}
        }
    }
    serde_json::from_value(form.0.into()).map_err(invalid)
}

fn invalid(why: impl fmt::Display) -> Problem {
    Problem::new(ProblemCode::Usage, format!("The page sent an invalid request: {why}."), "Reload the page.")
}

fn unstored(error: std::io::Error) -> Problem {
    let what = format!("The sign-ins cannot be changed: {}.", place::plain(&error));
    Problem::new(ProblemCode::Disk, what, "Check the disk of the state directory.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_of_a_user_becomes_an_option() {
        let form = Form::in_space("id", "limit").with("2", "--yes").with("1", "a b").with("3", "");
        let form = form.with("--device", "x --now").with("--name", "").with("flag", "up").says("Saved.");
        assert_eq!(form.words(), ["limit", "up", "--device=x --now", "--space=id", "--", "a b", "--yes"]);
    }
}
