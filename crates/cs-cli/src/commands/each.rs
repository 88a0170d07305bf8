//! `cosync put --each`: writes many documents with few requests.

use cs_proto::api::{MAX_DOCUMENT, MAX_PUT_EACH, Problem, ProblemCode, Reply, Request};
use serde_json::{Map, Value};

use crate::client::Client;
use crate::text::input::json;
use crate::text::live::Live;
use crate::text::words::{count, number, safe};

/// The most bytes of documents in a request, unless it has only one.
const REQUEST_BYTES: usize = 1 << 20;

/// Writes each member of a JSON object as a document in the directory `path`.
pub(crate) async fn put(
    client: &Client,
    space: Option<String>,
    path: String,
    typed: &str,
) -> Result<(), Problem> {
    let Value::Object(values) = json::of_argument(typed)? else {
        let hint = r#"Give an object with a value for each name, such as '{"a.json": [1], "b.json": [2]}'."#;
        return Err(Problem::new(ProblemCode::Usage, "With `--each`, the value must be an object.", hint));
    };
    let (all, mut written, mut live) = (values.len() as u64, 0, Live::new(client.out));
    for values in groups(values)? {
        let sent = values.len() as u64;
        let answer = client.ask(Request::PutEach { space: space.clone(), path: path.clone(), values }).await;
        if let Err(mut problem) = answer {
            live.clear();
            if written > 0 {
                problem.message += &format!(" At least {} written.", documents_are(written));
            }
            return Err(problem);
        }
        written += sent;
        if written < all {
            live.show(&format!("writing documents: {} of {}", number(written), number(all)));
        }
    }
    live.clear();
    client.out.reply(&Reply::Done { message: format!("{} written.", documents_are(all)) })
}

fn documents_are(documents: u64) -> String {
    count(documents, "document is", "documents are")
}

/// Splits the documents into groups that fit into one request each. Fails if one is too large.
fn groups(values: Map<String, Value>) -> Result<Vec<Map<String, Value>>, Problem> {
    let (mut groups, mut group, mut bytes) = (Vec::new(), Map::new(), 0);
    for (name, value) in values {
        let size = value.to_string().len();
        if size > MAX_DOCUMENT {
            let what = format!(
                "`{}` is larger than {} MiB, the limit for a document.",
                safe(&name),
                MAX_DOCUMENT >> 20
            );
            return Err(Problem::new(
                ProblemCode::Usage,
                what,
                "Nothing was changed. Split it, or keep it as a file.",
            ));
        }
        if group.len() == MAX_PUT_EACH || !group.is_empty() && bytes + size > REQUEST_BYTES {
            groups.push(std::mem::take(&mut group));
            bytes = 0;
        }
        bytes += size;
        group.insert(name, value);
    }
    groups.push(group);
    Ok(groups)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_limited_by_number_and_by_bytes() {
        let sizes = |count: usize, bytes: usize| {
            let values = (0..count).map(|number| (number.to_string(), "x".repeat(bytes).into()));
            groups(values.collect()).unwrap_or_default().iter().map(Map::len).collect::<Vec<_>>()
        };
        assert_eq!(sizes(2 * MAX_PUT_EACH + 1, 1), [MAX_PUT_EACH, MAX_PUT_EACH, 1]);
        assert_eq!(sizes(3, REQUEST_BYTES / 3), [2, 1]);
        assert_eq!(sizes(2, 2 * REQUEST_BYTES), [1, 1]);
        assert_eq!(sizes(1, MAX_DOCUMENT), [0; 0], "with its quotes, it is too large");
    }
}
