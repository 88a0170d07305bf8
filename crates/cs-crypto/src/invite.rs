//! Invitation codes: two devices authenticate each other with a single-use code of ten characters
//! (SPAKE2).
//!
//! The first half of a [`Code`] is public. The *joiner*, which enters the code, uses that half to
//! find the *inviter*, which made the code. The other half is a password of 25 bits (CRYPTO-14).
//! Both sides have an encrypted channel, but do not know each other yet. Each proves that it knows
//! the password, in four messages that do not let anybody test guesses offline:
//! ```text
//! joiner                                inviter
//!   hello (33 bytes)         ------->
//!                            <-------   answer (33 bytes)
//!   proof (32 bytes)         ------->              a wrong one burns the code
//!                            <-------   proof (32 bytes)
//! ```
//!
//! The joiner proves first. A wrong proof *burns* the code: nobody can use it any more. So an
//! attacker has one guess (CRYPTO-10). The proofs cover both node IDs and the channel's *binding*,
//! a value that only its two ends share. A man in the middle has two channels with different
//! bindings, so its proofs fail (CRYPTO-11). SPAKE2 is that of the `spake2` crate (Ed25519 group,
//! asymmetric roles).

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use hmac::{KeyInit, Mac, SimpleHmac};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use sha2::Sha256;
use spake2::{Ed25519Group, Identity, Password, Spake2};
use subtle::ConstantTimeEq;
use zeroize::{Zeroize, Zeroizing};

use crate::kdf;

/// Bytes of a hello and of an answer.
pub const HELLO_LENGTH: usize = 33;
/// Bytes of a proof.
pub const PROOF_LENGTH: usize = 32;

const CROCKFORD: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const HALF: usize = 5;

/// A code for one use, `XXXXX-XXXXX` in Crockford's base 32. With the first five characters, the
/// joiner finds the inviter. The others are the password. Wiped on drop.
#[derive(Clone)]
pub struct Code {
    /// Ten values below 32.
    symbols: [u8; 2 * HALF],
}

impl Code {
    /// Creates a code from random bytes of the operating system. It uses 50 bits of them.
    #[must_use]
    pub fn generate(mut entropy: [u8; 32]) -> Self {
        let mut symbols = [0; 2 * HALF];
        symbols.iter_mut().zip(entropy).for_each(|(symbol, byte)| *symbol = byte % 32);
        entropy.zeroize();
        Self { symbols }
    }

    /// The key under which the joiner finds the inviter. Somebody who guesses the five characters,
    /// with a chance of 1 in 33 million, can find the inviter and burn the code.
    #[must_use]
    pub fn rendezvous(&self) -> [u8; 32] {
        let (place, _) = self.symbols.split_at(HALF);
        blake3::derive_key("cosmic-sync 2026 invitation rendezvous 1", place)
    }

    fn password(&self) -> Password {
        let (_, password) = self.symbols.split_at(HALF);
        Password::new(password)
    }
}

/// Prints the whole code, for the person who will pass it on.
impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (place, password) = self.symbols.split_at(HALF);
        write!(f, "{}-{}", letters(place), letters(password))
    }
}

/// Shows the public half only.
impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (place, _) = self.symbols.split_at(HALF);
        write!(f, "Code({}-..)", letters(place))
    }
}

/// The text is not a code. A code has ten letters or digits, in any case. O is read as 0, I and L
/// as 1. Hyphens and spaces are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodeError {
    /// The text does not have ten characters, apart from hyphens and spaces.
    #[error("a code has ten letters and digits")]
    Length,
    /// A character that no code contains, such as U.
    #[error("a code has only digits and letters, and never the letter U")]
    Character,
}

impl FromStr for Code {
    type Err = CodeError;

    fn from_str(text: &str) -> Result<Self, CodeError> {
        let mut symbols = [0; 2 * HALF];
        let mut places = symbols.iter_mut();
        for character in text.chars().filter(|character| !matches!(character, '-' | ' ')) {
            let character = match character.to_ascii_uppercase() {
                'O' => '0',
                'I' | 'L' => '1',
                other => other,
            };
            let value = CROCKFORD.iter().position(|&letter| char::from(letter) == character);
            let value = value.and_then(|value| u8::try_from(value).ok()).ok_or(CodeError::Character)?;
            *places.next().ok_or(CodeError::Length)? = value;
        }
        if places.next().is_some() { Err(CodeError::Length) } else { Ok(Self { symbols }) }
    }
}

impl PartialEq for Code {
    fn eq(&self, other: &Self) -> bool {
        self.symbols.ct_eq(&other.symbols).into()
    }
}

impl Eq for Code {}

impl Drop for Code {
    fn drop(&mut self) {
        self.symbols.zeroize();
    }
}

/// The data that the proofs cover in addition to the code: both nodes, and the channel between
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meeting {
    /// The node ID of the device that enters the code.
    pub joiner: [u8; 32],
    /// The node ID of the device that made the code.
    pub inviter: [u8; 32],
    /// A value that is unique to the channel and equal at both ends, such as a handshake hash or an
    /// exported key.
    pub binding: [u8; 32],
}

/// The other side does not know the code, or is not at the other end of this channel. The code
/// cannot be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the code is wrong or no longer valid; create a new one")]
pub struct Burned;

/// The joiner after it sent its hello. Each step consumes the value, so it allows one attempt with
/// one inviter.
pub struct Joiner {
    spake: Spake2<Ed25519Group>,
    meeting: Meeting,
}

impl Joiner {
    /// Starts the exchange. Returns the joiner and the hello to send. `entropy`: 32 random bytes,
    /// never used twice.
    #[must_use]
    pub fn start(code: &Code, meeting: Meeting, entropy: [u8; 32]) -> (Self, Vec<u8>) {
        let (joiner, inviter) = identities(&meeting);
        let (spake, hello) = Spake2::start_a_with_rng(&code.password(), &joiner, &inviter, chance(entropy));
        (Self { spake, meeting }, hello)
    }

    /// Reads the inviter's answer, and returns the joiner's proof.
    ///
    /// # Errors
    /// [`Burned`] if the bytes are not an answer.
    pub fn read_answer(self, answer: &[u8]) -> Result<(AwaitingProof, [u8; PROOF_LENGTH]), Burned> {
        let secret = Zeroizing::new(self.spake.finish(answer).map_err(|_| Burned)?);
        let schedule = Schedule::new(&secret, &self.meeting);
        Ok((AwaitingProof(schedule.inviter_proof, schedule.key), *schedule.joiner_proof))
    }
}

/// The joiner while it waits for the inviter's proof.
pub struct AwaitingProof(Zeroizing<[u8; PROOF_LENGTH]>, Zeroizing<[u8; 32]>);

impl AwaitingProof {
    /// Checks the inviter's proof. Returns a key that only the two sides know.
    ///
    /// # Errors
    /// [`Burned`] if the other side does not know the code.
    pub fn read_proof(self, proof: &[u8]) -> Result<Zeroizing<[u8; 32]>, Burned> {
        if self.0.as_slice().ct_eq(proof).into() { Ok(self.1) } else { Err(Burned) }
    }
}

/// The inviter's side of one code. It admits one joiner, and allows no second guess.
///
/// When a proof arrives, store that the code is used up, and only then reply. Otherwise an attacker
/// gets another guess after a crash.
#[derive(Debug)]
pub struct Inviter {
    code: Code,
    state: CodeState,
}

/// Whether a code can still be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodeState {
    /// No proof has arrived yet.
    Open,
    /// One joiner was admitted.
    Used,
    /// Somebody sent a wrong proof.
    Burned,
}

impl Inviter {
    /// Waits for a joiner with `code`.
    #[must_use]
    pub fn new(code: Code) -> Self {
        Self { code, state: CodeState::Open }
    }

    /// Whether the code can still be used.
    #[must_use]
    pub fn state(&self) -> CodeState {
        self.state
    }

    /// Answers a joiner's hello. Several joiners may try at once. The first proof, right or wrong,
    /// uses up the code for all of them.
    ///
    /// # Errors
    /// [`Burned`] if the code was used or burned, or if `hello` is invalid. An invalid hello does
    /// not burn the code.
    pub fn answer(
        &self,
        hello: &[u8],
        meeting: Meeting,
        entropy: [u8; 32],
    ) -> Result<(Exchange, Vec<u8>), Burned> {
        if self.state != CodeState::Open {
            return Err(Burned);
        }
        let (joiner, inviter) = identities(&meeting);
        let password = self.code.password();
        let (spake, answer) =
            Spake2::<Ed25519Group>::start_b_with_rng(&password, &joiner, &inviter, chance(entropy));
        let secret = Zeroizing::new(spake.finish(hello).map_err(|_| Burned)?);
        Ok((Exchange(Schedule::new(&secret, &meeting)), answer))
    }

    /// Checks the joiner's proof. If it is right, the code is used up. The result is then the
    /// inviter's proof and a key that only the two sides know. Otherwise the code is burned.
    ///
    /// # Errors
    /// [`Burned`] if the proof is wrong, or another joiner's proof came first.
    pub fn admit(
        &mut self,
        exchange: Exchange,
        proof: &[u8],
    ) -> Result<([u8; PROOF_LENGTH], Zeroizing<[u8; 32]>), Burned> {
        if self.state != CodeState::Open {
            return Err(Burned);
        }
        if !bool::from(exchange.0.joiner_proof.as_slice().ct_eq(proof)) {
            self.state = CodeState::Burned;
            return Err(Burned);
        }
        self.state = CodeState::Used;
        Ok((*exchange.0.inviter_proof, exchange.0.key))
    }
}

/// One joiner's attempt, between answer and proof.
pub struct Exchange(Schedule);

struct Schedule {
    joiner_proof: Zeroizing<[u8; PROOF_LENGTH]>,
    inviter_proof: Zeroizing<[u8; PROOF_LENGTH]>,
    key: Zeroizing<[u8; 32]>,
}

impl Schedule {
    /// Derives the keys from the shared `secret` of SPAKE2 and the channel's binding. That secret
    /// already covers the password, the IDs and both messages.
    fn new(secret: &[u8], meeting: &Meeting) -> Self {
        let prk = kdf::extract(b"cosmic-sync 2026 invitation 1", secret);
        let key = |use_of: &[u8]| {
            kdf::expand_key(&prk, &[use_of, &meeting.joiner, &meeting.inviter, &meeting.binding])
        };
        Self {
            joiner_proof: Zeroizing::new(proof(&key(b"joiner"), meeting)),
            inviter_proof: Zeroizing::new(proof(&key(b"inviter"), meeting)),
            key: key(b"key"),
        }
    }
}

fn proof(key: &[u8; 32], meeting: &Meeting) -> [u8; PROOF_LENGTH] {
    let mut mac =
        <SimpleHmac<Sha256> as KeyInit>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(&meeting.binding);
    mac.finalize().into_bytes().into()
}

fn identities(meeting: &Meeting) -> (Identity, Identity) {
    (Identity::new(&meeting.joiner), Identity::new(&meeting.inviter))
}

fn chance(entropy: [u8; 32]) -> ChaCha20Rng {
    ChaCha20Rng::from_seed(*Zeroizing::new(entropy))
}

fn letters(symbols: &[u8]) -> String {
    symbols
        .iter()
        .filter_map(|&symbol| CROCKFORD.get(usize::from(symbol)))
        .map(|&letter| char::from(letter))
        .collect()
}

macro_rules! opaque {
    ($($name:ident)*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    )*};
}

opaque!(Joiner AwaitingProof Exchange);

#[cfg(test)]
mod tests {
    use std::string::ToString;

    use super::*;

    const MEETING: Meeting = Meeting { joiner: [1; 32], inviter: [2; 32], binding: [3; 32] };

    fn code(text: &str) -> Code {
        text.parse().unwrap()
    }

    /// Runs all four messages, with each side's own view of code and meeting.
    fn meet(typed: &Code, joiner: Meeting, inviter: &mut Inviter, at_inviter: Meeting) -> Result<(), Burned> {
        let (joiner, hello) = Joiner::start(typed, joiner, [4; 32]);
        let (exchange, answer) = inviter.answer(&hello, at_inviter, [5; 32])?;
        assert_eq!((hello.len(), answer.len()), (HELLO_LENGTH, HELLO_LENGTH));
        let (joiner, proof) = joiner.read_answer(&answer)?;
        let (proof, key) = inviter.admit(exchange, &proof)?;
        assert_eq!(joiner.read_proof(&proof)?, key);
        Ok(())
    }

    #[test]
    fn codes_are_accepted_as_people_write_them() {
        let code = Code::generate([0x81; 32]);
        assert_eq!(code.to_string().len(), 11);
        assert_eq!(code.to_string().parse(), Ok(code));
        assert_eq!("o1ilv-5zy x9".parse::<Code>().unwrap().to_string(), "0111V-5ZYX9");
    }

    #[test]
    fn invalid_codes_are_refused() {
        for (text, why) in [
            ("", CodeError::Length),
            ("ABCDE-FGHJ", CodeError::Length),
            ("ABCDE-FGHJKM", CodeError::Length),
            ("ABCDE-FGHJU", CodeError::Character),
            ("ABCDE_FGHJK", CodeError::Character),
            ("ABCDE-FGHJ\u{130}", CodeError::Character),
        ] {
            assert_eq!(text.parse::<Code>(), Err(why), "{text}");
        }
    }

    #[test]
    fn the_rendezvous_key_depends_only_on_the_public_half_of_the_code() {
        assert_eq!(code("ABCDE-FGHJK").rendezvous(), code("ABCDE-00000").rendezvous());
        assert_ne!(code("ABCDE-FGHJK").rendezvous(), code("ABCDF-FGHJK").rendezvous());
        assert_eq!(std::format!("{:?}", code("ABCDE-FGHJK")), "Code(ABCDE-..)");
    }

    // CRYPTO-10
    #[test]
    fn the_right_code_admits_one_joiner_once() {
        let mut inviter = Inviter::new(code("ABCDE-FGHJK"));
        assert_eq!(meet(&code("abcdefghjk"), MEETING, &mut inviter, MEETING), Ok(()));
        assert_eq!(inviter.state(), CodeState::Used);
        assert_eq!(meet(&code("ABCDE-FGHJK"), MEETING, &mut inviter, MEETING), Err(Burned));
    }

    // CRYPTO-10
    #[test]
    fn a_wrong_guess_burns_the_code_also_for_attempts_in_progress() {
        let mut inviter = Inviter::new(code("ABCDE-FGHJK"));
        let (honest, hello) = Joiner::start(&code("ABCDE-FGHJK"), MEETING, [6; 32]);
        let (exchange, answer) = inviter.answer(&hello, MEETING, [7; 32]).unwrap();
        assert_eq!(meet(&code("ABCDE-FGHJM"), MEETING, &mut inviter, MEETING), Err(Burned));
        assert_eq!(inviter.state(), CodeState::Burned);
        let (_, proof) = honest.read_answer(&answer).unwrap();
        assert_eq!(inviter.admit(exchange, &proof), Err(Burned));
    }

    // CRYPTO-11
    #[test]
    fn a_proof_for_another_channel_or_id_burns_the_code() {
        for at_inviter in [
            Meeting { binding: [9; 32], ..MEETING },
            Meeting { joiner: [9; 32], ..MEETING },
            Meeting { inviter: [9; 32], ..MEETING },
        ] {
            let mut inviter = Inviter::new(code("ABCDE-FGHJK"));
            assert_eq!(meet(&code("ABCDE-FGHJK"), MEETING, &mut inviter, at_inviter), Err(Burned));
            assert_eq!(inviter.state(), CodeState::Burned);
        }
    }

    #[test]
    fn invalid_messages_before_a_proof_do_not_burn_the_code() {
        let mut inviter = Inviter::new(code("ABCDE-FGHJK"));
        for garbage in [&[][..], &[0x41; 32], &[0x42; 33], &[0xff; 33], &[0x41; 34]] {
            assert!(inviter.answer(garbage, MEETING, [5; 32]).is_err());
        }
        assert_eq!(inviter.state(), CodeState::Open);
        assert_eq!(meet(&code("ABCDE-FGHJK"), MEETING, &mut inviter, MEETING), Ok(()));
    }

    // CRYPTO-10
    #[test]
    fn an_inviter_without_the_code_cannot_convince_the_joiner() {
        let (joiner, hello) = Joiner::start(&code("ABCDE-FGHJK"), MEETING, [4; 32]);
        let impostor = Inviter::new(code("ABCDE-00000"));
        let (exchange, answer) = impostor.answer(&hello, MEETING, [5; 32]).unwrap();
        let (joiner, proof) = joiner.read_answer(&answer).unwrap();
        assert_ne!(proof, *exchange.0.joiner_proof);
        assert_eq!(joiner.read_proof(&*exchange.0.inviter_proof), Err(Burned));
    }
}
