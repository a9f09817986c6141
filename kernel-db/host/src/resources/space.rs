//! The reserve of disk space, which only removals and leases may use.
//!
//! The reserve is a threshold on free space, and occupies nothing. Another program can still fill
//! the disk. A node on a tight disk therefore also allocates a small ballast file, which its next
//! start deletes.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{FallocateFlags, fallocate};

use crate::NodeConfig;
use crate::problems::Problems;
use crate::protocol::DiskSpace;
use kernel_api::NodeProblem;
use kernel_storage::rocks::RocksShared;
use kernel_storage::{disk_bytes, free_bytes};

pub(crate) static HEADROOM_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);

/// What the fullest disk of the cluster can take before its shortage is critical.
pub fn headroom_bytes() -> u64 {
    HEADROOM_BYTES.load(Ordering::Relaxed)
}

const MIB: u64 = 1 << 20;
/// Writers can use this much before a slow measurement reaches them.
const TIGHT_BYTES: u64 = 1024 * MIB;
const BALLAST: &str = "BALLAST";
const BALLAST_BYTES_MAX: u64 = 64 * MIB;
const PROBLEM: NodeProblem = NodeProblem::LowDiskSpace;

/// Call it before the stores open. It frees the ballast, and bounds the log on a small disk.
pub fn prepare_start(config: &mut NodeConfig) {
    // There usually is none.
    let _ = fs::remove_file(config.data_dir.join(BALLAST));
    let share = capacity(&config.data_dir) / 16 / u64::from(config.partitions);
    config.flush_log_bytes = config.flush_log_bytes.min(share.max(MIB));
}

/// The size of the file system. One that reports no size counts as unlimited.
pub fn capacity(dir: &Path) -> u64 {
    disk_bytes(dir)
        .ok()
        .filter(|bytes| *bytes > 0)
        .unwrap_or(u64::MAX)
}

pub fn reserve_bytes(config: &NodeConfig) -> u64 {
    config
        .disk_reserve_bytes
        .min(capacity(&config.data_dir) / 4)
}

/// Measures the node's own disk. Its calls can block.
pub struct SpaceGauge {
    config: NodeConfig,
    rocks: RocksShared,
    ballast: PathBuf,
    has_tried_ballast: bool,
    is_short: bool,
}

impl SpaceGauge {
    pub fn new(config: &NodeConfig, rocks: RocksShared) -> Self {
        Self {
            ballast: config.data_dir.join(BALLAST),
            config: config.clone(),
            rocks,
            has_tried_ballast: false,
            is_short: false,
        }
    }

    /// None if the file system does not report its space.
    pub fn measure(&mut self, problems: &Problems) -> Option<DiskSpace> {
        let dir = &self.config.data_dir;
        let free = free_bytes(dir).ok().filter(|_| capacity(dir) < u64::MAX)?;
        let reserve = reserve_bytes(&self.config);
        // Applied rows that are still in memory will need their space.
        let usable = free.saturating_sub(self.rocks.recent_bytes() as u64);
        // The gap keeps the state from flapping.
        let resume_at = reserve + reserve / 8;
        self.is_short = usable < if self.is_short { resume_at } else { reserve };
        self.report(problems, usable, reserve);
        let is_tight = reserve > 0 && usable < reserve + TIGHT_BYTES;
        let ballast_bytes = BALLAST_BYTES_MAX.min(reserve / 4);
        if is_tight && !self.has_tried_ballast && usable > resume_at + ballast_bytes {
            self.has_tried_ballast = true;
            self.allocate_ballast(ballast_bytes);
        }
        Some(DiskSpace {
            free_bytes: free,
            headroom_bytes: usable.saturating_sub(reserve / 2),
            is_tight,
            is_short: self.is_short,
        })
    }

    fn report(&self, problems: &Problems, usable: u64, reserve: u64) {
        let subject = format!("node {}", self.config.node_id);
        let Some(missing) = (2 * reserve).checked_sub(usable + 1) else {
            return problems.clear(PROBLEM, &subject);
        };
        let effect = if self.is_short {
            "are refused"
        } else {
            "will be refused"
        };
        let cause = format!(
            "the disk has {} MiB left; writes that add data {effect} below its reserve of {} MiB",
            usable / MIB,
            reserve / MIB
        );
        let fix = format!(
            "free {} MiB on the disk of {}, or remove data, as with `dbos sql -c 'DROP TABLE name'`",
            missing / MIB + 1,
            self.config.data_dir.display()
        );
        problems.raise(PROBLEM, &subject, &cause, &fix);
    }

    fn allocate_ballast(&self, bytes: u64) {
        let allocate = |file| Ok(fallocate(file, FallocateFlags::empty(), 0, bytes)?);
        if let Err(error) = File::create(&self.ballast).and_then(allocate) {
            tracing::warn!("cannot allocate {}: {error}", self.ballast.display());
            let _ = fs::remove_file(&self.ballast);
        }
    }
}
