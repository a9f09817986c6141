//! Sequences, whose leaders count in memory.
//!
//! Clients take values at the leader, at a gateway and in shipped statements. Some then fail, and
//! show their values in the error. No value may come twice, and values must increase in real time.

use std::collections::BTreeMap;

use super::check::{Known, Operation};
use super::load::{Job, key};
use super::rng::Rng;
use kernel_base::error::{Error, Result};
use kernel_base::sequence::{Position, Series};
use kernel_replication::partition::{Slot, Store};

pub const SEQUENCE: u32 = 131;
const SEQUENCES: u64 = 2;

const SERIES: Series = Series {
    increment: 1,
    min: 1,
    max: i64::MAX,
    cycle: false,
    initial: Position {
        last: 1,
        called: false,
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextValues {
    pub sequence: u64,
    count: u64,
    fails: bool,
}

impl NextValues {
    /// A gateway takes several values in growing runs, and returns the rest.
    pub fn draw(rng: &mut Rng) -> Self {
        Self {
            sequence: rng.range(0, SEQUENCES),
            count: match rng.range(0, 10) {
                0 => rng.range(10, 100),
                1..4 => rng.range(2, 10),
                _ => 1,
            },
            fails: rng.range(0, 4) == 0,
        }
    }

    pub fn run(self, store: &mut dyn Store) -> Result<Vec<u64>> {
        let key = key((SEQUENCE, self.sequence));
        let mut values = Vec::new();
        for _ in 0..self.count {
            let value = store.next_value(&key, self.sequence as Slot, SERIES)?;
            values.extend(value.map(i64::cast_unsigned));
        }
        if self.fails {
            let shown = Vec::from_iter(values.iter().map(u64::to_string));
            return Err(Error::new("P0001", shown.join(" ")));
        }
        Ok(values)
    }
}

/// Checks all values that clients have seen.
pub fn check(operations: &[Operation]) -> Result<(), String> {
    let mut takers: BTreeMap<u64, BTreeMap<u64, &Operation>> = BTreeMap::new();
    for operation in operations {
        let (Job::NextValues(job), Known::Done(values) | Known::Failed(values)) =
            (&operation.job, &operation.known)
        else {
            continue;
        };
        if values.len() as u64 != job.count || !values.is_sorted() {
            return Err(format!("wrong sequence values: {operation:?}"));
        }
        let takers = takers.entry(job.sequence).or_default();
        for value in values {
            if let Some(other) = takers.insert(*value, operation) {
                return Err(format!(
                    "value {value} came twice: {other:?}, {operation:?}"
                ));
            }
        }
    }
    for takers in takers.values() {
        // The latest start among the operations with a lower value.
        let mut begun_us = 0;
        for (value, operation) in takers {
            if operation.ended_us < begun_us {
                return Err(format!("a lower value came after {value}: {operation:?}"));
            }
            begun_us = begun_us.max(operation.begun_us);
        }
    }
    Ok(())
}
