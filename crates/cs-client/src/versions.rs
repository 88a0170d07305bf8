//! Lets versions of an application share a document, although each knows other members of it.

use serde_json::Value;

/// Prepares the edit from `stored` to `edited`. `known` is `stored` as the type has read it.
///
/// Members that the type does not know are not removed. Defaults that it has added are not written,
/// unless they were edited: they would compete with the edits of other devices.
pub(crate) fn leave_unknown(stored: &mut Value, known: &Value, edited: &mut Value) {
    let (Value::Object(members), Value::Object(known), Value::Object(edited)) = (&mut *stored, known, edited)
    else {
        // The items of a list may have moved, so the node must find them.
        return remove_unknown(stored, known);
    };
    edited.retain(|key, member| members.contains_key(key) || known.get(key) != Some(member));
    for (key, member) in members {
        match (known.get(key), edited.get_mut(key)) {
            (Some(known), Some(edited)) => leave_unknown(member, known, edited),
            (None, None) => _ = edited.insert(key.clone(), member.clone()),
            _ => {}
        }
    }
}

/// Removes the members that `known` lacks. An edit then does not look like their removal.
fn remove_unknown(stored: &mut Value, known: &Value) {
    match (stored, known) {
        (Value::Object(stored), Value::Object(known)) => {
            stored.retain(|key, member| {
                known.get(key).inspect(|known| remove_unknown(member, known)).is_some()
            });
        }
        (Value::Array(stored), Value::Array(known)) if stored.len() == known.len() => {
            stored.iter_mut().zip(known).for_each(|(item, known)| remove_unknown(item, known));
        }
        _ => {}
    }
}

/// Returns `stored` with the members that only `known` has.
pub(crate) fn united(stored: &Value, known: &Value) -> Value {
    match (stored, known) {
        (Value::Object(stored), Value::Object(known)) => {
            let both = stored.iter().map(|(key, it)| (key.clone(), united(it, known.get(key).unwrap_or(it))));
            known.clone().into_iter().chain(both).collect()
        }
        (Value::Array(stored), Value::Array(known)) if stored.len() == known.len() => {
            stored.iter().zip(known).map(|(item, known)| united(item, known)).collect()
        }
        _ => stored.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_edit_keeps_unknown_members_and_writes_no_untouched_default() {
        let mut stored = json!({"some": {"a": 1, "newer": 2}, "list": [{"a": 1, "newer": 2}], "gone": 1});
        let known = json!({"some": {"a": 1}, "list": [{"a": 1}], "gone": 1, "x": 0, "y": 0});
        let mut edited = json!({"some": {"a": 3}, "list": [], "x": 0, "y": 5});
        assert_eq!(united(&stored, &known)["x"], 0);
        leave_unknown(&mut stored, &known, &mut edited);
        assert_eq!(edited, json!({"some": {"a": 3, "newer": 2}, "list": [], "y": 5}));
        assert_eq!(stored, json!({"some": {"a": 1, "newer": 2}, "list": [{"a": 1}], "gone": 1}));
    }
}
