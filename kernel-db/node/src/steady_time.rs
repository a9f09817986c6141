//! The node's time, which does not follow a jump of the system clock.
//!
//! It is `CLOCK_BOOTTIME` plus an offset. That clock counts suspension and follows NTP's gradual
//! corrections, but cannot be set. Leases, retention and `now()` all use the node's time, so a jump
//! expires nothing. The file `CLOCK` carries the offset over a restart within one boot.

use std::path::PathBuf;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering};

use rustix::time::{ClockId, clock_gettime};

use crate::NodeConfig;
use crate::disk::datadir::{boot_id, write_durably};
use crate::monitor::problems::Problems;
use kernel_base::clock::{install_node_time, system_us};

/// A larger step of the system clock is a jump.
const STEP_MAX_US: u64 = 1_000_000;
/// Nodes whose times differ by less agree.
const AGREEMENT_US: u64 = 500_000;
/// A smaller difference is an error of measurement.
const NOISE_US: u64 = 1_000;
const PROBLEM: &str = "clock_jump";

static OFFSET_US: LazyLock<AtomicI64> = LazyLock::new(|| AtomicI64::new(system_offset_us()));

/// Microseconds since the epoch.
pub fn now_us() -> i64 {
    OFFSET_US.load(Ordering::Relaxed) + boot_us()
}

pub fn boot_us() -> i64 {
    let time = clock_gettime(ClockId::Boottime);
    time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
}

/// The fastest of several readings, because the thread may be preempted during one.
fn system_offset_us() -> i64 {
    let read = || {
        let (before, system, after) = (boot_us(), system_us(), boot_us());
        (after - before, system - before.midpoint(after))
    };
    read().min(read()).min(read()).1
}

/// The offset that a node should have, given those of the peers that respond.
fn choose_offset(own: i64, system: i64, peers: &[i64], nodes: usize) -> i64 {
    let agree = |a: i64, b: i64| a.abs_diff(b) < AGREEMENT_US;
    let votes = |offset| peers.iter().filter(|peer| agree(**peer, offset)).count();
    let majority = peers.iter().copied().find(|peer| 2 * votes(*peer) > nodes);
    let trusted = majority.filter(|time| !agree(*time, own)).unwrap_or(own);
    if system.abs_diff(trusted) <= STEP_MAX_US {
        system
    } else {
        trusted
    }
}

/// Corrects, saves and reports the offset. Its calls can block.
pub struct Timekeeper {
    path: PathBuf,
    boot: String,
    subject: String,
    saved_us: Option<i64>,
}

impl Timekeeper {
    /// Continues the time of the node's last run, if that was in this boot.
    pub fn start(config: &NodeConfig) -> Self {
        install_node_time(now_us);
        let (path, boot) = (config.data_dir.join("CLOCK"), boot_id());
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let saved = text.strip_prefix(&boot).filter(|_| !boot.is_empty());
        let saved_us = saved.and_then(|offset| offset.trim().parse().ok());
        if let Some(saved) = saved_us {
            OFFSET_US.store(
                choose_offset(saved, system_offset_us(), &[], 1),
                Ordering::Relaxed,
            );
        }
        let subject = format!("node {}", config.node_id);
        Self {
            path,
            boot,
            subject,
            saved_us,
        }
    }

    /// `peers` are the times of other nodes, as offsets from [`boot_us`]. `nodes` counts all nodes.
    pub fn check(&mut self, peers: &[i64], nodes: usize, problems: &Problems) {
        let (own, system) = (OFFSET_US.load(Ordering::Relaxed), system_offset_us());
        let offset = choose_offset(own, system, peers, nodes);
        if offset.abs_diff(own) > NOISE_US {
            OFFSET_US.store(offset, Ordering::Relaxed);
            tracing::info!(by_us = offset - own, "corrected the node's time");
        }
        self.report(system - offset, problems);
        // After a failure, such as a full disk, the next check tries again.
        if self
            .saved_us
            .is_none_or(|saved| saved.abs_diff(offset) > NOISE_US)
            && write_durably(&self.path, &format!("{}{offset}\n", self.boot)).is_ok()
        {
            self.saved_us = Some(offset);
        }
    }

    fn report(&self, ahead_us: i64, problems: &Problems) {
        if ahead_us == 0 {
            return problems.clear(PROBLEM, &self.subject);
        }
        let seconds = ahead_us.abs() as f64 / 1e6;
        let side = if ahead_us > 0 { "ahead of" } else { "behind" };
        let cause =
            format!("the system clock is {seconds:.0} s {side} the node's time, and is ignored");
        let fix = format!(
            "set the system clock; if it is right, run `dbos down`, `rm {}` and the same for every \
             other node, and `dbos up`",
            self.path.display()
        );
        problems.raise(PROBLEM, &self.subject, &cause, &fix);
    }
}
