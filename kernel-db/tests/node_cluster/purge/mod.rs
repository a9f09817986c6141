//! A purge removes overwritten and deleted data from every file of every node.
//!
//! Each value that must disappear contains [`MARKER`]. Neither store compresses. A sorted file omits
//! the prefix that a key shares with the one before it, so the first key with the marker has all of it.

mod concurrent;
mod contents;
mod log;

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio_postgres::Client;

use crate::cluster::{Cluster, PATIENCE};

const MARKER: &str = "ERASED-";

pub struct Purge<'a> {
    client: &'a Client,
    id: i64,
}

impl<'a> Purge<'a> {
    pub async fn begin(client: &'a Client) -> Self {
        let id = client.query_one("PURGE BEGIN", &[]).await.unwrap().get(0);
        Self { client, id }
    }

    /// The first report that is `wanted`.
    async fn until(&self, wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let row = self.client.query_one("PURGE STATUS $1", &[&self.id]).await;
            let report: Value = serde_json::from_str(row.unwrap().get(0)).unwrap();
            if wanted(&report) {
                return report;
            }
            assert!(
                report["complete"] == false && Instant::now() < deadline,
                "{report}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn waits_for(&self, what: &str) -> Value {
        self.until(|report| {
            report["waiting_for"]
                .as_str()
                .is_some_and(|text| text.contains(what))
        })
        .await
    }

    pub async fn complete(&self) {
        self.until(|report| report["complete"] == true).await;
    }
}

/// The paths of the files under `dir` that contain `text`, one on each line.
fn files_with(dir: &Path, text: &str) -> String {
    assert!(dir.is_dir());
    let mut grep = Command::new("grep");
    let found = grep
        .env("LC_ALL", "C")
        .args(["-rlF", text])
        .arg(dir)
        .output();
    String::from_utf8(found.unwrap().stdout).unwrap()
}

/// Waits until each node has `text` in a file whose path contains `kind`.
pub fn await_stored(cluster: &Cluster, nodes: &[u64], text: &str, kind: &str) {
    for &node in nodes {
        let dir = cluster.dir().join(node.to_string());
        let what = format!("{text} in {kind} on node {node}");
        testkit::wait_until(&what, || files_with(&dir, text).contains(kind));
    }
}

#[track_caller]
pub fn assert_gone(cluster: &Cluster, nodes: &[u64]) {
    for &node in nodes {
        let dir = cluster.dir().join(node.to_string());
        assert_eq!(files_with(&dir, MARKER), "");
    }
    assert!(!cluster.logs().contains(MARKER));
}
