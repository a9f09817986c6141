//! Corrects the node's time (`steady_time.rs`), and reports a jump of the system clock.
//!
//! The file `CLOCK` carries the offset over a restart within one boot.
//!
//! Commit stamps cannot go back. A node that starts with stamps from the future, as after a run with
//! a wrong clock, therefore continues from the newest of them, and reports that.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::NodeConfig;
use crate::files::{boot_id, write_durably};
use crate::problems::Problems;
use crate::steady_time::{OFFSET_US, STORED_US, boot_us, now_us, system_offset_us};
use kernel_api::NodeProblem;
use kernel_base::clock::install_node_time;

/// A larger step of the system clock is a jump.
const STEP_MAX_US: u64 = 1_000_000;
/// Nodes whose times differ by less agree.
const AGREEMENT_US: u64 = 500_000;
/// A smaller difference is an error of measurement.
const NOISE_US: u64 = 1_000;
/// The stamps of a healthy cluster are never so far ahead of a node's time.
const STAMP_LEAD_MAX_US: i64 = 2_000_000;
/// Nodes that continue from their stamps have not started at once. Each follows a peer that is ahead
/// by at most this.
const CATCH_UP_MAX_US: i64 = 3_600_000_000;
/// Within this time after its start, a node has applied the entries of its log.
const STARTING: Duration = Duration::from_secs(20);

fn agree(a: i64, b: i64) -> bool {
    a.abs_diff(b) < AGREEMENT_US
}

/// The offset on which a majority of all nodes agrees without this one.
fn majority(peers: &[i64], nodes: usize) -> Option<i64> {
    let votes = |offset| peers.iter().filter(|peer| agree(**peer, offset)).count();
    peers.iter().copied().find(|peer| 2 * votes(*peer) > nodes)
}

/// The offset that a node should have, given those of the peers that respond.
fn choose_offset(current: i64, system: i64, peers: &[i64], nodes: usize) -> i64 {
    let majority = majority(peers, nodes);
    let trusted = majority
        .filter(|time| !agree(*time, current))
        .unwrap_or(current);
    if system.abs_diff(trusted) <= STEP_MAX_US {
        system
    } else {
        trusted
    }
}

/// As [`choose_offset`], for a node that continues from its stamps. Such nodes meet at the latest
/// of their times. Only a majority moves one by more than [`CATCH_UP_MAX_US`].
fn catch_up(current: i64, system: i64, peers: &[i64], nodes: usize) -> i64 {
    let agreed = majority(peers, nodes).filter(|time| *time >= current + CATCH_UP_MAX_US);
    let current = agreed.unwrap_or(current);
    let ahead = current + AGREEMENT_US.cast_signed() / 2..current + CATCH_UP_MAX_US;
    let latest = peers.iter().filter(|peer| ahead.contains(peer)).max();
    choose_offset(latest.copied().unwrap_or(current), system, &[], 1)
}

/// Corrects, saves and reports the offset. Its calls can block.
pub struct Timekeeper {
    path: PathBuf,
    boot: String,
    subject: String,
    saved_us: Option<i64>,
    started: Instant,
    /// The node has set its time from its stamps.
    follows_stamps: bool,
    /// The node's time has been ahead of the system clock since its start.
    started_ahead: bool,
}

impl Timekeeper {
    /// Continues the time of the node's last run, if that was in this boot.
    pub fn start(config: &NodeConfig) -> Self {
        install_node_time(now_us);
        let path = config.data_dir.join("CLOCK");
        let boot = boot_id();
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
            started: Instant::now(),
            follows_stamps: false,
            started_ahead: true,
        }
    }

    fn next_offset(&mut self, current: i64, system: i64, peers: &[i64], nodes: usize) -> i64 {
        let is_starting = self.started.elapsed() < STARTING;
        let others_use_clock = majority(peers, nodes).is_some_and(|time| agree(time, system));
        self.follows_stamps &= !agree(current, system) && (is_starting || !others_use_clock);
        let offset = if self.follows_stamps {
            catch_up(current, system, peers, nodes)
        } else {
            choose_offset(current, system, peers, nodes)
        };
        let stored = STORED_US.load(Ordering::Relaxed) - boot_us();
        if is_starting && stored > offset + STAMP_LEAD_MAX_US {
            self.follows_stamps = true;
            self.started_ahead = true;
            return stored;
        }
        offset
    }

    /// `peers` are the times of other nodes, as offsets from [`boot_us`]. `nodes` counts all nodes.
    pub fn check(&mut self, peers: &[i64], nodes: usize, problems: &Problems) {
        let current = OFFSET_US.load(Ordering::Relaxed);
        let system = system_offset_us();
        let offset = self.next_offset(current, system, peers, nodes);
        if offset.abs_diff(current) > NOISE_US {
            OFFSET_US.store(offset, Ordering::Relaxed);
            tracing::info!(by_us = offset - current, "corrected the node's time");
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

    /// `ahead_us` is the lead of the system clock.
    fn report(&mut self, ahead_us: i64, problems: &Problems) {
        self.started_ahead &= ahead_us < 0;
        let found = self.problem(ahead_us);
        for kind in [NodeProblem::ClockJump, NodeProblem::StampsAhead] {
            match &found {
                Some((raised, cause, fix)) if *raised == kind => {
                    problems.raise(kind, &self.subject, cause, fix);
                }
                _ => problems.clear(kind, &self.subject),
            }
        }
    }

    /// The kind, the cause and the fix.
    fn problem(&self, ahead_us: i64) -> Option<(NodeProblem, String, String)> {
        let stamp_lead_us = STORED_US.load(Ordering::Relaxed) - now_us();
        if stamp_lead_us > STAMP_LEAD_MAX_US {
            let cause = format!(
                "commit stamps are {} s ahead of the node's time, so reads of several partitions fail",
                stamp_lead_us / 1_000_000
            );
            let fix = "run `dbos down` and `dbos up`: the nodes then continue from those stamps";
            return Some((NodeProblem::StampsAhead, cause, fix.into()));
        }
        let seconds = (ahead_us.abs() + 500_000) / 1_000_000;
        let forget = format!(
            "run `dbos down`, `rm {}` and the same for every other node",
            self.path.display()
        );
        if ahead_us >= 0 {
            let cause =
                format!("the system clock is {seconds} s ahead of the node's time, and is ignored");
            let fix = format!("set the system clock; if it is right, {forget}, and `dbos up`");
            return (ahead_us > 0).then_some((NodeProblem::ClockJump, cause, fix));
        }
        let fix = format!(
            "set the system clock. If it is right, {forget}, `sleep {seconds}` and `dbos up`. Or move \
             the data to a new cluster: `dbos backup create STORE`, `dbos cluster up --name NEW`, \
             then `dbos backup restore STORE --name NEW`"
        );
        if self.started_ahead {
            let cause = format!(
                "commit stamps are {seconds} s ahead of the system clock, and so is the node's time"
            );
            return Some((NodeProblem::StampsAhead, cause, fix));
        }
        let cause =
            format!("the system clock is {seconds} s behind the node's time, and is ignored");
        Some((NodeProblem::ClockJump, cause, fix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_continues_from_its_stamps_follows_a_majority_any_distance() {
        let system = -100 * CATCH_UP_MAX_US;
        let later = 5 * CATCH_UP_MAX_US;
        assert_eq!(catch_up(0, system, &[later, later], 3), later);
        assert_eq!(catch_up(0, system, &[later, 0], 3), 0);
    }
}
