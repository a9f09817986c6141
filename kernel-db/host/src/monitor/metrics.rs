//! Numbers for Prometheus: text over HTTP at `GET /metrics`, on loopback.
//!
//! Gauges are read from the replicas when somebody asks; only counts of what happens in between are kept. The log store's own
//! histograms (raft-engine's, `raft_engine_sync_log_duration_seconds` among them: the latency of fdatasync) come along.
//! Requests are answered one at a time.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use prometheus::core::Collector;
use prometheus::{Encoder, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder};
use tokio::net::{TcpListener, TcpStream};

use super::{History, Sampler};
use crate::peers::LinkLoad;
use crate::problems::Problems;
use crate::resources::resident::resident_bytes;
use crate::tasks::spawn_local;
use kernel_base::error::{Error, Result};
use kernel_base::unsent::Unsent;
use kernel_pg_server::Budget;
use kernel_replication::partition::{ReplicaStatus, Role};
use kernel_storage::rocks::RocksShared;
use pg_wire::tls::Certificates;

/// Bytes of one request's head.
const HEAD_BYTES_MAX: usize = 8 << 10;
/// For one request to arrive and be answered.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What happened on one event loop since the node started.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// Transactions submitted to local replicas.
    pub requests: Cell<u64>,
    /// Replies that are errors, and those of them that say *busy* (53xxx).
    pub errors: Cell<u64>,
    pub busy: Cell<u64>,
    /// Writes submitted to the log writer, and their bytes.
    pub log_writes: Cell<u64>,
    pub log_bytes: Cell<u64>,
    /// Batches of committed entries submitted to apply.
    pub applies: Cell<u64>,
    /// Raft messages, before they are put together per node.
    pub raft_messages: Cell<u64>,
    pub checkpoints: Cell<u64>,
    /// Runs of statements in explicit and multi-partition transactions, repeated ones too.
    pub statement_runs: Cell<u64>,
    /// The most processor time that the event loop has used between two ticks.
    pub tick_cpu_max: Cell<Duration>,
}

impl Counters {
    /// Adds to one of the counts.
    pub fn add(count: &Cell<u64>, n: u64) {
        count.set(count.get() + n);
    }
}

/// See the module's documentation.
pub struct Metrics {
    pub samples: Sampler<Sample>,
    pub history: Arc<History>,
    pub problems: Arc<Problems>,
    pub unsent: Arc<Unsent>,
    pub certificates: Option<Arc<Certificates>>,
    pub requests: Arc<Budget>,
    pub shared: RocksShared,
}

/// The numbers of one event loop.
pub struct Sample {
    pub counters: Counters,
    pub waiting: usize,
    pub log_disk_bytes: u64,
    /// Each replica, with the bytes of its state.
    pub groups: Vec<(ReplicaStatus, u64)>,
    pub links: Vec<LinkLoad>,
}

type Counter = fn(&Counters) -> &Cell<u64>;

/// Name, help, value. A node reports the sum over its loops.
const COUNTERS: [(&str, &str, Counter); 9] = [
    (
        "requests_total",
        "Transactions submitted to local replicas",
        |c| &c.requests,
    ),
    ("errors_total", "Replies that are errors", |c| &c.errors),
    ("busy_total", "Replies that report overload (53xxx)", |c| {
        &c.busy
    }),
    (
        "log_writes_total",
        "Writes submitted to the log writer",
        |c| &c.log_writes,
    ),
    (
        "log_written_bytes_total",
        "Bytes submitted to the log writer",
        |c| &c.log_bytes,
    ),
    ("applies_total", "Jobs submitted to the apply thread", |c| {
        &c.applies
    }),
    ("raft_messages_total", "Raft messages to other nodes", |c| {
        &c.raft_messages
    }),
    (
        "checkpoints_total",
        "Checkpoints made for other nodes",
        |c| &c.checkpoints,
    ),
    (
        "statement_runs_total",
        "Runs of statements in explicit and multi-partition transactions, and in short reads",
        |c| &c.statement_runs,
    ),
];

type GroupValue = fn(&(ReplicaStatus, u64)) -> u64;

/// Of a replica and the bytes of its state: name, help, value.
const GROUP_GAUGES: [(&str, &str, GroupValue); 15] = [
    (
        "role",
        "0 follower, 1 candidate, 2 leader",
        |(s, _)| match s.role {
            Role::Follower => 0,
            Role::Candidate => 1,
            Role::Leader => 2,
        },
    ),
    ("open", "1 if requests are executed here", |(s, _)| {
        s.open.into()
    }),
    ("term", "Raft term", |(s, _)| s.term),
    (
        "commit_index",
        "Last committed entry known here",
        |(s, _)| s.commit,
    ),
    (
        "applied_index",
        "Last entry applied to the state",
        |(s, _)| s.applied,
    ),
    (
        "durable_index",
        "Last entry whose state is flushed",
        |(s, _)| s.durable,
    ),
    ("apply_lag", "Committed entries not applied", |(s, _)| {
        s.commit.saturating_sub(s.applied)
    }),
    (
        "follower_lag_max",
        "Lag of the slowest follower in entries, reported by the leader",
        |(s, _)| s.followers.iter().map(|f| f.lag).max().unwrap_or(0),
    ),
    (
        "log_bytes",
        "Bytes between the first and the last entry",
        |(s, _)| s.log_bytes,
    ),
    (
        "state_bytes",
        "Bytes of the state, roughly",
        |(_, bytes)| *bytes,
    ),
    ("tip_bytes", "Bytes of current rows in memory", |(s, _)| {
        s.overlay_bytes as u64
    }),
    (
        "reply_bytes",
        "Bytes of recorded replies in memory",
        |(s, _)| s.reply_bytes as u64,
    ),
    ("sessions", "Client sessions remembered", |(s, _)| {
        s.sessions as u64
    }),
    (
        "queue",
        "Requests waiting for execution, commit or a lease",
        |(s, _)| s.requests as u64,
    ),
    (
        "batches_in_flight",
        "Proposed batches that are not committed",
        |(s, _)| s.batches_in_flight as u64,
    ),
];

impl Metrics {
    /// Answers for ever.
    pub fn spawn(self, listener: TcpListener) {
        spawn_local(self.serve(listener));
    }

    async fn serve(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => {
                    // Whoever asks badly, or slowly, gets no answer.
                    let _ = tokio::time::timeout(TIMEOUT, self.answer(stream)).await;
                }
                Err(error) => {
                    tracing::warn!("cannot accept a request for metrics: {error}");
                    tokio::time::sleep(TIMEOUT).await;
                }
            }
        }
    }

    /// Serves one request.
    async fn answer(&self, stream: TcpStream) -> hyper::Result<()> {
        let mut http = hyper::server::conn::http1::Builder::new();
        http.keep_alive(false)
            .half_close(true)
            .max_buf_size(HEAD_BYTES_MAX);
        let service = service_fn(|request| self.respond(request));
        http.serve_connection(TokioIo::new(stream), service).await
    }

    async fn respond(&self, request: Request<Incoming>) -> hyper::http::Result<Response<String>> {
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        let (status, body) = if is_read && request.uri().path() == "/metrics" {
            match self.text().await {
                Ok(text) => (StatusCode::OK, text),
                Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
            }
        } else {
            (
                StatusCode::NOT_FOUND,
                "metrics are at GET /metrics\n".into(),
            )
        };
        let response = Response::builder().status(status);
        response
            .header(CONTENT_TYPE, prometheus::TEXT_FORMAT)
            .body(body)
    }

    /// All numbers in the text format.
    async fn text(&self) -> Result<String> {
        let samples = (self.samples)().await;
        let registry = Registry::new();
        self.counts(&registry, &samples)?;
        self.sizes(&registry, &samples)?;
        Self::groups(&registry, &samples)?;
        Self::links(&registry, &samples)?;
        let help = "Rows of dbos.problems, as this node last saw them";
        let problems =
            prometheus::IntGaugeVec::new(options("problems", help), &["kind"]).map_err(broken)?;
        // One series always exists, so that the sum is 0 on a healthy cluster.
        problems.with_label_values(&["node_silent"]).set(0);
        for kind in self.problems.surveyed_kinds() {
            problems.with_label_values(&[&kind]).inc();
        }
        register(&registry, problems)?;
        let mut families = registry.gather();
        // The log store's, which counts for the whole process.
        families.extend(prometheus::gather());
        let mut out = Vec::new();
        TextEncoder::new()
            .encode(&families, &mut out)
            .map_err(broken)?;
        String::from_utf8(out).map_err(broken)
    }

    fn counts(&self, registry: &Registry, samples: &[Sample]) -> Result<()> {
        let help = "Lookups of current rows and ranges in RocksDB, by transactions and by apply";
        let lookups = prometheus::IntCounter::with_opts(options("state_lookups_total", help));
        let lookups = lookups.map_err(broken)?;
        lookups.inc_by(self.shared.lookups());
        register(registry, lookups)?;
        let help = "Bytes of large values that were loaded from segment files";
        let loaded = prometheus::IntCounter::with_opts(options("state_loaded_bytes_total", help));
        let loaded = loaded.map_err(broken)?;
        loaded.inc_by(self.shared.loaded_bytes());
        register(registry, loaded)?;
        for (name, help, count) in COUNTERS {
            let counter = prometheus::IntCounter::with_opts(options(name, help)).map_err(broken)?;
            counter.inc_by(samples.iter().map(|s| count(&s.counters).get()).sum());
            register(registry, counter)?;
        }
        Ok(())
    }

    fn sizes(&self, registry: &Registry, samples: &[Sample]) -> Result<()> {
        let tick_cpu = samples.iter().map(|s| s.counters.tick_cpu_max.get()).max();
        let certificates = self.certificates.as_ref();
        for (name, help, value) in [
            (
                "event_loops",
                "Event loops of this node",
                Some(samples.len() as u64),
            ),
            (
                "requests_open",
                "Requests waiting for a response",
                Some(samples.iter().map(|s| s.waiting as u64).sum()),
            ),
            (
                "request_bytes",
                "Bytes of client messages being received or processed",
                Some(self.requests.used() as u64),
            ),
            (
                "unsent_bytes",
                "Bytes of results that clients have not read",
                Some(self.unsent.used() as u64),
            ),
            (
                "state_cache_bytes",
                "Bytes in RocksDB's block cache and memtables",
                Some(self.shared.cache_bytes() as u64),
            ),
            (
                "column_cache_bytes",
                "Bytes in the column cache",
                Some(self.shared.column_cache_bytes() as u64),
            ),
            (
                "state_recent_bytes",
                "Bytes of applied changes not yet written to RocksDB",
                Some(self.shared.recent_bytes() as u64),
            ),
            (
                "disk_free_bytes",
                "Free bytes on the disk of the data directory",
                self.history.own_space().map(|space| space.free_bytes),
            ),
            (
                "log_disk_bytes",
                "Bytes of the log on disk",
                samples.first().map(|s| s.log_disk_bytes),
            ),
            (
                "tick_cpu_microseconds_max",
                "The most processor time that an event loop has used between two ticks",
                tick_cpu.map(|time| time.as_micros() as u64),
            ),
            (
                "certificate_expiry_timestamp_seconds",
                "When the certificate of a secure node expires, in seconds since the Unix epoch",
                certificates.map(|own| own.acceptor().expires_s()),
            ),
            (
                "process_resident_memory_bytes",
                "Bytes of physical memory of this node",
                resident_bytes(),
            ),
        ] {
            value.map_or(Ok(()), |value| gauge(registry, name, help, value))?;
        }
        Ok(())
    }

    fn groups(registry: &Registry, samples: &[Sample]) -> Result<()> {
        for (name, help, value) in GROUP_GAUGES {
            let vector = IntGaugeVec::new(options(&format!("group_{name}"), help), &["group"]);
            let vector = vector.map_err(broken)?;
            for status in samples.iter().flat_map(|sample| &sample.groups) {
                let group = status.0.group.to_string();
                vector
                    .with_label_values(&[&group])
                    .set(i64::try_from(value(status)).unwrap_or(i64::MAX));
            }
            register(registry, vector)?;
        }
        Ok(())
    }

    fn links(registry: &Registry, samples: &[Sample]) -> Result<()> {
        let vector = |name, help| IntGaugeVec::new(options(name, help), &["node"]).map_err(broken);
        let connected = vector("peer_connected", "1 if the peer is reachable")?;
        let queued = vector("peer_queued_bytes", "Bytes queued for the node")?;
        let calls = vector("peer_calls", "Calls that the node has not answered")?;
        let mut by_node: BTreeMap<u64, Vec<&LinkLoad>> = BTreeMap::new();
        for link in samples.iter().flat_map(|sample| &sample.links) {
            by_node.entry(link.node).or_default().push(link);
        }
        for (node, links) in by_node {
            let node = node.to_string();
            let set = |vector: &IntGaugeVec, value: u64| {
                vector
                    .with_label_values(&[&node])
                    .set(i64::try_from(value).unwrap_or(i64::MAX));
            };
            set(&connected, links.iter().all(|l| l.connected).into());
            set(&queued, links.iter().map(|l| l.queued_bytes).sum());
            set(&calls, links.iter().map(|l| l.calls as u64).sum());
        }
        register(registry, connected)?;
        register(registry, queued)?;
        register(registry, calls)
    }
}

fn options(name: &str, help: &str) -> Opts {
    Opts::new(format!("dbos_{name}"), help)
}

fn gauge(registry: &Registry, name: &str, help: &str, value: u64) -> Result<()> {
    let gauge = IntGauge::with_opts(options(name, help)).map_err(broken)?;
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
    register(registry, gauge)
}

fn register(registry: &Registry, collector: impl Collector + 'static) -> Result<()> {
    registry.register(Box::new(collector)).map_err(broken)
}

fn broken(error: impl std::fmt::Display) -> Error {
    Error::internal(format!("metrics: {error}"))
}
