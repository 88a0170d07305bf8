//! Reads the answer of a provider of TURN servers, with credentials that expire. Rule TP-54.

use core::fmt;
use core::time::Duration;

use serde_json::{Map, Value};
use thiserror::Error;
use zeroize::Zeroizing;

use super::uri::TurnUri;

/// Most bytes of an answer. Those of Cloudflare have 700.
pub const MAX_OFFER: usize = 64 << 10;
/// Most servers that are taken from an answer.
pub const MAX_OFFERED: usize = 12;

/// TURN servers, and the lifetime of their credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Offer {
    /// At least one server, in the order of the answer.
    pub servers: Vec<Offered>,
    /// The lifetime of the credentials, if the answer has one.
    pub lifetime: Option<Duration>,
}

/// One server of a provider.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Offered {
    /// The server's host, port and transport.
    pub uri: TurnUri,
    /// The user name there.
    pub username: String,
    /// The password. It is wiped when dropped.
    pub password: Zeroizing<String>,
}

/// Omits the password.
impl fmt::Debug for Offered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { uri, username, .. } = self;
        f.debug_struct("Offered").field("uri", uri).field("username", username).finish_non_exhaustive()
    }
}

/// Why a provider's answer cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OfferFault {
    /// It is longer than [`MAX_OFFER`].
    #[error("the answer is longer than 64 KiB")]
    TooLong,
    /// It is not JSON, but for example an error page.
    #[error("the answer is not JSON")]
    NotJson,
    /// It has no URI that [`TurnUri`] accepts, or no credentials for it.
    #[error("the answer names no TURN server with a user name and a credential")]
    NoServer,
}

impl Offer {
    /// Reads the JSON that providers send to WebRTC programs. This is a list of `RTCIceServer` (W3C
    /// WebRTC section 4.2.2), alone or in an object as `iceServers` (Cloudflare) or `ice_servers`
    /// (Twilio). It can also be the object of draft-uberti-behave-turn-rest. Other servers and
    /// fields are skipped.
    ///
    /// # Errors
    /// [`OfferFault`].
    pub fn from_json(answer: &[u8]) -> Result<Self, OfferFault> {
        if answer.len() > MAX_OFFER {
            return Err(OfferFault::TooLong);
        }
        let answer: Value = serde_json::from_slice(answer).map_err(|_| OfferFault::NotJson)?;
        let listed = ["iceServers", "ice_servers"].into_iter().find_map(|key| answer.get(key));
        let entries = match listed.unwrap_or(&answer) {
            Value::Array(entries) => entries.as_slice(),
            one => core::slice::from_ref(one),
        };
        let servers = entries.iter().filter_map(Value::as_object).flat_map(offered).take(MAX_OFFERED);
        let servers = servers.collect::<Vec<_>>();
        if servers.is_empty() {
            return Err(OfferFault::NoServer);
        }
        let seconds = answer.get("ttl").and_then(|ttl| match ttl {
            // Twilio sends the number as text.
            Value::String(digits) => digits.parse().ok(),
            number => number.as_u64(),
        });
        Ok(Self { servers, lifetime: seconds.map(Duration::from_secs) })
    }
}

/// Returns the TURN servers of one entry. There are none if it lacks credentials.
fn offered(entry: &Map<String, Value>) -> impl Iterator<Item = Offered> {
    let text = |key| entry.get(key).and_then(Value::as_str);
    let login = text("username").zip(text("credential").or(text("password")));
    let addresses = ["urls", "url", "uris"].into_iter().find_map(|key| entry.get(key));
    let addresses = match addresses {
        Some(Value::Array(addresses)) => addresses.as_slice(),
        Some(one) => core::slice::from_ref(one),
        None => &[],
    };
    let uris = addresses.iter().filter_map(|address| address.as_str()?.parse::<TurnUri>().ok());
    uris.filter_map(move |uri| {
        let (username, password) = login?;
        Some(Offered { uri, username: username.to_owned(), password: password.to_owned().into() })
    })
}

#[cfg(test)]
mod tests {
    use super::super::Carrier;
    use super::*;

    fn read(answer: &str) -> Result<Offer, OfferFault> {
        Offer::from_json(answer.as_bytes())
    }

    #[test]
    fn tp_54_the_answers_of_common_providers_are_read() {
        let cloudflare = r#"{"iceServers": [{"urls": ["stun:stun.example:3478", "turn:turn.example:3478?transport=udp",
            "turns:turn.example:443?transport=tcp"], "username": "u", "credential": "p"}]}"#;
        let twilio = r#"{"username": "u", "password": "p", "ttl": "86400", "date_created": "Fri, 01 May 2020",
            "ice_servers": [{"url": "stun:turn.example:3478", "urls": "stun:turn.example:3478"},
            {"url": "turn:turn.example:3478?transport=udp", "urls": "turn:turn.example:3478?transport=udp",
             "username": "u", "credential": "p"},
            {"urls": "turns:turn.example:443?transport=tcp", "username": "u", "credential": "p"}]}"#;
        let rest = r#"{"username": "u", "password": "p", "ttl": 600,
            "uris": ["turn:turn.example:3478?transport=udp", "turns:turn.example:443?transport=tcp"]}"#;
        let bare = r#"[{"urls": ["turn:turn.example:3478", "turns:turn.example:443"], "username": "u", "credential": "p"}]"#;
        for (answer, seconds) in [(cloudflare, None), (twilio, Some(86_400)), (rest, Some(600)), (bare, None)]
        {
            let offer = read(answer).expect(answer);
            assert_eq!(offer.lifetime, seconds.map(Duration::from_secs));
            let places = offer.servers.iter().map(|one| (one.uri.port, one.uri.carrier)).collect::<Vec<_>>();
            assert_eq!(places, [(3478, Carrier::Udp), (443, Carrier::Tls)], "{answer}");
            assert!(
                offer.servers.iter().all(|one| (one.username.as_str(), one.password.as_str()) == ("u", "p"))
            );
            assert!(!format!("{offer:?}").contains("\"p\""));
        }
    }

    #[test]
    fn tp_54_each_useless_answer_has_its_own_error() {
        let many = vec!["\"turn:a.example\""; 100].join(",");
        let many = format!(r#"[{{"urls": [{many}], "username": "u", "credential": "p"}}]"#);
        assert_eq!(read(&many).map(|offer| offer.servers.len()), Ok(MAX_OFFERED));
        assert_eq!(read(&format!("{many}{}", " ".repeat(MAX_OFFER))), Err(OfferFault::TooLong));
        assert_eq!(read("<html>"), Err(OfferFault::NotJson));
        assert_eq!(read(&"[".repeat(60_000)), Err(OfferFault::NotJson), "the stack does not overflow");
        for answer in [
            "null",
            "{}",
            r#"{"message": "unauthorized"}"#,
            r#"[{"urls": "turn:a.example"}]"#,
            r#"[{"urls": "stun:a.example", "username": "u", "credential": "p"}]"#,
            r#"[{"urls": 7, "username": "u", "credential": "p"}]"#,
        ] {
            assert_eq!(read(answer), Err(OfferFault::NoServer), "{answer}");
        }
    }
}
