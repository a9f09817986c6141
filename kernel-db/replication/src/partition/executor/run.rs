//! Running a transaction of the partition's own, and what becomes of one that waits for a change.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Executor;
use super::chunks::read_on_snapshot;
use super::lease::{Asked, Leased, Pass};
use super::queueing::Patience;
use crate::partition::journal::Journal;
use crate::partition::overlay::view::{Blocked, TxnView};
use crate::partition::queues::{self, Behind, Want};
use crate::partition::replica::{Now, Output, ReplicaConfig, Request};
use crate::partition::sessions::StoredResponse;
#[cfg(feature = "injected-bugs")]
use crate::partition::waits::Parked;
use crate::txn::messages::{Requester, Span};
use kernel_base::error::{Error, Restart, Result, caught};
use kernel_base::fingerprint::Fingerprint;
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_base::transaction::{Budget, Line, Store, Transaction, TxnEnv, Wait};
use kernel_base::unsent::Unsent;
use kernel_storage::StateStore;

/// Keys and ranges that one waiting transaction may have read.
const WATCHED_MAX: usize = 1024;

/// Why nothing of a run is kept or told.
pub(super) enum Stopped {
    /// With the client's connection, or 0.
    Blocked(Blocked, i32),
    /// It waits for a change in these spans until it has waited so long, all in all.
    Waits {
        spans: Vec<Span>,
        until_us: u64,
        line: Option<Line>,
    },
}

/// A run that has ended.
pub(super) struct Finished {
    pub result: Result<Bytes>,
    /// A large reply again, without its share of `Unsent`. That share must end when the client has
    /// the reply, so a stored response cannot hold `result`.
    uncounted: Option<Bytes>,
    pub wrote: bool,
}

impl Finished {
    pub fn of(result: Result<Bytes>) -> Self {
        Self {
            result,
            uncounted: None,
            wrote: false,
        }
    }

    /// None if the request may be tried again.
    pub fn stored(&mut self, asker: Option<Fingerprint>) -> Option<StoredResponse> {
        match self.uncounted.take() {
            Some(reply) => Some(StoredResponse::of_reply(reply, asker)),
            None => StoredResponse::of(&self.result, asker),
        }
    }
}

/// What becomes of a run that has met a lock or the open batch.
fn wait_behind(blocked: Blocked, env: &TxnEnv) -> Result<Finished, Stopped> {
    if env.budget.has_set_lock_timeout() && matches!(blocked, Blocked::By { .. }) {
        // Only the gateway can end the wait, and let the function catch that.
        let error = Error::restart(Restart::TooLong, "the statement must wait at the gateway");
        return Ok(Finished::of(Err(error)));
    }
    let pid = env.context.as_ref().map_or(0, |context| context.pid);
    Err(Stopped::Blocked(blocked, pid))
}

impl<S: StateStore> Executor<S> {
    /// Runs the transaction on the overlay. On error its writes are undone, except for those of
    /// sequences. `Err`: it met what it must wait for.
    pub(super) fn run(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        txn: &dyn Transaction,
        request: &Request,
    ) -> Result<Finished, Stopped> {
        let seed = self.next_seed(config);
        let (waited_us, mut noted) = (request.waited.us, txn.may_wait());
        let mut pass = Pass::default();
        self.overlay.journal.now_ts = self.clock.last().max(now.wall_us.unsigned_abs());
        loop {
            let mut env = environment(config, now, seed, waited_us, &pass);
            let locks = (!self.locks.is_empty()).then_some(&self.locks);
            let mut view = self.overlay.begin_under(locks);
            view.can_move = txn.is_for_client();
            view.kept = pass.kept.as_deref().unwrap_or_default();
            view.notes_whole_ranges = pass.has_ranges;
            view.set_patient(Patience::of(self.queues.turn(request.id), now).0.is_some());
            if noted || pass.plain.is_some() {
                view.note_reads();
            }
            let ran = run_once(config, txn, &mut view, &mut env);
            self.steps += env.budget.used();
            if let Some(blocked) = view.blocked() {
                // Whatever it made of the error it got; nothing of this run is kept or told.
                view.rollback();
                if self.begins_keeping(env.lease.as_ref(), &mut pass) {
                    continue;
                }
                if txn.read_only()
                    && txn.is_for_client()
                    && !txn.may_wait()
                    && matches!(blocked, Blocked::By { txn, .. } if self.doubt.is_attached(txn))
                {
                    return Ok(Finished::of(Err(read_on_snapshot())));
                }
                return wait_behind(blocked, &env);
            }
            if let Some(Wait {
                until_us: Some(until_us),
                line,
                ..
            }) = env.wait
            {
                let spans = view.take_reads();
                view.rollback();
                if !noted {
                    // The first run did not note its reads. An identical second run notes them.
                    noted = true;
                    continue;
                }
                return self.wait_for(spans, until_us, line);
            }
            let asked = env.lease.and_then(|own| Some((own.asked?, own.lists)));
            if let (Some((ask, lists)), Ok(reply)) = (asked, &ran.result)
                && txn.read_only()
                && !view.wrote()
            {
                let asked = Asked {
                    ask,
                    lists,
                    spans: view.take_reads(),
                    reply: reply.clone(),
                    waited_us,
                };
                view.rollback();
                match self.leased(config, now, asked, pass)? {
                    Leased::Reply(reply, recorded) => {
                        return Ok(Finished {
                            wrote: recorded,
                            ..Finished::of(Ok(reply))
                        });
                    }
                    Leased::Again(next) => pass = next,
                }
                continue;
            }
            return Ok(finish(view, txn, ran, config.injected));
        }
    }

    fn wait_for(
        &self,
        spans: Vec<Span>,
        until_us: u64,
        line: Option<Line>,
    ) -> Result<Finished, Stopped> {
        match self.watched_too_much(&spans) {
            Some(error) => Ok(Finished::of(Err(error))),
            None => Err(Stopped::Waits {
                spans,
                until_us,
                line,
            }),
        }
    }

    pub(crate) fn journal(&mut self) -> &mut Journal {
        &mut self.overlay.journal
    }

    /// Parks a request whose run was undone.
    pub(super) fn stop(&mut self, now: Now, request: Request, stopped: Stopped) {
        match stopped {
            Stopped::Blocked(
                Blocked::By {
                    txn,
                    span,
                    mode,
                    brief,
                },
                pid,
            ) => {
                let spans = std::slice::from_ref(&span);
                self.recall_leases(txn, spans);
                let turn = self.queues.turn(request.id);
                let waited_us = turn.map_or(0, |turn| now.mono_us - turn.since_us);
                let requester = Requester {
                    pid,
                    since_us: now.wall_us.unsigned_abs().saturating_sub(waited_us),
                    ..Requester::default()
                };
                let wait = queues::Wait {
                    behind: Behind::Holder(txn),
                    want: Want::new(None, requester, mode, spans),
                    until_us: Patience::of(turn, now).0.filter(|_| brief),
                };
                self.queues.park(request, wait, now.mono_us);
            }
            Stopped::Blocked(Blocked::Batch, _) => self.batch_first(request),
            Stopped::Waits {
                spans,
                until_us,
                line,
            } => {
                self.waits
                    .park_for_change(request, spans, now.mono_us, until_us, line);
            }
        }
    }

    /// Why nobody may wait for a change in `spans`.
    pub(super) fn watched_too_much(&self, spans: &[Span]) -> Option<Error> {
        if spans.len() > WATCHED_MAX {
            return Some(reads_too_much());
        }
        (!self.waits.has_room()).then(|| {
            Error::retry(
                sqlstate::OUT_OF_MEMORY,
                "busy: wait_for_change calls on this partition already watch too many keys",
            )
            .hint("try again later, or wait for a change of fewer rows")
        })
    }

    pub(super) fn next_seed(&mut self, config: &ReplicaConfig) -> u64 {
        self.runs += 1;
        let mut run = [0; 16];
        run[..8].copy_from_slice(&self.term.to_be_bytes());
        run[8..].copy_from_slice(&self.runs.to_be_bytes());
        xxh3_64_with_seed(&run, config.seed)
    }

    /// Those who waited for what was just written run next. They run on the overlay, often in the
    /// batch of what woke them; what they are told leaves when that is committed (I4).
    #[inline]
    pub(super) fn wake(&mut self, config: &ReplicaConfig, now: Now) {
        if self.overlay.has_written() {
            self.tell_changes(config, now);
        }
        self.waits.promote(now.mono_us, &mut self.queue);
        self.overlay.watched = self.waits.watching();
    }

    fn tell_changes(&mut self, config: &ReplicaConfig, now: Now) {
        let changes = self.overlay.changes();
        if config.injected.is(InjectedBug::LostWakeUp) {
            self.waits
                .changed(changes.take(1), now.mono_us, &mut self.queue);
        } else {
            self.waits.changed(changes, now.mono_us, &mut self.queue);
        }
        self.overlay.forget_written();
        self.queue_woken_if_due();
    }

    /// All requests that are parked for a change.
    #[cfg(feature = "injected-bugs")]
    pub fn parked(&mut self) -> Vec<Parked> {
        let parked = self.waits.for_change();
        let view: &mut dyn Store = &mut self.overlay.begin();
        let mut row = |span: Span| {
            let value = view.get(&span.from, None).unwrap_or_default();
            (span.from, value)
        };
        let rows = |(id, spans): (u64, Vec<Span>)| (id, spans.into_iter().map(&mut row).collect());
        parked.into_iter().map(rows).collect()
    }

    /// Waits that end without a change.
    pub(super) fn end_parks(&mut self, now: Now, out: &mut Vec<Output>) {
        self.touch_standing_sessions(now);
        let (over, again) = self.waits.due(now.mono_us);
        self.queue.extend(over);
        self.waits.promote(now.mono_us, &mut self.queue);
        for request in again {
            self.requests -= 1;
            let (id, result) = (request.id, Err(still_waiting()));
            out.push(Output::Reply { id, result, ts: 0 });
        }
    }
}

/// What a client is to be told takes its memory here: without room it is an error, and every write is undone.
#[inline]
pub(super) fn run_once(
    config: &ReplicaConfig,
    txn: &dyn Transaction,
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Finished {
    let reply = caught(|| txn.run(store, env));
    if !txn.is_for_client() {
        return Finished::of(reply);
    }
    let large = reply
        .as_ref()
        .ok()
        .filter(|r| Unsent::counts(r.len()))
        .cloned();
    let result = config.unsent.admit(reply);
    Finished {
        uncounted: large.filter(|_| result.is_ok()),
        ..Finished::of(result)
    }
}

/// Keeps or undoes what a run wrote.
#[inline]
pub(super) fn finish<S: StateStore>(
    mut view: TxnView<'_, S>,
    txn: &dyn Transaction,
    mut ran: Finished,
    injected: Injection,
) -> Finished {
    if let Err(error) = &ran.result
        && !injected.is(InjectedBug::FailureKept)
    {
        // I5: what a transaction wrote was in memory only, and the rows of a failed one leave it.
        // I4: its error may show a sequence's value, so it waits for the entry that covers it.
        // No client sees a run that is repeated, so the next run may take the same values.
        if error.restart_reason().is_some() {
            view.rollback();
        } else if let Err(error) = view.fail() {
            return Finished::of(Err(error));
        }
    } else if ran.result.is_ok() && view.wrote() && txn.read_only() {
        view.rollback();
        let error = Error::internal("a read-only transaction has written rows");
        return Finished::of(Err(error));
    } else if let Err(error) = view.keep_sequences() {
        return Finished::of(Err(error));
    } else {
        ran.wrote = view.commit();
    }
    ran
}

fn still_waiting() -> Error {
    Error::restart(Restart::Waits, "nothing has changed yet")
        .hint("send the request again to go on waiting")
}

fn reads_too_much() -> Error {
    Error::limit_exceeded(format!(
        "the transaction reads more than {WATCHED_MAX} keys and ranges, and then waits for a change"
    ))
    .hint("read less before wait_for_change")
}

/// The environment of one run of a single-partition transaction.
#[inline]
pub(super) fn environment(
    config: &ReplicaConfig,
    now: Now,
    seed: u64,
    waited_us: u64,
    pass: &Pass,
) -> TxnEnv {
    TxnEnv {
        wall_us: now.wall_us,
        random: seed.into(),
        partition: config.partition,
        partitions: config.partitions,
        budget: Budget::new(config.run_limit_steps).with_results(config.result_bytes_max),
        wait: Some(Wait::after(waited_us)),
        lease: Some(pass.lease()),
        clock: config.clock.clone(),
        context: None,
    }
}
