//! Reads the JSON object that a form sends, and does what it asks for.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cs_proto::api::{Problem, ProblemCode, Reply, Request};
use maud::html;
use serde_json::Value;

use crate::client::notify;
use crate::commands::versions;
use crate::system::place;
use crate::text::input::values::at_home;
use crate::web::form::Form;
use crate::web::jobs::{self, Work};
use crate::web::pages::{autostart, invitations, merging, settings, stores};
use crate::web::results::{self, Outcome};
use crate::web::sign_ins::Visitor;
use crate::web::{Shared, archive, content, editing, phones, picker};

/// The commands that a form may name. Others would need a terminal, or never end.
const COMMANDS: &str = "accept attach device follow free ignore internet invite join keep leave limit move \
                        overwrites policy recover restore revoke safe share skip succeed want";

/// After this time, a page gets the progress of a job instead of its result.
const PATIENCE: Duration = Duration::from_millis(700);

/// Does what a form asks for. Unless `is_async`, this waits until a job ends or asks a question.
pub(super) async fn carry_out(
    node: &Arc<Shared>,
    by: &Visitor,
    body: &str,
    is_async: bool,
) -> Result<Outcome, Problem> {
    let form: Form = serde_json::from_str(body).map_err(invalid)?;
    by.scope.check_form(node, &form).await?;
    let limit = if is_async { PATIENCE } else { Duration::MAX };
    let work = match form.text("request") {
        "command" => {
            let words = form.words();
            if COMMANDS.split(' ').all(|name| name != words[0]) {
                return Err(invalid(format!("it cannot run `{}`", words[0])));
            }
            Work::Commands(vec![stores::with_credentials(jobs::parse(&words)?, &form)])
        }
        "settings" => {
            Work::Commands(settings::changes(&form).map(|it| jobs::parse(&it)).collect::<Result<_, _>>()?)
        }
        "restart" => Work::Restart,
        autostart::REQUEST if *form.value("on") == true => Work::InstallService,
        autostart::REQUEST => return autostart::turn_off(node).await.map(Outcome::Done),
        invitations::REQUEST => return invitations::news(node, form.text("code")).await.map(Outcome::Done),
        "job" => return follow(node, form.text("job").to_owned(), &form, limit).await,
        "pick" => return picker::dialog(&form).await.map(Outcome::Done),
        "download" => return content::download(node, by, &form).await.map(Outcome::Done),
        "preview" => return content::preview(node, by, &form).await.map(Outcome::Done),
        "zip" => return archive::download(node, by, &form).await.map(Outcome::Done),
        "new-directory" => return editing::new_directory(node, &form).await.map(Outcome::Done),
        "rename-path" => return editing::rename(node, &form).await.map(Outcome::Done),
        "delete-path" => return editing::delete(node, &form).await.map(Outcome::Done),
        "sign-in-link" => return phones::dialog(node, &form).map(Outcome::Done).map_err(unstored),
        "notify-test" => {
            let ways = notify::test(&node.home).await?.join(" and ");
            return Ok(Outcome::Done(html! { "A test was sent to " (ways) "." }));
        }
        merging::PREVIEW => return merging::preview(node, &form).map(Outcome::Done),
        "sign-out" => {
            match form.text("id") {
                "" => node.sign_ins.end_all(),
                id => node.sign_ins.end(id),
            }
            .map_err(unstored)?;
            return Ok(Outcome::Done(html! { "Signed out." }));
        }
        merging::REQUEST => return ask(node, merging::request(node, &form)?).await,
        _ => return ask(node, request(node, form)?).await,
    };
    follow(node, node.jobs.start(&node.home, form, work)?, &Form::default(), limit).await
}

/// Reads a form as far as its commands or its request, and runs nothing. Returns its command line,
/// and that of the form as a page would write it. For the fuzzer.
#[doc(hidden)]
#[must_use]
pub fn form_words(body: &str) -> Option<[Vec<String>; 2]> {
    let form: Form = serde_json::from_str(body).ok()?;
    let again = serde_json::from_str(&form.to_string()).as_ref().map(Form::words).unwrap_or_default();
    let words = form.words();
    match form.text("request") {
        "command" => _ = jobs::parse(&words),
        "settings" => settings::changes(&form).for_each(|words| _ = jobs::parse(&words)),
        _ => _ = serde_json::from_value::<Request>(form.0.into()),
    }
    Some([words, again])
}

/// Passes on the answer or the stop that a form has for a job, and reports how far the job is.
async fn follow(node: &Shared, id: String, form: &Form, limit: Duration) -> Result<Outcome, Problem> {
    let job = node.jobs.find(&id)?;
    if *form.value("stop") == true {
        job.stop();
        return Ok(Outcome::Done(html! {}));
    }
    match form.value("answer") {
        Value::Bool(is_yes) => job.answer(if *is_yes { "yes" } else { "no" }),
        Value::String(word) => job.answer(word),
        _ => {}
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
    Problem::new(
        ProblemCode::Usage,
        format!("The browser sent an invalid request: {why}."),
        "Reload the page.",
    )
}

fn unstored(error: std::io::Error) -> Problem {
    let what = format!("The sign-ins cannot be changed: {}.", place::plain(&error));
    Problem::new(ProblemCode::Disk, what, "Check the disk of the state directory.")
}
