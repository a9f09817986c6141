//! One turn of a standing call: it sends a stored response, runs, or rests.
//!
//! A run of a transaction that may write gives a result if it returns a row or writes. That result is
//! stored in the run's own entry (I11), unless the call has chosen *at most once*. A run of a read gives a result if it differs from the last.
//! Any other run is undone and takes no request id.
//!
//! Every run begins with no time waited. The timeout of `wait_for_change` therefore only makes the
//! call run again.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::lease::Pass;
use super::queueing::Patience;
use super::run::{Finished, Stopped, environment, finish, run_once};
use super::{Executor, log_full_error};
use crate::partition::batch::{Held, Rests};
use crate::partition::replica::{Now, Output, ReplicaConfig, Request};
use crate::partition::sessions::Seen;
use crate::partition::standing::{Progress, Standing, baseline};
use crate::txn::messages::Span;
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::InjectedBug;
use kernel_base::transaction::{Line, Wait};
use kernel_storage::StateStore;

/// In a larger batch, woken calls run after each request. A row that is still there when its batch
/// is full goes to the log, although a call is about to consume it.
const GATHERED_BYTES_MAX: usize = 64 << 10;

/// What a call waits for after a run.
struct Watch {
    spans: Vec<Span>,
    /// Microseconds until it runs again without a change.
    until_us: u64,
    line: Option<Line>,
}

enum Ran {
    Blocked(Stopped),
    Nothing(Watch),
    /// A new result of a read.
    Read(Bytes, Watch),
    /// A result of a transaction that may write, or any error.
    Finished(Finished),
}

impl<S: StateStore> Executor<S> {
    /// A standing call has got further credits.
    pub fn resume(&mut self, config: &ReplicaConfig, id: u64, log_full: bool) {
        let refusal = log_full.then(|| log_full_error(config.log_bytes_max));
        self.queue.extend(self.waits.standing.resume(id, refusal));
    }

    /// As `run_queue`, and also runs the standing calls that writes have woken.
    pub fn run_woken(&mut self, config: &ReplicaConfig, now: Now, out: &mut Vec<Output>) -> bool {
        let mut has_run = self.run_queue(config, now, out);
        while self.waits.standing.has_woken() {
            self.queue.extend(self.waits.standing.take_woken());
            has_run |= self.run_queue(config, now, out);
        }
        has_run
    }

    /// Queues the woken calls at once, unless they can wait for further writes of the open batch.
    pub(super) fn queue_woken_if_due(&mut self) {
        if self.waits.standing.has_woken() && self.overlay.batch_bytes() >= GATHERED_BYTES_MAX {
            self.queue.extend(self.waits.standing.take_woken());
        }
    }

    /// Keeps the sessions of idle calls from being evicted.
    pub(super) fn touch_standing_sessions(&mut self, now: Now) {
        for (session, progress) in self.waits.standing.sessions_in_use(now.mono_us) {
            self.sessions.find(session, progress.next, progress.asker);
        }
    }

    pub(super) fn stand(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        standing: Arc<Standing>,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        let id = request.id;
        let progress = match self.waits.standing.enter(id, &standing) {
            Ok(progress) => progress,
            Err(error) => return self.end_standing(id, error),
        };
        if !standing.has_credit(progress.next) {
            return self.waits.standing.rest(request);
        }
        let mut session = None;
        if standing.stores_results() {
            // An older registration may have used the id, so this comes before the baseline.
            let (key, seen) = self
                .sessions
                .find(standing.session, progress.next, progress.asker);
            match seen {
                Seen::New => session = Some(key),
                Seen::Done(stored) => {
                    let result = stored.result().map(|reply| config.unsent.arrived(reply));
                    let goes_on = self.count_result(&standing, id, &result, None);
                    self.repeat(id, result, out);
                    return self.queue.extend(goes_on.then_some(request));
                }
                Seen::Refused(error) => return self.end_standing(id, error),
            }
        }
        // The watches of a consumer stay as they are, so only a run without a result notes its reads.
        let expects_result = self.waits.standing.expects_result(id);
        if !expects_result && self.is_unchanged(id) {
            return self.waits.standing.rest(request);
        }
        let mut ran = self.run_standing(config, now, &standing, id, progress, !expects_result);
        if expects_result && matches!(ran, Ran::Nothing(_)) {
            ran = self.run_standing(config, now, &standing, id, progress, true);
        }
        match ran {
            Ran::Blocked(stopped) => self.stop(now, request, stopped),
            Ran::Nothing(watch) => self.park_standing(now, &standing, request, watch),
            Ran::Read(reply, watch) => {
                let (last, result) = (Standing::digest(&reply), Ok(reply));
                let goes_on = self.count_result(&standing, id, &result, Some(last));
                // All of them leave through the queue of reads, and so in order.
                self.hold(id, result, Rests::OverlayLate);
                if goes_on {
                    self.park_standing(now, &standing, request, watch);
                }
            }
            Ran::Finished(mut ran) => {
                let mut rests = Rests::Overlay;
                if let Some(session) = session
                    && let Some(stored) = ran.stored(progress.asker)
                {
                    self.record_outcome(session, progress.next, stored);
                    let awaited = standing.awaited.load(Ordering::Relaxed);
                    self.sessions.release(session, awaited, &mut self.batch);
                    rests = Rests::Effect;
                }
                let goes_on = self.count_result(&standing, id, &ran.result, None);
                if session.is_none() && ran.result.is_ok() {
                    self.hold_unstored(config, id, ran.result, out);
                } else {
                    self.hold(id, ran.result, rests);
                }
                if goes_on {
                    self.after_write(config, now, request);
                }
            }
        }
    }

    /// I4: the result waits for the open batch. So does one whose run has written nothing, which
    /// keeps the results in order.
    fn hold_unstored(
        &mut self,
        config: &ReplicaConfig,
        id: u64,
        result: Result<Bytes>,
        out: &mut Vec<Output>,
    ) {
        self.batch.wanted = true;
        if config.injected.is(InjectedBug::UnstoredResultEarly) {
            self.requests -= 1;
            return out.push(Output::Reply { id, result, ts: 0 });
        }
        self.batch.held.push(Held {
            id,
            result,
            rests: Rests::Effect,
            stamped: None,
        });
    }

    /// Accounts for a reply that is about to be held. Returns true if the call goes on.
    fn count_result(
        &mut self,
        standing: &Standing,
        id: u64,
        result: &Result<Bytes>,
        last: Option<u64>,
    ) -> bool {
        if result.is_err() || standing.credit_end.is_none() {
            self.waits.standing.remove(id);
            return false;
        }
        // Each reply counts as a request until it has left.
        self.requests += 1;
        self.waits.standing.advance(id, last);
        // The call gives up its turn in a lock queue, and its place in a line.
        self.queues.ran(id);
        self.waits.ran(id);
        true
    }

    /// The call runs again, behind the others, unless it has consumed all that has changed.
    fn after_write(&mut self, config: &ReplicaConfig, now: Now, request: Request) {
        self.wake(config, now);
        if self.is_unchanged(request.id) || config.injected.is(InjectedBug::StandingCallRestsEarly)
        {
            self.waits.standing.rest_after_result(request);
        } else {
            self.queue.push_back(request);
        }
    }

    fn is_unchanged(&mut self, id: u64) -> bool {
        self.waits
            .standing
            .is_unchanged(id, &mut self.overlay.begin())
    }

    fn end_standing(&mut self, id: u64, error: Error) {
        self.waits.standing.remove(id);
        self.hold(id, Err(error), Rests::Overlay);
    }

    fn park_standing(&mut self, now: Now, standing: &Standing, mut request: Request, watch: Watch) {
        let Watch {
            spans,
            until_us,
            line,
        } = watch;
        let id = request.id;
        if let Some(error) = self.watched_too_much(&spans) {
            return self.end_standing(id, error);
        }
        if line.is_some() || standing.credit_end.is_none() {
            self.waits.standing.unwatch(id);
            request.waited.us = 0;
            return self
                .waits
                .park_for_change(request, spans, now.mono_us, until_us, line);
        }
        // A read undoes no change, so a baseline would rarely save it a run.
        let rows = if standing.txn.read_only() {
            None
        } else {
            baseline(&spans, &mut self.overlay.begin())
        };
        let wake_us = now.mono_us.saturating_add(until_us);
        self.waits.standing.watch(id, spans, rows, wake_us);
        self.waits.standing.rest(request);
    }

    fn run_standing(
        &mut self,
        config: &ReplicaConfig,
        now: Now,
        standing: &Standing,
        id: u64,
        progress: Progress,
        notes_reads: bool,
    ) -> Ran {
        if standing.finishes {
            let error = Error::new(sqlstate::NO_DATA, "the standing call has finished");
            return Ran::Finished(Finished::of(Err(error)));
        }
        let (txn, seed) = (&*standing.txn, self.next_seed(config));
        let mut env = environment(config, now, seed, 0, &Pass::default());
        env.lease = None;
        self.overlay.journal.now_ts = self.clock.last().max(now.wall_us.unsigned_abs());
        let locks = (!self.locks.is_empty()).then_some(&self.locks);
        let mut view = self.overlay.begin_under(locks);
        view.can_move = txn.is_for_client();
        view.set_patient(Patience::of(self.queues.turn(id), now).0.is_some());
        if notes_reads {
            view.note_reads();
        }
        let ran = run_once(config, txn, &mut view, &mut env);
        self.steps += env.budget.used().max(1);
        if let Some(blocked) = view.blocked() {
            let pid = env.context.map_or(0, |context| context.pid);
            return Ran::Blocked(Stopped::Blocked(blocked, pid));
        }
        let Wait { until_us, line, .. } = env.wait.unwrap_or_default();
        let watch = Watch {
            spans: view.take_reads(),
            until_us: until_us.unwrap_or(u64::MAX),
            line,
        };
        match &ran.result {
            _ if until_us.is_some() => Ran::Nothing(watch),
            Ok(reply) if txn.read_only() && !view.wrote() => {
                if progress.last == Some(Standing::digest(reply)) {
                    Ran::Nothing(watch)
                } else {
                    Ran::Read(reply.clone(), watch)
                }
            }
            Ok(reply) if !view.wrote() && !(standing.has_rows)(reply) => Ran::Nothing(watch),
            _ => Ran::Finished(finish(view, txn, ran, config.injected)),
        }
    }
}
