//! Moves the next object id past the ids that the partitions use.
//!
//! A new table commits in the system group alone. It can be lost, together with the reservation of
//! its id, while its rows survive in a partition. A later table with that id would show those rows.

use kernel_base::error::Result;
use kernel_base::topology::SYSTEM;
use kernel_sql::catalog::FIRST_TABLE_ID;
use kernel_sql::schema::{ID_MAX, next_id_key};
use kernel_storage::StateSnapshot;

use super::survivor::Replica;

/// Also skips the lost ids that only a sequence or a prepared transaction uses.
const ID_STEP: u32 = 1 << 16;

/// None if no node has reserved an id yet. The replicas must be back at the cut.
pub fn first_unused(replicas: &[Replica]) -> Result<Option<u32>> {
    let Some(row) = replicas[SYSTEM as usize].store.get(&next_id_key())? else {
        return Ok(None);
    };
    let mut highest = leading_id(&row.value);
    let from = FIRST_TABLE_ID.to_be_bytes();
    let to = ID_MAX.to_be_bytes();
    for replica in replicas {
        let mut last = Vec::new();
        replica.store.scan(&from, &to, true, 1, &mut last)?;
        highest = highest.max(last.first().and_then(|(key, _)| leading_id(key)));
    }
    Ok(highest.map(|id| ID_MAX.min(id + ID_STEP)))
}

fn leading_id(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().copied().map(u32::from_be_bytes)
}
