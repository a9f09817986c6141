//! Passes each call of another node to the part that serves it.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use prost::Message as _;
use tokio::time::Instant;

use super::Parts;
use crate::admin::membership::{ReadTopology, WriteTopology};
use crate::admin::purge::PurgeWork;
use crate::admin::scrub::digests;
use crate::cluster::{CATCH_UP, decode_heartbeat, failed, reply};
use crate::peers::server::Calls;
use crate::protocol::Scrub;
use crate::protocol::call::Body;
use crate::protocol::{Maintain, Transact, answer, maintain};
use kernel_base::error::{Error, Restart, Result};
use kernel_base::topology::Topology;
use kernel_replication::partition::Transaction;
use kernel_replication::txn::messages::{OverlayRequest, Work};
use kernel_sql::backup::Load;
use kernel_sql::schema::{SchemaWork, decode};

type Response = LocalBoxFuture<'static, Result<answer::Body>>;

impl Calls for Parts {
    fn call(&self, _from: u64, body: Body, cancel: Arc<AtomicBool>) -> Response {
        let (event_loop, replicas) = (&self.cluster.event_loop, &self.cluster.replicas);
        let loops = event_loop.loops();
        match body {
            Body::Execute(execute) if execute.in_branch => self
                .branches
                .run_forwarded(execute, cancel)
                .unwrap_or_else(failed),
            Body::Execute(execute) => self.gateway.run_forwarded(execute, cancel),
            Body::Transact(Transact { group, work }) => match Work::from_bytes(work) {
                Ok(work) => reply(event_loop.submit_work(group, work, None)),
                Err(error) => failed(error),
            },
            Body::Statement(Transact { group, work }) => respond(
                self.gateway
                    .run_forwarded_statement(group, work, &self.branches),
            ),
            Body::ReadOverlays(Transact { group, work }) => match OverlayRequest::decode(work) {
                Ok(request) => {
                    let served = self.cluster.serve_overlays(loops.owner(group), request);
                    respond(async move { Ok(served.await?.encode_to_vec()) })
                }
                Err(error) => failed(Error::internal(format!("malformed short read: {error}"))),
            },
            Body::Maintain(Maintain { group, work }) => match work {
                Some(work) => self.maintain(group, work),
                None => failed(Error::unsupported("this maintenance")),
            },
            Body::SnapshotTs(_)
            | Body::SnapshotAt(_)
            | Body::SnapshotScan(_)
            | Body::Advance(_) => replicas.answer(body),
            Body::RunSlice(slice) => replicas.run_slice(slice, cancel),
            Body::Signal(request) => {
                let connections = Rc::clone(&self.connections);
                respond(async move { Ok(vec![u8::from(connections.signal_node(request).await)]) })
            }
            Body::Status(ask) => {
                let status = Rc::clone(&self.status);
                async move { Ok(answer::Body::Status(status.node_status(ask.tables).await)) }
                    .boxed_local()
            }
            Body::Publish(publish) => self.catch_up(publish.version),
            Body::Topology(bytes) => self.adopt(&bytes).map_or_else(failed, |()| empty_reply()),
            Body::Admin(request) => {
                let jobs = Rc::clone(&self.admin);
                respond(async move { jobs.serve(request.work).await })
            }
            Body::PullHistory(pull) => {
                let page = loops.node.history.page(&pull).encode_to_vec();
                respond(std::future::ready(Ok(page)))
            }
            Body::BackupScan(request) => self.admin.backups.backup_scan(request),
            Body::BackupChanges(request) => self.admin.backups.serve_changes(&request),
            Body::HoldHistory(ts) => {
                loops.node.holds.renew(ts, std::time::Instant::now());
                empty_reply()
            }
            Body::ReleaseHistory(ts) => {
                loops.node.holds.release(ts, std::time::Instant::now());
                empty_reply()
            }
            Body::HasOpenSnapshot(_) => {
                let has_any = loops.node.open_snapshots.has_any(std::time::Instant::now());
                respond(std::future::ready(Ok(vec![u8::from(has_any)])))
            }
            Body::Purge(request) => self.admin.purges.answer(request),
            Body::Scrub(request) => self.digest(request),
            Body::Ping(_) => self.pong(),
            Body::FetchPiece(_) | Body::SnapshotDone(_) | Body::Cancel(_) => {
                failed(Error::internal("this is the peer server's to answer"))
            }
        }
    }
}

impl Parts {
    fn catch_up(&self, version: u64) -> Response {
        let schema = Rc::clone(&self.schema);
        respond(async move {
            schema
                .catch_up_node(version, Instant::now() + CATCH_UP)
                .await?;
            Ok(Bytes::new())
        })
    }

    fn pong(&self) -> Response {
        let disk = self.cluster.event_loop.disk_watch().state();
        let node = &self.cluster.event_loop.loops().node;
        let is_stopping = node.is_stopping.load(Ordering::Relaxed);
        let pong = self.cluster.peers.pong(disk, is_stopping);
        respond(std::future::ready(Ok(pong)))
    }

    fn digest(&self, request: Scrub) -> Response {
        let cluster = Rc::clone(&self.cluster);
        respond(async move { Ok(digests::serve(&cluster, request).await?.encode_to_vec()) })
    }

    fn adopt(&self, topology: &[u8]) -> Result<()> {
        self.admin
            .membership
            .adopt_topology(Topology::from_bytes(topology)?);
        Ok(())
    }

    fn maintain(&self, group: u32, work: maintain::Work) -> Response {
        let txn: Result<Arc<dyn Transaction>> = match work {
            // The sender then runs the step itself.
            maintain::Work::Backfill(_) => Err(Error::restart(
                Restart::TooLong,
                "a leader runs no step of an index build",
            )),
            maintain::Work::Schema(bytes) => decode::<SchemaWork>(&bytes).map(|w| Arc::new(w) as _),
            maintain::Work::Purge(bytes) => decode::<PurgeWork>(&bytes).map(|w| Arc::new(w) as _),
            maintain::Work::RestoreRows(bytes) => Ok(Arc::new(Load(bytes))),
            maintain::Work::Journal(bytes) => {
                kernel_base::journal::Command::from_bytes(bytes).map(|own| Arc::new(own) as _)
            }
            maintain::Work::Heartbeat(wire) => Ok(Arc::new(decode_heartbeat(wire))),
            maintain::Work::TopologyRead(_) => Ok(Arc::new(ReadTopology)),
            maintain::Work::TopologyWrite(bytes) => {
                Topology::from_bytes(&bytes).map(|next| Arc::new(WriteTopology(next)) as _)
            }
        };
        match txn {
            Ok(txn) => reply(self.cluster.event_loop.submit(group, txn, None, None)),
            Err(error) => failed(error),
        }
    }
}

fn respond<T: Into<Bytes>>(work: impl Future<Output = Result<T>> + 'static) -> Response {
    async move { Ok(answer::Body::Reply(work.await?.into())) }.boxed_local()
}

fn empty_reply() -> Response {
    std::future::ready(Ok(answer::Body::Reply(Bytes::new()))).boxed_local()
}
