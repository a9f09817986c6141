//! Implicit transactions that one partition cannot run alone. They are repeated until they commit
//! or time out.
//!
//! An attempt normally reads the newest rows under locks, which always makes progress. But a lock
//! on what it merely reads would make it wait for open transactions that PostgreSQL does not wait
//! for. So when it meets such a transaction it yields, and the next attempt reads a snapshot, locks
//! only rows, and has its reads validated at commit. If validation keeps failing, it waits for its
//! read locks after all, unless it uses SKIP LOCKED or NOWAIT.
//!
//! An attempt that scans many rows starts over on a snapshot too, so that it stops no writer of other
//! rows, and the partitions filter for it. At READ COMMITTED such an attempt validates nothing. All
//! others are serializable.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{LocalBoxFuture, try_join_all};

use super::commit::Recorded;
use super::drive::{Failure, Work};
use super::fetch::changed_since;
use super::holds::Holds;
use super::known::{Snapshot, View};
use super::{Body, Job, TxnManager, may_pass};
use crate::partition::encode_outcome_for;
use crate::txn::LargeCommits;
use crate::txn::messages::{Guard, LockMode, Requester};
use crate::txn::two_phase::Ended;
use kernel_base::error::{Class, Error, Restart, Result};
use kernel_base::fingerprint::Fingerprint;

/// Failed attempts on a snapshot after which the transaction waits for its read locks.
const SNAPSHOT_FAILURES_MAX: u32 = 2;
/// Rows that an attempt scans under locks before it starts over on a snapshot.
const LOCKED_SCAN_ROWS_MAX: usize = 2048;
/// Runs of a long attempt, after which the next attempt reads under locks.
const LONG_RUNS_MAX: u32 = 4;
/// Longest pause before another attempt, in microseconds.
const PAUSE_US_MAX: u64 = 16_000;

/// How the output of a body becomes a client's response.
pub trait Respond: Body {
    type Response;

    /// What is stored for a request with an id (I11).
    fn encode(&self, output: &Self::Output) -> Bytes;
    /// What is stored with that response.
    fn fingerprint(&self) -> Option<Fingerprint> {
        None
    }
    /// True if the rules of READ COMMITTED are enough for it, with one snapshot for the whole body.
    fn is_read_committed(&self) -> bool {
        false
    }
    /// Called before the commit, so that a lack of memory for the response changes nothing.
    fn admit(&self, output: Self::Output) -> Result<Self::Response>;
    /// The same for an error of the body.
    fn admit_error(&self, error: Error) -> Error {
        error
    }
}

/// Called after each run with the highest schema version that a leader has reported. It fails if the
/// body is outdated, and otherwise returns a guard for the version in which the body is valid.
pub type SchemaCheck = Box<dyn Fn(u64) -> LocalBoxFuture<'static, Result<Guard>>>;

/// An implicit transaction to run.
pub struct Implicit<B> {
    pub job: Arc<Job<B>>,
    /// Names the client's connection in lists of locks.
    pub pid: i32,
    /// The session and the request id.
    pub request: Option<(u128, u64)>,
    /// The group that stores the response to `request`.
    pub home: u32,
    /// An earlier attempt of `request` may have stored its response in another group.
    pub may_have_moved: bool,
    pub guards: Vec<Guard>,
    /// Kept true while dropping the transaction's future leaves no effect.
    pub harmless: Rc<Cell<bool>>,
}

pub enum Finished<R> {
    Ran(R),
    /// The request was executed before. This is its stored response, or empty if that is unreadable.
    Repeated(Bytes),
}

enum Failed {
    /// Another attempt may get through.
    Conflict(Error),
    Final(Error),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        let restart = error.restart_reason();
        if may_pass(&error) || matches!(restart, Some(Restart::Yielded | Restart::TooLong)) {
            Self::Conflict(error)
        } else {
            Self::Final(error)
        }
    }
}

/// What the failed attempts say about the next one.
#[derive(Default)]
struct Strategy {
    on_snapshot: bool,
    snapshot_failures: u32,
    lock_failures: u32,
    /// The body uses SKIP LOCKED or NOWAIT.
    avoids_waits: bool,
    /// An attempt has scanned too many rows under locks.
    is_long: bool,
}

impl Strategy {
    fn locking(&self) -> View {
        View::Newest {
            // Two readers that go on to write the same row would deadlock again and again.
            mode: match self.lock_failures {
                0 => LockMode::Share,
                _ => LockMode::Update,
            },
            yields: self.avoids_waits || self.snapshot_failures < SNAPSHOT_FAILURES_MAX,
        }
    }

    fn locked_scan_rows_max(&self, body: &impl Body) -> Option<usize> {
        (!self.is_long && body.pushes_down()).then_some(LOCKED_SCAN_ROWS_MAX)
    }

    fn failed(&mut self, error: &Error) {
        let is_long = error.is_restart(Restart::TooLong);
        let yielded = is_long || error.is_restart(Restart::Yielded);
        self.is_long |= is_long;
        self.snapshot_failures += u32::from(self.on_snapshot);
        self.lock_failures += u32::from(!self.on_snapshot && !yielded);
        // Range locks would not have prevented a deadlock.
        let stays = self.is_long
            && self.on_snapshot
            && self.snapshot_failures < SNAPSHOT_FAILURES_MAX
            && error.sqlstate() == sqlstate::DEADLOCK_DETECTED;
        self.on_snapshot = yielded || stays;
    }
}

impl TxnManager {
    pub async fn run_implicit<B: Respond>(
        self: &Rc<Self>,
        txn: &Implicit<B>,
    ) -> Result<Finished<B::Response>> {
        let unchecked: SchemaCheck = Box::new(|_| Box::pin(async { Ok(Guard::default()) }));
        self.run_checked(txn, &unchecked).await
    }

    pub async fn run_checked<B: Respond>(
        self: &Rc<Self>,
        txn: &Implicit<B>,
        check_schema: &SchemaCheck,
    ) -> Result<Finished<B::Response>> {
        let mut holds = self.open(Requester {
            pid: txn.pid,
            implicit: true,
            restartable: true,
            ..Requester::default()
        });
        let (mut work, mut strategy) = (self.new_work(), Strategy::default());
        loop {
            let error = match self
                .attempt(txn, check_schema, &mut holds, &mut work, &strategy)
                .await
            {
                Ok(finished) => return Ok(finished),
                Err(Failed::Final(error)) => {
                    self.return_unused(&holds, &mut work.known);
                    return Err(error);
                }
                Err(Failed::Conflict(error)) => error,
            };
            tracing::debug!(txn = ?holds.id, %error, "another attempt");
            self.reopen(&mut holds);
            if self.is_over(&txn.job.bounds) {
                return Err(Some(error)
                    .filter(may_pass)
                    .unwrap_or_else(Error::cancelled));
            }
            strategy.failed(&error);
            strategy.avoids_waits |= work.known.avoids_waits;
            // The next attempt uses the same sequence values, so that a retry leaves no gap.
            let sequences = std::mem::take(&mut work.known.sequences);
            work = self.new_work();
            work.known.sequences = sequences;
            work.is_long = strategy.is_long;
            if error.sqlstate() == sqlstate::SERIALIZATION_FAILURE {
                let failures = strategy.snapshot_failures + strategy.lock_failures;
                let most = (500 << failures.min(5)).min(PAUSE_US_MAX);
                (self.sleep(Duration::from_micros(self.env.random() % most))).await;
            }
        }
    }

    async fn attempt<B: Respond>(
        self: &Rc<Self>,
        txn: &Implicit<B>,
        check_schema: &SchemaCheck,
        holds: &mut Holds,
        work: &mut Work,
        strategy: &Strategy,
    ) -> Result<Finished<B::Response>, Failed> {
        let (job, body) = (&txn.job, &txn.job.body);
        let ran = if strategy.on_snapshot {
            Box::pin(self.drive_on_snapshot(holds, work, job)).await
        } else {
            work.known.locked_scan_rows_max = strategy.locked_scan_rows_max(body);
            self.drive(holds, work, job, strategy.locking()).await
        };
        // The body has met a row that its snapshot lacks.
        let is_stale =
            |error: &Error| strategy.on_snapshot && error.is_retry(sqlstate::SERIALIZATION_FAILURE);
        let ran = match ran {
            Ok(output) => Ok(output),
            Err(Failure::Body(error)) if is_stale(&error) => return Err(Failed::Conflict(error)),
            Err(Failure::Body(error)) => Err(error),
            Err(Failure::Fetch(error)) => return Err(error.into()),
        };
        self.return_unused(holds, &mut work.known);
        let guard = check_schema(holds.schema_version.get()).await;
        // Table locks protect the rows. The guard keeps a request from committing after a retry that
        // a later schema has sent to another home (I11).
        let guard = guard.map_err(Failed::Final)?;
        let mut guards = txn.guards.clone();
        guards.extend(
            txn.request
                .map(|_| guard)
                .filter(|guard| !guard.key.is_empty()),
        );
        // Not before its rows are locked: an earlier attempt is over by now, or will be refused.
        if let Some(request) = txn.request.filter(|_| txn.may_have_moved) {
            let stored = self
                .stored_anywhere(request, body.fingerprint(), job.bounds.end())
                .await;
            if let Some(stored) = stored.map_err(Failed::Final)? {
                return Ok(Finished::Repeated(stored));
            }
        }
        let output = match ran {
            Ok(output) => output,
            // Given up, and so not recorded: another attempt may do it.
            Err(_) if self.is_over(&job.bounds) => return Err(Failed::Final(Error::cancelled())),
            Err(error) => {
                // The error is true only if what the body has read was consistent.
                self.still_locked(holds).await?;
                let refused = self.refused(txn, error, &guards).await;
                return refused.map_err(Failed::Final);
            }
        };
        let record = txn.request.map(|request| Recorded {
            request,
            home: txn.home,
            outcome: encode_outcome_for(&Ok(body.encode(&output)), body.fingerprint())
                .unwrap_or_default(),
        });
        let response = body.admit(output).map_err(Failed::Final)?;
        txn.harmless.set(false);
        let committed = self.commit(holds, work, &guards, record, &job.bounds).await;
        txn.harmless
            .set(matches!(&committed, Err(e) if e.class() != Class::Unknown));
        Ok(match committed? {
            Ended::Committed(_) => Finished::Ran(response),
            Ended::Repeated(stored) => Finished::Repeated(stored),
        })
    }

    /// If a locked row or the result of a pushed scan has changed, it keeps its locks and runs again
    /// on a new snapshot.
    async fn drive_on_snapshot<B: Respond>(
        self: &Rc<Self>,
        holds: &mut Holds,
        work: &mut Work,
        job: &Arc<Job<B>>,
    ) -> Result<B::Output, Failure> {
        let groups: Vec<u32> = (1..=self.partitions()).collect();
        let mut locked_ranges = Vec::new();
        let mark = work.buffer.mark();
        let is_long = work.is_long;
        let runs_max = if is_long { LONG_RUNS_MAX } else { u32::MAX };
        for _ in 0..runs_max {
            let fresh = self.within(
                &job.bounds,
                self.snapshot(
                    &groups,
                    LargeCommits::Pass,
                    job.bounds.branch,
                    job.bounds.end(),
                ),
            );
            let snapshot = Snapshot {
                validated: !(is_long && job.body.is_read_committed()),
                ..fresh.await.map_err(Failure::Fetch)?
            };
            work.known.forget_reads();
            match self.drive(holds, work, job, View::Snapshot(snapshot)).await {
                Err(Failure::Fetch(error))
                    if error.is_retry(sqlstate::SERIALIZATION_FAILURE)
                        && !holds.lost.get()
                        && !work.lost => {}
                Err(failure) => return Err(failure),
                Ok(output) => {
                    // These locks are older than the snapshot.
                    for (group, range) in &locked_ranges {
                        work.known.forget_read(*group, range);
                    }
                    let scans = self.validate_scans(holds, work, &job.bounds).await;
                    let scans = scans.map_err(Failure::Fetch)?;
                    if !scans.is_outdated {
                        return Ok(output);
                    }
                    locked_ranges.extend(scans.locked);
                    work.buffer.rollback_to(mark);
                }
            }
        }
        Err(Failure::Fetch(changed_since()))
    }

    /// The response that any partition has stored for `request` (I11).
    pub fn stored_anywhere(
        &self,
        request: (u128, u64),
        asker: Option<Fingerprint>,
        deadline: std::time::Instant,
    ) -> LocalBoxFuture<'_, Result<Option<Bytes>>> {
        Box::pin(async move {
            let groups = 1..=self.partitions();
            let asked = groups.map(|group| self.look_up(group, request, asker, deadline));
            Ok(try_join_all(asked).await?.into_iter().flatten().next())
        })
    }

    /// The body has failed. A request with an id gets the response of its first execution. If there
    /// was none, this error is stored as its response (I11).
    async fn refused<B: Respond>(
        self: &Rc<Self>,
        txn: &Implicit<B>,
        error: Error,
        guards: &[Guard],
    ) -> Result<Finished<B::Response>> {
        let error = txn.job.body.admit_error(error);
        let Some(request) = txn.request.filter(|_| error.class() == Class::Request) else {
            return Err(error);
        };
        let (home, deadline) = (txn.home, txn.job.bounds.end());
        let asker = txn.job.body.fingerprint();
        if let Some(stored) = self.look_up(home, request, asker, deadline).await? {
            return Ok(Finished::Repeated(stored));
        }
        let Some(outcome) = encode_outcome_for(&Err(error.clone()), asker) else {
            return Err(error);
        };
        let record = Some(Recorded {
            request,
            home,
            outcome,
        });
        let (holds, nothing) = (self.open(Requester::default()), self.new_work());
        match self
            .commit(&holds, &nothing, guards, record, &txn.job.bounds)
            .await?
        {
            Ended::Repeated(stored) => Ok(Finished::Repeated(stored)),
            Ended::Committed(_) => Err(error),
        }
    }
}
