//! The allowed values of every setting.

use std::net::SocketAddr;

use kernel_base::error::Result;
use kernel_base::topology::NODE_MAX;

use super::{NodeAddress, NodeConfig, invalid};

impl NodeConfig {
    /// Checks every setting; the error names the setting and says what is allowed.
    pub fn validate(&self) -> Result<()> {
        self.validate_cluster()?;
        self.validate_addresses()?;
        self.log_filter()?;
        Self::validate_zone(&self.zone)?;
        within("scrub_pause_s", self.scrub_pause_s, 1, 1 << 30)?;
        self.validate_bounds()
    }

    /// Checks the name of a zone. The empty name stands for none.
    pub fn validate_zone(zone: &str) -> Result<()> {
        const BYTES_MAX: usize = 63;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if zone.len() > BYTES_MAX || !zone.chars().all(is_allowed) {
            return Err(invalid(format!(
                "zone = {zone:?} must be at most {BYTES_MAX} letters, digits, '-', '_' or '.'"
            )));
        }
        Ok(())
    }

    fn validate_cluster(&self) -> Result<()> {
        if self.cluster.is_empty() {
            return Err(invalid("cluster must have a name"));
        }
        let hex = &self.cluster_id;
        if !hex.is_empty() && (hex.len() != 32 || u128::from_str_radix(hex, 16).is_err()) {
            return Err(invalid("cluster_id must be empty or 32 hex digits"));
        }
        if hex.is_empty() && self.is_secure() {
            return Err(invalid("a node with tls_dir needs a cluster_id")
                .hint("give all nodes the same 32 random hex digits, and keep them secret"));
        }
        within("partitions", self.partitions.into(), 1, 1024)?;
        if ![1, 3, 5].contains(&self.replicas) {
            return Err(invalid(format!(
                "replicas = {} must be 1, 3 or 5",
                self.replicas
            )));
        }
        // A secure cluster may start on one machine, and gain its replicas as others join.
        // A recovered cluster grows in the same way.
        if self.replicas as usize > self.nodes.len() && !self.is_secure() && !self.join {
            return Err(invalid(format!(
                "replicas = {} needs at least as many nodes, and there are {}",
                self.replicas,
                self.nodes.len()
            ))
            .hint("lower replicas or add nodes"));
        }
        Ok(())
    }

    fn validate_addresses(&self) -> Result<()> {
        self.own()?;
        self.validate_nodes(&self.nodes)?;
        self.validate_nodes(&self.moved_nodes)
    }

    /// Checks that a node of this cluster may have `address`.
    pub fn validate_address(&self, address: SocketAddr) -> Result<()> {
        let ip = address.ip();
        if !ip.is_loopback() && !self.is_secure() {
            return Err(invalid(format!("{address} is not a loopback address"))
                .hint("only a secure cluster may listen elsewhere: set tls_dir on all nodes"));
        }
        if ip.is_unspecified() || ip.is_multicast() {
            return Err(
                invalid(format!("{address} is not the address of one machine")).hint(
                    "use the address at which the other nodes and the clients reach the node",
                ),
            );
        }
        Ok(())
    }

    fn validate_nodes(&self, nodes: &[NodeAddress]) -> Result<()> {
        let mut seen = std::collections::HashSet::new();
        for node in nodes {
            within("node id", node.id, 1, NODE_MAX)?;
            if nodes.iter().filter(|n| n.id == node.id).count() > 1 {
                return Err(invalid(format!("node id {} must be unique", node.id)));
            }
            for address in [node.sql, node.peer] {
                self.validate_address(address)?;
                if address.port() == 0 || !seen.insert(address) {
                    return Err(invalid(format!(
                        "{address} needs a non-zero port that is used only once"
                    )));
                }
            }
        }
        Ok(())
    }

    fn validate_bounds(&self) -> Result<()> {
        within("cores", self.cores.into(), 0, Self::CORES_MAX.into())?;
        within("tick_ms", self.tick_ms, 5, 10_000)?;
        within("heartbeat_ticks", self.heartbeat_ticks, 1, 1_000)?;
        within(
            "election_ticks",
            self.election_ticks,
            self.heartbeat_ticks * 3,
            10_000,
        )?;
        within("busy_poll_us", self.busy_poll_us, 0, 10_000)?;
        // A tick at most: leases are renewed by commits.
        within(
            "group_commit_us",
            self.group_commit_us,
            0,
            self.tick_ms * 1000,
        )?;
        self.validate_memory_bounds()
    }

    fn validate_message_bounds(&self) -> Result<()> {
        within(
            "message_bytes_max",
            self.message_bytes_max,
            64 << 10,
            1 << 30,
        )?;
        within(
            "request_bytes_max",
            self.request_bytes_max,
            1 << 20,
            1 << 40,
        )?;
        within("kept_bytes_max", self.kept_bytes_max, 1 << 20, 1 << 40)?;
        within("unsent_bytes_max", self.unsent_bytes_max, 1 << 20, 1 << 40)
    }

    fn validate_caches(&self) -> Result<()> {
        if self.memory_bytes_max != 0 {
            within(
                "memory_bytes_max",
                self.memory_bytes_max,
                Self::MEMORY_BYTES_MIN,
                1 << 50,
            )?;
        }
        within("tip_bytes_max", self.tip_bytes_max, 1 << 20, 1 << 40)?;
        within("column_cache_bytes", self.column_cache_bytes, 0, 1 << 40)?;
        within(
            "backup_buffer_bytes",
            self.backup_buffer_bytes,
            1 << 20,
            1 << 40,
        )?;
        let bytes = self.block_cache_bytes;
        within("block_cache_bytes", bytes, 1 << 20, 1 << 40)?;
        within(
            "write_buffer_bytes",
            self.write_buffer_bytes,
            8 << 20,
            1 << 40,
        )
    }

    fn validate_memory_bounds(&self) -> Result<()> {
        within("run_limit_steps", self.run_limit_steps, 1_000, 10_000_000)?;
        within(
            "statement_timeout_ms",
            self.statement_timeout_ms,
            10,
            86_400_000,
        )?;
        within("leader_wait_ms", self.leader_wait_ms, 0, 600_000)?;
        within(
            "write_set_bytes_max",
            self.write_set_bytes_max,
            64 << 10,
            48 << 20,
        )?;
        self.validate_message_bounds()?;
        within("batch_bytes_max", self.batch_bytes_max, 1 << 10, 16 << 20)?;
        within(
            "batches_in_flight_max",
            self.batches_in_flight_max.into(),
            1,
            64,
        )?;
        within("queue_max", self.queue_max.into(), 16, 1 << 24)?;
        within("log_bytes_max", self.log_bytes_max, 16 << 20, 1 << 40)?;
        within("log_prefill_bytes", self.log_prefill_bytes, 0, 1 << 30)?;
        within("flush_log_bytes", self.flush_log_bytes, 1 << 20, 1 << 40)?;
        within("flush_interval_s", self.flush_interval_s, 1, 86_400)?;
        self.validate_caches()?;
        let retention_s = self.provenance_retention_s;
        within("provenance_retention_s", retention_s, 1, 10 * 365 * 86_400)?;
        let bytes = self.provenance_bytes_max;
        within("provenance_bytes_max", bytes, 64 << 10, 1 << 40)?;
        within(
            "history_window_s",
            self.history_window_s,
            0,
            10 * 365 * 86_400,
        )?;
        within("connections_max", self.connections_max.into(), 1, 65_536)?;
        within("sessions_max", self.sessions_max.into(), 1, 1 << 20)?;
        within("reply_bytes_max", self.reply_bytes_max, 1 << 20, 1 << 34)?;
        within(
            "peer_queue_bytes_max",
            self.peer_queue_bytes_max,
            self.write_set_bytes_max * 2,
            1 << 34,
        )?;
        within(
            "snapshot_bytes_per_s",
            self.snapshot_bytes_per_s,
            1 << 16,
            1 << 40,
        )?;
        within("read_rows_max", self.read_rows_max, 1_000, u64::MAX)?;
        within("result_bytes_max", self.result_bytes_max, 1 << 20, 1 << 34)?;
        within("plan_cache_max", self.plan_cache_max.into(), 16, 1 << 20)
    }
}

pub(super) fn within(name: &str, value: u64, low: u64, high: u64) -> Result<()> {
    if (low..=high).contains(&value) {
        return Ok(());
    }
    Err(invalid(format!(
        "{name} = {value} must be between {low} and {high}"
    )))
}
