//! A debug bundle: an archive of what a bug report needs, without secrets or users' data.
//!
//! It takes only listed sources. It leaves out the workers' logs, which hold the output of tasks,
//! and the dashboard's log, which holds its token. A source that fails is noted in the archive,
//! because a broken cluster is when a bundle is needed.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use dbos_operation::{Failure, Result, db, notify};
use flate2::Compression;
use flate2::write::GzEncoder;
use kernel_api::log_rotation::numbered;
use tokio::time::timeout;

use crate::ClusterSpec;

const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Of the end of each log.
const LOG_BYTES_MAX: u64 = 4 << 20;
const MACHINE_FILES: [&str; 4] = ["version", "meminfo", "loadavg", "diskstats"];

#[derive(Default)]
pub struct Bundle {
    /// Names and contents.
    pub files: Vec<(String, String)>,
    /// The sources that could not be read, each with its cause.
    pub missing: Vec<String>,
}

/// Writes the bundle of this machine's nodes to a new file.
pub async fn create(spec: &ClusterSpec, path: &Path) -> Result<Bundle> {
    let unwritable =
        |error: io::Error| Failure::new(format!("cannot write {}: {error}", path.display()));
    if path.exists() {
        return Err(unwritable(io::ErrorKind::AlreadyExists.into()).hint("name another file"));
    }
    let file =
        tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path)).map_err(unwritable)?;
    let mut bundle = Bundle::default();
    bundle.add_files(spec);
    notify("reading the system tables");
    if let Err(cause) = bundle.add_tables(spec).await {
        bundle.missing.push(format!("tables: {cause}"));
    }
    bundle.add("missing.txt", Ok(bundle.missing.join("\n")));
    bundle.write(file.as_file()).map_err(unwritable)?;
    file.persist_noclobber(path)
        .map_err(|failed| unwritable(failed.error))?;
    Ok(bundle)
}

impl Bundle {
    fn add(&mut self, name: &str, text: io::Result<String>) {
        match text {
            Ok(text) => self.files.push((name.into(), text)),
            Err(error) => self.missing.push(format!("{name}: {error}")),
        }
    }

    fn add_files(&mut self, spec: &ClusterSpec) {
        self.add(
            "version.txt",
            Ok(format!("dbos {}\n", env!("CARGO_PKG_VERSION"))),
        );
        for name in MACHINE_FILES {
            self.add(
                &format!("machine/{name}"),
                fs::read_to_string(format!("/proc/{name}")),
            );
        }
        for node in spec.ids() {
            let (log, older) = (spec.log_path(node), numbered(&spec.log_path(node), 1));
            self.add(
                &format!("node-{node}/config.toml"),
                settings(&spec.config_path(node)),
            );
            self.add(&format!("node-{node}/log"), trace(&log));
            if older.exists() {
                self.add(&format!("node-{node}/log.1"), trace(&older));
            }
        }
    }

    async fn add_tables(&mut self, spec: &ClusterSpec) -> io::Result<()> {
        let client = db::log_in(&spec.urls()).await.map_err(io::Error::other)?;
        for sql in include_str!("sql/bundle.sql")
            .lines()
            .filter(|line| line.starts_with("SELECT"))
        {
            let name = sql.rsplit('.').next().unwrap_or(sql);
            let sql = format!("SELECT row_to_json(t)::text FROM ({sql}) t");
            let rows = timeout(QUERY_TIMEOUT, client.query(&sql, &[])).await?;
            let lines = rows.map(|rows| {
                rows.iter()
                    .map(|row| row.get::<_, String>(0) + "\n")
                    .collect()
            });
            self.add(
                &format!("tables/{name}.jsonl"),
                lines.map_err(|error| io::Error::other(db::describe(&error))),
            );
        }
        Ok(())
    }

    fn write(&self, file: &File) -> io::Result<()> {
        let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
        for (name, text) in &self.files {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
            archive.append_data(&mut header, format!("dbos-debug/{name}"), text.as_bytes())?;
        }
        archive.into_inner()?.finish()?.sync_all()
    }
}

/// A node's settings, without comments and without the id that admits a peer.
fn settings(path: &Path) -> io::Result<String> {
    let parsed = fs::read_to_string(path)?.parse::<toml::Table>();
    let mut settings = parsed.map_err(|error| io::Error::other(error.message()))?;
    settings.remove("cluster_id");
    Ok(settings.to_string())
}

/// The end of a node's log. Debug lines and the messages of panics may quote rows, and are left out.
fn trace(path: &Path) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(
        file.metadata()?.len().saturating_sub(LOG_BYTES_MAX),
    ))?;
    file.take(LOG_BYTES_MAX).read_to_end(&mut bytes)?;
    let redacted = |line: &str| {
        let is_event = matches!(
            line.split_whitespace().nth(1),
            Some("INFO" | "WARN" | "ERROR")
        );
        let is_panic = line.starts_with("thread '") && line.contains(" panicked at ");
        (is_event || is_panic).then(|| without_quoted(line) + "\n")
    };
    Ok(String::from_utf8_lossy(&bytes)
        .lines()
        .filter_map(redacted)
        .collect())
}

/// Messages put names and values in double quotes. A name may contain one, so all from the first to
/// the last is removed.
fn without_quoted(line: &str) -> String {
    let Some((before, rest)) = line.split_once('"') else {
        return line.into();
    };
    format!(
        "{before}\"...\"{}",
        rest.rsplit_once('"').map_or("", |(_, after)| after)
    )
}
