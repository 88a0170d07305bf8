//! Converts between the frozen types and their successors. A frozen value has the same bytes inside
//! its successor as alone, so older programs and nodes see no difference.

use data_encoding::BASE64;
use serde::Deserialize;
use serde::de::value::MapDeserializer;
use serde::de::{self, DeserializeOwned};

use crate::api::{Call, Reply, Request, Response};
use crate::wire::{Frame, Message};

impl From<Request> for Call {
    fn from(request: Request) -> Self {
        Self::Request(request)
    }
}

impl Call {
    /// Returns the body of a `POST /v1`.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        let json = match self {
            Self::Request(request) => serde_json::to_vec(request),
            Self::Text(request) => request.to_json(),
            later => serde_json::to_vec(later),
        };
        json.expect("all keys are strings")
    }

    /// Reads the body of a `POST /v1`.
    ///
    /// # Errors
    /// What is wrong with the JSON, for the kind of request that it names.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        frozen_or_later::<Request, _>(json, "request")
    }
}

impl From<Reply> for Response {
    fn from(reply: Reply) -> Self {
        Self::Reply(Box::new(reply))
    }
}

impl Response {
    /// Returns the reply, if it is one of the frozen set.
    #[must_use]
    pub fn into_reply(self) -> Option<Reply> {
        match self {
            Self::Reply(reply) => Some(*reply),
            _ => None,
        }
    }

    /// Returns the body of the answer to a `POST /v1`.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        let json = match self {
            Self::Reply(reply) => serde_json::to_vec(reply),
            Self::Text(reply) => reply.to_json(),
            Self::Bytes(bytes) => serde_json::to_vec(&Reply::Chunk { base64: BASE64.encode(bytes) }),
            later => serde_json::to_vec(later),
        };
        json.expect("all keys are strings")
    }

    /// Reads the body of the answer to a `POST /v1`.
    ///
    /// # Errors
    /// What is wrong with the JSON, for the kind of reply that it names.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        frozen_or_later::<Reply, _>(json, "reply")
    }
}

impl From<Message> for Frame {
    fn from(message: Message) -> Self {
        Self::Message(message)
    }
}

/// Reads JSON as the enum that has the variant which the field `tag` names. With
/// `#[serde(untagged)]`, an error would not say what is wrong, and large values would be copied.
fn frozen_or_later<Frozen, Later>(json: &[u8], tag: &str) -> serde_json::Result<Later>
where
    Frozen: DeserializeOwned,
    Later: DeserializeOwned + From<Frozen>,
{
    #[derive(Deserialize)]
    struct Tagged {
        #[serde(rename = "request", alias = "reply")]
        kind: String,
    }
    let is_later = |Tagged { kind }| {
        let only_tag = MapDeserializer::new([(tag, kind)].into_iter());
        !matches!(Later::deserialize(only_tag), Err(Probe::UnknownVariant))
    };
    match serde_json::from_slice::<Frozen>(json) {
        Err(_) if serde_json::from_slice(json).is_ok_and(is_later) => serde_json::from_slice(json),
        frozen => frozen.map(Later::from),
    }
}

/// Why an enum cannot be read from its tag alone.
#[derive(Debug, thiserror::Error)]
enum Probe {
    #[error("it has no such variant")]
    UnknownVariant,
    #[error("the variant needs fields")]
    Incomplete,
}

impl de::Error for Probe {
    fn custom<T>(_: T) -> Self {
        Self::Incomplete
    }

    fn unknown_variant(_: &str, _: &[&str]) -> Self {
        Self::UnknownVariant
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_as_bytes_has_the_json_of_the_frozen_request_and_reply() {
        let call = Call::Chunk { space: None, version: "v".into(), chunk: "c".into() };
        let request = Request::Chunk { space: None, version: "v".into(), chunk: "c".into() };
        assert_eq!(Call::from_json(&call.to_json()).unwrap(), request.into());
        let reply = Response::from_json(&Response::Bytes(b"abc".to_vec()).to_json()).unwrap();
        assert_eq!(reply, Reply::Chunk { base64: "YWJj".into() }.into());
    }

    #[test]
    fn frozen_values_keep_their_bytes() {
        let (call, json) = (Call::from(Request::Status), br#"{"request":"status"}"#);
        assert_eq!((call.to_json(), Call::from_json(json).unwrap()), (json.to_vec(), call));
        let (done, json) = (Reply::Done { message: "ok".into() }, br#"{"reply":"done","message":"ok"}"#);
        assert_eq!(Response::from(done.clone()).to_json(), json);
        assert_eq!(Response::from_json(json).unwrap().into_reply(), Some(done));
        let message = Message::Redeem { invitation: [1; 16], proof: [2; 32], purpose: None };
        let (bytes, frame) = (message.to_bytes(), Frame::from(message));
        assert_eq!((Frame::from_bytes(&bytes), frame.to_bytes()), (Ok(frame), bytes));
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "request", rename_all = "kebab-case")]
    enum Grown {
        #[serde(skip)]
        Frozen,
        Fly {
            height: u8,
        },
    }

    impl From<Request> for Grown {
        fn from(_: Request) -> Self {
            Self::Frozen
        }
    }

    #[test]
    fn an_error_is_about_the_kind_that_was_named() {
        let read = |json: &str| frozen_or_later::<Request, Grown>(json.as_bytes(), "request");
        assert_eq!(read(r#"{"height":3,"request":"fly"}"#).unwrap(), Grown::Fly { height: 3 });
        for (kind, cause) in
            [("fly", "missing field `height`"), ("get", "missing field `path`"), ("swim", "one of `status`")]
        {
            let error = read(&format!(r#"{{"request":"{kind}"}}"#)).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
