//! The alternatives to cs-gossip. Only negentropy is really run. The rateless IBLT is a model whose
//! number of bytes is exact. The others are only computed.

use cs_peers::cpu_time;
use negentropy::{Id, Negentropy, NegentropyStorageVector};

use crate::ours::millis;
use crate::points::{Point, id};

pub struct Cost {
    pub bytes: f64,
    pub cpu_ms: f64,
}

/// Returns the bytes of all messages until the client knows both differences. The messages that
/// would then inform the server do not count.
pub fn negentropy(point: &Point) -> Cost {
    let lists: [Vec<[u8; 32]>; 2] = [point.our_ids(0).collect(), point.their_ids(0).collect()];
    let began = cpu_time();
    let [ours, theirs] = lists.map(|list| {
        let mut storage = NegentropyStorageVector::with_capacity(list.len());
        for id in list {
            storage.insert(0, Id::from_byte_array(id)).expect("not sealed yet");
        }
        storage.seal().expect("once");
        storage
    });
    let mut client = Negentropy::owned(ours, 0).expect("no limit of frames");
    let mut server = Negentropy::owned(theirs, 0).expect("no limit of frames");
    let (mut have, mut need) = (Vec::new(), Vec::new());
    let mut query = client.initiate().expect("once");
    let mut bytes = query.len();
    loop {
        let answer = server.reconcile(&query).expect("an honest client");
        bytes += answer.len();
        let Some(next) = client.reconcile_with_ids(&answer, &mut have, &mut need).expect("an honest server")
        else {
            break;
        };
        bytes += next.len();
        query = next;
    }
    assert_eq!((have.len(), need.len()), (point.only_ours(), point.only_theirs()));
    Cost { bytes: bytes as f64, cpu_ms: millis(cpu_time() - began) }
}

/// Returns the bytes of a rateless IBLT (Yang, Gilad, Alizadeh, SIGCOMM 2024) until the difference
/// can be decoded. Each coded symbol has `width` bytes, a checksum of eight and one byte for the
/// count, which is less than any implementation sends. Another eight bytes count for each ID that
/// the decoding side must request. Only the difference decides how many symbols are needed, since
/// common IDs cancel out.
pub fn rateless(point: &Point, width: usize) -> f64 {
    let ours = (0..point.only_ours()).map(|n| id(1, n));
    let theirs = (0..point.only_theirs()).map(|n| id(2, n));
    let seeds: Vec<u64> = ours.chain(theirs).map(|id| word(&id)).collect();
    let symbols = symbols_needed(&seeds);
    (symbols * (width + 8 + 1) + 8 * point.only_theirs()) as f64
}

fn word(id: &[u8; 32]) -> u64 {
    u64::from_le_bytes(*id.first_chunk().expect("32 bytes"))
}

/// Yields the indexes of the coded symbols that contain an ID. It is in symbol `i` with probability
/// `1 / (1 + i / 2)`.
struct Mapping {
    state: u64,
    index: u64,
}

impl Mapping {
    fn next_index(&mut self) -> u64 {
        self.state = self.state.wrapping_mul(0xda94_2042_e4dd_58b5);
        let chance = (self.state >> 32) as f64 / f64::from(u32::MAX);
        let step = (self.index as f64 + 1.5) * ((1.0 - chance).max(1e-10).powf(-0.5) - 1.0);
        self.index += (step.ceil() as u64).max(1);
        self.index
    }
}

/// Returns the smallest number of symbols from which all IDs can be decoded, with an error of at
/// most 0.2 %. Adds an eighth more symbols until there are enough, and then bisects.
fn symbols_needed(seeds: &[u64]) -> usize {
    let peels = |length: usize| peels(seeds, length);
    let mut high = seeds.len() + 1;
    while !peels(high) {
        high += high / 8 + 1;
    }
    let mut low = high * 8 / 9;
    while low + 1 < high {
        let middle = low.midpoint(high);
        if peels(middle) {
            high = middle
        } else {
            low = middle
        }
        if high - low <= high / 500 {
            break;
        }
    }
    high
}

/// Returns whether all IDs can be decoded from the first `length` symbols.
fn peels(seeds: &[u64], length: usize) -> bool {
    let indexes = |seed: u64| {
        let mut mapping = Mapping { state: seed | 1, index: 0 };
        std::iter::successors(Some(0), move |_| Some(mapping.next_index() as usize))
            .take_while(move |index| *index < length)
    };
    // For each symbol: the number of its IDs, and the XOR of their places in `seeds`.
    let mut symbols = vec![(0u32, 0u64); length];
    for (place, &seed) in seeds.iter().enumerate() {
        for index in indexes(seed) {
            symbols[index].0 += 1;
            symbols[index].1 ^= place as u64;
        }
    }
    let mut pure: Vec<usize> = (0..length).filter(|&index| symbols[index].0 == 1).collect();
    let mut peeled = 0;
    while let Some(index) = pure.pop() {
        if symbols[index].0 != 1 {
            continue;
        }
        let place = symbols[index].1;
        peeled += 1;
        for index in indexes(seeds[place as usize]) {
            symbols[index].0 -= 1;
            symbols[index].1 ^= place;
            if symbols[index].0 == 1 {
                pure.push(index);
            }
        }
    }
    peeled == seeds.len()
}

/// Returns the bytes of Bloom filters alone, as Automerge uses them. Each side sends a filter with
/// ten bits for each ID. If the sets are equal, one filter is enough to notice that. A filter
/// misses one in a hundred differences. These need another session, which does not count here.
pub fn bloom_alone(point: &Point) -> f64 {
    let both = if point.difference() == 0 { point.ours } else { point.ours + point.theirs };
    both as f64 * 10.0 / 8.0
}
