//! The calls of applications that write typed documents, and show their users in them.

use cs_crdt::Schema;
use cs_proto::api::{Problem, ProblemCode, Reply, Response, Show, ShowStep, Write};
use serde_json::Value;

use crate::base::answer::done;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::documents::presence::Presences;
use crate::documents::projection::text;
use crate::files::merging::questions::{Ask, Change};
use crate::node::commands::documents::{ask_json, finish_writing, is_file, version_to_edit};
use crate::replica::typed::Typed;
use crate::space::programs;
use crate::space::spaces::Spaces;

/// Answers [`Write`]. `None` means that the answer follows, once a file is read.
pub(super) fn write(
    cx: &mut Context,
    spaces: &mut Spaces,
    command: CommandId,
    asked: Write,
) -> Result<Option<Response>, Problem> {
    let typed = Typed::new(&schema_of(asked.schema.as_ref())?);
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let (is_file, is_new) = (is_file(spaces, id, &path), spaces[&id].documents.entry(&path).is_none());
    if asked.if_absent && (is_file || !is_new) {
        return Ok(Some(Response::Exists));
    }
    if is_file {
        let text = asked.value.to_string();
        let change = match asked.base {
            Some(base) => Change::Merge(base, text),
            None => Change::Put(text),
        };
        return ask_json(cx, spaces, command, id, &path, Ask::Change(change)).map(|()| None);
    }
    let space = spaces.get_mut(&id).expect("it was located");
    let value = text::compact(&asked.value)?;
    space.projection.check_size(cx, &space.replica, &mut space.documents, &path, "", &value)?;
    let changed = match asked.base.filter(|_| !is_new) {
        None => space.put_as(cx, &path, Some(&typed), &value),
        Some(base) => {
            let seen = asked.base_value.as_ref().map(text::compact).transpose()?;
            let version = version_to_edit(cx, space, &path, &base)?;
            programs::put_at(space, cx, &path, version, (Some(&typed), seen, &value))
        }
    };
    finish_writing(cx, space, &path, is_new, changed).map(|reply| Some(reply.into()))
}

fn schema_of(json: Option<&Value>) -> Result<Schema, Problem> {
    let Some(json) = json else { return Ok(Schema::default()) };
    Schema::from_json(&text::compact(json)?.to_value().map_err(Fault::from)?).map_err(|error| {
        let example = r#"For example: {"rules": [{"path": "/notes", "kind": "text"}]}"#;
        let cause = error.to_string();
        Problem::new(
            ProblemCode::Usage,
            format!("Refused: {}.", cause.split(':').next().unwrap_or(&cause)),
            example,
        )
    })
}

/// Answers [`Show`].
pub(super) fn show(cx: &mut Context, spaces: &mut Spaces, asked: Show) -> Result<Reply, Problem> {
    let (id, path) = spaces.locate(asked.space.as_deref(), asked.path)?;
    let space = spaces.get_mut(&id).expect("it was located");
    let json = match asked.step {
        ShowStep::Renew => None,
        ShowStep::Leave => Some(Vec::new()),
        _ => {
            let state = text::compact(&asked.state)?.to_value().map_err(Fault::from)?;
            Some(Presences::json(
                space.documents.document(cx, &space.replica, &path)?,
                state,
                &asked.cursors,
            )?)
        }
    };
    space.presences.show(cx, (&space.replica, &space.links), &path, (asked.caller, json))?;
    done("The connected devices are informed.".to_owned())
}
