//! A lane's operation as an implicit or explicit transaction of a gateway.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::env::{Effect, SimEnv};
use crate::load::{BACK, Job, Serial, encode, group_of};
use crate::{notify, schema};
use kernel_base::error::{Error, Result};
use kernel_base::overlay_record::OverlayRecord;
use kernel_replication::partition::{Budget, Store, Transaction, TxnEnv, decode_outcome};
use kernel_replication::txn::messages::Span;
use kernel_replication::txn_manager::{
    self, Body, Bounds, Env, Explicit, Finished, Implicit, Isolation, Respond, Rollback, ShortRead,
    TxnManager,
};

/// Longer than any run, so that a wait without end is noticed.
const FOR_EVER: Duration = Duration::from_secs(1_000);
/// Between two statements of an explicit transaction, in microseconds.
const THINK_US_MAX: u64 = 30_000;
/// The same, and the lock timeout, of `Job::LockInOrder`.
const ORDERED_US_MAX: u64 = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Implicit,
    Explicit(Isolation),
}

#[derive(Clone, Debug)]
pub struct Operation {
    pub task: Serial,
    pub mode: Mode,
    pub groups: u32,
    pub session: Option<(u128, u64)>,
    /// The lane's causality token.
    pub seen: u64,
}

/// One statement. Only one statement of a transaction counts its execution.
#[derive(Clone)]
pub struct Statement {
    task: Serial,
    counts: bool,
    /// It locks its rows before it reads them, so it relies on nothing else.
    locks_first: bool,
    /// The group whose leader may run it. The leader declines if it touches another one.
    group: Option<u32>,
    /// Present if it may be a short read.
    record: Option<Arc<OverlayRecord>>,
}

thread_local! {
    /// The statement that was encoded last. The environment takes it in place of decoding one.
    pub static ENCODED: Cell<Option<Statement>> = const { Cell::new(None) };
}

impl Body for Statement {
    type Output = Bytes;

    fn writes(&self) -> bool {
        self.group.is_some() && self.task.job.writes()
    }

    fn group(&self) -> Option<u32> {
        self.group
    }

    fn overlay_record(&self) -> Option<&OverlayRecord> {
        self.record.as_deref()
    }

    fn encode_body(&self) -> Option<Bytes> {
        ENCODED.set(Some(self.clone()));
        Some(Bytes::new())
    }

    fn encode_output(&self, output: &Bytes) -> Option<Bytes> {
        Some(output.clone())
    }

    fn decode_output(&self, bytes: Bytes) -> Result<Bytes> {
        Ok(bytes)
    }

    fn run(&self, store: &mut dyn Store, budget: Budget) -> Result<Bytes> {
        let mut env = TxnEnv {
            wall_us: 0,
            random: 0.into(),
            partition: 0,
            partitions: 0,
            budget,
            wait: None,
            lease: None,
            clock: Default::default(),
            context: None,
        };
        if self.locks_first {
            self.task.lock_rows(store)?;
        }
        match self.counts {
            true => self.task.run(store, &mut env),
            false => Ok(encode(&self.task.job.run(store, &mut env)?)),
        }
    }
}

impl Respond for Statement {
    type Response = Bytes;

    fn encode(&self, output: &Bytes) -> Bytes {
        output.clone()
    }

    fn admit(&self, output: Bytes) -> Result<Bytes> {
        Ok(output)
    }
}

impl Operation {
    pub async fn run(&self, env: &SimEnv, manager: &Rc<TxnManager>) -> Result<Bytes> {
        let result = match (&self.task.job, self.mode) {
            (Job::Rollback { to_ts }, _) => self.roll_back(manager, *to_ts).await,
            (Job::LockInOrder(rows), _) => self.lock_in_order(env, manager, rows).await,
            (Job::Schema(job), _) => {
                let (bounds, think) = (bounds(env, FOR_EVER), || env.think(ORDERED_US_MAX));
                let ran = schema::run(*job, manager, self.groups, &bounds, think);
                ran.await.map(|()| Bytes::new())
            }
            (Job::Slots(job), _) => {
                let (bounds, think) = (bounds(env, FOR_EVER), || env.think(THINK_US_MAX));
                let ran = crate::slots::run(*job, manager, self.groups, &bounds, think);
                ran.await.map(|()| Bytes::new())
            }
            (Job::Branch(job), _) => {
                let (bounds, think) = (bounds(env, FOR_EVER), || env.think(THINK_US_MAX));
                let ran = crate::branches::run(*job, manager, self.groups, &bounds, think);
                ran.await.map(|()| Bytes::new())
            }
            (Job::Notify(job), _) => {
                let (bounds, think) = (bounds(env, FOR_EVER), || env.think(ORDERED_US_MAX));
                let ran = notify::run(*job, manager, self.groups, &bounds, think);
                ran.await.map(|()| Bytes::new())
            }
            (_, Mode::Implicit) => self.implicit(env, manager).await,
            (_, Mode::Explicit(isolation)) => self.explicit(env, manager, isolation).await,
        };
        result.map_err(|error| match error.sqlstate() {
            "57014" => {
                env.emit(Effect::Count("statements timed out"));
                Error::retry("57014", error.message())
            }
            _ => error,
        })
    }

    /// One statement in sixteen has a timeout.
    fn statement(&self, env: &SimEnv, job: Job, counts: bool) -> txn_manager::Job<Statement> {
        let timeout = match env.random() % 16 {
            0 => Duration::from_micros(env.random() % 100_000),
            _ => FOR_EVER,
        };
        let first_row = match &job {
            Job::LockInOrder(rows) => rows.first().copied(),
            job => job.rows().first().map(|(row, _)| row.1),
        };
        let group = first_row.map(|row| group_of(row, self.groups));
        let group = group.filter(|_| env.ships_statements);
        let is_read = matches!(job, Job::Lists(_) | Job::Audit(_)) && !job.writes();
        let record = (is_read && env.runs_in_place).then(Arc::<OverlayRecord>::default);
        record.iter().for_each(|record| record.allow_loads());
        let task = Serial {
            job,
            ..self.task.clone()
        };
        txn_manager::Job {
            body: Statement {
                task,
                counts,
                locks_first: false,
                group,
                record,
            },
            scope: (1..=self.groups).collect(),
            read_only: false,
            bounds: bounds(env, timeout),
        }
    }

    async fn implicit(&self, env: &SimEnv, manager: &Rc<TxnManager>) -> Result<Bytes> {
        let home = |(session, _)| 1 + (session % u128::from(self.groups)) as u32;
        let txn = Implicit {
            job: Arc::new(self.statement(env, self.task.job.clone(), true)),
            pid: 0,
            request: self.session,
            home: self.session.map_or(1, home),
            may_have_moved: false,
            guards: Vec::new(),
            harmless: Rc::default(),
        };
        if let Some(record) = txn.job.body.overlay_record() {
            let read = ShortRead {
                past: None,
                scope: &txn.job.scope,
                record,
            };
            let run = |store: &mut dyn Store| txn.job.body.run(store, Budget::new(1_000));
            if let Some(short) = manager.read_short(read, run).await {
                env.emit(Effect::Count("short reads"));
                return short.result;
            }
        }
        match manager.run_implicit(&txn).await? {
            Finished::Ran(reply) => Ok(reply),
            Finished::Repeated(stored) if stored.is_empty() => {
                Err(Error::new("08P01", "unreadable"))
            }
            Finished::Repeated(stored) => decode_outcome(&stored),
        }
    }

    /// Each step over lists is a statement of its own.
    async fn explicit(
        &self,
        env: &SimEnv,
        manager: &Rc<TxnManager>,
        isolation: Isolation,
    ) -> Result<Bytes> {
        let jobs = match &self.task.job {
            Job::Lists(steps) => steps.iter().map(|s| Job::Lists(vec![*s])).collect(),
            job => vec![job.clone()],
        };
        let counting = jobs.iter().position(Job::writes);
        let (mut txn, mut reply) = (manager.begin(0), Vec::new());
        if env.relocks {
            txn.allow_relocks();
        }
        for (index, job) in jobs.into_iter().enumerate() {
            self.run_and_undo(env, &mut txn, &job, isolation).await?;
            let mut statement = self.statement(env, job.clone(), counting == Some(index));
            statement.body.locks_first = env.relocks
                && isolation == Isolation::ReadCommitted
                && self.task.op.is_multiple_of(2);
            reply.extend(txn.run(statement, isolation).await?);
            self.run_and_undo(env, &mut txn, &job, isolation).await?;
            env.think(THINK_US_MAX).await;
        }
        txn.commit(&[], &bounds(env, FOR_EVER)).await?;
        Ok(reply.into())
    }

    /// Sometimes runs `job` after a savepoint, and rolls back to that. Half of the releases are
    /// delayed, so that later statements overtake them.
    async fn run_and_undo(
        &self,
        env: &SimEnv,
        txn: &mut Explicit,
        job: &Job,
        isolation: Isolation,
    ) -> Result<()> {
        if !env.has_savepoints || env.random().is_multiple_of(2) {
            return Ok(());
        }
        let (mark, first) = (txn.savepoint(), txn.begin_subtransaction());
        txn.run(self.statement(env, job.clone(), false), isolation)
            .await?;
        txn.rollback_to(mark);
        txn.release(mark, 0);
        let Some(release) = txn.release_locks(first) else {
            return Ok(());
        };
        env.emit(Effect::Count("rollbacks to a savepoint"));
        if env.random().is_multiple_of(2) {
            release.await;
        } else {
            let delay = env.think(THINK_US_MAX);
            env.spawn(Box::pin(async move {
                delay.await;
                release.await;
            }));
        }
        Ok(())
    }

    /// The transaction goes on after a lock timeout.
    async fn lock_in_order(
        &self,
        env: &SimEnv,
        manager: &Rc<TxnManager>,
        rows: &[u64],
    ) -> Result<Bytes> {
        let mut txn = manager.begin(0);
        for row in rows {
            let mut statement = self.statement(env, Job::LockInOrder(vec![*row]), false);
            let lock_wait = Duration::from_micros(env.random() % ORDERED_US_MAX);
            statement.bounds.lock_wait = env.random().is_multiple_of(2).then_some(lock_wait);
            match txn.run(statement, Isolation::ReadCommitted).await {
                Err(error) if error.sqlstate() == "55P03" => {
                    env.emit(Effect::Count("lock timeouts"))
                }
                result => drop(result?),
            }
            env.think(ORDERED_US_MAX).await;
        }
        txn.commit(&[], &bounds(env, FOR_EVER)).await?;
        Ok(Bytes::new())
    }

    async fn roll_back(&self, manager: &Rc<TxnManager>, to_ts: u64) -> Result<Bytes> {
        let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
        let plan = Rollback {
            range: Span::range(start(BACK), start(BACK + 1)),
            to_ts,
            coordinator: self.groups + 1,
            guards: Vec::new(),
        };
        Ok(encode(&[manager.roll_back(&plan, &|_| ()).await?]))
    }
}

fn bounds(env: &SimEnv, timeout: Duration) -> Bounds {
    Bounds {
        cancel: Arc::default(),
        overtime: Default::default(),
        deadline: env.now() + timeout,
        lock_wait: None,
        branch: None,
    }
}
