//! Work at the leader of a group, wherever that is: handed to the replica here, or sent to the leader's node.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{Either, LocalBoxFuture};
use tokio::time::Instant;

use super::Gateway;
use super::plans::Plan;
use super::submit::Txn;
use super::txn::given_up;
use crate::peers::OnLoss;
use crate::peers::placement::SYSTEM;
use crate::protocol::{
    self as peer, Execute, Maintain, Transact, answer, call, encode_values, maintain,
};
use kernel_base::error::{Error, Result};
use kernel_pg_server::Outcome;
pub(crate) use kernel_replication::gateway::{gone, is_routing};
use kernel_replication::partition::{Place, Transaction, Waited};
use kernel_replication::txn::messages::{Answer, Work};

/// Between two attempts while a group has no leader: short beside an election.
const RETRY_PAUSE: Duration = Duration::from_millis(15);

/// One attempt at a transaction, on its way.
pub(super) enum Attempt {
    /// In one partition, whose number comes first.
    InGroup(u32, Rc<Txn>, Reply),
    Other(LocalBoxFuture<'static, Result<Vec<Outcome>>>),
}

/// What a partition replies: of this node, or of another.
type Reply = Either<oneshot::Receiver<Result<Bytes>>, LocalBoxFuture<'static, Result<Bytes>>>;

/// Kernel's own work on one group.
#[derive(Clone)]
pub struct Upkeep {
    pub txn: Arc<dyn Transaction>,
    pub wire: maintain::Work,
}

/// Who leads a group, as far as is known here.
enum Leader {
    Here,
    Node(u64),
    Unknown,
}

impl Gateway {
    /// One attempt; submitted when this returns.
    pub(super) fn attempt_group(&self, group: u32, txn: &Rc<Txn>, place: Option<Place>) -> Attempt {
        let reply = match self.leader_of(group) {
            Leader::Here => {
                let work = Arc::clone(&txn.work) as Arc<dyn Transaction>;
                let cancel = Some(Arc::clone(&txn.cancel));
                let waited = Waited {
                    us: txn.waited_us(),
                    parked: false,
                    gone: Some(Arc::clone(&txn.info.hung_up)),
                };
                let core = &self.core;
                Either::Left(core.submit_placed(group, work, txn.session, cancel, waited, place))
            }
            Leader::Node(node) => Either::Right(self.remote_sql(group, node, txn, place)),
            Leader::Unknown => Either::Right(no_leader(group)),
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

    fn attempt_upkeep(&self, group: u32, work: &Upkeep) -> LocalBoxFuture<'static, Result<Bytes>> {
        match self.leader_of(group) {
            Leader::Here => {
                let reply = self.core.submit(group, Arc::clone(&work.txn), None, None);
                local(reply).boxed_local()
            }
            Leader::Node(node) => {
                // All of it may be done twice, but for this: the second time a node would be there already.
                let on_loss = match work.wire {
                    maintain::Work::TopologyWrite(_) => OnLoss::Unknown,
                    _ => OnLoss::Retry,
                };
                let body = Maintain {
                    group,
                    work: Some(work.wire.clone()),
                };
                self.remote(group, node, call::Body::Maintain(body), on_loss)
            }
            Leader::Unknown => no_leader(group),
        }
    }

    /// One attempt at a transaction's work in `group`; submitted when this returns. Errors of `is_routing` class mean that
    /// nothing was done; an unknown outcome of `Prepare` or `Commit` is the coordinator's to tell (`Work::Resolve`).
    pub(super) fn transact(
        &self,
        group: u32,
        work: Work,
    ) -> LocalBoxFuture<'static, Result<Answer>> {
        let reply = match self.leader_of(group) {
            Leader::Here => local(self.core.submit_work(group, work, None)).boxed_local(),
            Leader::Node(node) => {
                let on_loss = if work.may_repeat() {
                    OnLoss::Retry
                } else {
                    OnLoss::Unknown
                };
                let work = work.into_bytes();
                self.remote(
                    group,
                    node,
                    call::Body::Transact(Transact { group, work }),
                    on_loss,
                )
            }
            Leader::Unknown => no_leader(group),
        };
        async move { Answer::from_bytes(reply.await?) }.boxed_local()
    }

    /// Repeats `work` until the group's leader has done it, an error says that it cannot be done, or time is up.
    pub(crate) async fn upkeep(
        &self,
        group: u32,
        work: &Upkeep,
        deadline: Instant,
    ) -> Result<Bytes> {
        loop {
            match self.attempt_upkeep(group, work).await {
                Err(error) if is_routing(&error) && Instant::now() < deadline => {
                    self.pause(group, &error).await
                }
                result => return result,
            }
        }
    }

    /// Asks the leader of `group` something that changes nothing.
    pub(crate) async fn ask_leader(
        &self,
        group: u32,
        body: call::Body,
        deadline: Instant,
    ) -> Result<(u64, answer::Body)> {
        loop {
            let (node, attempt) = match self.leader_of(group) {
                Leader::Here => (self.config.node_id, self.answer(body.clone())),
                Leader::Node(node) => {
                    let (_, receiver) =
                        self.peers
                            .call_leader(Some(group), node, body.clone(), OnLoss::Retry);
                    (
                        node,
                        async move { receiver.await.unwrap_or_else(|_| Err(gone())) }.boxed_local(),
                    )
                }
                Leader::Unknown => (0, async move { Err(leaderless(group)) }.boxed_local()),
            };
            match attempt.await {
                Err(error) if is_routing(&error) && Instant::now() < deadline => {
                    self.pause(group, &error).await
                }
                result => return Ok((node, result?)),
            }
        }
    }

    /// After a routing error: learns the leader it names, or waits a little.
    pub(super) async fn pause(&self, group: u32, error: &Error) {
        let own = self.config.node_id;
        let named = error.get_detail().and_then(leader_in).filter(|n| *n != own);
        if !self.follows(group) {
            let topology = self.placement.topology();
            // Any node may have the system group by now: who has it is in its own row.
            let may_know = |n: &u64| *n != own && (group == SYSTEM || topology.concerns(group, *n));
            let nodes = topology.nodes.iter().map(|node| node.id);
            let nodes: Vec<u64> = nodes.filter(may_know).collect();
            let tried = self.hints.borrow().get(&group).copied();
            let next = nodes
                .iter()
                .position(|n| Some(*n) == tried)
                .map_or(0, |i| (i + 1) % nodes.len());
            if let Some(node) = named.or(nodes.get(next).copied()) {
                self.hints.borrow_mut().insert(group, node);
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    /// True if the replica of `group` here hears of each leader. One that is being filled, or may have been left behind, does not.
    fn follows(&self, group: u32) -> bool {
        let topology = self.placement.topology();
        self.core.role(group).is_some() && topology.is_settled(group, self.config.node_id)
    }

    fn leader_of(&self, group: u32) -> Leader {
        let role = self.core.role(group);
        if role.is_some_and(|role| role.is_leader) {
            return Leader::Here;
        }
        let followed = role.and_then(|role| role.leader);
        let node = match self.follows(group) {
            true => followed,
            false => {
                let hint = self.hints.borrow().get(&group).copied();
                let preferred = || self.placement.preferred_leader(group);
                Some(hint.or(followed).unwrap_or_else(preferred))
            }
        };
        match node {
            Some(node) if node != self.config.node_id => Leader::Node(node),
            _ => Leader::Unknown,
        }
    }

    fn remote(
        &self,
        group: u32,
        node: u64,
        body: call::Body,
        on_loss: OnLoss,
    ) -> LocalBoxFuture<'static, Result<Bytes>> {
        let (_, receiver) = self.peers.call_leader(Some(group), node, body, on_loss);
        async move { reply_of(group, node, receiver.await.unwrap_or_else(|_| Err(gone()))) }
            .boxed_local()
    }
}

fn reply_of(group: u32, node: u64, answer: Result<answer::Body>) -> Result<Bytes> {
    match answer? {
        answer::Body::Reply(reply) => Ok(reply),
        _ => Err(Error::unknown(format!(
            "node {node} sent an unexpected response for group {group}"
        ))),
    }
}

fn execute(group: u32, txn: &Txn, place: Option<Place>) -> Execute {
    let statement = |(plan, (_, params)): (&Arc<Plan>, &(_, Vec<_>))| peer::Statement {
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
        place: place.map(|place| peer::Place {
            pipeline: place.pipeline,
            number: place.number,
            follows: place.follows,
        }),
    }
}

async fn local(receiver: oneshot::Receiver<Result<Bytes>>) -> Result<Bytes> {
    receiver.await.unwrap_or_else(|_| Err(gone()))
}

fn leaderless(group: u32) -> Error {
    let name = if group == 0 {
        "the system group".to_string()
    } else {
        format!("partition {}", group - 1)
    };
    Error::retry("DB002", format!("not leader: {name} has no leader now"))
        .hint("a majority of its replicas must be alive and reach each other")
}

fn no_leader(group: u32) -> LocalBoxFuture<'static, Result<Bytes>> {
    async move { Err(leaderless(group)) }.boxed_local()
}

/// The node id in a not-leader error's detail: the only number there.
fn leader_in(detail: &str) -> Option<u64> {
    detail
        .split(|c: char| !c.is_ascii_digit())
        .find(|s| !s.is_empty())?
        .parse()
        .ok()
}
