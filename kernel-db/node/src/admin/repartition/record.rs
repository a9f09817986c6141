//! The system group's row about the repartitioning that is under way.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::EXCLUSIVE;
use kernel_base::error::{Error, Result};
use kernel_host::peers::placement::SYSTEM;
use kernel_replication::txn_manager::{Bounds, Explicit};
use kernel_sql::catalog::COPY_IDS;
use kernel_sql::catalog::Growth;
use kernel_sql::schema::{Copies, decode, encode};

const KEY: Bytes = Bytes::from_static(b"\0\0\0\0\0\0repartition");

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// As [`Growth::first_id`].
    first_id: u32,
    /// Storage ids of tables and sequences. The copy of the one at index i has the id `first_id` + i.
    tables: Vec<u32>,
    /// Why the last step of the mover has failed.
    pub obstacle: Option<String>,
}

impl Record {
    pub fn new(growth: Growth) -> Self {
        Self {
            first_id: growth.first_id,
            ..Self::default()
        }
    }

    /// Locks and reads the row. None if `growth` is no longer under way.
    pub async fn lock(txn: &Explicit, growth: Growth, bounds: &Bounds) -> Result<Option<Self>> {
        let locked = txn.lock(SYSTEM, vec![KEY], Vec::new(), EXCLUSIVE, bounds);
        let row = locked.await?.pop().flatten();
        let record: Option<Self> = row.map(|row| decode(&row)).transpose()?;
        Ok(record.filter(|record| record.first_id == growth.first_id))
    }

    pub fn write(&self, txn: &mut Explicit) -> Result<()> {
        txn.write(SYSTEM, KEY, Some(encode(self)?));
        Ok(())
    }

    pub fn delete(txn: &mut Explicit) {
        txn.write(SYSTEM, KEY, None);
    }

    pub fn copies(&self) -> Copies {
        self.tables.iter().copied().zip(self.first_id..).collect()
    }

    /// Gives each of these distinct tables a copy, unless it has one.
    pub fn add(&mut self, tables: impl Iterator<Item = u32>) -> Result<()> {
        let known = self.copies();
        self.tables
            .extend(tables.filter(|id| !known.contains_key(id)));
        if self.tables.len() > COPY_IDS as usize {
            let message = format!(
                "more than {COPY_IDS} tables were created or truncated during the move: cancel it"
            );
            return Err(Error::limit_exceeded(message));
        }
        Ok(())
    }
}
