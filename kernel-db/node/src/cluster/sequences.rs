//! Requests about sequences from outside a transaction.
//!
//! A leader counts in memory, below a ceiling in the sequence's row (`partition/sequences.rs`).

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout};

use super::{Cluster, is_routing, may_search_on};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::transaction::Slot;
use kernel_host::tasks::join_all;
use kernel_replication::txn::messages::{Answer, Counter, Nothing, Work};

/// How long a stop or a backup waits for a leader to log its positions.
const END_TIMEOUT: Duration = Duration::from_millis(500);

impl Cluster {
    /// The row of a sequence with its exact position, which only its leader knows.
    pub async fn sequence_row(
        &self,
        key: Bytes,
        slot: Slot,
        mut deadline: Instant,
    ) -> Result<Option<Bytes>> {
        let read = Work::Counter(Counter {
            key,
            ..Counter::default()
        });
        loop {
            let group = self.placement.group_of(slot);
            match self.transact(group, read.clone()).await {
                Ok(Answer::Counted(counted)) => return Ok(counted.row),
                Ok(_) => return Err(Error::internal("a leader did not send a sequence's row")),
                Err(error) if is_routing(&error) && may_search_on(&mut deadline) => {
                    self.pause(group, &error).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Asks the leaders of `groups` to log the exact positions of their sequences. Where that
    /// fails the ceilings stay, which leaves a gap at worst.
    pub async fn end_reservations(&self, groups: &[u32]) {
        if !Format::SequenceReservations.is_active() {
            return;
        }
        let end = |group: &u32| {
            let ended = self.transact(*group, Work::EndReservations(Nothing {}));
            timeout(END_TIMEOUT, ended)
        };
        for (group, ended) in groups.iter().zip(join_all(groups.iter().map(end)).await) {
            if !matches!(ended, Ok(Ok(_))) {
                tracing::debug!(group, "the leader has not logged its sequences' positions");
            }
        }
    }
}
