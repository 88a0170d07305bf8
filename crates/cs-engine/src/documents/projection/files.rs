//! Lets `get`, `put` and `set` work on JSON files that are not documents. A changed file keeps the
//! layout of everything that stays the same.

use std::time::Duration;

use cs_crdt::{Document, Path};
use cs_folder::{Content, LocalChange, RelPath};
use cs_identity::{OpId, Rights};
use cs_merge::Commented;
use cs_proto::api::{Problem, ProblemCode, Reply};
use serde_json::Value;

use crate::base::answer::written;
use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::base::ports::CommandId;
use crate::base::text::show;
use crate::base::work::Made;
use crate::documents::limits::check_keys;
use crate::documents::projection::{Action, Job, PATIENCE, Projection, View, text};
use crate::documents::{merged, whole, write};
use crate::files::merging::questions::{Ask, Asked, Change};
use crate::files::reasons::Intent;

/// A file that a command has changed. It becomes a version once the folder holds it.
#[derive(Debug)]
pub(super) struct Written {
    command: CommandId,
    /// The ID by which the folder knows the file until then. No version ever gets this ID.
    pub(super) id: OpId,
    change: LocalChange,
}

impl Written {
    pub(super) fn content(&self) -> &Content {
        &self.change.content
    }

    pub(super) fn finish(self) -> Action {
        Action::FinishWriting(self.command, self.change)
    }

    pub(super) fn refuse(self, cx: &mut Context, why: &str) {
        let message = format!("`{}` could not be written: {why}.", show(&self.change.path));
        let problem = Problem::new(ProblemCode::Failed, message, "Nothing was changed. Try again.");
        cx.outbox.answer(self.command, Err(problem));
    }
}

impl Projection {
    /// Continues a command whose texts are here. The last one is the text of the file. For a merge,
    /// the text that the edit was made on comes before it.
    pub(crate) fn answer_json(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        command: CommandId,
        asked: Asked,
        texts: &[Vec<u8>],
    ) {
        if let Some(result) = self.use_json(cx, view, command, asked, texts).transpose() {
            cx.outbox.answer(command, result);
        }
    }

    /// Returns the reply, or `None` if it follows once the file is written.
    fn use_json(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        command: CommandId,
        asked: Asked,
        texts: &[Vec<u8>],
    ) -> Result<Option<Reply>, Problem> {
        let path = show(&asked.path);
        let Some(text) = texts.last() else { return Ok(None) };
        let value = read(&path, text)?;
        let conflicts = Vec::new();
        let change = match asked.ask {
            Ask::Get => return Ok(Some(Reply::Document { path, value, conflicts })),
            Ask::Read => {
                return Ok(Some(Reply::Version { path, value, conflicts, at: asked.at.to_string() }));
            }
            Ask::Change(change) => change,
        };
        let new = match change {
            Change::Put(new) => text::tree_of_request(&new)?,
            Change::Merge(_, new) => merge(&path, texts, &value, &new)?,
            Change::Set(pointer, new) => set(&value, &pointer, &new)?,
        };
        if new == value {
            return written(&path, false).map(Some);
        }
        let exec = matches!(asked.content, Content::File { exec: true, .. });
        let text = rewrite(&path, text, &new)?;
        self.write_text(cx, view, command, asked.path, asked.deps, (&text, exec))?;
        Ok(None)
    }

    /// Asks the folder to place a text. The text becomes a version once the folder holds it.
    pub(crate) fn write_text(
        &mut self,
        cx: &mut Context,
        view: &View<'_>,
        command: CommandId,
        path: RelPath,
        base: Vec<OpId>,
        (text, exec): (&[u8], bool),
    ) -> Result<(), Problem> {
        if !view.replica.members.rights_of(cx, &cx.me).contains(Rights::WRITE) {
            return Err(Fault::Forbidden.into());
        }
        let key = view.replica.keys.cutting().ok_or(Fault::NoKey)?;
        if !view.files.is_open() {
            return Err(Problem::new(
                ProblemCode::Folder,
                format!("`{}` is a file, and this device has no folder to write it in.", show(&path)),
                "Change it on a device that has the folder, or put a document under another name.",
            ));
        }
        if self.jobs.contains_key(&path) {
            return Err(Problem::new(
                ProblemCode::Failed,
                format!("`{}` is being written by another command.", show(&path)),
                "Nothing was changed. Try again.",
            ));
        }
        let mtime_ns = Duration::from_millis(cx.unix_ms()).as_nanos();
        let made = Made::new(key, text, exec, i64::try_from(mtime_ns).unwrap_or(i64::MAX));
        let (id, content) = (OpId::from_bytes(cx.random()), made.content);
        let change = LocalChange { path: path.clone(), base, content };
        let written = Box::new(Written { command, id, change });
        self.begin(&path, Job::Writing { written, until: cx.now + PATIENCE });
        self.act(Action::Place(Intent::Write, vec![(path, made.pieces)]));
        Ok(())
    }
}

fn read(path: &str, text: &[u8]) -> Result<Value, Problem> {
    if text.trim_ascii().is_empty() {
        return Ok(Value::Null);
    }
    text::read_as_is(text).map_err(|why| {
        Problem::new(
            ProblemCode::Usage,
            format!("`{path}` is a file that cannot be used as JSON: {why}."),
            "`cosync cat` prints it. Correct it in the folder, or choose another name.",
        )
    })
}

/// Returns the text of a file with a new value. Its comments stay.
fn rewrite(path: &str, old: &[u8], value: &Value) -> Result<Vec<u8>, Problem> {
    let Some(old) = Commented::read(old).filter(|old| !old.is_plain()) else {
        return Ok(text::rewrite(old, value));
    };
    old.rewrite(&text::rewrite(old.plain().as_bytes(), value)).ok_or_else(|| {
        Problem::new(
            ProblemCode::Usage,
            format!("`{path}` has comments, and would be larger than {} KiB.", Commented::MAX_BYTES >> 10),
            "Nothing was changed. Change it in an editor.",
        )
    })
}

fn merge(path: &str, texts: &[Vec<u8>], now: &Value, mine: &str) -> Result<Value, Problem> {
    let base = read(path, texts.first().map_or(&[], Vec::as_slice))?;
    let versions = [text::compact(&base)?, text::compact(now)?, text::compact_request(mine)?];
    versions.iter().try_for_each(|version| check_keys("", version))?;
    let [base, now, mine] = &versions;
    Ok(text::tree(&merged(&cs_crdt::Schema::default(), base, now, mine).map_err(Fault::from)?))
}

fn set(value: &Value, pointer: &str, new: &str) -> Result<Value, Problem> {
    let mut scratch = Document::new([0; 32]);
    let (value, new) = (text::compact(value)?, text::compact_request(new)?);
    check_keys(pointer, &value).and_then(|()| check_keys(pointer, &new))?;
    write(&mut scratch, 0, |tx| tx.merge_from(Path::root(), &value)).map_err(Fault::from)?;
    let place = scratch.pointer(pointer).map_err(Fault::from)?;
    write(&mut scratch, 0, |tx| tx.merge_from(place, &new)).map_err(Fault::from)?;
    Ok(text::tree(&whole(&scratch)))
}
