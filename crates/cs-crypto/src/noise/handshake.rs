//! Handshakes as a sequence of steps, each of which consumes the one before (HandshakeState of
//! Noise revision 34, section 5.3).

use alloc::vec::Vec;
use core::fmt;

use zeroize::Zeroizing;

use super::MAX_MESSAGE;
use super::pattern::{Hash, Protocol, Token};
use super::statics::StaticCache;
use super::symmetric::{Secret, SymmetricState, export};
use super::transport::{Receiver, Sender};
use crate::aead::TAG_LENGTH;
use crate::dh::{KeyPair, LowOrderPoint};

/// The keys that one side brings to a handshake. [`initiate`](Self::initiate) or
/// [`respond`](Self::respond) starts it.
///
/// ```
/// use cs_crypto::dh::public_key;
/// use cs_crypto::noise::{Hash, Pattern, Protocol, Setup};
///
/// let server = [1; 32]; // in a real program, all three arrays are random
/// let nk = Protocol::new(Pattern::NK, Hash::Sha256);
/// let initiator = Setup::new(nk, [2; 32]).remote(public_key(&server)).initiate()?;
/// let responder = Setup::new(nk, [3; 32]).local(server).respond()?;
/// let (message, _next_step) = initiator.write(b"hello")?;
/// assert_eq!(responder.read(&message)?.0, b"hello");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Setup<'a> {
    protocol: Protocol,
    prologue: &'a [u8],
    local: Option<KeyPair>,
    remote: Option<[u8; 32]>,
    entropy: Secret,
    psks: Vec<Secret>,
}

impl<'a> Setup<'a> {
    /// Creates a setup. `entropy` becomes the ephemeral secret: 32 random bytes from the operating
    /// system, never used twice.
    #[must_use]
    pub fn new(protocol: Protocol, entropy: [u8; 32]) -> Self {
        Self {
            protocol,
            prologue: &[],
            local: None,
            remote: None,
            entropy: Zeroizing::new(entropy),
            psks: Vec::new(),
        }
    }

    /// Sets bytes that both sides must agree on, such as versions, a network or the application's
    /// protocol. If they differ, the handshake fails.
    #[must_use]
    pub fn prologue(mut self, prologue: &'a [u8]) -> Self {
        self.prologue = prologue;
        self
    }

    /// Sets this side's static X25519 secret. Costs one base-point multiplication, which
    /// [`local_pair`](Self::local_pair) avoids.
    #[must_use]
    pub fn local(self, secret: [u8; 32]) -> Self {
        self.local_pair(&KeyPair::new(secret))
    }

    /// Sets this side's static key pair, which can be reused for every handshake.
    #[must_use]
    pub fn local_pair(mut self, pair: &KeyPair) -> Self {
        self.local = Some(pair.clone());
        self
    }

    /// Sets the responder's static X25519 public key, for patterns in which the initiator must know
    /// it (IK, XK, NK, N, X).
    #[must_use]
    pub fn remote(mut self, public: [u8; 32]) -> Self {
        self.remote = Some(public);
        self
    }

    /// Adds the next pre-shared key, in the order of the pattern's modifiers: 32 bytes of full
    /// entropy. For a short code, use [`invite`](crate::invite).
    #[must_use]
    pub fn psk(mut self, psk: [u8; 32]) -> Self {
        self.psks.push(Zeroizing::new(psk));
        self
    }

    /// Starts as the side that writes first. Costs no multiplication.
    ///
    /// # Errors
    /// [`SetupError`] if a key is missing, or if the pattern does not use a key that was given.
    pub fn initiate(self) -> Result<WriteTurn, SetupError> {
        Ok(WriteTurn(self.start(true)?))
    }

    /// Starts as the side that reads first. Costs no multiplication.
    ///
    /// # Errors
    /// [`SetupError`] if a key is missing, or if the pattern does not use a key that was given.
    pub fn respond(self) -> Result<ReadTurn, SetupError> {
        Ok(ReadTurn(self.start(false)?))
    }

    fn start(self, initiator: bool) -> Result<State, SetupError> {
        let pattern = self.protocol.pattern;
        let (initiator_local, responder_local) = pattern.locals();
        let needs_local = if initiator { initiator_local } else { responder_local };
        let needs_remote = initiator && pattern.responder_known();
        if !pattern.is_valid() || self.psks.len() != pattern.psk_count() {
            return Err(SetupError::WrongPskCount);
        }
        match (needs_local, self.local.is_some(), needs_remote, self.remote.is_some()) {
            (true, false, ..) => return Err(SetupError::MissingLocalKey),
            (_, _, true, false) => return Err(SetupError::MissingRemoteKey),
            (false, true, ..) | (_, _, false, true) => return Err(SetupError::UnusedKey),
            _ => {}
        }
        let mut symmetric = SymmetricState::new(self.protocol);
        symmetric.mix_hash(self.prologue);
        if pattern.responder_known() {
            let known = if initiator { self.remote } else { self.local.as_ref().map(|pair| *pair.public()) };
            symmetric.mix_hash(&known.ok_or(SetupError::MissingRemoteKey)?);
        }
        let mut psks = self.psks;
        psks.reverse();
        Ok(State {
            protocol: self.protocol,
            symmetric,
            initiator,
            index: 0,
            local: self.local,
            entropy: self.entropy,
            ephemeral: None,
            remote: self.remote,
            remote_ephemeral: None,
            psks,
            product: None,
        })
    }
}

/// The keys do not fit the pattern, which is a mistake of the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SetupError {
    /// The pattern needs this side's static key.
    #[error("the pattern needs a local static key")]
    MissingLocalKey,
    /// The pattern needs the responder's static key in advance.
    #[error("the pattern needs the responder's static key")]
    MissingRemoteKey,
    /// The pattern does not use one of the keys. This is an error, since the caller may believe
    /// that the handshake checks that key.
    #[error("the pattern does not use a key that was given")]
    UnusedKey,
    /// The pattern needs another number of pre-shared keys, or has a modifier beyond its last
    /// message.
    #[error("the pattern needs another number of pre-shared keys")]
    WrongPskCount,
}

/// The message does not belong to this handshake. The state is destroyed, so start a new handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// The message is too short for its keys.
    #[error("the message is too short")]
    TooShort,
    /// A message is longer than [`MAX_MESSAGE`].
    #[error("the message is too long")]
    TooLong,
    /// A tag is wrong. The message was altered or replayed, made with another key or prologue, or
    /// sent to somebody else.
    #[error("the message is not authentic")]
    Forged,
    /// A key of the peer is a point of small order.
    #[error("a public key is a point of small order")]
    LowOrder,
}

impl From<LowOrderPoint> for HandshakeError {
    fn from(_: LowOrderPoint) -> Self {
        Self::LowOrder
    }
}

/// The result of a message: the next turn, or the keys.
#[derive(Debug)]
pub enum Step<T> {
    /// The handshake continues.
    Turn(T),
    /// That was the last message.
    Done(Keys),
}

impl<T> Step<T> {
    /// Returns the next turn, for callers that know the pattern.
    ///
    /// # Errors
    /// [`OutOfTurn`] if the handshake is complete.
    pub fn turn(self) -> Result<T, OutOfTurn> {
        match self {
            Self::Turn(turn) => Ok(turn),
            Self::Done(_) => Err(OutOfTurn),
        }
    }

    /// Returns the keys, for callers that know the pattern.
    ///
    /// # Errors
    /// [`OutOfTurn`] if the handshake is not complete.
    pub fn keys(self) -> Result<Keys, OutOfTurn> {
        match self {
            Self::Turn(_) => Err(OutOfTurn),
            Self::Done(keys) => Ok(keys),
        }
    }
}

/// The caller expected a pattern with another number of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the pattern has another number of messages")]
pub struct OutOfTurn;

/// A handshake in which this side writes next.
pub struct WriteTurn(State);

impl WriteTurn {
    /// Writes the next message, which contains `payload`. The pattern decides whether the payload
    /// is encrypted: always in IK, and from the second message on in XX.
    ///
    /// # Errors
    /// [`HandshakeError::TooLong`] if the payload does not fit, and [`HandshakeError::LowOrder`] if
    /// the remote key is a point of small order.
    pub fn write(self, payload: &[u8]) -> Result<(Vec<u8>, Step<ReadTurn>), HandshakeError> {
        self.write_known(payload, &mut StaticCache::new(0))
    }

    /// Does the same as [`write`](Self::write), and keeps the DH result of the two static keys in
    /// `known`. Later handshakes with that peer take one multiplication less in IK and X
    /// (CRYPTO-19).
    ///
    /// # Errors
    /// The same as [`write`](Self::write).
    pub fn write_known(
        mut self,
        payload: &[u8],
        known: &mut StaticCache,
    ) -> Result<(Vec<u8>, Step<ReadTurn>), HandshakeError> {
        let message = self.0.write(payload, known)?;
        Ok((message, self.0.step(ReadTurn)))
    }
}

/// A handshake in which this side reads next.
pub struct ReadTurn(State);

impl ReadTurn {
    /// Reads the next message and returns its payload.
    ///
    /// # Errors
    /// [`HandshakeError`]. The state is destroyed (CRYPTO-4).
    pub fn read(self, message: &[u8]) -> Result<(Vec<u8>, Step<WriteTurn>), HandshakeError> {
        self.read_known(message, &mut StaticCache::new(0))
    }

    /// Does the same as [`read`](Self::read), and keeps the DH result of the two static keys in
    /// `known`. Later handshakes with that peer take one multiplication less in IK and X
    /// (CRYPTO-19).
    ///
    /// # Errors
    /// The same as [`read`](Self::read).
    pub fn read_known(
        mut self,
        message: &[u8],
        known: &mut StaticCache,
    ) -> Result<(Vec<u8>, Step<WriteTurn>), HandshakeError> {
        let payload = self.0.read(message, known)?;
        Ok((payload, self.0.step(WriteTurn)))
    }
}

macro_rules! facts_of_a_turn {
    ($($turn:ident)*) => {$(
        impl $turn {
            /// The peer's static key, if it is known already. Only a later message that depends on
            /// this key proves that the peer owns it.
            #[must_use]
            pub fn remote_static(&self) -> Option<&[u8; 32]> {
                self.0.remote.as_ref()
            }

            /// Whether the two sides share a key already. In IK, the first message is enough.
            #[must_use]
            pub fn is_encrypted(&self) -> bool {
                self.0.symmetric.has_key()
            }

            /// The transcript hash, which is unique to the messages so far.
            #[must_use]
            pub fn transcript(&self) -> &[u8; 32] {
                self.0.symmetric.transcript()
            }

            /// Derives a key from the handshake so far, for example for QUIC's early data. It is
            /// equal on both sides. `None` if no secret is shared yet.
            ///
            /// The key is as secure as the messages so far. After IK's first message, a thief of
            /// the responder's static key can compute it, and the message can be a replay.
            #[must_use]
            pub fn export(&self, label: &[u8], context: &[u8]) -> Option<Zeroizing<[u8; 32]>> {
                self.0.export(label, context)
            }
        }

        impl fmt::Debug for $turn {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($turn)).field("protocol", &self.0.protocol).finish_non_exhaustive()
            }
        }
    )*};
}

facts_of_a_turn!(WriteTurn ReadTurn);

/// The result of a finished handshake: raw keys, for a packet protection such as QUIC's. Wiped on
/// drop.
pub struct Keys {
    /// The key for messages that this side sends.
    pub send: Zeroizing<[u8; 32]>,
    /// The key for messages that the peer sends. In the patterns N and X, only the initiator sends.
    pub receive: Zeroizing<[u8; 32]>,
    /// The channel binding (revision 34, section 11.2). It is unique to this handshake, equal on
    /// both sides, and not secret.
    pub handshake_hash: [u8; 32],
    /// The peer's static public key, which the handshake authenticated. `None` if the pattern does
    /// not identify the peer.
    pub remote_static: Option<[u8; 32]>,
    hash: Hash,
    exporter: Secret,
}

impl Keys {
    /// Derives another key, equal on both sides, for the use that `label` names. It is independent
    /// of the transport keys.
    #[must_use]
    pub fn export(&self, label: &[u8], context: &[u8]) -> Zeroizing<[u8; 32]> {
        export(self.hash, &self.exporter, label, context)
    }

    /// Makes Noise's own transport, for streams that no other protocol encrypts.
    #[must_use]
    pub fn into_transport(self) -> (Sender, Receiver) {
        (Sender::new(&self.send), Receiver::new(&self.receive))
    }
}

/// The state of a handshake. `WriteTurn` and `ReadTurn` wrap it, to show which side is next.
struct State {
    protocol: Protocol,
    symmetric: SymmetricState,
    initiator: bool,
    /// The number of messages so far.
    index: usize,
    local: Option<KeyPair>,
    /// Becomes the ephemeral key pair when the pattern sends it.
    entropy: Secret,
    ephemeral: Option<KeyPair>,
    remote: Option<[u8; 32]>,
    remote_ephemeral: Option<[u8; 32]>,
    /// In reverse order, so that the next one is at the end.
    psks: Vec<Secret>,
    /// The DH result of both static keys. The token `ss` sets it, and the end of that message
    /// clears it. The flag is true if the result came from the cache.
    product: Option<(Secret, bool)>,
}

impl State {
    fn write(&mut self, payload: &[u8], known: &mut StaticCache) -> Result<Vec<u8>, HandshakeError> {
        let mut message = Vec::new();
        for token in self.protocol.pattern.tokens(self.index) {
            match token {
                Token::E => {
                    let pair = KeyPair::new(*self.entropy);
                    message.extend_from_slice(pair.public());
                    self.mix_ephemeral(pair.public());
                    self.ephemeral = Some(pair);
                }
                Token::S => {
                    let pair = self.local.as_ref().ok_or(HandshakeError::TooShort)?;
                    self.symmetric.encrypt_and_hash(pair.public(), &mut message);
                }
                agreement => self.agree(agreement, known)?,
            }
        }
        self.symmetric.encrypt_and_hash(payload, &mut message);
        self.index += 1;
        self.keep_product(known);
        if message.len() > MAX_MESSAGE { Err(HandshakeError::TooLong) } else { Ok(message) }
    }

    fn read(&mut self, message: &[u8], known: &mut StaticCache) -> Result<Vec<u8>, HandshakeError> {
        if message.len() > MAX_MESSAGE {
            return Err(HandshakeError::TooLong);
        }
        let mut rest = message;
        for token in self.protocol.pattern.tokens(self.index) {
            match token {
                Token::E => {
                    let public = take_key(&mut rest)?;
                    self.remote_ephemeral = Some(public);
                    self.mix_ephemeral(&public);
                }
                Token::S => {
                    let length = if self.symmetric.has_key() { 48 } else { 32 };
                    let (sealed, after) = rest.split_at_checked(length).ok_or(HandshakeError::TooShort)?;
                    rest = after;
                    let public =
                        self.symmetric.decrypt_and_hash(sealed).map_err(|_| HandshakeError::Forged)?;
                    self.remote = Some(take_key(&mut public.as_slice())?);
                }
                agreement => self.agree(agreement, known)?,
            }
        }
        let payload = self.symmetric.decrypt_and_hash(rest).map_err(|_| {
            self.pay_for_product();
            if rest.len() < TAG_LENGTH { HandshakeError::TooShort } else { HandshakeError::Forged }
        })?;
        self.index += 1;
        self.keep_product(known);
        Ok(payload)
    }

    fn mix_ephemeral(&mut self, public: &[u8; 32]) {
        self.symmetric.mix_hash(public);
        if self.protocol.pattern.psk_count() > 0 {
            self.symmetric.mix_key(public);
        }
    }

    /// Handles the tokens that derive a key and have no bytes in the message.
    fn agree(&mut self, token: Token, known: &StaticCache) -> Result<(), HandshakeError> {
        let (pair, public) = match (token, self.initiator) {
            (Token::Psk, _) => {
                let psk = self.psks.last().ok_or(HandshakeError::Forged)?;
                self.symmetric.mix_key_and_hash(psk);
                // Truncating wipes the key in place. Moving it out would leave a copy.
                self.psks.truncate(self.psks.len() - 1);
                return Ok(());
            }
            (Token::Ss, _) => return self.agree_static(known),
            (Token::Ee, _) => (&self.ephemeral, self.remote_ephemeral),
            (Token::Es, true) | (Token::Se, false) => (&self.ephemeral, self.remote),
            (Token::Es, false) | (Token::Se, true) => (&self.local, self.remote_ephemeral),
            (Token::E | Token::S, _) => return Ok(()),
        };
        // Setup checked the keys that the pattern needs. Every other key is sent in a message
        // before the pattern uses it.
        let (pair, public) = pair.as_ref().zip(public).ok_or(HandshakeError::TooShort)?;
        let shared = pair.shared_secret(&public)?;
        self.symmetric.mix_key(&*shared);
        Ok(())
    }

    fn agree_static(&mut self, known: &StaticCache) -> Result<(), HandshakeError> {
        let (pair, public) = self.local.as_ref().zip(self.remote).ok_or(HandshakeError::TooShort)?;
        let product = match known.product(pair.public(), &public) {
            Some(shared) => (shared, true),
            None => (pair.shared_secret(&public)?, false),
        };
        self.symmetric.mix_key(&*product.0);
        self.product = Some(product);
        Ok(())
    }

    /// Caches the DH result of the static keys for the next handshake. Call it only after the
    /// message with `ss` has succeeded.
    fn keep_product(&mut self, known: &mut StaticCache) {
        let product = self.product.take();
        if let (Some((shared, _)), Some(pair), Some(remote)) = (product, &self.local, &self.remote) {
            known.keep(pair.public(), remote, shared);
        }
    }

    /// Computes a cached DH result again if the message was forged. Otherwise a faster refusal
    /// would show which peers this side knows.
    fn pay_for_product(&mut self) {
        let was_known = self.product.take().is_some_and(|(_, was_known)| was_known);
        if let (true, Some(pair), Some(remote)) = (was_known, &self.local, &self.remote) {
            drop(core::hint::black_box(pair.shared_secret(remote)));
        }
    }

    fn is_complete(&self) -> bool {
        self.index == self.protocol.pattern.message_count()
    }

    fn step<T>(self, turn: impl FnOnce(Self) -> T) -> Step<T> {
        if self.is_complete() { Step::Done(self.finish()) } else { Step::Turn(turn(self)) }
    }

    fn export(&self, label: &[u8], context: &[u8]) -> Option<Secret> {
        self.symmetric
            .has_key()
            .then(|| export(self.protocol.hash, &self.symmetric.exporter(), label, context))
    }

    fn finish(self) -> Keys {
        let (from_initiator, from_responder) = self.symmetric.split();
        let (send, receive) =
            if self.initiator { (from_initiator, from_responder) } else { (from_responder, from_initiator) };
        Keys {
            send,
            receive,
            handshake_hash: *self.symmetric.transcript(),
            remote_static: self.remote,
            hash: self.protocol.hash,
            exporter: self.symmetric.exporter(),
        }
    }
}

fn take_key(rest: &mut &[u8]) -> Result<[u8; 32], HandshakeError> {
    let (key, after) = rest.split_first_chunk().ok_or(HandshakeError::TooShort)?;
    *rest = after;
    Ok(*key)
}

impl fmt::Debug for Setup<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setup").field("protocol", &self.protocol).finish_non_exhaustive()
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keys").field("remote_static", &self.remote_static).finish_non_exhaustive()
    }
}
