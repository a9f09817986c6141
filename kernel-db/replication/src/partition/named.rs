//! Values that the entry of a settlement names instead of repeating them: the entry of the prepare holds them already.
//!
//! What holds (I7, I12): the prepared record that is named is in the state until its settlement is applied, or in an earlier
//! entry of the same job; so every replica finds the same bytes. An entry that was applied before is not looked at again.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;

use super::chunk_codec::sorted_run;
use super::records::{PreparedRecord, is_chunk_key, is_prepared_key};
use crate::txn::messages::{Chunk, ChunkWrite};
use kernel_base::error::{Error, Result};
use kernel_storage::{Op, Patch, Section, SortedRun, StateStore};

/// Shorter values are repeated: to name one takes some forty bytes, and a look-up on every replica.
pub const NAMED_BYTES_MIN: usize = 64;

/// Where a value is: the `place`-th write of the prepared record under the key `record`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    pub record: Bytes,
    pub place: u32,
}

pub enum Found {
    Value(Bytes),
    Patch(Patch),
}

/// Finds named values while the entries of one job are decoded.
pub struct NamedValues<'a, S> {
    store: &'a S,
    /// The prepared records and staged chunks of the job's earlier entries.
    new: HashMap<Bytes, Bytes>,
    /// The one that was looked at last: the writes of a transaction come together.
    last: Option<(Bytes, PreparedRecord)>,
}

impl<'a, S: StateStore> NamedValues<'a, S> {
    pub fn new(store: &'a S) -> Self {
        Self {
            store,
            new: HashMap::new(),
            last: None,
        }
    }

    /// Later entries may name what these changes prepare.
    pub fn note(&mut self, ops: &[Op]) {
        for op in ops {
            if let Op::Put { key, value, .. } = op
                && (value.len() >= NAMED_BYTES_MIN && is_prepared_key(key) || is_chunk_key(key))
            {
                self.new.insert(key.clone(), value.clone());
            }
        }
    }

    pub fn find(&mut self, named: &Named) -> Result<Found> {
        let known = self.last.take().filter(|(key, _)| *key == named.record);
        let record = match known {
            Some((_, record)) => record,
            None => self.read(&named.record)?,
        };
        let write = record.writes.get(named.place as usize);
        let value = write.and_then(|write| write.value.clone());
        let patch = record.patch_at(named.place)?;
        self.last = Some((named.record.clone(), record));
        (patch.map(Found::Patch).or(value.map(Found::Value))).ok_or_else(missing)
    }

    /// Adds the staged chunk under `key` to `runs`, or else its writes to `section`. They share the
    /// chunk's memory.
    pub fn add_run(
        &self,
        key: &Bytes,
        section: &mut Section,
        runs: &mut Vec<SortedRun>,
    ) -> Result<()> {
        let chunk = self.row(key)?;
        if let Some(run) = sorted_run(&chunk, section.ts) {
            runs.push(run);
            return Ok(());
        }
        let op = |ChunkWrite { key, value, fresh }| match value {
            Some(value) => Op::Put { key, value, fresh },
            None => Op::Delete { key },
        };
        section
            .ops
            .extend(Chunk::of_row(chunk)?.writes.into_iter().map(op));
        Ok(())
    }

    fn row(&self, key: &Bytes) -> Result<Bytes> {
        match self.new.get(key) {
            Some(row) => Ok(row.clone()),
            None => Ok(self.store.get(key)?.ok_or_else(missing)?.value),
        }
    }

    fn read(&self, key: &Bytes) -> Result<PreparedRecord> {
        PreparedRecord::decode(self.row(key)?)
            .map_err(|error| Error::internal(format!("a prepared record is damaged: {error}")))
    }
}

fn missing() -> Error {
    Error::internal("a log entry resolves a transaction that was not prepared")
}
