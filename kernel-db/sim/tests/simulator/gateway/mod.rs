//! The gateway of each event loop: the production transaction manager on a simulated environment.
//!
//! A gateway's tasks run on a single-threaded executor whenever a response or a timer arrives, until
//! all of them wait again. A crash of the node drops them without any cleanup.

mod env;
mod operations;

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::executor::LocalPool;
use prost::Message as _;

use super::clients::{Heard, What};
use super::load::{ORDERED, row_of};
use super::loops::LoopId;
use super::network::Owner;
use super::world::{Event, World};
use env::{Effect, SimEnv};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::Injection;
use kernel_replication::partition::Output;
use kernel_replication::txn::messages::{OverlayRequest, Work};
use kernel_replication::txn_manager::{Config, Env, Limits, RecoveryTask, TxnManager};
pub use operations::{Mode, Operation};

pub struct Gateway {
    pool: LocalPool,
    env: Rc<SimEnv>,
    manager: Rc<TxnManager>,
    /// Where the responses go, by question, and whether that locks a row of `ORDERED`.
    pending: BTreeMap<u64, (oneshot::Sender<Heard>, bool)>,
}

impl World {
    /// The gateway of a loop whose node is up. It starts on its first use.
    fn gateway(&mut self, id: LoopId) -> &mut Gateway {
        let (node, event_loop) = id;
        let (now, wall_us) = (self.now, self.wall_us(node));
        let gateway = self.gateways.entry(id).or_insert_with(|| {
            let pool = LocalPool::new();
            let config = Config {
                node,
                event_loop,
                partitions: self.plan.groups,
                groups: 1..=self.plan.all_groups(),
                run_limit_steps: 1_000,
                write_set_bytes_max: 1 << 20,
                transaction_bytes_max: 1 << 30,
                limits: Limits {
                    rows: u64::MAX,
                    bytes: u64::MAX,
                    locks: self.plan.gateway_locks_max(),
                },
                injected: Injection::new(self.plan.bug),
            };
            let env = SimEnv::new(config.clone(), &self.plan, pool.spawner(), self.rng.next());
            let env = Rc::new(env);
            env.set_time(now, wall_us);
            Gateway {
                pool,
                manager: TxnManager::start(env.clone(), config),
                env,
                pending: BTreeMap::new(),
            }
        });
        gateway.env.set_time(now, wall_us);
        gateway
            .env
            .nodes
            .borrow_mut()
            .clone_from(&self.clients.nodes);
        let topology = &self.moves.topology;
        let alone = |group: &u32| topology.voters(*group) == [node];
        gateway
            .env
            .only_voter
            .replace((1..=self.plan.all_groups()).filter(alone).collect());
        gateway
    }

    /// Runs the gateway's tasks until all wait, and carries out what they have asked for.
    pub fn run_gateway(&mut self, id: LoopId) -> Result<()> {
        let env = Rc::clone(&self.gateway(id).env);
        env.leader_time.set(self.time_of(id.0));
        let mut groups = Vec::from_iter(1..=self.plan.all_groups());
        groups.retain(|group| env.runs_in_place && self.loop_of(id.0, *group) == id);
        let machine = &mut self.node(id.0).machine;
        let lend = |group| Some((group, machine.member_mut(group).lend()?));
        env.replicas
            .replace(groups.into_iter().filter_map(lend).collect());
        self.gateway(id).pool.run_until_stalled();
        for (group, replica) in env.replicas.take() {
            self.node(id.0).machine.member_mut(group).put_back(replica);
        }
        for effect in env.effects.take() {
            match effect {
                Effect::Ask(ask, repeatable, reply) => {
                    let ordered = |key: &Bytes| row_of(key).0 == ORDERED;
                    let is_ordered = matches!(&ask.what, What::Work(Work::Lock(lock)) if lock.keys.iter().any(ordered));
                    let question = self.question(Owner::Gateway(id), *ask, repeatable);
                    self.gateway(id)
                        .pending
                        .insert(question, (reply, is_ordered));
                }
                Effect::Sleep(until, wake) => self.at(until.max(self.now), Event::Timer(id, wake)),
                Effect::Answer(question, heard) => self.answer(question, heard),
                Effect::Count(name) => self.totals.add(name, 1),
                Effect::Ended(lane, result, seen) => {
                    self.lane_hears(lane, Heard::Reply(result, seen))?;
                }
            }
        }
        Ok(())
    }

    /// A lane's operation arrives at its node.
    pub fn start_operation(&mut self, node: u64, lane: usize, operation: Operation) -> Result<()> {
        if !self.node(node).machine.is_up() {
            self.clients.leave(lane, node);
            let refused = Err(Error::retry("08006", "node down"));
            return self.lane_hears(lane, Heard::Reply(refused, 0));
        }
        let id = (node, (lane % usize::from(self.plan.loops)) as u8);
        let gateway = self.gateway(id);
        let (env, manager) = (Rc::clone(&gateway.env), Rc::clone(&gateway.manager));
        gateway.env.spawn(Box::pin(async move {
            env.observe(operation.seen);
            let result = operation.run(&env, &manager).await;
            env.emit(Effect::Ended(lane, result, env.seen()));
        }));
        self.run_gateway(id)
    }

    /// A round of another gateway's short read arrives.
    pub fn serve_overlays(
        &mut self,
        id: LoopId,
        question: u64,
        request: OverlayRequest,
        seen: u64,
    ) -> Result<()> {
        let gateway = self.gateway(id);
        let env = Rc::clone(&gateway.env);
        let manager = Rc::clone(&gateway.manager);
        gateway.env.spawn(Box::pin(async move {
            env.observe(seen);
            let response = manager.serve_overlays(request).await;
            let heard = Heard::Reply(Ok(response.encode_to_vec().into()), env.seen());
            env.emit(Effect::Answer(question, heard));
        }));
        self.run_gateway(id)
    }

    pub fn gateway_hears(&mut self, id: LoopId, question: u64, heard: Heard) -> Result<()> {
        let Some(gateway) = self.gateways.get_mut(&id) else {
            return Ok(());
        };
        if let Heard::Reply(_, ts) = &heard {
            gateway.env.observe(*ts);
        }
        let Some((reply, is_ordered)) = gateway.pending.remove(&question) else {
            return Ok(());
        };
        // All transactions lock these rows in one order, so none of them is ever in a cycle. An
        // escalated lock is outside that order.
        let is_ordered = is_ordered && !self.plan.escalates();
        if is_ordered && matches!(&heard, Heard::Reply(Err(e), _) if e.sqlstate() == "40P01") {
            return Err(Error::internal("a deadlock without a cycle"));
        }
        reply.send(heard).map_or(Ok(()), |()| self.run_gateway(id))
    }

    /// A leader wants a transaction finished.
    pub fn delegate(&mut self, node: u64, group: u32, output: Output) -> Result<()> {
        let Some(recovery) = RecoveryTask::of(group, output) else {
            return Ok(());
        };
        let name = match recovery {
            RecoveryTask::Resolve { .. } => "orphaned prepares asked for",
            RecoveryTask::Finish { .. } => "decisions told again",
        };
        self.totals.add(name, 1);
        let id = self.loop_of(node, group);
        self.gateway(id).manager.recover(recovery);
        self.run_gateway(id)
    }
}
