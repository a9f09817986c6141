//! What process 1 does for the replica of a service: it forwards its port, and checks its health.
//!
//! The runner binds both listeners outside, before it forks. A socket stays in its network
//! namespace, so process 1 accepts on the worker's network and connects on the task's.

use std::io::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use dbos_client::listener::with_long_queue;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;

use super::Sandbox;
use crate::runner::environment::Variables;
use crate::runner::launch::{Launched, start_process};
use crate::runner::protocol::{Start, context};

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The replica in a sandbox, or the step server of an interactive job.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Service {
    pub host: String,
    pub port: u16,
    /// Each connection to this socket runs one check, and gets one byte if that has passed.
    pub check_socket: PathBuf,
    /// Without a command, the check connects to the port.
    pub check_command: Option<Vec<String>>,
}

#[derive(Default)]
pub struct Listeners {
    port: Option<TcpListener>,
    checks: Option<(UnixListener, Service)>,
}

/// The command of the running check, and the connection that awaits its result.
#[derive(Clone, Default)]
pub struct Checks(Arc<Mutex<Option<(Launched, UnixStream)>>>);

fn inner_addresses(port: u16) -> [SocketAddr; 2] {
    [
        (Ipv4Addr::LOCALHOST, port).into(),
        (Ipv6Addr::LOCALHOST, port).into(),
    ]
}

impl Listeners {
    pub fn bind(sandbox: &Sandbox) -> io::Result<Self> {
        let Some(service) = &sandbox.service else {
            return Ok(Self::default());
        };
        let port = (!sandbox.shares_network())
            .then(|| TcpListener::bind((&*service.host, service.port)).and_then(with_long_queue));
        Ok(Self {
            port: port
                .transpose()
                .map_err(context(format!("cannot listen on port {}", service.port)))?,
            checks: Some((UnixListener::bind(&service.check_socket)?, service.clone())),
        })
    }

    pub fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        let checks = self.checks.iter().map(|(listener, _)| listener.as_raw_fd());
        checks.chain(self.port.iter().map(AsRawFd::as_raw_fd))
    }

    /// Starts a thread for each listener.
    pub fn serve(self, replica: &Start, stored: Option<&Variables>) -> io::Result<Checks> {
        let checks = Checks::default();
        if let Some(listener) = self.port {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            thread::Builder::new().spawn(move || runtime.block_on(forward(listener)))?;
        }
        if let Some((listener, service)) = self.checks {
            let command = service
                .check_command
                .map(|command| replica.health_check(command));
            let (checks, stored) = (checks.clone(), stored.cloned());
            thread::Builder::new().spawn(move || {
                for worker in listener.incoming().flatten() {
                    match &command {
                        Some(command) => checks.start(command, stored.as_ref(), worker),
                        None => respond(
                            worker,
                            std::net::TcpStream::connect(&inner_addresses(service.port)[..])
                                .is_ok(),
                        ),
                    }
                }
            })?;
        }
        Ok(checks)
    }
}

async fn forward(listener: TcpListener) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let inner = inner_addresses(listener.local_addr()?.port());
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        tokio::spawn(async move {
            let mut replica = TcpStream::connect(&inner[..]).await?;
            client.set_nodelay(true).and(replica.set_nodelay(true))?;
            tokio::io::copy_bidirectional(&mut client, &mut replica).await
        });
    }
}

fn respond(mut worker: UnixStream, has_passed: bool) {
    if has_passed {
        // The worker may have stopped waiting.
        let _ = worker.write_all(&[0]);
    }
}

impl Checks {
    fn running(&self) -> MutexGuard<'_, Option<(Launched, UnixStream)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces a check that still runs. The lock keeps `ended` from missing a quick command.
    fn start(&self, command: &Start, stored: Option<&Variables>, worker: UnixStream) {
        let mut running = self.running();
        if let Some(late) = running.take().and_then(|(late, _)| Pid::from_raw(late.pid)) {
            let _ = kill_process_group(late, Signal::KILL);
        }
        *running = start_process(command, stored, None, &mut |_| Ok(()))
            .ok()
            .zip(Some(worker));
    }

    /// Reports the end of any process of the sandbox.
    pub fn ended(&self, pid: Pid, has_succeeded: bool) {
        if let Some((_, worker)) = self
            .running()
            .take_if(|(check, _)| check.pid == pid.as_raw_pid())
        {
            respond(worker, has_succeeded);
        }
    }
}
