//! Edits of documents by an application, and how their drafts stay small.
//!
//! An application edits at each keystroke, also while this device may not sign. Such an edit does
//! not become a draft of its own, which would hold the document twice. It extends the last draft, and
//! the store gets only the bytes that differ.

use cs_crdt::{Json, Schema, Value};
use cs_identity::{OpId, SpaceId};
use cs_store::MAX_LOCAL_VALUE;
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
    /// Whether the edit counts only if there is no document.
    #[n(1)]
    pub(crate) if_absent: bool,
}

impl Typed {
    pub(crate) fn new(schema: &Schema, if_absent: bool) -> Self {
        Self { schema: schema.to_json().to_string(), if_absent }
    }

    pub(crate) fn schema(&self) -> Schema {
        let json = Value::from_json(&self.schema).ok();
        json.and_then(|json| Schema::from_json(&json).ok()).unwrap_or_default()
    }
}

/// An edit of a text: how many bytes stay at its beginning and at its end, and the bytes between.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
struct Splice<'a>(#[n(0)] usize, #[n(1)] usize, #[b(2)] &'a minicbor::bytes::ByteSlice);

impl<'a> Splice<'a> {
    fn between(old: &[u8], new: &'a [u8]) -> Self {
        let head = old.iter().zip(new).take_while(|(a, b)| a == b).count();
        let ends = old[head..].iter().rev().zip(new[head..].iter().rev());
        let tail = ends.take_while(|(a, b)| a == b).count();
        Self(head, tail, new[head..new.len() - tail].into())
    }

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

    /// Stores the edit with this number. Returns `false` if it is too large for that.
    pub(super) fn add(&self, cx: &mut Context, number: u32, old: &Json, new: &Json) -> bool {
        let splice = Splice::between(old.as_str().as_bytes(), new.as_str().as_bytes());
        let bytes = minicbor::to_vec(splice).expect("writing to a vector cannot fail");
        let fits = bytes.len() <= MAX_LOCAL_VALUE;
        if fits {
            cx.store.put_local(&[&self.0[..], &number.to_be_bytes()].concat(), &bytes);
        }
        fits
    }

    /// Applies all edits to the first value of the draft. Returns their number.
    pub(super) fn apply(&self, cx: &Context, value: &mut Json) -> Option<u32> {
        let (rows, mut text) = (cx.store.local_prefix(&self.0), value.as_str().as_bytes().to_vec());
        rows.iter().try_for_each(|(_, row)| minicbor::decode::<Splice<'_>>(row).ok()?.apply(&mut text))?;
        *value = Json::parse(str::from_utf8(&text).ok()?).ok()?;
        u32::try_from(rows.len()).ok()
    }

    pub(super) fn remove(&self, cx: &mut Context) {
        cx.store.local_prefix(&self.0).iter().for_each(|(key, _)| cx.store.remove_local(key));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_splice_turns_the_old_text_into_the_new_one(old in "[abé]{0,8}", new in "[abé]{0,8}") {
            let mut text = old.clone().into_bytes();
            Splice::between(old.as_bytes(), new.as_bytes()).apply(&mut text).expect("it fits");
            prop_assert_eq!(text, new.as_bytes());
        }
    }
}
