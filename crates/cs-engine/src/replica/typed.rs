//! The schema of a draft that is a value, and the edits by which the fourth release extended such a draft.

use cs_crdt::{Json, Schema, Value};
use cs_identity::{OpId, SpaceId};
use minicbor::{Decode, Encode};

use crate::base::context::Context;

/// The key prefix in the store. The IDs of the space and of the draft follow, and a number.
const SPLICE: &[u8] = b"draft-splice/";

/// How an application writes a document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Typed {
    /// The JSON of the schema that names the kinds of new values.
    #[n(0)]
    schema: String,
    /// Not used any more. The ID of a stored draft depends on it.
    #[n(1)]
    if_absent: bool,
}

impl Typed {
    pub(crate) fn new(schema: &Schema) -> Self {
        Self { schema: schema.to_json().to_string(), if_absent: false }
    }

    pub(crate) fn schema(&self) -> Schema {
        let json = Value::from_json(&self.schema).ok();
        json.and_then(|json| Schema::from_json(&json).ok()).unwrap_or_default()
    }
}

/// An edit of a text: how many bytes stay at its beginning and at its end, and the bytes between.
#[derive(Decode)]
struct Splice<'a>(#[n(0)] usize, #[n(1)] usize, #[b(2)] &'a minicbor::bytes::ByteSlice);

impl Splice<'_> {
    fn apply(&self, text: &mut Vec<u8>) -> Option<()> {
        let end = text.len().checked_sub(self.1).filter(|end| *end >= self.0)?;
        text.splice(self.0..end, self.2.iter().copied());
        Some(())
    }
}

/// The stored edits that extend one draft.
pub(super) struct Splices(Vec<u8>);

impl Splices {
    pub(super) fn of(space: &SpaceId, draft: &OpId) -> Self {
        Self([SPLICE, space.as_bytes(), draft.as_bytes()].concat())
    }

    /// Applies all edits to the first value of the draft.
    pub(super) fn apply(&self, cx: &Context, value: &mut Json) -> Option<()> {
        let (rows, mut text) = (cx.store.local_prefix(&self.0), value.as_str().as_bytes().to_vec());
        rows.iter().try_for_each(|(_, row)| minicbor::decode::<Splice<'_>>(row).ok()?.apply(&mut text))?;
        *value = Json::parse(str::from_utf8(&text).ok()?).ok()?;
        Some(())
    }

    pub(super) fn remove(&self, cx: &mut Context) {
        cx.store.local_prefix(&self.0).iter().for_each(|(key, _)| cx.store.remove_local(key));
    }
}
