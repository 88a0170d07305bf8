//! Presence: the users who have a document open, and what each shows to the others, such as a
//! cursor. It is never stored, and its messages may arrive in any order (CRDT-24).

use alloc::{collections::BTreeMap, string::ToString, vec::Vec};

use crate::{
    actor::Actor,
    fault::DecodeError,
    value::Value,
    wire::{PRESENCE_VERSION, Reader, put_u64},
};

/// How long a participant counts as present after the last message, in milliseconds. Send your own
/// message at least three times as often.
pub const PRESENCE_MS: u64 = 30_000;

/// Maximum bytes of one message.
pub const MAX_PRESENCE_BYTES: usize = 16 << 10;

/// Maximum number of participants that a replica keeps track of, so that an attacker who invents
/// participants cannot fill its memory.
pub const MAX_PRESENT: usize = 1024;

/// The participants who are present, each with a value that they show: a name, a colour, a
/// [`Cursor`](crate::Cursor).
///
/// Messages may be lost, repeated or late: only the latest one of each author counts. They are not
/// signed, so your transport must authenticate their senders.
///
/// ```
/// use cs_crdt::{Presence, Value};
/// let (mut phone, mut laptop) = (Presence::new([1; 32]), Presence::new([2; 32]));
/// let message = phone.show(1_000, "writing".into())?;
/// assert!(laptop.hear(1_010, &message)?, "something new");
/// assert_eq!(laptop.others(1_020).next(), Some(([1; 32].into(), &Value::from("writing"))));
/// assert_eq!(laptop.others(40_000).next(), None, "no message for too long");
/// # Ok::<(), cs_crdt::DecodeError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Presence {
    me: Actor,
    /// The clock of the latest message that this participant made.
    clock: u64,
    others: BTreeMap<Actor, Seen>,
}

/// The latest message of another participant.
#[derive(Clone, Debug)]
struct Seen {
    clock: u64,
    /// When the message arrived, by this replica's clock.
    heard_at: u64,
    /// `None` if the participant has left.
    shown: Option<Value>,
}

impl Presence {
    /// Makes a participant that knows no others yet. `me` must be a name that no other participant
    /// has.
    pub fn new(me: impl Into<Actor>) -> Self {
        Self { me: me.into(), clock: 0, others: BTreeMap::new() }
    }

    /// Makes the message that shows `value` to all others. Send one when the value changes, and
    /// again within [`PRESENCE_MS`]. `unix_ms` is the wall clock in milliseconds since 1970.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] above [`MAX_PRESENCE_BYTES`], [`DecodeError::TooDeep`].
    pub fn show(&mut self, unix_ms: u64, value: Value) -> Result<Vec<u8>, DecodeError> {
        let text = value.to_string();
        let message = self.message(unix_ms, &text);
        // Checks the limits that apply to readers.
        Message::from_bytes(&message).map(|_| message)
    }

    /// Makes the message by which all others learn that this participant leaves.
    pub fn leave(&mut self, unix_ms: u64) -> Vec<u8> {
        self.message(unix_ms, "")
    }

    /// Makes a message with a later clock than all before it, also after a restart.
    fn message(&mut self, unix_ms: u64, text: &str) -> Vec<u8> {
        self.clock = unix_ms.max(self.clock.saturating_add(1));
        let mut bytes = Vec::from([PRESENCE_VERSION]);
        bytes.extend_from_slice(&self.me.0);
        put_u64(self.clock, &mut bytes);
        put_u64(text.len() as u64, &mut bytes);
        bytes.extend_from_slice(text.as_bytes());
        bytes
    }

    /// Applies a message of another participant. Returns whether it changed what is shown.
    ///
    /// # Errors
    /// See [`DecodeError`]; nothing has changed then. [`DecodeError::TooLarge`] also if
    /// [`MAX_PRESENT`] others are here already.
    pub fn hear(&mut self, unix_ms: u64, bytes: &[u8]) -> Result<bool, DecodeError> {
        let message = Message::from_bytes(bytes)?;
        let is_known = self.others.contains_key(&message.actor);
        if message.actor == self.me {
            return Ok(false);
        }
        if !is_known && self.others.len() >= MAX_PRESENT {
            self.others.retain(|_, seen| seen.is_recent(unix_ms));
            if self.others.len() >= MAX_PRESENT {
                return Err(DecodeError::TooLarge);
            }
        }
        let new = Seen { clock: message.clock, heard_at: unix_ms, shown: message.shown };
        let Some(old) = self.others.get_mut(&message.actor) else {
            let is_here = new.shown.is_some();
            self.others.insert(message.actor, new);
            return Ok(is_here);
        };
        if new.clock <= old.clock {
            return Ok(false);
        }
        let before = old.shown.take().filter(|_| old.is_recent(unix_ms));
        *old = new;
        Ok(old.shown != before)
    }

    /// The others who are here, each with what they show.
    pub fn others(&self, unix_ms: u64) -> impl Iterator<Item = (Actor, &Value)> {
        let here = self.others.iter().filter(move |(_, seen)| seen.is_recent(unix_ms));
        here.filter_map(|(actor, seen)| Some((*actor, seen.shown.as_ref()?)))
    }
}

impl Seen {
    /// `abs_diff`: a clock that was set back must not keep a participant present for longer.
    fn is_recent(&self, unix_ms: u64) -> bool {
        self.heard_at.abs_diff(unix_ms) < PRESENCE_MS
    }
}

/// Version, author, clock, and the value as JSON text. An empty text means that the author leaves.
struct Message {
    actor: Actor,
    clock: u64,
    shown: Option<Value>,
}

impl Message {
    fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_PRESENCE_BYTES {
            return Err(DecodeError::TooLarge);
        }
        let mut from = Reader::new(bytes);
        if from.u8()? != PRESENCE_VERSION {
            return Err(DecodeError::Version);
        }
        let actor = Actor(from.take(32)?.try_into().map_err(|_| DecodeError::Truncated)?);
        let clock = from.u64()?;
        let text = from.str(MAX_PRESENCE_BYTES)?;
        if !from.is_empty() {
            return Err(DecodeError::Leftover);
        }
        let shown = match text {
            "" => None,
            text => Some(Value::from_json(text).map_err(|fault| match fault {
                crate::JsonError::TooDeep(_) => DecodeError::TooDeep,
                _ => DecodeError::Invalid,
            })?),
        };
        if shown.as_ref().is_some_and(|value| value.to_string() != text) {
            return Err(DecodeError::NotCanonical);
        }
        Ok(Self { actor, clock, shown })
    }
}
