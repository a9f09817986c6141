//! Gives one system the machine to itself.
//!
//! An idle node still runs timers, flushes and compactions, which would take time from its peer. A
//! single node is paused, so it keeps its data and does that work later. Other systems are stopped:
//! the nodes of a larger cluster would start elections after a pause.

use super::{System, Systems, Up};

impl Systems {
    /// Pauses or stops every system but `kept`. The next use resumes or restarts it.
    pub fn silence_all_but(&mut self, kept: Option<&System>) {
        // A folder runs nothing, and stopping it would remove its files.
        let runs = |system: &&System| !matches!(system, System::Ext4 { .. });
        let others = self
            .up
            .keys()
            .filter(|system| Some(*system) != kept)
            .filter(runs);
        for system in others.cloned().collect::<Vec<_>>() {
            let is_single = matches!(system, System::Cluster { nodes: 1, .. } | System::Cached(_));
            let up = self.up.get_mut(&system).filter(|_| is_single);
            if up.is_none_or(|up| up.set_paused(true).is_err()) {
                self.stop(&system);
            }
        }
    }
}

impl Up {
    pub(super) fn set_paused(&mut self, paused: bool) -> anyhow::Result<()> {
        if let Some(cluster) = self.cluster.as_ref().filter(|_| self.paused != paused) {
            cluster.node(if paused { "pause" } else { "resume" }, 1)?;
            self.paused = paused;
        }
        Ok(())
    }
}
