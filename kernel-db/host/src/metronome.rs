//! One timer for the ticks and all other periodic work of an event loop.
//!
//! An idle node's processor time goes into wake-ups, each of which finds cold caches. Periodic tasks
//! therefore [`pause`] until a tick, and share its wake-up. The timer is a timerfd, because the
//! runtime's timer wheel wakes a second time for each timer that crosses a multiple of 64 ms.
//!
//! Nodes do not align their ticks with each other. That would make split votes more frequent.

use std::cell::RefCell;
use std::io;
use std::time::{Duration, Instant};

use futures::channel::oneshot;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_gettime, timerfd_settime,
};
use tokio::net::unix::pipe::Receiver;

/// The tasks that pause on this thread. Each periodic task has at most one entry.
struct Sleepers {
    period: Duration,
    waiting: Vec<(Instant, oneshot::Sender<()>)>,
}

thread_local! {
    /// `None` unless a metronome runs on this thread.
    static SLEEPERS: RefCell<Option<Sleepers>> = const { RefCell::new(None) };
}

pub struct Metronome {
    /// The timerfd. It reads like a pipe that gets a count of ticks.
    timer: Receiver,
}

impl Metronome {
    pub fn start(period: Duration) -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        let time = Timespec::try_from(period).map_err(io::Error::other)?;
        let times = Itimerspec {
            it_interval: time,
            it_value: time,
        };
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &times)?;
        let timer = Receiver::from_owned_fd_unchecked(timer)?;
        let waiting = Vec::new();
        SLEEPERS.set(Some(Sleepers { period, waiting }));
        Ok(Self { timer })
    }

    /// Delays the next tick by one period. Pauses then end with that later tick.
    pub fn skip(&self) -> io::Result<()> {
        let mut times = timerfd_gettime(&self.timer)?;
        times.it_value += times.it_interval;
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &times)?;
        Ok(())
    }

    /// Waits for the next tick, and ends the pauses that are due. Missed ticks are skipped.
    pub async fn tick(&self) -> io::Result<()> {
        loop {
            self.timer.readable().await?;
            match self.timer.try_read(&mut [0; 8]) {
                Ok(_) => break,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        let now = Instant::now();
        SLEEPERS.with_borrow_mut(|sleepers| {
            // A task wakes when its sender is dropped.
            if let Some(sleepers) = sleepers {
                sleepers.waiting.retain(|(due, _)| *due > now);
            }
        });
        Ok(())
    }
}

impl Drop for Metronome {
    fn drop(&mut self) {
        drop(SLEEPERS.take());
    }
}

/// Sleeps until the tick that is nearest to the end of `duration`. It uses a timer of its own if
/// ticks are further apart than that, or if the thread has none.
pub async fn pause(duration: Duration) {
    let tick = SLEEPERS.with_borrow_mut(|sleepers| {
        let sleepers = sleepers.as_mut().filter(|own| own.period <= duration)?;
        let (sender, receiver) = oneshot::channel();
        let due = Instant::now() + (duration - sleepers.period / 2);
        sleepers.waiting.push((due, sender));
        Some(receiver)
    });
    match tick {
        Some(tick) => _ = tick.await,
        None => tokio::time::sleep(duration).await,
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_pause_ends_only_with_a_tick_near_its_end() {
        const PERIOD: Duration = Duration::from_millis(10);
        let metronome = Metronome::start(PERIOD).unwrap();
        let (mut short, mut long) = (pause(2 * PERIOD).boxed(), pause(10_000 * PERIOD).boxed());
        assert!((&mut short).now_or_never().is_none() && (&mut long).now_or_never().is_none());
        tokio::time::sleep(3 * PERIOD).await;
        assert!((&mut short).now_or_never().is_none());
        metronome.tick().await.unwrap();
        assert!(short.now_or_never().is_some() && long.now_or_never().is_none());
    }
}
