//! A second, fresh snapshot for a statement that reads the past.
//!
//! Row-level security looks up today's rights in it. It is taken at its first use, so other reads
//! of the past do not wait for what is being committed now.

use std::collections::{BTreeMap, VecDeque};
use std::mem::swap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::{ClusterStore, Merge, Row};
use crate::cluster::Snapshots;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Scan;
use kernel_host::tasks::spawn_local;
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
    partitions: Option<u32>,
    /// See `Past::moved`.
    moved: BTreeMap<u32, Option<u32>>,
}

impl Snapshots {
    /// Lets a store of an earlier time switch to the present of `groups`.
    pub fn offer_present(self: &Rc<Self>, store: &mut ClusterStore, groups: Vec<u32>) {
        let ((ask, asked), (reply, response)) = (oneshot::channel(), oneshot::channel());
        store.present = Some(Present {
            is_active: false,
            request: Some((ask, response)),
            other: Err(gone()),
            read_ahead: VecDeque::new(),
            partitions: None,
            moved: BTreeMap::new(),
        });
        let snapshots = Rc::clone(self);
        spawn_local(async move {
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
    /// The plan has the storage ids of the earlier time. Reads of the present use these instead.
    pub fn find_present_rows(&mut self, moved: BTreeMap<u32, Option<u32>>) {
        if let Some(present) = &mut self.present {
            present.moved = moved;
        }
    }

    pub(super) fn reads_moved_rows(&self) -> bool {
        self.present
            .as_ref()
            .is_some_and(|own| own.is_active && !own.moved.is_empty())
    }

    /// Some if the present is read, and the key's table has another storage id today.
    pub(super) fn key_of_today(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let present = self.present.as_ref().filter(|own| own.is_active);
        let Some((present, (id, rest))) = present.zip(key.split_first_chunk()) else {
            return Ok(None);
        };
        match present.moved.get(&u32::from_be_bytes(*id)) {
            None => Ok(None),
            Some(Some(today)) => Ok(Some([&today.to_be_bytes(), rest].concat())),
            Some(None) => Err(Error::unsupported(
                "reading a snapshot under a policy whose tables were rewritten since",
            )),
        }
    }

    /// `from` is the start of `scan` under today's storage id.
    pub(super) fn scan_moved(
        &mut self,
        from: &[u8],
        scan: Scan<'_>,
        out: &mut Vec<Row>,
    ) -> Result<()> {
        let (earlier, today) = (&scan.from[..4], &from[..4]);
        let to = [today, scan.to.strip_prefix(earlier).unwrap_or(&[0xff; 8])].concat();
        let (to, slot, mut rows) = (&to[..], None, Vec::new());
        self.merged(
            Scan {
                from,
                to,
                slot,
                ..scan
            },
            &mut rows,
        )?;
        let back = |(key, value): Row| ([earlier, &key[4..]].concat().into(), value);
        out.extend(rows.into_iter().map(back));
        Ok(())
    }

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
        swap(&mut self.partitions, &mut present.partitions);
        present.is_active = !present.is_active;
        Ok(())
    }
}
