//! A transaction's writes to the partition's journal of provenance events.

use bytes::Bytes;

use super::TxnView;
use crate::partition::overlay::Undo;
use kernel_base::error::Result;
use kernel_base::journal;
use kernel_storage::StateStore;

impl<S: StateStore> TxnView<'_, S> {
    /// A command takes effect at once. Records from the inbox are undone with the transaction.
    #[cold]
    pub(super) fn write_journal(&mut self, key: &[u8], value: Bytes) -> Result<bool> {
        match journal::is_command_key(key) {
            true => self.overlay.journal.run(value)?,
            false => {
                self.mark_journal(value.len());
                self.overlay.journal.receive(value)?;
            }
        }
        Ok(true)
    }

    /// Comes before `bytes` are added to the journal's writes.
    pub(super) fn mark_journal(&mut self, bytes: usize) {
        let writes = &self.overlay.journal.writes;
        let (size, events) = (writes.size(), writes.events());
        self.overlay.undo.push(Undo::Journal { size, events });
        self.overlay.txn_bytes += bytes;
    }
}
