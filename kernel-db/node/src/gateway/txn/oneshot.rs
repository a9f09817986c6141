//! One-shots: statements, procedures and implicit transactions that one partition alone cannot run.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, try_join_all};
use tokio::time::Instant;

use super::super::Gateway;
use super::super::order::Ticket;
use super::super::plans::system_tables;
use super::super::submit::Txn;
use super::commit::{Recorded, may_pass};
use super::drive::{Body, Job, Work, cancelled_by};
use super::holds::{Holds, Refused};
use super::known::{Known, View, cancelled};
use super::store::Buffer;
use kernel_base::error::{Class, Error, Result};
use kernel_pg_server::Outcome;
use kernel_replication::partition::{Place, decode_outcome, encode_outcome};
use kernel_replication::txn::messages::LockMode;
use kernel_replication::txn::two_phase::Ended;
use kernel_sql::Value;
use kernel_sql::transaction::{Backfill, Outcomes};

/// For one step of filling an index.
const FILL_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts after which what is read is locked as if it were to be written: two readers that both go on to write the same
/// row would meet for ever.
const ATTEMPTS_SHARED: u32 = 2;
/// No client tries a request again after so long.
const REPEATED_WITHIN: Duration = Duration::from_secs(60);

impl Gateway {
    /// Runs to its end, over as many attempts as it takes until the deadline. `home`: where it is recorded if it is numbered.
    pub(in super::super) fn one_shot(
        &self,
        home: u32,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let gateway = self.own();
        let session = txn.session;
        let (deadline, lock_wait) = (txn.deadline, txn.lock_wait);
        let harmless = Rc::clone(&txn.harmless);
        harmless.set(true);
        let job = match gateway.job(home, txn) {
            Ok(job) => job,
            Err(error) => return std::future::ready(Err(error)).boxed_local(),
        };
        let version = txn.plans.first().map_or(0, |p| p.prepared.version);
        let system = system_tables(&txn.plans);
        let may_have_moved = self.may_have_moved(txn);
        async move {
            let mut job = job;
            if !system.is_empty() {
                job.system = Some(Arc::new(gateway.gather(&system).await));
            }
            let one = OneShot {
                job,
                home,
                session,
                may_have_moved,
                version,
                deadline,
                lock_wait,
                harmless,
            };
            gateway.attempts(&one).await
        }
        .boxed_local()
    }

    fn job(&self, home: u32, txn: &Txn) -> Result<Job> {
        let mut env = self.env(Some(txn.context()));
        env.partition = home.saturating_sub(1);
        let statements: Arc<[_]> = txn.work.statements.as_slice().into();
        Ok(Job {
            scope: self.scope(&statements, &env)?,
            body: Body::Statements(statements),
            env,
            system: None,
            read_only: false,
            cancel: Arc::clone(&txn.cancel),
        })
    }

    /// A step of filling an index whose entries are in other partitions than its rows: those of `group` are read. Returns where to
    /// go on. A step that takes too long can be tried again.
    pub(in super::super) async fn fill_beside(
        &self,
        group: u32,
        step: Backfill,
    ) -> Result<Option<Bytes>> {
        let one = OneShot {
            version: step.catalog.version,
            job: Job {
                body: Body::Backfill(Arc::new(step)),
                env: self.env(None),
                system: None,
                read_only: false,
                scope: [group].into(),
                cancel: Arc::default(),
            },
            home: group,
            session: None,
            may_have_moved: false,
            deadline: Instant::now() + FILL_TIMEOUT,
            lock_wait: None,
            harmless: Rc::default(),
        };
        let outcomes =
            self.own()
                .attempts(&one)
                .await
                .map_err(|error| match error.sqlstate() == "57014" {
                    true => Error::retry(
                        "55P03",
                        "rows to be indexed are locked by other transactions",
                    ),
                    false => error,
                })?;
        let mut values = outcomes.into_iter().flat_map(|o| o.rows).flatten();
        match values.next() {
            None => Ok(None),
            Some(Value::Bytea(next)) => Ok(Some(next)),
            Some(_) => Err(Error::internal(
                "an index backfill returned an unexpected response",
            )),
        }
    }

    async fn attempts(self: &Rc<Self>, one: &OneShot) -> Result<Vec<Outcome>> {
        let mut holds = self.registry.open(self.registry.start());
        holds.lock_wait = one.lock_wait;
        let mut attempt = 0;
        let mut refused = Refused::default();
        loop {
            let error = match self.attempt_once(one, &mut holds, attempt).await {
                Ok(outcomes) => return Ok(outcomes),
                Err(Failed::Final(error)) => return Err(error),
                Err(Failed::Passing(error)) => error,
            };
            tracing::debug!(txn = ?holds.id, attempt, %error, "another attempt");
            holds = self.registry.open_again(&holds);
            attempt += 1;
            if one.is_over() {
                return Err(error);
            }
            let wait = one.lock_wait.filter(|_| error.sqlstate() == "40P01");
            refused.wait(wait).await?;
        }
    }

    async fn attempt_once(
        self: &Rc<Self>,
        one: &OneShot,
        holds: &mut Holds,
        attempt: u32,
    ) -> Result<Vec<Outcome>, Failed> {
        let mode = match attempt {
            0..ATTEMPTS_SHARED => LockMode::Share,
            _ => LockMode::Update,
        };
        let write_set_max = self.config.write_set_bytes_max as usize;
        let known = Known::new(
            View::Newest(mode),
            Arc::clone(&one.job.cancel),
            self.read_limits(),
        );
        let mut work = Work::new(Buffer::new(write_set_max), known);
        let run = tokio::select! {
            run = self.drive(holds, &mut work, &one.job, one.deadline) => run,
            () = cancelled_by(&one.job.cancel, one.deadline) => {
                one.job.cancel.store(true, Ordering::Relaxed);
                return Err(Failed::Final(cancelled()));
            }
        };
        if let Some(error) = holds.failure.take() {
            return Err(match may_pass(&error) {
                true => Failed::Passing(error),
                false => Failed::Final(error),
            });
        }
        // Not before its rows are locked: an earlier attempt is over by now, or will be refused for its schema.
        let request = one.session.filter(|_| one.may_have_moved);
        let recorded = self.recorded(request, one.deadline).await;
        if let Some(recorded) = recorded.map_err(Failed::Final)? {
            return self.repeated(&recorded).map_err(Failed::Final);
        }
        let done = match run {
            Ok(done) => done,
            // Given up, and so not recorded: another attempt may do it.
            Err(_) if one.is_over() => return Err(Failed::Final(cancelled())),
            Err(error) => return self.refused(one, error).await.map_err(Failed::Final),
        };
        let record = one.session.map(|request| Recorded {
            request,
            home: one.home,
            outcome: encode_outcome(&Ok(Outcomes::encode(&done))).unwrap_or_default(),
        });
        // Before the commit: who finds no room has changed nothing.
        let mut done: Vec<Outcome> = done.into_iter().map(Outcome::from).collect();
        Outcome::hold(&mut done, &self.peers.unsent).map_err(Failed::Final)?;
        one.harmless.set(false);
        let committed = self.commit(holds, &work, one.version, record).await;
        one.harmless
            .set(matches!(&committed, Err(e) if e.class() != Class::Unknown));
        match committed {
            Ok(Ended::Committed(_)) => Ok(done),
            Ok(Ended::Repeated(recorded)) => self.repeated(&recorded).map_err(Failed::Final),
            Err(error) if may_pass(&error) => Err(Failed::Passing(error)),
            Err(error) => Err(Failed::Final(error)),
        }
    }

    /// Where an outcome is recorded follows from where the request ran, and that from the schema (I11). True if an earlier attempt may
    /// have run elsewhere than the next one will, because the schema has changed since.
    pub(in super::super) fn may_have_moved(&self, txn: &Txn) -> bool {
        txn.may_repeat
            && self.catalog_since.get().elapsed() < REPEATED_WITHIN
            && txn.plans.iter().any(|plan| plan.prepared.writes())
    }

    /// What an earlier attempt came to, in whatever partition that ran.
    async fn recorded(
        &self,
        request: Option<(u128, u64)>,
        deadline: Instant,
    ) -> Result<Option<Bytes>> {
        let Some(request) = request else {
            return Ok(None);
        };
        let groups = self.placement.partition_groups();
        let asked = groups.map(|group| self.look_up(group, request, deadline));
        Ok(try_join_all(asked).await?.into_iter().flatten().next())
    }

    /// One attempt in `group`, unless an earlier one has run elsewhere.
    pub(in super::super) fn attempt_behind(
        &self,
        group: u32,
        txn: &Rc<Txn>,
        ticket: &Ticket,
        place: Option<Place>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let held = ticket.hold_back();
        let (gateway, txn) = (self.own(), txn.clone());
        async move {
            if let Some(recorded) = gateway.recorded(txn.session, txn.deadline).await? {
                return gateway.repeated(&recorded);
            }
            let attempt = gateway.attempt_group(group, &txn, place);
            drop(held);
            gateway.outcome(attempt).await
        }
        .boxed_local()
    }

    /// What a request is told that was executed before.
    fn repeated(&self, recorded: &Bytes) -> Result<Vec<Outcome>> {
        if recorded.is_empty() {
            let message =
                "the request was already executed, but its recorded result cannot be read";
            return Err(Error::unknown(message));
        }
        let reply = decode_outcome(recorded)?;
        Outcome::of_reply(&self.peers.unsent.arrived(reply))
    }

    /// The body failed. A numbered request is told what its first attempt came to, and this is recorded as its outcome if
    /// there was none (I11).
    async fn refused(&self, one: &OneShot, error: Error) -> Result<Vec<Outcome>> {
        let error = self.peers.unsent.told(error);
        let Some(request) = one.session.filter(|_| error.class() == Class::Request) else {
            return Err(error);
        };
        if let Some(recorded) = self.look_up(one.home, request, one.deadline).await? {
            return self.repeated(&recorded);
        }
        let failure: Result<Bytes> = Err(error.clone());
        let Some(outcome) = encode_outcome(&failure) else {
            return Err(error);
        };
        let record = Recorded {
            request,
            home: one.home,
            outcome,
        };
        let known = Known::new(
            View::Newest(LockMode::Share),
            Arc::clone(&one.job.cancel),
            self.read_limits(),
        );
        let nothing = Work::new(Buffer::new(0), known);
        let holds = self.registry.open(self.registry.start());
        match self
            .commit(&holds, &nothing, one.version, Some(record))
            .await
        {
            Ok(Ended::Repeated(recorded)) => self.repeated(&recorded),
            Ok(Ended::Committed(_)) => Err(error),
            // Whether another attempt was executed is not known: the same number tells.
            Err(failure) => Err(failure),
        }
    }
}

struct OneShot {
    job: Job,
    /// The partition that the request's number belongs to, and whose counters it uses.
    home: u32,
    session: Option<(u128, u64)>,
    may_have_moved: bool,
    version: u64,
    deadline: Instant,
    lock_wait: Option<Duration>,
    /// As `Txn::harmless`.
    harmless: Rc<Cell<bool>>,
}

impl OneShot {
    fn is_over(&self) -> bool {
        self.job.cancel.load(Ordering::Relaxed) || Instant::now() >= self.deadline
    }
}

enum Failed {
    /// Another attempt may get through.
    Passing(Error),
    Final(Error),
}
