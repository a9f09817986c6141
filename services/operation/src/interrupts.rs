//! What asks a command to end: Ctrl-C, SIGTERM and SIGHUP, told apart by nobody. What a command started ends with it.

use std::task::Poll;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{Failure, Result};

/// As long as the process lives, these signals end nothing by themselves any more.
pub struct Interrupts(Vec<Signal>);

impl Interrupts {
    /// To be called before anything is started that must not be left behind: what comes from then on is heard.
    pub fn listen() -> Result<Self> {
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
        if !survives_hangup() {
            kinds.push(SignalKind::hangup());
        }
        let heard: std::io::Result<Vec<Signal>> = kinds.into_iter().map(signal).collect();
        heard
            .map(Self)
            .map_err(|error| Failure::new(format!("cannot listen for signals: {error}")))
    }

    /// Waits for one of them.
    pub async fn recv(&mut self) {
        std::future::poll_fn(|cx| {
            match self
                .0
                .iter_mut()
                .any(|signal| signal.poll_recv(cx).is_ready())
            {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }

    /// Awaits `work`, or drops it and fails when one of them arrives.
    pub async fn during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            result = work => result,
            () = self.recv() => Err(Failure::interrupted()),
        }
    }
}

/// Started by `nohup`, which has the signal ignored.
fn survives_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or(0);
    ignored >> (SignalKind::hangup().as_raw_value() - 1) & 1 == 1
}
