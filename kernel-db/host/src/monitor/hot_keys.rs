//! Finds the most used partition keys of one event loop by sampling.
//!
//! A loop samples one statement in `stride`, and gives that sample the weight `stride`. The stride
//! follows the load of the previous second, and doubles whenever a second has yielded too many
//! samples. The work and the memory per second are therefore bounded at any load. The gaps between
//! samples are random, so that a periodic workload cannot hide a key.

use std::collections::{BTreeMap, VecDeque};

use kernel_base::transaction::Slot;
use kernel_sql::text::write_text;
use kernel_sql::{Value, codec};

/// Completed seconds that count.
const WINDOW_S: usize = 10;
const SAMPLES_PER_S: u64 = 200;
/// A longer key is cut, and ends with an ellipsis.
const KEY_BYTES_MAX: usize = 64;
/// Fewer samples of a key may be chance.
const HITS_MIN: u64 = 3;
/// Keys that one loop reports.
const REPORTED_MAX: usize = 100;

struct Sample {
    subject: u32,
    slot: Slot,
    weight: u64,
    key: [u8; KEY_BYTES_MAX],
    /// None for a table with a home.
    key_bytes: Option<usize>,
    is_cut: bool,
}

pub struct HotKey {
    /// The oid of the function or the table.
    pub subject: u32,
    pub slot: Slot,
    /// None for a table with a home.
    pub key: Option<String>,
    pub calls_per_s: f64,
}

#[derive(Default)]
pub struct HotKeys {
    /// The completed seconds, oldest first.
    window: VecDeque<Vec<Sample>>,
    current: Vec<Sample>,
    /// The statements of each second of the window, also those without a sample.
    totals: VecDeque<u64>,
    /// Statements and samples of the current second.
    seen: u64,
    taken: u64,
    /// The mean number of statements between two samples.
    gap: u64,
    to_skip: u64,
    text: String,
}

impl HotKeys {
    /// Counts a statement. Returns true if it is to be sampled.
    #[inline]
    pub(super) fn takes_next(&mut self) -> bool {
        self.seen += 1;
        if self.to_skip > 0 {
            self.to_skip -= 1;
            return false;
        }
        self.taken += 1;
        if self.taken.is_multiple_of(2 * SAMPLES_PER_S) {
            self.gap = 2 * self.gap + 1;
        }
        self.to_skip = rand::random_range(0..=2 * self.gap);
        true
    }

    pub(super) fn add(&mut self, subject: u32, key: &Value) {
        self.text.clear();
        let text: &str = match key {
            Value::Text(text) => text,
            Value::Bytea(bytes) => {
                let start = bytes.slice(..bytes.len().min(KEY_BYTES_MAX));
                write_text(&Value::Bytea(start), &mut self.text);
                &self.text
            }
            other => {
                write_text(other, &mut self.text);
                &self.text
            }
        };
        let mut ends = (0..=text.len().min(KEY_BYTES_MAX)).rev();
        let kept = ends.find_map(|end| text.get(..end)).unwrap_or_default();
        let mut sample = Sample {
            subject,
            slot: codec::slot(key),
            weight: self.gap + 1,
            key: [0; KEY_BYTES_MAX],
            key_bytes: Some(kept.len()),
            is_cut: kept.len() < text.len(),
        };
        sample.key[..kept.len()].copy_from_slice(kept.as_bytes());
        self.current.push(sample);
    }

    pub(super) fn add_home(&mut self, subject: u32, slot: Slot) {
        self.current.push(Sample {
            subject,
            slot,
            weight: self.gap + 1,
            key: [0; KEY_BYTES_MAX],
            key_bytes: None,
            is_cut: false,
        });
    }

    /// The rate of all statements on tables and functions in the window.
    pub fn calls_per_s(&self) -> f64 {
        self.totals.iter().sum::<u64>() as f64 / self.totals.len().max(1) as f64
    }

    pub(super) fn end_second(&mut self) {
        if self.totals.len() == WINDOW_S {
            self.totals.pop_front();
        }
        self.totals.push_back(self.seen);
        let mut reused = match self.window.len() {
            WINDOW_S => self.window.pop_front().unwrap_or_default(),
            _ => Vec::new(),
        };
        reused.clear();
        self.window
            .push_back(std::mem::replace(&mut self.current, reused));
        self.gap = self.seen / SAMPLES_PER_S;
        self.to_skip = self.to_skip.min(2 * self.gap);
        (self.seen, self.taken) = (0, 0);
    }

    /// The most used keys of the window, the most used first.
    pub fn hottest(&self) -> Vec<HotKey> {
        let mut sums: BTreeMap<_, (u64, u64)> = BTreeMap::new();
        for sample in self.window.iter().flatten() {
            let key = (
                sample.key_bytes.map(|bytes| &sample.key[..bytes]),
                sample.is_cut,
            );
            let (hits, calls) = sums.entry((sample.slot, sample.subject, key)).or_default();
            *hits += 1;
            *calls += sample.weight;
        }
        let mut sums: Vec<_> = sums.into_iter().collect();
        // With as many hits as calls, every statement was sampled and the count is exact.
        sums.retain(|(_, (hits, calls))| *hits >= HITS_MIN || hits == calls);
        sums.sort_by_key(|(_, (_, calls))| std::cmp::Reverse(*calls));
        let hottest = sums.into_iter().take(REPORTED_MAX);
        hottest
            .map(|((slot, subject, (key, is_cut)), (_, calls))| HotKey {
                subject,
                slot,
                key: key.map(|key| {
                    String::from_utf8_lossy(key).into_owned() + if is_cut { "…" } else { "" }
                }),
                calls_per_s: calls as f64 / self.window.len() as f64,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hot_key_stands_out_of_many_and_leaves_with_the_window() {
        let mut keys = HotKeys::default();
        for second in 0..WINDOW_S as i64 {
            for call in 0..20_000 {
                let key = [-1, second * 20_000 + call][call as usize % 2];
                if keys.takes_next() {
                    keys.add(7, &Value::Int8(key));
                }
            }
            assert!(keys.current.len() < 3000);
            keys.end_second();
        }
        let hottest = keys.hottest();
        assert_eq!(hottest[0].key.as_deref(), Some("-1"));
        assert!((8_000.0..12_000.0).contains(&hottest[0].calls_per_s));
        assert!(hottest[1..].iter().all(|other| other.calls_per_s < 1.0));
        (0..WINDOW_S).for_each(|_| keys.end_second());
        assert!(keys.hottest().is_empty());
    }

    #[test]
    fn a_long_key_is_cut_between_characters() {
        let mut keys = HotKeys::default();
        keys.add(7, &Value::text("日".repeat(1000)));
        keys.end_second();
        assert_eq!(keys.hottest()[0].key, Some("日".repeat(21) + "…"));
    }
}
