//! A second, fresh snapshot for a statement that reads the past.
//!
//! Row-level security looks up today's rights in it. It is taken at its first use, so other reads
//! of the past do not wait for what is being committed now.

use std::collections::{BTreeMap, VecDeque};
use std::mem::swap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::{ClusterStore, Merge};
use crate::cluster::Snapshots;
use kernel_base::error::Result;
use kernel_replication::txn_manager::Source;
use kernel_replication::txn_manager::gone;

type Promised = Result<(u64, BTreeMap<u32, Source>)>;

pub(super) struct Present {
    /// True while the store reads the present. `other` is then the earlier snapshot.
    pub is_active: bool,
    /// Asks the event loop for the fresh snapshot. None once that was done.
    request: Option<(oneshot::Sender<()>, oneshot::Receiver<Promised>)>,
    other: Promised,
    read_ahead: VecDeque<Merge>,
}

impl Snapshots {
    /// Lets a store of an earlier time switch to the present.
    pub fn offer_present(self: &Rc<Self>, store: &mut ClusterStore) {
        let ((ask, asked), (reply, response)) = (oneshot::channel(), oneshot::channel());
        store.present = Some(Present {
            is_active: false,
            request: Some((ask, response)),
            other: Err(gone()),
            read_ahead: VecDeque::new(),
        });
        let groups: Vec<u32> = store.sources.keys().copied().collect();
        let snapshots = Rc::clone(self);
        tokio::task::spawn_local(async move {
            if asked.await.is_ok() {
                // The statement may have been given up.
                let _ = reply.send(snapshots.fresh_snapshot(&groups).await);
            }
        });
    }

    async fn fresh_snapshot(&self, groups: &[u32]) -> Promised {
        // Several attempts fit into the time in which a leader is looked for.
        let deadline =
            Instant::now() + Duration::from_millis(self.cluster.config.leader_wait_ms) / 4;
        let ts = self.txns.fresh_ts(groups, deadline).await?;
        Ok((ts, self.txns.promised(groups, ts, deadline).await?))
    }
}

impl ClusterStore {
    pub(super) fn exchange_snapshots(&mut self) -> Result<()> {
        let Some(present) = &mut self.present else {
            return Ok(());
        };
        if let Some((ask, response)) = present.request.take() {
            ask.send(()).map_err(|()| gone())?;
            present.other = response.blocking_recv().unwrap_or_else(|_| Err(gone()));
        }
        let (ts, sources) = present.other.as_mut().map_err(|error| error.clone())?;
        swap(&mut self.ts, ts);
        swap(&mut self.sources, sources);
        swap(&mut self.kept, &mut present.read_ahead);
        present.is_active = !present.is_active;
        Ok(())
    }
}
