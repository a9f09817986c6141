//! Requests that wait outside of the executor: for the owner of a lock that they met, or for a change of rows that they
//! have read. They are run again from the start. Others go on.
//!
//! What holds: those that one event wakes run in the order in which they came; nothing of a waiting request is proposed;
//! all of them are counted among the leader's requests, whose number is bounded (`queue_max`, and `Task::ends_waits` past it).

use std::collections::{BTreeMap, BTreeSet};

use super::replica::Request;
use super::watches::Watches;
use crate::txn::messages::{LockMode, Span, TxnId};

/// A request of another node's client waits here for a change for so many microseconds at most; then its gateway sends it
/// again, if that client is still there. Long beside a round trip, short beside what a person does next.
const PARKED_US_MAX: u64 = 250_000;
/// Memory for what all those who wait for a change have read.
const WATCHED_BYTES_MAX: usize = 64 << 20;

/// A lock that is waited for.
pub struct Want {
    pub txn: TxnId,
    pub spans: Vec<Span>,
    pub mode: LockMode,
    /// It holds no lock anywhere, and so waits for anybody.
    pub patient: bool,
    /// When the transaction was last heard of, on the monotonic clock.
    pub heard_us: u64,
}

impl Want {
    fn conflicts(&self, other: &Self) -> bool {
        let meets = |span: &Span| other.spans.iter().any(|wanted| wanted.overlaps(span));
        self.txn != other.txn && self.mode.conflicts(other.mode) && self.spans.iter().any(meets)
    }
}

/// A request that is parked for a change, and what rows that it has read by key hold now.
#[cfg(feature = "injected-bugs")]
pub type Parked = (u64, Vec<(bytes::Bytes, Option<bytes::Bytes>)>);

/// Waits for whoever holds a lock in its way.
struct Behind {
    on: TxnId,
    request: Request,
    want: Option<Want>,
}

/// Waits for a change.
struct Watching {
    request: Request,
    /// What the request has read.
    spans: Vec<Span>,
    since_us: u64,
    /// The request is over when it has waited so long, all in all.
    until_us: u64,
}

/// By arrival. Each end of a transaction looks for those behind its locks, and must not meet thousands who wait for a change.
#[derive(Default)]
pub struct Waits {
    behind: BTreeMap<u64, Behind>,
    watching: BTreeMap<u64, Watching>,
    watches: Watches,
    arrivals: u64,
}

impl Waits {
    /// `on` holds a lock in the request's way.
    pub fn park(&mut self, on: TxnId, request: Request, want: Option<Want>) {
        self.arrivals += 1;
        let behind = Behind { on, request, want };
        self.behind.insert(self.arrivals, behind);
    }

    /// False if those who wait for a change watch too much for another one.
    pub fn has_room(&self) -> bool {
        self.watches.bytes() < WATCHED_BYTES_MAX
    }

    /// The request waits for a change in `spans` until it has waited for `until_us`.
    pub fn park_for_change(
        &mut self,
        mut request: Request,
        spans: Vec<Span>,
        now_us: u64,
        until_us: u64,
    ) {
        request.waited.parked = true;
        self.arrivals += 1;
        for span in &spans {
            self.watches.watch(self.arrivals, span);
        }
        let watching = Watching {
            request,
            spans,
            since_us: now_us,
            until_us,
        };
        self.watching.insert(self.arrivals, watching);
    }

    /// True if anybody waits for a change.
    pub fn watching(&self) -> bool {
        !self.watches.is_empty()
    }

    /// `written` was written: who waited for it, in order.
    pub fn changed(&mut self, written: &[Span], now_us: u64) -> Vec<Request> {
        let mut woken = BTreeSet::new();
        for span in written {
            self.watches.met(span, &mut woken);
        }
        let woken = woken.into_iter().filter_map(|n| self.stop_watching(n));
        woken.map(|w| w.waited_until(now_us).0).collect()
    }

    /// The requests that wait for a change, and the keys that they have read.
    #[cfg(feature = "injected-bugs")]
    pub fn for_change(&self) -> Vec<(u64, Vec<Span>)> {
        let keys = |watching: &Watching| {
            let keys = watching.spans.iter().filter(|span| span.is_key());
            (watching.request.id, keys.cloned().collect())
        };
        self.watching.values().map(keys).collect()
    }

    /// Those whose wait for a change is over, and those who have to ask for it again.
    pub fn due(&mut self, now_us: u64) -> (Vec<Request>, Vec<Request>) {
        let is_due = |watching: &Watching| {
            let waited = &watching.request.waited;
            let left = watching.until_us.saturating_sub(waited.us);
            let left = match waited.gone {
                Some(_) => left,
                None => left.min(PARKED_US_MAX),
            };
            now_us.saturating_sub(watching.since_us) >= left
        };
        let due = numbers(&self.watching, is_due);
        let (mut over, mut again) = (Vec::new(), Vec::new());
        for watching in due.into_iter().filter_map(|n| self.stop_watching(n)) {
            match watching.waited_until(now_us) {
                (request, true) => over.push(request),
                (request, false) => again.push(request),
            }
        }
        (over, again)
    }

    /// `txn` holds nothing any more: who waited for it, in order. But those who would only meet the oldest of them wait for that one
    /// now: a wait for somebody who holds nothing yet is always for an older one, so no circle closes.
    ///
    /// If all waiters for a contended row ran again, all but one would only block again.
    pub fn freed(&mut self, txn: TxnId) -> Vec<Request> {
        let freed = numbers(&self.behind, |behind| behind.on == txn);
        let wanted = |number: &u64| self.behind.get(number)?.want.as_ref();
        let oldest = freed.iter().filter_map(wanted).min_by_key(|want| want.txn);
        let follows = |number: &u64| {
            let pair = wanted(number).zip(oldest);
            pair.is_some_and(|(want, oldest)| want.patient && want.conflicts(oldest))
        };
        let (followers, woken): (Vec<u64>, Vec<u64>) = freed.iter().partition(|n| follows(n));
        if let Some(oldest) = oldest.map(|want| want.txn) {
            for number in followers {
                if let Some(behind) = self.behind.get_mut(&number) {
                    behind.on = oldest;
                }
            }
        }
        let woken = woken.into_iter().filter_map(|n| self.behind.remove(&n));
        woken.map(|behind| behind.request).collect()
    }

    /// Those who wait for somebody who neither `holds` a lock nor waits for one: he was given up on his way to it.
    pub fn for_nobody(&mut self, holds: impl Fn(TxnId) -> bool) -> Vec<Request> {
        let wants = self.behind.values().filter_map(|b| b.want.as_ref());
        let waiting: BTreeSet<TxnId> = wants.map(|want| want.txn).collect();
        self.take_behind(|behind| !holds(behind.on) && !waiting.contains(&behind.on))
    }

    /// Waits of `txn` itself.
    pub fn of(&mut self, txn: TxnId) -> Vec<Request> {
        self.take_behind(|behind| behind.want.as_ref().is_some_and(|want| want.txn == txn))
    }

    /// `txn` lives. False if it does not wait here.
    pub fn keep_alive(&mut self, txn: TxnId, now_us: u64) -> bool {
        let mut waits = false;
        let wants = self.behind.values_mut().filter_map(|b| b.want.as_mut());
        for want in wants.filter(|want| want.txn == txn) {
            want.heard_us = want.heard_us.max(now_us);
            waits = true;
        }
        waits
    }

    /// Those who want a lock and were silent since `before_us`: each would get it for nothing, and keep it for a lease.
    pub fn silent(&mut self, before_us: u64) -> Vec<Request> {
        self.take_behind(|behind| {
            let want = behind.want.as_ref();
            want.is_some_and(|want| want.heard_us < before_us)
        })
    }

    /// Those whose client has given up.
    pub fn cancelled(&mut self) -> Vec<Request> {
        self.take(Request::has_nobody)
    }

    pub fn all(&mut self) -> Vec<Request> {
        self.take(|_| true)
    }

    /// Whom a transaction older than `txn` waits for, if it waits for a lock that this one would be in the way of: it goes
    /// first.
    pub fn older_wants(&self, txn: TxnId, spans: &[Span], mode: LockMode) -> Option<TxnId> {
        let wants = |behind: &&Behind| {
            let older = |want: &&Want| want.txn < txn && want.mode.conflicts(mode);
            behind.want.as_ref().filter(older).is_some_and(|want| {
                let meets = |span: &Span| want.spans.iter().any(|wanted| wanted.overlaps(span));
                spans.iter().any(meets)
            })
        };
        self.behind.values().find(wants).map(|behind| behind.on)
    }

    fn take_behind(&mut self, which: impl Fn(&Behind) -> bool) -> Vec<Request> {
        let taken = numbers(&self.behind, which).into_iter();
        let taken = taken.filter_map(|n| self.behind.remove(&n));
        taken.map(|behind| behind.request).collect()
    }

    /// Of all, in order.
    fn take(&mut self, which: impl Fn(&Request) -> bool) -> Vec<Request> {
        let mut chosen = numbers(&self.behind, |behind| which(&behind.request));
        chosen.extend(numbers(&self.watching, |w| which(&w.request)));
        chosen.sort_unstable();
        let taken = chosen.into_iter().filter_map(|n| {
            let behind = self.behind.remove(&n).map(|behind| behind.request);
            behind.or_else(|| self.stop_watching(n).map(|w| w.request))
        });
        taken.collect()
    }

    fn stop_watching(&mut self, number: u64) -> Option<Watching> {
        let watching = self.watching.remove(&number)?;
        for span in &watching.spans {
            self.watches.forget(number, span);
        }
        Some(watching)
    }
}

fn numbers<T>(waiting: &BTreeMap<u64, T>, which: impl Fn(&T) -> bool) -> Vec<u64> {
    let chosen = |(number, waiting): (&u64, &T)| which(waiting).then_some(*number);
    waiting.iter().filter_map(chosen).collect()
}

impl Watching {
    /// The request, with its wait added, and whether that is over.
    fn waited_until(self, now_us: u64) -> (Request, bool) {
        let mut request = self.request;
        request.waited.us += now_us.saturating_sub(self.since_us);
        let over = request.waited.us >= self.until_us;
        (request, over)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::*;
    use crate::partition::Waited;
    use crate::partition::replica::Task;
    use crate::txn::messages::{KeepAlive, Work};

    fn txn(start: u64) -> TxnId {
        TxnId {
            start,
            node: 1,
            number: 0,
        }
    }

    fn request(id: u64) -> Request {
        Request {
            id,
            task: Task::Txn(Arc::new(Work::KeepAlive(KeepAlive::default()))),
            session: None,
            seen: 0,
            cancel: None,
            waited: Waited::default(),
            place: None,
        }
    }

    fn park(waits: &mut Waits, on: u64, start: u64, key: &'static str, patient: bool) {
        let want = Want {
            txn: txn(start),
            spans: vec![Span::key(Bytes::from_static(key.as_bytes()))],
            mode: LockMode::Update,
            patient,
            heard_us: 0,
        };
        waits.park(txn(on), request(start), Some(want));
    }

    fn ids(requests: Vec<Request>) -> Vec<u64> {
        requests.iter().map(|request| request.id).collect()
    }

    #[test]
    fn the_oldest_goes_first_and_others_wait_for_it() {
        let mut waits = Waits::default();
        park(&mut waits, 1, 5, "a", true);
        park(&mut waits, 1, 3, "a", true);
        park(&mut waits, 1, 4, "a", false);
        park(&mut waits, 1, 6, "b", true);
        park(&mut waits, 1, 7, "a", true);
        // Who holds locks elsewhere is to be refused, and `b` is another row.
        assert_eq!(ids(waits.freed(txn(1))), [3, 4, 6]);
        // It got its lock, and ends.
        assert!(waits.for_nobody(|holder| holder == txn(3)).is_empty());
        assert_eq!(ids(waits.freed(txn(3))), [5]);
        // This one was given up before it had one.
        assert_eq!(ids(waits.for_nobody(|_| false)), [7]);
    }

    #[test]
    fn who_waits_for_a_change_stands_apart_and_in_one_order_with_the_others() {
        let mut waits = Waits::default();
        let spans = vec![Span::key(Bytes::from_static(b"a"))];
        park(&mut waits, 1, 5, "a", true);
        waits.park_for_change(request(4), spans.clone(), 0, 1_000);
        park(&mut waits, 1, 3, "a", true);
        waits.park_for_change(request(2), spans.clone(), 0, 1_000);
        assert_eq!((waits.behind.len(), waits.watching.len()), (2, 2));
        assert_eq!(ids(waits.all()), [5, 4, 3, 2]);
        assert!(!waits.watching() && waits.changed(&spans, 0).is_empty());
    }
}
