//! The state machine of a session: whose turn it is, what must be sent, and how it ends.

use core::mem;
use std::collections::VecDeque;

use crate::reconcile::decoder::Decoder;
use crate::reconcile::delivery::{Delivered, Delivery};
use crate::reconcile::index::{Id, Index};
use crate::reconcile::resume::Journal;
use crate::reconcile::sketcher::Sketcher;
use crate::reconcile::wire::{DecodeError, Hello, Message, VERSION};
use crate::reconcile::working::{Working, round_key};

const SALT_CONTEXT: &str = "CosmicSyncCore 2026 cs-gossip reconcile salt";

/// Whether a session saves bytes or round trips.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Saves bytes, and takes more round trips. Above a hundred differences, a session takes two to
    /// five times the theoretical minimum of bytes. The crate's README has the figures.
    #[default]
    Fewest,
    /// Saves round trips: at most three, except for a few sessions in a hundred whose short ids
    /// collide. Takes more bytes.
    Quick,
}

/// The initiator's settings for a session. The responder's settings are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Whether to save bytes or round trips. Default: bytes.
    pub mode: Mode,
    /// Whether both sides name the ids that the other lacks, with 32 bytes each. Without this there
    /// is no [`Output::Wanted`]. Turn it off if each side just sends what [`Output::Missing`]
    /// lists. Default true.
    pub want_ids: bool,
    /// Whether to compare hashes with a new salt even if the fingerprints are equal. This finds
    /// differences even if an attacker, with great effort, prepared ids that make the fingerprints
    /// match. It costs a hash of every id on both sides, so use it only now and then. Default
    /// false.
    pub verify: bool,
    /// Compares ids from this time on first ([`Index::insert_at`]), if both sides remember them.
    /// Older ids are only compared if they differ as well. This saves bytes if most of the
    /// difference is recent. Only in [`Mode::Fewest`], and without `verify`. Default none.
    pub since: Option<u64>,
}

impl Default for Config {
    fn default() -> Self {
        Self { mode: Mode::Fewest, want_ids: true, verify: false, since: None }
    }
}

/// Something that the caller must do, oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send these bytes to the peer, in this order.
    Send(Vec<u8>),
    /// Up to 1024 ids that the peer lacks, ascending over the whole session.
    Missing(Vec<Id>),
    /// Up to 1024 ids that this side lacks, as the peer claims. Only with
    /// [`want_ids`](Config::want_ids). Ids that arrived during the session are left out.
    Wanted(Vec<Id>),
    /// The session has ended, and both sides know the difference.
    Done,
}

/// The peer broke the protocol. The session has not changed. Drop it, and lower the peer's score.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PeerFault {
    /// The bytes are not a message.
    #[error("malformed message: {0}")]
    Malformed(#[from] DecodeError),
    /// The message is unexpected here, or contradicts earlier ones.
    #[error("the message is unexpected here, or contradicts earlier ones")]
    Unexpected,
    /// The digests of the common ids differ, although all hashes were compared. One of the sides is
    /// wrong.
    #[error("the sums differ after all hashes were listed")]
    Disagrees,
    /// The session costs more computation than an honest one (REC-14).
    #[error("the session costs more computation than an honest one")]
    Costly,
}

/// The costs of a session so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Messages for the peer, including those repeated after a resume.
    pub messages_sent: u64,
    /// The length of the sent messages, without the channel's framing.
    pub bytes_sent: u64,
    /// Valid messages of the peer, without Resume.
    pub messages_received: u64,
    /// The length of the received messages, without the channel's framing.
    pub bytes_received: u64,
    /// How often the search began again with new hashes. This is 0 unless ids collide, by chance or
    /// because somebody prepared them.
    pub rounds: u8,
}

/// One reconciliation with one peer.
///
/// It uses a snapshot of the index, which shares its memory with the index. The next session finds
/// ids that are added or removed meanwhile.
///
/// A hostile peer can cause at most these costs (REC-14):
///
/// - 48 bytes for each id found, 8 MiB for undecoded partitions, and 256 KiB for
///   [`resume`](Self::resume). Once the search begins again with new hashes, the session also holds
///   a copy of the local set.
/// - Three hashes of each local id.
/// - 2^26 multiplications for sketches, plus 4,096 for each local id.
/// - 75 million multiplications to decode a message of 30 KiB.
#[derive(Debug)]
pub struct Session {
    role: Role,
    shared: Shared,
    stage: Stage,
    want_ids: bool,
    counters: Counters,
    journal: Journal,
}

/// The initiator begins as the side that decodes, and the responder as the one that sketches. They
/// may change roles once (REC-5).
#[derive(Debug)]
enum Role {
    Decoding(Decoder),
    Sketching(Sketcher),
}

#[derive(Debug)]
enum Stage {
    Comparing,
    Delivering(Delivery),
    Finished,
}

/// The state that both roles use.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The snapshot of the set, from the start of the session.
    pub(crate) index: Index,
    pub(crate) working: Working,
    /// The initiator salts the hashes of later rounds with this, and the responder salts its
    /// filters.
    pub(crate) salt: [u8; 8],
    pub(crate) round: u8,
    pub(crate) mode: Mode,
    pub(crate) outbox: VecDeque<Message>,
}

impl Shared {
    /// Begins a round with hashes that an attacker could not know in advance. Costs a pass over the
    /// set.
    pub(crate) fn enter_round(&mut self, round: u8, salt: [u8; 8]) {
        let index = Index::keyed(round_key(salt, round), self.index.range(0..=u64::MAX).map(|it| it.id));
        let total = index.fingerprint();
        self.working = Working::new(index, total);
        self.round = round;
    }

    /// Begins to compare everything, with the index's own hashes.
    pub(crate) fn enter_whole(&mut self) {
        self.working = Working::new(self.index.clone(), self.index.fingerprint());
    }
}

/// The next step after a message was handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Continue,
    /// The sides change roles. This side decodes from now on.
    Swap,
    /// Both sides know the difference.
    Agreed,
}

impl Session {
    /// Starts a session. The first output is the *greeting*, a message of 9 bytes, or about 45 in
    /// [`Mode::Quick`]. Takes `O(1)`, or a pass over the index with [`Config::verify`]. `seed`
    /// determines the salts, and must be different for each session.
    #[must_use]
    pub fn initiate(config: Config, index: &Index, seed: [u8; 32]) -> Self {
        let salt = salt_from(seed);
        let since = config.since.filter(|_| !config.verify && config.mode == Mode::Fewest);
        let since = since.map(|since| since.max(index.recent_since()));
        let mut session = Self::new(Role::Decoding(Decoder::new(since)), index, salt);
        session.want_ids = config.want_ids;
        session.shared.mode = config.mode;
        if config.verify {
            session.shared.enter_round(1, salt);
        } else {
            session.shared.enter_whole();
        }
        let working = &session.shared.working;
        let hello = Hello {
            version: VERSION,
            want_ids: config.want_ids,
            salt: config.verify.then_some(salt),
            fingerprint: working.digest(),
            opening: (config.mode == Mode::Quick)
                .then(|| (working.len(), working.estimator().told(working.len()))),
            since,
            extensions: Vec::new(),
        };
        session.shared.outbox.push_back(Message::Hello(hello));
        session
    }

    /// Waits for the first message of a peer. Takes `O(1)`. `seed` determines the salt of filters
    /// (REC-6). The responder does not use `_config`.
    #[must_use]
    pub fn respond(_config: Config, index: &Index, seed: [u8; 32]) -> Self {
        Self::new(Role::Sketching(Sketcher::new()), index, salt_from(seed))
    }

    fn new(role: Role, index: &Index, salt: [u8; 8]) -> Self {
        let shared = Shared {
            index: index.clone(),
            working: Working::default(),
            salt,
            round: 0,
            mode: Mode::Fewest,
            outbox: VecDeque::new(),
        };
        Self {
            role,
            shared,
            stage: Stage::Comparing,
            want_ids: false,
            counters: Counters::default(),
            journal: Journal::default(),
        }
    }

    /// Handles a message of the peer. `index` is the current set, not the snapshot. So ids that
    /// arrived during the session are not reported in `Output::Wanted`.
    ///
    /// # Errors
    /// [`PeerFault`]. The session has not changed, but is unlikely to finish. Drop it.
    pub fn handle_input(&mut self, index: &Index, bytes: &[u8]) -> Result<(), PeerFault> {
        let message = Message::from_bytes(bytes)?;
        if let Message::Resume { taken } = message {
            return self.journal.rewind(taken);
        }
        if self.journal.is_waiting() {
            return Err(PeerFault::Unexpected);
        }
        match &mut self.stage {
            Stage::Finished => return Err(PeerFault::Unexpected),
            Stage::Delivering(delivery) => delivery.receive(index, message)?,
            Stage::Comparing => {
                if self.shared.working.is_overworked() {
                    return Err(PeerFault::Costly);
                }
                let asked = match (&self.role, &message) {
                    (Role::Sketching(_), Message::Hello(hello)) => Some(hello.want_ids),
                    _ => None,
                };
                if matches!(&self.role, Role::Decoding(decoder) if decoder.may_swap(&self.shared, &message)) {
                    self.role = Role::Sketching(Sketcher::taking_over());
                }
                let step = match &mut self.role {
                    Role::Decoding(decoder) => decoder.handle(&mut self.shared, message)?,
                    Role::Sketching(sketcher) => sketcher.handle(&mut self.shared, message)?,
                };
                self.want_ids = asked.unwrap_or(self.want_ids);
                self.counters.rounds = self.shared.round;
                match step {
                    Step::Continue => {}
                    Step::Swap => self.role = Role::Decoding(Decoder::taking_over()),
                    Step::Agreed => self.begin_delivery(),
                }
            }
        }
        self.counters.messages_received += 1;
        self.counters.bytes_received += bytes.len() as u64;
        Ok(())
    }

    /// The next output; `None` means to wait for the peer. Large filters and sketches are computed
    /// one message at a time.
    #[must_use]
    pub fn poll_output(&mut self) -> Option<Output> {
        match self.journal.poll() {
            Some(Some(bytes)) => return Some(self.send(bytes)),
            Some(None) => return None,
            None => {}
        }
        let message = self.shared.outbox.pop_front().or_else(|| match &mut self.role {
            Role::Decoding(decoder) => decoder.produce(&self.shared),
            Role::Sketching(sketcher) => sketcher.produce(&mut self.shared),
        });
        if let Some(message) = message {
            return Some(self.send_new(&message));
        }
        let Stage::Delivering(delivery) = &mut self.stage else {
            return None;
        };
        match delivery.next(self.want_ids)? {
            Delivered::Message(message) => Some(self.send_new(&message)),
            Delivered::Output(output) => {
                if output == Output::Done {
                    self.stage = Stage::Finished;
                }
                Some(output)
            }
        }
    }

    /// Continues the session over a new channel, after the old one broke (REC-15). Call it on both
    /// sides, then pass messages as before. Only messages that did not arrive are sent again.
    ///
    /// At most 256 KiB of sent messages are remembered. If the peer lacks older ones,
    /// `handle_input` refuses its next message, and both sides must begin a new session.
    pub fn resume(&mut self) {
        self.journal.reconnect(self.counters.messages_received);
    }

    /// Whether [`Output::Done`] was returned.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        matches!(self.stage, Stage::Finished)
    }

    /// The costs so far.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.counters
    }

    fn send_new(&mut self, message: &Message) -> Output {
        let bytes = message.to_bytes();
        self.journal.record(&bytes);
        self.send(bytes)
    }

    fn send(&mut self, bytes: Vec<u8>) -> Output {
        self.counters.messages_sent += 1;
        self.counters.bytes_sent += bytes.len() as u64;
        Output::Send(bytes)
    }

    /// Begins to report the differences.
    fn begin_delivery(&mut self) {
        let ids = mem::take(&mut self.shared.working).into_found();
        self.shared.index = Index::new();
        self.stage = Stage::Delivering(Delivery::new(ids, self.want_ids));
    }
}

fn salt_from(seed: [u8; 32]) -> [u8; 8] {
    let key = blake3::derive_key(SALT_CONTEXT, &seed);
    *key.first_chunk().expect("a key has 32 bytes")
}
