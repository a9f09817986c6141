//! Serves the calls that read or change this node's replicas without SQL, from any node.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::schema::stored_version;
use super::store::{replaced_keys, spawn_slice};
use crate::NodeConfig;
use crate::event_loop::EventLoop;
use crate::protocol::{Advance, Page, RunSlice, SnapshotAt, SnapshotScan, answer, call};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Scan;
use kernel_host::State;
use kernel_host::tasks::spawn_blocking;
use kernel_replication::membership::{Step, Stepper};
use kernel_replication::partition::Input;
use kernel_replication::partition::attached::with_chunks;
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn_manager::gone;
use kernel_storage::{Reading, StateSnapshot, StateStore};

/// Bytes of one page of a scan: small beside a frame's bound, large beside a round trip.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// Rows of one page.
const PAGE_ROWS_MAX: usize = 4096;
/// For getting here what a caller has already: a catalogue, entries.
pub const CATCH_UP: Duration = Duration::from_secs(2);
const CATCH_UP_STEP: Duration = Duration::from_millis(10);

/// The replicas on all event loops of this node.
pub struct LocalReplicas {
    pub(super) config: Rc<NodeConfig>,
    pub(super) event_loop: Rc<EventLoop>,
}

impl LocalReplicas {
    /// Starts the work before it returns, or passes it to the replica's event loop.
    pub fn answer(&self, body: call::Body) -> LocalBoxFuture<'static, Result<answer::Body>> {
        if let Some(group) = replica_of(&body).filter(|group| !self.event_loop.owns(*group)) {
            let loops = self.event_loop.loops();
            let response = loops.ask(loops.owner(group), |owner: Rc<super::Cluster>| {
                owner.replicas.answer(body)
            });
            return async move { response.await.unwrap_or_else(|_| Err(gone())) }.boxed_local();
        }
        match body {
            call::Body::SnapshotTs(ask) => {
                self.keep_for_reads(ask.group);
                let latest = self.event_loop.snapshot_ts(
                    ask.group,
                    large_commits(ask.passes_large),
                    ask.branch,
                );
                async move {
                    latest
                        .await
                        .unwrap_or_else(|_| Err(gone()))
                        .map(answer::Body::Ts)
                }
                .boxed_local()
            }
            call::Body::SnapshotAt(ask) => self.snapshot_at(ask),
            call::Body::SnapshotScan(scan) => self.scan(scan),
            call::Body::Advance(advance) => self.advance_members(advance),
            _ => failed(Error::internal("this call is not for a replica")),
        }
    }

    /// The response is the last entry that the replica had applied when it could promise.
    fn snapshot_at(&self, ask: SnapshotAt) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let (group, large) = (ask.group, large_commits(ask.passes_large));
        self.keep_for_reads(group);
        let ready = self.event_loop.snapshot_at(group, ask.ts, large);
        let store = self.event_loop.store(group);
        async move {
            ready.await.unwrap_or_else(|_| Err(gone()))?;
            let applied = store.map_or(0, |store| store.meta().applied_index);
            Ok(answer::Body::Reply(Bytes::copy_from_slice(
                &applied.to_be_bytes(),
            )))
        }
        .boxed_local()
    }

    fn scan(&self, scan: SnapshotScan) -> LocalBoxFuture<'static, Result<answer::Body>> {
        self.read_replica(scan, async |store, scan| {
            let work = spawn_blocking(move || -> Result<Page> {
                let mut page = page(&*with_chunks(store.clone(), scan.ts)?, &scan)?;
                page.schema_version = stored_version(&store)?;
                Ok(page)
            });
            work.await.unwrap_or_else(|_| Err(gone()))
        })
    }

    pub fn run_slice(
        &self,
        slice: RunSlice,
        cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        self.read_replica(
            slice.scan.clone().unwrap_or_default(),
            async move |store, scan| {
                spawn_slice(with_chunks(store, scan.ts)?, slice, cancel)
                    .await
                    .unwrap_or_else(|_| Err(gone()))
            },
        )
    }

    /// Calls `read` when the replica here has applied what the scan needs.
    pub fn read_replica(
        &self,
        scan: SnapshotScan,
        read: impl AsyncFnOnce(Arc<State>, SnapshotScan) -> Result<Page> + 'static,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let Some(store) = self.event_loop.store(scan.group) else {
            return failed(Error::retry(
                sqlstate::NOT_LEADER,
                "not leader: no replica of this partition is here",
            ));
        };
        async move {
            let end = Instant::now() + CATCH_UP;
            // After a restart the newest entries are there when a leader has spoken.
            while store.meta().applied_index < scan.applied {
                if Instant::now() >= end {
                    return Err(Error::retry(
                        sqlstate::SERIALIZATION_FAILURE,
                        "the node serving this read has restarted and has not caught up yet",
                    )
                    .hint("run the transaction again"));
                }
                tokio::time::sleep(CATCH_UP_STEP).await;
            }
            read(store, scan).await.map(answer::Body::Page)
        }
        .boxed_local()
    }

    /// What is overwritten in `group` here from now on is kept while any snapshot is open, and at
    /// most for the node's default timeout. A snapshot that lasts longer has a hold by then.
    pub(super) fn keep_for_reads(&self, group: u32) {
        if self.config.history_window_s == 0
            && let Some(group) = self.event_loop.group(group)
        {
            let until = std::time::Instant::now() + self.config.history_kept();
            group.read_until.set(until);
            group.store.keep_history(true);
        }
    }

    /// One step towards `voters`, on the group's leader here. The reply says what is waited for, or nothing when all is done.
    fn advance_members(&self, advance: Advance) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let event_loop = Rc::clone(&self.event_loop);
        async move {
            let mut steps = Stepper::default();
            let step = loop {
                let fence = Arc::new(steps.fence(advance.version));
                let fenced = event_loop.submit(advance.group, fence, None, None);
                fenced.await.unwrap_or_else(|_| Err(gone()))?;
                let status = event_loop
                    .status(advance.group)
                    .filter(|status| status.open);
                let mut status =
                    status.ok_or_else(|| Error::retry(sqlstate::NOT_LEADER, "not leader"))?;
                // A follower on a stalled disk still responds, but must not be promoted or made leader.
                for follower in &mut status.followers {
                    follower.active &= event_loop.peers().may_lead(follower.node);
                }
                if let Some(step) = steps.next(&status, &advance.voters) {
                    break step;
                }
            };
            let text = match step {
                Step::Done => String::new(),
                Step::Wait(why) => why,
                Step::Transfer(to) => {
                    event_loop.send(advance.group, Input::TransferLeader(to));
                    format!("leadership must move to node {to} first")
                }
                Step::Change(change) => {
                    let text = format!("{change:?}");
                    let changed = event_loop.change_members(advance.group, advance.version, change);
                    changed.await.unwrap_or_else(|_| Err(gone()))?;
                    text
                }
            };
            Ok(answer::Body::Reply(text.into()))
        }
        .boxed_local()
    }
}

fn large_commits(passes: bool) -> LargeCommits {
    if passes {
        LargeCommits::Pass
    } else {
        LargeCommits::Await
    }
}

/// The group of a call that must run on the event loop of that group's replica.
fn replica_of(body: &call::Body) -> Option<u32> {
    match body {
        call::Body::SnapshotTs(ask) => Some(ask.group),
        call::Body::SnapshotAt(ask) => Some(ask.group),
        call::Body::Advance(advance) => Some(advance.group),
        _ => None,
    }
}

pub fn reply(
    receiver: oneshot::Receiver<Result<Bytes>>,
) -> LocalBoxFuture<'static, Result<answer::Body>> {
    async move {
        Ok(answer::Body::Reply(
            receiver.await.unwrap_or_else(|_| Err(gone()))?,
        ))
    }
    .boxed_local()
}

pub fn failed(error: Error) -> LocalBoxFuture<'static, Result<answer::Body>> {
    async move { Err(error) }.boxed_local()
}

/// Reads one page of a replica's store at a timestamp that its leader has promised.
fn page(store: &dyn StateSnapshot, scan: &SnapshotScan) -> Result<Page> {
    if let Some(since) = scan.replaced_since {
        return replaced_keys(store, scan, since);
    }
    let mut page = Page::default();
    let reading = Reading::at(scan.ts, scan.accepts_heads);
    if scan.point {
        if let Some(found) = store.get_as(&scan.from, reading)? {
            page.keys.push(scan.from.clone());
            page.values.push(found.value);
        }
        return Ok(page);
    }
    let limit = (scan.limit as usize).clamp(1, PAGE_ROWS_MAX);
    let mut rows = Vec::new();
    let (range, reverse) = (
        Scan::forward(&scan.from, &scan.to, limit, None),
        scan.reverse,
    );
    store.scan_as(Scan { reverse, ..range }, reading, &mut rows)?;
    // A full page that was asked for more rows says nothing about the range's end.
    page.more = rows.len() == limit && limit < scan.limit as usize;
    let mut bytes = 0;
    for (key, row) in rows {
        if bytes > PAGE_BYTES_MAX {
            page.more = true;
            break;
        }
        bytes += key.len() + row.value.len();
        page.keys.push(key);
        page.values.push(row.value);
    }
    Ok(page)
}
