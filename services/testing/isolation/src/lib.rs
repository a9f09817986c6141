//! Checks histories of transactions over lists that only grow: what clients were told against what is there in the end.
//!
//! Every element is unique, so a list tells the order in which it was written, and a read tells how much of it was there.
//! That is enough to find every dependency between transactions (Kingsbury and Alvaro, Elle, 2020).
//!
//! * [`complete()`]: what was acknowledged is there once, what was refused is not, what is of unknown outcome is there whole or
//!   not at all.
//! * [`serializable`]: no cycle of dependencies, each client's own order included.
//! * [`fresh()`]: what was known before a transaction began is seen by it.
//!
//! This is what the kernel promises. Left out on purpose: one real-time order of everything, which it does not.
//! The simulator and the torture test of real processes both judge by this crate.

mod complete;
mod cycles;
mod fresh;

use std::collections::BTreeMap;

pub use complete::complete;
pub use cycles::serializable;
pub use fresh::{Seen, fresh, in_time};

/// What each list holds in the end, by its number.
pub type Lists = BTreeMap<u64, Vec<u64>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The element is unique in a history.
    Append { list: u64, element: u64 },
    /// What was there, with what the transaction itself had added.
    Read { list: u64, found: Vec<u64> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Acknowledged,
    Refused,
    Unknown,
}

/// One transaction as its client knows it. Times are of one clock, in microseconds.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// As errors name it.
    pub id: u64,
    /// Transactions of the same client come after each other; none if nothing promises that.
    pub client: Option<u64>,
    pub begun_us: u64,
    pub ended_us: u64,
    pub outcome: Outcome,
    /// In order; reads that nobody was told of are left out.
    pub steps: Vec<Step>,
}

impl Transaction {
    /// What it found in lists beside its own elements: an error if those are not at the end.
    fn found(&self) -> Result<Vec<(u64, &[u64])>, String> {
        let mut own: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        let mut all = Vec::new();
        for step in &self.steps {
            match step {
                Step::Append { list, element } => own.entry(*list).or_default().push(*element),
                Step::Read { list, found } => {
                    let own = own.get(list).map_or(&[][..], Vec::as_slice);
                    let Some(others) = found.strip_suffix(own) else {
                        return Err(format!("does not see its own writes: {self:?}"));
                    };
                    all.push((*list, others));
                }
            }
        }
        Ok(all)
    }

    /// Lists and elements.
    fn appended(&self) -> impl Iterator<Item = (u64, u64)> {
        self.steps.iter().filter_map(|step| match step {
            Step::Append { list, element } => Some((*list, *element)),
            Step::Read { .. } => None,
        })
    }
}

#[cfg(test)]
mod tests;
