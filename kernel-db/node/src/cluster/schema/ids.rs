//! Ids for new objects. A node reserves them in blocks, outside of any transaction, so concurrent
//! DDL never conflicts over ids and no id is used twice.

use std::ops::Range;

use tokio::time::Instant;

use super::Schema;
use kernel_base::error::Result;
use kernel_host::peers::placement::SYSTEM;
use kernel_sql::schema::{SchemaWork, decode};

const BLOCK_IDS: u32 = 256;

impl Schema {
    /// At least `count` unused ids.
    pub async fn take_ids(&self, count: u32, deadline: Instant) -> Result<Range<u32>> {
        let spare = self.spare_ids.borrow_mut().pop();
        let floor = self.catalog().id_floor();
        if let Some(ids) = spare.filter(|ids| ids.len() >= count as usize && ids.start >= floor) {
            return Ok(ids);
        }
        self.reserve_ids(count.max(BLOCK_IDS), deadline).await
    }

    /// The next `count` ids that no node has reserved.
    pub async fn reserve_ids(&self, count: u32, deadline: Instant) -> Result<Range<u32>> {
        let work = SchemaWork::ReserveIds(count);
        decode(&self.work(SYSTEM, work, deadline).await?)
    }

    pub fn return_ids(&self, ids: Range<u32>) {
        self.spare_ids.borrow_mut().push(ids);
    }
}
