//! Keeps edits within the limits of a document.

use cs_crdt::{Json, Path};
use cs_folder::RelPath;
use cs_proto::api::MAX_DOCUMENT;

use crate::base::context::Context;
use crate::base::fault::{Fault, Limit};
use crate::documents::Documents;
use crate::documents::limits::check_keys;
use crate::documents::projection::Projection;
use crate::replica::Replica;

/// The most bytes of an edit that is checked without measuring the document.
const SMALL_EDIT: usize = 4 << 10;

impl Projection {
    /// Fails if a document would be past a limit with `value` at the place that a JSON pointer names.
    /// A merge can make a document too large, so an edit that does not grow it is always allowed.
    pub(crate) fn check_size(
        &self,
        cx: &Context,
        replica: &Replica,
        documents: &mut Documents,
        path: &RelPath,
        pointer: &str,
        value: &Json,
    ) -> Result<(), Fault> {
        check_keys(pointer, value)?;
        let size = |value: Option<Json>| value.map_or(0, |value| value.as_str().len());
        let new = value.as_str().len();
        // Measuring a large document takes long. For a small edit, the length of its file will do,
        // although the file may lack the edits of the last moment.
        let file = self.shown.get(path).filter(|_| new <= SMALL_EDIT).map(|it| it.content.size());
        let rest = if pointer.is_empty() { Some(0) } else { file };
        if rest.is_some_and(|rest| rest + new as u64 <= MAX_DOCUMENT as u64) {
            return Ok(());
        }
        let document = documents.document(cx, replica, path)?;
        let (all, old) = (size(document.json(Path::root())), size(document.json(document.pointer(pointer)?)));
        if new > old && all - old + new > MAX_DOCUMENT { Err(Fault::Limit(Limit::Size)) } else { Ok(()) }
    }
}
