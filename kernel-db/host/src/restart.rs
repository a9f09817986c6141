//! A restart on request: what the event loops share of it, and the check before a start.
//!
//! The node only stops. Starting again is the task of the program that called
//! `kernel_node::run_restartable`.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio_util::sync::CancellationToken;

use super::NodeConfig;
use crate::clock::wall_us;
use crate::disk::datadir;
use crate::monitor::logging;
use crate::protocol::VersionFile;
use kernel_api::certificates;
use kernel_base::error::{Error, Result};

/// Fails if the node could not start again. It runs on a thread that may block.
pub type Preflight = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// Why a node has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stopped {
    /// Its `shutdown` future has resolved.
    Shutdown,
    /// A superuser has asked for a restart.
    Restart,
}

/// Fails if the configuration, the certificates, the log file, or the identity or version of the
/// data directory would keep the node from rejoining its cluster. The node may be running.
pub fn check(config: &NodeConfig) -> Result<()> {
    config.validate()?;
    certificates::open(config)?;
    logging::open_file(config)?;
    datadir::check(config)?;
    VersionFile::read(&config.data_dir)?.check_rolling_restart()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Serving,
    /// A request is being checked, and may still be refused.
    Checking,
    Stopping,
}

pub struct Restart {
    /// When this run of the node began, in microseconds since the epoch.
    pub started_us: i64,
    /// Empty if nothing would start the node again.
    pub preflight: OnceLock<Preflight>,
    /// Cancelled when the node is to stop.
    pub due: CancellationToken,
    phase: Mutex<Phase>,
}

impl Default for Restart {
    fn default() -> Self {
        Self {
            started_us: wall_us(),
            preflight: OnceLock::new(),
            due: CancellationToken::new(),
            phase: Mutex::new(Phase::Serving),
        }
    }
}

impl Restart {
    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_under_way(&self) -> bool {
        *self.phase() != Phase::Serving
    }

    /// `None` if an earlier request has been accepted, and 55P03 while one is being checked.
    pub fn claim(&self) -> Result<Option<Claim<'_>>> {
        let mut phase = self.phase();
        match *phase {
            Phase::Stopping => Ok(None),
            Phase::Checking => Err(Error::new(
                sqlstate::LOCK_NOT_AVAILABLE,
                "another restart of it is being checked",
            )),
            Phase::Serving => {
                *phase = Phase::Checking;
                Ok(Some(Claim(self)))
            }
        }
    }
}

/// Shows the node as restarting. Dropping it without [`Claim::accept`] withdraws that.
pub struct Claim<'a>(&'a Restart);

impl Claim<'_> {
    pub fn accept(self) {
        *self.0.phase() = Phase::Stopping;
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut phase = self.0.phase();
        if *phase == Phase::Checking {
            *phase = Phase::Serving;
        }
    }
}
