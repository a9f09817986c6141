//! The shares of the roles in one event loop.
//!
//! An event loop cannot interrupt a request. Serving roles in turn would thus give a role with
//! calls of 10 µs one call for each 5 ms request of another. So the loop times each piece of work,
//! and calls a role *heavy* if its pieces are long on average. After a piece of a heavy role, all
//! heavy roles pause for as long as that piece took. The pause ends early when the other roles fall
//! silent, so a role that is alone never waits. Between pauses, a heavy role that is not alone runs one
//! connection each time that the loop looks at its sockets.
//!
//! While one role has a busy loop to itself, the loop times only a sample of its pieces.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::processors;

const HEAVY_MEAN_US: u64 = 120;
/// A piece counts as no longer, because Linux may have preempted the loop.
const SAMPLE_US_MAX: u64 = 1500;
/// The mean is over about so many pieces.
const SAMPLES: u64 = 64;
/// A role that has not been served for so long is silent.
const SILENCE: Duration = Duration::from_millis(4);
/// A role is alone if no other has been served for so long.
const SOLITUDE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// A role with so many pieces in one report's time keeps the loop busy.
const BUSY_PIECES_MIN: u32 = 40;
/// The pieces between two samples. With the sample they are a prime number, because kinds of work
/// alternate.
const UNTIMED_PIECES: u32 = 16;
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
const ROLES_MAX: usize = 4096;
/// A connection yields after working for so long.
const POLL_MAX: Duration = Duration::from_millis(5);
const TIMER_STEP: Duration = Duration::from_millis(1);

thread_local! {
    static SHARES: RefCell<Shares> = RefCell::new(Shares::new(Instant::now()));
}

struct Shares {
    roles: BTreeMap<u32, Load>,
    /// The last role that was served and is not heavy, and when.
    light: Option<(u32, Instant)>,
    last_role: Option<u32>,
    /// The number of the next pieces of `last_role` that need no timing.
    untimed: u32,
    /// No role is alone until then.
    contest_end: Instant,
    heavy_end: Instant,
    pause_end: Instant,
    /// When the connection that is being polled began its first message.
    poll_start: Option<Instant>,
}

#[derive(Default)]
struct Load {
    /// The mean length of its pieces, times [`SAMPLES`].
    weight_us: u64,
    pieces: u32,
    reported: Option<Instant>,
    is_busy: bool,
    /// Its waiting connections, in their order.
    line: Rc<tokio::sync::Mutex<()>>,
}

impl Load {
    fn is_heavy(&self) -> bool {
        self.weight_us > HEAVY_MEAN_US * SAMPLES
    }
}

impl Shares {
    fn new(now: Instant) -> Self {
        Self {
            roles: BTreeMap::new(),
            light: None,
            last_role: None,
            untimed: 0,
            contest_end: now,
            heavy_end: now,
            pause_end: now,
            poll_start: None,
        }
    }

    fn charge(&mut self, role: u32, since: Instant, now: Instant) {
        if self.roles.len() > ROLES_MAX {
            self.roles.clear();
        }
        if self
            .last_role
            .replace(role)
            .is_some_and(|last| last != role)
        {
            self.contest_end = now + SOLITUDE;
        }
        let load = self.roles.entry(role).or_default();
        let sample_us = ((now - since).as_micros() as u64).min(SAMPLE_US_MAX);
        load.weight_us = load.weight_us - load.weight_us / SAMPLES + sample_us;
        load.pieces += 1;
        if load
            .reported
            .is_none_or(|last| now - last >= REPORT_INTERVAL)
        {
            load.is_busy = load.pieces >= BUSY_PIECES_MIN;
            processors::note_calls(role, load.is_busy, now);
            (load.pieces, load.reported) = (0, Some(now));
        }
        let is_alone = load.is_busy && now >= self.contest_end;
        self.untimed = u32::from(is_alone) * UNTIMED_PIECES;
        load.pieces += self.untimed;
        if !load.is_heavy() {
            self.light = Some((role, now));
            return;
        }
        // A piece may contain another.
        let since = since.max(self.heavy_end);
        if self
            .light
            .is_some_and(|(other, at)| other != role && since - at < SILENCE)
        {
            let owed = (self.pause_end - since) + (now - since);
            self.pause_end = now + owed.min(PAUSE_MAX);
        }
        self.heavy_end = now;
    }

    fn is_paused(&self, role: u32, now: Instant) -> bool {
        now < self.pause_end
            && self
                .light
                .is_some_and(|(_, at)| now - at.max(self.heavy_end) < SILENCE)
            && self.roles.get(&role).is_some_and(Load::is_heavy)
    }
}

/// Reports that this loop has worked for `role` from `since` until now.
pub fn charge(role: u32, since: Instant) {
    SHARES.with_borrow_mut(|shares| shares.charge(role, since, Instant::now()));
}

/// False if the role's next piece of work needs no [`charge`]. The role is not paused then.
#[inline]
pub fn times_next(role: u32) -> bool {
    SHARES.with_borrow_mut(|shares| {
        let is_untimed = shares.untimed > 0 && shares.last_role == Some(role);
        shares.untimed -= u32::from(is_untimed);
        !is_untimed
    })
}

/// Ends one poll of a connection. `since` is its start, if it was timed.
pub fn charge_poll(role: u32, since: Option<Instant>) {
    SHARES.with_borrow_mut(|shares| shares.poll_start = None);
    if let Some(since) = since {
        charge(role, since);
    }
}

/// True if the role's requests must wait.
pub fn is_paused(role: u32, now: Instant) -> bool {
    SHARES.with_borrow(|shares| shares.is_paused(role, now))
}

/// See [`kernel_pg_server::Backend::turn`].
pub fn turn(role: u32, bytes: usize) -> Option<LocalBoxFuture<'static, ()>> {
    let now = Instant::now();
    SHARES.with_borrow_mut(|shares| {
        let must_queue = shares.poll_start.is_none()
            && now < shares.contest_end
            && shares.roles.get(&role).is_some_and(Load::is_heavy);
        let is_overdue = now - *shares.poll_start.get_or_insert(now) > POLL_MAX;
        if !must_queue
            && !is_overdue
            && bytes <= kernel_pg_server::COPIED_BYTES_MAX
            && !shares.is_paused(role, now)
        {
            return None;
        }
        let line = Rc::clone(&shares.roles.entry(role).or_default().line);
        let wait = async move {
            let _first = line.lock().await;
            tokio::task::yield_now().await;
            // Requests at the partitions may start one pause after another.
            let end = SHARES.with_borrow(|shares| shares.pause_end);
            while Instant::now() < end && is_paused(role, Instant::now()) {
                tokio::time::sleep(TIMER_STEP).await;
            }
            SHARES.with_borrow_mut(|shares| shares.poll_start = Some(Instant::now()));
        };
        Some(wait.boxed_local())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The percentage of one second that a role with requests of 5 ms gets. Another role makes
    /// calls of 20 µs, with gaps of `gap_us`.
    fn heavy_percent(gap_us: u64) -> u64 {
        let start = Instant::now();
        let at = |us| start + Duration::from_micros(us);
        let (mut shares, mut now, mut next_call, mut heavy_us) = (Shares::new(start), 0, 0, 0);
        while now < 1_000_000 {
            if now >= next_call {
                shares.charge(2, at(now), at(now + 20));
                next_call = now + gap_us;
            }
            now += 20;
            if !shares.is_paused(1, at(now)) {
                shares.charge(1, at(now), at(now + 5000));
                (now, heavy_us) = (now + 5000, heavy_us + 5000);
            }
            assert!(!shares.is_paused(2, at(now)));
        }
        heavy_us * 100 / now
    }

    #[test]
    fn a_heavy_role_gets_half_of_a_contested_loop_and_all_of_a_quiet_one() {
        assert!((48..=53).contains(&heavy_percent(50)));
        assert!(heavy_percent(200_000) >= 97);
    }
}
