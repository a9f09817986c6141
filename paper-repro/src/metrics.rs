//! Reads the metrics of a node that `dbos cluster up` has configured.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, ensure};

pub const REQUESTS: &str = "dbos_requests_total";
pub const SYNCS: &str = "raft_engine_sync_log_duration_seconds_count";
/// Each replica has this gauge, with its group as a label.
const COMMIT_INDEX: &str = "dbos_group_commit_index{";

/// A node serves its metrics this many ports above SQL.
const PORT_OFFSET: u16 = 150;
const TIMEOUT: Duration = Duration::from_secs(20);

/// The number after `label` at the start of a line.
pub fn value(text: &str, label: &str) -> Option<f64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(label))?;
    rest.trim().parse().ok()
}

/// One metric of the local node that serves SQL on `sql_port`.
pub fn read(sql_port: u16, name: &str) -> anyhow::Result<f64> {
    let value = value(&text(sql_port)?, &format!("{name} "));
    value.with_context(|| format!("the node has no metric {name}"))
}

/// All metrics of that node.
pub fn text(sql_port: u16) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", sql_port + PORT_OFFSET))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics)?;
    Ok(metrics)
}

/// The entries that all groups have committed, from the metrics of all nodes. An entry counts once,
/// however many replicas have it.
pub fn log_entries(texts: &[String]) -> anyhow::Result<f64> {
    let mut committed: BTreeMap<&str, f64> = BTreeMap::new();
    let lines = texts.iter().flat_map(|text| text.lines());
    for line in lines.filter_map(|line| line.strip_prefix(COMMIT_INDEX)) {
        let (group, index) = line.split_once("} ").context("a metric has no value")?;
        let highest = committed.entry(group).or_default();
        *highest = highest.max(index.parse()?);
    }
    ensure!(!committed.is_empty(), "no node reports a commit index");
    Ok(committed.values().sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_counts_once_although_a_follower_lags() {
        let node = |first: u32, second: u32| {
            format!(
                "{COMMIT_INDEX}group=\"0\"}} {first}\n{COMMIT_INDEX}group=\"1\"}} {second}\n\
                 dbos_group_term{{group=\"0\"}} 9\n"
            )
        };
        assert_eq!(log_entries(&[node(7, 18), node(5, 20)]).unwrap(), 27.0);
        assert!(log_entries(&["dbos_requests_total 3".into()]).is_err());
    }
}
