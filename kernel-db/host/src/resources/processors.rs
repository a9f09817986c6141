//! Turns at the processors for the threads of long statements.
//!
//! Linux shares processors among threads, so a role with 64 queries would get 64 shares. A thread
//! therefore needs a turn for each [`TURN`] of processor time.
//! Only a few turns run at once, and the roles get them in rotation. Half of the processors stay
//! free while another role keeps an event loop busy.
//!
//! A turn expires by itself. A thread that waits for a lock or a client therefore holds up no other.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex};
use std::thread::{self, Thread, ThreadId};
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use super::{RoundRobin, lock};

/// The processor time that a statement gets without a turn.
const FREE: Duration = Duration::from_millis(1);
const TURN: Duration = Duration::from_millis(8);
const TURN_EXPIRY: Duration = Duration::from_millis(24);
/// How long a role counts as active, or as busy.
const ACTIVE: Duration = Duration::from_millis(300);
const CANCEL_POLL: Duration = Duration::from_millis(200);

static PROCESSORS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));
static TURNS: Mutex<Turns> = Mutex::new(Turns {
    running: Vec::new(),
    waiting: RoundRobin::new(),
    active: Vec::new(),
});

thread_local! {
    /// The thread's processor time at which it needs a turn, and whether it has had one.
    static DUE: Cell<Option<(Duration, bool)>> = const { Cell::new(None) };
}

struct Turns {
    /// With their expiries, the earliest first.
    running: Vec<(ThreadId, Instant)>,
    waiting: RoundRobin<Thread>,
    active: Vec<Activity>,
}

struct Activity {
    role: u32,
    is_busy: bool,
    until: Instant,
}

impl Turns {
    fn note(&mut self, role: u32, is_busy: bool, now: Instant) {
        self.active
            .retain(|own| own.until > now && (own.role, own.is_busy) != (role, is_busy));
        self.active.push(Activity {
            role,
            is_busy,
            until: now + ACTIVE,
        });
    }

    /// A thread of `role` starts its turn only while fewer turns run.
    fn running_max(&self, role: u32) -> usize {
        let others = self.active.iter().filter(|other| other.role != role);
        match others.map(|other| other.is_busy).max() {
            Some(true) => PROCESSORS.div_ceil(2),
            // One query has a thread of its own beside those of the scan pool.
            Some(false) => *PROCESSORS + 1,
            // Even a role that is alone must leave the event loops time for heartbeats.
            None => 2 * *PROCESSORS + 1,
        }
    }

    fn wake_next(&self) {
        self.waiting.peek().inspect(|next| next.unpark());
    }
}

/// Reports that an event loop has served the role; very often, if `is_busy`.
pub(super) fn note_calls(role: u32, is_busy: bool, now: Instant) {
    lock(&TURNS).note(role, is_busy, now);
}

/// Waits for the thread's next turn, if it has used up the last one. A cancel ends the wait.
pub(super) fn await_turn(role: u32, goes_first: bool, cancel: &AtomicBool) {
    let used = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    match DUE.get() {
        None => return DUE.set(Some((used + FREE, false))),
        Some((due, _)) if used < due => return,
        Some(_) => DUE.set(Some((used + TURN, true))),
    }
    let (own, mut turns) = (thread::current().id(), lock(&TURNS));
    turns.running.retain(|(thread, _)| *thread != own);
    turns.wake_next();
    if goes_first {
        turns.waiting.push_first(role, thread::current());
    } else {
        turns.waiting.push(role, thread::current());
    }
    while !cancel.load(Ordering::Relaxed) {
        let now = Instant::now();
        turns.note(role, false, now);
        turns.running.retain(|(_, expiry)| *expiry > now);
        let is_next = turns.waiting.peek().is_some_and(|next| next.id() == own);
        if is_next && turns.running.len() < turns.running_max(role) {
            turns.waiting.pop();
            turns.running.push((own, now + TURN_EXPIRY));
            return turns.wake_next();
        }
        let first = turns.running.first().filter(|_| is_next);
        let wait = first.map_or(CANCEL_POLL, |(_, expiry)| *expiry - now);
        drop(turns);
        thread::park_timeout(wait);
        turns = lock(&TURNS);
    }
    turns.waiting.retain(|thread| thread.id() != own);
    turns.wake_next();
}

/// The thread has finished its statement.
pub(super) fn end_turn() {
    if let Some((_, true)) = DUE.take() {
        let (own, mut turns) = (thread::current().id(), lock(&TURNS));
        turns.running.retain(|(thread, _)| *thread != own);
        turns.wake_next();
    }
}
