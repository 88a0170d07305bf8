//! Keeps the keys of skipped messages, which may still arrive out of order (CRYPTO-17).

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};

use subtle::ConstantTimeEq;

use super::session::{Header, Secret, open_header};

/// Maximum number of messages that one message may skip. Each costs the receiver a hash, so this
/// limits the work that a peer can cause.
pub const MAX_SKIP: u32 = 1000;
/// Maximum number of keys for messages that may still arrive. They take 64 KiB. The oldest chain is
/// dropped first.
pub const MAX_SKIPPED: usize = 2000;
/// Maximum number of chains with such keys. The receiver tries the header key of every chain on
/// each incoming message.
pub const MAX_CHAINS: usize = 8;

/// The keys of skipped messages, oldest chain first.
#[derive(Clone, Default)]
pub(crate) struct Skipped {
    pub(crate) chains: VecDeque<SkippedChain>,
}

#[derive(Clone)]
pub(crate) struct SkippedChain {
    pub(crate) header_key: Box<Secret>,
    /// Boxed, because moving a key would leave a copy that is not wiped.
    pub(crate) keys: BTreeMap<u32, Box<Secret>>,
}

impl Skipped {
    /// The key for the message with `sealed_header`, if there is one.
    pub(crate) fn find(&self, sealed_header: &[u8]) -> Option<(Position, &Secret)> {
        self.chains.iter().enumerate().find_map(|(chain, skipped)| {
            let Header { number, .. } = open_header(&skipped.header_key, sealed_header)?;
            skipped.keys.get(&number).map(|key| (Position { chain, number }, &**key))
        })
    }

    /// Deletes a key after its use.
    pub(crate) fn remove(&mut self, position: Position) {
        let Some(chain) = self.chains.get_mut(position.chain) else { return };
        chain.keys.remove(&position.number);
        if chain.keys.is_empty() {
            self.chains.remove(position.chain);
        }
    }

    pub(crate) fn insert(&mut self, header_key: &Secret, number: u32, key: Secret) {
        match self.chains.back_mut() {
            Some(chain) if chain.header_key.ct_eq(&**header_key).into() => {
                chain.keys.insert(number, Box::new(key));
            }
            _ => {
                let keys = BTreeMap::from([(number, Box::new(key))]);
                self.chains.push_back(SkippedChain { header_key: Box::new(header_key.clone()), keys });
            }
        }
        self.forget_excess();
    }

    pub(crate) fn len(&self) -> usize {
        self.chains.iter().map(|chain| chain.keys.len()).sum()
    }

    fn forget_excess(&mut self) {
        while self.chains.len() > MAX_CHAINS {
            self.chains.pop_front();
        }
        let mut excess = self.len().saturating_sub(MAX_SKIPPED);
        while excess > 0 {
            let Some(oldest) = self.chains.front_mut() else { return };
            oldest.keys.pop_first();
            excess -= 1;
            if oldest.keys.is_empty() {
                self.chains.pop_front();
            }
        }
    }
}

/// The chain and message number of a skipped key.
#[derive(Clone, Copy)]
pub(crate) struct Position {
    chain: usize,
    number: u32,
}
