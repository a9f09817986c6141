//! The dashboard that `dbos up` runs in the background.
//!
//! It records its port and token in the cluster's directory, and takes them again at its next
//! start. An open page therefore survives `dbos down` and `dbos up`.

use std::fs;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use dashboard::Access;
use dbos_client::with_parameters;
use dbos_operation::{Result, cannot};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use crate::daemon::Daemon;
use crate::home::ClusterSpec;

const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);

#[derive(Deserialize, Serialize)]
struct Record {
    /// The process that has bound the port.
    pid: u32,
    port: u16,
    token: String,
}

impl Record {
    fn read(spec: &ClusterSpec) -> Option<Self> {
        serde_json::from_slice(&fs::read(record_path(spec)).ok()?).ok()
    }

    /// Replaces the file atomically. A temporary file is readable only by its owner.
    fn write(&self, spec: &ClusterSpec) -> std::io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(spec.data.join("logs"))?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.persist(record_path(spec))?;
        Ok(())
    }

    fn access(self) -> Access {
        Access {
            address: (Ipv4Addr::LOCALHOST, self.port).into(),
            hosts: Vec::new(),
            token: self.token,
        }
    }
}

fn record_path(spec: &ClusterSpec) -> PathBuf {
    spec.data.join("dashboard.json")
}

fn daemon(spec: &ClusterSpec) -> Daemon {
    let name = format!("--name={}", spec.name);
    let mut args = vec!["dashboard".into(), name.into(), "--background".into()];
    args.push(spec.data.clone().into());
    Daemon {
        label: "the dashboard".into(),
        args,
        cgroup: "main",
        pid_path: spec.data.join("dashboard.pid"),
        log_path: spec.data.join("logs").join("dashboard.log"),
    }
}

/// Binds the port of the background process.
pub async fn listen(spec: &ClusterSpec) -> Result<(TcpListener, Access)> {
    let (port, token) = Record::read(spec).map_or((0, None), |old| (old.port, Some(old.token)));
    let (listener, token) = match dbos_client::listener::bind((Ipv4Addr::LOCALHOST, port)).await {
        Ok(listener) => (listener, token),
        // An open page sends the old token to the program that has taken the port.
        Err(_) => (
            dbos_client::listener::bind((Ipv4Addr::LOCALHOST, 0)).await?,
            None,
        ),
    };
    let record = Record {
        pid: std::process::id(),
        port: listener.local_addr()?.port(),
        token: token.unwrap_or_else(dashboard::new_token),
    };
    record
        .write(spec)
        .map_err(cannot(format!("write {}", record_path(spec).display())))?;
    Ok((listener, record.access()))
}

/// The address with its token, if the dashboard is running.
pub fn url(spec: &ClusterSpec) -> Option<String> {
    let record = Record::read(spec).filter(|record| Some(record.pid) == daemon(spec).pid())?;
    Some(record.access().url())
}

/// The certificate and key of one of this machine's nodes, if the cluster is secure.
pub fn certificate(spec: &ClusterSpec) -> Option<PathBuf> {
    let path = |node| spec.node_tls_dir(node).join("node.pem");
    spec.ids()
        .into_iter()
        .map(path)
        .find(|path| spec.secure && path.exists())
}

/// URLs of a secure cluster that present no certificate. Channel binding makes a connection fail
/// unless the node has checked the password.
pub fn urls_with_password(spec: &ClusterSpec, role: &str, password: &str) -> Vec<String> {
    let login = [
        ("user", role),
        ("password", password),
        ("sslcert", ""),
        ("sslkey", ""),
        ("channel_binding", "require"),
    ];
    let urls = spec.urls().into_iter();
    urls.map(|url| with_parameters(&url, &login)).collect()
}

/// Starts the dashboard unless it is running, and returns its address.
pub async fn ensure_running(spec: &ClusterSpec) -> Result<String> {
    if let Some(url) = url(spec).filter(|_| !daemon(spec).is_paused()) {
        return Ok(url);
    }
    let daemon = daemon(spec);
    daemon.kill_with_descendants()?;
    daemon.start()?;
    let deadline = Instant::now() + START_TIMEOUT;
    while Instant::now() < deadline && daemon.pid().is_some() {
        if let Some(url) = url(spec) {
            return Ok(url);
        }
        tokio::time::sleep(POLL).await;
    }
    Err(daemon.failure("did not start"))
}

/// Kills the dashboard, which has no state, and any command that one of its buttons has started.
pub fn stop(spec: &ClusterSpec) -> Result<()> {
    daemon(spec).kill_with_descendants()
}

/// Stops the dashboard and removes its record.
pub fn remove(spec: &ClusterSpec) -> Result<()> {
    stop(spec)?;
    // The file is missing if the dashboard never ran.
    let _ = fs::remove_file(record_path(spec));
    Ok(())
}
