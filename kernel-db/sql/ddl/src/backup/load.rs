//! Writing a backup's records into the partitions of a cluster that is being restored.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::schema::{restored_key, stored_version};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{SLOTS, Slot, Store, Transaction, TxnEnv};
use kernel_sql_engine::catalog::{AUDIT, COUNTER_TABLE_ID, FIRST_TABLE_ID};
use kernel_sql_types::admin::{EVERY_PARTITION, Record, Records};

/// Records of one transaction: a few milliseconds on the event loop.
const RECORDS_MAX: usize = 4096;

/// A transaction of one partition: the schema version of the unfinished restore (u64), and records.
/// A backup has one value for each key, so loads may be repeated and reordered.
#[derive(Clone)]
pub struct Load(pub Bytes);

impl Load {
    /// Divides encoded records among the groups. `id_floor` is above all ids of the backup.
    pub fn split(
        records: &[u8],
        version: u64,
        id_floor: u32,
        groups: RangeInclusive<u32>,
        group_of: impl Fn(Slot) -> u32,
    ) -> Result<Vec<(u32, Self)>> {
        let mut routed = Vec::new();
        for record in Records(records) {
            let record = record?;
            let table = record.key.first_chunk().copied().map(u32::from_be_bytes);
            let is_restorable = table.is_some_and(|id| {
                id == COUNTER_TABLE_ID || id == AUDIT.id || (FIRST_TABLE_ID..id_floor).contains(&id)
            });
            match record.slot {
                EVERY_PARTITION if is_restorable => {
                    routed.extend(groups.clone().map(|group| (group, record)));
                }
                slot @ ..SLOTS if is_restorable => routed.push((group_of(slot), record)),
                _ => {
                    let message = "a backup record has an invalid key or slot";
                    return Err(Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message));
                }
            }
        }
        routed.sort_by_key(|(group, _)| *group);
        let by_group = routed.chunk_by(|a, b| a.0 == b.0);
        let parts = by_group.flat_map(|own| own.chunks(RECORDS_MAX));
        let load = |part: &[(u32, Record<'_>)]| {
            let mut bytes = version.to_be_bytes().to_vec();
            for (_, record) in part {
                record.append_to(&mut bytes);
            }
            (part[0].0, Self(bytes.into()))
        };
        Ok(parts.map(load).collect())
    }
}

impl Transaction for Load {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        let Some((version, records)) = self.0.split_first_chunk() else {
            return Err(Error::internal("restored rows without a schema version"));
        };
        // The end of the restore changes the version, so a late load cannot overwrite a user's write.
        if stored_version(store)? != u64::from_be_bytes(*version) {
            return Err(Error::retry(
                sqlstate::SERIALIZATION_FAILURE,
                "the restore has ended meanwhile",
            ));
        }
        store.put(&restored_key(), Bytes::new(), None)?;
        for record in Records(records) {
            let Record { key, value, .. } = record?;
            store.put(key, Bytes::copy_from_slice(value), None)?;
        }
        Ok(Bytes::new())
    }

    fn label(&self) -> &str {
        "restore rows"
    }
}
