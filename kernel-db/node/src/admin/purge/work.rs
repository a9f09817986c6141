//! The replicated writes of a purge. Each runs in one group and may be repeated.

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};

use kernel_base::error::Result;
use kernel_base::notifications;
use kernel_base::transaction::{Store, Transaction, TxnEnv};
use kernel_sql::schema::encode;
use kernel_storage::PURGE_KEY;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum PurgeWork {
    /// Responds with the position of the last notification.
    LastNotification,
    /// Deletes some notifications up to the position `last`, from an offset in the ring on. Responds
    /// with the next offset, if there is one.
    DeleteNotifications { last: u64, offset: u64 },
    /// Raises the purge watermark to at least this stamp. It always appends a log entry.
    RaiseWatermark(u64),
}

impl Transaction for PurgeWork {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        match *self {
            Self::LastNotification => encode(&notifications::Page::read(store, None)?.head),
            Self::DeleteNotifications { last, offset } => {
                encode(&notifications::delete_up_to(store, last, offset)?)
            }
            Self::RaiseWatermark(stamp) => {
                let mut row = store.get(PURGE_KEY, None)?.unwrap_or_default();
                let watermark = row.try_get_u64().unwrap_or(0).max(stamp);
                let writes = row.try_get_u64().unwrap_or(0) + 1;
                let row = [watermark.to_be_bytes(), writes.to_be_bytes()].concat();
                store.put(PURGE_KEY, row.into(), None)?;
                encode(&())
            }
        }
    }

    fn read_only(&self) -> bool {
        matches!(self, Self::LastNotification)
    }

    fn label(&self) -> &str {
        "purge"
    }
}
