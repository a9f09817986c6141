//! The level of capture on a benchmark's tables and the recording of its calls, for the time of a run.

use anyhow::{Context, bail};
use dbos_client::{Client, Row, ServerKind, field};

use crate::{Kind, Target};

/// The values of `--provenance`.
pub const LEVELS: [&str; 5] = [OFF, "writes", "write_data", "reads", "read_data"];
const OFF: &str = "off";

const SETTINGS: &str = include_str!("../sql/provenance.sql");
const UNRECORDED: &str = include_str!("../sql/unrecorded.sql");

/// The tables of one benchmark, and their settings before the run.
pub struct Capture {
    client: Client,
    earlier: Vec<Setting>,
    /// The procedures whose calls are recorded only during the run.
    procedures: Vec<String>,
}

struct Setting {
    table: String,
    level: String,
    /// The omitted columns, as a literal.
    omitted: Option<String>,
}

impl Capture {
    /// Installs the benchmark's service, and reads the settings of its tables.
    pub async fn of(target: &Target, kind: &Kind, record_calls: bool) -> anyhow::Result<Self> {
        let client = Client::connect(&target.urls.join(",").parse()?).await?;
        if client.kind() != ServerKind::KernelDb {
            bail!("--provenance needs a DBOS cluster, but this server is PostgreSQL");
        }
        let tables: &[&str] = match kind {
            Kind::Sched(_) => {
                scheduler::install_missing(&client).await?;
                &["task", "worker"]
            }
            Kind::Ipc(_) => {
                ipc::install(&client).await?;
                &["mailbox", "message"]
            }
            Kind::Fs { .. } => {
                dbfs::install(&client).await?;
                &["directory", "localized_file", "parallel_file"]
            }
            _ => bail!("--provenance is for the benchmarks sched, ipc and fs"),
        };
        let rows = client.read_all(SETTINGS, &[&tables]).await?;
        let earlier = rows.iter().map(Setting::of).collect::<Result<_, _>>()?;
        let mut procedures = Vec::new();
        if record_calls {
            for row in client.read_all(UNRECORDED, &[]).await? {
                procedures.push(field(&row, 0)?);
            }
        }
        Ok(Self {
            client,
            earlier,
            procedures,
        })
    }

    fn recording(&self, is_on: bool) -> impl Iterator<Item = String> {
        let alter = move |name| format!("ALTER FUNCTION {name} SET dbos.record = {is_on};");
        self.procedures.iter().map(alter)
    }

    /// Gives all tables one of [`LEVELS`], in one transaction. Omitted columns stay omitted.
    pub async fn set(&self, level: &str) -> anyhow::Result<()> {
        anyhow::ensure!(LEVELS.contains(&level), "unknown level {level:?}");
        let tables = self.earlier.iter().map(|table| table.at(level));
        let script: String = tables.chain(self.recording(true)).collect();
        let set = self.client.script(&script).await;
        set.context("setting the level of provenance")
    }

    /// The error holds the statements that restore the settings.
    pub async fn restore(&self) -> anyhow::Result<()> {
        let tables = self.earlier.iter().map(|table| table.at(&table.level));
        let script: String = tables.chain(self.recording(false)).collect();
        let restored = self.client.script(&script).await;
        restored.with_context(|| format!("the earlier capture was not restored by `{script}`"))
    }
}

impl Setting {
    fn of(row: &Row) -> dbos_client::Result<Self> {
        Ok(Self {
            table: field(row, 0)?,
            level: field(row, 1)?,
            omitted: field(row, 2)?,
        })
    }

    /// The statement that gives the table this level.
    fn at(&self, level: &str) -> String {
        let change = match (level, &self.omitted) {
            (OFF, _) => "RESET (dbos.provenance)".to_owned(),
            (_, None) => format!("SET (dbos.provenance = '{level}')"),
            (_, Some(omitted)) => {
                format!("SET (dbos.provenance = '{level}', dbos.provenance_omit = {omitted})")
            }
        };
        format!("ALTER TABLE {} {change};", self.table)
    }
}
