//! What other nodes' gateways ask of this one.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use prost::Message as _;
use tokio::time::Instant;

use super::Gateway;
use super::cluster_store::spawn_slice;
use super::leader::gone;
use super::plans::work_of;
use super::schema::stored_version;
use crate::State;
use crate::admin::members::{ReadTopology, WriteTopology};
use crate::admin::purge::PurgeWork;
use crate::peers::server::Calls;
use crate::protocol::{
    Execute, Maintain, Page, RunSlice, SnapshotScan, Transact, answer, call, decode_values,
    maintain,
};
use kernel_base::error::{Error, Result};
use kernel_base::topology::Topology;
use kernel_replication::partition::{Place, Transaction, Waited};
use kernel_replication::txn::messages::Work;
use kernel_sql::backup::Load;
use kernel_sql::schema::{SchemaWork, decode};
use kernel_sql::transaction::schema_changed;
use kernel_storage::{StateSnapshot, StateStore};

/// Bytes of one page of a scan: small beside a frame's bound, large beside a round trip.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// Rows of one page.
const PAGE_ROWS_MAX: usize = 4096;
/// For getting here what a caller has already: a catalogue, entries.
const CATCH_UP: Duration = Duration::from_secs(2);
const CATCH_UP_STEP: Duration = Duration::from_millis(10);

impl Calls for Gateway {
    fn call(
        &self,
        _from: u64,
        body: call::Body,
        cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        match body {
            call::Body::Execute(execute) => self.execute(execute, cancel),
            call::Body::RunSlice(slice) => self.run_slice(slice, cancel),
            body => self.answer(body),
        }
    }
}

impl Gateway {
    /// Starts the work before it returns.
    pub(crate) fn answer(&self, body: call::Body) -> LocalBoxFuture<'static, Result<answer::Body>> {
        if let Some(group) = replica_of(&body).filter(|group| !self.core.owns(*group)) {
            let loops = self.core.loops();
            let response = loops.ask(loops.owner(group), |owner| owner.gateway.answer(body));
            return async move { response.await.unwrap_or_else(|_| Err(gone())) }.boxed_local();
        }
        match body {
            call::Body::Execute(execute) => self.execute(execute, Arc::default()),
            call::Body::Maintain(Maintain { group, work }) => match work {
                Some(work) => self.maintain(group, work),
                None => failed(Error::unsupported("this maintenance")),
            },
            call::Body::SnapshotTs(ask) => {
                self.keep_for_reads(ask.group);
                let ts = self.core.snapshot_ts(ask.group);
                async move { Ok(answer::Body::Ts(ts.await.unwrap_or_else(|_| Err(gone()))?)) }
                    .boxed_local()
            }
            call::Body::SnapshotAt(ask) => self.snapshot_at(ask.group, ask.ts),
            call::Body::SnapshotScan(scan) => self.scan(scan),
            call::Body::Signal(request) => {
                let gateway = self.own();
                async move {
                    let found = vec![u8::from(gateway.signal_node(request).await)];
                    Ok(answer::Body::Reply(found.into()))
                }
                .boxed_local()
            }
            call::Body::RunSlice(slice) => self.run_slice(slice, Arc::default()),
            call::Body::Status(ask) => {
                let gateway = self.own();
                async move { Ok(answer::Body::Status(gateway.node_status(ask.tables).await)) }
                    .boxed_local()
            }
            call::Body::FetchPiece(_) | call::Body::SnapshotDone(_) | call::Body::Cancel(_) => {
                failed(Error::internal("this is the peer server's to answer"))
            }
            call::Body::Advance(advance) => self.advance_members(advance),
            call::Body::Topology(bytes) => self.hear_topology(&bytes),
            call::Body::Admin(admin) => self.administer(admin),
            call::Body::Transact(Transact { group, work }) => match Work::from_bytes(work) {
                Ok(work) => reply(self.core.submit_work(group, work, None)),
                Err(error) => failed(error),
            },
            call::Body::PullHistory(pull) => {
                let page = self.core.loops().history.page(&pull).encode_to_vec();
                std::future::ready(Ok(answer::Body::Reply(page.into()))).boxed_local()
            }
            call::Body::BackupScan(request) => self.backup_scan(request),
            call::Body::HoldHistory(ts) => {
                (self.core.loops().holds).renew(ts, std::time::Instant::now());
                empty_reply()
            }
            call::Body::ReleaseHistory(ts) => {
                (self.core.loops().holds).release(ts, std::time::Instant::now());
                empty_reply()
            }
            call::Body::Purge(request) => self.answer_purge(request),
            call::Body::Ping(_) => empty_reply(),
            call::Body::Publish(publish) => {
                let gateway = self.own();
                async move {
                    (gateway.catch_up_node(publish.version, Instant::now() + CATCH_UP)).await?;
                    Ok(answer::Body::Reply(Bytes::new()))
                }
                .boxed_local()
            }
        }
    }

    /// The response is the last entry that the replica had applied when it could promise.
    fn snapshot_at(&self, group: u32, ts: u64) -> LocalBoxFuture<'static, Result<answer::Body>> {
        self.keep_for_reads(group);
        let ready = self.core.snapshot_at(group, ts);
        let store = self.core.store(group);
        async move {
            ready.await.unwrap_or_else(|_| Err(gone()))?;
            let applied = store.map_or(0, |store| store.meta().applied_index);
            Ok(answer::Body::Reply(Bytes::copy_from_slice(
                &applied.to_be_bytes(),
            )))
        }
        .boxed_local()
    }

    fn maintain(
        &self,
        group: u32,
        work: maintain::Work,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let txn: Result<Arc<dyn Transaction>> = match work {
            maintain::Work::Backfill(step) => {
                let gateway = self.own();
                return async move {
                    (gateway.catch_up(step.schema_version, Instant::now() + CATCH_UP)).await?;
                    let step = Arc::new(gateway.backfill_step(step)?);
                    reply(gateway.core.submit(group, step, None, None)).await
                }
                .boxed_local();
            }
            maintain::Work::Schema(bytes) => decode::<SchemaWork>(&bytes).map(|w| Arc::new(w) as _),
            maintain::Work::Purge(bytes) => decode::<PurgeWork>(&bytes).map(|w| Arc::new(w) as _),
            maintain::Work::RestoreRows(bytes) => Ok(Arc::new(Load(bytes))),
            maintain::Work::Journal(bytes) => {
                kernel_base::journal::Command::from_bytes(bytes).map(|own| Arc::new(own) as _)
            }
            maintain::Work::TopologyRead(_) => Ok(Arc::new(ReadTopology)),
            maintain::Work::TopologyWrite(bytes) => {
                Topology::from_bytes(&bytes).map(|next| Arc::new(WriteTopology(next)) as _)
            }
        };
        match txn {
            Ok(txn) => reply(self.core.submit(group, txn, None, None)),
            Err(error) => failed(error),
        }
    }

    fn scan(&self, scan: SnapshotScan) -> LocalBoxFuture<'static, Result<answer::Body>> {
        self.read_replica(scan, async |store, scan| {
            let work = tokio::task::spawn_blocking(move || -> Result<Page> {
                let mut page = page(&store, &scan)?;
                page.schema_version = stored_version(&store)?;
                Ok(page)
            });
            work.await.unwrap_or_else(|_| Err(gone()))
        })
    }

    fn run_slice(
        &self,
        slice: RunSlice,
        cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        self.read_replica(
            slice.scan.clone().unwrap_or_default(),
            async move |store, _| {
                spawn_slice(store, slice, cancel)
                    .await
                    .unwrap_or_else(|_| Err(gone()))
            },
        )
    }

    /// Calls `read` when the replica here has applied what the scan needs.
    pub(crate) fn read_replica(
        &self,
        scan: SnapshotScan,
        read: impl AsyncFnOnce(Arc<State>, SnapshotScan) -> Result<Page> + 'static,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let Some(store) = self.core.store(scan.group) else {
            return failed(Error::retry(
                "DB002",
                "not leader: no replica of this partition is here",
            ));
        };
        async move {
            let end = Instant::now() + CATCH_UP;
            // After a restart the newest entries are there when a leader has spoken.
            while store.meta().applied_index < scan.applied {
                if Instant::now() >= end {
                    return Err(Error::retry(
                        "40001",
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

    /// Runs SQL of another gateway on the replica here.
    fn execute(
        &self,
        execute: Execute,
        cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        if execute.schema_version <= self.catalog().version {
            return match self.submit_execute(execute, cancel) {
                Ok(receiver) => reply(receiver),
                Err(error) => failed(error),
            };
        }
        let gateway = self.own();
        async move {
            (gateway.catch_up(execute.schema_version, Instant::now() + CATCH_UP)).await?;
            reply(gateway.submit_execute(execute, cancel)?).await
        }
        .boxed_local()
    }

    fn submit_execute(
        &self,
        execute: Execute,
        cancel: Arc<AtomicBool>,
    ) -> Result<oneshot::Receiver<Result<Bytes>>> {
        let (planned, version) = (execute.schema_version, self.catalog().version);
        if planned > version {
            return Err(schema_changed(planned, version));
        }
        let session = match execute.session.len() {
            0 => None,
            _ => {
                let bytes = execute.session[..]
                    .try_into()
                    .map_err(|_| Error::internal("session from another node"))?;
                Some((u128::from_be_bytes(bytes), execute.number))
            }
        };
        let (context, scope) = self.contexts.borrow_mut().decode(&execute.context)?;
        let mut plans = Vec::with_capacity(execute.statements.len());
        let mut params = Vec::with_capacity(execute.statements.len());
        for statement in execute.statements {
            let plan = self.plan(&scope, &statement.text, &statement.param_oids);
            let plan = plan.map_err(|error| match version == planned {
                true => error,
                false => schema_changed(planned, version),
            })?;
            plans.push(plan);
            params.push(decode_values(statement.params)?);
        }
        // The sender has routed by its own plans. They equal these if the partition finds that
        // nothing which these depend on has changed since the sender's version.
        let mut txn = work_of(&plans, params.into_iter(), context);
        Arc::make_mut(&mut txn).schema_version = planned;
        Ok(self.core.submit_placed(
            execute.group,
            txn,
            session,
            Some(cancel),
            Waited {
                us: execute.waited_us,
                ..Waited::default()
            },
            execute.place.map(|place| Place {
                pipeline: place.pipeline,
                number: place.number,
                follows: place.follows,
            }),
        ))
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

fn empty_reply() -> LocalBoxFuture<'static, Result<answer::Body>> {
    std::future::ready(Ok(answer::Body::Reply(Bytes::new()))).boxed_local()
}

fn reply(
    receiver: oneshot::Receiver<Result<Bytes>>,
) -> LocalBoxFuture<'static, Result<answer::Body>> {
    async move {
        Ok(answer::Body::Reply(
            receiver.await.unwrap_or_else(|_| Err(gone()))?,
        ))
    }
    .boxed_local()
}

fn failed(error: Error) -> LocalBoxFuture<'static, Result<answer::Body>> {
    async move { Err(error) }.boxed_local()
}

/// Reads one page of a replica's store at a timestamp that its leader has promised.
fn page(store: &State, scan: &SnapshotScan) -> Result<Page> {
    let mut page = Page::default();
    if scan.point {
        if let Some(found) = store.get_at(&scan.from, scan.ts)? {
            page.keys.push(scan.from.clone());
            page.values.push(found.value);
        }
        return Ok(page);
    }
    let limit = (scan.limit as usize).clamp(1, PAGE_ROWS_MAX);
    let mut rows = Vec::new();
    store.scan_at(
        &scan.from,
        &scan.to,
        scan.reverse,
        limit,
        scan.ts,
        &mut rows,
    )?;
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
