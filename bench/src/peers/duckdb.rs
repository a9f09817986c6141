//! DuckDB in a Python process, which `bench/duckdb/serve.py` drives.
//!
//! It is the columnar peer of the analytics benchmark, and also generates that benchmark's data and
//! expected answers. The process times each statement itself, so the pipe costs DuckDB nothing.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, bail};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::{NotInstalled, server_folder};

const SERVER: &str = include_str!("../../duckdb/serve.py");
const REQUIREMENTS: &str = include_str!("../../duckdb/requirements.txt");

/// The Python that `DBOS_DUCKDB` names, or else `default`.
pub fn python_or(default: impl Into<PathBuf>) -> PathBuf {
    let named = std::env::var_os("DBOS_DUCKDB").filter(|python| !python.is_empty());
    named.map_or_else(|| default.into(), PathBuf::from)
}

/// One value of a result.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged)]
pub(crate) enum Cell {
    Null,
    /// As PostgreSQL prints it.
    Text(String),
    /// DuckDB divides decimals in floating point.
    Float(f64),
    Interval {
        seconds: f64,
    },
}

/// The rows of a statement, and its time from sending the text to receiving the last row.
#[derive(Debug, Deserialize)]
pub(crate) struct Answer {
    pub ms: f64,
    pub rows: Vec<Vec<Cell>>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Response {
    Failed { error: String },
    Done(Answer),
}

/// A database in a temporary folder, which is removed on drop.
#[derive(Debug)]
pub(crate) struct Duckdb {
    python: PathBuf,
    folder: tempfile::TempDir,
}

impl Duckdb {
    pub fn new(python: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            python: python.into(),
            folder: server_folder("duckdb")?,
        })
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Fails with [`NotInstalled`] if Python or one of the packages is missing.
    pub async fn connect(&self) -> anyhow::Result<Connection> {
        self.start().await.map_err(|error| {
            let packages = REQUIREMENTS.lines().filter(|line| !line.starts_with('#'));
            anyhow::Error::from(NotInstalled(format!(
                "DuckDB does not start in {}: {error:#}. Run `pip install {}` in a virtual \
                 environment, and set DBOS_DUCKDB to its python",
                self.python.display(),
                Vec::from_iter(packages).join(" ")
            )))
        })
    }

    async fn start(&self) -> anyhow::Result<Connection> {
        let mut command = Command::new(&self.python);
        command.args(["-c", SERVER]);
        command.arg(self.folder().join("bench.duckdb"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        // Ctrl-C must reach only the benchmark, which then kills this process.
        let mut child = command.process_group(0).kill_on_drop(true).spawn()?;
        let mut connection = Connection {
            input: child.stdin.take().context("no pipe to Python")?,
            output: BufReader::new(child.stdout.take().context("no pipe from Python")?),
            child,
            version: String::new(),
        };
        let greeting = connection.response().await?.rows.concat();
        connection.version = greeting.iter().map(Cell::to_string).collect();
        Ok(connection)
    }
}

/// The only connection to a database. Its process is killed on drop.
pub(crate) struct Connection {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    pub version: String,
}

impl Connection {
    /// Runs statements, and returns the rows of the last one.
    pub async fn run(&mut self, sql: &str) -> anyhow::Result<Answer> {
        let request = serde_json::to_string(sql)? + "\n";
        let sent = self.input.write_all(request.as_bytes()).await;
        sent.context("DuckDB has exited")?;
        self.response().await
    }

    async fn response(&mut self) -> anyhow::Result<Answer> {
        let mut line = String::new();
        if self.output.read_line(&mut line).await? == 0 {
            bail!("Python ended with {}", self.child.wait().await?);
        }
        match serde_json::from_str(&line)? {
            Response::Done(answer) => Ok(answer),
            Response::Failed { error } => bail!(error),
        }
    }

    /// Returns when the process has released the database's lock.
    pub async fn close(mut self) -> anyhow::Result<()> {
        drop(self.input);
        self.child.wait().await?;
        Ok(())
    }
}

impl std::fmt::Display for Cell {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Text(text) => f.write_str(text),
            Self::Float(value) => write!(f, "{value}"),
            Self::Interval { seconds } => write!(f, "{seconds} s"),
        }
    }
}
