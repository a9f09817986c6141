//! The environment of a simulated gateway. It only records what the world is to do.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::executor::LocalSpawner;
use futures::future::LocalBoxFuture;
use futures::task::LocalSpawnExt;
use prost::Message as _;

use crate::clients::{Ask, Heard, What};
use crate::plan::Plan;
use crate::rng::Rng;
use kernel_base::error::{Error, Result};
use kernel_replication::partition::attached::with_chunks;
use kernel_replication::partition::{Now, Replica};
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::in_place::LocalLeader;
use kernel_replication::txn::messages::{Answer, LockMode, OverlayRequest, OverlayResponse, Work};
use kernel_replication::txn::shipping::ShippedStatement;
use kernel_replication::txn_manager::{
    Config, Env, Far, Host, Page, PageRequest, Received, Source, Task, is_routing,
};
use kernel_storage::memory::MemState;

/// Between two attempts to reach a leader, in microseconds.
const RETRY_PAUSE_US: u64 = 30_000;
/// After a shared lock, for gateways that are slow, in microseconds.
const SLOW_US_MAX: u64 = 1_500_000;

pub enum Effect {
    /// True if a copy of the question may arrive too.
    Ask(Box<Ask>, bool, oneshot::Sender<Heard>),
    /// Until this simulated time.
    Sleep(u64, oneshot::Sender<()>),
    Count(&'static str),
    /// The response to another gateway's question.
    Answer(u64, Heard),
    /// A lane's operation has ended, and the node has seen this timestamp.
    Ended(usize, Result<Bytes>, u64),
}

/// Clones share their state.
#[derive(Clone)]
pub struct SimEnv(Rc<State>);

pub struct State {
    node: u64,
    spawner: LocalSpawner,
    /// Stands for the start of the run. Only differences to it are used.
    origin: Instant,
    now_us: Cell<u64>,
    wall_us: Cell<u64>,
    seen: Cell<u64>,
    rng: RefCell<Rng>,
    /// The node that is believed to lead each group.
    leaders: RefCell<Vec<u64>>,
    /// Leaders may change between two read locks of one transaction.
    slow: bool,
    /// As in `Plan`.
    pub ships_statements: bool,
    pub runs_in_place: bool,
    loops: u8,
    /// The replicas of the gateway's loop while its tasks run, and the time of their node.
    pub replicas: RefCell<Vec<(u32, Replica<MemState>)>>,
    pub leader_time: Cell<Now>,
    config: Config,
    pub relocks: bool,
    pub has_savepoints: bool,
    pub nodes: RefCell<Vec<u64>>,
    /// The groups whose only voter the topology names this node.
    pub only_voter: RefCell<Vec<u32>>,
    pub effects: RefCell<Vec<Effect>>,
}

impl std::ops::Deref for SimEnv {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl SimEnv {
    pub fn new(config: Config, plan: &Plan, spawner: LocalSpawner, seed: u64) -> Self {
        let node = config.node;
        Self(Rc::new(State {
            node,
            spawner,
            origin: Instant::now(),
            now_us: Cell::new(0),
            wall_us: Cell::new(0),
            seen: Cell::new(0),
            rng: RefCell::new(Rng::new(seed)),
            leaders: RefCell::new(vec![node; plan.all_groups() as usize]),
            slow: plan.slow_readers() && node == 1,
            ships_statements: plan.ships_statements() || plan.runs_in_place(),
            runs_in_place: plan.runs_in_place(),
            loops: plan.loops,
            replicas: RefCell::default(),
            leader_time: Cell::default(),
            config,
            relocks: plan.relocks(),
            has_savepoints: plan.has_savepoints(),
            nodes: RefCell::default(),
            only_voter: RefCell::default(),
            effects: RefCell::default(),
        }))
    }

    pub fn set_time(&self, now_us: u64, wall_us: i64) {
        self.now_us.set(now_us);
        self.wall_us.set(wall_us.unsigned_abs());
    }

    pub fn emit(&self, effect: Effect) {
        self.effects.borrow_mut().push(effect);
    }

    /// For a random time below `us_max`.
    pub fn think(&self, us_max: u64) -> Task<()> {
        self.sleep_until(self.now() + Duration::from_micros(self.random() % us_max))
    }

    fn leader(&self, group: u32) -> u64 {
        self.leaders.borrow()[group as usize - 1]
    }

    /// A lost response or connection is an error of unknown outcome.
    fn ask(&self, node: u64, group: u32, what: What, repeatable: bool) -> Task<Result<Heard>> {
        let (reply, response) = oneshot::channel();
        let ask = Ask {
            node,
            group,
            what,
            seen: self.seen.get(),
        };
        self.emit(Effect::Ask(Box::new(ask), repeatable, reply));
        let heard = response.map(|heard| match heard {
            Ok(Heard::Timeout) | Err(_) => Err(Error::unknown("no answer")),
            Ok(Heard::Reply(Err(error), _) | Heard::Ts(Err(error)) | Heard::Rows(Err(error))) => {
                Err(error)
            }
            Ok(heard) => Ok(heard),
        });
        heard.boxed_local()
    }

    /// Asks something that changes nothing until a leader responds.
    async fn ask_leader(self, group: u32, what: What, deadline: Instant) -> Result<(u64, Heard)> {
        loop {
            let node = self.leader(group);
            match self
                .ask(node, group, what.clone(), true)
                .await
                .map_err(retry_if_lost)
            {
                Err(error) if is_routing(&error) && self.now() < deadline => {
                    self.pause(group, &error).await;
                }
                heard => return Ok((node, heard?)),
            }
        }
    }
}

/// As the peer protocol does for a call that may be repeated.
fn retry_if_lost(error: Error) -> Error {
    match error.sqlstate() {
        "08007" if !error.message().starts_with("leadership") => {
            Error::retry("08006", error.message())
        }
        _ => error,
    }
}

fn unexpected(heard: &Heard) -> Error {
    Error::internal(format!("unexpected {heard:?}"))
}

impl Env for SimEnv {
    fn call(&self, group: u32, work: Work) -> Task<Result<Answer>> {
        let may_repeat = work.may_repeat();
        // Between nodes no copy of a lock request arrives after its response.
        let doubles = may_repeat && !matches!(work, Work::Lock(_) | Work::Read(_));
        let slow = self.slow && matches!(&work, Work::Lock(lock) if lock.mode() == LockMode::Share);
        if let Work::Interrupt(interrupt) = &work {
            self.emit(Effect::Count(match interrupt.overtake {
                true => "lock queues reordered",
                false => "deadlocks broken",
            }));
        }
        let response = self.ask(self.leader(group), group, What::Work(work), doubles);
        let env = self.clone();
        Box::pin(async move {
            let heard = response.await;
            if slow && heard.is_ok() {
                env.think(SLOW_US_MAX).await;
            }
            match heard {
                Ok(Heard::Reply(reply, _)) => Answer::from_bytes(reply?),
                Ok(heard) => Err(unexpected(&heard)),
                Err(error) if may_repeat => Err(retry_if_lost(error)),
                Err(error) => Err(error),
            }
        })
    }

    fn ship(&self, group: u32, statement: Arc<dyn ShippedStatement>) -> Task<Result<Answer>> {
        self.emit(Effect::Count("statements shipped"));
        let response = self.ask(self.node, group, What::Shipped(statement), false);
        Box::pin(async move {
            match response.await.map_err(retry_if_lost)? {
                Heard::Reply(reply, _) => Answer::from_bytes(reply?),
                heard => Err(unexpected(&heard)),
            }
        })
    }

    fn forward(&self, group: u32, statement: Bytes) -> Task<Result<Bytes>> {
        self.emit(Effect::Count("statements forwarded"));
        let rebuild = |_| super::operations::ENCODED.take();
        let received = Received::decode(&self.config, (group, statement), self.now(), rebuild);
        let received = received.unwrap().unwrap();
        let what = What::Shipped(received.statement());
        let response = self.ask(self.leader(group), group, what, false);
        Box::pin(async move {
            match response.await.map_err(retry_if_lost)? {
                Heard::Reply(..) => received.into_response(),
                heard => Err(unexpected(&heard)),
            }
        })
    }

    fn with_leader(&self, group: u32, visit: &mut dyn FnMut(&mut dyn LocalLeader)) {
        let mut replicas = self.replicas.borrow_mut();
        let replica = replicas.iter_mut().find(|(number, _)| *number == group);
        if let Some(mut leader) = replica.and_then(|(_, replica)| replica.in_place()) {
            // A node sends its requests to its own replica while that leads.
            self.leaders.borrow_mut()[group as usize - 1] = self.node;
            self.emit(Effect::Count("calls in place"));
            visit(&mut leader);
        }
    }

    fn leader_time(&self) -> Now {
        self.leader_time.get()
    }

    fn may_lock_in_place(&self, _group: u32) -> bool {
        self.runs_in_place
    }

    fn host_of(&self, group: u32) -> Option<Host> {
        Some(Host {
            node: self.leader(group),
            event_loop: (group % u32::from(self.loops)) as usize,
        })
    }

    fn read_overlays(&self, host: Host, request: OverlayRequest) -> Task<Result<OverlayResponse>> {
        self.emit(Effect::Count("rounds of short reads"));
        let group = request.reads[0].group;
        let response = self.ask(host.node, group, What::Overlays(request), true);
        Box::pin(async move {
            match response.await? {
                Heard::Reply(reply, _) => Ok(OverlayResponse::decode(reply?).unwrap()),
                heard => Err(unexpected(&heard)),
            }
        })
    }

    fn pause(&self, group: u32, error: &Error) -> Task<()> {
        let named = error.get_detail().and_then(|node| node.parse().ok());
        let nodes = self.nodes.borrow();
        let other = nodes[(self.random() % nodes.len() as u64) as usize];
        if error.sqlstate() == "DB002" || error.message() == "node down" {
            self.leaders.borrow_mut()[group as usize - 1] = named.unwrap_or(other);
        }
        self.think(RETRY_PAUSE_US)
    }

    fn leads(&self, group: u32) -> bool {
        self.leader(group) == self.node
    }

    fn is_only_voter(&self, group: u32) -> bool {
        self.only_voter.borrow().contains(&group)
    }

    fn latest_ts(
        &self,
        group: u32,
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> Task<Result<u64>> {
        let asked = self
            .clone()
            .ask_leader(group, What::SnapshotTs(large, branch), deadline);
        Box::pin(async move {
            match asked.await? {
                (_, Heard::Ts(ts)) => ts,
                (_, heard) => Err(unexpected(&heard)),
            }
        })
    }

    fn promise(
        &self,
        group: u32,
        ts: u64,
        large: LargeCommits,
        deadline: Instant,
    ) -> Task<Result<Source>> {
        let asked = self
            .clone()
            .ask_leader(group, What::Promise(ts, large), deadline);
        let own = self.node;
        Box::pin(async move {
            match asked.await? {
                (node, Heard::Promised(promise)) if node == own => {
                    with_chunks(promise.store, ts).map(Source::Here)
                }
                (node, Heard::Promised(promise)) => Ok(Source::Node(Far {
                    node,
                    applied: promise.applied,
                })),
                (_, heard) => Err(unexpected(&heard)),
            }
        })
    }

    fn read_page(&self, far: Far, request: PageRequest) -> Task<Result<Page>> {
        let asked = self.ask(far.node, request.group, What::Page(far, request), true);
        Box::pin(async move {
            match asked.await.map_err(retry_if_lost)? {
                Heard::Page(page) => Ok(page),
                heard => Err(unexpected(&heard)),
            }
        })
    }

    fn now(&self) -> Instant {
        self.origin + Duration::from_micros(self.now_us.get())
    }

    fn wall_us(&self) -> u64 {
        self.wall_us.get()
    }

    fn seen(&self) -> u64 {
        self.seen.get()
    }

    fn observe(&self, ts: u64) {
        self.seen.set(self.seen.get().max(ts));
    }

    fn sleep_until(&self, deadline: Instant) -> Task<()> {
        let (wake, woken) = oneshot::channel();
        let until = (deadline - self.origin).as_micros() as u64;
        self.emit(Effect::Sleep(until, wake));
        woken.map(drop).boxed_local()
    }

    fn random(&self) -> u64 {
        self.rng.borrow_mut().next()
    }

    fn spawn(&self, task: Task<()>) {
        self.spawner.spawn_local(task).unwrap();
    }

    fn run_on_thread(&self, work: Box<dyn FnOnce() + Send>) {
        self.emit(Effect::Count("statements on threads"));
        std::thread::spawn(work);
    }

    /// Simulated time stands still until the thread asks for rows or ends.
    fn await_thread<'a>(&self, wait: LocalBoxFuture<'a, ()>) -> LocalBoxFuture<'a, ()> {
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        let mut wait = pin!(wait);
        while wait
            .poll_unpin(&mut Context::from_waker(&waker))
            .is_pending()
        {
            std::thread::park();
        }
        Box::pin(async {})
    }
}

struct Unpark(std::thread::Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
