//! The consistent-hash ring, which gives the order in which nodes are tried for a partition.

use core::hash::{BuildHasher, Hash, Hasher};
use std::borrow::Cow;

use hashring::{DefaultHashBuilder, HashRing};

use crate::member::{Member, MemberId};
use crate::table::Located;

const TOKEN: &[u8; 16] = b"cs-shard token 1";
const KEY: &str = "CosmicSyncCore 2026 cs-shard key";

/// Maximum number of tokens on a ring, which take 16 MiB. If there would be more, the number of
/// tokens for weight 1 is halved until they fit, or until it is 1 (SHARD-2).
const MAX_TOKENS: u64 = 1 << 20;

/// The key of a name: a uniform hash that is the same on every machine (SHARD-1). It does not hide
/// the name.
pub fn hash_key(name: &[u8]) -> [u8; 32] {
    blake3::derive_key(KEY, name)
}

/// A consistent-hash ring of weighted nodes. Each node has several positions on it, its *tokens*.
///
/// The crate `hashring` hashes and sorts the tokens. Each token is hashed as one byte string, so
/// all platforms get the same ring (SHARD-1).
#[derive(Clone, Debug)]
pub struct Ring {
    /// Sorted by position.
    tokens: Vec<Placed>,
}

impl Ring {
    /// Makes the ring. A member of weight 1 has `tokens_per_weight` tokens. Every member with a
    /// weight above 0 has at least one, and a member of weight 0 has none (SHARD-2).
    #[allow(clippy::needless_lifetimes, reason = "callers may name the lifetime")]
    pub fn new<'m>(members: &'m [Member], tokens_per_weight: u16) -> Self {
        Self::of(members, tokens_per_weight)
    }

    /// Makes the ring for members with any type of ID.
    pub(crate) fn of<M: Located>(members: &[M], tokens_per_weight: u16) -> Self {
        let mut unit = u64::from(tokens_per_weight);
        while unit > 1 && members.iter().map(|member| tokens(member, unit)).sum::<u64>() > MAX_TOKENS {
            unit /= 2;
        }
        let ids: Vec<Cow<'_, [u8]>> = members.iter().map(|member| member.id().to_bytes()).collect();
        let of_member = |(node, member): (usize, &M)| {
            let id: &[u8] = &ids[node];
            (0..tokens(member, unit) as u32).map(move |number| Token { id, number, node: node as u32 })
        };
        // The sort is stable: of equal positions, the lower ID comes first.
        let mut ring = HashRing::new();
        ring.batch_add(members.iter().enumerate().flat_map(of_member).collect());
        let place =
            |token: Token<'_>| Placed { position: DefaultHashBuilder.hash_one(&token), node: token.node };
        Self { tokens: ring.into_iter().map(place).collect() }
    }

    /// The number of tokens.
    pub fn len(&self) -> usize {
        self.tokens.len()
    }

    /// Whether the ring has no tokens.
    pub fn is_empty(&self) -> bool {
        self.tokens.is_empty()
    }

    /// The nodes in the order of their tokens from `key` on, as indices into the members. A node
    /// comes once for each of its tokens.
    pub fn walk(&self, key: &[u8; 32]) -> impl Iterator<Item = usize> {
        let start = self.first_at(u64::from_be_bytes(core::array::from_fn(|i| key[i])));
        self.tokens[start..].iter().chain(&self.tokens[..start]).map(|token| token.node as usize)
    }

    /// The index of the first token at or after a position. It can be one past the last.
    pub(crate) fn first_at(&self, position: u64) -> usize {
        self.tokens.partition_point(|token| token.position < position)
    }

    pub(crate) fn node(&self, token: usize) -> usize {
        self.tokens[token].node as usize
    }

    /// The ring of the nodes for which `pass` is true.
    pub(crate) fn filtered(&self, pass: impl Fn(usize) -> bool) -> Self {
        Self { tokens: self.tokens.iter().filter(|token| pass(token.node as usize)).copied().collect() }
    }
}

fn tokens<M: Located>(member: &M, unit: u64) -> u64 {
    let hundredths = u64::from(member.weight().hundredths());
    (hundredths * unit / 100).max(hundredths.min(1))
}

#[derive(Clone, Copy, Debug)]
struct Placed {
    position: u64,
    /// The index into the members.
    node: u32,
}

struct Token<'m> {
    id: &'m [u8],
    number: u32,
    node: u32,
}

impl Hash for Token<'_> {
    /// Writes one byte string. Integers and slices would be hashed differently on different
    /// platforms.
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Ok(id) = <&[u8; 32]>::try_from(self.id) else {
            return state.write(&[TOKEN, self.id, &self.number.to_le_bytes()].concat());
        };
        let mut bytes = [0; 52];
        bytes[..16].copy_from_slice(TOKEN);
        bytes[16..48].copy_from_slice(id);
        bytes[48..].copy_from_slice(&self.number.to_le_bytes());
        state.write(&bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SHARD-1: SipHash-2-4 with a key of zeros, as an independent implementation computes it.
    #[test]
    fn a_token_is_hashed_from_its_byte_string_alone() {
        let id = cs_identity::SecretKey::from_bytes([7; 32]).node_id();
        let position = |number| DefaultHashBuilder.hash_one(Token { id: id.as_bytes(), number, node: 3 });
        assert_eq!(id.as_bytes()[..4], [0xea, 0x4a, 0x6c, 0x63]);
        assert_eq!(position(0), 0xe57d_7c79_843b_2d3b);
        assert_eq!(position(1), 0x68ef_c483_be66_dc02);
        assert_eq!(position(0x0102_0304), 0x9703_2cd6_b8f7_e958);
    }
}
