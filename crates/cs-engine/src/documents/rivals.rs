//! Lists the conflicts of a document place by place, for programs, and ends one of them.

use cs_crdt::{Conflict, Document, EditError, Transaction, Value};
use cs_folder::RelPath;

use crate::base::context::Context;
use crate::base::fault::Fault;
use crate::documents::removed_records::{HiddenEdit, Record, add_edits};
use crate::documents::version::Version;
use crate::documents::{Documents, hidden_edits};
use crate::replica::Replica;

/// One conflict.
pub(crate) enum Dispute {
    Values(Conflict),
    /// With the whole record, if the history has it.
    Removal(HiddenEdit, Option<Record>),
}

impl Dispute {
    /// Returns all conflicts, without whole records.
    pub(crate) fn all_in(document: &Document) -> impl Iterator<Item = Self> + use<> {
        let removals = hidden_edits(document).into_iter().map(|edit| Self::Removal(edit, None));
        document.conflicts().into_iter().map(Self::Values).chain(removals)
    }

    pub(crate) fn all(
        cx: &Context,
        documents: &mut Documents,
        replica: &Replica,
        path: &RelPath,
    ) -> Result<Vec<Self>, Fault> {
        let mut all = Vec::from_iter(Self::all_in(documents.document(cx, replica, path)?));
        let edits =
            all.iter().filter_map(|it| if let Self::Removal(edit, _) = it { Some(edit) } else { None });
        let edits = Vec::from_iter(edits);
        if edits.is_empty() {
            return Ok(all);
        }
        let mut records = Vec::<Record>::new();
        for record in documents.sides(cx, replica, path).into_iter().flat_map(|side| side.records) {
            if records.iter().all(|known| known.path != record.path) {
                records.push(record);
            }
        }
        let at =
            |heads| documents.replica_at(cx, replica, path, &Version { heads, ..Version::default() }).ok();
        add_edits(&mut records, edits, &documents.ancestry(cx, replica, path)?, |_| true, at);
        for dispute in &mut all {
            if let Self::Removal(edit, record) = dispute {
                *record = records.extract_if(.., |it| it.path == edit.path).next();
            }
        }
        Ok(all)
    }

    pub(crate) fn place(&self) -> String {
        match self {
            Self::Values(conflict) => conflict.path.to_string(),
            Self::Removal(edit, _) => edit.place(),
        }
    }

    /// Returns the values. The first is shown.
    pub(crate) fn values(&self) -> Vec<Value> {
        match self {
            Self::Values(conflict) => conflict.candidates.iter().map(|it| it.value.clone()).collect(),
            Self::Removal(edit, record) => {
                vec![Value::NULL, record.as_ref().map_or(&edit.value, |it| &it.value).clone()]
            }
        }
    }

    /// Keeps the value with this index.
    pub(crate) fn choose(&self, tx: &mut Transaction<'_>, index: usize) -> Result<(), EditError> {
        match self {
            Self::Values(Conflict { path, candidates }) => tx.resolve(path, &candidates[index]),
            Self::Removal(edit, _) if index == 0 => tx.remove(&edit.path),
            Self::Removal(_, record) => record.as_ref().ok_or(EditError::NotFound)?.restore(tx),
        }
    }
}
