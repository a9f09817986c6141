use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::txn_manager::dropping::frees_inline;

fn buffer(memory_writes: usize, scratch_bytes: u64) -> Buffer {
    Buffer::new(BufferLimits {
        memory_bytes: 1 << 20,
        memory_writes,
        entry_writes: 0,
        scratch_bytes,
        scratch: kernel_base::scratch::in_memory(),
    })
}

#[derive(Clone, Debug)]
enum Step {
    Write(u8, Option<u8>),
    Mark,
    Rollback(usize),
    Release(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..12u8, any::<Option<u8>>()).prop_map(|(key, value)| Step::Write(key, value)),
        2 => Just(Step::Mark),
        1 => (0..4usize).prop_map(Step::Rollback),
        1 => (0..4usize).prop_map(Step::Release),
    ]
}

/// Large enough that a run has several blocks.
fn value(byte: u8) -> Bytes {
    vec![byte; 1500].into()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 100, ..ProptestConfig::default() })]

    /// Even keys have a committed row.
    #[test]
    fn a_buffer_that_spills_equals_a_map_with_saved_copies(
        steps in prop::collection::vec(step(), 0..150),
        memory_writes in 0..6usize,
    ) {
        let mut buffer = buffer(memory_writes, u64::MAX);
        let mut model: BTreeMap<u8, Option<Bytes>> = BTreeMap::new();
        let mut saved = Vec::new();
        for step in steps {
            match step {
                Step::Write(key, byte) => {
                    if buffer.is_full() {
                        buffer.spill().unwrap();
                    }
                    let absent = model.get(&key).map_or(key % 2 == 1, Option::is_none);
                    buffer.write(vec![key].into(), 1, byte.map(value), absent);
                    model.insert(key, byte.map(value));
                }
                Step::Mark => saved.push((buffer.mark(), model.clone())),
                Step::Rollback(n) if n < saved.len() => {
                    saved.truncate(n + 1);
                    buffer.rollback_to(saved[n].0);
                    model = saved[n].1.clone();
                }
                Step::Release(n) if n < saved.len() => {
                    let mark = saved.split_off(n)[0].0;
                    buffer.release(mark, saved.last().map_or(0, |(mark, _)| *mark));
                }
                Step::Rollback(_) | Step::Release(_) => {}
            }
            for key in 0..12 {
                let found = buffer.get(&[key]).unwrap().map(|written| written.value);
                prop_assert!(found.as_ref() == model.get(&key), "key {key}");
            }
            let expected = model.range(2..9).map(|(key, value)| (*key, value.clone(), key % 2 == 1));
            let read = |reverse| {
                let versions = buffer.range(&[2], &[9], reverse).map(Result::unwrap);
                versions.map(|(key, written)| (key[0], written.value, written.fresh))
            };
            prop_assert!(read(false).eq(expected.clone()));
            prop_assert!(read(true).eq(expected.rev()));
        }
    }
}

#[test]
fn memory_and_the_number_of_runs_stay_small_up_to_the_limit() {
    let mut buffer = buffer(100, 1 << 20);
    let mut written = 0;
    let error = (0u32..).find_map(|key| {
        written += 1;
        let refused = buffer.is_full().then(|| buffer.spill().err()).flatten();
        buffer.write(key.to_le_bytes().to_vec().into(), 1, None, false);
        assert!(buffer.memory() < 128 << 10 && buffer.runs.len() < 3 * MERGED_RUNS);
        refused
    });
    assert_eq!(error.unwrap().sqlstate(), "54000");
    assert!(written > 40_000);
    assert_eq!(buffer.writes_from(&[]).count(), written);
}

#[test]
fn another_thread_frees_many_writes() {
    for (writes, is_inline) in [(100u32, true), (10_000, false)] {
        let write_and_drop = |value: Bytes| {
            let mut buffer = buffer(100_000, 1 << 20);
            for key in 0..writes {
                buffer.write(
                    key.to_be_bytes().to_vec().into(),
                    1,
                    Some(value.clone()),
                    true,
                );
            }
            drop(value);
        };
        assert_eq!(frees_inline(write_and_drop), is_inline, "{writes} writes");
    }
}
