//! Ships a statement to a leader on another node.
//!
//! The message carries a copy of the transaction's writes and of its cached locks in that group.
//! The leader's node rebuilds a buffer and a cache from it, and runs the statement as one of its own
//! gateways' ([`Received`]). The response carries the output, the findings and the new writes. That
//! node keeps nothing but the locks, so a lost response is a declined run.
//!
//! The copy is bounded. A larger transaction runs its statements at the gateway, and so does a
//! statement that fails, because the response has no room for an error.

use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message as _;

use super::{Ran, Runner, Runs, Shipped, accept, sender_of};
use crate::txn::messages::{BufferedWrite, ForwardedStatement, StatementRan};
use crate::txn::shipping::ShippedStatement;
use crate::txn_manager::buffer::Buffer;
use crate::txn_manager::drive::Work;
use crate::txn_manager::holds::Holds;
use crate::txn_manager::known::{Known, Sender};
use crate::txn_manager::{Body, Bounds, Config, Job, Overtime, TxnManager};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::scratch;

/// The memory of a transaction that may still travel with each statement.
const TRANSACTION_BYTES_MAX: usize = 32 << 10;
/// A statement with a larger request or response runs at the gateway.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

/// Runs `job` at the leader of `group`, as [`super::ship`] does on this node.
pub(super) async fn forward<B: Body>(
    manager: &Rc<TxnManager>,
    holds: &mut Holds,
    work: &mut Work,
    job: &Job<B>,
    group: u32,
) -> Option<Result<B::Output>> {
    let sender = sender_of(manager, holds, group);
    let requester = sender.requester;
    let request = request(manager, sender, work, job)?;
    let mark = work.buffer.mark();
    let was_asked = holds.has_asked(group);
    let response = {
        let holds = &*holds;
        let asked = pin!(async {
            holds.ask(group);
            manager.env.forward(group, request).await
        });
        let queued = pin!(manager.await_in_queue(holds, group, requester, None, asked));
        manager.within(&job.bounds, queued).await
    };
    let ran = response.and_then(|response| {
        let ran = StatementRan::decode(response).map_err(malformed)?;
        manager.env.count_runs(ran.runs);
        write_all(&mut work.buffer, ran.writes);
        let output = ran.output.map(|output| job.body.decode_output(output));
        Ok((ran.findings, output))
    });
    accept(holds, work, (group, was_asked), mark, ran)
}

/// None if the statement or its transaction cannot travel.
fn request<B: Body>(
    manager: &TxnManager,
    sender: Sender,
    work: &Work,
    job: &Job<B>,
) -> Option<Bytes> {
    if work.buffer.memory() + work.known.memory() > TRANSACTION_BYTES_MAX {
        return None;
    }
    let is_left_out = manager
        .config
        .injected
        .is(InjectedBug::ForwardedWithoutWrites);
    let statement = ForwardedStatement {
        cache: work.known.excerpt(sender.group)?,
        body: job.body.encode_body()?,
        txn: sender.txn,
        requester: sender.requester,
        partitions: manager.partitions(),
        scope: job.scope.to_vec(),
        read_only: job.read_only,
        may_wait: job.bounds.lock_wait.is_none(),
        tables: sender.tables,
        writes: writes_since(&work.buffer, if is_left_out { usize::MAX } else { 0 }),
    };
    (statement.encoded_len() <= MESSAGE_BYTES_MAX).then(|| statement.encode_to_vec().into())
}

fn writes_since(buffer: &Buffer, mark: usize) -> Vec<BufferedWrite> {
    let writes = buffer.written_since(mark);
    let writes = writes.map(|(key, written)| BufferedWrite {
        key: key.clone(),
        value: written.value.clone(),
        group: written.group,
        fresh: written.fresh,
    });
    writes.collect()
}

fn write_all(buffer: &mut Buffer, writes: Vec<BufferedWrite>) {
    for write in writes {
        buffer.write(write.key, write.group, write.value, write.fresh);
    }
}

fn malformed(error: prost::DecodeError) -> Error {
    Error::internal(format!("malformed forwarded statement: {error}"))
}

/// A statement of another node's transaction, at the node of its leader.
pub struct Received<B: Body> {
    shipped: Arc<Shipped<B>>,
    /// The buffer's mark after the writes of earlier statements.
    mark: usize,
}

impl<B: Body> Received<B> {
    /// Reads a request of [`crate::txn_manager::Env::forward`]. `rebuild` reverses `Body::encode_body`.
    /// If it gives no body, the result is None, and the node responds with [`declined`].
    pub fn decode(
        config: &Config,
        (group, request): (u32, Bytes),
        now: Instant,
        rebuild: impl FnOnce(Bytes) -> Option<B>,
    ) -> Result<Option<Self>> {
        let statement = ForwardedStatement::decode(request).map_err(malformed)?;
        let Some(body) = rebuild(statement.body) else {
            return Ok(None);
        };
        let mut work = Work {
            known: Known::from_excerpt(group, statement.cache, config.limits),
            // A run on an event loop never spills.
            ..Work::new(config, scratch::in_memory())
        };
        write_all(&mut work.buffer, statement.writes);
        let mark = work.buffer.mark();
        let job = Job {
            body,
            scope: statement.scope.into(),
            read_only: statement.read_only,
            // The gateway enforces the deadline, and withdraws a statement that still waits.
            bounds: Bounds {
                cancel: Arc::default(),
                deadline: now,
                overtime: Overtime::default(),
                lock_wait: (!statement.may_wait).then_some(Duration::ZERO),
                branch: None,
            },
        };
        let runner = Runner {
            job: Arc::new(job),
            sender: Sender {
                txn: statement.txn,
                requester: statement.requester,
                group,
                tables: statement.tables,
            },
            partitions: statement.partitions,
            budget: config.inline_budget(),
            injected: config.injected,
        };
        let shipped = Arc::new(Shipped {
            runner,
            state: Mutex::new(Some((work, Runs::default()))),
        });
        Ok(Some(Self { shipped, mark }))
    }

    /// The leader's task.
    pub fn statement(&self) -> Arc<dyn ShippedStatement> {
        Arc::clone(&self.shipped) as _
    }

    /// The response to the gateway. It may be sent only after the leader's own response (I4).
    pub fn into_response(self) -> Result<Bytes> {
        let state = self.shipped.state().take();
        let (work, runs) = state.ok_or_else(super::not_run)?;
        let (findings, result): Ran<B::Output> = runs.ended.ok_or_else(super::not_run)?;
        let body = &self.shipped.runner.job.body;
        let mut ran = StatementRan {
            findings,
            output: result.and_then(|result| body.encode_output(&result.ok()?)),
            writes: writes_since(&work.buffer, self.mark),
            runs: runs.count,
        };
        if ran.output.is_none() || ran.encoded_len() > MESSAGE_BYTES_MAX {
            (ran.output, ran.writes) = (None, Vec::new());
            // The gateway needs only the lock epoch and the tables of a run that does not count.
            ran.findings.keys.clear();
            ran.findings.ranges.clear();
        }
        Ok(ran.encode_to_vec().into())
    }
}

/// The response of a node that has not run a forwarded statement.
pub fn declined() -> Bytes {
    StatementRan::default().encode_to_vec().into()
}
