//! Starts the operations of an open loop when they are due, at even intervals.
//!
//! A generator that shares its cores with the target must sleep. Up to 4,000 operations a second
//! then start on time, except for a hand-off between two threads. At higher rates those of a
//! millisecond start together, up to 1 ms late, and their latencies include that delay. A generator
//! with a core of its own busy-waits instead, and starts every operation on time.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

use super::{Load, Shared};

/// Operations per second that start one by one in the open loop.
const ONE_BY_ONE_MAX: f64 = 4_000.0;
/// More start so often what is due by then: to wake each 0.2 ms keeps a processor from sleeping, on which the target may run too.
const PACE: Duration = Duration::from_millis(1);
/// Linux wakes a thread some 70 µs later than it asked for. To start one operation on time it wakes so much earlier and looks at the
/// clock, which takes some 30 µs of a processor.
const EARLY: Duration = Duration::from_micros(100);

/// How long to sleep before an operation that is due in `left`.
fn asleep(load: &Load, left: Duration) -> Duration {
    match load.rate {
        Some(rate) if rate > ONE_BY_ONE_MAX => PACE,
        _ => left.saturating_sub(EARLY),
    }
}

/// When each operation is due.
fn starts(load: Load, start: Instant) -> impl Iterator<Item = Instant> {
    (0..).map_while(move |number| {
        let began = load.began(start, number);
        (!load.is_over(start, number, began)).then_some(began)
    })
}

/// Adds a permit for each operation when it is due, and finally one for each task that still waits.
/// It needs a thread of its own, because the runtime's timers are too coarse.
pub(super) fn sleeping(load: &Load, start: Instant, due: &Semaphore) {
    for began in starts(*load, start) {
        let left = began.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            std::thread::sleep(asleep(load, left));
        }
        while Instant::now() < began {
            std::hint::spin_loop();
        }
        due.add_permits(1);
    }
    due.add_permits(load.in_flight as usize);
}

/// As [`sleeping`], but as a task beside the operations. Each yield lets the runtime poll its
/// sockets, so the thread reads responses while it waits. It records how late it is, which shows
/// the generator's own pauses.
pub(super) async fn busily(load: Load, start: Instant, shared: Rc<Shared>) {
    for began in starts(load, start) {
        while Instant::now() < began {
            tokio::task::yield_now().await;
        }
        if began >= start + load.warm_up {
            let late_us = began.elapsed().as_micros() as u64;
            shared
                .record
                .borrow_mut()
                .start_delay
                .saturating_record(late_us);
        }
        shared.due.add_permits(1);
    }
    shared.due.add_permits(load.in_flight as usize);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::run;
    use crate::load::tests::{block_on, load};

    #[test]
    fn operations_that_are_far_apart_start_on_time() {
        let (far, near) = (load(1, Some(4_000.0)), load(1, Some(80_000.0)));
        let left = Duration::from_micros(250);
        assert!(asleep(&far, left) < left, "the rest is waited for awake");
        assert_eq!(asleep(&far, EARLY), Duration::ZERO, "and not overslept");
        assert_eq!(asleep(&near, EARLY), PACE, "many together, not one awake");
    }

    #[test]
    fn a_busy_waiting_loop_starts_every_operation_and_none_early() {
        let load = Load {
            busy_waits: true,
            ..load(4, Some(10_000.0))
        };
        let before = Instant::now();
        let operation = move |number| async move {
            assert!(Instant::now() >= load.began(before, number));
            Ok(None)
        };
        let measured = block_on(run(load, operation, |_, _| ()));
        assert_eq!(measured.acknowledged, 3_000);
    }

    #[test]
    fn a_busy_waiting_loop_records_its_own_pause() {
        let load = Load {
            busy_waits: true,
            warm_up: Duration::ZERO,
            ..load(4, Some(1_000.0))
        };
        let operation = |number| async move {
            if number == 0 {
                std::thread::sleep(Duration::from_millis(50));
            }
            Ok(None)
        };
        let measured = block_on(run(load, operation, |_, _| ()));
        assert_eq!(measured.start_delay.len(), measured.acknowledged);
        assert!(measured.start_delay.max() >= 49_000);
    }
}
