//! Codes of many sizes rebuild every loss that they promise to survive.

use cs_erasure::{Code, Lrc, Plans, Refused};
use proptest::prelude::*;

use crate::{coded, sample};

/// ERA-2, ERA-3: any k shards are enough to rebuild the others. Tries every set of them.
#[test]
fn every_loss_pattern_of_every_small_code_is_rebuilt_or_refused() {
    for total in 2..=9 {
        for data in 1..total {
            let code = Code::new(data, total - data).unwrap();
            let whole = coded(&code, 3, total as u64);
            for pattern in 0u32..1 << total {
                let present: Vec<bool> = (0..total).map(|i| pattern >> i & 1 == 1).collect();
                let mut shards = whole.clone();
                for (shard, present) in shards.iter_mut().zip(&present) {
                    if !present {
                        shard.fill(0xaa);
                    }
                }
                let result = code.reconstruct(&mut shards, &present);
                let available = pattern.count_ones() as usize;
                if available >= data {
                    assert_eq!((result, shards), (Ok(()), whole.clone()), "({data}, {total}) {pattern:b}");
                } else {
                    assert_eq!(result, Err(Refused::TooFewShards { available, needed: data }));
                }
            }
        }
    }
}

/// ERA-3: with a plain sum, two losses cost one product for each source instead of two. Tries all
/// pairs and many lengths.
#[test]
fn any_two_losses_of_a_code_with_two_parities_are_rebuilt() {
    for data in 2..=11 {
        let code = Code::new(data, 2).unwrap();
        let whole = coded(&code, 9000 - data, data as u64);
        for (first, second) in (0..data + 2).flat_map(|i| (0..i).map(move |j| (j, i))) {
            let present: Vec<bool> = (0..data + 2).map(|i| i != first && i != second).collect();
            let mut shards = whole.clone();
            shards[first].fill(0xee);
            shards[second].fill(0xee);
            code.reconstruct(&mut shards, &present).unwrap();
            assert!(shards == whole, "({data}, 2) without {first} and {second}");
        }
    }
}

/// Shards that are too large for the caches take another code path, with the same result.
#[test]
fn long_shards_have_the_parity_of_their_parts() {
    for (data, parity) in [(9, 2), (9, 3), (10, 7)] {
        const LEN: usize = (1 << 20) + 30_017;
        let code = Code::new(data, parity).unwrap();
        let whole = coded(&code, LEN, 5);
        for start in (0..LEN).step_by(1 << 18) {
            let piece = |shard: &Vec<u8>| shard[start..LEN.min(start + (1 << 18))].to_vec();
            let pieces: Vec<Vec<u8>> = whole.iter().map(piece).collect();
            assert!(
                code.verify(&pieces[..data], &pieces[data..]).unwrap(),
                "({data}, {parity}) from {start}"
            );
        }
    }
}

/// ERA-2: a code with m parities survives the loss of its first m shards, and of its last m shards.
#[test]
#[cfg(feature = "long-tests")]
fn every_code_survives_its_worst_losses() {
    for total in (2..=256).filter(|total| total % 17 == 0 || *total > 253 || *total < 24) {
        for data in (1..total).filter(|data| total < 24 || data % 9 == 4 || *data < 4 || total - data < 4) {
            let code = Code::new(data, total - data).unwrap();
            let whole = coded(&code, 1, data as u64);
            for lost in [0..total - data, data..total] {
                let present: Vec<bool> = (0..total).map(|i| !lost.contains(&i)).collect();
                let mut shards = whole.clone();
                shards[lost].iter_mut().for_each(|shard| shard.fill(0));
                code.reconstruct(&mut shards, &present).unwrap();
                assert!(shards == whole, "({data}, {})", total - data);
            }
        }
    }
}

/// ERA-8: the same for more than 256 shards, by matrix and by transforms. Either the data or the
/// parity is at the base points.
#[test]
fn codes_of_more_than_256_shards_survive_their_worst_losses() {
    for (data, parity) in
        [(1000, 200), (200, 1000), (250, 7), (7, 250), (300, 33), (33, 300), (256, 1), (1, 256)]
    {
        let code = Code::new(data, parity).unwrap();
        let whole = coded(&code, 2, data as u64);
        let total = data + parity;
        let spread = |i: usize| i * 7919 % total < parity;
        let patterns: [Vec<bool>; 3] = [
            (0..total).map(|i| i >= parity).collect(),
            (0..total).map(|i| i < data).collect(),
            (0..total).map(|i| !spread(i)).collect(),
        ];
        let mut plans = Plans::new(&code, 1);
        for present in patterns.iter().filter(|present| present.iter().filter(|p| **p).count() >= data) {
            let mut shards = whole.clone();
            for (shard, present) in shards.iter_mut().zip(present) {
                if !present {
                    shard.fill(0xaa);
                }
            }
            plans.reconstruct(&mut shards, present).unwrap();
            assert!(shards == whole, "({data}, {parity})");
        }
    }
}

/// ERA-9: tests all losses of `g + 1` shards, and that a single one is repaired from its group.
#[test]
fn local_codes_survive_every_loss_of_one_more_than_their_global_parities() {
    for (data, locals, globals) in
        [(3, 2, 1), (4, 2, 1), (6, 2, 2), (12, 2, 2), (7, 3, 2), (5, 5, 1), (8, 2, 3)]
    {
        let code = Lrc::new(data, locals, globals).unwrap();
        let whole = locally_coded(&code, 5, data as u64);
        let total = code.total_shards();
        for pattern in (0u32..1 << total).filter(|pattern| pattern.count_ones() as usize <= globals + 1) {
            let (wanted, available): (Vec<usize>, Vec<usize>) =
                (0..total).partition(|i| pattern >> i & 1 == 1);
            let repair = code.repair(&available, &wanted).unwrap();
            let mut shards = whole.clone();
            wanted.iter().for_each(|index| shards[*index].fill(0xaa));
            repair.run_in_place(&mut shards).unwrap();
            assert!(shards == whole, "({data}, {locals}, {globals}) without {wanted:?}");
            if let [only] = wanted[..]
                && code.group(only).is_some()
            {
                assert!(repair.sources().len() <= data.div_ceil(locals), "{only}: {:?}", repair.sources());
            }
        }
    }
}

/// ERA-9: the code survives most larger losses, and refuses the others.
#[test]
fn the_local_code_12_2_2_survives_most_losses_of_four() {
    let code = Lrc::new(12, 2, 2).unwrap();
    let whole = locally_coded(&code, 2, 1);
    let (mut survived, mut all) = (0, 0);
    for pattern in (0u32..1 << 16).filter(|pattern| pattern.count_ones() == 4) {
        let (wanted, available): (Vec<usize>, Vec<usize>) = (0..16).partition(|i| pattern >> i & 1 == 1);
        all += 1;
        match code.repair(&available, &wanted) {
            Ok(repair) => {
                survived += 1;
                let mut shards = whole.clone();
                wanted.iter().for_each(|index| shards[*index].fill(0xaa));
                repair.run_in_place(&mut shards).unwrap();
                assert!(shards == whole, "without {wanted:?}");
            }
            Err(refused) => assert_eq!(refused, Refused::Unrecoverable),
        }
    }
    assert_eq!(all, 1820);
    assert_eq!(survived, 1538, "as many as the docs of Lrc say");
}

prop_compose! {
    fn geometry()(total in 2..=256usize)(data in 1..total, total in Just(total)) -> (usize, usize) {
        (data, total - data)
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn any_k_shards_restore_all_others(
        (data, parity) in geometry(), len in 0usize..5000, seed: u64, order: u64,
    ) {
        let code = Code::new(data, parity).unwrap();
        let len = len.min(120_000 / (data * parity)).max(len.min(3));
        let whole = coded(&code, len, seed);
        let mut numbers: Vec<usize> = (0..data + parity).collect();
        let keys = sample(data + parity, 8, order);
        numbers.sort_by_key(|i| keys[*i].clone());
        let (available, wanted) = numbers.split_at(data);
        let repair = code.repair(available, wanted).unwrap();
        let sources: Vec<&Vec<u8>> = repair.sources().iter().map(|i| &whole[*i]).collect();
        let mut targets = vec![vec![1; len]; wanted.len()];
        repair.run(&sources, &mut targets).unwrap();
        for (index, target) in wanted.iter().zip(&targets) {
            prop_assert_eq!(target, &whole[*index]);
        }
    }

    /// ERA-8: random codes, lengths and losses with more than 256 shards.
    #[test]
    fn any_k_shards_restore_all_others_with_more_than_256_shards(
        (large, small) in (200usize..700, 57usize..120), swap: bool, len in 0usize..80, seed: u64, order: u64,
    ) {
        let (data, parity) = if swap { (small, large) } else { (large, small) };
        let code = Code::new(data, parity).unwrap();
        let whole = coded(&code, len & !1, seed);
        let mut numbers: Vec<usize> = (0..data + parity).collect();
        let keys = sample(data + parity, 8, order);
        numbers.sort_by_key(|i| keys[*i].clone());
        let (available, wanted) = numbers.split_at(data);
        let wanted = &wanted[..wanted.len().min(1 + order as usize % 400)];
        let repair = code.repair(available, wanted).unwrap();
        let sources: Vec<&Vec<u8>> = repair.sources().iter().map(|i| &whole[*i]).collect();
        let mut targets = vec![vec![1; len & !1]; wanted.len()];
        repair.run(&sources, &mut targets).unwrap();
        for (index, target) in wanted.iter().zip(&targets) {
            prop_assert!(target == &whole[*index], "({}, {}) shard {}", data, parity, index);
        }
        let index = seed as usize % data;
        let mut parities = whole[data..].to_vec();
        let new = sample(1, len & !1, !seed).remove(0);
        code.update_parity(index, &whole[index], &new, &mut parities).unwrap();
        let mut changed = whole[..data].to_vec();
        changed[index] = new;
        prop_assert!(code.verify(&changed, &parities).unwrap());
    }

    /// ERA-2: coding a part of the shards gives that part of the parity.
    #[test]
    fn a_part_of_the_data_gives_the_same_part_of_the_parity(
        (data, parity) in geometry(), cut in 0usize..3000, rest in 0usize..200, seed: u64,
    ) {
        let code = Code::new(data, parity).unwrap();
        let cut = cut.min(100_000 / (data * parity));
        let whole = coded(&code, cut + rest, seed);
        for range in [0..cut, cut..cut + rest] {
            let pieces: Vec<&[u8]> = whole[..data].iter().map(|shard| &shard[range.clone()]).collect();
            let mut out = vec![vec![9; range.len()]; parity];
            code.encode(&pieces, &mut out).unwrap();
            for (out, shard) in out.iter().zip(&whole[data..]) {
                prop_assert_eq!(&out[..], &shard[range.clone()]);
            }
        }
    }

    #[test]
    fn updating_the_parity_gives_the_same_result_as_encoding(
        (data, parity) in geometry(), at: prop::sample::Index, len in 0usize..300, seed: u64,
    ) {
        let code = Code::new(data, parity).unwrap();
        let mut whole = coded(&code, len, seed);
        let (shards, parities) = whole.split_at_mut(data);
        let index = at.index(data);
        let new = sample(1, len, !seed).remove(0);
        code.update_parity(index, &shards[index], &new, parities).unwrap();
        shards[index] = new;
        prop_assert!(code.verify(shards, parities).unwrap());
        let mut sums = vec![vec![0; len]; parity];
        for (index, shard) in shards.iter().enumerate().rev() {
            code.accumulate(index, shard, &mut sums).unwrap();
        }
        prop_assert_eq!(&sums[..], &parities[..]);
    }

    #[test]
    fn verification_finds_any_changed_byte(
        (data, parity) in geometry(), at: prop::sample::Index, byte: prop::sample::Index, flip in 1u8..,
    ) {
        let code = Code::new(data, parity).unwrap();
        let mut whole = coded(&code, 40, 5);
        prop_assert!(code.verify(&whole[..data], &whole[data..]).unwrap());
        whole[at.index(data + parity)][byte.index(40)] ^= flip;
        prop_assert!(!code.verify(&whole[..data], &whole[data..]).unwrap());
    }
}

fn locally_coded(code: &Lrc, len: usize, seed: u64) -> Vec<Vec<u8>> {
    let mut shards = sample(code.data_shards(), len, seed);
    let mut parity = vec![vec![0xee; len]; code.total_shards() - code.data_shards()];
    code.encode(&shards, &mut parity).expect("the shards fit the code");
    shards.append(&mut parity);
    shards
}
