//! Health checks of a service's replicas.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::attempt::Context;
use crate::runner::{Cause, Start};

const INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_WHILE_UNHEALTHY: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(2);
/// Failed checks in a row that make a healthy replica unhealthy.
const FAILURES_MAX: u32 = 3;
const RESPONSE_HEAD_BYTES_MAX: usize = 16 << 10;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// The replica's port accepts a connection.
    Tcp(serde::de::IgnoredAny),
    /// A GET of this path on the replica's port has a status from 200 to 399.
    Http(String),
    /// This command succeeds in the replica's directory and environment.
    Command(Vec<String>),
}

/// The health check of one replica.
pub struct Probe {
    /// Without a check, a replica is healthy once it has run for [`INTERVAL`].
    pub check: Option<Check>,
    pub port: u16,
    pub replica: Start,
}

impl Probe {
    /// Reports each change of health.
    pub async fn watch(&self, context: &Context, report: impl Fn(bool)) -> Infallible {
        let (mut healthy, mut failures) = (false, 0);
        loop {
            let is_eager = !healthy && self.check.is_some();
            sleep(if is_eager {
                INTERVAL_WHILE_UNHEALTHY
            } else {
                INTERVAL
            })
            .await;
            let passed = matches!(timeout(TIMEOUT, self.passes(context)).await, Ok(Ok(true)));
            failures = if passed { 0 } else { failures + 1 };
            if passed != healthy && (passed || failures >= FAILURES_MAX) {
                healthy = passed;
                report(healthy);
            }
        }
    }

    async fn passes(&self, context: &Context) -> io::Result<bool> {
        let address = (context.host.as_str(), self.port);
        if let Some(sandbox) = &self.replica.sandbox
            && let Some(service) = &sandbox.service
            && (service.check_command.is_some()
                || matches!(self.check, Some(Check::Tcp(_))) && !sandbox.shares_network())
        {
            let mut init = tokio::net::UnixStream::connect(&service.check_socket).await?;
            return init.read_u8().await.map(|_| true);
        }
        match &self.check {
            None => Ok(true),
            Some(Check::Tcp(_)) => TcpStream::connect(address).await.map(|_| true),
            Some(Check::Http(path)) => Ok((200..400).contains(&http_status(address, path).await?)),
            Some(Check::Command(command)) => {
                let start = self.replica.health_check(command.clone());
                let lease = context.lease.clone();
                let ended = context.runners.run(start, lease, std::future::pending());
                let ended = ended.await;
                Ok(ended.cause == Cause::Exit && ended.exit_code == Some(0))
            }
        }
    }
}

async fn http_status((host, port): (&str, u16), path: &str) -> io::Result<u16> {
    let mut stream = TcpStream::connect((host, port)).await?;
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut head = Vec::with_capacity(4096);
    while head.len() < RESPONSE_HEAD_BYTES_MAX && stream.read_buf(&mut head).await? > 0 {
        let mut headers = [httparse::EMPTY_HEADER; 128];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = response.parse(&head).map_err(io::Error::other)?;
        if let (true, Some(status)) = (parsed.is_complete(), response.code) {
            // Closing with unread data would reset the connection, which servers log as an error.
            let mut nowhere = tokio::io::sink();
            let rest = tokio::io::copy(&mut stream, &mut nowhere);
            let _ = timeout(Duration::from_millis(100), rest).await;
            return Ok(status);
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
