//! A node's configuration: one TOML file, every setting with its unit, its default and the reason for it.
//!
//! The settings are listed once, in the `settings!` table below; the struct, its defaults and the commented file that
//! `default_toml` prints all come from there. What is left out: settings that change while a node runs.

mod input;
mod log_level;
mod validate;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use kernel_base::error::{Error, Result};
use kernel_base::topology::{NodeAddress, Topology};
use validate::within;

/// When a commit may be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// On disk on a majority.
    Fsync,
    /// Written (write(2) returned) on a majority, synced in the background: survives the death of every process, not of
    /// the operating system.
    Memory,
}

/// What happens when the provenance events that a consumer needs exceed their bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WhenFull {
    /// Writes to captured tables fail with 53400.
    Refuse,
    /// The oldest events are removed, and an event records the gap.
    Gap,
}

impl NodeConfig {
    /// The largest value of `cores`.
    pub const CORES_MAX: u32 = 128;

    /// The smallest budget of memory.
    pub const MEMORY_BYTES_MIN: u64 = 256 << 20;

    /// A line of the file `NODE` in new data directories. Without it, the last release would admit
    /// every Unix user to such a directory.
    pub const OWNER_CHECK: &str = "owner-check 1";

    /// How many of a machine's cores its nodes use by default. On a small machine, event loops on
    /// all cores would compete with the clients, and add hand-overs between threads to their calls.
    pub fn default_cores(machine: u32) -> u32 {
        const SMALL_MACHINE_MAX: u32 = 8;
        let spared = u32::from((2..=SMALL_MACHINE_MAX).contains(&machine));
        machine - spared
    }

    /// Whether the node encrypts and authenticates its connections, which `tls_dir` turns on.
    pub fn is_secure(&self) -> bool {
        !self.tls_dir.as_os_str().is_empty()
    }

    /// Whether every Unix user of the machine may connect without a login.
    pub fn admits_local_users(&self) -> bool {
        !self.is_secure() && self.allow_local_users == Some(true)
    }

    /// The topology of a new cluster with these nodes, partitions and replicas.
    pub fn first_topology(&self) -> Topology {
        Topology::new(self.nodes.clone(), self.partitions, self.replicas)
    }
}

macro_rules! settings {
    ($( $(#[doc = $doc:literal])+ $name:ident : $type:ty = $default:expr; )+) => {
        /// All settings of one node.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct NodeConfig {
            $( $(#[doc = $doc])+ pub $name: $type, )+
        }

        impl Default for NodeConfig {
            fn default() -> Self {
                Self { $( $name: $default, )+ }
            }
        }

        /// Name and explanation of every setting, in the order of the file.
        const SETTINGS: &[(&str, &[&str])] = &[ $( (stringify!($name), &[$($doc),+]), )+ ];
    };
}

/// Format of the configuration file. It grows when a program of before would misread a new file.
const FORMAT: u32 = 1;

settings! {
    /// Format version of this file. A program refuses a file with a newer format than it supports.
    format: u32 = FORMAT;
    /// Name of the cluster. It is shown to users, and identifies the cluster if `cluster_id` is
    /// empty.
    cluster: String = "default".into();
    /// Identity of the cluster, as 32 hex digits. A node refuses a data directory of another
    /// cluster. Empty: derived from the name, which `tls_dir` does not allow.
    cluster_id: String = String::new();
    /// Id of this node. It must appear in `nodes`.
    node_id: u64 = 1;
    /// The nodes that the cluster was created with, the same list on each of them. A node that
    /// joins later lists the current nodes. Addresses must be loopback unless `tls_dir` is set.
    nodes: Vec<NodeAddress> = vec![NodeAddress {
        id: 1,
        sql: SocketAddr::from(([127, 0, 0, 1], 5440)),
        peer: SocketAddr::from(([127, 0, 0, 1], 5540)),
    }];
    /// New addresses of nodes that have moved to other ports. They override the addresses that the
    /// cluster has recorded. `dbos cluster up --port` maintains this list.
    moved_nodes: Vec<NodeAddress> = Vec::new();
    /// True for a node that is added to a running cluster. It creates no replicas itself, and waits
    /// for the cluster to assign it some.
    join: bool = false;
    /// Directory of the Unix socket `.s.PGSQL.PORT` that serves clients beside the SQL port. It is
    /// an absolute path, or `@` and a name in Linux's abstract namespace, which needs no file.
    /// Empty: TCP only.
    socket_directory: String = "@dbos".into();
    /// Directory with the trusted authorities `ca.crt` and this node's certificate and key
    /// `node.pem`, resolved like `data_dir`. If it is set, clients need TLS and must log in, nodes
    /// use mutual TLS, and `socket_directory` is off. Empty: no
    /// encryption and no logins.
    tls_dir: PathBuf = PathBuf::new();
    /// Whether a node without `tls_dir` admits every Unix user of the machine. Each of them can
    /// then run commands as the user of the workers. false: it admits only its own user, root and
    /// the cluster's tasks. Unset: false.
    allow_local_users: Option<bool> = None;
    /// Port on 127.0.0.1 that serves Prometheus metrics (`GET /metrics`). 0: disabled.
    metrics_port: u16 = 0;
    /// Directory for this node's Raft log and tables. Only one node may use it at a time. A
    /// relative path starts at the directory of this file, and `~/` at the home directory.
    data_dir: PathBuf = PathBuf::from("data");
    /// File that this node appends its log messages to, resolved like `data_dir`. Empty: standard
    /// error.
    log_file: PathBuf = PathBuf::new();
    /// Which messages are logged: off, error, warn, info, debug or trace, or a filter such as
    /// `info,kernel_node::peers=debug`.
    log_level: String = "info".into();
    /// Number of partitions that the cluster is created with, 1 to 1024. Leave it unchanged after
    /// `dbos cluster repartition`. More than two per processor core gains little.
    partitions: u32 = 4;
    /// Event loops of this node, up to 128. Each is a thread that runs its own share of the
    /// partitions, so there are never more loops than partitions. 0: the machine's processor cores,
    /// less one if it has at most 8, divided by the number of nodes on it. The value may change
    /// between starts.
    cores: u32 = 0;
    /// Replicas of each partition: 1, 3 or 5, and at most the number of nodes. A partition is
    /// available while a majority of its replicas is running.
    replicas: u32 = 1;
    /// When a commit is acknowledged. `fsync`: after a majority of the replicas has synced it to
    /// disk. `memory`: after a majority has written it, with the sync in the background. `memory`
    /// survives a crash of every process, but not a crash of the operating system or a power
    /// failure.
    durability: Durability = Durability::Fsync;
    /// Milliseconds per tick of the Raft clock, the unit of the next two settings. An event loop
    /// looks at its sockets after a fifth of a tick, or after 10 ms if that is longer.
    tick_ms: u64 = 50;
    /// Ticks without contact with a leader before a replica starts an election. The actual timeout
    /// is random, between this value and twice this value.
    election_ticks: u64 = 10;
    /// Ticks between a leader's heartbeats. `election_ticks` must be at least three times this
    /// value.
    heartbeat_ticks: u64 = 2;
    /// Microseconds for which the node of a single-node cluster polls for the next request before
    /// it sleeps. Polling lowers latency and costs processor time. 0: no polling.
    busy_poll_us: u64 = 100;
    /// Minimum microseconds between two syncs of the Raft log while several partitions share
    /// each sync. It applies only with `fsync` and more than one replica. Fewer, larger syncs save
    /// processor and disk time, which lowers tail latency. 0: no delay.
    group_commit_us: u64 = 1_000;
    /// Steps that one transaction may run on the node's event loop. A step is a row read or
    /// written, a procedure statement, or a few hundred bytes of a large value. The default takes a
    /// few milliseconds, well below the election timeout.
    run_limit_steps: u64 = 50_000;
    /// Milliseconds after which a statement is cancelled, unless its session has set
    /// `statement_timeout`. A large statement that makes progress gets more time.
    statement_timeout_ms: u64 = 30_000;
    /// Milliseconds for which a node retries a statement while its partition has no leader. It
    /// should be longer than a failover.
    leader_wait_ms: u64 = 5_000;
    /// Bytes that a transaction may write in one log entry and one message. A larger transaction
    /// uses temporary files and commits in several entries.
    write_set_bytes_max: u64 = 16 << 20;
    /// Bytes that one transaction may write, counting 21 more for each row and index entry. It
    /// also bounds each temporary file of a sort, grouping, join or window.
    transaction_bytes_max: u64 = 16 << 30;
    /// Bytes of memory for the whole node, at least 256 MiB. A statement that would exceed its
    /// share spills to disk, or fails with SQLSTATE 53200. The caches below shrink to fit. 0: three
    /// quarters of the memory of the machine or of the node's cgroup, divided by the number of
    /// nodes on the machine.
    memory_bytes_max: u64 = 0;
    /// Bytes of one statement or protocol message from a client. The default easily holds a block
    /// of the file system.
    message_bytes_max: u64 = 64 << 20;
    /// Bytes of unanswered requests from all clients of the node; `message_bytes_max` if that is
    /// larger. Further requests fail with SQLSTATE 53200. Each client may always have 64 KiB in
    /// flight, so that a busy node can still be inspected.
    request_bytes_max: u64 = 256 << 20;
    /// Bytes of session state for all clients of the node; `message_bytes_max` if that is larger.
    /// It covers prepared statements, the state of open transactions, and results that are fetched
    /// in parts. Beyond it, requests fail with SQLSTATE 53200. Each client may always hold 128 KiB.
    kept_bytes_max: u64 = 256 << 20;
    /// Bytes of results that the node's clients have not read yet, in total. Beyond it, a statement
    /// whose result exceeds 64 KiB fails with SQLSTATE 53200, unless few other results are waiting.
    unsent_bytes_max: u64 = 256 << 20;
    /// Bytes of writes at which a batch of transactions is proposed to Raft at once, instead of at
    /// the end of the event loop's iteration.
    batch_bytes_max: u64 = 1 << 20;
    /// Batches per partition that are proposed but not yet committed. Two to four are faster than a
    /// deep pipeline, because the batches grow instead.
    batches_in_flight_max: u32 = 3;
    /// Transactions that may wait in one partition. Further requests fail with SQLSTATE 53300.
    queue_max: u32 = 16_384;
    /// Locks that multi-partition and explicit transactions may hold in one partition. Further
    /// requests fail with SQLSTATE 53200. Of one transaction's locks on rows, only the first 1,024
    /// count. The others share 320 bytes for each unit of this setting, and then become ranges.
    locks_max: u64 = 100_000;
    /// Bytes of recently changed keys that one partition retains to validate the reads of
    /// SERIALIZABLE transactions at commit. A transaction older than the retained keys fails with
    /// SQLSTATE 40001.
    changes_bytes_max: u64 = 16 << 20;
    /// Bytes of Raft log per partition. Above half of this value the log is truncated even if a
    /// lagging replica needs it; that replica then receives a checkpoint. At the full value, which
    /// means that the disk cannot keep up, requests fail with SQLSTATE 53100.
    log_bytes_max: u64 = 1 << 30;
    /// Bytes of Raft log files that a node preallocates at start, so that few commits wait for a
    /// file to grow. Files have 32 MiB, and the node fills 1.5 times this value, counting files
    /// that it can reuse. Below 32 MiB, the first file grows on demand and later files are
    /// preallocated in the background. It applies only with `fsync`.
    log_prefill_bytes: u64 = 64 << 20;
    /// Free bytes on the node's disk below which the cluster refuses writes that add data, with
    /// SQLSTATE 53100. A quarter of the disk applies if that is smaller. 0 keeps no reserve.
    disk_reserve_bytes: u64 = 1 << 30;
    /// Bytes of Raft log after which a partition flushes its tables to disk, so that the log can be
    /// truncated. Half of `log_bytes_max` applies if that is smaller.
    flush_log_bytes: u64 = 64 << 20;
    /// Seconds after which a partition flushes its tables even if it has written little. This
    /// shortens the next restart. After 256 KiB, a twentieth of it applies, but at least 30 seconds.
    flush_interval_s: u64 = 600;
    /// Bytes of the row cache of one partition. Other rows are read from RocksDB. A larger cache
    /// does not help a workload that only inserts rows or updates a few.
    tip_bytes_max: u64 = 64 << 20;
    /// Bytes of RocksDB's block cache, shared by all partitions of the node.
    block_cache_bytes: u64 = 256 << 20;
    /// Bytes of the column cache, shared by all partitions of the node. Only large scans fill it. 0 turns
    /// it off.
    column_cache_bytes: u64 = 1 << 30;
    /// Bytes of RocksDB's write buffers, shared by all partitions of the node.
    write_buffer_bytes: u64 = 256 << 20;
    /// Seconds for which old row versions are kept for AS OF SYSTEM TIME and `dbos cluster
    /// rollback`. 0 disables both: old versions are then kept only while a snapshot is open.
    history_window_s: u64 = 300;
    /// Days for which rows stay in the audit table. 0: for ever. The node with the shortest time
    /// decides.
    audit_retention_days: u16 = 90;
    /// Seconds for which provenance events stay in a partition, unless a consumer needs them longer.
    provenance_retention_s: u64 = 86_400;
    /// Bytes of provenance events that a partition keeps. Above it, the oldest ones are removed.
    provenance_bytes_max: u64 = 256 << 20;
    /// What happens above that bound if a consumer has not acknowledged the oldest events. `refuse`:
    /// writes to captured tables fail with SQLSTATE 53400. `gap`: the events are removed, and an
    /// event records the gap.
    provenance_when_full: WhenFull = WhenFull::Refuse;
    /// Client connections per node. Further connections fail with SQLSTATE 53300.
    connections_max: u32 = 1_000;
    /// Client sessions that a partition tracks so that a retried request runs at most once. The
    /// least recently used session is evicted first.
    sessions_max: u32 = 4_096;
    /// Bytes of these sessions' recorded replies that one partition caches in memory. Other replies
    /// are read from RocksDB.
    reply_bytes_max: u64 = 64 << 20;
    /// Bytes that one event loop queues for one other node. Beyond it, Raft messages are dropped and
    /// resent later, and requests fail with SQLSTATE 53300.
    peer_queue_bytes_max: u64 = 64 << 20;
    /// Bytes per second at which a lagging replica downloads a checkpoint. Keep it below the speed
    /// of the disk and the network, so that clients are not slowed down.
    snapshot_bytes_per_s: u64 = 64 << 20;
    /// Seconds after which the replicas of an unreachable node are rebuilt on other nodes. 0: never.
    /// The value of the system group's leader applies.
    heal_after_s: u64 = 600;
    /// The rack or data centre of this node. The replicas of a partition spread over zones. Empty:
    /// the node counts as a zone of its own.
    zone: String = String::new();
    /// Bytes per second at which the node verifies its stored data, and compares the replicas of
    /// the partitions that it leads. 0 turns this background check off.
    scrub_bytes_per_s: u64 = 1 << 20;
    /// Seconds before the first pass of the background check, and between its passes.
    scrub_pause_s: u64 = 600;
    /// Bytes of memory for the changes that a continuous backup has not stored yet. A backup that falls
    /// further behind starts over.
    backup_buffer_bytes: u64 = 512 << 20;
    /// Rows that one multi-partition read may visit. A larger read fails with SQLSTATE 54000.
    read_rows_max: u64 = 100_000_000;
    /// Bytes of one statement's result, of its memory for each sort, grouping or join before that
    /// spills to disk, and of the rows that it locks without writing. A larger result, or more
    /// locked rows, fail with SQLSTATE 54000.
    result_bytes_max: u64 = 256 << 20;
    /// Prepared query plans that each event loop caches.
    plan_cache_max: u32 = 2_048;
}

/// Settings that had another name once.
const RENAMED: [(&str, &str); 1] = [("prepared_bytes_max", "kept_bytes_max")];
/// A setting that no longer exists. Stored files have it, because they list every setting.
const REMOVED: &str = "database_fallback";

impl NodeConfig {
    /// Reads and checks a configuration file. Relative paths in it are relative to the file's directory.
    pub fn load(path: &Path) -> Result<Self> {
        let bytes = std::fs::read(path)
            .map_err(|e| invalid(format!("cannot read {}: {e}", path.display())))?;
        let base = path.parent().unwrap_or(Path::new(""));
        let parse = || -> Result<Self> {
            let mut config = Self::from_toml(&Self::decode(bytes)?)?;
            config.data_dir = Self::resolve_path("data_dir", base, &config.data_dir)?;
            if !config.log_file.as_os_str().is_empty() {
                config.log_file = Self::resolve_path("log_file", base, &config.log_file)?;
            }
            if config.is_secure() {
                config.tls_dir = Self::resolve_path("tls_dir", base, &config.tls_dir)?;
            }
            Ok(config)
        };
        parse().map_err(|e| {
            Error::new(e.sqlstate(), format!("{}: {}", path.display(), e.message())).hint(
                e.get_hint()
                    .unwrap_or("`dbos config --default` prints every setting"),
            )
        })
    }

    /// Parses and checks a configuration; settings that are absent keep their defaults.
    pub fn from_toml(text: &str) -> Result<Self> {
        // First of all: a newer file may have settings that are unknown here.
        let table = text.parse::<toml::Table>().unwrap_or_default();
        if let Some(format) = table.get("format").and_then(toml::Value::as_integer) {
            let format = u64::try_from(format).unwrap_or(0);
            within("format", format, 1, FORMAT.into())?;
        }
        let renamed = RENAMED
            .iter()
            .filter(|(old, new)| table.contains_key(*old) && !table.contains_key(*new));
        let text = renamed.fold(text.to_owned(), |text, (old, new)| text.replace(old, new));
        // A comment keeps the numbers of the lines.
        let text = text.replace(&format!("{REMOVED} ="), &format!("# {REMOVED} ="));
        let config: Self = toml::from_str(&text).map_err(|e| {
            invalid(e.to_string().trim_end().to_string())
                .hint("`dbos config --default` prints every setting")
        })?;
        config.validate()?;
        Ok(config)
    }

    /// The configuration as a file, every setting with its explanation.
    pub fn to_toml(&self) -> String {
        let mut text = String::from(
            "# Configuration of one node. Settings that are left out keep their defaults.\n",
        );
        let values = toml::Value::try_from(self).unwrap_or(toml::Value::Table(toml::Table::new()));
        for (name, docs) in SETTINGS {
            text.push('\n');
            for line in *docs {
                text.push_str(&format!("#{line}\n"));
            }
            match values.get(*name) {
                Some(value) => text.push_str(&format!("{name} = {}\n", inline(value))),
                // An unset flag stays a comment, which an older program can read too.
                None => text.push_str(&format!("# {name} = false\n")),
            }
        }
        text
    }

    /// All defaults as a file.
    pub fn default_toml() -> String {
        Self::default().to_toml()
    }

    /// This node's own addresses.
    pub fn own(&self) -> Result<&NodeAddress> {
        self.nodes
            .iter()
            .find(|n| n.id == self.node_id)
            .ok_or_else(|| {
                invalid(format!("node_id = {} is not in `nodes`", self.node_id))
                    .hint("list every node of the cluster in `nodes`, this one included")
            })
    }

    /// How long overwritten rows are kept, if they are kept.
    pub fn history_kept(&self) -> Duration {
        match self.history_window_s {
            0 => Duration::from_millis(self.statement_timeout_ms),
            seconds => Duration::from_secs(seconds),
        }
    }

    /// Bytes of log at which a state is flushed: before the log is full.
    pub fn flush_at_bytes(&self) -> u64 {
        self.flush_log_bytes.min(self.log_bytes_max / 2)
    }

    /// A round of group commit; zero where there are none.
    pub fn commit_round(&self) -> Duration {
        match self.replicas > 1 && self.durability == Durability::Fsync {
            true => Duration::from_micros(self.group_commit_us),
            false => Duration::ZERO,
        }
    }

    /// The cluster's identity as a number.
    pub fn cluster_number(&self) -> u128 {
        u128::from_str_radix(&self.cluster_id, 16)
            .unwrap_or_else(|_| xxhash_rust::xxh3::xxh3_128(self.cluster.as_bytes()))
    }
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::CONFIG_FILE_ERROR, message)
}

/// One value on one line, tables included.
fn inline(value: &toml::Value) -> String {
    match value {
        toml::Value::Array(items) => {
            let items: Vec<String> = items.iter().map(inline).collect();
            format!("[{}]", items.join(", "))
        }
        toml::Value::Table(table) => {
            let items: Vec<String> = table
                .iter()
                .map(|(k, v)| format!("{k} = {}", inline(v)))
                .collect();
            format!("{{ {} }}", items.join(", "))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_default_is_the_default() {
        let text = NodeConfig::default_toml();
        assert_eq!(
            NodeConfig::from_toml(&text).unwrap(),
            NodeConfig::default(),
            "{text}"
        );
        for (name, docs) in SETTINGS {
            let is_listed = |start| text.contains(&format!("\n{start}{name} = "));
            assert!(is_listed("") || is_listed("# "), "{name} is missing");
            assert!(
                docs.iter().any(|d| d.len() > 20),
                "{name} has no explanation"
            );
        }
    }

    #[test]
    fn only_logs_that_are_replicated_and_synced_have_rounds() {
        let round = |replicas, durability| {
            let config = NodeConfig {
                replicas,
                durability,
                ..NodeConfig::default()
            };
            config.commit_round().as_micros()
        };
        assert_eq!(round(3, Durability::Fsync), 1_000);
        assert_eq!(round(1, Durability::Fsync), 0);
        assert_eq!(round(3, Durability::Memory), 0);
    }

    #[test]
    fn a_state_is_flushed_before_its_log_is_full() {
        let config = NodeConfig::from_toml("log_bytes_max = 16777216").unwrap();
        assert!(config.flush_at_bytes() < config.log_bytes_max);
    }

    #[test]
    fn only_a_secure_node_may_leave_loopback() {
        let nodes = "nodes = [{ id = 1, sql = '192.0.2.1:1', peer = '[2001:db8::1]:2' }]";
        let error = NodeConfig::from_toml(nodes).unwrap_err();
        assert!(error.get_hint().unwrap().contains("tls_dir"));
        let error = NodeConfig::from_toml("tls_dir = 'tls'").unwrap_err();
        assert!(error.message().contains("needs a cluster_id"));
        let secure = format!("tls_dir = 'tls'\ncluster_id = '{:032x}'\n{nodes}", 7);
        assert!(NodeConfig::from_toml(&secure).unwrap().is_secure());
        let error = NodeConfig::from_toml(&secure.replace("2001:db8::1", "::")).unwrap_err();
        assert!(error.message().contains("not the address of one machine"));
    }

    #[test]
    fn wrong_settings_are_named() {
        for (line, expected) in [
            ("replicas = 2", "replicas"),
            ("replicas = 3", "nodes"),
            ("partitions = 0", "partitions"),
            ("cores = 129", "cores"),
            ("tick_ms = 0", "tick_ms"),
            ("group_commit_us = 50001", "group_commit_us"),
            ("election_ticks = 2", "election_ticks"),
            ("node_id = 7", "node_id"),
            ("cluster_id = 'xyz'", "cluster_id"),
            ("colour = 'red'", "colour"),
            (
                "format = 2\ncolour = 'red'",
                "format = 2 must be between 1 and 1",
            ),
            ("durability = 'never'", "never"),
            ("log_level = 'warning'", "warning"),
            (
                "moved_nodes = [{ id = 2, sql = '0.0.0.0:1', peer = '127.0.0.1:2' }]",
                "loopback",
            ),
            (
                "nodes = [{ id = 1, sql = '0.0.0.0:1', peer = '127.0.0.1:2' }]",
                "loopback",
            ),
            (
                "nodes = [{ id = 1, sql = '127.0.0.1:2', peer = '127.0.0.1:2' }]",
                "once",
            ),
        ] {
            let error = NodeConfig::from_toml(line).unwrap_err();
            assert!(error.message().contains(expected), "{line}: {error}");
        }
    }
}
