//! Standing calls: transactions that the leader runs again whenever what they have read changes.
//!
//! A standing call is one request with many replies. Each `Ok` is a result and uses one credit, and
//! the first `Err` ends the call. Results have consecutive request ids. Between two runs the request
//! rests here. It may also be in the executor's queue, in a lock queue or in a line, like any other.
//!
//! A call keeps its watches while it runs. It also keeps a **baseline**: the rows that its last empty
//! run found. If every key that was written since is back at its baseline, another run would find
//! the same, so the call rests without one. A consumer therefore runs once for each result: the row
//! that woke it is gone again.
//!
//! A write only marks a call as woken. The executor runs it when the batch is about to close, so one
//! run serves all writes of that batch.
//!
//! Nothing here is replicated. A new leader knows no standing call (I6), and the client registers it
//! again with its first missing id.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use foldhash::fast::FixedState;
use xxhash_rust::xxh3::xxh3_64;

use super::replica::Request;
use super::watches::{Change, Watches};
use crate::txn::messages::Span;
use kernel_base::error::{Error, Result};
use kernel_base::fingerprint::Fingerprint;
use kernel_base::transaction::{Scan, Store, Transaction};

/// Standing calls of one partition. It is half of the default `sessions_max`.
const CALLS_MAX: usize = 2048;
/// A call that has read more than this has no baseline, and runs after every write.
const BASELINE_ROWS_MAX: usize = 16;
const BASELINE_BYTES_MAX: usize = 16 << 10;
/// After more writes than this, a run costs less than the comparison with the baseline.
const WRITTEN_MAX: usize = 16;
/// How often the sessions of the calls are marked as used, in microseconds.
const TOUCH_EVERY_US: u64 = 1_000_000;

/// What a client registers.
pub struct Standing {
    pub txn: Arc<dyn Transaction>,
    /// Whether a reply of `txn` holds a row.
    pub has_rows: fn(&[u8]) -> bool,
    /// If `txn` may write, its results are stored in this session (I11).
    pub session: u128,
    /// The request id of the first result.
    pub first: u64,
    /// The first request id that has no credit. It only grows, and `Input::Resume` follows each
    /// change. `None`: the first result also ends the call, as a gateway on another node needs it.
    pub credit_end: Option<Arc<AtomicU64>>,
    /// The client has confirmed the results with lower ids. The next result releases their stored
    /// responses.
    pub awaited: Arc<AtomicU64>,
    /// The [`Standing::digest`] of the result that the client of a read has already.
    pub last: Option<u64>,
    /// The call sends its stored responses, and then stores an error under the next id. That error
    /// also ends every older registration of the session.
    pub finishes: bool,
    /// The results are not stored, so a lost connection or leader loses those that are under way.
    pub at_most_once: bool,
}

impl Standing {
    pub(super) fn stores_results(&self) -> bool {
        !self.at_most_once && !self.txn.read_only()
    }

    pub fn digest(reply: &[u8]) -> u64 {
        xxh3_64(reply)
    }

    pub(super) fn has_credit(&self, number: u64) -> bool {
        let end = self.credit_end.as_ref();
        end.is_none_or(|end| number < end.load(Ordering::Acquire))
    }
}

/// How far a call has come.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    /// The request id of the next result.
    pub next: u64,
    pub last: Option<u64>,
    pub asker: Option<Fingerprint>,
}

struct Call {
    /// Only the request holds it, so it is gone however that has ended.
    standing: Weak<Standing>,
    resting: Option<Request>,
    progress: Progress,
    /// The count of results of all calls at its last one.
    served: u64,
    spans: Vec<Span>,
    baseline: Option<Vec<(Bytes, Bytes)>>,
    /// The watched keys that were written since the baseline.
    written: Vec<Bytes>,
    is_woken: bool,
    /// It must run, whatever the rows are.
    is_stale: bool,
    /// Its last turn gave a result, and restored the baseline.
    has_consumed: bool,
    /// When it becomes stale without a write.
    wake_us: u64,
    refusal: Option<Error>,
}

/// The standing calls of one leader, by the id of their request.
#[derive(Default)]
pub(super) struct StandingCalls {
    /// The fixed seed makes the simulator's runs repeatable.
    calls: HashMap<u64, Call, FixedState>,
    watches: Watches,
    /// `served` and the id of each resting call that a write has woken.
    woken: Vec<(u64, u64)>,
    results: u64,
    touched_us: u64,
}

impl StandingCalls {
    pub fn watches(&self) -> &Watches {
        &self.watches
    }

    /// Begins a call's turn, and registers the call if it is new. An error ends it.
    pub fn enter(&mut self, id: u64, standing: &Arc<Standing>) -> Result<Progress> {
        if let Some(call) = self.calls.get_mut(&id) {
            return call.refusal.take().map_or(Ok(call.progress), Err);
        }
        if self.calls.len() >= CALLS_MAX {
            let message = format!("a partition may have {CALLS_MAX} standing calls");
            return Err(
                Error::retry(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message)
                    .hint("UNWATCH those that are not needed"),
            );
        }
        let progress = Progress {
            next: standing.first,
            last: standing.last,
            asker: standing.txn.fingerprint(),
        };
        let call = Call {
            standing: Arc::downgrade(standing),
            resting: None,
            progress,
            served: 0,
            spans: Vec::new(),
            baseline: None,
            written: Vec::new(),
            is_woken: false,
            is_stale: true,
            has_consumed: false,
            wake_us: u64::MAX,
            refusal: None,
        };
        self.calls.insert(id, call);
        Ok(progress)
    }

    pub fn remove(&mut self, id: u64) {
        self.unwatch(id);
        if self.calls.remove(&id).is_some_and(|call| call.is_woken) {
            self.woken.retain(|(_, woken)| *woken != id);
        }
    }

    /// The call has sent a result.
    pub fn advance(&mut self, id: u64, last: Option<u64>) {
        self.results += 1;
        if let Some(call) = self.calls.get_mut(&id) {
            call.progress.next += 1;
            call.progress.last = last;
            call.served = self.results;
        }
    }

    /// Holds the request until a write, a credit or its timer wakes it.
    pub fn rest(&mut self, mut request: Request) {
        request.waited.parked = true;
        if let Some(call) = self.calls.get_mut(&request.id) {
            call.resting = Some(request);
        }
    }

    /// As `rest`, for a call whose result has consumed all that had changed.
    pub fn rest_after_result(&mut self, mut request: Request) {
        request.waited.parked = true;
        if let Some(call) = self.calls.get_mut(&request.id) {
            call.resting = Some(request);
            call.has_consumed = true;
        }
    }

    /// True if a write has woken a consumer, as one did before its last result.
    pub fn expects_result(&mut self, id: u64) -> bool {
        let call = self.calls.get_mut(&id).filter(|c| !c.written.is_empty());
        call.is_some_and(|call| std::mem::take(&mut call.has_consumed))
    }

    /// Takes the request of a call that rests. With `refusal` the call ends at its next turn.
    pub fn resume(&mut self, id: u64, refusal: Option<Error>) -> Option<Request> {
        let call = self.calls.get_mut(&id)?;
        if call.standing.upgrade().is_some_and(|s| !s.txn.read_only()) {
            call.refusal = refusal;
        }
        call.resting.take()
    }

    /// The call has nothing new until `spans` change, or until `wake_us`.
    pub fn watch(
        &mut self,
        id: u64,
        spans: Vec<Span>,
        baseline: Option<Vec<(Bytes, Bytes)>>,
        wake_us: u64,
    ) {
        let Some(call) = self.calls.get_mut(&id) else {
            return;
        };
        if call.spans != spans {
            for span in &call.spans {
                self.watches.forget(id, span);
            }
            for span in &spans {
                self.watches.watch(id, span);
            }
            call.spans = spans;
        }
        call.written.clear();
        (call.baseline, call.is_stale, call.wake_us) = (baseline, false, wake_us);
    }

    /// The call waits elsewhere, and must run when it returns.
    pub fn unwatch(&mut self, id: u64) {
        self.watch(id, Vec::new(), None, u64::MAX);
        if let Some(call) = self.calls.get_mut(&id) {
            call.is_stale = true;
        }
    }

    /// True if a run would read what the call's last empty run has read.
    pub fn is_unchanged(&mut self, id: u64, store: &mut impl Store) -> bool {
        let Some(call) = self.calls.get_mut(&id).filter(|call| !call.is_stale) else {
            return false;
        };
        let baseline = call.baseline.as_deref().unwrap_or_default();
        let is_unchanged = call.written.iter().all(|key| {
            let before = baseline.iter().find(|(own, _)| own == key);
            let now = store.get(key, None);
            now.is_ok_and(|now| now.as_ref() == before.map(|(_, value)| value))
        });
        if is_unchanged {
            call.written.clear();
        }
        is_unchanged
    }

    /// Notes a write, and marks the resting calls that it wakes.
    #[inline]
    pub fn changed(&mut self, change: Change<'_>) {
        self.watches.for_each_watcher(change, |id| {
            if let Some(call) = self.calls.get_mut(&id) {
                call.note(change);
                if call.resting.is_some() && !std::mem::replace(&mut call.is_woken, true) {
                    self.woken.push((call.served, id));
                }
            }
        });
    }

    pub fn has_woken(&self) -> bool {
        !self.woken.is_empty()
    }

    /// Takes the requests of the woken calls. The longest unserved comes first.
    pub fn take_woken(&mut self) -> impl Iterator<Item = Request> {
        self.woken.sort_unstable();
        self.woken.drain(..).filter_map(|(_, id)| {
            let call = self.calls.get_mut(&id)?;
            call.is_woken = false;
            call.resting.take()
        })
    }

    /// Returns the requests whose timers have run out. Forgets the calls that ended elsewhere.
    pub fn due(&mut self, now_us: u64) -> Vec<Request> {
        let (mut due, mut ended) = (Vec::new(), Vec::new());
        for (id, call) in &mut self.calls {
            if call.standing.strong_count() == 0 {
                ended.push(*id);
            } else if call.wake_us <= now_us {
                (call.is_stale, call.wake_us) = (true, u64::MAX);
                due.extend(call.resting.take());
            }
        }
        ended.into_iter().for_each(|id| self.remove(id));
        due.sort_unstable_by_key(|request| request.id);
        due
    }

    /// Ends the resting calls that `which` selects, and returns their requests.
    pub fn take(&mut self, which: impl Fn(&Request) -> bool) -> Vec<Request> {
        let chosen = |call: &mut Call| call.resting.take_if(|request| which(request));
        let taken: Vec<Request> = self.calls.values_mut().filter_map(chosen).collect();
        taken.iter().for_each(|request| self.remove(request.id));
        taken
    }

    /// Once a second, the sessions that hold responses of these calls.
    pub fn sessions_in_use(&mut self, now_us: u64) -> Vec<(u128, Progress)> {
        if now_us < self.touched_us + TOUCH_EVERY_US {
            return Vec::new();
        }
        self.touched_us = now_us;
        let session = |call: &Call| {
            let standing = call.standing.upgrade()?;
            let is_stored = standing.stores_results() && call.progress.next > 1;
            is_stored.then_some((standing.session, call.progress))
        };
        self.calls.values().filter_map(session).collect()
    }
}

impl Call {
    fn note(&mut self, change: Change<'_>) {
        match change {
            _ if self.is_stale => {}
            Change::Key(key) if self.written.contains(key) => {}
            Change::Key(key) if self.baseline.is_some() && self.written.len() < WRITTEN_MAX => {
                self.written.push(key.clone());
            }
            _ => self.is_stale = true,
        }
    }
}

/// The rows in `spans`, unless they are many or cannot be read.
pub(super) fn baseline(spans: &[Span], store: &mut impl Store) -> Option<Vec<(Bytes, Bytes)>> {
    if spans.len() > BASELINE_ROWS_MAX {
        return None;
    }
    let mut rows = Vec::new();
    for span in spans {
        if span.is_key() {
            let value = store.get(&span.from, None).ok()?;
            rows.extend(value.map(|value| (span.from.clone(), value)));
        } else {
            let scan = Scan {
                from: &span.from,
                to: &span.to,
                reverse: false,
                limit: BASELINE_ROWS_MAX + 1,
                slot: None,
            };
            store.scan(scan, &mut rows).ok()?;
        }
    }
    let bytes: usize = rows.iter().map(|(k, v)| k.len() + v.len()).sum();
    // Copies, because a row may share a large buffer with others.
    let copy = |(k, v): &(Bytes, Bytes)| (Bytes::copy_from_slice(k), Bytes::copy_from_slice(v));
    (rows.len() <= BASELINE_ROWS_MAX && bytes <= BASELINE_BYTES_MAX)
        .then(|| rows.iter().map(copy).collect())
}
