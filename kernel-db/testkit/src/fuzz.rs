//! Seeded mutation fuzzing for decoders.
//!
//! `FUZZ_SEED` and `FUZZ_CASES` in the environment replace the defaults.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const CASES: u64 = 20_000;
/// Values at which a length field tends to break a decoder.
const LENGTHS: [u32; 9] = [0, 3, 4, 8, 0xffff, 1 << 24, 0x7fff_ffff, 1 << 31, u32::MAX];

/// Calls `decode` with each sample, and then with damaged copies. `decode` returns whether it
/// accepted its input. It must accept all samples, and accept some copies and refuse others.
pub fn run(samples: &[Vec<u8>], mut decode: impl FnMut(&[u8]) -> bool) {
    for sample in samples {
        assert!(decode(sample), "a sample was refused: {sample:?}");
    }
    let setting = |name| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse().expect(name))
    };
    let (seed, cases) = (setting("FUZZ_SEED"), setting("FUZZ_CASES"));
    let (seed, cases) = (seed.unwrap_or(0), cases.unwrap_or(CASES));
    let mut random = StdRng::seed_from_u64(seed);
    let mut accepted = 0;
    for case in 0..cases {
        let mut input = samples.choose(&mut random).expect("a sample").clone();
        for _ in 0..random.random_range(1..=4) {
            mutate(&mut input, samples, &mut random);
        }
        match catch_unwind(AssertUnwindSafe(|| decode(&input))) {
            Ok(is_accepted) => accepted += u64::from(is_accepted),
            Err(_) => panic!("seed {seed}, case {case}: {input:?}"),
        }
    }
    assert!(0 < accepted && accepted < cases, "{accepted} were accepted");
}

fn mutate(input: &mut Vec<u8>, samples: &[Vec<u8>], random: &mut StdRng) {
    let start = random.random_range(0..=input.len());
    let (removed, inserted) = match random.random_range(0..8) {
        0 => (input.len(), Vec::new()),
        1 => (random.random_range(1..8), Vec::new()),
        2 => (0, vec![random.random(); random.random_range(1..12)]),
        3 => (
            4,
            LENGTHS
                .choose(random)
                .expect("a length")
                .to_be_bytes()
                .to_vec(),
        ),
        4 => {
            let other = samples.choose(random).expect("a sample");
            (0, other[random.random_range(0..=other.len())..].to_vec())
        }
        5 => (1, vec![random.random_range(0..16)]),
        _ => (1, vec![random.random()]),
    };
    let end = input.len().min(start + removed);
    input.splice(start..end, inserted);
}
