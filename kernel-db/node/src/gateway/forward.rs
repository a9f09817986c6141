//! Sends a transaction to its partition's leader, and runs those that other gateways send here.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{Either, LocalBoxFuture};
use tokio::time::Instant;

use super::Gateway;
use super::plans::{CachedPlan, work_of};
use super::submit::Txn;
use super::txn::given_up;
use crate::cluster::{CATCH_UP, Leader, failed, reply, reply_of};
use crate::protocol::{self as peer, Execute, answer, call, decode_values, encode_values};
use kernel_base::error::{Error, Result};
use kernel_host::peers::OnLoss;
use kernel_pg_server::{Outcome, WINDOW};
use kernel_replication::partition::{Place, Request, Task, Transaction, Waited};
use kernel_replication::txn_manager::gone;
use kernel_sql::transaction::{SqlTransaction, schema_changed};

/// One attempt at a transaction, on its way.
pub(super) enum Attempt {
    /// In one partition, whose number comes first.
    InGroup(u32, Rc<Txn>, Reply),
    Other(LocalBoxFuture<'static, Result<Vec<Outcome>>>),
}

/// What a partition replies: of this node, or of another.
type Reply = Either<oneshot::Receiver<Result<Bytes>>, LocalBoxFuture<'static, Result<Bytes>>>;

impl Gateway {
    /// One attempt; submitted when this returns.
    pub(super) fn attempt_group(&self, group: u32, txn: &Rc<Txn>, place: Option<Place>) -> Attempt {
        let reply = match self.cluster.leader_of(group) {
            Leader::Here => Either::Left(self.event_loop.request(group, |id| Request {
                id,
                task: Task::Run(Arc::clone(&txn.work) as _),
                session: txn.session,
                awaits_from: awaits_from(&txn.work, txn.session),
                seen: self.event_loop.clock().seen(),
                cancel: Some(Arc::clone(&txn.cancel)),
                waited: Waited {
                    us: txn.waited_us(),
                    parked: false,
                    gone: Some(Arc::clone(&txn.info.hung_up)),
                },
                place,
            })),
            Leader::Node(node) => Either::Right(self.remote_sql(group, node, txn, place)),
            Leader::Unknown => Either::Right(self.cluster.no_leader(group)),
        };
        Attempt::InGroup(group, Rc::clone(txn), reply)
    }

    /// Runs at the leader's node, which hears of it if the statement is given up here.
    fn remote_sql(
        &self,
        group: u32,
        node: u64,
        txn: &Txn,
        place: Option<Place>,
    ) -> LocalBoxFuture<'static, Result<Bytes>> {
        let on_loss = if txn.work.read_only() {
            OnLoss::Retry
        } else {
            OnLoss::Unknown
        };
        let body = call::Body::Execute(execute(group, txn, place));
        let (id, mut receiver) = self.peers.call_leader(Some(group), node, body, on_loss);
        let (peers, cancel) = (Rc::clone(&self.peers), Arc::clone(&txn.cancel));
        async move {
            let answer = tokio::select! {
                biased;
                answer = &mut receiver => answer,
                () = given_up(&cancel) => {
                    peers.cancel(node, id);
                    receiver.await
                }
            };
            reply_of(group, node, answer.unwrap_or_else(|_| Err(gone())))
        }
        .boxed_local()
    }

    /// Runs SQL of another gateway on the replica here.
    pub fn run_forwarded(
        &self,
        execute: Execute,
        cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>> {
        if execute.schema_version <= self.schema.catalog().version {
            return match self.submit_forwarded(execute, cancel) {
                Ok(receiver) => reply(receiver),
                Err(error) => failed(error),
            };
        }
        let gateway = self.own();
        async move {
            (gateway
                .schema
                .catch_up(execute.schema_version, Instant::now() + CATCH_UP))
            .await?;
            reply(gateway.submit_forwarded(execute, cancel)?).await
        }
        .boxed_local()
    }

    fn submit_forwarded(
        &self,
        execute: Execute,
        cancel: Arc<AtomicBool>,
    ) -> Result<oneshot::Receiver<Result<Bytes>>> {
        let (planned, version) = (execute.schema_version, self.schema.catalog().version);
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
            if version > planned && plan.uses_object_after(planned) {
                return Err(schema_changed(planned, version));
            }
            plans.push(plan);
            params.push(decode_values(statement.params)?);
        }
        // The sender has routed by its own plans. They equal these if these use no newer object, and
        // the partition finds that nothing else which they depend on has changed.
        let mut txn = work_of(&plans, params.into_iter(), context);
        Arc::make_mut(&mut txn).schema_version = planned;
        if let Some(standing) = execute.standing {
            return Ok(self.event_loop.request(execute.group, |id| Request {
                id,
                task: super::standing::forwarded(txn, session, standing),
                session: None,
                awaits_from: 0,
                seen: self.event_loop.clock().seen(),
                cancel: Some(cancel),
                waited: Waited::default(),
                place: None,
            }));
        }
        Ok(self.event_loop.request(execute.group, |id| Request {
            id,
            awaits_from: awaits_from(&txn, session),
            task: Task::Run(txn),
            session,
            seen: self.event_loop.clock().seen(),
            cancel: Some(cancel),
            waited: Waited {
                us: execute.waited_us,
                ..Waited::default()
            },
            place: execute.place.map(|place| Place {
                pipeline: place.pipeline,
                number: place.number,
                follows: place.follows,
            }),
        }))
    }
}

/// The oldest id of the session that the client of `txn` still awaits, or 0. The window is a setting
/// in the transaction's context, so it also comes through the gateways of other nodes.
pub(super) fn awaits_from(txn: &SqlTransaction, session: Option<(u128, u64)>) -> u64 {
    oldest_awaited(session.and_then(|_| window_of(txn)), session)
}

/// The number of requests that the client may have in flight, if it has told.
pub(super) fn window_of(txn: &SqlTransaction) -> Option<u64> {
    txn.context.as_ref()?.setting(WINDOW)?.parse().ok()
}

pub(super) fn oldest_awaited(window: Option<u64>, session: Option<(u128, u64)>) -> u64 {
    let oldest = session.and_then(|(_, number)| number.checked_sub(window?.checked_sub(1)?));
    oldest.unwrap_or(0)
}

fn execute(group: u32, txn: &Txn, place: Option<Place>) -> Execute {
    let statement = |(plan, (_, params)): (&Arc<CachedPlan>, &(_, Vec<_>))| peer::Statement {
        text: plan.text.to_string(),
        param_oids: plan.param_oids.clone(),
        params: encode_values(params),
    };
    Execute {
        group,
        schema_version: txn.work.schema_version,
        statements: txn
            .plans
            .iter()
            .zip(&txn.work.statements)
            .map(statement)
            .collect(),
        session: txn.session.map_or(Bytes::new(), |(s, _)| {
            Bytes::copy_from_slice(&s.to_be_bytes())
        }),
        number: txn.session.map_or(0, |(_, n)| n),
        waited_us: txn.waited_us(),
        context: txn.context().to_bytes(),
        standing: None,
        in_branch: txn.info.branch.is_some(),
        place: place.map(|place| peer::Place {
            pipeline: place.pipeline,
            number: place.number,
            follows: place.follows,
        }),
    }
}
