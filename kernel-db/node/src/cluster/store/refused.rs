//! The tables that a snapshot cannot show.

use std::collections::BTreeSet;
use std::sync::Arc;

use kernel_base::error::{Error, Result};

#[derive(Clone, Default)]
pub(super) struct Refused {
    /// Their rows at the snapshot's time are nowhere.
    pub without_history: Option<Arc<BTreeSet<u32>>>,
}

impl Refused {
    /// Checks a key, or the start of a range.
    pub fn check(&self, key: &[u8]) -> Result<()> {
        if let (Some(tables), Some(table)) = (&self.without_history, key.first_chunk())
            && tables.contains(&u32::from_be_bytes(*table))
        {
            let message = "AS OF SYSTEM TIME is earlier than the start of a table's history";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
                .hint("the table was created, truncated or repartitioned after that time: read at a later time"));
        }
        Ok(())
    }
}
