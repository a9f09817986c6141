//! The demo's own cluster: made by it, and the only one that it removes.

use dbos_cluster::{ClusterSpec, Lock};
use dbos_operation::{Failure, Result};

/// A name for the demo's cluster, and its lock as long as the demo runs. Dropping it removes the
/// cluster, unless that is kept.
pub struct Own {
    pub name: String,
    is_kept: bool,
    _lock: Lock,
}

impl Own {
    /// `demo`, or `demo-2` and so on where somebody has a cluster, or another demo, of that name. What a killed demo left is removed.
    pub fn new() -> Result<Self> {
        let mut number = 1;
        loop {
            let name = match number {
                1 => "demo".to_owned(),
                _ => format!("demo-{number}"),
            };
            number += 1;
            let Some(lock) = Lock::try_take(&name)? else {
                continue;
            };
            let free = !dbos_cluster::home()?.join(&name).exists();
            match ClusterSpec::load(&name) {
                Ok(Some(old)) if old.demo => {
                    println!("removing the cluster of an earlier demo");
                    dbos_cluster::system::destroy(&old)?;
                }
                Ok(None) if free => {}
                _ => continue,
            }
            return Ok(Self {
                name,
                is_kept: false,
                _lock: lock,
            });
        }
    }

    /// Copies the logs of its nodes to where they stay.
    pub fn keep_logs(&self, failure: Failure) -> Failure {
        match ClusterSpec::load(&self.name) {
            Ok(Some(spec)) => spec.keep_logs(failure),
            // It did not come up, and the failure says where its logs are.
            _ => failure,
        }
    }

    /// Makes it an ordinary cluster, which neither this demo nor a later one removes.
    pub fn keep(&mut self) -> Result<ClusterSpec> {
        let mut spec = ClusterSpec::existing(&self.name)?;
        spec.demo = false;
        spec.save_description()?;
        self.is_kept = true;
        Ok(spec)
    }

    /// False if there is nothing to remove.
    pub fn remove(&self) -> Result<bool> {
        let Some(spec) = ClusterSpec::load(&self.name)? else {
            return Ok(false);
        };
        dbos_cluster::system::destroy(&spec)?;
        Ok(true)
    }
}

impl Drop for Own {
    fn drop(&mut self) {
        // The demo's output may have ended in the middle of it.
        if !self.is_kept {
            let _ = self.remove();
        }
    }
}
