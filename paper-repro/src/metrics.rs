//! Reads the metrics of a node that `dbos cluster up` has configured.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::Context;

pub const REQUESTS: &str = "dbos_requests_total";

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
    let mut stream = TcpStream::connect(("127.0.0.1", sql_port + PORT_OFFSET))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics)?;
    value(&metrics, &format!("{name} ")).with_context(|| format!("the node has no metric {name}"))
}
