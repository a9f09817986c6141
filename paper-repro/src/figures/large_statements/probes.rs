//! Runs an operation beside a reader and a writer of other rows, and counts what it costs them.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::Context;
use dbos_client::Transport;
use dbos_operation::db;
use tokio::time::MissedTickBehavior;
use tokio_postgres::{Client, Statement};

use crate::bulk::{OTHER_ROWS, Operation, Probe};
use crate::metrics::REQUESTS;
use crate::systems::Cluster;

/// Names of a run's measures.
pub const READ_WAIT: &str = "read wait s";
pub const WRITE_WAIT: &str = "write wait s";
pub const FAILOVERS: &str = "failovers";
pub const REQUESTS_PER_ROW: &str = "requests per row";

const INTERVAL: Duration = Duration::from_millis(10);
const WARM_UP_CALLS: u32 = 20;

/// One probe's connection, and what it has seen.
struct Prober {
    client: Client,
    statement: Statement,
    /// Of one call without the operation. Zero on PostgreSQL.
    requests_per_call: f64,
    /// Beside the operation.
    calls: u32,
    longest: Duration,
    errors: Vec<String>,
}

impl Prober {
    async fn warmed_up(
        probe: Option<Probe>,
        url: &str,
        cluster: Option<&Cluster>,
    ) -> anyhow::Result<Option<Self>> {
        let Some(probe) = probe else {
            return Ok(None);
        };
        let client = Transport::selected()?.connect(url).await?.client;
        let statement = client.prepare(probe.sql).await?;
        let before = requests(cluster)?;
        for key in -i64::from(WARM_UP_CALLS)..0 {
            client.execute(&statement, &[&key]).await?;
        }
        Ok(Some(Self {
            client,
            statement,
            requests_per_call: (requests(cluster)? - before) / f64::from(WARM_UP_CALLS),
            calls: 0,
            longest: Duration::ZERO,
            errors: Vec::new(),
        }))
    }

    async fn run_until(&mut self, is_over: &Cell<bool>) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !is_over.get() {
            ticks.tick().await;
            let key = i64::from(self.calls) % OTHER_ROWS - OTHER_ROWS;
            let start = Instant::now();
            let result = self.client.execute(&self.statement, &[&key]).await;
            self.longest = self.longest.max(start.elapsed());
            self.calls += 1;
            self.errors.extend(result.err().as_ref().map(db::describe));
        }
    }
}

/// What happened during one operation.
pub struct Observed {
    pub seconds: f64,
    reader: Option<Prober>,
    writer: Option<Prober>,
    /// `None` on PostgreSQL.
    counters: Option<Counters>,
}

struct Counters {
    requests: f64,
    failovers: f64,
}

impl Counters {
    fn read(cluster: &Cluster) -> anyhow::Result<Self> {
        let row = cluster.sql("SELECT count(*) AS n FROM dbos.events WHERE kind = 'failover'")?;
        Ok(Self {
            requests: cluster.metric(REQUESTS)?,
            failovers: row["n"].as_f64().context("no count of failovers")?,
        })
    }
}

fn requests(cluster: Option<&Cluster>) -> anyhow::Result<f64> {
    cluster.map_or(Ok(0.0), |cluster| cluster.metric(REQUESTS))
}

impl Observed {
    fn probers(&self) -> impl Iterator<Item = &Prober> {
        self.reader.iter().chain(&self.writer)
    }

    /// One for each failed probe.
    pub fn errors(&self) -> Vec<String> {
        let errors = self.probers().flat_map(|prober| &prober.errors);
        errors.cloned().collect()
    }

    /// The number of the writer's calls, unless one has failed and so may or may not count.
    pub fn certain_writes(&self) -> Option<u64> {
        let writer = self.writer.as_ref()?;
        let writes = u64::from(WARM_UP_CALLS + writer.calls);
        writer.errors.is_empty().then_some(writes)
    }

    pub fn measures(&self, rows: u32) -> Vec<(String, f64)> {
        let mut measures = Vec::new();
        for (name, prober) in [(READ_WAIT, &self.reader), (WRITE_WAIT, &self.writer)] {
            if let Some(prober) = prober {
                measures.push((name.into(), prober.longest.as_secs_f64()));
            }
        }
        if let Some(counters) = &self.counters {
            let of_probe = |prober: &Prober| prober.requests_per_call * f64::from(prober.calls);
            let requests = counters.requests - self.probers().map(of_probe).sum::<f64>();
            measures.push((FAILOVERS.into(), counters.failovers));
            measures.push((REQUESTS_PER_ROW.into(), requests.max(0.0) / f64::from(rows)));
        }
        measures
    }
}

/// Runs `work` on another thread, and the probes of `operation` until it ends.
pub async fn beside(
    work: impl FnOnce() -> anyhow::Result<()> + Send + 'static,
    operation: &Operation,
    url: &str,
    cluster: Option<&Cluster>,
) -> anyhow::Result<Observed> {
    let mut reader = Prober::warmed_up(operation.read, url, cluster).await?;
    let mut writer = Prober::warmed_up(operation.write, url, cluster).await?;
    let before = cluster.map(Counters::read).transpose()?;
    let is_over = Cell::new(false);
    let timed = async {
        let start = Instant::now();
        let result = tokio::task::spawn_blocking(work).await;
        is_over.set(true);
        result?.map(|()| start.elapsed().as_secs_f64())
    };
    let probers = reader.iter_mut().chain(&mut writer);
    let probes = futures::future::join_all(probers.map(|prober| prober.run_until(&is_over)));
    let (seconds, _) = tokio::join!(timed, probes);
    let seconds = seconds?;
    let after = cluster.map(Counters::read).transpose()?;
    let counters = before.zip(after).map(|(before, after)| Counters {
        requests: after.requests - before.requests,
        failovers: after.failovers - before.failovers,
    });
    Ok(Observed {
        seconds,
        reader,
        writer,
        counters,
    })
}
