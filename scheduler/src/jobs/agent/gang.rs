//! Lets the members of a gang find each other: PyTorch's variables, and PMI and PMIx for MPI.
//!
//! The worker of rank 0 runs the PMI server, and stores its port. MPICH tries to connect only once, and
//! a member may start before that server. So each other worker has a proxy that waits for the port.
//!
//! The worker of rank 0 also starts the PMIx server when a rank needs it. That process loads a library
//! that the job may choose, so it runs as the job does: with its user, its limits and its sandbox.

use std::convert::Infallible;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::allocation::variable;
use super::attempt::{Context, Event};
use super::order::{AttemptId, Order};
use crate::jobs::variables::PARALLEL_NAMES;
use crate::runner::{Output, Start};
use crate::steps::pmi::{Abort, EXIT_WAIT, GREETING_TIMEOUT, Pmi};
use crate::steps::pmix::{self, Handshake, Machines, Scratch};

const POLL: Duration = Duration::from_millis(20);
/// How often ranks that wait make the worker look for a member that has ended.
const MEMBERS_POLL: Duration = Duration::from_secs(1);
const CONNECTIONS_MAX: usize = 16;
const MESSAGE_BYTES_MAX: usize = 16 << 10;
const PORT: &str = "SELECT pmi_port FROM sched.running \
    WHERE pool = $1 AND job_id = $2 AND task_index = 0 AND attempt = $3";
const MEMBERS: &str = "SELECT count(*) AS members FROM sched.running \
    WHERE pool = $1 AND job_id = $2 AND attempt = $3";

pub struct Member {
    id: AttemptId,
    size: usize,
    first_host: String,
    listener: TcpListener,
    pub pmi: Pmi,
    /// What the ranks have printed through the PMIx server.
    messages: Mutex<Vec<u8>>,
    _scratch: Option<Scratch>,
}

pub(super) fn machines(peers: &[&str], is_sandboxed: bool) -> Machines {
    let hosts = peers
        .iter()
        .map(|peer| peer.rsplit_once(':').unwrap_or_default().0);
    let places = hosts.enumerate().map(|(rank, host)| (host, vec![rank]));
    Machines::of(places, is_sandboxed)
}

impl Member {
    /// Adds the member's variables. The user's own values win.
    pub async fn join(
        context: &Context,
        order: &Order,
        key: String,
        is_sandboxed: bool,
        start: &mut Start,
    ) -> io::Result<Self> {
        let (id, peers) = (
            order.id,
            Vec::from_iter(order.peers.iter().flat_map(|all| all.split(','))),
        );
        let (host, port) = peers
            .first()
            .and_then(|peer| peer.rsplit_once(':'))
            .unwrap_or_default();
        let mut listener = dbos_client::listener::bind((
            if id.task_index == 0 {
                host
            } else {
                "127.0.0.1"
            },
            0,
        ))
        .await;
        if listener.is_err() {
            // The address is not this machine's own, as behind NAT. A gang without MPI runs all the same.
            listener = dbos_client::listener::bind(("127.0.0.1", 0)).await;
        }
        let listener = listener?;
        let address = listener.local_addr()?;
        if id.task_index == 0 {
            let _ = context.events.send(Event {
                id,
                ended: None,
                healthy: None,
                pmi_port: Some(address.port()),
            });
        }
        let pmi = Pmi::new(&key, address, machines(&peers, is_sandboxed), is_sandboxed);
        // A gang without MPI runs also where the directory cannot be made.
        let uid = start.account.as_ref().map(|account| account.uid);
        let scratch = pmi.pmix.scratch();
        let scratch = scratch.and_then(|path| Scratch::hold(path, uid).ok());
        for (name, value) in scratch.iter().flat_map(Scratch::variables) {
            if variable(start, name)?.is_none() {
                start.variables.insert(name.into(), value);
            }
        }
        // A single rank may run alone.
        if peers.len() > 1 {
            let variables = pmi.pmix.variables(id.task_index as usize);
            start.variables.extend(variables);
        }
        let (rank, size) = (&*id.task_index.to_string(), &*peers.len().to_string());
        let (address, pmi_id) = (
            &*address.to_string(),
            &*pmi.id_of(id.task_index as usize).to_string(),
        );
        // A member sees only its own GPUs, so it counts as a node of its own.
        let values = [
            rank, rank, rank, size, size, "0", "1", host, host, port, port, address, pmi_id,
        ];
        for (name, value) in PARALLEL_NAMES.into_iter().zip(values) {
            if name.starts_with("PMI_") || variable(start, name)?.is_none() {
                start.variables.insert(name.into(), value.into());
            }
        }
        Ok(Self {
            id,
            size: peers.len(),
            first_host: host.into(),
            listener,
            pmi,
            messages: Mutex::default(),
            _scratch: scratch,
        })
    }

    /// The errors of Open MPI 5, whose ranks do not print them themselves.
    pub fn messages(&self) -> Option<String> {
        let messages = self.messages.lock().unwrap_or_else(PoisonError::into_inner);
        let text = String::from_utf8_lossy(messages.trim_ascii());
        (!text.is_empty()).then(|| text.into())
    }

    async fn collect_messages(&self, mut source: impl AsyncRead + Unpin) {
        let mut chunk = Vec::new();
        while let Ok(1..) = source.read_buf(&mut chunk).await {
            let mut messages = self.messages.lock().unwrap_or_else(PoisonError::into_inner);
            messages.append(&mut chunk);
            messages.truncate(MESSAGE_BYTES_MAX);
        }
    }

    /// `task` is what the member runs.
    pub async fn serve(&self, context: &Context, task: Start) -> Infallible {
        if self.id.task_index == 0 {
            tokio::select! {
                never = self.pmi.serve(&self.listener) => never,
                never = self.host_pmix(context, task) => never,
                never = self.watch_members(context) => never,
            };
        }
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(_) = open.next() => {}
                accepted = self.listener.accept(), if open.len() < CONNECTIONS_MAX => match accepted {
                    Ok((task, _)) => open.push(self.forward(context, task)),
                    Err(_) => tokio::time::sleep(POLL).await,
                },
            }
        }
    }

    /// Runs the PMIx server once it is wanted. Its runner kills it when this future is dropped.
    async fn host_pmix(&self, context: &Context, task: Start) -> Infallible {
        let pmix = &self.pmi.pmix;
        let job = pmix.wanted().await;
        let mut command = vec![super::allocation::program(task.sandbox.is_some())];
        command.extend(pmix::ARGUMENTS.map(Into::into));
        let mut start = Start {
            stdin: None,
            input: Some(job),
            stdout: None,
            stderr: None,
            time_limit: None,
            ..task.health_check(command)
        };
        if let Some(sandbox) = &mut start.sandbox {
            sandbox.service = None;
        }
        match context.runners.take(Output::Piped, &start) {
            Ok(mut runner) => {
                let announced = async {
                    if let Some(pipes) = &mut runner.pipes {
                        pmix.read_announcement(&mut pipes.stdout).await;
                        self.collect_messages(&mut pipes.stderr).await;
                    }
                    std::future::pending::<Infallible>().await
                };
                let lease = context.lease.clone();
                let ended = tokio::select! {
                    ended = runner.link.run(start, lease, std::future::pending()) => ended,
                    never = announced => match never {},
                };
                pmix.fail(ended.detail.as_deref().unwrap_or("it has ended"));
            }
            Err(error) => pmix.fail(&error.to_string()),
        }
        std::future::pending().await
    }

    /// A member that succeeds without MPI would leave the other ranks waiting.
    async fn watch_members(&self, context: &Context) -> Infallible {
        let params: dbos_client::Params<'_> = &[&self.id.job_id, &self.id.attempt];
        loop {
            self.pmi.first_rank_entered().await;
            tokio::time::sleep(MEMBERS_POLL).await;
            if self.pmi.is_waiting()
                && let Ok(rows) = context.jobs.query(MEMBERS, params).await
                && rows.iter().any(|row| row["members"] != self.size)
            {
                // If that member has failed, the scheduler stops this one first.
                tokio::time::sleep(EXIT_WAIT).await;
                self.pmi.break_barrier();
            }
        }
    }

    async fn forward(&self, context: &Context, task: TcpStream) -> io::Result<()> {
        let mut task = BufReader::new(task);
        let handshake = Handshake::read(&mut task, self.pmi.pmix.namespace());
        let Some(handshake) = tokio::time::timeout(GREETING_TIMEOUT, handshake).await?? else {
            let mut server = self.connect(context).await?;
            let copied = tokio::io::copy_bidirectional(&mut task, &mut server).await;
            return copied.map(drop);
        };
        let relayed = async {
            handshake
                .relay(&mut task, self.connect(context).await?)
                .await
        };
        if relayed.await.is_err() {
            // If rank 0 has failed, the scheduler stops this member first.
            tokio::time::sleep(EXIT_WAIT).await;
            self.pmi.end_all(Abort::because(
                "rank 0 has ended, or its worker is too old to serve PMIx",
            ));
            // After a close, the rank would go on alone.
            return std::future::pending().await;
        }
        Ok(())
    }

    /// Connects to the worker of rank 0.
    async fn connect(&self, context: &Context) -> io::Result<TcpStream> {
        let params: dbos_client::Params<'_> = &[&self.id.job_id, &self.id.attempt];
        let port = loop {
            let rows = context
                .while_leased(|| context.jobs.query(PORT, params))
                .await;
            let row = rows
                .map_err(io::Error::other)?
                .pop()
                .ok_or(io::ErrorKind::NotFound)?;
            match row["pmi_port"].as_u64() {
                Some(port) => break port as u16,
                None => tokio::time::sleep(POLL).await,
            }
        };
        TcpStream::connect((&*self.first_host, port)).await
    }
}
