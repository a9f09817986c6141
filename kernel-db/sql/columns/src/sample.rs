//! The statistics of a table: its number of rows, a random sample of them, and each column's distinct values.
//!
//! Each row has the hash of its key as its priority, and the sample keeps the rows of the lowest priorities.
//! Each column keeps the lowest hashes of its values: the closer they lie together, the more values it has.
//! Both merge without a loss, and neither depends on the order of the rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::key_table::hashes;
use crate::{Batch, KEY, Places};
use kernel_base::error::Result;

/// The sample has about 2,000 to 4,000 rows, within this many bytes.
const ROWS_MAX: usize = 4096;
const BYTES_MAX: usize = 2 << 20;
/// A distinct count has a standard error of one over the root of this.
const HASHES_MAX: usize = 256;

pub struct Sample {
    /// All rows that were added.
    pub rows: u64,
    /// The sample has the rows whose priority is at most this.
    cutoff: u64,
    batches: Vec<Batch>,
    lowest: BTreeMap<usize, BTreeSet<u64>>,
    places: Places,
}

impl Sample {
    /// Its batches must have the columns `places`, and the keys.
    pub fn new(mut places: Places) -> Self {
        let lowest = places.iter().map(|place| (*place, BTreeSet::new()));
        let lowest = lowest.collect();
        places.insert(KEY);
        Self {
            rows: 0,
            cutoff: u64::MAX,
            batches: Vec::new(),
            lowest,
            places,
        }
    }

    pub fn add(&mut self, batch: &Batch) -> Result<()> {
        self.rows += batch.rows as u64;
        for (place, lowest) in &mut self.lowest {
            keep_lowest(lowest, hashes(batch.column(*place)?, batch.rows));
        }
        self.offer(batch)
    }

    pub fn merge(&mut self, other: Self) -> Result<()> {
        self.rows += other.rows;
        for (lowest, others) in self.lowest.values_mut().zip(other.lowest.into_values()) {
            keep_lowest(lowest, others);
        }
        if other.cutoff < self.cutoff {
            self.thin(other.cutoff)?;
        }
        other.batches.iter().try_for_each(|batch| self.offer(batch))
    }

    fn offer(&mut self, batch: &Batch) -> Result<()> {
        self.batches.push(chosen(batch, self.cutoff)?);
        let sum =
            |batches: &[Batch], of: fn(&Batch) -> usize| batches.iter().map(of).sum::<usize>();
        while self.cutoff > 0
            && (sum(&self.batches, |batch| batch.rows) > ROWS_MAX
                || sum(&self.batches, Batch::bytes) > BYTES_MAX)
        {
            self.thin(self.cutoff / 2)?;
        }
        self.batches.retain(|batch| batch.rows > 0);
        Ok(())
    }

    fn thin(&mut self, cutoff: u64) -> Result<()> {
        (self.batches, self.cutoff) = (vec![chosen(&self.rows()?, cutoff)?], cutoff);
        Ok(())
    }

    /// The rows of the sample.
    pub fn rows(&self) -> Result<Batch> {
        Batch::concat(&self.batches, &self.places)
    }

    pub fn distinct(&self, place: usize) -> Option<f64> {
        let lowest = self.lowest.get(&place)?;
        let estimate = match lowest.last() {
            Some(last) if lowest.len() == HASHES_MAX => {
                (HASHES_MAX - 1) as f64 * u64::MAX as f64 / *last as f64
            }
            _ => lowest.len() as f64,
        };
        Some(estimate.min(self.rows as f64))
    }
}

fn chosen(batch: &Batch, cutoff: u64) -> Result<Batch> {
    let priorities = (0..).zip(hashes(batch.column(KEY)?, batch.rows));
    let rows = priorities.filter(|(_, priority)| *priority <= cutoff);
    let rows: Vec<u32> = rows.map(|(row, _)| row).collect();
    Ok(batch.take(&rows)?.compact())
}

fn keep_lowest(lowest: &mut BTreeSet<u64>, hashes: impl IntoIterator<Item = u64>) {
    // A column of few values meets the same hashes again and again.
    let (mut bound, mut seen) = (u64::MAX, [None; 256]);
    for hash in hashes {
        if hash > bound || seen[hash as usize % 256].replace(hash) == Some(hash) {
            continue;
        }
        lowest.insert(hash);
        if lowest.len() > HASHES_MAX {
            bound = lowest.pop_last().unwrap_or(bound);
        }
    }
}
